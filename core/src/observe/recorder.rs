//! Counts operations and attempts, and reports them to the observer.

use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use super::scope::{SCOPE, Scope, TRACE_PARENT};
use super::{Attempt, Kind, Observer, Operation, OperationStats, Outcome, Span, Stats, TraceParent};
use crate::error::Code;
use crate::host::Host;
use crate::http::{Failure, FailureKind, Header, Request, Response};

/// The ID of a span that started while the client had no observer.
const UNOBSERVED_SPAN_ID: u64 = 0;

/// A client's counters and observer. Don't call its methods while holding the session lock, because an observer may
/// call back into the client.
#[derive(Default)]
pub(crate) struct Recorder {
    pub observer: OnceLock<Box<dyn Observer>>,
    counters: Mutex<Counters>,
}

#[derive(Default)]
struct Counters {
    /// One counter per operation name and error code. A linear search is enough, because an application uses only a
    /// handful of operations.
    operations: Vec<OperationCounter>,
    attempts: u64,
    failovers: u64,
    cache_hits: u64,
    stale_cache_hits: u64,
    fallback_reads: u64,
}

struct OperationCounter {
    /// The operation's name and error code.
    key: (&'static str, Option<&'static str>),
    calls: u64,
    duration: Duration,
}

impl Recorder {
    /// Returns the counters. The TTLs of the token and the credentials are left empty, for the caller to fill in.
    pub fn stats(&self) -> Stats {
        let Counters { ref operations, attempts, failovers, cache_hits, stale_cache_hits, fallback_reads } =
            *self.counters();
        let operations = operations.iter().map(|counter| OperationStats {
            operation: counter.key.0.to_owned(),
            code: counter.key.1.map(str::to_owned),
            calls: counter.calls,
            microseconds: counter.duration.as_micros().try_into().unwrap_or(u64::MAX),
        });
        let operations = operations.collect();
        Stats { operations, attempts, failovers, cache_hits, stale_cache_hits, fallback_reads, ..Stats::default() }
    }

    fn counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(&self, span: &mut Span<'_>) -> Option<TraceParent> {
        static SPAN_COUNT: AtomicUsize = AtomicUsize::new(0);
        let observer = self.observer.get()?;
        span.id = SPAN_COUNT.fetch_add(1, Ordering::Relaxed) as u64 + 1;
        catch_unwind(AssertUnwindSafe(|| observer.start(span))).unwrap_or_default()
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        self.counters().record(span, outcome);
        if let Some(observer) = self.observer.get().filter(|_| span.id != UNOBSERVED_SPAN_ID) {
            drop(catch_unwind(AssertUnwindSafe(|| observer.end(span, outcome))));
        }
    }
}

// Panics in the observer are caught, so the client stays unwind-safe even if the observer isn't.
impl RefUnwindSafe for Recorder {}
impl UnwindSafe for Recorder {}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorder")
    }
}

impl Counters {
    fn record(&mut self, span: &Span<'_>, outcome: &Outcome<'_>) {
        let Kind::Operation(operation) = span.kind else {
            self.attempts += 1;
            self.failovers += u64::from(outcome.is_failover);
            return;
        };
        self.cache_hits += u64::from(outcome.cache_hits);
        self.stale_cache_hits += u64::from(outcome.stale_cache_hits);
        self.fallback_reads += u64::from(outcome.fallback_reads);
        let key = (operation.name, outcome.stats_code());
        let duration = outcome.duration;
        match self.operations.iter_mut().find(|counter| counter.key == key) {
            Some(counter) => {
                counter.calls += 1;
                counter.duration = counter.duration.saturating_add(duration);
            }
            None => self.operations.push(OperationCounter { key, calls: 1, duration }),
        }
    }
}

/// What started an operation, which decides its span's parent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Initiator {
    Application,
    /// Another operation, such as a read that needs a login.
    Operation,
    Background,
}

/// An operation's span. If it is dropped before its end, it ends as cancelled.
pub(crate) struct ActiveOperation<'a, H: Host> {
    host: &'a H,
    recorder: &'a Recorder,
    span: Span<'a>,
    /// When the operation started, or `None` once it has ended.
    started: Option<Duration>,
    pub(super) scope: Scope,
}

impl<'a, H: Host> ActiveOperation<'a, H> {
    /// Starts the operation `name`. `uri` may be empty.
    pub fn start(host: &'a H, recorder: &'a Recorder, name: &'static str, uri: &'a str, caller: Initiator) -> Self {
        let parent = if caller == Initiator::Operation { SCOPE.get().span } else { None };
        let kind = Kind::Operation(Operation { name, uri });
        let is_background = caller == Initiator::Background;
        let mut span = Span { id: UNOBSERVED_SPAN_ID, parent, is_background, kind };
        recorder.start(&mut span);
        let scope = Scope { span: Some(span.id).filter(|id| *id != UNOBSERVED_SPAN_ID), ..Scope::NONE };
        Self { host, recorder, span, started: Some(host.now().monotonic), scope }
    }

    /// Ends the operation, with the code of its error if it failed.
    pub fn end(&mut self, code: Option<Code>) {
        self.report(code, false);
    }

    fn report(&mut self, code: Option<Code>, is_cancelled: bool) {
        if let Some(started) = self.started.take() {
            let duration = self.host.now().monotonic.saturating_sub(started);
            let Scope { cache_hits, stale_cache_hits, fallback_reads, .. } = self.scope;
            let counts = Outcome { cache_hits, stale_cache_hits, fallback_reads, ..Outcome::default() };
            self.recorder.end(&self.span, &Outcome { duration, is_cancelled, code, ..counts });
        }
    }
}

impl<H: Host> Drop for ActiveOperation<'_, H> {
    fn drop(&mut self) {
        self.report(None, true);
    }
}

/// An attempt's span. If it is dropped before its end, it ends as cancelled, or as timed out if it is overdue.
pub(crate) struct ActiveAttempt<'a, H: Host> {
    host: &'a H,
    recorder: &'a Recorder,
    span: Span<'static>,
    /// When the attempt started, or `None` once it has ended.
    started: Option<Duration>,
    is_overdue: bool,
}

impl<'a, H: Host> ActiveAttempt<'a, H> {
    /// Starts an attempt's span, and adds the `traceparent` header to `request`. The span's parent is `login` if that
    /// is set, and the current operation otherwise.
    pub fn start(
        host: &'a H,
        recorder: &'a Recorder,
        login: Option<&ActiveOperation<'_, H>>,
        request: &mut Request,
        resend_count: u32,
        now: Duration,
    ) -> Self {
        let kind = Kind::Attempt(attempt_of(request, resend_count));
        let parent = login.map_or_else(|| SCOPE.get().span, |login| login.scope.span);
        let mut span = Span { id: UNOBSERVED_SPAN_ID, parent, is_background: false, kind };
        // Keep an existing `traceparent` header, which the caller of a raw request may have set.
        if let Some(trace_parent) = recorder.start(&mut span).or_else(|| TRACE_PARENT.get())
            && request.headers.iter().all(|header| header.name() != "traceparent")
        {
            request.headers.push(Header::plain("traceparent", trace_parent.as_str().to_owned()));
        }
        Self { host, recorder, span, started: Some(now), is_overdue: false }
    }

    /// Records that the attempt has exceeded its time limit. Its span stays open, because a response may still arrive.
    pub fn record_timeout(&mut self) {
        self.is_overdue = true;
        SCOPE.set(Scope { needs_failover: true, ..SCOPE.get() });
    }

    /// Ends the attempt with its result.
    pub fn end(&mut self, result: &Result<Response, Failure>) {
        // A 307 counts as a failed attempt, because a standby redirects only if it can't forward to the leader.
        let is_served = result.as_ref().is_ok_and(|response| !matches!(response.status(), 307 | 500..));
        let scope = SCOPE.get();
        SCOPE.set(Scope { needs_failover: !is_served, ..scope });
        let is_failover = is_served && scope.needs_failover && !self.is_overdue;
        self.report(Outcome { is_failover, ..outcome_of(result) });
    }

    fn report(&mut self, mut outcome: Outcome<'_>) {
        if let (Some(started), Kind::Attempt(attempt)) = (self.started.take(), &self.span.kind) {
            outcome.duration = self.host.now().monotonic.saturating_sub(started);
            self.host.log_attempt(attempt, &outcome);
            self.recorder.end(&self.span, &outcome);
        }
    }
}

impl<H: Host> Drop for ActiveAttempt<'_, H> {
    fn drop(&mut self) {
        let failure = self.is_overdue.then_some(FailureKind::Timeout);
        self.report(Outcome { failure, is_cancelled: !self.is_overdue, ..Outcome::default() });
    }
}

/// A liveness query's entry in the host's request log. The query belongs to no single operation, so it has no span and
/// doesn't count as an attempt.
pub(crate) struct QueryLog {
    attempt: Attempt,
    started: Duration,
}

impl QueryLog {
    pub fn start(request: &Request, now: Duration) -> Self {
        Self { attempt: attempt_of(request, 0), started: now }
    }

    pub fn end(&self, host: &impl Host, result: &Result<Response, Failure>, now: Duration) {
        host.log_attempt(&self.attempt, &Outcome { duration: now.saturating_sub(self.started), ..outcome_of(result) });
    }
}

fn attempt_of(request: &Request, resend_count: u32) -> Attempt {
    Attempt { method: request.method, node: request.node.clone(), resend_count, target: request.target.clone() }
}

fn outcome_of(result: &Result<Response, Failure>) -> Outcome<'_> {
    Outcome { response: result.as_ref().ok(), failure: result.as_ref().err().map(Failure::kind), ..Outcome::default() }
}
