//! The client, and how it runs operations. The operations themselves are in [`crate::operations`].

use std::rc::Rc;

use baokit_core::TokenOrigin;
use baokit_wasm_host::{
    DpopKey, FetchHost, Lookup, Promise, Supplier, js_error, keep_token_alive, settings, start, to_js, warn_of_setting,
};
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::shapes;
use crate::values::parts_of_prefix;

pub(crate) type Core = baokit_core::Client<FetchHost>;

/// Returns the settings in `env`, without the credential. Doesn't create a client.
#[wasm_bindgen(js_name = describeSettings)]
pub fn describe_settings(env: &Lookup, provider: Option<String>) -> Result<JsValue, JsValue> {
    to_js(&settings(provider, &[], None, None, Some(env), None)?.describe())
}

/// A client of one OpenBao cluster.
#[wasm_bindgen]
#[derive(Clone)]
pub struct Client(Rc<Core>);

impl Client {
    pub(crate) fn core(&self) -> &Core {
        &self.0
    }

    /// Starts an operation immediately, like [`start`]. Applies the options `signal` and `timeout`, which all
    /// operations accept.
    pub(crate) fn run<F: Future<Output = Promise> + 'static>(
        &self,
        options: impl Into<JsValue>,
        operation: impl FnOnce(Rc<Core>) -> F,
    ) -> Promise {
        let (core, signal) = self.apply_options(&options.into())?;
        Ok(start(operation(core), signal, self.0.host().token_function()))
    }

    /// Returns the client with the call's timeout applied, and the call's abort signal.
    fn apply_options(&self, options: &JsValue) -> Result<(Rc<Core>, JsValue), JsValue> {
        let timeout = shapes::time(Some(options), "timeout")?;
        let core = timeout.map_or_else(|| self.0.clone(), |timeout| Rc::new(self.0.timeout(timeout)));
        Ok((core, shapes::signal(options)?))
    }
}

#[wasm_bindgen]
impl Client {
    /// Creates a client. Options override `env`; see `settings`.
    #[allow(clippy::too_many_arguments, reason = "client.js wraps them in an options object")]
    #[wasm_bindgen(constructor, skip_typescript)]
    pub fn new(
        provider: Option<String>,
        options: Vec<String>,
        urls: Option<Vec<String>>,
        mounts: Option<Vec<String>>,
        env: Option<Lookup>,
        transport: JsValue,
        supplier: &Supplier,
        dpop_key: Option<DpopKey>,
    ) -> Result<Client, JsValue> {
        let options = Zeroizing::new(options);
        let settings = settings(provider, &options, urls, mounts, env.as_ref(), Some(supplier))?;
        for warning in settings.warnings() {
            warn_of_setting(&format!("{}: {}", warning.code().as_str(), warning.text()));
        }
        let host = FetchHost::new(transport, supplier, &settings)?.with_dpop_key(dpop_key);
        let core = Rc::new(Core::new(host.with_connection_settings(&settings)?, settings));
        if core.settings().keeps_token_alive() {
            keep_token_alive(core.clone())?;
        }
        Ok(Client(core))
    }

    /// Creates a closed client, which serves later calls in place of one that was freed. Logs no warnings.
    /// `is_unrevoked_token_own` comes from the method of that name.
    #[wasm_bindgen(skip_typescript)]
    pub fn closed(
        provider: Option<String>,
        options: Vec<String>,
        urls: Option<Vec<String>>,
        mounts: Option<Vec<String>>,
        supplier: &Supplier,
        is_unrevoked_token_own: Option<bool>,
    ) -> Result<Client, JsValue> {
        let settings = settings(provider, &options, urls, mounts, None, Some(supplier))?;
        let host = FetchHost::new(JsValue::UNDEFINED, supplier, &settings)?;
        let client = Client(Rc::new(Core::new(host, settings)));
        let origin = |is_own| if is_own { TokenOrigin::OwnLogin } else { TokenOrigin::Supplied };
        client.0.close_with_unrevoked_token(is_unrevoked_token_own.map(origin));
        client.0.host().disconnect();
        Ok(client)
    }

    /// Returns whether the token that this closed client didn't revoke came from its own login, if there is one.
    #[wasm_bindgen(js_name = isUnrevokedTokenOwn, skip_typescript)]
    pub fn is_unrevoked_token_own(&self) -> Option<bool> {
        self.0.unrevoked_token().map(|origin| origin == TokenOrigin::OwnLogin)
    }

    /// Returns `true` once `close`, `logOut` or `revokeSelf` has closed the client.
    #[wasm_bindgen(js_name = isClosed, skip_typescript)]
    pub fn is_closed(&self) -> bool {
        self.0.host().is_disconnected()
    }

    /// Returns `true` if the client's node is a Secrets API.
    #[wasm_bindgen(js_name = isViaSecretsApi, skip_typescript)]
    pub fn is_via_secrets_api(&self) -> bool {
        self.0.settings().is_via_secrets_api()
    }

    /// Returns the settings, without the credential.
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

    /// Wipes the token and the credential, and closes the client's own connections.
    #[wasm_bindgen(skip_typescript)]
    pub fn close(&self) {
        self.0.close();
        self.0.host().disconnect();
    }

    /// Returns the KVv2 engine at `mount`.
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
    /// Like [`Client::run`], but also passes the mount.
    pub(crate) fn run<F: Future<Output = Promise> + 'static>(
        &self,
        options: impl Into<JsValue>,
        operation: impl FnOnce(Rc<Core>, Rc<str>) -> F,
    ) -> Promise {
        let mount = self.mount.clone();
        self.client.run(options, |core| operation(core, mount))
    }
}
