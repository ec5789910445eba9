//! Splits a URI into mount, path, fragment and query. The module `names` validates their contents.
//!
//! If a URI has several errors, the first in this order is reported: length, provider, mount and path, trailing slash,
//! fragment, query.

use std::borrow::Cow;
use std::num::NonZeroU64;

use memchr::memchr2;

use super::names::Context;
use super::{MAX_LENGTH, MAX_VERSION, Provider, SecretPrefix, SecretUri, end_of_mount, names};
use crate::error::{Code, Error, Result};

const VERSION_QUERY: &str = "?version=";

/// Parses the URI of one secret.
pub(super) fn parse_secret(text: &str, legacy: bool) -> Result<SecretUri> {
    let parts = Parts::split(text, legacy)?;
    secret_from_parts(&parts, text.len()).map_err(|error| redact_error(text, error))
}

fn secret_from_parts(parts: &Parts<'_>, length: usize) -> Result<SecretUri> {
    let (names, slash) = match parts.names.strip_suffix('/') {
        Some(names) => (names, true),
        None => (&*parts.names, false),
    };
    let mut out = parts.start_canonical_form(length);
    let mount_end = parts.push_mount_and_path(names, &mut out)?;
    let path_end = end_offset(&out);
    if slash {
        return Err(Error::new(Code::TrailingSlash));
    }
    if mount_end == path_end {
        return Err(Error::new(Code::InvalidUri).because("the path after the mount is missing"));
    }
    if let Some(fragment) = parts.fragment {
        if fragment.is_empty() {
            return Err(Error::new(Code::InvalidFragment).because("nothing follows the #"));
        }
        out.push('#');
        names::append_canonical(fragment, Context::Fragment, &mut out)?;
    }
    let fragment_end = end_offset(&out);
    let version = parts.query.map(parse_version).transpose()?;
    if let Some((digits, _)) = version {
        out.push_str(VERSION_QUERY);
        out.push_str(digits);
    }
    let version = version.map(|(_, number)| number);
    Ok(SecretUri {
        text: finish_canonical_form(out)?,
        mount_end,
        path_end,
        fragment_end,
        provider: parts.provider,
        version,
    })
}

/// Parses a prefix. Its canonical form ends in a slash or, if allowed, a wildcard.
pub(super) fn parse_prefix(text: &str, legacy: bool, allow_wildcard: bool) -> Result<SecretPrefix> {
    let parts = Parts::split(text, legacy)?;
    prefix_from_parts(&parts, text.len(), allow_wildcard).map_err(|error| redact_error(text, error))
}

fn prefix_from_parts(parts: &Parts<'_>, length: usize, allow_wildcard: bool) -> Result<SecretPrefix> {
    let starless = if allow_wildcard { parts.names.strip_suffix("/*") } else { None };
    let names = starless.or_else(|| parts.names.strip_suffix('/')).unwrap_or(&parts.names);
    let mut out = parts.start_canonical_form(length + 1);
    let mount_end = parts.push_mount_and_path(names, &mut out)?;
    let path_end = end_offset(&out);
    if parts.fragment.is_some() {
        let error = Error::new(Code::FragmentNotAllowed).because("a prefix names secrets, not a key in one");
        return Err(error.with_advice("remove the # and the key"));
    }
    if let Some(query) = parts.query {
        parse_version(query)?;
        return Err(Error::new(Code::VersionNotAllowed).because("a prefix has no versions"));
    }
    let wildcard = starless.is_some();
    out.push_str(if wildcard { "/*" } else { "/" });
    Ok(SecretPrefix { text: finish_canonical_form(out)?, mount_end, path_end, provider: parts.provider, wildcard })
}

/// Returns `error`, unless `text` has `user:password@` before the mount, like a database URL. In that case `error`
/// might quote the password, so an error that quotes nothing is returned instead.
fn redact_error(text: &str, error: Error) -> Error {
    let names = text.split_once("://").map_or("", |(_, names)| names);
    if has_password(names) { embedded_password_error() } else { error }
}

/// Returns `true` if `names` looks like `user:password@mount/path`. The password may contain any character.
pub(super) fn has_password(names: &str) -> bool {
    let rest = names.split_once(':').filter(|(user, _)| !user.contains('/'));
    rest.is_some_and(|(_, rest)| rest.contains('@'))
}

/// Returns `true` if errors may quote `text`. Anything but a baokit URI could be a secret that was passed by mistake.
pub(crate) fn is_safe_to_show(text: &str) -> bool {
    let is_ours = |scheme: &str| scheme.starts_with("openbao+") || scheme.starts_with("hashicorp+");
    text.len() <= MAX_LENGTH
        && text.split_once("://").is_some_and(|(scheme, names)| is_ours(scheme) && !has_password(names))
}

pub(super) fn embedded_password_error() -> Error {
    let reason = "it contains a user and a password; the client's settings hold the credential, not the URI";
    Error::new(Code::InvalidUri).because(reason)
}

/// Builds a URI from validated parts.
pub(super) fn assemble(provider: Provider, mount: &str, path: &str) -> Result<SecretUri> {
    let text = format!("{}{mount}/{path}", provider.prefix());
    let path_end = end_offset(&text);
    let mount_end = end_of_mount(provider, mount.len());
    Ok(SecretUri {
        text: finish_canonical_form(text)?,
        mount_end,
        path_end,
        fragment_end: path_end,
        provider,
        version: None,
    })
}

/// Boxes a finished canonical form. Fails if it exceeds [`MAX_LENGTH`], because it could not be parsed again.
pub(super) fn finish_canonical_form(text: String) -> Result<Box<str>> {
    check_length(text.len())?;
    Ok(text.into_boxed_str())
}

/// Rejects a length above [`MAX_LENGTH`].
#[inline]
pub(super) fn check_length(length: usize) -> Result<()> {
    if length <= MAX_LENGTH {
        return Ok(());
    }
    let reason = format!("it has {length} bytes with its escapes; {MAX_LENGTH} are allowed");
    Err(Error::new(Code::UriTooLong).because(reason))
}

/// Returns the length of `text` as a `u16` offset. It always fits, because the input has at most [`MAX_LENGTH`] bytes
/// and escaping at most triples that. [`finish_canonical_form`] later rejects a canonical form that exceeds
/// [`MAX_LENGTH`].
fn end_offset(text: &str) -> u16 {
    u16::try_from(text.len()).unwrap_or(u16::MAX)
}

/// A URI split into its parts, not yet validated.
struct Parts<'a> {
    provider: Provider,
    /// The mount and the path, as in `secret/app/api`.
    names: Cow<'a, str>,
    fragment: Option<&'a str>,
    query: Option<&'a str>,
}

impl<'a> Parts<'a> {
    fn split(text: &'a str, legacy: bool) -> Result<Self> {
        check_length(text.len())?;
        let text = if legacy { text.trim_ascii() } else { text };
        let (provider, rest) = Provider::split_scheme(text)?;
        let end = memchr2(b'#', b'?', rest.as_bytes());
        let (names, tail) = end.and_then(|end| rest.split_at_checked(end)).unwrap_or((rest, ""));
        let (fragment, query) = if let Some(tail) = tail.strip_prefix('#') {
            let (fragment, query) = split_before(tail, |byte| byte == b'?');
            (Some(fragment), query.strip_prefix('?'))
        } else if let Some(tail) = tail.strip_prefix('?') {
            let (query, fragment) = split_before(tail, |byte| byte == b'#');
            (fragment.strip_prefix('#'), Some(query))
        } else {
            (None, None)
        };
        let names = if legacy { collapse_slashes(names) } else { names.into() };
        Ok(Self { provider, names, fragment, query })
    }

    /// Starts the canonical form with the provider prefix.
    fn start_canonical_form(&self, capacity: usize) -> String {
        let mut out = String::with_capacity(capacity);
        out.push_str(self.provider.prefix());
        out
    }

    /// Validates `names` (the mount and path) and appends their canonical form to `out`. Returns the offset at which
    /// the first segment ends. That segment is the mount, unless `ParseOptions::mounts` or the tenant guard lists a
    /// multi-segment mount.
    fn push_mount_and_path(&self, names: &str, out: &mut String) -> Result<u16> {
        if self.names.is_empty() {
            return Err(Error::new(Code::InvalidUri).because("the mount is missing"));
        }
        let start = out.len();
        names::append_canonical(names, Context::Uri, out)?;
        let mut has_at = false;
        let mount = out.bytes().skip(start).position(|byte| {
            has_at |= byte == b'@';
            byte == b'/'
        });
        let end = mount.map_or(out.len(), |length| start + length);
        if has_at && has_password(out.get(start..end).unwrap_or_default()) {
            return Err(embedded_password_error());
        }
        Ok(u16::try_from(end).unwrap_or(u16::MAX))
    }
}

/// Splits `text` before the first delimiter. Delimiters must be ASCII.
fn split_before(text: &str, is_delimiter: impl Fn(u8) -> bool) -> (&str, &str) {
    let end = text.bytes().position(is_delimiter).unwrap_or(text.len());
    text.split_at_checked(end).unwrap_or((text, ""))
}

/// Rejects a second `#` or `?`, because parsers disagree on whether a fragment or a query follows it.
fn reject_delimiters(query: &str) -> Result<()> {
    match query.bytes().find(|byte| matches!(byte, b'#' | b'?')) {
        None => Ok(()),
        Some(b'#') => Err(Error::new(Code::InvalidFragment).because("a second #; inside a name it is written %23")),
        Some(_) => Err(Error::new(Code::AmbiguousQuery).because("a second ?; inside a name it is written %3F")),
    }
}

/// Parses the version from a query. Returns its digits, which are already canonical, and its value.
fn parse_version(query: &str) -> Result<(&str, NonZeroU64)> {
    reject_delimiters(query)?;
    let ambiguous = |reason| Error::new(Code::AmbiguousQuery).because(reason);
    let mut digits = None;
    for pair in query.split('&') {
        let (key, value) = split_before(pair, |byte| byte == b'=');
        match key {
            "version" if digits.replace(value.strip_prefix('=').unwrap_or_default()).is_none() => {}
            "version" => return Err(ambiguous("version is given twice")),
            "" => return Err(ambiguous("an empty query, or an empty key in it")),
            _ => return Err(ambiguous("an unknown query key").about(names::excerpt(key))),
        }
    }
    let digits = digits.unwrap_or_default();
    let canonical = !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit());
    let number = if canonical { digits.parse().ok() } else { None };
    let number = number.filter(|number: &NonZeroU64| number.get() <= MAX_VERSION);
    Ok((digits, number.ok_or_else(|| Error::new(Code::InvalidVersion).about(names::excerpt(query)))?))
}

/// Collapses repeated slashes and removes leading ones.
fn collapse_slashes(names: &str) -> Cow<'_, str> {
    if !names.starts_with('/') && !names.contains("//") {
        return names.into();
    }
    let mut collapsed = String::with_capacity(names.len());
    for name in names.split('/').filter(|name| !name.is_empty()) {
        collapsed.push_str(name);
        collapsed.push('/');
    }
    if !names.ends_with('/') {
        collapsed.pop();
    }
    collapsed.into()
}
