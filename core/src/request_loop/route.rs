//! Directs a request to the leader, and a read back to the standbys if the leader doesn't respond.
//!
//! From OpenBao 2.7, any standby forwards a request that requires an [unreachable index](crate::session::index). On
//! older servers, the request has to be sent to the leader itself, which the operation finds beforehand.

use std::sync::Arc;
use std::time::Duration;

use super::retry::{Progress, RetriedRequest};
use super::verdict::{AttemptError, Scope};
use crate::call::{Needs, RequestSpec};
use crate::error::Code;
use crate::session::Session;
use crate::session::cache::Partition;
use crate::session::flights::Key;
use crate::session::index::{ClusterIndex, Freshness};
use crate::session::leader::Standbys;
use crate::session::nodes::NodeId;
use crate::session::token::Generation;

/// A read falls back after this many attempts that found no leader. A single one may be that node's own problem.
const MAX_MISSES: u8 = 2;

/// The nodes that may serve a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// Any node that has reached the client's index.
    #[default]
    Any,
    /// The leader if it responds within this time, and otherwise any node.
    PreferLeader(Duration),
    /// The leader, if there is a way to reach it. [`ServedBy`] tells whether there was.
    Leader,
}

/// The node whose data a response shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ServedBy {
    /// The leader, or a deposed node that still acts as one.
    Leader,
    /// Any node, because the request gave up on the leader at this time.
    Fallback(Duration),
    #[default]
    Unknown,
}

/// A request's route, and its progress on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Routing {
    route: Route,
    /// The listed node that reported being the leader.
    leader: Option<NodeId>,
    /// When a read falls back. It is set at the first attempt, so that a login doesn't use up the time.
    until: Option<Duration>,
    misses: u8,
    /// Whether the last attempt required the unreachable index.
    is_forwarded: bool,
    pub(super) served_by: ServedBy,
    /// The partition in which concurrent reads may share the request, if they may.
    pub partition: Option<Partition>,
}

impl Routing {
    /// To the leader, if standbys forward requests.
    pub fn to_leader() -> Self {
        Self::new(Route::Leader, None)
    }

    pub fn new(route: Route, leader: Option<NodeId>) -> Self {
        Self { route, leader, ..Self::default() }
    }

    /// Starts or checks a read's time limit, before each attempt. Until the first one is sent, the limit restarts
    /// whenever the leader responds: waiting behind other reads doesn't mean that it is silent.
    pub(super) fn advance(&mut self, session: &Session, now: Duration, deadline: Duration, is_first: bool) {
        let Route::PreferLeader(limit) = self.route else { return };
        if self.leader.is_none() && session.index.unreachable().is_none() {
            return;
        }
        // Keep time for the fallback, even if a login or a queue has used most of the timeout.
        let limit = limit.min(deadline.saturating_sub(now) / 2);
        let until = self.until.get_or_insert(now.saturating_add(limit));
        if is_first {
            *until = (*until).max(session.leader.last_response.saturating_add(limit));
        }
        if now >= *until {
            self.fall_back(now);
        }
    }

    /// Restarts the time limit, after a delay that isn't the leader's.
    pub(super) fn restart(&mut self) {
        self.until = None;
    }

    fn fall_back(&mut self, now: Duration) {
        *self = Self { served_by: ServedBy::Fallback(now), partition: self.partition, ..Self::default() };
    }

    /// Returns the leader, if it is known and isn't in `tried`.
    pub(super) fn preferred(&self, tried: &[NodeId]) -> Option<NodeId> {
        self.leader.filter(|leader| !tried.contains(leader))
    }

    /// Returns the index that the response must have reached.
    pub(super) fn required_index(&self, session: &Session, spec: &RequestSpec) -> Option<Arc<ClusterIndex>> {
        match self.route {
            Route::Any => session.index.floor().filter(|_| spec.depends_on_storage()),
            Route::PreferLeader(_) | Route::Leader => session.index.furthest(),
        }
    }

    /// Returns the index that makes a standby forward the next attempt, if it should and can.
    pub(super) fn forwarding_index<'a>(&mut self, session: &'a Session) -> Option<&'a Arc<str>> {
        let index = session.index.unreachable().filter(|_| self.route != Route::Any);
        self.is_forwarded = index.is_some();
        index
    }

    /// Returns how long a read may still wait for the leader, or `None` if the request has no fallback.
    pub(super) fn time_left(&self, now: Duration) -> Option<Duration> {
        self.until.map(|until| until.saturating_sub(now))
    }
}

impl RetriedRequest {
    /// Returns the kind of node that the request needs. A read with a fallback needs no leader.
    pub(super) fn needs(&self, session: &Session) -> Needs {
        if self.routing.route == Route::Leader && session.index.unreachable().is_some() {
            Needs::Leader
        } else {
            self.spec.needs()
        }
    }

    /// Identifies the last attempt, if other reads may share it.
    pub(super) fn flight_key(&self, token: Option<Generation>) -> Option<Key> {
        // With inline authentication, each sharer would count the response as a login attempt.
        let is_first = self.attempts == 1 && !self.is_probe && self.refused.is_none() && !self.carries_credential();
        let (partition, is_forwarded) = (self.routing.partition.filter(|_| is_first)?, self.routing.is_forwarded);
        Some(Key { target: self.spec.target.clone(), partition, token, node: self.node, is_forwarded })
    }

    /// Records who served the response. `freshness` is `None` if it has no index, which is normal for a rejection.
    pub(super) fn note_server(
        &mut self,
        session: &mut Session,
        now: Duration,
        freshness: Option<Freshness>,
        is_success: bool,
    ) {
        let Routing { leader, is_forwarded, served_by, .. } = self.routing;
        let is_leaders = match freshness {
            // A standby forwards every request of a limited-use token, because counting the use is a write.
            _ if session.tokens.has_limited_uses() => true,
            _ if is_success && self.spec.wrap_ttl.is_some() => true,
            // A standby of another cluster or of an older version ignores the index.
            Some(freshness) if is_forwarded => freshness == Freshness::Fresh,
            None if is_forwarded => !is_success,
            _ if leader.is_some() => leader == self.node,
            _ => session.leader.standbys == Standbys::Forward && session.index.unreachable().is_none(),
        };
        if is_leaders {
            session.leader.last_response = now;
        }
        self.routing.served_by = match served_by {
            _ if is_leaders => ServedBy::Leader,
            ServedBy::Fallback(time) => ServedBy::Fallback(time),
            ServedBy::Leader | ServedBy::Unknown => ServedBy::Unknown,
        };
    }

    /// Handles a read that failed for lack of a leader. That must not open the circuit breaker, because standbys can
    /// still serve. Returns `None` for other failures, which are handled as usual.
    pub(super) fn on_leader_missed(
        &mut self,
        session: &mut Session,
        now: Duration,
        failed: &AttemptError,
    ) -> Option<Progress> {
        let Routing { until, leader, is_forwarded, .. } = self.routing;
        let node = self.node.filter(|node| until.is_some() && (is_forwarded || leader == Some(*node)))?;
        if self.refusal.is_some() || failed.scope == Scope::AllNodes {
            return None;
        }
        if failed.scope == Scope::Throttled {
            self.routing.restart();
            return None;
        }
        let timed_out = failed.error.code() == Code::DeadlineExceeded;
        if (timed_out && self.spec.is_expensive)
            || (is_forwarded && !timed_out && failed.error.code() != Code::NoLeader)
        {
            return None;
        }
        self.routing.misses += 1;
        let falls_back = timed_out || self.routing.misses >= MAX_MISSES;
        if falls_back {
            self.routing.fall_back(now);
        }
        self.cause = Some(failed.error.clone());
        // Stay at a standby that has just responded, and at the only node that can serve as the leader.
        if !timed_out && falls_back == is_forwarded {
            session.breaker.redirected();
            return Some(self.send_attempt(session, now, node));
        }
        // A standby that waits for a silent leader isn't at fault.
        if !timed_out || leader == Some(node) {
            session.nodes.failed(node);
        }
        Some(self.next_node(session, now))
    }
}
