//! Finds text that was probably meant as a reference to a secret, but wouldn't be replaced by its value.

use super::{
    MAX_SCHEME_LEN, OPTIONAL_PREFIX, Reference, find_opening_braces, has_provider, is_one_word, is_scheme_char,
    split_scheme,
};
use crate::config::parse::without_mark;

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
    /// Whether the text can't be meant for another tool, such as Kong, 1Password or an Agent.
    is_certain: bool,
}

impl Mistake {
    /// Returns the reason for the error about a broken reference.
    #[doc(hidden)]
    #[must_use]
    pub fn describe(&self) -> String {
        format!("the reference is broken: {}", self.advice)
    }

    fn certain(advice: impl Into<String>) -> Self {
        Self { is_certain: true, ..Self::possible(advice) }
    }

    fn possible(advice: impl Into<String>) -> Self {
        Self { offset: 0, advice: advice.into(), is_bare: false, is_certain: false }
    }

    fn at(self, offset: usize) -> Self {
        Self { offset, ..self }
    }
}

/// Returns a mistake in `text`, if there is one. The text is treated as a template, so a reference outside `{{ }}`
/// counts as a mistake.
#[must_use]
pub fn find_mistake(text: &str) -> Option<Mistake> {
    mistakes(text).next()
}

/// Returns the mistake that makes a value a broken reference, which must not reach an application. Only a single word
/// can be one: longer text may be a commit message or a command line that mentions a URI.
#[doc(hidden)]
#[must_use]
pub fn find_broken(value: &str) -> Option<Mistake> {
    if !is_one_word(value) || Reference::parse(value).is_some() {
        return None;
    }
    mistakes(value.trim()).find(|it| it.is_certain)
}

/// Returns the first placeholder of a template that is meant for baokit, but malformed.
#[doc(hidden)]
#[must_use]
pub fn find_broken_placeholder(template: &str) -> Option<Mistake> {
    malformed_placeholders(template).find(|it| it.is_certain)
}

/// Finds all mistakes, the most specific first.
fn mistakes(text: &str) -> impl Iterator<Item = Mistake> {
    let start = without_mark(text);
    let last_key = text.trim_end_matches('#').rfind('#');
    let words = text.match_indices(':').filter_map(|(end, _)| check_word_at(text, end));
    let bare = text.match_indices("://").filter_map(move |(end, _)| {
        // Without a key, the URI may name a folder in a rule, or a secret in a request to a Secrets API.
        let is_certain = last_key.is_some_and(|key| key > end);
        Some(Mistake { is_certain, ..check_bare_reference(text, end)? })
    });
    let schemeless = find_missing_scheme(start.trim_start_matches(QUOTES), USUAL_MOUNT);
    check_word(start).into_iter().chain(malformed_placeholders(text)).chain(words).chain(schemeless).chain(bare)
}

fn malformed_placeholders(text: &str) -> impl Iterator<Item = Mistake> {
    find_opening_braces(text).filter_map(|(offset, inside)| Some(check_placeholder(inside)?.at(offset)))
}

/// Returns a mistake if `text` is a path in `mount` with a key, such as `secret/db#password`. A path without a key is
/// plain text, because it may be a file's name, or a setting for another client.
///
/// It is public for the `baokit` command, which knows the configured mounts, and isn't part of the stable API.
#[doc(hidden)]
#[must_use]
pub fn find_missing_scheme(text: &str, mount: &str) -> Option<Mistake> {
    let is_in_mount = text.strip_prefix(mount).is_some_and(|rest| rest.starts_with('/'));
    let mistake = || Mistake::certain(format!("add the scheme, as in {EXPECTED_FORMAT}"));
    (is_in_mount && starts_with_schemeless_path(text)).then(mistake)
}

/// Looks for a mistake in the word whose scheme ends at `end`.
fn check_word_at(text: &str, end: usize) -> Option<Mistake> {
    let before = text.get(..end)?.trim_end_matches(is_scheme_char);
    // In `https://vault:8200`, `vault` is a host and not a scheme, so skip a word that follows a slash.
    let word = text.get(before.len()..).filter(|word| !before.ends_with('/') && !has_provider(word))?;
    Some(check_word(word)?.at(before.len()))
}

/// Returns a mistake if `text` starts with a malformed reference. `text` is a whole value, or one word of it.
fn check_word(text: &str) -> Option<Mistake> {
    let unquoted = text.trim_start_matches(QUOTES);
    if Reference::parse(unquoted).is_some() {
        if unquoted.len() == text.len() {
            return None;
        }
        // make treats `#` as the start of a comment, so its `include` turns `"openbao+kv2://secret/db#user"` into
        // `"openbao+kv2://secret/db`.
        let was_cut = !unquoted.contains('#') && !unquoted.contains(QUOTES) && !unquoted.contains(['”', '’']);
        let advice = if was_cut { ", and for make, with \\# instead of #" } else { "" };
        // `"OpenBao+Traefik"` is a title.
        let is_certain = split_scheme(Reference::split(unquoted).uri).is_some();
        return Some(Mistake {
            is_certain,
            ..Mistake::possible(format!("write the reference without the quotes{advice}"))
        });
    }
    let Reference { uri, is_optional } = Reference::split(unquoted);
    if is_optional && starts_with_schemeless_path(uri) {
        return Some(Mistake::certain(format!("write {OPTIONAL_PREFIX}{EXPECTED_FORMAT}")));
    }
    let (scheme, rest) = split_scheme(uri)?;
    let lower = scheme.to_ascii_lowercase();
    let is_uri = rest.starts_with("//");
    if lower == "optional" && scheme != lower && has_provider(rest) {
        return Some(Mistake::certain(format!("write {OPTIONAL_PREFIX} in lower case")));
    }
    match lower.split_once(['+', '-']).unwrap_or((&lower, "kv")) {
        _ if has_provider(scheme) => None,
        // The reference syntax of 1Password and vals.
        ("op", "kv") | ("ref" | "secretref", "vault" | "openbao") if is_uri => {
            Some(Mistake::possible(format!("write {EXPECTED_FORMAT} instead of {scheme}://…")))
        }
        // The reference syntax of Bank-Vaults. Requiring a `#` rules out transit ciphertexts and `host:port`.
        ("vault" | "bao", "kv") if starts_with_schemeless_path(rest) => {
            Some(Mistake::possible(format!("write {EXPECTED_FORMAT}, without data/, instead of {scheme}:…")))
        }
        ("openbao" | "bao" | "vault" | "hashicorp", engine @ ("kv" | "kv1" | "kv2" | "database" | "pki" | "lease"))
            if is_uri =>
        {
            let engine = if engine == "kv" { "kv2" } else { engine };
            // Kong and Spring Cloud Vault have references with a plain `vault://`.
            let is_certain = scheme.contains(['+', '-']);
            Some(Mistake {
                is_certain,
                ..Mistake::possible(format!("write openbao+{engine}://… instead of {scheme}://…"))
            })
        }
        // `prefixopenbao+kv2://` is a correct URI after other text.
        (provider, _) if provider.ends_with("openbao") || provider.ends_with("hashicorp") => None,
        // A misspelt or missing provider. Other tools may have engines such as `database`, but not these.
        (_, engine @ ("kv1" | "kv2")) | (engine @ ("kv1" | "kv2"), "kv") if is_uri => {
            Some(Mistake::certain(format!("write openbao+{engine}://… instead of {scheme}://…")))
        }
        _ => None,
    }
}

/// Returns a mistake if the text after `{{` is a malformed reference.
fn check_placeholder(inside: &str) -> Option<Mistake> {
    let trimmed = inside.strip_prefix(['-', '~']);
    if trimmed.and_then(Reference::parse).is_some() {
        return Some(Mistake::certain("remove the - or ~ beside the braces"));
    }
    let body = trimmed.unwrap_or(inside).split('{').next()?.split_once(['}', '|'])?.0.trim();
    let words = || body.split([' ', '\t', '\n', '(']).filter(|word| !word.is_empty());
    let is_call = |(name, argument): (&str, &str)| {
        matches!(name, "secret" | "secrets" | "pkiCert")
            && (argument.starts_with(['"', '`', '$']) || argument == "printf")
    };
    if words().zip(words().skip(1)).any(is_call) {
        return Some(Mistake::possible(format!("write {{{{ {EXPECTED_FORMAT} }}}} instead of an Agent template")));
    }
    let is_path = starts_with_schemeless_path(body) && !body.contains(char::is_whitespace);
    check_word(body).or_else(|| is_path.then(|| Mistake::certain(format!("write {{{{ {EXPECTED_FORMAT} }}}}"))))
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
        let mistake = || Mistake { offset, is_bare: true, ..Mistake::possible("put the reference between {{ and }}") };
        (!before.ends_with("{{")).then(mistake)
    })
}
