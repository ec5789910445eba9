//! Limits on what is under way at once: operations of a client, and requests of one secret. Slots are given out in the order
//! of asking.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use crate::host::{Host, Signal};
use crate::http::Request;

/// As many slots as operations may be under way.
#[derive(Debug)]
pub(crate) struct Semaphore(Mutex<State>);

#[derive(Debug)]
struct State {
    free: usize,
    /// Given to those who wait when their turn comes. The signal of one who gave up is gone.
    queue: VecDeque<Weak<Signal>>,
    /// How many of them gave up.
    gone: usize,
}

impl State {
    /// The first who still waits.
    fn next(&mut self) -> Option<Arc<Signal>> {
        loop {
            let turn = self.queue.pop_front()?.upgrade();
            if turn.is_some() {
                return turn;
            }
            self.gone -= 1;
        }
    }

    /// One more gave up. They leave the queue together, when they are half of it: each costs the same then, however
    /// many wait.
    fn give_up(&mut self) {
        self.gone += 1;
        if self.gone > self.queue.len() / 2 {
            self.queue.retain(|turn| turn.strong_count() > 0);
            self.gone = 0;
        }
    }
}

impl Semaphore {
    pub fn new(count: usize) -> Self {
        Self(Mutex::new(State { free: count, queue: VecDeque::new(), gone: 0 }))
    }

    /// Takes a slot if one is free, otherwise a place in the queue.
    pub fn queue(self: &Arc<Self>) -> Slot {
        let mut state = self.lock();
        // Nobody waits while a slot is free: one that is given back goes to the first in the queue.
        let turn = if let Some(free) = state.free.checked_sub(1) {
            state.free = free;
            None
        } else {
            let turn = Arc::new(Signal::default());
            state.queue.push_back(Arc::downgrade(&turn));
            Some(turn)
        };
        drop(state);
        Slot { slots: self.clone(), turn }
    }

    /// Ends the queue: whoever waits, and whoever comes, has a slot. A closed client refuses them.
    pub fn open(&self) {
        let mut state = self.lock();
        // No more operations than this can ever be under way.
        state.free = usize::MAX / 2;
        let turns: Vec<_> = std::iter::from_fn(|| state.next()).collect();
        for turn in &turns {
            turn.give();
        }
        drop(state);
        turns.iter().for_each(|turn| turn.wake(1));
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How many reads of one secret are under way at once.
const MOST_READS: usize = 50;

/// Queues of requests for the same KVv2 secret: one change at a time, and so many reads. One that nobody is in is forgotten
/// by the next request.
///
/// Otherwise OpenBao's Raft storage could stop for good. It allows 64 transactions. A read begins one and waits for the
/// secret's lock; a change has the lock and waits for a transaction.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// How many requests the client sends at once, whatever they are for.
    most: usize,
    list: Vec<(String, usize, Arc<Semaphore>)>,
}

impl Queues {
    pub fn new(most: usize) -> Self {
        Self { most, list: Vec::new() }
    }

    /// Takes a slot for this request, or a place in the queue; none if it needs no slot.
    pub fn queue(&mut self, request: &Request) -> Option<Slot> {
        let count = if request.method.is_read() { MOST_READS } else { 1 };
        if self.most <= count {
            return None;
        }
        let secret = secret(&request.target)?;
        self.list.retain(|(.., slots)| Arc::strong_count(slots) > 1);
        if let Some((.., slots)) = self.list.iter().find(|(name, slots, _)| *slots == count && *name == secret) {
            return Some(slots.queue());
        }
        let slots = Arc::new(Semaphore::new(count));
        self.list.push((secret, count, slots.clone()));
        Some(slots.queue())
    }

    /// Ends all queues, as [`Semaphore::open`].
    pub fn open(self) {
        self.list.iter().for_each(|(.., slots)| slots.open());
    }
}

/// Mount and path of the KVv2 secret that a request is for, as far as the request shows that.
fn secret(target: &str) -> Option<String> {
    let path = target.split_once('?').map_or(target, |(path, _)| path).strip_prefix("/v1/")?;
    let mut end = 0;
    for part in path.split('/') {
        // No mount begins there.
        if end > 0 && ["data", "metadata", "subkeys", "delete", "undelete", "destroy"].contains(&part) {
            return Some([path.get(..end)?, path.get(end + part.len()..)?].concat());
        }
        end += part.len() + 1;
    }
    None
}

/// A slot, or a place in the queue for one. Dropping it gives back either.
#[derive(Debug)]
pub(crate) struct Slot {
    slots: Arc<Semaphore>,
    /// None if a slot was free at once.
    turn: Option<Arc<Signal>>,
}

impl Slot {
    /// Whether the turn has come.
    pub fn is_taken(&self) -> bool {
        self.turn.as_ref().is_none_or(|turn| turn.is_given())
    }

    /// Waits until the turn has come. False if the deadline came first.
    pub async fn take<H: Host>(&self, host: &H, deadline: Duration) -> bool {
        while let Some(turn) = self.turn.as_ref().filter(|turn| !turn.is_given()) {
            let left = deadline.saturating_sub(host.now().monotonic);
            if left.is_zero() {
                return false;
            }
            turn.wait(host, left).await;
        }
        true
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        // All of it under the lock, or its turn could come after it gave up.
        let mut state = self.slots.lock();
        if self.turn.take().is_some_and(|turn| !turn.is_given()) {
            return state.give_up();
        }
        let Some(next) = state.next() else {
            state.free += 1;
            return;
        };
        next.give();
        drop(state);
        next.wake(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Method;

    #[test]
    fn slots_are_given_in_the_order_of_asking_and_none_is_lost() {
        let slots = Arc::new(Semaphore::new(1));
        let first = slots.queue();
        let (second, third, fourth) = (slots.queue(), slots.queue(), slots.queue());
        assert!(first.is_taken() && !second.is_taken() && !third.is_taken());
        drop(third);
        drop(first);
        assert!(second.is_taken() && !fourth.is_taken());
        assert!(!slots.queue().is_taken(), "who comes late does not overtake");
        // Its turn came, and it was not used.
        drop(second);
        assert!(fourth.is_taken());
        drop(fourth);
        assert!(slots.queue().is_taken());
    }

    #[test]
    fn a_secret_has_a_queue_while_somebody_is_in_it() {
        let mut queues = Queues::new(51);
        let mut queue = |method, target: &str| {
            let node = crate::config::Origin::parse("http://127.0.0.1:1").unwrap();
            let (target, headers) = (target.into(), Vec::new());
            queues.queue(&Request { method, node, target, headers, body: None, transfer: None, closes: false })
        };
        let first = queue(Method::Post, "/v1/team/kv/data/a").unwrap();
        let second = queue(Method::Delete, "/v1/team/kv/metadata/a?x=1").unwrap();
        let other = queue(Method::Post, "/v1/team/kv/data/b").unwrap();
        assert!(first.is_taken() && !second.is_taken() && other.is_taken());
        assert!(queue(Method::Get, "/v1/team/kv/data/a").unwrap().is_taken(), "reads don't wait for changes");
        assert!(queue(Method::Post, "/v1/sys/mounts/a").is_none());
        drop((first, other));
        assert!(second.is_taken() && !queue(Method::Post, "/v1/team/kv/destroy/a").unwrap().is_taken());
        drop(second);
        assert!(queue(Method::Post, "/v1/team/kv/data/c").unwrap().is_taken());
        assert_eq!(queues.list.len(), 1, "the others are forgotten");
    }

    #[test]
    fn giving_up_costs_the_same_however_many_wait() {
        let slots = Arc::new(Semaphore::new(1));
        let first = slots.queue();
        let mut waiting: Vec<_> = (0..10_000).map(|_| slots.queue()).collect();
        let last = waiting.pop();
        let mut steps = 0;
        // The ones that came last give up first: each was behind all others.
        while let Some(slot) = waiting.pop() {
            let before = slots.lock().queue.len();
            drop(slot);
            let state = slots.lock();
            steps += if state.queue.len() < before { before } else { 1 };
            assert_eq!(state.queue.len(), waiting.len() + 1 + state.gone);
        }
        assert!(steps <= 4 * 10_000, "{steps} steps");
        drop(first);
        assert!(last.is_some_and(|last| last.is_taken()));
        assert_eq!(slots.lock().free, 1);
    }
}
