//! The audit sink, which passes events to `npm/audit-log.js`.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;

use baokit_service::audit::{Event, Metrics, Sink, SinkFailed};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    /// Calls the application's audit function, and tracks its failures.
    #[derive(Clone)]
    pub type AuditLog;

    /// Records an event. If the function is async, adds a promise to the array `pending`, unless that is undefined.
    #[wasm_bindgen(method, js_name = record)]
    fn record_json(this: &AuditLog, event: &str, pending: &JsValue);
    /// Returns `true` if the latest call with a known outcome failed.
    #[wasm_bindgen(method, js_name = isFailing)]
    fn has_failed(this: &AuditLog) -> bool;
    /// Returns the number of failures since the previous call.
    #[wasm_bindgen(method, js_name = takeFailures)]
    fn take_failures(this: &AuditLog) -> u32;
}

thread_local! {
    /// The array for the audit promises of the request that is being polled.
    static PENDING: RefCell<JsValue> = const { RefCell::new(JsValue::UNDEFINED) };
}

impl AuditLog {
    /// Adds the new failures to `metrics`. JavaScript can't push them: a promise may outlive its service.
    pub(crate) fn count_failures(&self, metrics: &Metrics) {
        for _ in 0..self.take_failures() {
            metrics.sink_failed();
        }
    }
}

impl Sink for AuditLog {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let event = serde_json::to_string(event).map_err(|_| SinkFailed)?;
        // Clone it, because the audit function may start another request.
        let pending = PENDING.with_borrow(JsValue::clone);
        self.record_json(&event, &pending);
        Ok(())
    }

    /// This turns off the enforcer's retry in readiness checks, so `npm/service.js` starts its own.
    fn is_failing(&self) -> Option<bool> {
        Some(self.has_failed())
    }
}

/// Runs a request, and adds the promises of its audit events to the array `pending`. On Workers, only the request that
/// started a promise can keep it alive, and concurrent requests share the sink.
pub async fn collect_promises<T>(pending: JsValue, request: impl Future<Output = T>) -> T {
    let mut request = pin!(request);
    poll_fn(|context| {
        let outer = PENDING.replace(pending.clone());
        let result = request.as_mut().poll(context);
        PENDING.set(outer);
        result
    })
    .await
}
