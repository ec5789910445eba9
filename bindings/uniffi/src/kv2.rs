//! The KVv2 engine by mount and path.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use baokit_core::ReadOptions;

use crate::client::Client;
use crate::error::Result;
use crate::pages::{Pages, all};
use crate::results::{Change, Entries, IntoFfi, Kv2Config, Metadata, Names, Versions, Written};
use crate::secret::Secret;
use crate::timeout::Seconds;
use crate::value::Value;

/// An update to a secret's metadata. Omitted fields are unchanged. Printing it shows `[redacted]`.
#[derive(Clone, uniffi::Record)]
#[uniffi::export(Display)]
pub struct MetadataChange {
    /// The number of versions to keep; 0 uses the mount's setting.
    #[uniffi(default = None)]
    pub max_versions: Option<u32>,
    /// Whether data writes require check-and-set.
    #[uniffi(default = None)]
    pub cas_required: Option<bool>,
    /// Whether metadata writes require check-and-set.
    #[uniffi(default = None)]
    pub metadata_cas_required: Option<bool>,
    /// Seconds until a version is deleted automatically; 0 uses the mount's setting.
    #[uniffi(default = None)]
    pub delete_version_after: Option<u64>,
    /// The new `custom_metadata`. A write replaces all keys but those that start with `baokit_`. A patch changes only
    /// the given keys; null removes a key.
    #[uniffi(default = None)]
    pub custom_metadata: Option<HashMap<String, Option<String>>>,
    /// Permits the write on servers without metadata versions (Vault, and OpenBao before 2.4), where another client's
    /// concurrent change may be lost.
    #[uniffi(default = false)]
    pub allow_unguarded: bool,
}

impl fmt::Display for MetadataChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MetadataChange([redacted])")
    }
}

impl From<MetadataChange> for baokit_core::MetadataChange {
    fn from(wanted: MetadataChange) -> Self {
        let mut change = if wanted.allow_unguarded { Self::new().allow_unguarded() } else { Self::new() };
        if let Some(versions) = wanted.max_versions {
            change = change.max_versions(versions);
        }
        if let Some(required) = wanted.cas_required {
            change = change.cas_required(required);
        }
        if let Some(required) = wanted.metadata_cas_required {
            change = change.metadata_cas_required(required);
        }
        if let Some(seconds) = wanted.delete_version_after {
            change = change.delete_version_after(Duration::from_secs(seconds));
        }
        let Some(custom) = wanted.custom_metadata else { return change };
        custom.into_iter().fold(change.empty_custom(), |change, (key, value)| match value {
            Some(value) => change.custom(key, value),
            None => change.remove_custom(key),
        })
    }
}

/// The KVv2 engine at one mount.
#[derive(uniffi::Object)]
pub struct Kv2 {
    pub(crate) client: Client,
    pub(crate) mount: String,
}

#[uniffi::export]
impl Kv2 {
    /// Reads the given version of a secret, by default the latest. Fails with `STALE_READ` if the latest version is
    /// older than `min_version`. With `strong`, the leader proves that the result is current.
    #[uniffi::method(default(version = None, min_version = None, timeout = None, strong = false))]
    pub async fn read(
        &self,
        path: String,
        version: Option<u64>,
        min_version: Option<u64>,
        timeout: Option<Seconds>,
        strong: bool,
    ) -> Result<Secret> {
        let options = read_options(min_version, strong);
        Ok(Secret(self.client.run(self.client.core(timeout).kv2_read(&self.mount, &path, version, options)).await?))
    }

    /// Reads a secret's keys with null in place of their values. `depth` limits the nesting; 0 means no limit.
    #[uniffi::method(default(version = None, depth = 0, timeout = None))]
    pub async fn subkeys(
        &self,
        path: String,
        version: Option<u64>,
        depth: u64,
        timeout: Option<Seconds>,
    ) -> Result<Secret> {
        Ok(Secret(
            self.client
                .run(self.client.core(timeout).kv2_subkeys(&self.mount, &path, version, depth, ReadOptions::new()))
                .await?,
        ))
    }

    /// Writes a whole secret. If `cas` is given, it must match the current version (0 for a new secret).
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn write(
        &self,
        path: String,
        data: Value,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Written> {
        Ok(self
            .client
            .run(self.client.core(timeout).kv2_write(&self.mount, &path, &data.into_secret()?, cas))
            .await?
            .into_ffi())
    }

    /// Merges `changes` into the latest version: null removes a key, and other keys are kept. If `cas` is given, it
    /// must match the current version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn patch(
        &self,
        path: String,
        changes: Value,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Change> {
        Ok(self
            .client
            .run(self.client.core(timeout).kv2_patch(&self.mount, &path, &changes.into_secret()?, cas))
            .await?
            .into_ffi())
    }

    /// Soft-deletes the given versions, by default the latest. An empty list fails with `INVALID_VERSION`.
    #[uniffi::method(default(versions = None, timeout = None))]
    pub async fn delete(&self, path: String, versions: Option<Vec<u64>>, timeout: Option<Seconds>) -> Result<()> {
        match versions {
            Some(versions) => {
                self.client.run(self.client.core(timeout).kv2_delete_versions(&self.mount, &path, &versions)).await
            }
            None => self.client.run(self.client.core(timeout).kv2_delete_newest(&self.mount, &path)).await,
        }
    }

    /// Restores soft-deleted versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn undelete(&self, path: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_undelete(&self.mount, &path, &versions)).await
    }

    /// Permanently destroys the data of the given versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn destroy(&self, path: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_destroy(&self.mount, &path, &versions)).await
    }

    /// Permanently deletes a secret with all its versions and metadata, and any value that a failed rotation staged.
    #[uniffi::method(default(timeout = None))]
    pub async fn destroy_secret(&self, path: String, timeout: Option<Seconds>) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_destroy_secret(&self.mount, &path)).await
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[uniffi::method(default(timeout = None))]
    pub async fn versions(&self, path: String, timeout: Option<Seconds>) -> Result<Versions> {
        Ok(self.client.run(self.client.core(timeout).kv2_versions(&self.mount, &path)).await?.into_ffi())
    }

    /// Reads the versions and the settings of a secret.
    #[uniffi::method(default(timeout = None))]
    pub async fn metadata(&self, path: String, timeout: Option<Seconds>) -> Result<Metadata> {
        Ok(self.client.run(self.client.core(timeout).kv2_metadata(&self.mount, &path)).await?.into_ffi())
    }

    /// Updates a secret's settings and replaces its `custom_metadata`, except the entries that start with `baokit_`.
    /// `cas` is the expected metadata version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn write_metadata(
        &self,
        path: String,
        change: MetadataChange,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_write_metadata(&self.mount, &path, &change.into(), cas)).await
    }

    /// Updates a secret's settings and merges into its `custom_metadata`. `cas` is the expected metadata version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn patch_metadata(
        &self,
        path: String,
        change: MetadataChange,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_patch_metadata(&self.mount, &path, &change.into(), cas)).await
    }

    /// Lists the names in a folder, or at the top of the mount.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn list(&self, folder: String, timeout: Option<Seconds>) -> Result<Names> {
        let pages = self.client.core.kv2_list(&self.mount, &folder)?;
        let (names, is_complete) = self.client.run(all(&self.client.core(timeout), pages)).await?;
        Ok(Names { names, is_complete })
    }

    /// Lists like `list`, but fetches each page on demand.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub fn pages(&self, folder: String, timeout: Option<Seconds>) -> Result<Pages> {
        Ok(Pages::new(self.client.core(timeout), self.client.core.kv2_list(&self.mount, &folder)?))
    }

    /// Lists a folder with the metadata of each secret.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn list_detailed(&self, folder: String, timeout: Option<Seconds>) -> Result<Entries> {
        let pages = self.client.core.kv2_list_detailed(&self.mount, &folder)?;
        let (entries, is_complete) = self.client.run(all(&self.client.core(timeout), pages)).await?;
        Ok(Entries { entries: entries.into_ffi(), is_complete })
    }

    /// Recursively lists all secrets under a folder.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn scan(&self, folder: String, timeout: Option<Seconds>) -> Result<Names> {
        let found = self.client.run(self.client.core(timeout).kv2_scan(&self.mount, &folder)).await?;
        Ok(Names { names: found.keys, is_complete: found.is_complete })
    }

    /// Reads the settings of the mount.
    #[uniffi::method(default(timeout = None))]
    pub async fn config(&self, timeout: Option<Seconds>) -> Result<Kv2Config> {
        Ok(self.client.run(self.client.core(timeout).kv2_config(&self.mount)).await?.into_ffi())
    }

    /// Replaces all settings of the mount.
    #[uniffi::method(default(timeout = None))]
    pub async fn write_config(&self, config: Kv2Config, timeout: Option<Seconds>) -> Result<()> {
        self.client.run(self.client.core(timeout).kv2_write_config(&self.mount, &config.into())).await
    }
}

pub(crate) fn read_options(min_version: Option<u64>, strong: bool) -> ReadOptions {
    let options = ReadOptions::new().min_version(min_version.unwrap_or_default());
    if strong { options.strong() } else { options }
}
