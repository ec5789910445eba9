//! Deserializes a secret into the caller's type. Unlike serde_json, it parses numbers and booleans from strings, and its
//! errors name the field and the expected type instead of quoting the value.

use std::iter::Enumerate;
use std::{fmt, slice};

use serde::de::value::{BorrowedStrDeserializer, MapAccessDeserializer};
use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, Expected, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::Value;

use super::prepend_to_pointer;
use crate::error::{Code, Error, Result};

pub(super) fn deserialize<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T> {
    T::deserialize(ValueDeserializer(value)).map_err(|Mismatch { pointer, reason, .. }| {
        let location = if pointer.is_empty() { pointer } else { format!(" at '{pointer}'") };
        Error::new(Code::WrongType)
            .because(format!("the value{location} does not fit: {reason}"))
            .with_advice("correct the stored value, or change the target type")
    })
}

/// A deserialization error: why a value doesn't match the target type, and the JSON pointer to that value. It includes
/// field names but never values.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Mismatch {
    pointer: String,
    reason: String,
    mentions_key: bool,
}

impl Mismatch {
    fn new(reason: String) -> Self {
        Self { pointer: String::new(), reason, mentions_key: false }
    }

    fn expected(expected: &dyn Expected) -> Self {
        Self::new(format!("{expected} is expected"))
    }

    fn rejected() -> Self {
        Self::new("the target type rejects it".to_owned())
    }

    fn in_field(self, name: &str) -> Self {
        Self { pointer: prepend_to_pointer(name, &self.pointer), ..self }
    }

    fn in_key(self, name: &str) -> Self {
        if self.mentions_key { self } else { Self::new(format!("its key '{name}' is invalid: {}", self.reason)) }
    }
}

impl de::Error for Mismatch {
    /// Drops the message, which comes from the caller's type and may quote the value.
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::rejected()
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::expected(expected)
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::expected(expected)
    }

    fn invalid_length(_: usize, expected: &dyn Expected) -> Self {
        Self::expected(expected)
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("one of {} is expected", expected.join(", ")))
    }

    fn unknown_field(name: &str, _: &'static [&'static str]) -> Self {
        Self { mentions_key: true, ..Self::new(format!("the target type has no field '{name}'")) }
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new(format!("the field '{name}' is missing"))
    }
}

/// Implements the `deserialize_*` methods for booleans and numbers. If the input is a string, such as `"5432"`, they
/// parse it as JSON.
macro_rules! parse_scalars {
    () => {
        parse_scalars! {
            deserialize_bool visit_bool, deserialize_f32 visit_f32, deserialize_f64 visit_f64,
            deserialize_i8 visit_i8, deserialize_i16 visit_i16, deserialize_i32 visit_i32, deserialize_i64 visit_i64,
            deserialize_u8 visit_u8, deserialize_u16 visit_u16, deserialize_u32 visit_u32, deserialize_u64 visit_u64,
            deserialize_i128 visit_i128, deserialize_u128 visit_u128
        }
    };
    ($($method:ident $visit:ident),+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            match self.as_str().map(serde_json::from_str) {
                Some(Ok(scalar)) => visitor.$visit(scalar),
                Some(Err(_)) => Err(Mismatch::expected(&visitor)),
                None => self.deserialize_any(visitor),
            }
        }
    )+};
}

/// The deserializer for a JSON value.
struct ValueDeserializer<'a>(&'a Value);

impl ValueDeserializer<'_> {
    fn as_str(&self) -> Option<&str> {
        self.0.as_str()
    }
}

impl<'de> Deserializer<'de> for ValueDeserializer<'de> {
    type Error = Mismatch;

    parse_scalars!();

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => visitor.visit_u64(number),
                (None, Some(number)) => visitor.visit_i64(number),
                (None, None) => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => {
                let mut rest = SeqDeserializer(items.iter().enumerate());
                let value = visitor.visit_seq(&mut rest)?;
                match rest.0.next() {
                    Some((length, _)) => Err(Mismatch::new(format!("an array of length {length} is expected"))),
                    None => Ok(value),
                }
            }
            Value::Object(map) => visitor.visit_map(MapDeserializer { rest: map.iter(), next: None }),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Mismatch> {
        // Only serde_json's own deserializer can create its `RawValue`, so delegate to it.
        if name.starts_with("$serde_json::") {
            return self.0.deserialize_newtype_struct(name, visitor).map_err(|_| Mismatch::rejected());
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match self.0 {
            Value::String(text) => visitor.visit_enum(BorrowedStrDeserializer::new(text)),
            Value::Object(map) if map.len() != 1 => Err(Mismatch::expected(&"an object with one key")),
            Value::Object(map) => {
                visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer { rest: map.iter(), next: None }))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// The deserializer for a key of a JSON object.
struct KeyDeserializer<'a>(&'a str);

impl KeyDeserializer<'_> {
    fn as_str(&self) -> Option<&str> {
        Some(self.0)
    }
}

impl<'de> Deserializer<'de> for KeyDeserializer<'de> {
    type Error = Mismatch;

    parse_scalars!();

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_enum(BorrowedStrDeserializer::new(self.0))
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

struct SeqDeserializer<'a>(Enumerate<slice::Iter<'a, Value>>);

impl<'de> SeqAccess<'de> for SeqDeserializer<'de> {
    type Error = Mismatch;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Mismatch> {
        let Some((i, item)) = self.0.next() else { return Ok(None) };
        seed.deserialize(ValueDeserializer(item)).map(Some).map_err(|mismatch| mismatch.in_field(&i.to_string()))
    }
}

struct MapDeserializer<'a> {
    rest: serde_json::map::Iter<'a>,
    next: Option<(&'a String, &'a Value)>,
}

impl<'de> MapAccess<'de> for MapDeserializer<'de> {
    type Error = Mismatch;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Mismatch> {
        self.next = self.rest.next();
        let Some((name, _)) = self.next else { return Ok(None) };
        seed.deserialize(KeyDeserializer(name)).map(Some).map_err(|mismatch| mismatch.in_key(name))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Mismatch> {
        let (name, value) = self.next.take().ok_or_else(Mismatch::rejected)?;
        seed.deserialize(ValueDeserializer(value)).map_err(|mismatch| mismatch.in_field(name))
    }
}
