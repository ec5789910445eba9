//! Encryption and signatures with keys that never leave OpenBao.

mod batch;
mod data_key;

use std::borrow::Cow;
use std::fmt;

use base64ct::{Base64, Encoding};
use serde_json::Value;
use zeroize::Zeroizing;

use super::parse_fields;
use crate::call::engine::EngineAction::{
    self, Decrypt, Encrypt, Hmac, Rewrap, Sign, Verify, VerifyHmac, WrappedDataKey,
};
use crate::call::object::Object;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::operation::Client;
use crate::secret::{SecretValue, json_object};
use crate::uri::{Engine, EngineUri};

pub use batch::MAX_BATCH;
pub use data_key::DataKey;

/// The actions that accept a key derivation context.
const ACTIONS_WITH_CONTEXT: &[EngineAction] =
    &[Encrypt, Decrypt, Rewrap, Sign, Verify, EngineAction::DataKey, WrappedDataKey];

/// Decrypted bytes. They are redacted when printed, and wiped on drop.
#[derive(Clone)]
pub struct Plaintext(Zeroizing<Vec<u8>>);

impl Plaintext {
    /// Returns the bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Plaintext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Plaintext([redacted])")
    }
}

/// A transit key, returned by [`Client::transit`]. Ciphertexts and signatures are OpenBao's strings, such as
/// `vault:v1:…`, which name the key's version.
///
/// An option that doesn't apply to an operation makes it fail with [`Code::InvalidValue`].
#[must_use]
pub struct Transit<'a, H> {
    client: &'a Client<H>,
    uri: EngineUri,
    options: Vec<TransitOption>,
    /// The context of each item of a batch, in base64.
    contexts: Option<Vec<String>>,
}

/// An optional request field.
struct TransitOption {
    name: &'static str,
    value: String,
    applies_to: &'static [EngineAction],
    /// Whether a batch sets this option on each item instead of once per request.
    is_per_item: bool,
}

impl<H: Host> Client<H> {
    /// Returns the transit key at `uri`, such as `openbao+transit://transit/orders`. Sends no request.
    ///
    /// # Errors
    /// URI and tenant guard errors.
    pub fn transit(&self, uri: impl AsRef<str>) -> Result<Transit<'_, H>> {
        let uri = self.parse_engine_uri(Engine::Transit, uri.as_ref())?;
        Ok(Transit { client: self, uri, options: Vec::new(), contexts: None })
    }
}

impl<H: Host> Transit<'_, H> {
    /// Sets the context from which a derived key is computed, such as a tenant's ID. OpenBao ignores it if the
    /// key isn't derived; [`Transit::associated_data`] binds a ciphertext to its owner with any AEAD key.
    pub fn context(self, context: &[u8]) -> Self {
        self.with_option("context", Base64::encode_string(context), ACTIONS_WITH_CONTEXT, true)
    }

    /// Sets a [context](Transit::context) for each item of a batch, in the order of the items.
    pub fn contexts(self, contexts: &[impl AsRef<[u8]>]) -> Self {
        Self {
            contexts: Some(contexts.iter().map(|context| Base64::encode_string(context.as_ref())).collect()),
            ..self
        }
    }

    /// Sets data that is authenticated but not encrypted. Decryption needs the same data.
    pub fn associated_data(self, data: &[u8]) -> Self {
        self.with_option(
            "associated_data",
            Base64::encode_string(data),
            &[Encrypt, Decrypt, EngineAction::DataKey, WrappedDataKey],
            true,
        )
    }

    /// Sets the hash function for signatures and HMACs. The default is `sha2-256`.
    pub fn hash_algorithm(self, name: &str) -> Self {
        self.with_option("hash_algorithm", name.to_owned(), &[Sign, Verify, Hmac, VerifyHmac], false)
    }

    /// Sets the padding of RSA signatures: `pss`, the default, or `pkcs1v15`.
    pub fn signature_algorithm(self, name: &str) -> Self {
        self.with_option("signature_algorithm", name.to_owned(), &[Sign, Verify], false)
    }

    /// Sets the length of a data key: 128, 256 or 512.
    pub fn bits(self, bits: u32) -> Self {
        self.with_option("bits", bits.to_string(), &[EngineAction::DataKey, WrappedDataKey], false)
    }

    fn with_option(
        mut self,
        name: &'static str,
        value: String,
        applies_to: &'static [EngineAction],
        is_per_item: bool,
    ) -> Self {
        self.options.push(TransitOption { name, value, applies_to, is_per_item });
        self
    }

    /// Encrypts with the latest version of the key. If the token has the `create` capability, a missing key is created.
    ///
    /// Endpoint: `POST mount/encrypt/key`.
    pub async fn encrypt(&self, plaintext: &[u8]) -> Result<String> {
        self.run(Encrypt, plaintext_item(plaintext), parse_ciphertext).await
    }

    /// Decrypts a ciphertext.
    ///
    /// Endpoint: `POST mount/decrypt/key`.
    ///
    /// # Errors
    /// [`RequestRejected`](Code::RequestRejected) if the ciphertext, the associated data or a derived key's context is
    /// wrong.
    pub async fn decrypt(&self, ciphertext: &str) -> Result<Plaintext> {
        self.run(Decrypt, ciphertext_item(ciphertext), parse_plaintext).await
    }

    /// Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext.
    ///
    /// Endpoint: `POST mount/rewrap/key`.
    pub async fn rewrap(&self, old: &str) -> Result<String> {
        self.run(Rewrap, ciphertext_item(old), parse_ciphertext).await
    }

    /// Signs `input`.
    ///
    /// Endpoint: `POST mount/sign/key`.
    pub async fn sign(&self, input: &[u8]) -> Result<String> {
        self.run(Sign, input_item(input, None), parse_signature).await
    }

    /// Returns `true` if `signature` is valid for `input`.
    ///
    /// Endpoint: `POST mount/verify/key`.
    ///
    /// # Errors
    /// [`RequestRejected`](Code::RequestRejected) if the signature is malformed.
    pub async fn verify(&self, input: &[u8], signature: &str) -> Result<bool> {
        self.run(Verify, input_item(input, Some(("signature", signature))), parse_validity).await
    }

    /// Computes the HMAC of `input` with the latest version of the key.
    ///
    /// Endpoint: `POST mount/hmac/key`.
    pub async fn hmac(&self, input: &[u8]) -> Result<String> {
        self.run(Hmac, input_item(input, None), parse_hmac).await
    }

    /// Returns `true` if `hmac` is valid for `input`, also with an earlier version of the key.
    ///
    /// Endpoint: `POST mount/verify/key`.
    ///
    /// # Errors
    /// [`RequestRejected`](Code::RequestRejected) if the HMAC is malformed.
    pub async fn verify_hmac(&self, input: &[u8], hmac: &str) -> Result<bool> {
        self.run(VerifyHmac, input_item(input, Some(("hmac", hmac))), parse_validity).await
    }

    async fn run<T>(&self, action: EngineAction, mut item: SecretValue, parser: ResultParser<T>) -> Result<T> {
        self.check_options(action)?;
        if self.contexts.is_some() {
            return Err(invalid_value_error("contexts", "it only applies to a batch: use context"));
        }
        self.add_options(action, &mut item, |_| true);
        parse_fields(&self.uri, self.client.call_engine(&self.uri, action, &item).await?, parser)
    }

    fn check_options(&self, action: EngineAction) -> Result<()> {
        match self.options.iter().find(|option| !option.applies_to.contains(&action)) {
            Some(option) => {
                Err(invalid_value_error(option.name, format!("it doesn't apply to {}: remove it", action.route())))
            }
            None => Ok(()),
        }
    }

    fn add_options(&self, action: EngineAction, object: &mut SecretValue, select: impl Fn(&TransitOption) -> bool) {
        let options = self.options.iter().filter(|option| select(option));
        if let Value::Object(fields) = object.expose_mut() {
            // The HMAC endpoint calls this option `algorithm`, and would ignore `hash_algorithm`.
            let name = |name| if (action, name) == (Hmac, "hash_algorithm") { "algorithm" } else { name };
            fields.extend(options.map(|option| (name(option.name).to_owned(), option.value.as_str().into())));
        }
    }
}

impl<H> fmt::Debug for Transit<'_, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Transit({})", self.uri)
    }
}

fn invalid_value_error(subject: &'static str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::InvalidValue).about(subject).because(reason)
}

fn request_item(fields: impl IntoIterator<Item = (&'static str, String)>) -> SecretValue {
    json_object(fields).into()
}

fn plaintext_item(plaintext: &[u8]) -> SecretValue {
    request_item([("plaintext", Base64::encode_string(plaintext))])
}

fn ciphertext_item(ciphertext: &str) -> SecretValue {
    request_item([("ciphertext", ciphertext.to_owned())])
}

/// Builds the request fields for signing or verifying `input`. For a verification, `proof` is the name and value of the
/// field with the signature or HMAC.
fn input_item(input: &[u8], proof: Option<(&'static str, &str)>) -> SecretValue {
    let proof = proof.map(|(name, value)| (name, value.to_owned()));
    request_item([("input", Base64::encode_string(input))].into_iter().chain(proof))
}

/// Takes the result from a response, or from one item of a batch response.
type ResultParser<T> = fn(Object) -> Option<T>;

fn parse_ciphertext(fields: Object) -> Option<String> {
    fields.get("ciphertext")
}

fn parse_plaintext(fields: Object) -> Option<Plaintext> {
    Base64::decode_vec(fields.get("plaintext")?).ok().map(|bytes| Plaintext(bytes.into()))
}

fn parse_signature(fields: Object) -> Option<String> {
    fields.get("signature")
}

fn parse_hmac(fields: Object) -> Option<String> {
    fields.get("hmac")
}

fn parse_validity(fields: Object) -> Option<bool> {
    fields.get("valid")
}
