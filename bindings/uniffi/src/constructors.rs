//! The client's constructors. Without a `transport`, they select the Rust one, which the mobile build lacks.

use std::collections::HashMap;
use std::sync::Arc;

use baokit_core::config::Options;

use crate::client::Client;
use crate::dpop::DpopKey;
use crate::error::Result;
use crate::settings::{builder, check_secrets_api_options, from_env};
use crate::token_source::TokenSource;
use crate::transport::Transport;

#[uniffi::export]
impl Client {
    /// Creates a client from environment variables. Sends no request: the client logs in on its first call.
    /// `token_from` overrides the environment's credential.
    #[uniffi::constructor(default(provider = "openbao+kv2", token_from = None, transport = None))]
    pub fn from_env(
        env: HashMap<String, String>,
        provider: String,
        token_from: Option<Arc<dyn TokenSource>>,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<Self> {
        Self::from_settings(from_env(env, provider, token_from)?, transport)
    }

    /// Creates a client. Omitted settings use their defaults. `more` takes the settings that have no parameter here,
    /// such as `proxy` and `auth_method`. `token_from` supplies the token and overrides other credentials.
    #[allow(clippy::too_many_arguments, reason = "they are named arguments with defaults in both languages")]
    #[uniffi::constructor(default(
        url = None, urls = None, token = None, role_id = None, secret_id = None, namespace = None, ca_pem = None,
        client_certificate_pem = None, client_key_pem = None, verify_tls = None, timeout = None,
        renewal_threshold = None, pool_size = None, max_concurrent = None, tenant_id = None, allowed_mounts = None,
        accept_legacy = None, provider = "openbao+kv2", more = None, token_from = None, transport = None
    ))]
    pub fn new(
        url: Option<String>,
        urls: Option<Vec<String>>,
        token: Option<String>,
        role_id: Option<String>,
        secret_id: Option<String>,
        namespace: Option<String>,
        ca_pem: Option<String>,
        client_certificate_pem: Option<String>,
        client_key_pem: Option<String>,
        verify_tls: Option<bool>,
        timeout: Option<f64>,
        renewal_threshold: Option<f64>,
        pool_size: Option<u32>,
        max_concurrent: Option<u32>,
        tenant_id: Option<String>,
        allowed_mounts: Option<Vec<String>>,
        accept_legacy: Option<bool>,
        provider: String,
        more: Option<HashMap<String, String>>,
        token_from: Option<Arc<dyn TokenSource>>,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<Self> {
        let options = Options {
            provider: Some(provider),
            url,
            urls,
            token,
            role_id,
            secret_id,
            namespace,
            ca_pem,
            client_certificate_pem,
            client_key_pem,
            verify_tls,
            timeout,
            renewal_threshold,
            pool_size: pool_size.map(f64::from),
            max_concurrent: max_concurrent.map(f64::from),
            tenant_id,
            allowed_mounts,
            accept_legacy,
        };
        Self::from_settings(builder(options, more, token_from, |_| None)?.has_environment(false).build()?, transport)
    }

    /// Creates a client that calls a Secrets API instead of OpenBao, and so needs no cluster credential. `token_from`
    /// supplies access tokens, and `dpop_key` is the key that they are bound to. `more` takes other settings by name,
    /// such as `timeout`.
    #[uniffi::constructor(default(dpop_key = None, allowed_mounts = None, more = None, transport = None))]
    pub fn via_secrets_api(
        url: String,
        token_from: Arc<dyn TokenSource>,
        dpop_key: Option<DpopKey>,
        allowed_mounts: Option<Vec<String>>,
        more: Option<HashMap<String, String>>,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<Self> {
        check_secrets_api_options(|name| more.as_ref().is_some_and(|more| more.contains_key(name)))?;
        let options = Options { allowed_mounts, ..Options::default() };
        let mut builder = builder(options, more, Some(token_from), |_| None)?.secrets_api(url);
        if let Some(key) = &dpop_key {
            builder = builder.dpop_key(key.downgrade()?);
        }
        let client = Self::from_settings(builder.build()?, transport)?;
        client.core.host().retain(dpop_key);
        Ok(client)
    }
}
