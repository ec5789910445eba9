//! The KVv2 engine by mount and path.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use baokit::ReadOptions;

use crate::answers::{Change, Entries, IntoFfi, Kv2Config, Metadata, Names, Versions, Written, all};
use crate::error::Result;
use crate::secret::Secret;
use crate::timeout::{Seconds, Within};
use crate::value::Value;

/// Changes of a secret's metadata. What is left out stays as it is. Printing it shows `[redacted]`.
#[derive(Clone, uniffi::Record)]
#[uniffi::export(Display)]
pub struct MetadataChange {
    /// How many versions are kept; 0 leaves it to the mount.
    #[uniffi(default = None)]
    pub max_versions: Option<u32>,
    /// Whether each write must name the current version.
    #[uniffi(default = None)]
    pub cas_required: Option<bool>,
    /// The same for changes of the metadata.
    #[uniffi(default = None)]
    pub metadata_cas_required: Option<bool>,
    /// After how many seconds a version is deleted by itself; 0 leaves it to the mount.
    #[uniffi(default = None)]
    pub delete_version_after: Option<u64>,
    /// The keys of `custom_metadata`. A write replaces them all. A patch changes only these, and null removes one.
    #[uniffi(default = None)]
    pub custom_metadata: Option<HashMap<String, Option<String>>>,
    /// Accepts a server that can't compare versions of metadata: OpenBao before 2.4, and Vault. What another client changes at
    /// the same moment may be lost there.
    #[uniffi(default = false)]
    pub allow_unguarded: bool,
}

impl fmt::Display for MetadataChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MetadataChange([redacted])")
    }
}

impl From<MetadataChange> for baokit::MetadataChange {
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
#[derive(Debug, uniffi::Object)]
pub struct Kv2 {
    pub(crate) client: baokit::Client,
    pub(crate) mount: String,
}

#[uniffi::export(async_runtime = "tokio")]
impl Kv2 {
    /// Reads the newest version of a secret, or this one. With `min_version`, the newest version is that one or a later one.
    #[uniffi::method(default(version = None, min_version = None, timeout = None))]
    pub async fn read(
        &self,
        path: String,
        version: Option<u64>,
        min_version: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Secret> {
        let options = ReadOptions::new().min_version(min_version.unwrap_or_default());
        Ok(Secret(self.client.within(timeout).kv2_read(&self.mount, &path, version, options).await?))
    }

    /// Reads the names of a secret's keys without their values, which are null. `depth` limits the levels; 0 means all.
    #[uniffi::method(default(version = None, depth = 0, timeout = None))]
    pub async fn subkeys(
        &self,
        path: String,
        version: Option<u64>,
        depth: u64,
        timeout: Option<Seconds>,
    ) -> Result<Secret> {
        Ok(Secret(
            self.client.within(timeout).kv2_subkeys(&self.mount, &path, version, depth, ReadOptions::new()).await?,
        ))
    }

    /// Writes a whole secret. With `cas`, only if that is the current version (0 for a new secret).
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn write(
        &self,
        path: String,
        data: Value,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Written> {
        Ok(self.client.within(timeout).kv2_write(&self.mount, &path, &data.into_secret()?, cas).await?.into_ffi())
    }

    /// Merges changes into the newest version: null removes a key, and a key that isn't named stays. With `cas`, only if that is
    /// the current version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn patch(
        &self,
        path: String,
        changes: Value,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Change> {
        Ok(self.client.within(timeout).kv2_patch(&self.mount, &path, &changes.into_secret()?, cas).await?.into_ffi())
    }

    /// Deletes these versions, or the newest if there is no list. An empty list fails with `INVALID_VERSION`.
    #[uniffi::method(default(versions = None, timeout = None))]
    pub async fn delete(&self, path: String, versions: Option<Vec<u64>>, timeout: Option<Seconds>) -> Result<()> {
        match versions {
            Some(versions) => {
                Ok(self.client.within(timeout).kv2_delete_versions(&self.mount, &path, &versions).await?)
            }
            None => Ok(self.client.within(timeout).kv2_delete_newest(&self.mount, &path).await?),
        }
    }

    /// Makes the data of deleted versions readable again.
    #[uniffi::method(default(timeout = None))]
    pub async fn undelete(&self, path: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.client.within(timeout).kv2_undelete(&self.mount, &path, &versions).await?)
    }

    /// Destroys the data of these versions for good.
    #[uniffi::method(default(timeout = None))]
    pub async fn destroy(&self, path: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.client.within(timeout).kv2_destroy(&self.mount, &path, &versions).await?)
    }

    /// Deletes a secret with all its versions and its metadata, for good.
    #[uniffi::method(default(timeout = None))]
    pub async fn delete_key(&self, path: String, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.client.within(timeout).kv2_delete_key(&self.mount, &path).await?)
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[uniffi::method(default(timeout = None))]
    pub async fn versions(&self, path: String, timeout: Option<Seconds>) -> Result<Versions> {
        Ok(self.client.within(timeout).kv2_versions(&self.mount, &path).await?.into_ffi())
    }

    /// Reads the versions and the settings of a secret.
    #[uniffi::method(default(timeout = None))]
    pub async fn metadata(&self, path: String, timeout: Option<Seconds>) -> Result<Metadata> {
        Ok(self.client.within(timeout).kv2_metadata(&self.mount, &path).await?.into_ffi())
    }

    /// Changes the settings of a secret, and replaces its `custom_metadata`. With `cas`, only if the metadata is at that version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn write_metadata(
        &self,
        path: String,
        change: MetadataChange,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<()> {
        Ok(self.client.within(timeout).kv2_write_metadata(&self.mount, &path, &change.into(), cas).await?)
    }

    /// Changes the settings of a secret, and only the named keys of its `custom_metadata`. With `cas`, only if the metadata is at
    /// that version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn patch_metadata(
        &self,
        path: String,
        change: MetadataChange,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<()> {
        Ok(self.client.within(timeout).kv2_patch_metadata(&self.mount, &path, &change.into(), cas).await?)
    }

    /// Lists the names in a folder, or at the top of the mount.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn list(&self, folder: String, timeout: Option<Seconds>) -> Result<Names> {
        let (names, is_complete) = all(self.client.within(timeout).kv2(&self.mount).list(&folder)?).await?;
        Ok(Names { names, is_complete })
    }

    /// Lists a folder with the metadata of each secret.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn list_detailed(&self, folder: String, timeout: Option<Seconds>) -> Result<Entries> {
        let (entries, is_complete) = all(self.client.within(timeout).kv2(&self.mount).list_detailed(&folder)?).await?;
        Ok(Entries { entries: entries.into_ffi(), is_complete })
    }

    /// Lists all secrets below a folder, at any depth.
    #[uniffi::method(default(folder = "", timeout = None))]
    pub async fn scan(&self, folder: String, timeout: Option<Seconds>) -> Result<Names> {
        let found = self.client.within(timeout).kv2_scan(&self.mount, &folder).await?;
        Ok(Names { names: found.keys, is_complete: found.is_complete })
    }

    /// Reads the settings of the mount.
    #[uniffi::method(default(timeout = None))]
    pub async fn config(&self, timeout: Option<Seconds>) -> Result<Kv2Config> {
        Ok(self.client.within(timeout).kv2_config(&self.mount).await?.into_ffi())
    }

    /// Writes the settings of the mount, all of them.
    #[uniffi::method(default(timeout = None))]
    pub async fn write_config(&self, config: Kv2Config, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.client.within(timeout).kv2_write_config(&self.mount, &config.into()).await?)
    }
}
