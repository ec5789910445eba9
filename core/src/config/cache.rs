//! Cache settings: TTL, size limits and stale-if-error.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::draft::{DAY, check_range};
use crate::error::Result;

const TTL_RANGE: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;
const STALE_RANGE: RangeInclusive<Duration> = Duration::ZERO..=DAY;
const ENTRIES_RANGE: RangeInclusive<usize> = 1..=10_000_000;
const TTL_REASON: &str = "it must be 1 to 86400 seconds";
const STALE_REASON: &str = "it must be at most 86400 seconds";
const BYTES_RANGE: RangeInclusive<usize> = 1024..=usize::MAX / 2;

/// The TTL and size limits of a client's cache. See [`SettingsBuilder::cache`](super::SettingsBuilder::cache).
///
/// A cached read may miss changes by *other* clients for up to `ttl`, plus `stale_if_error` while the cluster is
/// unavailable (unreachable, timing out, sealed or without a leader). It never misses anything that this client has
/// read, written or deleted. A secret is zeroized when it is replaced, purged, evicted or expired, and when the client
/// is closed.
///
/// If a value is out of range, creating the client fails with [`InvalidSetting`](crate::Code::InvalidSetting), which
/// names the field, for example `cache.ttl`.
///
/// ```
/// # use baokit_core as baokit;
/// use std::time::Duration;
/// use baokit::config::{CacheConfig, Credential, Settings};
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// let cache = CacheConfig::new(Duration::from_secs(60)) // TTL
///     .stale_if_error(Duration::from_secs(300)) // extra time during an outage
///     .max_entries(1000)
///     .max_bytes(8 << 20);
/// let settings = Settings::builder(Provider::OpenBao)
///     .urls(["https://openbao.internal:8200"])
///     .credential(Credential::token("hvs.example"))
///     .allowed_mounts(["secret"])
///     .cache(cache)
///     .build()?;
/// assert_eq!(settings.cache(), Some(&cache));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct CacheConfig {
    pub(crate) ttl: Duration,
    pub(crate) stale_if_error: Duration,
    pub(crate) max_entries: usize,
    pub(crate) max_bytes: usize,
}

impl CacheConfig {
    /// Caches each secret for `ttl`: 1 s to a day.
    pub const fn new(ttl: Duration) -> Self {
        Self { ttl, stale_if_error: Duration::ZERO, max_entries: 10_000, max_bytes: 64 << 20 }
    }

    /// How long past its TTL a secret is served while the cluster is unreachable, sealed or without a leader: 0 by
    /// default, up to a day. Other errors, such as 403, 404, 429 and 500, are returned.
    pub const fn stale_if_error(mut self, duration: Duration) -> Self {
        self.stale_if_error = duration;
        self
    }

    /// The maximum number of entries: 10,000 by default, 1 to 10,000,000. Each pinned version of a secret, and each
    /// partition that holds it, takes a separate entry.
    pub const fn max_entries(mut self, entries: usize) -> Self {
        self.max_entries = entries;
        self
    }

    /// The approximate size limit in bytes: 64 MiB by default, at least 1024. Larger secrets aren't cached.
    pub const fn max_bytes(mut self, bytes: usize) -> Self {
        self.max_bytes = bytes;
        self
    }

    /// Returns the maximum age of a secret served from the cache.
    #[must_use]
    pub fn longest(&self) -> Duration {
        self.ttl.saturating_add(self.stale_if_error)
    }

    pub(super) fn put_ttl(&mut self, key: &str, ttl: Duration) -> Result<()> {
        self.ttl = check_range(key, &TTL_RANGE, ttl, TTL_REASON)?;
        Ok(())
    }

    pub(super) fn put_stale_if_error(&mut self, key: &str, duration: Duration) -> Result<()> {
        self.stale_if_error = check_range(key, &STALE_RANGE, duration, STALE_REASON)?;
        Ok(())
    }

    pub(super) fn check(&self, key: &str) -> Result<()> {
        let name = |part: &str| format!("{key}.{part}");
        check_range(&name("ttl"), &TTL_RANGE, self.ttl, TTL_REASON)?;
        check_range(&name("stale_if_error"), &STALE_RANGE, self.stale_if_error, STALE_REASON)?;
        check_range(&name("max_entries"), &ENTRIES_RANGE, self.max_entries, "it must be 1 to 10000000")?;
        check_range(&name("max_bytes"), &BYTES_RANGE, self.max_bytes, "it must be at least 1024")?;
        Ok(())
    }
}
