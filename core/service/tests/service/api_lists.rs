//! Listing and search: pagination, and the URIs of the listed entries.

use crate::support;

use std::sync::Arc;

use baokit_service::SecretsApi;
use serde_json::{Value, json};
use support::scenario::{World, json as reply};
use support::{OPEN, Service, TestRequest, Upstream};

const ROOT: &str = "openbao+kv2://secret/";

fn list() -> TestRequest {
    TestRequest::get("/api/secrets/metadata")
}

#[test]
fn list_and_search_are_paginated() {
    let service = Service::open();
    for path in ["app/a", "app/b", "app/deep/c", "app/deep/d", "billing/e"] {
        service.put(path, json!({"token": "canary-value"}));
    }
    let list = |req: TestRequest| service.send(&req).ok();
    let metadata = || TestRequest::get("/api/secrets/metadata");
    let uris = ["a", "b", "deep/"].map(|name| format!("openbao+kv2://secret/app/{name}"));
    let all =
        json!({"items": ["a", "b", "deep/"], "uris": uris, "offset": 0, "limit": 100, "total": 3, "complete": true});
    for prefix in ["openbao+kv2://secret/app", "openbao+kv2://secret/app/"] {
        assert_eq!(list(metadata().query("prefix", prefix)), all);
    }
    for prefix in ["app", "app/"] {
        assert_eq!(list(metadata().query("mount", "secret").query("prefix", prefix)), all);
    }
    assert_eq!(list(metadata().query("mount", "secret"))["items"], json!(["app/", "billing/"]));
    let window = metadata().query("prefix", "openbao+kv2://secret/app").query("offset", "1").query("limit", "1");
    let part = json!({"items": ["b"], "uris": [uris[1]], "offset": 1, "limit": 1, "total": 3, "complete": false});
    assert_eq!(list(window), part);
    let beyond = metadata().query("prefix", "openbao+kv2://secret/app").query("offset", "7");
    assert_eq!(list(beyond), json!({"items": [], "uris": [], "offset": 7, "limit": 100, "total": 3, "complete": true}));
    let empty = list(metadata().query("prefix", "openbao+kv2://secret/none"));
    assert_eq!(empty, json!({"items": [], "uris": [], "offset": 0, "limit": 100, "total": 0, "complete": true}));
    let search = |q: &str| TestRequest::get("/api/secrets/search").query("q", q);
    let found = list(search("DEEP").query("prefix", "openbao+kv2://secret/"));
    let deep = ["openbao+kv2://secret/app/deep/c", "openbao+kv2://secret/app/deep/d"];
    assert_eq!(found, json!({"items": deep, "uris": deep, "offset": 0, "limit": 100, "total": 2, "complete": true}));
    let one = search("deep").query("mount", "secret").query("limit", "1").query("offset", "1");
    assert_eq!(list(one)["items"], json!([deep[1]]));
    assert_eq!(list(search("").query("mount", "secret"))["total"], 5, "an empty query matches all names");
    for bad in [
        metadata(),
        metadata().query("prefix", "app"),
        metadata().query("prefix", "openbao+kv2://secret/a#b"),
        metadata().query("mount", "secret").query("prefix", "../x"),
        metadata().query("mount", "secret").query("prefix", "/x"),
        metadata().query("mount", "secret/app"),
        metadata().query("mount", "secret").query("limit", "0"),
        TestRequest::get("/api/secrets/search").query("mount", "secret"),
    ] {
        assert_eq!(service.send(&bad).status, 400, "{bad:?}");
    }
    assert_eq!(service.send(&metadata().query("mount", "other")).error(), (400, "TENANT_MOUNT_MISMATCH"));
}

/// Fetches pages until one is marked complete, and returns all items. `page` builds each request from the items so far.
fn all(service: &Service, page: impl Fn(&[Value]) -> TestRequest) -> Vec<Value> {
    let mut names = Vec::new();
    for _ in 0..20 {
        let response = service.send(&page(&names)).ok();
        names.extend_from_slice(response["items"].as_array().unwrap());
        if response["complete"] == true {
            return names;
        }
    }
    panic!("pagination did not terminate")
}

#[test]
fn paging_until_complete_returns_all_items() {
    let service = Service::open();
    for number in 0..25 {
        service.put(&format!("name%20{number:02}%2520"), json!({"token": "canary-value"}));
    }
    let page = |limit| list().query("prefix", ROOT).query("limit", limit);
    let after = |last: Option<&Value>| last.map_or("", |last| last.as_str().unwrap()).to_owned();
    let by_name = all(&service, |names| page("10").query("after", &after(names.last())));
    assert_eq!(by_name.len(), 25);
    let requests =
        service.requests_to(Upstream::Bao).into_iter().filter(|seen| seen.target.contains("/secret/metadata"));
    let targets: Vec<_> = requests.map(|seen| seen.target).collect();
    assert!(targets.iter().all(|target| target.contains("limit=11") || target.contains("after=")), "{targets:?}");
    assert_eq!(targets.len(), 4, "one per page, plus one for entries that a policy may have hidden: {targets:?}");
    for limit in ["5", "10", "100"] {
        assert_eq!(all(&service, |names| page(limit).query("offset", &names.len().to_string())), by_name);
        assert_eq!(all(&service, |names| page(limit).query("after", &after(names.last()))), by_name);
    }
    // With both parameters, `offset` is relative to `after`.
    let last = service.send(&page("10").query("after", &after(by_name.get(19))).query("offset", "3")).ok();
    let uris: Vec<_> = (23..25).map(|number| format!("{ROOT}name%20{number}%2520")).collect();
    assert_eq!(last, json!({"items": by_name[23..], "uris": uris, "limit": 10, "complete": true}));
    let empty = list().query("prefix", "openbao+kv2://secret/none").query("after", "");
    assert_eq!(service.send(&empty).ok(), json!({"items": [], "uris": [], "limit": 100, "complete": true}));
}

#[test]
fn paging_terminates_when_search_is_incomplete() {
    let mut service = Service::open();
    let world = World::new(|seen| match seen.target.as_str() {
        target if target.contains("scan=") => reply(403, r#"{"errors":["1 error occurred: permission denied"]}"#),
        target if target.contains("list=") => reply(200, r#"{"data":{"keys":["../","deep"]}}"#),
        target if target.contains("mounts") => {
            reply(200, r#"{"data":{"path":"secret/","type":"kv","options":{"version":"2"}}}"#)
        }
        _ => reply(404, r#"{"errors":[]}"#),
    });
    service.api = SecretsApi::new(Arc::new(support::enforcer(&world, support::client(), OPEN)));
    service.world = world;
    let search = |offset| {
        let search = TestRequest::get("/api/secrets/search").query("q", "deep").query("prefix", ROOT);
        service.send(&search.query("offset", offset))
    };
    let found = search("0").ok();
    assert_eq!((&found["total"], &found["complete"]), (&json!(1), &json!(false)), "one folder can't be searched");
    assert_eq!(search("1").error(), (404, "NOT_FOUND"));
}

#[test]
fn listed_uris_are_usable_verbatim() {
    let service = Service::open();
    let names = ["a+b", "a b", "100%", "k\u{e4}se", "who?", "#1", "ada@example.com", "a%20b", "*", "c:\\d"];
    for name in names {
        let escaped: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
        service.put(&format!("odd/{escaped}"), json!({name: name, "other": 1}));
    }
    let found = service.send(&list().query("prefix", "openbao+kv2://secret/odd/")).ok();
    let uris = found["uris"].as_array().unwrap();
    assert_eq!(uris.len(), names.len(), "{found}");
    for uri in uris.iter().map(|uri| uri.as_str().unwrap()) {
        let read = service.send(&TestRequest::value(uri)).ok();
        assert_eq!(read["uri"], uri);
        let keys = service.send(&TestRequest::get("/api/secrets/keys").query("uri", uri)).ok();
        for (key, uri) in keys["items"].as_array().unwrap().iter().zip(keys["uris"].as_array().unwrap()) {
            let value = service.send(&TestRequest::value(uri.as_str().unwrap())).ok()["value"].clone();
            assert_eq!(value, read["value"][key.as_str().unwrap()], "{uri}");
        }
    }
    let folder = service.send(&list().query("prefix", ROOT)).ok();
    assert_eq!(service.send(&list().query("prefix", folder["uris"][0].as_str().unwrap())).ok(), found);
}

#[test]
fn uri_parameter_accepts_encoded_and_unencoded_forms() {
    let service = Service::open();
    for name in ["a+b", "a%20b", "k%C3%A4se"] {
        service.put(name, json!({"token": name}));
    }
    for (typed, name) in [
        ("openbao+kv2://secret/a+b", "a+b"),
        ("openbao+kv2://secret/a%2Bb", "a+b"),
        ("openbao%2Bkv2://secret/a%2Bb", "a+b"),
        ("openbao+kv2://secret/a%20b", "a%20b"),
        ("openbao+kv2://secret/a%2520b", "a%20b"),
        ("openbao%2Bkv2%3A%2F%2Fsecret%2Fa%2520b", "a%20b"),
        ("openbao%2Bkv2%3A%2F%2Fsecret%2Fa+b", "a%20b"),
        ("openbao+kv2://secret/k%C3%A4se%23token", "k%C3%A4se"),
    ] {
        let response = service.send(&TestRequest::get("/api/secrets/value").raw(&format!("uri={typed}"))).ok();
        let uri = response["uri"].as_str().unwrap().trim_end_matches("#token");
        assert_eq!(uri, format!("openbao+kv2://secret/{name}"), "{typed}");
    }
    let typo = service.send(&TestRequest::get("/api/secrets/value").raw("uri=openbao+kv2://secret/a%20"));
    assert_eq!(typo.error(), (400, "ILLEGAL_SEGMENT"), "a trailing space is treated as a typo");
}
