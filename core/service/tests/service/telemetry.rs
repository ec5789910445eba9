//! The `traceparent` header on its way to the PDP and OpenBao, and the clients' metrics.

use crate::support;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::observe::TraceParent;
use baokit_core::uri::Provider;
use baokit_core::{Client, Settings};
use baokit_service::purpose::Purpose;
use baokit_service::{Caller, SecretsApi, Who};
use serde_json::json;
use support::scenario::{Reply, World};
use support::{APP, OPEN, Service, TestRequest, Upstream, client_settings};

const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const OTHER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";

fn service() -> Service {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    service
}

fn caller() -> Caller {
    let mut caller = support::caller();
    caller.scopes.insert("secrets.read".to_owned());
    caller.context.trace_id = None;
    caller
}

/// Checks the header of all evaluations and requests to OpenBao, and the latest audit event. Then clears the request log.
#[track_caller]
fn assert_traced(service: &Service, parent: Option<&str>) {
    let mut evaluations = service.requests_to(Upstream::Pdp);
    evaluations.retain(|seen| seen.target.starts_with("/access/"));
    for requests in [evaluations, service.requests_to(Upstream::Bao)] {
        assert!(!requests.is_empty());
        for seen in requests {
            let headers = ["traceparent", "tracestate", "baggage"].map(|name| seen.header(name));
            assert_eq!(headers, [parent, None, None], "{}", seen.target);
        }
    }
    assert_eq!(service.event()["trace_id"].as_str(), parent.map(|parent| &parent[3..35]));
    service.forget();
}

#[test]
fn traceparent_reaches_pdp_and_openbao_without_tracestate_or_baggage() {
    let service = service();
    let requests = [
        TestRequest::value(APP),
        TestRequest::write(APP, json!({"token": "new"})),
        TestRequest::post("/api/secrets/bulk", json!({"operations": [{"op": "delete", "uri": APP}]})),
        TestRequest::write(APP, json!({"token": "newer"})),
        TestRequest::post("/api/secrets/move", json!({"fromUri": APP, "toUri": "openbao+kv2://secret/moved"})),
    ];
    for request in requests {
        service.alice(&request.header("traceparent", PARENT).header("tracestate", "a=b").header("baggage", "c=d")).ok();
        assert!(service.requests_to(Upstream::Issuer).iter().all(|seen| seen.header("traceparent").is_none()));
        assert_traced(&service, Some(PARENT));
    }
}

#[test]
fn missing_invalid_or_repeated_traceparent_is_ignored() {
    let service = service();
    let zero = "00-00000000000000000000000000000000-b7ad6b7169203331-01";
    for values in [&[][..], &["a-b-c"], &[zero], &[&PARENT.to_uppercase()], &[PARENT, PARENT], &[PARENT, OTHER]] {
        let mut request = TestRequest::value(APP);
        request.headers.extend(values.iter().map(|value| ("traceparent", (*value).to_owned())));
        service.alice(&request).ok();
        assert_traced(&service, None);
    }
}

#[test]
fn concurrent_requests_keep_their_own_traceparent() {
    let service = Service::open();
    let parents = [Some(PARENT), None, Some(OTHER)];
    let write = |(index, parent): (usize, &Option<&str>)| {
        let mut request = TestRequest::write(&format!("{APP}/{index}"), json!({"token": "new"}));
        request.headers.extend(parent.map(|parent| ("traceparent", parent.to_owned())));
        request
    };
    service.send_all(&parents.iter().enumerate().map(write).collect::<Vec<_>>());
    for (index, parent) in parents.into_iter().enumerate() {
        let mut requests = service.requests_to(Upstream::Bao);
        requests.retain(|seen| seen.target.ends_with(&format!("/app/{index}")));
        assert!(!requests.is_empty() && requests.iter().all(|seen| seen.header("traceparent") == parent));
    }
}

#[test]
fn traces_share_grants_and_cached_secrets() {
    let mut service = service();
    let client = support::client().cache(CacheConfig::new(Duration::from_secs(60)));
    service.api = SecretsApi::new(Arc::new(support::enforcer(&service.world, client, &[])));
    service.decide(|_| json!({"decision": true, "context": {"max_uses": 5}}));
    let request = TestRequest::value(APP).bearer(&service.token(json!({})));
    service.send(&request.clone().header("traceparent", PARENT)).ok();
    service.forget();
    service.send(&request.header("traceparent", OTHER)).ok();
    assert!(service.world.seen().is_empty());
}

#[test]
fn context_of_known_caller_is_propagated() {
    let (service, mut caller) = (service(), caller());
    caller.context.trace_parent = TraceParent::parse(PARENT);
    let enforcer = service.api.enforcer();
    service.world.run(enforcer.get_credentials(APP, &caller)).unwrap();
    assert_traced(&service, Some(PARENT));
    service.world.run(enforcer.authorize(&mut Who::known(caller), Purpose::Execute, &[APP])).unwrap();
    assert_traced(&service, Some(PARENT));
}

#[test]
fn caller_from_host_joins_trace_of_request_unless_it_has_its_own() {
    for (own, expected) in [(None, PARENT), (TraceParent::parse(OTHER), OTHER)] {
        let (service, mut caller) = (service(), caller());
        caller.context.trace_parent = own;
        let request = TestRequest::value(APP).header("traceparent", PARENT);
        let mut request = request.request();
        request.caller = Some(caller);
        assert_eq!(service.world.run(service.api.handle(request)).status, 200);
        assert_traced(&service, Some(expected));
    }
}

#[test]
fn metrics_include_each_client_without_duplicates_or_paths() {
    let service = Service::with(OPEN, |enforcer, world| {
        let settings = client_settings(Settings::builder(Provider::HashiCorp).urls(["http://127.0.0.1:2"]));
        enforcer.client(Arc::new(Client::new(world.clone(), settings.build().unwrap())))
    });
    service.put("private", json!({"token": "canary-value"}));
    service.send(&TestRequest::value("openbao+kv2://secret/private")).ok();
    assert_eq!(service.send(&TestRequest::value("hashicorp+kv2://secret/private")).status, 404);
    let body = service.send(&TestRequest::get("/metrics")).ok();
    let text = body.as_str().unwrap();
    assert!(text.starts_with(&service.metrics()) && !text.contains("private"), "{text}");
    let missing = r#"{provider="hashicorp",baokit_operation="read",error_type="SECRET_NOT_FOUND"}"#;
    for line in [
        "# TYPE baokit_operation_duration_seconds summary",
        &format!("# HELP baokit_attempts_total {}.", baokit_core::observe::metrics::ATTEMPTS.description),
        r#"baokit_operation_duration_seconds_count{provider="openbao",baokit_operation="read"} 1"#,
        &format!("baokit_operation_duration_seconds_count{missing} 1"),
        &format!("baokit_operation_errors_total{missing} 1"),
        &format!(r#"baokit_attempts_total{{provider="openbao"}} {}"#, service.requests_to(Upstream::Bao).len()),
        r#"baokit_failovers_total{provider="hashicorp"} 0"#,
        r#"baokit_cache_hits_total{provider="openbao"} 0"#,
        r#"baokit_cache_stale_hits_total{provider="openbao"} 0"#,
        r#"baokit_fallback_reads_total{provider="openbao"} 0"#,
    ] {
        assert!(text.lines().any(|found| found == line), "no {line} in {text}");
    }
    let mut seen = BTreeSet::new();
    for line in text.lines() {
        let (series, value) = line.rsplit_once(' ').unwrap();
        assert!(seen.insert(series) && (line.starts_with('#') || value.parse::<f64>().is_ok()), "{line}");
    }
}

#[test]
fn cancelled_operation_has_a_duration_but_is_no_error() {
    let silent = World::new(|_| Reply::Never);
    let settings = client_settings(Settings::builder(Provider::HashiCorp).urls(["http://127.0.0.1:2"]));
    let client = Arc::new(Client::new(silent.clone(), settings.build().unwrap()));
    silent.poll_once(&mut Box::pin(client.read("hashicorp+kv2://secret/app")));
    let service = Service::with(OPEN, |enforcer, _| enforcer.client(client));
    let body = service.send(&TestRequest::get("/metrics")).ok();
    let text = body.as_str().unwrap();
    let count = r#"_duration_seconds_count{provider="hashicorp",baokit_operation="read",baokit_cancelled="1"} 1"#;
    assert!(text.contains(count) && !text.contains("baokit_operation_errors_total"), "{text}");
}
