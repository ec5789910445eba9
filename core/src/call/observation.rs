//! What a response reveals about a secret, for comparison with earlier responses.

use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// Whether a version's data can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Availability {
    Live,
    Deleted,
    Destroyed,
}

impl Availability {
    pub fn is_gone(self) -> bool {
        self != Self::Live
    }
}

/// The state of a secret as seen in one response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observation {
    /// The version number, or 0 if the secret doesn't exist.
    pub version: u64,
    /// A hash of the version's creation time.
    pub created: Option<u64>,
    /// A number that is higher for a later creation time; 0 if that time is unknown.
    pub creation_order: u64,
    /// `None` if the response doesn't show it.
    pub availability: Option<Availability>,
    /// Whether this state is assumed instead of confirmed by the leader. Only a copy operation sets it, for the
    /// destination secret that it is about to write.
    pub is_assumed: bool,
}

impl Observation {
    pub fn new(version: u64, created_time: &str, availability: Option<Availability>) -> Self {
        let created = Some(fnv1a(FNV_OFFSET_BASIS, created_time.as_bytes()));
        Self { version, created, creation_order: sort_key(created_time), availability, is_assumed: false }
    }
}

/// Returns the first 19 digits of a UTC timestamp as a number, which orders timestamps to within 10 µs. Every read needs
/// this, so it avoids parsing the date.
fn sort_key(timestamp: &str) -> u64 {
    let digits = timestamp.bytes().filter(u8::is_ascii_digit).map(|digit| u64::from(digit - b'0'));
    // The server omits trailing zeros of the fraction.
    digits.chain(std::iter::repeat(0)).take(19).fold(0, |key, digit| key * 10 + digit)
}
