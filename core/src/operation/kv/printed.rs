//! Refuses to store what a secret prints as, which would replace the real value.
//!
//! A key that already has such a text may keep it, so that a secret can be read, edited and written back. A copy isn't
//! checked, because its value doesn't come from the caller.

use std::fmt::Display;

use serde_json::Value;

use super::Client;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::{PLACEHOLDER, Secret, SecretValue, find_leaf, prepend_to_pointer};

/// A text that is printed in place of a secret.
struct Mask {
    matches: fn(&Value) -> bool,
    reason: &'static str,
    advice: &'static str,
}

const MASKS: [Mask; 2] = [
    Mask {
        matches: |leaf| leaf.as_str().is_some_and(|text| text.contains(PLACEHOLDER)),
        reason: "contains [redacted], which a secret prints as",
        advice: "expose the secret before you put it into a string or into JSON; if the value really has that text, \
                 store it with the command `baokit write`",
    },
    Mask {
        matches: |leaf| leaf.as_str() == Some("**********"),
        reason: "is **********, which a masked secret such as pydantic's SecretStr prints as",
        advice: "pass the real value, or the model itself instead of its JSON form; if this is the real value, store \
                 it with the command `baokit write`",
    },
];

impl<H: Host> Client<H> {
    /// Fails if `value` has what a secret prints as, like a write that has no old version to compare it with. The
    /// service calls this before it stores a new secret's owner. The value must be within the depth limit.
    ///
    /// # Errors
    /// [`Code::InvalidValue`].
    #[doc(hidden)]
    pub fn reject_printed_secret(&self, name: &dyn Display, value: &SecretValue) -> Result<()> {
        self.reject_added_mask(name, None, None, value)
    }

    /// Fails if storing `value` under `key`, or else as the secret's keys, would add what a secret prints as. `old` is
    /// the replaced version, if there is one and it was read.
    pub(super) fn reject_added_mask(
        &self,
        name: &dyn Display,
        key: Option<&str>,
        old: Option<&Secret>,
        value: &SecretValue,
    ) -> Result<()> {
        if self.allows_redacted_text {
            return Ok(());
        }
        let old = old.and_then(|old| key.map_or(Some(old.expose()), |key| old.expose().get(key)));
        for Mask { matches, reason, advice } in MASKS {
            if let Some(pointer) = find_added(old, value.expose(), matches) {
                let place = if pointer.is_empty() { String::new() } else { format!(" at '{pointer}'") };
                let error = Error::new(Code::InvalidValue).about(name.to_string());
                return Err(error.because(format!("the value{place} {reason}")).with_advice(advice));
            }
        }
        Ok(())
    }
}

/// Returns the JSON pointer of a scalar in `new` that `matches` accepts, unless its key in `old` has one too. An array
/// counts as one value, because its items can move.
fn find_added(old: Option<&Value>, new: &Value, matches: fn(&Value) -> bool) -> Option<String> {
    let Value::Object(fields) = new else {
        let had_match = || old.is_some_and(|old| !old.is_object() && find_leaf(old, matches).is_some());
        return find_leaf(new, matches).filter(|_| !had_match());
    };
    fields.iter().find_map(|(name, field)| {
        let rest = find_added(old.and_then(|old| old.get(name)), field, matches)?;
        Some(prepend_to_pointer(name, &rest))
    })
}
