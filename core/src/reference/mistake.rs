//! Finds text that was probably meant as a reference to a secret, but wouldn't be replaced by its value.

use super::{
    BYTE_ORDER_MARK, MAX_SCHEME_LEN, OPTIONAL_PREFIX, Reference, find_opening_braces, has_provider, is_scheme_char,
    split_scheme,
};

const EXPECTED_FORMAT: &str = "openbao+kv2://MOUNT/PATH#KEY";
/// The mount of OpenBao's dev server and of most tutorials.
const USUAL_MOUNT: &str = "secret";
const QUOTES: [char; 5] = ['"', '\'', '`', '“', '‘'];

/// Text that was probably meant as a reference to a secret, but would reach the application unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mistake {
    /// The mistake's position in the text, in bytes.
    pub offset: usize,
    /// What to do, such as "write the reference without the quotes". It never quotes the text, except for a URI scheme.
    pub advice: String,
    /// Whether the URI is correct and only lacks `{{ }}`. This happens when one setting is built from another that
    /// holds a reference.
    pub is_bare: bool,
}

/// Returns a mistake in `text`, if there is one. The text is treated as a template, so a reference outside `{{ }}`
/// counts as a mistake.
#[must_use]
pub fn find_mistake(text: &str) -> Option<Mistake> {
    let whole = check_word(text.trim_start_matches(BYTE_ORDER_MARK)).map(|advice| (0, advice));
    let braces = || find_opening_braces(text).find_map(|(offset, inside)| Some((offset, check_placeholder(inside)?)));
    match whole.or_else(braces).or_else(|| text.match_indices(':').find_map(|(end, _)| check_word_at(text, end))) {
        Some((offset, advice)) => Some(Mistake { offset, advice, is_bare: false }),
        None => find_missing_scheme(text, USUAL_MOUNT)
            .or_else(|| text.match_indices("://").find_map(|(end, _)| check_bare_reference(text, end))),
    }
}

/// Returns a mistake if `text` is a path in `mount` with a key, such as `secret/db#password`. A path without a key is
/// plain text, because it may be a file's name, or a setting for another client.
///
/// It is public for the `baokit` command, which knows the configured mounts, and isn't part of the stable API.
#[doc(hidden)]
#[must_use]
pub fn find_missing_scheme(text: &str, mount: &str) -> Option<Mistake> {
    let is_in_mount = text.strip_prefix(mount).is_some_and(|rest| rest.starts_with('/'));
    let advice = || format!("add the scheme, as in {EXPECTED_FORMAT}");
    (is_in_mount && starts_with_schemeless_path(text)).then(|| Mistake { offset: 0, advice: advice(), is_bare: false })
}

/// Looks for a mistake in the word whose scheme ends at `end`. Returns the word's offset and the advice.
fn check_word_at(text: &str, end: usize) -> Option<(usize, String)> {
    let before = text.get(..end)?.trim_end_matches(is_scheme_char);
    // In `https://vault:8200`, `vault` is a host and not a scheme, so skip a word that follows a slash.
    let word = text.get(before.len()..).filter(|word| !before.ends_with('/') && !has_provider(word))?;
    Some((before.len(), check_word(word)?))
}

/// Returns advice if `text` starts with a malformed reference. `text` is a whole value, or one word of it.
fn check_word(text: &str) -> Option<String> {
    let unquoted = text.trim_start_matches(QUOTES);
    if Reference::parse(unquoted).is_some() {
        if unquoted.len() == text.len() {
            return None;
        }
        // make treats `#` as the start of a comment, so its `include` turns `"openbao+kv2://secret/db#user"` into
        // `"openbao+kv2://secret/db`.
        let was_cut = !unquoted.contains('#') && !unquoted.contains(QUOTES) && !unquoted.contains(['”', '’']);
        let advice = if was_cut { ", and for make, with \\# instead of #" } else { "" };
        return Some(format!("write the reference without the quotes{advice}"));
    }
    let Reference { uri, is_optional } = Reference::split(unquoted);
    if is_optional && starts_with_schemeless_path(uri) {
        return Some(format!("write {OPTIONAL_PREFIX}{EXPECTED_FORMAT}"));
    }
    let (scheme, rest) = split_scheme(uri)?;
    let lower = scheme.to_ascii_lowercase();
    let is_uri = rest.starts_with("//");
    match lower.split_once(['+', '-']).unwrap_or((&lower, "kv")) {
        _ if has_provider(scheme) => None,
        // The reference syntax of 1Password and vals.
        ("op", "kv") | ("ref" | "secretref", "vault" | "openbao") if is_uri => {
            Some(format!("write {EXPECTED_FORMAT} instead of {scheme}://…"))
        }
        // The reference syntax of Bank-Vaults. Requiring a `#` rules out transit ciphertexts and `host:port`.
        ("vault" | "bao", "kv") if starts_with_schemeless_path(rest) => {
            Some(format!("write {EXPECTED_FORMAT}, without data/, instead of {scheme}:…"))
        }
        ("openbao" | "bao" | "vault" | "hashicorp", engine @ ("kv" | "kv1" | "kv2" | "database" | "pki" | "lease"))
            if is_uri =>
        {
            Some(format!("write openbao+{}://… instead of {scheme}://…", if engine == "kv" { "kv2" } else { engine }))
        }
        _ => None,
    }
}

/// Returns advice if the text after `{{` is a malformed reference.
fn check_placeholder(inside: &str) -> Option<String> {
    let trimmed = inside.strip_prefix(['-', '~']);
    if trimmed.and_then(Reference::parse).is_some() {
        return Some("remove the - or ~ beside the braces".to_owned());
    }
    let body = trimmed.unwrap_or(inside).split('{').next()?.split_once(['}', '|'])?.0.trim();
    let words = || body.split([' ', '\t', '\n', '(']).filter(|word| !word.is_empty());
    let is_call = |(name, argument): (&str, &str)| {
        matches!(name, "secret" | "secrets" | "pkiCert")
            && (argument.starts_with(['"', '`', '$']) || argument == "printf")
    };
    if words().zip(words().skip(1)).any(is_call) {
        return Some(format!("write {{{{ {EXPECTED_FORMAT} }}}} instead of an Agent template"));
    }
    let is_path = starts_with_schemeless_path(body) && !body.contains(char::is_whitespace);
    check_word(body).or_else(|| is_path.then(|| format!("write {{{{ {EXPECTED_FORMAT} }}}}")))
}

/// Returns `true` if `text` starts with a path and key without a scheme, such as `secret/db#password`.
fn starts_with_schemeless_path(text: &str) -> bool {
    let word = text.split(|it: char| it == ':' || it.is_whitespace()).next().unwrap_or_default();
    let is_path = |path: &str| path.starts_with(char::is_alphanumeric) && path.contains('/');
    word.split_once('#').is_some_and(|(path, key)| is_path(path) && !key.is_empty())
}

/// Reports the URI whose scheme ends at `end` if it is a reference that isn't inside `{{ }}`.
fn check_bare_reference(text: &str, end: usize) -> Option<Mistake> {
    (end.saturating_sub(MAX_SCHEME_LEN)..end).find_map(|offset| {
        let (before, uri) = text.split_at_checked(offset)?;
        Reference::parse(Some(uri).filter(|uri| has_provider(uri))?)?;
        let before = before.trim_end().trim_end_matches(OPTIONAL_PREFIX).trim_end();
        let advice = || "put the reference between {{ and }}".to_owned();
        (!before.ends_with("{{")).then(|| Mistake { offset, advice: advice(), is_bare: true })
    })
}
