//! The JVM's forms of the calls that have many arguments. Each takes a record instead.
//!
//! On arm64, the ninth and later arguments go on the stack, where JNA's libffi overwrites its own copies of the buffers
//! that are passed by value. So an export that the JVM calls has at most 8, including `self` and UniFFI's call status.
//! `uniffi.toml` excludes the long forms for Kotlin, and these for Swift.

use std::collections::HashMap;
use std::fmt;

use crate::client::Client;
use crate::error::Result;
use crate::secret::ApiResponse;
use crate::timeout::Seconds;
use crate::transit::Transit;
use crate::value::Value;

/// The request of `send`. Printing it shows no field, because any of them may contain a credential.
#[derive(uniffi::Record)]
#[uniffi::export(Display)]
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

impl fmt::Display for SendArguments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SendArguments([redacted])")
    }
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
