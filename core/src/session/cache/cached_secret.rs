//! The cache's representation of a secret: more compact than a map, and zeroized on drop.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::call::{Availability, Observation};
use crate::secret::{Secret, SecretValue, json_object};

/// A whole secret. Single keys are extracted on read.
pub(crate) struct CachedSecret {
    version: u64,
    created_time: Box<str>,
    custom_metadata: BTreeMap<String, String>,
    data: Data,
    expires_at: Duration,
}

enum Data {
    /// The entries of an object, sorted by key.
    Keys(Box<[(Box<str>, SecretValue)]>),
    /// A value that isn't an object, such as `null`.
    Other(SecretValue),
}

impl From<Secret> for CachedSecret {
    fn from(secret: Secret) -> Self {
        let Secret { version, created_time, custom_metadata, mut value, expires_at } = secret;
        let data = match value.take() {
            Value::Object(map) => Data::Keys(map.into_iter().map(|(key, value)| (key.into(), value.into())).collect()),
            other => Data::Other(other.into()),
        };
        Self { version, created_time: created_time.into(), custom_metadata, data, expires_at }
    }
}

impl CachedSecret {
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn observation(&self) -> Observation {
        Observation::new(self.version, &self.created_time, Some(Availability::Live))
    }

    /// Returns `true` if the version hasn't expired at the wall-clock time `wall`.
    pub fn is_live(&self, wall: Duration) -> bool {
        wall < self.expires_at
    }

    /// Returns the whole secret, or only `key`. Returns `None` if the key doesn't exist.
    pub fn to_secret(&self, key: Option<&str>) -> Option<Secret> {
        let value = match (&self.data, key) {
            (Data::Keys(keys), None) => {
                Value::Object(json_object(keys.iter().map(|(key, value)| (&**key, value.expose().clone()))))
            }
            (Data::Keys(keys), Some(key)) => {
                let index = keys.binary_search_by(|(known, _)| (**known).cmp(key)).ok()?;
                keys.get(index)?.1.expose().clone()
            }
            (Data::Other(value), None) => value.expose().clone(),
            (Data::Other(_), Some(_)) => return None,
        };
        Some(Secret {
            version: self.version,
            created_time: self.created_time.as_ref().into(),
            custom_metadata: self.custom_metadata.clone(),
            value: value.into(),
            expires_at: self.expires_at,
        })
    }

    /// Returns the approximate size in bytes.
    pub fn weight(&self) -> usize {
        let data = match &self.data {
            Data::Keys(keys) => keys.iter().map(|(key, value)| 16 + key.len() + weight(value.expose())).sum(),
            Data::Other(value) => weight(value.expose()),
        };
        let metadata = self.custom_metadata.iter().map(|(key, value)| 48 + key.len() + value.len());
        size_of::<Self>() + self.created_time.len() + metadata.sum::<usize>() + data
    }
}

/// Returns the approximate size of a JSON value in bytes.
fn weight(value: &Value) -> usize {
    let heap_size = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(map) => map.iter().map(|(key, value)| 24 + key.len() + weight(value)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    size_of::<Value>() + heap_size
}

impl std::fmt::Debug for CachedSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CachedSecret").field("version", &self.version).finish_non_exhaustive()
    }
}
