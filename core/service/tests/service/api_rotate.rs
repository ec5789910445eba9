//! A rotation inserts what is missing, and keeps the shape of what exists.

use serde_json::{Value, json};

use crate::support::{APP, Service, TestRequest};

const PASSWORD: &str = "openbao+kv2://secret/app#password";
const NEW_KEY: &str = "openbao+kv2://secret/app#token";
const NEW_SECRET: &str = "openbao+kv2://secret/new#token";

/// Sends a rotation alone and in a bulk request, each to a new service. Returns `created`, or the error's code.
fn rotate(uri: &str, value: Value, options: Value) -> Result<Value, String> {
    let mut body = options;
    body["uri"] = uri.into();
    body["value"] = value;
    let mut operation = body.clone();
    operation["op"] = "rotate".into();
    let requests = [("rotate", body), ("bulk", json!({"operations": [operation]}))];
    let [alone, in_bulk] = requests.map(|(endpoint, body)| {
        let service = Service::open();
        service.put("app", json!({"user": "app", "password": "old"}));
        let response = service.send(&TestRequest::post(&format!("/api/secrets/{endpoint}"), body)).body;
        let result = response.pointer("/results/0").unwrap_or(&response);
        let Some(code) = result["code"].as_str() else { return Ok(result["created"].clone()) };
        assert_eq!(service.bao("GET", "secret/metadata/app", &Value::Null).1["data"]["current_version"], 1);
        assert_eq!(service.bao("GET", "secret/metadata/new", &Value::Null).0, 404);
        Err(code.to_owned())
    });
    assert_eq!(alone, in_bulk);
    alone
}

fn other_shapes() -> [(&'static str, Value); 5] {
    [
        (PASSWORD, json!("")),
        (PASSWORD, json!({"password": ""})),
        (PASSWORD, json!(7)),
        (APP, json!({"password": "new"})),
        (APP, json!({"user": "app", "password": ""})),
    ]
}

#[test]
fn existing_value_keeps_its_shape_unless_must_exist_is_false() {
    for (uri, value) in other_shapes() {
        for options in [json!({}), json!({"mustExist": true}), json!({"allowNull": true})] {
            assert_eq!(rotate(uri, value.clone(), options), Err("INVALID_VALUE".to_owned()), "{uri}: {value}");
        }
        assert_eq!(rotate(uri, value, json!({"mustExist": false})), Ok(Value::Null));
    }
    assert_eq!(rotate(PASSWORD, json!({"password": "new"}), json!({})), Ok(Value::Null));
}

#[test]
fn missing_value_is_inserted_unless_must_exist_is_true() {
    for (uri, created, code) in [(NEW_KEY, "key", "FRAGMENT_NOT_FOUND"), (NEW_SECRET, "secret", "SECRET_NOT_FOUND")] {
        assert_eq!(rotate(uri, json!("new"), json!({})), Ok(json!(created)));
        assert_eq!(rotate(uri, json!("new"), json!({"mustExist": true})), Err(code.to_owned()));
    }
}

#[test]
fn only_allow_null_permits_a_null() {
    for (uri, value) in [(PASSWORD, Value::Null), (APP, json!({"user": "app", "password": null}))] {
        assert_eq!(rotate(uri, value.clone(), json!({"allowNull": true})), Ok(Value::Null));
        assert_eq!(rotate(uri, value, json!({"mustExist": false})), Err("INVALID_VALUE".to_owned()));
    }
}

#[test]
fn other_operations_reject_must_exist() {
    let request = TestRequest::post("/api/secrets", json!({"uri": PASSWORD, "value": "new", "mustExist": true}));
    assert_eq!(Service::open().send(&request).error(), (400, "INVALID_REQUEST"));
}

#[test]
fn repeated_key_is_rejected_at_any_depth() {
    let service = Service::open();
    for value in [r#"{"password": "new", "password": ""}"#, r#"{"db": [{"user": "a", "user": "b"}]}"#] {
        for path in ["/api/secrets", "/api/secrets/rotate", "/api/secrets/patch"] {
            let mut request = TestRequest::post(path, json!({}));
            request.body = format!(r#"{{"uri": "{APP}", "value": {value}}}"#);
            assert_eq!(service.send(&request).error(), (400, "INVALID_REQUEST"), "{path}");
        }
    }
}
