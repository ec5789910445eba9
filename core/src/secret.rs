//! Values that are wiped on drop and accessible only through an explicit `expose`.
//!
//! All string values are wiped, as is every body that the core builds or receives. Map keys and numbers can't be wiped,
//! nor can copies made by serde_json (of strings with escapes), a TLS library, the operating system or the caller.

mod deserialize;
mod finite;
mod json;
mod limits;
mod redacted;
mod value;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

pub(crate) use self::json::{JsonError, json_object, parse_json, to_body};
pub use self::json::{from_json, to_json};
pub use self::limits::MAX_DEPTH;
pub(crate) use self::limits::{check_depth, check_exact_integers, check_parsed_exactly, find_leaf, prepend_to_pointer};
pub(crate) use self::redacted::PLACEHOLDER;
pub use self::redacted::Redacted;
pub use self::value::SecretValue;
pub(crate) use self::value::json_type_name;
use crate::error::Result;

/// A secret that was read: its version, creation time, and value.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let secret = client.read("openbao+kv2://secret/app").await?;
/// assert_eq!((secret.version(), secret.expose()["token"].as_str()), (1, Some("one")));
/// assert!(!format!("{secret:?}").contains("one"), "values are not shown");
/// # Ok(())
/// # });
/// ```
#[derive(Clone, PartialEq)]
pub struct Secret {
    pub(crate) version: u64,
    pub(crate) created_time: String,
    pub(crate) custom_metadata: BTreeMap<String, String>,
    pub(crate) value: SecretValue,
    /// When the server automatically deletes this version, as time since the Unix epoch, or `Duration::MAX` if it never
    /// does. The cache doesn't serve the version after this time.
    pub(crate) expires_at: Duration,
}

impl Secret {
    /// Creates a secret without a server, for your own tests. Its `created_time` is the Unix epoch.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::Secret;
    ///
    /// fn dsn(secret: &Secret) -> baokit::Result<String> {
    ///     Ok(format!("postgres://app:{}@db", secret.expose_str()?))
    /// }
    /// assert_eq!(dsn(&Secret::new(1, "hunter2"))?, "postgres://app:hunter2@db");
    /// # Ok::<(), baokit_core::Error>(())
    /// ```
    #[must_use]
    pub fn new(version: u64, value: impl Into<SecretValue>) -> Self {
        Self {
            version,
            created_time: "1970-01-01T00:00:00Z".to_owned(),
            custom_metadata: BTreeMap::new(),
            value: value.into(),
            expires_at: Duration::MAX,
        }
    }

    /// Sets the `custom_metadata`.
    #[must_use]
    pub fn with_custom_metadata(mut self, custom: BTreeMap<String, String>) -> Self {
        self.custom_metadata = custom;
        self
    }

    /// The version number, starting at 1.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    #[must_use]
    pub fn created_time(&self) -> &str {
        &self.created_time
    }

    /// The secret's `custom_metadata`, which all its versions share.
    #[must_use]
    pub fn custom_metadata(&self) -> &BTreeMap<String, String> {
        &self.custom_metadata
    }

    /// The whole map, or one value if the URI named a key.
    #[must_use]
    pub fn expose(&self) -> &Value {
        self.value.expose()
    }

    /// The value as a string.
    ///
    /// # Errors
    /// [`Code::WrongType`](crate::Code::WrongType) if it isn't a string: a whole secret is a map, so select one key
    /// with `#key` in the URI.
    pub fn expose_str(&self) -> Result<&str> {
        self.value.expose_str()
    }

    /// Returns a string field of a whole secret, such as `password`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// let secret = baokit::Secret::new(1, serde_json::json!({"user": "app", "port": 5432}));
    /// assert_eq!(secret.expose_field("user")?, "app");
    /// assert!(secret.expose_field("port").is_err());
    /// # Ok::<(), baokit::Error>(())
    /// ```
    ///
    /// # Errors
    /// [`Code::WrongType`](crate::Code::WrongType) if the secret has no such string.
    pub fn expose_field(&self, name: &str) -> Result<&str> {
        self.value.expose_field(name)
    }

    /// Deserializes into your own type: the whole secret, or one value if the URI named a key. See
    /// [`SecretValue::deserialize`].
    ///
    /// # Errors
    /// [`Code::WrongType`](crate::Code::WrongType), which names the field and never the value.
    pub fn deserialize<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        self.value.deserialize()
    }

    /// Converts the secret into its value, which stays redacted.
    #[must_use]
    pub fn into_value(self) -> SecretValue {
        self.value
    }

    /// Returns a copy of the whole secret, or of one key. Returns `None` if the key doesn't exist.
    pub(crate) fn select(&self, key: Option<&str>) -> Option<Self> {
        let value = key.map_or(Some(self.expose()), |key| self.expose().get(key))?.clone().into();
        let created_time = self.created_time.clone();
        let custom_metadata = self.custom_metadata.clone();
        Some(Self { value, created_time, custom_metadata, ..*self })
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret")
            .field("version", &self.version)
            .field("created_time", &self.created_time)
            .field("value", &format_args!("[redacted]"))
            .finish_non_exhaustive()
    }
}

impl From<Secret> for SecretValue {
    fn from(secret: Secret) -> Self {
        secret.value
    }
}

impl From<&Secret> for SecretValue {
    fn from(secret: &Secret) -> Self {
        secret.value.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_hides_value_and_custom_metadata() {
        let custom = BTreeMap::from([("owner".into(), "canary".into())]);
        let secret = Secret::new(3, "canary").with_custom_metadata(custom);
        assert!(!format!("{secret:?} {:?}", secret.value).contains("canary"));
    }
}
