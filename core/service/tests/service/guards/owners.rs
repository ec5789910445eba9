//! A secret has the right owner, or isn't written.

use baokit_service::Who;
use baokit_service::purpose::Purpose;
use serde_json::{Value, json};

use crate::support::scenario::START;
use crate::support::{self, APP, Service, TestRequest, as_root};

const NEW: &str = "openbao+kv2://secret/new";

fn status(service: &Service, path: &str) -> u16 {
    service.bao("GET", &format!("secret/data/{path}"), &Value::Null).0
}

fn reject_owner(service: &Service) {
    service.state.borrow_mut().rejected.push("/v1/secret/metadata/new");
}

#[test]
fn secret_is_not_created_if_its_owner_cannot_be_stored() {
    let service = Service::new(&[]);
    reject_owner(&service);
    assert_ne!(service.alice(&TestRequest::write(NEW, json!({"a": 1}))).status, 200);
    assert_eq!(status(&service, "new"), 404);
}

#[test]
fn move_keeps_source_if_its_owner_cannot_be_stored() {
    let service = Service::new(&[]);
    service.alice(&TestRequest::write(APP, json!({"a": 1}))).ok();
    reject_owner(&service);
    let response = service.alice(&TestRequest::post("/api/secrets/move", json!({"fromUri": APP, "toUri": NEW})));
    assert_eq!((response.status == 200, status(&service, "app")), (false, 200));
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
