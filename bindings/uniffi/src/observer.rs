//! The application's observer, and the client's counters.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use baokit_core::observe::{AttributeValue, Kind, Observer, Outcome, Span, TraceParent};

use crate::client::Client;
use crate::error::Result;
use crate::results::{IntoFfi, Stats};

/// Receives the start and the end of a client's operations and attempts. The methods must not block or throw.
#[uniffi::export(callback_interface)]
pub trait ClientObserver: Send + Sync {
    /// Called when a span starts. Returns an attempt's `traceparent` header, or an empty string.
    // An exiting JVM skips the call. That yields an empty buffer, which is a valid string but an invalid `Option`.
    fn on_start(&self, span: ObservedSpan) -> String;

    /// Called once for each started span, also if it is cancelled.
    fn on_end(&self, span: ObservedSpan, outcome: SpanOutcome);
}

/// An operation, or an attempt to send one of its requests.
#[derive(Debug, uniffi::Record)]
pub struct ObservedSpan {
    /// Identifies the span within the process.
    pub id: u64,
    /// The ID of the operation that this span belongs to. Without one, the parent is the caller's current span.
    pub parent: Option<u64>,
    /// The name, such as `baokit.read`, or an attempt's HTTP method.
    pub name: String,
    /// `operation` or `attempt`.
    pub kind: String,
    /// Whether a background task started the operation. It then begins a new trace.
    pub is_background: bool,
    /// The attributes that are known at the start, named by OpenTelemetry's conventions.
    pub attributes: HashMap<String, ObservedValue>,
}

/// How a span ended.
#[derive(Debug, uniffi::Record)]
pub struct SpanOutcome {
    /// The seconds since the span started.
    pub duration: f64,
    /// If the span failed: an operation's error code, or an attempt's status or kind of failure. Absent if cancelled.
    pub error: Option<String>,
    /// The attributes that are known at the end.
    pub attributes: HashMap<String, ObservedValue>,
}

/// The value of a span's attribute.
#[allow(missing_docs, reason = "each variant's only field is its content")]
#[derive(Debug, uniffi::Enum)]
pub enum ObservedValue {
    /// A string.
    Text { value: String },
    /// An integer.
    Integer { value: i64 },
}

#[uniffi::export]
impl Client {
    /// Reports the client's operations and attempts to `observer` from now on. `include_paths` adds attributes that
    /// name the secret. Fails with `INVALID_VALUE` if the client already has an observer.
    pub fn observe(&self, observer: Box<dyn ClientObserver>, include_paths: bool) -> Result<()> {
        let observer: Arc<dyn ClientObserver> = observer.into();
        self.core.observe(Bridge { observer: Arc::downgrade(&observer), open: Mutex::default(), include_paths })?;
        self.core.host().retain(observer);
        Ok(())
    }

    /// Returns the client's counters, and how long its token and kept credentials remain valid. Sends no request.
    pub fn stats(&self) -> Stats {
        self.core.stats().into_ffi()
    }
}

/// Returns baokit's version, for the scope of its spans and metrics.
#[uniffi::export]
pub fn library_version() -> String {
    env!("CARGO_PKG_VERSION").to_owned()
}

struct Bridge {
    observer: Weak<dyn ClientObserver>,
    /// A reference for each open span, so that the span's end is reported even after the client is closed.
    open: Mutex<HashMap<u64, Arc<dyn ClientObserver>>>,
    include_paths: bool,
}

impl Bridge {
    fn open(&self) -> MutexGuard<'_, HashMap<u64, Arc<dyn ClientObserver>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn convert(&self, span: &Span<'_>) -> ObservedSpan {
        let kind = match span.kind {
            Kind::Operation(_) => "operation",
            Kind::Attempt(_) => "attempt",
        };
        ObservedSpan {
            id: span.id,
            parent: span.parent,
            name: span.name(),
            kind: kind.to_owned(),
            is_background: span.is_background,
            attributes: attributes(span.attributes(self.include_paths)),
        }
    }
}

impl Observer for Bridge {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        let observer = self.observer.upgrade()?;
        self.open().insert(span.id, observer.clone());
        TraceParent::parse(&observer.on_start(self.convert(span)))
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        let Some(observer) = self.open().remove(&span.id) else { return };
        let outcome = SpanOutcome {
            duration: outcome.duration.as_secs_f64(),
            error: outcome.error_type().map(String::from),
            attributes: attributes(outcome.attributes()),
        };
        observer.on_end(self.convert(span), outcome);
    }
}

fn attributes(attributes: Vec<(&str, AttributeValue<'_>)>) -> HashMap<String, ObservedValue> {
    let convert = |value| match value {
        AttributeValue::Text(text) => ObservedValue::Text { value: text.into() },
        AttributeValue::Number(number) => ObservedValue::Integer { value: number.into() },
    };
    attributes.into_iter().map(|(name, value)| (name.to_owned(), convert(value))).collect()
}
