//! Parses request bodies. Errors never quote the body.

use baokit_core::SecretValue;
use baokit_core::config::parse::without_mark;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::UniqueKeys;
use crate::error::{Code, Error, Result};
use crate::operation::Operation;

/// The maximum number of operations in a bulk request.
pub const MAX_BULK: usize = 100;
/// The limit on JSON values in a body, counting lists and objects twice. It bounds memory use, since a parsed value can
/// take hundreds of times its encoded size.
const MAX_VALUES: usize = 10_000;
const WRONG_FIELDS: &str = "a body field is missing, unknown or of the wrong type";
const NOT_A_VERSION: &str = "a version must be an integer";
const HAS_NULL: &str = "the value contains null, possibly from an unset variable; to store it, send allowNull: true";

/// The body of a mutating request, or one entry of a bulk request, in which case `op` names the operation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Change {
    #[serde(default, deserialize_with = "some")]
    op: Option<String>,
    uri: String,
    #[serde(default, deserialize_with = "some")]
    value: Option<SecretValue>,
    #[serde(default, deserialize_with = "integers")]
    versions: Option<Vec<u64>>,
    #[serde(default, deserialize_with = "some")]
    owner: Option<String>,
    #[serde(rename = "allowNull", default, deserialize_with = "some")]
    allow_null: Option<bool>,
    #[serde(rename = "mustExist", default, deserialize_with = "some")]
    must_exist: Option<bool>,
    #[serde(default, deserialize_with = "integer")]
    cas: Option<u64>,
}

/// Deserialises a present field as `Some`, so that an explicit null isn't mistaken for a missing field.
fn some<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

fn integer<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<u64>, D::Error> {
    to_version(&Value::deserialize(deserializer)?).map(Some).ok_or_else(|| D::Error::custom(NOT_A_VERSION))
}

fn integers<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<Vec<u64>>, D::Error> {
    let numbers = Vec::<Value>::deserialize(deserializer)?.iter().map(to_version).collect::<Option<_>>();
    numbers.map(Some).ok_or_else(|| D::Error::custom(NOT_A_VERSION))
}

/// Converts a non-negative integer below 2^63. Accepts `3.0` for `3`, as they are the same number in JSON.
fn to_version(number: &Value) -> Option<u64> {
    #[allow(clippy::cast_possible_truncation, reason = "checked to be an integer in range")]
    let of_float = |float: f64| (float.fract() == 0.0 && float.abs() < 2_f64.powi(63)).then_some(float as i64);
    let number = number.as_i64().or_else(|| number.as_f64().and_then(of_float))?;
    u64::try_from(number).ok()
}

impl Change {
    /// Returns the URI and the operation called `name`. Fails unless the body has exactly that operation's fields.
    ///
    /// `destroy-all` is a separate operation, so that omitting `versions` can't destroy everything by accident.
    pub fn operation(self, name: &str) -> Result<(String, Operation)> {
        let Self { cas, must_exist, .. } = self;
        let allows_null = self.allow_null == Some(true);
        let operation = match (name, self.op, self.value, self.versions, self.owner, self.allow_null) {
            ("set" | "rotate", None, Some(value), None, None, _) if !allows_null && has_null(value.expose()) => {
                return Err(baokit_core::Error::new(baokit_core::Code::InvalidValue).because(HAS_NULL).into());
            }
            ("set", None, Some(value), None, None, _) => Operation::Write { value, cas },
            ("rotate", None, Some(value), None, None, _) => Operation::Rotate { value, must_exist, allows_null },
            ("patch", None, Some(changes), None, None, None) => Operation::Patch { changes, cas },
            ("delete", None, None, None, None, None) => Operation::Delete,
            ("undelete", None, None, Some(versions), None, None) => Operation::Undelete(versions),
            ("destroy", None, None, Some(versions), None, None) => Operation::Destroy(versions),
            ("destroy-all", None, None, None, None, None) => Operation::DestroyAll,
            ("owner", None, None, None, Some(owner), None) => Operation::SetOwner(owner),
            _ => return Err(Error::new(Code::InvalidRequest).because(WRONG_FIELDS)),
        };
        if cas.is_some() && !matches!(operation, Operation::Write { .. } | Operation::Patch { .. }) {
            return Err(Error::new(Code::InvalidRequest).because("only a write or patch takes cas"));
        }
        if must_exist.is_some() && !matches!(operation, Operation::Rotate { .. }) {
            return Err(Error::new(Code::InvalidRequest).because("only a rotation takes mustExist"));
        }
        Ok((self.uri, operation))
    }

    /// Like `operation`, for entry `index` of a bulk request. Takes the name from `op` and also returns it.
    pub fn named_operation(mut self, index: usize) -> Result<(String, String, Operation)> {
        let name = self.op.take().unwrap_or_default();
        let (uri, operation) = self.operation(&name).map_err(|error| {
            let reason = match error.code() {
                Code::InvalidRequest => "its op is unknown, or a field is missing or not valid for this op",
                _ => HAS_NULL,
            };
            error.because(format!("operations[{index}]: {reason}"))
        })?;
        Ok((name, uri, operation))
    }
}

/// Returns `true` if `value` contains a null at any depth.
#[must_use]
pub fn has_null(value: &Value) -> bool {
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

/// Validates and deserialises a JSON body.
pub(crate) fn read<T: DeserializeOwned>(content_type: Option<&str>, body: &[u8]) -> Result<T> {
    let kind = content_type.unwrap_or_default().split(';').next().unwrap_or_default().trim();
    if !kind.eq_ignore_ascii_case("application/json") {
        return Err(Error::new(Code::UnsupportedMediaType));
    }
    // JSON has no NUL, but UTF-16 without a byte-order mark does.
    let Some(text) = str::from_utf8(body).ok().filter(|text| !text.contains('\0')) else {
        return Err(Error::new(Code::InvalidRequest).because("the body isn't UTF-8: send it as UTF-8"));
    };
    let body = without_mark(text).as_bytes();
    // Count the values without parsing: each opening bracket and each comma starts one.
    if outside_strings(body).filter(|byte| b",[{".contains(byte)).count() >= MAX_VALUES {
        return Err(
            Error::new(Code::BodyTooLarge).because("the body has too many values; a list or an object counts as two")
        );
    }
    if has_long_integer(body) {
        let reason = "an integer of more than 64 bits would be rounded: send it as a string";
        return Err(baokit_core::Error::new(baokit_core::Code::InvalidValue).because(reason).into());
    }
    parse::<UniqueKeys>(body, "an object in the body has the same key twice")?;
    parse(body, WRONG_FIELDS)
}

/// Deserialises `body`. `mismatch` is the reason to give if it is valid JSON, but no `T`.
fn parse<T: DeserializeOwned>(body: &[u8], mismatch: &str) -> Result<T> {
    serde_json::from_slice(body).map_err(|error| {
        // Report only the position, since serde's message may quote a secret value.
        let (line, column) = (error.line(), error.column());
        let what = if error.is_data() { mismatch } else { "the body is not valid JSON" };
        Error::new(Code::InvalidRequest).because(format!("{what} (line {line}, column {column})"))
    })
}

/// Iterates over the bytes of a JSON document that aren't inside strings.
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

/// Returns `true` if any integer exceeds 64 bits. Such an integer would be silently rounded to the nearest float.
fn has_long_integer(json: &[u8]) -> bool {
    const LOWEST: u64 = i64::MIN.unsigned_abs();
    // `number` is `None` after an overflow.
    let (mut number, mut is_integer, mut is_negative) = (Some(0_u64), true, false);
    // The extra space terminates a number at the end of the input.
    outside_strings(json).chain(*b" ").any(|byte| {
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

    /// Parses `body` as the operation `name`.
    fn change(name: &str, body: &str) -> Result<(String, Operation)> {
        read::<Change>(JSON, body.as_bytes())?.operation(name)
    }

    fn rejection(name: &str, body: &str) -> (Code, String) {
        let error = change(name, body).unwrap_err();
        (error.code(), error.to_string())
    }

    #[test]
    fn invalid_body_is_rejected_without_quoting_it() {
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
            let (code, text) = rejection("set", body);
            assert_eq!(code, Code::InvalidRequest, "{body}");
            assert!(!text.contains("canary") && !text.contains('7'), "{text}");
        }
        for body in [
            "{\"uri\":\"a\",\"versions\":[9223372036854775808]}",
            "{\"uri\":\"a\",\"versions\":[1.5]}",
            "{\"uri\":\"a\"}",
            "{\"uri\":\"a\",\"versions\":null}",
        ] {
            assert_eq!(rejection("destroy", body).0, Code::InvalidRequest, "{body}");
        }
        assert!(change("destroy", "{\"uri\":\"a\",\"versions\":[1,2.0]}").is_ok());
        let (code, text) = rejection("set", "{\"op\":\"canary\",\"uri\":\"a\",\"value\":1}");
        assert!(code == Code::InvalidRequest && !text.contains("canary"), "{text}");
    }

    #[test]
    fn value_count_limit_ignores_json_inside_strings() {
        for part in ["[]", "{}", "0", "{\"\":0}", "\"\""] {
            let body = format!(r#"{{"uri":"a","value":[{}0]}}"#, format!("{part},").repeat(MAX_VALUES));
            assert_eq!(rejection("set", &body).0, Code::BodyTooLarge, "{part}");
        }
        let text = r#"{\"a\": [1, 2]}, "#.repeat(MAX_VALUES);
        let body = format!(r#"{{"uri":"a","value":"{text}","more":1}}"#);
        assert_eq!(rejection("set", &body).0, Code::InvalidRequest, "parsing should reach the unknown field");
    }

    #[test]
    fn only_integers_over_64_bits_are_rejected() {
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
    fn utf8_bom_is_skipped_and_other_encodings_are_reported() {
        let text = "{\"uri\":\"a\",\"value\":\"canary-ä\"}";
        assert!(change("set", &format!("\u{feff}{text}")).is_ok());
        let message = |body: &[u8]| read::<Change>(JSON, body).err().unwrap().to_string();
        for text in [text, &format!("\u{feff}{text}")] {
            for encode in [u16::to_le_bytes, u16::to_be_bytes] {
                let message = message(&text.encode_utf16().flat_map(encode).collect::<Vec<_>>());
                assert!(message.contains("isn't UTF-8") && !message.contains("canary"), "{message}");
            }
        }
        assert!(message(b"{\"uri\":\"a\",\"value\":\"\xe4\"}").contains("isn't UTF-8"));
    }

    #[test]
    fn non_json_content_type_is_rejected() {
        let read = |kind| read::<Change>(kind, br#"{"uri":"a","value":null}"#);
        assert_eq!(read(None).err().unwrap().code(), Code::UnsupportedMediaType);
        assert_eq!(read(Some("text/plain")).err().unwrap().code(), Code::UnsupportedMediaType);
        assert!(read(Some("Application/JSON")).is_ok());
    }
}
