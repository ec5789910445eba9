//! A secret value that stays redacted when it is serialised.

use std::cell::Cell;
use std::ops::Deref;

use serde::{Deserialize, Serialize, Serializer};

use super::SecretValue;

/// What a secret prints as, in every language.
pub(crate) const PLACEHOLDER: &str = "[redacted]";

thread_local! {
    /// Whether an [`ExposeGuard`] exists on this thread. This is a thread-local because serde has no way to pass an
    /// option to a field's `Serialize`.
    static IS_EXPOSED: Cell<bool> = const { Cell::new(false) };
}

/// A [`SecretValue`] that serialises as `[redacted]`, for structs that are logged or forwarded as JSON.
///
/// To store such a struct, convert it with [`SecretValue::from_serialize`], which keeps the real value. `json!` and
/// `serde_json::to_value` produce the placeholder, which every write, patch and rotation rejects.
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
        if IS_EXPOSED.get() { self.0.expose().serialize(serializer) } else { serializer.serialize_str(PLACEHOLDER) }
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

impl From<&Redacted> for SecretValue {
    fn from(value: &Redacted) -> Self {
        value.0.clone()
    }
}

/// A guard that makes [`Redacted`] serialise its real value on this thread until the guard is dropped.
pub(super) struct ExposeGuard {
    was_exposed: bool,
}

impl ExposeGuard {
    pub fn begin() -> Self {
        Self { was_exposed: IS_EXPOSED.replace(true) }
    }
}

impl Drop for ExposeGuard {
    fn drop(&mut self) {
        IS_EXPOSED.set(self.was_exposed);
    }
}
