//! The bodies of requests, as types. A body that doesn't fit is refused, and the error repeats nothing of it.

use baokit_core::SecretValue;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::error::{Code, Error, Result};
use crate::operation::Operation;

/// How many operations a bulk request may have.
pub const MAX_BULK: usize = 100;
/// How many values a body may have; a list or an object counts as two. In memory, the smallest values take hundreds of
/// times the size of their text.
const MAX_VALUES: usize = 10_000;
const WRONG_FIELDS: &str = "a field of the body is missing, unknown or of the wrong type";
const HAS_NULL: &str =
    "the value contains null, perhaps of a variable that isn't set; to store it, send allowNull: true";

/// A change: the body of an end point, or one of a bulk request, which then has its name in `op`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Change {
    #[serde(default, deserialize_with = "some")]
    op: Option<String>,
    uri: String,
    #[serde(default, deserialize_with = "some")]
    value: Option<SecretValue>,
    #[serde(default, deserialize_with = "whole_numbers")]
    versions: Option<Vec<u64>>,
    #[serde(default, deserialize_with = "some")]
    owner: Option<String>,
    #[serde(rename = "allowNull", default, deserialize_with = "some")]
    allow_null: Option<bool>,
}

/// Reads a field that is there, so that a null is a value like any other, and not an absent field.
fn some<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Reads whole numbers up to 2^63. Some programs write 3 as 3.0, which is the same number in JSON.
fn whole_numbers<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<Vec<u64>>, D::Error> {
    #[allow(clippy::cast_possible_truncation, reason = "it is whole, and small enough")]
    let of_float = |float: f64| (float.fract() == 0.0 && float.abs() < 2_f64.powi(63)).then_some(float as i64);
    let whole = |number: Value| {
        let number = number.as_i64().or_else(|| number.as_f64().and_then(of_float));
        number.and_then(|number| u64::try_from(number).ok())
    };
    let numbers = Vec::<Value>::deserialize(deserializer)?.into_iter().map(whole).collect::<Option<_>>();
    numbers.map(Some).ok_or_else(|| D::Error::custom("a version is a whole number"))
}

impl Change {
    /// The URI, and the operation of this name, where the body has the fields that it takes and no others.
    ///
    /// What destroys everything has a name of its own: it must not be what is left of a request that lacks its
    /// versions.
    pub fn operation(self, name: &str) -> Result<(String, Operation)> {
        let operation = match (name, self.op, self.value, self.versions, self.owner, self.allow_null) {
            ("set" | "rotate", None, Some(value), None, None, allow_null) => {
                if allow_null != Some(true) && has_null(value.expose()) {
                    return Err(baokit_core::Error::new(baokit_core::Code::InvalidValue).because(HAS_NULL).into());
                }
                if name == "set" { Operation::Write(value) } else { Operation::Rotate(value) }
            }
            ("patch", None, Some(value), None, None, None) => Operation::Patch(value),
            ("delete", None, None, None, None, None) => Operation::Delete,
            ("undelete", None, None, Some(versions), None, None) => Operation::Undelete(versions),
            ("destroy", None, None, Some(versions), None, None) => Operation::Destroy(versions),
            ("destroy-all", None, None, None, None, None) => Operation::DestroyAll,
            ("owner", None, None, None, Some(owner), None) => Operation::SetOwner(owner),
            _ => return Err(Error::new(Code::InvalidRequest).because(WRONG_FIELDS)),
        };
        Ok((self.uri, operation))
    }

    /// The same of the change at this place of a bulk request, which has its name itself; and that name.
    pub fn named_operation(mut self, index: usize) -> Result<(String, String, Operation)> {
        let name = self.op.take().unwrap_or_default();
        let (uri, operation) = self.operation(&name).map_err(|error| {
            let reason = match error.code() {
                Code::InvalidRequest => "its op is unknown, or a field is missing or not for this op",
                _ => HAS_NULL,
            };
            error.because(format!("operations[{index}]: {reason}"))
        })?;
        Ok((name, uri, operation))
    }
}

/// Whether there is a null anywhere in it.
fn has_null(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_null),
        Value::Object(map) => map.values().any(has_null),
        value => value.is_null(),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Transfer {
    #[serde(rename = "fromUri")]
    pub from: String,
    #[serde(rename = "toUri")]
    pub to: String,
    #[serde(default)]
    pub overwrite: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bulk {
    pub operations: Vec<Change>,
    #[serde(rename = "continueOnError", default)]
    pub continue_on_error: bool,
}

/// Reads a body.
pub(crate) fn read<T: DeserializeOwned>(content_type: Option<&str>, body: &[u8]) -> Result<T> {
    let kind = content_type.unwrap_or_default().split(';').next().unwrap_or_default().trim();
    if !kind.eq_ignore_ascii_case("application/json") {
        return Err(Error::new(Code::UnsupportedMediaType));
    }
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    // JSON starts with an ASCII character, which has a zero byte in UTF-16.
    if matches!(body, [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, _, ..] | [_, 0, ..]) {
        return Err(Error::new(Code::InvalidRequest).because("the body is UTF-16: send it as UTF-8"));
    }
    if std::str::from_utf8(body).is_err() {
        return Err(Error::new(Code::InvalidRequest).because("the body isn't UTF-8: send it as UTF-8"));
    }
    // A value begins after each bracket and each comma.
    if outside_strings(body).filter(|byte| b",[{".contains(byte)).count() >= MAX_VALUES {
        return Err(
            Error::new(Code::BodyTooLarge).because("the body has too many values; a list or an object counts as two")
        );
    }
    if has_long_integer(body) {
        let reason = "an integer of more than 64 bits would be rounded: send it as a string";
        return Err(baokit_core::Error::new(baokit_core::Code::InvalidValue).because(reason).into());
    }
    serde_json::from_slice(body).map_err(|error| {
        // serde's own text may quote the value.
        let (line, column) = (error.line(), error.column());
        let what = if error.is_data() { WRONG_FIELDS } else { "the body is not valid JSON" };
        Error::new(Code::InvalidRequest).because(format!("{what} (line {line}, column {column})"))
    })
}

/// The bytes of a JSON text outside its strings.
fn outside_strings(json: &[u8]) -> impl Iterator<Item = u8> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    json.iter().copied().filter(move |byte| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_quoted,
            b'"' => is_quoted = !is_quoted,
            _ => {}
        }
        !is_quoted && *byte != b'"'
    })
}

/// Whether one of the integers has more than 64 bits: it would be read, and stored, as the nearest float.
fn has_long_integer(json: &[u8]) -> bool {
    const LOWEST: u64 = i64::MIN.unsigned_abs();
    // None if it is too large.
    let (mut number, mut is_integer, mut is_negative) = (Some(0_u64), true, false);
    // The space ends a number at the end of the text.
    outside_strings(json).chain([b' ']).any(|byte| {
        match byte {
            b'0'..=b'9' => {
                number = number.and_then(|number| number.checked_mul(10)?.checked_add(u64::from(byte - b'0')));
            }
            b'.' | b'e' | b'E' => is_integer = false,
            _ => {
                let is_long = is_integer && number.is_none_or(|number| is_negative && number > LOWEST);
                (number, is_integer, is_negative) = (Some(0), true, byte == b'-');
                return is_long;
            }
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: Option<&str> = Some("application/json; charset=utf-8");

    /// What becomes of this body of a change.
    fn change(name: &str, body: &str) -> Result<(String, Operation)> {
        read::<Change>(JSON, body.as_bytes())?.operation(name)
    }

    fn refusal(name: &str, body: &str) -> (Code, String) {
        let error = change(name, body).unwrap_err();
        (error.code(), error.to_string())
    }

    #[test]
    fn what_does_not_fit_is_refused_without_a_word_of_what_it_held() {
        for body in [
            "",
            "[]",
            "{\"uri\":\"a\"}",
            "{\"uri\":\"a\",\"value\":1,\"canary\":2}",
            "{\"uri\":\"a\",\"uri\":\"canary\",\"value\":1}",
            "{\"uri\":7,\"value\":\"canary\"}",
            "{\"uri\":\"a\",\"value\":\"canary\"} trailing",
            "{\"uri\":\"a\",\"value\":canary}",
        ] {
            let (code, text) = refusal("set", body);
            assert_eq!(code, Code::InvalidRequest, "{body}");
            assert!(!text.contains("canary") && !text.contains('7'), "{text}");
        }
        for body in [
            "{\"uri\":\"a\",\"versions\":[9223372036854775808]}",
            "{\"uri\":\"a\",\"versions\":[1.5]}",
            "{\"uri\":\"a\"}",
            "{\"uri\":\"a\",\"versions\":null}",
        ] {
            assert_eq!(refusal("destroy", body).0, Code::InvalidRequest, "{body}");
        }
        assert!(change("destroy", "{\"uri\":\"a\",\"versions\":[1,2.0]}").is_ok());
        let (code, text) = refusal("set", "{\"op\":\"canary\",\"uri\":\"a\",\"value\":1}");
        assert!(code == Code::InvalidRequest && !text.contains("canary"), "{text}");
    }

    #[test]
    fn what_would_take_much_more_room_than_its_text_is_refused_and_a_long_text_is_not() {
        for part in ["[]", "{}", "0", "{\"\":0}", "\"\""] {
            let body = format!(r#"{{"uri":"a","value":[{}0]}}"#, format!("{part},").repeat(MAX_VALUES));
            assert_eq!(refusal("set", &body).0, Code::BodyTooLarge, "{part}");
        }
        let text = r#"{\"a\": [1, 2]}, "#.repeat(MAX_VALUES);
        let body = format!(r#"{{"uri":"a","value":"{text}","more":1}}"#);
        assert_eq!(refusal("set", &body).0, Code::InvalidRequest, "it is read as far as the field that is none");
    }

    #[test]
    fn an_integer_that_would_be_rounded_is_refused_and_no_float_or_text() {
        let code = |number: &str| {
            let body = format!(r#"{{"uri":"a","value":{{"\"1":[1e5,{number}]}}}}"#);
            change("set", &body).err().map(|error| error.code())
        };
        for refused in ["12345678901234567890123", "-9999999999999999999", " 18446744073709551616 "] {
            assert_eq!(code(refused), Some(Code::Core(baokit_core::Code::InvalidValue)), "{refused}");
        }
        for read in [
            "1.2345678901234567890123",
            "1e300",
            "10000000000000000000",
            "-9223372036854775808",
            "\"12345678901234567890123\"",
        ] {
            assert_eq!(code(read), None, "{read}");
        }
    }

    #[test]
    fn a_byte_order_mark_is_skipped_and_other_encodings_are_named() {
        let text = "{\"uri\":\"a\",\"value\":\"canary-ä\"}";
        assert!(change("set", &format!("\u{feff}{text}")).is_ok());
        let message = |body: &[u8]| read::<Change>(JSON, body).err().unwrap().to_string();
        for text in [text, &format!("\u{feff}{text}")] {
            for encode in [u16::to_le_bytes, u16::to_be_bytes] {
                let message = message(&text.encode_utf16().flat_map(encode).collect::<Vec<_>>());
                assert!(message.contains("UTF-16") && !message.contains("canary"), "{message}");
            }
        }
        assert!(message(b"{\"uri\":\"a\",\"value\":\"\xe4\"}").contains("isn't UTF-8"));
    }

    #[test]
    fn only_json_is_read() {
        let read = |kind| read::<Change>(kind, br#"{"uri":"a","value":null}"#);
        assert_eq!(read(None).err().unwrap().code(), Code::UnsupportedMediaType);
        assert_eq!(read(Some("text/plain")).err().unwrap().code(), Code::UnsupportedMediaType);
        assert!(read(Some("Application/JSON")).is_ok());
    }
}
