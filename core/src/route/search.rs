//! Finds the leader among the listed nodes. The search trusts a node's own report, which is cheap and enough for a plain
//! read.

use std::time::Duration;

use super::LeaderAccess;
use super::leader::{RETRY_INTERVAL, StandbyMode};
use crate::call::status::NodeStatus;
use crate::error::Result;
use crate::session::Session;
use crate::session::nodes::NodeId;
use crate::shared_request::{Requester, SharedRequest, Waiter};
use crate::timeouts::RequestKind;
use crate::timeouts::leader::LEADER_TIMEOUT;

/// How long a node's report that it is the leader is trusted. A new leader needs at least 0.6 s to take over, so there
/// can't be one within this time.
const LEADER_REPORT_VALIDITY: Duration = Duration::from_millis(250);

/// How long a search result is reused if an outdated result does little harm. That is so if standbys forward reads,
/// because a read sent to a former leader only costs an extra hop. It is also so if `sys/health` was unusable, because
/// it probably still is.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// Queries `sys/health` on each listed node until one reports being the leader. Concurrent reads share the search.
#[derive(Debug, Default)]
pub(crate) struct HealthSearch {
    last: Option<SearchResult>,
    request: SharedRequest,
}

/// The result of a finished [`HealthSearch`].
#[derive(Clone, Copy, Debug)]
struct SearchResult {
    /// When the search sent its last query.
    sent: Duration,
    leader: Option<NodeId>,
}

/// The next step of a read that needs the result of a [`HealthSearch`].
pub(crate) enum SearchStep {
    /// No further search is needed. Send the read, to the given leader if there is one.
    Done(Option<NodeId>),
    /// Run the search on behalf of all reads.
    Run(Requester),
    /// Wait for another read's search, with this timeout.
    Wait(Waiter, Duration),
}

/// Why a read searches for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchReason {
    /// The read is about to send its first request.
    BeforeRead,
    /// The read's response has shown that only a search can reach the leader.
    NoOtherAccess,
}

impl HealthSearch {
    /// Returns `true` if reads can't reach the leader without a search.
    fn is_required(session: &Session, reason: SearchReason) -> bool {
        reason == SearchReason::NoOtherAccess || LeaderAccess::for_session(session) == LeaderAccess::Listed
    }

    /// Returns the time that a healthy `node` may take to respond. If `node` is `None`, returns a time that is long
    /// enough for any node.
    pub fn allowance(session: &Session, reason: SearchReason, node: Option<NodeId>) -> Duration {
        let is_connected = node.is_some_and(|node| session.nodes.is_connected(node));
        // Allow time for opening a connection only if reads depend on the search to reach the leader.
        if Self::is_required(session, reason) && !is_connected {
            return session.timeouts.allowance_to_connect();
        }
        session.timeouts.allowance(RequestKind::Read)
    }

    /// Returns `true` if the search is required or is expected to be quick. On a slow link, an optional search takes
    /// longer than letting a standby forward the read.
    pub fn is_worthwhile(session: &Session, reason: SearchReason) -> bool {
        Self::is_required(session, reason) || Self::allowance(session, reason, None) <= LEADER_TIMEOUT
    }

    /// Returns the nodes to query, in order, and the number of queries to run concurrently.
    pub fn plan(session: &Session, reason: SearchReason) -> (Vec<NodeId>, usize) {
        let mut nodes = session.nodes.in_order();
        if Self::allowance(session, reason, None) <= LEADER_TIMEOUT {
            return (nodes, 1);
        }
        // A slow link leaves no time to query the nodes in turn. So query them all concurrently. The exception is if
        // the last known leader is still healthy: then query them in turn, starting with that node.
        let last_leader = session.leader.search.last.and_then(|last| last.leader);
        let Some(leader) = last_leader.filter(|leader| session.nodes.is_healthy(*leader)) else {
            return (nodes, session.nodes.len());
        };
        nodes.sort_by_key(|node| *node != leader);
        (nodes, 1)
    }

    /// Returns how long reads may reuse the `last` result instead of searching again.
    fn result_ttl(session: &Session, last: SearchResult, now: Duration) -> Duration {
        match LeaderAccess::for_session(session) {
            LeaderAccess::Forwarded if !session.leader.is_unavailable(now) => SEARCH_INTERVAL,
            // Search again eventually: a proxy may have blocked `sys/health` only while it restarted.
            LeaderAccess::WrappedOnly => SEARCH_INTERVAL,
            _ if last.leader.is_some() => LEADER_REPORT_VALIDITY,
            _ => RETRY_INTERVAL,
        }
    }

    /// Returns the next step of a read that started at `began`, and whose search must end at `until`.
    pub fn next_step(
        session: &mut Session,
        reason: SearchReason,
        began: Duration,
        now: Duration,
        until: Duration,
    ) -> SearchStep {
        let any_node_reaches_leader =
            LeaderAccess::for_session(session) == LeaderAccess::AnyNode || session.tokens.has_limited_uses();
        if any_node_reaches_leader {
            return SearchStep::Done(None);
        }
        if let Some(last) = session.leader.search.last {
            // Measure the result's age at the start of the read, not at `now`. A read only has to see the writes that
            // finished before it started.
            let is_recent = began < last.sent.saturating_add(Self::result_ttl(session, last, now));
            if is_recent && last.leader.is_none_or(|leader| session.nodes.is_healthy(leader)) {
                return SearchStep::Done(last.leader);
            }
        }
        // During an outage, only the circuit breaker's probes may be sent.
        if now >= until || session.breaker.is_open() || !Self::is_worthwhile(session, reason) {
            return SearchStep::Done(None);
        }
        match session.leader.search.request.in_flight(now) {
            Some((waiter, limit)) => SearchStep::Wait(waiter, limit.min(until - now)),
            None => SearchStep::Run(session.leader.search.request.begin(now, until - now)),
        }
    }

    /// Records a node's response to `sys/health`. `status` is `None` if the node didn't respond, and an error if the
    /// response was unusable. Returns `true` if the search is complete.
    pub fn record(session: &mut Session, node: NodeId, status: Option<Result<NodeStatus>>) -> bool {
        match status {
            Some(Ok(status)) if !status.is_sealed() => {
                session.leader.record_status(Some(&status));
                if status.is_leader() {
                    // Trust this node again, even if it was suspected of being a deposed leader. Healthy nodes are
                    // queried first, so the search reaches a suspect node only if none of them is the leader.
                    session.nodes.record_acknowledged_write(node);
                }
                // If standbys forward reads, any node will do, so there is no need to find the leader.
                return status.is_leader() || !status.standbys_may_serve_reads();
            }
            Some(Err(_)) => session.leader.record_status(None),
            _ => session.nodes.mark_failed(node),
        }
        false
    }

    /// Keeps other reads waiting for this search, up to the time `until`.
    pub fn extend(session: &mut Session, requester: &Requester, until: Duration) {
        session.leader.search.request.extend(requester, until);
    }

    /// Ends a search without storing a result, because its failure says nothing about the leader.
    pub fn abandon(session: &mut Session, requester: &Requester) {
        session.leader.search.request.finish(requester, None);
    }

    /// Ends the search and stores its result. `node` is the node whose response completed the search, if any, and
    /// `sent` is when the last query was sent.
    ///
    /// Returns `node` only if standbys serve reads from their own data, because only then must reads be sent directly
    /// to the leader.
    pub fn finish(
        session: &mut Session,
        requester: &Requester,
        sent: Duration,
        node: Option<NodeId>,
    ) -> Option<NodeId> {
        let leader = node.filter(|_| session.leader.standbys() == StandbyMode::Serve);
        session.leader.search.last = Some(SearchResult { sent, leader });
        session.leader.search.request.finish(requester, None);
        leader
    }
}
