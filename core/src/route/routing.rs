//! One request's progress on its route: where each attempt goes, when a read gives up on the leader, and who responded.

use std::mem::replace;
use std::sync::Arc;
use std::time::Duration;

use super::leader::{LEADER_WAIT, Standbys};
use super::{Route, ServedBy, Way};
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
const LIST_PATIENCE: (Duration, u8) = (LEADER_WAIT, 2);

/// The same behind one address, where any attempt may reach the one standby that is cut off from the leader.
const BALANCER_PATIENCE: (Duration, u8) = (Duration::from_secs(4), 8);

/// How long reads have no known way before one finds it out. Short-lived clients are spared that request.
const SURVEY_DELAY: Duration = Duration::from_secs(30);

/// A request's route, and its progress on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Routing {
    route: Route,
    /// Whether the next attempt is meant for the leader.
    pub wants_leader: bool,
    /// The listed node that reported being the leader.
    pub leader: Option<NodeId>,
    /// How long a read may wait for the leader. Other requests have no fallback.
    pub patience: Option<Duration>,
    /// When a read falls back. An attempt sets it, so that a login or a backoff doesn't use up the time.
    until: Option<Duration>,
    /// Whether the deadline left too little time before `until` to tell whether the leader responds.
    is_inconclusive: bool,
    /// Whether the first attempt gets all of the read's time.
    pub takes_one_attempt: bool,
    /// The number of attempts that found no leader.
    misses: u8,
    /// Whether the last attempt required the unreachable index.
    pub is_forwarded: bool,
    has_surveyed: bool,
    has_searched: bool,
    has_repeated: bool,
    pub served_by: ServedBy,
    /// The partition in which concurrent reads may share the request, if they may.
    pub partition: Option<Partition>,
}

/// What to do with the response to a read.
pub(crate) enum Review {
    Accept,
    /// Find out the way, and review the response again.
    Survey,
    /// Search for the leader, which an outage may have prevented, and review the response again.
    Search,
    /// Send the read again, now that there is a way.
    Repeat,
}

fn limits(session: &Session) -> (Duration, u8) {
    let is_balanced = session.nodes.len() == 1 && session.rules.is_active(Rule::SilentNodeIsRetried);
    if is_balanced { BALANCER_PATIENCE } else { LIST_PATIENCE }
}

impl Routing {
    pub fn new(route: Route) -> Self {
        Self { route, wants_leader: matches!(route, Route::Leader | Route::LeaderIfFound), ..Self::default() }
    }

    /// Like [`Self::new`], but also applies the setting `consistency` to a read with this `timeout`.
    pub fn of_read(route: Route, session: &mut Session, now: Duration, timeout: Duration) -> Self {
        let takes_one_attempt = route == Route::Read && session.timeouts.takes_one_attempt(timeout);
        let routing = Self { takes_one_attempt, ..Self::new(route) };
        let leader = session.leader.consistency == Consistency::Leader;
        if route != Route::Read || !leader || !session.rules.is_active(Rule::ReadsGoToLeader) {
            routing
        } else if session.leader.admits_read(now) {
            Self { wants_leader: true, patience: Some(limits(session).0.min(timeout / 2)), ..routing }
        } else {
            Self { served_by: ServedBy::Fallback, ..routing }
        }
    }

    /// Returns the kind of node that the request needs. A read with a fallback needs no leader.
    pub fn needs(&self, session: &Session, spec: &RequestSpec) -> Needs {
        let is_forced = self.wants_leader && self.patience.is_none() && Way::of(session) == Way::Forwarded;
        if is_forced { Needs::Leader } else { spec.needs() }
    }

    /// Returns the node for the next attempt, unless all are in `tried`. `seed` differs between clients.
    pub fn choose(&self, session: &mut Session, tried: &[NodeId], seed: u64) -> Option<NodeId> {
        let is_spread = self.route == Route::Read && session.leader.consistency == Consistency::Session;
        let preferred = if is_spread { session.nodes.home(seed) } else { self.leader };
        preferred.filter(|node| !tried.contains(node)).or_else(|| session.nodes.choose(tried))
    }

    /// Begins an attempt. Returns the index that its response must have reached, and the index to send.
    pub fn begin_attempt(&mut self, session: &Session, spec: &RequestSpec) -> Option<(Arc<ClusterIndex>, Arc<str>)> {
        self.is_forwarded = self.wants_leader && Way::of(session) == Way::Forwarded;
        let required = match self.wants_leader {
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
        let wanted = self.patience.filter(|_| self.is_forwarded || self.leader.is_some())?.max(needed);
        self.patience = Some(wanted);
        let patience = self.patience_at(session, now, deadline)?;
        if self.until.is_none() {
            let expected = session.timeouts.expected(RequestKind::Read);
            self.is_inconclusive = patience < (expected + expected / 2).max(wanted.min(LEADER_WAIT) / 2);
        }
        let left = self.until.get_or_insert(now.saturating_add(patience)).saturating_sub(now);
        let share = match self.misses {
            _ if limits(session) == LIST_PATIENCE || session.leader.is_unavailable(now) => LEADER_WAIT,
            0 => LEADER_WAIT.min(patience / 2),
            _ => LEADER_WAIT / 2,
        };
        Some(left.min(share.max(needed)))
    }

    /// Keeps time for the fallback, even if a login or a queue has used most of the timeout.
    fn patience_at(&self, session: &Session, now: Duration, deadline: Duration) -> Option<Duration> {
        let left = deadline.saturating_sub(now);
        // If there is only time for one read, two attempts would both fail.
        let available = if left / 2 < session.timeouts.expected(RequestKind::Read) { left } else { left / 2 };
        Some(self.patience?.min(available))
    }

    /// Returns `true` if the last attempt was meant for the leader, and a fallback may follow it.
    pub fn may_fall_back(&self) -> bool {
        self.until.is_some()
    }

    /// Falls back if the read's time is up. It restarts whenever the leader responds to another request.
    pub fn check_time(&mut self, session: &mut Session, now: Duration, deadline: Duration) {
        let Some(patience) = self.patience_at(session, now, deadline) else { return };
        let Some(until) = &mut self.until else { return };
        *until = (*until).max(session.leader.last_response.saturating_add(patience));
        if now >= *until {
            self.fall_back(session, now);
        }
    }

    /// Restarts the read's time at its next attempt, after a delay that isn't the leader's.
    pub fn restart(&mut self) {
        self.until = None;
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
        if !self.is_inconclusive {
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
            _ => Way::of(session) == Way::AnyNode,
        };
        self.served_by = match self.served_by {
            _ if has_written => ServedBy::ConfirmedLeader,
            _ if is_leaders => ServedBy::Leader,
            served_by => served_by.min(ServedBy::Unknown),
        };
        if self.served_by >= ServedBy::Leader {
            session.leader.responded(now);
        }
        session.leader.was_missed |=
            self.may_fall_back() && freshness == Some(Freshness::Behind) && session.nodes.len() == 1;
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
        if self.wants_leader && self.served_by == ServedBy::Unknown && matters && !spec.is_about_client() {
            let is_read = self.route == Route::Read;
            match Way::of(session) {
                Way::Listed | Way::Unknown
                    if is_read && session.nodes.len() > 1 && !replace(&mut self.has_searched, true) =>
                {
                    return Review::Search;
                }
                Way::Unknown if !self.has_surveyed => {
                    let due = *session.leader.survey_due.get_or_insert(now.saturating_add(SURVEY_DELAY));
                    // "Not found" has no index, so it doesn't reveal whether standbys can forward reads.
                    if !is_read || now >= due || (is_missing && session.index.is_unknown()) {
                        (self.has_surveyed, session.leader.survey_due) = (true, None);
                        return Review::Survey;
                    }
                }
                // A node that responds without an index would ignore the next request's index too.
                Way::Forwarded
                    if (!reply.is_success() || reply.response.header_value("x-vault-index").is_some())
                        && !replace(&mut self.has_repeated, true) =>
                {
                    return Review::Repeat;
                }
                Way::Forwarded => session.leader.was_missed |= is_read,
                Way::WrappedOnly => session.leader.was_missed |= is_read && session.leader.standbys == Standbys::Serve,
                Way::Listed if is_read && self.leader.is_some() && !replace(&mut self.has_repeated, true) => {
                    self.patience = Some(LEADER_WAIT);
                    return Review::Repeat;
                }
                Way::Listed if is_read => self.fall_back(session, now),
                Way::Unknown if is_read => self.served_by = ServedBy::Fallback,
                Way::AnyNode => self.served_by = ServedBy::Leader,
                Way::Listed | Way::Unknown => {}
            }
        }
        Review::Accept
    }
}
