//! Credentials that stay valid.

use std::sync::Arc;

use futures_util::FutureExt;

use crate::background;
use crate::cancellation::{Cancellation, until_cancelled};
use crate::client::Client;
use crate::engines::CertificateRequest;
use crate::error::Result;
use crate::host::FfiHost;
use crate::pool::PoolCredential;
use crate::results::{IntoFfi, KeptValue};
use crate::timeout::Seconds;

/// A credential that the client keeps valid in the background. Releasing it is like `close`, but doesn't wait for the
/// revocation.
#[derive(uniffi::Object)]
pub struct Kept(Arc<baokit_core::Kept<FfiHost>>);

#[uniffi::export]
impl Client {
    /// Obtains a database credential, a KVv2 secret or, with `certificate`, a certificate, and keeps it valid. All
    /// handles for one URI share one credential.
    #[uniffi::method(default(certificate = None, timeout = None))]
    pub async fn keep(
        &self,
        uri: String,
        certificate: Option<CertificateRequest>,
        timeout: Option<Seconds>,
    ) -> Result<Kept> {
        // Without the thread, a lease would be neither renewed nor revoked.
        background::start()?;
        let kept = match certificate {
            Some(request) => self.run(self.core(timeout).keep_certificate(uri, &request.into())).await?,
            None => self.run(self.core(timeout).keep(uri)).await?,
        };
        background::spawn(kept.upkeep())?;
        Ok(Kept(Arc::new(kept)))
    }
}

#[uniffi::export]
impl Kept {
    /// Returns the valid value, without a request. Fails with `CREDENTIAL_EXPIRED` if there is none.
    pub fn current(&self) -> Result<KeptValue> {
        Ok(self.0.current()?.into_ffi())
    }

    /// Returns the state for one connection pool.
    pub fn for_pool(&self) -> PoolCredential {
        PoolCredential(baokit_core::pool::PoolCredential::new(self.0.clone()))
    }

    /// Waits for a value with a later generation than `seen`. Returns nothing once the handle or its client is closed.
    #[uniffi::method(default(cancellation = None))]
    pub async fn next_change(&self, seen: u64, cancellation: Option<Arc<Cancellation>>) -> Result<Option<KeptValue>> {
        let change = self.0.next_change(seen).map(|change| Ok(change.ok()));
        Ok(until_cancelled(cancellation.as_deref(), change).await?.into_ffi())
    }

    /// Reports that the value was rejected, and waits for a new one. Fails with `RATE_LIMITED` after five replacements
    /// in a row.
    #[uniffi::method(default(cancellation = None))]
    pub async fn refresh(&self, cancellation: Option<Arc<Cancellation>>) -> Result<KeptValue> {
        Ok(until_cancelled(cancellation.as_deref(), self.0.refresh()).await?.into_ffi())
    }

    /// Closes the handle. Closing the last one for its URI revokes the leases, and warns if that isn't done within 3 s.
    pub async fn close(&self) {
        self.0.close().await;
    }

    /// Like `close`, but waits at most `timeout` for the revocation. Fails only if `timeout` is invalid.
    pub async fn close_within(&self, timeout: Seconds) -> Result<()> {
        self.0.close_within(timeout.0).await;
        Ok(())
    }
}
