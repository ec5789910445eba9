//! Finds input that parses, but would store something other than what its author meant.

use baokit::SecretValue;
use serde_json::Value;

use super::members;
use crate::difference;
use crate::error::{Error, Result};

/// Encoders wrap base64 after 60, 64 or 76 characters.
const MIN_WRAPPED: usize = 60;

/// Returns the lines that look like the end of an unquoted, wrapped base64 value. Its padding makes such a line a
/// valid assignment, with a part of the secret as the name.
pub fn base64_endings(text: &str) -> impl Iterator<Item = usize> {
    let pairs = text.lines().zip(text.lines().skip(1)).zip(2..);
    pairs.filter(|((previous, line), _)| is_base64_ending(previous.trim(), line.trim())).map(|(_, number)| number)
}

fn is_base64_ending(previous: &str, line: &str) -> bool {
    let is_base64 = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "+/-_".contains(c));
    let (Some((_, start)), Some((name, value))) = (previous.split_once('='), line.split_once('=')) else {
        return false;
    };
    // `DEBUG=` and `logLevel=` are empty variables.
    let looks_encoded = name.contains(char::is_uppercase)
        && name.contains(char::is_lowercase)
        && (line.len().is_multiple_of(4) || name.contains(char::is_numeric));
    let is_padding = value == "=" || (value.is_empty() && looks_encoded);
    let is_hex_key = start.chars().all(|c| c.is_ascii_hexdigit());
    is_padding && is_base64(name) && is_base64(start) && start.len() >= MIN_WRAPPED && !is_hex_key
}

/// Checks that a folder's document maps paths to secrets. Other tools, such as medusa and vkv, nest their folders.
pub fn check_folder_shape(document: &Value) -> Result<()> {
    const SHAPE: &str = r#"give each secret one entry with its full path, as in {"sub/db": {"password": "…"}}"#;
    if let Some((path, _)) = members(document).find(|(path, _)| path.ends_with('/')) {
        return Err(Error::usage(format!("the entry {path:?} is a folder, but folders can't be nested: {SHAPE}")));
    }
    let is_nested = |data: &Value| members(data).count() > 0 && members(data).all(|(_, value)| value.is_object());
    let nested: Vec<_> = members(document).filter(|(_, data)| is_nested(data)).map(|(path, _)| path).collect();
    if !nested.is_empty() {
        log::warn!(
            "every value in {} is an object, but each such entry becomes one secret; if it is a folder, {SHAPE}",
            difference::names(&nested)
        );
    }
    Ok(())
}

/// Rejects valid JSON that has an integer beyond 64 bits, which serde_json rounds to a float.
pub fn require_exact_integers(json: &str) -> Result<()> {
    let is_rounded = |token: &str| {
        let digits = token.strip_prefix('-').unwrap_or(token);
        let is_integer = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        is_integer && token.parse::<u64>().is_err() && token.parse::<i64>().is_err()
    };
    let has_rounded = |line: &str| {
        let (mut in_string, mut is_escaped) = (false, false);
        let is_separator = |c: char| {
            in_string ^= c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            in_string || c.is_whitespace() || "{}[]:,".contains(c)
        };
        line.split(is_separator).any(is_rounded)
    };
    let Some((_, line)) = json.lines().zip(1..).find(|(text, _)| has_rounded(text)) else { return Ok(()) };
    Err(Error::usage(format!("line {line}: OpenBao can't store an integer beyond 2^53 exactly; write it as a string")))
}

/// Warns of numbers such as `2.0`, which KVv2 returns as `2`. In YAML, that may be an unquoted version string.
pub fn warn_of_zero_fractions(document: &Value) {
    let keys: Vec<_> = members(document).filter(|(_, value)| has_zero_fraction(value)).map(|(key, _)| key).collect();
    if !keys.is_empty() {
        log::warn!(
            "OpenBao drops the decimal point of a whole number in {}; quote the number to keep it as written",
            difference::names(&keys)
        );
    }
}

fn has_zero_fraction(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.to_string().ends_with(".0"),
        Value::Array(items) => items.iter().any(has_zero_fraction),
        Value::Object(fields) => fields.values().any(has_zero_fraction),
        _ => false,
    }
}

/// Returns `true` if `document` is the output of `baokit read --json`.
pub fn is_own_envelope(document: &Value) -> bool {
    // KVv1 and a Secrets API report no time.
    let is_time = |time: &str| time.is_empty() || time.get(..19).is_some_and(is_date_and_time);
    document.as_object().is_some_and(|fields| fields.len() == 3 && fields.contains_key("value"))
        && document.get("version").is_some_and(Value::is_u64)
        && document.get("created_time").and_then(Value::as_str).is_some_and(is_time)
}

fn is_date_and_time(text: &str) -> bool {
    humantime::parse_rfc3339_weak(text).is_ok()
}

/// Returns the value in the output of `baokit read --json`. Any other value is returned unchanged.
pub fn without_own_envelope(mut document: SecretValue) -> SecretValue {
    if !is_own_envelope(document.expose()) {
        return document;
    }
    document.expose_mut().get_mut("value").map(Value::take).unwrap_or_default().into()
}

/// Returns the secret in the output of `baokit read --json` or `bao kv get -format=json`. Any other value is returned
/// unchanged.
pub fn without_envelope(mut document: SecretValue) -> Result<SecretValue> {
    const RESPONSE: [&str; 4] = ["/request_id", "/lease_duration", "/renewable", "/data"];
    const KV2: [&str; 4] = ["/data", "/metadata/created_time", "/metadata/destroyed", "/metadata/version"];
    if is_own_envelope(document.expose()) {
        let value = without_own_envelope(document);
        if !value.expose().is_object() {
            return Err(Error::usage("this is the output of `read --json` for one key: read the whole secret instead"));
        }
        return Ok(value);
    }
    for fields in [RESPONSE, KV2] {
        let has_data = document.expose().get("data").is_some_and(|data| data.is_object() || data.is_null());
        if has_data && fields.iter().all(|field| document.expose().pointer(field).is_some()) {
            let data = document.expose_mut().get_mut("data").map(Value::take).filter(Value::is_object);
            let empty = || Error::usage("this is a response of OpenBao without data; the version may be deleted");
            document = data.ok_or_else(empty)?.into();
        }
    }
    Ok(document)
}
