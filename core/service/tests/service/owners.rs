//! Owner policies: the owner's issuer, and owners that change while the PDP decides.

use std::time::Duration;

use baokit_core::Host;
use baokit_core::http::Method;
use baokit_service::purpose::Purpose;
use baokit_service::{Caller, Who};
use serde_json::{Map, Value, json};

use crate::api_access::endpoints;
use crate::support::scenario::START;
use crate::support::{self, APP, ISSUER, Service, TestRequest, Upstream, as_root};

const OTHER: &str = "openbao+kv2://secret/other";
const OTHER_ISSUER: &str = "https://other.example";
const DENIED: (u16, &str) = (403, "SECRET_AUTHZ_FAILED");

/// Returns a service whose PDP permits a secret's owner, or anyone if it has none. Permits are stored.
fn with_owner_policy() -> Service {
    let service = Service::new(&[]);
    service.decide(|question| {
        let secret = &question["resource"]["properties"];
        let accepts = |key: &str, actual: &Value| secret[key].is_null() || secret[key] == *actual;
        let is_owner =
            accepts("owner", &question["subject"]["id"]) && accepts("owner_issuer", &question["context"]["issuer"]);
        json!({"decision": is_owner, "context": {"max_uses": 10}})
    });
    service
}

/// Lets ada write and own `app` while the PDP handles its query number `at`, counted from 1.
fn ada_takes_over(service: &Service, at: usize) {
    service.state.borrow_mut().during_query = Box::new(move |bao, number| {
        if number == at {
            as_root(bao, START, "POST", "secret/metadata/app", &json!({"custom_metadata": {"owner": "ada"}}));
            as_root(bao, START, "POST", "secret/data/app", &json!({"data": {"by": "ada"}}));
        }
    });
}

fn custom(service: &Service, path: &str) -> Value {
    service.bao("GET", &format!("secret/metadata/{path}"), &Value::Null).1["data"]["custom_metadata"].clone()
}

fn set_custom(service: &Service, path: &str, custom: Value) {
    assert_eq!(service.bao("POST", &format!("secret/metadata/{path}"), &json!({"custom_metadata": custom})).0, 204);
}

fn stored(service: &Service) -> Value {
    service.bao("GET", "secret/data/app", &Value::Null).1["data"]["data"].clone()
}

fn write() -> TestRequest {
    TestRequest::write(APP, json!({"by": "alice"}))
}

fn transfer(name: &str, from: &str, to: &str) -> TestRequest {
    TestRequest::post(&format!("/api/secrets/{name}"), json!({"fromUri": from, "toUri": to, "overwrite": true}))
}

fn alice_of(issuer: &str) -> Caller {
    let mut caller = support::caller();
    caller.issuer = Some(issuer.to_owned());
    caller.scopes = support::SCOPES.split(' ').map(str::to_owned).collect();
    caller
}

/// Sends `req` as the alice of `issuer`, and returns the status.
fn send_as(service: &Service, issuer: &str, req: &TestRequest) -> u16 {
    let mut request = req.request();
    request.caller = Some(alice_of(issuer));
    service.world.run(service.api.handle(request)).status
}

#[test]
fn secret_created_during_query_is_denied_on_every_endpoint() {
    for endpoint in endpoints().iter().filter(|it| it.has_secret() && !it.is_of_fake_provider()) {
        let service = with_owner_policy();
        ada_takes_over(&service, 1);
        let req = endpoint.request().bearer(&service.token(json!({})));
        // The second request would succeed if the outdated permit had been stored.
        for _ in 0..2 {
            endpoint.expect(&service.send(&req), 403, "SECRET_AUTHZ_FAILED", "access_denied");
        }
        assert_eq!(stored(&service), json!({"by": "ada"}));
        assert_eq!(custom(&service, "app"), json!({"owner": "ada"}));
        assert_eq!(service.events().len(), 2);
    }
}

#[test]
fn change_is_denied_if_owner_is_replaced_during_query() {
    let service = with_owner_policy();
    service.alice(&write()).ok();
    ada_takes_over(&service, 2);
    assert_eq!(service.alice(&write()).error(), DENIED);
}

#[test]
fn transfer_fails_if_either_secret_is_created_during_any_query() {
    for (name, queries) in [("copy", 2), ("move", 3)] {
        for (from, to) in [(APP, OTHER), (OTHER, APP)] {
            for at in 1..=queries {
                let service = with_owner_policy();
                service.put("other", json!({"by": "alice"}));
                ada_takes_over(&service, at);
                // The last query is about the destination, so the source already has its permits.
                let expected = if from == APP && at == queries { (409, "CAS_CONFLICT") } else { DENIED };
                assert_eq!(service.alice(&transfer(name, from, to)).error(), expected, "{name} {from}, query {at}");
                assert_eq!(stored(&service), json!({"by": "ada"}));
            }
        }
    }
}

#[test]
fn batch_denies_secret_created_during_query() {
    let service = with_owner_policy();
    ada_takes_over(&service, 1);
    let mut who = Who::known(alice_of(ISSUER));
    let decisions = service.world.run(service.api.enforcer().authorize(&mut who, Purpose::Write, &[APP, OTHER]));
    assert_eq!(decisions.unwrap().iter().map(|it| it.permit).collect::<Vec<_>>(), [false, true]);
    assert_eq!(custom(&service, "other"), Value::Null);
}

#[test]
fn only_owner_succeeds_among_concurrent_first_writers() {
    let service = with_owner_policy();
    let request = |name| TestRequest::write(APP, json!({"by": name})).bearer(&service.token(json!({"sub": name})));
    let responses = service.send_all(&["ada", "bob", "eve", "ada", "bob", "eve"].map(request));
    let mut statuses: Vec<_> = responses.iter().map(|response| response.status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 403, 403, 403, 403]);
    assert_eq!(stored(&service)["by"], custom(&service, "app")["owner"]);
}

#[test]
fn permit_for_missing_secret_is_not_reused() {
    for req in [TestRequest::value(APP), TestRequest::write(APP, json!("not an object"))] {
        let service = with_owner_policy();
        let req = req.bearer(&service.token(json!({})));
        assert!(matches!(service.send(&req).status, 400 | 404));
        service.send(&write().bearer(&service.token(json!({"sub": "ada"})))).ok();
        assert_eq!(service.send(&req).error(), DENIED);
    }
}

#[test]
fn owner_that_keeps_changing_is_a_conflict() {
    for (req, every) in [(write(), 1), (transfer("move", APP, OTHER), 3)] {
        let service = Service::new(&[]);
        service.put("app", json!({"by": "ada"}));
        service.state.borrow_mut().during_query = Box::new(move |bao, number| {
            let body = json!({"custom_metadata": {"owner": format!("user-{number}")}});
            if number % every == 0 {
                as_root(bao, START, "POST", "secret/metadata/app", &body);
            }
        });
        assert_eq!(service.alice(&req).error(), (409, "CAS_CONFLICT"));
        assert_eq!(service.state.borrow().questions.len(), 3);
        assert_eq!(stored(&service), json!({"by": "ada"}));
        assert_eq!(service.events().len(), 1);
    }
}

#[test]
fn read_of_existing_secret_fetches_owner_once() {
    let service = with_owner_policy();
    service.alice(&write()).ok();
    service.forget();
    service.alice(&TestRequest::value(APP)).ok();
    assert_eq!(service.requests_to(Upstream::Bao).len(), 2);
}

#[test]
fn same_subject_of_another_issuer_is_not_the_owner() {
    let service = with_owner_policy();
    service.alice(&write()).ok();
    assert_eq!(send_as(&service, OTHER_ISSUER, &TestRequest::value(APP)), 403);
    let question = service.state.borrow().questions.last().unwrap().clone();
    assert_eq!(question["context"]["resource_attributes"]["owner_issuer"], ISSUER);
    let mut who = Who::known(alice_of(OTHER_ISSUER));
    let decisions = service.world.run(service.api.enforcer().authorize(&mut who, Purpose::Execute, &[APP, OTHER]));
    assert!(!decisions.unwrap()[0].permit);
    service.alice(&TestRequest::value(APP)).ok();
}

#[test]
fn owner_without_issuer_holds_and_gets_one_only_when_set() {
    let service = with_owner_policy();
    set_custom(&service, "app", json!({"owner": "alice"}));
    service.alice(&write()).ok();
    assert_eq!(custom(&service, "app")["owner_issuer"], Value::Null);
    assert_eq!(service.send(&write().bearer(&service.token(json!({"sub": "bob"})))).error(), DENIED);

    let set_owner = |body| service.alice(&TestRequest::post("/api/secrets/metadata/owner", body));
    assert_eq!(set_owner(json!({"uri": APP, "owner": "alice", "owner_issuer": OTHER_ISSUER})).status, 400);
    set_owner(json!({"uri": APP, "owner": "alice"})).ok();
    assert_eq!(custom(&service, "app")["owner_issuer"], ISSUER);
}

#[test]
fn issuer_stays_with_its_owner_in_transfers() {
    let ada = json!({"owner": "ada", "owner_issuer": OTHER_ISSUER});
    let cases = [
        ("copy", &ada, json!({}), json!(["alice", ISSUER])),
        ("move", &ada, json!({}), json!(["ada", OTHER_ISSUER])),
        ("move", &ada, json!({"owner": "bob"}), json!(["bob", null])),
        ("move", &json!({"owner": "ada"}), json!({"owner_issuer": ISSUER}), json!(["ada", null])),
    ];
    for (name, source, destination, expected) in cases {
        let service = Service::new(&[]);
        service.put("app", json!({"by": "ada"}));
        set_custom(&service, "app", source.clone());
        set_custom(&service, "other", destination);
        service.alice(&transfer(name, APP, OTHER)).ok();
        let custom = custom(&service, "other");
        assert_eq!(json!([custom["owner"], custom["owner_issuer"]]), expected);
    }
}

#[test]
fn issuer_fits_metadata_limits() {
    let service = Service::new(&[]);
    let keys: Map<_, _> = (0..61).map(|number| (format!("key-{number}"), json!("x"))).collect();
    set_custom(&service, "app", keys.into());
    assert_eq!(send_as(&service, &"i".repeat(513), &write()), 200);
    let custom = custom(&service, "app");
    assert_eq!(custom.as_object().unwrap().len(), 64);
    assert!(custom["owner_issuer"].as_str().unwrap().starts_with("sha256:"));
}

#[test]
fn write_with_cas_is_denied_if_another_owner_appears_during_the_decision() {
    for cas in [0, 1] {
        let service = with_owner_policy();
        ada_takes_over(&service, 1);
        let request = TestRequest::post("/api/secrets", json!({"uri": APP, "value": {"by": "alice"}, "cas": cas}));
        assert_eq!(service.alice(&request).error(), DENIED);
        assert_eq!(stored(&service), json!({"by": "ada"}));
    }
}

/// Returns a service with ada's secret `app`, whose PDP permits everything.
fn with_adas_secret() -> Service {
    let service = Service::new(&[]);
    service.put("app", json!({"by": "ada"}));
    set_custom(&service, "app", json!({"owner": "ada"}));
    service
}

#[test]
fn destination_has_its_owner_if_openbao_fails_after_the_value() {
    for (name, owner) in [("copy", "alice"), ("move", "ada")] {
        let service = with_adas_secret();
        service.state.borrow_mut().fails_after = Some("/v1/secret/data/other");
        let status = service.alice(&transfer(name, APP, OTHER)).status;
        assert_eq!(status == 200, name == "copy");
        assert_eq!(custom(&service, "other")["owner"], owner);
    }
}

#[test]
fn transfer_that_fails_after_the_owner_can_be_retried() {
    for (name, owner) in [("copy", "alice"), ("move", "ada")] {
        let service = with_adas_secret();
        service.state.borrow_mut().fails_after = Some("/v1/secret/metadata/other");
        assert_ne!(service.alice(&transfer(name, APP, OTHER)).status, 200);
        assert_eq!(service.bao("GET", "secret/data/other", &Value::Null).0, 404);
        service.state.borrow_mut().down.clear();
        service.pass(120);
        service.alice(&transfer(name, APP, OTHER)).ok();
        assert_eq!(custom(&service, "other")["owner"], owner);
    }
}

#[test]
fn transfer_of_an_unusable_source_leaves_no_metadata() {
    let service = with_adas_secret();
    service.put("gone", json!({"by": "ada"}));
    set_custom(&service, "gone", json!({"owner": "ada"}));
    assert_eq!(service.bao("DELETE", "secret/data/gone", &Value::Null).0, 204);
    for name in ["copy", "move"] {
        for from in ["missing", "gone", "app?version=2", "app#by"] {
            assert_ne!(service.alice(&transfer(name, &format!("openbao+kv2://secret/{from}"), OTHER)).status, 200);
        }
        assert_ne!(service.alice(&transfer(name, APP, &format!("{OTHER}#by"))).status, 200);
        assert_eq!(service.bao("GET", "secret/metadata/other", &Value::Null).0, 404, "{name}");
    }
}

#[test]
fn transfer_does_not_take_over_an_unowned_secret() {
    for name in ["copy", "move"] {
        for overwrite in [false, true] {
            let service = with_adas_secret();
            service.put("other", json!({"by": "nobody"}));
            let body = json!({"fromUri": APP, "toUri": OTHER, "overwrite": overwrite});
            let status = service.alice(&TestRequest::post(&format!("/api/secrets/{name}"), body)).status;
            assert_eq!(status, if overwrite { 200 } else { 409 });
            assert_eq!(custom(&service, "other"), Value::Null, "{name}");
        }
    }
}

#[test]
fn transfer_succeeds_without_access_to_metadata() {
    for name in ["copy", "move"] {
        let service = Service::open();
        service.put("app", json!({"by": "ada"}));
        service.state.borrow_mut().forbidden.push("/v1/secret/metadata/");
        service.send(&transfer(name, APP, OTHER)).ok();
        assert_eq!(service.bao("GET", "secret/data/other", &Value::Null).0, 200);
    }
}

#[test]
fn concurrent_transfers_never_give_one_callers_value_to_the_other() {
    for name in ["copy", "move"] {
        // The second request starts at each step of the first.
        for (delay, has_pdp) in (0..30).flat_map(|delay| [(delay, true), (delay, false)]) {
            let service =
                if has_pdp { with_owner_policy() } else { Service::new(&[("ENABLE_AUTHORIZATION", "false")]) };
            let request = |caller: &str| {
                service.put(caller, json!({"by": caller}));
                set_custom(&service, caller, json!({"owner": caller}));
                let body = json!({"fromUri": format!("openbao+kv2://secret/{caller}"), "toUri": APP});
                TestRequest::post(&format!("/api/secrets/{name}"), body).bearer(&service.token(json!({"sub": caller})))
            };
            let requests = [(0, request("ada")), (delay, request("bob"))];
            let service = &service;
            let statuses = service.world.run_all(requests.map(|(delay, request)| async move {
                service.world.sleep(Duration::from_millis(delay)).await;
                service.api.handle(request.request()).await.status
            }));
            assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1, "{name} after {delay} ms");
            assert_eq!(stored(service)["by"], custom(service, "app")["owner"], "{name} after {delay} ms");
        }
    }
}

#[test]
fn transfer_without_overwrite_refuses_an_empty_destination_with_another_owner() {
    for (name, own) in [("copy", "alice"), ("move", "ada")] {
        let others = [json!({"owner": "bob"}), json!({"owner": own, "owner_issuer": OTHER_ISSUER})];
        for (stamp, status) in others.map(|stamp| (stamp, 409)).into_iter().chain([(json!({"owner": own}), 200)]) {
            // The other transfer stamps before this one reads the destination, or between that and its own stamp.
            for trigger in ["/v1/sys/internal/ui/mounts/secret", "/v1/secret/data/app"] {
                let service = Service::new(&[("ENABLE_AUTHORIZATION", "false")]);
                service.put("app", json!({"by": "ada"}));
                set_custom(&service, "app", json!({"owner": "ada"}));
                let mut pending = Some(json!({"custom_metadata": stamp}));
                service.state.borrow_mut().before_request = Box::new(move |bao, seen| {
                    if let Some(body) = pending.take_if(|_| seen.target.starts_with(trigger)) {
                        as_root(bao, START, "POST", "secret/metadata/other", &body);
                    }
                });
                let request =
                    TestRequest::post(&format!("/api/secrets/{name}"), json!({"fromUri": APP, "toUri": OTHER}));
                assert_eq!(service.alice(&request).status, status, "{name}, {stamp}, {trigger}");
                assert_eq!(service.bao("GET", "secret/data/other", &Value::Null).0 == 200, status == 200);
                assert_eq!(custom(&service, "other")["owner"], stamp["owner"]);
            }
        }
    }
}

#[test]
fn transfer_fails_if_its_new_destination_gets_an_owner_after_the_decision() {
    for name in ["copy", "move"] {
        // The owner appears before the transfer reads the destination's metadata, or between that and its stamp.
        for trigger in ["/v1/sys/internal/ui/mounts/secret", "/v1/secret/data/other"] {
            let service = with_owner_policy();
            service.put("other", json!({"by": "alice"}));
            set_custom(&service, "other", json!({"owner": "alice"}));
            service.state.borrow_mut().before_request = Box::new(move |bao, seen| {
                if seen.target.starts_with(trigger) {
                    as_root(bao, START, "POST", "secret/metadata/app", &json!({"custom_metadata": {"owner": "ada"}}));
                }
            });
            assert_ne!(service.alice(&transfer(name, OTHER, APP)).status, 200, "{name}, {trigger}");
            assert_eq!(stored(&service), Value::Null);
        }
    }
}

#[test]
fn vault_gets_the_owner_after_the_value() {
    for (name, owner) in [("copy", "alice"), ("move", "ada")] {
        let service = with_adas_secret();
        service.state.borrow_mut().is_vault = true;
        service.alice(&transfer(name, APP, OTHER)).ok();
        let requests = service.requests_to(Upstream::Bao);
        let first_change = requests.iter().find(|seen| seen.method != Method::Get && seen.target.contains("/other"));
        assert_eq!(first_change.unwrap().target, "/v1/secret/data/other");
        assert_eq!(custom(&service, "other")["owner"], owner);
    }
}

#[test]
fn existing_destination_names_overwrite() {
    let service = with_adas_secret();
    service.put("other", json!({"by": "ada"}));
    let response = service.alice(&TestRequest::post("/api/secrets/copy", json!({"fromUri": APP, "toUri": OTHER})));
    assert!(response.body["message"].as_str().unwrap().ends_with("set overwrite"), "{}", response.body);
}

#[test]
fn move_takes_all_metadata_and_a_copy_none() {
    for (name, expected) in [("copy", json!(["alice", null, 0])), ("move", json!(["ada", "a", 20]))] {
        let service = with_adas_secret();
        let metadata = json!({"max_versions": 20, "custom_metadata": {"owner": "ada", "team": "a"}});
        service.bao("POST", "secret/metadata/app", &metadata);
        service.alice(&transfer(name, APP, OTHER)).ok();
        let found = service.bao("GET", "secret/metadata/other", &Value::Null).1["data"].take();
        let custom = &found["custom_metadata"];
        assert_eq!(json!([custom["owner"], custom["team"], found["max_versions"]]), expected);
    }
}

#[test]
fn move_warns_if_a_destination_without_versions_keeps_its_own_metadata() {
    let service = with_adas_secret();
    set_custom(&service, "app", json!({"owner": "ada", "team": "a"}));
    service.bao("POST", "secret/metadata/other", &json!({"max_versions": 20}));
    service.alice(&transfer("move", APP, OTHER)).ok();
    assert_eq!(custom(&service, "other"), json!({"owner": "ada"}));
    assert!(service.world.notices().concat().contains("METADATA_NOT_MOVED"));
}

#[test]
fn move_on_vault_warns_if_it_leaves_more_than_the_stamp_behind() {
    for (source, warnings) in [(json!({"owner": "ada"}), 0), (json!({"owner": "ada", "team": "a"}), 1)] {
        let service = with_adas_secret();
        set_custom(&service, "app", source);
        service.state.borrow_mut().is_vault = true;
        service.alice(&transfer("move", APP, OTHER)).ok();
        assert_eq!(custom(&service, "other"), json!({"owner": "ada"}));
        assert_eq!(service.world.notices().concat().matches("METADATA_NOT_MOVED").count(), warnings);
    }
}
