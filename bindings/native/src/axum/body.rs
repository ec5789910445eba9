//! Receives request bodies within a shared memory budget.

use std::sync::Arc;
use std::time::Duration;

use ::axum::body::{Body, BodyDataStream};
use baokit_service::Code;
use baokit_service::api::Request;
use futures_util::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use zeroize::Zeroizing;

/// How long the rest of a rejected body is read and discarded. A client that is still sending when the connection
/// closes may miss the response, and then can't tell that it is safe to retry.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// How much of a body is kept: one byte more than the limit, so that the API can tell that it is too large.
const MAX_KEPT: usize = Request::MAX_BODY + 1;

/// The memory budget for large bodies, with one permit per byte.
pub(super) struct Budget(Arc<Semaphore>);

/// A request body, and its share of the budget.
#[derive(Default)]
pub(super) struct Received {
    pub bytes: Zeroizing<Vec<u8>>,
    pub memory: Option<OwnedSemaphorePermit>,
}

impl Budget {
    pub fn new() -> Self {
        Self(Arc::new(Semaphore::new(Request::MAX_BODY_MEMORY)))
    }

    /// Receives a body whose `Content-Length` is `announced`.
    ///
    /// # Errors
    /// [`Code::BodyTooLarge`], [`Code::BodyTimeout`], or [`Code::Overloaded`] if the budget is exhausted.
    pub async fn receive(&self, body: Body, announced: Option<usize>) -> Result<Received, Code> {
        // Reject before reading, so that a client with `Expect: 100-continue` doesn't have to send the body.
        if announced.is_some_and(|length| length > Request::MAX_BODY) {
            return Err(Code::BodyTooLarge);
        }
        let mut stream = body.into_data_stream();
        let read = timeout(Request::BODY_TIMEOUT, self.read(&mut stream, announced.unwrap_or(MAX_KEPT))).await;
        if let Some(received) = read.map_err(|_| Code::BodyTimeout)? {
            return Ok(received);
        }
        let _ = timeout(DISCARD_TIMEOUT, async { while let Some(Ok(_)) = stream.next().await {} }).await;
        Err(Code::Overloaded)
    }

    /// Reads a body of at most `expected` bytes. Returns `None` if the budget is exhausted.
    async fn read(&self, stream: &mut BodyDataStream, expected: usize) -> Option<Received> {
        let mut body = Received::default();
        while body.bytes.len() < MAX_KEPT
            && let Some(chunk) = stream.next().await
        {
            // Return an empty body on error, so that a truncated one isn't mistaken for a complete one.
            let Ok(chunk) = chunk else { return Some(Received::default()) };
            let chunk = chunk.get(..MAX_KEPT - body.bytes.len()).unwrap_or(&chunk);
            let needed = body.bytes.len() + chunk.len();
            if needed > body.bytes.capacity() {
                self.grow(&mut body, needed.next_power_of_two().min(expected).max(needed))?;
            }
            body.bytes.extend_from_slice(chunk);
        }
        Some(body)
    }

    /// Moves `body` to a larger buffer. `Vec::reserve` would leave an unwiped copy behind.
    fn grow(&self, body: &mut Received, capacity: usize) -> Option<()> {
        if capacity > Request::SMALL_BODY {
            let held = body.memory.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
            let more = self.0.clone().try_acquire_many_owned(u32::try_from(capacity - held).ok()?).ok()?;
            match &mut body.memory {
                Some(memory) => memory.merge(more),
                None => body.memory = Some(more),
            }
        }
        let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
        bytes.extend_from_slice(&body.bytes);
        body.bytes = bytes;
        Some(())
    }
}
