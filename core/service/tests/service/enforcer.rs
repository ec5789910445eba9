//! End-to-end enforcer tests: denials that leak nothing, the cached mount check, file access, and auditing of cancelled
//! requests.

use crate::support;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::Client;
use baokit_service::policy::{AnyStore, MemoryStore};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use baokit_service::{Caller, Code, Enforcer, Operation, SecretsApi, Who};
use serde_json::{Value, json};
use support::keys::Key;
use support::provider::{FakeProvider, Fault, providers};
use support::scenario::World;
use support::{APP, OPEN, Service, TestRequest, ThreadedHost, Upstream};

#[test]
fn missing_and_denied_secrets_get_identical_responses() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    service.decide(|question| json!({"decision": question["context"]["resource_attributes"]["owner"] == "alice"}));
    let operations: [fn(&str) -> TestRequest; 6] = [
        TestRequest::value,
        |uri| TestRequest::write(uri, json!({"x": 1})),
        |uri| TestRequest::delete("/api/secrets").query("uri", uri),
        |uri| TestRequest::get("/api/secrets/versions").query("uri", uri),
        |uri| TestRequest::get("/api/secrets/metadata/detail").query("uri", uri),
        |uri| TestRequest::get("/api/secrets/keys").query("uri", uri),
    ];
    for operation in operations {
        let denied = service.alice(&operation(APP));
        let absent = service.alice(&operation("openbao+kv2://secret/no"));
        assert_eq!(denied.error(), (403, "SECRET_AUTHZ_FAILED"));
        assert_eq!((denied.error(), &denied.body, &denied.headers), (absent.error(), &absent.body, &absent.headers));
    }
    // Metadata that is read for authorization reaches the PDP, but never the caller or the audit log.
    service.bao("POST", "secret/metadata/app", &json!({"custom_metadata": {"owner": "canary-owner"}}));
    service.forbid_in_output("canary-owner");
    assert_eq!(service.alice(&TestRequest::value(APP)).status, 403);
    service.bao("POST", "secret/metadata/app", &json!({"custom_metadata": {"owner": "alice"}}));
    assert_eq!(service.alice(&TestRequest::value(APP)).status, 200);
}

#[test]
fn mount_type_is_checked_once_before_first_use() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    let look = "/v1/sys/internal/ui/mounts/secret";
    let looks = || service.requests_to(Upstream::Bao).iter().filter(|seen| seen.target == look).count();
    service.send(&TestRequest::value(APP));
    assert_eq!(looks(), 0, "unauthenticated requests trigger no check");
    assert_eq!(service.alice(&TestRequest::value(APP)).status, 200);
    service.alice(&TestRequest::write(APP, json!({"x": 1})));
    service.alice(&TestRequest::get("/api/secrets/metadata").query("mount", "secret"));
    assert_eq!(looks(), 1);
    let targets: Vec<_> = service.requests_to(Upstream::Bao).into_iter().map(|seen| seen.target).collect();
    let requests: Vec<_> = targets.iter().filter(|target| !target.contains("lookup-self")).take(3).collect();
    assert_eq!(requests, [look, "/v1/secret/metadata/app", "/v1/secret/data/app"]);
}

#[test]
fn non_kv2_mount_is_rejected_before_use() {
    let (service, with_pdp) = (Service::open(), Service::new(&[]));
    assert_eq!(service.bao("POST", "old/app", &json!({"token": "canary-value"})).0, 204);
    let reqs = [
        TestRequest::value("openbao+kv2://old/app"),
        TestRequest::value("openbao+kv2://old/no"),
        TestRequest::write("openbao+kv2://old/app", json!({"x": 1})),
        TestRequest::delete("/api/secrets").query("uri", "openbao+kv2://old/app"),
        TestRequest::get("/api/secrets/metadata").query("mount", "old"),
        TestRequest::get("/api/secrets/search").query("mount", "old").query("q", "a"),
        TestRequest::post("/api/secrets/copy", json!({"fromUri": "openbao+kv2://old/app", "toUri": APP})),
        TestRequest::post("/api/secrets/copy", json!({"fromUri": APP, "toUri": "openbao+kv2://old/app"})),
    ];
    for req in reqs {
        assert_eq!(service.send(&req).error(), (400, "UNSUPPORTED_ENGINE"), "{req:?}");
        assert_eq!(with_pdp.alice(&req).error(), (400, "UNSUPPORTED_ENGINE"), "also with a PDP: {req:?}");
    }
    for service in [&service, &with_pdp] {
        assert!(service.requests_to(Upstream::Bao).iter().all(|seen| !seen.target.starts_with("/v1/old/")));
    }
    let questions = &with_pdp.state.borrow().questions;
    assert!(questions.iter().all(|request| !request["resource"]["id"].as_str().unwrap().contains("://old/app")));
    // The mount check is skipped if the service's token isn't allowed to inspect the mount.
    let policy = r#"path "sys/internal/ui/mounts/*" { capabilities = ["deny"] }
                    path "secret/data/*" { capabilities = ["read"] }"#;
    service.bao("POST", "sys/policies/acl/blind", &json!({"policy": policy}));
    let created =
        service.bao("POST", "auth/token/create", &json!({"policies": ["blind"], "no_default_policy": true})).1;
    let token = created["auth"]["client_token"].as_str().unwrap().to_owned();
    let credential = baokit_core::config::Credential::token(token);
    let enforcer = support::enforcer(&service.world, support::client().credential(credential), OPEN);
    service.put("app", json!({"token": "canary-value"}));
    service.forget();
    for _ in 0..2 {
        let value = service.world.run(enforcer.get_credentials(APP, &Caller::anonymous())).unwrap();
        assert_eq!(value.expose()["token"], "canary-value");
    }
    let looks = service.requests_to(Upstream::Bao).iter().filter(|seen| seen.target.contains("/ui/mounts/")).count();
    assert_eq!(looks, 1);
}

#[test]
fn mount_check_is_retried_after_transient_failure() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    service.state.borrow_mut().bao.seal();
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (503, "SERVER_SEALED"));
    service.state.borrow_mut().bao.unseal();
    assert_eq!(service.send(&TestRequest::value(APP)).status, 200);
}

#[test]
fn unlisted_file_looks_like_a_denial_by_the_rules() {
    let more = [("FILE_ALLOWED_NAMES", "db-password")];
    let service = Service::with(&more, |enforcer, _| {
        enforcer.providers(providers(&["file"], &FakeProvider::default())).rules(&json!([])).unwrap()
    });
    let [listed, unlisted, secret] =
        ["file:db-password", "file:other", APP].map(|uri| service.alice(&TestRequest::value(uri)).body);
    assert_eq!(listed, unlisted);
    assert!(listed["message"].as_str().unwrap().contains("FILE_ALLOWED_NAMES"), "{listed}");
    assert!(!secret["message"].as_str().unwrap().contains("FILE_ALLOWED_NAMES"), "{secret}");
}

#[test]
fn file_allowlist_is_checked_before_authentication() {
    let provider = FakeProvider::default();
    let more = [("FILE_ALLOWED_NAMES", "db-password, certs:key")];
    let service = Service::with(&more, |enforcer, _| enforcer.providers(providers(&["file"], &provider)));
    for pointer in
        ["file:primary:other", "file:certs:db-password", "file:key", "file:nowhere:key", "FILE:primary:DB-PASSWORD"]
    {
        let response = service.send(&TestRequest::value(pointer));
        assert_eq!(
            (response.error(), &response.body["error"]),
            ((403, "SECRET_AUTHZ_FAILED"), &json!("access_denied")),
            "{pointer}"
        );
        service.decide(|_| json!({"decision": false}));
        let denied = service.alice(&TestRequest::value("file:db-password"));
        assert_eq!(
            (&response.body, &response.headers),
            (&denied.body, &denied.headers),
            "must look like a policy denial"
        );
        assert!(response.body["message"].as_str().unwrap().contains("FILE_ALLOWED_NAMES"), "{}", response.body);
    }
    for pointer in
        ["file:..", "file:primary:..", "file:primary:../etc", "file:primary:.hidden", "file:a:b:c", "file:/etc/passwd"]
    {
        assert_eq!(service.send(&TestRequest::value(pointer)).error(), (400, "INVALID_POINTER"), "{pointer}");
    }
    assert_eq!(
        service.send(&TestRequest::value("file:db-password")).error(),
        (401, "TOKEN_MISSING"),
        "an allowed name proceeds to authentication"
    );
    assert_eq!(provider.reads(), 0);
    service.decide(|_| json!({"decision": true}));
    let read = service.alice(&TestRequest::value("file:db-password")).ok();
    assert_eq!(
        (&read["uri"], &read["value"]["reference"]),
        (&json!("file:primary:db-password"), &json!("file:primary:db-password"))
    );
    assert_eq!(service.alice(&TestRequest::value("file:certs:key")).status, 200);
    let other = service.alice(&TestRequest::value("file:certs:key").query("version", "1"));
    assert_eq!(other.error(), (400, "VERSION_NOT_ALLOWED"));
    assert_eq!(
        service.alice(&TestRequest::value("file:certs:key").query("mount", "secret")).error(),
        (400, "AMBIGUOUS_MOUNT")
    );
    assert_eq!(provider.reads(), 2);
    assert_eq!(service.requests_to(Upstream::Bao).len(), 0);
    let none = Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["file"], &provider)));
    assert_eq!(
        none.send(&TestRequest::value("file:db-password")).error(),
        (403, "SECRET_AUTHZ_FAILED"),
        "none by default"
    );
    let bad = Settings::from_lookup(|key| (key == "FILE_ALLOWED_NAMES").then(|| "../etc".to_owned())).unwrap_err();
    assert!(bad.to_string().contains("FILE_ALLOWED_NAMES"), "{bad}");
}

#[test]
fn audit_event_has_tenant_id_of_client() {
    let service = Service::open();
    let enforcer = support::enforcer(&service.world, support::client().tenant_id("acme"), OPEN);
    let _ = service.world.run(enforcer.get_credentials(APP, &Caller::anonymous()));
    assert_eq!(enforcer.audit().recent(None, 0, 1).items[0].tenant_id, "acme");
}

#[test]
fn only_a_cancelled_change_is_audited_as_indeterminate() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    let copy = TestRequest::post("/api/secrets/copy", json!({"fromUri": APP, "toUri": "openbao+kv2://secret/b"}));
    for (req, codes) in [
        (TestRequest::value(APP), &["CANCELLED"][..]),
        (TestRequest::write(APP, json!({"x": 1})), &["INDETERMINATE"]),
        (copy, &["INDETERMINATE", "CANCELLED"]),
    ] {
        let before = service.events().len();
        let mut work = Box::pin(service.api.handle(req.request()));
        service.world.poll_once(&mut work);
        assert_eq!(service.events().len(), before, "the request is still in flight");
        drop(work);
        let new = service.events().split_off(before);
        assert_eq!(new.len(), codes.len());
        for (event, code) in new.iter().zip(codes) {
            let summary = (&event["event"], &event["effect"], &event["code"]);
            assert_eq!(summary, (&json!("SECRET_ERROR"), &json!("permit"), &json!(code)));
        }
    }
    let timed = service.metric(r#"provider_request_latency_seconds_count{provider="openbao",op="read"}"#);
    assert_eq!(timed, 1.0, "a cancelled read has a latency");
}

#[test]
fn permit_is_valid_for_one_purpose() {
    let service = Service::open();
    service.put("app", json!({"token": "canary-value"}));
    let enforcer = service.api.enforcer();
    let mut who = Who::known(Caller::anonymous());
    let resource = enforcer.admit(&who, APP, &Operation::Versions).unwrap();
    let permit = service.world.run(enforcer.permit(&mut who, Purpose::ReadMetadata, resource)).unwrap();
    service.forget();
    let refused = service.world.run(enforcer.carry_out(permit, Operation::Read)).unwrap_err();
    assert_eq!((refused.code(), service.requests_to(Upstream::Bao).len()), (Code::PolicyDenied, 0));
    // A permit for one key, whether or not it exists, doesn't cover the whole secret's metadata.
    let of_key = enforcer.admit(&who, "openbao+kv2://secret/app#x", &Operation::Keys).unwrap();
    let permit = service.world.run(enforcer.permit(&mut who, Purpose::ReadMetadata, of_key)).unwrap();
    service.forget();
    let refused = service.world.run(enforcer.carry_out(permit, Operation::Metadata)).unwrap_err();
    assert_eq!((refused.code(), service.requests_to(Upstream::Bao).len()), (Code::PolicyDenied, 0));
}

#[test]
fn each_operation_is_audited_once_with_its_versions() {
    let service = Service::new(&[]);
    let send = |req: TestRequest| assert_eq!(service.alice(&req).status, 200, "{req:?}");
    let versions = |path: &str| TestRequest::post(path, json!({"uri": APP, "versions": [1, 2]}));
    send(TestRequest::write(APP, json!({"x": 1})));
    send(TestRequest::post("/api/secrets/rotate", json!({"uri": APP, "value": {"x": 2}})));
    send(TestRequest::value(APP));
    send(TestRequest::delete("/api/secrets").query("uri", APP));
    send(versions("/api/secrets/undelete"));
    send(versions("/api/secrets/undelete"));
    send(versions("/api/secrets/destroy-versions"));
    send(TestRequest::post("/api/secrets/metadata/owner", json!({"uri": APP, "owner": "team"})));
    send(TestRequest::delete("/api/secrets").query("uri", APP).query("destroy", "true"));
    let events: Vec<_> =
        service.events().iter().map(|event| (event["event"].clone(), event["kv_version"].clone())).collect();
    let of = |kind: &str, version: Value| (json!(kind), version);
    assert_eq!(
        events,
        [
            of("SECRET_WRITTEN", json!({"old": null, "new": 1})),
            of("SECRET_ROTATED", json!({"old": 1, "new": 2})),
            of("SECRET_PERMIT", json!(2)),
            of("SECRET_VERSION_DELETED", json!(2)),
            of("SECRET_VERSIONS_UNDELETED", json!([1, 2])),
            of("SECRET_UNCHANGED", json!([1, 2])),
            of("SECRET_VERSIONS_DESTROYED", json!([1, 2])),
            of("SECRET_OWNER_CHANGED", Value::Null),
            of("SECRET_DESTROYED", Value::Null),
        ]
    );
    assert_eq!(service.metric("secrets_decisions_total{effect=\"permit\"}"), 9.0);
}

#[test]
fn custom_provider_failure_returns_502_and_is_counted_by_name() {
    let failing = FakeProvider::with(Fault::Fails);
    let service = Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["redis"], &failing)));
    assert_eq!(service.send(&TestRequest::value("redis://secret/app")).error(), (502, "PROVIDER_FAILED"));
    let series = "provider_request_latency_seconds_count{provider=\"redis\",op=\"read\"}";
    assert_eq!(service.metric(series), 1.0, "{}", service.metrics());
    assert_eq!(service.metric("secrets_errors_total{code=\"PROVIDER_FAILED\"}"), 1.0);
}

#[test]
fn debug_output_contains_no_secrets() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    let key = Key::ed(7);
    let token = service.token(json!({"cnf": {"jkt": key.thumbprint()}}));
    let req = TestRequest::value(APP);
    let proof = service.proof(&key, &req, &token, "p");
    let header = format!("DPoP {token}");
    let (authorization, dpop) = ([header.as_str()], [proof.as_str()]);
    let mut presented = baokit_service::bearer::Presented::new("GET", "/api/secrets/value");
    (presented.authorization, presented.dpop) = (&authorization, &dpop);
    let mut who = Who::presented(presented, baokit_service::caller::Context::default());
    let enforcer = service.api.enforcer();
    let operation = Operation::Write { value: json!({"token": "canary-value"}).into(), cas: None };
    let resource = enforcer.admit(&who, APP, &Operation::Read).unwrap();
    let permit = service.world.run(enforcer.permit(&mut who, Purpose::Execute, resource.clone())).unwrap();
    let mut output = format!("{presented:?} {operation:?} {resource:?} {permit:?} {:?}", who.caller());
    let bearer = baokit_service::bearer::Bearer::new(enforcer.settings());
    let authenticated = service.world.run(bearer.authenticate(&service.world, &presented)).unwrap();
    output += &format!("{bearer:?} {authenticated:?}");
    let outcome = service.world.run(enforcer.carry_out(permit, Operation::Read)).unwrap();
    output += &format!("{outcome:?} {:?} {:?} {:?}", enforcer.settings(), enforcer.audit(), enforcer.audit().metrics());
    if let baokit_service::Outcome::Value(found) = &outcome {
        assert_eq!(found.value.expose()["token"], "canary-value");
        output += &format!("{found:?}");
    }
    let secrets = [proof.as_str(), "canary-value", "canary-pdp-token", "hvs.canary-token", "0123456789abcdef"];
    for secret in secrets.into_iter().chain(token.split('.')) {
        assert!(!output.contains(secret), "{secret} is in {output}");
    }
}

#[test]
fn pdp_credential_is_sent_only_to_pdp() {
    let token_url = format!("{}/token", support::ISSUER);
    let service = Service::new(&[
        ("PDP_TOKEN", ""),
        ("PDP_CLIENT_ID", "svc"),
        ("PDP_CLIENT_SECRET", "canary-client-secret"),
        ("PDP_TOKEN_URL", &token_url),
    ]);
    service.forbid_in_output("canary-client-secret");
    service.put("app", json!({"token": "canary-value"}));
    let req = TestRequest::value(APP).bearer(&service.token(json!({})));
    assert_eq!(service.send(&req).status, 200);
    let output = format!("{:?}", service.api.enforcer().settings());
    assert!(!output.contains("canary-client-secret"), "{output}");
    for upstream in [Upstream::Bao, Upstream::Issuer] {
        for seen in service.requests_to(upstream) {
            let sent = format!("{:?} {:?} {}", seen.headers, seen.body, seen.target);
            assert!(!sent.contains(support::PDP_TOKEN) || seen.target == "/token", "{sent}");
        }
    }
}

#[test]
fn request_futures_are_send_on_threaded_host() {
    fn is_send<T: Send>(value: T) -> T {
        value
    }
    let client = Client::new(ThreadedHost, support::client().build().unwrap());
    let enforcer = Enforcer::new(Arc::new(client), ThreadedHost, support::settings(OPEN));
    let api = is_send(SecretsApi::new(Arc::new(enforcer)));
    let req = TestRequest::get("/healthz");
    let mut work = Box::pin(is_send(api.handle(req.request())));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(matches!(work.as_mut().poll(&mut context), std::task::Poll::Ready(response) if response.status == 200));
    let caller = Caller::anonymous();
    drop(is_send(api.enforcer().get_credentials(APP, &caller)));
}

#[test]
fn cache_is_not_shared_between_callers() {
    use support::scenario::{Seen, World, json, secret};

    let is_data = |seen: &Seen| seen.target.contains("/data/");
    let world = World::new(move |seen| match is_data(seen) {
        true => secret(1),
        false => json(200, r#"{"data":{"type":"kv","options":{"version":"2"}}}"#),
    });
    let cache = baokit_core::config::CacheConfig::new(Duration::from_secs(60));
    let enforcer = support::enforcer(&world, support::client().cache(cache), OPEN);
    let mut caller = Caller::anonymous();
    for (subject, client_id, requests) in
        [("alice", None, 1), ("alice", None, 1), ("bob", None, 2), ("alice", Some("cli"), 3), ("alice", None, 3)]
    {
        (caller.subject, caller.client_id) = (Some(subject.to_owned()), client_id.map(str::to_owned));
        world.run(enforcer.get_credentials(APP, &caller)).unwrap();
        assert_eq!(world.seen().iter().filter(|seen| is_data(seen)).count(), requests, "{subject} {client_id:?}");
    }
}

#[test]
fn custom_provider_secret_has_one_canonical_uri() {
    let provider = FakeProvider::default();
    let service = Service::with(&[], |enforcer, _| enforcer.providers(providers(&["azure"], &provider)));
    service.decide(|question| json!({"decision": question["resource"]["id"] != "azure://secret/app"}));
    for denied in ["azure://secret/app", "AZURE://secret/app", "azure://secret/%61pp"] {
        assert_eq!(service.alice(&TestRequest::value(denied)).error(), (403, "SECRET_AUTHZ_FAILED"), "{denied}");
    }
    for alias in ["azure+x://secret/app", "azure+://secret/app", "azure++://secret/app", "AZURE+kv2://secret/app"] {
        assert_eq!(service.alice(&TestRequest::value(alias)).status, 400, "{alias}");
    }
    for escaped in ["azure://secret/app#%61", "azure://secret/app?version=%31"] {
        assert_eq!(service.alice(&TestRequest::value(escaped)).status, 400, "{escaped}");
    }
}

#[test]
fn scheme_without_a_provider_suggests_adding_one() {
    let response = Service::new(&[]).alice(&TestRequest::value("azure://secret/app"));
    assert_eq!(response.error(), (400, "UNSUPPORTED_ENGINE"));
    assert!(response.body["message"].as_str().unwrap().contains("add that provider"), "{}", response.body);
}

#[test]
fn missing_secret_gets_advice_that_a_caller_can_follow() {
    let service = Service::new(&[]);
    for (path, advice) in [("missing", "; check the path"), ("data/missing", "; leave it out")] {
        let response = service.alice(&TestRequest::value(&format!("openbao+kv2://secret/{path}")));
        assert!(response.body["message"].as_str().unwrap().ends_with(advice), "{}", response.body);
    }
}

#[test]
fn request_cancelled_at_any_point_is_audited() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    let req = TestRequest::value(APP).bearer(&service.token(json!({})));
    for polls in 1.. {
        let before = service.events().len();
        let mut work = Box::pin(service.api.handle(req.request()));
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        let is_done = (0..polls).any(|_| {
            let is_done = work.as_mut().poll(&mut context).is_ready();
            service.pass(1);
            is_done
        });
        drop(work);
        assert_eq!(service.events().len() - before, 1, "after {polls}");
        if is_done {
            break;
        }
        assert_eq!(service.event()["code"], "CANCELLED");
    }
    let subjects: Vec<_> = service.events().iter().map(|event| event["subject"].clone()).collect();
    assert!(subjects.contains(&json!("anonymous")) && subjects.contains(&json!("alice")), "{subjects:?}");
}

#[test]
fn denied_copy_is_audited_for_source_and_destination() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    service.decide(|question| json!({"decision": question["action"]["name"] == "read"}));
    for path in ["/api/secrets/copy", "/api/secrets/move"] {
        let before = service.events().len();
        let copy = TestRequest::post(path, json!({"fromUri": APP, "toUri": "openbao+kv2://secret/b"}));
        assert_eq!(service.alice(&copy).status, 403);
        let summary = |event: &Value| (event["event"].clone(), event["purpose"].clone(), event["code"].clone());
        let events: Vec<_> = service.events().split_off(before).iter().map(summary).collect();
        let of = |kind: &str, purpose: &str| (json!(kind), json!(purpose), json!("SECRET_AUTHZ_FAILED"));
        let denied = if path.ends_with("move") { "delete" } else { "write" };
        assert_eq!(events, [of("SECRET_DENY", denied), of("SECRET_ERROR", "read")]);
    }
}

#[test]
fn enforcer_without_salt_or_randomness_fails_to_build() {
    let world = || World::new(|_| support::scenario::nothing());
    for (world, expected) in [(world(), None), (world().without_randomness(), Some(baokit_core::Code::LocalIo))] {
        let client = Arc::new(world.client(support::client()));
        let created =
            Enforcer::try_with_store(client, world, support::settings(&[("TENANT_SALT", "")]), MemoryStore::new());
        assert_eq!(created.err().map(|error| error.code()), expected);
    }
}

#[test]
fn single_use_tokens_require_shared_store_in_production() {
    let world = World::new(|_| support::scenario::nothing());
    let client = Arc::new(world.client(support::client()));
    for (environment, store, expected) in [
        ("dev", None, None),
        ("production", None, Some("SECRETS_STORE")),
        ("production", Some("openbao+kv2://pep/state"), None),
    ] {
        let store = AnyStore::from_lookup(&client, |_| store.map(str::to_owned)).unwrap();
        let settings = support::settings(&[("ENVIRONMENT", environment), ("ANTI_REPLAY_TTL_S", "60")]);
        let created = Enforcer::try_with_store(client.clone(), world.clone(), settings, store);
        assert_eq!(created.err().as_ref().and_then(|error| error.subject()), expected);
    }
}
