//! Polling with a timeout.

use std::time::{Duration, Instant};

/// The interval between polls.
const INTERVAL: Duration = Duration::from_millis(200);

/// Paces a polling loop and enforces its timeout.
///
/// ```ignore
/// let poller = Poller::new(LIMIT);
/// while !is_true() {
///     if !poller.wait().await {
///         return Err(too_late());
///     }
/// }
/// ```
pub(crate) struct Poller {
    limit: Duration,
    end: Instant,
}

impl Poller {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, end: Instant::now() + limit }
    }

    /// Sleeps for one interval and returns `true`. Returns `false` immediately if the timeout has expired.
    pub(crate) async fn wait(&self) -> bool {
        if Instant::now() >= self.end {
            return false;
        }
        tokio::time::sleep(INTERVAL).await;
        true
    }

    /// Formats the timeout for messages: `within 30 s`.
    pub(crate) fn within(&self) -> String {
        format!("within {} s", self.limit.as_secs())
    }
}
