//! The updates that wait for a decision's [lock](super::locks). The request that gets the lock applies all of them with
//! one write, so a busy grant costs one write per round trip instead of one per use.
//!
//! An update leaves the queue when its write is confirmed, or its own request ends. If the lock's holder fails or is
//! cancelled, the next holder applies the remaining updates again. That can waste uses, but never adds any.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use super::{Remembered, decision};
use crate::policy::Key;

/// A change to a stored decision.
pub(super) enum Update {
    TakeUse { sender: Option<Key> },
    Put(Remembered),
}

/// The stored decision just before an update, from which its request derives the result.
pub(super) type Previous = Option<Remembered>;

/// The waiting updates by document path, in order of arrival.
#[derive(Default)]
pub(super) struct Queues(Mutex<BTreeMap<String, Vec<Arc<Entry>>>>);

struct Entry {
    update: Update,
    /// The wall-clock time of the request.
    wall: Duration,
    was_batched: AtomicBool,
    result: OnceLock<Previous>,
}

/// A request's place in a queue. Dropping it withdraws the update, unless that is already in a batch.
pub(super) struct Ticket<'a> {
    queues: &'a Queues,
    path: &'a str,
    entry: Arc<Entry>,
}

/// The updates of one write. They stay the same across its attempts, since an earlier attempt may be applied late.
pub(super) struct Batch(Vec<Member>);

struct Member {
    entry: Arc<Entry>,
    /// Whether the update was in an earlier batch, which may have been written.
    is_repeated: bool,
}

impl Queues {
    /// Queues an update of the document at `path`.
    pub fn join<'a>(&'a self, path: &'a str, update: Update, wall: Duration) -> Ticket<'a> {
        let entry = Arc::new(Entry { update, wall, was_batched: AtomicBool::new(false), result: OnceLock::new() });
        self.lock().entry(path.to_owned()).or_default().push(entry.clone());
        Ticket { queues: self, path, entry }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Arc<Entry>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket<'_> {
    /// Returns the result, once any request has applied this update.
    pub fn result(&self) -> Option<&Previous> {
        self.entry.result.get()
    }

    /// Returns all updates that wait for the document. Call this before reading it, so that no request gets a result
    /// from before its own start.
    pub fn batch(&self) -> Batch {
        let queues = self.queues.lock();
        let waiting = queues.get(self.path).into_iter().flatten().filter(|entry| entry.result.get().is_none());
        let members = waiting.map(|entry| {
            let is_repeated = entry.was_batched.swap(true, Ordering::Relaxed);
            Member { entry: entry.clone(), is_repeated }
        });
        Batch(members.collect())
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        let Some(queue) = queues.get_mut(self.path) else { return };
        // Remove other completed entries too: Workers can end a request without dropping its future.
        queue.retain(|entry| !Arc::ptr_eq(entry, &self.entry) && entry.result.get().is_none());
        if queue.is_empty() {
            queues.remove(self.path);
        }
    }
}

impl Batch {
    /// Applies the updates in order. Returns their results and, if it changed, the decision to store. `is_in_doubt`
    /// means that an earlier attempt may have been written.
    pub fn apply(&self, stored: Option<&Remembered>, is_in_doubt: bool) -> (Vec<Previous>, Option<Remembered>) {
        let mut results = Vec::with_capacity(self.0.len());
        let mut changed = None;
        for Member { entry, is_repeated } in &self.0 {
            let current = changed.as_ref().or(stored);
            results.push(current.cloned());
            changed = entry.apply(current, is_in_doubt || *is_repeated).or(changed);
        }
        (results, changed)
    }

    /// Hands the results of a confirmed write to the requests.
    pub fn complete(self, results: Vec<Previous>) {
        for (member, result) in self.0.into_iter().zip(results) {
            // If this batch stalled, the request that took over the lock may have set a result already.
            member.entry.result.get_or_init(|| result);
        }
    }
}

impl Entry {
    /// Returns the decision that replaces `stored`, if any.
    fn apply(&self, stored: Option<&Remembered>, may_be_written: bool) -> Option<Remembered> {
        match &self.update {
            Update::TakeUse { sender } => decision::take(stored, sender.as_ref(), self.wall).1,
            Update::Put(new) => {
                // Writing a grant twice would restore the uses that other processes consumed in between.
                let uses = if may_be_written { new.uses.map(|_| 0) } else { new.uses };
                decision::may_replace(stored, new, self.wall).then(|| Remembered { uses, ..new.clone() })
            }
        }
    }
}
