//! Remembers which warnings about a secret were logged. An application may cause one on purpose, with every write.

use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The most warnings that a client logs per code. It bounds the noise of an application that uses ever new secrets.
const MAX_WARNINGS: usize = 100;

/// The code of each logged warning, and the hash of its URI.
#[derive(Debug, Default)]
pub(crate) struct Warned(Vec<(&'static str, u64)>);

impl Warned {
    /// Records a warning. Returns `true` if it should be logged.
    pub fn insert(&mut self, code: &'static str, uri: &str) -> bool {
        let warning = (code, fnv1a(FNV_OFFSET_BASIS, uri.as_bytes()));
        let count = self.0.iter().filter(|(logged, _)| *logged == code).count();
        let is_due = count < MAX_WARNINGS && !self.0.contains(&warning);
        if is_due {
            self.0.push(warning);
        }
        is_due
    }
}
