//! Store keys. They are hashes, so that a store holds neither secrets nor their names.

use std::fmt;

use base16ct::{lower, mixed};
use sha2::{Digest, Sha256};

/// A store key: the SHA-256 hash of a list of parts, each prefixed with its 8-byte length.
///
/// An absent part differs from an empty one. The first part is the kind of the entry, so that a proof and a token never
/// have the same key.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::policy::Key;
///
/// assert_ne!(Key::of("proof", &[Some("ab"), Some("c")]), Key::of("proof", &[Some("a"), Some("bc")]));
/// assert_ne!(Key::of("proof", &[None]), Key::of("proof", &[Some("")]));
/// assert_eq!(Key::of("proof", &[Some("a")]).to_hex().len(), 64);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key([u8; 32]);

impl Key {
    /// Hashes `kind` and `parts` into a key.
    #[must_use]
    pub fn of(kind: &str, parts: &[Option<&str>]) -> Self {
        Self::of_all(kind, parts.iter().copied())
    }

    /// Like [`Key::of`], but takes an iterator.
    pub(super) fn of_all<'a>(kind: &'a str, parts: impl Iterator<Item = Option<&'a str>>) -> Self {
        let mut hasher = KeyHasher::new(kind);
        parts.for_each(|part| hasher.push(part));
        hasher.finish()
    }

    /// Creates a key from its raw bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the raw bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the key as 64 lower-case hex digits.
    #[must_use]
    pub fn to_hex(&self) -> String {
        lower::encode_string(&self.0)
    }

    /// Parses a key from hex.
    pub(super) fn from_hex(text: &str) -> Option<Self> {
        let mut bytes = [0; 32];
        (mixed::decode(text, &mut bytes).ok()?.len() == 32).then_some(Self(bytes))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "Key({a:02x}{b:02x}{c:02x}{d:02x}…)")
    }
}

/// Computes a [`Key`] part by part. Clone it to hash the common start of many keys only once.
#[derive(Clone, Debug)]
pub(super) struct KeyHasher(Sha256);

impl KeyHasher {
    pub(super) fn new(kind: &str) -> Self {
        let mut hasher = Self(Sha256::new());
        hasher.push(Some(kind));
        hasher
    }

    pub(super) fn push(&mut self, part: Option<&str>) {
        self.0.update(part.map_or(u64::MAX, |part| part.len() as u64).to_be_bytes());
        self.0.update(part.unwrap_or_default());
    }

    pub(super) fn finish(self) -> Key {
        Key(self.0.finalize().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_unambiguous_and_round_trip_through_hex() {
        let all = [
            Key::of("", &[]),
            Key::of("", &[None]),
            Key::of("", &[Some("")]),
            Key::of("a", &[Some("b")]),
            Key::of("ab", &[]),
            Key::of("a", &[Some("b"), None]),
            Key::of("a", &[None, Some("b")]),
        ];
        for (index, one) in all.iter().enumerate() {
            assert!(all.iter().skip(index + 1).all(|other| one != other), "{index}");
            assert_eq!(Key::from_hex(&one.to_hex()), Some(*one));
        }
        for bad in ["", "00", &"g".repeat(64), &"0".repeat(63), &"0".repeat(66)] {
            assert_eq!(Key::from_hex(bad), None);
        }
    }
}
