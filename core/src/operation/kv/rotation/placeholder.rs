//! Detects rotation steps that format a secret instead of exposing it, in languages that convert any value to a string.
//!
//! If `apply` sets the password `[redacted]` and `test` logs in with the same string, the rotation would succeed. So the
//! argument of `test` prints differently. Other arguments don't: a random string in `apply` or `undo` would lock the
//! account out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::request::random_id;
use crate::error::{Cause, Error};
use crate::host::Host;

const HINT: &str = "test formatted its argument, which gives a placeholder instead of the secret: unless the steps \
                    only log it, the target's password may be the placeholder and must be reset, and the steps must \
                    expose their arguments";

/// What the argument of the step `test` prints as during one call. It is public for the bindings, and isn't part of the
/// stable API.
#[derive(Clone, Debug)]
pub struct TestPlaceholder(Arc<State>);

#[derive(Debug)]
struct State {
    text: String,
    /// Whether the running `test` has formatted its argument.
    is_formatted: AtomicBool,
    /// Whether the latest `test` formatted its argument and failed.
    is_suspected: AtomicBool,
}

impl TestPlaceholder {
    /// Creates a placeholder with a random suffix.
    #[must_use]
    pub fn new(host: &impl Host) -> Self {
        // Without randomness, the hyphen still distinguishes it from the placeholder of other values.
        let text = format!("[redacted]-{}", random_id(host).unwrap_or_default());
        Self(Arc::new(State { text, is_formatted: AtomicBool::new(false), is_suspected: AtomicBool::new(false) }))
    }

    /// Returns the string to print.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// Records that the running `test` has formatted its argument.
    pub fn mark_formatted(&self) {
        self.0.is_formatted.store(true, Ordering::Relaxed);
    }

    /// Records the result of `test`. A pass clears the suspicion, because it shows that the step uses the real value.
    pub fn finish_test(&self, has_passed: bool) {
        let is_formatted = self.0.is_formatted.swap(false, Ordering::Relaxed);
        self.0.is_suspected.store(is_formatted && !has_passed, Ordering::Relaxed);
    }

    /// Adds a warning to the rotation's error if the latest `test` formatted its argument and failed. The step's own
    /// error can't carry the warning, because recovery discards it.
    #[must_use]
    pub fn explain(&self, error: Error) -> Error {
        if !self.0.is_suspected.load(Ordering::Relaxed) {
            return error;
        }
        let error = error.with_hint(HINT);
        // An `undo` that formats the old value succeeds without restoring it.
        if error.known_cause() == Some(Cause::OldValueRestored) {
            return error.with_advice("undo succeeded, but may have the same mistake: fix the cause, and rotate again");
        }
        error
    }
}
