//! The timing of the [status queries](crate::session::liveness), and of the wait that they justify.

use std::time::Duration;

use super::{ATTEMPT_TIMEOUT, LONG_TIMEOUT, RequestKind, SHORT_TIMEOUT, Timeouts};
use crate::call::RequestSpec;

/// How long a request is unanswered before the first query, unless such requests are usually slow.
pub(crate) const QUERY_DELAY: Duration = Duration::from_millis(500);

/// The time limit of a query. A server whose processors are overloaded can take 3 s.
pub(crate) const QUERY_TIMEOUT: Duration = ATTEMPT_TIMEOUT;

/// How long the first query may delay the retry of an attempt with a short limit.
pub(crate) const FIRST_QUERY_WAIT: Duration = SHORT_TIMEOUT;

/// How long the rejection of a repeated login waits for the response to the earlier attempt.
pub(crate) const EARLIER_LOGIN_WAIT: Duration = LONG_TIMEOUT;

/// The first pauses are short, so that queries reach each node behind a load balancer before a read has to fall back.
const FIRST_PAUSE: Duration = Duration::from_millis(60);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// Returns the pause after a successful query that had `earlier` successful ones before it.
pub(crate) fn pause_after_query(earlier: u32) -> Duration {
    FIRST_PAUSE.saturating_mul(1 << earlier.min(16)).min(MAX_PAUSE)
}

/// Returns when a request that was first sent at `began` is retried although its server is alive. The request or its
/// response may have been lost, so the last third of the time is kept for retries.
pub(crate) fn latest_retry(began: Duration, deadline: Duration) -> Duration {
    deadline.saturating_sub(deadline.saturating_sub(began) / 3)
}

impl Timeouts {
    /// Returns how long an attempt with this `limit` is unanswered before the first query. On a slow link, a fixed delay
    /// would add queries to every request.
    pub fn query_delay(&self, spec: &RequestSpec, limit: Duration) -> Duration {
        let allowance = self.allowance(RequestKind::for_request(spec)).min(limit);
        let usual_latency = allowance.saturating_sub(allowance / 3);
        // No result is needed before the limit expires.
        QUERY_DELAY.max(usual_latency).max(limit.saturating_sub(QUERY_TIMEOUT))
    }
}
