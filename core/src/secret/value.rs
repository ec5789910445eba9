//! [`SecretValue`], and the conversions into it.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zeroize::Zeroize;

use super::{deserialize, find_leaf, finite, json, json_object, redacted};
use crate::error::{Code, Error, Result};

/// A JSON value that is redacted in `Debug` and wiped when it is dropped.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::SecretValue;
///
/// let value = SecretValue::from("hunter2");
/// assert_eq!(format!("{value:?}"), "SecretValue([redacted])");
/// assert_eq!(value.expose(), "hunter2");
/// ```
///
/// It doesn't implement `Serialize`, so it can't reach a log or a response by accident. Serialise
/// [`expose`](Self::expose) where you mean the real value, and use [`Redacted`](super::Redacted) in a struct that is
/// logged.
///
/// ```
/// # let value = baokit_core::SecretValue::from("hunter2");
/// let body = serde_json::json!({"password": value.expose()});
/// ```
///
/// ```compile_fail,E0277
/// # let value = baokit_core::SecretValue::from("hunter2");
/// let body = serde_json::json!({"password": value});
/// ```
#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct SecretValue(Value);

impl SecretValue {
    /// Converts your own type into a value that can be written. Unlike with `serde_json::to_value`, a
    /// [`Redacted`](super::Redacted) field keeps its real value.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let uri = "openbao+kv2://secret/app/db";
    /// # client.write(uri, serde_json::json!({"user": "app", "password": "hunter2"})).await?;
    /// use baokit::{Redacted, SecretValue};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Database {
    ///     user: String,
    ///     password: Redacted,
    /// }
    ///
    /// let mut database: Database = client.read(uri).await?.deserialize()?;
    /// database.user = "billing".to_owned();
    /// client.write(uri, SecretValue::from_serialize(&database)?).await?;
    /// assert_eq!(client.read(uri).await?.expose_field("password")?, "hunter2");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// `write` replaces the whole secret: it drops the keys that your type lacks, and overwrites a concurrent change. To
    /// keep them, `patch` only the fields that you changed.
    ///
    /// As with `json!`, a `None` becomes `null`, **which makes `patch` remove that key**. To leave a
    /// key unchanged, skip its field with `#[serde(skip_serializing_if = "Option::is_none")]`.
    ///
    /// Every `Redacted` that this thread serialises during the call is exposed, so a handwritten `Serialize` must not
    /// also log one. A value that contains a null is serialised twice, to check whether that null was a float.
    ///
    /// # Errors
    /// [`Code::InvalidValue`] if the value can't be represented as JSON, as with NaN or infinity. The error doesn't
    /// quote the value.
    #[doc(alias("to_value", "from_struct"))]
    pub fn from_serialize<T: Serialize + ?Sized>(value: &T) -> Result<Self> {
        let _exposure = redacted::ExposeGuard::begin();
        let converted = serde_json::to_value(value).map(Self).map_err(|_| json::serialisation_error())?;
        let has_null = find_leaf(converted.expose(), Value::is_null).is_some();
        if has_null && !finite::has_only_finite_floats(value) {
            return Err(Error::new(Code::InvalidValue)
                .because("the value contains NaN or infinity, which JSON can't represent"));
        }
        Ok(converted)
    }

    /// Returns the underlying JSON value.
    #[must_use]
    pub fn expose(&self) -> &Value {
        &self.0
    }

    /// The value as a string.
    ///
    /// # Errors
    /// [`Code::WrongType`] if it isn't a string.
    pub fn expose_str(&self) -> Result<&str> {
        self.0.as_str().ok_or_else(|| {
            let reason = format!("the value is {}, not a string", json_type_name(&self.0));
            let error = Error::new(Code::WrongType).because(reason);
            if self.0.is_object() {
                return error.with_advice("add #key to the URI to read one key, or expose the whole object");
            }
            error
        })
    }

    /// Returns a string field of an object, such as `password`.
    ///
    /// # Errors
    /// [`Code::WrongType`] if the value has no such string.
    pub fn expose_field(&self, name: &str) -> Result<&str> {
        let error = || Error::new(Code::WrongType).because(format!("the value has no string \"{name}\""));
        let Some(field) = self.0.get(name) else {
            return Err(error().with_advice("check the field's name, and that the value is a whole secret"));
        };
        field.as_str().ok_or_else(error)
    }

    /// Deserializes the value into your own type, which may borrow strings instead of copying them.
    ///
    /// `bao kv put` stores every value as a string, so a string is parsed if the type needs a number or a boolean, also
    /// in a map key. It must be written as in JSON: `4`, `-0.5` or `true`, but not `04` or `yes`. This doesn't work
    /// inside `#[serde(flatten)]`, or enums that are untagged or have a `tag`: serde buffers them without their types.
    ///
    /// ```
    /// # use baokit_core::SecretValue;
    /// #[derive(Debug, serde::Deserialize)]
    /// struct Database<'a> {
    ///     user: &'a str,
    ///     port: u16,
    /// }
    ///
    /// # fn main() -> baokit_core::Result<()> {
    /// let value = SecretValue::from(serde_json::json!({"user": "app", "port": "5432"}));
    /// let database: Database<'_> = value.deserialize()?;
    /// assert_eq!((database.user, database.port), ("app", 5432));
    ///
    /// let value = SecretValue::from(serde_json::json!({"user": "app", "port": "hunter2"}));
    /// let error = value.deserialize::<Database<'_>>().unwrap_err();
    /// assert!(error.to_string().starts_with("WRONG_TYPE: the value at '/port' does not fit: u16 is expected"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::WrongType`], which names the field and never the value.
    pub fn deserialize<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        deserialize::deserialize(&self.0)
    }

    /// Returns the underlying value for modification. Anything you move out of it is no longer wiped.
    pub fn expose_mut(&mut self) -> &mut Value {
        &mut self.0
    }

    pub(crate) fn take(&mut self) -> Value {
        std::mem::take(&mut self.0)
    }
}

/// Names the type of a JSON value, for error messages.
pub(crate) fn json_type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

impl Drop for SecretValue {
    fn drop(&mut self) {
        wipe(&mut self.0);
    }
}

fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => {
            // Clear the string first, for speed: its bytes become spare capacity, which `zeroize` wipes in bulk instead
            // of one by one.
            text.clear();
            text.zeroize();
        }
        Value::Array(items) => items.iter_mut().for_each(wipe),
        Value::Object(map) => map.values_mut().for_each(wipe),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretValue([redacted])")
    }
}

impl From<Value> for SecretValue {
    fn from(value: Value) -> Self {
        Self(value)
    }
}

impl From<&Value> for SecretValue {
    fn from(value: &Value) -> Self {
        Self(value.clone())
    }
}

impl From<Map<String, Value>> for SecretValue {
    fn from(map: Map<String, Value>) -> Self {
        Self(Value::Object(map))
    }
}

impl<K: Into<String>, V: Into<SecretValue>, S> From<HashMap<K, V, S>> for SecretValue {
    fn from(map: HashMap<K, V, S>) -> Self {
        object_from_fields(map)
    }
}

impl<K: Into<String>, V: Into<SecretValue>> From<BTreeMap<K, V>> for SecretValue {
    fn from(map: BTreeMap<K, V>) -> Self {
        object_from_fields(map)
    }
}

fn object_from_fields<K: Into<String>, V: Into<SecretValue>>(fields: impl IntoIterator<Item = (K, V)>) -> SecretValue {
    json_object(fields.into_iter().map(|(name, value)| (name, value.into().take()))).into()
}

impl From<String> for SecretValue {
    fn from(text: String) -> Self {
        Self(Value::String(text))
    }
}

impl From<&str> for SecretValue {
    fn from(text: &str) -> Self {
        Self(Value::String(text.to_owned()))
    }
}

impl From<&String> for SecretValue {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<SecretString> for SecretValue {
    fn from(text: SecretString) -> Self {
        Self::from(&text)
    }
}

impl From<&SecretString> for SecretValue {
    fn from(text: &SecretString) -> Self {
        text.expose_secret().into()
    }
}

impl From<&SecretValue> for SecretValue {
    fn from(value: &SecretValue) -> Self {
        value.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expose_str_on_map_names_actual_type() {
        let error = SecretValue::from(Map::new()).expose_str().unwrap_err();
        assert_eq!(error.code(), Code::WrongType);
        assert!(error.to_string().contains("an object"));
    }
}
