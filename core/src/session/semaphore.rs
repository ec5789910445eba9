//! Concurrency limits for a client's operations and for requests to one secret. Slots are granted in FIFO order.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hashbrown::HashMap;

use crate::call::secret_path;
use crate::host::{Host, Signal};
use crate::http::Request;

/// A fair semaphore with one slot per concurrent operation.
#[derive(Debug)]
pub(crate) struct Semaphore(Mutex<State>);

#[derive(Debug)]
struct State {
    free: usize,
    /// The waiters' signals, in order. A cancelled waiter leaves a `Weak` that can't be upgraded.
    queue: VecDeque<Weak<Signal>>,
    /// The number of cancelled waiters in `queue`.
    cancelled: usize,
}

impl State {
    /// Removes and returns the first waiter that hasn't been cancelled.
    fn pop_waiter(&mut self) -> Option<Arc<Signal>> {
        loop {
            let signal = self.queue.pop_front()?.upgrade();
            if signal.is_some() {
                return signal;
            }
            self.cancelled -= 1;
        }
    }

    /// Counts a cancelled waiter. Cancelled waiters are removed once they exceed half the queue, in amortized O(1).
    fn record_cancellation(&mut self) {
        self.cancelled += 1;
        if self.cancelled > self.queue.len() / 2 {
            self.queue.retain(|signal| signal.strong_count() > 0);
            self.cancelled = 0;
        }
    }
}

impl Semaphore {
    pub fn new(count: usize) -> Self {
        Self(Mutex::new(State { free: count, queue: VecDeque::new(), cancelled: 0 }))
    }

    /// Takes a free slot, or joins the queue.
    pub fn queue(self: &Arc<Self>) -> Slot {
        let mut state = self.lock();
        // A free slot implies an empty queue, because released slots go directly to the first waiter.
        let signal = if let Some(free) = state.free.checked_sub(1) {
            state.free = free;
            None
        } else {
            let signal = Arc::new(Signal::default());
            state.queue.push_back(Arc::downgrade(&signal));
            Some(signal)
        };
        drop(state);
        Slot { semaphore: self.clone(), signal }
    }

    /// Lifts the limit when the client is closed. All current and future waiters get a slot, so that they fail
    /// immediately instead of waiting.
    pub fn lift_limit(&self) {
        let mut state = self.lock();
        // Effectively unlimited, but low enough that releasing slots can't overflow.
        state.free = usize::MAX / 2;
        let signals: Vec<_> = std::iter::from_fn(|| state.pop_waiter()).collect();
        for signal in &signals {
            signal.set();
        }
        drop(state);
        signals.iter().for_each(|signal| signal.wake(1));
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The maximum number of concurrent reads of one secret. One more read may bypass the queue, so a client sends up to 9.
/// Seven clients then send at most 63, which is below OpenBao's limit of 64 open transactions.
const MAX_READS_PER_SECRET: usize = 8;

/// Per-secret queues for KVv2 requests: one write and [`MAX_READS_PER_SECRET`] reads at a time.
///
/// Without this limit, OpenBao's Raft storage can deadlock. It allows 64 open transactions. A read opens a transaction
/// and then waits for the secret's lock, while a write holds that lock and waits for a free transaction.
///
/// The limit can't prevent every deadlock. The reads of all clients queue behind a write that waits for a stalled disk,
/// and a second write then deadlocks the node. That write can be this client's own retry.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// The client's overall concurrency limit.
    max_concurrent: usize,
    /// The queues, keyed by secret and number of slots, so that reads and writes have separate queues. The hasher needs
    /// no random seed, because `max_concurrent` bounds the number of queues.
    map: HashMap<(String, usize), Arc<Semaphore>, BuildHasherDefault<DefaultHasher>>,
    /// How many queues were in use when the unused ones were last removed.
    in_use: usize,
    /// The queues for whole read-modify-write operations, by secret.
    changes: BTreeMap<String, Arc<Semaphore>>,
    /// How many queues in `changes` were in use when the unused ones were last removed.
    changes_in_use: usize,
}

impl Queues {
    pub fn new(max_concurrent: usize) -> Self {
        Self { max_concurrent, ..Self::default() }
    }

    /// Takes a slot for `request`, or joins the queue. Returns `None` if the request needs no slot.
    pub fn queue(&mut self, request: &Request) -> Option<Slot> {
        let count = if request.method.is_read() { MAX_READS_PER_SECRET } else { 1 };
        // No queue is needed if the client's overall concurrency limit is at least as strict.
        if self.max_concurrent <= count {
            return None;
        }
        let secret = secret_path(&request.target)?;
        // Remove unused queues only when the map has doubled, so that the cost per request stays constant.
        if self.map.len() > 2 * self.in_use {
            self.map.retain(|_, slots| Arc::strong_count(slots) > 1);
            self.in_use = self.map.len();
        }
        Some(self.map.entry((secret, count)).or_insert_with(|| Arc::new(Semaphore::new(count))).queue())
    }

    /// Takes the slot for a read-modify-write operation on `secret`, or joins the queue. Returns `None` if the client
    /// runs only one operation at a time anyway.
    pub fn queue_change(&mut self, secret: String) -> Option<Slot> {
        if self.max_concurrent <= 1 {
            return None;
        }
        if self.changes.len() > 2 * self.changes_in_use {
            self.changes.retain(|_, slots| Arc::strong_count(slots) > 1);
            self.changes_in_use = self.changes.len();
        }
        Some(self.changes.entry(secret).or_insert_with(|| Arc::new(Semaphore::new(1))).queue())
    }

    /// Lifts the limits of all queues, like [`Semaphore::lift_limit`].
    pub fn lift_limits(self) {
        self.map.values().chain(self.changes.values()).for_each(|slots| slots.lift_limit());
    }
}

/// A slot, or a position in the queue for one. Released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    semaphore: Arc<Semaphore>,
    /// Set when the slot is granted. `None` if a slot was free immediately.
    signal: Option<Arc<Signal>>,
}

impl Slot {
    /// Returns `true` if the slot has been granted.
    pub fn is_granted(&self) -> bool {
        self.signal.as_ref().is_none_or(|signal| signal.is_set())
    }

    /// Waits until the slot is granted. Returns `false` if the deadline passes first.
    pub async fn wait_until_granted<H: Host>(&self, host: &H, deadline: Duration) -> bool {
        while let Some(signal) = self.signal.as_ref().filter(|signal| !signal.is_set()) {
            let left = deadline.saturating_sub(host.now().monotonic);
            if left.is_zero() {
                return false;
            }
            signal.wait(host, left).await;
        }
        true
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        // Lock before checking the signal. Otherwise a slot could be granted to this waiter right after the check, and
        // leak.
        let mut state = self.semaphore.lock();
        let was_waiting = self.signal.take().is_some_and(|signal| !signal.is_set());
        if was_waiting {
            state.record_cancellation();
            return;
        }
        let Some(next) = state.pop_waiter() else {
            state.free += 1;
            return;
        };
        next.set();
        drop(state);
        next.wake(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Method;

    #[test]
    fn slots_are_granted_in_fifo_order_without_leaks() {
        let slots = Arc::new(Semaphore::new(1));
        let first = slots.queue();
        let second = slots.queue();
        let third = slots.queue();
        let fourth = slots.queue();
        assert!(first.is_granted() && !second.is_granted() && !third.is_granted());
        drop(third);
        drop(first);
        assert!(second.is_granted() && !fourth.is_granted());
        assert!(!slots.queue().is_granted(), "a new waiter doesn't skip the queue");
        // Drop a slot that was granted but never used.
        drop(second);
        assert!(fourth.is_granted());
        drop(fourth);
        assert!(slots.queue().is_granted());
    }

    #[test]
    fn per_secret_queue_exists_only_while_in_use() {
        let mut queues = Queues::new(51);
        let mut queue = |method, target: &str| {
            let node = crate::config::Origin::parse("http://127.0.0.1:1").unwrap();
            queues.queue(&Request::new(method, node, target))
        };
        let first = queue(Method::Post, "/v1/team/kv/data/a").unwrap();
        let second = queue(Method::Delete, "/v1/team/kv/metadata/a?x=1").unwrap();
        let other = queue(Method::Post, "/v1/team/kv/data/b").unwrap();
        assert!(first.is_granted() && !second.is_granted() && other.is_granted());
        assert!(queue(Method::Get, "/v1/team/kv/data/a").unwrap().is_granted(), "reads don't wait for writes");
        assert!(queue(Method::Post, "/v1/sys/mounts/a").is_none());
        drop((first, other));
        assert!(second.is_granted() && !queue(Method::Post, "/v1/team/kv/destroy/a").unwrap().is_granted());
        drop(second);
        for name in 0..10 {
            assert!(queue(Method::Post, &format!("/v1/team/kv/data/{name}")).unwrap().is_granted());
        }
        assert_eq!(queues.map.len(), 1, "unused queues are removed");
    }

    #[test]
    fn cancellation_takes_amortized_constant_time() {
        let slots = Arc::new(Semaphore::new(1));
        let first = slots.queue();
        let mut waiting: Vec<_> = (0..10_000).map(|_| slots.queue()).collect();
        let last = waiting.pop();
        let mut steps = 0;
        // Cancel from the back of the queue, the worst case for a linear search.
        while let Some(slot) = waiting.pop() {
            let before = slots.lock().queue.len();
            drop(slot);
            let state = slots.lock();
            steps += if state.queue.len() < before { before } else { 1 };
            assert_eq!(state.queue.len(), waiting.len() + 1 + state.cancelled);
        }
        assert!(steps <= 4 * 10_000, "{steps} steps");
        drop(first);
        assert!(last.is_some_and(|last| last.is_granted()));
        assert_eq!(slots.lock().free, 1);
    }
}
