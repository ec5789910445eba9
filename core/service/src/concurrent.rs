//! Runs the requests of a batch decision a few at a time.

use futures_util::stream::{FuturesOrdered, StreamExt};

use crate::error::Result;

/// The maximum number of tasks that run concurrently.
const CONCURRENCY: usize = 8;

/// Runs `tasks`, [`CONCURRENCY`] at a time, and returns their results in order. The first error in that order is
/// returned, and cancels the later tasks.
///
/// This isn't `StreamExt::buffered`, because the compiler can't prove that to be `Send` if a closure borrows its input.
pub(crate) async fn run_in_order<T, F>(mut tasks: impl Iterator<Item = F>) -> Result<Vec<T>>
where
    F: Future<Output = Result<T>>,
{
    let mut running = FuturesOrdered::new();
    let mut results = Vec::new();
    loop {
        let free = CONCURRENCY.saturating_sub(running.len());
        running.extend(tasks.by_ref().take(free));
        let Some(result) = running.next().await else { return Ok(results) };
        results.push(result?);
    }
}
