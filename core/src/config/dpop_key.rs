//! The key that access tokens for a Secrets API are bound to (DPoP, RFC 9449).

mod encoding;

use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;

use base64ct::{Base64UrlUnpadded, Encoding};
use serde_json::Value;

use super::draft::invalid;
use crate::error::Result;
use crate::http::{Failure, FailureKind};
use crate::secret::from_json;

type SignatureFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, Failure>> + Send>>;

/// A P-256 key that access tokens are bound to (DPoP, RFC 9449). It consists of the public key and a signing function,
/// so the private key can stay in a phone's secure hardware.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::DpopKey;
///
/// # fn sign(_: &[u8]) -> Vec<u8> { vec![0; 64] }
/// let jwk = r#"{"kty":"EC","crv":"P-256","x":"l8tFrhx-34tV3hRICRDY9zCkDlpBhF42UQUfWVAWBFs","y":"9VE4jf_Ok_o64zbTTlcuNJajHmt6v9TDVrU0CdvGRDA"}"#;
/// // The function returns an ES256 signature: DER, or r and s with 32 bytes each.
/// let key = DpopKey::new(jwk, async |text: String| Ok::<_, std::io::Error>(sign(text.as_bytes())))?;
/// # let _ = key;
/// # Ok::<(), baokit_core::Error>(())
/// ```
#[derive(Clone)]
pub struct DpopKey {
    jwk: Arc<str>,
    sign: Arc<dyn Fn(String) -> SignatureFuture + Send + Sync + UnwindSafe + RefUnwindSafe>,
}

impl DpopKey {
    /// Creates a key from a JWK and a signing function. Only the public part of the JWK is kept.
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) if `jwk` isn't a P-256 JWK.
    pub fn new<F, E>(jwk: &str, sign: impl Fn(String) -> F + Send + Sync + 'static) -> Result<Self>
    where
        F: Future<Output = Result<Vec<u8>, E>> + Send + 'static,
        E: fmt::Display,
    {
        let key = from_json(jwk.as_bytes()).unwrap_or_default();
        let text = |name| key.expose().get(name).and_then(Value::as_str);
        let number = |name| {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            text(name).filter(|number| number.len() == 43 && number.bytes().all(is_plain))
        };
        let (Some("EC"), Some("P-256"), Some(x), Some(y)) = (text("kty"), text("crv"), number("x"), number("y")) else {
            return Err(invalid("dpop_key", "it isn't the JWK of a P-256 key"));
        };
        // Asserting unwind safety is sound, because a panic in the callback can't corrupt the client's state.
        let sign = AssertUnwindSafe(sign);
        let sign = move |text| -> SignatureFuture {
            let signature = (*sign)(text);
            Box::pin(async { signature.await.map_err(|error| Failure::new(FailureKind::NotSigned, error.to_string())) })
        };
        Ok(Self { jwk: jwk_from_coordinates(x, y).into(), sign: Arc::new(sign) })
    }

    /// Like [`DpopKey::new`], but takes the public key as key stores export it: a DER `SubjectPublicKeyInfo` (Java,
    /// Android, OpenSSL) or an uncompressed X9.63 point (Apple).
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) if `key` isn't a P-256 key in one of these formats.
    pub fn from_public_key<F, E>(key: &[u8], sign: impl Fn(String) -> F + Send + Sync + 'static) -> Result<Self>
    where
        F: Future<Output = Result<Vec<u8>, E>> + Send + 'static,
        E: fmt::Display,
    {
        let reason = "it isn't a P-256 public key as a DER SubjectPublicKeyInfo or an uncompressed X9.63 point";
        let coordinates = encoding::coordinates(key).ok_or_else(|| invalid("dpop_key", reason))?;
        let [x, y] = coordinates.map(Base64UrlUnpadded::encode_string);
        Self::new(&jwk_from_coordinates(&x, &y), sign)
    }

    /// Returns the public key as a JWK.
    #[must_use]
    pub fn jwk(&self) -> &str {
        &self.jwk
    }

    /// Signs `text` and returns the signature in base64url.
    ///
    /// # Errors
    /// [`FailureKind::NotSigned`] if the signing function fails, with its message, or doesn't return a P-256
    /// signature.
    pub async fn sign(&self, text: &str) -> Result<String, Failure> {
        let signature = (self.sign)(text.to_owned()).await?;
        let reason = "the signature must be ECDSA with P-256: DER, or r and s with 32 bytes each";
        let raw = encoding::raw_signature(signature).ok_or_else(|| Failure::new(FailureKind::NotSigned, reason))?;
        Ok(Base64UrlUnpadded::encode_string(&raw))
    }
}

fn jwk_from_coordinates(x: &str, y: &str) -> String {
    format!(r#"{{"kty":"EC","crv":"P-256","x":"{x}","y":"{y}"}}"#)
}

impl fmt::Debug for DpopKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DpopKey({})", self.jwk)
    }
}
