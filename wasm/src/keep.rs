//! Credentials that stay valid. `npm/kept.js` has the handles that users get.

use std::sync::Arc;

use baokit_core::pool::PoolCredential;
use baokit_core::{Code, Error, Host, Kept};
use baokit_wasm_host::{FetchHost, Promise, js_error, spawn};
use wasm_bindgen::prelude::*;

use crate::client::Client;
use crate::engines::certificate_request;
use crate::pool::RawPool;
use crate::results::js_result;
use crate::shapes::{Uri, time};

#[wasm_bindgen]
impl Client {
    /// Obtains a credential, or a certificate if `common_name` is given, and starts its upkeep. If the runtime has no
    /// background tasks, each call does the upkeep that is due instead.
    #[wasm_bindgen(skip_typescript)]
    pub fn keep(&self, uri: &Uri, common_name: Option<String>, options: JsValue) -> Promise {
        let (client, uri) = (self.clone(), uri.text()?);
        let request = common_name.map(|name| certificate_request(name, Some(&options))).transpose()?;
        self.run(options, |core| async move {
            let kept = match request {
                Some(request) => core.keep_certificate(uri, &request).await,
                None => core.keep(uri).await,
            };
            let mut kept = kept.map_err(js_error)?;
            // Other callers share the handle, so it must not have this call's timeout.
            kept.reset_timeout();
            if core.host().wakes_across_tasks() {
                spawn(kept.upkeep());
            }
            #[allow(clippy::arc_with_non_send_sync, reason = "`PoolCredential` takes an `Arc`")]
            Ok(RawKept { client, kept: Arc::new(kept) }.into())
        })
    }
}

/// Returns the error of a handle that was closed, or whose client was.
#[wasm_bindgen(js_name = closedHandle, skip_typescript)]
#[must_use]
pub fn closed_handle(uri: String) -> JsValue {
    js_error(Error::new(Code::ClientClosed).about(uri).because("the handle or its client was closed"))
}

/// Core's handle for a credential.
#[wasm_bindgen(skip_typescript)]
pub struct RawKept {
    client: Client,
    kept: Arc<Kept<FetchHost>>,
}

#[wasm_bindgen]
impl RawKept {
    /// Returns the valid value, without a request.
    #[wasm_bindgen(skip_typescript)]
    pub fn current(&self) -> Result<JsValue, JsValue> {
        js_result(self.kept.current())
    }

    /// Returns the state for one connection pool.
    #[wasm_bindgen(js_name = forPool, skip_typescript)]
    pub fn for_pool(&self) -> RawPool {
        RawPool::new(self.client.clone(), PoolCredential::new(self.kept.clone()))
    }

    /// Waits for a value with a later generation than `seen`.
    #[wasm_bindgen(js_name = nextChange, skip_typescript)]
    pub fn next_change(&self, seen: u32, options: JsValue) -> Promise {
        let kept = self.kept.clone();
        self.client.run(options, |_| async move { js_result(kept.next_change(seen.into()).await) })
    }

    /// Reports that the value was rejected, and waits for a new one.
    #[wasm_bindgen(skip_typescript)]
    pub fn refresh(&self, options: JsValue) -> Promise {
        let kept = self.kept.clone();
        self.client.run(options, |_| async move { js_result(kept.refresh().await) })
    }

    /// Closes the handle, and revokes the leases if it is the last.
    #[wasm_bindgen(skip_typescript)]
    pub fn close(&self, options: JsValue) -> Promise {
        let (kept, timeout) = (self.kept.clone(), time(Some(&options), "timeout")?);
        self.client.run(options, |_| async move {
            match timeout {
                Some(timeout) => kept.close_within(timeout).await,
                None => kept.close().await,
            }
            Ok(JsValue::UNDEFINED)
        })
    }
}
