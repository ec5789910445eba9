//! Builds URIs from listed names and literal keys.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::names::{Context, append_canonical};
use super::{Kv1Uri, Provider, SecretPrefix, grammar, kv1, strip_provider};
use crate::error::{Code, Error, Result};

/// The characters that a fragment accepts only in escaped form.
const RESERVED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'*').add(b'\\').add(b'?').add(b'#');

/// Returns the canonical URI of the secret `name` in `folder`, or of its `key`.
///
/// `folder` is a KVv2 or KVv1 URI, with or without its final slash. `name` is what `list` or `scan` returned; pass any
/// other name through [`escape`](super::escape) first. If it ends in a slash, the result is the URI of that subfolder.
/// `key` is literal.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::join;
///
/// # fn main() -> baokit_core::Result<()> {
/// let folder = "openbao+kv2://secret/team/";
/// assert_eq!(join(folder, "C#", Some("API key"))?, "openbao+kv2://secret/team/C%23#API%20key");
/// assert_eq!(join(folder, "50%/", None)?, "openbao+kv2://secret/team/50%25/");
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// The errors of [`SecretPrefix::parse`]. [`Code::IllegalSegment`] if a URI can't contain the name or key, such as `..`,
/// and [`Code::FragmentNotAllowed`] for a key of a subfolder.
#[doc(alias = "join_uri")]
pub fn join(folder: &str, name: &str, key: Option<&str>) -> Result<String> {
    let uri = append_name(&canonical_folder(folder)?, name)?;
    let Some(key) = key else { return Ok(uri) };
    if uri.ends_with('/') {
        let error = Error::new(Code::FragmentNotAllowed).because("the name ends in a slash, and a folder has no keys");
        return Err(error.with_advice("omit the key, or pass the name of a secret"));
    }
    append_key(&uri, key).map_err(|error| match error.code() {
        Code::IllegalSegment => error.with_advice("omit the key, read the whole secret, and take the key from it"),
        _ => error,
    })
}

fn canonical_folder(folder: &str) -> Result<String> {
    let Some((provider, rest)) = Kv1Uri::split(folder) else {
        return Ok(SecretPrefix::parse(folder)?.as_str().to_owned());
    };
    // The parser doesn't know KVv1's schemes, so `yaml://` stands in.
    let parsed = SecretPrefix::parse(&[Provider::Yaml.prefix(), rest].concat())?;
    Ok([kv1::scheme(provider), "://", strip_provider(Provider::Yaml, parsed.as_str())].concat())
}

/// Appends a listed name to the canonical URI of a folder, which isn't checked. It is public for the Secrets API, which
/// has further schemes, and isn't part of the stable API.
#[doc(hidden)]
pub fn append_name(folder: &str, name: &str) -> Result<String> {
    let subfolder = name.strip_suffix('/');
    let mut uri = folder.to_owned();
    append_canonical(subfolder.unwrap_or(name), Context::Secret, &mut uri)?;
    if subfolder.is_some() {
        uri.push('/');
    }
    grammar::check_length(uri.len())?;
    Ok(uri)
}

/// Appends a literal key to the canonical URI of a secret, which isn't checked. It is public for the Secrets API, and
/// isn't part of the stable API.
#[doc(hidden)]
pub fn append_key(secret: &str, key: &str) -> Result<String> {
    let mut uri = [secret, "#"].concat();
    append_canonical(&utf8_percent_encode(key, RESERVED).to_string(), Context::Fragment, &mut uri)?;
    grammar::check_length(uri.len())?;
    Ok(uri)
}
