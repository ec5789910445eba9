//! Which keys of a secret have a target: an external system that a rotation's steps change.
//!
//! The record says so for the last rotation only. Before another rotation replaces it, an entry in `custom_metadata`
//! takes over. No rotation removes that entry.

use std::collections::BTreeMap;

use super::record::{Phase, RECORD_KEY, Record, hash_fragment, parse_record};
use super::request::Rotation;
use super::schedule::Schedule;
use crate::call::time::parse_exact_timestamp;
use crate::error::{Cause, Code, Error, Result};
use crate::secret::Secret;

/// The name of an entry continues with the key's hash, as in [`Record::of`].
pub(super) const TARGET_PREFIX: &str = "baokit_target:";

/// The value of an entry. Only its name is read.
const TARGET_VALUE: &str = "true";

type Custom = BTreeMap<String, String>;

pub(super) fn entry(of: u64) -> (String, String) {
    (format!("{TARGET_PREFIX}{of}"), TARGET_VALUE.to_owned())
}

/// Returns the name of each entry that shows a target, including the record, with the hash of its key.
fn targets(custom: &Custom) -> impl Iterator<Item = (&str, u64)> {
    let recorded = parse_record(custom).filter(|record| record.applied).map(|record| (RECORD_KEY, record.of));
    let earlier = custom.keys().filter_map(|name| {
        let of = name.strip_prefix(TARGET_PREFIX)?.parse().ok()?;
        Some((name.as_str(), of))
    });
    recorded.into_iter().chain(earlier)
}

/// Returns the names of the entries that show a target for `key`, or with `None`, for any part of the secret.
fn entries_for<'a>(custom: &'a Custom, key: Option<&str>) -> Vec<&'a str> {
    let overlaps = |of| key.is_none() || of == hash_fragment(None) || of == hash_fragment(key);
    targets(custom).filter(|(_, of)| overlaps(*of)).map(|(name, _)| name).collect()
}

/// Returns the entry that must be added to `custom` when `record` replaces the stored record.
pub(super) fn displaced_target(custom: &Custom, record: &Record) -> Option<(String, String)> {
    let stored = parse_record(custom).filter(|stored| stored.applied)?;
    if record.applied && record.of == stored.of {
        return None;
    }
    Some(entry(stored.of)).filter(|(name, _)| !custom.contains_key(name))
}

/// Fails if `key` has a target, which would never learn a value that is generated without steps.
pub(super) fn require_no_target(custom: &Custom, key: Option<&str>) -> Result<()> {
    let effect = "so the system that they change would reject a value generated here";
    let error = Error::new(Code::InvalidValue);
    match entries_for(custom, key).as_slice() {
        [] => Ok(()),
        [RECORD_KEY] => {
            Err(error.because(format!("its last rotation had steps, {effect}")).caused_by(Cause::RotationNeedsSteps))
        }
        // The usual advice would remove the record, which may belong to another key.
        names => {
            let names = names.join(" and ");
            let reason = format!("it was rotated with steps (see {names} in its custom_metadata), {effect}");
            let advice = "rotate it with those steps; if that system is retired, remove only those with patch_metadata";
            Err(error.because(reason).with_advice(advice))
        }
    }
}

/// These functions are public for baokit's own crates, and aren't part of the stable API.
#[doc(hidden)]
impl Rotation {
    /// Returns `true` if a target holds the value of `key`, or with `None`, any part of the secret.
    #[must_use]
    pub fn has_target(custom_metadata: &Custom, key: Option<&str>) -> bool {
        !entries_for(custom_metadata, key).is_empty()
    }

    /// Returns `true` if `key` was rotated alone with steps, as opposed to with the whole secret.
    #[must_use]
    pub fn has_own_target(custom_metadata: &Custom, key: &str) -> bool {
        targets(custom_metadata).any(|(_, of)| of == hash_fragment(Some(key)))
    }

    /// Returns `true` if a recorded rotation of `key`, or with `None` of the whole secret, has published a later
    /// version than `older`. `newest` is the secret's newest version.
    #[must_use]
    pub fn was_rotated_since(older: &Secret, newest: u64, key: Option<&str>) -> bool {
        let custom = older.custom_metadata();
        let stamp = custom.get(&Schedule::new(key, None).stamp_key).and_then(|time| parse_exact_timestamp(time));
        let is_stamped_later =
            stamp.zip(parse_exact_timestamp(older.created_time())).is_some_and(|(stamp, created)| stamp > created);
        // A rotation may have had no room for its stamp, or have been interrupted just after its write.
        let record = parse_record(custom).filter(|it| it.of == hash_fragment(key) && it.phase != Phase::Abandoned);
        is_stamped_later || record.is_some_and(|record| (older.version()..newest).contains(&record.base))
    }
}
