//! The fuzz targets. Each is a function from bytes to a [`Verdict`], and a panic is a finding.
//!
//! | target | input | invariant, besides not panicking |
//! |---|---|---|
//! | [`uri`] | URIs, prefixes, pointers | canonicalisation is idempotent; URL parsing preserves the wire path |
//! | [`jwt`] | access tokens | only unmodified tokens signed by the issuer, with valid claims, are accepted |
//! | [`dpop`] | proofs of possession | the same, for the key that the token is bound to |
//! | [`jwks`] | key sets and discovery documents | a token is accepted only if its key is in the set |
//! | [`query`] | request lines and headers of the Secrets API | never a 500 or 502, well-formed JSON, never cacheable |
//! | [`body`] | request bodies of the Secrets API | the same, and no response echoes a secret value |
//! | [`pdp`] | PDP responses | access is permitted only if `decision` is `true` |
//!
//! The targets call the public API, using a host that responds immediately.

pub mod api;
pub mod dpop;
pub mod jwks;
pub mod jwt;
pub mod pdp;
pub mod uri;
pub mod world;

/// Keys, tokens and proofs, shared with the service's tests.
#[allow(missing_docs, reason = "shared with another crate's tests")]
#[path = "../../../core/service/tests/service/bearer/keys.rs"]
pub mod keys;

pub use api::{body, query};

/// Whether the fuzzer should keep an input in its corpus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The input reached the code under test.
    Keep,
    /// The input isn't in the target's format.
    Reject,
}

/// A fuzz target.
pub type Target = fn(&[u8]) -> Verdict;

/// All targets, by name.
pub const TARGETS: [(&str, Target); 7] = [
    ("uri", uri::run),
    ("jwt", jwt::run),
    ("dpop", dpop::run),
    ("jwks", jwks::run),
    ("query", api::query),
    ("body", api::body),
    ("pdp", pdp::run),
];

/// Looks up a target by name.
#[must_use]
pub fn target(name: &str) -> Option<Target> {
    TARGETS.iter().find(|(known, _)| *known == name).map(|(_, target)| *target)
}
