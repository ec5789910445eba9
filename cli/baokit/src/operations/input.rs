//! Reads a value from standard input, a file or a hidden prompt.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Read};
use std::path::PathBuf;

use baokit::SecretValue;
use baokit::config::parse::{BYTE_ORDER_MARK, without_mark};
use baokit::http::MAX_ANSWER_BYTES;
use baokit::service::text;
use zeroize::Zeroizing;

use super::{parse, prompt};
use crate::error::{Error, Result};
use crate::streams;
use crate::transfer::{comment_error, is_own_envelope, require_lossless_json, without_envelope, without_own_envelope};

#[derive(Debug, clap::Args)]
pub struct Input {
    /// Reads the value from a file instead of standard input
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// Removes a key's final newline and byte-order mark, which are otherwise stored
    #[arg(long, conflicts_with = "parse_json")]
    trim: bool,
    /// Parses a key's value as JSON, as for a whole secret, instead of storing a string
    #[arg(long)]
    parse_json: bool,
    /// Catches a value in the arguments, which clap would quote in its error.
    #[arg(hide = true)]
    misplaced: Vec<OsString>,
}

impl Input {
    /// Returns `true` if an argument says that the user supplies the value.
    pub fn is_given(&self) -> bool {
        self.file.is_some() || self.trim || self.parse_json || !self.misplaced.is_empty()
    }

    /// Like [`Self::value`], but JSON may be the output of `read --json`, and a whole secret that of
    /// `bao kv get -format=json`.
    pub fn replacement(&self, uri: &str) -> Result<SecretValue> {
        let value = self.value(uri)?;
        if parse(uri)?.fragment().is_none() {
            return without_envelope(value);
        }
        // A key's text is stored exactly, whatever it looks like.
        let json = value.expose().as_str().and_then(|text| baokit_core::from_json(text.as_bytes()).ok());
        if !self.parse_json && json.is_some_and(|json| is_own_envelope(json.expose())) {
            log::warn!("this stores the output of `read --json` as text; for only its value, add --parse-json");
        }
        Ok(without_own_envelope(value))
    }

    /// Reads the value for `uri`: a string for a key, or JSON for a whole secret.
    pub fn value(&self, uri: &str) -> Result<SecretValue> {
        if !self.misplaced.is_empty() {
            return Err(Error::usage(
                "a value can't be an argument, which other users can see: pipe it, use --file, or omit it for a prompt",
            ));
        }
        let key = parse(uri)?.fragment().map(String::from);
        if self.trim && key.is_none() {
            return Err(Error::usage("--trim only applies to one key's value: remove it, or add a #key"));
        }
        let bytes = match (self.file.as_deref().and_then(streams::file), &key) {
            (Some(path), _) => {
                streams::open(Some(path)).and_then(read).map_err(|error| Error::usage(error).context(path.display()))?
            }
            _ if !io::stdin().is_terminal() => {
                streams::open(None).and_then(read).map_err(|error| match error.kind() {
                    io::ErrorKind::FileTooLarge => Error::usage(error).context("standard input"),
                    _ => Error::io("standard input", error),
                })?
            }
            (None, Some(key)) => prompt::hidden(&format!("Value of {key} (hidden): "))?,
            (None, None) => return Err(Error::usage("a whole secret is JSON: pipe it, use --file, or add a #key")),
        };
        if key.is_none() || self.parse_json {
            let json = text::decode(&bytes).map_err(|error| Error::usage(format!("the JSON, {error}")))?;
            let json = not_empty(&json)?;
            let value = baokit_core::from_json(json.as_bytes()).map_err(|error| {
                let advice = match key {
                    _ if json.trim_start().starts_with(['{', '[']) => "correct the JSON",
                    Some(_) => "correct the JSON, or remove --parse-json to store text",
                    None => "to store text in one key, use write and add #KEY to the path",
                };
                comment_error(json).unwrap_or_else(|| error.about(uri.to_owned()).with_advice(advice).into())
            })?;
            require_lossless_json(json)?;
            return Ok(value);
        }
        let text = str::from_utf8(&bytes).map_err(|_| {
            Error::usage(
                "the input isn't UTF-8, and OpenBao stores only text: save it as UTF-8, or encode it with base64",
            )
        })?;
        let trimmed = trim(text);
        let has_mark = text.starts_with(BYTE_ORDER_MARK);
        // A multi-line value, such as a certificate, normally ends in a newline.
        if !self.trim && trimmed != text && !trimmed.is_empty() && (has_mark || !trimmed.contains('\n')) {
            log::warn!(target: "baokit", "the value includes a final newline or byte-order mark; --trim removes it");
        }
        // `echo "$UNSET"` prints only a newline.
        not_empty(trimmed)?;
        Ok(if self.trim { trimmed } else { text }.into())
    }
}

/// Reads a value, which can't be larger than a response.
pub fn read(source: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    baokit_os::read_bytes(source, MAX_ANSWER_BYTES)
}

fn trim(text: &str) -> &str {
    let text = without_mark(text);
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text)
}

/// Keeps a failed command earlier in the pipeline from erasing a value.
fn not_empty(text: &str) -> Result<&str> {
    if text.is_empty() {
        return Err(Error::usage(r#"the input is empty; to store an empty string, `write` "" with --parse-json"#));
    }
    Ok(text)
}
