//! Deserializes a secret into the caller's type. serde_json's errors quote the value, so these name only the field and
//! the expected type.

use std::iter::Enumerate;
use std::{fmt, slice};

use serde::de::value::{BorrowedStrDeserializer, MapAccessDeserializer};
use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, Expected, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::Value;

use super::pointer_to;
use crate::error::{Code, Error, Result};

pub(super) fn deserialize<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T> {
    T::deserialize(value).map_err(|_| {
        // Deserialize again to get an error that doesn't quote the value.
        let mismatch = T::deserialize(Reader(value)).err().unwrap_or_else(Mismatch::rejected);
        let location = if mismatch.pointer.is_empty() { "".into() } else { format!(" at '{}'", mismatch.pointer) };
        Error::new(Code::WrongType).because(format!("the value{location} does not fit: {}", mismatch.reason))
    })
}

/// Why a value doesn't match its type, and its JSON pointer. It includes field names but never values.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Mismatch {
    pointer: String,
    reason: String,
}

impl Mismatch {
    fn new(reason: String) -> Self {
        Self { pointer: String::new(), reason }
    }

    fn rejected() -> Self {
        Self::new("the target type rejects it".to_owned())
    }

    fn inside(self, name: &str) -> Self {
        Self { pointer: pointer_to(name, &self.pointer), ..self }
    }
}

impl de::Error for Mismatch {
    /// Drops the message, which comes from the caller's type and may quote the value.
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::rejected()
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(format!("{expected} is expected"))
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::new(format!("one of {} is expected", expected.join(", ")))
    }

    fn unknown_field(name: &str, _: &'static [&'static str]) -> Self {
        Self::new(format!("the target type has no field '{name}'"))
    }

    fn missing_field(name: &'static str) -> Self {
        Self::new(format!("the field '{name}' is missing"))
    }
}

/// Deserializes as serde_json does, but with errors that don't quote the value.
struct Reader<'a>(&'a Value);

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = Mismatch;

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
            Value::Array(items) => visitor.visit_seq(Items(items.iter().enumerate())),
            Value::Object(map) => visitor.visit_map(Fields { rest: map.iter(), next: None }),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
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
        match self.0 {
            Value::String(text) => visitor.visit_enum(BorrowedStrDeserializer::new(text)),
            Value::Object(map) => {
                visitor.visit_enum(MapAccessDeserializer::new(Fields { rest: map.iter(), next: None }))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

struct Items<'a>(Enumerate<slice::Iter<'a, Value>>);

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = Mismatch;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Mismatch> {
        let Some((i, item)) = self.0.next() else { return Ok(None) };
        seed.deserialize(Reader(item)).map(Some).map_err(|mismatch| mismatch.inside(&i.to_string()))
    }
}

struct Fields<'a> {
    rest: serde_json::map::Iter<'a>,
    next: Option<(&'a String, &'a Value)>,
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = Mismatch;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Mismatch> {
        self.next = self.rest.next();
        let Some((name, _)) = self.next else { return Ok(None) };
        seed.deserialize(BorrowedStrDeserializer::new(name)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Mismatch> {
        let (name, value) = self.next.take().ok_or_else(Mismatch::rejected)?;
        seed.deserialize(Reader(value)).map_err(|mismatch| mismatch.inside(name))
    }
}
