//! Converts URIs and answers for JavaScript.

use baokit_core::Result;
use baokit_core::uri::path::Mount;
use baokit_core::uri::{ParseOptions, SecretPointer, SecretPrefix, SecretRef, SecretUri};
use baokit_wasm_host::{Promise, js_error, json_text};
use serde::Serialize;
use wasm_bindgen::prelude::*;

use crate::shapes;

/// What an operation answers, by the names that JavaScript gives to its fields.
pub(crate) fn answer<T: Serialize>(result: Result<T>) -> Promise {
    let json = json_text(result.and_then(|answer| baokit_core::to_json(&answer)))?;
    Ok(shapes::answer(&json))
}

/// The notations that [`parse`] reads.
#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum Notation {
    /// The URI of one secret, or of one key in it.
    Uri,
    /// A prefix.
    Prefix,
    /// A prefix that may end in a slash and a star.
    Wildcard,
    /// A pointer.
    Pointer,
    /// A pointer or a URI.
    Ref,
}

/// The canonical text of a pointer; of a URI and a prefix also their parts, each on a line of its own.
#[wasm_bindgen]
pub fn parse(
    notation: Notation,
    text: &str,
    accept_legacy: bool,
    mount: Option<String>,
    mounts: Vec<String>,
) -> Result<String, JsValue> {
    let mounts = mounts.iter().map(|mount| Mount::parse(mount)).collect::<Result<Vec<_>>>();
    let mounts = mounts.map_err(js_error)?;
    let options = ParseOptions::new().accept_legacy(accept_legacy).mount(mount.as_deref()).mounts(&mounts);
    let wildcard = matches!(notation, Notation::Wildcard);
    match notation {
        Notation::Uri => options.parse(text).map(|it| parts_of_uri(&it)),
        Notation::Prefix | Notation::Wildcard => {
            options.wildcard(wildcard).parse_prefix(text).map(|it| parts_of_prefix(&it))
        }
        Notation::Pointer => SecretPointer::parse(text).map(|it| it.as_str().to_owned()),
        Notation::Ref => options.parse_ref(text).map(|it| match it {
            SecretRef::Uri(it) => parts_of_uri(&it),
            it => it.as_str().to_owned(),
        }),
    }
    .map_err(js_error)
}

/// Plain text as it is written below the level of URIs.
#[wasm_bindgen]
pub fn escape(name: &str) -> String {
    baokit_core::uri::escape(name).into_owned()
}

/// The text, provider, mount, path, fragment and version of a URI, one on each line. No name has a line break. The last two
/// may be empty.
fn parts_of_uri(uri: &SecretUri) -> String {
    let version = uri.version().map(|version| version.to_string()).unwrap_or_default();
    let (mount, path, fragment) = (uri.mount(), uri.path(), uri.fragment().unwrap_or_default());
    [uri.as_str(), uri.provider().as_str(), &mount, &path, &fragment, &version].join("\n")
}

/// The text, provider, mount and path of a prefix, and something else than an empty line if it is a wildcard.
pub(crate) fn parts_of_prefix(prefix: &SecretPrefix) -> String {
    let wildcard = if prefix.is_wildcard() { "*" } else { "" };
    [prefix.as_str(), prefix.provider().as_str(), &prefix.mount(), &prefix.path(), wildcard].join("\n")
}
