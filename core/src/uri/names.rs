//! Validation and encoding of names.
//!
//! A *name* is a segment of a path, mount or fragment. Its canonical form is ASCII: the characters in [`PLAIN_BYTES`]
//! are literal, and all others are percent-encoded as UTF-8 with upper-case hex digits. The same form is sent on the
//! wire, so nothing is encoded twice, and URL parsers leave it unchanged.
//!
//! In a URI, reserved characters such as `?` must be escaped. In a standalone mount or path, `%XX` is an escape and
//! everything else is literal.

use std::borrow::Cow;

use percent_encoding::{percent_decode_str, percent_encode_byte};

use super::characters;
use crate::error::{Code, Error, Result};

/// The maximum number of characters of a malformed name that an error quotes.
const MAX_EXCERPT_CHARS: usize = 48;

/// Why a name is rejected.
#[derive(Clone, Copy)]
struct NameError(Code, &'static str);

impl NameError {
    const fn illegal(reason: &'static str) -> Self {
        Self(Code::IllegalSegment, reason)
    }
}

/// The bytes that stay unescaped in canonical paths: RFC 3986's unreserved characters, `:`, `@`, the `/` between names,
/// and the sub-delimiters that Go doesn't escape. Characters that Go does escape, such as `(`, must be escaped here too.
/// A standby escapes the path in its redirects with Go's rules, and any difference would look like a redirect to another
/// path. This is a lookup table because every byte of every path is checked.
const PLAIN_BYTES: [bool; 256] = {
    let mut table = [false; 256];
    let mut rest: &mut [bool] = &mut table;
    let mut byte = 0_u8;
    while let [is_plain, tail @ ..] = rest {
        *is_plain = byte.is_ascii_alphanumeric()
            || matches!(byte, b'-' | b'.' | b'_' | b'~')
            || matches!(byte, b'$' | b'&' | b'+' | b',' | b';' | b'=')
            || matches!(byte, b':' | b'@' | b'/');
        rest = tail;
        byte = byte.wrapping_add(1);
    }
    table
};

fn is_plain(byte: u8) -> bool {
    PLAIN_BYTES.get(usize::from(byte)).copied().unwrap_or_default()
}

/// Where a name appears. This determines which characters must be escaped, and how errors refer to the name.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Context {
    /// Mount and path in a URI.
    Uri,
    Fragment,
    /// A mount outside a URI, as passed to `Client::kv2`.
    Mount,
    /// A secret's path outside a URI.
    Secret,
    /// The path of a raw request. Users often append a query, so the error for `?` explains how to pass one.
    Api,
}

/// Validates one or more names, separated by single slashes, and appends their canonical form.
pub(super) fn append_canonical(raw: &str, context: Context, out: &mut String) -> Result<()> {
    let illegal = |reason| name_error(Code::IllegalSegment, context, raw).because(reason);
    // Usually nothing needs escaping.
    if raw.bytes().all(is_plain) {
        out.push_str(raw);
        return reject_dots_and_empty(raw).map_err(illegal);
    }
    let start = out.len();
    let mut rest = raw;
    let mut has_backslash = false;
    loop {
        let run = rest.bytes().position(|byte| !is_plain(byte)).unwrap_or(rest.len());
        let (plain, other) = rest.split_at_checked(run).unwrap_or((rest, ""));
        out.push_str(plain);
        if other.is_empty() {
            break;
        }
        rest = append_char(other, context, out).map_err(|cause| invalid_character_error(raw, other, context, cause))?;
        has_backslash |= out.ends_with(ESCAPED_BACKSLASH);
    }
    let names = out.get(start..).unwrap_or_default();
    let checked = reject_dots_and_empty(names)
        .and_then(|()| if has_backslash { reject_backslash_traversal(names) } else { Ok(()) });
    checked.map_err(illegal)
}

const DOTS_REASON: &str = "a name may not be . or ..";

/// A backslash in canonical form. Some proxies treat it as a slash.
const ESCAPED_BACKSLASH: &str = "%5C";

/// Rejects `.` and `..` that backslashes delimit, as in `a\..\b`. A proxy that treats a backslash as a slash would
/// resolve them and change the path.
fn reject_backslash_traversal(names: &str) -> Result<(), &'static str> {
    let has_dots = names.replace(ESCAPED_BACKSLASH, "/").split('/').any(|name| matches!(name, "." | ".."));
    if has_dots { Err(DOTS_REASON) } else { Ok(()) }
}

/// Rejects empty names, `.` and `..`, which a URL parser would remove, changing the path.
fn reject_dots_and_empty(names: &str) -> Result<(), &'static str> {
    const EMPTY_REASON: &str = "an empty name: an extra slash, or a missing name";
    names.as_bytes().split(|byte| *byte == b'/').try_for_each(|name| match name {
        b"" => Err(EMPTY_REASON),
        b"." | b".." => Err(DOTS_REASON),
        _ => Ok(()),
    })
}

/// Appends the first character of `text`, which may be raw or escaped, and returns the rest.
fn append_char<'a>(text: &'a str, context: Context, out: &mut String) -> Result<&'a str, NameError> {
    let in_uri = matches!(context, Context::Uri | Context::Fragment);
    let (character, rest) = if text.starts_with('%') && (in_uri || starts_with_escape(text)) {
        let (character, rest) = unescape_char(text)?;
        if matches!(character, '/' | '.') {
            return Err(NameError::illegal("an escaped slash or dot"));
        }
        (character, rest)
    } else {
        let mut characters = text.chars();
        let character = characters.next().unwrap_or_default();
        match character {
            ' ' if in_uri => return Err(NameError::illegal("white space; a space inside a name is written %20")),
            '\\' if in_uri => return Err(NameError::illegal("a backslash; inside a name it is written %5C")),
            '*' if in_uri => {
                return Err(NameError(Code::InvalidWildcard, "an unexpected *; inside a name it is written %2A"));
            }
            '?' if context == Context::Api => {
                return Err(NameError::illegal("a query, which `send` takes separately; inside a name a ? is %3F"));
            }
            '?' | '#' if context != Context::Secret => {
                return Err(NameError::illegal("a ? or #; inside a name they are written %3F and %23"));
            }
            _ => (character, characters.as_str()),
        }
    };
    if let Some(reason) = characters::rejection_reason(character) {
        return Err(NameError::illegal(reason));
    }
    if u8::try_from(character).is_ok_and(is_plain) {
        out.push(character);
    } else {
        let mut buffer = [0; 4];
        character.encode_utf8(&mut buffer).bytes().for_each(|byte| out.push_str(percent_encode_byte(byte)));
    }
    Ok(rest)
}

/// Returns `true` if `text` starts with `%` and two hexadecimal digits.
fn starts_with_escape(text: &str) -> bool {
    matches!(text.as_bytes(), [b'%', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit())
}

/// Escapes a literal name for use in a standalone mount or path. A `%` that would start an escape becomes `%25`, and
/// nothing else changes.
///
/// Names returned by baokit, such as list entries or [`SecretUri::path`](super::SecretUri::path), are already escaped.
/// To put a name into a URI, use [`join`](super::join()).
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::{escape, path::SecretPath};
///
/// assert_eq!(escape("bob%40x.test"), "bob%2540x.test");
/// assert_eq!(escape("100% of C:\\*"), "100% of C:\\*");
/// assert_eq!(SecretPath::parse(&escape("a%20b")).unwrap().wire(), "a%2520b");
/// ```
#[must_use]
pub fn escape(name: &str) -> Cow<'_, str> {
    if !name.contains('%') {
        return name.into();
    }
    let mut text = String::with_capacity(name.len() + 2);
    for (at, character) in name.char_indices() {
        text.push(character);
        if character == '%' && name.get(at..).is_some_and(starts_with_escape) {
            text.push_str("25");
        }
    }
    text.into()
}

/// Reverses [`escape`], returning the name as OpenBao stores it, for display or comparison. If the escapes aren't valid
/// UTF-8, `text` is returned unchanged.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::unescape;
///
/// assert_eq!(unescape("bob%2540x.test"), "bob%40x.test");
/// assert_eq!(unescape("100%"), "100%");
/// ```
#[must_use]
pub fn unescape(text: &str) -> Cow<'_, str> {
    percent_decode_str(text).decode_utf8().unwrap_or(text.into())
}

/// Converts the canonical form to the notation of standalone mounts and paths; see [`path`](super::path).
pub(super) fn to_path_notation(canonical: &str, context: Context) -> Cow<'_, str> {
    match unescape(canonical) {
        Cow::Borrowed(plain) => plain.into(),
        Cow::Owned(plain) if context == Context::Secret => escape(&plain).into_owned().into(),
        Cow::Owned(plain) => escape(&plain).replace('?', "%3F").replace('#', "%23").into(),
    }
}

/// Decodes one percent-encoded character at the start of `text`.
fn unescape_char(text: &str) -> Result<(char, &str), NameError> {
    const NOT_UTF8: NameError = NameError::illegal("escapes that are not UTF-8");
    let (first, mut rest) = unescape_byte(text)?;
    let length = match first {
        ..0x80 => 1,
        0xC2..=0xDF => 2,
        0xE0..=0xEF => 3,
        0xF0..=0xF4 => 4,
        _ => return Err(NOT_UTF8),
    };
    let mut bytes = [first, 0, 0, 0];
    for slot in bytes.iter_mut().take(length).skip(1) {
        if !rest.starts_with('%') {
            return Err(NOT_UTF8);
        }
        (*slot, rest) = unescape_byte(rest)?;
    }
    let decoded = bytes.get(..length).and_then(|bytes| std::str::from_utf8(bytes).ok());
    let character = decoded.and_then(|decoded| decoded.chars().next()).ok_or(NOT_UTF8)?;
    Ok((character, rest))
}

/// Decodes the `%XX` at the start of `text`.
fn unescape_byte(text: &str) -> Result<(u8, &str), NameError> {
    let mut bytes = text.bytes().skip(1).map(|byte| char::from(byte).to_digit(16));
    let (Some(Some(high)), Some(Some(low))) = (bytes.next(), bytes.next()) else {
        return Err(NameError::illegal(
            "a % that is not followed by two hexadecimal digits; a percent sign is written %25",
        ));
    };
    let byte = u8::try_from(high * 16 + low).unwrap_or_default();
    Ok((byte, text.get(3..).unwrap_or_default()))
}

/// Builds the error for an invalid character. `raw` is the whole input, and `rest` is the part of it that starts at
/// that character. The error quotes only the segment that contains the character.
fn invalid_character_error(raw: &str, rest: &str, context: Context, NameError(code, reason): NameError) -> Error {
    let code = match (context, rest.bytes().next()) {
        (Context::Fragment, Some(b'#')) => Code::InvalidFragment,
        (Context::Fragment, Some(b'?')) => Code::AmbiguousQuery,
        _ => code,
    };
    let (before, after) = raw.split_at_checked(raw.len().saturating_sub(rest.len())).unwrap_or((raw, ""));
    let head = before.rsplit('/').next().unwrap_or_default();
    let tail = after.split('/').next().unwrap_or_default();
    name_error(code, context, &format!("{head}{tail}")).because(reason)
}

fn name_error(code: Code, context: Context, text: &str) -> Error {
    let context = match context {
        Context::Mount => "mount",
        Context::Uri | Context::Secret | Context::Api => "path",
        Context::Fragment => "fragment",
    };
    Error::new(code).about(format!("{context} \"{}\"", excerpt(text)))
}

/// Prepares user input for an error message: truncates it, and escapes control and non-ASCII characters.
pub(crate) fn excerpt(text: &str) -> String {
    let mut excerpt: String = text.chars().take(MAX_EXCERPT_CHARS).flat_map(char::escape_default).collect();
    if text.chars().nth(MAX_EXCERPT_CHARS).is_some() {
        excerpt.push_str("...");
    }
    excerpt
}
