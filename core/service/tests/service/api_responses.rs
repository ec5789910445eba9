//! Endpoint responses against the OpenBao model: fields, versions, fragments, ownership and custom providers.

use crate::support;

use std::future::ready;
use std::sync::Arc;

use baokit_core::Host;
use baokit_service::Result;
use baokit_service::providers::{BoxFuture, Found, Strategy};
use serde_json::{Value, json};
use support::provider::{FakeProvider, providers};
use support::{APP, ISSUER, Service, TestRequest, Upstream};

const TOKEN: &str = "openbao+kv2://secret/app#token";

fn versions(uri: &str) -> TestRequest {
    TestRequest::get("/api/secrets/versions").query("uri", uri)
}

fn detail(uri: &str) -> TestRequest {
    TestRequest::get("/api/secrets/metadata/detail").query("uri", uri)
}

fn versions_request(path: &str, uri: &str, versions: Value) -> TestRequest {
    TestRequest::post(path, json!({"uri": uri, "versions": versions}))
}

fn rotate(uri: &str, value: Value) -> TestRequest {
    TestRequest::post("/api/secrets/rotate", json!({"uri": uri, "value": value}))
}

fn transfer(path: &str, from: &str, to: &str, overwrite: bool) -> TestRequest {
    TestRequest::post(path, json!({"fromUri": from, "toUri": to, "overwrite": overwrite}))
}

fn custom(service: &Service, path: &str) -> Value {
    service.bao("GET", &format!("secret/metadata/{path}"), &Value::Null).1["data"]["custom_metadata"].clone()
}

#[test]
fn write_and_rotate_return_versions_and_read_returns_value() {
    let service = Service::open();
    let reference = service.api.enforcer().audit().references().of(APP);
    let first = service.send(&TestRequest::write(APP, json!({"token": "canary-value", "user": "app"}))).ok();
    assert_eq!(
        first,
        json!({"uri": APP, "old_version": null, "new_version": 1, "created": "secret", "resource_ref": reference})
    );
    let second = service.send(&rotate(APP, json!({"token": "canary-value", "user": "next"}))).ok();
    assert_eq!(
        second,
        json!({"uri": APP, "old_version": 1, "new_version": 2, "created": null, "resource_ref": reference})
    );
    let newest = service.send(&TestRequest::value(APP)).ok();
    assert_eq!(newest, json!({"uri": APP, "value": {"token": "canary-value", "user": "next"}, "version": 2}));
    for pinned in [TestRequest::value(APP).query("version", "1"), TestRequest::value(&format!("{APP}?version=1"))] {
        let uri = format!("{APP}?version=1");
        let value = json!({"token": "canary-value", "user": "app"});
        assert_eq!(service.send(&pinned).ok(), json!({"uri": uri, "value": value, "version": 1}));
    }
}

#[test]
fn fragment_limits_read_and_write_to_one_key() {
    let service = Service::open();
    service.put("app", json!({"token": "one", "user": "app"}));
    let mut version = 1;
    let reshape = |uri: &str, value: Value| {
        TestRequest::post("/api/secrets/rotate", json!({"uri": uri, "value": value, "mustExist": false}))
    };
    for build in [TestRequest::write, reshape] as [fn(&str, Value) -> TestRequest; 2] {
        for value in [json!("canary-value"), json!({"token": "canary-value"}), json!(7), json!([1])] {
            let changed = service.send(&build(TOKEN, value.clone())).ok();
            assert_eq!((&changed["uri"], &changed["old_version"]), (&json!(TOKEN), &json!(version)));
            version += 1;
            let scalar = value.get("token").unwrap_or(&value);
            let read = service.send(&TestRequest::value(TOKEN)).ok();
            assert_eq!(read, json!({"uri": TOKEN, "value": scalar, "version": version}));
            assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"], json!({"token": scalar, "user": "app"}));
        }
    }
    let first = service.send(&TestRequest::write("openbao+kv2://secret/new#token", json!("canary-value"))).ok();
    assert_eq!(first["old_version"], Value::Null);
    let absent = service.send(&TestRequest::value("openbao+kv2://secret/app#absent"));
    assert_eq!(absent.error(), (404, "FRAGMENT_NOT_FOUND"));
}

#[test]
fn patch_merges_into_existing_secret() {
    let service = Service::open();
    let patch = |uri: &str, value: Value| {
        service.send(&TestRequest::post("/api/secrets/patch", json!({"uri": uri, "value": value})))
    };
    assert_eq!(patch(APP, json!({"token": 1})).error(), (404, "SECRET_NOT_FOUND"), "a patch never creates a secret");
    service.put("app", json!({"token": "one", "old": 1, "database": {"user": "app", "port": 1}}));
    let changed = patch(APP, json!({"old": null, "database": {"port": 2}})).ok();
    let reference = service.api.enforcer().audit().references().of(APP);
    assert_eq!(
        changed,
        json!({"uri": APP, "old_version": 1, "new_version": 2, "created": null, "resource_ref": reference})
    );
    let event = service.event();
    assert_eq!((&event["event"], &event["purpose"]), (&json!("SECRET_WRITTEN"), &json!("write")));
    patch(TOKEN, json!("two")).ok();
    patch("openbao+kv2://secret/app#database", json!({"database": {"user": null}})).ok();
    let stored = json!({"token": "two", "database": {"port": 2}});
    assert_eq!(service.send(&TestRequest::value(APP)).ok()["value"], stored);
    assert_eq!(patch(APP, json!("text")).error(), (400, "INVALID_VALUE"));
    assert_eq!(patch(&format!("{APP}?version=1"), json!({})).error(), (400, "VERSION_NOT_ALLOWED"));
    let bulk = json!({"operations": [{"op": "patch", "uri": APP, "value": {"database": null}}]});
    assert_eq!(service.send(&TestRequest::post("/api/secrets/bulk", bulk)).ok()["results"][0]["new_version"], json!(5));
}

#[test]
fn read_enforces_min_version() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    let read = |version: &str| service.send(&TestRequest::value(APP).query("minVersion", version));
    assert_eq!(read("1").ok()["version"], json!(1));
    assert_eq!(read("2").error(), (503, "STALE_READ"));
    let strong =
        |version: &str| service.send(&TestRequest::value(APP).query("strong", "true").query("minVersion", version));
    assert_eq!(strong("1").ok()["version"], json!(1));
    assert_eq!(strong("2").error(), (503, "STALE_READ"));
    let pinned = service.send(&TestRequest::value(APP).query("version", "1").query("minVersion", "2"));
    assert_eq!(pinned.ok()["version"], json!(1), "an explicit version overrides minVersion");
    for wrong in ["", "x", "-1"] {
        assert_eq!(read(wrong).error(), (400, "INVALID_REQUEST"), "{wrong}");
    }
}

/// A provider that reports the requested version of any secret, or version 2 by default.
struct Versioned;

impl Strategy for Versioned {
    fn read<'a>(&'a self, _: &'a str, version: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        let version = version.map_or(2, |version| version.parse().unwrap());
        Box::pin(ready(Ok(Found::new("text").with_version(version))))
    }
}

#[test]
fn min_version_applies_to_versioned_custom_providers() {
    let service = Service::with(support::OPEN, |enforcer, _| {
        let providers = providers(&["db", "azure"], &FakeProvider::default());
        enforcer.providers(providers.with("azure", Arc::new(Versioned)).unwrap())
    });
    let read = |uri: &str, version: &str| service.send(&TestRequest::value(uri).query("minVersion", version));
    assert_eq!(read("azure://secret/app#key", "2").ok()["version"], json!(2));
    assert_eq!(read("azure://secret/app", "3").error(), (503, "STALE_READ"));
    assert_eq!(read("azure://secret/app?version=1", "2").ok()["version"], json!(1));
    let unversioned = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301";
    assert_eq!(read(unversioned, "0").status, 200);
    assert_eq!(read(unversioned, "1").error(), (501, "OPERATION_NOT_SUPPORTED"));
}

#[test]
fn invalid_value_is_rejected_without_side_effects() {
    let service = Service::open();
    for value in [json!("canary-value"), json!(1), json!(["canary-value"])] {
        for req in [TestRequest::write(APP, value.clone()), rotate(APP, value.clone())] {
            assert_eq!(service.send(&req).error(), (400, "INVALID_VALUE"));
        }
    }
    for build in [TestRequest::write, rotate] as [fn(&str, Value) -> TestRequest; 2] {
        let deep = (0..100).fold(json!(1), |inner, _| json!([inner]));
        for value in [json!({"token": deep}), json!({"token": 9_007_199_254_740_993_u64})] {
            assert_eq!(service.send(&build(APP, value)).error(), (400, "INVALID_VALUE"));
        }
        let pinned = service.send(&build(&format!("{APP}?version=1"), json!({"token": 1})));
        assert_eq!(pinned.error(), (400, "VERSION_NOT_ALLOWED"));
    }
    assert_eq!(service.bao("GET", "secret/metadata/app", &Value::Null).0, 404, "no metadata may be left behind");
}

#[test]
fn version_or_mount_given_twice_is_rejected() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    let pinned = format!("{APP}?version=1");
    assert_eq!(service.send(&TestRequest::value(&pinned).query("version", "1")).error(), (400, "AMBIGUOUS_QUERY"));
    for raw in ["version=1&version=1&uri=x", "uri=a&uri=b", "URI=a", "uri=a&q=b"] {
        assert_eq!(service.send(&TestRequest::get("/api/secrets/value").raw(raw)).error(), (400, "AMBIGUOUS_QUERY"));
    }
    for version in ["0", "-1", "1.5", "one", "01", "18446744073709551616"] {
        assert_eq!(service.send(&TestRequest::value(APP).query("version", version)).error(), (400, "INVALID_VERSION"));
    }
    let reqs =
        [TestRequest::value(APP), versions(APP), detail(APP), TestRequest::delete("/api/secrets").query("uri", APP)];
    let below = TestRequest::get("/api/secrets/metadata").query("prefix", "openbao+kv2://secret/");
    for req in reqs.into_iter().chain([below, TestRequest::get("/api/secrets/keys").query("uri", APP)]) {
        let twice = service.send(&req.clone().query("mount", "secret"));
        assert_eq!(twice.error(), (400, "DOUBLE_MOUNT_SOURCE"), "{req:?}");
        assert_eq!(service.send(&req.query("mount", "other")).error(), (400, "AMBIGUOUS_MOUNT"));
    }
    assert_eq!(service.requests_to(Upstream::Bao).len(), 0);
    assert_eq!(
        service.send(&TestRequest::value(&format!("{APP}/"))).error(),
        (400, "PROVIDER_TRAILING_SLASH_MISMATCH")
    );
    assert_eq!(service.send(&TestRequest::value("openbao+kv2://secret/*")).error(), (400, "INVALID_WILDCARD"));
    assert_eq!(service.send(&TestRequest::get("/api/secrets/value")).error(), (400, "INVALID_REQUEST"));
}

#[test]
fn guide_uris_are_accepted_and_returned_in_canonical_form() {
    let service = Service::open();
    service.put("app/api", json!({"token": "canary-value", "user": "app"}));
    let request = TestRequest::get("/api/secrets/value").raw("uri=openbao+kv2://secret/app/api");
    let uri = "openbao+kv2://secret/app/api";
    assert_eq!(service.send(&request).ok()["uri"], uri, "a form decoder turns the + into a space");
    let legacy = TestRequest::get("/api/secrets/value").raw("uri=OpenBao%2BKV2://secret/app/api?version=1%23token");
    assert_eq!(service.send(&legacy).ok()["uri"], "openbao+kv2://secret/app/api#token?version=1");
    let spelled = TestRequest::get("/api/secrets/value").query("uri", "openbao+kv2://secret/%61pp/api#token");
    assert_eq!(
        service.send(&spelled).ok(),
        json!({"uri": format!("{uri}#token"), "value": "canary-value", "version": 1})
    );
    let written = service.send(&TestRequest::write("openbao kv2://secret/app/b", json!({"a": 1}))).ok();
    assert_eq!(written["uri"], "openbao+kv2://secret/app/b");
}

#[test]
fn delete_soft_deletes_latest_version_and_rejects_fragments() {
    let service = Service::open();
    let delete = |uri: &str| TestRequest::delete("/api/secrets").query("uri", uri);
    service.put("app", json!({"token": "canary-value"}));
    service.put("app", json!({"token": "canary-value"}));
    assert_eq!(service.send(&delete(TOKEN)).error(), (400, "FRAGMENT_NOT_ALLOWED"));
    let fragment = delete(TOKEN).query("destroy", "true");
    assert_eq!(service.send(&fragment).error(), (400, "FRAGMENT_NOT_ALLOWED"));
    assert_eq!(service.send(&delete(APP).query("destroy", "maybe")).error(), (400, "INVALID_REQUEST"));
    assert_eq!(service.send(&delete(APP)).ok(), json!({"uri": APP, "changed": true}));
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (404, "SECRET_DELETED"));
    let pinned = |version: &str| service.send(&TestRequest::value(APP).query("version", version));
    assert_eq!(pinned("2").error(), (409, "VERSION_DELETED"));
    assert_eq!(pinned("1").status, 200);
    assert_eq!(pinned("3").error(), (404, "VERSION_NOT_FOUND"));
    let undeleted = service.send(&versions_request("/api/secrets/undelete", APP, json!([2])));
    assert_eq!(undeleted.ok(), json!({"uri": APP, "changed": true}));
    assert_eq!(pinned("2").status, 200);
    let destroyed = service.send(&versions_request("/api/secrets/destroy-versions", APP, json!([2])));
    assert_eq!(destroyed.ok(), json!({"uri": APP, "changed": true}));
    assert_eq!(pinned("2").error(), (409, "VERSION_DESTROYED"));
    for path in ["/api/secrets/undelete", "/api/secrets/destroy-versions"] {
        for bad in [json!([]), json!([0])] {
            assert_eq!(service.send(&versions_request(path, APP, bad)).error(), (400, "INVALID_VERSION"));
        }
        assert_eq!(service.send(&versions_request(path, APP, json!(["1"]))).error(), (400, "INVALID_REQUEST"));
    }
    let kinds: Vec<_> = service.events().iter().map(|event| event["event"].clone()).collect();
    for kind in ["SECRET_VERSION_DELETED", "SECRET_VERSIONS_UNDELETED", "SECRET_VERSIONS_DESTROYED"] {
        assert_eq!(kinds.iter().filter(|stored| *stored == kind).count(), 1, "{kind}");
    }
    assert_eq!(service.send(&delete(APP).query("destroy", "true")).ok(), json!({"uri": APP, "changed": true}));
    assert_eq!(service.bao("GET", "secret/metadata/app", &Value::Null).0, 404);
    assert_eq!(service.event()["event"], "SECRET_DESTROYED");
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (404, "SECRET_NOT_FOUND"));
}

#[test]
fn destroy_requires_its_own_scope() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    let token = service.token(json!({"scope": "secrets.delete"}));
    let delete = TestRequest::delete("/api/secrets").query("uri", APP).bearer(&token);
    let refused = service.send(&delete.clone().query("destroy", "true"));
    assert_eq!((refused.error(), &refused.body["error"]), ((403, "SECRET_AUTHZ_FAILED"), &json!("insufficient_scope")));
    assert!(refused.body["message"].as_str().unwrap().contains("secrets.destroy"));
    assert_eq!(service.send(&delete).status, 200);
    assert_eq!(service.bao("GET", "secret/metadata/app", &Value::Null).0, 200, "the secret still exists");
    let question = service.state.borrow().questions.last().unwrap()["action"].clone();
    assert_eq!(question, json!({"name": "delete"}));
}

#[test]
fn creator_is_recorded_only_when_secret_is_created() {
    let service = Service::new(&[]);
    let send = |who: &str, req: TestRequest| service.send(&req.bearer(&service.token(json!({"sub": who})))).ok();
    let stamp =
        |who: &str, at: &str| json!({"created_by": who, "created_at": at, "owner": who, "owner_issuer": ISSUER});
    let firsts = [
        ("a", TestRequest::write("openbao+kv2://secret/a", json!({"x": 1}))),
        ("b", rotate("openbao+kv2://secret/b#x", json!(1))),
        ("c", transfer("/api/secrets/copy", "openbao+kv2://secret/a", "openbao+kv2://secret/c", false)),
    ];
    for (path, first) in firsts {
        let minute = baokit_service::audit::rfc3339(service.world.now().wall).split_at(17).0.to_owned();
        send("alice", first);
        let created = custom(&service, path);
        let at = created["created_at"].as_str().unwrap().to_owned();
        assert_eq!((created, at.len(), at.starts_with(&minute)), (stamp("alice", &at), 24, true));
        service.pass(100);
        let uri = format!("openbao+kv2://secret/{path}");
        send("bob", TestRequest::write(&uri, json!({"x": 2})));
        send("bob", rotate(&uri, json!({"x": 3})));
        send("bob", transfer("/api/secrets/copy", "openbao+kv2://secret/a", "openbao+kv2://secret/d", true));
        if path != "a" {
            send("bob", transfer("/api/secrets/copy", "openbao+kv2://secret/a", &uri, true));
        }
        assert_eq!(custom(&service, path), stamp("alice", &at));
        send("bob", TestRequest::post("/api/secrets/metadata/owner", json!({"uri": uri, "owner": "payments"})));
        send("bob", rotate(&uri, json!({"x": 4})));
        let owned = json!({"created_by": "alice", "created_at": at, "owner": "payments", "owner_issuer": ISSUER});
        assert_eq!(custom(&service, path), owned);
        assert_eq!(send("bob", detail(&uri))["custom_metadata"], owned);
    }
    assert_eq!(custom(&service, "d")["created_by"], "bob");
    let question = service.state.borrow().questions.last().unwrap().clone();
    assert_eq!(question["context"]["resource_attributes"]["owner"], "payments", "the PDP receives the owner");
}

#[test]
fn first_write_preserves_existing_metadata() {
    let service = Service::new(&[]);
    let firsts = |uri: &str| {
        [
            TestRequest::write(uri, json!({"x": 1})),
            rotate(uri, json!({"x": 1})),
            // Without `overwrite`, a copy refuses a destination that has another owner.
            transfer("/api/secrets/copy", APP, uri, true),
        ]
    };
    service.put("app", json!({"x": 1}));
    for number in 0..3 {
        let metadata_after_write = |path: &str, stored: Value| {
            let body = json!({"custom_metadata": stored});
            assert_eq!(service.bao("POST", &format!("secret/metadata/{path}"), &body).0, 204);
            let first = firsts(&format!("openbao+kv2://secret/{path}"))[number].clone();
            assert_eq!(service.alice(&first).ok()["old_version"], Value::Null);
            custom(&service, path)
        };
        let owned = metadata_after_write(&format!("owned-{number}"), json!({"owner": "payments", "env": "prod"}));
        assert_eq!((&owned["owner"], &owned["env"]), (&json!("payments"), &json!("prod")));
        assert_eq!(owned["created_by"], "alice");
        let created = json!({"created_by": "carol"});
        assert_eq!(metadata_after_write(&format!("made-{number}"), created.clone()), created);
    }
}

#[test]
fn concurrent_first_writes_set_one_owner() {
    let service = Service::new(&[]);
    let reqs: Vec<_> = (0..20)
        .map(|n| TestRequest::write(APP, json!({"x": n})).bearer(&service.token(json!({"sub": format!("user-{n}")}))))
        .collect();
    let created: Vec<_> = service.send_all(&reqs).into_iter().filter(|response| response.status == 200).collect();
    assert!(created.iter().any(|response| response.body["old_version"].is_null()));
    let stamp = custom(&service, "app");
    assert_eq!(stamp["created_by"], stamp["owner"]);
    assert!(stamp["created_by"].as_str().unwrap().starts_with("user-"));
    assert_eq!(service.bao("GET", "secret/metadata/app", &Value::Null).1["data"]["current_version"], created.len());
}

#[test]
fn write_without_metadata_capability_succeeds_and_records_no_owner() {
    let service = Service::open();
    let policy = r#"path "secret/data/*" { capabilities = ["create", "read", "update"] }"#;
    service.bao("POST", "sys/policies/acl/data", &json!({"policy": policy}));
    let created = service.bao("POST", "auth/token/create", &json!({"policies": ["data"]})).1;
    let token = created["auth"]["client_token"].as_str().unwrap().to_owned();
    let client = support::client().credential(baokit_core::config::Credential::token(token));
    let enforcer = support::enforcer(&service.world, client, support::OPEN);
    let caller = baokit_service::Caller::anonymous();
    let mut who = baokit_service::Who::known(caller);
    let operation = baokit_service::Operation::Write { value: json!({"x": 1}).into(), cas: None };
    let resource = enforcer.admit(&who, APP, &operation).unwrap();
    service.world.run(enforcer.run(&mut who, resource, operation)).unwrap();
    assert_eq!(custom(&service, "app"), Value::Null);
}

#[test]
fn version_and_metadata_responses_omit_secret_values() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value", "deep": {"er": "canary-value"}}));
    service.put("app", json!({"token": "canary-value", "deep": {"er": "canary-value"}}));
    service.bao("POST", "secret/delete/app", &json!({"versions": [1]}));
    let listed = service.send(&versions(APP)).ok();
    let created = listed["versions"][1]["created_time"].clone();
    let deleted = listed["versions"][0]["deletion_time"].clone();
    assert!(created.as_str().unwrap().starts_with("2026-01-01T00:00:00") && deleted.is_string());
    let first = json!({"version": 1, "created_time": created, "deletion_time": deleted, "destroyed": false});
    let second = json!({"version": 2, "created_time": created, "deletion_time": null, "destroyed": false});
    assert_eq!(listed, json!({"uri": APP, "current_version": 2, "versions": [first, second]}));
    let metadata = service.send(&detail(APP)).ok();
    assert_eq!((&metadata["current_version"], &metadata["versions"]), (&json!(2), &listed["versions"]));
    assert_eq!(metadata["custom_metadata"], json!({}));
    let keys = service.send(&TestRequest::get("/api/secrets/keys").query("uri", APP)).ok();
    let uris = [format!("{APP}#deep"), format!("{APP}#token")];
    let all = json!({"items": ["deep", "token"], "uris": uris, "offset": 0, "limit": 2, "total": 2, "complete": true});
    assert_eq!(keys, all);
    for req in [versions("openbao+kv2://secret/no"), detail("openbao+kv2://secret/no")] {
        assert_eq!(service.send(&req).error(), (404, "SECRET_NOT_FOUND"));
    }
    let (of_key, of_secret) = (service.send(&versions(TOKEN)).ok(), service.send(&detail(TOKEN)).ok());
    assert_eq!((&of_key["uri"], &of_key["versions"]), (&json!(APP), &listed["versions"]), "the fragment is ignored");
    assert_eq!(of_secret["versions"], listed["versions"]);
}

#[test]
fn move_is_refused_before_the_copy_during_an_applied_rotation() {
    let service = Service::new(&[]);
    let to = "openbao+kv2://secret/spare";
    service.put("app", json!({"token": "canary-value"}));
    service.put("app.baokit-stage", json!({"operation_id": "a", "value": "canary-value"}));
    let record = r#"{"op":"a","base":1,"phase":"begun","until":0,"by":"b","of":0,"applied":true,"marks":[]}"#;
    service.bao("POST", "secret/metadata/app", &json!({"custom_metadata": {"baokit_rotation": record}}));
    assert_eq!(service.alice(&transfer("/api/secrets/move", APP, to, false)).error(), (409, "ROTATION_IN_PROGRESS"));
    assert_eq!(service.alice(&transfer("/api/secrets/copy", APP, to, false)).ok()["new_version"], 1);
}

#[test]
fn copy_and_move_write_latest_version_and_overwrite_only_on_request() {
    let service = Service::new(&[]);
    let (from, to) = (APP, "openbao+kv2://secret/spare");
    service.put("app", json!({"token": "canary-value"}));
    service.put("app", json!({"token": "canary-value", "n": 2}));
    let copied = service.alice(&transfer("/api/secrets/copy", from, to, false)).ok();
    let reference = service.api.enforcer().audit().references().of(to);
    assert_eq!(
        copied,
        json!({"uri": to, "old_version": null, "new_version": 1, "created": "secret", "resource_ref": reference})
    );
    let events = service.events();
    let [written, read] = &events[events.len() - 2..] else { panic!("two events") };
    assert_eq!((&read["event"], &read["kv_version"]), (&json!("SECRET_PERMIT"), &json!(2)));
    assert_eq!(
        (&written["event"], &written["kv_version"]),
        (&json!("SECRET_WRITTEN"), &json!({"old": null, "new": 1}))
    );
    let purposes: Vec<_> = service.state.borrow().questions.iter().map(|q| q["action"]["name"].clone()).collect();
    assert_eq!(purposes, ["read", "write"]);
    let again = service.alice(&transfer("/api/secrets/copy", from, to, false));
    assert_eq!(again.error(), (409, "CAS_CONFLICT"));
    let over = service.alice(&transfer("/api/secrets/move", from, to, true)).ok();
    assert_eq!((&over["old_version"], &over["new_version"]), (&json!(1), &json!(2)));
    let (status, source) = service.bao("GET", "secret/data/app", &Value::Null);
    assert_eq!((status, &source["data"]["data"]), (404, &Value::Null), "the source's newest version is deleted");
    assert_eq!(service.bao("GET", "secret/data/app?version=1", &Value::Null).0, 200);
    assert_eq!(service.alice(&TestRequest::value(to)).ok()["value"]["n"], 2);
    let gone = service.alice(&transfer("/api/secrets/copy", from, "openbao+kv2://secret/x", false));
    assert_eq!(gone.error(), (404, "SECRET_DELETED"));
    assert_eq!(service.bao("GET", "secret/metadata/x", &Value::Null).0, 404, "nothing is created at the destination");
    let part =
        service.alice(&transfer("/api/secrets/copy", "openbao+kv2://secret/spare#n", "openbao+kv2://secret/y", false));
    assert_eq!(part.error(), (400, "FRAGMENT_NOT_ALLOWED"));
}

#[test]
fn status_501_names_the_provider() {
    let stored = FakeProvider::default();
    let service = Service::with(support::OPEN, |enforcer, _| enforcer.providers(providers(&["azure"], &stored)));
    let (azure, vault) = ("azure://secret/app", "hashicorp+kv2://secret/app");
    let cases = [
        (TestRequest::value(vault), "the provider hashicorp+kv2 isn't configured"),
        (TestRequest::write(vault, json!({"a": 1})), "the provider hashicorp+kv2 isn't configured"),
        (transfer("/api/secrets/copy", APP, vault, false), "the provider hashicorp+kv2 isn't configured"),
        (TestRequest::value("db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301"), "the provider db isn't configured"),
        (TestRequest::value("yaml://secret/app"), "the provider yaml isn't configured"),
        (TestRequest::write(azure, json!({"a": 1})), "the provider azure doesn't support write"),
        (transfer("/api/secrets/copy", azure, APP, false), "only KVv2 secrets can be copied or moved"),
    ];
    for (request, cause) in cases {
        let response = service.send(&request);
        assert_eq!(response.error(), (501, "OPERATION_NOT_SUPPORTED"));
        assert!(response.body["message"].as_str().unwrap().contains(cause), "{}", response.body);
    }
}

#[test]
fn unsupported_provider_operations_return_501() {
    let stored = FakeProvider::default();
    let service =
        Service::with(support::OPEN, |enforcer, _| enforcer.providers(providers(&["yaml", "azure"], &stored)));
    let yaml = "yaml://secret/app#token";
    let read = service.send(&TestRequest::get("/api/secrets").query("uri", yaml)).ok();
    assert_eq!(
        read,
        json!({"uri": yaml, "value": {"reference": yaml, "version": null, "token": "canary-value"}, "version": null})
    );
    assert_eq!(
        service.send(&TestRequest::get("/api/secrets").query("uri", APP)).error(),
        (501, "OPERATION_NOT_SUPPORTED")
    );
    let azure = "azure://secret/app";
    let operations = [
        TestRequest::write(azure, json!({"a": 1})),
        rotate(azure, json!({"a": 1})),
        TestRequest::delete("/api/secrets").query("uri", azure),
        TestRequest::delete("/api/secrets").query("uri", azure).query("destroy", "true"),
        versions(azure),
        detail(azure),
        TestRequest::get("/api/secrets/keys").query("uri", azure),
        versions_request("/api/secrets/undelete", azure, json!([1])),
        versions_request("/api/secrets/destroy-versions", azure, json!([1])),
        TestRequest::post("/api/secrets/metadata/owner", json!({"uri": azure, "owner": "team"})),
        transfer("/api/secrets/copy", azure, "azure://secret/b", false),
        transfer("/api/secrets/copy", APP, azure, false),
        TestRequest::get("/api/secrets/search").query("prefix", "azure://secret/").query("q", "a"),
        TestRequest::value("db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301"),
        TestRequest::value("hashicorp+kv2://secret/app"),
    ];
    for req in operations {
        assert_eq!(service.send(&req).error(), (501, "OPERATION_NOT_SUPPORTED"), "{req:?}");
    }
    assert_eq!(stored.reads(), 1, "only the supported read reached the provider");
    assert_eq!(service.requests_to(Upstream::Bao).len(), 0);
}

#[test]
fn custom_provider_uris_are_validated_and_canonicalized() {
    let stored = FakeProvider::default();
    let service = Service::with(support::OPEN, |enforcer, _| {
        enforcer.providers(providers(&["azure", "db", "file", "yaml"], &stored))
    });
    let spellings = [
        "azure://secret/a/b#key?version=abc",
        "azure://secret/a/b?version=abc#key",
        "AZURE://secret/%61/b#key?version=abc",
    ];
    for spelling in spellings {
        let read = service.send(&TestRequest::value(spelling)).ok();
        assert_eq!(read["uri"], spellings[0]);
        assert_eq!(read["value"]["reference"], "azure://secret/a/b#key");
        assert_eq!(read["value"]["version"], "abc");
    }
    let other = service.send(&TestRequest::value("azure://secret/a/b#key").query("version", "abc")).ok();
    assert_eq!(other["uri"], spellings[0]);
    let row = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301";
    assert_eq!(service.send(&TestRequest::value(row)).ok()["value"]["reference"], row);
    let reads = stored.reads();
    for (uri, code) in [
        ("azure://secret", "INVALID_URI"),
        ("azure://secret/a/../b", "ILLEGAL_SEGMENT"),
        ("azure://secret/a//b", "ILLEGAL_SEGMENT"),
        ("azure://secret/a%2fb", "ILLEGAL_SEGMENT"),
        ("azure://secret/a/", "PROVIDER_TRAILING_SLASH_MISMATCH"),
        ("azure://secret/*", "INVALID_WILDCARD"),
        ("azure://secret/a#", "INVALID_FRAGMENT"),
        ("azure://secret/a#b#c", "INVALID_FRAGMENT"),
        ("azure://secret/a?version=", "INVALID_VERSION"),
        ("azure://secret/a?version=1&version=2", "AMBIGUOUS_QUERY"),
        ("azure://secret/a?v=1", "AMBIGUOUS_QUERY"),
        ("azure://other/a", "TENANT_MOUNT_MISMATCH"),
        // Files are addressed by allowlisted pointers, not by URIs.
        ("file://secret/a", "UNSUPPORTED_ENGINE"),
    ] {
        assert_eq!(service.send(&TestRequest::value(uri)).error(), (400, code), "{uri}");
    }
    let list = |prefix: &str| service.send(&TestRequest::get("/api/secrets/metadata").query("prefix", prefix));
    for (prefix, canonical) in [
        ("azure://secret", "azure://secret/"),
        ("Azure://secret/", "azure://secret/"),
        ("azure://secret/%61", "azure://secret/a/"),
        ("azure://secret/a/", "azure://secret/a/"),
    ] {
        assert_eq!(list(prefix).ok()["items"], json!([canonical]));
    }
    for (prefix, code) in [
        ("azure://secret/a/../b/", "ILLEGAL_SEGMENT"),
        ("azure://secret//", "ILLEGAL_SEGMENT"),
        ("azure://secret/a#b", "FRAGMENT_NOT_ALLOWED"),
        ("azure://secret/a?version=1", "VERSION_NOT_ALLOWED"),
        ("azure://other/", "TENANT_MOUNT_MISMATCH"),
        ("redis://secret/", "UNSUPPORTED_ENGINE"),
    ] {
        assert_eq!(list(prefix).error(), (400, code), "{prefix}");
    }
    let twice = TestRequest::value("azure://secret/a?version=1").query("version", "2");
    assert_eq!(service.send(&twice).error(), (400, "AMBIGUOUS_QUERY"));
    let mount = TestRequest::value("azure://secret/a");
    assert_eq!(service.send(&mount.clone().query("mount", "secret")).error(), (400, "DOUBLE_MOUNT_SOURCE"));
    assert_eq!(service.send(&mount.query("mount", "other")).error(), (400, "AMBIGUOUS_MOUNT"));
    let pinned = TestRequest::delete("/api/secrets").query("uri", "azure://secret/a?version=1");
    assert_eq!(
        service.send(&pinned).error(),
        (400, "VERSION_NOT_ALLOWED"),
        "must not delete the latest version instead"
    );
    for part in ["azure://secret/a#key", "yaml://secret/a#key"] {
        let delete = TestRequest::delete("/api/secrets").query("uri", part);
        assert_eq!(
            service.send(&delete).error(),
            (400, "FRAGMENT_NOT_ALLOWED"),
            "must not delete the whole secret: {part}"
        );
    }
    // Versions belong to the whole secret, so the fragment is dropped before authorization.
    let (enforcer, who) = (service.api.enforcer(), baokit_service::Who::known(baokit_service::Caller::anonymous()));
    let versions = enforcer.admit(&who, "azure://secret/a#x1", &baokit_service::Operation::Versions).unwrap();
    assert_eq!(versions.as_str(), "azure://secret/a");
    assert_eq!(stored.reads(), reads);
}
