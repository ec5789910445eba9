//! The read cache, and the in-flight reads that callers share. Plain data under the session's lock.
//!
//! An entry has three phases. While fresh, it is simply served. After `refresh_from`, one reader refreshes it while the
//! others still get the cached value. After its TTL, it must be fetched again, and is only served for a bounded extra
//! time if the cluster is unavailable.
//!
//! Anything else that the client learns about a secret (a newer version, a deletion, a denial) invalidates older
//! entries and the reads that started earlier.

mod cached_secret;
mod metrics;
mod partition;
mod store;

use std::sync::Arc;
use std::time::Duration;

use super::last_seen::LastSeen;
use crate::call::Observation;
use crate::call::kv2::{Version, Versions};
use crate::config::{CacheConfig, DAY};
use crate::error::{Code, Error};
use crate::expiry::Expiry;
use crate::host::Now;
use crate::route::ServedBy;
use crate::shared_request::{LEASE, Requester, Waiter};
use crate::timeouts::{Extension, RequestKind, Timeouts};
pub(crate) use cached_secret::CachedSecret;
pub use metrics::{CacheMetrics, HIT_AGE_BOUNDS};
pub use partition::Partition;
use store::{Entry, Key, Record, Store};

/// How long to wait before refreshing an entry again after a failed read.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(64);

/// How soon a value is refreshed if a standby served it as a fallback, because it may have been outdated already.
const FALLBACK_REFRESH_DELAY: Duration = Duration::from_secs(10);

/// The least time between two warnings of stale values. One secret may keep failing while others are refreshed.
const STALE_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Identifies the [`SharedRead`] that an operation performs, if any. When the operation invalidates the cache, this
/// keeps it from cancelling its own read.
pub(crate) type ReadId = Option<Waiter<Arc<CachedSecret>>>;

/// The parameters of a cache lookup.
#[derive(Clone, Copy)]
pub(crate) struct Query<'a> {
    pub path: &'a str,
    /// The version to read, or 0 for the newest.
    pub pin: u64,
    pub partition: Partition,
    pub min_version: u64,
    pub strong: bool,
    pub max_age: Duration,
    /// When the reader's call began.
    pub began: Now,
    /// The timeout of the reader's call.
    pub timeout: Duration,
}

impl Query<'_> {
    /// Returns `true` if `entry` meets this reader's requirements. The cache's TTL isn't checked here.
    fn accepts(&self, entry: &Entry, now: Now) -> bool {
        let age = now.since(entry.fetched);
        let is_live = entry.secret.is_live(now.wall);
        !self.strong && is_live && entry.secret.version() >= self.min_version && age <= self.max_age
    }
}

/// The result of a cache lookup.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// Use the cached secret.
    Hit(Hit),
    /// Wait for an in-flight read, at most for the given duration.
    Wait(Waiter<Arc<CachedSecret>>, Duration, SharePolicy),
    /// Fetch the secret on behalf of all readers of this key.
    Read(SharedRead),
}

/// Which outcomes of an in-flight read apply to a reader that waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharePolicy {
    /// The read in flight started at least a TTL before the waiter's call, so its result is too old. The waiter looks
    /// the secret up again.
    Nothing,
    /// The waiter takes a secret, but not an error. The read in flight has a different `min_version`, which may be the
    /// cause of its error.
    Secret,
    /// The waiter takes the result of the read in flight, whether it is a secret or an error.
    SecretOrError,
}

/// A secret that the cache serves.
#[derive(Debug)]
pub(crate) struct Hit {
    pub secret: Arc<CachedSecret>,
    /// Whether the entry's TTL has passed.
    pub is_stale: bool,
}

/// A read on behalf of all readers of a key. Its result is stored in `record`.
#[derive(Debug)]
pub(crate) struct SharedRead {
    record: u32,
    pub requester: Requester<Arc<CachedSecret>>,
    /// How long the read may take before the cached entry is served instead. `None` if there is no usable entry.
    pub fallback_after: Option<Duration>,
    /// Whether the read was granted extra time (an [`Extension`]), because the previous refresh timed out.
    pub is_extended: bool,
}

/// Items removed from the cache. Drop this after releasing the lock, to zeroize the secrets and wake the waiters.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    entries: Vec<Entry>,
    reads: Vec<Requester<Arc<CachedSecret>>>,
    store: Option<Box<Store>>,
}

/// The cache of one client.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    config: Option<CacheConfig>,
    store: Store,
    removed: Removed,
    metrics: CacheMetrics,
    /// Limits how often a refresh gets extra time.
    extension: Extension,
    /// Why a refresh last failed.
    last_failure: Option<Code>,
    /// Whether the host was told of stale values since the last successful read.
    is_reported_stale: bool,
    next_stale_report: Duration,
}

impl Cache {
    /// Enables the cache, unless it is already enabled. `seed` must be secret, to prevent hash flooding.
    pub fn enable(&mut self, config: CacheConfig, seed: [u8; 16]) {
        if self.config.is_none() {
            *self = Self { config: Some(config), store: Store::new(seed), ..Self::default() };
        }
    }

    pub fn metrics(&self) -> CacheMetrics {
        CacheMetrics { entries: self.store.entries, bytes: self.store.bytes, ..self.metrics.clone() }
    }

    /// Looks up a secret. Returns `None` if the cache isn't enabled yet.
    pub fn look_up(&mut self, query: &Query<'_>, timeouts: &Timeouts, at: Now) -> Option<Lookup> {
        let now = at.monotonic;
        let CacheConfig { ttl, stale_if_error, .. } = self.config?;
        let key = Key { path: query.path, pin: query.pin, partition: query.partition };
        let number = match self.store.find(&key) {
            Some(number) => number,
            None => self.store.add(&key),
        };
        let record = self.store.get_mut(number)?;
        // A refresh gets time for two requests: one to the leader, and one to a standby if the leader doesn't respond.
        let refresh_limit = || timeouts.optional_work_limit(RequestKind::Read, 2);
        // How long a read may take before a waiter considers it stalled and takes over. If a cached entry can serve as
        // a fallback, this limit exceeds the read's own time limit. Otherwise a waiter could take over just before the
        // read gives up and returns that entry.
        let stall_limit = |has_fallback: bool| {
            let needed = if has_fallback {
                refresh_limit().saturating_add(RETRY_DELAY)
            } else {
                timeouts.allowance(RequestKind::Read).saturating_mul(2)
            };
            LEASE.min(ttl).max(needed)
        };

        let mut is_refresh = false;
        let mut has_fallback = false;
        let mut timed_out = false;
        if let Some(entry) = record.entry.as_ref().filter(|entry| query.accepts(entry, at)) {
            let age = at.since(entry.fetched);
            has_fallback = age < ttl.saturating_add(stale_if_error);
            is_refresh = age < ttl;
            timed_out = entry.timeouts > 0;
            let is_refreshed_by_another = || {
                let is_timely_refresh =
                    || is_refresh && now < record.started.monotonic.saturating_add(stall_limit(true));
                // An extended refresh can take 10 s or more, so other readers get the expired value instead of waiting
                // for it.
                record.read.is_in_flight(now) && (record.is_extended || is_timely_refresh())
            };
            if has_fallback && (!entry.refresh_from.has_passed(at) || is_refreshed_by_another()) {
                record.is_used = true;
                self.metrics.record_hit(age, ttl);
                return Some(Lookup::Hit(Hit { secret: entry.secret.clone(), is_stale: age >= ttl }));
            }
        }

        // Taking over from a read that waits for a slow server would only send that server a copy.
        let stalls_at =
            record.started.monotonic.saturating_add(stall_limit(has_fallback)).max(timeouts.slow_server_until);
        let left = stalls_at.saturating_sub(now);
        let head_start = query.began.since(record.started);
        let has_stalled = left.is_zero();
        // Don't join a read in flight that may return outdated data: a strong read needs its own request, the client
        // may have seen a change since the read started, or the read may be older than this reader's `max_age`.
        let is_fresh_enough = !query.strong && !record.is_overtaken && head_start <= query.max_age;
        if let Some((waiter, _)) = record.read.in_flight(now)
            && !has_stalled
            && is_fresh_enough
        {
            self.metrics.joined += 1;
            let shared = if head_start >= ttl {
                SharePolicy::Nothing
            } else if query.min_version == record.min_version {
                SharePolicy::SecretOrError
            } else {
                SharePolicy::Secret
            };
            return Some(Lookup::Wait(waiter, left, shared));
        }

        if is_refresh {
            self.metrics.refreshes += 1;
        } else {
            self.metrics.misses += 1;
        }
        // Wake the waiters of the read that this one replaces, so that they repeat their lookup.
        self.removed.reads.extend(record.read.stop());
        // The last refresh may have timed out only because the server is slow. Then every refresh would, and the value
        // would stay stale, so give this refresh more time.
        let needs_extension = has_fallback && timed_out;
        let is_extended = if needs_extension { self.extension.take(now) } else { false };
        record.min_version = query.min_version;
        record.is_overtaken = false;
        record.started = at;
        record.is_extended = is_extended;
        let limit = if is_extended { Extension::limit(query.timeout) } else { refresh_limit() };
        // Unless the read is extended, its lease on the shared request lasts a day, which is effectively unlimited.
        // Each waiter decides with its own `stall_limit` when to take over.
        let requester = record.read.begin(now, if is_extended { limit } else { DAY });
        let fallback_after = has_fallback.then_some(limit);
        Some(Lookup::Read(SharedRead { record: number, requester, fallback_after, is_extended }))
    }

    /// Records that a stale value is served. If the host should be warned, returns the code of the last failed refresh.
    /// The host is warned only once until a read succeeds, and at most once per [`STALE_REPORT_INTERVAL`].
    pub fn report_stale(&mut self, now: Duration) -> Option<Code> {
        if self.is_reported_stale || now < self.next_stale_report {
            return None;
        }
        self.is_reported_stale = true;
        self.next_stale_report = now.saturating_add(STALE_REPORT_INTERVAL);
        self.last_failure
    }

    /// Completes a read that started at `fetched`. Caches its result unless it is outdated, too large, expired or has
    /// an unknown expiry. `jitter` is random.
    pub fn put(
        &mut self,
        read: &SharedRead,
        secret: &Arc<CachedSecret>,
        served_by: ServedBy,
        last_seen: Option<&LastSeen>,
        (fetched, at): (Now, Now),
        jitter: u64,
    ) {
        let number = read.record;
        self.is_reported_stale = false;
        if read.is_extended {
            self.extension.give_back();
        }
        let Some(config) = self.config else { return };
        let Some(record) = self.store.get_mut(number) else { return };
        // The client saw newer state during this read. Caching an older result would make later reads go back in time.
        if record.is_overtaken && !is_up_to_date(last_seen, record, secret) {
            return self.abandon_read(read);
        }
        let is_owner = record.read.finish(&read.requester, Some(Ok(secret.clone())));
        // The read was cancelled by a purge or taken over by another reader, so its result may be outdated.
        if !is_owner {
            return;
        }
        // Don't cache an oversized secret: it would evict all other entries, and then itself.
        if secret.weight() > config.max_bytes || !secret.is_live(at.wall) {
            return self.purge_entry(number);
        }
        // Refresh after 80 to 95% of the TTL, so that clients don't all refresh at the same time.
        let thousandths = 800 + u32::try_from(jitter % 150).unwrap_or_default();
        let period = if served_by == ServedBy::Fallback { config.ttl.min(FALLBACK_REFRESH_DELAY) } else { config.ttl };
        let refresh_from = Expiry::after(fetched, period.saturating_mul(thousandths) / 1000);
        let before = self.store.put(number, secret.clone(), fetched, refresh_from);
        self.removed.entries.extend(before);
        self.make_room(config, number, at);
    }

    /// Evicts entries until the cache is within its limits, and incrementally sweeps out expired ones.
    fn make_room(&mut self, config: CacheConfig, number: u32, at: Now) {
        while self.store.entries > config.max_entries || self.store.bytes > config.max_bytes {
            // If no other entry is left, the new one is too large by itself.
            let victim = self.store.pick_victim(number).unwrap_or(number);
            self.metrics.evictions += 1;
            self.remove(victim);
        }
        // Check two records per insertion, so that expired secrets are wiped without a timer or a full scan.
        for _ in 0..2 {
            let next = self.store.advance_sweep();
            let max_age = config.ttl.saturating_add(config.stale_if_error);
            let is_expired = |entry: &Entry| at.since(entry.fetched) >= max_age;
            if self.store.get(next).is_some_and(|record| record.entry.as_ref().is_some_and(is_expired)) {
                self.remove(next);
            }
        }
    }

    /// Records a failed read, and returns the cached entry if it may be served instead. If it may not, waiters whose
    /// deadline is no later than `until` get the same error.
    pub fn record_failure(
        &mut self,
        read: &SharedRead,
        query: &Query<'_>,
        error: &Error,
        until: Duration,
        timeouts: &Timeouts,
        at: Now,
    ) -> Option<Hit> {
        let config = self.config?;
        let record = self.store.get_mut(read.record).filter(|record| record.read.is_owned_by(&read.requester))?;
        let mut fallback = None;
        // `stale_if_error` covers outages only. After an error such as a 429 or 500, an entry is served only within its
        // TTL.
        let is_unavailable = error.is_outage() || error.was_not_sent();
        let keeps_entry = error.is_retryable() || error.was_not_sent();
        let max_age = if is_unavailable { config.ttl.saturating_add(config.stale_if_error) } else { config.ttl };
        if let Some(entry) = record.entry.as_mut().filter(|_| keeps_entry) {
            self.last_failure = Some(error.code());
            // A connect timeout has the same code as a refused connection, so also check whether a time limit expired.
            let timed_out =
                error.code() == Code::DeadlineExceeded || timeouts.last_expiry > Some(record.started.monotonic);
            entry.timeouts = if timed_out { entry.timeouts.saturating_add(1) } else { 0 };
            // Keep serving the entry, and let one reader retry later.
            let age = at.since(entry.fetched);
            let delay = retry_delay(entry.timeouts, config.ttl);
            entry.refresh_from = Expiry::after(at, delay.min(max_age.saturating_sub(age)));
            if query.accepts(entry, at) && age < max_age {
                self.metrics.record_hit(age, config.ttl);
                fallback = Some(Hit { secret: entry.secret.clone(), is_stale: age >= config.ttl });
            }
        }
        // If there is a fallback, the waiters get no result. They repeat their lookup and find the entry.
        record.read.finish(&read.requester, fallback.is_none().then(|| Err((error.clone(), until))));
        if keeps_entry {
            self.store.free_if_empty(read.record);
        } else {
            // Drop the entry after a permanent error, so that a cached value can't override a denial.
            self.purge_entry(read.record);
        }
        fallback
    }

    /// Ends a shared read without a result, because the reader has finished or was cancelled.
    pub fn abandon_read(&mut self, read: &SharedRead) {
        let Some(record) = self.store.get_mut(read.record) else { return };
        let is_owner = record.read.finish(&read.requester, None);
        if is_owner {
            self.store.free_if_empty(read.record);
        }
    }

    /// Returns the cached versions of `path`.
    pub fn observations(&self, path: &str) -> Vec<Observation> {
        let records = self.store.records_of(path).into_iter().filter_map(|number| self.store.get(number));
        records.filter_map(|record| record.entry.as_ref()).map(|entry| entry.secret.observation()).collect()
    }

    /// Records that the read `by` has seen newer state of `path`. Drops older entries, and stops readers from joining
    /// the other reads in flight, whose results may be outdated.
    pub fn invalidate_older(&mut self, path: &str, last_seen: Option<&LastSeen>, by: &ReadId) {
        if self.config.is_none() {
            return;
        }
        for number in self.store.records_of(path) {
            let Some(record) = self.store.get_mut(number) else { continue };
            record.is_overtaken |= !is_own_read(by, record);
            if record.entry.as_ref().is_some_and(|entry| !is_up_to_date(last_seen, record, &entry.secret)) {
                self.purge_entry(number);
            }
        }
    }

    /// Invalidates everything cached for `path`, because it has changed or the client's token may no longer read it.
    pub fn purge(&mut self, path: &str, by: &ReadId) {
        self.invalidate_where(path, by, |_| true);
    }

    /// Invalidates a secret, or the version `pin`, that no longer exists.
    pub fn invalidate_missing(&mut self, path: &str, pin: Option<u64>, by: &ReadId) {
        self.invalidate_where(path, by, |record| pin.is_none_or(|pin| record.pin == pin));
    }

    /// Invalidates the versions that the metadata reports as deleted or scheduled for deletion. `versions` is `None` if
    /// the secret doesn't exist.
    pub fn apply_metadata(&mut self, path: &str, versions: Option<&Versions>, by: &ReadId) {
        let Some(versions) = versions else { return self.invalidate_missing(path, None, by) };
        let is_gone = |version: &&Version| version.is_destroyed() || version.deletion_time().is_some();
        for version in versions.versions().iter().filter(is_gone).map(Version::version) {
            let is_newest = version == versions.current_version();
            // An entry without a pin holds the newest version.
            self.invalidate_where(path, by, |record| record.pin == version || (record.pin == 0 && is_newest));
        }
    }

    /// Drops the matching entries of `path`, and cancels their reads except `by`.
    fn invalidate_where(&mut self, path: &str, by: &ReadId, matches: impl Fn(&Record) -> bool) {
        if self.config.is_none() {
            return;
        }
        for number in self.store.records_of(path) {
            let Some(record) = self.store.get_mut(number).filter(|record| matches(record)) else { continue };
            if !is_own_read(by, record) {
                self.removed.reads.extend(record.read.stop());
            }
            self.purge_entry(number);
        }
    }

    /// Removes a record's entry, and counts that as a purge.
    fn purge_entry(&mut self, number: u32) {
        let was_present = self.remove(number);
        self.metrics.purges += u64::from(was_present);
    }

    /// Removes a record's entry. Returns `false` if it had none.
    fn remove(&mut self, number: u32) -> bool {
        let entry = self.store.take(number);
        let was_present = entry.is_some();
        self.removed.entries.extend(entry);
        self.store.free_if_empty(number);
        was_present
    }

    /// Empties the cache and cancels its in-flight reads.
    pub fn clear(&mut self) {
        let mut store = Box::new(std::mem::take(&mut self.store));
        self.store = store.empty_with_same_seed();
        self.removed.reads.extend(store.stop_reads());
        self.removed.store = Some(store);
    }

    /// Returns `true` if [`Self::take_removed`] would return any item.
    pub fn has_removed(&self) -> bool {
        let Removed { entries, reads, store } = &self.removed;
        !entries.is_empty() || !reads.is_empty() || store.is_some()
    }

    /// Returns the items removed since the last call.
    pub fn take_removed(&mut self) -> Removed {
        std::mem::take(&mut self.removed)
    }
}

/// Returns how long to wait after a failed refresh, given the number of consecutive `timeouts`. A slow server still
/// executes each abandoned read, so the delay grows until refreshes are no more frequent than usual.
fn retry_delay(timeouts: u32, ttl: Duration) -> Duration {
    let grown = RETRY_DELAY.saturating_mul(4_u32.saturating_pow(timeouts));
    grown.min(MAX_RETRY_DELAY).min(ttl).max(RETRY_DELAY)
}

/// Returns `true` if `secret` is at least as new as `last_seen`. Returns `false` if there is no last seen state.
fn is_up_to_date(last_seen: Option<&LastSeen>, record: &Record, secret: &CachedSecret) -> bool {
    let pin = Some(record.pin).filter(|pin| *pin > 0);
    last_seen.is_some_and(|last_seen| last_seen.admits(&secret.observation(), pin))
}

/// Returns `true` if `by` identifies the record's read in flight.
fn is_own_read(by: &ReadId, record: &Record) -> bool {
    by.as_ref().is_some_and(|by| record.read.is_joined_by(by))
}
