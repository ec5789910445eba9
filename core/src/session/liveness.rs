//! Tells a slow server from a dead one. While requests to an address are unanswered, one call at a time queries
//! `sys/leader` there, and all calls of the client share the result.
//!
//! The query needs no token and isn't audited, so OpenBao responds to it even while its disk or audit device stalls.

use std::time::Duration;

use crate::call::status::LeaderStatus;
use crate::shared_request::{Requester, SharedRequest};
use crate::timeouts::silence::{QUERY_DELAY, QUERY_TIMEOUT, pause_after_query};

/// How many queries of a series close their connection, so that a load balancer routes the next one to another node.
const RECONNECTING_QUERIES: u32 = 3;

/// The status queries to one address.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    query: SharedRequest,
    /// When the query in flight times out.
    query_deadline: Duration,
    /// The earliest time for the next query.
    next_query: Duration,
    /// When a query last failed or timed out.
    failed_at: Duration,
    series: Series,
}

/// Consecutive queries with valid responses.
#[derive(Debug, Default)]
struct Series {
    count: u32,
    /// Whether a standby has responded to one of them.
    has_reached_standby: bool,
    /// When the series ends, unless another query succeeds.
    valid_until: Duration,
}

/// What the queries show about an address.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Status {
    /// No recent query has completed.
    Unknown,
    /// Queries succeed. This holds `until` the next response is overdue.
    Alive { until: Duration, has_reached_standby: bool },
    /// A query has failed or timed out.
    Failed,
}

impl Liveness {
    /// Returns the status of the address for a request that was sent at `sent`.
    pub fn status(&mut self, sent: Duration, now: Duration) -> Status {
        let is_awaited = !self.query.is_idle() && !self.query.is_abandoned();
        if is_awaited && now >= self.query_deadline {
            self.query = SharedRequest::default();
            self.record_failure(self.query_deadline);
        }
        if now >= self.series.valid_until {
            self.series = Series::default();
        }
        // A later success doesn't undo a failure: a load balancer may have removed the node that has the request.
        if self.failed_at > sent {
            return Status::Failed;
        }
        match self.series {
            Series { count: 0, .. } => Status::Unknown,
            Series { valid_until, has_reached_standby, .. } => {
                Status::Alive { until: valid_until, has_reached_standby }
            }
        }
    }

    /// Starts a query if one is due. Otherwise returns the time at which to check again.
    pub fn begin_query(&mut self, now: Duration) -> Result<Requester, Duration> {
        if now < self.next_query {
            return Err(self.next_query);
        }
        // A query is cancelled when its call ends, so the other calls check regularly whether one must take over.
        let next_check = now.saturating_add(QUERY_DELAY);
        if self.query.is_in_flight(now) {
            return Err(next_check.min(self.query_deadline));
        }
        self.next_query = next_check;
        self.query_deadline = now.saturating_add(QUERY_TIMEOUT);
        Ok(self.query.begin(now, QUERY_TIMEOUT))
    }

    /// Returns `true` if a query should close its connection, in case the address is a load balancer.
    pub fn seeks_other_nodes(&self) -> bool {
        self.series.count < RECONNECTING_QUERIES
    }

    /// Records the result of a query, which is `None` unless it got a valid response.
    pub fn finish_query(&mut self, requester: &Requester, result: Option<LeaderStatus>, now: Duration) {
        let is_current = self.query.finish(requester, None);
        if !is_current {
            return;
        }
        let Some(status) = result else { return self.record_failure(now) };
        self.next_query = now.saturating_add(pause_after_query(self.series.count));
        self.series.count = self.series.count.saturating_add(1);
        self.series.has_reached_standby |= status.is_standby();
        self.series.valid_until = self.next_query.saturating_add(QUERY_TIMEOUT);
    }

    fn record_failure(&mut self, at: Duration) {
        self.failed_at = at;
        self.series = Series::default();
    }
}
