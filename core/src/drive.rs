//! Runs the request loop on a host. All protocol logic is in [`crate::request_loop`].

mod dpop;
mod turn;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use crate::call::ServerResponse;
use crate::error::Result;
use crate::host::{Host, Notice, Signal, within};
use crate::http::{Failure, FailureKind};
use crate::observe::{ActiveAttempt, ActiveOperation, Caller, Recorder};
use crate::request_loop::{CallRun, Input, Step};
use crate::session::Session;
use dpop::ClockSkew;
use turn::Turn;

/// The session, protected by a mutex.
#[derive(Debug)]
pub(crate) struct SharedSession {
    session: Mutex<Session>,
    pub closed: Signal,
    pub recorder: Recorder,
    hides_names: AtomicBool,
    first_seed: OnceLock<u64>,
    /// How many seeds were derived from `first_seed`.
    seeds: AtomicUsize,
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
            seeds: AtomicUsize::new(0),
            clock_skew: ClockSkew::default(),
        }
    }

    /// Returns a new seed for backoff jitter. Only the first comes from the host, whose randomness needs a system call.
    pub fn next_seed(&self, host: &impl Host) -> u64 {
        let first = self.first_seed.get().unwrap_or_else(|| {
            // Call the host before `get_or_init`, which blocks other threads.
            let mut seed = [0; 8];
            host.random(&mut seed);
            self.first_seed.get_or_init(|| u64::from_ne_bytes(seed))
        });
        first.wrapping_add(self.seeds.fetch_add(1, Ordering::Relaxed) as u64)
    }

    /// Omits secret names from future notices.
    pub fn hide_names(&self) {
        self.hides_names.store(true, Ordering::Relaxed);
    }

    /// Returns the name to show for `secret` in a notice.
    pub fn name<'a>(&self, secret: &'a str) -> &'a str {
        if self.hides_names.load(Ordering::Relaxed) { "a secret" } else { secret }
    }

    /// Runs `change` under the lock.
    pub fn with<T>(&self, change: impl FnOnce(&mut Session) -> T) -> T {
        // Poisoning is harmless: each update is a single assignment, so the data is still valid after a panic.
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut session);
        if session.finished.is_empty() && !session.cache.has_removed() {
            return result;
        }
        let (finished, removed) = (std::mem::take(&mut session.finished), session.cache.take_removed());
        // Unlock first: dropping `finished` wakes waiting tasks, and dropping `removed` wipes evicted secrets.
        drop(session);
        drop((finished, removed));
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
pub(crate) async fn drive<H: Host>(host: &H, shared: &SharedSession, run: &mut CallRun) -> Result<ServerResponse> {
    let mut input = Input::Start;
    let mut turn = Turn::new(shared);
    // The span of a login or token renewal in progress.
    let mut login = None;
    loop {
        let now = host.now();
        let (step, must_wait, disconnect) = shared.with(|session| {
            let step = run.step(session, now, input);
            // Don't queue or share on Workers, where a task may be cut off and never release its slot.
            let must_wait = host.wakes_across_tasks() && turn.claim(session, run, &step, now.monotonic);
            (step, must_wait, session.nodes.disconnect.take())
        });
        if let Some(node) = disconnect {
            host.close_idle_connections(&node);
        }
        follow_login(host, shared, run, &mut login);
        if !matches!(step, Step::Send(..)) {
            turn.leave_queue();
        }
        input = match step {
            Step::Done(result) => return result,
            Step::Sleep(duration) => {
                if host.wakes_across_tasks() {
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
            // Boxed, so that the rare case doesn't enlarge every operation.
            Step::Load(loader, limit) => Input::Loaded(Box::pin(loader.load(host, limit)).await),
            Step::Send(..) if must_wait => turn.wait(host, run, now.monotonic).await,
            Step::Send(mut request, limit) => {
                let (recorder, resends) = (&shared.recorder, run.resend_count());
                let mut attempt =
                    ActiveAttempt::start(host, recorder, login.as_deref(), &mut request, resends, now.monotonic);
                let result = dpop::send(host, &shared.clock_skew, request, limit, run.request.deadline).await;
                attempt.end(result.as_ref());
                turn.end_flight(result.as_ref().and_then(|result| result.as_ref().ok()));
                match result {
                    Some(Ok(response)) => Input::Response(response),
                    Some(Err(failure)) => Input::Failed(failure),
                    None => timed_out(limit),
                }
            }
        };
    }
}

/// Ends the span of a login or token renewal that the last step finished, and starts one for any that it began.
fn follow_login<'a, H: Host>(
    host: &'a H,
    shared: &'a SharedSession,
    run: &mut CallRun,
    span: &mut Option<Box<ActiveOperation<'a, H>>>,
) {
    if let Some(result) = run.login_result.take()
        && let Some(mut finished) = span.take()
    {
        finished.end(result.err());
    }
    if let (Some(name), None) = (run.login_name(), &span) {
        *span = Some(Box::new(ActiveOperation::start(host, &shared.recorder, name, "", Caller::Operation)));
    }
}

fn timed_out(limit: Duration) -> Input {
    Input::Failed(Failure::new(FailureKind::Timeout, format!("no response within {} ms", limit.as_millis())))
}
