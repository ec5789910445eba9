//! Builds core's settings from options and environment variables. Core validates them.

use baokit_core::config::{Pem, Settings, SettingsBuilder};
use baokit_core::{Code, Error};
use secrecy::ExposeSecret;
use wasm_bindgen::prelude::*;

use crate::host::is_cross_origin;
use crate::login::Supplier;
use crate::values::{js_error, pairs};

/// Replaces the advice of `TLS_FAILED` if the CA settings, which it names, would be rejected.
pub(crate) const TLS_ADVICE: &str = "make the runtime trust a private CA (NODE_EXTRA_CA_CERTS in Node and Bun, \
    DENO_CERT in Deno), or check the certificate's names and dates";

#[wasm_bindgen]
extern "C" {
    /// Looks up environment variables. The JavaScript side throws if a value has the wrong type.
    pub type Lookup;

    /// Returns the value of a variable, if it is set.
    #[wasm_bindgen(method, catch)]
    pub fn text(this: &Lookup, name: &str) -> Result<Option<String>, JsValue>;
}

#[wasm_bindgen(raw_module = "../tls.js")]
extern "C" {
    /// Returns `true` if [`connected`] can replace `transport`.
    #[wasm_bindgen(js_name = acceptsTlsSettings)]
    pub(crate) fn accepts_tls_settings(transport: &JsValue) -> bool;

    /// Returns a Node transport with these TLS settings, a [`Refusal`], or undefined if the runtime isn't Node.
    fn connected(
        ca: Option<&str>,
        certificate: Option<&str>,
        key: Option<&str>,
        server_name: Option<&str>,
        verify: bool,
    ) -> JsValue;

    /// The TLS setting that can't be used (`ca`, `cert` or `key`), and why.
    type Refusal;

    /// Returns `None` for a transport.
    #[wasm_bindgen(method, getter)]
    fn part(this: &Refusal) -> Option<String>;
    #[wasm_bindgen(method, getter)]
    fn reason(this: &Refusal) -> String;
}

#[wasm_bindgen(raw_module = "../settings.js")]
extern "C" {
    /// Logs a warning about the settings, with their names in camelCase.
    #[wasm_bindgen(js_name = warnOfSetting)]
    pub fn warn_of_setting(text: &str);
    #[wasm_bindgen(js_name = camelCase)]
    fn camel_case(text: &str) -> String;
}

#[wasm_bindgen(raw_module = "../proxy.js")]
extern "C" {
    #[wasm_bindgen(js_name = warnIfProxyIsBypassed)]
    fn warn_if_proxy_is_bypassed(setting: &str, nodes: Vec<String>);
}

/// Builds a client's settings. Options override `env`. `options` has alternating names and values, so the lists `urls`
/// and `mounts` are passed separately.
pub fn settings(
    provider: Option<String>,
    options: &[String],
    urls: Option<Vec<String>>,
    mounts: Option<Vec<String>>,
    env: Option<&Lookup>,
    supplier: Option<&Supplier>,
) -> Result<Settings, JsValue> {
    let mut builder = read_environment(provider, env)?.has_environment(env.is_some());
    for (name, value) in pairs(options) {
        builder = builder.option(name, value);
    }
    if let Some(urls) = urls {
        builder = builder.urls(urls);
    }
    if let Some(mounts) = mounts {
        builder = builder.allowed_mounts(mounts);
    }
    if let Some(supplier) = supplier {
        builder = supplier.apply(builder, pairs(options).map(|(name, _)| name)).map_err(js_error)?;
    }
    let settings = builder.build().map_err(js_error)?;
    // A Secrets API reads with its own consistency.
    if is_cross_origin(&settings) && !settings.is_via_secrets_api() {
        return settings.for_page().map_err(js_error);
    }
    Ok(settings)
}

/// Reads the environment variables. Exceptions from `env` propagate to the caller.
fn read_environment(provider: Option<String>, env: Option<&Lookup>) -> Result<SettingsBuilder, JsValue> {
    SettingsBuilder::from_environment(provider.as_deref(), |key| env.map_or(Ok(None), |env| env.text(key)))
}

/// Returns the transport for a client: `transport` itself, or a Node transport if TLS settings require it and the
/// application gave no `fetch`. Any other connection setting is an error that names the setting. TLS settings are
/// ignored if no node uses `https`.
pub(crate) fn connect(settings: &Settings, transport: JsValue) -> Result<JsValue, JsValue> {
    let (tls, nodes) = (settings.tls(), settings.nodes());
    let warn_of_proxy = |setting: &str| {
        warn_if_proxy_is_bypassed(&camel_case(setting), nodes.iter().map(|node| node.as_str().to_owned()).collect());
    };
    let is_node = !transport.is_undefined() && !transport.is_function();
    let Some(mut setting) = settings.connection_setting() else {
        if is_node {
            warn_of_proxy("transport");
        }
        return Ok(transport);
    };
    let mut with_tls = JsValue::UNDEFINED;
    if accepts_tls_settings(&transport)
        && settings.proxy().is_none()
        && nodes.iter().all(|node| node.socket().is_none())
    {
        let client = tls.client();
        let (certificate, key) = (client.map(|it| text(&it.certificate)), client.map(|it| text(&it.key)));
        with_tls = connected(tls.own_ca().map(text), certificate, key, tls.server_name(), tls.verify());
    }
    let sender = if is_node { "the Node transport" } else { "fetch" };
    let mut reason = format!("{sender} can't use this setting: remove it");
    if tls.own_ca().is_some() && setting == tls.ca_setting() {
        reason += ", and give the CA file to the runtime (NODE_EXTRA_CA_CERTS in Node and Bun, DENO_CERT in Deno)";
    }
    if !with_tls.is_undefined() {
        let refusal: &Refusal = with_tls.unchecked_ref();
        setting = match refusal.part().as_deref() {
            None => {
                warn_of_proxy(setting);
                return Ok(with_tls);
            }
            Some("ca") => tls.ca_setting(),
            Some("cert") => tls.client_settings().0,
            Some(_) => tls.client_settings().1,
        };
        reason = format!("it can't be used: {}", refusal.reason());
    }
    Err(js_error(Error::new(Code::InvalidSetting).about(setting.to_owned()).because(reason)))
}

fn text(pem: &Pem) -> &str {
    match pem {
        Pem::File(path) => path,
        Pem::Text(text) => text.expose_secret(),
    }
}
