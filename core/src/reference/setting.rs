//! Decides which values of settings and variables stop an application's start. It is public for the bindings and the
//! `baokit` command, and isn't part of the stable API.

use super::{Kind, classify, find_broken, is_one_word, split_scheme};
use crate::error::{Code, Error, Result};

/// Classifies a value for the libraries' resolvers. `is_variable` means that it is in the process's own environment,
/// where it is [`Kind::Text`] unless it [evidently](is_evident) refers to a secret.
///
/// # Errors
/// [`Code::InvalidUri`] for a broken reference, for a placeholder, and for a variable that would get a whole secret.
#[doc(hidden)]
pub fn classify_setting(value: &str, is_variable: bool) -> Result<Kind<'_>> {
    reject_white_space(value)?;
    match classify(value) {
        Kind::Reference(_) | Kind::Placeholder if is_variable && !is_evident(value) => Ok(Kind::Text),
        Kind::Reference(reference) if is_variable && !reference.uri.contains('#') && reference.issuer().is_none() => {
            let advice =
                "add it, and quote the value in an env file; or resolve the whole secret outside the environment";
            Err(missing_key_error().with_advice(advice))
        }
        Kind::Placeholder => {
            let error = Error::new(Code::InvalidUri).because("the value has a placeholder");
            Err(error.with_advice("fill it with `baokit run`, or list the key in literal"))
        }
        kind @ Kind::Mistake(_) => match find_broken(value) {
            // The usual advice, to add braces, would only lead to the error above.
            Some(broken) if broken.is_bare => {
                let error = Error::new(Code::InvalidUri).because("the value has a reference inside other text");
                Err(error.with_advice("build it after resolving, or if it is meant as text, list the key in literal"))
            }
            Some(broken) => {
                let error = Error::new(Code::InvalidUri).because(broken.describe());
                Err(error.with_advice("if it is meant as text, list the key in literal"))
            }
            None => Ok(kind),
        },
        kind => Ok(kind),
    }
}

/// Checks the text of a setting that holds bytes.
///
/// # Errors
/// [`Code::InvalidUri`] if it is a reference or a broken one, as after `SECRET_KEY.encode()`. The application would
/// use the URI as its key.
#[doc(hidden)]
pub fn reject_encoded(text: &str) -> Result<()> {
    reject_white_space(text)?;
    if is_evident(text) {
        let error = Error::new(Code::InvalidUri).because("the value has a reference that was converted to bytes");
        return Err(
            error.with_advice("convert it after resolving, or if it is meant as a URI, list the key in literal")
        );
    }
    Ok(())
}

/// Returns `true` if a variable can't be ordinary text: it is one word that starts with one of baokit's schemes, has a
/// placeholder, or is a broken reference.
#[doc(hidden)]
#[must_use]
pub fn is_evident(value: &str) -> bool {
    match classify(value) {
        Kind::Reference(reference) => {
            let uri = without_comment(reference.uri);
            let lacks_only_colon = uri.contains("//") && uri.contains('#');
            is_one_word(uri) && (split_scheme(uri).is_some() || lacks_only_colon)
        }
        Kind::Placeholder => is_one_word(value),
        Kind::Mistake(_) => find_broken(value).is_some(),
        Kind::Text => false,
    }
}

/// Checks a value that the application's owner has written.
///
/// # Errors
/// [`Code::InvalidUri`] if it is a reference with a key, and has white space in that key or in its path. If it counted as
/// text, the application would use the URI as its secret.
#[doc(hidden)]
pub fn reject_white_space(value: &str) -> Result<()> {
    let Kind::Reference(reference) = classify(value) else { return Ok(()) };
    let uri = without_comment(reference.uri);
    if uri.contains('#') && !is_one_word(uri) {
        let error = Error::new(Code::InvalidUri).because("the reference contains white space");
        return Err(error.with_advice("write %20 for a space, or if it is meant as text, list the key in literal"));
    }
    Ok(())
}

/// Removes a comment after a URI, which Docker's env files keep.
fn without_comment(uri: &str) -> &str {
    uri.split_once(" #").map_or(uri, |(uri, _)| uri).trim_start()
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
