//! JSON as OpenBao reads and writes it: numbers keep their source form, objects keep insertion order
//! (parsed objects are sorted), and strings are escaped as in Go.
//! A general-purpose JSON library would normalise all three and change the bytes on the wire.

mod parse;

pub use parse::parse;

use std::collections::BTreeMap;

/// A JSON value.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Json {
    /// `null`
    #[default]
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number, in its source form.
    Number(String),
    /// A string.
    Text(String),
    /// An array.
    List(Vec<Json>),
    /// An object, with its entries in serialisation order.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Creates an object with its keys in the given order.
    pub fn object<K: Into<String>>(pairs: impl IntoIterator<Item = (K, Json)>) -> Json {
        Json::Object(pairs.into_iter().map(|(k, v)| (k.into(), v)).collect())
    }

    /// Creates an object with sorted keys, as Go serialises a map.
    pub fn map<K: Into<String>>(pairs: impl IntoIterator<Item = (K, Json)>) -> Json {
        let mut pairs: Vec<(String, Json)> = pairs.into_iter().map(|(k, v)| (k.into(), v)).collect();
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        Json::Object(pairs)
    }

    /// Creates a string.
    pub fn text(value: impl Into<String>) -> Json {
        Json::Text(value.into())
    }

    /// Creates an integer.
    pub fn int(value: impl Into<i128>) -> Json {
        Json::Number(value.into().to_string())
    }

    /// Creates an array of strings.
    pub fn strings<S: Into<String>>(values: impl IntoIterator<Item = S>) -> Json {
        Json::List(values.into_iter().map(Json::text).collect())
    }

    /// Creates an object with string values and sorted keys.
    pub fn pairs(pairs: &BTreeMap<String, String>) -> Json {
        Json::object(pairs.iter().map(|(key, value)| (key.as_str(), Json::text(value))))
    }

    /// Returns the value for `key`, or `None` if the key is missing or this is not an object.
    pub fn get(&self, key: &str) -> Option<&Json> {
        match self {
            Json::Object(pairs) => pairs.iter().find(|(k, _)| k == key).map(|(_, v)| v),
            _ => None,
        }
    }

    /// Rounds every number to the nearest float64 and formats it as Go does.
    pub fn with_float_numbers(self) -> Json {
        match self {
            Json::Number(text) => Json::Number(text.parse::<f64>().map_or(text, go_float)),
            Json::List(items) => Json::List(items.into_iter().map(Json::with_float_numbers).collect()),
            Json::Object(pairs) => Json::Object(pairs.into_iter().map(|(k, v)| (k, v.with_float_numbers())).collect()),
            other => other,
        }
    }

    /// Serialises the value as compact JSON.
    pub fn write(&self) -> String {
        let mut out = String::with_capacity(1024);
        self.write_to(&mut out);
        out
    }

    fn write_to(&self, out: &mut String) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(true) => out.push_str("true"),
            Json::Bool(false) => out.push_str("false"),
            Json::Number(text) => out.push_str(text),
            Json::Text(text) => write_text(text, out),
            Json::List(items) => {
                out.push('[');
                for (n, item) in items.iter().enumerate() {
                    if n > 0 {
                        out.push(',');
                    }
                    item.write_to(out);
                }
                out.push(']');
            }
            Json::Object(pairs) => {
                out.push('{');
                for (n, (key, value)) in pairs.iter().enumerate() {
                    if n > 0 {
                        out.push(',');
                    }
                    write_text(key, out);
                    out.push(':');
                    value.write_to(out);
                }
                out.push('}');
            }
        }
    }
}

fn write_text(text: &str, out: &mut String) {
    out.push('"');
    let needs_no_escape = |byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\' | b'<' | b'>' | b'&');
    if text.bytes().all(needs_no_escape) {
        out.push_str(text);
        out.push('"');
        return;
    }
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            // Go escapes these so that the output is safe to embed in HTML or JavaScript.
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' | '\0'..='\u{1f}' => {
                out.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            c => out.push(c),
        }
    }
    out.push('"');
}

/// Formats a float64 like Go's JSON encoder: decimal from 1e-6 to 1e21, otherwise with a signed exponent.
fn go_float(value: f64) -> String {
    let size = value.abs();
    if size != 0.0 && !(1e-6..1e21).contains(&size) {
        let text = format!("{value:e}");
        match text.split_once('e') {
            Some((digits, power)) if !power.starts_with('-') => format!("{digits}e+{power}"),
            _ => text,
        }
    } else {
        format!("{value}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_format_matches_go_float64() {
        for (from, to) in [
            ("1.0", "1"),
            ("1e3", "1000"),
            ("12345678901234567890", "12345678901234567000"),
            ("-0", "-0"),
            ("1e21", "1e+21"),
            ("0.0000001", "1e-7"),
            ("1e-400", "0"),
            ("123456789.123456789", "123456789.12345679"),
        ] {
            assert_eq!(Json::Number(from.into()).with_float_numbers().write(), to, "{from}");
        }
    }

    #[test]
    fn string_escaping_matches_go() {
        assert_eq!(Json::text("<&>\u{2028}\u{1}\t\"é").write(), r#""\u003c\u0026\u003e\u2028\u0001\t\"é""#);
    }
}
