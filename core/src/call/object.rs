//! JSON objects in responses, which may contain secrets.
//!
//! The whole response is held in a [`SecretValue`], so it is wiped even if it has an unexpected shape. Move secrets out
//! with [`Object::take`], and deserialize the other fields with [`Object::parse`] or [`Object::get`].

use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use crate::secret::SecretValue;

/// A JSON object. Fields that are not taken are wiped.
pub(crate) struct Object(SecretValue);

impl Object {
    /// Wraps `document`, or returns `None` if it isn't an object.
    pub fn from_document(document: SecretValue) -> Option<Self> {
        document.expose().is_object().then_some(Self(document))
    }

    /// Deserializes a copy of the fields that `T` declares. serde's error is dropped, because it may quote a value.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Option<T> {
        T::deserialize(self.0.expose()).ok()
    }

    /// Deserializes one field. Returns `None` if it is missing or has another type.
    pub fn get<'a, T: Deserialize<'a>>(&'a self, name: &str) -> Option<T> {
        T::deserialize(self.value(name)?).ok()
    }

    fn value(&self, name: &str) -> Option<&Value> {
        self.0.expose().get(name)
    }

    /// Returns `true` if the field exists, even if it is null.
    pub fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// Returns `true` if a value exists at `pointer`, a JSON Pointer such as `/data/keys`.
    pub fn has_path(&self, pointer: &str) -> bool {
        self.0.expose().pointer(pointer).is_some()
    }

    /// Returns `true` if the field is absent or null.
    pub fn is_null(&self, name: &str) -> bool {
        self.value(name).is_none_or(Value::is_null)
    }

    /// Moves a field's value out. Returns null if it is absent.
    pub fn take(&mut self, name: &str) -> SecretValue {
        SecretValue::from(self.0.expose_mut().get_mut(name).map(Value::take).unwrap_or_default())
    }

    /// Moves a nested object out. Returns `None` if the field is missing or isn't an object.
    pub fn object(&mut self, name: &str) -> Option<Self> {
        Self::from_document(self.take(name))
    }

    /// All fields, for an object that is used as a map.
    pub fn entries(&self) -> Option<&Map<String, Value>> {
        self.0.expose().as_object()
    }
}

/// Deserializes a field whose `null` means the default value.
pub(super) fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
