//! The JVM's forms of the calls that have many arguments. Each takes a record instead.
//!
//! On arm64, the ninth and later arguments go on the stack, where JNA's libffi overwrites its own copies of the buffers
//! that are passed by value. So an export that the JVM calls has at most 8, including `self` and UniFFI's call status.
//! `uniffi.toml` excludes the long forms for Kotlin, and `kotlin/released` declares them on top of these.

use std::collections::HashMap;
use std::sync::Arc;

use crate::client::Client;
use crate::error::Result;
use crate::secret::ApiResponse;
use crate::timeout::Seconds;
use crate::token_source::TokenSource;
use crate::transit::Transit;
use crate::transport::Transport;
use crate::value::Value;

/// The settings of the client's constructor.
#[derive(uniffi::Record)]
pub struct ClientArguments {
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
}

/// The request of `send`.
#[derive(uniffi::Record)]
pub struct SendArguments {
    method: String,
    path: String,
    query: Option<HashMap<String, String>>,
    headers: Option<HashMap<String, String>>,
    json: Option<Value>,
    bytes: Option<Vec<u8>>,
    token: Option<String>,
    namespace: Option<String>,
    checked: bool,
}

/// The options of `transit`.
#[derive(uniffi::Record)]
pub struct TransitArguments {
    context: Option<Vec<u8>>,
    associated_data: Option<Vec<u8>>,
    hash_algorithm: Option<String>,
    signature_algorithm: Option<String>,
    bits: Option<u32>,
    contexts: Option<Vec<Vec<u8>>>,
}

#[uniffi::export]
impl Client {
    /// Creates a client, like the constructor.
    #[uniffi::constructor]
    pub fn from_arguments(
        arguments: ClientArguments,
        token_from: Option<Arc<dyn TokenSource>>,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<Self> {
        Self::new(
            arguments.url,
            arguments.urls,
            arguments.token,
            arguments.role_id,
            arguments.secret_id,
            arguments.namespace,
            arguments.ca_pem,
            arguments.client_certificate_pem,
            arguments.client_key_pem,
            arguments.verify_tls,
            arguments.timeout,
            arguments.renewal_threshold,
            arguments.pool_size,
            arguments.max_concurrent,
            arguments.tenant_id,
            arguments.allowed_mounts,
            arguments.accept_legacy,
            arguments.provider,
            arguments.more,
            token_from,
            transport,
        )
    }

    /// Sends any request, like `send`.
    pub async fn send_with(&self, arguments: SendArguments, timeout: Option<Seconds>) -> Result<ApiResponse> {
        let SendArguments { method, path, query, headers, json, bytes, token, namespace, checked } = arguments;
        self.send(method, path, query, headers, json, bytes, token, namespace, checked, timeout).await
    }

    /// Returns the transit key at `uri`, like `transit`.
    pub fn transit_with(&self, uri: String, arguments: TransitArguments) -> Result<Transit> {
        self.transit(
            uri,
            arguments.context,
            arguments.associated_data,
            arguments.hash_algorithm,
            arguments.signature_algorithm,
            arguments.bits,
            arguments.contexts,
        )
    }
}
