//! When a rotation is due.
//!
//! A finished rotation leaves a stamp in `custom_metadata`: the `created_time` of the version that it published. Each key
//! has its own, so editing or rotating one key doesn't reset another's period.

use std::collections::BTreeMap;
use std::time::Duration;

use super::record::{Phase, RECORD_KEY, Record, hash_fragment};
use crate::call::metadata::{MAX_KEY_BYTES, MAX_KEYS};
use crate::call::time::parse_exact_timestamp;
use crate::error::{Code, Error, Result};

/// The stamp of a whole secret. That of a key continues with `#NAME`, or with `:HASH` if the name isn't short ASCII.
pub(super) const STAMP_KEY: &str = "baokit_rotated";

/// The [test](super::outside_write) of a whole secret. That of a key continues like its stamp.
pub(super) const TEST_KEY: &str = "baokit_tested";

/// The most stamps that rotations without a period add, so that they leave room for the application's own metadata.
const MAX_OPTIONAL_STAMPS: usize = 16;

/// After this many failures in a row, scheduled calls pause until [`PAUSE_SECONDS`] after the lease. Otherwise each replica
/// would run the steps in turn, which loads a failing target and can lock its account.
const IMMEDIATE_ATTEMPTS: u8 = 3;
const PAUSE_SECONDS: u64 = 30;

type Custom = BTreeMap<String, String>;

/// The period and the stamp of one key, or of a whole secret.
pub(super) struct Schedule {
    pub period: Option<Duration>,
    pub stamp_key: String,
    of: u64,
}

impl Schedule {
    pub fn new(key: Option<&str>, period: Option<Duration>) -> Self {
        let of = hash_fragment(key);
        let fits =
            |key: &str| STAMP_KEY.len() + key.len() < MAX_KEY_BYTES && key.bytes().all(|it| it.is_ascii_graphic());
        let stamp_key = match key {
            None => STAMP_KEY.to_owned(),
            Some(key) if fits(key) => format!("{STAMP_KEY}#{key}"),
            Some(_) => format!("{STAMP_KEY}:{of}"),
        };
        Self { period, stamp_key, of }
    }

    /// Returns `true` if the call `holder` should take the lease. `record` is the one in `custom`. Fails during the
    /// pause after a failure, which must not look like a rotation that isn't due.
    pub fn is_due(&self, custom: &Custom, record: Option<&Record>, holder: &str, now: Duration) -> Result<bool> {
        let record = record.filter(|record| record.of == self.of);
        let pause = record.map_or(0, pause_end).saturating_sub(now.as_secs());
        if pause > 0 {
            let reason = format!("the last rotation failed, and the next attempt is due in {pause} s");
            let advice = "fix the cause that the failed call reported, and retry after that time";
            return Err(Error::new(Code::RotationFailed).because(reason).with_advice(advice));
        }
        Ok(match record {
            Some(record) if record.phase == Phase::Begun => record.is_expired(now) || record.by == holder,
            // The target may have applied the failed rotation's value late.
            Some(record) if record.phase != Phase::Finished => true,
            _ => custom.get(&self.stamp_key).is_none_or(|stamp| self.has_elapsed_since(stamp, now)),
        })
    }

    /// Returns `true` if 99 % of the period has passed since `timestamp`, or if there is no period or valid timestamp.
    ///
    /// A stamp is slightly later than its timer's tick. Without the margin, a daily job would skip every other day.
    pub fn has_elapsed_since(&self, timestamp: &str, now: Duration) -> bool {
        self.period
            .zip(parse_exact_timestamp(timestamp))
            .is_none_or(|(period, time)| now.saturating_sub(time) >= period.saturating_sub(period / 100))
    }

    /// Returns `true` if `custom` can hold the record and the stamp.
    pub fn has_room(&self, custom: &Custom) -> bool {
        let others = || custom.keys().filter(|key| *key != RECORD_KEY && **key != self.stamp_key);
        let is_wanted = self.period.is_some()
            || custom.contains_key(&self.stamp_key)
            || others().filter(|key| key.starts_with(STAMP_KEY)).count() < MAX_OPTIONAL_STAMPS;
        is_wanted && others().count() + 2 <= MAX_KEYS
    }
}

/// Returns the metadata key for the test of an outside write, given that of the stamp.
pub(super) fn test_key(stamp_key: &str) -> String {
    [TEST_KEY, stamp_key.strip_prefix(STAMP_KEY).unwrap_or_default()].concat()
}

/// Returns the Unix time before which scheduled calls run no step, or 0.
fn pause_end(record: &Record) -> u64 {
    if !record.stopped {
        0
    } else if record.failures >= IMMEDIATE_ATTEMPTS {
        record.until.saturating_add(PAUSE_SECONDS)
    } else if record.phase == Phase::Begun || record.undone {
        // The target may still apply the failed value. Publishing another one first would purge it from the stage.
        record.until
    } else {
        0
    }
}
