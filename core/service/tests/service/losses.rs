//! Printed secrets in the service's writes, and the stage of a secret that it destroys.

use baokit_service::{Code, Operation, Who};
use serde_json::{Value, json};

use crate::support::{APP, Service, TestRequest, caller};

fn exists(service: &Service, path: &str) -> bool {
    service.bao("GET", &format!("secret/metadata/{path}"), &Value::Null).0 == 200
}

#[test]
fn request_body_may_look_like_a_printed_secret() {
    let service = Service::open();
    for text in ["[redacted]", "**********"] {
        service.send(&TestRequest::write(APP, json!({"written": text}))).ok();
        for name in ["patch", "rotate"] {
            let body = json!({"uri": APP, "value": {"written": text, "added": format!("{name} {text}")}});
            service.send(&TestRequest::post(&format!("/api/secrets/{name}"), body)).ok();
        }
        let operations = json!([{"op": "set", "uri": APP, "value": {"bulk": text}}]);
        service.send(&TestRequest::post("/api/secrets/bulk", json!({"operations": operations}))).ok();
        assert_eq!(service.bao("GET", "secret/data/app", &Value::Null).1["data"]["data"], json!({"bulk": text}));
    }
}

#[test]
fn printed_secret_from_the_application_is_refused_without_a_stamp() {
    let service = Service::open();
    let enforcer = service.api.enforcer();
    let value = || json!({"url": "app:[redacted]@db"}).into();
    let rotation = Operation::Rotate { value: value(), must_exist: None, allows_null: false };
    for operation in [Operation::Write { value: value(), cas: None }, rotation] {
        let mut who = Who::known(caller());
        let resource = enforcer.admit(&who, APP, &operation).unwrap();
        let error = service.world.run(enforcer.run(&mut who, resource, operation)).unwrap_err();
        assert_eq!(error.code(), Code::Core(baokit_core::Code::InvalidValue));
        assert!(!exists(&service, "app"));
    }
}

#[test]
fn destroy_deletes_the_stage_even_if_the_secret_is_already_gone() {
    let service = Service::open();
    let destroy = || service.send(&TestRequest::delete("/api/secrets").query("uri", APP).query("destroy", "true")).ok();
    service.put("app", json!({"token": "stored"}));
    for _ in 0..2 {
        service.put("app.baokit-stage", json!({"value": "staged"}));
        assert_eq!(destroy()["changed"], true);
        assert!(!exists(&service, "app") && !exists(&service, "app.baokit-stage"));
    }
    assert_eq!(destroy()["changed"], false);
}
