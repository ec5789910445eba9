//! Encryption, signatures, HMACs and data keys with a transit key.

use baokit_core::{DataKey, Plaintext, Result};
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

use crate::client::{Client, Core};
use crate::results::{ToJs, js_result, record};
use crate::shapes::{CallOptions, Strings, Text, Uri, number, word};

#[wasm_bindgen(raw_module = "../transit.js")]
extern "C" {
    #[wasm_bindgen(typescript_type = "Uint8Array")]
    pub type Bytes;
    #[wasm_bindgen(typescript_type = "readonly Uint8Array[]")]
    pub type ByteList;
    #[wasm_bindgen(typescript_type = "readonly (readonly [input: Uint8Array, signature: string])[]")]
    pub type SignedList;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ contexts: readonly Uint8Array[] | null }>")]
    pub type BatchOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ bits: 128 | 256 | 512 | null }>")]
    pub type DataKeyOptions;

    #[wasm_bindgen(catch)]
    fn bytes(value: &JsValue, name: &str) -> Result<Vec<u8>, JsValue>;
    #[wasm_bindgen(catch, js_name = bytesOption)]
    fn bytes_option(options: &JsValue, name: &str) -> Result<Option<Vec<u8>>, JsValue>;
    #[wasm_bindgen(catch)]
    fn items(list: &JsValue, name: &str) -> Result<Vec<JsValue>, JsValue>;
    /// Returns the option `contexts`, if it is set.
    #[wasm_bindgen(catch)]
    fn contexts(options: Option<&JsValue>) -> Result<Option<ByteList>, JsValue>;
    /// Returns one element of a pair.
    #[wasm_bindgen(catch)]
    fn half(pair: &JsValue, index: u32) -> Result<Text, JsValue>;
    /// Copies the bytes into a `Plaintext`.
    fn plaintext(bytes: &[u8]) -> JsValue;
}

impl ByteList {
    fn list(&self, name: &str, item_name: &str) -> Result<Vec<Vec<u8>>, JsValue> {
        items(self, name)?.iter().map(|item| bytes(item, item_name)).collect()
    }
}

impl SignedList {
    /// `proof_name` identifies the second element of a pair in errors.
    fn list(&self, proof_name: &str) -> Result<Vec<(Vec<u8>, String)>, JsValue> {
        let convert = |pair| Ok((bytes(&half(pair, 0)?.into(), "each input")?, half(pair, 1)?.text(proof_name)?));
        let pairs = items(self, "pairs")?;
        pairs.iter().map(convert).collect()
    }
}

impl ToJs for DataKey {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        record(&[("plaintext", &self.plaintext), ("ciphertext", &self.ciphertext)])
    }
}

impl ToJs for Plaintext {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        Ok(plaintext(self.expose()))
    }
}

#[wasm_bindgen]
impl Client {
    /// Returns the transit key at `uri`. Sends no request.
    #[wasm_bindgen(skip_typescript)]
    pub fn transit(&self, uri: &Uri, options: &JsValue) -> Result<Transit, JsValue> {
        let key = Key {
            uri: uri.text()?,
            context: bytes_option(options, "context")?,
            associated_data: bytes_option(options, "associatedData")?,
            hash_algorithm: word(Some(options), "hashAlgorithm")?,
            signature_algorithm: word(Some(options), "signatureAlgorithm")?,
            contexts: None,
            bits: None,
        };
        drop(key.open(self.core()).map_err(js_error)?);
        Ok(Transit { client: self.clone(), key })
    }
}

/// The URI and options of a transit key.
#[derive(Clone)]
struct Key {
    uri: String,
    context: Option<Vec<u8>>,
    associated_data: Option<Vec<u8>>,
    hash_algorithm: Option<String>,
    signature_algorithm: Option<String>,
    /// This and `bits` are options of a single call.
    contexts: Option<Vec<Vec<u8>>>,
    bits: Option<u32>,
}

type CoreTransit<'a> = baokit_core::Transit<'a, FetchHost>;

impl Key {
    /// Returns a copy with the options of one call. `npm/options.js` has rejected those that the call doesn't take.
    fn with_call_options(&self, options: &JsValue) -> Result<Self, JsValue> {
        let contexts = contexts(Some(options))?.map(|list| list.list("contexts", "each of contexts")).transpose()?;
        let bits = number(Some(options), "bits")?.map(|bits| bits.try_into().unwrap_or(u32::MAX));
        Ok(Self { contexts, bits, ..self.clone() })
    }

    fn open<'a>(&self, core: &'a Core) -> Result<CoreTransit<'a>> {
        let key = core.transit(&self.uri)?;
        let key = self.context.as_deref().into_iter().fold(key, CoreTransit::context);
        let key = self.associated_data.as_deref().into_iter().fold(key, CoreTransit::associated_data);
        let key = self.hash_algorithm.as_deref().into_iter().fold(key, CoreTransit::hash_algorithm);
        let key = self.contexts.as_deref().into_iter().fold(key, |key, contexts| key.contexts(contexts));
        let key = self.bits.into_iter().fold(key, CoreTransit::bits);
        Ok(self.signature_algorithm.as_deref().into_iter().fold(key, CoreTransit::signature_algorithm))
    }
}

/// A transit key.
#[wasm_bindgen]
pub struct Transit {
    client: Client,
    key: Key,
}

impl Transit {
    fn run(
        &self,
        options: impl Into<JsValue>,
        operation: impl AsyncFnOnce(CoreTransit<'_>) -> Promise + 'static,
    ) -> Promise {
        let options = options.into();
        let key = self.key.with_call_options(&options)?;
        self.client.run(options, |core| async move { operation(key.open(&core).map_err(js_error)?).await })
    }
}

#[wasm_bindgen]
impl Transit {
    /// Encrypts with the latest version of the key. If the token has the `create` capability, a missing key is created.
    #[wasm_bindgen(unchecked_return_type = "Promise<string>")]
    pub fn encrypt(&self, plaintext: &Bytes, options: Option<CallOptions>) -> Promise {
        let plaintext = bytes(plaintext, "plaintext")?;
        self.run(options, async move |key| js_result(key.encrypt(&plaintext).await))
    }

    /// Decrypts a ciphertext. Fails with `REQUEST_REJECTED` if it, the associated data or a derived key's context is wrong.
    #[wasm_bindgen(unchecked_return_type = "Promise<Plaintext>")]
    pub fn decrypt(&self, ciphertext: &Text, options: Option<CallOptions>) -> Promise {
        let ciphertext = ciphertext.text("ciphertext")?;
        self.run(options, async move |key| js_result(key.decrypt(&ciphertext).await))
    }

    /// Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext.
    #[wasm_bindgen(unchecked_return_type = "Promise<string>")]
    pub fn rewrap(&self, ciphertext: &Text, options: Option<CallOptions>) -> Promise {
        let ciphertext = ciphertext.text("ciphertext")?;
        self.run(options, async move |key| js_result(key.rewrap(&ciphertext).await))
    }

    /// Signs `input`.
    #[wasm_bindgen(unchecked_return_type = "Promise<string>")]
    pub fn sign(&self, input: &Bytes, options: Option<CallOptions>) -> Promise {
        let input = bytes(input, "input")?;
        self.run(options, async move |key| js_result(key.sign(&input).await))
    }

    /// Returns `true` if `signature` is valid for `input`. Fails with `REQUEST_REJECTED` if it is malformed.
    #[wasm_bindgen(unchecked_return_type = "Promise<boolean>")]
    pub fn verify(&self, input: &Bytes, signature: &Text, options: Option<CallOptions>) -> Promise {
        let (input, signature) = (bytes(input, "input")?, signature.text("signature")?);
        self.run(options, async move |key| js_result(key.verify(&input, &signature).await))
    }

    /// Computes the HMAC of `input` with the latest version of the key.
    #[wasm_bindgen(unchecked_return_type = "Promise<string>")]
    pub fn hmac(&self, input: &Bytes, options: Option<CallOptions>) -> Promise {
        let input = bytes(input, "input")?;
        self.run(options, async move |key| js_result(key.hmac(&input).await))
    }

    /// Returns `true` if `hmac` is valid for `input`. Fails with `REQUEST_REJECTED` if it is malformed.
    #[wasm_bindgen(js_name = verifyHmac, unchecked_return_type = "Promise<boolean>")]
    pub fn verify_hmac(&self, input: &Bytes, hmac: &Text, options: Option<CallOptions>) -> Promise {
        let (input, hmac) = (bytes(input, "input")?, hmac.text("hmac")?);
        self.run(options, async move |key| js_result(key.verify_hmac(&input, &hmac).await))
    }

    /// Generates a data key, by default of 256 bits. Store its `ciphertext`; `decrypt` returns the key again.
    #[wasm_bindgen(js_name = dataKey, unchecked_return_type = "Promise<DataKey>")]
    pub fn data_key(&self, options: Option<DataKeyOptions>) -> Promise {
        self.run(options, async move |key| js_result(key.data_key().await))
    }

    /// Generates a data key and returns only its ciphertext, for a process that must not see the key.
    #[wasm_bindgen(js_name = wrappedDataKey, unchecked_return_type = "Promise<string>")]
    pub fn wrapped_data_key(&self, options: Option<DataKeyOptions>) -> Promise {
        self.run(options, async move |key| js_result(key.wrapped_data_key().await))
    }

    /// Encrypts several plaintexts.
    #[wasm_bindgen(js_name = encryptBatch, unchecked_return_type = "Promise<Settled<string>[]>")]
    pub fn encrypt_batch(&self, plaintexts: &ByteList, options: Option<BatchOptions>) -> Promise {
        let plaintexts = plaintexts.list("plaintexts", "each of plaintexts")?;
        self.run(options, async move |key| js_result(key.encrypt_batch(&plaintexts).await))
    }

    /// Decrypts several ciphertexts.
    #[wasm_bindgen(js_name = decryptBatch, unchecked_return_type = "Promise<Settled<Plaintext>[]>")]
    pub fn decrypt_batch(&self, ciphertexts: &Strings, options: Option<BatchOptions>) -> Promise {
        let ciphertexts = ciphertexts.list("ciphertexts")?;
        self.run(options, async move |key| js_result(key.decrypt_batch(&ciphertexts).await))
    }

    /// Re-encrypts several ciphertexts with the latest version of the key.
    #[wasm_bindgen(js_name = rewrapBatch, unchecked_return_type = "Promise<Settled<string>[]>")]
    pub fn rewrap_batch(&self, ciphertexts: &Strings, options: Option<BatchOptions>) -> Promise {
        let ciphertexts = ciphertexts.list("ciphertexts")?;
        self.run(options, async move |key| js_result(key.rewrap_batch(&ciphertexts).await))
    }

    /// Signs several inputs.
    #[wasm_bindgen(js_name = signBatch, unchecked_return_type = "Promise<Settled<string>[]>")]
    pub fn sign_batch(&self, inputs: &ByteList, options: Option<BatchOptions>) -> Promise {
        let inputs = inputs.list("inputs", "each of inputs")?;
        self.run(options, async move |key| js_result(key.sign_batch(&inputs).await))
    }

    /// Verifies several pairs of input and signature. An item that OpenBao rejects, such as a malformed one, is `false`.
    #[wasm_bindgen(js_name = verifyBatch, unchecked_return_type = "Promise<boolean[]>")]
    pub fn verify_batch(&self, pairs: &SignedList, options: Option<BatchOptions>) -> Promise {
        let pairs = pairs.list("each signature")?;
        self.run(options, async move |key| js_result(key.verify_batch(&pairs).await.map(validities)))
    }

    /// Computes the HMACs of several inputs.
    #[wasm_bindgen(js_name = hmacBatch, unchecked_return_type = "Promise<Settled<string>[]>")]
    pub fn hmac_batch(&self, inputs: &ByteList, options: Option<CallOptions>) -> Promise {
        let inputs = inputs.list("inputs", "each of inputs")?;
        self.run(options, async move |key| js_result(key.hmac_batch(&inputs).await))
    }

    /// Verifies several pairs of input and HMAC. An item that OpenBao rejects, such as a malformed one, is `false`.
    #[wasm_bindgen(js_name = verifyHmacBatch, unchecked_return_type = "Promise<boolean[]>")]
    pub fn verify_hmac_batch(&self, pairs: &SignedList, options: Option<CallOptions>) -> Promise {
        let pairs = pairs.list("each HMAC")?;
        self.run(options, async move |key| js_result(key.verify_hmac_batch(&pairs).await.map(validities)))
    }
}

/// Converts the results of a verification to booleans. Any object is truthy, so `every(Boolean)` would accept it.
fn validities(results: Vec<Result<bool>>) -> Vec<bool> {
    results.into_iter().map(|result| result.unwrap_or(false)).collect()
}
