//! Keyed hashes that replace URIs in the audit log. They correlate events for a secret without revealing its name.

use std::fmt;

use base64ct::{Base64UrlUnpadded, Encoding};
use hmac::{Hmac, KeyInit, Mac};
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha256};
use zeroize::{Zeroize, Zeroizing};

/// The input that is hashed to derive the salt ID. It can't collide with a canonical URI, which always has a colon.
const SALT_ID: &str = "salt_id";
/// The length of a salt ID. 48 bits are enough to distinguish a tenant's salts.
const SALT_ID_LENGTH: usize = 8;

/// Computes `resource_ref` values: the HMAC-SHA256 of the canonical URI, keyed with `TENANT_SALT`, in unpadded
/// base64url. `secret_ref` is the same for the URI without key and version. To find the events for a URI, compute its
/// reference:
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::audit::References;
///
/// let references = References::new(Some(&"0123456789abcdef".into()), [0; 32]);
/// let reference = references.of("openbao+kv2://secret/app/api#token");
/// assert_eq!(reference, "0Mdte39B7Bra3dUbTpiQYanz1Y6OJ2VkqtVsCAOhLv0");
/// ```
pub struct References {
    /// The pre-keyed state, which halves the cost of hashing a short input. It is zeroized on drop.
    keyed: Hmac<Sha256>,
    salt_id: String,
}

impl References {
    /// Creates a hasher keyed with `salt`. Without one, `random` is the key, so references differ between processes.
    #[must_use]
    pub fn new(salt: Option<&SecretString>, mut random: [u8; 32]) -> Self {
        let key = block(salt.map_or(random.as_slice(), |salt| salt.expose_secret().as_bytes()));
        random.zeroize();
        let mut references = Self { keyed: Hmac::new((&*key).into()), salt_id: String::new() };
        references.salt_id = references.of(SALT_ID).chars().take(SALT_ID_LENGTH).collect();
        references
    }

    /// Returns the reference for a canonical URI.
    #[must_use]
    pub fn of(&self, canonical: &str) -> String {
        let mut mac = self.keyed.clone();
        mac.update(canonical.as_bytes());
        Base64UrlUnpadded::encode_string(&mac.finalize().into_bytes())
    }

    /// Returns an 8-character ID that identifies the salt without revealing it.
    #[must_use]
    pub fn salt_id(&self) -> &str {
        &self.salt_id
    }
}

impl fmt::Debug for References {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("References").field("salt_id", &self.salt_id).finish_non_exhaustive()
    }
}

/// Pads or hashes `key` to the SHA-256 block size, as specified in RFC 2104.
fn block(key: &[u8]) -> Zeroizing<[u8; 64]> {
    let mut block = Zeroizing::new([0; 64]);
    if key.len() > block.len() {
        let hashed = Sha256::digest(key);
        block.iter_mut().zip(hashed).for_each(|(to, from)| *to = from);
    } else {
        block.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
    }
    block
}
