//! Warns about variables that are valid, but probably not what the user meant.

use baokit::reference::{Kind, classify, find_missing_scheme, is_own_setting};
use serde_json::Value;

use super::outputs::Treatment;
use super::reference::Placeholder;
use super::sources::Values;
use super::template::warn_about_variable;
use crate::environment::Environment;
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

/// Warns about each variable that holds a path and a key in a mount of `TENANT_ALLOWED_MOUNTS`, without a scheme.
pub fn warn_if_scheme_is_missing(environment: &Environment, treatment: &Treatment) {
    let entries = environment.text("TENANT_ALLOWED_MOUNTS").unwrap_or_default();
    // An entry may name its engine, as in `openbao+kv1:legacy`.
    let mounts: Vec<_> = entries.split(',').filter_map(|entry| entry.trim().rsplit(':').next()).collect();
    let variables = environment.iter().filter_map(|(name, value)| Some((name.to_str()?, value.to_str()?)));
    for (name, value) in variables.filter(|(name, _)| !treatment.is_literal(name)) {
        // A mistake that doesn't depend on the mounts was reported when the variable was parsed.
        if let Some(mistake) = mounts.iter().find_map(|mount| find_missing_scheme(value, mount))
            && classify(value) == Kind::Text
        {
            warn_about_variable(name, &mistake);
        }
    }
}

/// Warns if `--from` turns a null into the text `null`. YAML stores a null for a key without a value.
pub fn warn_if_null(name: &str, value: &Value, origin: &str) {
    if value.is_null() {
        log::warn!(target: ONCE, "{origin} is null, so {name} gets the text null: store a value, or remove the key");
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
