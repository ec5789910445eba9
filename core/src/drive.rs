//! Runs the request loop on a host. Everything about the protocol is decided in [`crate::request_loop`].

mod dpop;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::call::Answer;
use crate::config::Source;
use crate::error::Result;
use crate::host::{Host, Notice, Signal, within};
use crate::http::{Failure, FailureKind};
use crate::request_loop::{CallRun, Input, Step};
use crate::session::Session;

/// The session under its lock.
#[derive(Debug)]
pub(crate) struct SharedSession {
    session: Mutex<Session>,
    closed: Signal,
    hides_names: AtomicBool,
}

impl SharedSession {
    pub fn new(session: Session) -> Self {
        Self { session: Mutex::new(session), closed: Signal::default(), hides_names: AtomicBool::new(false) }
    }

    /// Leaves the names of secrets out of notices from now on.
    pub fn hide_names(&self) {
        self.hides_names.store(true, Ordering::Relaxed);
    }

    /// What a notice calls this secret.
    pub fn name<'a>(&self, secret: &'a str) -> &'a str {
        if self.hides_names.load(Ordering::Relaxed) { "a secret" } else { secret }
    }

    /// Runs `change` under the lock.
    pub fn with<T>(&self, change: impl FnOnce(&mut Session) -> T) -> T {
        // A step that panicked left data that is still valid: each change is one assignment.
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut session);
        let (finished, removed) = (std::mem::take(&mut session.finished), session.cache.take_removed());
        // Unlock first: dropping these wakes waiting tasks and wipes evicted secrets.
        drop(session);
        drop((finished, removed));
        result
    }

    /// Closes the session, and ends all waiting.
    pub fn close(&self) {
        self.with(Session::close);
        self.closed.give();
        self.closed.wake(usize::MAX);
    }
}

/// Carries out a call: does what it asks for and tells it what happened, until it is done.
pub(crate) async fn drive<H: Host>(host: &H, shared: &SharedSession, run: &mut CallRun) -> Result<Answer> {
    let mut input = Input::Start;
    // Among the requests of the same secret.
    let mut turn = None;
    loop {
        let now = host.now();
        let step = shared.with(|session| {
            let step = run.step(session, now, input);
            // A task of a Worker may be cut off, and would never hand the turn on.
            if let (Step::Send(request, _), None, true) = (&step, &turn, host.wakes_across_tasks()) {
                turn = session.queues.queue(request);
            }
            step
        });
        if !matches!(step, Step::Send(..)) {
            turn = None;
        }
        input = match step {
            Step::Done(result) => return result,
            Step::Sleep(duration) => {
                if host.wakes_across_tasks() {
                    within(host, duration, shared.closed.given()).await;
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
            Step::Load(source, limit) => {
                let loaded = match &source {
                    Source::Function(function) => within(host, limit, function.call()).await,
                    source => within(host, limit, host.load(source.name())).await,
                };
                let late = || Err(Failure::new(FailureKind::Timeout, "it took too long"));
                Input::Loaded(loaded.unwrap_or_else(late))
            }
            Step::Send(..) if turn.as_ref().is_some_and(|turn| !turn.is_taken()) => {
                if let Some(turn) = &turn {
                    turn.take(host, run.request.deadline).await;
                }
                // It is asked once more what to do: much may have happened.
                run.request.take_back();
                Input::Elapsed
            }
            Step::Send(request, limit) => match dpop::send(host, request, limit, run.request.deadline).await {
                Some(Ok(response)) => Input::Response(response),
                Some(Err(failure)) => Input::Failed(failure),
                None => Input::Failed(Failure::new(
                    FailureKind::Timeout,
                    format!("no answer within {} ms", limit.as_millis()),
                )),
            },
        };
    }
}
