//! Fallback to a second provider when the first is unreachable: when it applies, and how it is authorized.

use crate::support;

use std::sync::Arc;

use baokit_core::{Client, Host};
use serde_json::{Value, json};
use support::{APP, OPEN, Service, TestRequest, Upstream, client_settings};

/// Returns a service with a primary server and a spare one for fallback.
fn with_spare(more: &[(&str, &str)]) -> Service {
    let all: Vec<_> = more.iter().chain(OPEN).copied().collect();
    let service = Service::with(&all, |enforcer, world| {
        let settings = baokit_core::config::Settings::builder(baokit_core::uri::Provider::HashiCorp);
        let settings = client_settings(settings.urls(["http://127.0.0.1:2"])).build().unwrap();
        enforcer.client(Arc::new(Client::new(world.clone(), settings)))
    });
    service.put("app", json!({"from": "bao"}));
    assert_eq!(put_spare(&service, "secret/data/app", &json!({"data": {"from": "spare"}})), 200);
    service
}

/// Writes to the spare server with the root token.
fn put_spare(service: &Service, target: &str, body: &Value) -> u16 {
    support::as_root(&mut service.state.borrow_mut().spare, service.world.now().wall, "POST", target, body).0
}

const FALLBACK: [(&str, &str); 2] = [("VAULT_ENABLE_FALLBACK", "true"), ("VAULT_FALLBACK_ORDER", "openbao, hashicorp")];
const CIRCUIT_OPEN: &str = "provider_circuit_open_total{provider=\"openbao\"}";

#[test]
fn read_falls_back_when_primary_is_unreachable() {
    let service = with_spare(&FALLBACK);
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"]["from"], "bao");
    let reference = |uri: &str| json!(service.api.enforcer().audit().references().of(uri));
    service.down(Upstream::Bao);
    let read = service.send(&TestRequest::value("openbao+kv2://secret/app#from")).ok();
    assert_eq!(read, json!({"uri": "openbao+kv2://secret/app#from", "value": "spare", "version": 1}));
    let events = service.events().split_off(1);
    assert_eq!((&events[0]["code"], &events[1]["event"]), (&json!("SERVER_UNREACHABLE"), &json!("SECRET_PERMIT")));
    assert_eq!(events[0]["resource_ref"], reference("openbao+kv2://secret/app#from"));
    assert_eq!(events[1]["resource_ref"], reference("hashicorp+kv2://secret/app#from"), "each secret has an event");
    assert_eq!(service.metric(CIRCUIT_OPEN), 1.0);
    let at_least = |version: &str| service.send(&TestRequest::value(APP).query("minVersion", version));
    assert_eq!(at_least("1").ok()["value"]["from"], "spare");
    assert_eq!(at_least("2").error(), (503, "STALE_READ"));
    // The fallback's response is final, even if the secret isn't found.
    assert_eq!(service.send(&TestRequest::value("openbao+kv2://secret/no")).error(), (404, "SECRET_NOT_FOUND"));
    service.down(Upstream::Spare);
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (502, "SERVER_UNREACHABLE"));
}

#[test]
fn hung_primary_falls_back_quickly_and_last_provider_gets_full_timeout() {
    let service = with_spare(&[("ENABLE_AUTHORIZATION", "1"), FALLBACK[0], FALLBACK[1]]);
    service.state.borrow_mut().hung.push(Upstream::Bao);
    let started = service.world.elapsed();
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"]["from"], "spare");
    let took = service.world.elapsed() - started;
    assert!(took < std::time::Duration::from_secs(3), "{took:?}");
    service.state.borrow_mut().hung.push(Upstream::Spare);
    let started = service.world.elapsed();
    assert_eq!(service.send(&TestRequest::value(APP)).status, 504);
    assert!(service.world.elapsed() - started > std::time::Duration::from_secs(30));
}

#[test]
fn bad_gateway_triggers_fallback() {
    let service = with_spare(&FALLBACK);
    service.state.borrow_mut().bad_gateway.push(Upstream::Bao);
    let started = service.world.elapsed();
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"]["from"], "spare");
    assert!(service.world.elapsed() - started < std::time::Duration::from_secs(4));
}

#[test]
fn sealed_provider_does_not_trigger_fallback() {
    let service = with_spare(&FALLBACK);
    service.state.borrow_mut().bao.seal();
    let started = service.world.elapsed();
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (503, "SERVER_SEALED"));
    assert!(service.world.elapsed() - started > std::time::Duration::from_secs(25));
    assert_eq!(service.requests_to(Upstream::Spare).len(), 0);
}

#[test]
fn unconfigured_fallback_provider_is_skipped() {
    let service = Service::with(&[OPEN, &FALLBACK].concat(), |enforcer, _| enforcer);
    service.put("app", json!({"from": "bao"}));
    service.down(Upstream::Bao);
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (502, "SERVER_UNREACHABLE"));
}

#[test]
fn pdp_receives_metadata_of_each_provider() {
    let on = [("ENABLE_AUTHORIZATION", "1"), FALLBACK[0], FALLBACK[1]];
    let service = with_spare(&on);
    put_spare(&service, "secret/metadata/app", &json!({"custom_metadata": {"owner": "anonymous"}}));
    service.decide(|question| json!({"decision": question["context"]["resource_attributes"]["owner"] == "anonymous"}));
    assert_eq!(service.send(&TestRequest::value(APP)).status, 403);
    service.down(Upstream::Bao);
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"]["from"], "spare");
    // A permit for the spare's secret doesn't apply to the primary's.
    service.state.borrow_mut().down.clear();
    assert_eq!(service.send(&TestRequest::value(APP)).status, 403);
    service.down(Upstream::Bao);
    assert_eq!(service.send(&TestRequest::write(APP, json!({"x": 1}))).error(), (502, "SERVER_UNREACHABLE"));
}

#[test]
fn fallback_secret_is_authorized_separately() {
    let service = with_spare(&[("ENABLE_AUTHORIZATION", "1"), FALLBACK[0], FALLBACK[1]]);
    service.decide(|question| json!({"decision": question["resource"]["id"] != "hashicorp+kv2://secret/app"}));
    assert_eq!(service.send(&TestRequest::value("hashicorp+kv2://secret/app")).status, 403);
    service.down(Upstream::Bao);
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (403, "SECRET_AUTHZ_FAILED"));
    let reads = service.requests_to(Upstream::Spare);
    assert!(reads.iter().all(|seen| !seen.target.starts_with("/v1/secret/data/")), "the denied secret was not read");
    service.decide(|_| json!({"decision": true}));
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"]["from"], "spare");
    let requests: Vec<_> =
        service.state.borrow().questions.iter().map(|request| request["resource"]["id"].clone()).collect();
    assert!(
        requests.iter().all(|request| request == "hashicorp+kv2://secret/app"),
        "the primary's secret can't be evaluated without its metadata: {requests:?}"
    );
}

#[test]
fn rejections_missing_secrets_and_writes_do_not_fall_back() {
    let service = with_spare(&FALLBACK);
    assert_eq!(service.send(&TestRequest::value("openbao+kv2://secret/no")).error(), (404, "SECRET_NOT_FOUND"));
    assert_eq!(service.send(&TestRequest::value("openbao+kv2://secret/app#no")).error(), (404, "FRAGMENT_NOT_FOUND"));
    assert_eq!(service.send(&TestRequest::value("openbao+kv2://old/app")).error(), (400, "UNSUPPORTED_ENGINE"));
    service.state.borrow_mut().bao.revoke(support::scenario::CANARY_TOKEN);
    let revoked = service.send(&TestRequest::value(APP));
    assert!(matches!(revoked.error(), (502, "AUTHENTICATION_FAILED") | (403, "PERMISSION_DENIED")), "{}", revoked.body);
    service.down(Upstream::Bao);
    for req in [
        TestRequest::write(APP, json!({"x": 1})),
        TestRequest::get("/api/secrets/versions").query("uri", APP),
        TestRequest::delete("/api/secrets").query("uri", APP),
    ] {
        assert_eq!(service.send(&req).status, 502, "{req:?}");
    }
    assert_eq!(service.requests_to(Upstream::Spare).len(), 0);
    assert_eq!(service.metric(CIRCUIT_OPEN), 3.0);
    let off = with_spare(&[]);
    off.down(Upstream::Bao);
    assert_eq!(off.send(&TestRequest::value(APP)).error(), (502, "SERVER_UNREACHABLE"));
    assert_eq!(off.requests_to(Upstream::Spare).len(), 0);
}

#[test]
fn readiness_with_fallback_needs_only_one_cluster() {
    for hung in [Upstream::Bao, Upstream::Spare] {
        let (alone, spared) = (with_spare(&[]), with_spare(&FALLBACK));
        alone.state.borrow_mut().hung.push(hung);
        spared.state.borrow_mut().hung.push(hung);
        assert_eq!(
            alone.send(&TestRequest::get("/readyz")).error(),
            (503, "DEADLINE_EXCEEDED"),
            "without fallback, both clusters are required"
        );
        let started = spared.world.now().monotonic;
        assert_eq!(spared.send(&TestRequest::get("/readyz")).status, 200);
        assert!(spared.world.now().monotonic - started < std::time::Duration::from_millis(100));
    }
}
