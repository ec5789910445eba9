//! Reads for the JVM, where each buffer that crosses the boundary is expensive. The arguments share one buffer, and the
//! result has the secret's metadata.

use std::sync::Arc;

use crate::client::Client;
use crate::error::Result;
use crate::kv2::Kv2;
use crate::secret::{Secret, SecretDetails};
use crate::timeout::Seconds;

/// The arguments of a read by URI.
#[allow(missing_docs, reason = "`read` describes them")]
#[derive(uniffi::Record)]
pub struct UriRead {
    pub uri: String,
    pub min_version: Option<u64>,
    pub timeout: Option<Seconds>,
    pub strong: bool,
}

/// The arguments of a read by path.
#[allow(missing_docs, reason = "`read` describes them")]
#[derive(uniffi::Record)]
pub struct PathRead {
    pub path: String,
    pub version: Option<u64>,
    pub min_version: Option<u64>,
    pub timeout: Option<Seconds>,
    pub strong: bool,
}

/// A secret and its metadata.
#[derive(uniffi::Record)]
pub struct DetailedSecret {
    /// The handle. The value crosses only when it is exposed.
    pub secret: Arc<Secret>,
    /// The metadata.
    pub details: SecretDetails,
}

#[uniffi::export]
impl Client {
    /// Like `read`, but also returns the metadata.
    pub async fn read_detailed(&self, read: UriRead) -> Result<DetailedSecret> {
        self.read(read.uri, read.min_version, read.timeout, read.strong).await.map(detailed)
    }
}

#[uniffi::export]
impl Kv2 {
    /// Like `read`, but also returns the metadata.
    pub async fn read_detailed(&self, read: PathRead) -> Result<DetailedSecret> {
        self.read(read.path, read.version, read.min_version, read.timeout, read.strong).await.map(detailed)
    }
}

fn detailed(secret: Secret) -> DetailedSecret {
    DetailedSecret { details: secret.details(), secret: Arc::new(secret) }
}
