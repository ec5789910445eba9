//! Numbers and booleans of a YAML file as they were typed. `0042` and `1.10` look like numbers, and are a PIN and a version.

use serde::de::{Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Reads the same text again, along the value that was made of it, and puts back what was typed for each number that JSON writes
/// in another way.
pub(super) struct AsTyped<'a>(pub &'a mut Value);

impl<'de> DeserializeSeed<'de> for AsTyped<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match self.0 {
            Value::Number(number) => {
                let typed = String::deserialize(deserializer)?;
                if typed != number.to_string() {
                    *self.0 = typed.into();
                }
                Ok(())
            }
            Value::Bool(_) => {
                // The parser ignores case, but YAML 1.2 has only these spellings.
                let typed = String::deserialize(deserializer)?;
                if !matches!(typed.as_str(), "true" | "True" | "TRUE" | "false" | "False" | "FALSE") {
                    *self.0 = typed.into();
                }
                Ok(())
            }
            Value::Object(_) => deserializer.deserialize_map(self),
            Value::Array(_) => deserializer.deserialize_seq(self),
            _ => IgnoredAny::deserialize(deserializer).map(drop),
        }
    }
}

impl<'de> Visitor<'de> for AsTyped<'_> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the same as before")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            match self.0.get_mut(&key) {
                Some(value) => map.next_value_seed(AsTyped(value))?,
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        for value in self.0.as_array_mut().into_iter().flatten() {
            list.next_element_seed(AsTyped(value))?;
        }
        list.next_element::<IgnoredAny>().map(drop)
    }
}
