//! References: strings in settings and templates that name a secret, such as `optional:openbao+kv2://secret/app#key`.
//!
//! [`classify`] recognises them, and [`Client::read_references`](crate::Client::read_references) reads them.
//!
//! ```
//! # use baokit_core as baokit;
//! use baokit::reference::{Kind, classify};
//!
//! assert!(matches!(classify("openbao+kv2://secret/db#password"), Kind::Reference(_)));
//! assert!(matches!(classify("postgres://app:{{ openbao+kv2://secret/db#password }}@db"), Kind::Placeholder));
//! assert!(matches!(classify("vault+kv2://secret/db#password"), Kind::Mistake(_)));
//! assert!(matches!(classify("https://example.com"), Kind::Text));
//! ```

mod mistake;
mod setting;

pub use self::mistake::{Mistake, find_broken, find_broken_placeholder, find_missing_scheme, find_mistake};
pub use self::setting::{Certainty, classify_setting, examine, missing_key_error, reject_encoded, reject_unexpanded};
use crate::config::parse::without_mark;
use crate::uri::{Engine, MAX_LENGTH};

const OPTIONAL_PREFIX: &str = "optional:";
const MAX_SCHEME_LEN: usize = "hashicorp+database".len();

/// What a string is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind<'a> {
    /// The whole string is a reference.
    Reference(Reference<'a>),
    /// The string contains a reference between `{{` and `}}`.
    Placeholder,
    /// The string is plain text, but was probably meant as a reference.
    Mistake(Mistake),
    /// Plain text.
    Text,
}

/// A string that is meant as a secret's URI. The URI may still be invalid, in which case reading it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    /// The string without `optional:`.
    pub uri: &'a str,
    /// Whether the secret may be missing.
    pub is_optional: bool,
}

/// Classifies a string, in linear time.
#[must_use]
pub fn classify(text: &str) -> Kind<'_> {
    // A title such as "OpenBao+Traefik in compose" only starts like a reference.
    let starts_with_uri = |text: &str| text.split_whitespace().next().is_some_and(|word| word.contains("://"));
    match Reference::parse(text).filter(|reference| starts_with_uri(reference.uri) || is_one_word(reference.uri)) {
        Some(reference) => Kind::Reference(reference),
        None if placeholders(text).next().is_some() => Kind::Placeholder,
        None => find_mistake(text).map_or(Kind::Text, Kind::Mistake),
    }
}

/// Returns `true` if the environment variable `name` is one of baokit's own settings. Its value looks like a reference,
/// but must not be replaced with a secret.
#[must_use]
pub fn is_own_setting(name: &str) -> bool {
    matches!(name, "SECRETS_STORE" | "TENANT_ALLOWED_MOUNTS")
}

/// Finds each `{{` that opens a placeholder. Returns its offset, and the text from the start of its reference to the
/// end of `text`.
pub fn placeholders(text: &str) -> impl Iterator<Item = (usize, &str)> {
    find_opening_braces(text).filter(|(_, inside)| Reference::parse(inside).is_some())
}

/// Finds each `{{`. Returns its offset, and all the text after it without leading whitespace. In `{{{`, the last two
/// braces also count as `{{`.
fn find_opening_braces(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.match_indices('{').filter_map(|(open, _)| Some((open, text.get(open..)?.strip_prefix("{{")?.trim_start())))
}

/// Returns `true` if `text` has whitespace only at its ends, inside `{{ }}`, and around the filters at its end.
fn is_one_word(text: &str) -> bool {
    let mut text = text.trim();
    let is_filter = |name: &str| name.trim().trim_end_matches(['"', '\'']).chars().all(is_scheme_char);
    while let Some((before, _)) = text.rsplit_once('|').filter(|(_, name)| is_filter(name)) {
        text = before.trim_end();
    }
    // An env loader that takes `#` for a comment leaves a placeholder unclosed.
    let mut parts = text.split("{{");
    let before_braces = parts.next();
    let after_braces = parts.map(|part| part.split_once("}}").map_or(part.trim(), |(_, after)| after));
    !before_braces.into_iter().chain(after_braces).any(|part| part.contains(char::is_whitespace))
}

impl<'a> Reference<'a> {
    /// Returns `None` unless `text` starts like a reference.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let reference = Self::split(text);
        let uri = reference.uri.trim_start();
        // `openbao+database:database` is an entry in the list of allowed mounts, not a reference.
        let is_mount = |(_, rest): (&str, &str)| {
            let mut pairs = rest.as_bytes().windows(2).take(MAX_LENGTH).take_while(|pair| pair != b"{{");
            !rest.starts_with('/') && !pairs.any(|pair| pair.contains(&b'#'))
        };
        // A transit URI isn't a reference, because a transit key can't be read from the server.
        let is_other =
            || split_scheme(uri).is_some_and(is_mount) || starts_with_ignore_case(uri, Engine::Transit.scheme());
        (has_provider(uri) && !is_other()).then_some(reference)
    }

    /// Strips a byte-order mark and the prefix `optional:` from `text`, without checking that the rest is a URI.
    #[must_use]
    pub fn split(text: &'a str) -> Self {
        let text = without_mark(text);
        let uri = text.strip_prefix(OPTIONAL_PREFIX);
        Self { uri: uri.unwrap_or(text), is_optional: uri.is_some() }
    }

    /// Returns the URI's engine if that engine issues credentials that expire. The provider in the scheme is ignored.
    #[must_use]
    pub fn issuer(&self) -> Option<Engine> {
        let (_, name) = split_scheme(self.uri.trim_start())?.0.split_once('+')?;
        let is_named =
            |engine: &Engine| engine.scheme().split_once('+').is_some_and(|it| it.1.eq_ignore_ascii_case(name));
        [Engine::Database, Engine::Pki, Engine::Lease].into_iter().find(is_named)
    }
}

/// Returns `true` if `text` starts like one of baokit's URIs.
#[must_use]
pub fn has_provider(text: &str) -> bool {
    starts_with_ignore_case(text, "openbao+") || starts_with_ignore_case(text, "hashicorp+")
}

fn starts_with_ignore_case(text: &str, prefix: &str) -> bool {
    text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

fn is_scheme_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '+' | '-')
}

/// Returns the scheme that `text` starts with, and the text after its colon.
fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let length = text.chars().take(MAX_SCHEME_LEN).take_while(|character| is_scheme_char(*character)).count();
    let (scheme, rest) = text.split_at_checked(length)?;
    Some((scheme, rest.strip_prefix(':')?))
}
