//! Runs the [request loop](crate::request_loop) on a host, and holds the lock on the session.
//!
//! The request loop decides what to send and when to retry. This module adds two things around each send. [`turn`]
//! coalesces and queues requests for the same secret. [`dpop`] signs requests, and resends a request that was rejected
//! because of clock skew.

mod dpop;
mod turn;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use crate::call::ServerResponse;
use crate::error::Result;
use crate::host::{Host, Notice, Signal, within};
use crate::http::{Failure, FailureKind};
use crate::observe::{ActiveAttempt, ActiveOperation, Initiator, Recorder};
use crate::request_loop::{CallState, Input, Step};
use crate::session::Session;
use dpop::ClockSkew;
use turn::QueueGuard;

/// The session, protected by a mutex.
#[derive(Debug)]
pub(crate) struct SharedSession {
    session: Mutex<Session>,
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
pub(crate) async fn drive<H: Host>(host: &H, shared: &SharedSession, run: &mut CallState) -> Result<ServerResponse> {
    let mut input = Input::Start;
    let mut turn = QueueGuard::new(shared);
    let mut login_span = None;
    loop {
        let now = host.now();
        let (step, must_wait, disconnect) = shared.with(|session| {
            let step = run.step(session, now, input);
            // Don't queue or coalesce requests on Cloudflare Workers. A task can be terminated there without releasing
            // its slot in the queue.
            let must_wait =
                if host.wakes_across_tasks() { turn.claim(session, run, &step, now.monotonic) } else { false };
            (step, must_wait, session.nodes.disconnect.take())
        });
        if let Some(node) = disconnect {
            host.close_idle_connections(&node);
        }
        update_login_span(host, shared, run, &mut login_span);
        // Leave the queue unless the call is about to send, so that it doesn't hold up other requests for the same
        // secret while it sleeps or waits.
        if !matches!(step, Step::Send(..)) {
            turn.leave_queue();
        }
        input = match step {
            Step::Done(result) => return result,
            Step::Sleep(duration) => {
                if host.wakes_across_tasks() {
                    // Closing the client ends the sleep early.
                    within(host, duration, shared.closed.wait_until_set()).await;
                } else {
                    host.sleep(duration).await;
                }
                Input::Elapsed
            }
            Step::Wait(waiter, limit) => {
                if let Some(error) = shared.with(|session| session.first_outage.take()) {
                    let left = run.request.deadline.saturating_sub(now.monotonic);
                    host.notice(&Notice::NotReached { error: &error.to_string(), left });
                }
                waiter.wait(host, limit).await;
                Input::Elapsed
            }
            // Boxed, so that loading a credential, which is rare, doesn't enlarge the future of every operation.
            Step::Load(loader, limit) => Input::Loaded(Box::pin(loader.load(host, limit)).await),
            Step::Send(..) if must_wait => turn.wait(host, run, now.monotonic).await,
            Step::Send(mut request, limit) => {
                let recorder = &shared.recorder;
                let resends = run.resend_count();
                let mut attempt =
                    ActiveAttempt::start(host, recorder, login_span.as_deref(), &mut request, resends, now.monotonic);
                let result = dpop::send(host, &shared.clock_skew, request, limit, run.request.deadline).await;
                attempt.end(result.as_ref());
                turn.end_flight(result.as_ref().and_then(|result| result.as_ref().ok()));
                match result {
                    Some(Ok(response)) => Input::Response(response),
                    Some(Err(failure)) => Input::Failed(failure),
                    None => timeout_input(limit),
                }
            }
        };
    }
}

/// Updates the tracing span for logins and token renewals after a step. Ends the span if the login or renewal has
/// finished, and starts a span if a new one has begun.
fn update_login_span<'a, H: Host>(
    host: &'a H,
    shared: &'a SharedSession,
    run: &mut CallState,
    span: &mut Option<Box<ActiveOperation<'a, H>>>,
) {
    if let Some(result) = run.login_result.take() {
        let finished = span.take();
        if let Some(mut finished) = finished {
            finished.end(result.err());
        }
    }
    if span.is_none()
        && let Some(name) = run.login_span_name()
    {
        *span = Some(Box::new(ActiveOperation::start(host, &shared.recorder, name, "", Initiator::Operation)));
    }
}

fn timeout_input(limit: Duration) -> Input {
    Input::Failed(Failure::new(FailureKind::Timeout, format!("no response within {} ms", limit.as_millis())))
}
