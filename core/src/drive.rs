//! Runs the [request loop](crate::request_loop) on a host, and holds the lock on the session.
//!
//! The request loop decides what to send and when to retry. This module adds three things around each send. [`turn`]
//! coalesces and queues requests for the same secret. [`dpop`] signs requests, and resends a request that was rejected
//! because of clock skew. [`attempt`] keeps an overdue attempt open, and sends liveness queries beside a slow one.

mod attempt;
mod dpop;
mod race;
mod turn;

use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::future::Either;

use crate::call::ServerResponse;
use crate::error::Result;
use crate::host::{Host, Notice, Now, Platform, Signal};
use crate::http::{Failure, FailureKind, Request};
use crate::observe::{ActiveAttempt, ActiveOperation, Initiator, QueryLog, Recorder};
use crate::request_loop::{CallState, Input, SilenceStep, Step};
use crate::session::Session;
use crate::shared_request::Waiter;
use attempt::{ConnectionGuard, OpenAttempt, OverdueAttempt, OwnQuery, SendResult, Tracker};
use dpop::{ClockSkew, Sending};
pub(crate) use race::race;
use turn::QueueGuard;

/// The session, protected by a mutex.
#[derive(Debug)]
pub(crate) struct SharedSession {
    session: Mutex<Session>,
    /// The session's platform, which can be read without the lock.
    pub platform: Platform,
    pub closed: Signal,
    pub recorder: Recorder,
    hides_names: AtomicBool,
    first_seed: OnceLock<u64>,
    /// How many seeds were derived from `first_seed`.
    seed_count: AtomicUsize,
    clock_skew: ClockSkew,
}

impl SharedSession {
    pub fn new(session: Session) -> Self {
        Self {
            platform: session.platform,
            session: Mutex::new(session),
            closed: Signal::default(),
            recorder: Recorder::default(),
            hides_names: AtomicBool::new(false),
            first_seed: OnceLock::new(),
            seed_count: AtomicUsize::new(0),
            clock_skew: ClockSkew::default(),
        }
    }

    /// Returns a new seed for backoff jitter. Only the first comes from the host, to save a system call per request.
    pub fn next_seed(&self, host: &impl Host) -> u64 {
        let first = self.first_seed.get().unwrap_or_else(|| {
            // Call the host outside `get_or_init`, which would block other threads for the duration of the call.
            let mut seed = [0; 8];
            host.random(&mut seed);
            self.first_seed.get_or_init(|| u64::from_ne_bytes(seed))
        });
        first.wrapping_add(self.seed_count.fetch_add(1, Ordering::Relaxed) as u64)
    }

    /// Omits secret names from future notices.
    pub fn hide_names(&self) {
        self.hides_names.store(true, Ordering::Relaxed);
    }

    /// Returns the name to show for `secret` in a notice: a placeholder if names are hidden.
    pub fn name<'a>(&self, secret: &'a str) -> &'a str {
        if self.hides_names.load(Ordering::Relaxed) { "a secret" } else { secret }
    }

    /// Runs `change` under the lock.
    pub fn with<T>(&self, change: impl FnOnce(&mut Session) -> T) -> T {
        // Ignore poisoning, although a panic under the lock may have left an update half done. Propagating it would
        // make every later call panic, including `close` and the destructors that take this lock.
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut session);
        if session.finished.is_empty() && !session.cache.has_removed() {
            return result;
        }
        let finished = std::mem::take(&mut session.finished);
        let removed = session.cache.take_removed();
        // Unlock first: dropping `finished` wakes waiting tasks, and dropping `removed` wipes evicted secrets.
        drop(session);
        drop(finished);
        drop(removed);
        result
    }

    /// Closes the session and wakes all waiting tasks.
    pub fn close(&self) {
        self.with(Session::close);
        self.closed.set();
        self.closed.wake(usize::MAX);
    }
}

/// Drives a call to completion, executing each step on the host and feeding back the result.
pub(crate) async fn drive<H: Host>(host: &H, shared: &SharedSession, call: &mut CallState) -> Result<ServerResponse> {
    let send = |request| host.send(request);
    let mut driver =
        Driver { host, shared, call, send, turn: QueueGuard::new(shared), connection: None, login_span: None };
    let mut overdue = OverdueAttempt::none(shared);
    let mut input = Input::Start;
    loop {
        let now = host.now();
        let step = driver.next_step(now, input);
        overdue.cancel_if_outdated(driver.call);
        driver.update_login_span();
        // Leave the queue if the call has no request at the server, so that it doesn't hold up other requests for the
        // same secret while it sleeps or waits.
        if !matches!(step, Step::Send(..)) && !overdue.is_open() {
            driver.turn.leave_queue();
        }
        input = match step {
            Step::Done(result) => return result,
            Step::Send(request, limit) => {
                let outcome = race(overdue.usable_response(), driver.send(request, now.monotonic, limit)).await;
                match outcome {
                    Either::Left(input) | Either::Right(Outcome::Input(input)) => input,
                    Either::Right(Outcome::TimedOut(attempt, time)) => {
                        overdue.offer(host, driver.call, attempt);
                        let reason = format!("no response within {} ms", time.as_millis());
                        Input::Failed(Failure::new(FailureKind::Timeout, reason))
                    }
                }
            }
            Step::Sleep(duration) => {
                race(overdue.usable_response(), driver.sleep(now.monotonic, duration)).await.into_inner()
            }
            Step::Listen(limit) => race(overdue.end(), driver.sleep(now.monotonic, limit)).await.into_inner(),
            Step::Wait(waiter, limit) => {
                race(overdue.usable_response(), driver.wait(waiter, now.monotonic, limit)).await.into_inner()
            }
            // Boxed, so that loading a credential, which is rare, doesn't enlarge the future of every operation.
            Step::Load(loader, limit) => Input::Loaded(Box::pin(loader.load(host, limit)).await),
        };
    }
}

/// The result of a [`Step::Send`].
enum Outcome<'a, H: Host, F> {
    Input(Input),
    /// The attempt got no response within this time, and is still open.
    TimedOut(OpenAttempt<'a, H, F>, Duration),
}

/// Executes the steps of one call.
struct Driver<'a, H: Host, S> {
    host: &'a H,
    shared: &'a SharedSession,
    call: &'a mut CallState,
    /// Calls [`Host::send`]. Open attempts store its future, whose type can be named only as this closure's output.
    send: S,
    turn: QueueGuard<'a>,
    connection: Option<ConnectionGuard<'a>>,
    login_span: Option<Box<ActiveOperation<'a, H>>>,
}

impl<'a, H: Host, S: Fn(Request) -> F, F: Future<Output = SendResult>> Driver<'a, H, S> {
    fn next_step(&mut self, now: Now, input: Input) -> Step {
        decide(self.host, self.shared, |session| {
            let step = self.call.step(session, now, input);
            // Don't queue or coalesce requests on Cloudflare Workers. A task can be terminated there without releasing
            // its slot in the queue.
            if !self.shared.platform.is_worker {
                self.turn.claim(session, self.call, &step, now.monotonic, self.host.wakes_across_tasks());
            }
            step
        })
    }

    async fn sleep(&self, now: Duration, duration: Duration) -> Input {
        self.report_first_outage(now);
        if self.host.wakes_across_tasks() {
            // Closing the client ends the sleep early.
            race(self.shared.closed.wait_until_set(), self.host.sleep(duration)).await;
        } else {
            self.host.sleep(duration).await;
        }
        Input::Elapsed
    }

    async fn wait(&self, waiter: Waiter, now: Duration, limit: Duration) -> Input {
        self.report_first_outage(now);
        Box::pin(waiter.wait(self.host, limit)).await;
        Input::Elapsed
    }

    fn report_first_outage(&self, now: Duration) {
        if let Some(error) = self.shared.with(|session| session.first_outage.take()) {
            let left = self.call.request.deadline.saturating_sub(now);
            self.host.notice(&Notice::NotReached { error: &error.to_string(), left });
        }
    }

    /// Sends an attempt when it is the call's turn, and waits for its response or its timeout. The rare waits are
    /// boxed, so that they don't enlarge the future of every operation.
    async fn send(&mut self, mut request: Request, now: Duration, limit: Duration) -> Outcome<'a, H, F> {
        let Self { host, shared, .. } = *self;
        let deadline = self.call.request.deadline;
        let attempt = if self.turn.must_wait() {
            let Some(flight) = Box::pin(self.turn.wait(host, deadline)).await else { return self.replan() };
            OpenAttempt::Joined(flight)
        } else {
            if self.connection.is_none() {
                self.connection = ConnectionGuard::new(host, shared, deadline);
            }
            let login = self.login_span.as_deref();
            let span = ActiveAttempt::start(host, &shared.recorder, login, &mut request, self.call.resend_count(), now);
            let mut tracker = Tracker { span, flight: self.turn.take_flight() };
            let first_wait = self.call.first_wait(shared.platform, limit);
            match dpop::send(host, &shared.clock_skew, &self.send, request, first_wait, deadline).await {
                Sending::Finished(result) => {
                    tracker.finish(&result);
                    return Outcome::Input(result.map_or_else(Input::Failed, Input::Response));
                }
                Sending::Unanswered(response) => OpenAttempt::Sent(response, Box::new(tracker)),
            }
        };
        Box::pin(self.wait_for_response(attempt, now, limit)).await
    }

    /// Waits for the response to an attempt that began at `sent`: for `limit`, or longer if the server is only slow.
    async fn wait_for_response(
        &mut self,
        mut attempt: OpenAttempt<'a, H, F>,
        sent: Duration,
        limit: Duration,
    ) -> Outcome<'a, H, F> {
        let Self { host, shared, .. } = *self;
        let limit_end = sent.saturating_add(limit);
        let mut own_query = OwnQuery::none();
        loop {
            let now = host.now().monotonic;
            let time = match decide(host, shared, |session| self.call.on_silence(session, now, limit_end)) {
                SilenceStep::TimedOut => return Outcome::TimedOut(attempt, now.saturating_sub(sent)),
                SilenceStep::Query(query, request) => {
                    own_query = OwnQuery::new(query, QueryLog::start(&request, now), (self.send)(request));
                    continue;
                }
                SilenceStep::Wait(time) => time,
            };
            match race(attempt.result(), race(own_query.finish(host, shared), host.sleep(time))).await {
                Either::Left(Some(result)) => {
                    return Outcome::Input(result.map_or_else(Input::Failed, Input::Response));
                }
                // The read whose request this call has joined got no response, so the call needs its own.
                Either::Left(None) => return self.replan(),
                // A test host may have a constant clock, and sleeps that return immediately. Don't loop forever there.
                Either::Right(Either::Right(())) if host.now().monotonic == sent => {
                    return Outcome::TimedOut(attempt, limit);
                }
                Either::Right(_) => {}
            }
        }
    }

    /// Re-plans an attempt that wasn't sent: the state may have changed while it waited.
    fn replan(&mut self) -> Outcome<'a, H, F> {
        self.call.request.undo_attempt();
        Outcome::Input(Input::Elapsed)
    }

    /// Updates the tracing span for logins and token renewals after a step. Ends the span if the login or renewal has
    /// finished, and starts a span if a new one has begun.
    fn update_login_span(&mut self) {
        if let Some(result) = self.call.login_result.take() {
            let finished = self.login_span.take();
            if let Some(mut finished) = finished {
                finished.end(result.err());
            }
        }
        if self.login_span.is_none()
            && let Some(name) = self.call.login_span_name()
        {
            let span = ActiveOperation::start(self.host, &self.shared.recorder, name, "", Initiator::Operation);
            self.login_span = Some(Box::new(span));
        }
    }
}

/// Runs `decision` under the session's lock, and then closes the idle connections that it wants closed.
fn decide<T>(host: &impl Host, shared: &SharedSession, decision: impl FnOnce(&mut Session) -> T) -> T {
    let (result, disconnect) = shared.with(|session| (decision(session), session.nodes.disconnect.take()));
    if let Some(node) = disconnect {
        host.close_idle_connections(&node);
    }
    result
}
