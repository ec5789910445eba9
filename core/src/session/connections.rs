//! Counts the connections that a client needs, on platforms that limit them: Cloudflare Workers and browsers. There, a
//! request waits for a free connection, so overdue attempts must not occupy all of them.

use std::collections::VecDeque;
use std::time::Duration;

/// The number of concurrent connections that a Worker may open, and that a browser opens to one host.
const PLATFORM_LIMIT: usize = 6;

/// One reservation for each call that has sent a request and each overdue attempt, stored as its deadline. A plain
/// counter would leak: if a visitor disconnects, a Worker stops its task without dropping it.
#[derive(Debug, Default)]
pub(crate) struct Connections(VecDeque<Duration>);

impl Connections {
    /// Reserves a connection until `deadline` at the latest.
    pub fn reserve(&mut self, deadline: Duration, now: Duration) {
        while self.0.front().is_some_and(|oldest| *oldest <= now) {
            self.0.pop_front();
        }
        self.0.push_back(deadline);
    }

    /// Releases a reservation with this `deadline`.
    pub fn release(&mut self, deadline: Duration) {
        if let Some(position) = self.0.iter().position(|reserved| *reserved == deadline) {
            self.0.remove(position);
        }
    }

    /// Returns `true` if one more reservation still leaves a connection free.
    pub fn has_spare(&self) -> bool {
        self.0.len() + 1 < PLATFORM_LIMIT
    }
}
