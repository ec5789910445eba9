//! Request builders for KVv2 reads, writes, patches and metadata changes. Awaiting a builder sends its request.

use std::future::{Future, IntoFuture};
use std::pin::Pin;

use baokit_core::{Change, MetadataChange, ReadOptions, Result, Secret, SecretValue, Written};

use super::Kv2;

type Boxed<T> = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

/// A builder for [`Kv2::read`]. Await it to send the request.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// # let kv2 = client.kv2("secret");
/// # kv2.write("app/api", serde_json::json!({"token": "one"})).await?;
/// kv2.read("app/api").version(1).await?; // exactly version 1
/// kv2.read("app/api").min_version(1).await?; // version 1 or later
/// kv2.read("app/api").strong().await?; // the leader's current version
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a read does nothing until it is awaited"]
pub struct ReadBuilder {
    pub(super) kv2: Kv2,
    pub(super) path: String,
    pub(super) version: Option<u64>,
    pub(super) options: ReadOptions,
}

impl ReadBuilder {
    /// Reads `version` instead of the newest. Versions start at 1.
    pub fn version(mut self, version: u64) -> Self {
        self.version = Some(version);
        self
    }

    /// Requires at least `version`, 0 by default. See [`ReadOptions::min_version`].
    pub fn min_version(mut self, version: u64) -> Self {
        self.options = self.options.min_version(version);
        self
    }

    /// Requires an up-to-date response from the leader. See [`ReadOptions::strong`].
    pub fn strong(mut self) -> Self {
        self.options = self.options.strong();
        self
    }
}

impl IntoFuture for ReadBuilder {
    type Output = Result<Secret>;
    type IntoFuture = Boxed<Secret>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { kv2: Kv2 { client, mount }, path, version, options } = self;
        Box::pin(async move { client.kv2_read(&mount, &path, version, options).await })
    }
}

/// A builder for [`Kv2::write`]. Await it to send the request.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// # let kv2 = client.kv2("secret");
/// let written = kv2.write("app/api", serde_json::json!({"token": "one"})).cas(0).await?; // create only
/// let late = kv2.write("app/api", serde_json::json!({"token": "two"})).cas(0).await.unwrap_err();
/// assert_eq!((written.version(), late.code()), (1, baokit::Code::CasConflict));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a write does nothing until it is awaited"]
pub struct WriteBuilder {
    pub(super) kv2: Kv2,
    pub(super) path: String,
    pub(super) data: SecretValue,
    pub(super) cas: Option<u64>,
}

impl WriteBuilder {
    /// Enables check-and-set: writes only if `version` is the current version. Use 0 to create a new secret.
    ///
    /// This also makes the write safe to retry. Without it, the write is sent once, and fails with
    /// [`Indeterminate`](crate::Code::Indeterminate) if the response is lost and a read can't confirm it.
    pub fn cas(mut self, version: u64) -> Self {
        self.cas = Some(version);
        self
    }
}

impl IntoFuture for WriteBuilder {
    type Output = Result<Written>;
    type IntoFuture = Boxed<Written>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { kv2: Kv2 { client, mount }, path, data, cas } = self;
        Box::pin(async move { client.kv2_write(&mount, &path, &data, cas).await })
    }
}

/// A builder for [`Kv2::subkeys`]. Await it to send the request.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// # let kv2 = client.kv2("secret");
/// # kv2.write("app/api", serde_json::json!({"token": "one"})).await?;
/// let names = kv2.subkeys("app/api").version(1).depth(1).await?;
/// assert_eq!(names.expose(), &serde_json::json!({"token": null}));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a read does nothing until it is awaited"]
pub struct Subkeys {
    pub(super) read: ReadBuilder,
    pub(super) depth: u64,
}

impl Subkeys {
    /// Reads `version` instead of the newest. Versions start at 1.
    pub fn version(mut self, version: u64) -> Self {
        self.read = self.read.version(version);
        self
    }

    /// Sets how many levels of nested objects to list. The default, 0, means unlimited.
    pub fn depth(mut self, levels: u64) -> Self {
        self.depth = levels;
        self
    }
}

impl IntoFuture for Subkeys {
    type Output = Result<Secret>;
    type IntoFuture = Boxed<Secret>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { read: ReadBuilder { kv2: Kv2 { client, mount }, path, version, options }, depth } = self;
        Box::pin(async move { client.kv2_subkeys(&mount, &path, version, depth, options).await })
    }
}

/// A builder for [`Kv2::patch`]. Await it to send the request.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// # let kv2 = client.kv2("secret");
/// # kv2.write("app/api", serde_json::json!({"token": "one"})).await?;
/// let change = kv2.patch("app/api", serde_json::json!({"token": "two"})).cas(1).await?;
/// assert_eq!(change.new_version, 2);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a patch does nothing until it is awaited"]
pub struct PatchBuilder {
    pub(super) kv2: Kv2,
    pub(super) path: String,
    pub(super) changes: SecretValue,
    pub(super) cas: Option<u64>,
}

impl PatchBuilder {
    /// Enables check-and-set: patches only if `version` is the current version, and doesn't retry on a conflict.
    /// Without it, the patch restarts on a conflict, for up to eight attempts.
    pub fn cas(mut self, version: u64) -> Self {
        self.cas = Some(version);
        self
    }
}

impl IntoFuture for PatchBuilder {
    type Output = Result<Change>;
    type IntoFuture = Boxed<Change>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { kv2: Kv2 { client, mount }, path, changes, cas } = self;
        Box::pin(async move { client.kv2_patch(&mount, &path, &changes, cas).await })
    }
}

/// A builder for [`Kv2::write_metadata`] and [`Kv2::patch_metadata`]. Await it to send the request.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
/// # let kv2 = client.kv2("secret");
/// use baokit::MetadataChange;
///
/// let change = MetadataChange::new().cas_required(true);
/// kv2.write_metadata("app/api", change).cas(0).await?; // only if there is no metadata yet
/// let refused = kv2.write("app/api", serde_json::json!({})).await.unwrap_err();
/// assert_eq!(refused.code(), baokit::Code::CasRequired);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a change does nothing until it is awaited"]
pub struct WriteMetadata {
    pub(super) kv2: Kv2,
    pub(super) path: String,
    pub(super) change: MetadataChange,
    pub(super) cas: Option<u64>,
    pub(super) merges: bool,
}

impl WriteMetadata {
    /// Enables check-and-set: applies the change only if `version` is the current metadata version (0 if never
    /// written), and doesn't retry on a conflict. See
    /// [`Versions::metadata_version`](crate::Versions::metadata_version).
    pub fn cas(mut self, version: u64) -> Self {
        self.cas = Some(version);
        self
    }
}

impl IntoFuture for WriteMetadata {
    type Output = Result<()>;
    type IntoFuture = Boxed<()>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { kv2: Kv2 { client, mount }, path, change, cas, merges } = self;
        Box::pin(async move {
            match merges {
                true => client.kv2_patch_metadata(&mount, &path, &change, cas).await,
                false => client.kv2_write_metadata(&mount, &path, &change, cas).await,
            }
        })
    }
}
