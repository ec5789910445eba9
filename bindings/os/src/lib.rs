//! What baokit's native hosts take from the operating system: clocks, randomness and credential files.
//!
//! The Rust client and the mobile library share this crate, because the mobile library has no HTTP stack or async
//! runtime. Applications use the `baokit` crate instead.

mod clock;
mod files;
mod replacement;

use baokit_core::http::{Failure, FailureKind};

pub use clock::now;
pub use files::{MAX_PEM_FILE, open_regular, read_bytes, read_credential, read_text, read_without_mark};
pub use replacement::Replacement;

/// Fills `buffer` from the system's cryptographically secure source.
///
/// # Errors
/// [`FailureKind::Caller`], with the system's error message.
pub fn random(buffer: &mut [u8]) -> Result<(), Failure> {
    getrandom::fill(buffer).map_err(|error| Failure::new(FailureKind::Caller, error.to_string()))
}

/// Returns `true` if `failure` may be due to a proxy that the environment names for other applications.
#[must_use]
pub fn may_need_proxy(failure: &Failure) -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    failure.kind() == FailureKind::Connect && ["HTTPS_PROXY", "https_proxy"].into_iter().any(is_set)
}
