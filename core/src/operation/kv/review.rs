//! Warns about a written value that is valid, but probably not what the caller meant to store.
//!
//! Every write of a caller's value is reviewed while the replaced version is at hand, and the findings are logged once
//! the write has succeeded. A copy isn't reviewed, because its value doesn't come from the caller.

use std::fmt::Display;

use serde_json::Value;

use super::Client;
use super::write::WriteKind;
use crate::host::{Host, Notice};
use crate::secret::{Secret, SecretValue, contains_redacted_text, json_type_name};
use crate::uri::SecretUri;

/// The likely mistakes in one write. The default has none.
#[derive(Clone, Copy, Default)]
pub(super) struct Review {
    /// Whether a key gets what printing a secret gives, and didn't have that text before.
    adds_redacted_text: bool,
    /// Whether the URI's key is rotated to null.
    rotates_to_null: bool,
    /// What a rotation stores in place of a string, such as "a number".
    string_replacement: Option<&'static str>,
}

impl Review {
    /// Reviews a write or patch that stores `value` under `key`, or else as the secret's keys. `old` is the replaced
    /// version, if there is one and it was read.
    pub fn of_write(key: Option<&str>, old: Option<&Secret>, value: &SecretValue) -> Self {
        let adds_redacted_text = changes(key, old, value)
            .any(|(old, new)| contains_redacted_text(new) && !old.is_some_and(contains_redacted_text));
        Self { adds_redacted_text, ..Self::default() }
    }

    /// Reviews the rotation of `uri` to `value`. Unlike a write, a rotation is expected to keep each key's type.
    pub fn of_rotation(uri: &SecretUri, old: Option<&Secret>, value: &SecretValue) -> Self {
        let key = uri.fragment();
        let key = key.as_deref();
        Self {
            rotates_to_null: value.expose().is_null(),
            string_replacement: changes(key, old, value).find_map(|(old, new)| unlikely_replacement(old?, new)),
            ..Self::of_write(key, old, value)
        }
    }

    /// Reviews a write, a rotation or a copy to `uri`.
    pub fn of_change(purpose: WriteKind, uri: &SecretUri, old: Option<&Secret>, value: &SecretValue) -> Self {
        match purpose {
            WriteKind::Write | WriteKind::IfVersion(_) => Self::of_write(uri.fragment().as_deref(), old, value),
            WriteKind::Rotate | WriteKind::RotateExisting => Self::of_rotation(uri, old, value),
            WriteKind::Copy => Self::default(),
        }
    }
}

impl<H: Host> Client<H> {
    /// Logs the findings about a successful write to `name`, each once.
    pub(super) fn report_review(&self, name: &dyn Display, review: Review) {
        if review.adds_redacted_text && !self.allows_redacted_text {
            let name = name.to_string();
            self.warn_once(&name, Notice::RedactedTextWritten { uri: self.shared.name(&name) });
        }
        if review.rotates_to_null {
            let name = name.to_string();
            self.warn_once(&name, Notice::RotatedToNull { uri: self.shared.name(&name) });
        } else if let Some(stored) = review.string_replacement {
            let name = name.to_string();
            self.warn_once(&name, Notice::RotatedToUnlikelyValue { uri: self.shared.name(&name), stored });
        }
    }
}

/// Returns the old and the new value of each key that `value` sets.
fn changes<'a>(
    key: Option<&'a str>,
    old: Option<&'a Secret>,
    value: &'a SecretValue,
) -> impl Iterator<Item = (Option<&'a Value>, &'a Value)> {
    let value = value.expose();
    let one_key = key.map(|key| (key, value));
    let all_keys = value.as_object().filter(|_| key.is_none()).into_iter().flatten();
    let keys = one_key.into_iter().chain(all_keys.map(|(key, new)| (key.as_str(), new)));
    keys.map(move |(key, new)| (old.and_then(|old| old.expose().get(key)), new))
}

/// Describes `new` if it replaces a string with an empty one, or with another type.
fn unlikely_replacement(old: &Value, new: &Value) -> Option<&'static str> {
    let old = old.as_str()?;
    match new.as_str() {
        None => Some(json_type_name(new)),
        Some("") if !old.is_empty() => Some("an empty string"),
        Some(_) => None,
    }
}
