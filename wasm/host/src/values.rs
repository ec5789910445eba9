//! Converts errors and values for JavaScript, and values from it.

use std::mem;

use baokit_core::{Code, Error, Result, SecretValue, from_json};
use serde::Serialize;
use serde_json::Value;
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

#[wasm_bindgen(raw_module = "../error.js")]
extern "C" {
    /// The fields of a `BaokitError` that JavaScript can throw now or later.
    pub type ErrorTemplate;

    /// Takes the fields of the error's code from the caller.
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

    /// Creates the `BaokitError`.
    #[wasm_bindgen(method)]
    pub fn create(this: &ErrorTemplate) -> JsValue;
}

#[wasm_bindgen(raw_module = "../shapes.js")]
extern "C" {
    #[wasm_bindgen(catch, js_name = parseJson)]
    fn parse_json(text: &str) -> Result<JsValue, JsValue>;
}

/// Converts core's error into the one that JavaScript throws.
pub fn js_error(error: Error) -> JsValue {
    error_template(&error).create()
}

pub(crate) fn error_template(error: &Error) -> ErrorTemplate {
    let code = error.code();
    ErrorTemplate::new(
        &error.to_string(),
        code.as_str(),
        code.family().as_str(),
        code.http_status(),
        error.is_retryable(),
        code.advice(),
        error.subject(),
        error.node(),
        error.tries(),
        to_js(error.server_messages().expose()).unwrap_or_default(),
    )
}

/// Parses JSON text from JavaScript. Both the text and the value are wiped.
pub fn parse_value(json: String) -> Result<SecretValue, JsValue> {
    let json = Zeroizing::new(json);
    from_json(json.as_bytes())
        .map_err(|_| js_error(Error::new(Code::InvalidValue).because("it has a lone surrogate or too many levels")))
}

/// Converts a JSON value into one of JavaScript.
pub fn to_js(value: &Value) -> Result<JsValue, JsValue> {
    match value {
        Value::String(text) => Ok(text.as_str().into()),
        value => parse_json(&Zeroizing::new(to_json(value)?)),
    }
}

/// The JSON text of a value.
pub fn to_json(value: &impl Serialize) -> Result<String, JsValue> {
    // As core writes it, so that the writer is compiled once.
    json_text(baokit_core::to_json(value))
}

/// What core has written, as text. This isn't generic, so that it is compiled once for all answers.
pub fn json_text(json: Result<Zeroizing<Vec<u8>>>) -> Result<String, JsValue> {
    let json = json.map(|mut json| String::from_utf8(mem::take(&mut *json)));
    json.map_err(js_error)?.map_err(|_| js_error(Error::new(Code::Internal)))
}

/// Pairs of name and value, from a list where they alternate.
pub fn pairs(texts: &[String]) -> impl Iterator<Item = (&str, &str)> {
    texts.chunks_exact(2).filter_map(|pair| if let [name, value] = pair { Some((&**name, &**value)) } else { None })
}
