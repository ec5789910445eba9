//! Lets concurrent reads of the same secret share one HTTP request. Such a request in flight is called a flight.
//!
//! A read may only use a request that was sent after the read began, because an earlier request could miss a completed
//! change. So a read waits for the earlier request to finish, and then shares the next request with all reads that
//! waited too. Only the response to a first attempt is shared. Each read then handles that response, and any retries,
//! by itself.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashTable;

use super::cache::Partition;
use super::nodes::NodeId;
use super::token::Generation;
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};
use crate::http::Response;
use crate::shared_request::{LEASE, Requester, SharedRequest, Waiter};

/// The longest time that a read waits for a request that was sent before the read began.
const MAX_STALE_FLIGHT_WAIT: Duration = Duration::from_millis(250);

/// Identifies a read request. Two reads can share a request only if their keys are equal.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub target: Arc<str>,
    pub partition: Partition,
    pub token: Option<Generation>,
    pub node: Option<NodeId>,
    /// Whether a standby must forward the request to the leader.
    pub is_forwarded: bool,
}

impl Key {
    /// Hashes the target. Hash flooding is no risk, because `max_concurrent` bounds the number of flights.
    fn hash(&self) -> u64 {
        fnv1a(FNV_OFFSET_BASIS, self.target.as_bytes())
    }
}

#[derive(Debug)]
/// A read request in flight, whose response other reads can share.
struct Flight {
    key: Key,
    hash: u64,
    number: u64,
    sent: Duration,
    request: SharedRequest<Response>,
}

/// Identifies a flight. The read that sends the request holds it, and passes it to [`Flights::end`].
#[derive(Debug)]
pub(crate) struct FlightId {
    hash: u64,
    number: u64,
}

/// Another read's request, which a read waits for instead of sending its own.
#[derive(Debug)]
pub(crate) struct JoinedFlight {
    pub waiter: Waiter<Response>,
    /// Set if the request was sent before the read began. The read then can't use its response, and waits at most this
    /// long to share the next request.
    pub stale_wait: Option<Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Flights {
    table: HashTable<Flight>,
    /// How many flights have started.
    count: u64,
}

impl Flights {
    /// Returns how many flights have started. A read saves this number when it begins, to recognize later flights.
    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Returns the flight that a read should wait for, if any. `earlier` is the [count](Self::count) when the read
    /// began, and `limit` is the time limit of its attempt.
    pub fn join(&mut self, key: &Key, earlier: u64, now: Duration, limit: Duration) -> Option<JoinedFlight> {
        if self.is_empty() {
            return None;
        }
        let matching = self.table.iter_hash_mut(key.hash()).filter(|flight| flight.key == *key);
        let flight = matching.max_by_key(|flight| flight.number)?;
        // Limit the wait for a response that this read can't use, because the request in flight may be stuck.
        let wait_until = flight.sent.saturating_add(MAX_STALE_FLIGHT_WAIT.min(limit / 4));
        let stale_wait = (flight.number <= earlier).then(|| wait_until.saturating_sub(now));
        if stale_wait == Some(Duration::ZERO) {
            return None;
        }
        Some(JoinedFlight { waiter: flight.request.waiter(), stale_wait })
    }

    /// Records that a read sends its request now.
    pub fn start(&mut self, key: Key, now: Duration) -> FlightId {
        self.count += 1;
        let hash = key.hash();
        let number = self.count;
        let flight = Flight { key, hash, number, sent: now, request: SharedRequest::default() };
        self.table.insert_unique(hash, flight, |flight| flight.hash);
        FlightId { hash, number }
    }

    /// Ends a flight, and passes its response to the waiting reads. Dropping the returned requester wakes them.
    pub fn end(&mut self, sender: &FlightId, response: Option<&Response>) -> Option<Requester<Response>> {
        let entry = self.table.find_entry(sender.hash, |flight| flight.number == sender.number).ok()?;
        let (Flight { mut request, sent, .. }, _) = entry.remove();
        // Most flights have no waiter. Don't copy the response for them.
        if request.is_idle() {
            return None;
        }
        let requester = request.begin(sent, LEASE);
        request.finish(&requester, response.cloned().map(Ok));
        Some(requester)
    }
}
