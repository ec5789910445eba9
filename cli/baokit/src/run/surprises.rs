//! Warns about variables that are valid, but probably not what the user meant.

use baokit::reference::{Kind, classify, is_own_setting};
use serde_json::Value;

use super::reference::Placeholder;
use super::sources::Values;
use crate::variables::case_sensitive_name;
use crate::warnings::ONCE;

/// Warns if a variable gets all keys of a secret, as it does after another tool took `#key` for a comment.
pub fn warn_if_whole_secret(name: &str, placeholder: &Placeholder, values: &Values) {
    let uri = &placeholder.reference.uri;
    // A filter comes after the `#key`, so it proves that nothing was cut off.
    if uri.contains('#') || placeholder.has_filters() {
        return;
    }
    if placeholder.value(values).is_some_and(Value::is_object) {
        log::warn!(
            target: ONCE,
            "{name} gets all keys of {uri} as JSON: add #KEY, or ` | json` if you mean that. \
             If an env file has the #KEY, quote the value, or write \\# for make"
        );
    }
}

/// Warns if `--from` passes on a stored reference. Resolving it would let its writer select any other secret.
pub fn warn_if_reference(name: &str, value: &str, origin: &str) {
    if !is_own_setting(name) && matches!(classify(value), Kind::Reference(_) | Kind::Placeholder) {
        log::warn!(
            target: ONCE,
            "{origin} holds a reference, which --from doesn't resolve: move it to an env file, or add --literal {name}"
        );
    }
}

/// Warns if upper case hides any of `keys` from the tool that reads it. They include the prefix of `--from`.
pub fn warn_if_case_matters(keys: impl Iterator<Item = String>, uri: &str) {
    if let Some(name) = case_sensitive_name(keys) {
        let upper = name.to_ascii_uppercase();
        log::warn!(target: ONCE, "--from {uri} turns {name} into {upper}, but its case matters: add --keep-case");
    }
}
