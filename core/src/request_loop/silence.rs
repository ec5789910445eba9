//! Handles an unanswered attempt: sends [liveness queries](crate::session::liveness) until its [timer](super::timer)
//! fires.

use std::sync::Arc;
use std::time::Duration;

use super::retry::RetryingRequest;
use super::timer::Timer;
use super::{CallState, Phase};
use crate::call::status::{self, NodeReport};
use crate::host::Platform;
use crate::http::{Request, Response};
use crate::session::Session;
use crate::session::liveness::{Query, Status};
use crate::session::nodes::NodeId;
use crate::timeouts::silence::{QUERY_CONNECT_TIMEOUT, QUERY_DELAY};

/// How late a timer may fire in a process that wasn't frozen.
const TIMER_TOLERANCE: Duration = Duration::from_secs(1);

/// Lets hosts, proxies and test servers distinguish liveness queries from the application's own requests.
const QUERY_HEADER: (&str, &str) = ("x-requested-with", "baokit-liveness");

impl Request {
    /// Returns `true` for a query that checks whether a slow server is alive. It is public for the native host, and
    /// isn't part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_liveness_query(&self) -> bool {
        self.headers().iter().any(|header| (header.name(), header.expose()) == QUERY_HEADER)
    }
}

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
    /// Returns how long an attempt with this `limit` may be unanswered before [`Self::on_silence`] must be called.
    pub fn first_wait(&self, platform: Platform, limit: Duration) -> Duration {
        let sends_queries = !platform.is_worker && !self.request.spec.is_for_secrets_api();
        if sends_queries { limit.min(QUERY_DELAY) } else { limit }
    }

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
    fn on_silence(&self, session: &mut Session, now: Duration, limit_end: Duration) -> SilenceStep {
        let Some(node) = self.attempt.node else { return wait_until(limit_end, now) };
        let status = self.server_status(session, node, now);
        let (timer, end) = self.next_timer(session, now, status, limit_end);
        if now >= end {
            let was_frozen = now > end.saturating_add(TIMER_TOLERANCE);
            if timer == Timer::Copy && now < self.deadline && !was_frozen {
                session.timeouts.record_copy(now.saturating_sub(self.attempt.sent));
            }
            return SilenceStep::TimedOut;
        }
        if matches!(status, Status::Failed) {
            return wait_until(end, now);
        }
        if matches!(status, Status::Alive { .. }) {
            session.timeouts.slow_server_until = session.timeouts.slow_server_until.max(end);
        }
        if now >= limit_end {
            // A connection that a NAT has dropped looks like a slow server, because the queries use another one. Keep
            // further requests from waiting on dead connections too.
            session.nodes.close_idle_connections(node, self.attempt.sent, now);
        }
        let next_check = if now < limit_end { limit_end } else { end };
        if self.spec.is_for_secrets_api() {
            return wait_until(next_check, now);
        }
        let first_query = self.first_query_time(session);
        if now < first_query {
            return wait_until(first_query.min(next_check), now);
        }
        self.begin_query(session, node, now).unwrap_or_else(|due| wait_until(due.min(next_check), now))
    }

    fn server_status(&self, session: &mut Session, node: NodeId, now: Duration) -> Status {
        if self.spec.is_for_secrets_api() {
            return Status::Alive { until: self.copy_time(session), has_standby: false };
        }
        session.nodes.liveness(node).map_or(Status::Failed, |liveness| liveness.status(self.attempt.sent, now))
    }

    /// Starts a liveness query at `node` if one is due. Otherwise returns the time at which to check again.
    fn begin_query(&self, session: &mut Session, node: NodeId, now: Duration) -> Result<SilenceStep, Duration> {
        let (Some(origin), Some(liveness)) = (session.nodes.origin(node).cloned(), session.nodes.liveness(node)) else {
            return Err(Duration::MAX);
        };
        let query = liveness.begin_query(now, self.attempt.routing.may_fall_back())?;
        let (name, value) = QUERY_HEADER;
        let mut request = status::leader_request(origin, &session.headers).with_header(name, value);
        request.closes = query.closes_connection;
        request.connect_timeout = self.attempt.limits.connect.max(QUERY_CONNECT_TIMEOUT);
        Ok(SilenceStep::Query(LivenessQuery { node, query }, request))
    }
}

fn wait_until(time: Duration, now: Duration) -> SilenceStep {
    if now < time { SilenceStep::Wait(time - now) } else { SilenceStep::TimedOut }
}
