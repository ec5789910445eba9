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

/// The time and attempts that a read may spend on the leader before it falls back to a standby.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LeaderBudget {
    time: Duration,
    attempts: u8,
}

/// The budget with a list of nodes. It has a second attempt, because one failure may be that node's own problem.
const NODE_LIST_BUDGET: LeaderBudget = LeaderBudget { time: LEADER_WAIT, attempts: 2 };

/// The budget behind one address, where any attempt may reach the one standby that is cut off from the leader.
const LOAD_BALANCER_BUDGET: LeaderBudget = LeaderBudget { time: Duration::from_secs(4), attempts: 8 };

/// A request's route, and its progress on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Routing {
    route: Route,
    phase: Phase,
    /// The listed node that reported being the leader.
    pub leader: Option<NodeId>,
    /// Whether the first attempt gets all of the read's time.
    pub is_single_attempt: bool,
    /// The number of attempts that found no leader.
    leader_misses: u8,
    /// Whether the last attempt required the unreachable index.
    pub is_forwarded: bool,
    /// The latest [`Review`] step taken so far, which keeps steps from repeating.
    last_review: Review,
    pub served_by: ServedBy,
    /// The partition whose concurrent reads may share the request. `None` if it must not be shared.
    pub partition: Option<Partition>,
}

/// Which node the next attempt is meant for. A read moves from `LeaderPreferred` through `AwaitingLeader` to `AnyNode`.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    AnyNode,
    /// The leader, without a fallback.
    LeaderRequired,
    /// The leader, for which the read may wait for `budget`. The timer starts with the next attempt, so that a login or
    /// a backoff doesn't use it up.
    LeaderPreferred { budget: Duration },
    /// The leader, with the timer running: the read falls back at `until`.
    AwaitingLeader {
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
    /// Discover how to reach the leader, and review the response again.
    Discover,
    /// Send the read again, now that it can reach the leader.
    Repeat,
}

fn leader_budget(session: &Session) -> LeaderBudget {
    let may_be_load_balancer = session.nodes.len() == 1 && session.rules.is_active(Rule::SilentNodeIsRetried);
    if may_be_load_balancer { LOAD_BALANCER_BUDGET } else { NODE_LIST_BUDGET }
}

/// Returns the time that a read can spend on the leader. It keeps time for the fallback, even if a login or a queue has
/// used most of the timeout.
fn time_for_leader(session: &Session, now: Duration, deadline: Duration) -> Duration {
    let left = deadline.saturating_sub(now);
    // If there is only time for one read, splitting it would make both the leader's attempt and the fallback time out.
    let fits_two_reads = left / 2 >= session.timeouts.expected(RequestKind::Read);
    if fits_two_reads { left / 2 } else { left }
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
        routing.is_single_attempt = session.timeouts.claim_single_attempt(timeout);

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
            routing.served_by = ServedBy::Fallback;
        }
        routing
    }

    /// Returns `true` if the next attempt is meant for the leader.
    pub fn wants_leader(&self) -> bool {
        !matches!(self.phase, Phase::AnyNode)
    }

    /// Deducts the `time` of a search for the leader from the time that a read waits for it.
    pub fn deduct_search_time(&mut self, time: Duration) {
        if let Phase::LeaderPreferred { budget } = &mut self.phase {
            *budget = budget.saturating_sub(time);
        }
    }

    /// Returns the kind of node that the request needs. A read with a fallback needs no leader.
    pub fn needs(&self, session: &Session, spec: &RequestSpec) -> Needs {
        let must_be_forwarded = matches!(self.phase, Phase::LeaderRequired)
            && LeaderAccess::for_session(session) == LeaderAccess::Forwarded;
        if must_be_forwarded { Needs::Leader } else { spec.needs() }
    }

    /// Returns the node for the next attempt, unless all are in `tried`. `seed` differs between clients.
    pub fn choose(&self, session: &mut Session, now: Duration, tried: &[NodeId], seed: u64) -> Option<NodeId> {
        let spreads_load = self.route == Route::Read && session.leader.consistency() == Consistency::Session;
        let preferred = if spreads_load { session.nodes.home(seed, now) } else { self.leader };
        preferred.filter(|node| !tried.contains(node)).or_else(|| session.nodes.choose(tried))
    }

    /// Begins an attempt. Returns the index that its response must have reached, and the index to send.
    pub fn begin_attempt(&mut self, session: &Session, spec: &RequestSpec) -> Option<(Arc<ClusterIndex>, Arc<str>)> {
        self.is_forwarded = self.wants_leader() && LeaderAccess::for_session(session) == LeaderAccess::Forwarded;
        let required = if self.wants_leader() {
            // A leader that is behind the newest index of any response has been deposed.
            session.index.newest()?
        } else {
            session.index.floor().filter(|_| spec.depends_on_storage())?
        };
        let sent = match session.index.unreachable() {
            Some(unreachable) if self.is_forwarded => unreachable.clone(),
            _ => required.text.clone(),
        };
        Some((required, sent))
    }

    /// Starts the fallback timer unless it is running, and returns the time limit of the attempt that has begun.
    /// Returns `None` if no fallback can follow the attempt. `needed` is the time that a healthy leader may take on
    /// this link.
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
        let granted = wanted.min(time_for_leader(session, now, deadline));
        let until = if let Phase::AwaitingLeader { budget, until, .. } = &mut self.phase {
            *budget = wanted;
            *until
        } else {
            // A read that is close to its deadline can time out at a healthy leader. That must not send all other
            // reads to standbys.
            let expected = session.timeouts.expected(RequestKind::Read);
            let conclusive_wait = (expected + expected / 2).max(wanted.min(LEADER_WAIT) / 2);
            let until = now.saturating_add(granted);
            self.phase = Phase::AwaitingLeader { budget: wanted, until, is_inconclusive: granted < conclusive_wait };
            until
        };

        // Behind a load balancer, one attempt may hang at a standby that is cut off from the leader. Short attempts
        // leave time to reach another node.
        let splits_budget = leader_budget(session) == LOAD_BALANCER_BUDGET && !session.leader.is_unavailable(now);
        let share = if !splits_budget {
            LEADER_WAIT
        } else if self.leader_misses == 0 {
            LEADER_WAIT.min(granted / 2)
        } else {
            LEADER_WAIT / 2
        };
        let left = until.saturating_sub(now);
        Some(left.min(share.max(needed)))
    }

    /// Returns `true` if the last attempt was meant for the leader, and a fallback may follow it.
    pub fn may_fall_back(&self) -> bool {
        matches!(self.phase, Phase::AwaitingLeader { .. })
    }

    /// Falls back to a standby if the read has waited long enough for the leader.
    pub fn fall_back_if_due(&mut self, session: &mut Session, now: Duration, deadline: Duration) {
        let Phase::AwaitingLeader { budget, until, .. } = &mut self.phase else { return };
        let budget = time_for_leader(session, now, deadline).min(*budget);
        // A leader that responds to other requests is available, so each such response restarts the timer.
        *until = (*until).max(session.leader.last_response().saturating_add(budget));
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
        *self = Self { served_by: ServedBy::Fallback, partition: self.partition, ..Self::new(self.route) };
    }

    /// Records who served a response from `node`. `freshness` is `None` if it has no index, like most rejections.
    pub fn note_response(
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
            // Keep `Fallback`, but drop any claim that an earlier response made about the leader.
            self.served_by.min(ServedBy::Unknown)
        };
        if self.served_by >= ServedBy::Leader {
            session.leader.record_response(now);
        }
        // A stale response to a read that was meant for the leader suggests that a proxy removed the index.
        if self.may_fall_back() && freshness == Some(Freshness::Behind) && session.nodes.len() == 1 {
            session.leader.note_bypass();
        }
    }

    /// Returns `true` if a response from `node` has the data of a node that acts as the leader.
    fn is_from_leader(
        &self,
        session: &Session,
        node: Option<NodeId>,
        freshness: Option<Freshness>,
        is_success: bool,
    ) -> bool {
        if self.is_forwarded {
            // Requiring the unreachable index doesn't prove that the request was forwarded. A standby of another
            // cluster or of an older version ignores the index, and a proxy may remove it.
            return match freshness {
                Some(freshness) => freshness == Freshness::Fresh,
                // The leader sends an index with every success but not with errors, so only an error can be from the
                // leader.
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
    ) -> Review {
        let is_missing = reply.response.status() == 404 && !reply.is_deleted_version();
        // Only data and "not found" have to come from the leader. A denial is accepted from any node.
        let needs_leader = if is_missing { self.route != Route::LeaderIfFound } else { reply.is_unwrapped() };
        let may_be_from_standby = self.wants_leader() && self.served_by == ServedBy::Unknown;
        if !may_be_from_standby || !needs_leader || spec.is_about_client() {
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
        let may_discover = self.last_review < Review::Discover;
        let may_repeat = self.last_review < Review::Repeat;
        // A node that returns data without an index would also ignore the index of a repeated request.
        let ignores_index = reply.is_success() && reply.response.header_value("x-vault-index").is_none();
        match LeaderAccess::for_session(session) {
            LeaderAccess::Listed | LeaderAccess::Unknown if may_search => return Review::Search,
            LeaderAccess::Unknown if may_discover => {
                let due = session.leader.schedule_discovery(now);
                // A 404 has no index, so it doesn't reveal whether standbys can forward reads.
                let hides_index = reply.response.status() == 404 && session.index.is_unknown();
                // A change can't postpone discovery as a read does: it must start from the leader's state.
                if !is_read || now >= due || hides_index {
                    session.leader.begin_discovery();
                    return Review::Discover;
                }
            }
            LeaderAccess::Forwarded if may_repeat && !ignores_index => return Review::Repeat,
            LeaderAccess::Forwarded if is_read => session.leader.note_bypass(),
            LeaderAccess::WrappedOnly if is_read && session.leader.standbys() == Standbys::Serve => {
                session.leader.note_bypass()
            }
            LeaderAccess::Listed if is_read && self.leader.is_some() && may_repeat => {
                self.phase = Phase::LeaderPreferred { budget: LEADER_WAIT };
                return Review::Repeat;
            }
            // The search found no leader, or the repeated read didn't reach it.
            LeaderAccess::Listed if is_read => self.fall_back(session, now),
            // Discovery didn't show how to reach the leader, so a standby's data is the best available.
            LeaderAccess::Unknown if is_read => self.served_by = ServedBy::Fallback,
            LeaderAccess::AnyNode => self.served_by = ServedBy::Leader,
            LeaderAccess::Forwarded | LeaderAccess::WrappedOnly | LeaderAccess::Listed | LeaderAccess::Unknown => {}
        }
        Review::Accept
    }
}
