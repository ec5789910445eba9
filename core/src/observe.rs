//! Traces and metrics, without a telemetry library.
//!
//! An [`Observer`] is told when each operation and each attempt starts and ends. [`Span::attributes`] and
//! [`Outcome::attributes`] follow OpenTelemetry's conventions, so an adapter only passes them on.
//! [`Client::stats`](crate::Client::stats) returns counters that need no observer.

#[doc(hidden)]
pub mod metrics;
mod recorder;
mod scope;
mod span;
mod stats;
mod trace_parent;

#[doc(hidden)]
pub use crate::call::redact_path;
pub(crate) use recorder::{ActiveAttempt, ActiveOperation, Initiator, QueryLog, Recorder};
pub use scope::Traced;
pub(crate) use scope::{count_as_failed, count_cache_hit, count_fallback_read, operation_id};
pub use span::{Attempt, AttributeValue, Kind, Operation, Outcome, Span};
pub use stats::{OperationStats, Stats};
pub use trace_parent::TraceParent;

/// Receives the start and the end of a client's operations and attempts.
///
/// The methods run synchronously, inside the operation, so they must not block. A panic is caught and ignored.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::observe::{Observer, Outcome, Span};
///
/// struct SlowCalls;
///
/// impl Observer for SlowCalls {
///     fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
///         if outcome.duration.as_millis() > 500 {
///             eprintln!("{} took {:?}", span.name(), outcome.duration);
///         }
///     }
/// }
///
/// # baokit_core_testing::run(async {
/// # let client = baokit_core_testing::server();
/// client.observe(SlowCalls)?;
/// # Ok(())
/// # });
/// ```
pub trait Observer: Send + Sync + 'static {
    /// Called when a span starts. For an attempt, the returned value is sent as the request's `traceparent` header.
    ///
    /// An operation starts in its future's first poll, so the caller's context is still the current one.
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        let _ = span;
        None
    }

    /// Called once for each started span, also if it is cancelled. A span ends before its parent does.
    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>);
}
