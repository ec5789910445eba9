//! Coordinates concurrent requests for the same secret. Instead of being sent immediately, a request may join a
//! [flight](crate::session::flights), which is an identical read that is already in flight, or wait in the secret's
//! [queue](crate::session::semaphore::Queues).

use std::time::Duration;

use super::SharedSession;
use crate::host::Host;
use crate::http::Response;
use crate::request_loop::{CallState, Step};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::flights::{FlightId, JoinedFlight};
use crate::session::semaphore::Slot;
use crate::shared_request::Waiter;

/// A call's place among the concurrent requests for one secret: its slot in the queue, and the in-flight read
/// ("flight") that it has joined or started. Both are released on drop.
pub(super) struct QueueGuard<'a> {
    shared: &'a SharedSession,
    /// The number of flights that had started before the call.
    earlier_flights: Option<u64>,
    /// The call's place in the queue of its secret.
    slot: Option<Slot>,
    /// Another read's flight, which this call waits for.
    joined: Option<JoinedFlight>,
    /// The flight of the request that the call is about to send.
    sender: Option<FlightId>,
    must_wait: bool,
}

impl<'a> QueueGuard<'a> {
    pub fn new(shared: &'a SharedSession) -> Self {
        Self { shared, earlier_flights: None, slot: None, joined: None, sender: None, must_wait: false }
    }

    /// Decides whether the request in `step` can be sent now. The call joins an identical read that is in flight, or
    /// enters the secret's queue. Unless it [must wait](Self::must_wait) for either, a read is registered as a new
    /// flight that others can join. Flights need `can_wake`, because their end wakes the tasks that have joined.
    pub fn claim(&mut self, session: &mut Session, call: &CallState, step: &Step, now: Duration, can_wake: bool) {
        // Record how many flights had started when this read began. It must not use the response of any of them,
        // because that could miss a change that has completed since.
        let flights_so_far = if session.rules.is_active(Rule::SharedReadIsFresh) { session.flights.count() } else { 0 };
        let earlier_flights = *self.earlier_flights.get_or_insert(flights_so_far);
        let Step::Send(request, limit) = step else { return };

        let key = call.flight_key().filter(|_| can_wake);
        self.joined = key.as_ref().and_then(|key| session.flights.join(key, earlier_flights, now, *limit));

        // The queue keeps many concurrent reads of one secret from deadlocking an OpenBao node. A single read can't
        // cause a deadlock, so it skips the queue if no other read is in flight.
        let is_only_read = key.is_some() && session.flights.is_empty();
        if self.joined.is_none() && self.slot.is_none() && !is_only_read {
            self.slot = session.queues.queue(request);
        }

        let is_queued = self.slot.as_ref().is_some_and(|slot| !slot.is_granted());
        self.must_wait = self.joined.is_some() || is_queued;
        self.sender = key.filter(|_| !self.must_wait).map(|key| session.flights.start(key, now));
    }

    /// Returns `true` if the call must [wait](Self::wait) instead of sending its request.
    pub fn must_wait(&self) -> bool {
        self.must_wait
    }

    /// Waits for a slot in the queue, or for the end of a flight that began too early for this call. If the call can
    /// use the response of the flight that it has joined, returns that flight immediately.
    pub async fn wait(&mut self, host: &impl Host, deadline: Duration) -> Option<Waiter<Response>> {
        if let Some(JoinedFlight { waiter, stale_wait }) = self.joined.take() {
            self.leave_queue();
            let Some(limit) = stale_wait else { return Some(waiter) };
            waiter.wait(host, limit).await;
        } else if let Some(slot) = &self.slot {
            slot.wait_until_granted(host, deadline).await;
        }
        None
    }

    pub fn leave_queue(&mut self) {
        self.slot = None;
    }

    /// Returns the flight of the request that the call is about to send.
    pub fn take_flight(&mut self) -> Option<OwnFlight<'a>> {
        self.sender.take().map(|id| OwnFlight { shared: self.shared, id: Some(id) })
    }
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        drop(self.take_flight());
    }
}

/// A call's own read in flight, which other reads may join. Dropping it ends the flight without a response.
pub(super) struct OwnFlight<'a> {
    shared: &'a SharedSession,
    id: Option<FlightId>,
}

impl OwnFlight<'_> {
    /// Ends the flight, and passes its response to the reads that joined it.
    pub fn share(mut self, response: &Response) {
        self.end(Some(response));
    }

    fn end(&mut self, response: Option<&Response>) {
        if let Some(id) = self.id.take() {
            let requester = self.shared.with(|session| session.flights.end(&id, response));
            // Dropping the requester wakes the waiting reads, which must happen outside the lock.
            drop(requester);
        }
    }
}

impl Drop for OwnFlight<'_> {
    fn drop(&mut self) {
        self.end(None);
    }
}
