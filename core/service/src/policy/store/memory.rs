//! The in-process store: three bounded tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::Now;

use super::{Remembered, Store, Taken, decision};
use crate::caller::LEEWAY;
use crate::error::{Code, Error, Result};
use crate::policy::Key;

/// How long new proofs may be rejected without failing readiness. Time synchronisation may step the clocks of all
/// instances back by a few seconds, and clients retry for that long.
const TOLERATED_CLOCK_LAG: Duration = Duration::from_secs(10);

/// Stores grants, denials, and used proofs and tokens in the memory of this process.
///
/// **State is not shared between processes**, or between isolates of an edge runtime: a DPoP proof or a grant with
/// `max_uses: 1` can be used once in each. After a restart, the store is empty, and rejects proofs whose `iat` is
/// earlier. A used proof from a client whose clock is ahead may have a later `iat`, and then works once more. To share
/// state, use an [`OpenBaoStore`](super::OpenBaoStore) or implement [`Store`].
///
/// Used proofs, used tokens and decisions are each limited to [`MemoryStore::CAPACITY`] entries, about 100 MiB in all.
/// When the proof or token table is full, requests are rejected until entries expire; one caller can fill at most half
/// of it. When the decision table is full, the entry that expires first is evicted, and the PDP is queried again.
///
/// Changing the system clock neither extends a grant nor allows a replay. If it is set back to before the store's
/// start, new proofs fail with [`Code::ClockSetBack`] until it has caught up.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use std::time::Duration;
/// use baokit::service::policy::{Key, MemoryStore, Store};
/// use baokit::service::{Now, Result};
///
/// async fn use_twice(store: &MemoryStore) -> Result<()> {
///     let now = Now { monotonic: Duration::ZERO, wall: Duration::from_secs(1_800_000_000) };
///     let (key, until) = (Key::of("proof", &[Some("jkt"), Some("jti")]), now.wall + Duration::from_secs(300));
///     let by = Key::of("caller", &[Some("https://issuer.example"), Some("billing")]);
///     assert!(store.insert_if_absent(&key, &by, until, now).await?);
///     assert!(!store.insert_if_absent(&key, &by, until, now).await?, "used before");
///     Ok(())
/// }
/// # let store = MemoryStore::new();
/// # let mut work = std::pin::pin!(use_twice(&store));
/// # let mut context = std::task::Context::from_waker(std::task::Waker::noop());
/// # assert!(matches!(work.as_mut().poll(&mut context), std::task::Poll::Ready(Ok(()))));
/// ```
pub struct MemoryStore {
    used: Arc<Mutex<ReplayRecords>>,
    decisions: Mutex<Table<Remembered>>,
    capacity: usize,
}

#[derive(Default)]
struct ReplayRecords {
    proofs: Uses,
    /// Whether any caller has sent a valid proof. A service without DPoP works whatever the clock did.
    has_seen_proof: bool,
    /// Separate from the proofs, since tokens are kept longer.
    tokens: Uses,
}

impl ReplayRecords {
    /// Returns how long it takes until a new proof expires later than all that the store may have forgotten. This is
    /// zero unless the wall clock was set back.
    fn clock_lag(&self, now: Now) -> Duration {
        self.proofs.forgotten.saturating_sub(now.wall.saturating_add(LEEWAY))
    }
}

fn clock_set_back(lag: Duration) -> Error {
    let seconds = lag.as_secs().saturating_add(1);
    let reason = format!("the service's clock was set back, so it can't check DPoP proofs for replay for {seconds} s");
    Error::new(Code::ClockSetBack).because(reason)
}

/// A set of used proofs or tokens.
#[derive(Default)]
struct Uses {
    table: Table<Used>,
    /// The number of entries per caller.
    by: BTreeMap<Key, usize>,
    /// The latest wall-clock expiry time of any evicted entry.
    forgotten: Duration,
}

struct Used {
    by: Key,
    /// The wall-clock expiry time.
    until: Duration,
}

/// Entries indexed by key and by monotonic expiry time.
struct Table<T> {
    entries: BTreeMap<Key, (Duration, T)>,
    expiries: BTreeSet<(Duration, Key)>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), expiries: BTreeSet::new() }
    }
}

impl<T> Table<T> {
    fn sweep(&mut self, now: Duration) {
        while self.expiries.first().is_some_and(|(end, _)| *end <= now) {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        if let Some((_, key)) = self.expiries.pop_first() {
            self.entries.remove(&key);
        }
    }

    fn get(&self, key: &Key) -> Option<&T> {
        self.entries.get(key).map(|(_, entry)| entry)
    }

    fn put(&mut self, key: Key, end: Duration, entry: T) {
        if let Some((old, _)) = self.entries.insert(key, (end, entry)) {
            self.expiries.remove(&(old, key));
        }
        self.expiries.insert((end, key));
    }
}

impl Uses {
    /// Evicts entries that have expired on both clocks. If the wall clock was set back, an entry stays until it has
    /// expired on that clock too.
    fn sweep(&mut self, now: Now) {
        while let Some((end, key)) = self.table.expiries.first().copied().filter(|(end, _)| *end <= now.monotonic) {
            self.table.expiries.remove(&(end, key));
            let Some((_, used)) = self.table.entries.remove(&key) else { continue };
            if used.until > now.wall {
                self.table.put(key, monotonic(used.until, now), used);
                continue;
            }
            self.forgotten = self.forgotten.max(used.until);
            if let Some(count) = self.by.get_mut(&used.by) {
                *count -= 1;
                if *count == 0 {
                    self.by.remove(&used.by);
                }
            }
        }
    }

    fn insert(&mut self, key: &Key, by: &Key, until: Duration, now: Now, capacity: usize) -> Result<bool> {
        self.sweep(now);
        // Treat anything as old as an evicted entry as used. This can happen if the clock was set back or the caller
        // was delayed.
        if until <= self.forgotten || self.table.get(key).is_some() {
            return Ok(false);
        }
        let left = capacity.saturating_sub(self.table.entries.len());
        if self.by.get(by).copied().unwrap_or_default() >= left {
            let first =
                self.table.expiries.first().map_or(Duration::ZERO, |(end, _)| end.saturating_sub(now.monotonic));
            // Round up to whole seconds for the `Retry-After` header.
            let wait = Duration::from_secs(first.as_secs().saturating_add(1));
            return Err(Error::new(Code::ReplayStoreFull).with_retry_after(wait));
        }
        *self.by.entry(*by).or_default() += 1;
        self.table.put(*key, monotonic(until, now), Used { by: *by, until });
        Ok(true)
    }
}

impl MemoryStore {
    /// The default capacity of each table: used proofs, used tokens, and decisions.
    pub const CAPACITY: usize = 131_072;

    /// Creates an empty store with the default capacity.
    #[must_use]
    pub fn new() -> Self {
        Self::with_capacity(Self::CAPACITY)
    }

    /// Creates an empty store that limits used proofs, used tokens and decisions to `entries` each.
    ///
    /// With DPoP, `n` requests per second need `120 × n` entries, or twice that if they all come from one caller.
    /// Single-use tokens with a one-hour lifetime need `3600 × n`.
    #[must_use]
    pub fn with_capacity(entries: usize) -> Self {
        Self { used: Arc::default(), decisions: Mutex::default(), capacity: entries.max(1) }
    }

    /// Creates a store that shares this one's used proofs and tokens, but none of its decisions. Both must be called
    /// with the same monotonic clock.
    #[must_use]
    pub fn sharing_replay_records(&self) -> Self {
        Self { used: self.used.clone(), decisions: Mutex::default(), capacity: self.capacity }
    }
}

fn lock<T>(table: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing can panic while the lock is held, so poisoning can be ignored.
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Converts a wall-clock time to a monotonic time.
fn monotonic(until: Duration, now: Now) -> Duration {
    now.monotonic.saturating_add(until.saturating_sub(now.wall))
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

impl Store for MemoryStore {
    fn begin(&self, now: Now) -> bool {
        let forgotten = &mut lock(&self.used).proofs.forgotten;
        // Set the cutoff only once: a store that is already in use has recorded every proof since the first call.
        if forgotten.is_zero() {
            // The cutoff is an expiry time, `iat + LEEWAY`. `iat` is in whole seconds, so subtract 1 ns to accept proofs
            // issued in the current second.
            let second = Duration::from_secs(now.wall.as_secs());
            *forgotten = second.saturating_add(LEEWAY).saturating_sub(Duration::from_nanos(1));
        }
        false
    }

    fn check_readiness(&self, now: Now) -> Result<()> {
        let used = lock(&self.used);
        let lag = used.clock_lag(now);
        if used.has_seen_proof && lag > TOLERATED_CLOCK_LAG {
            return Err(clock_set_back(lag));
        }
        Ok(())
    }

    async fn insert_if_absent(&self, key: &Key, by: &Key, until: Duration, now: Now) -> Result<bool> {
        let mut used = lock(&self.used);
        used.has_seen_proof = true;
        if used.proofs.insert(key, by, until, now, self.capacity)? {
            return Ok(true);
        }
        // The cutoff can't follow the clock back: an earlier process may have accepted proofs up to it.
        let lag = used.clock_lag(now);
        let is_known_replay = used.proofs.table.get(key).is_some();
        if lag.is_zero() || is_known_replay { Ok(false) } else { Err(clock_set_back(lag)) }
    }

    async fn insert_for(&self, key: &Key, by: &Key, time: Duration, now: Now) -> Result<bool> {
        lock(&self.used).tokens.insert(key, by, now.wall.saturating_add(time), now, self.capacity)
    }

    async fn put(&self, key: &Key, new: Remembered, now: Now) -> Result<bool> {
        let mut decisions = lock(&self.decisions);
        decisions.sweep(now.monotonic);
        if !decision::may_replace(decisions.get(key), &new, now.wall) {
            return Ok(false);
        }
        if decisions.get(key).is_none() && decisions.entries.len() >= self.capacity {
            decisions.forget_first();
        }
        decisions.put(*key, monotonic(new.until, now), new);
        Ok(true)
    }

    async fn take_use(&self, key: &Key, sender: Option<&Key>, now: Now) -> Result<Taken> {
        let mut decisions = lock(&self.decisions);
        decisions.sweep(now.monotonic);
        let (taken, rest) = decision::take(decisions.get(key), sender, now.wall);
        if let Some(rest) = rest
            && let Some((_, stored)) = decisions.entries.get_mut(key)
        {
            *stored = rest;
        }
        Ok(taken)
    }
}

impl fmt::Debug for MemoryStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let used = lock(&self.used);
        f.debug_struct("MemoryStore")
            .field("proofs", &used.proofs.table.entries.len())
            .field("tokens", &used.tokens.table.entries.len())
            .field("decisions", &lock(&self.decisions).entries.len())
            .field("capacity", &self.capacity)
            .finish()
    }
}
