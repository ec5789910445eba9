//! Distinguishes a slow server from a dead one. While requests to an address are unanswered, one call at a time sends a
//! *liveness query*, `GET sys/leader`, and all calls of the client share the result.
//!
//! The query needs no token and isn't audited, so OpenBao responds to it even while its disk or audit device stalls. Its
//! response also has the node's Raft index, which a read's fallback to a standby requires.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::call::status::{NodeReport, Role};
use crate::timeouts::silence::{QUERY_DELAY, QUERY_INTERVAL, QUERY_TIMEOUT, STANDBY_SEARCH_INTERVAL};

/// How many queries of a series close their connection, so that a load balancer routes the next one to another node.
const MAX_RECONNECTS: u8 = 3;

/// The liveness queries to one address.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// The query in flight. The call that sends it owns it, so it disappears if that call ends first.
    query: Weak<Query>,
    /// The earliest time for the next query.
    next_query: Duration,
    /// When a query last failed or timed out.
    failed_at: Duration,
    series: Series,
    /// The highest Raft index that a node has reported, and when it is forgotten. A failed query doesn't reset it.
    highest_index: Option<(u64, Duration)>,
}

#[derive(Debug)]
pub(crate) struct Query {
    deadline: Duration,
    pub closes_connection: bool,
}

/// Consecutive queries with valid responses.
#[derive(Debug, Default)]
struct Series {
    reconnects: u8,
    /// Whether a query may have reached a standby.
    has_standby: bool,
    has_raft_index: bool,
    /// When the series ends, unless another query succeeds.
    valid_until: Duration,
}

impl Series {
    /// Returns `true` if a query at another node could still tell a fallback more. The first standby that responds may
    /// be cut off from the cluster, which only the other nodes' indexes show.
    fn seeks_other_node(&self) -> bool {
        !self.has_standby || self.has_raft_index
    }
}

/// The state of an address, according to the queries.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Status {
    /// No recent query has completed.
    Unknown,
    /// Queries succeed. The status expires at `until`, unless another one does.
    Alive { until: Duration, has_standby: bool },
    /// A query has failed or timed out.
    Failed,
}

impl Liveness {
    /// Returns the status of the address for a request that was sent at `sent`.
    pub fn status(&mut self, sent: Duration, now: Duration) -> Status {
        if let Some(query) = self.query.upgrade().filter(|query| now >= query.deadline) {
            self.finish_query(&query, None, query.deadline);
        }
        // A later success doesn't undo a failure: a load balancer may have removed the node that has the request.
        if self.failed_at > sent {
            return Status::Failed;
        }
        if now >= self.series.valid_until {
            self.series = Series::default();
            return Status::Unknown;
        }
        Status::Alive { until: self.series.valid_until, has_standby: self.series.has_standby }
    }

    /// Returns the highest Raft index that the recent queries have seen.
    pub fn highest_index(&self, now: Duration) -> Option<u64> {
        self.highest_index.filter(|(_, expires_at)| now < *expires_at).map(|(index, _)| index)
    }

    /// Starts a query if one is due. Otherwise returns the time at which to check again. `seeks_standby` is set for a
    /// read that could fall back to a standby behind this address.
    pub fn begin_query(&mut self, now: Duration, seeks_standby: bool) -> Result<Arc<Query>, Duration> {
        if now < self.next_query {
            return Err(self.next_query);
        }
        // A query is cancelled when its call ends, so the other calls check regularly whether one must take over.
        let next_check = now.saturating_add(QUERY_DELAY);
        if let Some(query) = self.query.upgrade() {
            return Err(next_check.min(query.deadline));
        }
        let closes_connection =
            seeks_standby && self.series.seeks_other_node() && self.series.reconnects < MAX_RECONNECTS;
        let query = Arc::new(Query { deadline: now.saturating_add(QUERY_TIMEOUT), closes_connection });
        self.query = Arc::downgrade(&query);
        self.next_query = next_check;
        Ok(query)
    }

    /// Records the result of a query. `report` is `None` unless it got a valid response.
    pub fn finish_query(&mut self, query: &Arc<Query>, report: Option<NodeReport>, now: Duration) {
        let is_current = self.query.as_ptr() == Arc::as_ptr(query);
        if !is_current {
            return;
        }
        self.query = Weak::new();
        let Some(NodeReport { role, applied_index }) = report else {
            self.failed_at = now;
            self.series = Series::default();
            return;
        };
        self.series.reconnects += u8::from(query.closes_connection);
        self.series.has_standby |= role != Role::Active;
        self.series.has_raft_index |= applied_index.is_some();
        let seeks_standby = query.closes_connection && self.series.seeks_other_node();
        self.next_query = now.saturating_add(if seeks_standby { STANDBY_SEARCH_INTERVAL } else { QUERY_INTERVAL });
        self.series.valid_until = self.next_query.saturating_add(QUERY_TIMEOUT);
        self.highest_index = self.highest_index(now).max(applied_index).map(|index| (index, self.series.valid_until));
    }
}
