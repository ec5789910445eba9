//! The calls for kept credentials.

use std::pin::pin;
use std::sync::{Arc, Mutex};

use baokit::{Client, Kept, KeptValue, Result};
use futures_util::StreamExt;
use serde_json::{Value, json};

use crate::calls::engines::certificate_request;
use crate::calls::{self, text};

/// The handles that a case's `keep` calls returned.
pub(crate) type Handles = Arc<Mutex<Vec<Kept>>>;

/// Runs a call. Those that need no handle are passed on to [`calls::call`].
pub(crate) async fn call(client: &Client, handles: &Handles, step: &Value) -> Result<Value> {
    let uri = || text(step, "uri");
    let kept = || handles.lock().unwrap()[usize::try_from(step["handle"].as_u64().unwrap()).unwrap()].clone();
    match text(step, "op") {
        "keep" => {
            let kept = match &step["certificate"] {
                Value::Null => client.keep(uri()).await?,
                fields => client.keep_certificate(uri(), &certificate_request(fields)).await?,
            };
            handles.lock().unwrap().push(kept);
            Ok(json!({}))
        }
        "kept_current" => kept().current().map(|value| kept_value(&value)),
        "kept_refresh" => kept().refresh().await.map(|value| kept_value(&value)),
        "kept_change" => {
            let mut changes = pin!(kept().changes());
            while let Some(value) = changes.next().await {
                if value.generation >= step["generation"].as_u64().unwrap() {
                    return Ok(kept_value(&value));
                }
            }
            Ok(json!({"ended": true}))
        }
        "kept_close" => {
            kept().close().await;
            Ok(json!({}))
        }
        _ => calls::call(client, step).await,
    }
}

fn kept_value(kept: &KeptValue) -> Value {
    json!({"value": kept.value.expose(), "generation": kept.generation, "reason": kept.reason.as_str()})
}
