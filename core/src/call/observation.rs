//! What a response reveals about a secret, for comparison with earlier responses.

use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The state of a secret as seen in one response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observation {
    /// The version number, or 0 if the secret doesn't exist.
    pub version: u64,
    /// A hash of the version's creation time.
    pub created: Option<u64>,
    /// Whether the version is deleted or destroyed, if known.
    pub gone: Option<bool>,
    /// Whether this state is assumed instead of confirmed by the leader. Only a copy operation sets it, for the
    /// destination secret that it is about to write.
    pub is_assumed: bool,
}

impl Observation {
    pub fn new(version: u64, created_time: &str, gone: Option<bool>) -> Self {
        Self { version, created: Some(fnv1a(FNV_OFFSET_BASIS, created_time.as_bytes())), gone, is_assumed: false }
    }
}
