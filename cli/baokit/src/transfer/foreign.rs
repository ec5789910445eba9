//! Finds the files of other tools whose values are still encrypted or encoded: those of sops, and Kubernetes Secrets.

use serde_json::Value;

use crate::error::{Error, Result};

/// The start of a value that sops has encrypted. Its checksum, `mac`, always is one.
const SOPS_VALUE: &str = "ENC[";
const SOPS_VARIABLE: &str = "sops_mac";
/// The top-level key that sops adds to JSON and YAML.
pub const SOPS_KEY: &str = "sops";

const STORE_WHOLE: &str = "to store the file whole, use `baokit write PATH#KEY --file FILE`";

/// Rejects an encrypted sops file and a Kubernetes Secret.
pub fn reject_document(document: &Value) -> Result<()> {
    let mac = document.get(SOPS_KEY).and_then(|sops| sops.get("mac")?.as_str());
    if mac.is_some_and(|mac| mac.starts_with(SOPS_VALUE)) {
        return Err(sops_error());
    }
    if is_kubernetes_secret(document) || is_list_of_secrets(document) {
        return Err(Error::usage(format!(
            "this is the manifest of a Kubernetes Secret, not its keys: decode its data first, as the guide's \
             \"Export and import\" shows; {STORE_WHOLE}"
        )));
    }
    Ok(())
}

/// Rejects the variables of an encrypted sops file, given the name and line of each in `text`.
pub fn reject_variables<'a>(text: &str, mut variables: impl Iterator<Item = (&'a str, usize)>) -> Result<()> {
    let number = variables.find(|(name, _)| *name == SOPS_VARIABLE).map(|(_, line)| line);
    let line = number.and_then(|number| text.lines().nth(number.checked_sub(1)?));
    // sops quotes nothing, whereas an export quotes such a value.
    if line.and_then(|line| line.split_once('=')).is_some_and(|(_, value)| value.starts_with(SOPS_VALUE)) {
        return Err(sops_error());
    }
    Ok(())
}

fn sops_error() -> Error {
    Error::usage(format!("this file is encrypted with sops: decrypt it with `sops -d`; {STORE_WHOLE}"))
}

fn is_kubernetes_secret(document: &Value) -> bool {
    let has_map = |key| document.get(key).is_some_and(Value::is_object);
    kubernetes_kind(document) == Some("Secret") && ["metadata", "data", "stringData"].into_iter().any(has_map)
}

/// `kubectl get secrets` prints a `List`, and the API returns a `SecretList`.
fn is_list_of_secrets(document: &Value) -> bool {
    let Some(items) = document.get("items").and_then(Value::as_array) else { return false };
    match kubernetes_kind(document) {
        Some("SecretList") => true,
        Some("List") => items.iter().any(is_kubernetes_secret),
        _ => false,
    }
}

fn kubernetes_kind(document: &Value) -> Option<&str> {
    document.get("apiVersion").filter(|version| *version == "v1")?;
    document.get("kind")?.as_str()
}
