//! Preserves the spelling of YAML scalars. `0042` and `1.10` parse as numbers, but may be a PIN and a version.

use serde::de::{Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// A second pass over the YAML source that walks the parsed value, and restores the original string of each number
/// that JSON would format differently.
pub(super) struct RestoreLiterals<'a>(pub &'a mut Value);

impl<'de> DeserializeSeed<'de> for RestoreLiterals<'_> {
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
                // Keep spellings such as `tRuE` as strings: the parser ignores case, but YAML 1.2 doesn't.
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

impl<'de> Visitor<'de> for RestoreLiterals<'_> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the same structure as in the first pass")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            match self.0.get_mut(&key) {
                Some(value) => map.next_value_seed(RestoreLiterals(value))?,
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        for value in self.0.as_array_mut().into_iter().flatten() {
            list.next_element_seed(RestoreLiterals(value))?;
        }
        list.next_element::<IgnoredAny>().map(drop)
    }
}
