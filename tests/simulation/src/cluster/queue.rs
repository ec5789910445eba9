//! A node's request queue, which all clients share. Like OpenBao, it executes requests that their client has abandoned.

use std::time::Duration;

/// A first-in, first-out queue. By default, its capacity is unlimited.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// How long each request occupies the node.
    pub(crate) service_time: Duration,
    /// The sum of the service times of all requests so far.
    pub(crate) work: Duration,
    /// When the last queued request is done.
    busy_until: Duration,
}

impl Queue {
    /// Adds a request, and returns how long it takes until it is executed.
    pub(crate) fn enter(&mut self, now: Duration) -> Duration {
        self.work += self.service_time;
        self.stall(now, self.service_time);
        self.backlog(now)
    }

    /// Delays all later requests by `duration`, as a stalled disk or audit device does.
    pub(crate) fn stall(&mut self, now: Duration, duration: Duration) {
        self.busy_until = self.busy_until.max(now).saturating_add(duration);
    }

    /// Returns the time that the node needs for the queued requests.
    pub(crate) fn backlog(&self, now: Duration) -> Duration {
        self.busy_until.saturating_sub(now)
    }
}
