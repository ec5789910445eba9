//! Converts errors and values between Rust and JavaScript.

use std::mem;

use baokit_core::{Code, Error, SecretValue, from_json};
use serde::Serialize;
use serde_json::Value;
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::secrets::secret_value;

#[wasm_bindgen(raw_module = "../error.js")]
extern "C" {
    /// The fields of a `BaokitError` that JavaScript can throw now or later.
    pub type ErrorTemplate;

    /// Creates a template. The caller supplies the code's family, status and advice.
    #[wasm_bindgen(constructor)]
    #[allow(clippy::too_many_arguments)]
    pub fn new(
        message: &str,
        code: &str,
        family: &str,
        http_status: u16,
        retryable: bool,
        advice: &str,
        subject: Option<&str>,
        node: Option<&str>,
        tries: u32,
        server_messages: JsValue,
    ) -> ErrorTemplate;

    /// Adds the fields of a request that a control group deferred.
    #[wasm_bindgen(method, js_name = setApproval)]
    fn set_approval(this: &ErrorTemplate, token: JsValue, accessor: &str, ttl: f64, time: &str, path: &str);

    /// Adds the results of [`Error::is_not_found`] and [`Error::status`].
    #[wasm_bindgen(method, js_name = setStatus)]
    fn set_status(this: &ErrorTemplate, is_not_found: bool, server_status: Option<u16>);

    /// Creates the `BaokitError`.
    #[wasm_bindgen(method)]
    pub fn create(this: &ErrorTemplate) -> JsValue;
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_namespace = JSON, js_name = parse)]
    fn parse_json(text: &str) -> Result<JsValue, JsValue>;

    /// A `[name, value]` pair, as `fetch` and `Headers` use it.
    pub type Header;

    #[wasm_bindgen(js_namespace = Array, js_name = of)]
    fn header(name: &str, value: &str) -> Header;
    #[wasm_bindgen(method, indexing_getter)]
    fn get(this: &Header, index: u32) -> String;
}

impl Header {
    /// Creates the pair in JavaScript, without a copy in the module's memory.
    #[must_use]
    pub fn new(name: &str, value: &str) -> Self {
        header(name, value)
    }

    /// Returns the name and the value.
    #[must_use]
    pub fn into_parts(self) -> (String, String) {
        (self.get(0), self.get(1))
    }
}

/// Converts core's error into a `BaokitError`.
#[allow(clippy::cast_precision_loss, reason = "a TTL is exact up to 2^53")]
pub fn js_error(error: Error) -> JsValue {
    let template = error_template(&error);
    if let Some(approval) = error.approval() {
        let (token, ttl) = (secret_value(Ok(approval.token)).unwrap_or_default(), approval.ttl as f64);
        template.set_approval(token, &approval.accessor, ttl, &approval.creation_time, &approval.creation_path);
    }
    template.create()
}

pub(crate) fn error_template(error: &Error) -> ErrorTemplate {
    let code = error.code();
    let template = ErrorTemplate::new(
        &error.to_string(),
        code.as_str(),
        code.family().as_str(),
        code.http_status(),
        error.is_retryable(),
        error.advice(),
        error.subject(),
        error.node(),
        error.tries(),
        to_js(error.server_messages().expose()).unwrap_or_default(),
    );
    template.set_status(error.is_not_found(), error.status());
    template
}

/// Parses JSON text from JavaScript. The text is wiped after parsing, and the value when it is dropped.
pub fn parse_value(json: String) -> Result<SecretValue, JsValue> {
    let json = Zeroizing::new(json);
    from_json(json.as_bytes()).map_err(|_| {
        js_error(Error::new(Code::InvalidValue).because("it has a lone surrogate or is nested too deeply"))
    })
}

/// Converts a JSON value into a JavaScript value.
pub fn to_js(value: &Value) -> Result<JsValue, JsValue> {
    match value {
        Value::String(text) => Ok(text.as_str().into()),
        value => parse_json(&Zeroizing::new(to_json(value)?)),
    }
}

/// Serializes a value as JSON.
pub fn to_json(value: &impl Serialize) -> Result<String, JsValue> {
    // Use core's serializer, which leaves no unwiped copies behind.
    let mut json = baokit_core::to_json(value).map_err(js_error)?;
    String::from_utf8(mem::take(&mut *json)).map_err(|_| js_error(Error::new(Code::Internal)))
}

/// Splits a list of alternating names and values into pairs.
pub fn pairs(items: &[String]) -> impl Iterator<Item = (&str, &str)> {
    items.as_chunks().0.iter().map(|[name, value]| (&**name, &**value))
}
