//! A secret's version history, parsed from `mount/metadata/path`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::SecretLocation;
use crate::call::object::{Object, null_as_default};
use crate::call::time::{deserialize_timestamp, parse_timestamp};
use crate::call::{Availability, Observation};
use crate::error::{Code, Error, Result};

/// One version of a secret, without its data. See [`Versions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Version {
    version: u64,
    created_time: String,
    deletion_time: Option<String>,
    destroyed: bool,
}

/// The fields that describe a version in a metadata response.
#[derive(Default, Deserialize)]
#[serde(default)]
struct VersionFields {
    #[serde(deserialize_with = "deserialize_timestamp")]
    created_time: String,
    #[serde(deserialize_with = "deserialize_timestamp")]
    deletion_time: String,
    #[serde(deserialize_with = "null_as_default")]
    destroyed: bool,
}

impl Version {
    /// The version number, starting at 1.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    #[must_use]
    pub fn created_time(&self) -> &str {
        &self.created_time
    }

    /// The version's past or scheduled deletion time (RFC 3339), or `None` if it has neither.
    #[must_use]
    pub fn deletion_time(&self) -> Option<&str> {
        self.deletion_time.as_deref()
    }

    /// Whether the version's data is permanently destroyed.
    #[must_use]
    pub fn is_destroyed(&self) -> bool {
        self.destroyed
    }

    /// Returns `true` if the version is destroyed, or deleted as of `now`. The deletion time may be in the future.
    pub(crate) fn is_deleted_or_destroyed(&self, now: Duration) -> bool {
        self.destroyed || self.deletion_time().and_then(parse_timestamp).is_some_and(|time| time <= now)
    }
}

/// The versions of a secret that OpenBao has retained, oldest first.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let versions = client.versions("openbao+kv2://secret/app").await?;
/// for version in versions.versions() {
///     println!("{}: {}, destroyed: {}", version.version(), version.created_time(), version.is_destroyed());
/// }
/// # assert_eq!(versions.current_version(), 1);
/// # Ok(())
/// # });
/// ```
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct Versions {
    // Only needed for metadata updates. The result types of the other languages don't have this field.
    #[serde(skip)]
    metadata_version: Option<u64>,
    current_version: u64,
    versions: Vec<Version>,
    custom_metadata: BTreeMap<String, String>,
}

impl Versions {
    /// The latest version, or 0 if only metadata has been written.
    #[must_use]
    pub fn current_version(&self) -> u64 {
        self.current_version
    }

    /// The metadata's own version, which `metadata_cas` is checked against; 0 if metadata was never written. `None` on
    /// Vault and older versions of OpenBao, which don't support `metadata_cas`.
    #[must_use]
    pub fn metadata_version(&self) -> Option<u64> {
        self.metadata_version
    }

    /// Returns the `metadata_cas` value for an update, or an error if the server doesn't version metadata.
    pub(crate) fn metadata_cas(&self, at: SecretLocation<'_>) -> Result<u64> {
        self.metadata_version.ok_or_else(|| {
            let reason = "the server doesn't version metadata, so another writer's change could be lost; \
                 MetadataChange::allow_unguarded allows that";
            Error::new(Code::NotSupported).about(at.metadata_path()).because(reason)
        })
    }

    /// The versions, oldest first. Those beyond `max_versions` have been pruned.
    #[must_use]
    pub fn versions(&self) -> &[Version] {
        &self.versions
    }

    /// The latest version, or `None` if only metadata has been written.
    pub(crate) fn latest(&self) -> Option<&Version> {
        self.versions.iter().rev().find(|version| version.version == self.current_version)
    }

    /// Summarises the latest version for staleness checks. A soft deletion is reported as unknown, because the deletion
    /// time may still be in the future by the server's clock.
    pub(crate) fn observation(&self) -> Observation {
        match self.latest() {
            Some(newest) => Observation::new(
                newest.version,
                &newest.created_time,
                newest.destroyed.then_some(Availability::Destroyed),
            ),
            None => Observation { version: self.current_version, ..Observation::default() },
        }
    }

    /// Parses the `data` of a metadata response. Returns `None` if it is malformed, and `Some(None)` if it comes from
    /// an engine other than KVv2.
    pub(in crate::call) fn parse(mut data: Object) -> Option<Option<Self>> {
        if !data.has("versions") {
            return Some(None);
        }
        let mut known = data.object("versions")?;
        let numbers: Vec<String> = known.entries()?.keys().cloned().collect();
        let parse_version = |number: &String| {
            let VersionFields { created_time, deletion_time, destroyed } = known.object(number)?.parse()?;
            let deletion_time = Some(deletion_time).filter(|time| !time.is_empty());
            Some(Version { version: number.parse().ok()?, created_time, deletion_time, destroyed })
        };
        let mut versions: Vec<_> = numbers.iter().map(parse_version).collect::<Option<_>>()?;
        versions.sort_unstable_by_key(Version::version);
        let is_versioned = data.has("current_metadata_version");
        Some(Some(Self {
            metadata_version: if is_versioned { Some(data.get("current_metadata_version")?) } else { None },
            current_version: data.get("current_version")?,
            versions,
            custom_metadata: if data.is_null("custom_metadata") {
                BTreeMap::new()
            } else {
                data.get("custom_metadata")?
            },
        }))
    }

    /// The secret's `custom_metadata`.
    #[must_use]
    pub fn custom_metadata(&self) -> &BTreeMap<String, String> {
        &self.custom_metadata
    }
}

impl std::fmt::Debug for Versions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Versions")
            .field("current_version", &self.current_version)
            .field("versions", &self.versions)
            .finish_non_exhaustive()
    }
}
