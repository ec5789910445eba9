//! Runs background tasks on one thread. It is a native thread, so it doesn't keep the process alive.

use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, PoisonError};

use baokit_core::{Code, Error, Result};
use futures_executor::ThreadPool;
use futures_util::future::{AbortHandle, FutureExt, abortable};

static THREAD: Mutex<Option<ThreadPool>> = Mutex::new(None);

/// Runs `task` until it ends.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Result<()> {
    // A panic would otherwise stop the thread, and with it the upkeep of all clients.
    start()?.spawn_ok(AssertUnwindSafe(task).catch_unwind().map(drop));
    Ok(())
}

/// Returns the thread, and starts it if necessary. After a failure, the next call tries again.
pub(crate) fn start() -> Result<ThreadPool> {
    let mut slot = THREAD.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(thread) = &*slot {
        return Ok(thread.clone());
    }
    let thread = ThreadPool::builder().pool_size(1).name_prefix("baokit-upkeep-").create().map_err(start_failed)?;
    Ok(slot.insert(thread).clone())
}

pub(crate) fn start_failed(cause: impl Display) -> Error {
    Error::new(Code::LocalIo)
        .about("the background thread")
        .because(format!("it could not be started: {cause}"))
        .with_advice("try again, or raise the process's limits on threads and open files")
}

/// Stops a background task when dropped.
pub(crate) struct AbortOnDrop(AbortHandle);

impl AbortOnDrop {
    pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Result<Self> {
        let (task, handle) = abortable(task);
        spawn(task.map(drop)).map(|()| Self(handle))
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
