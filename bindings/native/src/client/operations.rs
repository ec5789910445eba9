//! The client's main operations. Core implements them, but methods behind `Deref` aren't [`boxed`], and rustdoc's
//! search doesn't find them.

use baokit_core::{
    Certificate, CertificateRequest, Change, Copied, Leased, Metadata, ReadOptions, Result, Rotated, Rotation,
    RotationStatus, Search, Secret, SecretValue, Versions, WriteOptions,
};

use super::{Client, Sys};
use crate::boxed;
use crate::pages::Pages;

impl Client {
    /// Reads a secret, or one key if the URI names one. Returns the newest version unless `?version=` pins one. If
    /// it doesn't exist, [`Error::is_not_found`](crate::Error::is_not_found) returns `true`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app/db", serde_json::json!({"user": "app", "password": "one"})).await?;
    /// let password = client.read("openbao+kv2://secret/app/db#password").await?;
    /// assert_eq!(password.expose_str()?, "one");
    ///
    /// let database = client.read("openbao+kv2://secret/app/db").await?;
    /// assert_eq!(database.expose_field("user")?, "app"); // or `deserialize` into your own struct
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::read`] for the endpoints and errors.
    #[doc(alias("get", "fetch"))]
    pub async fn read(&self, uri: impl AsRef<str>) -> Result<Secret> {
        boxed::read_with(self.core(), uri.as_ref(), ReadOptions::new()).await
    }

    /// Writes a new version of a secret: the whole secret, or one key if the URI names one.
    ///
    /// The value can be a string, a map or JSON. Convert a struct with [`SecretValue::from_serialize`]. A string
    /// that contains `[redacted]` or is `**********`, at any depth, fails with
    /// [`InvalidValue`](crate::Code::InvalidValue): that is how a printed secret or a [`Redacted`](crate::Redacted) field
    /// looks. [`Client::allow_redacted_text`] turns that off.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// use std::collections::HashMap;
    ///
    /// client.write("openbao+kv2://secret/app/db", HashMap::from([("user", "app"), ("password", "one")])).await?;
    /// let change = client.write("openbao+kv2://secret/app/db#password", "two").await?; // keeps `user`
    /// assert_eq!(change.new_version, 2);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::write`] for the endpoints and errors.
    #[doc(alias("put", "set"))]
    pub async fn write(&self, uri: impl AsRef<str>, value: impl Into<SecretValue>) -> Result<Change> {
        self.write_with(uri, value, WriteOptions::new()).await
    }

    /// Writes like [`Client::write`], optionally only if [a given version](WriteOptions::cas) is still the newest.
    ///
    /// See [`baokit_core::Client::write_with`] for an example and the errors.
    pub async fn write_with(
        &self,
        uri: impl AsRef<str>,
        value: impl Into<SecretValue>,
        options: WriteOptions,
    ) -> Result<Change> {
        boxed::write_with(self.core(), uri.as_ref(), value.into(), options).await
    }

    /// Merges changes into the newest version of a secret (RFC 7396). Null removes a key. Like [`Client::write`], it
    /// rejects a string that contains `[redacted]`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app/db", serde_json::json!({"user": "app", "password": "one"})).await?;
    /// client.patch("openbao+kv2://secret/app/db", serde_json::json!({"host": "db", "user": null})).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::patch`] for the endpoints and errors.
    #[doc(alias("update", "remove_key"))]
    pub async fn patch(&self, uri: impl AsRef<str>, changes: impl Into<SecretValue>) -> Result<Change> {
        self.patch_with(uri, changes, WriteOptions::new()).await
    }

    /// Merges changes like [`Client::patch`], optionally only if [a given version](WriteOptions::cas) is still the newest.
    ///
    /// See [`baokit_core::Client::patch_with`] for an example and the errors.
    pub async fn patch_with(
        &self,
        uri: impl AsRef<str>,
        changes: impl Into<SecretValue>,
        options: WriteOptions,
    ) -> Result<Change> {
        boxed::patch_with(self.core(), uri.as_ref(), changes.into(), options).await
    }

    /// Replaces a value, and fails on a concurrent write, so that two rotations can't both succeed.
    ///
    /// The key or secret must exist, and keep its shape: the value can't be null, a string can't become empty or another
    /// type, and a whole secret can't lose a key. [`Client::rotate_or_create`] checks neither.
    /// Like [`Client::write`], it rejects `[redacted]`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app/db", serde_json::json!({"user": "app", "password": "one"})).await?;
    /// let change = client.rotate("openbao+kv2://secret/app/db#password", "two").await?;
    /// assert_eq!((change.old_version, change.new_version), (1, 2));
    ///
    /// let misspelt = client.rotate("openbao+kv2://secret/app/db#passwd", "three").await.unwrap_err();
    /// assert_eq!(misspelt.code(), baokit::Code::FragmentNotFound);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::rotate`] for the endpoints and errors.
    pub async fn rotate(&self, uri: impl AsRef<str>, value: impl Into<SecretValue>) -> Result<Change> {
        boxed::rotate(self.core(), uri.as_ref(), value.into()).await
    }

    /// Lists a folder (`openbao+kv2://secret/app/`) page by page. An empty folder is not an error.
    ///
    /// Endpoint: `LIST mount/metadata/folder`, with `after` and `limit`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app/api#token", "one").await?;
    /// let mut pages = client.list("openbao+kv2://secret/app/")?.limit(100);
    /// while let Some(names) = pages.next().await? {
    ///     assert_eq!(names, ["api"]);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// URI syntax errors and [`TenantMountMismatch`](crate::Code::TenantMountMismatch). See [`Pages::next`] for request
    /// errors.
    pub fn list(&self, prefix: impl AsRef<str>) -> Result<Pages> {
        Ok(Pages::new(self.clone(), self.core().list(prefix)?, boxed::next_names))
    }

    /// Deletes the newest version of a secret, or the one that `?version=` pins. [`Client::undelete`] restores it. To
    /// remove one key, use [`Client::patch`]; to erase the whole secret,
    /// [`Kv2::destroy_secret`](crate::Kv2::destroy_secret).
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app/db", serde_json::json!({"user": "app", "password": "one"})).await?;
    /// let uri = "openbao+kv2://secret/app/db";
    /// client.delete(uri).await?;
    /// assert!(client.read(uri).await.is_err_and(|error| error.is_not_found()));
    /// client.undelete(uri, &[1]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::delete`] for the endpoints and errors.
    #[doc(alias = "remove")]
    pub async fn delete(&self, uri: impl AsRef<str>) -> Result<()> {
        boxed::delete(self.core(), uri.as_ref()).await
    }

    /// Restores deleted versions of a secret.
    ///
    /// See [`baokit_core::Client::undelete`] for the endpoints and errors.
    pub async fn undelete(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        boxed::undelete(self.core(), uri.as_ref(), versions).await
    }

    /// Permanently destroys the data of versions.
    ///
    /// See [`baokit_core::Client::destroy`] for the endpoints and errors.
    pub async fn destroy(&self, uri: impl AsRef<str>, versions: &[u64]) -> Result<()> {
        boxed::destroy(self.core(), uri.as_ref(), versions).await
    }

    /// Lists the versions of a secret, oldest first, without their data.
    ///
    /// See [`baokit_core::Client::versions`] for the endpoints and errors.
    #[doc(alias = "history")]
    pub async fn versions(&self, uri: impl AsRef<str>) -> Result<Versions> {
        boxed::versions(self.core(), uri.as_ref()).await
    }

    /// Reads the metadata of a secret: its versions, settings and `custom_metadata`.
    ///
    /// See [`baokit_core::Client::metadata`] for the endpoints and errors.
    pub async fn metadata(&self, uri: impl AsRef<str>) -> Result<Metadata> {
        boxed::metadata(self.core(), uri.as_ref()).await
    }

    /// Reads a secret like [`Client::read`], but requires a minimum version or an up-to-date response from the leader.
    ///
    /// See [`baokit_core::Client::read_with`] for the endpoints and errors.
    pub async fn read_with(&self, uri: impl AsRef<str>, options: ReadOptions) -> Result<Secret> {
        boxed::read_with(self.core(), uri.as_ref(), options).await
    }

    /// Reads several secrets or keys concurrently, and returns one result per URI, in order.
    ///
    /// See [`baokit_core::Client::read_many`] for the endpoints and errors.
    pub async fn read_many(&self, uris: &[impl AsRef<str>]) -> Result<Vec<Result<Secret>>> {
        let uris: Vec<&str> = uris.iter().map(AsRef::as_ref).collect();
        boxed::read_many(self.core(), &uris).await
    }

    /// The same as [`Client::rotate`].
    ///
    /// See [`baokit_core::Client::rotate_existing`] for an example and the errors.
    pub async fn rotate_existing(&self, uri: impl AsRef<str>, value: impl Into<SecretValue>) -> Result<Change> {
        self.rotate(uri, value).await
    }

    /// Replaces a value like [`Client::rotate`], but creates a missing key or secret, and accepts any shape.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// let change = client.rotate_or_create("openbao+kv2://secret/app/api#token", "one").await?;
    /// assert_eq!(change.created, Some(baokit::Created::Secret));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`baokit_core::Client::rotate_or_create`] for the errors.
    #[doc(alias = "upsert")]
    pub async fn rotate_or_create(&self, uri: impl AsRef<str>, value: impl Into<SecretValue>) -> Result<Change> {
        boxed::rotate_or_create(self.core(), uri.as_ref(), value.into()).await
    }

    /// Rotates a secret to exactly one new version, even if it is interrupted and resumed.
    /// [`rotation`](baokit_core::Client::rotation) creates the argument, which generates the value by default. The key
    /// or secret must exist and keep its shape, unless you add [`Rotation::or_create`].
    ///
    /// See [`baokit_core::Client::rotate_with`] for the endpoints and errors.
    pub async fn rotate_with(&self, uri: impl AsRef<str>, rotation: &Rotation) -> Result<Rotated> {
        boxed::rotate_with(self.core(), uri.as_ref(), rotation).await
    }

    /// Copies the data of a secret to a new version at another path.
    ///
    /// See [`baokit_core::Client::copy`] for the endpoints and errors.
    pub async fn copy(&self, from: impl AsRef<str>, to: impl AsRef<str>, overwrite: bool) -> Result<Copied> {
        boxed::copy(self.core(), from.as_ref(), to.as_ref(), overwrite).await
    }

    /// Copies a secret's newest version and its metadata to another path, and then deletes that version.
    ///
    /// See [`baokit_core::Client::move_to`] for the endpoints and errors.
    #[doc(alias = "rename")]
    pub async fn move_to(&self, from: impl AsRef<str>, to: impl AsRef<str>, overwrite: bool) -> Result<Copied> {
        boxed::move_to(self.core(), from.as_ref(), to.as_ref(), overwrite).await
    }

    /// Finds the secrets below a prefix whose path or owner contains `text`.
    ///
    /// See [`baokit_core::Client::search`] for the endpoints and errors.
    pub async fn search(&self, prefix: impl AsRef<str>, text: &str) -> Result<Search> {
        boxed::search(self.core(), prefix.as_ref(), text).await
    }

    /// Lists the rotated secrets and keys below a prefix, with their age and state.
    ///
    /// See [`baokit_core::Client::rotation_status`] for the endpoints and errors.
    pub async fn rotation_status(&self, prefix: impl AsRef<str>) -> Result<Vec<RotationStatus>> {
        boxed::rotation_status(self.core(), prefix.as_ref()).await
    }

    /// Creates a database user (`openbao+database://database/app`). [`Client::keep`] also renews and replaces it.
    ///
    /// See [`baokit_core::Client::lease`] for the endpoints and errors.
    pub async fn lease(&self, uri: impl AsRef<str>) -> Result<Leased> {
        boxed::lease(self.core(), uri.as_ref()).await
    }

    /// Issues a certificate from a PKI role (`openbao+pki://pki/web`). [`Client::keep_certificate`] also replaces it
    /// before it expires.
    ///
    /// See [`baokit_core::Client::issue`] for the endpoints and errors.
    pub async fn issue(&self, uri: impl AsRef<str>, request: &CertificateRequest) -> Result<Certificate> {
        boxed::issue(self.core(), uri.as_ref(), request).await
    }

    /// Returns the operator API: node status, unsealing, Raft, mounts, policies and AppRole.
    ///
    /// See [`baokit_core::Client::sys`] for an example.
    pub fn sys(&self) -> Sys<'_> {
        self.core().sys()
    }
}
