//! Watched secrets.

use std::sync::Arc;
use std::time::Duration;

use async_lock::Mutex;

use crate::cancellation::{Cancellation, until_cancelled};
use crate::client::{Client, Core};
use crate::error::Result;
use crate::results::{IntoFfi, Watched};

/// A secret that is watched for new versions.
#[derive(uniffi::Object)]
pub struct Watch {
    client: Arc<Core>,
    watch: Mutex<baokit_core::Watch>,
}

#[uniffi::export]
impl Watch {
    /// Waits for the next change. The first call returns the latest version, and later calls return new versions and
    /// deletions. Keeps waiting if no node responds.
    #[uniffi::method(default(cancellation = None))]
    pub async fn next(&self, cancellation: Option<Arc<Cancellation>>) -> Result<Watched> {
        let change = async { self.client.next_change(&mut *self.watch.lock().await).await };
        Ok(until_cancelled(cancellation.as_deref(), change).await?.into_ffi())
    }
}

#[uniffi::export]
impl Client {
    /// Watches a secret for new versions and deletions by polling its metadata. `every` is the interval in seconds
    /// (default: 30).
    #[uniffi::method(default(every = None))]
    pub fn watch(&self, uri: String, every: Option<u64>) -> Result<Watch> {
        let mut watch = self.core.watch(uri)?;
        if let Some(seconds) = every {
            watch = watch.every(Duration::from_secs(seconds));
        }
        Ok(Watch { client: self.core.clone(), watch: Mutex::new(watch) })
    }
}
