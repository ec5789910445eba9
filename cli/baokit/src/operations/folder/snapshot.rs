//! A secret's metadata as a plan saw it, and the changes that are applied only while it is still the same.

use std::time::SystemTime;

use baokit::{Client, Code, Family, Kv2, Metadata, Rotation, SecretUri, Version};

use crate::base::Freshness;
use crate::error::{Error, FAILURE, Result, is_missing};

pub struct Snapshot<'a> {
    client: &'a Client,
    pub uri: SecretUri,
    pub metadata: Metadata,
    /// How the metadata was read.
    freshness: Freshness,
}

impl<'a> Snapshot<'a> {
    /// Returns `None` if the secret has no metadata.
    pub async fn read(client: &'a Client, uri: SecretUri, freshness: Freshness) -> Result<Option<Self>> {
        // Only the tenant guard knows where a mount such as `team/kv` ends.
        let uri = client.settings().tenant().admit(uri)?.uri().clone();
        match client.metadata_with(uri.as_str(), freshness.options()).await {
            Ok(metadata) => Ok(Some(Self { client, uri, metadata, freshness })),
            Err(error) if error.code() == Code::SecretNotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the number of the newest version, or 0 if there is none.
    pub fn version(&self) -> u64 {
        self.metadata.versions().current_version()
    }

    pub fn versions(&self) -> &[Version] {
        self.metadata.versions().versions()
    }

    pub fn newest(&self) -> Option<&Version> {
        self.versions().iter().rfind(|version| version.version() == self.version())
    }

    pub fn is_stage(&self) -> bool {
        Rotation::is_stage(self.uri.as_str())
    }

    pub fn is_stuck(&self) -> bool {
        Rotation::is_stuck(&self.uri, self.metadata.versions(), SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
    }

    /// Returns `true` if the newest version can be read.
    pub async fn is_live(&self) -> Result<bool> {
        let Some(newest) = self.newest().filter(|version| is_readable(version)) else { return Ok(false) };
        if newest.deletion_time().is_none() {
            return Ok(true);
        }
        // A deletion time in the future is an expiry, or a recent deletion by a server whose clock is ahead of ours.
        match self.client.read_uri(&self.uri, self.freshness.strengthened().options()).await {
            Ok(_) => Ok(true),
            Err(error) if is_missing(&error) => Ok(false),
            Err(error) if error.code().family() == Family::Policy => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the plan's line for a secret that is skipped because it isn't live.
    pub fn describe_skipped(&self) -> String {
        let state = match self.newest() {
            None => "no version",
            Some(newest) if newest.is_destroyed() => "destroyed",
            Some(_) => "deleted",
        };
        format!("skip {} ({state})\n", self.uri)
    }

    /// Fails if the secret is being rotated, or is a live stage, which may hold the only copy of a target's password.
    pub async fn reject_rotation(&self) -> Result<()> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        if Rotation::is_running(self.metadata.custom_metadata(), now) {
            return Err(self.rotation_error("a rotation holds its lock: try again when that has ended"));
        }
        if self.is_stage() && self.is_live().await? {
            return Err(self.rotation_error(
                "it is the stage of an unfinished rotation, and a target may use its value: rotate its secret again, \
                 or `baokit delete` the stage if the stored values work",
            ));
        }
        Ok(())
    }

    pub fn rotation_error(&self, message: &str) -> Error {
        Error::new(FAILURE, format!("{}: {}: {message}", Code::RotationInProgress, self.uri))
    }

    /// Deletes the planned version by its number, so that a write after the recheck stays live.
    pub async fn delete(&self) -> Result<()> {
        self.recheck().await?;
        match self.mount().delete_versions(&self.uri.path(), &[self.version()]).await {
            Err(error) if error.code() == Code::PermissionDenied => {
                Err(error.with_advice("grant update on that path: deleting a version by its number needs it").into())
            }
            result => Ok(result?),
        }
    }

    pub async fn undelete(&self) -> Result<()> {
        self.recheck().await?;
        Ok(self.mount().undelete(&self.uri.path(), &[self.version()]).await?)
    }

    /// Removes all versions and the metadata. OpenBao has no check-and-set for that: a write after the recheck is lost.
    pub async fn purge(&self) -> Result<()> {
        self.recheck().await?;
        // The command refuses a secret that has a stage, so it needs no request for one.
        Ok(self.client.kv2_destroy_without_stage(self.uri.mount_wire(), self.uri.path_wire()).await?)
    }

    /// Fails if the secret was written, deleted, recreated or reconfigured since it was read.
    pub async fn recheck(&self) -> Result<()> {
        let current = Self::read(self.client, self.uri.clone(), Freshness::Strong).await?;
        if current.is_some_and(|current| current.metadata == self.metadata) {
            Ok(())
        } else {
            Err(self.changed_error())
        }
    }

    pub fn changed_error(&self) -> Error {
        let advice = "stop whatever writes it, and repeat the command";
        Error::new(FAILURE, format!("{} was changed meanwhile, and was left as it is: {advice}", self.uri))
    }

    fn mount(&self) -> Kv2 {
        self.client.kv2(self.uri.mount())
    }
}

/// Returns `true` if the secret exists, and its newest version can be read.
pub async fn is_live(client: &Client, uri: &SecretUri, freshness: Freshness) -> Result<bool> {
    match Snapshot::read(client, uri.clone(), freshness).await? {
        Some(secret) => secret.is_live().await,
        None => Ok(false),
    }
}

/// Returns `true` unless the version is destroyed, or is deleted by this machine's clock.
pub fn is_readable(version: &Version) -> bool {
    !version.is_destroyed() && deletion_time(version).is_none_or(|time| time > SystemTime::now())
}

pub fn deletion_time(version: &Version) -> Option<SystemTime> {
    humantime::parse_rfc3339(version.deletion_time()?).ok()
}
