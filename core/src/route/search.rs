//! The two searches for the leader. [`HealthSearch`] trusts a node's own report, which is cheap and enough for a plain
//! read. [`ProbeSearch`] finds the node that can write, for a strong read that has nothing to wrap.

use std::time::Duration;

use super::LeaderAccess;
use super::leader::{LEADER_WAIT, RETRY_INTERVAL, Standbys};
use crate::call::status::NodeStatus;
use crate::error::{Code, Error, Result};
use crate::session::Session;
use crate::session::nodes::NodeId;
use crate::shared_request::{Requester, SharedRequest, Waiter};
use crate::timeouts::{ATTEMPT_TIMEOUT, RequestKind, next_attempt_limit};

/// How long a node's report that it is the leader is trusted. A new leader takes at least 0.6 s to take over, so none
/// is ready within this time.
const LEADER_LEASE: Duration = Duration::from_millis(250);

/// The interval between searches when a fresh result matters little. If standbys forward reads, sending one to a former
/// leader only costs an extra hop. If `sys/health` was unusable, it probably still is.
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
    /// Send the read, to this leader if one was found.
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

    /// Returns the time that a healthy `node` may take to respond. Without a `node`, it covers every node.
    pub fn allowance(session: &Session, reason: SearchReason, node: Option<NodeId>) -> Duration {
        let is_connected = node.is_some_and(|node| session.nodes.is_connected(node));
        // A slow connection is only worth waiting for if reads can't reach the leader without it.
        if Self::is_required(session, reason) && !is_connected {
            return session.timeouts.allowance_to_connect();
        }
        session.timeouts.allowance(RequestKind::Read)
    }

    /// Returns `false` if the search would cost more than it saves: on a slow link, a standby forwards a read sooner.
    pub fn is_worthwhile(session: &Session, reason: SearchReason) -> bool {
        Self::is_required(session, reason) || Self::allowance(session, reason, None) <= LEADER_WAIT
    }

    /// Returns the nodes to query, and how many of them concurrently.
    pub fn plan(session: &Session, reason: SearchReason) -> (Vec<NodeId>, usize) {
        let mut nodes = session.nodes.in_order();
        if Self::allowance(session, reason, None) <= LEADER_WAIT {
            return (nodes, 1);
        }
        // A slow link leaves no time to query the nodes in turn. Query them all concurrently, unless the last known
        // leader is still healthy.
        let last_leader = session.leader.search.last.and_then(|last| last.leader);
        let Some(leader) = last_leader.filter(|leader| session.nodes.is_healthy(*leader)) else {
            return (nodes, session.nodes.len());
        };
        nodes.sort_by_key(|node| *node != leader);
        (nodes, 1)
    }

    /// Returns how long reads may reuse the `last` result instead of searching again.
    fn validity(session: &Session, last: SearchResult, now: Duration) -> Duration {
        match LeaderAccess::for_session(session) {
            LeaderAccess::Forwarded if !session.leader.is_unavailable(now) => SEARCH_INTERVAL,
            // Search again eventually: a proxy may have blocked `sys/health` only while it restarted.
            LeaderAccess::WrappedOnly => SEARCH_INTERVAL,
            _ if last.leader.is_some() => LEADER_LEASE,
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
            // Compare with the start of the read, not with `now`: a read only has to see changes that finished earlier.
            let is_recent = began < last.sent.saturating_add(Self::validity(session, last, now));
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

    /// Records a node's response, or the lack of one. Returns `true` if that ends the search.
    pub fn record(session: &mut Session, node: NodeId, status: Option<Result<NodeStatus>>) -> bool {
        match status {
            Some(Ok(status)) if !status.is_sealed() => {
                session.leader.note_status(Some(&status));
                if status.leads() {
                    // Healthy nodes were queried first, so a suspect node gets here only if none of them leads.
                    session.nodes.acknowledged(node);
                }
                // If standbys forward reads, any node will do, so there is no need to find the leader.
                return status.leads() || !status.standbys_serve();
            }
            Some(Err(_)) => session.leader.note_status(None),
            _ => session.nodes.failed(node),
        }
        false
    }

    /// Keeps other reads waiting for this search, up to the time `until`.
    pub fn extend(session: &mut Session, requester: &Requester, until: Duration) {
        session.leader.search.request.extend(requester, until);
    }

    /// Ends a search whose failure says nothing about the leader.
    pub fn abandon(session: &mut Session, requester: &Requester) {
        session.leader.search.request.finish(requester, None);
    }

    /// Ends the search at `node`, which was queried at `sent`. Returns the node if reads must be sent to it, which is
    /// only the case if standbys would serve them.
    pub fn finish(
        session: &mut Session,
        requester: &Requester,
        sent: Duration,
        node: Option<NodeId>,
    ) -> Option<NodeId> {
        let leader = node.filter(|_| session.leader.standbys() == Standbys::Serve);
        session.leader.search.last = Some(SearchResult { sent, leader });
        session.leader.search.request.finish(requester, None);
        leader
    }
}

/// After this many pauses, nodes that respond but can't write are treated as standbys cut off from the leader.
const STANDBY_PAUSES: u32 = 30;

/// How many rounds behind one address may reconnect without a pause. A load balancer can need several connections to
/// reach the leader of a healthy cluster, and a pause after each would use up a short timeout.
const QUICK_ROUNDS: u32 = 8;

/// After this many rounds behind one address, a host that can't reconnect settles for a plain read.
const PLAIN_READ_ROUNDS: u32 = 10;

/// The minimum pause between rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Probes each node with a write, in rounds. A node that accepts the write is the leader or forwards to it, so its next
/// response is current. This doesn't hold for a single address, where a load balancer may send the next request to
/// another node.
#[derive(Debug, Default)]
pub(crate) struct ProbeSearch {
    pub rounds: u32,
    pauses: u32,
    /// When to stop searching among nodes that can't write, even before [`STANDBY_PAUSES`].
    standby_deadline: Option<Duration>,
    /// The number of nodes in this round.
    nodes: usize,
    /// The number of nodes that denied this round's probe.
    pub denials: usize,
    /// The number of nodes that failed in this round with anything but a server error.
    unavailable: usize,
    /// The longest limit with which a read has timed out on a node that passed the probe.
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

    /// Begins a round among `nodes` nodes, and returns the time limit of a probe, which is at least `allowance`.
    pub fn begin_round(&mut self, nodes: usize, allowance: Duration) -> Duration {
        self.rounds += 1;
        self.nodes = nodes;
        self.denials = 0;
        self.unavailable = 0;
        self.pause = ROUND_PAUSE;

        // Keep probes short, so that a hanging node leaves time for the others.
        let limit = if nodes > 1 { ATTEMPT_TIMEOUT.min(LEADER_WAIT * self.rounds) } else { ATTEMPT_TIMEOUT };
        limit.max(allowance)
    }

    /// Returns the time limit of a read at the node that passed a probe with this limit.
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

    /// Ends a round that found no leader, and returns the pause before the next one.
    pub fn end_round(&mut self, can_reconnect: bool) -> Duration {
        let reached_standby = self.nodes == 1 && self.unavailable == 0;
        if reached_standby && can_reconnect && self.rounds <= QUICK_ROUNDS {
            return Duration::ZERO;
        }
        self.pauses += 1;
        self.pause
    }

    /// Decides what follows the round that has just ended.
    pub fn next_round(&self, now: Duration, can_reconnect: bool) -> NextRound {
        let is_past_deadline = self.standby_deadline.is_some_and(|deadline| now >= deadline);
        let has_waited_enough = self.pauses >= STANDBY_PAUSES || is_past_deadline;
        if self.unavailable == 0 && has_waited_enough {
            return NextRound::StandbysOnly;
        }
        match self.nodes {
            1 if can_reconnect => NextRound::Reconnect,
            1 if self.rounds >= PLAIN_READ_ROUNDS => NextRound::PlainRead,
            nodes if self.unavailable == nodes => NextRound::NoLeader,
            _ => NextRound::Probe,
        }
    }
}
