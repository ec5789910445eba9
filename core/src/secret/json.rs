//! Parses and serialises JSON that may contain secrets. Errors never quote it.

use std::io::{self, Write};
use std::str::Utf8Error;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::error::Category;
use zeroize::Zeroizing;

use super::SecretValue;
use crate::error::{Code, Error, Result};
use crate::http::Body;

/// Why a JSON document couldn't be parsed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JsonError {
    pub what: &'static str,
    /// The column of the error, which is its byte position if the JSON is on one line.
    pub at: usize,
    /// The line of the error, unless it is the first or unknown.
    pub line: Option<usize>,
}

/// The conversion drops serde's message, which may quote the value.
impl From<serde_json::Error> for JsonError {
    fn from(error: serde_json::Error) -> Self {
        let what = match error.classify() {
            Category::Eof => "has truncated JSON",
            Category::Data => "has unexpected JSON",
            // serde_json reports its depth limit as a syntax error, so match on the message.
            Category::Syntax if error.to_string().starts_with("recursion limit") => "has too deeply nested JSON",
            Category::Syntax | Category::Io => "isn't JSON",
        };
        Self { what, at: error.column(), line: Some(error.line()).filter(|line| *line > 1) }
    }
}

impl From<Utf8Error> for JsonError {
    fn from(error: Utf8Error) -> Self {
        let what = if error.error_len().is_some() { "isn't JSON" } else { "has truncated JSON" };
        Self { what, at: error.valid_up_to() + 1, line: None }
    }
}

/// Parses a JSON document.
pub(crate) fn parse_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, JsonError> {
    // Validating UTF-8 once is faster than serde_json's validation of each string.
    Ok(serde_json::from_str(std::str::from_utf8(json)?)?)
}

/// Parses a JSON document, such as the output of [`to_json`], for hosts that receive values as text.
///
/// # Errors
/// [`Code::InvalidValue`] if it is invalid or nested deeper than 127 levels. The error doesn't quote the input.
pub fn from_json(json: &[u8]) -> Result<SecretValue> {
    parse_json(json).map_err(|JsonError { what, line, .. }| {
        let position = line.map(|line| format!(" at line {line}")).unwrap_or_default();
        Error::new(Code::InvalidValue).because(format!("the value {what}{position}"))
    })
}

/// Serialises `value` into a request body.
pub(crate) fn to_body(value: &impl Serialize) -> Result<Body> {
    to_json(value).map(Body::new)
}

/// Serialises a value into bytes that are wiped when they are dropped.
///
/// ```
/// # use baokit_core as baokit;
/// let bytes = baokit::to_json(&["a secret"])?;
/// assert_eq!(bytes.as_slice(), br#"["a secret"]"#);
/// # Ok::<(), baokit_core::Error>(())
/// ```
///
/// # Errors
/// [`Code::InvalidValue`] if the value can't be represented as JSON. The error doesn't quote the value.
pub fn to_json(value: &impl Serialize) -> Result<Zeroizing<Vec<u8>>> {
    let mut writer = CountingWriter::default();
    serde_json::to_writer(&mut writer, value).map_err(|_| serialisation_error())?;
    writer.bytes.reserve_exact(std::mem::take(&mut writer.size));
    serde_json::to_writer(&mut writer, value).map_err(|_| serialisation_error())?;
    Ok(writer.bytes)
}

/// Returns the error for a value that can't be serialised. It omits serde's message, which may quote the value.
pub(super) fn serialisation_error() -> Error {
    Error::new(Code::InvalidValue).because("the value can't be written as JSON")
}

/// A writer that counts all bytes but stores only those that fit its capacity. `to_json` writes twice: first to measure
/// the size, and then into a buffer of that size. A buffer that grew would leave unwiped copies behind.
#[derive(Default)]
struct CountingWriter {
    size: usize,
    bytes: Zeroizing<Vec<u8>>,
}

impl Write for CountingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.size = self.size.saturating_add(bytes.len());
        if self.size <= self.bytes.capacity() {
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Builds a JSON object. It avoids `collect`, which would copy the fields into a vector and sort it, and would add a
/// copy of the sort code to the binary for each caller.
pub(crate) fn json_object<K: Into<String>, V: Into<serde_json::Value>>(
    fields: impl IntoIterator<Item = (K, V)>,
) -> serde_json::Map<String, serde_json::Value> {
    let mut object = serde_json::Map::new();
    for (name, value) in fields {
        object.insert(name.into(), value.into());
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_has_exact_serialised_length() {
        let body = to_body(&"x\"y".repeat(1000)).unwrap();
        assert_eq!(body.as_ref().len(), 4002);
    }
}
