//! Edge cases of writes and deletes: nulls, nested objects, secrets with many keys, and missing secrets.

use crate::support;

use std::sync::Arc;

use baokit_core::config::Credential;
use baokit_core::http::Method;
use baokit_service::SecretsApi;
use serde_json::{Map, Value, json};
use support::{APP, OPEN, Service, TestRequest, Upstream};

const TOKEN: &str = "openbao+kv2://secret/app#token";

fn versions_request(path: &str, uri: &str, versions: &Value) -> TestRequest {
    TestRequest::post(path, json!({"uri": uri, "versions": versions}))
}

/// Returns the operations that can be no-ops, each as a standalone request and as a bulk operation.
fn removals(uri: &str, version: u64) -> Vec<(TestRequest, Value)> {
    let (pinned, versions) = (format!("{uri}?version={version}"), json!([version]));
    let delete = |uri: &str| TestRequest::delete("/api/secrets").query("uri", uri);
    vec![
        (delete(uri), json!({"op": "delete", "uri": uri})),
        (delete(&pinned), json!({"op": "delete", "uri": pinned})),
        (delete(uri).query("destroy", "true"), json!({"op": "destroy-all", "uri": uri})),
        (
            versions_request("/api/secrets/undelete", uri, &versions),
            json!({"op": "undelete", "uri": uri, "versions": versions}),
        ),
        (
            versions_request("/api/secrets/destroy-versions", uri, &versions),
            json!({"op": "destroy", "uri": uri, "versions": versions}),
        ),
    ]
}

#[test]
fn no_op_delete_or_undelete_is_reported_and_audited_as_unchanged() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    service.put("app", json!({"token": "canary-value"}));
    service.bao("POST", "secret/destroy/app", &json!({"versions": [2]}));
    let versions = || service.bao("GET", "secret/metadata/app", &Value::Null).1["data"]["versions"].clone();
    let before = versions();
    let expect_unchanged = |(req, operation): (TestRequest, Value)| {
        for (req, is_bulk) in
            [(req, false), (TestRequest::post("/api/secrets/bulk", json!({"operations": [operation]})), true)]
        {
            let body = service.send(&req).ok();
            let result = if is_bulk { &body["results"][0] } else { &body };
            assert_eq!(result["changed"], false, "{req:?}");
            assert_eq!(service.event()["event"], "SECRET_UNCHANGED", "{req:?}");
        }
    };
    removals("openbao+kv2://secret/none", 1).into_iter().for_each(expect_unchanged);
    // Each operation is a no-op, because version 2 is already destroyed and version 1 was never deleted.
    for (req, operation) in removals(APP, 2).into_iter().filter(|(_, operation)| operation["op"] != "destroy-all") {
        expect_unchanged((req, operation));
    }
    expect_unchanged(removals(APP, 1).swap_remove(3));
    assert_eq!(versions(), before);
    let writes = service.requests_to(Upstream::Bao).into_iter().filter(|seen| seen.method != Method::Get);
    assert!(writes.into_iter().all(|seen| seen.target.starts_with("/v1/sys/wrapping/")), "no needless write was sent");
    // Without access to the metadata, the service can't detect a no-op.
    service.state.borrow_mut().forbidden.push("/v1/secret/metadata/");
    let (delete, _) = removals("openbao+kv2://secret/none", 1).swap_remove(0);
    assert_eq!(service.send(&delete).ok()["changed"], true);
}

#[test]
fn version_scheduled_for_deletion_can_still_be_deleted() {
    let service = Service::open();
    service.bao("POST", "secret/metadata/app", &json!({"delete_version_after": "1h"}));
    service.put("app", json!({"token": "canary-value"}));
    let delete = || service.send(&TestRequest::delete("/api/secrets").query("uri", APP)).ok()["changed"].clone();
    assert_eq!((delete(), delete()), (json!(true), json!(false)));
    service.put("app", json!({"token": "canary-value"}));
    service.pass(3700);
    assert_eq!(delete(), false);
}

#[test]
fn null_is_stored_only_with_allow_null() {
    let service = Service::open();
    service.put("app", json!({"token": "one", "user": "app"}));
    let nulls = [
        (TOKEN, json!(null)),
        (TOKEN, json!({"token": null})),
        (TOKEN, json!([null])),
        (APP, json!(null)),
        (APP, json!({"token": null, "user": "app"})),
        (APP, json!({"database": {"hosts": ["a", {"port": null}]}})),
    ];
    for (uri, value) in nulls {
        for (path, op) in [("/api/secrets", "set"), ("/api/secrets/rotate", "rotate")] {
            let change = json!({"uri": uri, "value": value});
            let refused = service.send(&TestRequest::post(path, change.clone()));
            assert_eq!(refused.error(), (400, "INVALID_VALUE"), "{path} {change}");
            assert!(refused.body["message"].as_str().unwrap().contains("allowNull"), "{}", refused.body);
            let mut named = change;
            named["op"] = json!(op);
            let body = json!({"operations": [{"op": "delete", "uri": APP}, named], "continueOnError": true});
            let refused = service.send(&TestRequest::post("/api/secrets/bulk", body));
            assert_eq!(refused.error(), (400, "INVALID_VALUE"));
            assert!(refused.body["message"].as_str().unwrap().contains("operations[1]"), "{}", refused.body);
        }
    }
    assert_eq!(
        service.send(&TestRequest::value(APP)).ok()["version"],
        1,
        "no operation of the bulk request was executed"
    );
    for path in ["/api/secrets", "/api/secrets/rotate"] {
        let body = json!({"uri": TOKEN, "value": null, "allowNull": true});
        service.send(&TestRequest::post(path, body)).ok();
        assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"], json!({"token": null, "user": "app"}));
    }
    let patch = |body: Value| service.send(&TestRequest::post("/api/secrets/patch", body));
    patch(json!({"uri": APP, "value": {"token": null}})).ok();
    assert_eq!(
        service.send(&TestRequest::value(APP)).ok()["value"],
        json!({"user": "app"}),
        "in a patch, null removes a key"
    );
    let payload = json!({"uri": APP, "value": {"token": null}, "allowNull": true});
    assert_eq!(patch(payload).error(), (400, "INVALID_REQUEST"));
}

#[test]
fn object_can_be_stored_in_one_key() {
    let service = Service::open();
    service.put("app", json!({"token": "one", "user": "app"}));
    for value in [json!({"user": "db", "port": 1}), json!({"other": 1}), json!({"token": 1, "user": 2}), json!({})] {
        for path in ["/api/secrets", "/api/secrets/rotate"] {
            service.send(&TestRequest::post(path, json!({"uri": TOKEN, "value": value}))).ok();
            assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"], json!({"token": value, "user": "app"}));
        }
    }
    // An object whose only key matches the fragment is unwrapped.
    service.send(&TestRequest::write(TOKEN, json!({"token": {"token": 1}}))).ok();
    assert_eq!(service.send(&TestRequest::value(TOKEN)).ok()["value"], json!({"token": 1}));
    service.send(&TestRequest::post("/api/secrets/patch", json!({"uri": TOKEN, "value": {"more": 2}}))).ok();
    assert_eq!(service.send(&TestRequest::value(TOKEN)).ok()["value"], json!({"token": 1, "more": 2}));
}

/// Returns an object with a string field `key{n}` for each `n` in `keys`.
fn string_map(keys: std::ops::Range<usize>) -> Value {
    Value::Object(keys.map(|key| (format!("key{key}"), json!("text"))).collect::<Map<_, _>>())
}

#[test]
fn updating_key_of_large_secret_requires_patch_capability() {
    let mut service = Service::open();
    service.put("app", string_map(0..450));
    service.send(&TestRequest::post("/api/secrets/patch", json!({"uri": APP, "value": string_map(450..900)}))).ok();
    let key = "openbao+kv2://secret/app#key7";
    for path in ["/api/secrets", "/api/secrets/rotate", "/api/secrets/patch"] {
        service.send(&TestRequest::post(path, json!({"uri": key, "value": path}))).ok();
        assert_eq!(service.send(&TestRequest::value(key)).ok()["value"], path);
    }
    let too_many = |service: &Service, uri: &str, value: Value, reason: &str| {
        for (path, op) in [("/api/secrets", "set"), ("/api/secrets/rotate", "rotate"), ("/api/secrets/patch", "patch")]
        {
            let refused = service.send(&TestRequest::post(path, json!({"uri": uri, "value": value})));
            assert_eq!(refused.error(), (413, "VALUE_TOO_LARGE"), "{path}");
            let operation = json!({"op": op, "uri": uri, "value": value});
            let bulk = service.send(&TestRequest::post("/api/secrets/bulk", json!({"operations": [operation]}))).body;
            assert_eq!(bulk["results"][0]["status"], 413);
            for message in [&refused.body["message"], &bulk["results"][0]["message"]] {
                assert!(message.as_str().unwrap().contains(reason), "{path}: {message}");
            }
        }
    };
    let limit = "at most 1000 strings in one request, including keys";
    too_many(&service, APP, string_map(0..1600), limit);
    // Typical policies lack the `patch` capability.
    let policy = r#"path "secret/*" { capabilities = ["create", "read", "update"] }"#;
    service.bao("POST", "sys/policies/acl/usual", &json!({"policy": policy}));
    let created = service.bao("POST", "auth/token/create", &json!({"policies": ["usual"]})).1;
    let token = created["auth"]["client_token"].as_str().unwrap().to_owned();
    let client = support::client().credential(Credential::token(token));
    service.api = SecretsApi::new(Arc::new(support::enforcer(&service.world, client, OPEN)));
    too_many(&service, key, json!("new"), "the capability patch on secret/data/app");
}
