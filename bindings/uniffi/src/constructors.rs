//! The client's constructors, besides `build_client`. Without a `transport`, they select the Rust one, which the mobile
//! build lacks.

use std::collections::HashMap;
use std::sync::Arc;

use crate::client::Client;
use crate::dpop::DpopKey;
use crate::error::Result;
use crate::options::{builder, invalid};
use crate::settings::{check_secrets_api_options, from_env};
use crate::token_source::{TokenSource, token_function};
use crate::transport::Transport;
use crate::value::Value;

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
        let options = more.into_iter().flatten().map(|(name, value)| (name, Value::Text { value }));
        let options: HashMap<_, _> = options.collect();
        check_secrets_api_options(|name| options.contains_key(name))?;
        if allowed_mounts.is_some() && options.contains_key("allowed_mounts") {
            return Err(invalid("allowed_mounts", "it is set both as an argument and by name: remove one").into());
        }
        let mut builder = builder(options, HashMap::new())?.token_from(token_function(token_from)).secrets_api(url);
        if let Some(mounts) = allowed_mounts {
            builder = builder.allowed_mounts(mounts);
        }
        if let Some(key) = &dpop_key {
            builder = builder.dpop_key(key.downgrade()?);
        }
        let client = Self::from_settings(builder.build()?, transport)?;
        client.core.host().retain(dpop_key);
        Ok(client)
    }
}
