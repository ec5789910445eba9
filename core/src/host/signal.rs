//! How one task waits for another.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use event_listener::Event;

use super::{Host, within};

/// How often a task looks for itself, on a host that can't wake one task from another.
const POLL: Duration = Duration::from_millis(25);

/// Something that tasks wait for. Giving it and waking them are two steps, since some executors run a task as soon as it
/// is woken: whoever gives it under a lock wakes them after that.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    is_given: AtomicBool,
    waiting: Event,
}

impl Signal {
    /// Gives it; true if it was given before.
    pub fn give(&self) -> bool {
        self.is_given.swap(true, Ordering::AcqRel)
    }

    /// Takes it back; true if it was given.
    pub fn take_back(&self) -> bool {
        self.is_given.swap(false, Ordering::AcqRel)
    }

    pub fn is_given(&self) -> bool {
        self.is_given.load(Ordering::Acquire)
    }

    /// Wakes so many of those who wait.
    pub fn wake(&self, count: usize) {
        self.waiting.notify(count);
    }

    /// Waits for it.
    pub async fn given(&self) {
        while !self.is_given() {
            let listener = self.waiting.listen();
            // It may have been given before there was a listener.
            if self.is_given() {
                return;
            }
            listener.await;
        }
    }

    /// Waits for it, but no longer than this.
    pub async fn wait<H: Host>(&self, host: &H, limit: Duration) {
        if host.wakes_across_tasks() {
            within(host, limit, self.given()).await;
        } else {
            host.sleep(limit.min(POLL)).await;
        }
    }
}
