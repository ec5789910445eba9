//! Caches the engine type of each mount and whether it accepts `PATCH`, so that a client finds that out only once.

use std::time::Duration;

/// How long a mount is remembered as KVv1. It is short because an upgrade to KVv2 changes what its paths mean.
const KV1_TTL: Duration = Duration::from_secs(5);

/// How long a rejected `PATCH` is remembered. It expires because a policy may grant the capability at any time.
const PATCH_REJECTION_TTL: Duration = Duration::from_secs(300);

/// The capacity of the cache. Most clients use one or two mounts.
const MAX_MOUNTS: usize = 64;

/// What the client has learned about the mounts that it uses.
#[derive(Debug, Default)]
pub(crate) struct Mounts {
    /// The mounts that were looked up: `true` if known to be KVv2, and `false` if the lookup was inconclusive. After an
    /// inconclusive lookup, the response to a write reveals the engine.
    kv2: Vec<(Box<str>, bool)>,
    pub kv1: Kv1Mounts,
    pub patches: PatchSupport,
}

impl Mounts {
    /// Returns whether the mount is known to be KVv2, or `None` if it hasn't been looked up.
    pub fn is_kv2(&self, mount: &str) -> Option<bool> {
        self.kv2.iter().find(|(known, _)| **known == *mount).map(|(_, is_kv2)| *is_kv2)
    }

    /// Records that the mount responded like KVv2.
    pub fn record_kv2(&mut self, mount: &str) {
        if self.is_kv2(mount) != Some(true) {
            self.record_lookup(mount, true);
        }
    }

    pub fn record_lookup(&mut self, mount: &str, is_kv2: bool) {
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

    pub fn record_lookup(&mut self, mount: &str, now: Duration) {
        if !self.contains(mount, now) {
            self.0.push((mount.into(), now));
        }
    }
}

/// Whether each mount accepts `PATCH`. The time is `None` if the mount's last `PATCH` succeeded, and otherwise says
/// when it was rejected.
#[derive(Debug, Default)]
pub(crate) struct PatchSupport(Vec<(Box<str>, Option<Duration>)>);

impl PatchSupport {
    /// Returns whether the mount accepts `PATCH`, or `None` if that is unknown.
    pub fn is_allowed(&self, mount: &str, now: Duration) -> Option<bool> {
        match self.0.iter().find(|(known, _)| **known == *mount)?.1 {
            None => Some(true),
            Some(rejected) => (now < rejected.saturating_add(PATCH_REJECTION_TTL)).then_some(false),
        }
    }

    pub fn record_success(&mut self, mount: &str) {
        self.record_outcome(mount, None);
    }

    pub fn record_rejection(&mut self, mount: &str, now: Duration) {
        self.record_outcome(mount, Some(now));
    }

    /// Records that a `PATCH` failed, although the `POST` that was sent in its place got through. `is_lost` means that
    /// the `PATCH` got no response.
    pub fn record_failure(&mut self, mount: &str, is_lost: bool, now: Duration) {
        let has_succeeded_before = self.is_allowed(mount, now) == Some(true);
        if is_lost && has_succeeded_before {
            // `PATCH` has worked on this mount, so an outage is the likely cause. But a proxy that drops every `PATCH`
            // may have been added since. Forget the earlier success, so that a second lost `PATCH` counts as a
            // rejection.
            self.0.retain(|(known, _)| **known != *mount);
        } else {
            self.record_rejection(mount, now);
        }
    }

    fn record_outcome(&mut self, mount: &str, rejected_at: Option<Duration>) {
        self.0.retain(|(known, _)| **known != *mount);
        self.0.truncate(MAX_MOUNTS - 1);
        self.0.insert(0, (mount.into(), rejected_at));
    }
}
