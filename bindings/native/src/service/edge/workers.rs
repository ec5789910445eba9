//! An enforcer's settings, fetcher and audit log on Cloudflare Workers.

use baokit_core::config::parse::with_fallible_lookup;
use baokit_service::audit::{Event, Sink, SinkFailed};
use js_sys::Object;
use wasm_bindgen::prelude::*;

use crate::edge::worker_variable;
use crate::service::{Enforcer, EnforcerBuilder};
use crate::{Client, Result};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_namespace = console)]
    fn log(line: &str) -> Result<(), JsValue>;
}

impl Enforcer {
    /// Returns a builder initialized from a Worker's variables and secrets, which have the names of the environment
    /// variables. Pass the `worker::Env` of a handler.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting) or [`Code::InvalidSetting`](crate::Code::InvalidSetting),
    /// with the name of the variable.
    pub fn builder_from_worker_env(client: Client, env: &JsValue) -> Result<EnforcerBuilder> {
        let variable = |name: &str| worker_variable(env, name);
        let builder = with_fallible_lookup(variable, |lookup| Self::builder_from_lookup(client, lookup))??;
        let names = Object::keys(env.unchecked_ref::<Object>());
        Ok(builder.check_spelling(names.iter().filter_map(|name| name.as_string()), &[]))
    }
}

impl EnforcerBuilder {
    /// Sends the requests to the issuer and the PDP through a binding, like [`Client::with_fetcher`]. By default they
    /// use the global `fetch`, even if the client has a fetcher.
    #[must_use]
    pub fn fetcher(mut self, fetcher: impl Into<JsValue>) -> Self {
        self.fetcher = Some(fetcher.into());
        self
    }
}

/// An audit sink that passes each event to `console.log`, as one line of JSON.
#[derive(Clone, Copy, Debug, Default)]
pub struct Console;

impl Sink for Console {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let line = serde_json::to_string(event).map_err(|_| SinkFailed)?;
        log(&line).map_err(|_| SinkFailed)
    }
}
