//! FNV-1a: a fast hash that is stable across processes and machines. Collisions are easy to construct, so nothing may
//! rely on collision resistance.

use std::hash::{BuildHasherDefault, DefaultHasher};

/// A hash map whose hasher has a fixed seed, because core has no randomness of its own. It is open to hash flooding, so
/// don't use it for untrusted keys.
pub(crate) type HashMap<K, V> = hashbrown::HashMap<K, V, BuildHasherDefault<DefaultHasher>>;
/// The set that corresponds to [`HashMap`].
pub(crate) type HashSet<T> = hashbrown::HashSet<T, BuildHasherDefault<DefaultHasher>>;

/// The hash of the empty string (the FNV offset basis).
pub(crate) const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Extends `hash` with `bytes`.
pub(crate) fn fnv1a(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_reference_vector() {
        // From the published test vectors. Hashes are stored in records, so they must not change between releases.
        assert_eq!(fnv1a(FNV_OFFSET_BASIS, b"foobar"), 0x8594_4171_f739_67e8);
        assert_eq!(fnv1a(fnv1a(FNV_OFFSET_BASIS, b"foo"), b"bar"), fnv1a(FNV_OFFSET_BASIS, b"foobar"));
    }
}
