//! Parsers for setting values. Each rejects invalid input instead of falling back to a default.

use std::cell::RefCell;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::error::{Code, Error};

/// Parses `true`/`false`, `1`/`0`, `yes`/`no` or `on`/`off`, ignoring case.
pub fn boolean(text: &str) -> Result<bool, &'static str> {
    const TRUE: [&str; 4] = ["true", "1", "yes", "on"];
    const FALSE: [&str; 4] = ["false", "0", "no", "off"];
    let is_one_of = |words: [&str; 4]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_one_of(TRUE) {
        Ok(true)
    } else if is_one_of(FALSE) {
        Ok(false)
    } else {
        Err("a boolean must be true or false, 1 or 0, yes or no, on or off, without whitespace")
    }
}

/// Parses a command's argument such as `90s` or `1h 30m`. Returns `None` if it is invalid, or longer than any real one.
#[doc(hidden)]
#[must_use]
pub fn period(text: &str) -> Option<Duration> {
    // humantime panics if the sum is exactly 2^64 seconds. These limits keep it far below that.
    const MAX_LENGTH: usize = 64;
    const MAX_DIGITS: usize = 10;
    let follows_huge_number = |(position, _): (usize, &str)| {
        let (before, unit) = text.split_at_checked(position).unwrap_or_default();
        let number = before.rsplit(char::is_alphabetic).next().unwrap_or_default();
        let digits = number.bytes().take_while(|byte| *byte != b'.').filter(u8::is_ascii_digit).count();
        let is_below_a_second = ["n", "u", "µ", "ms", "mil"].iter().any(|start| unit.starts_with(start));
        digits > MAX_DIGITS && !is_below_a_second
    };
    if text.len() > MAX_LENGTH || text.match_indices(char::is_alphabetic).any(follows_huge_number) {
        return None;
    }
    humantime::parse_duration(text).ok()
}

/// Parses a boolean variable of OpenBao's Go client, which also accepts `t` and `f`.
pub(super) fn go_boolean(text: &str) -> Result<bool, &'static str> {
    match text {
        "t" | "T" => Ok(true),
        "f" | "F" => Ok(false),
        _ => boolean(text),
    }
}

/// Parses a decimal integer without sign or leading zeros.
pub fn whole(text: &str) -> Result<usize, &'static str> {
    let number = if is_canonical_integer(text) { text.parse().ok() } else { None };
    number.ok_or("a whole number must be decimal digits, without sign, whitespace or leading zeros")
}

/// Parses a duration: seconds such as `30` or `2.5`, or numbers with units such as `60s`, `2m` or `1h30m`.
pub fn seconds(text: &str) -> Result<Duration, &'static str> {
    const REASON: &str =
        "a duration must be in seconds (30, 2.5) or have units (500ms, 60s, 2m, 1h30m), without whitespace";
    if let Some(time) = plain_seconds(text) {
        return Ok(time);
    }
    let mut rest = text;
    let mut sum = Duration::ZERO;
    // Each round consumes one number and its unit: `1h`, and then `30m`.
    while !rest.is_empty() {
        let (number, after_number) = split_before(rest, |c| !c.is_ascii_digit() && c != '.');
        let (unit, next) = split_before(after_number, |c| c.is_ascii_digit());
        let factor = match unit {
            "ms" | "s" => 1,
            "m" => 60,
            "h" => 3600,
            "d" => 86_400,
            _ => return Err(REASON),
        };
        let part = plain_seconds(number).and_then(|part| part.checked_mul(factor)).ok_or(REASON)?;
        sum = sum.checked_add(if unit == "ms" { part / 1000 } else { part }).ok_or(REASON)?;
        rest = next;
    }
    if text.is_empty() { Err(REASON) } else { Ok(sum) }
}

/// Formats a number of seconds so that [`seconds`] can parse it. An invalid number is mapped to a value above every
/// limit, so that the resulting error states the limits.
#[must_use]
pub fn seconds_text(seconds: f64) -> String {
    format!("{:.9}", if (0.0..1e9).contains(&seconds) { seconds } else { 1e9 })
}

/// Splits `text` before the first character for which `end` returns `true`, or at its end.
fn split_before(text: &str, end: fn(char) -> bool) -> (&str, &str) {
    text.split_at_checked(text.find(end).unwrap_or(text.len())).unwrap_or((text, ""))
}

/// Parses a number of seconds with up to nine decimal places.
fn plain_seconds(text: &str) -> Option<Duration> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    if !is_canonical_integer(whole) || !(1..=9).contains(&decimals.len()) || !is_digits(decimals) {
        return None;
    }
    // Pad the decimals to nanoseconds: the `5` of `2.5` becomes `500000000`.
    Some(Duration::new(whole.parse().ok()?, format!("{decimals:0<9}").parse().ok()?))
}

/// What some editors put at the start of a UTF-8 file.
#[doc(hidden)]
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Removes a leading byte-order mark. There are several if a tool kept the old one when it added its own.
#[doc(hidden)]
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.trim_start_matches(BYTE_ORDER_MARK)
}

/// Strips what files and shells leave around a value: a byte-order mark, trailing newlines, and enclosing quotes along
/// with any whitespace outside them.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::parse;
///
/// assert_eq!(parse::plain("\u{feff}\"secret\" \r\n"), Ok("secret"));
/// assert_eq!(parse::plain("it's"), Ok("it's"));
/// assert!(parse::plain("\"secret").is_err());
/// ```
///
/// # Errors
/// Fails if the value has an unmatched opening or closing quote.
pub fn plain(text: &str) -> Result<&str, &'static str> {
    let text = without_mark(text).trim_end_matches(['\r', '\n']);
    let bare = text.trim_matches([' ', '\t']);
    for quote in ['"', '\''] {
        let begins = bare.starts_with(quote);
        let ends = bare.ends_with(quote);
        let count = bare.matches(quote).count();
        if begins && ends && count == 2 {
            return Ok(bare.trim_matches(quote));
        }
        // An odd number of quotes means that one is missing, as in `"secret`. Paired quotes, as in `a "b"`, are part of
        // the value.
        if (begins || ends) && count % 2 == 1 {
            return Err("it has a quote on one side only");
        }
    }
    Ok(text)
}

/// Calls `read` with a lookup that strips quotes and newlines from each value, using [`plain`]. If `plain` rejects a
/// value, the first such error is returned instead of the result of `read`. The error names the key.
///
/// The lookup also tries each key with a byte-order mark in front, because some tools treat the mark at the start of an
/// env file as part of the first key.
pub fn with_plain_values<T>(
    lookup: &dyn Fn(&str) -> Option<String>,
    read: impl FnOnce(&dyn Fn(&str) -> Option<String>) -> crate::Result<T>,
) -> crate::Result<T> {
    let plain_value = |key: &str| {
        let Some(value) = lookup(key).or_else(|| lookup(&format!("{BYTE_ORDER_MARK}{key}"))) else { return Ok(None) };
        match plain(&Zeroizing::new(value)) {
            Ok(value) => Ok(Some(value.to_owned())),
            Err(reason) => Err(Error::new(Code::InvalidSetting).about(key.to_owned()).because(reason)),
        }
    };
    with_fallible_lookup(plain_value, read)?
}

/// Calls `read` with a lookup that can't fail, and returns its result.
///
/// # Errors
/// The first error of `lookup`. `read` saw that value as unset, so its own result would hide the real cause.
#[doc(hidden)]
pub fn with_fallible_lookup<T, E>(
    lookup: impl Fn(&str) -> Result<Option<String>, E>,
    read: impl FnOnce(&dyn Fn(&str) -> Option<String>) -> T,
) -> Result<T, E> {
    let first_error = RefCell::new(None);
    let result = read(&|key| {
        lookup(key).unwrap_or_else(|error| {
            first_error.borrow_mut().get_or_insert(error);
            None
        })
    });
    first_error.into_inner().map_or(Ok(result), Err)
}

/// Splits a comma-separated list, stripping whitespace and quotes around each entry. Rejects empty entries.
pub fn list(text: &str) -> Result<Vec<&str>, &'static str> {
    let entries = text.split(',').map(|entry| plain(entry.trim_matches([' ', '\t'])));
    let entries: Vec<_> = entries.collect::<Result<_, _>>()?;
    if entries.contains(&"") {
        return Err("the list has an empty entry: check for an extra comma");
    }
    Ok(entries)
}

fn is_canonical_integer(text: &str) -> bool {
    is_digits(text) && (text == "0" || !text.starts_with('0'))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
