//! The dev server for JavaScript: the sans-IO model, which is served through a `fetch` function.
//!
//! It is a separate module to keep it out of the main one. `npm/testing.js` wraps it in the public `DevServer` class.

use std::time::Duration;

use baokit_devserver::model::{Model, Request, Response};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    /// A `[name, value]` pair, as `Headers` uses it.
    pub type Header;

    #[wasm_bindgen(js_namespace = Array, js_name = of)]
    fn header(name: &str, value: &str) -> Header;
    #[wasm_bindgen(method, indexing_getter)]
    fn get(this: &Header, index: u32) -> String;
}

/// The state of one server.
#[wasm_bindgen]
pub struct RawServer(Model);

#[wasm_bindgen]
impl RawServer {
    /// Creates a server. `seed` determines the IDs that it generates.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(seed: u32, root_token: &str) -> Self {
        Self(Model::new(seed.into(), root_token))
    }

    /// Handles a request. `now_milliseconds` is the Unix time.
    pub fn handle(
        &mut self,
        now_milliseconds: f64,
        method: String,
        target: String,
        headers: Vec<Header>,
        body: Vec<u8>,
    ) -> RawResponse {
        let now = Duration::try_from_secs_f64(now_milliseconds / 1000.0).unwrap_or_default();
        let headers = headers.iter().map(|header| (header.get(0), header.get(1)));
        let request = Request { method, target, headers: headers.collect(), body };
        RawResponse(self.0.handle(now, &request))
    }

    /// Seals the server: all but the status endpoints respond with 503.
    pub fn seal(&mut self) {
        self.0.seal();
    }

    /// Unseals the server.
    pub fn unseal(&mut self) {
        self.0.unseal();
    }

    /// Revokes a token.
    pub fn revoke(&mut self, token: &str) {
        self.0.revoke(token);
    }
}

/// An HTTP response.
#[wasm_bindgen]
pub struct RawResponse(Response);

#[wasm_bindgen]
impl RawResponse {
    /// Returns the status code.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn status(&self) -> u16 {
        self.0.status
    }

    /// Returns the headers as `[name, value]` pairs.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn headers(&self) -> Vec<Header> {
        self.0.headers.iter().map(|(name, value)| header(name, value)).collect()
    }

    /// Returns a copy of the body.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn body(&self) -> Vec<u8> {
        self.0.body.clone()
    }
}
