//! More operations on a URI: patch, undelete, destroy, metadata, set the owner, and list a folder.

use super::backend::on_backend;
use super::kv2::check_nonempty_versions;
use super::list::Pages;
use super::options::check_cas;
use super::{Change, Client, ReadOptions, WriteOptions};
use crate::call::kv2::list::Folder;
use crate::call::metadata::Metadata;
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

/// The `custom_metadata` key that holds a secret's owner.
pub(super) const OWNER_KEY: &str = "owner";

impl<H: Host> Client<H> {
    /// Merges a value into the newest version of a secret (RFC 7396): an object into the whole secret, or any value
    /// into the key that the URI names. Null removes a key, an object is merged into the existing one, and any other
    /// value replaces the old one.
    ///
    /// Endpoints: `GET` and `PATCH mount/data/path`. The newest version is read first, at the cost of one extra
    /// request, and sent as the check-and-set parameter, so a retry after a lost response can't create a second
    /// version. If a concurrent write conflicts, the operation restarts, for up to eight attempts. If the token lacks
    /// the `patch` capability or the server doesn't support the method, the client merges locally and writes with
    /// `POST` and the same parameter. A token that may patch but not read sends the patch without the parameter.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use serde_json::json;
    ///
    /// let uri = "openbao+kv2://secret/app/api";
    /// client.write(uri, json!({"token": "one", "old": "x"})).await?;
    /// client.patch(uri, json!({"token": "two", "old": null})).await?;
    /// assert_eq!(client.read(uri).await?.expose(), &json!({"token": "two"}));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`SecretNotFound`](crate::Code::SecretNotFound), [`SecretDeleted`](crate::Code::SecretDeleted),
    /// [`SecretDestroyed`](crate::Code::SecretDestroyed), and those of [`Client::write`].
    pub async fn patch(&self, uri: impl AsRef<str>, changes: impl Into<SecretValue>) -> Result<Change> {
        self.patch_with(uri, changes, WriteOptions::new()).await
    }

    /// Merges a value like [`Client::patch`], optionally only if a given version is still the newest.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # use baokit_core::WriteOptions;
    /// let uri = "openbao+kv2://secret/app/api#token";
    /// # client.write(uri, "one").await?;
    /// let shown = client.read(uri).await?;
    /// client.patch_with(uri, "two", WriteOptions::new().cas(shown.version())).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::patch`] and [`Client::write_with`].
    pub async fn patch_with(
        &self,
        uri: impl AsRef<str>,
        changes: impl Into<SecretValue>,
        options: WriteOptions,
    ) -> Result<Change> {
        let uri = uri.as_ref();
        let work = async {
            let admitted = self.parse_unversioned_uri(uri)?;
            let uri = admitted.uri();
            let changes = changes.into();
            self.check_value(uri, &changes)?;
            check_cas(options.cas)?;
            on_backend!(self, patch(uri, changes, options))
        };
        self.span("patch", uri).run(work).await
    }

    /// Restores deleted versions of a secret. A live version stays as it is.
    ///
    /// It then reads the metadata, and fails if the secret is missing, or a version is missing, pruned or destroyed. If
    /// that read fails, the call succeeds. Through a Secrets API, nothing is read.
    ///
    /// Endpoint: `POST mount/undelete/path`. It is never retried, because a delayed request could undo a later
    /// deletion. If the response is lost, the call still succeeds if all the versions are live and this client had
    /// seen at least one of them deleted.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let uri = "openbao+kv2://secret/app/api";
    /// let version = client.write(uri, serde_json::json!({"token": "one"})).await?.new_version;
    /// client.delete(uri).await?;
    /// client.undelete(uri, &[version]).await?;
    /// assert_eq!(client.read(uri).await?.version(), version);
    /// client.destroy(uri, &[version]).await?; // permanent
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`SecretNotFound`](crate::Code::SecretNotFound), [`VersionNotFound`](crate::Code::VersionNotFound) or
    /// [`VersionDestroyed`](crate::Code::VersionDestroyed), after the other versions were changed;
    /// [`InvalidVersion`](crate::Code::InvalidVersion) if `versions` is empty;
    /// [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed);
    /// [`VersionNotAllowed`](crate::Code::VersionNotAllowed) if the URI pins a version (use `versions`);
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn undelete(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        let uri = uri.as_ref();
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            check_nonempty_versions(versions)?;
            on_backend!(self, undelete(admitted.uri(), versions))
        };
        self.span("undelete", uri).run(work).await
    }

    /// Permanently destroys the data of versions.
    ///
    /// It then reads the metadata, and fails if the secret is missing, or a version was never written. A pruned or
    /// destroyed version is no error, and neither is a failure of that read. Through a Secrets API, nothing is read.
    ///
    /// Endpoint: `POST mount/destroy/path`. It is idempotent, so it is retried if the response is lost.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let uri = "openbao+kv2://secret/app/api";
    /// client.write(uri, serde_json::json!({"token": "one"})).await?;
    /// client.destroy(uri, &[1]).await?;
    /// assert_eq!(client.read(uri).await.unwrap_err().code(), baokit::Code::SecretDestroyed);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::undelete`].
    pub async fn destroy(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        let uri = uri.as_ref();
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            check_nonempty_versions(versions)?;
            on_backend!(self, destroy(admitted.uri(), versions))
        };
        self.span("destroy", uri).run(work).await
    }

    /// Reads the metadata of a secret: its versions, settings and `custom_metadata`. Works even if no version is left.
    ///
    /// Endpoint: `GET mount/metadata/path`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app/api#token", "one").await?;
    /// let metadata = client.metadata("openbao+kv2://secret/app/api").await?;
    /// assert_eq!((metadata.versions().current_version(), metadata.max_versions()), (1, 0)); // 0: the mount's limit
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`SecretNotFound`](crate::Code::SecretNotFound); [`PermissionDenied`](crate::Code::PermissionDenied);
    /// [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed);
    /// [`VersionNotAllowed`](crate::Code::VersionNotAllowed).
    pub async fn metadata(&self, uri: impl AsRef<str>) -> Result<Metadata> {
        self.metadata_with(uri, ReadOptions::new()).await
    }

    /// Reads the metadata of a secret like [`Client::metadata`], with extra consistency requirements. Endpoint: that of
    /// [`Client::metadata`].
    ///
    /// # Errors
    /// Those of [`Client::metadata`]; [`StaleRead`](crate::Code::StaleRead);
    /// [`NotSupported`](crate::Code::NotSupported) through a Secrets API, which supports only the default options.
    pub async fn metadata_with(&self, uri: impl AsRef<str>, options: ReadOptions) -> Result<Metadata> {
        let uri = uri.as_ref();
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            on_backend!(self, metadata(admitted.uri(), options))
        };
        self.span("metadata", uri).run(work).await
    }

    /// Sets the owner of a secret: `owner` in its `custom_metadata`. Other keys stay unchanged.
    ///
    /// Endpoints: `GET` and `PATCH mount/metadata/path`, or `POST` if the token lacks the `patch` capability. The
    /// change is guarded by `metadata_cas`, and restarts if a concurrent write conflicts.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let uri = "openbao+kv2://secret/app/api";
    /// client.write(uri, serde_json::json!({})).await?;
    /// client.set_owner(uri, "payments").await?;
    /// assert_eq!(client.metadata(uri).await?.custom_metadata()["owner"], "payments");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if `owner` is empty or longer than 512 bytes;
    /// [`NotSupported`](crate::Code::NotSupported) if the server doesn't version metadata (a patch through `kv2` can
    /// [allow](crate::MetadataChange::allow_unguarded) an unguarded change);
    /// [`Indeterminate`](crate::Code::Indeterminate), and those of [`Client::metadata`].
    pub async fn set_owner(&self, uri: impl AsRef<str>, owner: &str) -> Result<()> {
        let uri = uri.as_ref();
        let work = async {
            let admitted = self.parse_bare_uri(uri)?;
            on_backend!(self, set_owner(admitted.uri(), owner))
        };
        self.span("set_owner", uri).run(work).await
    }

    /// Lists the names in a folder (`openbao+kv2://secret/app/`), page by page.
    ///
    /// Endpoint: `LIST mount/metadata/folder`, with `after` and `limit`.
    ///
    /// # Errors
    /// Those of an invalid URI, and [`TenantMountMismatch`](crate::Code::TenantMountMismatch). Request errors come from
    /// [`Pages::next`].
    pub fn list(&self, prefix: impl AsRef<str>) -> Result<Pages> {
        Ok(Pages::names(self.parse_folder(prefix.as_ref())?))
    }

    /// Parses the URI of a KVv2 or KVv1 folder, and checks it with the tenant guard.
    pub(super) fn parse_folder(&self, prefix: &str) -> Result<Folder> {
        if let Some((provider, rest)) = self.split_kv1_uri(prefix) {
            return Ok(Folder::from_kv1(&self.settings.tenant().admit_kv1_folder(provider, rest)?));
        }
        Ok(Folder::from_prefix(self.parse_prefix(prefix)?.prefix()))
    }
}
