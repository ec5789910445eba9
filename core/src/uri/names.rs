//! The one place that decides which characters a name may have, and how it is written.
//!
//! A *name* is a path segment, a mount or a piece of a fragment. Its canonical text is ASCII: the characters of
//! [`PLAIN`] stand for themselves, everything else is percent-encoded in upper case from the UTF-8 bytes. The same text
//! goes onto the wire, so nothing is encoded twice, and URL parsers leave it unchanged.
//!
//! In a URI, characters such as `?` must be escaped, since they mean something else there. In a mount or path that is
//! given on its own, `%XX` is an escape, and everything else stands for itself.

use std::borrow::Cow;

use percent_encoding::{percent_decode_str, percent_encode_byte};

use super::characters;
use crate::error::{Code, Error, Result};

/// Longest piece of a malformed name that an error repeats, in characters.
const MAX_EXCERPT: usize = 48;

/// Why a name is refused.
#[derive(Clone, Copy)]
struct Fault(Code, &'static str);

impl Fault {
    const fn illegal(reason: &'static str) -> Self {
        Self(Code::IllegalSegment, reason)
    }
}

/// The bytes that stand for themselves in canonical names: RFC 3986's unreserved characters, `:`, `@` and those
/// sub-delimiters that Go leaves alone as well. When a standby redirects, it writes the path with Go's escapes. So what
/// Go escapes, such as `(`, is escaped here as well, or the redirect would seem to have another path. It is a table for
/// speed, since every byte of every path is looked up.
const PLAIN: [bool; 256] = {
    let mut table = [false; 256];
    let mut rest: &mut [bool] = &mut table;
    let mut byte = 0_u8;
    while let [is_plain, tail @ ..] = rest {
        *is_plain = byte.is_ascii_alphanumeric()
            || matches!(byte, b'-' | b'.' | b'_' | b'~')
            || matches!(byte, b'$' | b'&' | b'+' | b',' | b';' | b'=')
            || matches!(byte, b':' | b'@');
        rest = tail;
        byte = byte.wrapping_add(1);
    }
    table
};

fn is_plain(byte: u8) -> bool {
    PLAIN.get(usize::from(byte)).copied().unwrap_or_default()
}

/// Where a name stands. It decides which characters must be escaped, and errors mention it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    /// Mount and path in a URI.
    Uri,
    Fragment,
    /// A mount that is given on its own, outside a URI. So are the next two.
    Mount,
    Secret,
    /// The path of any request. People often append a query, so its error explains what to do.
    Api,
}

/// Checks one or several names, separated by single slashes, and appends their canonical text.
pub(super) fn append(raw: &str, place: Place, out: &mut String) -> Result<()> {
    let start = out.len();
    let (mut rest, mut has_backslash) = (raw, false);
    loop {
        // Nearly always nothing needs an escape, and the first round copies everything.
        let run = rest.bytes().take_while(|byte| is_plain(*byte) || *byte == b'/').count();
        let (plain, other) = rest.split_at_checked(run).unwrap_or((rest, ""));
        out.push_str(plain);
        if other.is_empty() {
            break;
        }
        rest = append_char(other, place, out).map_err(|fault| refusal(raw, other, place, fault))?;
        has_backslash |= out.ends_with(BACKSLASH);
    }
    let names = out.get(start..).unwrap_or_default();
    let checked = refuse_dots_and_empty(names)
        .and_then(|()| if has_backslash { refuse_dots_at_backslashes(names) } else { Ok(()) });
    checked.map_err(|reason| error(Code::IllegalSegment, place, raw).because(reason))
}

const DOTS: &str = "a name may not be . or ..";

/// A backslash in canonical text. Some proxies read it as a slash.
const BACKSLASH: &str = "%5C";

fn refuse_dots_at_backslashes(names: &str) -> Result<(), &'static str> {
    let has_dots = names.replace(BACKSLASH, "/").split('/').any(|name| matches!(name, "." | ".."));
    if has_dots { Err(DOTS) } else { Ok(()) }
}

/// Refuses empty names, `.` and `..`: a URL parser would remove them, and so change the path.
fn refuse_dots_and_empty(names: &str) -> Result<(), &'static str> {
    const EMPTY: &str = "an empty name: a slash too many, or a missing name";
    // The last four bytes: a name that is empty, `.` or `..` fits in there with both its slashes.
    let mut last = u32::from(b'/');
    let check = |last: u32| match last.to_be_bytes() {
        [_, _, b'/', b'/'] => Err(EMPTY),
        [_, b'/', b'.', b'/'] | [b'/', b'.', b'.', b'/'] => Err(DOTS),
        _ => Ok(()),
    };
    for byte in names.bytes() {
        last = last << 8 | u32::from(byte);
        if byte == b'/' {
            check(last)?;
        }
    }
    check(last << 8 | u32::from(b'/'))
}

/// Appends the character that `text` begins with, written raw or as escapes, and returns the rest.
fn append_char<'a>(text: &'a str, place: Place, out: &mut String) -> Result<&'a str, Fault> {
    let in_uri = matches!(place, Place::Uri | Place::Fragment);
    let (character, rest) = if text.starts_with('%') && (in_uri || is_escape(text)) {
        let (character, rest) = unescape_char(text)?;
        if matches!(character, '/' | '.') {
            return Err(Fault::illegal("an escaped slash or dot"));
        }
        (character, rest)
    } else {
        let mut characters = text.chars();
        let character = characters.next().unwrap_or_default();
        match character {
            ' ' if in_uri => return Err(Fault::illegal("white space; a space inside a name is written %20")),
            '\\' if in_uri => return Err(Fault::illegal("a backslash; inside a name it is written %5C")),
            '*' if in_uri => return Err(Fault(Code::InvalidWildcard, "a * here; inside a name it is written %2A")),
            '?' if place == Place::Api => {
                return Err(Fault::illegal("a query, which `send` takes separately; inside a name a ? is %3F"));
            }
            '?' | '#' if place != Place::Secret => {
                return Err(Fault::illegal("a ? or #; inside a name they are written %3F and %23"));
            }
            _ => (character, characters.as_str()),
        }
    };
    if let Some(reason) = characters::refused(character) {
        return Err(Fault::illegal(reason));
    }
    if u8::try_from(character).is_ok_and(is_plain) {
        out.push(character);
    } else {
        let mut buffer = [0; 4];
        character.encode_utf8(&mut buffer).bytes().for_each(|byte| out.push_str(percent_encode_byte(byte)));
    }
    Ok(rest)
}

/// Whether a text begins with `%` and two hexadecimal digits.
fn is_escape(text: &str) -> bool {
    matches!(text.as_bytes(), [b'%', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit())
}

/// Escapes plain text for a mount or path that is given on its own: a `%` that would begin an escape becomes `%25`, and
/// nothing else changes.
///
/// What baokit returns, such as the names of a list or [`SecretUri::path`](super::SecretUri::path), is escaped already.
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
        if character == '%' && name.get(at..).is_some_and(is_escape) {
            text.push_str("25");
        }
    }
    text.into()
}

/// Undoes [`escape`]: the name as OpenBao knows it, to show or compare it. A text whose escapes aren't UTF-8 is
/// returned unchanged.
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

/// Canonical text in the notation of mounts and paths that are given on their own; see [`path`](super::path).
pub(super) fn in_path_notation(canonical: &str, place: Place) -> Cow<'_, str> {
    match unescape(canonical) {
        Cow::Borrowed(plain) => plain.into(),
        Cow::Owned(plain) if place == Place::Secret => escape(&plain).into_owned().into(),
        Cow::Owned(plain) => escape(&plain).replace('?', "%3F").replace('#', "%23").into(),
    }
}

/// Decodes the one character that the escapes at the start of `text` spell.
fn unescape_char(text: &str) -> Result<(char, &str), Fault> {
    const NOT_UTF8: Fault = Fault::illegal("escapes that are not UTF-8");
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
    let spelt = bytes.get(..length).and_then(|bytes| std::str::from_utf8(bytes).ok());
    let character = spelt.and_then(|spelt| spelt.chars().next()).ok_or(NOT_UTF8)?;
    Ok((character, rest))
}

/// Decodes the `%XX` that `text` begins with.
fn unescape_byte(text: &str) -> Result<(u8, &str), Fault> {
    let mut bytes = text.bytes().skip(1).map(|byte| char::from(byte).to_digit(16));
    let (Some(Some(high)), Some(Some(low))) = (bytes.next(), bytes.next()) else {
        return Err(Fault::illegal(
            "a % that is not followed by two hexadecimal digits; a percent sign is written %25",
        ));
    };
    let byte = u8::try_from(high * 16 + low).unwrap_or_default();
    Ok((byte, text.get(3..).unwrap_or_default()))
}

/// The error for the first character of `rest`, which is the part of `raw` that was not read.
fn refusal(raw: &str, rest: &str, place: Place, Fault(code, reason): Fault) -> Error {
    let code = match (place, rest.bytes().next()) {
        (Place::Fragment, Some(b'#')) => Code::InvalidFragment,
        (Place::Fragment, Some(b'?')) => Code::AmbiguousQuery,
        _ => code,
    };
    let (before, after) = raw.split_at_checked(raw.len().saturating_sub(rest.len())).unwrap_or((raw, ""));
    let head = before.rsplit('/').next().unwrap_or_default();
    let tail = after.split('/').next().unwrap_or_default();
    error(code, place, &format!("{head}{tail}")).because(reason)
}

fn error(code: Code, place: Place, text: &str) -> Error {
    let place = match place {
        Place::Mount => "mount",
        Place::Uri | Place::Secret | Place::Api => "path",
        Place::Fragment => "fragment",
    };
    Error::new(code).about(format!("{place} \"{}\"", excerpt(text)))
}

/// The caller's text as errors repeat it: cut short, with control characters and all but ASCII escaped.
pub(crate) fn excerpt(text: &str) -> String {
    let mut excerpt: String = text.chars().take(MAX_EXCERPT).flat_map(char::escape_default).collect();
    if text.chars().nth(MAX_EXCERPT).is_some() {
        excerpt.push_str("...");
    }
    excerpt
}
