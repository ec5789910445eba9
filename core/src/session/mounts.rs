//! Caches the engine type of each mount, so that a client looks it up only once.

/// The capacity of the cache. Most clients use one or two mounts.
const MAX_MOUNTS: usize = 64;

/// The mounts that were looked up: `true` if known to be KVv2, and `false` if the lookup was inconclusive. In that
/// case, the response to a write reveals the engine.
#[derive(Debug, Default)]
pub(crate) struct Mounts(Vec<(Box<str>, bool)>);

impl Mounts {
    /// Returns whether the mount is known to be KVv2, or `None` if it hasn't been looked up.
    pub fn is_kv2(&self, mount: &str) -> Option<bool> {
        self.0.iter().find(|(known, _)| **known == *mount).map(|(_, is_kv2)| *is_kv2)
    }

    /// Records that the mount responded like KVv2.
    pub fn saw_kv2(&mut self, mount: &str) {
        if self.is_kv2(mount) != Some(true) {
            self.note(mount, true);
        }
    }

    pub fn note(&mut self, mount: &str, is_kv2: bool) {
        self.forget(mount);
        self.0.truncate(MAX_MOUNTS - 1);
        self.0.insert(0, (mount.into(), is_kv2));
    }

    /// Forgets a mount that responded like another engine or no longer exists.
    pub fn forget(&mut self, mount: &str) {
        self.0.retain(|(known, _)| **known != *mount);
    }

    /// Forgets all mounts, after the mount table has changed.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}
