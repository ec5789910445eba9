//! Stores for grants, denials, and used proofs and tokens.
//!
//! | store | shared by | after a restart |
//! |---|---|---|
//! | [`MemoryStore`] | one process | empty |
//! | [`OpenBaoStore`] | all processes that use the same mount | unchanged |
//!
//! A host can implement its own [`Store`], for example with Redis or a Durable Object. Each method must be atomic, and
//! must return an error if its outcome is unknown.

mod any;
mod decision;
mod locks;
mod memory;
mod openbao;
mod queue;
mod sweep;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::Now;

pub use self::any::AnyStore;
pub use self::memory::MemoryStore;
pub use self::openbao::OpenBaoStore;

use super::Key;
use crate::error::Result;

/// A stored decision: a grant, or a denial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remembered {
    /// The hash of the caller's sender key, if it has one. The decision is valid only for this key.
    pub sender: Option<Key>,
    /// The remaining uses, or `None` for a denial. A grant with 0 uses still binds its sender key until it expires.
    pub uses: Option<u32>,
    /// The expiry time, relative to the Unix epoch.
    pub until: Duration,
    /// The decision ID that the PDP reported, if any.
    pub decision_id: Option<String>,
    /// The policy version that the PDP reported, if any.
    pub policy_version: Option<String>,
}

/// The result of an attempt to use a grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Taken {
    /// There is no usable grant and no denial, so the PDP must be queried.
    Nothing,
    /// One use was consumed. Holds the updated grant.
    Use(Remembered),
    /// A stored denial applies.
    Denied(Remembered),
    /// The grant is bound to a different sender key. No use was consumed.
    OtherSender,
}

/// A store of grants, denials, and used proofs and tokens.
///
/// Times are `Duration`s since the Unix epoch. Every method must fail with
/// [`Code::StoreUnreachable`](crate::Code::StoreUnreachable) if its outcome is unknown. The returned futures have no
/// `Send` bound; the compiler infers it from the concrete store type.
pub trait Store {
    /// Called when an enforcer starts using the store. Returns whether entries from earlier processes persist. If they
    /// don't, the store must reject proofs issued before `now`, since they may have been used.
    fn begin(&self, now: Now) -> bool {
        let _ = now;
        true
    }

    /// Called for each readiness check. It must not block.
    ///
    /// # Errors
    /// The reason why this instance should receive no requests.
    fn check_readiness(&self, now: Now) -> Result<()> {
        let _ = now;
        Ok(())
    }

    /// Stores `key` with the expiry time `until`, and returns `true` if it wasn't stored already. Among concurrent
    /// calls with the same key, exactly one returns `true`.
    ///
    /// `by` identifies the caller, so that the store can enforce a quota. `until` is the same in every call for a key.
    ///
    /// # Errors
    /// [`Code::ReplayStoreFull`](crate::Code::ReplayStoreFull) if the store is full.
    fn insert_if_absent(&self, key: &Key, by: &Key, until: Duration, now: Now) -> impl Future<Output = Result<bool>>;

    /// Like [`Store::insert_if_absent`], but stores `key` for `time` (at most a day) from the first call. Override this
    /// if the store locates entries by `until`, which differs between calls here.
    ///
    /// # Errors
    /// See [`Store::insert_if_absent`].
    fn insert_for(&self, key: &Key, by: &Key, time: Duration, now: Now) -> impl Future<Output = Result<bool>> {
        async move { self.insert_if_absent(key, by, now.wall.saturating_add(time), now).await }
    }

    /// Stores the decision under `key`, replacing any previous one. Returns `false`, and changes nothing, if there is
    /// an unexpired grant for a different sender key.
    fn put(&self, key: &Key, new: Remembered, now: Now) -> impl Future<Output = Result<bool>>;

    /// Consumes one use of a grant bound to `sender`. Concurrent calls must never consume more uses than remain.
    fn take_use(&self, key: &Key, sender: Option<&Key>, now: Now) -> impl Future<Output = Result<Taken>>;
}

impl<S: Store> Store for Arc<S> {
    fn begin(&self, now: Now) -> bool {
        S::begin(self, now)
    }

    fn check_readiness(&self, now: Now) -> Result<()> {
        S::check_readiness(self, now)
    }

    async fn insert_if_absent(&self, key: &Key, by: &Key, until: Duration, now: Now) -> Result<bool> {
        S::insert_if_absent(self, key, by, until, now).await
    }

    async fn insert_for(&self, key: &Key, by: &Key, time: Duration, now: Now) -> Result<bool> {
        S::insert_for(self, key, by, time, now).await
    }

    async fn put(&self, key: &Key, new: Remembered, now: Now) -> Result<bool> {
        S::put(self, key, new, now).await
    }

    async fn take_use(&self, key: &Key, sender: Option<&Key>, now: Now) -> Result<Taken> {
        S::take_use(self, key, sender, now).await
    }
}
