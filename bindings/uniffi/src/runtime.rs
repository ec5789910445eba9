//! Runs the Rust transport's requests on tokio's thread.

use std::future::pending;
use std::sync::{Mutex, PoisonError};
use std::{io, thread};

use baokit_core::http::{Failure, FailureKind};
use tokio::runtime::{Builder, Handle};
use tokio::task::{JoinError, JoinHandle};

static RUNTIME: Mutex<Option<Handle>> = Mutex::new(None);

/// Returns the runtime, and starts its thread if necessary. After a failure, the next call tries again.
pub(crate) fn start() -> io::Result<Handle> {
    let mut slot = RUNTIME.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(handle) = &*slot {
        return Ok(handle.clone());
    }
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new().name("baokit-io".to_owned()).spawn(move || runtime.block_on(pending::<()>()))?;
    Ok(slot.insert(handle).clone())
}

/// Runs `request` as a task, which is aborted if this future is dropped.
///
/// If the caller polled the request itself, it would be woken for the connection, the headers and each part of the
/// body, and each of those crosses the boundary and changes threads.
pub(crate) async fn spawn<T: Send + 'static>(
    runtime: &Handle,
    request: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    let mut task = AbortOnDrop(runtime.spawn(request));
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
