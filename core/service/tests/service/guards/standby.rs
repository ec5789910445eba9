//! The service beside a standby that lags.

use std::sync::Arc;

use baokit_core::http::{FailureKind, Method};
use baokit_service::SecretsApi;
use serde_json::{Value, json};

use super::owners::{DENIED, NEW, owner, permit_owner, set_owner, transfer};
use crate::support::scenario::{self, Reply, World, modelled};
use crate::support::{self, APP, ISSUER, Service, TestRequest, Upstream};

/// With a PDP, the check of the owner would bring the client up to date before the operation starts.
const NO_PDP: &[(&str, &str)] = &[("ENABLE_AUTHORIZATION", "false")];

/// Connects the service to a standby that keeps the present data forever. Like OpenBao 2.6.2, it serves plain reads
/// itself, and forwards writes and wrapped reads. `State::bao` is the leader.
fn freeze_standby(service: &mut Service, settings: &[(&str, &str)]) {
    let state = service.state.clone();
    let mut standby = state.borrow().bao.clone();
    let world = World::new(move |seen| {
        let state = &mut *state.borrow_mut();
        let body = match seen.target.as_str() {
            "/.well-known/openid-configuration" => json!({"issuer": ISSUER, "jwks_uri": format!("{ISSUER}/jwks")}),
            "/jwks" => json!({"keys": state.keys}),
            "/access/v1/evaluation" => (state.decide)(&serde_json::from_str(&seen.body).unwrap()),
            "/v1/sys/leader" => return scenario::standby_status(),
            target if target.starts_with("/v1/sys/health") => {
                json!({"sealed": false, "standby": true, "replication_performance_mode": "primary", "version": "2.6.2"})
            }
            _ if seen.method == Method::Get && !seen.is_wrapped() => return modelled(&mut standby, seen),
            _ if state.down.contains(&Upstream::Bao) => return Reply::Fail(FailureKind::AfterSend),
            _ => return modelled(&mut state.bao, seen),
        };
        scenario::json(200, body.to_string())
    });
    service.world = world.with_mounts().with_health();
    service.api = SecretsApi::new(Arc::new(support::enforcer(&service.world, support::client(), settings)));
}

/// Returns a service whose leader and standby both have version 1 of alice's secret `app`.
fn with_standby(settings: &[(&str, &str)]) -> Service {
    let mut service = Service::new(settings);
    service.put("app", json!({"a": 1}));
    set_owner(&service, "app", "alice");
    freeze_standby(&mut service, settings);
    service
}

fn delete() -> TestRequest {
    TestRequest::delete("/api/secrets").query("uri", APP)
}

#[test]
fn strong_read_returns_the_leaders_version() {
    for (strong, version) in [("false", 1), ("true", 2)] {
        let service = with_standby(&[]);
        service.put("app", json!({"a": 2}));
        let read = service.alice(&TestRequest::value(APP).query("minVersion", "1").query("strong", strong)).ok();
        assert_eq!(read["value"], json!({"a": version}), "strong={strong}");
    }
}

#[test]
fn former_owner_cannot_change_a_secret() {
    for request in [TestRequest::write(APP, json!({"a": 2})), delete(), transfer("move", APP, NEW)] {
        let service = with_standby(&[]);
        permit_owner(&service);
        set_owner(&service, "app", "ada");
        assert_eq!(service.alice(&request).error(), DENIED, "{request:?}");
        assert_eq!(service.bao("GET", "secret/data/app", &Value::Null).1["data"]["data"], json!({"a": 1}));
    }
}

#[test]
fn reads_are_decided_without_a_leader() {
    let service = with_standby(&[]);
    service.down(Upstream::Bao);
    service.alice(&TestRequest::value(APP)).ok();
    assert_eq!(service.alice(&TestRequest::value(NEW)).error(), (404, "SECRET_NOT_FOUND"));
}

#[test]
fn deletion_is_audited_with_the_leaders_version() {
    let service = with_standby(NO_PDP);
    service.put("app", json!({"a": 2}));
    service.alice(&delete()).ok();
    assert_eq!(service.event()["kv_version"], 2);
}

#[test]
fn transfer_does_not_take_over_an_unowned_secret_that_the_standby_lacks() {
    for name in ["copy", "move"] {
        let service = with_standby(NO_PDP);
        service.put("new", json!({"a": 2}));
        service.alice(&transfer(name, APP, NEW)).ok();
        assert_eq!(owner(&service, "new"), Value::Null, "{name}");
    }
}

#[test]
fn move_keeps_the_owner_that_the_leader_has() {
    let service = with_standby(NO_PDP);
    set_owner(&service, "app", "ada");
    service.alice(&transfer("move", APP, NEW)).ok();
    assert_eq!(owner(&service, "new"), "ada");
}

#[test]
fn write_does_not_take_over_an_unowned_secret_that_the_standby_lacks() {
    let service = with_standby(NO_PDP);
    service.put("new", json!({"a": 2}));
    service.alice(&TestRequest::write(NEW, json!({"a": 3}))).ok();
    assert_eq!(owner(&service, "new"), Value::Null);
}

#[test]
fn write_owns_a_purged_secret_that_the_standby_still_has() {
    let service = with_standby(NO_PDP);
    service.bao("DELETE", "secret/metadata/app", &Value::Null);
    service.alice(&TestRequest::write(APP, json!({"a": 2}))).ok();
    assert_eq!(owner(&service, "app"), "alice");
}
