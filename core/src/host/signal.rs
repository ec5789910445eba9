//! A flag that tasks can wait on.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use event_listener::Event;

use super::{Host, within};

/// The polling interval on hosts that can't wake one task from another.
pub(crate) const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A flag that tasks can wait on. Setting it and waking the waiters are separate steps, because some executors run a
/// task as soon as it is woken: if you set the flag under a lock, release the lock before waking.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    is_set: AtomicBool,
    waiting: Event,
}

impl Signal {
    /// Sets the flag and returns its previous value.
    pub fn set(&self) -> bool {
        self.is_set.swap(true, Ordering::AcqRel)
    }

    /// Clears the flag and returns its previous value.
    pub fn reset(&self) -> bool {
        self.is_set.swap(false, Ordering::AcqRel)
    }

    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    /// Wakes up to `count` waiters.
    pub fn wake(&self, count: usize) {
        self.waiting.notify(count);
    }

    /// Waits until the flag is set.
    pub async fn wait_until_set(&self) {
        while !self.is_set() {
            let listener = self.waiting.listen();
            // The flag may have been set before the listener was registered.
            if self.is_set() {
                return;
            }
            listener.await;
        }
    }

    /// Waits until the flag is set, for at most `limit`. If the host can't wake one task from another, sleeps for at
    /// most [`SIGNAL_POLL_INTERVAL`] instead, so the caller must check again.
    pub async fn wait<H: Host>(&self, host: &H, limit: Duration) {
        if host.wakes_across_tasks() {
            within(host, limit, self.wait_until_set()).await;
        } else {
            host.sleep(limit.min(SIGNAL_POLL_INTERVAL)).await;
        }
    }
}
