//! Remembers which warnings about a secret were logged. An application may cause one on purpose, with every write.

use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The most warnings that a client logs. It also bounds the noise of an application that uses ever new secrets.
const MAX_WARNINGS: usize = 100;

/// The hashes of each logged warning's code and URI.
#[derive(Debug, Default)]
pub(crate) struct Warned(Vec<u64>);

impl Warned {
    /// Records a warning. Returns `true` if it should be logged.
    pub fn insert(&mut self, code: &str, uri: &str) -> bool {
        let hash = fnv1a(fnv1a(FNV_OFFSET_BASIS, code.as_bytes()), uri.as_bytes());
        let is_due = self.0.len() < MAX_WARNINGS && !self.0.contains(&hash);
        if is_due {
            self.0.push(hash);
        }
        is_due
    }
}
