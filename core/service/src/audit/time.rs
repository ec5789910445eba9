//! Formats wall-clock times.

use std::time::{Duration, UNIX_EPOCH};

/// The last second of the year 9999. RFC 3339 can't represent later times.
const LAST: u64 = 253_402_300_799;

/// Formats a time since the Unix epoch as RFC 3339, in UTC with milliseconds. A time after the year 9999 is clamped to
/// that year's last second.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use std::time::Duration;
///
/// let wall = Duration::from_millis(1_767_225_600_042);
/// assert_eq!(baokit::service::audit::rfc3339(wall), "2026-01-01T00:00:00.042Z");
/// ```
#[must_use]
pub fn rfc3339(wall: Duration) -> String {
    let wall = Duration::new(wall.as_secs().min(LAST), wall.subsec_nanos());
    humantime::format_rfc3339_millis(UNIX_EPOCH + wall).to_string()
}
