//! The `cas` field of writes and patches.

use serde_json::{Value, json};

use crate::support::provider::{FakeProvider, Fault, providers};
use crate::support::{APP, OPEN, Service, TestRequest};

const WRITE: &str = "/api/secrets";
const PATCH: &str = "/api/secrets/patch";
const CONFLICT: (u16, &str) = (409, "CAS_CONFLICT");

fn change(path: &str, cas: impl Into<Value>) -> TestRequest {
    TestRequest::post(path, json!({"uri": APP, "value": {"token": "new"}, "cas": cas.into()}))
}

#[test]
fn change_applies_only_to_the_given_version() {
    let service = Service::new(&[]);
    for (path, cas) in [(WRITE, 0), (WRITE, 1), (PATCH, 2)] {
        assert_eq!(service.alice(&change(path, cas + 1)).error(), CONFLICT);
        assert_eq!(service.alice(&change(path, cas)).ok()["new_version"], cas + 1);
        assert_eq!(service.alice(&change(path, cas)).error(), CONFLICT);
    }
}

#[test]
fn only_a_write_succeeds_over_a_destroyed_version() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "old"}));
    service.bao("POST", "secret/destroy/app", &json!({"versions": [1]}));
    assert_eq!(service.alice(&change(WRITE, 0)).error(), CONFLICT);
    assert_eq!(service.alice(&change(PATCH, 1)).error().1, "SECRET_DESTROYED");
    assert_eq!(service.alice(&change(WRITE, 1)).ok()["new_version"], 2);
}

#[test]
fn only_cas_zero_stamps_an_owner() {
    let service = Service::new(&[]);
    let metadata = || service.bao("GET", "secret/metadata/app", &Value::Null);
    assert_eq!(service.alice(&change(WRITE, 1)).error(), CONFLICT);
    assert_eq!(metadata().0, 404);
    service.alice(&change(WRITE, 0)).ok();
    assert_eq!(metadata().1["data"]["custom_metadata"]["owner"], "alice");
}

#[test]
fn each_bulk_item_has_its_own_cas() {
    let items = [("set", 0), ("set", 0), ("patch", 1), ("patch", 1)];
    let operations = items.map(|(op, cas)| json!({"op": op, "uri": APP, "value": {"token": "new"}, "cas": cas}));
    let request = TestRequest::post("/api/secrets/bulk", json!({"operations": operations, "continueOnError": true}));
    let response = Service::new(&[]).alice(&request).ok();
    let statuses: Vec<_> = response["results"].as_array().unwrap().iter().map(|item| item["status"].clone()).collect();
    assert_eq!(statuses, [200, 409, 200, 409]);
}

#[test]
fn unusable_cas_is_rejected() {
    let service = Service::new(&[]);
    let mut requests = vec![
        change("/api/secrets/rotate", 0),
        TestRequest::post("/api/secrets/bulk", json!({"operations": [{"op": "delete", "uri": APP, "cas": 1}]})),
    ];
    requests.extend([json!(null), json!(-1), json!(0.5), json!("0"), json!(u64::MAX)].map(|cas| change(WRITE, cas)));
    for request in requests {
        assert_eq!(service.alice(&request).error(), (400, "INVALID_REQUEST"), "{request:?}");
    }
}

#[test]
fn change_with_a_precondition_header_is_rejected() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "old"}));
    for (name, value) in
        [("if-match", "\"7\""), ("if-none-match", "*"), ("if-unmodified-since", "Fri, 01 Jan 2027 00:00:00 GMT")]
    {
        let write = TestRequest::write(APP, json!({"token": "new"}));
        for request in [write, TestRequest::delete(WRITE).query("uri", APP)] {
            assert_eq!(service.alice(&request.header(name, value)).error(), (400, "INVALID_REQUEST"), "{name}");
        }
        assert_eq!(service.alice(&TestRequest::value(APP).header(name, value)).ok()["value"], json!({"token": "old"}));
    }
}

#[test]
fn other_providers_never_get_a_change_with_cas() {
    // A write that reached this provider would fail with another code.
    let provider = FakeProvider::with(Fault::Fails);
    let service = Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["azure"], &provider)));
    for path in [WRITE, PATCH] {
        let request = TestRequest::post(path, json!({"uri": "azure://secret/app#token", "value": "new", "cas": 1}));
        assert_eq!(service.send(&request).error(), (501, "OPERATION_NOT_SUPPORTED"));
    }
}
