//! Runs background tasks on one thread. It is a native thread, so it doesn't keep the process alive.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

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

/// Starts the thread of the mobile build's timers, if necessary. futures-timer reports a failure only by panicking.
pub(crate) fn start_timers() -> Result<()> {
    let polled = catch_unwind(|| futures_timer::Delay::new(Duration::ZERO).now_or_never());
    polled.map(drop).map_err(|_| start_failed("the system refused it"))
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
