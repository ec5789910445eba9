//! Caches verified tokens, so that a signature isn't checked on every request. An entry is valid only as long as its
//! signing key is.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use super::claims::Claims;

/// The maximum number of tokens per generation.
const MAX_TOKENS: usize = 5_000;
/// The maximum total token size per generation.
const MAX_BYTES: usize = 8 * 1024 * 1024;

/// A verified token.
#[derive(Clone, Debug)]
pub(super) struct Verified {
    pub claims: Arc<Claims>,
    /// The thumbprint of the signing key.
    pub thumbprint: Arc<str>,
    /// The token's length.
    pub bytes: usize,
}

/// A two-generation cache. When the young generation fills up, it replaces the old one. A hit promotes the token to
/// the young generation, so frequently used tokens stay cached.
#[derive(Clone, Debug, Default)]
pub(super) struct Cache {
    young: BTreeMap<[u8; 32], Verified>,
    old: BTreeMap<[u8; 32], Verified>,
    bytes: usize,
}

impl Cache {
    /// Looks up a token by its SHA-256 hash.
    pub fn get(&mut self, token: &[u8; 32]) -> Option<Verified> {
        if let Some(verified) = self.young.get(token) {
            return Some(verified.clone());
        }
        let verified = self.old.remove(token)?;
        self.put(*token, verified.clone());
        Some(verified)
    }

    pub fn put(&mut self, token: [u8; 32], verified: Verified) {
        if self.young.len() >= MAX_TOKENS || self.bytes.saturating_add(verified.bytes) > MAX_BYTES {
            self.old = mem::take(&mut self.young);
            self.bytes = 0;
        }
        self.bytes = self.bytes.saturating_add(verified.bytes);
        self.young.insert(token, verified);
    }

    /// Removes a token and returns whether it was cached.
    pub fn remove(&mut self, token: &[u8; 32]) -> bool {
        // `bytes` isn't decremented, which only rotates the generations slightly earlier.
        let young = self.young.remove(token).is_some();
        self.old.remove(token).is_some() || young
    }
}
