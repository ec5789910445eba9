//! Cache partitions, which isolate callers from each other.

use std::fmt;

use sha2::{Digest, Sha256};

/// Identifies the caller of a cached read. The cache never serves one caller's entries to another.
///
/// Each client has its own cache, so the cluster, namespace and mounts are implied. An application that reads for
/// several callers with one token gives each a partition, and must still authorize every read itself. The default
/// partition belongs to the client.
///
/// A partition is a hash of its length-prefixed fields, so the boundaries between them are unambiguous.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Partition, ReadOptions};
///
/// let caller = Partition::new("tenant-a", "user-1", "billing", Some("0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I"));
/// assert_ne!(caller, Partition::new("tenant-a", "user-1billing", "", None));
/// let options = ReadOptions::new().partition(caller);
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Partition([u8; 32]);

impl Partition {
    /// Creates the partition for a tenant, principal and purpose. `sender_key` is the thumbprint of the caller's key,
    /// if requests are bound to one.
    #[must_use]
    pub fn new(tenant: &str, principal: &str, purpose: &str, sender_key: Option<&str>) -> Self {
        let mut hash = Sha256::new();
        for part in [Some(tenant), Some(principal), Some(purpose), sender_key] {
            // The length prefix also distinguishes a missing key from an empty one.
            let length = part.map_or(u64::MAX, |part| part.len() as u64);
            hash.update(length.to_be_bytes());
            hash.update(part.unwrap_or_default());
        }
        Self(hash.finalize().into())
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "Partition({a:02x}{b:02x}{c:02x}{d:02x}…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_differ_when_fields_concatenate_identically() {
        let all = [
            Partition::default(),
            Partition::new("", "", "", None),
            Partition::new("", "", "", Some("")),
            Partition::new("ab", "c", "d", None),
            Partition::new("a", "bc", "d", None),
            Partition::new("a", "b", "cd", None),
            Partition::new("a", "b", "c", Some("d")),
            Partition::new("a", "b", "d", Some("c")),
        ];
        for (index, one) in all.iter().enumerate() {
            assert!(all.iter().skip(index + 1).all(|other| one != other), "{index}");
        }
        assert_eq!(Partition::new("a", "b", "c", Some("d")), Partition::new("a", "b", "c", Some("d")));
    }
}
