//! Decides which values of settings and variables stop an application's start. It is public for the bindings and the
//! `baokit` command, and isn't part of the stable API.

use super::{Kind, classify, find_broken, is_one_word, split_scheme};
use crate::error::{Code, Error, Result};

/// How sure it is that a value is meant for baokit.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// It may be ordinary text, such as a commit's title that mentions a URI.
    Possible,
    /// It is a reference with white space in its key or path, unless it is a stranger's text.
    Spaced,
    /// It is one word that starts with one of baokit's schemes, has a placeholder, or is a broken reference.
    Certain,
}

/// Classifies the value of a setting or a variable. A broken reference takes precedence over a placeholder.
#[doc(hidden)]
#[must_use]
pub fn examine(value: &str) -> (Kind<'_>, Certainty) {
    if let Some(broken) = find_broken(value) {
        return (Kind::Mistake(broken), Certainty::Certain);
    }
    let kind = classify(value);
    let certainty = match &kind {
        Kind::Reference(reference) => certainty_of(reference.uri),
        Kind::Placeholder if is_one_word(value) => Certainty::Certain,
        _ => Certainty::Possible,
    };
    (kind, certainty)
}

fn certainty_of(uri: &str) -> Certainty {
    // Docker's env files keep a comment after the value.
    let uri = uri.split_once(" #").map_or(uri, |(uri, _)| uri).trim_start();
    let has_key = uri.contains('#');
    // The colon may be all that is missing, as in `openbao+kv2//secret/db#user`.
    let has_scheme = split_scheme(uri).is_some() || (uri.contains("//") && has_key);
    match is_one_word(uri) {
        true if has_scheme => Certainty::Certain,
        false if has_key => Certainty::Spaced,
        _ => Certainty::Possible,
    }
}

/// Classifies a value for the libraries' resolvers. `is_variable` means that it is in the process's own environment,
/// where a possible reference is [`Kind::Text`].
///
/// # Errors
/// [`Code::InvalidUri`] for a broken reference, for a placeholder, and for a variable that would get a whole secret.
#[doc(hidden)]
pub fn classify_setting(value: &str, is_variable: bool) -> Result<Kind<'_>> {
    let invalid =
        |reason: &str, advice| Err(Error::new(Code::InvalidUri).because(reason.to_owned()).with_advice(advice));
    match examine(value) {
        (_, Certainty::Spaced) => {
            invalid("the reference has white space", "write %20 for a space, or list the key in literal")
        }
        (Kind::Reference(_) | Kind::Placeholder, Certainty::Possible) if is_variable => Ok(Kind::Text),
        (Kind::Reference(whole), _) if is_variable && !whole.uri.contains('#') && whole.issuer().is_none() => {
            let advice =
                "add it, and quote the value in an env file; or resolve the whole secret outside the environment";
            Err(missing_key_error().with_advice(advice))
        }
        (Kind::Placeholder, _) => {
            invalid("the value has a placeholder", "fill it with `baokit run`, or list the key in literal")
        }
        // The usual advice, to add braces, would only lead to the error above.
        (Kind::Mistake(broken), Certainty::Certain) if broken.is_bare => invalid(
            "the value has a reference inside other text",
            "build it after resolving, or if it is meant as text, list the key in literal",
        ),
        (Kind::Mistake(broken), Certainty::Certain) => {
            invalid(&broken.describe(), "if it is meant as text, list the key in literal")
        }
        (kind, _) => Ok(kind),
    }
}

/// Checks the text of a setting that holds bytes.
///
/// # Errors
/// [`Code::InvalidUri`] if it is a reference or a broken one, as after `SECRET_KEY.encode()`. The application would
/// use the URI as its key.
#[doc(hidden)]
pub fn reject_encoded(text: &str) -> Result<()> {
    if examine(text).1 != Certainty::Possible {
        let error = Error::new(Code::InvalidUri).because("the value has a reference that was converted to bytes");
        return Err(
            error.with_advice("convert it after resolving, or if it is meant as a URI, list the key in literal")
        );
    }
    Ok(())
}

/// Returns the error for a variable whose reference lacks a key, without advice. Many loaders of env files take an
/// unquoted `#` for the start of a comment.
#[doc(hidden)]
#[must_use]
pub fn missing_key_error() -> Error {
    Error::new(Code::InvalidUri).because("the reference has no #key, so the variable would hold the whole secret")
}

/// Checks the URI of an optional secret that is missing.
///
/// # Errors
/// [`Code::InvalidUri`] if it has the remains of a variable or a filter, so that the default would hide a mistake.
#[doc(hidden)]
pub fn reject_unexpanded(uri: &str) -> Result<()> {
    let (reason, advice) = if uri.contains(['$', '{']) {
        (
            "it is missing, and its variable wasn't expanded",
            "expand it, as `baokit run --expand` does for ${NAME}; or if it is a part of the name, write %24 and %7B",
        )
    } else if uri.contains('|') {
        (
            "it is missing, and only `baokit run` applies filters",
            "remove the filter, or if it is a part of the name, write %7C",
        )
    } else {
        return Ok(());
    };
    Err(Error::new(Code::InvalidUri).because(reason).with_advice(advice))
}
