//! Applies the [time limits](crate::timeouts) to the attempts of one request.

use std::time::Duration;

use super::retry::{Progress, RetriedRequest};
use super::verdict;
use crate::call::Needs;
use crate::http::{Failure, FailureKind};
use crate::session::Session;
use crate::timeouts::{ATTEMPT_TIMEOUT, Expired, FirstLimit, Limits};

const SLOW_CONNECTION_ADVICE: &str =
    "check the address, DNS, and any firewall or proxy; on a slow link, raise the timeout (timeout, OPENBAO_TIMEOUT)";

impl RetriedRequest {
    /// Returns the limits of the attempt that has begun.
    pub(super) fn next_limits(&mut self, session: &Session, now: Duration) -> Limits {
        let timeouts = &session.timeouts;
        let needed = timeouts.before_fallback(&self.spec).max(timeouts.time_to_connect(&self.growth));
        let until_fallback = self.routing.limit(session, now, self.deadline, needed);
        let has_other_nodes = session.nodes.len() > 1 && self.reflects_health();
        let first = match (self.attempt_limit, until_fallback) {
            (Some(limit), _) => FirstLimit::Given(limit),
            _ if self.routing.takes_one_attempt && self.attempts == 1 && self.spec.is_ordinary() => FirstLimit::Whole,
            (None, Some(limit)) => FirstLimit::UntilFallback(limit),
            (None, None) if has_other_nodes && self.spec.is_read() && self.spec.wrap_ttl.is_some() => {
                FirstLimit::Wrapped
            }
            (None, None) if has_other_nodes && self.spec.may_time_out_early() => FirstLimit::Short,
            (None, None) => FirstLimit::Ordinary,
        };
        timeouts.limits(&self.spec, first, &self.growth, self.deadline.saturating_sub(now))
    }

    /// Returns how long the last attempt took. A process that was suspended may see its response long after the limit.
    pub(super) fn elapsed(&self, now: Duration) -> Duration {
        now.saturating_sub(self.sent).min(self.limits.attempt)
    }

    /// Records that the last attempt got a response, even an error.
    pub(super) fn note_response(&mut self, session: &mut Session, now: Duration) {
        self.may_be_slow = false;
        self.met_silence = false;
        let elapsed = self.elapsed(now);
        let was_connected = self.node.is_none_or(|node| session.nodes.is_connected(node));
        if (!was_connected || self.growth.is_connecting_slowly()) && self.spec.is_ordinary() {
            session.timeouts.connected(elapsed);
        }
        session.nodes.responded(self.node);
        session.timeouts.responded(&mut self.growth, elapsed);
    }

    /// Handles an attempt that got no response.
    pub(super) fn on_failure(&mut self, session: &mut Session, now: Duration, mut failure: Failure) -> Progress {
        let expired = self.expired_limit(failure.kind(), now);
        if let Some(node) = self.node
            && matches!(failure.kind(), FailureKind::Timeout | FailureKind::AfterSend)
        {
            session.nodes.distrust_connections(node, self.sent, now);
        }
        self.may_be_slow = false;
        // A silent leader explains the timeout of any request that needs it.
        let any_node_could_serve = self.reflects_health() && self.needs(session) == Needs::AnyNode;
        let is_unexplained = failure.kind() == FailureKind::Timeout && !self.routing.may_fall_back();
        let was_only_attempt = self.routing.takes_one_attempt && self.attempts == 1;
        self.met_silence |=
            any_node_could_serve && !was_only_attempt && (is_unexplained || expired == Some(Expired::Connect));
        if expired == Some(Expired::Connect) {
            failure.advice.get_or_insert(SLOW_CONNECTION_ADVICE);
        }
        let mut failed = verdict::of_failure(&self.spec, failure);
        failed.expired = expired;
        if let Some(expired) = expired {
            session.timeouts.last_expiry = Some(now);
            let nodes = if self.only.is_some() { 1 } else { session.nodes.len() };
            let has_grown = self.growth.record(expired, self.limits, nodes);
            // Many first attempts expire together at one node that hangs, which says nothing about the others.
            if self.is_probe || (has_grown && any_node_could_serve && !self.routing.may_fall_back()) {
                session.timeouts.share_expiry(expired, self.limits, nodes);
            }
            self.may_be_slow = has_grown && (expired == Expired::Connect || self.limits.attempt >= ATTEMPT_TIMEOUT);
            if has_grown && expired == Expired::Connect {
                // No node connects quickly, so the time until now doesn't count against the leader.
                self.routing.start_over();
            }
        }
        self.on_attempt_error(session, now, failed)
    }

    /// Returns `true` unless another node than that of the last attempt has shown that the link is fast.
    pub(super) fn may_be_slow_link(&self, session: &Session) -> bool {
        let is_other_connected = session
            .nodes
            .in_order()
            .into_iter()
            .any(|node| Some(node) != self.node && session.nodes.is_connected(node));
        let timeouts = &session.timeouts;
        !is_other_connected || timeouts.has_connected_slowly || timeouts.allowance_to_connect() >= ATTEMPT_TIMEOUT
    }

    /// Returns the limit that caused a failure. The deadline isn't one of them.
    fn expired_limit(&self, kind: FailureKind, now: Duration) -> Option<Expired> {
        let elapsed = now.saturating_sub(self.sent);
        match kind {
            FailureKind::Timeout if now < self.deadline => Some(Expired::Attempt),
            // A host's timer may fire early. A refusal comes sooner, though it takes up to 2 s on Windows.
            FailureKind::Connect if elapsed >= self.limits.connect.saturating_mul(4) / 5 => Some(Expired::Connect),
            _ => None,
        }
    }
}
