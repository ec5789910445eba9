//! Tracks whether a sink is failing, and retries it so that its recovery is noticed without a request.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Event, Sink, SinkFailed};

/// A sink and the outcome of its latest event.
pub(super) struct MonitoredSink {
    sink: Box<dyn Sink>,
    has_failed: AtomicBool,
    /// The latest event that the sink failed to record. `None` while it is being retried.
    failed_event: Mutex<Option<Arc<Event>>>,
}

impl MonitoredSink {
    pub fn new(sink: Box<dyn Sink>) -> Self {
        Self { sink, has_failed: AtomicBool::new(false), failed_event: Mutex::default() }
    }

    pub fn record(&self, recorded: &Arc<Event>) -> Result<(), SinkFailed> {
        // A panicking sink must not fail the operation: the secret has already been read or written.
        let result = catch_unwind(AssertUnwindSafe(|| self.sink.record(recorded))).unwrap_or(Err(SinkFailed));
        if result.is_err() {
            // Set both under the lock, so that a failing sink always has an event to retry.
            let mut event = self.failed_event();
            *event = Some(recorded.clone());
            self.has_failed.store(true, Ordering::Relaxed);
            drop(event);
        } else {
            self.has_failed.store(false, Ordering::Relaxed);
        }
        result
    }

    pub fn is_failing(&self) -> bool {
        self.sink.is_failing().unwrap_or_else(|| self.has_failed.load(Ordering::Relaxed))
    }

    /// Records the failed event again, unless the sink has recovered or reports its own state.
    pub fn retry(&self) {
        if self.sink.is_failing().is_some() || !self.has_failed.load(Ordering::Relaxed) {
            return;
        }
        let event = self.failed_event().take();
        if let Some(event) = event {
            let _ = self.record(&event);
        }
    }

    fn failed_event(&self) -> MutexGuard<'_, Option<Arc<Event>>> {
        self.failed_event.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
