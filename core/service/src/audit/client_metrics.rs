//! The clients' counters in the Prometheus text format, under the names that an OpenTelemetry exporter gives the
//! metrics of baokit's adapters. The label `provider` distinguishes the clients.

use baokit_core::uri::Provider;
use baokit_core::{OperationStats, Stats};

/// A sample's name suffix, its labels after `provider`, and its value.
type Sample = (&'static str, String, String);

struct Family {
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    samples: fn(&Stats) -> Vec<Sample>,
}

/// All metrics, in output order.
const FAMILIES: [Family; 9] = [
    // Not a histogram, because `Stats` has no buckets.
    Family {
        name: "baokit_operation_duration_seconds",
        kind: "summary",
        help: "Duration of the client's operations, in seconds",
        samples: |stats| stats.operations.iter().flat_map(duration).collect(),
    },
    Family {
        name: "baokit_operation_errors_total",
        kind: "counter",
        help: "Operations of the client that failed",
        samples: |stats| {
            let failed = stats.operations.iter().filter(|operation| operation.code.is_some());
            failed.map(|operation| sample(labels(operation), operation.calls)).collect()
        },
    },
    Family {
        name: "baokit_attempts_total",
        kind: "counter",
        help: "HTTP requests of the client, including retries and logins",
        samples: |stats| vec![sample(String::new(), stats.attempts)],
    },
    Family {
        name: "baokit_failovers_total",
        kind: "counter",
        help: "Requests that a node served after another attempt had failed",
        samples: |stats| vec![sample(String::new(), stats.failovers)],
    },
    Family {
        name: "baokit_cache_hits_total",
        kind: "counter",
        help: "Reads that the client's cache served",
        samples: |stats| vec![sample(String::new(), stats.cache_hits)],
    },
    Family {
        name: "baokit_cache_stale_hits_total",
        kind: "counter",
        help: "Cache hits that returned an expired entry",
        samples: |stats| vec![sample(String::new(), stats.stale_cache_hits)],
    },
    Family {
        name: "baokit_fallback_reads_total",
        kind: "counter",
        help: "Reads that went to any node because the leader was unavailable",
        samples: |stats| vec![sample(String::new(), stats.fallback_reads)],
    },
    Family {
        name: "baokit_token_ttl_seconds",
        kind: "gauge",
        help: "Seconds for which the client's token remains usable, if it expires",
        samples: |stats| stats.token_ttl.iter().map(|ttl| sample(String::new(), *ttl)).collect(),
    },
    Family {
        name: "baokit_credential_ttl_seconds",
        kind: "gauge",
        help: "Seconds for which the client's kept credentials remain usable: the minimum for each engine",
        samples: |stats| {
            stats.credential_ttls.iter().map(|(engine, ttl)| sample(label("baokit_engine", engine), *ttl)).collect()
        },
    },
];

/// Renders the metrics that have samples.
pub(crate) fn render(clients: &[(Provider, Stats)]) -> String {
    let mut text = String::new();
    for Family { name, kind, help, samples } in FAMILIES {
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

fn labels(operation: &OperationStats) -> String {
    let error = operation.code.as_deref().map(|code| label("error_type", code));
    label("baokit_operation", &operation.operation) + &error.unwrap_or_default()
}

/// Formats a label that follows another. The values are constants of core, so none needs escaping.
fn label(name: &str, value: &str) -> String {
    format!(",{name}=\"{value}\"")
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
