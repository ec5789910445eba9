//! Encryption and signatures with a transit key.

use std::sync::Arc;

use zeroize::Zeroizing;

use crate::client::{Client, Core};
use crate::error::Result;
use crate::host::FfiHost;
use crate::item::{BoolItem, PlaintextItem, StringItem, items};
use crate::timeout::Seconds;

/// Decrypted bytes. Wiped when the last reference is dropped.
#[derive(Debug, uniffi::Object)]
pub struct Plaintext(pub(crate) baokit_core::Plaintext);

#[uniffi::export]
impl Plaintext {
    /// Returns the bytes.
    pub fn expose(&self) -> Vec<u8> {
        self.0.expose().to_vec()
    }
}

/// A new random key for envelope encryption. Store its `ciphertext`; `decrypt` returns the key again.
#[derive(uniffi::Record)]
pub struct DataKey {
    /// The key.
    pub plaintext: Arc<Plaintext>,
    /// The key, encrypted with the transit key.
    pub ciphertext: String,
}

/// An input and its signature or HMAC, to verify.
#[derive(uniffi::Record)]
pub struct SignedInput {
    /// The bytes that were signed.
    pub input: Vec<u8>,
    /// The signature or HMAC, such as `vault:v1:…`.
    pub signature: String,
}

/// A transit key. Each batch method returns one result per item, in order.
#[derive(uniffi::Object)]
pub struct Transit {
    client: Client,
    uri: String,
    context: Option<Vec<u8>>,
    associated_data: Option<Vec<u8>>,
    hash_algorithm: Option<String>,
    signature_algorithm: Option<String>,
    bits: Option<u32>,
    contexts: Option<Vec<Vec<u8>>>,
}

#[uniffi::export]
impl Client {
    /// Returns the transit key at `uri`, such as `openbao+transit://transit/orders`. Sends no request. An option that
    /// doesn't apply to an operation makes it fail with `INVALID_VALUE`.
    #[uniffi::method(default(
        context = None,
        associated_data = None,
        hash_algorithm = None,
        signature_algorithm = None,
        bits = None,
        contexts = None
    ))]
    #[allow(clippy::too_many_arguments, reason = "callers name the ones that they need")]
    pub fn transit(
        &self,
        uri: String,
        context: Option<Vec<u8>>,
        associated_data: Option<Vec<u8>>,
        hash_algorithm: Option<String>,
        signature_algorithm: Option<String>,
        bits: Option<u32>,
        contexts: Option<Vec<Vec<u8>>>,
    ) -> Result<Transit> {
        drop(self.core.transit(&uri)?);
        let client = self.clone();
        Ok(Transit { client, uri, context, associated_data, hash_algorithm, signature_algorithm, bits, contexts })
    }
}

impl Transit {
    fn key<'a>(&self, core: &'a Core) -> Result<baokit_core::Transit<'a, FfiHost>> {
        let key = core.transit(&self.uri)?;
        let key = self.context.iter().fold(key, |key, context| key.context(context));
        let key = self.associated_data.iter().fold(key, |key, data| key.associated_data(data));
        let key = self.hash_algorithm.iter().fold(key, |key, name| key.hash_algorithm(name));
        let key = self.bits.iter().fold(key, |key, bits| key.bits(*bits));
        let key = self.contexts.iter().fold(key, |key, contexts| key.contexts(contexts));
        Ok(self.signature_algorithm.iter().fold(key, |key, name| key.signature_algorithm(name)))
    }
}

#[uniffi::export]
impl Transit {
    /// Encrypts with the latest version of the key.
    #[uniffi::method(default(timeout = None))]
    pub async fn encrypt(&self, plaintext: Vec<u8>, timeout: Option<Seconds>) -> Result<String> {
        let plaintext = Zeroizing::new(plaintext);
        self.client.run(self.key(&self.client.core(timeout))?.encrypt(&plaintext)).await
    }

    /// Decrypts a ciphertext.
    #[uniffi::method(default(timeout = None))]
    pub async fn decrypt(&self, ciphertext: String, timeout: Option<Seconds>) -> Result<Plaintext> {
        self.client.run(self.key(&self.client.core(timeout))?.decrypt(&ciphertext)).await.map(Plaintext)
    }

    /// Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext.
    #[uniffi::method(default(timeout = None))]
    pub async fn rewrap(&self, ciphertext: String, timeout: Option<Seconds>) -> Result<String> {
        self.client.run(self.key(&self.client.core(timeout))?.rewrap(&ciphertext)).await
    }

    /// Signs `input`.
    #[uniffi::method(default(timeout = None))]
    pub async fn sign(&self, input: Vec<u8>, timeout: Option<Seconds>) -> Result<String> {
        self.client.run(self.key(&self.client.core(timeout))?.sign(&input)).await
    }

    /// Returns `true` if `signature` is valid for `input`.
    #[uniffi::method(default(timeout = None))]
    pub async fn verify(&self, input: Vec<u8>, signature: String, timeout: Option<Seconds>) -> Result<bool> {
        self.client.run(self.key(&self.client.core(timeout))?.verify(&input, &signature)).await
    }

    /// Computes the HMAC of `input`.
    #[uniffi::method(default(timeout = None))]
    pub async fn hmac(&self, input: Vec<u8>, timeout: Option<Seconds>) -> Result<String> {
        self.client.run(self.key(&self.client.core(timeout))?.hmac(&input)).await
    }

    /// Returns `true` if `hmac` is valid for `input`.
    #[uniffi::method(default(timeout = None))]
    pub async fn verify_hmac(&self, input: Vec<u8>, hmac: String, timeout: Option<Seconds>) -> Result<bool> {
        self.client.run(self.key(&self.client.core(timeout))?.verify_hmac(&input, &hmac)).await
    }

    /// Generates a data key.
    #[uniffi::method(default(timeout = None))]
    pub async fn data_key(&self, timeout: Option<Seconds>) -> Result<DataKey> {
        let key = self.client.run(self.key(&self.client.core(timeout))?.data_key()).await?;
        Ok(DataKey { plaintext: Arc::new(Plaintext(key.plaintext)), ciphertext: key.ciphertext })
    }

    /// Generates a data key and returns only its ciphertext.
    #[uniffi::method(default(timeout = None))]
    pub async fn wrapped_data_key(&self, timeout: Option<Seconds>) -> Result<String> {
        self.client.run(self.key(&self.client.core(timeout))?.wrapped_data_key()).await
    }

    /// Encrypts several plaintexts.
    #[uniffi::method(default(timeout = None))]
    pub async fn encrypt_batch(&self, plaintexts: Vec<Vec<u8>>, timeout: Option<Seconds>) -> Result<Vec<StringItem>> {
        let plaintexts = Zeroizing::new(plaintexts);
        self.client.run(self.key(&self.client.core(timeout))?.encrypt_batch(&plaintexts)).await.map(items)
    }

    /// Decrypts several ciphertexts.
    #[uniffi::method(default(timeout = None))]
    pub async fn decrypt_batch(
        &self,
        ciphertexts: Vec<String>,
        timeout: Option<Seconds>,
    ) -> Result<Vec<PlaintextItem>> {
        self.client.run(self.key(&self.client.core(timeout))?.decrypt_batch(&ciphertexts)).await.map(items)
    }

    /// Re-encrypts several ciphertexts with the latest version of the key.
    #[uniffi::method(default(timeout = None))]
    pub async fn rewrap_batch(&self, ciphertexts: Vec<String>, timeout: Option<Seconds>) -> Result<Vec<StringItem>> {
        self.client.run(self.key(&self.client.core(timeout))?.rewrap_batch(&ciphertexts)).await.map(items)
    }

    /// Signs several inputs.
    #[uniffi::method(default(timeout = None))]
    pub async fn sign_batch(&self, inputs: Vec<Vec<u8>>, timeout: Option<Seconds>) -> Result<Vec<StringItem>> {
        self.client.run(self.key(&self.client.core(timeout))?.sign_batch(&inputs)).await.map(items)
    }

    /// Verifies several pairs of input and signature.
    #[uniffi::method(default(timeout = None))]
    pub async fn verify_batch(&self, pairs: Vec<SignedInput>, timeout: Option<Seconds>) -> Result<Vec<BoolItem>> {
        let pairs: Vec<_> = pairs.into_iter().map(|pair| (pair.input, pair.signature)).collect();
        self.client.run(self.key(&self.client.core(timeout))?.verify_batch(&pairs)).await.map(items)
    }

    /// Computes the HMACs of several inputs.
    #[uniffi::method(default(timeout = None))]
    pub async fn hmac_batch(&self, inputs: Vec<Vec<u8>>, timeout: Option<Seconds>) -> Result<Vec<StringItem>> {
        self.client.run(self.key(&self.client.core(timeout))?.hmac_batch(&inputs)).await.map(items)
    }

    /// Verifies several pairs of input and HMAC.
    #[uniffi::method(default(timeout = None))]
    pub async fn verify_hmac_batch(&self, pairs: Vec<SignedInput>, timeout: Option<Seconds>) -> Result<Vec<BoolItem>> {
        let pairs: Vec<_> = pairs.into_iter().map(|pair| (pair.input, pair.signature)).collect();
        self.client.run(self.key(&self.client.core(timeout))?.verify_hmac_batch(&pairs)).await.map(items)
    }
}
