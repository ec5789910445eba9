//! Core's rules for references, for `npm/references.js`.

use baokit_core::reference::{self, Kind};
use baokit_wasm_host::{Promise, js_error};
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::client::Client;
use crate::results::{js_result, record};
use crate::shapes::Uris;

/// Returns the `kind` of a string, and the `advice` for a mistake.
#[wasm_bindgen]
pub fn classify(text: String) -> Result<JsValue, JsValue> {
    // Any setting may be a secret, so the module's copy is wiped.
    describe(reference::classify(&Zeroizing::new(text)))
}

/// Classifies a setting's value, and throws the error for one that must stop the start.
#[wasm_bindgen(js_name = classifySetting)]
pub fn classify_setting(text: String, is_variable: bool) -> Result<JsValue, JsValue> {
    describe(reference::classify_setting(&Zeroizing::new(text), is_variable).map_err(js_error)?)
}

/// Throws the error for a setting's bytes, given as text, if they must stop the start.
#[wasm_bindgen(js_name = rejectEncoded)]
pub fn reject_encoded(text: String) -> Result<(), JsValue> {
    reference::reject_encoded(&Zeroizing::new(text)).map_err(js_error)
}

fn describe(kind: Kind<'_>) -> Result<JsValue, JsValue> {
    let (kind, advice) = match kind {
        Kind::Reference(reference) if reference.is_optional => ("optional", None),
        Kind::Reference(_) => ("reference", None),
        Kind::Placeholder => ("placeholder", None),
        Kind::Mistake(mistake) if mistake.is_bare => ("embedded", None),
        Kind::Mistake(mistake) => ("mistake", Some(mistake.advice)),
        Kind::Text => ("text", None),
    };
    record(&[("kind", &kind), ("advice", &advice)])
}

/// Returns `true` if a variable is one of baokit's own, whose value must not be resolved.
#[wasm_bindgen(js_name = isOwnSetting)]
pub fn is_own_setting(name: &str) -> bool {
    reference::is_own_setting(name)
}

/// Returns one settled result for each reference. The value `null` is a missing optional secret.
#[wasm_bindgen(js_name = readReferences)]
pub fn read_references(client: &Client, references: &Uris) -> Promise {
    let references = references.list()?;
    client.run(JsValue::UNDEFINED, |core| async move { js_result(core.read_references(&references).await) })
}
