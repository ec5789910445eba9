//! Rejects values that OpenBao would store but that this client could not read back.
//!
//! OpenBao escapes more characters than baokit does, so a response can be six times as long as the request.

use serde_json::Value;

use crate::error::{Code, Error, Result};
use crate::http::MAX_ANSWER_BYTES;

/// Room for the response's envelope and for the largest `custom_metadata`, fully escaped.
const ENVELOPE_BYTES: usize = 256 * 1024;

const MAX_VALUE_BYTES: usize = MAX_ANSWER_BYTES - ENVELOPE_BYTES;

/// The length of a JSON escape such as `\u003c`, which is the most that one byte can expand to.
const ESCAPE_BYTES: usize = 6;

/// The maximum length of a `float64` in OpenBao's JSON.
const MAX_NUMBER_BYTES: usize = 25;

/// Returns `true` if a request body of `length` bytes is large enough to need the [`check_response_size`] check.
pub(super) fn may_exceed_response_limit(length: usize) -> bool {
    length > MAX_VALUE_BYTES / ESCAPE_BYTES
}

/// Checks that a response containing `value` stays within [`MAX_ANSWER_BYTES`].
pub(crate) fn check_response_size(value: &Value, path: &str) -> Result<()> {
    let size = encoded_size(value);
    if size <= MAX_VALUE_BYTES {
        return Ok(());
    }
    let reason = format!(
        "the value could not be read back: OpenBao would return it as {size} bytes of escaped JSON, and the limit is \
         {MAX_VALUE_BYTES}"
    );
    Err(Error::new(Code::ValueTooLarge).about(path.to_owned()).because(reason))
}

/// Returns an upper bound for the length of `value` as Go's `encoding/json` writes it.
fn encoded_size(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) => "false".len(),
        Value::Number(_) => MAX_NUMBER_BYTES,
        Value::String(string) => string_size(string),
        Value::Array(items) => 2 + items.iter().map(|item| encoded_size(item) + 1).sum::<usize>(),
        Value::Object(map) => {
            2 + map.iter().map(|(key, item)| string_size(key) + encoded_size(item) + 2).sum::<usize>()
        }
    }
}

fn string_size(string: &str) -> usize {
    let size = |character: char| match character {
        '"' | '\\' | '\n' | '\r' | '\t' => 2,
        '<' | '>' | '&' | '\u{2028}' | '\u{2029}' | '\0'..='\x1f' => ESCAPE_BYTES,
        _ => character.len_utf8(),
    };
    2 + string.chars().map(size).sum::<usize>()
}
