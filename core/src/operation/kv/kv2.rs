//! KVv2 operations that take a mount and a path instead of a URI. They skip the tenant guard, which restricts the
//! mounts that a URI may name. URIs may come from untrusted input, but a mount that the application names in its own
//! code is trusted.

use super::cas::CasState;
use super::list::Pages;
use super::read::{Read, ReadResult, require_data};
use super::scan::Scan;
use super::secrets::require_object;
use super::{Change, Client, ReadOptions, WriteOptions};
use crate::call::kv2::config::{self, Kv2Config};
use crate::call::kv2::list::{Entry, Folder};
use crate::call::kv2::{self, ReadResponse, SecretLocation, VersionChange, Versions, Written};
use crate::call::metadata::{Metadata, MetadataChange, UpdateMode};
use crate::call::{Call, Observation};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::{Secret, SecretValue};
use crate::uri::MAX_VERSION;
use crate::uri::path::{Mount, SecretPath};

/// Operations by mount and path, for the language bindings. In Rust, use `Kv2` of the `baokit` crate, which documents
/// their errors and has examples.
// Applications call these through the `Kv2` type of their language.
#[doc(hidden)]
impl<H: Host> Client<H> {
    /// Reads the given version of a secret, or the newest one. Endpoint: `GET mount/data/path`.
    pub async fn kv2_read(
        &self,
        mount: &str,
        path: &str,
        version: Option<u64>,
        options: ReadOptions,
    ) -> Result<Secret> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let at = SecretLocation::new(&mount, &path);
            self.read_kv2(at, version, kv2::read_call(at, version), options).await
        };
        self.span("kv2.read", "").run(work).await
    }

    /// Writes a whole secret. Endpoint: `POST mount/data/path`.
    ///
    /// `cas` is the current version, or 0 for a secret that was never written.
    pub async fn kv2_write(&self, mount: &str, path: &str, data: &SecretValue, cas: Option<u64>) -> Result<Written> {
        self.write_kv2(mount, path, data, WriteOptions::new().cas(cas)).await
    }

    /// Like [`Self::kv2_write`], for the service's own documents, which may quote any text.
    pub async fn kv2_write_document(&self, mount: &str, path: &str, data: &SecretValue, cas: u64) -> Result<Written> {
        self.write_kv2(mount, path, data, WriteOptions::new().cas(cas).verbatim(true)).await
    }

    async fn write_kv2(&self, mount: &str, path: &str, data: &SecretValue, options: WriteOptions) -> Result<Written> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let name = format!("{}/{}", mount.wire(), path.wire());
            require_object(data, &name)?;
            if !options.is_verbatim {
                self.reject_printed_secret(&name, data)?;
            }
            let cas = options.cas.map(|version| CasState::new(Observation { version, ..Observation::default() }));
            self.begin().write(SecretLocation::new(&mount, &path), data, cas).await
        };
        self.span("kv2.write", "").run(work).await
    }

    /// Merges an object into the newest version of a secret (RFC 7396). Endpoints: `GET` and `PATCH mount/data/path`.
    pub async fn kv2_patch(&self, mount: &str, path: &str, changes: &SecretValue, cas: Option<u64>) -> Result<Change> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let name = format!("{}/{}", mount.wire(), path.wire());
            require_object(changes, &name)?;
            let at = SecretLocation::new(&mount, &path);
            self.begin_queued(at).await?.operation.patch(at, changes, WriteOptions::new().cas(cas), &name).await
        };
        self.span("kv2.patch", "").run(work).await
    }

    /// Soft-deletes versions of a secret. Endpoint: `POST mount/delete/path`.
    ///
    /// An empty list fails with [`Code::InvalidVersion`].
    pub async fn kv2_delete_versions(&self, mount: &str, path: &str, versions: &[u64]) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            check_nonempty_versions(versions)?;
            self.begin()
                .change_versions(SecretLocation::new(&mount, &path), VersionChange::Delete, versions, None)
                .await
        };
        self.span("kv2.delete", "").run(work).await
    }

    /// Soft-deletes the newest version of a secret. Endpoint: `DELETE mount/data/path`.
    pub async fn kv2_delete_newest(&self, mount: &str, path: &str) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            self.begin().delete_newest(SecretLocation::new(&mount, &path)).await
        };
        self.span("kv2.delete", "").run(work).await
    }

    /// Restores deleted versions of a secret. Endpoint: `POST mount/undelete/path`.
    pub async fn kv2_undelete(&self, mount: &str, path: &str, versions: &[u64]) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            check_nonempty_versions(versions)?;
            self.begin().undelete_existing(SecretLocation::new(&mount, &path), versions).await
        };
        self.span("kv2.undelete", "").run(work).await
    }

    /// Permanently destroys the data of versions. Endpoint: `POST mount/destroy/path`.
    pub async fn kv2_destroy(&self, mount: &str, path: &str, versions: &[u64]) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            check_nonempty_versions(versions)?;
            self.begin().destroy_existing(SecretLocation::new(&mount, &path), versions).await
        };
        self.span("kv2.destroy", "").run(work).await
    }

    /// Lists the versions of a secret. Endpoint: `GET mount/metadata/path`.
    pub async fn kv2_versions(&self, mount: &str, path: &str) -> Result<Versions> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            Ok(self
                .begin()
                .require_metadata(SecretLocation::new(&mount, &path), ReadOptions::new())
                .await?
                .into_versions())
        };
        self.span("kv2.versions", "").run(work).await
    }

    /// Reads the metadata of a secret: its versions, settings and `custom_metadata`.
    ///
    /// Endpoint: `GET mount/metadata/path`.
    pub async fn kv2_metadata(&self, mount: &str, path: &str) -> Result<Metadata> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            Ok(*self.begin().require_metadata(SecretLocation::new(&mount, &path), ReadOptions::new()).await?)
        };
        self.span("kv2.metadata", "").run(work).await
    }

    /// Writes the metadata of a secret, and replaces its `custom_metadata` if the change has any, except for the
    /// `baokit_` entries.
    ///
    /// Endpoints: `GET` and `POST mount/metadata/path`.
    ///
    /// `cas` is the current version of the metadata, or 0 if there is none.
    pub async fn kv2_write_metadata(
        &self,
        mount: &str,
        path: &str,
        change: &MetadataChange,
        cas: Option<u64>,
    ) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let at = SecretLocation::new(&mount, &path);
            self.begin_queued(at).await?.operation.change_metadata(at, change, UpdateMode::Replace, cas).await
        };
        self.span("kv2.write_metadata", "").run(work).await
    }

    /// Merges a change into the metadata of a secret. Endpoints: `GET` and `PATCH mount/metadata/path`.
    pub async fn kv2_patch_metadata(
        &self,
        mount: &str,
        path: &str,
        change: &MetadataChange,
        cas: Option<u64>,
    ) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let at = SecretLocation::new(&mount, &path);
            self.begin_queued(at).await?.operation.change_metadata(at, change, UpdateMode::Merge, cas).await
        };
        self.span("kv2.patch_metadata", "").run(work).await
    }

    /// Permanently deletes a secret with all its versions and metadata, and then the stage that a failed rotation may
    /// have left, unless that is denied. Endpoints: `DELETE mount/metadata/path`, and the same for `path.baokit-stage`.
    ///
    /// A missing secret is an error only if `path` is a folder, or exists without a leading mount, `data/` or `metadata/`.
    pub async fn kv2_destroy_secret(&self, mount: &str, path: &str) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            self.begin().destroy_existing_secret(&mount, &path).await
        };
        self.span("kv2.destroy_secret", "").run(work).await
    }

    /// Like [`Self::kv2_destroy_secret`], for callers that know that there is no stage: the service's sweep, and the
    /// command's `destroy --all`.
    pub async fn kv2_destroy_without_stage(&self, mount: &str, path: &str) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            self.begin().destroy_secret(SecretLocation::new(&mount, &path)).await
        };
        self.span("kv2.destroy_secret", "").run(work).await
    }

    /// Completes an interrupted [`Self::kv2_destroy_secret`] for the service, which has found the secret missing.
    /// Returns `true` if there was a stage to delete.
    pub async fn kv2_destroy_orphaned_stage(&self, mount: &str, path: &str) -> Result<bool> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            self.begin().destroy_orphaned_stage(SecretLocation::new(&mount, &path)).await
        };
        self.span("kv2.destroy_secret", "").run(work).await
    }

    /// Lists the names in a folder (`app/`; empty for the root), page by page. Endpoint: `LIST mount/metadata/folder`.
    pub fn kv2_list(&self, mount: &str, folder: &str) -> Result<Pages> {
        Ok(Pages::names(Folder::parse(mount, folder)?))
    }

    /// Lists the names in a folder with their metadata, page by page. Endpoint: `LIST mount/detailed-metadata/folder`.
    pub fn kv2_list_detailed(&self, mount: &str, folder: &str) -> Result<Pages<Entry>> {
        Ok(Pages::detailed(Folder::parse(mount, folder)?))
    }

    /// Lists all secrets below a folder, at any depth.
    ///
    /// If the token or the server allows no scans, it lists several folders at a time, as [`Client::search`] does. It
    /// then fails beyond 100,000 names or 64 levels. One timeout covers all requests.
    ///
    /// Endpoints: `SCAN mount/metadata/folder`, or `LIST mount/metadata/folder` for each folder.
    pub async fn kv2_scan(&self, mount: &str, folder: &str) -> Result<Scan> {
        let work = async {
            let folder = Folder::parse(mount, folder)?;
            let (operation, _permit) = self.begin_search().await?;
            operation.scan(&folder).await
        };
        self.span("kv2.scan", "").run(work).await
    }

    /// Reads the names of a secret's keys without their values. Endpoint: `GET mount/subkeys/path`.
    ///
    /// Nested objects are listed `depth` levels deep; 0 means no limit.
    pub async fn kv2_subkeys(
        &self,
        mount: &str,
        path: &str,
        version: Option<u64>,
        depth: u64,
        options: ReadOptions,
    ) -> Result<Secret> {
        let work = async {
            let mount = Mount::parse(mount)?;
            let path = SecretPath::parse(path)?;
            let at = SecretLocation::new(&mount, &path);
            self.read_kv2(at, version, kv2::subkeys_call(at, version, depth), options).await
        };
        self.span("kv2.subkeys", "").run(work).await
    }

    /// Reads the data or the key names of a version. Fails if the version is missing, deleted or destroyed.
    async fn read_kv2(
        &self,
        at: SecretLocation<'_>,
        version: Option<u64>,
        call: Call<ReadResponse>,
        options: ReadOptions,
    ) -> Result<Secret> {
        check_versions(version.as_slice())?;
        let operation = self.begin();
        let ReadResult { response: read, summary } =
            operation.read(&Read::with_options(at, version, call, options)).await?;
        require_data(read.version_state(), at, &at.key(), version)
            .map_err(|error| operation.annotate_error(&summary, error))
    }

    /// Reads the settings of a KVv2 mount. Endpoint: `GET mount/config`.
    pub async fn kv2_config(&self, mount: &str) -> Result<Kv2Config> {
        let work = async {
            let mount = Mount::parse(mount)?;
            self.begin().run(config::read(&mount)).await
        };
        self.span("kv2.config", "").run(work).await
    }

    /// Writes all settings of a KVv2 mount. Endpoint: `POST mount/config`.
    pub async fn kv2_write_config(&self, mount: &str, config: &Kv2Config) -> Result<()> {
        let work = async {
            let mount = Mount::parse(mount)?;
            self.begin().write_config(&mount, config).await
        };
        self.span("kv2.write_config", "").run(work).await
    }
}

/// Rejects versions out of range, including 0, which OpenBao would silently treat as the newest version.
fn check_versions(versions: &[u64]) -> Result<()> {
    match versions.iter().find(|version| !(1..=MAX_VERSION).contains(*version)) {
        None => Ok(()),
        Some(version) => Err(Error::new(Code::InvalidVersion).about(format!("version {version}"))),
    }
}

/// Like `check_versions`, but also rejects an empty list.
pub(super) fn check_nonempty_versions(versions: &[u64]) -> Result<()> {
    if versions.is_empty() {
        return Err(Error::new(Code::InvalidVersion).about("versions").because("name at least one"));
    }
    check_versions(versions)
}
