//! The client, and how it runs its operations, which [`crate::operations`] has.

use std::rc::Rc;

use baokit_wasm_host::{
    DpopKey, FetchHost, Lookup, Promise, js_error, read_environment, settings, start, to_js, warn_of_setting,
};
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::shapes;
use crate::values::parts_of_prefix;

pub(crate) type Core = baokit_core::Client<FetchHost>;

/// The settings that an environment gives, without the credential. Makes no client.
#[wasm_bindgen(js_name = describeSettings)]
pub fn describe_settings(env: &Lookup, provider: Option<String>) -> Result<JsValue, JsValue> {
    to_js(&read_environment(provider, Some(env))?.build().map_err(js_error)?.describe())
}

/// A client of one OpenBao cluster.
#[wasm_bindgen]
#[derive(Clone)]
pub struct Client(Rc<Core>);

impl Client {
    pub(crate) fn core(&self) -> &Core {
        &self.0
    }

    /// Runs an operation on the client, and returns its promise. It begins before this returns. All operations have the options
    /// `signal` and `timeout`.
    pub(crate) fn run<F: Future<Output = Promise> + 'static>(
        &self,
        options: impl Into<JsValue>,
        operation: impl FnOnce(Rc<Core>) -> F,
    ) -> Promise {
        let (core, signal) = self.limited(&options.into())?;
        Ok(start(operation(core), signal, self.0.host().token_function()))
    }

    /// The client with the deadline of one call, and the signal that ends the call.
    fn limited(&self, options: &JsValue) -> Result<(Rc<Core>, JsValue), JsValue> {
        let timeout = shapes::time(Some(options), "timeout")?;
        let core = timeout.map_or_else(|| self.0.clone(), |timeout| Rc::new(self.0.timeout(timeout)));
        Ok((core, shapes::signal(options)?))
    }
}

#[wasm_bindgen]
impl Client {
    /// A client with these options, which overrule the environment if there is one; see `settings`. `token` is a function that
    /// returns it, or undefined.
    #[allow(clippy::too_many_arguments, reason = "client.js gives them names")]
    #[wasm_bindgen(constructor, skip_typescript)]
    pub fn new(
        provider: Option<String>,
        options: Vec<String>,
        urls: Option<Vec<String>>,
        mounts: Option<Vec<String>>,
        env: Option<Lookup>,
        fetch: JsValue,
        token: JsValue,
        dpop_key: Option<DpopKey>,
    ) -> Result<Client, JsValue> {
        let options = Zeroizing::new(options);
        let settings = settings(provider, &options, urls, mounts, env.as_ref(), !token.is_undefined())?;
        for warning in settings.warnings() {
            warn_of_setting(&format!("{}: {}", warning.code().as_str(), warning.text()));
        }
        Ok(Client(Rc::new(Core::new(
            FetchHost::new(fetch, token).with_dpop_key(dpop_key).connecting(&settings)?,
            settings,
        ))))
    }

    /// The settings, without the credential.
    #[wasm_bindgen(skip_typescript)]
    pub fn settings(&self) -> Result<JsValue, JsValue> {
        to_js(&self.0.settings().describe())
    }

    /// Parses a prefix, and checks with the tenant guard that its mount is allowed. Returns its parts.
    #[wasm_bindgen(js_name = admitPrefix, skip_typescript)]
    pub fn admit_prefix(&self, text: &str) -> Result<JsValue, JsValue> {
        let admitted = self.0.settings().admit_prefix(text).map_err(js_error)?;
        to_js(&parts_of_prefix(admitted.prefix()))
    }

    /// Wipes token and credential.
    #[wasm_bindgen(skip_typescript)]
    pub fn close(&self) {
        self.0.close();
    }

    /// The KVv2 engine at a mount.
    #[wasm_bindgen(skip_typescript)]
    pub fn kv2(&self, mount: &str) -> Kv2 {
        Kv2 { client: self.clone(), mount: mount.into() }
    }
}

/// The KVv2 engine at one mount.
#[wasm_bindgen]
pub struct Kv2 {
    client: Client,
    mount: Rc<str>,
}

impl Kv2 {
    /// As [`Client::run`], with the mount.
    pub(crate) fn run<F: Future<Output = Promise> + 'static>(
        &self,
        options: impl Into<JsValue>,
        operation: impl FnOnce(Rc<Core>, Rc<str>) -> F,
    ) -> Promise {
        let mount = self.mount.clone();
        self.client.run(options, |core| operation(core, mount))
    }
}
