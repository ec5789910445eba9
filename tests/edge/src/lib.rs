//! Runs a job, given as JSON, through the Rust client on a WebAssembly runtime. README.md has the format.

#![cfg(target_family = "wasm")]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "../../../bindings/native/tests/vectors/calls.rs"]
mod calls;
mod entry;
mod service;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use baokit::{CacheConfig, Client, Provider, Result};
use baokit_core::{Host, within};
use futures_util::future::join_all;
use serde_json::{Value, json};

use calls::text;

/// The clients that jobs share, by name.
static CLIENTS: Mutex<BTreeMap<String, Result<Client>>> = Mutex::new(BTreeMap::new());

async fn run(job: &[u8]) -> String {
    let job: Value = serde_json::from_slice(job).unwrap();
    if job["request"].is_object() {
        return service::serve(&job).await.to_string();
    }
    let client = match job["share"].as_str() {
        Some(name) => CLIENTS.lock().unwrap().entry(name.to_owned()).or_insert_with(|| client(&job)).clone(),
        None => client(&job),
    };
    let client = match client {
        Ok(client) => client,
        Err(error) => return json!({"error": describe(Err(error))}).to_string(),
    };
    let mut results = Vec::new();
    for step in job["steps"].as_array().unwrap() {
        let once = || async { describe(call(&client, step).await) };
        results.push(match step["parallel"].as_u64() {
            Some(count) => join_all((0..count).map(|_| once())).await.into(),
            None => once().await,
        });
    }
    json!({"results": results}).to_string()
}

fn client(job: &Value) -> Result<Client> {
    #[cfg(target_os = "unknown")]
    if job["worker_env"] == true {
        return Client::from_worker_env(&worker::js_sys::JSON::parse(&job["env"].to_string()).unwrap());
    }
    if let Some(seconds) = job["cache_ttl"].as_u64() {
        let builder = baokit::Builder::from_lookup(Provider::OpenBao, |name| job["env"][name].as_str().map(Into::into));
        return builder.cache(CacheConfig::new(Duration::from_secs(seconds))).build();
    }
    match job["secrets_api"].as_str() {
        Some(url) => Client::via_secrets_api(url, async || Ok::<_, String>("access-token")),
        None => calls::client(job, &job["env"]),
    }
}

async fn call(client: &Client, step: &Value) -> Result<Value> {
    let duration = || Duration::from_secs_f64(step["seconds"].as_f64().unwrap());
    match text(step, "op") {
        "sleep" => {
            client.host().sleep(duration()).await;
            Ok(json!({}))
        }
        "cancel" => {
            let result = within(client.host(), duration(), Box::pin(calls::call(client, &step["call"]))).await;
            result.unwrap_or_else(|| Ok(json!({"cancelled": true})))
        }
        "keep" => client.keep(text(step, "uri")).await.map(|_| json!({})),
        "rotate_generated" => Ok(json!(client.rotate_with(text(step, "uri"), &client.rotation()).await?)),
        _ => Box::pin(calls::call(client, step)).await,
    }
}

/// Returns the result as the shared vectors expect it, and adds an error's message.
fn describe(result: Result<Value>) -> Value {
    result.unwrap_or_else(|error| {
        let mut described = calls::error_json(&error);
        described["message"] = error.to_string().into();
        described["attempts"] = error.tries().into();
        described
    })
}
