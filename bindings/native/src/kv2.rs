//! Access to a KVv2 engine by mount and path instead of by URI. Builders are awaited directly:
//! `client.kv2("secret").write("app/api", &data).cas(3).await?`.
//!
//! See [`crate::pages`] for pagination.

mod builders;

use baokit_core::{Entry, Kv2Config, Metadata, MetadataChange, ReadOptions, Result, Scan, SecretValue, Versions};

pub use self::builders::{PatchBuilder, ReadBuilder, Subkeys, WriteBuilder, WriteMetadata};
use crate::boxed;
use crate::client::Client;
use crate::pages::Pages;

/// The KVv2 engine at one mount. See [`Client::kv2`](crate::Client::kv2).
///
/// Versions start at 1. Version 0 fails with [`InvalidVersion`](crate::Code::InvalidVersion), and a mount or path that
/// a server or proxy could interpret differently fails with [`IllegalSegment`](crate::Code::IllegalSegment), both
/// before anything is sent.
///
/// Values are returned as OpenBao stores them: arbitrary JSON, with keys reordered and numbers as `float64`. Writes
/// therefore reject an integer beyond 2^53 that wouldn't round-trip; store it as a string. OpenBao silently rounds such
/// integers when other clients write them.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// use baokit::MetadataChange;
/// use serde_json::json;
///
/// let kv2 = client.kv2("secret");
/// kv2.write("app/api", json!({"user": "api", "token": "one"})).cas(0).await?;
/// kv2.patch("app/api", json!({"token": "two"})).await?;
/// kv2.patch_metadata("app/api", MetadataChange::new().custom("owner", "payments")).await?;
///
/// let secret = kv2.read("app/api").await?;
/// assert_eq!(secret.expose(), &json!({"user": "api", "token": "two"}));
/// assert_eq!((secret.version(), secret.custom_metadata()["owner"].as_str()), (2, "payments"));
/// assert_eq!(kv2.subkeys("app/api").await?.expose(), &json!({"user": null, "token": null}));
///
/// kv2.delete_versions("app/api", &[2]).await?;
/// assert_eq!(kv2.read("app/api").await.unwrap_err().code(), baokit::Code::SecretDeleted);
/// kv2.undelete("app/api", &[2]).await?;
/// kv2.destroy("app/api", &[1]).await?;
/// let metadata = kv2.metadata("app/api").await?;
/// assert!(metadata.versions().versions()[0].is_destroyed());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Kv2 {
    client: Client,
    mount: String,
}

impl Kv2 {
    pub(crate) fn new(client: Client, mount: String) -> Self {
        Self { client, mount }
    }

    /// Reads a secret. Await the builder, optionally after selecting a version. Endpoint: `GET mount/data/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({"token": "one"})).await?;
    /// let newest = kv2.read("app/api").await?;
    /// let first = kv2.read("app/api").version(1).await?;
    /// assert_eq!(newest.expose(), first.expose());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::read_with`](baokit_core::Client::read_with).
    #[must_use = "a read does nothing until it is awaited"]
    pub fn read(&self, path: impl Into<String>) -> ReadBuilder {
        ReadBuilder { kv2: self.clone(), path: path.into(), version: None, options: ReadOptions::new() }
    }

    /// Reads a secret's keys without their values, as an object with null leaves. Await the builder, optionally after
    /// setting a version or depth. Endpoint: `GET mount/subkeys/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// use serde_json::json;
    ///
    /// kv2.write("app/api", json!({"user": "api", "keys": {"old": "1", "new": "2"}})).await?;
    /// assert_eq!(kv2.subkeys("app/api").depth(1).await?.expose(), &json!({"user": null, "keys": null}));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::read`](baokit_core::Client::read).
    #[must_use = "a read does nothing until it is awaited"]
    pub fn subkeys(&self, path: impl Into<String>) -> Subkeys {
        Subkeys { read: self.read(path), depth: 0 }
    }

    /// Writes a whole secret. Await the builder, optionally after setting `cas`. Endpoint: `POST mount/data/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// let first = kv2.write("app/api", serde_json::json!({"token": "one"})).cas(0).await?;
    /// let second = kv2.write("app/api", serde_json::json!({"token": "two"})).cas(first.version()).await?;
    /// assert_eq!(second.version(), 2);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`CasConflict`](crate::Code::CasConflict) if `cas` isn't the current version;
    /// [`CasRequired`](crate::Code::CasRequired) if the mount or key requires `cas`;
    /// [`InvalidValue`](crate::Code::InvalidValue) and [`ValueTooLarge`](crate::Code::ValueTooLarge) as for
    /// [`Client::write`]; [`Indeterminate`](crate::Code::Indeterminate) if the write was
    /// sent but its outcome is unknown.
    #[must_use = "a write does nothing until it is awaited"]
    pub fn write(&self, path: impl Into<String>, data: impl Into<SecretValue>) -> WriteBuilder {
        WriteBuilder { kv2: self.clone(), path: path.into(), data: data.into(), cas: None }
    }

    /// Applies a JSON merge patch (RFC 7396) to the newest version: null removes a key, objects are merged, and other
    /// values replace the old ones. Await the builder, optionally after setting `cas`.
    ///
    /// Endpoints: `GET` and `PATCH mount/data/path`. The read gets the current version for check-and-set, and is
    /// skipped if you set `cas`. If the token lacks the `patch` capability or the server doesn't support `PATCH`, the
    /// merged secret is written with `POST` and the same `cas`. A token that can patch but not read sends no `cas`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// use serde_json::json;
    ///
    /// kv2.write("app/api", json!({"user": "api", "token": "one", "old": "x"})).await?;
    /// kv2.patch("app/api", json!({"token": "two", "old": null})).cas(1).await?;
    /// assert_eq!(kv2.read("app/api").await?.expose(), &json!({"user": "api", "token": "two"}));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::patch`]; [`CasConflict`](crate::Code::CasConflict) if `cas` isn't the
    /// current version.
    #[must_use = "a patch does nothing until it is awaited"]
    pub fn patch(&self, path: impl Into<String>, changes: impl Into<SecretValue>) -> PatchBuilder {
        PatchBuilder { kv2: self.clone(), path: path.into(), changes: changes.into(), cas: None }
    }

    /// Soft-deletes `versions`, which can be undeleted later. Endpoint: `POST mount/delete/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// kv2.delete_versions("app/api", &[1]).await?;
    /// kv2.delete_newest("app/api").await?; // 2
    /// assert!(kv2.versions("app/api").await?.versions().iter().all(|version| version.deletion_time().is_some()));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidVersion`](crate::Code::InvalidVersion) if `versions` is empty, and the errors of
    /// [`Client::delete`](baokit_core::Client::delete).
    pub async fn delete_versions(&self, path: &str, versions: &[u64]) -> Result<()> {
        boxed::kv2_delete_versions(&self.client, &self.mount, path, versions).await
    }

    /// Soft-deletes the newest version, which can be undeleted later. Endpoint: `DELETE mount/data/path`, never
    /// retried, since a delayed request could delete a newer version.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// kv2.write("app/api", serde_json::json!({"token": "one"})).await?;
    /// kv2.delete_newest("app/api").await?;
    /// assert_eq!(kv2.read("app/api").await.unwrap_err().code(), baokit::Code::SecretDeleted);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::delete`](baokit_core::Client::delete).
    pub async fn delete_newest(&self, path: &str) -> Result<()> {
        boxed::kv2_delete_newest(&self.client, &self.mount, path).await
    }

    /// Restores deleted versions. Fails afterwards if one of them is missing, pruned or destroyed.
    ///
    /// Endpoint: `POST mount/undelete/path`, never retried, since a delayed request could undo a later deletion. If the
    /// response is lost, the call succeeds if a version that this client saw as deleted is live again.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// kv2.delete_versions("app/api", &[1]).await?;
    /// kv2.undelete("app/api", &[1]).await?;
    /// assert_eq!(kv2.read("app/api").await?.version(), 1);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidVersion`](crate::Code::InvalidVersion) if `versions` is empty;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn undelete(&self, path: &str, versions: &[u64]) -> Result<()> {
        boxed::kv2_undelete(&self.client, &self.mount, path, versions).await
    }

    /// Permanently destroys the data of `versions`. Fails afterwards if the secret is missing, or a version was never written.
    ///
    /// Endpoint: `POST mount/destroy/path`. It is idempotent, so it is retried if the response is lost.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// kv2.destroy("app/api", &[1]).await?;
    /// assert!(kv2.versions("app/api").await?.versions()[0].is_destroyed());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidVersion`](crate::Code::InvalidVersion) if `versions` is empty;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn destroy(&self, path: &str, versions: &[u64]) -> Result<()> {
        boxed::kv2_destroy(&self.client, &self.mount, path, versions).await
    }

    /// Permanently deletes a secret with all its versions and metadata. A missing secret is an error only if `path` is
    /// a folder, or exists without a leading mount, `data/` or `metadata/`.
    ///
    /// It then deletes the stage that a failed rotation may have left, if the token may. Stop any job that rotates the
    /// secret first.
    ///
    /// Endpoint: `DELETE mount/metadata/path`, never retried, since a delayed request could delete a recreated secret.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// kv2.destroy_secret("app/api").await?;
    /// assert_eq!(kv2.metadata("app/api").await.unwrap_err().code(), baokit::Code::SecretNotFound);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`Indeterminate`](crate::Code::Indeterminate).
    #[doc(alias = "delete_metadata")]
    pub async fn destroy_secret(&self, path: &str) -> Result<()> {
        boxed::kv2_destroy_secret(&self.client, &self.mount, path).await
    }

    /// Returns a secret's versions, oldest first. Endpoint: `GET mount/metadata/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// let versions = kv2.versions("app/api").await?;
    /// assert_eq!(versions.versions().len(), 1);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::versions`](baokit_core::Client::versions).
    pub async fn versions(&self, path: &str) -> Result<Versions> {
        boxed::kv2_versions(&self.client, &self.mount, path).await
    }

    /// Returns a secret's metadata: versions, settings and `custom_metadata`. Endpoint: `GET mount/metadata/path`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// let metadata = kv2.metadata("app/api").await?;
    /// println!("created {}, updated {}", metadata.created_time(), metadata.updated_time()); // RFC 3339
    /// assert!(metadata.custom_metadata().is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`SecretNotFound`](crate::Code::SecretNotFound); [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn metadata(&self, path: &str) -> Result<Metadata> {
        boxed::kv2_metadata(&self.client, &self.mount, path).await
    }

    /// Writes metadata. Await the builder, optionally after setting `cas`. If `change` has any `custom_metadata`, it
    /// replaces the whole map, except for baokit's own entries, which start with `baokit_`: only a patch removes those.
    /// Omitted settings are unchanged. A missing secret gets metadata without any version.
    ///
    /// To keep those entries, the token must be able to read the metadata, or else the newest version's data.
    ///
    /// Endpoints: `GET` and `POST mount/metadata/path`, always with `metadata_cas`. Unless you set `cas`, the metadata
    /// version is read first, and the operation restarts if another writer changes it in between.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// use std::time::Duration;
    /// use baokit::MetadataChange;
    ///
    /// let change = MetadataChange::new().max_versions(20).delete_version_after(Duration::from_secs(86_400));
    /// kv2.write_metadata("app/api", change).await?;
    /// assert_eq!(kv2.metadata("app/api").await?.max_versions(), 20);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`CasConflict`](crate::Code::CasConflict) if `cas` isn't the current metadata version, or after eight conflicts
    /// with other writers; [`RequestRejected`](crate::Code::RequestRejected), before sending, if the change exceeds
    /// OpenBao's limits ([`MetadataChange`]); [`NotSupported`](crate::Code::NotSupported) if the server doesn't version
    /// metadata, unless the change [allows](MetadataChange::allow_unguarded) that;
    /// [`Indeterminate`](crate::Code::Indeterminate).
    #[must_use = "a write does nothing until it is awaited"]
    pub fn write_metadata(&self, path: impl Into<String>, change: MetadataChange) -> WriteMetadata {
        WriteMetadata { kv2: self.clone(), path: path.into(), change, cas: None, merges: false }
    }

    /// Patches metadata, keeping the `custom_metadata` keys that `change` doesn't mention. Await the builder,
    /// optionally after setting `cas`.
    ///
    /// Endpoints: `GET` and `PATCH mount/metadata/path`, or `POST` if the token lacks the `patch` capability. Uses
    /// `metadata_cas` like [`Kv2::write_metadata`].
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// use baokit::MetadataChange;
    ///
    /// kv2.patch_metadata("app/api", MetadataChange::new().custom("owner", "payments")).await?;
    /// let seen = kv2.metadata("app/api").await?.versions().metadata_version().ok_or("no metadata version")?;
    /// kv2.patch_metadata("app/api", MetadataChange::new().remove_custom("owner")).cas(seen).await?;
    /// assert!(kv2.metadata("app/api").await?.custom_metadata().is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`SecretNotFound`](crate::Code::SecretNotFound) if there is no metadata yet, and the errors of
    /// [`Kv2::write_metadata`].
    #[must_use = "a patch does nothing until it is awaited"]
    pub fn patch_metadata(&self, path: impl Into<String>, change: MetadataChange) -> WriteMetadata {
        WriteMetadata { kv2: self.clone(), path: path.into(), change, cas: None, merges: true }
    }

    /// Lists a folder (`app/`, or an empty string for the root) page by page. An empty folder is not an error.
    /// Endpoint: `LIST mount/metadata/folder`, with `after` and `limit`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// let kv2 = client.kv2("secret");
    /// for path in ["app/api", "app/db/main", "app/db/spare"] {
    ///     kv2.write(path, serde_json::json!({})).await?;
    /// }
    /// let mut pages = kv2.list("app/")?.limit(1);
    /// assert_eq!(pages.next().await?.unwrap(), ["api"]);
    /// assert_eq!(pages.next().await?.unwrap(), ["db/"]);
    /// assert_eq!(pages.next().await?, None);
    /// assert_eq!(kv2.scan("app/").await?.keys, ["api", "db/main", "db/spare"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`IllegalSegment`](crate::Code::IllegalSegment). See [`Pages::next`] for request errors.
    pub fn list(&self, folder: &str) -> Result<Pages> {
        Ok(Pages::new(self.client.clone(), self.client.kv2_list(&self.mount, folder)?, boxed::next_names))
    }

    /// Like [`Kv2::list`], but includes each key's metadata. Endpoint: `LIST mount/detailed-metadata/folder`, with
    /// `after` and `limit`. A policy on `mount/metadata/…` doesn't grant access to this endpoint.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/api", serde_json::json!({})).await?;
    /// let mut pages = kv2.list_detailed("app/")?;
    /// for entry in pages.next().await?.unwrap_or_default() {
    ///     let newest = entry.metadata.map(|metadata| metadata.versions().current_version());
    ///     assert_eq!((entry.name.as_str(), newest), ("api", Some(1))); // `None` for a folder
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Kv2::list`].
    pub fn list_detailed(&self, folder: &str) -> Result<Pages<Entry>> {
        Ok(Pages::new(self.client.clone(), self.client.kv2_list_detailed(&self.mount, folder)?, boxed::next_entries))
    }

    /// Lists all keys under a folder, recursively.
    ///
    /// Endpoint: `SCAN mount/metadata/folder`, which requires the `scan` capability. Without it, or if the server
    /// doesn't support `SCAN`, this falls back to `LIST mount/metadata/…` for several folders at a time, limited to
    /// 100,000 names, 64 levels and a single deadline.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// # kv2.write("app/db/main", serde_json::json!({})).await?;
    /// let found = kv2.scan("app/").await?;
    /// assert_eq!((found.keys, found.is_complete), (vec!["db/main".to_owned()], true));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied) if neither `scan` nor `list` is allowed;
    /// [`RequestRejected`](crate::Code::RequestRejected) beyond the limit of names or levels;
    /// [`DeadlineExceeded`](crate::Code::DeadlineExceeded).
    pub async fn scan(&self, folder: &str) -> Result<Scan> {
        boxed::kv2_scan(&self.client, &self.mount, folder).await
    }

    /// Returns the mount's configuration. Endpoint: `GET mount/config`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// # let kv2 = client.kv2("secret");
    /// let config = kv2.config().await?;
    /// println!("{} versions, deleted after {} s", config.max_versions, config.delete_version_after);
    /// # assert_eq!(config, baokit::Kv2Config::default());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`MountNotFound`](crate::Code::MountNotFound).
    pub async fn config(&self) -> Result<Kv2Config> {
        boxed::kv2_config(&self.client, &self.mount).await
    }

    /// Replaces the mount's configuration. Endpoint: `POST mount/config`, never retried. If the response is lost, the
    /// call succeeds if the new configuration is in effect.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// let kv2 = client.kv2("secret");
    /// let mut config = kv2.config().await?;
    /// config.max_versions = 5;
    /// kv2.write_config(&config).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn write_config(&self, config: &Kv2Config) -> Result<()> {
        boxed::kv2_write_config(&self.client, &self.mount, config).await
    }
}
