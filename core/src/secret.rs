//! Values that are wiped on drop and accessible only through an explicit `expose`.
//!
//! All string values are wiped, as is every body that the core builds or receives. Map keys and numbers can't be wiped,
//! nor can copies made by serde_json (of strings with escapes), a TLS library, the operating system or the caller.

mod deserialize;
mod finite;
mod json;
mod redacted;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Number, Value};
use zeroize::Zeroize;

pub(crate) use self::json::{JsonError, json_object, parse_json, to_body};
pub use self::json::{from_json, to_json};
pub(crate) use self::redacted::PLACEHOLDER;
pub use self::redacted::Redacted;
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
/// [`expose`](Self::expose) where you mean the real value, and use [`Redacted`] in a struct that is logged.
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
    /// Converts your own type into a value that can be written. Unlike with `serde_json::to_value`, a [`Redacted`]
    /// field keeps its real value.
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

/// The maximum nesting depth of a secret or request body; the outermost object is level one. Responses wrap the secret
/// in two more objects, and serde_json parses at most 128 levels.
pub const MAX_DEPTH: usize = 100;

/// Rejects a value nested so deeply that it could be written but not read back.
pub(crate) fn check_depth(value: &SecretValue, levels: usize) -> Result<()> {
    if is_within_depth(&value.0, levels) {
        return Ok(());
    }
    let reason = format!("the value is nested deeper than {MAX_DEPTH} levels");
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Rejects integers that wouldn't survive a round trip through KVv2. OpenBao stores numbers as `float64`, which is
/// exact up to 2^53, and returns the fewest digits that identify the float.
pub(crate) fn check_exact_integers(value: &SecretValue) -> Result<()> {
    let is_inexact = |leaf: &Value| leaf.as_number().is_some_and(|number| !survives_round_trip(number));
    let Some(pointer) = find_leaf(&value.0, is_inexact) else { return Ok(()) };
    let reason = format!(
        "OpenBao can't store the integer beyond 2^53 exactly at '{pointer}' of the value; write it as a string"
    );
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Rejects numbers that parsing may have rounded: an integer beyond 64 bits becomes a float.
pub(crate) fn check_parsed_exactly(value: &SecretValue) -> Result<()> {
    let is_huge = |leaf: &Value| leaf.is_f64() && leaf.as_f64().is_some_and(|float| float.abs() >= i64::MAX as f64);
    let Some(pointer) = find_leaf(&value.0, is_huge) else { return Ok(()) };
    let reason = format!("the number at '{pointer}' is too large to be read exactly; store it as a string");
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Returns the JSON pointer of the first scalar that `matches` accepts.
pub(crate) fn find_leaf(value: &Value, matches: fn(&Value) -> bool) -> Option<String> {
    match value {
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(i, item)| Some(prepend_to_pointer(&i.to_string(), &find_leaf(item, matches)?))),
        Value::Object(map) => {
            map.iter().find_map(|(name, item)| Some(prepend_to_pointer(name, &find_leaf(item, matches)?)))
        }
        leaf => matches(leaf).then(String::new),
    }
}

/// Prefixes the JSON pointer `rest` with the field `name`.
pub(crate) fn prepend_to_pointer(name: &str, rest: &str) -> String {
    format!("/{}{rest}", name.replace('~', "~0").replace('/', "~1"))
}

/// Returns `true` if the number survives a round trip. OpenBao returns 2^60, for example, as 1152921504606847000.
fn survives_round_trip(number: &Number) -> bool {
    let Some(integer) = number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs)) else { return true };
    // Like Go, Rust formats a float with the fewest digits that identify it.
    integer <= 1 << 53 || (integer as f64).to_string() == integer.to_string()
}

fn is_within_depth(value: &Value, levels: usize) -> bool {
    let Some(inner_levels) = levels.checked_sub(1) else {
        return !(value.is_object() || value.is_array());
    };
    match value {
        Value::Array(items) => items.iter().all(|item| is_within_depth(item, inner_levels)),
        Value::Object(map) => map.values().all(|item| is_within_depth(item, inner_levels)),
        _ => true,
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

    /// The whole map, or one value if the URI had a fragment.
    #[must_use]
    pub fn expose(&self) -> &Value {
        self.value.expose()
    }

    /// The value as a string.
    ///
    /// # Errors
    /// [`Code::WrongType`] if it isn't a string: a whole secret is a map, so select one key with `#key` in the URI.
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
    /// [`Code::WrongType`] if the secret has no such string.
    pub fn expose_field(&self, name: &str) -> Result<&str> {
        self.value.expose_field(name)
    }

    /// Deserializes into your own type: the whole secret, or one value if the URI had a fragment. See
    /// [`SecretValue::deserialize`].
    ///
    /// # Errors
    /// [`Code::WrongType`], which names the field and never the value.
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn integer_that_loses_precision_is_rejected() {
        let two_53 = 1_i64 << 53;
        for kept in [
            json!(two_53),
            json!(-two_53),
            json!(two_53 + 2),
            // The server's output for 2^60 and -2^63 can be written back unchanged.
            json!(1_152_921_504_606_847_000_u64),
            json!(-9_223_372_036_854_776_000_f64),
            json!(10_u64.pow(18)),
            json!(10_u64.pow(19)),
            json!(0.1),
            json!(1e300),
            json!({"a": [1, "9007199254740993"]}),
        ] {
            assert!(check_exact_integers(&SecretValue::from(kept.clone())).is_ok(), "{kept}");
        }
        for changed in [two_53 + 1, -two_53 - 1, 1 << 60, i64::MAX, i64::MIN] {
            assert!(check_exact_integers(&SecretValue::from(json!(changed))).is_err(), "{changed}");
        }
        assert!(check_exact_integers(&SecretValue::from(json!(u64::MAX))).is_err());
    }

    #[test]
    fn integer_that_parsing_rounds_is_rejected() {
        for (json, is_exact) in [("[-9999999999999999999]", false), ("[10000000000000000000, 0.5]", true)] {
            assert_eq!(check_parsed_exactly(&from_json(json.as_bytes()).unwrap()).is_ok(), is_exact, "{json}");
        }
    }

    #[test]
    fn inexact_integer_error_shows_pointer_not_value() {
        let value = json!({"a": 1, "b~/c": [0, {"d": 9_007_199_254_740_993_u64}]});
        let error = check_exact_integers(&SecretValue::from(value)).unwrap_err();
        assert_eq!(error.code(), Code::InvalidValue);
        let text = error.to_string();
        assert!(text.contains("'/b~0~1c/1/d'") && !text.contains("900719"), "{text}");
    }

    #[test]
    fn body_has_exact_serialised_length() {
        let body = to_body(&"x\"y".repeat(1000)).unwrap();
        assert_eq!(body.as_ref().len(), 4002);
    }

    #[test]
    fn debug_hides_value_and_custom_metadata() {
        let custom = BTreeMap::from([("owner".into(), "canary".into())]);
        let secret = Secret::new(3, "canary").with_custom_metadata(custom);
        assert!(!format!("{secret:?} {:?}", secret.value).contains("canary"));
    }

    #[test]
    fn expose_str_on_map_names_actual_type() {
        let error = SecretValue::from(Map::new()).expose_str().unwrap_err();
        assert_eq!(error.code(), Code::WrongType);
        assert!(error.to_string().contains("an object"));
    }
}
