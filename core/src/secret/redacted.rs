//! A secret value that stays redacted when it is serialised.

use std::ops::Deref;

use serde::{Deserialize, Serialize, Serializer};

use super::SecretValue;

/// A [`SecretValue`] that serialises as `[redacted]`, for structs that are logged or forwarded as JSON.
///
/// To store the value, use [`SecretValue`] itself: a `Redacted` would be stored as the string `[redacted]`.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Redacted, Secret};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct Database {
///     user: String,
///     password: Redacted,
/// }
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let secret = Secret::new(1, serde_json::json!({"user": "app", "password": "hunter2"}));
/// let database: Database = secret.deserialize()?;
/// assert_eq!(database.password.expose_str()?, "hunter2");
/// assert_eq!(serde_json::to_string(&database)?, r#"{"user":"app","password":"[redacted]"}"#);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct Redacted(SecretValue);

impl Deref for Redacted {
    type Target = SecretValue;

    fn deref(&self) -> &SecretValue {
        &self.0
    }
}

impl Serialize for Redacted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("[redacted]")
    }
}

impl From<SecretValue> for Redacted {
    fn from(value: SecretValue) -> Self {
        Self(value)
    }
}

impl From<Redacted> for SecretValue {
    fn from(value: Redacted) -> Self {
        value.0
    }
}
