//! Hands secrets to JavaScript. Their bytes leave the module's memory immediately, because the garbage collector
//! doesn't know how much of that memory an object holds, and some runtimes never run finalizers.

use std::hash::{DefaultHasher, Hash, Hasher};

use baokit_core::http::Response;
use baokit_core::{Result, Secret, SecretValue};
use wasm_bindgen::prelude::*;

use crate::task::Promise;
use crate::values::{ErrorTemplate, error_template, js_error, to_json};

#[wasm_bindgen(raw_module = "../shapes.js")]
extern "C" {
    /// Copies a value into JavaScript's memory. `bytes` is a UTF-8 string, or JSON if `not_string` is set, in which
    /// case `exposeString` throws that error.
    fn content(bytes: &[u8], not_string: Option<ErrorTemplate>) -> JsValue;
    /// Creates the content of a response that is neither JSON nor text.
    fn unreadable(error: ErrorTemplate) -> JsValue;

    #[wasm_bindgen(js_name = secretValue)]
    fn new_value(content: JsValue, fingerprint: Option<u64>) -> JsValue;
    #[wasm_bindgen(js_name = secret)]
    fn new_secret(
        content: JsValue,
        fingerprint: Option<u64>,
        version: f64,
        created_time: &str,
        custom_metadata: &str,
    ) -> JsValue;
    /// Creates an `ApiResponse`. `headers` has alternating names and values.
    #[wasm_bindgen(js_name = response)]
    fn new_response(
        content: JsValue,
        fingerprint: Option<u64>,
        status: u16,
        headers: Vec<String>,
        body: &[u8],
    ) -> JsValue;
}

#[wasm_bindgen(raw_module = "../host.js")]
extern "C" {
    /// Fills `buffer` with the random fingerprint key, which all modules in the process share.
    #[wasm_bindgen(catch, js_name = fingerprintKey)]
    fn fingerprint_key(buffer: &mut [u8]) -> Result<(), JsValue>;
}

/// Converts a secret that was read into a `Secret`.
#[allow(clippy::cast_precision_loss, reason = "a version is exact up to 2^53")]
pub fn secret(result: Result<Secret>) -> Promise {
    let secret = result.map_err(js_error)?;
    let (version, created_time) = (secret.version() as f64, secret.created_time().to_owned());
    let custom_metadata = to_json(secret.custom_metadata())?;
    let (content, fingerprint) = copy_out(&secret.into_value())?;
    Ok(new_secret(content, fingerprint, version, &created_time, &custom_metadata))
}

/// Converts a value that may contain a secret into a `SecretValue`.
pub fn secret_value(result: Result<SecretValue>) -> Promise {
    let (content, fingerprint) = copy_out(&result.map_err(js_error)?)?;
    Ok(new_value(content, fingerprint))
}

/// Converts a response into an `ApiResponse`.
pub fn response(result: Result<Response>) -> Promise {
    let response = result.map_err(js_error)?;
    let content = match response.value() {
        Ok(value) => copy_out(&value)?.0,
        Err(error) => unreadable(error_template(&error)),
    };
    let headers = response.headers().flat_map(|(name, value)| [name.to_owned(), value.to_owned()]).collect();
    let (status, body) = (response.status(), response.body());
    Ok(new_response(content, fingerprint(&(status, body)), status, headers, body))
}

/// Copies the value into JavaScript's memory. Returns the copy and its fingerprint.
fn copy_out(value: &SecretValue) -> Result<(JsValue, Option<u64>), JsValue> {
    match value.expose_str() {
        Ok(text) => Ok((content(text.as_bytes(), None), fingerprint(&(true, text.as_bytes())))),
        Err(not_string) => {
            let json = baokit_core::to_json(value.expose()).map_err(js_error)?;
            Ok((content(&json, Some(error_template(&not_string))), fingerprint(&(false, json.as_slice()))))
        }
    }
}

/// Returns a keyed hash that lets test frameworks compare secrets, or `None` if the platform has no random source.
/// It is safe to print: without the key, it can't be used to verify a guess.
fn fingerprint(value: &impl Hash) -> Option<u64> {
    let mut key = [0; 16];
    fingerprint_key(&mut key).ok()?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&key);
    value.hash(&mut hasher);
    Some(hasher.finish())
}
