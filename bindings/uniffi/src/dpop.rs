//! The application's DPoP key, which can stay in Android's Keystore or the Secure Enclave.

use std::sync::Arc;

use baokit_core::config;
use uniffi::UnexpectedUniFFICallbackError;

use crate::foreign;

/// Signs DPoP proofs (RFC 9449) with a P-256 private key.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait DpopSigner: Send + Sync {
    /// Returns the ECDSA signature of the SHA-256 hash of `data`: DER, or r and s with 32 bytes each.
    async fn sign(&self, data: Vec<u8>) -> Result<Vec<u8>, SignerError>;
}

/// The key that access tokens are bound to.
#[derive(uniffi::Record)]
pub struct DpopKey {
    /// The P-256 public key, as a DER `SubjectPublicKeyInfo` or an uncompressed X9.63 point.
    pub public_key: Vec<u8>,
    /// Signs with the private key.
    pub signer: Arc<dyn DpopSigner>,
}

/// A failure to sign.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum SignerError {
    /// The signer failed.
    #[error("{reason}")]
    Failed {
        /// A description of the failure, which appears in errors.
        reason: String,
    },
}

impl From<UnexpectedUniFFICallbackError> for SignerError {
    fn from(_: UnexpectedUniFFICallbackError) -> Self {
        Self::Failed { reason: "the signer failed with an error other than SignerError".to_owned() }
    }
}

impl DpopKey {
    /// Returns core's key, which works as long as this one exists.
    pub(crate) fn downgrade(&self) -> baokit_core::Result<config::DpopKey> {
        let signer = Arc::downgrade(&self.signer);
        config::DpopKey::from_public_key(&self.public_key, move |text| {
            let signer = signer.upgrade();
            async move {
                let signer = signer.ok_or_else(|| SignerError::Failed { reason: "the client is closed".to_owned() })?;
                foreign::call(signer.sign(text.into_bytes())).await
            }
        })
    }
}
