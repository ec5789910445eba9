//! Reports a `destroy`, `undelete` or `destroy_secret` that has missed its target. OpenBao responds with 204 for a
//! mistyped path or version, although the leaked value stays readable.
//!
//! No check delays the change for long. If a check itself fails, the server's response counts.

use super::backend::Backend;
use super::guarantee::Guarantee;
use super::kv2::check_nonempty_versions;
use super::{Client, Operation};
use crate::call::kv2::list::{self, Folder, ListDetail, PageSize};
use crate::call::kv2::{SecretLocation, VersionChange, Versions};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::uri::path::{Mount, SecretPath};

/// The same operations without these checks. They are public for the service, which has read the metadata already, and
/// aren't part of the stable API.
#[doc(hidden)]
impl<H: Host> Client<H> {
    pub async fn undelete_unchecked(&self, uri: &str, versions: &[u64]) -> Result<()> {
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            check_nonempty_versions(versions)?;
            match self.backend() {
                Backend::Direct(_) => self.begin().undelete(SecretLocation::from_uri(admitted.uri()), versions).await,
                Backend::SecretsApi(api) => api.undelete(admitted.uri(), versions).await,
            }
        };
        self.span("undelete", uri).run(work).await
    }

    pub async fn destroy_unchecked(&self, uri: &str, versions: &[u64]) -> Result<()> {
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            check_nonempty_versions(versions)?;
            let at = SecretLocation::from_uri(admitted.uri());
            match self.backend() {
                Backend::Direct(_) => self.begin().change_versions(at, VersionChange::Destroy, versions, None).await,
                Backend::SecretsApi(api) => api.destroy(admitted.uri(), versions).await,
            }
        };
        self.span("destroy", uri).run(work).await
    }

    pub async fn kv2_destroy_secret_unchecked(&self, mount: &str, path: &str) -> Result<()> {
        let work = async {
            let (mount, path) = (Mount::parse(mount)?, SecretPath::parse(path)?);
            self.begin().destroy_with_stage(SecretLocation::new(&mount, &path)).await
        };
        self.span("kv2.destroy_secret", "").run(work).await
    }
}

impl Versions {
    /// Fails if destroying `numbers` has missed a version that was never written. A pruned version is gone already.
    /// This and the next method are public for the `baokit` command, and aren't part of the stable API.
    #[doc(hidden)]
    pub fn check_destroyed(&self, name: &str, numbers: &[u64]) -> Result<()> {
        let newest = self.current_version();
        let Some(missing) = numbers.iter().find(|number| **number > newest) else { return Ok(()) };
        let others =
            if numbers.iter().any(|number| *number <= newest) { ", but the others were destroyed" } else { "" };
        let reason = format!("there is no version {missing}{others}; the newest is {newest}");
        Err(Error::new(Code::VersionNotFound).about(name.to_owned()).because(reason))
    }

    /// Fails if undeleting `numbers` has missed a version that is missing, pruned or destroyed.
    #[doc(hidden)]
    pub fn check_undeleted(&self, name: &str, numbers: &[u64]) -> Result<()> {
        let failure = |number: &u64| match self.versions().iter().find(|version| version.version() == *number) {
            None => Some((Code::VersionNotFound, format!("there is no version {number}"))),
            Some(it) if it.is_destroyed() => Some((Code::VersionDestroyed, format!("version {number} was destroyed"))),
            Some(_) => None,
        };
        let Some((code, mut reason)) = numbers.iter().find_map(failure) else { return Ok(()) };
        if numbers.iter().any(|number| failure(number).is_none()) {
            reason.push_str(", but the versions that exist were restored");
        }
        Err(Error::new(code).about(name.to_owned()).because(reason))
    }
}

impl<H: Host> Operation<'_, H> {
    /// Destroys `versions`, and then fails if the secret or one of them never existed.
    pub(super) async fn destroy_existing(&self, at: SecretLocation<'_>, versions: &[u64]) -> Result<()> {
        self.change_versions(at, VersionChange::Destroy, versions, None).await?;
        Box::pin(self.check_versions(at, |found| found.check_destroyed(&at.key(), versions))).await
    }

    /// Undeletes `versions`, and then fails if one of them can't have been restored.
    pub(super) async fn undelete_existing(&self, at: SecretLocation<'_>, versions: &[u64]) -> Result<()> {
        self.undelete(at, versions).await?;
        Box::pin(self.check_versions(at, |found| found.check_undeleted(&at.key(), versions))).await
    }

    /// Fails if the secret is missing, or if `check` rejects its versions.
    async fn check_versions(&self, at: SecretLocation<'_>, check: impl Fn(&Versions) -> Result<()>) -> Result<()> {
        if !self.may_check_existence() {
            return Ok(());
        }
        let mut result = Ok(());
        // A standby may lack the secret or its newest version, so only a strong read can fail the call.
        for guarantee in [Guarantee::Configured, Guarantee::Strong] {
            let Ok((found, summary)) = self.read_metadata(at, guarantee).await else { return Ok(()) };
            result = match found {
                Some(metadata) => check(metadata.versions()),
                None => Err(at.not_found_error(at.key())),
            }
            .map_err(|error| self.annotate_error(&summary, error));
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Deletes a secret and its stage. Fails if there was no secret, and the caller evidently meant something else.
    pub(super) async fn destroy_existing_secret(&self, mount: &Mount, path: &SecretPath) -> Result<()> {
        let at = SecretLocation::new(mount, path);
        let was_missing = Box::pin(self.is_known_missing(at)).await?;
        self.destroy_with_stage(at).await?;
        if was_missing { Box::pin(self.reject_mistaken_path(mount, path)).await } else { Ok(()) }
    }

    async fn destroy_with_stage(&self, at: SecretLocation<'_>) -> Result<()> {
        // The secret goes first: while it exists, the stage may have the only value that its target accepts.
        self.destroy_secret(at).await?;
        Box::pin(self.destroy_stage(at)).await
    }

    async fn is_known_missing(&self, at: SecretLocation<'_>) -> Result<bool> {
        // Repeating a deletion must succeed, even if a folder has the secret's name.
        let was_seen = self.with_session(|session| session.last_seen(&at.key()).0.version > 0);
        if was_seen || !self.may_check_existence() {
            return Ok(false);
        }
        self.acquire_slot().await?;
        // Keep most of the time for the deletion.
        let limited = self.sub_operation(None, self.deadline().saturating_sub(self.now()) / 4);
        Ok(matches!(limited.read_metadata(at, Guarantee::Version).await, Ok((None, _))))
    }

    /// Fails if `path` is a folder, or if it names something without the prefixes of OpenBao's own API.
    async fn reject_mistaken_path(&self, mount: &Mount, path: &SecretPath) -> Result<()> {
        let error = |reason: &'static str, advice| {
            let error = Error::new(Code::SecretNotFound).about(SecretLocation::new(mount, path).key());
            Err(error.because(reason).with_advice(advice))
        };
        if self.is_folder(mount, path).await {
            return error("it is a folder, so nothing was destroyed", "list its secrets, and destroy each of them");
        }
        for shorter in without_prefixes(mount, path) {
            let found = self.read_metadata(SecretLocation::new(mount, &shorter), Guarantee::Configured).await;
            if matches!(found, Ok((Some(_), _))) || self.is_folder(mount, &shorter).await {
                let reason = "nothing was destroyed, but the path exists without its prefix";
                return error(reason, "remove the mount's name, data/ or metadata/ from the start of the path");
            }
        }
        Ok(())
    }

    async fn is_folder(&self, mount: &Mount, path: &SecretPath) -> bool {
        let Ok(folder) = Folder::parse(mount.wire(), path.wire()) else { return false };
        let names = self.send_list(&folder, list::list(&folder, ListDetail::Names, None, PageSize::Limit(1))).await;
        matches!(names, Ok(Some(names)) if !names.is_empty())
    }

    /// A check must not spend a use of a token that the application may need. Only a login reports such a limit.
    fn may_check_existence(&self) -> bool {
        !self.with_session(|session| session.tokens.has_limited_uses())
    }
}

/// Returns `path` without a leading mount, and then without a leading `data/` or `metadata/`, if it has those.
fn without_prefixes(mount: &Mount, path: &SecretPath) -> Vec<SecretPath> {
    let without_mount = path.wire().strip_prefix(mount.wire()).and_then(|rest| rest.strip_prefix('/'));
    let rest = without_mount.unwrap_or(path.wire());
    let without_endpoint = ["data/", "metadata/"].into_iter().find_map(|endpoint| rest.strip_prefix(endpoint));
    without_mount.into_iter().chain(without_endpoint).filter_map(|path| SecretPath::parse(path).ok()).collect()
}
