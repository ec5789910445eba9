//! The cache's storage: records indexed by key, and by path for invalidation.
//!
//! One table maps a key to its record number, and another maps a path to all its records. Eviction uses the CLOCK
//! algorithm: a hand cycles through the records, skips those used since its last pass, and evicts the next one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use hashbrown::HashTable;

use super::cached_secret::CachedSecret;
use super::partition::Partition;
use crate::expiry::Expiry;
use crate::hash::HashSet;
use crate::host::Now;
use crate::shared_request::{Requester, SharedRequest};

/// A cache key: mount and path, pinned version (0 for the newest) and partition.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    pub path: &'a str,
    pub pin: u64,
    pub partition: Partition,
}

/// The state of one key: a cached entry, an in-flight read, or both.
#[derive(Debug)]
pub(super) struct Record {
    hash: u64,
    path: Arc<str>,
    pub pin: u64,
    pub partition: Partition,
    pub entry: Option<Entry>,
    /// The shared read for this key.
    pub read: SharedRequest<Arc<CachedSecret>>,
    /// The minimum version that the shared read accepts.
    pub min_version: u64,
    /// When the shared read started.
    pub started: Now,
    /// Whether the shared read has an extended time limit.
    pub is_extended: bool,
    /// Whether the client saw newer state of the secret after the shared read started. If so, no more readers can join
    /// the read, and its result is cached only if it is at least as new as that state.
    pub is_overtaken: bool,
    /// Whether the entry was served since the eviction scan (`clock_hand`) last passed it.
    pub is_used: bool,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub secret: Arc<CachedSecret>,
    /// When the read that fetched the secret started. The entry's age counts from this time.
    pub fetched: Now,
    /// When the entry is due for a refresh.
    pub refresh_from: Expiry,
    /// The number of consecutive refreshes that timed out.
    pub timeouts: u32,
    /// The approximate size in bytes, which counts towards `max_bytes`.
    weight: usize,
}

/// The records of one path.
#[derive(Debug)]
struct PathRecords {
    hash: u64,
    path: Arc<str>,
    records: HashSet<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Store {
    /// Seeded with a secret, to prevent hash flooding.
    hasher: DefaultHasher,
    records: Vec<Option<Record>>,
    /// The numbers of the empty slots in `records`.
    free: Vec<u32>,
    table: HashTable<u32>,
    paths: HashTable<PathRecords>,
    clock_hand: usize,
    sweep_cursor: usize,
    pub entries: usize,
    pub bytes: usize,
}

impl Store {
    pub fn new(seed: [u8; 16]) -> Self {
        let mut store = Self::default();
        store.hasher.write(&seed);
        store
    }

    /// Returns an empty store with the same hash seed.
    pub fn empty_with_same_seed(&self) -> Self {
        Self { hasher: self.hasher.clone(), ..Self::default() }
    }

    /// Cancels all in-flight reads.
    pub fn stop_reads(&mut self) -> impl Iterator<Item = Requester<Arc<CachedSecret>>> {
        self.records.iter_mut().flatten().filter_map(|record| record.read.stop())
    }

    fn hash(&self, key: &Key<'_>) -> u64 {
        let mut hasher = self.hasher.clone();
        (key.path, key.pin, key.partition).hash(&mut hasher);
        hasher.finish()
    }

    fn hash_path(&self, path: &str) -> u64 {
        let mut hasher = self.hasher.clone();
        path.hash(&mut hasher);
        hasher.finish()
    }

    pub fn find(&self, key: &Key<'_>) -> Option<u32> {
        let has_key = |number: &u32| {
            self.get(*number).is_some_and(|record| {
                *record.path == *key.path && record.pin == key.pin && record.partition == key.partition
            })
        };
        self.table.find(self.hash(key), has_key).copied()
    }

    pub fn get(&self, number: u32) -> Option<&Record> {
        self.records.get(number as usize)?.as_ref()
    }

    pub fn get_mut(&mut self, number: u32) -> Option<&mut Record> {
        self.records.get_mut(number as usize)?.as_mut()
    }

    /// Returns the record numbers for `path`.
    pub fn records_of(&self, path: &str) -> Vec<u32> {
        let known = self.paths.find(self.hash_path(path), |known| *known.path == *path);
        known.map(|known| known.records.iter().copied().collect()).unwrap_or_default()
    }

    /// Adds an empty record for a new key, and returns its number.
    pub fn add(&mut self, key: &Key<'_>) -> u32 {
        let number = self.free.pop().unwrap_or_else(|| {
            self.records.push(None);
            // The number of records stays far below `u32::MAX`.
            u32::try_from(self.records.len() - 1).unwrap_or(u32::MAX)
        });
        let hash = self.hash(key);
        let path_hash = self.hash_path(key.path);
        let path = match self.paths.find_mut(path_hash, |known| *known.path == *key.path) {
            Some(known) => {
                known.records.insert(number);
                known.path.clone()
            }
            None => {
                let path: Arc<str> = key.path.into();
                let known = PathRecords { hash: path_hash, path: path.clone(), records: HashSet::from_iter([number]) };
                self.paths.insert_unique(path_hash, known, |known| known.hash);
                path
            }
        };
        let Key { pin, partition, .. } = *key;
        let record = Record {
            hash,
            path,
            pin,
            partition,
            entry: None,
            read: SharedRequest::default(),
            started: Now::ZERO,
            is_extended: false,
            min_version: 0,
            is_overtaken: false,
            is_used: false,
        };
        let records = &mut self.records;
        if let Some(free) = records.get_mut(number as usize) {
            *free = Some(record);
        }
        let hash_of =
            |number: &u32| records.get(*number as usize).and_then(Option::as_ref).map_or(0, |record| record.hash);
        self.table.insert_unique(hash, number, hash_of);
        number
    }

    /// Stores a secret in a record, and returns the previous entry.
    pub fn put(&mut self, number: u32, secret: Arc<CachedSecret>, fetched: Now, refresh_from: Expiry) -> Option<Entry> {
        let before = self.take(number);
        let record = self.records.get_mut(number as usize)?.as_mut()?;
        // Besides the secret, count the record twice: once for itself, and once for its share of the hash tables and
        // the allocator's overhead.
        let weight = secret.weight() + 2 * size_of::<Record>() + record.path.len();
        record.entry = Some(Entry { secret, fetched, refresh_from, timeouts: 0, weight });
        record.is_used = false;
        self.entries += 1;
        self.bytes += weight;
        before
    }

    /// Removes and returns a record's entry.
    pub fn take(&mut self, number: u32) -> Option<Entry> {
        let entry = self.get_mut(number)?.entry.take()?;
        self.entries = self.entries.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(entry.weight);
        Some(entry)
    }

    /// Frees a record if it has neither an entry nor an in-flight read.
    pub fn free_if_empty(&mut self, number: u32) {
        let is_empty = self.get(number).is_some_and(|record| record.entry.is_none() && record.read.is_idle());
        if !is_empty {
            return;
        }
        let Some(record) = self.records.get_mut(number as usize).and_then(Option::take) else { return };
        if let Ok(found) = self.table.find_entry(record.hash, |other| *other == number) {
            found.remove();
        }
        self.free.push(number);
        let path_hash = self.hash_path(&record.path);
        if let Ok(mut known) = self.paths.find_entry(path_hash, |known| known.path == record.path) {
            known.get_mut().records.remove(&number);
            if known.get().records.is_empty() {
                known.remove();
            }
        }
    }

    /// Picks the next entry to evict with the CLOCK algorithm: one that wasn't used since `clock_hand` last passed it,
    /// and isn't being refreshed. If a full pass finds none, the second pass also takes entries that are being
    /// refreshed. Never picks `protected`.
    pub fn pick_victim(&mut self, protected: u32) -> Option<u32> {
        let count = self.records.len();
        for step in 0..=2 * count {
            let number = u32::try_from(self.clock_hand).unwrap_or_default();
            self.clock_hand = (self.clock_hand + 1) % count.max(1);
            let Some(record) = self.get_mut(number).filter(|record| record.entry.is_some()) else { continue };
            let was_used = std::mem::take(&mut record.is_used);
            if was_used || number == protected {
                continue;
            }
            let is_second_pass = step > count;
            if record.read.is_idle() || is_second_pass {
                return Some(number);
            }
        }
        None
    }

    /// Returns the number of the next record to check for expiry, cycling through all records.
    pub fn advance_sweep(&mut self) -> u32 {
        self.sweep_cursor = (self.sweep_cursor + 1) % self.records.len().max(1);
        u32::try_from(self.sweep_cursor).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::secret::{Secret, SecretValue};

    fn secret() -> Arc<CachedSecret> {
        let version = 1;
        let created_time = "2026-01-01T00:00:00Z".to_owned();
        let value = SecretValue::from(serde_json::json!({"token": "value"}));
        let custom_metadata = Default::default();
        let expires_at = Duration::MAX;
        Arc::new(Secret { version, created_time, custom_metadata, value, expires_at }.into())
    }

    fn key(path: &str, pin: u64) -> Key<'_> {
        Key { path, pin, partition: Partition::default() }
    }

    fn filled(store: &mut Store, path: &str, pin: u64) -> u32 {
        let number = store.add(&key(path, pin));
        store.put(number, secret(), Now::ZERO, Expiry::default());
        number
    }

    #[test]
    fn freed_record_is_unindexed_and_reused() {
        let mut store = Store::new([7; 16]);
        let first = filled(&mut store, "a", 0);
        let second = filled(&mut store, "a", 3);
        assert_eq!(store.records_of("a"), [first, second]);
        assert!(store.take(first).is_some());
        store.free_if_empty(first);
        store.free_if_empty(second);
        assert_eq!((store.find(&key("a", 0)), store.find(&key("a", 3))), (None, Some(second)));
        assert_eq!(store.records_of("a"), [second]);
        assert_eq!(filled(&mut store, "b", 0), first);
        assert!(store.take(second).is_some());
        store.free_if_empty(second);
        assert!(store.records_of("a").is_empty() && store.paths.len() == 1 && store.table.len() == 1);
    }
}
