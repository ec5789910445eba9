//! The two searches for the leader. [`HealthSearch`] trusts a node's own report, which is cheap and enough for a plain
//! read. [`ProbeSearch`] finds the leader by sending a test write. A strong read uses it if there is no response to
//! wrap, as for a missing secret.

use std::time::Duration;

use super::LeaderAccess;
use super::leader::{RETRY_INTERVAL, StandbyMode};
use crate::call::status::NodeStatus;
use crate::error::{Code, Error, Result};
use crate::host::Platform;
use crate::session::Session;
use crate::session::nodes::NodeId;
use crate::shared_request::{Requester, SharedRequest, Waiter};
use crate::timeouts::leader::LEADER_TIMEOUT;
use crate::timeouts::{RequestKind, next_attempt_limit};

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
        nodes.retain(|node| *node != leader);
        nodes.insert(0, leader);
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

/// After this many pauses between rounds, the search gives up on nodes that respond but can't write. They are taken to
/// be standbys that are cut off from the leader.
const MAX_STANDBY_PAUSES: u32 = 30;

/// With a single address, the number of rounds after which the search reconnects without pausing first. A load balancer
/// can need several connections to reach the leader of a healthy cluster, and a pause after each would use up a short
/// timeout.
const ROUNDS_WITHOUT_PAUSE: u32 = 8;

/// If there is a single address and the host can't reconnect, the search gives up after this many rounds, and sends a
/// plain read.
const ROUNDS_BEFORE_PLAIN_READ: u32 = 10;

/// The minimum pause between rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// The pause after [`MAX_STANDBY_PAUSES`], for a read that can't use a standby. Each round may cost a new connection.
const LATE_ROUND_PAUSE: Duration = Duration::from_millis(500);

/// Finds the leader by sending a test write, the probe, to each node in turn. One pass over the nodes is a round. A
/// node that accepts the write is the leader or forwards to it, so its next response is current. This doesn't hold for
/// a single address, where a load balancer may send the next request to another node.
#[derive(Debug, Default)]
pub(crate) struct ProbeSearch {
    pub rounds: u32,
    pub round_began: Duration,
    pauses: u32,
    /// When to stop searching among nodes that can't write, even before [`MAX_STANDBY_PAUSES`].
    standby_deadline: Option<Duration>,
    /// The number of nodes in this round.
    nodes: usize,
    /// The number of nodes that denied this round's probe.
    pub denials: usize,
    /// The number of nodes that failed in this round with anything but a server error.
    unavailable: usize,
    /// The time limit of the last read that timed out at a node that had passed the probe. The next read gets more
    /// time.
    expired_read_limit: Duration,
    /// How long to pause after this round, based on its failures.
    pause: Duration,
}

/// What follows a round that found no leader.
pub(crate) enum NextRound {
    /// Probe the nodes again.
    Probe,
    /// Close the connection, since a load balancer may route the next one to another node.
    Reconnect,
    /// Stop probing, and send the read without proof that it reaches the leader.
    PlainRead,
    /// Nodes respond, but none accepts the probe's write.
    StandbysOnly,
    /// No node is the leader or knows of one.
    NoLeader,
}

impl ProbeSearch {
    pub fn new(standby_deadline: Option<Duration>) -> Self {
        Self { standby_deadline, ..Self::default() }
    }

    /// Begins a round among `nodes` nodes.
    pub fn begin_round(&mut self, nodes: usize, now: Duration) {
        self.rounds += 1;
        self.round_began = now;
        self.nodes = nodes;
        self.denials = 0;
        self.unavailable = 0;
        self.pause = ROUND_PAUSE;
    }

    /// Returns the time limit for the read that follows a successful probe. `probe_limit` was the probe's own limit.
    pub fn read_limit(&self, probe_limit: Duration) -> Duration {
        probe_limit.max(next_attempt_limit(self.expired_read_limit))
    }

    /// Records that a read at a node that passed the probe has timed out after `limit`.
    pub fn record_read_timeout(&mut self, limit: Duration) {
        self.expired_read_limit = limit;
    }

    /// Records a failed probe, or the failure of the read after it.
    pub fn record_failure(&mut self, error: &Error) {
        if error.code() != Code::ServerError {
            // The node is down or still starting, so wait longer before the next round.
            self.unavailable += 1;
            self.pause = self.pause.max(error.retry_after().unwrap_or(ROUND_PAUSE * self.rounds.min(5)));
        }
    }

    /// Ends a round that found no leader, and returns the pause before the next one. `left` is the time until the
    /// deadline.
    pub fn end_round(&mut self, can_reconnect: bool, pace: Platform, left: Duration) -> Duration {
        let reached_standby = self.nodes == 1 && self.unavailable == 0;
        if reached_standby && can_reconnect && self.rounds <= ROUNDS_WITHOUT_PAUSE {
            return Duration::ZERO;
        }
        self.pauses += 1;
        if self.pauses > MAX_STANDBY_PAUSES {
            self.pause = self.pause.max(LATE_ROUND_PAUSE.min(left / 2));
        }
        if self.unavailable == 0 { self.pause } else { self.pause.max(pace.min_pause(self.rounds).min(left / 2)) }
    }

    /// Decides what follows the round that has just ended.
    pub fn next_round(&self, now: Duration, can_reconnect: bool) -> NextRound {
        let is_past_deadline = self.standby_deadline.is_some_and(|deadline| now >= deadline);
        let has_waited_enough = self.pauses >= MAX_STANDBY_PAUSES || is_past_deadline;
        if self.unavailable == 0 && has_waited_enough {
            return NextRound::StandbysOnly;
        }
        match self.nodes {
            1 if can_reconnect => NextRound::Reconnect,
            1 if self.rounds >= ROUNDS_BEFORE_PLAIN_READ => NextRound::PlainRead,
            nodes if self.unavailable == nodes => NextRound::NoLeader,
            _ => NextRound::Probe,
        }
    }
}
