//! Cloudflare Workers: clocks, randomness and variables. It doesn't depend on the crate `worker`, so it works
//! with any version of that.

mod fetch;
mod js;
mod timer;

use std::cell::Cell;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baokit_core::http::{Failure, FailureKind};
use baokit_core::uri::Provider;
use baokit_core::{Code, Error, Now, Result};
use js_sys::{Date, Reflect};
use send_wrapper::SendWrapper;
use wasm_bindgen::{JsCast, JsValue};

pub(super) use self::fetch::send;
pub(super) use self::timer::sleep;
use super::NativeHost;
use crate::client::{Builder, Client};

pub(super) const LIMITS_CONNECTIONS: bool = true;

/// Each incoming request has its own I/O context.
pub(super) const WAKES_ACROSS_TASKS: bool = false;

pub(super) const CONNECTION_ADVICE: &str = "remove the setting; use a certificate from a public CA, or pass a \
     binding to with_fetcher: Workers VPC also trusts Cloudflare's Origin CA, and your own workerd can trust any CA";

/// The binding that replaces the global `fetch`, once it is set.
pub(super) type SharedFetcher = Arc<OnceLock<SendWrapper<js::Fetcher>>>;

/// The most bytes that `getRandomValues` fills in one call.
const MAX_RANDOM_BYTES: usize = 65_536;

impl Client {
    /// Creates a client from a Worker's variables and secrets, which have the names of the environment variables. Pass
    /// the `worker::Env` of a handler.
    ///
    /// # Errors
    /// [`Code::MissingSetting`] or [`Code::InvalidSetting`], with the name of the variable.
    pub fn from_worker_env(env: &JsValue) -> Result<Self> {
        Self::builder_from_worker_env(env).build()
    }

    /// Returns a builder initialized like [`Client::from_worker_env`], whose settings can be extended or overridden.
    pub fn builder_from_worker_env(env: &JsValue) -> Builder {
        Builder::from_fallible_lookup(Provider::OpenBao, |name| variable(env, name))
    }

    /// Sends the requests of this client and its clones through a binding instead of the global `fetch`, for example to
    /// reach a private network. Pass a `worker::Fetcher`, such as `env.service("CLUSTER")?`.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] if `fetcher` has no method `fetch`, or if the client already has a fetcher.
    pub fn with_fetcher(self, fetcher: impl Into<JsValue>) -> Result<Self> {
        self.host().set_fetcher(fetcher.into())?;
        Ok(self)
    }
}

impl NativeHost {
    pub(crate) fn set_fetcher(&self, fetcher: JsValue) -> Result<()> {
        let invalid = |reason| Error::new(Code::InvalidSetting).about("fetcher").because(reason);
        if !Reflect::get(&fetcher, &"fetch".into()).is_ok_and(|fetch| fetch.is_function()) {
            return Err(invalid("it has no method fetch").with_advice("pass a service binding"));
        }
        let fetcher = SendWrapper::new(fetcher.unchecked_into());
        self.fetcher.set(fetcher).map_err(|_| invalid("it is already set").with_advice("create another client"))
    }
}

/// Returns a variable as a string. `wrangler.toml` can also hold numbers and booleans.
pub(crate) fn variable(env: &JsValue, name: &str) -> Result<Option<String>> {
    let invalid = |reason| Error::new(Code::InvalidSetting).about(name.to_owned()).because(reason);
    let value = Reflect::get(env, &name.into()).map_err(|_| invalid("the argument isn't a Worker's Env"))?;
    if value.is_undefined() || value.is_null() {
        return Ok(None);
    }
    let text = value
        .as_string()
        .or_else(|| value.as_f64().map(|number| number.to_string()))
        .or_else(|| value.as_bool().map(|flag| flag.to_string()));
    let advice = "write its value as in an environment variable, or read a binding yourself and pass it to the builder";
    text.map(Some).ok_or_else(|| invalid("it is a list, an object or a binding, not a string").with_advice(advice))
}

pub(super) fn now() -> Now {
    thread_local!(static LATEST: Cell<Duration> = const { Cell::new(Duration::ZERO) });

    let wall = Duration::try_from_secs_f64(Date::now() / 1000.0).unwrap_or_default();
    // Workers have only this clock. Each request sees the time of its own last I/O, so it can go back between them.
    let monotonic = LATEST.get().max(wall);
    LATEST.set(monotonic);
    Now { monotonic, wall }
}

pub(super) fn random(buffer: &mut [u8]) -> Result<(), Failure> {
    let filled = buffer.chunks_mut(MAX_RANDOM_BYTES).try_for_each(js::get_random_values);
    filled.map_err(|error| Failure::new(FailureKind::Denied, js::message(&error)))
}
