//! The scenario of `tests/telemetry`, which every language runs.

use std::time::{Duration, Instant};

use baokit::observe::Tracing;
use baokit::{CacheConfig, Client, Code, Consistency, OperationStats, Stats};
use baokit_devserver::DevServer;
use opentelemetry::trace::{SpanId, Status};
use opentelemetry_sdk::trace::SpanData;
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use tracing::{Instrument, info_span};

use super::{Telemetry, attributes};

/// Prepares the server, and returns the role ID and a secret ID.
async fn set_up(server: &DevServer, requests: &Value) -> [String; 2] {
    let root = Client::builder().url(server.url()).token(server.root_token()).build().unwrap();
    for request in requests.as_array().unwrap() {
        let (method, path) = (request["method"].as_str().unwrap(), request["path"].as_str().unwrap());
        root.request(method, path, Some(request["body"].clone().into())).await.unwrap();
    }
    let role = root.request("GET", "auth/approle/role/app/role-id", None).await.unwrap();
    let secret = root.request("POST", "auth/approle/role/app/secret-id", None).await.unwrap();
    [&role.expose()["data"]["role_id"], &secret.expose()["data"]["secret_id"]].map(|id| id.as_str().unwrap().to_owned())
}

/// Compares the children of `parent` and their descendants with `expected`.
fn check_spans(spans: &[SpanData], parent: SpanId, expected: &Value) {
    let children: Vec<_> = spans.iter().filter(|span| span.parent_span_id == parent).collect();
    let expected = expected.as_array().cloned().unwrap_or_default();
    let names: Value = children.iter().map(|span| &*span.name).collect();
    assert_eq!(names, expected.iter().map(|span| span["name"].clone()).collect::<Value>());
    for (span, expected) in children.into_iter().zip(expected) {
        let mut found = attributes(span);
        for (name, value) in found.as_object_mut().unwrap() {
            if expected["attributes"][name] == "*" {
                *value = json!("*");
            }
        }
        assert_eq!(found, expected["attributes"], "{}", span.name);
        assert_eq!(span.attributes.len(), found.as_object().unwrap().len(), "an attribute is repeated: {span:?}");
        assert_eq!(format!("{:?}", span.span_kind).to_lowercase(), expected["kind"].as_str().unwrap_or("internal"));
        assert_eq!(span.status, if found["error.type"].is_null() { Status::Unset } else { Status::error("") });
        assert!(span.events.is_empty(), "{span:?}");
        check_spans(spans, span.span_context.span_id(), &expected["children"]);
    }
}

/// Derives a metric's attributes and values from `stats`.
fn points(stats: &Stats, metric: &str) -> Vec<(Value, u64)> {
    let point = |it: &OperationStats| match &it.code {
        Some(code) => (json!({"baokit.operation": it.operation, "error.type": code}), it.calls),
        None => (json!({"baokit.operation": it.operation}), it.calls),
    };
    match metric {
        "baokit.operation.duration" => stats.operations.iter().map(point).collect(),
        "baokit.operation.errors" => stats.operations.iter().filter(|it| it.code.is_some()).map(point).collect(),
        "baokit.attempts" => vec![(json!({}), stats.attempts)],
        "baokit.failovers" => vec![(json!({}), stats.failovers)],
        "baokit.cache.hits" => vec![(json!({}), stats.cache_hits)],
        "baokit.cache.stale_hits" => vec![(json!({}), stats.stale_cache_hits)],
        "baokit.fallback.reads" => vec![(json!({}), stats.fallback_reads)],
        "baokit.token.ttl" => vec![(json!({}), stats.token_ttl.unwrap())],
        "baokit.credential.ttl" => {
            stats.credential_ttls.iter().map(|(engine, ttl)| (json!({"baokit.engine": engine}), *ttl)).collect()
        }
        other => panic!("unknown metric {other}"),
    }
}

fn check_metrics(stats: &Stats, expected: &Value) {
    for (name, metric) in expected.as_object().unwrap() {
        let (found, expected) = (points(stats, name), metric["points"].as_array().unwrap());
        assert_eq!(found.len(), expected.len(), "{name}: {found:?}");
        for point in expected {
            let bound = |index: usize| point["value"].as_u64().or(point["between"][index].as_u64()).unwrap();
            let matches = |(attributes, value): &(Value, u64)| {
                *attributes == point["attributes"] && (bound(0)..=bound(1)).contains(value)
            };
            assert!(found.iter().any(matches), "{name}: {point} is not in {found:?}");
        }
    }
}

#[tokio::test]
async fn spans_and_metrics_match_other_languages() {
    let expected: Value = serde_json::from_str(include_str!("../../../../../tests/telemetry/expected.json")).unwrap();
    let server = DevServer::start().await.unwrap();
    let [role_id, secret_id] = set_up(&server, &expected["setup"]).await;
    // A socket that doesn't listen refuses connections, and keeps its port from other tests.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let client = Client::builder()
        .urls([&format!("http://{}", closed.local_addr().unwrap()), server.url()])
        .app_role(role_id, &secret_id)
        .allowed_mounts(["secret", "openbao+database:database"])
        .consistency(Consistency::Session)
        .cache(CacheConfig::new(Duration::from_secs(60)))
        .build()
        .unwrap();
    // macOS doesn't refuse connections to a bound port, but lets them time out.
    #[cfg(target_os = "macos")]
    drop(closed);
    let telemetry = Telemetry::new();
    let _default = tracing::dispatcher::set_default(&telemetry.subscriber);
    client.observe(Tracing::new()).unwrap();

    let calls = async {
        for _ in 0..2 {
            client.read("openbao+kv2://secret/private/api#token").await.unwrap();
        }
        let missing = client.read("openbao+kv2://secret/private/missing").await;
        assert_eq!(missing.unwrap_err().code(), Code::SecretNotFound);
        client.keep("openbao+database://database/app").await.unwrap()
    };
    let _kept = calls.instrument(info_span!("caller")).await;
    let start = Instant::now();
    while telemetry.spans().iter().all(|span| span.name != "baokit.keep.renew") {
        assert!(start.elapsed() < Duration::from_secs(60), "no renewal");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    let (spans, stats) = (telemetry.spans(), client.stats());
    check_spans(&spans, SpanId::INVALID, &expected["traces"]);
    check_metrics(&stats, &expected["metrics"]);
    let output = format!("{spans:?} {stats:?}");
    let token = client.request("GET", "auth/token/lookup-self", None).await.unwrap();
    let private = expected["private"].as_array().unwrap().iter().chain([&token.expose()["data"]["id"]]);
    for text in private.map(|text| text.as_str().unwrap()).chain([secret_id.as_str()]) {
        assert!(!output.contains(text), "{text} is in {output}");
    }
}
