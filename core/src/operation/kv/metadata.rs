//! Metadata changes guarded by `metadata_cas`, deletion of whole keys, and mount settings.
//!
//! As with data writes, a version mismatch is trusted only after a strong read: see [`super::cas`].

use super::Operation;
use super::cas::is_read_denied;
use super::conflict_retry::Rounds;
use super::guarantee::Guarantee;
use super::versions::assume_applied_if_denied;
use crate::call::Availability;
use crate::call::Call;
use crate::call::kv2::config::{self, Kv2Config};
use crate::call::kv2::{SecretLocation, VersionState};
use crate::call::metadata::{self, Metadata, MetadataChange, MetadataResponse, UpdateMode};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::http::Method;
use crate::request_loop::CallSummary;
use crate::route::Route;
use crate::uri::path::{Mount, SecretPath};

const RESET_ADVICE: &str =
    "grant read and update on that path: OpenBao ignores a PATCH that resets delete_version_after";

impl<H: Host> Operation<'_, H> {
    /// Changes the metadata, which must be at version `cas` if that is given. Without `cas`, a conflict with another
    /// writer restarts the change.
    pub(super) async fn change_metadata(
        &self,
        at: SecretLocation<'_>,
        change: &MetadataChange,
        mode: UpdateMode,
        cas: Option<u64>,
    ) -> Result<()> {
        change.check(mode, at.metadata_path())?;
        let mut guarantee = if mode == UpdateMode::Merge { Guarantee::Version } else { Guarantee::VersionOrMissing };
        let mut rounds = Rounds::new(self.now());
        loop {
            let (held, summary) = match self.read_metadata(at, guarantee).await {
                // Without the stored metadata, a `POST` could discard custom keys or create the secret.
                Err(error) if is_read_denied(&error) && mode == UpdateMode::Merge && change.resets_expiry() => {
                    return Err(error.with_advice(RESET_ADVICE));
                }
                // The token may be allowed to change metadata but not to read it.
                Err(error) if is_read_denied(&error) => {
                    return Box::pin(self.change_unreadable_metadata(at, change, mode, cas)).await;
                }
                result => result?,
            };
            if held.is_none() {
                self.check_mount(at).await?;
            }
            let version = match self.metadata_version(at, held.as_deref(), &summary) {
                // The server doesn't version metadata, and the caller allows an unguarded change.
                Err(_) if cas.is_none() && change.is_unguarded() => None,
                version => Some(version?),
            };
            if let (Some(cas), Some(version)) = (cas, version)
                && cas != version
            {
                if guarantee == Guarantee::Strong {
                    return Err(self.annotate_error(&summary, conflict_error(at, version, cas)));
                }
                guarantee = Guarantee::Strong;
                continue;
            }
            if held.is_none() && mode == UpdateMode::Merge {
                return Err(self.annotate_error(&summary, not_found_error(at)));
            }
            let done = match held {
                Some(base) if mode == UpdateMode::Merge => self.merge_metadata(at, change, version, &base).await,
                Some(base) => {
                    let change = change.with_own_entries(base.custom_metadata(), at.metadata_path())?;
                    self.change_metadata_with_cas(at, &change, mode, version).await
                }
                None => self.change_metadata_with_cas(at, change, mode, version).await,
            };
            match done {
                Err(error) if cas.is_none() => {
                    rounds.retry_on_conflict(self, error).await?;
                    // Retry with a strong read. A plain read could return the same stale metadata again, because the
                    // client detects stale responses only by their data version.
                    guarantee = Guarantee::Strong;
                }
                done => return done,
            }
        }
    }

    /// Changes metadata that the token may not read. A replacement takes baokit's own entries from a read of the data,
    /// whose response includes `custom_metadata`. If that is denied too, they can't be kept.
    async fn change_unreadable_metadata(
        &self,
        at: SecretLocation<'_>,
        change: &MetadataChange,
        mode: UpdateMode,
        cas: Option<u64>,
    ) -> Result<()> {
        self.check_mount(at).await?;
        let mut change = change.clone();
        if mode == UpdateMode::Replace && change.has_custom() && cas != Some(0) {
            match self.read_version(at, None, Guarantee::Version).await {
                Ok((VersionState::Data(secret), _)) => {
                    change = change.with_own_entries(secret.custom_metadata(), at.metadata_path())?;
                }
                Err(error) if !is_read_denied(&error) => return Err(error),
                _ => {}
            }
        }
        self.change_metadata_with_cas(at, &change, mode, cas).await
    }

    /// Updates the metadata if its version equals `cas`. If a node reports a mismatch, checks that with the leader.
    /// Without `cas`, the request is never retried.
    pub(super) async fn change_metadata_with_cas(
        &self,
        at: SecretLocation<'_>,
        change: &MetadataChange,
        mode: UpdateMode,
        cas: Option<u64>,
    ) -> Result<()> {
        self.send_metadata_change(at, change, mode, cas, None).await.map(drop)
    }

    /// Merges `change` into the current metadata, `base`. Normally sends a `PATCH`. If the mount has recently rejected
    /// a metadata `PATCH`, or would ignore this one, merges locally and sends a `POST` instead.
    async fn merge_metadata(
        &self,
        at: SecretLocation<'_>,
        change: &MetadataChange,
        cas: Option<u64>,
        base: &Metadata,
    ) -> Result<()> {
        // Policies grant `patch` separately for data and metadata.
        let endpoint = [at.parts().0, "/metadata"].concat();
        let now = self.now();
        let needs_post = change.resets_expiry() && !base.delete_version_after().is_zero();
        if needs_post || self.with_session(|session| session.mounts.patches.is_allowed(&endpoint, now)) == Some(false) {
            let merged = change.merge_with(base.custom_metadata());
            match self.change_metadata_with_cas(at, &merged, UpdateMode::Replace, cas).await {
                Err(error) if error.code() == Code::PermissionDenied && needs_post => {
                    return Err(error.with_advice(RESET_ADVICE));
                }
                // The POST was denied. PATCH was skipped because the mount had rejected one, but possibly for another
                // secret. This secret's policy may allow only PATCH, so try it.
                Err(error) if error.code() == Code::PermissionDenied => {}
                done => return done,
            }
        }
        if self.send_metadata_change(at, change, UpdateMode::Merge, cas, Some(base)).await? == Method::Post {
            self.with_session(|session| session.mounts.patches.record_rejection(&endpoint, now));
        }
        Ok(())
    }

    /// Like [`Self::change_metadata_with_cas`], but returns the method that succeeded. If a `PATCH` is rejected, merges
    /// the change into `base` and sends a `POST`.
    async fn send_metadata_change(
        &self,
        at: SecretLocation<'_>,
        change: &MetadataChange,
        mode: UpdateMode,
        cas: Option<u64>,
        mut base: Option<&Metadata>,
    ) -> Result<Method> {
        let mut call = change.call(at, mode, cas)?;
        let _invalidation = self.invalidate_on_drop(at);
        let mut in_doubt = false;
        loop {
            let (changed, summary) =
                self.send(&call, Route::Leader).await.map_err(|error| error.indeterminate_if(in_doubt))?;
            in_doubt |= summary.in_doubt;
            match changed {
                MetadataResponse::Done => return Ok(call.spec.method),
                MetadataResponse::Mismatch => {}
                MetadataResponse::PatchRejected(error) => {
                    // Falling back is safe even if a PATCH response was lost: both requests have the same `cas`, so at
                    // most one is applied.
                    let Some(base) = base.take() else {
                        return Err(self.annotate_error(&summary, error).indeterminate_if(in_doubt));
                    };
                    call = change.merge_with(base.custom_metadata()).call(at, UpdateMode::Replace, cas)?;
                    continue;
                }
            }
            // Without `cas`, a rejection can only mean that a patch found no secret.
            let Some(cas) = cas else { return Err(self.annotate_error(&summary, not_found_error(at))) };
            let mark_indeterminate = |error: Error| error.indeterminate_if(in_doubt);
            let (held, strong_summary) = match self.read_metadata(at, Guarantee::Strong).await {
                // Without read permission, the mismatch can't be verified.
                Err(error) if error.code() == Code::PermissionDenied && !in_doubt => {
                    return Err(self.annotate_error(&summary, Error::new(Code::CasConflict).about(at.metadata_path())));
                }
                result => result.map_err(mark_indeterminate)?,
            };
            let version = self.metadata_version(at, held.as_deref(), &strong_summary).map_err(mark_indeterminate)?;
            if held.is_none() && mode == UpdateMode::Merge {
                return Err(self.annotate_error(&summary, mark_indeterminate(not_found_error(at))));
            }
            if version != cas {
                let is_next = in_doubt && Some(version) == cas.checked_add(1);
                if is_next && held.is_some_and(|held| change.is_applied_to(&held, mode)) {
                    return Ok(call.spec.method);
                }
                return Err(self.annotate_error(&summary, mark_indeterminate(conflict_error(at, version, cas))));
            }
            self.avoid_lagging_node(&summary, &at.metadata_path(), in_doubt).await?;
        }
    }

    /// Returns the metadata version to use as `metadata_cas`, or 0 if there is no metadata.
    fn metadata_version(&self, at: SecretLocation<'_>, held: Option<&Metadata>, summary: &CallSummary) -> Result<u64> {
        let version = held.map_or(Ok(0), |held| held.versions().metadata_cas(at));
        version.map_err(|error| self.annotate_error(summary, error))
    }

    /// Deletes the secret with all its versions.
    ///
    /// The request isn't retried if its response is lost, since a delayed request could delete a recreated key. A
    /// lagging node acknowledges the request without applying it. So unless the response shows that the node was up to
    /// date, a strong read checks that the key is gone, and the request is repeated if it isn't.
    pub(super) async fn destroy_secret(&self, at: SecretLocation<'_>) -> Result<()> {
        self.check_mount(at).await?;
        let key = &at.key();
        let _invalidation = self.invalidate_on_drop(at);
        let before = self.with_session(|session| session.last_seen(key).0);
        let call = metadata::delete(at);
        loop {
            // Expect the deletion before sending it: a concurrent read can find the key missing before the response to
            // the deletion arrives.
            self.with_session(|session| session.seen.expect_deletion(key, true));
            let ((), summary) = self.send(&call, Route::Leader).await.inspect_err(|error| {
                self.with_session(|session| session.seen.expect_deletion(key, error.code() == Code::Indeterminate));
            })?;
            if before.version > 0 {
                self.with_session(|session| {
                    session.seen.record_availability(key, &[before.version], Availability::Deleted)
                });
            }
            if summary.is_current {
                return Ok(());
            }
            let held = self.read_version_strong(at, None).await;
            let held =
                held.map(|held| if matches!(held, VersionState::Nothing) { None } else { Some(held.observation()) });
            let Some(newest) = assume_applied_if_denied(held)? else { return Ok(()) };
            self.mark_suspect(&summary);
            // Repeat the deletion only if the newest version is the one seen before it. Any other version may belong to
            // a recreated key.
            let is_same = newest.version == before.version && newest.created == before.created;
            if !is_same || !self.wait_to_retry().await {
                let reason = format!("version {} exists; the secret may have been recreated", newest.version);
                return Err(self.unknown_outcome_error(&summary, key, reason));
            }
        }
    }

    /// Writes the settings of a mount. If the response is lost, succeeds if the leader's settings equal `wanted`.
    pub(super) async fn write_config(&self, mount: &Mount, wanted: &Kv2Config) -> Result<()> {
        // A KVv1 mount would store the settings as a secret named `config`.
        self.check_mount(SecretLocation::new(mount, &SecretPath::parse("config")?)).await?;
        match self.reserve_time_for_check().await?.run(config::write(mount, wanted)?).await {
            Err(error) if error.code() == Code::Indeterminate => {
                let read: Call<Kv2Config> = config::read(mount);
                match self.read_strong(&read.spec).await.and_then(|(response, _)| read.parse(response)) {
                    Ok(found) if found == *wanted => Ok(()),
                    _ => Err(error),
                }
            }
            result => result,
        }
    }
}

fn not_found_error(at: SecretLocation<'_>) -> Error {
    at.not_found_error(at.metadata_path())
}

fn conflict_error(at: SecretLocation<'_>, version: u64, cas: u64) -> Error {
    let reason = format!("the metadata has version {version}, not {cas}");
    let error = Error::new(Code::CasConflict).about(at.metadata_path()).because(reason);
    error.with_advice("read the metadata again, then repeat the change if it still applies")
}
