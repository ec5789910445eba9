//! OpenBao's timestamps: RFC 3339 in UTC, such as `2026-01-01T00:00:00.5Z`.

use std::time::{Duration, UNIX_EPOCH};

use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// Deserializes an RFC 3339 timestamp or an empty string, checking only its length and characters. This keeps
/// arbitrary server text out of errors and `Debug` output, which show timestamps.
pub(super) fn deserialize_timestamp<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    let is_legal = text.len() <= 35
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-' | b':' | b'.' | b'+' | b'T' | b'Z'));
    if is_legal { Ok(text) } else { Err(D::Error::custom("not a timestamp")) }
}

/// Parses a timestamp into the time since the Unix epoch. It rounds down to whole seconds, so that nothing is treated
/// as valid after its expiry.
///
/// Returns `None` for any other format, an invalid date, or a time before the epoch.
pub(super) fn parse_timestamp(text: &str) -> Option<Duration> {
    parse_exact_timestamp(text).map(|time| Duration::from_secs(time.as_secs()))
}

/// Like [`parse_timestamp`], without rounding.
pub(crate) fn parse_exact_timestamp(text: &str) -> Option<Duration> {
    // Reject an offset, a second `Z` and a dot without a fraction, all of which humantime would accept.
    text.strip_suffix('Z').filter(|time| !time.contains(['+', 'Z']) && !time.ends_with('.'))?;
    let (year, rest) = text.split_at_checked(4)?;
    let year = year.parse().ok().filter(|year| *year >= 1970)?;
    // On 32-bit Unix, humantime rejects times after 2038. To avoid that, parse the same date in 1970, or in 1972 for a
    // leap year, and then add the days of the years in between.
    let is_leap = days_before(year + 1) - days_before(year) == 366;
    let early_year = if is_leap { 1972 } else { 1970 };
    let early = humantime::parse_rfc3339(&format!("{early_year}{rest}")).ok()?.duration_since(UNIX_EPOCH).ok()?;
    let skipped_days = days_before(year) - days_before(early_year);
    Some(early + Duration::from_secs(skipped_days * 86_400))
}

/// Counts the days from the start of the year 1 to the start of `year`.
fn days_before(year: u64) -> u64 {
    let years = year - 1;
    years * 365 + years / 4 - years / 100 + years / 400
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_timestamp_and_truncates_fraction() {
        for (text, seconds) in [
            ("1970-01-01T00:00:00Z", 0),
            ("2026-01-01T00:00:00Z", 1_767_225_600),
            ("2026-11-27T20:34:50.043836936Z", 1_795_811_690),
            ("2000-02-29T23:59:59.9Z", 951_868_799),
            ("2024-12-31T23:59:60Z", 1_735_689_599),
            ("2100-03-01T00:00:00Z", 4_107_542_400),
            ("9999-12-31T23:59:59Z", 253_402_300_799),
        ] {
            assert_eq!(parse_timestamp(text), Some(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[test]
    fn parses_formatted_times_of_every_year() {
        // A step of 97 days and a second reaches every month, and leap days.
        for seconds in (0..253_402_300_800).step_by(97 * 86_400 + 1) {
            let time = Duration::from_secs(seconds);
            let text = humantime::format_rfc3339_seconds(UNIX_EPOCH + time).to_string();
            assert_eq!(parse_timestamp(&text), Some(time), "{text}");
        }
    }

    #[test]
    fn rejects_other_formats_and_invalid_dates() {
        for text in [
            "",
            "Z",
            "2026-01-01",
            "2026-01-01T00:00:00",
            "2026-01-01T00:00:00+00:00",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00ZZ",
            "2026-01-01T00:00:00.1+0100Z",
            "2026-01-01T00:00:00.1.2Z",
            "2026-01-01T00:00:00-1Z",
            "2026-01-01 00:00:00Z",
            "2026-01-01T00-00-00Z",
            "+026-01-01T00:00:00Z",
            "2026-00-01T00:00:00Z",
            "2026-13-01T00:00:00Z",
            "2026-01-00T00:00:00Z",
            "2026-04-31T00:00:00Z",
            "2026-02-29T00:00:00Z",
            "2100-02-29T00:00:00Z",
            "2026-01-01T24:00:00Z",
            "2026-01-01T00:60:00Z",
            "2026-01-01T00:00:61Z",
            "1969-12-31T23:59:59Z",
            "äää6-01-01T00:00:00Z",
        ] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
    }
}
