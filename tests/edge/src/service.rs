//! Passes a job's `request` to the Secrets API.

use std::cell::RefCell;
use std::collections::BTreeMap;

use baokit::service::audit::{Event, Sink, SinkFailed};
use baokit::service::{Handler, Operation, Outcome};
use baokit::{Client, Enforcer, Result};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};

use crate::calls::text;

thread_local! {
    /// The handlers that jobs share, by name.
    static HANDLERS: RefCell<BTreeMap<String, Result<Handler>>> = const { RefCell::new(BTreeMap::new()) };
    static EVENTS: RefCell<Vec<Value>> = const { RefCell::new(Vec::new()) };
}

struct Recorder;

impl Sink for Recorder {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        EVENTS.with_borrow_mut(|events| events.push(json!(event)));
        Ok(())
    }
}

/// Returns the response's body and the audit events, or the error of creating the handler.
pub async fn serve(job: &Value) -> Value {
    let name = text(job, "share").to_owned();
    let handler = HANDLERS.with_borrow_mut(|all| all.entry(name).or_insert_with(|| handler(job)).clone());
    let handler = match handler {
        Ok(handler) => handler,
        Err(error) => return json!({"error": crate::describe(Err(error))}),
    };
    let given = &job["request"];
    let mut request = http::Request::builder().method(text(given, "method")).uri(text(given, "url"));
    for (name, value) in given["headers"].as_object().unwrap() {
        request = request.header(name, value.as_str().unwrap());
    }
    let content = Bytes::from(given["content"].as_str().unwrap_or_default().to_owned());
    let request = request.body(Full::new(content)).unwrap();
    let body = if let Some(uri) = job["read"].as_str() {
        match handler.run(&request.into_parts().0, uri, Operation::Read).await {
            Ok(Outcome::Value(found)) => json!({"value": found.value.expose()}),
            result => json!({"code": result.err().unwrap().code().as_str()}),
        }
    } else {
        let response = handler.handle(request).await;
        serde_json::from_slice(&response.into_body().collect().await.unwrap().to_bytes()).unwrap()
    };
    json!({"body": body, "events": EVENTS.take()})
}

fn handler(job: &Value) -> Result<Handler> {
    let env = &job["env"];
    #[cfg(target_os = "unknown")]
    let builder = {
        use worker::js_sys::{JSON, Reflect, global};

        let env = JSON::parse(&env.to_string()).unwrap();
        let builder = Enforcer::builder_from_worker_env(Client::from_worker_env(&env)?, &env)?;
        match job["fetcher"].as_str() {
            Some(name) => builder.fetcher(Reflect::get(&global(), &name.into()).unwrap()),
            None => builder,
        }
    };
    #[cfg(target_os = "wasi")]
    let builder = {
        let lookup = |name: &str| env[name].as_str().map(str::to_owned);
        let client: Client = baokit::Builder::from_lookup(baokit::Provider::OpenBao, lookup).build()?;
        Enforcer::builder_from_lookup(client, lookup)?
    };
    Handler::new(builder.sink(Recorder).build()?)
}
