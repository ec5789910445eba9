//! Decides how long to wait for an unanswered attempt.
//!
//! OpenBao executes a request even if its client has abandoned it. So retrying at a slow server multiplies its load,
//! and with many clients a short stall becomes a lasting outage. An attempt therefore outlasts its time limit for as
//! long as [liveness queries](crate::session::liveness) show that the server is alive.
//!
//! | a request that may be lost is retried | after |
//! |---|---|
//! | at another listed node | two thirds of its time |
//! | at the same address | the same, but at least 20 s |
//! | at the same address, if the client had to do that before, and no response has been quick since | 90 s |
//!
//! A Secrets API has no status endpoint. At a single address, it counts as alive if the call has more than 20 s.

use std::sync::Arc;
use std::time::Duration;

use super::retry::RetryingRequest;
use super::{CallState, Phase};
use crate::call::status::{self, NodeReport};
use crate::call::{NodeRequirement, RetrySafety};
use crate::http::{Request, Response};
use crate::route::leader::StandbyMode;
use crate::session::Session;
use crate::session::liveness::{Query, Status};
use crate::session::nodes::NodeId;
use crate::timeouts::silence::{COPY_DELAY, FIRST_QUERY_WAIT, QUERY_CONNECT_TIMEOUT, latest_retry};

/// How late a timer may fire in a process that wasn't frozen.
const TIMER_TOLERANCE: Duration = Duration::from_secs(1);

/// The next step while an attempt is unanswered.
#[derive(Debug)]
pub(crate) enum SilenceStep {
    /// Send this query beside the attempt.
    Query(LivenessQuery, Request),
    /// Check again after this time, or when the call's own query has finished.
    Wait(Duration),
    /// Report the attempt as timed out.
    TimedOut,
}

/// A liveness query that one call sends on behalf of all.
#[derive(Debug)]
pub(crate) struct LivenessQuery {
    node: NodeId,
    query: Arc<Query>,
}

impl LivenessQuery {
    /// Records the query's result. `response` is `None` if the request failed.
    pub fn record(&self, session: &mut Session, response: Option<&Response>, now: Duration) {
        if response.is_some() {
            session.nodes.record_reachable(Some(self.node));
        }
        if let Some(liveness) = session.nodes.liveness(self.node) {
            liveness.finish_query(&self.query, response.and_then(NodeReport::parse), now);
        }
    }
}

impl CallState {
    /// Returns the next step while the last [`Step::Send`](super::Step::Send) is unanswered. Its time limit ends at
    /// `limit_end`.
    pub fn on_silence(&self, session: &mut Session, now: Duration, limit_end: Duration) -> SilenceStep {
        let Some(request) = self.active_request().filter(|request| request.waits_for_slow_server(session)) else {
            return wait_until(limit_end, now);
        };
        let step = request.on_silence(session, now, limit_end);
        // Keep the calls that wait for this login from starting their own.
        let login = if let Phase::GettingToken(login) = &self.phase { Some(&login.requester) } else { None };
        if let (Some(requester), SilenceStep::Wait(time)) = (login.or(self.trial.as_ref()), &step) {
            session.tokens.extend_login_wait(requester, now.saturating_add(*time));
        }
        step
    }
}

impl RetryingRequest {
    /// Returns `true` if the last attempt may outlast its time limit.
    fn waits_for_slow_server(&self, session: &Session) -> bool {
        let has_long_limit = self.sent.saturating_add(self.limits.attempt) >= self.retry_time(session);
        if has_long_limit || session.closed || self.spec.reads_node_status() {
            return false;
        }
        if self.spec.is_for_secrets_api() {
            // No query can expose a dead connection, so a call with a short timeout keeps its retry.
            let call_time = self.deadline.saturating_sub(self.first_sent.unwrap_or(self.sent));
            return self.node_count(session) == 1 && call_time > COPY_DELAY;
        }
        let is_read = self.node_requirement(session) == NodeRequirement::AnyNode || self.routing.may_fall_back();
        // Standbys that forward every request, as Vault's do, would pass a retry to the same slow leader.
        let has_other_nodes = self.node_count(session) > 1 && session.leader.standbys() != StandbyMode::Forward;
        let other_node_can_serve = is_read && has_other_nodes;
        !other_node_can_serve
    }

    pub(super) fn latest_retry(&self) -> Duration {
        latest_retry(self.first_sent.unwrap_or(self.sent), self.sent, self.deadline)
    }

    /// Returns when the last attempt times out although its server is alive.
    fn retry_time(&self, session: &Session) -> Duration {
        // No copy follows a change that can't be repeated, but the read that checks its outcome needs time.
        let is_checked_instead = self.spec.replay == RetrySafety::Unsafe && self.attempt_limit.is_some();
        if session.nodes.len() > 1 || is_checked_instead {
            return self.latest_retry();
        }
        let earliest_copy = self.sent.saturating_add(session.timeouts.copy_delay());
        self.latest_retry().max(earliest_copy).min(self.deadline)
    }

    fn on_silence(&self, session: &mut Session, now: Duration, limit_end: Duration) -> SilenceStep {
        let Some(node) = self.node else { return wait_until(limit_end, now) };
        let first_query = self.sent.saturating_add(session.timeouts.query_delay(&self.spec, self.limits.attempt));
        let fallback = self.routing.fallback_time(session, now);
        let retry_time = self.retry_time(session);
        let status = self.server_status(session, node, now);
        let extended = match (status, fallback) {
            (Status::Failed, _) => return wait_until(limit_end, now),
            (Status::Unknown, _) => {
                let query_end = first_query.saturating_add(FIRST_QUERY_WAIT);
                query_end.min(fallback.unwrap_or(Duration::MAX)).min(self.latest_retry())
            }
            (Status::Alive { has_standby: true, .. }, Some(fallback)) => fallback.min(self.latest_retry()),
            // Without a standby, a read's fallback would only be another request to the same slow server.
            (Status::Alive { until, .. }, _) => until.min(retry_time),
        };
        let end = extended.max(limit_end);
        if now >= end {
            let was_frozen = now > end.saturating_add(TIMER_TOLERANCE);
            if end == retry_time && now < self.deadline && !was_frozen {
                session.timeouts.record_copy(now.saturating_sub(self.sent));
            }
            return SilenceStep::TimedOut;
        }
        if matches!(status, Status::Alive { .. }) {
            session.timeouts.slow_server_until = session.timeouts.slow_server_until.max(end);
        }
        if now >= limit_end {
            // A connection that a NAT has dropped looks like a slow server, because the queries use another one. Keep
            // further requests from waiting on dead connections too.
            session.nodes.close_idle_connections(node, self.sent, now);
        }
        let next_check = if now < limit_end { limit_end } else { end };
        if self.spec.is_for_secrets_api() {
            return wait_until(next_check, now);
        }
        if now < first_query {
            return wait_until(first_query.min(next_check), now);
        }
        self.begin_query(session, node, now).unwrap_or_else(|due| wait_until(due.min(next_check), now))
    }

    fn server_status(&self, session: &mut Session, node: NodeId, now: Duration) -> Status {
        if self.spec.is_for_secrets_api() {
            return Status::Alive { until: self.retry_time(session), has_standby: false };
        }
        session.nodes.liveness(node).map_or(Status::Failed, |liveness| liveness.status(self.sent, now))
    }

    /// Starts a liveness query at `node` if one is due. Otherwise returns the time at which to check again.
    fn begin_query(&self, session: &mut Session, node: NodeId, now: Duration) -> Result<SilenceStep, Duration> {
        let (Some(origin), Some(liveness)) = (session.nodes.origin(node).cloned(), session.nodes.liveness(node)) else {
            return Err(Duration::MAX);
        };
        let query = liveness.begin_query(now, self.routing.may_fall_back())?;
        // The header lets proxies and test servers distinguish these queries from the application's own.
        let mut request =
            status::leader_request(origin, &session.headers).with_header("x-requested-with", "baokit-liveness");
        request.closes = query.closes_connection;
        request.connect_timeout = self.limits.connect.max(QUERY_CONNECT_TIMEOUT);
        Ok(SilenceStep::Query(LivenessQuery { node, query }, request))
    }
}

fn wait_until(time: Duration, now: Duration) -> SilenceStep {
    if now < time { SilenceStep::Wait(time - now) } else { SilenceStep::TimedOut }
}
