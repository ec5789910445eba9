//! Tells an attempt which operation it belongs to.
//!
//! As in `tracing`, a future sets a thread-local for the duration of each poll. On any executor, the thread-local then
//! holds the innermost operation that is being polled. So the code between an operation and its requests needs no
//! context parameter.

use std::cell::Cell;
use std::num::NonZeroU16;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::thread::LocalKey;

use pin_project_lite::pin_project;

use super::{ActiveOperation, TraceParent};
use crate::error::{Code, Error, Result};
use crate::host::Host;

/// The state that an operation shares with its attempts.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    /// The ID of the operation's span, or `None` if the client had no observer when the operation started.
    pub span: Option<u64>,
    /// The result of [`operation_id`], once it has been called.
    pub id: Option<NonZeroU16>,
    pub cache_hits: u32,
    pub stale_cache_hits: u32,
    pub fallback_reads: u32,
    /// The error code to report although the operation returns `Ok`, because its result describes a failure.
    pub code: Option<Code>,
    /// Whether an attempt has failed, and no later attempt has succeeded on any node.
    pub needs_failover: bool,
}

impl Scope {
    pub const NONE: Self = Self {
        span: None,
        id: None,
        cache_hits: 0,
        stale_cache_hits: 0,
        fallback_reads: 0,
        code: None,
        needs_failover: false,
    };
}

thread_local! {
    pub(super) static SCOPE: Cell<Scope> = const { Cell::new(Scope::NONE) };
    pub(super) static TRACE_PARENT: Cell<Option<TraceParent>> = const { Cell::new(None) };
}

/// Returns the ID of the current operation. The first call in each operation gets it from `new_id`.
pub(crate) fn operation_id(new_id: impl FnOnce() -> NonZeroU16) -> NonZeroU16 {
    let id = SCOPE.get().id.unwrap_or_else(new_id);
    SCOPE.set(Scope { id: Some(id), ..SCOPE.get() });
    id
}

/// Records that the cache served a read of the current operation. `is_stale` means that the entry had expired.
pub(crate) fn count_cache_hit(is_stale: bool) {
    let scope = SCOPE.get();
    let stale_cache_hits = scope.stale_cache_hits.saturating_add(is_stale.into());
    SCOPE.set(Scope { cache_hits: scope.cache_hits.saturating_add(1), stale_cache_hits, ..scope });
}

/// Records that a read of the current operation went to any node, because the leader was unavailable.
pub(crate) fn count_fallback_read() {
    let scope = SCOPE.get();
    SCOPE.set(Scope { fallback_reads: scope.fallback_reads.saturating_add(1), ..scope });
}

/// Records that the current operation has failed with `code`, although it returns `Ok`.
pub(crate) fn count_as_failed(code: Code) {
    SCOPE.set(Scope { code: Some(code), ..SCOPE.get() });
}

/// A guard that swaps a value into a thread-local, and swaps it back when the guard is dropped.
struct SwapGuard<'a, T: Copy + 'static>(&'static LocalKey<Cell<T>>, &'a mut T);

impl<'a, T: Copy> SwapGuard<'a, T> {
    fn new(key: &'static LocalKey<Cell<T>>, value: &'a mut T) -> Self {
        *value = key.replace(*value);
        Self(key, value)
    }
}

impl<T: Copy> Drop for SwapGuard<'_, T> {
    fn drop(&mut self) {
        *self.1 = self.0.replace(*self.1);
    }
}

impl<'a, H: Host> ActiveOperation<'a, H> {
    /// Runs `work` with this operation as the current one, and ends the operation's span with the result.
    pub fn run<F>(&mut self, work: F) -> Observed<'_, 'a, H, F> {
        Observed { work, operation: self }
    }
}

pin_project! {
    /// The future of [`ActiveOperation::run`]. It is written by hand because an `async fn` would store two copies of
    /// `work`, which is large.
    pub(crate) struct Observed<'o, 'a, H: Host, F> {
        #[pin]
        work: F,
        operation: &'o mut ActiveOperation<'a, H>,
    }
}

impl<H: Host, T, F: Future<Output = Result<T>>> Future for Observed<'_, '_, H, F> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<T>> {
        let this = self.project();
        let entered = SwapGuard::new(&SCOPE, &mut this.operation.scope);
        let result = ready!(this.work.poll(context));
        drop(entered);
        let code = result.as_ref().err().map(Error::code).or(this.operation.scope.code);
        this.operation.end(code);
        Poll::Ready(result)
    }
}

pin_project! {
    /// The future of [`TraceParent::propagate`].
    #[derive(Debug)]
    pub struct Traced<F> {
        #[pin]
        work: F,
        parent: Option<TraceParent>,
    }
}

impl<F> Traced<F> {
    pub(super) fn new(parent: Option<TraceParent>, work: F) -> Self {
        Self { work, parent }
    }
}

impl<F: Future> Future for Traced<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = SwapGuard::new(&TRACE_PARENT, this.parent);
        this.work.poll(context)
    }
}
