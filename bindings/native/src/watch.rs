//! Watches secrets for changes.

use std::time::Duration;

use baokit_core::{Result, Version, Watched};
use futures_util::Stream;
use futures_util::stream::try_unfold;

use crate::boxed;
use crate::client::Client;

impl Client {
    /// Watches a secret for new versions by polling its metadata. Watches of the same secret share these requests
    /// across clones of a client.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// use baokit::ReadOptions;
    ///
    /// let uri = "openbao+kv2://secret/app/api";
    /// # client.write(uri, serde_json::json!({})).await?;
    /// let mut watch = client.watch(uri)?;
    /// loop {
    ///     let version = watch.next().await?.version();
    ///     let secret = client.read_with(uri, ReadOptions::new().min_version(version)).await?;
    ///     println!("got version {}", secret.version());
    /// #   break;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Endpoint: `GET mount/metadata/path`, every 30 s unless changed with [`Watch::every`].
    ///
    /// # Errors
    /// URI and tenant guard errors; [`VersionNotAllowed`](crate::Code::VersionNotAllowed) if the URI pins a version,
    /// which never changes; [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed), since versions apply to the whole
    /// secret.
    pub fn watch(&self, uri: impl AsRef<str>) -> Result<Watch> {
        Ok(Watch { client: self.clone(), watch: self.core().watch(uri)? })
    }
}

/// A watch on a secret, created by [`Client::watch`](crate::Client::watch).
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
/// # let client = builder.allowed_mounts(["secret"]).build()?;
/// # client.write("openbao+kv2://secret/app#token", "first").await?;
/// use std::time::Duration;
///
/// let mut watch = client.watch("openbao+kv2://secret/app")?.every(Duration::from_secs(5));
/// assert_eq!(watch.next().await?.version(), 1); // the first call returns the current version
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Watch {
    client: Client,
    watch: baokit_core::Watch,
}

impl Watch {
    /// Sets the polling interval, clamped to between 1 s and one week, with ±25% jitter. The default is 30 s.
    #[must_use]
    pub fn every(self, interval: Duration) -> Self {
        Self { watch: self.watch.every(interval), ..self }
    }

    /// Waits for the next version. The first call returns the current one. If several are written between two polls,
    /// only the newest is returned. A secret that is deleted and recreated is reported too, possibly with a lower
    /// version. Use [`Watch::next_change`] to see deletions as well.
    ///
    /// While no node responds, this keeps waiting, even past the client's deadline. It is safe to drop the future and
    /// call the method again.
    ///
    /// Endpoint: `GET mount/metadata/path`, on each poll.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app#token", "first").await?;
    /// use std::time::Duration;
    ///
    /// let mut watch = client.watch("openbao+kv2://secret/app")?.every(Duration::from_secs(1));
    /// watch.next().await?;
    /// client.write("openbao+kv2://secret/app#token", "second").await?;
    /// assert_eq!(watch.next().await?.version(), 2); // after a second or so
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Only errors that retrying can't fix: [`PermissionDenied`](crate::Code::PermissionDenied),
    /// [`AuthenticationFailed`](crate::Code::AuthenticationFailed), [`MountNotFound`](crate::Code::MountNotFound),
    /// [`UnsupportedEngine`](crate::Code::UnsupportedEngine), [`MalformedAnswer`](crate::Code::MalformedAnswer),
    /// [`ClientClosed`](crate::Code::ClientClosed). The watch remains usable afterwards.
    pub async fn next(&mut self) -> Result<Version> {
        boxed::next_version(&self.client, &mut self.watch).await
    }

    /// Like [`Watch::next`], but also reports when the newest version is deleted or restored, or the whole secret is
    /// removed. If it is already deleted, the first call reports that.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app#token", "first").await?;
    /// # client.delete("openbao+kv2://secret/app").await?;
    /// let change = client.watch("openbao+kv2://secret/app")?.next_change().await?;
    /// if change.is_deleted {
    ///     println!("version {} is deleted", change.version);
    /// }
    /// # assert!(change.is_deleted);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Watch::next`].
    pub async fn next_change(&mut self) -> Result<Watched> {
        boxed::next_change(&self.client, &mut self.watch).await
    }

    /// Converts the watch into a stream of versions, which ends only at the first error.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder()
    /// #     .url(server.url()).token(server.root_token()).allowed_mounts(["secret"]).build()?;
    /// use std::pin::pin;
    ///
    /// use futures_util::TryStreamExt;
    ///
    /// client.write("openbao+kv2://secret/app#token", "first").await?;
    /// let mut versions = pin!(client.watch("openbao+kv2://secret/app")?.into_stream());
    /// assert_eq!(versions.try_next().await?.map(|version| version.version()), Some(1));
    /// # Ok(())
    /// # }
    /// ```
    pub fn into_stream(self) -> impl Stream<Item = Result<Version>> + Send + use<> {
        try_unfold(self, |mut watch| async move { Ok(Some((watch.next().await?, watch))) })
    }
}
