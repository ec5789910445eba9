//! Copying and moving a secret to another path.
//!
//! A move copies first and then deletes what it copied, so an interrupted move leaves the source intact.

mod metadata;

use std::time::Duration;

use serde::Serialize;

use self::metadata::MetadataOutcome;
pub use self::metadata::Unmoved;
use super::backend::on_backend;
use super::cas::{CasSource, CasState};
use super::change_queue::QueuedOperation;
use super::guarantee::Guarantee;
use super::read::require_data;
use super::write::WriteKind;
use super::{Client, Operation};
use crate::call::Observation;
use crate::call::kv2::{SecretLocation, VersionChange, VersionState};
use crate::error::{Cause, Code, Error, Result};
use crate::host::{Host, Notice};
use crate::operation::progress::Progress;
use crate::rules::Rule;
use crate::secret::{Secret, check_exact_integers, check_parsed_exactly};
use crate::uri::SecretUri;

/// The result of a copy or move.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let copied = client.copy("openbao+kv2://secret/app", "openbao+kv2://secret/spare", false).await?;
/// assert_eq!((copied.source_version, copied.old_version, copied.new_version), (1, 0, 1));
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Copied {
    /// The source version that was copied, or 0 if a Secrets API copied the newest version without reporting it.
    pub source_version: u64,
    /// The newest version of the destination before the copy, or 0 if there was none.
    pub old_version: u64,
    /// The new version of the destination.
    pub new_version: u64,
    /// The hash of the source version's creation time, used to detect that the source was deleted and recreated.
    #[serde(skip)]
    pub(super) created: Option<u64>,
    /// The older versions of the source that were copied too, oldest first.
    #[serde(skip)]
    pub(super) older: Vec<u64>,
    /// Whether the source has custom metadata or an expiry.
    #[serde(skip)]
    pub(super) has_metadata: bool,
}

/// Options for a copy or move. By default, only the newest version is copied, and the destination must have no
/// versions.
///
/// ```
/// # use baokit_core as baokit;
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// use baokit::CopyOptions;
///
/// let (old, new) = ("openbao+kv2://secret/app/old", "openbao+kv2://secret/app/new");
/// client.write(old, serde_json::json!({"token": "one"})).await?;
/// client.write(old, serde_json::json!({"token": "two"})).await?;
/// client.move_with(old, new, CopyOptions::new().all_versions(true)).await?;
/// assert_eq!(client.read("openbao+kv2://secret/app/new?version=1#token").await?.expose_str()?, "one");
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    pub(super) overwrite: bool,
    pub(super) all_versions: bool,
    is_for_move: bool,
}

impl CopyOptions {
    /// Returns the default options.
    #[must_use]
    pub const fn new() -> Self {
        Self { overwrite: false, all_versions: false, is_for_move: false }
    }

    /// Allows a destination that already has versions; the copy is added after them. The default is `false`.
    #[must_use]
    pub const fn overwrite(mut self, overwrite: bool) -> Self {
        self.overwrite = overwrite;
        self
    }

    /// Copies all readable versions, oldest first. The default is `false`. The repository's `docs/operations.md`
    /// explains what happens to unreadable versions and to an interrupted copy.
    #[must_use]
    pub const fn all_versions(mut self, all_versions: bool) -> Self {
        self.all_versions = all_versions;
        self
    }

    /// Makes a copy refuse the sources that a move refuses. The Secrets API moves with [`Client::delete_copied`].
    #[doc(hidden)]
    #[must_use]
    pub const fn for_move(mut self) -> Self {
        self.is_for_move = true;
        self
    }
}

impl<H: Host> Client<H> {
    /// Copies the data of a secret to a new version at another path. It copies the newest version, or the one that
    /// `?version=` pins, and no metadata.
    ///
    /// The source is read from the leader. Without `overwrite`, the destination must have no versions, not even deleted
    /// ones. With it, the copy is added after the destination's newest version, and restarts if a concurrent write
    /// conflicts. Both cases use check-and-set, so a retry after a lost response can't create a second version.
    ///
    /// Endpoints: `GET mount/data/path` on the source (and on the destination with `overwrite`),
    /// `POST mount/data/path`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let (from, to) = ("openbao+kv2://secret/app/api", "openbao+kv2://secret/app/spare");
    /// client.write(from, serde_json::json!({"token": "one"})).await?;
    /// let copied = client.copy(from, to, false).await?;
    /// assert_eq!((copied.source_version, copied.old_version, copied.new_version), (1, 0, 1));
    /// assert_eq!(client.copy(from, to, false).await.unwrap_err().code(), baokit::Code::CasConflict);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::read`] and [`StaleRead`](crate::Code::StaleRead) for the source, and those of
    /// [`Client::write`] for the destination;
    /// [`CasConflict`](crate::Code::CasConflict) if the destination has versions and `overwrite` is `false`;
    /// [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed);
    /// [`RequestRejected`](crate::Code::RequestRejected) if source and destination are the same secret.
    pub async fn copy(&self, from: impl AsRef<str>, to: impl AsRef<str>, overwrite: bool) -> Result<Copied> {
        self.copy_with(from, to, CopyOptions::new().overwrite(overwrite)).await
    }

    /// Copies a secret like [`Client::copy`], optionally with all its versions. Endpoints: those of [`Client::copy`].
    ///
    /// # Errors
    /// Those of [`Client::copy`]; [`VersionNotAllowed`](crate::Code::VersionNotAllowed) if `all_versions` is set and
    /// the source URI pins a version.
    pub async fn copy_with(&self, from: impl AsRef<str>, to: impl AsRef<str>, options: CopyOptions) -> Result<Copied> {
        let from = from.as_ref();
        let to = to.as_ref();
        let work = async {
            if let Some((provider, rest)) = self.split_kv1_uri(from) {
                let from = self.settings.tenant().admit_kv1(provider, rest)?;
                let to = self.parse_bare_uri(to)?;
                if from.1.is_some() {
                    return Err(Error::new(Code::FragmentNotAllowed).about(from.0.to_string()));
                }
                let queued = self.begin_copy(to.uri(), options).await?;
                let operation = &queued.operation;
                let source = operation.read_kv1(&from.0).await?.into_value();
                // KVv1 keeps every digit of an integer, but KVv2 doesn't.
                check_parsed_exactly(&source)
                    .and(check_exact_integers(&source))
                    .map_err(|error| error.about(from.0.to_string()))?;
                let source = Secret::new(0, source);
                let options = options.all_versions(false);
                let progress = Progress::new(operation);
                return operation.write_copies(vec![source], None, to.uri(), options, progress).await;
            }
            let from =
                if options.all_versions { self.parse_bare_uri(from) } else { self.parse_whole_secret_uri(from) }?;
            let to = self.parse_bare_uri(to)?;
            let from = from.uri();
            let to = to.uri();
            check_distinct(from, to)?;
            on_backend!(self, copy(from, to, options))
        };
        self.span("copy", from).run(work).await
    }

    /// Fails if a copy would fail before it writes. The Secrets API calls this before it stores the destination's owner.
    #[doc(hidden)]
    pub async fn check_copy(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<()> {
        let work = async {
            let from = self.parse_whole_secret_uri(from.as_str())?;
            let to = self.parse_bare_uri(to.as_str())?;
            check_distinct(from.uri(), to.uri())?;
            self.begin().read_source(from.uri(), options).await.map(drop)
        };
        self.span("read", from.as_str()).run(work).await
    }

    /// Deletes the copied versions from the source, unless it was recreated. This is the second half of
    /// [`Client::move_to`], for applications that need a step between the copy and the deletion.
    ///
    /// Endpoints: `GET mount/data/path`, `POST mount/delete/path`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
    /// let copied = client.copy("openbao+kv2://secret/app", "openbao+kv2://secret/new", false).await?;
    /// client.set_owner("openbao+kv2://secret/new", "payments").await?;
    /// client.delete_copied("openbao+kv2://secret/app", &copied).await?;
    /// assert!(client.read("openbao+kv2://secret/app").await.is_err());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::delete`]; [`Code::CasConflict`] if the source was recreated; [`Code::VersionNotAllowed`];
    /// [`Code::RotationInProgress`], as for a move.
    pub async fn delete_copied(&self, from: impl AsRef<str>, copied: &Copied) -> Result<()> {
        let from = from.as_ref();
        let work = async {
            let from = self.parse_bare_uri(from)?;
            self.begin().delete_copied(from.uri(), copied).await
        };
        self.span("delete_copied", from).run(work).await
    }

    /// Moves a secret's newest version and its metadata to another path: runs [`Client::copy`], then deletes the copied
    /// version, which can be undeleted. Older versions and versions written concurrently stay at the source.
    /// A source that was recreated in the meantime is also kept, as far as a check just before the deletion can detect
    /// that: OpenBao deletes by version number only.
    ///
    /// If the source has custom metadata or expires, a new destination first gets its settings and custom metadata. An
    /// existing one keeps its own. If the policy denies this, or the server doesn't version metadata, only the data
    /// moves, and the client logs [`Notice::MetadataNotMoved`].
    ///
    /// A failed move leaves the source intact. If the copy succeeded but the deletion failed, the error says so. Delete
    /// the source version yourself, or move again with `overwrite`.
    ///
    /// Endpoints: those of [`Client::copy`], and `POST mount/delete/path` on the source. For the metadata,
    /// `GET mount/metadata/path` on both, and `POST mount/metadata/path` on the destination.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let (old, new) = ("openbao+kv2://secret/app/old", "openbao+kv2://secret/app/new");
    /// client.write(old, serde_json::json!({"token": "one"})).await?;
    /// let moved = client.move_to(old, new, false).await?;
    /// assert_eq!((moved.source_version, moved.new_version), (1, 1));
    /// assert_eq!(client.read(old).await.unwrap_err().code(), baokit::Code::SecretDeleted);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::copy`] and [`Client::delete`]; also [`CasConflict`](crate::Code::CasConflict) if the source
    /// was recreated; [`VersionNotAllowed`](crate::Code::VersionNotAllowed);
    /// [`RotationInProgress`](crate::Code::RotationInProgress) if the source has an unfinished
    /// [`rotate_applied`](Client::rotate_applied), or is the stage of one.
    pub async fn move_to(&self, from: impl AsRef<str>, to: impl AsRef<str>, overwrite: bool) -> Result<Copied> {
        self.move_with(from, to, CopyOptions::new().overwrite(overwrite)).await
    }

    /// Moves a secret like [`Client::move_to`], optionally with all its versions. The copied versions are deleted from
    /// the source, and can be undeleted. Endpoints: those of [`Client::move_to`].
    ///
    /// # Errors
    /// Those of [`Client::move_to`]; [`RequestRejected`](crate::Code::RequestRejected) if the destination's
    /// `max_versions` drops a copied version. The destination was then written, and the source is intact. The same
    /// holds for [`PermissionDenied`](crate::Code::PermissionDenied) if the token may not read the copies to check that.
    pub async fn move_with(&self, from: impl AsRef<str>, to: impl AsRef<str>, options: CopyOptions) -> Result<Copied> {
        let from = from.as_ref();
        let to = to.as_ref();
        let work = async {
            let from = self.parse_bare_uri(from)?;
            let to = self.parse_bare_uri(to)?;
            let from = from.uri();
            let to = to.uri();
            check_distinct(from, to)?;
            on_backend!(self, move_to(from, to, options))
        };
        self.span("move", from).run(work).await
    }

    /// Starts a copy or move. With `overwrite`, first waits for this client's earlier changes of the destination.
    pub(super) async fn begin_copy(&self, to: &SecretUri, options: CopyOptions) -> Result<QueuedOperation<'_, H>> {
        if options.overwrite {
            self.begin_queued(SecretLocation::from_uri(to)).await
        } else {
            Ok(self.begin_unqueued())
        }
    }
}

fn check_distinct(from: &SecretUri, to: &SecretUri) -> Result<()> {
    if from.whole() != to.whole() {
        return Ok(());
    }
    let reason = "source and destination are the same secret";
    Err(Error::new(Code::RequestRejected).about(to.to_string()).because(reason).with_advice("name another destination"))
}

/// Returns `true` if the newest of `sources` has custom metadata or expires. Its read has shown both, so moving a secret
/// with neither needs no further request.
fn has_metadata(sources: &[Secret]) -> bool {
    sources.first().is_some_and(|newest| !newest.custom_metadata().is_empty() || newest.expires_at != Duration::MAX)
}

impl<H: Host> Operation<'_, H> {
    pub(super) async fn move_secret(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        let copied = self.copy_with_metadata(from, to, options.for_move()).await?;
        let deleted = self.delete_copied(from, &copied).await;
        let Err(error) = deleted else { return Ok(copied) };
        let Copied { source_version, new_version, older, .. } = copied;
        let code = error.code();
        let others = if older.is_empty() { "" } else { " and those before it" };
        let reason = format!(
            "it was copied to version {new_version} of {to}, but deleting version {source_version}{others} of the \
             source failed ({code})"
        );
        Err(error.about(from.to_string()).because(reason))
    }

    /// Runs the first half of a move.
    async fn copy_with_metadata(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        let (sources, created, progress) = self.read_sources(from, options).await?;
        let outcome = if has_metadata(&sources) {
            Box::pin(self.move_metadata(from, to)).await?
        } else {
            MetadataOutcome::Unneeded
        };
        let copied = self.write_copies(sources, created, to, options, progress).await.map_err(|error| {
            let is_write_denied = error.code() == Code::PermissionDenied
                && error.subject() == Some(SecretLocation::from_uri(to).data_path().as_str());
            if is_write_denied && outcome == MetadataOutcome::Created {
                return error.with_advice("grant update on that path: a secret with metadata needs it, not create");
            }
            error
        })?;
        if let MetadataOutcome::Unmoved(cause) = outcome {
            self.client.warn_of_unmoved_metadata(to, &copied, cause);
        }
        Ok(copied)
    }

    /// Deletes the copied versions, unless the source was recreated.
    async fn delete_copied(&self, from: &SecretUri, copied: &Copied) -> Result<()> {
        let at = SecretLocation::from_uri(from);
        let version = copied.source_version;
        let created = copied.created;
        let (held, summary) = self.read_version(at, Some(version), Guarantee::Strong).await?;
        // A rotation may have begun since the copy.
        if let VersionState::Data(source) = &held {
            self.require_movable(at, source).await?;
        }
        match &held {
            // Another client has already deleted the only copied version.
            VersionState::Deleted { .. } | VersionState::Destroyed { .. } if copied.older.is_empty() => Ok(()),
            // Delete if the version has the same creation time as when it was copied. Also delete if it seems missing,
            // which a lagging standby behind a load balancer may report. But if older versions were copied too, don't
            // take that risk: their numbers may now belong to a recreated secret.
            held if (held.version() == 0 && copied.older.is_empty()) || held.observation().created == created => {
                if !self.with_session(|session| session.rules.is_active(Rule::MoveDeletesCopiedVersion)) {
                    return self.delete_newest(at).await;
                }
                let mut versions = copied.older.clone();
                versions.push(version);
                self.change_versions(at, VersionChange::Delete, &versions, created).await
            }
            _ => {
                let reason = "the source was recreated in the meantime";
                Err(self.annotate_error(&summary, Error::new(Code::CasConflict).about(at.key()).because(reason)))
            }
        }
    }

    pub(super) async fn copy(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        let (sources, created, progress) = self.read_sources(from, options).await?;
        self.write_copies(sources, created, to, options, progress).await
    }

    /// Returns the versions to copy, newest first, and the hash of the newest one's creation time.
    async fn read_sources(
        &self,
        from: &SecretUri,
        options: CopyOptions,
    ) -> Result<(Vec<Secret>, Option<u64>, Progress<'_, H>)> {
        let (source, created) = self.read_source(from, options).await?;
        let mut sources = vec![source];
        let mut progress = Progress::new(self);
        if options.all_versions {
            self.read_older_versions(SecretLocation::from_uri(from), &mut sources, &mut progress).await?;
        }
        Ok((sources, created, progress))
    }

    /// Returns the version to copy, and the hash of its creation time.
    async fn read_source(&self, from: &SecretUri, options: CopyOptions) -> Result<(Secret, Option<u64>)> {
        let at = SecretLocation::from_uri(from);
        let pin = from.version().map(u64::from);
        let (held, summary) = self.read_version(at, pin, Guarantee::Strong).await?;
        let created = held.observation().created;
        let source = require_data(held, at, from, pin).map_err(|error| self.annotate_error(&summary, error))?;
        if options.is_for_move {
            self.require_movable(at, &source).await?;
        }
        Ok((source, created))
    }

    /// Writes `sources` as versions of `to`, oldest first. `sources` must be ordered newest first.
    async fn write_copies(
        &self,
        mut sources: Vec<Secret>,
        created: Option<u64>,
        to: &SecretUri,
        options: CopyOptions,
        mut progress: Progress<'_, H>,
    ) -> Result<Copied> {
        let total = sources.len();
        let has_metadata = has_metadata(&sources);
        let source_version = sources.first().map_or(0, Secret::version);
        let older: Vec<_> = sources.iter().skip(1).rev().map(Secret::version).collect();
        let mut old_version = 0;
        let mut new_version = 0;
        while let Some(source) = sources.pop() {
            let is_first = new_version == 0;
            let data = source.into_value();
            let done = total - sources.len() - 1;
            let explain = |error| progress.explain(error, &format!("{done} of {total} versions were written"));
            if is_first && options.overwrite {
                let change = self.replace_newest(to, WriteKind::Copy, |_| Ok(data.clone())).await.map_err(explain)?;
                (old_version, new_version) = (change.old_version, change.new_version);
                progress.advance();
                continue;
            }
            let base = Observation { version: new_version, is_assumed: is_first, ..Observation::default() };
            // Without `overwrite`, the caller requires a new destination, even if the existing one has the same value.
            let source = if is_first { CasSource::Caller } else { CasSource::Leader };
            let cas = CasState { source, ..CasState::new(base) };
            let written = self.write(SecretLocation::from_uri(to), &data, Some(cas)).await.map_err(explain);
            let written = written.map_err(|error| match error.code() {
                _ if !is_first => error.about(format!("{to}, which has the older copies up to version {new_version}")),
                Code::CasConflict => {
                    error.because("the destination already has versions").caused_by(Cause::DestinationExists)
                }
                _ => error,
            })?;
            new_version = written.version();
            progress.advance();
        }
        let copied = Copied { source_version, old_version, new_version, created, older, has_metadata };
        if options.all_versions {
            self.warn_if_renumbered(to, &copied);
            if options.is_for_move {
                self.require_all_kept(to, &copied, &mut progress).await?;
            } else {
                self.warn_if_dropped(to, &copied, &mut progress).await;
            }
        }
        Ok(copied)
    }

    fn warn_if_renumbered(&self, destination: &SecretUri, copied: &Copied) {
        let copies = copied.old_version.saturating_add(1)..=copied.new_version;
        let originals = copied.older.iter().copied().chain([copied.source_version]);
        if let Some((from, to)) = originals.zip(copies).find(|(from, to)| from != to) {
            let uri = self.client.shared.name(destination.as_str());
            self.client.host.notice(&Notice::VersionsRenumbered { uri, from, to });
        }
    }

    async fn warn_if_dropped(&self, destination: &SecretUri, copied: &Copied, progress: &mut Progress<'_, H>) {
        // The copy has succeeded, so a failed read only ends this check.
        let (dropped, _) = self.count_dropped(destination, copied, Guarantee::Configured, progress).await;
        if dropped > 0 {
            let uri = self.client.shared.name(destination.as_str());
            let count = copied.older.len() + 1;
            self.client.host.notice(&Notice::VersionsDropped { uri, copied: count, kept: count - dropped });
        }
    }

    /// Fails a move if the destination has dropped a copied version, or if that can't be checked.
    async fn require_all_kept(&self, to: &SecretUri, copied: &Copied, progress: &mut Progress<'_, H>) -> Result<()> {
        // A lagging standby may still have a version that the leader has dropped.
        let (dropped, failure) = self.count_dropped(to, copied, Guarantee::Strong, progress).await;
        let count = copied.older.len() + 1;
        let written = format!("the destination was written, up to version {}", copied.new_version);
        if dropped > 0 {
            let kept = count - dropped;
            let reason =
                format!("{written}, but keeps only {kept} of the {count} versions, so the source wasn't deleted");
            let error = Error::new(Code::RequestRejected).about(to.to_string()).because(reason);
            return Err(error.caused_by(Cause::DestinationDropsVersions));
        }
        let Some(error) = failure else { return Ok(()) };
        let reason =
            format!("{written}, but checking its versions failed ({}), so the source wasn't deleted", error.code());
        let advice =
            "delete the source if the destination has all its versions, or fix the cause and move with overwrite";
        Err(error.about(to.to_string()).because(reason).with_advice(advice))
    }

    /// Counts the oldest copies that the destination has dropped because of its `max_versions`. Also returns the error
    /// of a read that ended the count.
    ///
    /// It reads the copies, because looking up the limit would need access to the metadata and the mount's settings.
    async fn count_dropped(
        &self,
        destination: &SecretUri,
        copied: &Copied,
        guarantee: Guarantee,
        progress: &mut Progress<'_, H>,
    ) -> (usize, Option<Error>) {
        let mut dropped = 0;
        for version in copied.old_version.saturating_add(1)..copied.new_version {
            match self.read_version(SecretLocation::from_uri(destination), Some(version), guarantee).await {
                Ok((VersionState::Nothing, _)) => dropped += 1,
                Ok(_) => break,
                Err(error) => return (dropped, Some(error)),
            }
            progress.advance();
        }
        (dropped, None)
    }

    /// Appends the readable older versions to `sources`, newest first.
    async fn read_older_versions(
        &self,
        at: SecretLocation<'_>,
        sources: &mut Vec<Secret>,
        progress: &mut Progress<'_, H>,
    ) -> Result<()> {
        let newest = sources.first().map_or(0, Secret::version);
        for version in (1..newest).rev() {
            let held = self.read_version_strong(at, Some(version)).await;
            let held =
                held.map_err(|error| progress.explain(error, &format!("{} versions were read", newest - version)))?;
            progress.advance();
            match held {
                VersionState::Data(secret) => sources.push(secret),
                VersionState::Deleted { .. } | VersionState::Destroyed { .. } => {}
                // This version was pruned, and so were all earlier ones.
                VersionState::Nothing => break,
            }
        }
        Ok(())
    }
}
