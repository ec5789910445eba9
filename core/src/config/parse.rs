//! Parsers for the text of settings. Each refuses what it doesn't understand; none has a default.

use std::cell::RefCell;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::error::{Code, Error};

/// Reads `true`/`false`, `1`/`0`, `yes`/`no`, `on`/`off`, in any case.
pub fn boolean(text: &str) -> Result<bool, &'static str> {
    const TRUE: [&str; 4] = ["true", "1", "yes", "on"];
    const FALSE: [&str; 4] = ["false", "0", "no", "off"];
    let among = |words: [&str; 4]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    match (among(TRUE), among(FALSE)) {
        (true, _) => Ok(true),
        (_, true) => Ok(false),
        _ => Err("a boolean is true or false, 1 or 0, yes or no, on or off, without blanks"),
    }
}

/// Parses a boolean variable of OpenBao's Go client, which also accepts `t` and `f`.
pub(super) fn go_boolean(text: &str) -> Result<bool, &'static str> {
    match text {
        "t" | "T" => Ok(true),
        "f" | "F" => Ok(false),
        _ => boolean(text),
    }
}

/// Reads a whole number: decimal digits without sign or leading zeros.
pub fn whole(text: &str) -> Result<usize, &'static str> {
    let number = if is_whole(text) { text.parse().ok() } else { None };
    number.ok_or("a whole number is written in decimal digits, without sign, blanks or leading zeros")
}

/// Reads a time: seconds such as `30` or `2.5`, or numbers with units such as `60s`, `2m` or `1h30m`.
pub fn seconds(text: &str) -> Result<Duration, &'static str> {
    const REASON: &str =
        "a time is a number of seconds such as 30 or 2.5, or has units, as 500ms, 60s, 2m or 1h30m have; no blanks";
    if let Some(time) = plain_seconds(text) {
        return Ok(time);
    }
    let (mut rest, mut sum) = (text, Duration::ZERO);
    while !rest.is_empty() {
        let (number, behind) = split(rest, |c| !c.is_ascii_digit() && c != '.');
        let (unit, next) = split(behind, |c| c.is_ascii_digit());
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

/// Formats a number of seconds so that [`seconds`] parses it. A number that can't be a duration becomes one beyond every
/// limit, so that the error names the limits.
#[must_use]
pub fn seconds_text(seconds: f64) -> String {
    format!("{:.9}", if (0.0..1e9).contains(&seconds) { seconds } else { 1e9 })
}

fn split(text: &str, end: fn(char) -> bool) -> (&str, &str) {
    text.split_at_checked(text.find(end).unwrap_or(text.len())).unwrap_or((text, ""))
}

/// A whole number, or one with up to nine decimals.
fn plain_seconds(text: &str) -> Option<Duration> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    if !is_whole(whole) || !(1..=9).contains(&decimals.len()) || !is_digits(decimals) {
        return None;
    }
    Some(Duration::new(whole.parse().ok()?, format!("{decimals:0<9}").parse().ok()?))
}

/// The value itself, without what files and shells leave around it: a byte-order mark, line breaks at the end, and a pair
/// of quotes with the blanks outside it.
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
/// Says that a quote stands on one side only.
pub fn plain(text: &str) -> Result<&str, &'static str> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_end_matches(['\r', '\n']);
    let bare = text.trim_matches([' ', '\t']);
    for quote in ['"', '\''] {
        let (begins, ends, count) = (bare.starts_with(quote), bare.ends_with(quote), bare.matches(quote).count());
        if begins && ends && count == 2 {
            return Ok(bare.trim_matches(quote));
        }
        if (begins || ends) && count % 2 == 1 {
            return Err("it has a quote on one side only");
        }
    }
    Ok(text)
}

/// Reads settings through a lookup that makes each value [`plain`]. The first value for which that fails is the error,
/// which names its key.
///
/// A key at the beginning of a file with a byte-order mark is found too: some programs take the mark for a part of it.
pub fn with_plain_values<T>(
    lookup: &dyn Fn(&str) -> Option<String>,
    read: impl FnOnce(&dyn Fn(&str) -> Option<String>) -> crate::Result<T>,
) -> crate::Result<T> {
    let fault = RefCell::new(None);
    let read = read(&|key| {
        let value = Zeroizing::new(lookup(key).or_else(|| lookup(&format!("\u{feff}{key}")))?);
        match plain(&value) {
            Ok(value) => Some(value.to_owned()),
            Err(reason) => {
                let error = Error::new(Code::InvalidSetting).about(key.to_owned()).because(reason);
                fault.borrow_mut().get_or_insert(error);
                None
            }
        }
    });
    fault.into_inner().map_or(read, Err)
}

/// Splits a comma-separated list, such as URLs or mounts. Blanks and quotes around an entry do not count, an empty entry is refused.
pub fn list(text: &str) -> Result<Vec<&str>, &'static str> {
    let entries = text.split(',').map(|entry| plain(entry.trim_matches([' ', '\t'])));
    let entries: Vec<_> = entries.collect::<Result<_, _>>()?;
    if entries.contains(&"") {
        return Err("an empty entry in the list: a comma too many, or nothing but blanks");
    }
    Ok(entries)
}

fn is_whole(text: &str) -> bool {
    is_digits(text) && (text == "0" || !text.starts_with('0'))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
