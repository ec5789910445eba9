//! The buffer for a response body.

use baokit_core::http::{Failure, FailureKind};
use zeroize::Zeroizing;

/// The initial capacity if there is no `Content-Length`.
const CAPACITY: usize = 4 * 1024;

/// Collects a body up to a limit, and wipes every allocation that it has used.
pub(crate) struct BodyBuffer {
    bytes: Zeroizing<Vec<u8>>,
    limit: usize,
}

impl BodyBuffer {
    /// Creates a buffer. Fails if the announced length already exceeds `limit`.
    pub fn new(content_length: Option<u64>, limit: usize) -> Result<Self, Failure> {
        let capacity = content_length.map_or(CAPACITY, |length| length.try_into().unwrap_or(usize::MAX));
        if capacity > limit {
            return Err(too_large(limit));
        }
        Ok(Self { bytes: Zeroizing::new(Vec::with_capacity(capacity)), limit })
    }

    pub fn push(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        let length = self.bytes.len().saturating_add(chunk.len());
        if length > self.limit {
            return Err(too_large(self.limit));
        }
        if length > self.bytes.capacity() {
            // Grow manually: a `Vec` doesn't zeroize its old allocation.
            let mut longer = Zeroizing::new(Vec::with_capacity(self.limit.min(2 * length)));
            longer.extend_from_slice(&self.bytes);
            // Spare capacity is wiped faster than contents.
            self.bytes.clear();
            self.bytes = longer;
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    pub fn finish(self) -> Zeroizing<Vec<u8>> {
        self.bytes
    }
}

fn too_large(limit: usize) -> Failure {
    Failure::new(FailureKind::TooLarge, format!("the response is longer than {limit} bytes"))
}
