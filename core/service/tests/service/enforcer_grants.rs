//! End-to-end tests of grants and cached denials, through the API, a PDP and a store.

use crate::support;

use std::cell::Cell;

use serde_json::{Value, json};
use support::{APP, Service, TestRequest, TestResponse, Upstream};

fn passed(responses: &[TestResponse]) -> usize {
    responses.iter().filter(|response| response.status == 200).count()
}

/// Returns a service whose PDP permits once, with the obligations in `context`, and then denies.
fn permitting_once(context: Value) -> Service {
    let service = Service::new(&[("TRUSTED_PROXY_CIDRS", "10.0.0.0/8")]);
    service.put("app", json!({"token": "canary-value"}));
    let permits = Cell::new(1);
    service.decide(move |_| json!({"decision": permits.replace(0) > 0, "context": context.clone()}));
    service
}

#[test]
fn grant_is_limited_by_use_count_ttl_and_request_attributes() {
    let service = permitting_once(json!({"max_uses": 5, "ttl_seconds": 60, "id": "d-1", "policy_version": "7"}));
    let token = service.token(json!({}));
    let req = TestRequest::value(APP).bearer(&token);
    assert_eq!(service.send(&req).status, 200);
    // Send only 900 requests, so that all events fit in the audit log's ring buffer.
    let responses = service.send_all(&vec![req.clone(); 900]);
    assert_eq!(passed(&responses), 4);
    assert_eq!(service.metric("grant_hit_total"), 4.0);
    let hits: Vec<_> = service.events().into_iter().filter(|event| event["event"] == "SECRET_PERMIT").collect();
    assert_eq!(hits.len(), 5);
    assert!(hits.iter().all(|event| event["decision_id"] == "d-1" && event["policy_version"] == "7"));

    let service = permitting_once(json!({"max_uses": 5, "ttl_seconds": 60}));
    let req = TestRequest::value(APP).bearer(&service.token(json!({})));
    assert_eq!((service.send(&req).status, service.send(&req).status), (200, 200));
    service.pass(60);
    assert_eq!(service.send(&req).error(), (403, "SECRET_AUTHZ_FAILED"));

    // A grant is bound to one purpose, URI, token and system ID.
    let service = permitting_once(json!({"max_uses": 100}));
    let token = service.token(json!({}));
    assert_eq!(service.send(&TestRequest::value(APP).bearer(&token)).status, 200);
    let others = [
        TestRequest::write(APP, json!({"x": 1})).bearer(&token),
        TestRequest::value("openbao+kv2://secret/app#token").bearer(&token),
        TestRequest::value("openbao+kv2://secret/app?version=1").bearer(&token),
        TestRequest::value(APP).bearer(&service.token(json!({}))),
        TestRequest::value(APP).bearer(&token).header("x-system-id", "another").from("10.1.1.1"),
    ];
    for other in others {
        assert_eq!(service.send(&other).error(), (403, "SECRET_AUTHZ_FAILED"), "{}", other.query);
    }
    assert_eq!(service.send(&TestRequest::value(APP).bearer(&token)).status, 200);
}

#[test]
fn provider_failure_still_consumes_grant_use() {
    let service = permitting_once(json!({"max_uses": 2}));
    let req = TestRequest::value(APP).bearer(&service.token(json!({})));
    assert_eq!(service.send(&req).status, 200);
    service.down(Upstream::Bao);
    assert_eq!(service.send(&req).error(), (502, "SERVER_UNREACHABLE"));
    let event = service.event();
    assert_eq!((&event["event"], &event["effect"]), (&json!("SECRET_ERROR"), &json!("permit")), "it was permitted");
    service.state.borrow_mut().down.clear();
    assert_eq!(service.send(&req).error(), (403, "SECRET_AUTHZ_FAILED"));
}

#[test]
fn denial_is_cached_for_configured_ttl() {
    let service = Service::new(&[("NEGATIVE_CACHE_TTL_S", "30")]);
    service.decide(|_| json!({"decision": false, "context": {"id": "d-1", "policy_version": "7"}}));
    let req = TestRequest::value(APP).bearer(&service.token(json!({})));
    let first = service.send(&req);
    service.forget();
    let again = service.send(&req);
    for event in service.events() {
        assert_eq!(
            (&event["decision_id"], &event["policy_version"]),
            (&json!("d-1"), &json!("7")),
            "cites the cached decision"
        );
    }
    assert_eq!((first.error(), &first.body, &first.headers), (again.error(), &again.body, &again.headers));
    assert_eq!(service.requests_to(Upstream::Pdp).len() + service.requests_to(Upstream::Bao).len(), 0);
    assert_eq!(service.metric("grant_negative_cache_hit_total"), 1.0);
    service.decide(|_| json!({"decision": true}));
    assert_eq!(service.send(&req).status, 403);
    service.pass(30);
    assert_eq!(service.send(&req).error(), (404, "SECRET_NOT_FOUND"));
}
