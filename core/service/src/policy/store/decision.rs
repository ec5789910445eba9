//! The logic for stored decisions, as pure functions shared by all stores.

use std::time::Duration;

use super::{Remembered, Taken};
use crate::policy::Key;

/// Returns the decision unless it has expired.
pub(super) fn unexpired(stored: Option<&Remembered>, wall: Duration) -> Option<&Remembered> {
    stored.filter(|stored| wall < stored.until)
}

/// Consumes one use of a grant bound to `sender`. Returns the result and, if it changed, the decision to store.
pub(super) fn take(stored: Option<&Remembered>, sender: Option<&Key>, wall: Duration) -> (Taken, Option<Remembered>) {
    let Some(stored) = unexpired(stored, wall) else { return (Taken::Nothing, None) };
    match (stored.uses, stored.sender.as_ref() == sender) {
        (None, true) => (Taken::Denied(stored.clone()), None),
        (Some(_), false) => (Taken::OtherSender, None),
        (None, false) | (Some(0), true) => (Taken::Nothing, None),
        (Some(uses), true) => {
            let rest = Remembered { uses: Some(uses - 1), ..stored.clone() };
            (Taken::Use(rest.clone()), Some(rest))
        }
    }
}

/// Returns `true` unless the stored decision is an unexpired grant for a different sender key than `new`.
pub(super) fn may_replace(stored: Option<&Remembered>, new: &Remembered, wall: Duration) -> bool {
    unexpired(stored, wall).is_none_or(|stored| stored.uses.is_none() || stored.sender == new.sender)
}
