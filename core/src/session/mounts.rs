//! Caches the engine type of each mount, so that a client looks it up only once.

use std::time::Duration;

/// How long a mount counts as KVv1. An upgrade to KVv2 changes what its paths mean.
const KV1_TTL: Duration = Duration::from_secs(5);

/// The capacity of the cache. Most clients use one or two mounts.
const MAX_MOUNTS: usize = 64;

/// The mounts that were looked up: `true` if known to be KVv2, and `false` if the lookup was inconclusive. In that
/// case, the response to a write reveals the engine.
#[derive(Debug, Default)]
pub(crate) struct Mounts {
    kv2: Vec<(Box<str>, bool)>,
    pub kv1: Kv1Mounts,
}

impl Mounts {
    /// Returns whether the mount is known to be KVv2, or `None` if it hasn't been looked up.
    pub fn is_kv2(&self, mount: &str) -> Option<bool> {
        self.kv2.iter().find(|(known, _)| **known == *mount).map(|(_, is_kv2)| *is_kv2)
    }

    /// Records that the mount responded like KVv2.
    pub fn saw_kv2(&mut self, mount: &str) {
        if self.is_kv2(mount) != Some(true) {
            self.note(mount, true);
        }
    }

    pub fn note(&mut self, mount: &str, is_kv2: bool) {
        self.forget(mount);
        self.kv2.truncate(MAX_MOUNTS - 1);
        self.kv2.insert(0, (mount.into(), is_kv2));
    }

    /// Forgets a mount that responded like another engine or no longer exists.
    pub fn forget(&mut self, mount: &str) {
        self.kv2.retain(|(known, _)| **known != *mount);
    }

    /// Forgets all mounts, after the mount table has changed.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

/// The mounts that were recently confirmed as KVv1, each with the time of its lookup.
#[derive(Debug, Default)]
pub(crate) struct Kv1Mounts(Vec<(Box<str>, Duration)>);

impl Kv1Mounts {
    pub fn contains(&mut self, mount: &str, now: Duration) -> bool {
        self.0.retain(|(_, time)| now < time.saturating_add(KV1_TTL));
        self.0.iter().any(|(known, _)| **known == *mount)
    }

    pub fn note(&mut self, mount: &str, now: Duration) {
        if !self.contains(mount, now) {
            self.0.push((mount.into(), now));
        }
    }
}
