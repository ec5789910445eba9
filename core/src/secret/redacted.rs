//! A secret value that stays redacted when it is serialised.

use std::cell::Cell;
use std::ops::Deref;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::{MAX_DEPTH, SecretValue, find_leaf, is_within_depth};
use crate::error::{Code, Error, Result};

const PLACEHOLDER: &str = "[redacted]";

thread_local! {
    /// Whether an [`ExposeGuard`] exists on this thread. This is a thread-local because serde has no way to pass an
    /// option to a field's `Serialize`.
    static IS_EXPOSED: Cell<bool> = const { Cell::new(false) };
}

/// A [`SecretValue`] that serialises as `[redacted]`, for structs that are logged or forwarded as JSON.
///
/// To store such a struct, convert it with [`SecretValue::from_serialize`], which keeps the real value. `json!` and
/// `serde_json::to_value` produce the placeholder, which the Rust client's `write`, `patch` and `rotate` reject.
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
        if IS_EXPOSED.get() { self.0.serialize(serializer) } else { serializer.serialize_str(PLACEHOLDER) }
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

impl SecretValue {
    /// Fails if any string in the value is the placeholder of a [`Redacted`]. It is public for the Rust client, and
    /// isn't part of the stable API.
    #[doc(hidden)]
    pub fn reject_placeholder(&self) -> Result<()> {
        // Searching a very deep value could overflow the stack, and every write rejects it anyway.
        if !is_within_depth(self.expose(), MAX_DEPTH) {
            return Ok(());
        }
        let Some(pointer) = find_leaf(self.expose(), |leaf| leaf == PLACEHOLDER) else { return Ok(()) };
        let subject = if pointer.is_empty() { "the value".to_owned() } else { format!("the value at '{pointer}'") };
        let error = Error::new(Code::InvalidValue).about(subject);
        Err(error.because("it is the placeholder of a Redacted, and would replace the real value").with_advice(
            "convert a struct with SecretValue::from_serialize; to store this very text, use Client::allow_redacted_text",
        ))
    }
}

/// Returns `true` if a string contains what printing a secret gives. The value must be within the depth limit.
pub(crate) fn contains_redacted_text(value: &Value) -> bool {
    find_leaf(value, |leaf| leaf.as_str().is_some_and(|text| text.contains(PLACEHOLDER))).is_some()
}
