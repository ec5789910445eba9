//! A transit key that owns its client.

use std::fmt;
use std::sync::Arc;

use baokit_core::{DataKey, Plaintext, Result};

use crate::boxed;
use crate::client::{Client, Transit};

impl Client {
    /// Returns the transit key at `uri`, such as `openbao+transit://transit/orders`, to encrypt and sign with. Sends no
    /// request. See [`TransitKey`] for an example.
    ///
    /// # Errors
    /// URI and tenant guard errors.
    pub fn transit_key(&self, uri: impl AsRef<str>) -> Result<TransitKey> {
        let key = TransitKey { client: self.clone(), uri: uri.as_ref().into() };
        // Report an invalid URI now, instead of on the first use.
        drop(key.transit()?);
        Ok(key)
    }

    /// Like [`Client::transit_key`], but the result borrows the client, and has the options and batch operations.
    ///
    /// # Errors
    /// URI and tenant guard errors.
    pub fn transit(&self, uri: impl AsRef<str>) -> Result<Transit<'_>> {
        self.core().transit(uri)
    }
}

/// A transit key, created by [`Client::transit_key`]. It is cheap to clone and `Send + Sync + 'static`, so it fits in a
/// task or in axum's state.
///
/// ```no_run
/// # async fn run(client: baokit::Client) -> baokit::Result<()> {
/// let key = client.transit_key("openbao+transit://transit/orders")?;
/// let ciphertext = key.encrypt(b"4111 1111").await?; // vault:v1:…
/// assert_eq!(key.decrypt(&ciphertext).await?.expose(), b"4111 1111");
///
/// // For options and batches, borrow a `Transit`.
/// let order = key.transit()?.associated_data(b"order 17");
/// let ciphertext = order.encrypt(b"4111 1111").await?;
/// assert!(key.decrypt(&ciphertext).await.is_err());
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct TransitKey {
    client: Client,
    uri: Arc<str>,
}

impl TransitKey {
    /// Encrypts with the latest version of the key. See [`Transit::encrypt`](baokit_core::Transit::encrypt).
    pub async fn encrypt(&self, plaintext: &[u8]) -> Result<String> {
        boxed::encrypt(&self.transit()?, plaintext).await
    }

    /// Decrypts a ciphertext. See [`Transit::decrypt`](baokit_core::Transit::decrypt).
    pub async fn decrypt(&self, ciphertext: &str) -> Result<Plaintext> {
        boxed::decrypt(&self.transit()?, ciphertext).await
    }

    /// Re-encrypts a ciphertext with the latest version of the key. See
    /// [`Transit::rewrap`](baokit_core::Transit::rewrap).
    pub async fn rewrap(&self, ciphertext: &str) -> Result<String> {
        boxed::rewrap(&self.transit()?, ciphertext).await
    }

    /// Signs `input`. See [`Transit::sign`](baokit_core::Transit::sign).
    pub async fn sign(&self, input: &[u8]) -> Result<String> {
        boxed::sign(&self.transit()?, input).await
    }

    /// Returns `true` if `signature` is valid for `input`. See [`Transit::verify`](baokit_core::Transit::verify).
    pub async fn verify(&self, input: &[u8], signature: &str) -> Result<bool> {
        boxed::verify(&self.transit()?, input, signature).await
    }

    /// Computes the HMAC of `input`. See [`Transit::hmac`](baokit_core::Transit::hmac).
    pub async fn hmac(&self, input: &[u8]) -> Result<String> {
        boxed::hmac(&self.transit()?, input).await
    }

    /// Returns `true` if `hmac` is valid for `input`. See [`Transit::verify_hmac`](baokit_core::Transit::verify_hmac).
    pub async fn verify_hmac(&self, input: &[u8], hmac: &str) -> Result<bool> {
        boxed::verify_hmac(&self.transit()?, input, hmac).await
    }

    /// Generates a key for envelope encryption. See [`Transit::data_key`](baokit_core::Transit::data_key).
    pub async fn data_key(&self) -> Result<DataKey> {
        boxed::data_key(&self.transit()?).await
    }

    /// Borrows the key as a [`Transit`], which has the options, such as a context, and the batch operations.
    ///
    /// # Errors
    /// Never fails in practice: [`Client::transit_key`] has checked the URI.
    pub fn transit(&self) -> Result<Transit<'_>> {
        self.client.transit(&self.uri)
    }
}

impl fmt::Debug for TransitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TransitKey({})", self.uri)
    }
}
