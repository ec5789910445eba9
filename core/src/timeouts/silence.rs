//! The timing of [liveness queries](crate::session::liveness), and of the wait that they justify.

use std::time::Duration;

use super::{ATTEMPT_TIMEOUT, LONG_TIMEOUT, RequestKind, Timeouts};
use crate::call::RequestSpec;

/// How long a request is unanswered before the first query, unless such requests are usually slow.
pub(crate) const QUERY_DELAY: Duration = Duration::from_millis(500);

/// The pause after a successful query.
pub(crate) const QUERY_INTERVAL: Duration = Duration::from_secs(2);

/// The pause between queries that look for a standby behind a load balancer, before a read has to fall back.
pub(crate) const STANDBY_SEARCH_INTERVAL: Duration = Duration::from_millis(60);

/// The time limit of a query. A server whose processors are overloaded can take 3 s.
pub(crate) const QUERY_TIMEOUT: Duration = ATTEMPT_TIMEOUT;

/// The lowest connect limit of a query. At such an overloaded server, the TLS handshake takes most of the time.
pub(crate) const QUERY_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long an attempt with a short limit waits for the first query. A node that hangs costs this much time.
pub(crate) const FIRST_QUERY_WAIT: Duration = Duration::from_millis(2500);

/// How long the rejection of a repeated login waits for the response to the earlier attempt.
pub(crate) const EARLIER_LOGIN_WAIT: Duration = LONG_TIMEOUT;

/// OpenBao's default `max_request_duration`, after which it cancels a request.
const MAX_REQUEST_DURATION: Duration = Duration::from_secs(90);

/// The shortest wait before a request is sent again to the same live server. With 10 s, a stall of 18 s becomes an
/// outage.
pub(crate) const COPY_DELAY: Duration = Duration::from_secs(20);

/// Returns when an attempt is retried although its server is alive, because it or its response may have been lost.
/// `began` is when the request's first attempt was sent. The last third of the time is kept for retries.
pub(crate) fn latest_retry(began: Duration, sent: Duration, deadline: Duration) -> Duration {
    let last_third = deadline.saturating_sub(deadline.saturating_sub(began) / 3);
    last_third.min(sent.saturating_add(MAX_REQUEST_DURATION))
}

impl Timeouts {
    /// Returns the shortest wait before a request is sent again to the same live server.
    pub fn copy_delay(&self) -> Duration {
        if self.is_congested { MAX_REQUEST_DURATION } else { COPY_DELAY }
    }

    /// Records that an attempt which has waited for `time` at a live server is being retried.
    pub fn record_copy(&mut self, time: Duration) {
        self.is_congested |= time >= COPY_DELAY;
    }

    /// Records that the server executed `spec` after `time`, which isn't capped at the attempt's limit.
    pub fn record_queue_time(&mut self, spec: &RequestSpec, time: Duration) {
        // Status requests bypass the server's queue.
        if self.is_congested && time < ATTEMPT_TIMEOUT && !spec.is_about_node() {
            self.is_congested = false;
        }
    }

    /// Returns how long an attempt with this `limit` is unanswered before the first query.
    pub fn query_delay(&self, spec: &RequestSpec, limit: Duration) -> Duration {
        // On a slow link, a fixed delay would add a query to every request.
        let allowance = self.allowance(RequestKind::for_request(spec)).min(limit);
        let usual_latency = allowance.saturating_sub(allowance / 3);
        // A query that is sent this late still ends before the attempt's limit expires.
        let latest = limit.saturating_sub(QUERY_TIMEOUT);
        QUERY_DELAY.max(usual_latency).max(latest)
    }
}
