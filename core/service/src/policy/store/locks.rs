//! Per-document locks, so that only one request in a process updates a document at a time.
//!
//! Only one of several concurrent updates can succeed, so the others would waste reads and writes. Also, OpenBao 2.7
//! with Raft storage deadlocks permanently if more than 128 concurrent requests read and write the same key.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Host, Requester, SharedRequest};

/// The currently held locks, by name.
#[derive(Default)]
pub(super) struct Locks(Mutex<BTreeMap<String, SharedRequest>>);

/// A guard that releases the lock when dropped.
pub(super) struct Lock<'a> {
    locks: &'a Locks,
    pub name: &'a str,
    requester: Requester,
    /// Whether the lock was contended, in which case the document may have changed.
    pub has_waited: bool,
    /// The monotonic time at which the limit passes. Waiting counts towards it, so a long wait leaves one attempt.
    pub end: Duration,
}

impl Locks {
    /// Acquires the lock for `name`. Returns `None` if that takes longer than `limit`.
    pub async fn lock<'a, H: Host>(&'a self, host: &H, name: &'a str, limit: Duration) -> Option<Lock<'a>> {
        self.lock_unless(host, name, limit, || false).await
    }

    /// Like [`Locks::lock`], but also returns `None` once `is_done` reports that another holder has done the work.
    pub async fn lock_unless<'a, H: Host>(
        &'a self,
        host: &H,
        name: &'a str,
        limit: Duration,
        is_done: impl Fn() -> bool,
    ) -> Option<Lock<'a>> {
        let end = host.now().monotonic.saturating_add(limit);
        let mut has_waited = false;
        while !is_done() {
            let now = host.now().monotonic;
            let (waiter, left) = {
                let mut held = self.held();
                let request = held.entry(name.to_owned()).or_default();
                match request.in_flight(now) {
                    Some(request) => request,
                    None => {
                        let requester = request.begin(now, limit);
                        return Some(Lock { locks: self, name, requester, has_waited, end });
                    }
                }
            };
            if now >= end {
                return None;
            }
            has_waited = true;
            waiter.wait(host, left.min(end.saturating_sub(now))).await;
        }
        None
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<String, SharedRequest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Lock<'_> {
    fn drop(&mut self) {
        let mut held = self.locks.held();
        if held.get_mut(self.name).is_some_and(|request| request.finish(&self.requester, None)) {
            held.remove(self.name);
        }
    }
}
