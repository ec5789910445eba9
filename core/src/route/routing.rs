//! One request's progress on its route: where each attempt goes, when a read gives up on the leader, and who responded.

use std::sync::Arc;
use std::time::Duration;

use super::leader::StandbyMode;
use super::{LeaderAccess, Route, ServedBy};
use crate::call::{NodeRequirement, RequestSpec, ServerResponse};
use crate::config::Consistency;
use crate::error::Code;
use crate::rules::Rule;
use crate::session::Session;
use crate::session::cache::Partition;
use crate::session::index::{ClusterIndex, Freshness};
use crate::session::nodes::NodeId;
use crate::timeouts::leader::{LEADER_TIMEOUT, LeaderBudget, share_behind_load_balancer};

/// How many attempts a fallback spends on finding a standby that has caught up.
const MAX_LAGGING_STANDBYS: u8 = 10;

/// A request's route, and its progress on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Routing {
    route: Route,
    phase: Phase,
    /// The configured node that reported being the leader, if a search found one.
    pub leader: Option<NodeId>,
    /// Whether the first attempt gets [most of the time](crate::timeouts::InitialLimit::Long).
    pub has_long_attempt: bool,
    /// The number of attempts that found no leader.
    leader_misses: u8,
    /// Whether the last attempt made standbys forward it to the leader, by requiring a cluster index that no node can
    /// reach.
    pub is_forwarded: bool,
    /// Whether the last attempt was a fallback that a lagging standby must reject.
    pub avoids_lagging_standby: bool,
    /// How many more of those rejections the fallback may get before it accepts any standby's data.
    pub rejections_left: u8,
    /// The latest [`ReviewAction`] step taken so far, which keeps steps from repeating.
    last_review: ReviewAction,
    pub served_by: ServedBy,
    /// The cache partition of the read. Only concurrent reads in the same partition may share the request. `None` if it
    /// must not be shared.
    pub partition: Option<Partition>,
}

/// Which node the next attempt is meant for. A read moves from `LeaderPreferred` through `AwaitingLeader` to `AnyNode`.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    AnyNode,
    /// The attempt must reach the leader. The request never falls back to a standby.
    LeaderRequired,
    /// The read waits up to `budget` for the leader, and then falls back to a standby. The timer starts only with the
    /// next attempt, so that a login or a backoff doesn't use up the budget.
    LeaderPreferred { budget: Duration },
    /// Like `LeaderPreferred`, but the timer is running: the read falls back to a standby at `until`.
    AwaitingLeader {
        budget: Duration,
        until: Duration,
        /// Whether the deadline left too little time to tell whether the leader responds.
        is_inconclusive: bool,
    },
}

/// What to do with the response to a read. Each step is taken at most once, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReviewAction {
    #[default]
    Accept,
    /// Search for the leader, and then review the response again. An outage may have prevented the search before the
    /// read.
    Search,
    /// Discover how to reach the leader, and review the response again.
    Discover,
    /// Send the read again, now that it can reach the leader.
    Repeat,
}

fn leader_budget(session: &Session) -> LeaderBudget {
    let may_be_load_balancer = session.nodes.len() == 1 && session.rules.is_active(Rule::SilentNodeIsRetried);
    if may_be_load_balancer { LeaderBudget::LOAD_BALANCER } else { LeaderBudget::NODE_LIST }
}

impl Routing {
    pub fn new(route: Route) -> Self {
        let phase = match route {
            Route::Leader | Route::LeaderIfFound => Phase::LeaderRequired,
            Route::Any | Route::Read => Phase::AnyNode,
        };
        Self { route, phase, ..Self::default() }
    }

    /// Like [`Self::new`], but also applies the setting `consistency` to a read with this `timeout`.
    pub fn for_read(route: Route, session: &mut Session, now: Duration, timeout: Duration) -> Self {
        let mut routing = Self::new(route);
        if route != Route::Read {
            return routing;
        }
        routing.has_long_attempt = session.timeouts.claim_long_attempt();

        let prefers_leader =
            session.leader.consistency() == Consistency::Leader && session.rules.is_active(Rule::ReadsGoToLeader);
        if !prefers_leader {
            return routing;
        }
        let is_admitted = session.leader.admit_read(now);
        if is_admitted {
            // Keep half of the timeout for the fallback.
            let budget = leader_budget(session).time.min(timeout / 2);
            routing.phase = Phase::LeaderPreferred { budget };
        } else {
            routing.begin_fallback();
        }
        routing
    }

    /// Returns `true` if the next attempt is meant for the leader.
    pub fn wants_leader(&self) -> bool {
        !matches!(self.phase, Phase::AnyNode)
    }

    /// Deducts the `time` spent on searching for the leader from the time that the read may wait for the leader.
    pub fn deduct_search_time(&mut self, time: Duration) {
        if let Phase::LeaderPreferred { budget } = &mut self.phase {
            *budget = budget.saturating_sub(time);
        }
    }

    /// Returns the kind of node that the request needs. A read that can fall back to a standby doesn't need the leader.
    pub fn needs(&self, session: &Session, spec: &RequestSpec) -> NodeRequirement {
        let must_be_forwarded = matches!(self.phase, Phase::LeaderRequired)
            && LeaderAccess::for_session(session) == LeaderAccess::Forwarded;
        if must_be_forwarded { NodeRequirement::Leader } else { spec.needs() }
    }

    /// Returns the node for the next attempt, or `None` if all nodes are in `tried`. With the consistency `session`,
    /// the random `seed` selects the client's preferred node, which spreads clients over the cluster.
    pub fn choose(&self, session: &mut Session, now: Duration, tried: &[NodeId], seed: u64) -> Option<NodeId> {
        let spreads_load = self.route == Route::Read && session.leader.consistency() == Consistency::Session;
        let preferred = if spreads_load { session.nodes.home_node(seed, now) } else { self.leader };
        preferred.filter(|node| !tried.contains(node)).or_else(|| session.nodes.choose(tried))
    }

    /// Begins an attempt. Returns the cluster index that its response must have reached, and the value for the
    /// `x-vault-index` header. The two differ if the header is meant to make a standby forward the request.
    pub fn begin_attempt(&mut self, session: &Session, spec: &RequestSpec) -> Option<(Arc<ClusterIndex>, Arc<str>)> {
        self.is_forwarded = self.wants_leader() && LeaderAccess::for_session(session) == LeaderAccess::Forwarded;
        let required = if self.wants_leader() {
            // Require the newest index that the client has seen. A leader that is behind that index has been deposed.
            session.index.newest()?
        } else {
            session.index.min_standby_index().filter(|_| spec.depends_on_storage())?
        };
        let sent = match session.index.unreachable_index() {
            Some(unreachable) if self.is_forwarded => unreachable.clone(),
            _ => required.text.clone(),
        };
        Some((required, sent))
    }

    /// Starts the timer after which a read falls back to a standby, unless it is already running. `needed` is the time
    /// that a healthy leader may take on this link.
    ///
    /// Returns the time limit of the current attempt, or `None` if no fallback can follow it.
    pub fn start_timer(
        &mut self,
        session: &Session,
        now: Duration,
        deadline: Duration,
        needed: Duration,
    ) -> Option<Duration> {
        let (Phase::LeaderPreferred { budget } | Phase::AwaitingLeader { budget, .. }) = self.phase else {
            return None;
        };
        let targets_leader = self.is_forwarded || self.leader.is_some();
        if !targets_leader {
            return None;
        }
        let wanted = budget.max(needed);
        let granted = wanted.min(session.timeouts.time_for_leader(deadline.saturating_sub(now)));
        let until = if let Phase::AwaitingLeader { budget, until, .. } = &mut self.phase {
            *budget = wanted;
            *until
        } else {
            // A read that is close to its deadline can time out even at a healthy leader. Mark such a short wait as
            // inconclusive, so that its timeout doesn't send all other reads to standbys.
            let is_inconclusive = granted < session.timeouts.conclusive_wait(wanted);
            let until = now.saturating_add(granted);
            self.phase = Phase::AwaitingLeader { budget: wanted, until, is_inconclusive };
            until
        };

        let splits_budget =
            leader_budget(session) == LeaderBudget::LOAD_BALANCER && !session.leader.is_unavailable(now);
        let share =
            if splits_budget { share_behind_load_balancer(granted, self.leader_misses) } else { LEADER_TIMEOUT };
        let left = until.saturating_sub(now);
        Some(left.min(share.max(needed)))
    }

    /// Returns `true` if the last attempt was meant for the leader, and the read may still fall back to a standby.
    pub fn may_fall_back(&self) -> bool {
        matches!(self.phase, Phase::AwaitingLeader { .. })
    }

    /// Returns when the read's wait for the leader ends, or `None` if the request can't fall back to a standby.
    pub fn fallback_time(&self, session: &Session, now: Duration) -> Option<Duration> {
        let Phase::AwaitingLeader { until, .. } = self.phase else { return None };
        Some(if session.leader.is_unavailable(now) { now } else { until })
    }

    /// Falls back to a standby if the read has waited long enough for the leader.
    pub fn fall_back_if_due(&mut self, session: &mut Session, now: Duration, deadline: Duration) {
        let Phase::AwaitingLeader { budget, until, .. } = &mut self.phase else { return };
        let budget = session.timeouts.time_for_leader(deadline.saturating_sub(now)).min(*budget);
        // A leader that responds to other requests is available, so each such response restarts the timer.
        *until = (*until).max(session.leader.last_response_at().saturating_add(budget));
        if now >= *until {
            self.fall_back(session, now);
        }
    }

    /// Restarts the fallback timer at the next attempt. Call it after a delay that the leader didn't cause.
    pub fn restart_timer(&mut self) {
        if let Phase::AwaitingLeader { budget, .. } = self.phase {
            self.phase = Phase::LeaderPreferred { budget };
        }
    }

    /// Like [`Self::restart_timer`], and also forgets the attempts that found no leader.
    pub fn reset_budget(&mut self) {
        self.restart_timer();
        self.leader_misses = 0;
    }

    /// Records that an attempt at `node` failed with `code`. Returns `true` if the attempt found no leader, which
    /// counts towards a fallback.
    pub fn record_failure(&mut self, session: &mut Session, now: Duration, node: NodeId, code: Code) -> bool {
        // A failure to connect to a standby or a load balancer says nothing about the leader.
        if self.is_forwarded && matches!(code, Code::ServerUnreachable | Code::TlsFailed) {
            self.restart_timer();
        }
        let concerns_leader = if self.is_forwarded {
            matches!(code, Code::NoLeader | Code::DeadlineExceeded)
        } else {
            self.leader == Some(node)
        };
        if !self.may_fall_back() || !concerns_leader {
            return false;
        }
        self.leader_misses += 1;
        let is_out_of_attempts = self.leader_misses >= leader_budget(session).attempts;
        if is_out_of_attempts || session.leader.is_unavailable(now) {
            self.fall_back(session, now);
        }
        true
    }

    /// Gives up on the leader for this read. Also marks the leader as unavailable, if it had enough time to respond.
    fn fall_back(&mut self, session: &mut Session, now: Duration) {
        let is_inconclusive = matches!(self.phase, Phase::AwaitingLeader { is_inconclusive: true, .. });
        if !is_inconclusive {
            session.leader.record_failure(now);
        }
        self.begin_fallback();
    }

    fn begin_fallback(&mut self) {
        *self = Self {
            served_by: ServedBy::Fallback,
            rejections_left: MAX_LAGGING_STANDBYS,
            partition: self.partition,
            ..Self::new(self.route)
        };
    }

    /// Records whether the leader served the response from `node`. `freshness` is `None` if the response has no cluster
    /// index, as is the case for most rejections.
    pub fn record_response(
        &mut self,
        session: &mut Session,
        now: Duration,
        spec: &RequestSpec,
        node: Option<NodeId>,
        freshness: Option<Freshness>,
        is_success: bool,
    ) {
        // Counting a token's use and wrapping a response both write to the log, which a deposed leader can't do.
        let has_written = session.tokens.has_limited_uses() || (is_success && spec.wrap_ttl.is_some());
        self.served_by = if has_written {
            ServedBy::ConfirmedLeader
        } else if self.is_from_leader(session, node, freshness, is_success) {
            ServedBy::Leader
        } else {
            // Keep `Fallback`, but reset `Leader` and `ConfirmedLeader`, which described an earlier response.
            self.served_by.min(ServedBy::Unknown)
        };
        if self.served_by >= ServedBy::Leader {
            session.leader.record_response(now);
        }
        // A stale response to a read that was meant for the leader suggests that a proxy removed the index header, so
        // that a standby served the read instead of forwarding it.
        if self.may_fall_back() && freshness == Some(Freshness::Behind) && session.nodes.len() == 1 {
            session.leader.record_bypass();
        }
    }

    /// Returns `true` if the response from `node` was served by a node that acts as the leader, directly or by
    /// forwarding.
    fn is_from_leader(
        &self,
        session: &Session,
        node: Option<NodeId>,
        freshness: Option<Freshness>,
        is_success: bool,
    ) -> bool {
        if self.is_forwarded {
            // The request told standbys to forward it by requiring an unreachable index, but that may not have worked.
            // A standby of another cluster or of an older version ignores the index, and a proxy may remove it. So
            // check the response.
            return match freshness {
                Some(freshness) => freshness == Freshness::Fresh,
                // The leader sends an index with every success, so a success without one isn't from the leader. Errors
                // never have an index, so assume that an error is.
                None => !is_success,
            };
        }
        if self.leader.is_some() {
            return self.leader == node;
        }
        LeaderAccess::for_session(session) == LeaderAccess::AnyNode
    }

    /// Decides what to do with a response. `self.served_by` must already say who served it.
    pub fn review(
        &mut self,
        session: &mut Session,
        now: Duration,
        spec: &RequestSpec,
        reply: &ServerResponse,
    ) -> ReviewAction {
        let is_missing = reply.response.status() == 404 && !reply.is_deleted_version();
        // Only data and "not found" have to come from the leader. A denial is accepted from any node.
        let needs_leader = if is_missing { self.route != Route::LeaderIfFound } else { reply.is_wrappable() };
        let may_be_from_standby = self.wants_leader() && self.served_by == ServedBy::Unknown;
        if !may_be_from_standby || !needs_leader || spec.is_about_client() {
            return ReviewAction::Accept;
        }
        let review = self.next_review(session, now, reply);
        self.last_review = self.last_review.max(review);
        review
    }

    /// Returns the next step for a request that wanted the leader, and that a standby may have served.
    fn next_review(&mut self, session: &mut Session, now: Duration, reply: &ServerResponse) -> ReviewAction {
        let is_read = self.route == Route::Read;
        let may_search = is_read && session.nodes.len() > 1 && self.last_review < ReviewAction::Search;
        let may_discover = self.last_review < ReviewAction::Discover;
        let may_repeat = self.last_review < ReviewAction::Repeat;
        // Repeating the read is useless if the node returned data without an index: such a node would also ignore the
        // index header that tells it to forward the read.
        let ignores_index = reply.is_success() && reply.response.header_value("x-vault-index").is_none();
        match LeaderAccess::for_session(session) {
            LeaderAccess::Listed | LeaderAccess::Unknown if may_search => return ReviewAction::Search,
            LeaderAccess::Unknown if may_discover => {
                let due = session.leader.schedule_discovery(now);
                // A 404 has no index, so it doesn't reveal whether standbys can forward reads.
                let hides_index = reply.response.status() == 404 && session.index.is_unknown();
                // A plain read may postpone discovery until it is due. A read that is part of a write operation can't,
                // because the write must be based on the leader's state.
                if !is_read || now >= due || hides_index {
                    session.leader.begin_discovery();
                    return ReviewAction::Discover;
                }
            }
            LeaderAccess::Forwarded if may_repeat && !ignores_index => {
                session.pace.await_leader();
                return ReviewAction::Repeat;
            }
            LeaderAccess::Forwarded if is_read => session.leader.record_bypass(),
            LeaderAccess::WrappedOnly if is_read && session.leader.standbys() == StandbyMode::Serve => {
                session.leader.record_bypass()
            }
            LeaderAccess::Listed if is_read && self.leader.is_some() && may_repeat => {
                self.phase = Phase::LeaderPreferred { budget: LEADER_TIMEOUT };
                return ReviewAction::Repeat;
            }
            // The search found no leader, or the repeated read didn't reach it.
            LeaderAccess::Listed if is_read => self.fall_back(session, now),
            // Discovery didn't show how to reach the leader, so a standby's data is the best available.
            LeaderAccess::Unknown if is_read => self.served_by = ServedBy::Fallback,
            LeaderAccess::AnyNode => self.served_by = ServedBy::Leader,
            LeaderAccess::Forwarded | LeaderAccess::WrappedOnly | LeaderAccess::Listed | LeaderAccess::Unknown => {}
        }
        ReviewAction::Accept
    }
}
