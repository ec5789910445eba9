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
use crate::timeouts::{ATTEMPT_TIMEOUT, RequestKind, grown};

/// How long a node's report that it is the leader is trusted. No successor is ready this soon: it takes at least 0.6 s.
const LEADER_LEASE: Duration = Duration::from_millis(250);

/// The interval between searches if standbys forward reads, when a former leader only costs an extra hop, or if the
/// last search got no usable response.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// Queries `sys/health` on each listed node until one reports being the leader. Concurrent reads share the search.
#[derive(Debug, Default)]
pub(crate) struct HealthSearch {
    /// When the last search sent its last query, and the node that it found.
    last: Option<(Duration, Option<NodeId>)>,
    request: SharedRequest,
}

/// The next step of a read that needs the result of a [`HealthSearch`].
pub(crate) enum SearchStep {
    Done(Option<NodeId>),
    Run(Requester),
    Wait(Waiter, Duration),
}

/// Why a read searches for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchReason {
    /// It is about to send its first request.
    BeforeRead,
    /// Its response has shown no other way to the leader.
    NoOtherAccess,
}

impl HealthSearch {
    fn is_only_access(session: &Session, reason: SearchReason) -> bool {
        reason == SearchReason::NoOtherAccess || LeaderAccess::of(session) == LeaderAccess::Listed
    }

    /// Returns the time that a healthy `node` may take to respond, or the longest of any node.
    pub fn allowance(session: &Session, reason: SearchReason, node: Option<NodeId>) -> Duration {
        // A slow connection is only worth waiting for if reads can't reach the leader without it.
        if Self::is_only_access(session, reason) && !node.is_some_and(|node| session.nodes.is_connected(node)) {
            return session.timeouts.allowance_to_connect();
        }
        session.timeouts.allowance(RequestKind::Read)
    }

    /// Returns `false` if the search would cost more than it saves: on a slow link, a standby forwards a read sooner.
    pub fn is_worthwhile(session: &Session, reason: SearchReason) -> bool {
        Self::is_only_access(session, reason) || Self::allowance(session, reason, None) <= LEADER_WAIT
    }

    /// Returns the nodes to query, and how many of them concurrently.
    pub fn plan(session: &Session, reason: SearchReason) -> (Vec<NodeId>, usize) {
        let mut nodes = session.nodes.in_order();
        if Self::allowance(session, reason, None) <= LEADER_WAIT {
            return (nodes, 1);
        }
        // A slow link leaves no time to query one node after the other, unless the first one probably leads.
        let last_leader = session.leader.search.last.and_then(|(_, leader)| leader);
        let Some(leader) = last_leader.filter(|leader| session.nodes.is_healthy(*leader)) else {
            return (nodes, session.nodes.len());
        };
        nodes.sort_by_key(|node| *node != leader);
        (nodes, 1)
    }

    /// Returns the next step of a read that started at `began`, and may search `until` then.
    pub fn next_step(
        session: &mut Session,
        reason: SearchReason,
        began: Duration,
        now: Duration,
        until: Duration,
    ) -> SearchStep {
        let way = LeaderAccess::of(session);
        if way == LeaderAccess::AnyNode || session.tokens.has_limited_uses() {
            return SearchStep::Done(None);
        }
        if let Some((sent, leader)) = session.leader.search.last {
            let validity = match leader {
                _ if way == LeaderAccess::Forwarded && !session.leader.is_unavailable(now) => SEARCH_INTERVAL,
                // A proxy may have blocked `sys/health` only while it restarted.
                _ if way == LeaderAccess::WrappedOnly => SEARCH_INTERVAL,
                Some(_) => LEADER_LEASE,
                None => RETRY_INTERVAL,
            };
            if began < sent.saturating_add(validity) && leader.is_none_or(|leader| session.nodes.is_healthy(leader)) {
                return SearchStep::Done(leader);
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
                return status.leads() || !status.standbys_serve();
            }
            Some(Err(_)) => session.leader.note_status(None),
            _ => session.nodes.failed(node),
        }
        false
    }

    /// Keeps other reads waiting for this search `until` then.
    pub fn extend(session: &mut Session, requester: &Requester, until: Duration) {
        session.leader.search.request.extend(requester, until);
    }

    /// Ends a search whose failure says nothing about the leader.
    pub fn abandon(session: &mut Session, requester: &Requester) {
        session.leader.search.request.finish(requester, None);
    }

    /// Ends the search at `node`, which was queried at `sent`. Returns it if reads must prefer it.
    pub fn finish(
        session: &mut Session,
        requester: &Requester,
        sent: Duration,
        node: Option<NodeId>,
    ) -> Option<NodeId> {
        let leader = node.filter(|_| session.leader.standbys() == Standbys::Serve);
        session.leader.search.last = Some((sent, leader));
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

/// The least pause between rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Probes each node with a write, in rounds. The node that accepts it is the leader at that moment, or forwards to it,
/// so its next response is current. A single address may be a load balancer, whose next response is another node's.
#[derive(Debug, Default)]
pub(crate) struct ProbeSearch {
    pub rounds: u32,
    pauses: u32,
    /// When to stop searching among nodes that can't write, even before [`STANDBY_PAUSES`].
    standby_deadline: Option<Duration>,
    /// The number of nodes, and how many of them denied this round's probe or were silent.
    nodes: usize,
    pub denials: usize,
    silent: usize,
    /// The longest time limit of a read that has expired at a node that passed the probe.
    expired_read: Duration,
    /// The pause that this round's failures call for.
    pause: Duration,
}

/// What follows a round that found no leader.
pub(crate) enum NextRound {
    Probe,
    /// Close the connection, since a load balancer may route the next one to another node.
    Reconnect,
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
        *self = Self { rounds: self.rounds + 1, nodes, denials: 0, silent: 0, pause: ROUND_PAUSE, ..*self };
        // Keep probes short, so that a hanging node leaves time for the others.
        let limit = if nodes > 1 { ATTEMPT_TIMEOUT.min(LEADER_WAIT * self.rounds) } else { ATTEMPT_TIMEOUT };
        limit.max(allowance)
    }

    /// Returns the time limit of a read at the node that passed a probe with this limit.
    pub fn read_limit(&self, probe_limit: Duration) -> Duration {
        probe_limit.max(grown(self.expired_read))
    }

    /// Records that such a read has used up its `limit`.
    pub fn read_expired(&mut self, limit: Duration) {
        self.expired_read = limit;
    }

    /// Records a failed probe, or the failure of the read after it.
    pub fn failed(&mut self, error: &Error) {
        if error.code() != Code::ServerError {
            // The node is down or still starting, so wait longer before the next round.
            self.silent += 1;
            self.pause = self.pause.max(error.retry_after().unwrap_or(ROUND_PAUSE * self.rounds.min(5)));
        }
    }

    /// Ends a round that found no leader, and returns the pause before the next one.
    pub fn end_round(&mut self, can_reconnect: bool) -> Duration {
        let met_standby = self.nodes == 1 && self.silent == 0;
        if met_standby && can_reconnect && self.rounds <= QUICK_ROUNDS {
            return Duration::ZERO;
        }
        self.pauses += 1;
        self.pause
    }

    pub fn next_round(&self, now: Duration, can_reconnect: bool) -> NextRound {
        let is_over = self.pauses >= STANDBY_PAUSES || self.standby_deadline.is_some_and(|deadline| now >= deadline);
        match self.nodes {
            _ if self.silent == 0 && is_over => NextRound::StandbysOnly,
            1 if can_reconnect => NextRound::Reconnect,
            1 if self.rounds >= PLAIN_READ_ROUNDS => NextRound::PlainRead,
            nodes if self.silent == nodes => NextRound::NoLeader,
            _ => NextRound::Probe,
        }
    }
}
