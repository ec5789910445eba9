//! Compares the input with the stored secrets, and writes those that differ.

use baokit::{Client, Code, ReadOptions, Secret, SecretUri, SecretValue};
use serde_json::Value;

use super::encode::members;
use super::location;
use crate::error::{Error, FAILURE, Result};

const FOR_CHANGE: ReadOptions = ReadOptions::new().for_change();

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Added,
    Changed,
    Removed,
}

/// A write that an import needs.
pub struct Step {
    pub uri: SecretUri,
    pub keys: Vec<(Difference, String)>,
    data: SecretValue,
    /// The version that `data` was compared with, or 0 for a new secret.
    base: u64,
}

impl Step {
    /// Returns `None` if the secret is up to date. Keys that `data` lacks are kept, unless `replace` is set.
    pub async fn plan(client: &Client, uri: SecretUri, mut data: SecretValue, replace: bool) -> Result<Option<Self>> {
        let stored = location::read(client, &uri, FOR_CHANGE).await?;
        let old = stored.as_ref().map_or(&Value::Null, Secret::expose);
        let mut keys = Vec::new();
        for (key, value) in members(data.expose()) {
            match old.get(key) {
                None => keys.push((Difference::Added, key.clone())),
                Some(old) if !is_same(old, value) => keys.push((Difference::Changed, key.clone())),
                Some(_) => {}
            }
        }
        if let Some(new) = data.expose_mut().as_object_mut() {
            for (key, value) in members(old) {
                if !replace {
                    new.entry(key).or_insert_with(|| value.clone());
                } else if !new.contains_key(key) {
                    keys.push((Difference::Removed, key.clone()));
                }
            }
        }
        let base = match stored {
            Ok(_) if keys.is_empty() => return Ok(None),
            Ok(secret) => secret.version(),
            Err(error) if error.code() == Code::SecretNotFound => 0,
            Err(_) => deleted_version(client, &uri).await?,
        };
        Ok(Some(Self { uri, keys, data, base }))
    }

    /// Writes the secret. Fails if it has changed since [`Self::plan`].
    pub async fn apply(self, client: &Client) -> Result<()> {
        let Self { uri, data, base, .. } = self;
        if client.settings().is_via_secrets_api() {
            // The Secrets API has no check-and-set, so a conflict can only be reported afterwards.
            let replaced = client.rotate(uri.as_str(), data).await?.old_version;
            if replaced == base {
                return Ok(());
            }
            let message =
                format!("{uri}: the import overwrote a concurrent write: compare it with ?version={replaced}");
            return Err(Error::new(FAILURE, message));
        }
        let admitted = client.settings().tenant().admit(uri)?;
        let uri = admitted.uri();
        match client.kv2(uri.mount()).write(uri.path(), data).cas(base).await {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Code::CasConflict => Err(conflict(uri)),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the current version of a secret that was just read as deleted or destroyed.
async fn deleted_version(client: &Client, uri: &SecretUri) -> Result<u64> {
    let version = client.versions(uri.as_str()).await?.current_version();
    // Read again: that version could be a concurrent write.
    match location::read(client, uri, FOR_CHANGE).await? {
        Ok(_) => Err(conflict(uri)),
        Err(_) => Ok(version),
    }
}

fn conflict(uri: &SecretUri) -> Error {
    Error::new(FAILURE, format!("{uri} was changed during the import, and wasn't overwritten: check with --dry-run"))
}

/// Compares numbers by value, because OpenBao returns `1.0` as `1`.
fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b)),
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| is_same(a, b)))
        }
        _ => a == b,
    }
}
