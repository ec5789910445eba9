//! Watched secrets.

use std::time::Duration;

use tokio::sync::Mutex;

use crate::answers::{IntoFfi, Watched};
use crate::client::Client;
use crate::error::Result;

/// A secret that is watched for new versions.
#[derive(Debug, uniffi::Object)]
pub struct Watch(Mutex<baokit::Watch>);

#[uniffi::export(async_runtime = "tokio")]
impl Watch {
    /// Waits for the next change. The first call returns the latest version, and later calls return new versions and
    /// deletions. Keeps waiting if no node responds.
    pub async fn next(&self) -> Result<Watched> {
        Ok(self.0.lock().await.next_change().await?.into_ffi())
    }
}

#[uniffi::export]
impl Client {
    /// Watches a secret for new versions and deletions by polling its metadata. `every` is the interval in seconds
    /// (default: 30).
    #[uniffi::method(default(every = None))]
    pub fn watch(&self, uri: String, every: Option<u64>) -> Result<Watch> {
        let watch = self.0.watch(uri)?;
        Ok(Watch(Mutex::new(match every {
            Some(seconds) => watch.every(Duration::from_secs(seconds)),
            None => watch,
        })))
    }
}
