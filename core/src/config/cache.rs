//! The settings of the cache: how long, how much, and for how long more when nobody answers.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::draft::{DAY, within};
use crate::error::Result;

const TTL: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;
const STALE: RangeInclusive<Duration> = Duration::ZERO..=DAY;
const ENTRIES: RangeInclusive<usize> = 1..=10_000_000;
const TTL_REASON: &str = "it must be 1 to 86400 seconds";
const STALE_REASON: &str = "it must be at most 86400 seconds";
const BYTES: RangeInclusive<usize> = 1024..=usize::MAX / 2;

/// How long, and how much, a client caches of what it reads; see
/// [`SettingsBuilder::cache`](super::SettingsBuilder::cache).
///
/// A read from the cache may miss what *other* clients have changed, for `ttl` at most, and for `stale_if_error` more
/// while the cluster is unavailable: no node is reached or answers in time, all are sealed, or none leads. It never
/// misses what this client itself has seen, written or deleted. A secret is wiped when it leaves the cache: when it is
/// replaced, purged, evicted or too old, or the client is closed.
///
/// A value outside its bounds is refused when the client is made, with [`InvalidSetting`](crate::Code::InvalidSetting)
/// about `cache.ttl` and so on.
///
/// ```
/// # use baokit_core as baokit;
/// use std::time::Duration;
/// use baokit::config::{CacheConfig, Credential, Settings};
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// let cache = CacheConfig::new(Duration::from_secs(60)) // how old an answer may be
///     .stale_if_error(Duration::from_secs(300)) // how much older where nobody answers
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
    /// How long a secret is cached: 1 s to a day.
    pub const fn new(ttl: Duration) -> Self {
        Self { ttl, stale_if_error: Duration::ZERO, max_entries: 10_000, max_bytes: 64 << 20 }
    }

    /// How much longer a cached secret is served while the cluster can't be reached, is sealed or has no leader: up to
    /// a day; not at all by default. Other errors, such as 403, 404, 429 and 500, are returned.
    pub const fn stale_if_error(mut self, duration: Duration) -> Self {
        self.stale_if_error = duration;
        self
    }

    /// How many secrets are cached: 10,000 by default, 1 to 10,000,000. A version that a URI names counts as one, and
    /// so does the same secret in another partition.
    pub const fn max_entries(mut self, entries: usize) -> Self {
        self.max_entries = entries;
        self
    }

    /// How many bytes the cache may take, estimated: 64 MiB by default, at least 1024. A larger secret isn't cached.
    pub const fn max_bytes(mut self, bytes: usize) -> Self {
        self.max_bytes = bytes;
        self
    }

    /// How old a secret may be at most that the cache returns.
    #[must_use]
    pub fn longest(&self) -> Duration {
        self.ttl.saturating_add(self.stale_if_error)
    }

    pub(super) fn put_ttl(&mut self, key: &str, ttl: Duration) -> Result<()> {
        self.ttl = within(key, &TTL, ttl, TTL_REASON)?;
        Ok(())
    }

    pub(super) fn put_stale_if_error(&mut self, key: &str, duration: Duration) -> Result<()> {
        self.stale_if_error = within(key, &STALE, duration, STALE_REASON)?;
        Ok(())
    }

    pub(super) fn check(&self, key: &str) -> Result<()> {
        let name = |part: &str| format!("{key}.{part}");
        within(&name("ttl"), &TTL, self.ttl, TTL_REASON)?;
        within(&name("stale_if_error"), &STALE, self.stale_if_error, STALE_REASON)?;
        within(&name("max_entries"), &ENTRIES, self.max_entries, "it must be 1 to 10000000")?;
        within(&name("max_bytes"), &BYTES, self.max_bytes, "it must be at least 1024")?;
        Ok(())
    }
}
