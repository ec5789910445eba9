//! The attempts that a call has open, and the status queries that it sends while they are unanswered.

use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::future::{Either, select};

use super::SharedSession;
use super::turn::OwnFlight;
use crate::call::status::LeaderStatus;
use crate::host::{Host, within};
use crate::http::{Failure, Response};
use crate::observe::{ActiveAttempt, ActiveOperation};
use crate::request_loop::{CallState, Input, Overdue, SilenceStep, StatusQuery};
use crate::shared_request::Waiter;

/// What [`Host::send`] returns.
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
    deadline: Duration,
}

impl<'a> ConnectionGuard<'a> {
    /// Returns `None` unless the platform limits connections.
    pub fn new(host: &impl Host, shared: &'a SharedSession, deadline: Duration) -> Option<Self> {
        if host.wakes_across_tasks() && !shared.is_for_page {
            return None;
        }
        let now = host.now().monotonic;
        shared.with(|session| session.connections.reserve(deadline, now));
        Some(Self { shared, deadline })
    }
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        self.shared.with(|session| session.connections.release(self.deadline));
    }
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

    pub fn record_timeout(&mut self) {
        if let Self::Sent(_, tracker) = self {
            tracker.span.record_timeout();
        }
    }
}

/// The call's oldest [overdue](Overdue) attempt, if it is still open.
pub(super) struct KeptAttempt<'a, H: Host, F>(Option<Kept<'a, H, F>>);

struct Kept<'a, H: Host, F> {
    attempt: OpenAttempt<'a, H, F>,
    overdue: Box<Overdue>,
    _connection: Option<ConnectionGuard<'a>>,
}

impl<'a, H: Host, F: Future<Output = SendResult>> KeptAttempt<'a, H, F> {
    pub fn none() -> Self {
        Self(None)
    }

    pub fn is_open(&self) -> bool {
        self.0.is_some()
    }

    /// Keeps the call's last attempt, which has timed out, unless an older one is open. Otherwise cancels it.
    pub fn offer(&mut self, host: &H, shared: &'a SharedSession, run: &CallState, attempt: OpenAttempt<'a, H, F>) {
        if !self.is_open() && shared.with(|session| session.connections.has_spare()) {
            let _connection = ConnectionGuard::new(host, shared, run.request.deadline);
            self.0 = run.overdue().map(|overdue| Kept { attempt, overdue, _connection });
        }
    }

    /// Cancels the attempt if the call has moved on to another request or token.
    pub fn cancel_if_outdated(&mut self, run: &CallState) {
        self.0.take_if(|kept| !run.awaits(&kept.overdue));
    }

    /// Waits for the attempt to end, and returns its response if the call can use it.
    pub async fn late_response(&mut self, shared: &SharedSession) -> Option<Input> {
        let result = self.0.as_mut()?.attempt.result().await;
        let overdue = self.0.take()?.overdue;
        let response = result?.ok()?;
        shared.with(|session| session.nodes.record_reachable(overdue.node));
        overdue.accepts(&response).then(|| Input::Late(overdue, response))
    }
}

/// Waits until the call's unanswered attempt times out, and sends the status queries that can postpone that. The
/// attempt's own time limit ends at `limit_end`.
pub(super) async fn timeout<H: Host>(
    host: &H,
    shared: &SharedSession,
    run: &CallState,
    login_span: Option<&ActiveOperation<'_, H>>,
    limit_end: Duration,
) {
    let mut own_query = pin!(None);
    loop {
        let now = host.now().monotonic;
        let (step, disconnect) =
            shared.with(|session| (run.on_silence(session, now, limit_end), session.nodes.disconnect.take()));
        if let Some(node) = disconnect {
            host.close_idle_connections(&node);
        }
        match (step, own_query.as_mut().as_pin_mut()) {
            (SilenceStep::TimedOut, _) => return,
            (SilenceStep::Query(query), _) => own_query.set(Some(query_status(host, shared, login_span, query))),
            (SilenceStep::Wait(time), None) => host.sleep(time).await,
            (SilenceStep::Wait(time), Some(query)) => {
                if within(host, time, query).await.is_some() {
                    own_query.set(None);
                }
            }
        }
    }
}

/// Sends a status query, and stores its result in the session.
async fn query_status<H: Host>(
    host: &H,
    shared: &SharedSession,
    login_span: Option<&ActiveOperation<'_, H>>,
    query: StatusQuery,
) {
    let StatusQuery { node, mut request, requester } = query;
    let mut span = ActiveAttempt::start(host, &shared.recorder, login_span, &mut request, 0, host.now().monotonic);
    let result = host.send(request).await;
    span.end_status_query(&result);
    let status = result.as_ref().ok().and_then(LeaderStatus::parse);
    let now = host.now().monotonic;
    shared.with(|session| {
        if result.is_ok() {
            session.nodes.record_reachable(Some(node));
        }
        if let Some(liveness) = session.nodes.liveness(node) {
            liveness.finish_query(&requester, status, now);
        }
    });
}

/// Runs `work` until `stop` completes. Returns `None` if that happens first.
pub(super) async fn until<T>(stop: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(stop)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
