//! The parts of a secret's metadata that a copy takes along, and the rotation state in it.

use std::time::SystemTime;

use baokit::{Metadata, MetadataChange};
use serde_json::Value;

const OWNER_KEY: &str = "owner";
/// The record of the last rotation.
const RECORD_KEY: &str = "baokit_rotation";
/// The prefix of the keys that say when a value was last rotated.
const STAMP_PREFIX: &str = "baokit_rotated";
/// The prefix of the keys with a test's result.
const TEST_PREFIX: &str = "baokit_tested";

/// Returns the settings and custom metadata that a copy gets. It is an empty change if all are defaults.
///
/// `delete_version_after` applies only to later writes, so it would make the copy of an older version expire. It is
/// included only if `expires` is set.
pub fn portable(metadata: &Metadata, expires: bool) -> MetadataChange {
    let mut change = MetadataChange::new();
    if metadata.max_versions() > 0 {
        change = change.max_versions(metadata.max_versions().try_into().unwrap_or(u32::MAX));
    }
    if metadata.is_cas_required() {
        change = change.cas_required(true);
    }
    if metadata.is_metadata_cas_required() {
        change = change.metadata_cas_required(true);
    }
    if expires && !metadata.delete_version_after().is_zero() {
        change = change.delete_version_after(metadata.delete_version_after());
    }
    let custom = metadata.custom_metadata().iter().filter(|(key, _)| !holds_version_number(key));
    custom.fold(change, |change, (key, value)| change.custom(key, value))
}

/// Names what [`portable`] finds in `metadata`, for a message.
pub fn describe_portable(metadata: &Metadata) -> Vec<&'static str> {
    let keys = || metadata.custom_metadata().keys().filter(|key| !holds_version_number(key));
    let has_settings = metadata.max_versions() > 0
        || metadata.is_cas_required()
        || metadata.is_metadata_cas_required()
        || !metadata.delete_version_after().is_zero();
    let parts = [
        ("owner", keys().any(|key| key == OWNER_KEY)),
        ("settings", has_settings),
        ("rotation stamps", keys().any(|key| key.starts_with(STAMP_PREFIX))),
        ("custom metadata", keys().any(|key| key != OWNER_KEY && !key.starts_with(STAMP_PREFIX))),
    ];
    parts.into_iter().filter(|(_, is_present)| *is_present).map(|(name, _)| name).collect()
}

/// Returns `true` if a rotation has begun, and its lease hasn't expired.
///
/// `Client::rotation_status` would read the whole folder again, and limits its size.
pub fn has_running_rotation(metadata: &Metadata) -> bool {
    let record = metadata.custom_metadata().get(RECORD_KEY).and_then(|text| serde_json::from_str::<Value>(text).ok());
    let Some(record) = record else { return false };
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let has_begun = record.get("phase").is_some_and(|phase| phase == "begun");
    has_begun && record.get("until").and_then(Value::as_u64).is_some_and(|until| now < until)
}

/// Returns `true` for the keys that would refer to the wrong version in a copy, whose numbers start again.
fn holds_version_number(key: &str) -> bool {
    key == RECORD_KEY || key.starts_with(TEST_PREFIX)
}
