//! One request's progress on its route: where each attempt goes, when a read gives up on the leader, and who responded.

use std::sync::Arc;
use std::time::Duration;

use super::leader::{LEADER_WAIT, Standbys};
use super::{LeaderAccess, Route, ServedBy};
use crate::call::{Needs, RequestSpec, ServerResponse};
use crate::config::Consistency;
use crate::error::Code;
use crate::rules::Rule;
use crate::session::Session;
use crate::session::cache::Partition;
use crate::session::index::{ClusterIndex, Freshness};
use crate::session::nodes::NodeId;
use crate::timeouts::RequestKind;

/// The most time and attempts that a read spends on the leader, given a list of nodes. One failed attempt may be that
/// node's own problem.
const LIST_LIMITS: (Duration, u8) = (LEADER_WAIT, 2);

/// The same behind one address, where any attempt may reach the one standby that is cut off from the leader.
const BALANCER_LIMITS: (Duration, u8) = (Duration::from_secs(4), 8);

/// A request's route, and its progress on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Routing {
    route: Route,
    phase: Phase,
    /// The listed node that reported being the leader.
    pub leader: Option<NodeId>,
    /// Whether the first attempt gets all of the read's time.
    pub takes_one_attempt: bool,
    /// The number of attempts that found no leader.
    misses: u8,
    /// Whether the last attempt required the unreachable index.
    pub is_forwarded: bool,
    /// The furthest step that a response has led to.
    last_review: Review,
    pub served_by: ServedBy,
    /// The partition in which concurrent reads may share the request, if they may.
    pub partition: Option<Partition>,
}

/// Which node the next attempt is meant for. A read moves from `Prefers` through `Waits` to `AnyNode`.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    AnyNode,
    /// The leader, without a fallback.
    Requires,
    /// The leader, for which a read may wait this long. Only an attempt starts that time, so that a login or a backoff
    /// doesn't use it up.
    Prefers { budget: Duration },
    /// The leader, `until` the read falls back.
    Waits {
        budget: Duration,
        until: Duration,
        /// Whether the deadline left too little time to tell whether the leader responds.
        is_inconclusive: bool,
    },
}

/// What to do with the response to a read. Each step is taken at most once, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Review {
    #[default]
    Accept,
    /// Search for the leader, which an outage may have prevented, and review the response again.
    Search,
    /// Find out the way, and review the response again.
    Discover,
    /// Send the read again, now that there is a way.
    Repeat,
}

fn limits(session: &Session) -> (Duration, u8) {
    let is_balanced = session.nodes.len() == 1 && session.rules.is_active(Rule::SilentNodeIsRetried);
    if is_balanced { BALANCER_LIMITS } else { LIST_LIMITS }
}

/// Returns the time that a read can spend on the leader. It keeps time for the fallback, even if a login or a queue has
/// used most of the timeout.
fn available(session: &Session, now: Duration, deadline: Duration) -> Duration {
    let left = deadline.saturating_sub(now);
    // If there is only time for one read, two attempts would both fail.
    if left / 2 < session.timeouts.expected(RequestKind::Read) { left } else { left / 2 }
}

impl Routing {
    pub fn new(route: Route) -> Self {
        let phase = match route {
            Route::Leader | Route::LeaderIfFound => Phase::Requires,
            Route::Any | Route::Read => Phase::AnyNode,
        };
        Self { route, phase, ..Self::default() }
    }

    /// Like [`Self::new`], but also applies the setting `consistency` to a read with this `timeout`.
    pub fn of_read(route: Route, session: &mut Session, now: Duration, timeout: Duration) -> Self {
        let takes_one_attempt = route == Route::Read && session.timeouts.takes_one_attempt(timeout);
        let routing = Self { takes_one_attempt, ..Self::new(route) };
        let leader = session.leader.consistency() == Consistency::Leader;
        if route != Route::Read || !leader || !session.rules.is_active(Rule::ReadsGoToLeader) {
            routing
        } else if session.leader.admits_read(now) {
            Self { phase: Phase::Prefers { budget: limits(session).0.min(timeout / 2) }, ..routing }
        } else {
            Self { served_by: ServedBy::Fallback, ..routing }
        }
    }

    /// Returns `true` if the next attempt is meant for the leader.
    pub fn wants_leader(&self) -> bool {
        !matches!(self.phase, Phase::AnyNode)
    }

    /// Deducts the `time` of a search for the leader from the time that a read waits for it.
    pub fn spend(&mut self, time: Duration) {
        if let Phase::Prefers { budget } = &mut self.phase {
            *budget = budget.saturating_sub(time);
        }
    }

    /// Returns the kind of node that the request needs. A read with a fallback needs no leader.
    pub fn needs(&self, session: &Session, spec: &RequestSpec) -> Needs {
        let is_forced = matches!(self.phase, Phase::Requires) && LeaderAccess::of(session) == LeaderAccess::Forwarded;
        if is_forced { Needs::Leader } else { spec.needs() }
    }

    /// Returns the node for the next attempt, unless all are in `tried`. `seed` differs between clients.
    pub fn choose(&self, session: &mut Session, now: Duration, tried: &[NodeId], seed: u64) -> Option<NodeId> {
        let is_spread = self.route == Route::Read && session.leader.consistency() == Consistency::Session;
        let preferred = if is_spread { session.nodes.home(seed, now) } else { self.leader };
        preferred.filter(|node| !tried.contains(node)).or_else(|| session.nodes.choose(tried))
    }

    /// Begins an attempt. Returns the index that its response must have reached, and the index to send.
    pub fn begin_attempt(&mut self, session: &Session, spec: &RequestSpec) -> Option<(Arc<ClusterIndex>, Arc<str>)> {
        self.is_forwarded = self.wants_leader() && LeaderAccess::of(session) == LeaderAccess::Forwarded;
        let required = match self.wants_leader() {
            true => session.index.furthest(),
            false => session.index.floor().filter(|_| spec.depends_on_storage()),
        }?;
        let sent = session.index.unreachable().filter(|_| self.is_forwarded).unwrap_or(&required.text).clone();
        Some((required, sent))
    }

    /// Returns the time limit of the attempt that has begun, if a fallback may follow it. `needed` is the time that a
    /// healthy leader may take on this link.
    pub fn limit(
        &mut self,
        session: &Session,
        now: Duration,
        deadline: Duration,
        needed: Duration,
    ) -> Option<Duration> {
        let (Phase::Prefers { budget } | Phase::Waits { budget, .. }) = self.phase else { return None };
        if !self.is_forwarded && self.leader.is_none() {
            return None;
        }
        let wanted = budget.max(needed);
        let budget = wanted.min(available(session, now, deadline));
        let (until, is_inconclusive) = if let Phase::Waits { until, is_inconclusive, .. } = self.phase {
            (until, is_inconclusive)
        } else {
            let expected = session.timeouts.expected(RequestKind::Read);
            let conclusive = (expected + expected / 2).max(wanted.min(LEADER_WAIT) / 2);
            (now.saturating_add(budget), budget < conclusive)
        };
        self.phase = Phase::Waits { budget: wanted, until, is_inconclusive };
        let left = until.saturating_sub(now);
        let share = match self.misses {
            _ if limits(session) == LIST_LIMITS || session.leader.is_unavailable(now) => LEADER_WAIT,
            0 => LEADER_WAIT.min(budget / 2),
            _ => LEADER_WAIT / 2,
        };
        Some(left.min(share.max(needed)))
    }

    /// Returns `true` if the last attempt was meant for the leader, and a fallback may follow it.
    pub fn may_fall_back(&self) -> bool {
        matches!(self.phase, Phase::Waits { .. })
    }

    /// Falls back if the read's time is up. It restarts whenever the leader responds to another request.
    pub fn check_time(&mut self, session: &mut Session, now: Duration, deadline: Duration) {
        let Phase::Waits { budget, until, .. } = &mut self.phase else { return };
        let budget = available(session, now, deadline).min(*budget);
        *until = (*until).max(session.leader.last_response().saturating_add(budget));
        if now >= *until {
            self.fall_back(session, now);
        }
    }

    /// Restarts the read's time at its next attempt, after a delay that isn't the leader's.
    pub fn restart(&mut self) {
        if let Phase::Waits { budget, .. } = self.phase {
            self.phase = Phase::Prefers { budget };
        }
    }

    /// Like [`Self::restart`], and also forgets the attempts that found no leader.
    pub fn start_over(&mut self) {
        self.restart();
        self.misses = 0;
    }

    /// Records that an attempt at `node` failed with `code`. Returns `true` if it found no leader, which may cause a
    /// fallback. Other failures only use up time, and not even that if the request reached no node.
    pub fn missed(&mut self, session: &mut Session, now: Duration, node: NodeId, code: Code) -> bool {
        if self.is_forwarded && matches!(code, Code::ServerUnreachable | Code::TlsFailed) {
            self.restart();
        }
        let is_miss = self.may_fall_back()
            && match self.is_forwarded {
                true => matches!(code, Code::NoLeader | Code::DeadlineExceeded),
                false => self.leader == Some(node),
            };
        self.misses += u8::from(is_miss);
        if is_miss && (self.misses >= limits(session).1 || session.leader.is_unavailable(now)) {
            self.fall_back(session, now);
        }
        is_miss
    }

    /// Gives up on the leader for this read, and for the following ones if the leader had its chance.
    fn fall_back(&mut self, session: &mut Session, now: Duration) {
        if !matches!(self.phase, Phase::Waits { is_inconclusive: true, .. }) {
            session.leader.failed(now);
        }
        *self = Self { served_by: ServedBy::Fallback, partition: self.partition, ..Self::new(self.route) };
    }

    /// Records who served a response from `node`. `freshness` is `None` if it has no index, like most rejections.
    pub fn note_response(
        &mut self,
        session: &mut Session,
        now: Duration,
        (spec, node): (&RequestSpec, Option<NodeId>),
        freshness: Option<Freshness>,
        is_success: bool,
    ) {
        let has_written = session.tokens.has_limited_uses() || (is_success && spec.wrap_ttl.is_some());
        let is_leaders = match freshness {
            // A standby of another cluster or of an older version ignores the index, and a proxy may remove it.
            Some(freshness) if self.is_forwarded => freshness == Freshness::Fresh,
            None if self.is_forwarded => !is_success,
            _ if self.leader.is_some() => self.leader == node,
            _ => LeaderAccess::of(session) == LeaderAccess::AnyNode,
        };
        self.served_by = match self.served_by {
            _ if has_written => ServedBy::ConfirmedLeader,
            _ if is_leaders => ServedBy::Leader,
            served_by => served_by.min(ServedBy::Unknown),
        };
        if self.served_by >= ServedBy::Leader {
            session.leader.responded(now);
        }
        if self.may_fall_back() && freshness == Some(Freshness::Behind) && session.nodes.len() == 1 {
            session.leader.note_bypass();
        }
    }

    /// Decides what to do with a response, whose server is in `self.served_by`.
    pub fn review(
        &mut self,
        session: &mut Session,
        now: Duration,
        spec: &RequestSpec,
        reply: &ServerResponse,
    ) -> Review {
        let is_missing = reply.response.status() == 404 && !reply.is_deleted_version();
        let matters = if is_missing { self.route != Route::LeaderIfFound } else { reply.is_unwrapped() };
        if !self.wants_leader() || self.served_by != ServedBy::Unknown || !matters || spec.is_about_client() {
            return Review::Accept;
        }
        let review = self.next_review(session, now, reply);
        self.last_review = self.last_review.max(review);
        review
    }

    /// Returns the next step for a request that wanted the leader, and that a standby may have served.
    fn next_review(&mut self, session: &mut Session, now: Duration, reply: &ServerResponse) -> Review {
        let is_read = self.route == Route::Read;
        let may_search = is_read && session.nodes.len() > 1 && self.last_review < Review::Search;
        let may_repeat = self.last_review < Review::Repeat;
        match LeaderAccess::of(session) {
            LeaderAccess::Listed | LeaderAccess::Unknown if may_search => return Review::Search,
            LeaderAccess::Unknown if self.last_review < Review::Discover => {
                let is_due = session.leader.is_discovery_due(now);
                // A 404 without an index doesn't reveal whether standbys can forward reads.
                if !is_read || is_due || (reply.response.status() == 404 && session.index.is_unknown()) {
                    session.leader.begin_discovery();
                    return Review::Discover;
                }
            }
            // A node that responds without an index would ignore the next request's index too.
            LeaderAccess::Forwarded
                if may_repeat && (!reply.is_success() || reply.response.header_value("x-vault-index").is_some()) =>
            {
                return Review::Repeat;
            }
            LeaderAccess::Forwarded if is_read => session.leader.note_bypass(),
            LeaderAccess::WrappedOnly if is_read && session.leader.standbys() == Standbys::Serve => {
                session.leader.note_bypass()
            }
            LeaderAccess::Listed if is_read && self.leader.is_some() && may_repeat => {
                self.phase = Phase::Prefers { budget: LEADER_WAIT };
                return Review::Repeat;
            }
            LeaderAccess::Listed if is_read => self.fall_back(session, now),
            LeaderAccess::Unknown if is_read => self.served_by = ServedBy::Fallback,
            LeaderAccess::AnyNode => self.served_by = ServedBy::Leader,
            LeaderAccess::Forwarded | LeaderAccess::WrappedOnly | LeaderAccess::Listed | LeaderAccess::Unknown => {}
        }
        Review::Accept
    }
}
