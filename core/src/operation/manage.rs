//! More operations on a URI: patch, undelete, destroy, metadata, its owner, and what lies in a folder.

use super::backend::on_backend;
use super::kv2::check_named;
use super::list::Pages;
use super::{Change, Client, ReadOptions};
use crate::call::kv2::list::Folder;
use crate::call::metadata::Metadata;
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

/// The key of `custom_metadata` that says whose a secret is.
pub(super) const OWNER: &str = "owner";

impl<H: Host> Client<H> {
    /// Merges a value into the newest version of a secret (RFC 7396): an object into the whole secret, or any value
    /// into the key that the URI names. Null removes a key, an object is merged into the existing one, and any other
    /// value replaces the old one.
    ///
    /// End points: `GET` and `PATCH mount/data/path`. The newest version is read first, one request more than a
    /// patch takes, so that the patch can name it as its check-and-set parameter: a lost answer can't become a
    /// second version, and where another writer comes in between, it starts over, eight times at most. Where the
    /// token lacks the capability `patch`, or the server the method, the merge is written by `POST` under the same
    /// parameter. Who may patch and not read sends it without.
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
        let admitted = self.admit_without_version(uri.as_ref())?;
        let (uri, changes) = (admitted.uri(), changes.into());
        self.check_value(uri, &changes)?;
        on_backend!(self, patch(uri, changes))
    }

    /// Restores deleted versions of a secret. Versions that aren't deleted, are destroyed or don't exist are no error,
    /// as in OpenBao.
    ///
    /// End point: `POST mount/undelete/path`. It is sent once, since a late one would bring back what was deleted
    /// after it; a lost answer is a success where a version that this client has seen deleted is there again.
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
    /// client.destroy(uri, &[version]).await?; // for good
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`InvalidVersion`](crate::Code::InvalidVersion) where no version is named;
    /// [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed);
    /// [`VersionNotAllowed`](crate::Code::VersionNotAllowed), since they are named beside the URI;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn undelete(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        let admitted = self.admit_bare(uri.as_ref())?;
        check_named(versions)?;
        on_backend!(self, undelete(admitted.uri(), versions))
    }

    /// Destroys the data of versions for good. Versions that don't exist are no error, as in OpenBao.
    ///
    /// End point: `POST mount/destroy/path`, sent again where its answer is lost: twice is the same as once.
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
    /// As [`Client::undelete`].
    pub async fn destroy(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        let admitted = self.admit_bare(uri.as_ref())?;
        check_named(versions)?;
        on_backend!(self, destroy(admitted.uri(), versions))
    }

    /// Reads the metadata of a secret: its versions, settings and `custom_metadata`. It works without any version left
    /// too.
    ///
    /// End point: `GET mount/metadata/path`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app/api#token", "one").await?;
    /// let metadata = client.metadata("openbao+kv2://secret/app/api").await?;
    /// assert_eq!((metadata.versions().current_version(), metadata.max_versions()), (1, 0)); // 0: as the mount says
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

    /// Reads the metadata of a secret like [`Client::metadata`], with more requirements for the answer. End point: that of
    /// [`Client::metadata`].
    ///
    /// # Errors
    /// Those of [`Client::metadata`]; [`StaleRead`](crate::Code::StaleRead);
    /// [`NotSupported`](crate::Code::NotSupported) over a Secrets API, which takes no requirements.
    pub async fn metadata_with(&self, uri: impl AsRef<str>, options: ReadOptions) -> Result<Metadata> {
        let admitted = self.admit_bare(uri.as_ref())?;
        on_backend!(self, metadata(admitted.uri(), options))
    }

    /// Sets the owner of a secret: `owner` in its `custom_metadata`. Other keys stay unchanged.
    ///
    /// End points: `GET` and `PATCH mount/metadata/path`, `POST` where the token lacks the capability `patch`; under
    /// `metadata_cas`, and from anew where another writer comes in between.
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
    /// [`RequestRejected`](crate::Code::RequestRejected) where the owner is empty or longer than 512 bytes;
    /// [`NotSupported`](crate::Code::NotSupported) where the server has no versions of metadata: a patch through
    /// `kv2` can [allow](crate::MetadataChange::allow_unguarded) that;
    /// [`Indeterminate`](crate::Code::Indeterminate), and those of [`Client::metadata`].
    pub async fn set_owner(&self, uri: impl AsRef<str>, owner: &str) -> Result<()> {
        let admitted = self.admit_bare(uri.as_ref())?;
        on_backend!(self, set_owner(admitted.uri(), owner))
    }

    /// Lists the names in a folder (`openbao+kv2://secret/app/`), page by page.
    ///
    /// End point: `LIST mount/metadata/folder`, with `after` and `limit`.
    ///
    /// # Errors
    /// Those of a URI that is none, and [`TenantMountMismatch`](crate::Code::TenantMountMismatch); see
    /// [`Pages::next`] for those of its requests.
    pub fn list(&self, prefix: impl AsRef<str>) -> Result<Pages> {
        let prefix = self.admit_prefix(prefix.as_ref())?;
        Ok(Pages::names(Folder::of(prefix.prefix())))
    }
}
