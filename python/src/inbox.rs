//! Notifies an event loop of completed calls through a pipe, so that no thread has to wait for the GIL.

use std::io::{self, PipeReader, PipeWriter, Read, Write, pipe};
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::prelude::*;

use crate::observe::Context;

/// A task waiting for a call. Drop it only with the GIL held: otherwise pyo3 locks a mutex, which would stay locked
/// forever in a child forked at that moment.
pub struct Waiter {
    /// Wakes the task. Must run on its event loop's thread.
    pub wake: Py<PyAny>,
    /// The event loop, if the task runs on asyncio.
    pub event_loop: Option<Py<PyAny>>,
    /// Outlives the call's own reference, so that a runtime worker needn't take the GIL to drop it.
    pub _context: Context,
}

/// The queue of tasks that an event loop has to wake.
#[derive(Clone)]
#[pyclass(frozen, weakref, from_py_object)]
pub struct Inbox(Arc<Pipe>);

struct Pipe {
    waiters: Mutex<Vec<Waiter>>,
    reader: PipeReader,
    writer: PipeWriter,
}

impl Inbox {
    pub fn new() -> io::Result<Self> {
        let (reader, writer) = pipe()?;
        Ok(Self(Arc::new(Pipe { waiters: Mutex::default(), reader, writer })))
    }

    /// Queues `waiter` and notifies the loop.
    pub fn put(&self, waiter: Waiter) {
        let is_first = {
            let mut waiters = self.0.waiters.lock().unwrap_or_else(PoisonError::into_inner);
            waiters.push(waiter);
            waiters.len() == 1
        };
        // One byte wakes the loop for all waiters. The write can't fail: we own both ends, and the pipe is empty.
        if is_first {
            let _ = (&self.0.writer).write_all(&[0]);
        }
    }
}

#[pymethods]
impl Inbox {
    #[cfg(unix)]
    fn fileno(&self) -> i32 {
        std::os::fd::AsRawFd::as_raw_fd(&self.0.reader)
    }

    /// Wakes all queued tasks. The loop calls this while the pipe is readable.
    fn empty(&self, py: Python<'_>) -> PyResult<()> {
        let waiters = {
            // Don't block: in a forked child, the mutex may stay locked forever.
            let Ok(mut waiters) = self.0.waiters.try_lock() else { return Ok(()) };
            let _ = (&self.0.reader).read(&mut [0]);
            std::mem::take(&mut *waiters)
        };
        // Wake the rest even if a signal handler raises in one of them. Its exception then stops the loop.
        waiters.iter().map(|it| it.wake.call0(py).map(drop)).fold(Ok(()), Result::and)
    }
}
