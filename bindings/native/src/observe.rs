//! Traces and metrics: the [`Tracing`] adapter, the [`Observer`] interface, and the counters of
//! [`Client::stats`](baokit_core::Client::stats).

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::dispatcher::with_default;
use tracing::field::Empty;
use tracing::level_filters::LevelFilter;

pub use baokit_core::observe::*;

type TraceParentSource = dyn Fn(&tracing::Span) -> Option<TraceParent> + Send + Sync;

/// An observer that creates a [`tracing`] span for each operation and each attempt.
///
/// ```
/// # fn main() -> baokit::Result<()> {
/// # let client = baokit::Client::builder().url("https://openbao.internal:8200").token("unused").build()?;
/// client.observe(baokit::observe::Tracing::new())?;
/// # Ok(())
/// # }
/// ```
///
/// The spans are named `operation` and `attempt`, and have the target `baokit` and the level `INFO`. An operation is a
/// child of the caller's current span, and a background renewal begins a new trace. `tracing-opentelemetry` exports
/// them under their OpenTelemetry names, such as `baokit.read` and `GET`.
///
/// With the feature `opentelemetry`, requests carry their attempt's `traceparent` if the subscriber has the layer of
/// `tracing-opentelemetry` 0.34. For another version, use [`Tracing::trace_parent_from`].
pub struct Tracing {
    include_paths: bool,
    trace_parent: Box<TraceParentSource>,
    /// The enabled spans that haven't ended, by [`Span::id`].
    open: Mutex<HashMap<u64, tracing::Span>>,
}

impl Tracing {
    /// Creates an observer whose spans name no secret.
    #[must_use]
    pub fn new() -> Self {
        Self { include_paths: false, trace_parent: Box::new(opentelemetry_trace_parent), open: Mutex::default() }
    }

    /// Adds the fields `baokit.uri`, `url.path` and `url.full`, which name the secret.
    #[must_use]
    pub fn include_paths(self) -> Self {
        Self { include_paths: true, ..self }
    }

    /// Sets the function that returns the `traceparent` header for an attempt's span. It replaces the one of the feature
    /// `opentelemetry`, and isn't called for a disabled span.
    ///
    #[cfg_attr(feature = "opentelemetry", doc = "```")]
    #[cfg_attr(not(feature = "opentelemetry"), doc = "```ignore")]
    /// use baokit::observe::{TraceParent, Tracing};
    /// use opentelemetry::trace::TraceContextExt;
    /// use tracing_opentelemetry::OpenTelemetrySpanExt;
    ///
    /// let observer = Tracing::new().trace_parent_from(|span| {
    ///     let ids = span.context().span().span_context().clone();
    ///     TraceParent::parse(&format!("00-{}-{}-{:02x}", ids.trace_id(), ids.span_id(), ids.trace_flags()))
    /// });
    /// ```
    #[must_use]
    pub fn trace_parent_from(
        self,
        source: impl Fn(&tracing::Span) -> Option<TraceParent> + Send + Sync + 'static,
    ) -> Self {
        Self { trace_parent: Box::new(source), ..self }
    }

    fn open(&self) -> MutexGuard<'_, HashMap<u64, tracing::Span>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn create(&self, span: &Span<'_>) -> tracing::Span {
        // `tracing` ignores a field that the span doesn't declare, so these lists must have all of core's attributes.
        macro_rules! create {
            ($(parent: $parent:expr)?) => {
                match span.kind {
                    Kind::Operation(_) => tracing::info_span!(
                        target: "baokit",
                        $(parent: $parent,)?
                        "operation",
                        otel.name = span.name(),
                        otel.kind = "internal",
                        otel.status_code = Empty,
                        baokit.operation = Empty,
                        baokit.uri = Empty,
                        baokit.cache.hits = Empty,
                        baokit.cache.stale_hits = Empty,
                        baokit.fallback.reads = Empty,
                        baokit.cancelled = Empty,
                        "error.type" = Empty,
                    ),
                    Kind::Attempt(_) => tracing::info_span!(
                        target: "baokit",
                        $(parent: $parent,)?
                        "attempt",
                        otel.name = span.name(),
                        otel.kind = "client",
                        otel.status_code = Empty,
                        http.request.method = Empty,
                        server.address = Empty,
                        server.port = Empty,
                        url.path = Empty,
                        url.full = Empty,
                        http.request.resend_count = Empty,
                        http.response.status_code = Empty,
                        openbao.request_id = Empty,
                        baokit.failovers = Empty,
                        baokit.cancelled = Empty,
                        "error.type" = Empty,
                    ),
                }
            };
        }
        let child_of = |parent: Option<tracing::Id>| create!(parent: parent);
        let known = |id| self.open().get(&id)?.with_subscriber(|(id, subscriber)| (id.clone(), subscriber.clone()));
        match span.parent.and_then(known) {
            // An ID is valid only in its own subscriber, which may no longer be the current one.
            Some((parent, subscriber)) => with_default(&subscriber, || child_of(Some(parent))),
            None if span.is_background => child_of(None),
            None => create!(),
        }
    }
}

impl Observer for Tracing {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        // Without a subscriber, `tracing` would write each span and field to `log`.
        if LevelFilter::current() < LevelFilter::INFO {
            return None;
        }
        let created = Some(self.create(span)).filter(|created| !created.is_disabled())?;
        record(&created, span.attributes(self.include_paths));
        let trace_parent = match span.kind {
            Kind::Attempt(_) => (self.trace_parent)(&created),
            Kind::Operation(_) => None,
        };
        self.open().insert(span.id, created);
        trace_parent
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        let Some(ended) = self.open().remove(&span.id) else { return };
        record(&ended, outcome.attributes());
        if outcome.error_type().is_some() {
            ended.record("otel.status_code", "ERROR");
        }
        // The registry releases a span's parent through the current subscriber, which may be a different one if a
        // cancelled future is dropped elsewhere.
        if let Some(subscriber) = ended.with_subscriber(|(_, subscriber)| subscriber.clone()) {
            with_default(&subscriber, || drop(ended));
        }
    }
}

impl Default for Tracing {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Tracing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracing").field("include_paths", &self.include_paths).finish_non_exhaustive()
    }
}

fn record(span: &tracing::Span, attributes: Vec<(&'static str, AttributeValue<'_>)>) {
    for (name, value) in attributes {
        match value {
            AttributeValue::Text(text) => span.record(name, &*text),
            // tracing-opentelemetry exports unsigned integers as strings.
            AttributeValue::Number(number) => span.record(name, i64::from(number)),
        };
    }
}

#[cfg(feature = "opentelemetry")]
fn opentelemetry_trace_parent(span: &tracing::Span) -> Option<TraceParent> {
    use opentelemetry::trace::TraceContextExt;
    use tracing_opentelemetry::OpenTelemetrySpanExt;

    let context = span.context();
    let span = context.span();
    let ids = span.span_context();
    // Without the layer, the IDs are zero, which `parse` rejects.
    TraceParent::parse(&format!("00-{}-{}-{:02x}", ids.trace_id(), ids.span_id(), u8::from(ids.is_sampled())))
}

#[cfg(not(feature = "opentelemetry"))]
fn opentelemetry_trace_parent(_: &tracing::Span) -> Option<TraceParent> {
    None
}
