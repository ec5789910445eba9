//! Runs the Rust transport's requests on tokio's thread.

use async_compat::Compat;
use baokit_core::http::{Failure, FailureKind};
use tokio::task::{JoinError, JoinHandle};

/// Runs `request` as a task, which is aborted if this future is dropped.
///
/// If the caller polled the request itself, it would be woken for the connection, the headers and each part of the
/// body, and each of those crosses the boundary and changes threads.
pub(crate) async fn spawn<T: Send + 'static>(
    request: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    let mut task = Compat::new(async { AbortOnDrop(tokio::spawn(request)) }).await;
    match (&mut task.0).await.map_err(JoinError::try_into_panic) {
        Ok(result) => result,
        // UniFFI reports a panic to the caller.
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_)) => Err(Failure::new(FailureKind::AfterSend, "the transport's thread has stopped")),
    }
}

struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
