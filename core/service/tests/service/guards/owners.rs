//! A secret has the right owner, or isn't written.

use std::mem::take;
use std::sync::Arc;

use baokit_core::config::{Settings, SettingsBuilder};
use baokit_core::http::Method;
use baokit_core::uri::Provider;
use baokit_service::Who;
use baokit_service::purpose::Purpose;
use serde_json::{Value, json};

use crate::support::scenario::{START, Seen};
use crate::support::{self, APP, Service, TestRequest, as_root, is_metadata_read};

pub const NEW: &str = "openbao+kv2://secret/new";
pub const DENIED: (u16, &str) = (403, "SECRET_AUTHZ_FAILED");

pub fn owner(service: &Service, path: &str) -> Value {
    service.bao("GET", &format!("secret/metadata/{path}"), &Value::Null).1["data"]["custom_metadata"]["owner"].take()
}

pub fn set_owner(service: &Service, path: &str, owner: &str) {
    let body = json!({"custom_metadata": {"owner": owner}});
    assert_eq!(service.bao("POST", &format!("secret/metadata/{path}"), &body).0, 204);
}

/// Makes the PDP permit a secret's owner, or anyone if it has none.
pub fn permit_owner(service: &Service) {
    service.decide(|question| {
        let owner = &question["resource"]["properties"]["owner"];
        let is_permitted = owner.is_null() || *owner == question["subject"]["id"];
        json!({"decision": is_permitted, "context": {"max_uses": 10, "ttl_seconds": 3600}})
    });
}

pub fn transfer(name: &str, from: &str, to: &str) -> TestRequest {
    TestRequest::post(&format!("/api/secrets/{name}"), json!({"fromUri": from, "toUri": to, "overwrite": true}))
}

/// Returns a service that also has a client for the spare server.
pub fn with_spare(primary: SettingsBuilder) -> Service {
    Service::with(&[], |enforcer, world| {
        let spare = support::client_settings(Settings::builder(Provider::HashiCorp).urls(["http://127.0.0.1:2"]));
        enforcer.client(Arc::new(world.client(primary))).client(Arc::new(world.client(spare)))
    })
}

fn status(service: &Service, path: &str) -> u16 {
    service.bao("GET", &format!("secret/data/{path}"), &Value::Null).0
}

fn reject_owner(service: &Service) {
    service.state.borrow_mut().rejected.push("/v1/secret/metadata/new");
}

/// Makes the selected requests fail, by removing the mount until the next request.
fn fail_requests(service: &Service, mut is_selected: impl FnMut(&Seen) -> bool + 'static) {
    let mut intact = None;
    service.state.borrow_mut().before_request = Box::new(move |bao, seen| {
        if let Some(intact) = intact.take() {
            *bao = intact;
        }
        if is_selected(seen) {
            intact = Some(bao.clone());
            as_root(bao, START, "DELETE", "sys/mounts/secret", &Value::Null);
        }
    });
}

#[test]
fn secret_is_not_created_if_its_owner_cannot_be_stored() {
    for has_pdp in ["true", "false"] {
        for request in
            [TestRequest::write(NEW, json!({"a": 1})), transfer("copy", APP, NEW), transfer("move", APP, NEW)]
        {
            let service = Service::new(&[("ENABLE_AUTHORIZATION", has_pdp)]);
            service.put("app", json!({"a": 1}));
            set_owner(&service, "app", "alice");
            reject_owner(&service);
            assert_ne!(service.alice(&request).status, 200, "{request:?}");
            assert_eq!((status(&service, "app"), status(&service, "new")), (200, 404), "{request:?}");
        }
    }
}

#[test]
fn destination_with_metadata_but_no_versions_gets_its_owner_first() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    service.bao("POST", "secret/metadata/new", &json!({"max_versions": 3}));
    service.state.borrow_mut().fails_after = Some("/v1/secret/data/new");
    service.alice(&transfer("copy", APP, NEW)).ok();
    assert_eq!(owner(&service, "new"), "alice");
}

#[test]
fn first_write_fails_if_its_claim_fails() {
    let service = Service::new(&[]);
    // Only the claim fails. A later stamp wouldn't notice a concurrent writer.
    let mut is_first = true;
    fail_requests(&service, move |seen| {
        seen.method == Method::Post && seen.target.ends_with("/metadata/new") && take(&mut is_first)
    });
    assert_ne!(service.alice(&TestRequest::write(NEW, json!({"a": 1}))).status, 200);
    assert_eq!(service.world.writes(), 0);
}

#[test]
fn permit_for_an_existing_secret_does_not_claim_a_new_one() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    set_owner(&service, "app", "alice");
    service.decide(|question| json!({"decision": question["resource"]["properties"]["owner"] == "alice"}));
    service.state.borrow_mut().during_query = Box::new(|bao, number| {
        if number == 1 {
            as_root(bao, START, "DELETE", "secret/metadata/app", &Value::Null);
        }
    });
    assert_eq!(service.alice(&TestRequest::write(APP, json!({"a": 2}))).error(), DENIED);
    assert_eq!(owner(&service, "app"), Value::Null);
}

#[test]
fn transfer_never_writes_to_a_destination_that_another_caller_has_claimed() {
    for name in ["copy", "move"] {
        // Ada's claim arrives before each of the requests that precede alice's stamp.
        for at in 1..=20 {
            let service = Service::new(&[]);
            permit_owner(&service);
            service.put("app", json!({"a": 1}));
            set_owner(&service, "app", "alice");
            let mut number = 0;
            service.state.borrow_mut().before_request = Box::new(move |bao, _| {
                number += 1;
                if number == at {
                    let claim = json!({"metadata_cas": 0, "custom_metadata": {"owner": "ada"}});
                    as_root(bao, START, "POST", "secret/metadata/new", &claim);
                }
            });
            service.alice(&transfer(name, APP, NEW));
            let is_written = status(&service, "new") == 200;
            assert_eq!(owner(&service, "new"), if is_written { "alice" } else { "ada" }, "{name}, request {at}");
        }
    }
}

#[test]
fn move_writes_nothing_if_reading_the_sources_owner_fails() {
    let service = Service::new(&[("ENABLE_AUTHORIZATION", "false")]);
    service.put("app", json!({"a": 1}));
    fail_requests(&service, |seen| is_metadata_read(seen, "app"));
    assert_ne!(service.alice(&transfer("move", APP, NEW)).status, 200);
    assert_eq!(service.world.writes(), 0);
}

#[test]
fn write_does_not_take_over_an_unowned_secret() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    service.alice(&TestRequest::write(APP, json!({"a": 2}))).ok();
    assert_eq!(owner(&service, "app"), Value::Null);
}

#[test]
fn owner_keeps_the_spaces_in_its_name() {
    let service = Service::new(&[]);
    service.send(&TestRequest::write(APP, json!({"a": 1})).bearer(&service.token(json!({"sub": "ada l"})))).ok();
    assert_eq!(owner(&service, "app"), "ada l");
}

/// Returns a service with ada's secret `app` on Vault, where a destination gets its owner after its value.
fn on_vault() -> Service {
    let service = Service::new(&[("ENABLE_AUTHORIZATION", "false")]);
    service.put("app", json!({"a": 1}));
    set_owner(&service, "app", "ada");
    service.state.borrow_mut().is_vault = true;
    service
}

#[test]
fn move_keeps_source_if_its_owner_cannot_be_stored() {
    let service = on_vault();
    reject_owner(&service);
    assert_eq!(service.alice(&transfer("move", APP, NEW)).error().1, "MOVE_INCOMPLETE");
    assert_eq!(status(&service, "app"), 200);
}

#[test]
fn move_keeps_source_if_its_owner_cannot_be_read() {
    let service = on_vault();
    let mut is_copied = false;
    fail_requests(&service, move |seen| {
        is_copied |= seen.method != Method::Get && seen.target == "/v1/secret/data/new";
        is_copied && is_metadata_read(seen, "app")
    });
    assert_eq!(service.alice(&transfer("move", APP, NEW)).error().1, "MOVE_INCOMPLETE");
    service.alice(&TestRequest::value(APP)).ok();
}

#[test]
fn only_a_copy_belongs_to_the_caller_if_the_sources_owner_is_hidden() {
    for (name, expected) in [("copy", json!("alice")), ("move", Value::Null)] {
        let service = Service::new(&[("ENABLE_AUTHORIZATION", "false")]);
        service.put("app", json!({"a": 1}));
        set_owner(&service, "app", "ada");
        service.state.borrow_mut().forbidden.push("/v1/secret/metadata/app");
        service.alice(&transfer(name, APP, NEW)).ok();
        assert_eq!(owner(&service, "new"), expected, "{name}");
    }
}

#[test]
fn transfer_to_another_provider_changes_nothing() {
    for name in ["copy", "move"] {
        let service = with_spare(support::client());
        service.put("app", json!({"a": 1}));
        let response = service.alice(&transfer(name, APP, "hashicorp+kv2://secret/new"));
        assert_eq!(response.error().1, "OPERATION_NOT_SUPPORTED", "{name}");
        assert_eq!((status(&service, "app"), status(&service, "new")), (200, 404), "{name}");
    }
}

#[test]
fn copy_is_one_read_and_one_write() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    let token = service.token(json!({"scope": "secrets.read secrets.write"}));
    service.send(&transfer("copy", APP, NEW).bearer(&token)).ok();
    assert_eq!(service.events().len(), 2);
}

#[test]
fn undelete_of_a_live_version_is_unchanged_beside_a_deleted_one() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    service.put("app", json!({"a": 2}));
    service.bao("DELETE", "secret/data/app", &Value::Null);
    let request = TestRequest::post("/api/secrets/undelete", json!({"uri": APP, "versions": [1]}));
    assert_eq!(service.alice(&request).ok()["changed"], false);
}

#[test]
fn deletion_of_one_key_is_refused() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1, "b": 2}));
    for uri in [APP, NEW] {
        assert_eq!(service.alice(&TestRequest::delete("/api/secrets").query("uri", &format!("{uri}#a"))).status, 400);
    }
    assert_eq!(status(&service, "app"), 200);
}

#[test]
fn move_and_owner_need_a_whole_secret() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    let owner = json!({"uri": format!("{APP}#a"), "owner": "bob"});
    assert_eq!(service.alice(&TestRequest::post("/api/secrets/metadata/owner", owner)).status, 400);
    let pinned = json!({"fromUri": format!("{APP}?version=1"), "toUri": NEW});
    assert_eq!(service.alice(&TestRequest::post("/api/secrets/move", pinned)).status, 400);
    assert_eq!(status(&service, "new"), 404);
}

#[test]
fn batch_fails_if_owner_keeps_changing() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    service.state.borrow_mut().during_query = Box::new(|bao, number| {
        let body = json!({"custom_metadata": {"owner": format!("user-{number}")}});
        as_root(bao, START, "POST", "secret/metadata/app", &body);
    });
    let mut caller = support::caller();
    caller.scopes = ["secrets.write".to_owned()].into();
    assert!(
        service.world.run(service.api.enforcer().authorize(&mut Who::known(caller), Purpose::Write, &[APP])).is_err()
    );
}
