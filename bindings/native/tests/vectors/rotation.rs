//! The calls `rotate_applied` and `rotate_with`.

use std::sync::Mutex;
use std::time::Duration;

use baokit::{Apply, ApplyError, Client, Secret, SecretValue};
use serde_json::{Value, json};

use super::{result_json, strings, text};

/// Records each step, and fails those in `failing` and `failing_calls`.
struct Steps {
    failing: Vec<String>,
    failing_calls: Vec<usize>,
    created: Value,
    calls: Mutex<Vec<Value>>,
}

impl Steps {
    fn record(&self, step: &str, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        let mut calls = self.calls.lock().unwrap();
        let fails = self.failing.iter().any(|name| name == step) || self.failing_calls.contains(&calls.len());
        calls.push(json!({"step": step, "old": old.map(Secret::expose), "new": new.expose()}));
        if fails { Err(ApplyError::new("as scripted")) } else { Ok(()) }
    }
}

impl Apply for Steps {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.record("apply", old, new)
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.record("test", None, new)
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.record("undo", old, new)
    }

    fn can_create(&self) -> bool {
        !self.created.is_null()
    }

    async fn create(&self, old: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        self.record("create", old, generated).map(|()| self.created.clone().into())
    }
}

pub(crate) async fn rotate_applied(client: &Client, step: &Value) -> Value {
    let steps = Steps {
        failing: strings(step, "failing"),
        failing_calls: serde_json::from_value(step["failing_calls"].clone()).unwrap(),
        created: step["created"].clone(),
        calls: Mutex::default(),
    };
    let mut rotation = client.rotation();
    if !step["value"].is_null() {
        rotation = rotation.value(&step["value"]);
    }
    match step["must_exist"].as_bool() {
        Some(true) => rotation = rotation.must_exist(),
        Some(false) => rotation = rotation.or_create(),
        None => {}
    }
    if let Some(seconds) = step["if_older_than"].as_u64() {
        rotation = rotation.if_older_than(Duration::from_secs(seconds));
    }
    let rotated = client.rotate_applied(text(step, "uri"), &rotation, &steps).await;
    let mut result = result_json(rotated.map(|rotated| json!(rotated)));
    result["calls"] = steps.calls.into_inner().unwrap().into();
    result
}

pub(crate) async fn rotate_with(client: &Client, step: &Value) -> baokit::Result<Value> {
    client.rotate_with(text(step, "uri"), &client.rotation()).await.map(|rotated| json!(rotated))
}
