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
    /// Waits for the next change: the newest version at first, then each new one, and its deletion. While no node answers, it
    /// goes on waiting.
    pub async fn next(&self) -> Result<Watched> {
        Ok(self.0.lock().await.next_change().await?.into_ffi())
    }
}

#[uniffi::export]
impl Client {
    /// Watches a secret for new versions and deletions, by reading its metadata every 30 seconds or every so many.
    #[uniffi::method(default(every = None))]
    pub fn watch(&self, uri: String, every: Option<u64>) -> Result<Watch> {
        let watch = self.0.watch(uri)?;
        Ok(Watch(Mutex::new(match every {
            Some(seconds) => watch.every(Duration::from_secs(seconds)),
            None => watch,
        })))
    }
}
