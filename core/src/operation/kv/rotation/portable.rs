//! The entries of `custom_metadata` that a copy or a moved secret gets.

use std::collections::BTreeMap;

use super::record::parse_record;
use super::request::Rotation;
use super::target::{TARGET_PREFIX, entry};

type Custom = BTreeMap<String, String>;

impl Rotation {
    /// Returns the entries for a copy. It gets no guard, because no target uses the copy.
    pub(crate) fn copied_entries(custom: &Custom) -> Custom {
        let mut entries = Self::moved_entries(custom);
        entries.retain(|key, _| !key.starts_with(TARGET_PREFIX));
        entries
    }

    /// Returns the entries for a moved secret. The record names a version of the source, so a guard takes its place.
    pub(crate) fn moved_entries(custom: &Custom) -> Custom {
        let mut entries = custom.clone();
        entries.retain(|key, _| !Self::holds_version_number(key));
        entries.extend(parse_record(custom).filter(|record| record.applied).map(|record| entry(record.of)));
        entries
    }
}
