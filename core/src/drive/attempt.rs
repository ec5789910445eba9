//! The attempts that a call has open, and the liveness queries that it sends while they are unanswered.

use std::future::{Future, pending};
use std::pin::Pin;
use std::time::Duration;

use super::SharedSession;
use super::turn::OwnFlight;
use crate::host::Host;
use crate::http::{Failure, Response};
use crate::observe::{ActiveAttempt, QueryLog, operation_id};
use crate::request_loop::{CallState, Input, LivenessQuery, Overdue};
use crate::session::connections::{LimitScope, Reservation};
use crate::shared_request::Waiter;

/// The result of [`Host::send`].
pub(super) type SendResult = Result<Response, Failure>;

/// Records and shares the result of a request in flight.
pub(super) struct Tracker<'a, H: Host> {
    pub span: ActiveAttempt<'a, H>,
    pub flight: Option<OwnFlight<'a>>,
}

impl<H: Host> Tracker<'_, H> {
    pub fn finish(&mut self, result: &SendResult) {
        self.span.end(result);
        if let (Some(flight), Ok(response)) = (self.flight.take(), result) {
            flight.share(response);
        }
    }
}

/// Reserves one of the platform's [connections](crate::session::connections), until it is dropped.
pub(super) struct ConnectionGuard<'a> {
    shared: &'a SharedSession,
    reservation: Reservation,
}

impl<'a> ConnectionGuard<'a> {
    /// Returns `None` unless the platform limits connections.
    pub fn new(host: &impl Host, shared: &'a SharedSession, deadline: Duration) -> Option<Self> {
        if !shared.platform.limits_connections {
            return None;
        }
        let now = host.now().monotonic;
        let reservation = Reservation { scope: limit_scope(shared), deadline };
        shared.with(|session| session.connections.reserve(reservation, now));
        Some(Self { shared, reservation })
    }
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        self.shared.with(|session| session.connections.release(self.reservation));
    }
}

/// Returns the calls that share a connection limit with the current one.
fn limit_scope(shared: &SharedSession) -> LimitScope {
    if !shared.platform.is_worker {
        return LimitScope::Client;
    }
    LimitScope::Operation(operation_id(|| shared.with(|session| session.connections.next_operation_id())))
}

/// An unanswered attempt. Dropping it cancels the call's own request.
pub(super) enum OpenAttempt<'a, H: Host, F> {
    /// The call's own request.
    Sent(Pin<Box<F>>, Box<Tracker<'a, H>>),
    /// Another read's request, whose response this call may use.
    Joined(Waiter<Response>),
}

impl<H: Host, F: Future<Output = SendResult>> OpenAttempt<'_, H, F> {
    /// Waits for the result. Returns `None` if another read's request has ended without a response. Cancelling the wait
    /// doesn't affect the attempt.
    pub async fn result(&mut self) -> Option<SendResult> {
        match self {
            Self::Sent(response, tracker) => {
                let result = response.await;
                tracker.finish(&result);
                Some(result)
            }
            Self::Joined(waiter) => {
                waiter.ended().await;
                waiter.result(Duration::MAX)?.ok().map(Ok)
            }
        }
    }
}

/// The call's oldest [overdue](Overdue) attempt, if it is still open.
pub(super) struct OverdueAttempt<'a, H: Host, F> {
    shared: &'a SharedSession,
    open: Option<Pending<'a, H, F>>,
}

struct Pending<'a, H: Host, F> {
    attempt: OpenAttempt<'a, H, F>,
    overdue: Box<Overdue>,
    _connection: Option<ConnectionGuard<'a>>,
}

impl<'a, H: Host, F: Future<Output = SendResult>> OverdueAttempt<'a, H, F> {
    pub fn none(shared: &'a SharedSession) -> Self {
        Self { shared, open: None }
    }

    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Keeps the call's last attempt, which has timed out, unless an older one is open. Otherwise cancels it.
    pub fn offer(&mut self, host: &H, call: &CallState, mut attempt: OpenAttempt<'a, H, F>) {
        if let OpenAttempt::Sent(_, tracker) = &mut attempt {
            tracker.span.record_timeout();
        }
        let scope = limit_scope(self.shared);
        if !self.is_open() && self.shared.with(|session| session.connections.has_spare(scope)) {
            let _connection = ConnectionGuard::new(host, self.shared, call.request.deadline);
            self.open = call.overdue().map(|overdue| Pending { attempt, overdue, _connection });
        }
    }

    /// Cancels the attempt if the call has moved on to another request or token.
    pub fn cancel_if_outdated(&mut self, call: &CallState) {
        self.open.take_if(|open| !call.awaits(&open.overdue));
    }

    /// Waits for a response that the call can use. Never completes if the attempt ends in another way.
    pub async fn usable_response(&mut self) -> Input {
        let Some(open) = &mut self.open else { return pending().await };
        let result = open.attempt.result().await;
        let Some(late) = self.finish(result) else { return pending().await };
        late
    }

    /// Waits for the attempt to end. Returns its response if the call can use it, and [`Input::Elapsed`] otherwise.
    pub async fn end(&mut self) -> Input {
        let Some(open) = &mut self.open else { return Input::Elapsed };
        let result = open.attempt.result().await;
        self.finish(result).unwrap_or(Input::Elapsed)
    }

    /// Drops the attempt, which has ended with `result`. Returns its response if the call can use it.
    fn finish(&mut self, result: Option<SendResult>) -> Option<Input> {
        let overdue = self.open.take()?.overdue;
        let response = result?.ok()?;
        self.shared.with(|session| session.nodes.record_reachable(overdue.attempt.node));
        overdue.accepts(&response).then(|| Input::Late(overdue, response))
    }
}

/// The liveness query that the call is sending, if any.
pub(super) struct OwnQuery<F>(Option<(Pin<Box<F>>, LivenessQuery, QueryLog)>);

impl<F: Future<Output = SendResult>> OwnQuery<F> {
    pub fn none() -> Self {
        Self(None)
    }

    pub fn new(query: LivenessQuery, log: QueryLog, response: F) -> Self {
        Self(Some((Box::pin(response), query, log)))
    }

    /// Waits for the query's result, and stores it in the session. Never completes if there is no query.
    pub async fn finish(&mut self, host: &impl Host, shared: &SharedSession) {
        let Some((response, query, log)) = &mut self.0 else { return pending().await };
        let result = response.await;
        let now = host.now().monotonic;
        log.end(host, &result, now);
        shared.with(|session| query.record(session, result.as_ref().ok(), now));
        self.0 = None;
    }
}
