//! What was read, kept for a while, and the reads under way on behalf of several callers: plain data under the session's
//! lock.
//!
//! An entry goes through three times. At first it is served as it is. From `refresh_from` on one reader asks again, while
//! the others are served. Beyond its time somebody has to ask before anybody is served; only if the cluster can't be
//! reached it is served for a bounded time more.
//!
//! What this client learns of a secret in any other way (a newer version, a deletion, a refusal) ends the entries that
//! don't know it yet, and the reads that began before.

mod cached_secret;
mod metrics;
mod partition;
mod store;

use std::sync::Arc;
use std::time::Duration;

use super::last_seen::LastSeen;
use crate::call::Observation;
use crate::call::kv2::{Version, Versions};
use crate::config::CacheConfig;
use crate::error::{Code, Error, Family};
use crate::host::Now;
use crate::shared_request::{LEASE, Requester, Waiter};
pub(crate) use cached_secret::CachedSecret;
pub use metrics::{CacheMetrics, HIT_AGE_BOUNDS};
pub use partition::Partition;
use store::{Entry, Key, Record, Store};

/// How long an entry is left alone after a read that failed.
const PAUSE: Duration = Duration::from_secs(1);

/// The shared read that an operation makes, if it reads for others too.
pub(crate) type ReadId = Option<Waiter<Arc<CachedSecret>>>;

/// What a reader wants.
#[derive(Clone, Copy)]
pub(crate) struct Query<'a> {
    pub path: &'a str,
    /// 0 for the newest version.
    pub pin: u64,
    pub partition: Partition,
    pub min_version: u64,
    pub strong: bool,
    pub max_age: Duration,
}

impl Query<'_> {
    fn accepts(&self, entry: &Entry, now: Now) -> bool {
        let age = now.monotonic.saturating_sub(entry.fetched);
        let is_there = entry.secret.is_there(now.wall);
        !self.strong && is_there && entry.secret.version() >= self.min_version && age <= self.max_age
    }
}

/// What a reader has to do.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// Take this.
    Hit(Arc<CachedSecret>),
    /// Wait for this read, but no longer than so long. With true, its error holds for this reader as well: it would take
    /// the same versions.
    Wait(Waiter<Arc<CachedSecret>>, Duration, bool),
    /// Read for all who want the same.
    Read(SharedRead),
}

/// A read for all who want the same, whose answer goes into this record.
#[derive(Debug)]
pub(crate) struct SharedRead {
    record: u32,
    pub requester: Requester<Arc<CachedSecret>>,
    /// Whether there is an entry to fall back on.
    pub has_fallback: bool,
}

/// What left the cache during a change. Dropped when the lock is released, it is wiped, and those who waited are woken.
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
}

impl Cache {
    /// Turns the cache on, unless another reader has done so. The seed is secret: it keeps outsiders from choosing keys
    /// with the same hash.
    pub fn turn_on(&mut self, config: CacheConfig, seed: [u8; 16]) {
        if self.config.is_none() {
            *self = Self { config: Some(config), store: Store::new(seed), ..Self::default() };
        }
    }

    pub fn metrics(&self) -> CacheMetrics {
        CacheMetrics { entries: self.store.entries, bytes: self.store.bytes, ..self.metrics.clone() }
    }

    /// What there is for a reader; none before the cache is turned on.
    pub fn look_up(&mut self, query: &Query<'_>, at: Now) -> Option<Lookup> {
        let now = at.monotonic;
        let CacheConfig { ttl, stale_if_error: stale, .. } = self.config?;
        let key = Key { path: query.path, pin: query.pin, partition: query.partition };
        let number = match self.store.find(&key) {
            Some(number) => number,
            None => self.store.add(&key),
        };
        let record = self.store.get_mut(number)?;
        let (mut is_refresh, mut has_fallback) = (false, false);
        if let Some(entry) = record.entry.as_ref().filter(|entry| query.accepts(entry, at)) {
            let age = now.saturating_sub(entry.fetched);
            has_fallback = age < ttl.saturating_add(stale);
            is_refresh = age < ttl;
            if now < entry.refresh_from && has_fallback || is_refresh && record.read.is_under_way(now) {
                record.is_used = true;
                self.metrics.hit(age, ttl);
                return Some(Lookup::Hit(entry.secret.clone()));
            }
        }
        // Who waits is served what was asked for before, but nothing older than an entry would be.
        let lease = LEASE.min(ttl);
        if let Some((waiter, left)) = record.read.under_way(now)
            && !query.strong
            && !record.is_overtaken
            && lease.saturating_sub(left) <= query.max_age
        {
            self.metrics.joined += 1;
            return Some(Lookup::Wait(waiter, left, query.min_version == record.min_version));
        }
        *if is_refresh { &mut self.metrics.refreshes } else { &mut self.metrics.misses } += 1;
        // Those who wait for the read that this one replaces look again.
        self.removed.reads.extend(record.read.stop());
        (record.min_version, record.is_overtaken) = (query.min_version, false);
        Some(Lookup::Read(SharedRead { record: number, requester: record.read.begin(now, lease), has_fallback }))
    }

    /// A read brought this secret, which was asked for at `fetched`. It is kept unless its version has deleted itself by
    /// now, or nobody can say when it will. It is asked for again after four fifths of its time or somewhat later, by this
    /// `jitter`, so that many clients don't do so at once.
    pub fn put(
        &mut self,
        read: &SharedRead,
        secret: &Arc<CachedSecret>,
        last_seen: Option<&LastSeen>,
        (fetched, at): (Duration, Now),
        jitter: u64,
    ) {
        let (number, now) = (read.record, at.monotonic);
        let (Some(config), Some(record)) = (self.config, self.store.get_mut(number)) else { return };
        if record.is_overtaken && !is_admitted(last_seen, record, secret) {
            return self.give_up(read);
        }
        if !record.read.finish(&read.requester, Some(Ok(secret.clone()))) {
            return;
        }
        // What is too large would drive all others out, and leave itself.
        if secret.weight() > config.max_bytes || !secret.is_there(at.wall) {
            return self.drop_entry(number);
        }
        let thousandths = 800 + u32::try_from(jitter % 150).unwrap_or_default();
        let refresh_from = fetched.saturating_add(config.ttl.saturating_mul(thousandths) / 1000);
        let before = self.store.put(number, secret.clone(), fetched, refresh_from);
        self.removed.entries.extend(before);
        self.make_room(config, number, now);
    }

    /// Removes entries while there are too many, and now and then one that nobody may be served any more.
    fn make_room(&mut self, config: CacheConfig, number: u32, now: Duration) {
        while self.store.entries > config.max_entries || self.store.bytes > config.max_bytes {
            // If it is alone, it is too large itself.
            let victim = self.store.victim(number).unwrap_or(number);
            self.metrics.evictions += 1;
            self.remove(victim);
        }
        for _ in 0..2 {
            let next = self.store.next();
            let longest = config.ttl.saturating_add(config.stale_if_error);
            let is_over = |entry: &Entry| now.saturating_sub(entry.fetched) >= longest;
            if self.store.get(next).is_some_and(|record| record.entry.as_ref().is_some_and(is_over)) {
                self.remove(next);
            }
        }
    }

    /// A read failed. Returns what is served all the same; if there is nothing, those who waited, with deadlines up to
    /// `until`, get the same error.
    pub fn fail(
        &mut self,
        read: &SharedRead,
        query: &Query<'_>,
        error: &Error,
        until: Duration,
        at: Now,
    ) -> Option<Arc<CachedSecret>> {
        let now = at.monotonic;
        let config = self.config?;
        let record = self.store.get_mut(read.record).filter(|record| record.read.is_made_by(&read.requester))?;
        let mut served = None;
        // A cluster that answers is no reason to serve what is too old.
        let longest = if is_no_cluster(error) { config.ttl.saturating_add(config.stale_if_error) } else { config.ttl };
        if let Some(entry) = record.entry.as_mut().filter(|_| error.is_retryable()) {
            // The others are served what there is, and one asks again later.
            entry.refresh_from = now.saturating_add(PAUSE).min(entry.fetched.saturating_add(longest));
            let age = now.saturating_sub(entry.fetched);
            if query.accepts(entry, at) && age < longest {
                self.metrics.hit(age, config.ttl);
                served = Some(entry.secret.clone());
            }
        }
        record.read.finish(&read.requester, served.is_none().then(|| Err((error.clone(), until))));
        if error.is_retryable() {
            self.store.tidy(read.record);
        } else {
            // A refusal is not overruled by what was read before.
            self.drop_entry(read.record);
        }
        served
    }

    /// The reader is done, or gives up for reasons of its own.
    pub fn give_up(&mut self, read: &SharedRead) {
        if self.store.get_mut(read.record).is_some_and(|record| record.read.finish(&read.requester, None)) {
            self.store.tidy(read.record);
        }
    }

    /// What the entries of a path show of it.
    pub fn observations(&self, path: &str) -> Vec<Observation> {
        let records = self.store.of_path(path).into_iter().filter_map(|number| self.store.get(number));
        records.filter_map(|record| record.entry.as_ref()).map(|entry| entry.secret.observation()).collect()
    }

    /// Something newer was seen of a path, by an answer to `by`: what is older leaves, and nobody joins a read that began
    /// before.
    pub fn overtake(&mut self, path: &str, last_seen: Option<&LastSeen>, by: &ReadId) {
        if self.config.is_none() {
            return;
        }
        for number in self.store.of_path(path) {
            let Some(record) = self.store.get_mut(number) else { continue };
            record.is_overtaken |= !is_of(by, record);
            if record.entry.as_ref().is_some_and(|entry| !is_admitted(last_seen, record, &entry.secret)) {
                self.drop_entry(number);
            }
        }
    }

    /// A path was changed, is not what it was, or may not be read by the token with which all was read: nothing that is
    /// known of it counts.
    pub fn purge(&mut self, path: &str, by: &ReadId) {
        self.end_where(path, by, |_| true);
    }

    /// There is no such secret, or no such version.
    pub fn gone(&mut self, path: &str, pin: Option<u64>, by: &ReadId) {
        self.end_where(path, by, |record| pin.is_none_or(|pin| record.pin == pin));
    }

    /// The metadata of a path shows these versions; none if there is no such secret. A version that is deleted, or will
    /// be, is read anew.
    pub fn shown(&mut self, path: &str, versions: Option<&Versions>, by: &ReadId) {
        let Some(versions) = versions else { return self.gone(path, None, by) };
        let is_gone = |version: &&Version| version.is_destroyed() || version.deletion_time().is_some();
        for version in versions.versions().iter().filter(is_gone).map(Version::version) {
            let is_newest = version == versions.current_version();
            self.end_where(path, by, |record| record.pin == version || record.pin == 0 && is_newest);
        }
    }

    /// Ends the entries of a path that are concerned, and their reads but for `by`.
    fn end_where(&mut self, path: &str, by: &ReadId, is_concerned: impl Fn(&Record) -> bool) {
        if self.config.is_none() {
            return;
        }
        for number in self.store.of_path(path) {
            let Some(record) = self.store.get_mut(number).filter(|record| is_concerned(record)) else { continue };
            if !is_of(by, record) {
                self.removed.reads.extend(record.read.stop());
            }
            self.drop_entry(number);
        }
    }

    fn drop_entry(&mut self, number: u32) {
        self.metrics.purges += u64::from(self.remove(number));
    }

    /// Removes the entry of a record; false if there was none.
    fn remove(&mut self, number: u32) -> bool {
        let entry = self.store.take(number);
        let is_there = entry.is_some();
        self.removed.entries.extend(entry);
        self.store.tidy(number);
        is_there
    }

    /// Everything leaves: the client is closed, or the cluster is another one.
    pub fn clear(&mut self) {
        let mut store = Box::new(std::mem::take(&mut self.store));
        self.store = store.successor();
        self.removed.reads.extend(store.stop_reads());
        self.removed.store = Some(store);
    }

    /// What left during this change.
    pub fn take_removed(&mut self) -> Removed {
        std::mem::take(&mut self.removed)
    }
}

/// Whether the cluster can't be reached: no node answers, or none that serves.
fn is_no_cluster(error: &Error) -> bool {
    let code = error.code();
    code.family() == Family::Transport || matches!(code, Code::ServerSealed | Code::NoLeader)
}

/// Whether a secret is no older than what was seen last.
fn is_admitted(last_seen: Option<&LastSeen>, record: &Record, secret: &CachedSecret) -> bool {
    let pin = Some(record.pin).filter(|pin| *pin > 0);
    last_seen.is_some_and(|last_seen| last_seen.admits(&secret.observation(), pin))
}

fn is_of(by: &ReadId, record: &Record) -> bool {
    by.as_ref().is_some_and(|by| record.read.is_joined_by(by))
}
