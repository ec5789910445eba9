//! The parts of a secret's metadata that a copy takes along.

use baokit::{Metadata, MetadataChange, Rotation};

const OWNER_KEY: &str = "owner";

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
    let custom = metadata.custom_metadata().iter().filter(|(key, _)| !Rotation::holds_version_number(key));
    custom.fold(change, |change, (key, value)| change.custom(key, value))
}

/// Names what [`portable`] finds in `metadata`, for a message.
pub fn describe_portable(metadata: &Metadata) -> Vec<&'static str> {
    let keys = || metadata.custom_metadata().keys().filter(|key| !Rotation::holds_version_number(key));
    let has_settings = metadata.max_versions() > 0
        || metadata.is_cas_required()
        || metadata.is_metadata_cas_required()
        || !metadata.delete_version_after().is_zero();
    let parts = [
        ("owner", keys().any(|key| key == OWNER_KEY)),
        ("settings", has_settings),
        ("rotation stamps", keys().any(|key| Rotation::is_stamp(key))),
        ("custom metadata", keys().any(|key| key != OWNER_KEY && !Rotation::is_stamp(key))),
    ];
    parts.into_iter().filter(|(_, is_present)| *is_present).map(|(name, _)| name).collect()
}
