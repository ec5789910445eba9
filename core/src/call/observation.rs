//! What a response reveals about a secret, for comparison with earlier responses.

use crate::hash::{EMPTY, hash_on};

/// What one answer shows of a secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observation {
    /// The version that it is about; 0 if there is none.
    pub version: u64,
    /// The time at which that was written, as a hash.
    pub created: Option<u64>,
    /// Whether its data is deleted or destroyed, if the answer tells.
    pub gone: Option<bool>,
}

impl Observation {
    pub fn of(version: u64, created_time: &str, gone: Option<bool>) -> Self {
        Self { version, created: Some(hash_on(EMPTY, created_time.as_bytes())), gone }
    }
}
