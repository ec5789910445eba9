//! The metadata that a secret takes to a new destination. The command's `-r` and the Secrets API use these rules too.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Copied;
use crate::call::kv2::SecretLocation;
use crate::call::metadata::{Metadata, MetadataChange, UpdateMode};
use crate::error::{Code, Result};
use crate::host::{Host, Notice};
use crate::operation::kv::cas::is_read_denied;
use crate::operation::kv::guarantee::Guarantee;
use crate::operation::{Client, Operation, Rotation};
use crate::route::Route;
use crate::uri::SecretUri;

/// Why a move's destination lacks the source's metadata.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unmoved {
    /// The token may not read or create the metadata, or write the data afterwards.
    Denied,
    /// The server doesn't version metadata, so writing it could replace that of a concurrent writer.
    Unguarded,
    /// The destination already has different metadata.
    Exists,
}

#[doc(hidden)]
impl Metadata {
    /// Returns what a new copy gets, in the command's `copy -r`. It is an empty change if all are defaults.
    pub fn for_copy(&self) -> MetadataChange {
        self.to_change(Rotation::copied_entries(self.custom_metadata()), self.newest_expires())
    }

    /// Returns what the new destination of a move gets. `uri` is the source, and `now` the time since the Unix epoch.
    pub fn for_move(&self, uri: &SecretUri, now: Duration) -> MetadataChange {
        let mut custom = Rotation::moved_entries(self.custom_metadata());
        // The entries that show a stuck rotation stay behind, so the stamps would make it look healthy. Without them,
        // the rotation is due.
        if Rotation::is_stuck(uri, self.versions(), now) {
            custom.retain(|key, _| !Rotation::is_stamp(key));
        }
        self.to_change(custom, self.newest_expires())
    }

    /// Returns `true` if a destination with this metadata is like a new one that got `change`.
    #[must_use]
    pub fn matches(&self, change: &MetadataChange) -> bool {
        let custom = self.custom_metadata();
        let views = [Rotation::copied_entries(custom), Rotation::moved_entries(custom)];
        views.into_iter().any(|custom| self.to_change(custom, true) == *change)
    }

    fn newest_expires(&self) -> bool {
        self.versions().latest().is_some_and(|version| version.deletion_time().is_some())
    }

    /// Returns a change with `custom`, and with the settings that aren't defaults.
    ///
    /// `delete_version_after` applies only to later writes, so it would make the copy of an older version expire. It is
    /// included only if `expires` is set.
    fn to_change(&self, custom: BTreeMap<String, String>, expires: bool) -> MetadataChange {
        let mut change = MetadataChange::new();
        if self.max_versions() > 0 {
            change = change.max_versions(self.max_versions().try_into().unwrap_or(u32::MAX));
        }
        if self.is_cas_required() {
            change = change.cas_required(true);
        }
        if self.is_metadata_cas_required() {
            change = change.metadata_cas_required(true);
        }
        if expires && !self.delete_version_after().is_zero() {
            change = change.delete_version_after(self.delete_version_after());
        }
        custom.into_iter().fold(change, |change, (key, value)| change.custom(key, value))
    }
}

impl<H: Host> Client<H> {
    /// Warns that a move has written `to` without the source's metadata, unless the source had none to move.
    #[doc(hidden)]
    pub fn warn_of_unmoved_metadata(&self, to: &SecretUri, copied: &Copied, cause: Unmoved) {
        if !copied.has_metadata {
            return;
        }
        let reason = match cause {
            Unmoved::Denied => {
                "that needs read on both metadata paths, create on the destination's, and update on its data"
            }
            Unmoved::Unguarded => "the server has no check-and-set for metadata",
            Unmoved::Exists => "an existing destination keeps its own",
        };
        let uri = self.shared.name(to.as_str());
        self.host.notice(&Notice::MetadataNotMoved { uri, reason });
    }
}

/// What a move has done about its destination's metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MetadataOutcome {
    /// There is nothing to move, or the destination already has it.
    Unneeded,
    Created,
    Unmoved(Unmoved),
}

impl<H: Host> Operation<'_, H> {
    /// Gives a new destination the source's metadata. This precedes the data, so that no failure leaves a value without
    /// its rotation's guard, and because `delete_version_after` applies only to later writes.
    pub(super) async fn move_metadata(&self, from: &SecretUri, to: &SecretUri) -> Result<MetadataOutcome> {
        match self.create_metadata_like(from, SecretLocation::from_uri(to)).await {
            Err(error) if is_read_denied(&error) => Ok(MetadataOutcome::Unmoved(Unmoved::Denied)),
            // Another writer has just created the destination.
            Err(error) if error.code() == Code::CasConflict => Ok(MetadataOutcome::Unmoved(Unmoved::Exists)),
            result => result,
        }
    }

    async fn create_metadata_like(&self, from: &SecretUri, to: SecretLocation<'_>) -> Result<MetadataOutcome> {
        let (source, _) = self.read_metadata(SecretLocation::from_uri(from), Guarantee::Version).await?;
        let Some(source) = source else { return Ok(MetadataOutcome::Unneeded) };
        let change = source.for_move(from, self.client.host.now().wall);
        if change == MetadataChange::new() {
            return Ok(MetadataOutcome::Unneeded);
        }
        // `metadata_cas=0` also matches an existing secret whose metadata was never changed, so it can't replace this read.
        match self.read_metadata(to, Guarantee::Version).await?.0 {
            Some(existing) if existing.matches(&change) => Ok(MetadataOutcome::Unneeded),
            Some(_) => Ok(MetadataOutcome::Unmoved(Unmoved::Exists)),
            None if source.versions().metadata_version().is_none() => Ok(MetadataOutcome::Unmoved(Unmoved::Unguarded)),
            None if self.lacks_update(to).await => Ok(MetadataOutcome::Unmoved(Unmoved::Denied)),
            None => {
                self.check_mount(to).await?;
                self.change_metadata_with_cas(to, &change, UpdateMode::Replace, Some(0)).await?;
                Ok(MetadataOutcome::Created)
            }
        }
    }

    /// Returns `true` if the token is known to lack `update` on the data. OpenBao counts a secret with metadata as
    /// existing, so `create` would no longer let the token write it.
    async fn lacks_update(&self, at: SecretLocation<'_>) -> bool {
        // Inline authentication leaves no token whose capabilities could be queried.
        if self.with_session(|session| session.tokens.is_inline()) {
            return false;
        }
        let Ok(call) = self.capability_query(at) else { return false };
        self.send(&call, Route::Any).await.is_ok_and(|(capabilities, _)| !capabilities.allow("update"))
    }
}
