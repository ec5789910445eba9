//! The clients' counters in the Prometheus text format, under the names that an OpenTelemetry exporter gives the
//! metrics of baokit's adapters. The label `provider` distinguishes the clients.

use baokit_core::observe::metrics::{self, CANCELLED_CODE, Instrument, Metric};
use baokit_core::uri::Provider;
use baokit_core::{OperationStats, Stats};

/// A sample's name suffix, its labels after `provider`, and its value.
type Sample = (&'static str, String, String);

/// A metric, and the function that returns its samples.
type Family = (Metric, fn(&Stats) -> Vec<Sample>);

/// All metrics, in output order.
const FAMILIES: [Family; metrics::METRICS.len()] = [
    (metrics::OPERATION_DURATION, |stats| stats.operations.iter().flat_map(duration).collect()),
    (metrics::OPERATION_ERRORS, |stats| stats.operations.iter().filter_map(errors).collect()),
    (metrics::ATTEMPTS, |stats| vec![sample(String::new(), stats.attempts)]),
    (metrics::FAILOVERS, |stats| vec![sample(String::new(), stats.failovers)]),
    (metrics::CACHE_HITS, |stats| vec![sample(String::new(), stats.cache_hits)]),
    (metrics::CACHE_STALE_HITS, |stats| vec![sample(String::new(), stats.stale_cache_hits)]),
    (metrics::FALLBACK_READS, |stats| vec![sample(String::new(), stats.fallback_reads)]),
    (metrics::TOKEN_TTL, |stats| stats.token_ttl.iter().map(|ttl| sample(String::new(), *ttl)).collect()),
    (metrics::CREDENTIAL_TTL, |stats| {
        stats.credential_ttls.iter().map(|(engine, ttl)| sample(label(metrics::ENGINE, engine), *ttl)).collect()
    }),
];

/// Renders the metrics that have samples.
pub(crate) fn render(clients: &[(Provider, Stats)]) -> String {
    let mut text = String::new();
    for (metric, samples) in FAMILIES {
        let (name, help) = (metric.prometheus_name(), metric.description);
        let kind = match metric.instrument {
            Instrument::Counter => "counter",
            Instrument::Gauge => "gauge",
            // `Stats` has no buckets.
            Instrument::Histogram => "summary",
        };
        let mut lines = String::new();
        for (provider, stats) in clients {
            let scheme = provider.to_string();
            let provider = scheme.split('+').next().unwrap_or_default();
            for (suffix, labels, value) in samples(stats) {
                lines += &format!("{name}{suffix}{{provider=\"{provider}\"{labels}}} {value}\n");
            }
        }
        if !lines.is_empty() {
            text += &format!("# HELP {name} {help}.\n# TYPE {name} {kind}\n{lines}");
        }
    }
    text
}

fn sample(labels: String, value: u64) -> Sample {
    ("", labels, value.to_string())
}

fn duration(operation: &OperationStats) -> [Sample; 2] {
    let seconds = format!("{}.{:06}", operation.microseconds / 1_000_000, operation.microseconds % 1_000_000);
    [("_sum", labels(operation), seconds), ("_count", labels(operation), operation.calls.to_string())]
}

fn errors(operation: &OperationStats) -> Option<Sample> {
    let has_failed = operation.code.as_deref().is_some_and(|code| code != CANCELLED_CODE);
    has_failed.then(|| sample(labels(operation), operation.calls))
}

fn labels(operation: &OperationStats) -> String {
    let result = match operation.code.as_deref() {
        None => String::new(),
        Some(CANCELLED_CODE) => label(metrics::CANCELLED, "1"),
        Some(code) => label(metrics::ERROR_TYPE, code),
    };
    label(metrics::OPERATION, &operation.operation) + &result
}

/// Formats an attribute as a label that follows another. The values are constants of core, so none needs escaping.
fn label(attribute: &str, value: &str) -> String {
    format!(",{}=\"{value}\"", attribute.replace('.', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_that_may_be_stale_have_their_own_counters() {
        let mut stats = Stats::default();
        (stats.stale_cache_hits, stats.fallback_reads) = (2, 3);
        let text = render(&[(Provider::OpenBao, stats)]);
        assert!(text.contains("counter\nbaokit_cache_stale_hits_total{provider=\"openbao\"} 2\n"));
        assert!(text.contains("counter\nbaokit_fallback_reads_total{provider=\"openbao\"} 3\n"));
    }

    #[test]
    fn ttls_are_gauges_if_they_are_known() {
        let mut stats = Stats::default();
        assert!(!render(&[(Provider::OpenBao, stats.clone())]).contains("ttl"));
        stats.token_ttl = Some(60);
        stats.credential_ttls.insert("database".to_owned(), 5);
        let text = render(&[(Provider::OpenBao, stats)]);
        assert!(text.contains("_token_ttl_seconds gauge\nbaokit_token_ttl_seconds{provider=\"openbao\"} 60\n"));
        assert!(text.ends_with("baokit_credential_ttl_seconds{provider=\"openbao\",baokit_engine=\"database\"} 5\n"));
    }
}
