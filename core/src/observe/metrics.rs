//! The table of the client's metrics. `tests/docs` generates each language's copy and the manual's table from it.
//!
//! It is public for the service and for `tests/docs`, and isn't part of the stable API.

use self::Instrument::{Counter, Gauge, Histogram};

/// The attribute that names the operation.
pub const OPERATION: &str = "baokit.operation";
/// The attribute that says why a span failed.
pub const ERROR_TYPE: &str = "error.type";
/// The attribute that is 1 if the caller stopped waiting, which isn't a failure.
pub const CANCELLED: &str = "baokit.cancelled";
/// The attribute that names a kept credential's engine.
pub const ENGINE: &str = "baokit.engine";

/// The [`code`](super::OperationStats::code) of cancelled operations in a client's stats.
pub const CANCELLED_CODE: &str = "CANCELLED";

/// The boundaries of [`OPERATION_DURATION`], in seconds.
pub const BUCKETS: &[f64] = &[0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

macro_rules! metrics {
    ($($constant:ident: $instrument:ident($name:literal, $unit:literal, $attributes:expr), $description:literal;)*) => {
        $(
            #[doc = $description]
            pub const $constant: Metric = Metric {
                name: $name,
                instrument: $instrument,
                unit: $unit,
                attributes: &$attributes,
                description: $description,
            };
        )*

        /// All metrics.
        pub const METRICS: &[Metric] = &[$($constant),*];
    };
}

// Dashboards and alerts depend on the names, instruments and units, so only a description may change.
metrics! {
    OPERATION_DURATION: Histogram("baokit.operation.duration", "s", [OPERATION, ERROR_TYPE, CANCELLED]),
        "The duration of operations, including logins, waits and retries";
    OPERATION_ERRORS: Counter("baokit.operation.errors", "{error}", [OPERATION, ERROR_TYPE]),
        "Failed operations";
    ATTEMPTS: Counter("baokit.attempts", "{attempt}", []),
        "HTTP requests, including retries and logins";
    FAILOVERS: Counter("baokit.failovers", "{failover}", []),
        "Requests that a node served after another attempt failed";
    CACHE_HITS: Counter("baokit.cache.hits", "{hit}", []),
        "Reads that the cache served";
    CACHE_STALE_HITS: Counter("baokit.cache.stale_hits", "{hit}", []),
        "Cache hits that returned an expired entry";
    FALLBACK_READS: Counter("baokit.fallback.reads", "{read}", []),
        "Reads sent to any node because the leader was unavailable";
    TOKEN_TTL: Gauge("baokit.token.ttl", "s", []),
        "The time for which the token remains usable, if it expires";
    CREDENTIAL_TTL: Gauge("baokit.credential.ttl", "s", [ENGINE]),
        "The time for which kept credentials remain usable: the minimum per engine";
}

/// A metric, in OpenTelemetry's terms.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// The name. A span's attribute with the name of a counter is added to that counter.
    pub name: &'static str,
    /// The kind of instrument.
    pub instrument: Instrument,
    /// `s`, or what is counted, in braces.
    pub unit: &'static str,
    /// The attributes that its points may have.
    pub attributes: &'static [&'static str],
    /// The description, without a full stop.
    pub description: &'static str,
}

/// A kind of instrument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Instrument {
    /// A sum that only grows.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution over [`BUCKETS`].
    Histogram,
}

impl Metric {
    /// Returns the name that OpenTelemetry's Prometheus exporters give the metric.
    #[must_use]
    pub fn prometheus_name(&self) -> String {
        let unit = if self.unit == "s" { "_seconds" } else { "" };
        let total = if self.instrument == Counter { "_total" } else { "" };
        self.name.replace('.', "_") + unit + total
    }
}
