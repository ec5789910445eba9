//! Converts URIs for JavaScript.

use baokit_core::Result;
use baokit_core::uri::path::Mount;
use baokit_core::uri::{ParseOptions, SecretPointer, SecretPrefix, SecretRef, SecretUri};
use baokit_wasm_host::{js_error, to_js};
use serde_json::{Value, json};
use wasm_bindgen::prelude::*;

/// The notations that [`parse`] reads.
#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum Notation {
    /// The URI of one secret, or of one key in it.
    Uri,
    /// A prefix: the URI of a folder.
    Prefix,
    /// A prefix that may end in a slash and a star.
    Wildcard,
    /// A pointer to a credential stored outside any mount, such as `file:primary:name`.
    Pointer,
    /// A pointer or a URI.
    Ref,
}

/// Returns the canonical string of a pointer, or the parts of a URI or prefix.
#[wasm_bindgen]
pub fn parse(
    notation: Notation,
    text: &str,
    accept_legacy: bool,
    mount: Option<String>,
    mounts: Vec<String>,
) -> Result<JsValue, JsValue> {
    let mounts = mounts.iter().map(|mount| Mount::parse(mount)).collect::<Result<Vec<_>>>();
    let mounts = mounts.map_err(js_error)?;
    let options = ParseOptions::new().accept_legacy(accept_legacy).mount(mount.as_deref()).mounts(&mounts);
    let wildcard = matches!(notation, Notation::Wildcard);
    let parsed = match notation {
        Notation::Uri => options.parse(text).map(|it| parts_of_uri(&it)),
        Notation::Prefix | Notation::Wildcard => {
            options.wildcard(wildcard).parse_prefix(text).map(|it| parts_of_prefix(&it))
        }
        Notation::Pointer => SecretPointer::parse(text).map(|it| it.as_str().into()),
        Notation::Ref => options.parse_ref(text).map(|it| match it {
            SecretRef::Uri(it) => parts_of_uri(&it),
            it => it.as_str().into(),
        }),
    };
    to_js(&parsed.map_err(js_error)?)
}

/// Escapes a plain name so that a path argument addresses it literally.
#[wasm_bindgen]
pub fn escape(name: &str) -> String {
    baokit_core::uri::escape(name).into_owned()
}

/// Returns the URI of a listed name in a folder, or of one key of that secret.
#[wasm_bindgen(js_name = joinUri)]
pub fn join_uri(folder: &str, name: &str, key: Option<String>) -> Result<String, JsValue> {
    baokit_core::uri::join(folder, name, key.as_deref()).map_err(js_error)
}

fn parts_of_uri(uri: &SecretUri) -> Value {
    json!({
        "text": uri.as_str(),
        "provider": uri.provider().as_str(),
        "mount": uri.mount(),
        "path": uri.path(),
        "fragment": uri.fragment(),
        // A string, because JavaScript would round a number above 2^53.
        "version": uri.version().map(|version| version.to_string()),
    })
}

pub(crate) fn parts_of_prefix(prefix: &SecretPrefix) -> Value {
    json!({
        "text": prefix.as_str(),
        "provider": prefix.provider().as_str(),
        "mount": prefix.mount(),
        "path": prefix.path(),
        "wildcard": prefix.is_wildcard(),
    })
}
