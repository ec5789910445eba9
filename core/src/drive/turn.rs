//! Coordinates concurrent requests for the same secret. Instead of being sent immediately, a request may join a
//! [flight](crate::session::flights), which is an identical read that is already in flight, or wait in the secret's
//! [queue](crate::session::semaphore::Queues).

use std::time::Duration;

use super::{SharedSession, timeout_input};
use crate::host::Host;
use crate::http::Response;
use crate::request_loop::{CallState, Input, Step};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::flights::{FlightId, JoinedFlight};
use crate::session::semaphore::Slot;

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
    /// The call's own flight, which other reads may join.
    sender: Option<FlightId>,
}

impl<'a> QueueGuard<'a> {
    pub fn new(shared: &'a SharedSession) -> Self {
        Self { shared, earlier_flights: None, slot: None, joined: None, sender: None }
    }

    /// Decides whether the request in `step` can be sent now. The call joins an identical read that is in flight, or
    /// enters the secret's queue. Returns `true` if it must [wait](Self::wait) for either. Otherwise, a read is
    /// registered as a new flight that others can join.
    pub fn claim(&mut self, session: &mut Session, run: &CallState, step: &Step, now: Duration) -> bool {
        // Record how many flights had started when this read began. It must not use the response of any of them,
        // because that could miss a change that has completed since.
        let flights_so_far = if session.rules.is_active(Rule::SharedReadIsFresh) { session.flights.count() } else { 0 };
        let earlier_flights = *self.earlier_flights.get_or_insert(flights_so_far);
        let Step::Send(request, limit) = step else { return false };

        let key = run.flight_key();
        self.joined = key.as_ref().and_then(|key| session.flights.join(key, earlier_flights, now, *limit));

        // The queue keeps many concurrent reads of one secret from deadlocking an OpenBao node. A single read can't
        // cause a deadlock, so it skips the queue if no other read is in flight.
        let is_only_read = key.is_some() && session.flights.is_empty();
        if self.joined.is_none() && self.slot.is_none() && !is_only_read {
            self.slot = session.queues.queue(request);
        }

        let is_queued = self.slot.as_ref().is_some_and(|slot| !slot.is_granted());
        let must_wait = self.joined.is_some() || is_queued;
        self.sender = match key {
            Some(key) if !must_wait => Some(session.flights.start(key, now)),
            _ => None,
        };
        must_wait
    }

    /// Waits for the in-flight read that the call has joined, or for a slot in the queue. `now` is when the wait
    /// starts. Returns the next input for the request loop.
    pub async fn wait(&mut self, host: &impl Host, run: &mut CallState, now: Duration) -> Input {
        if let Some(JoinedFlight { waiter, limit, is_usable }) = self.joined.take() {
            self.leave_queue();
            waiter.wait(host, limit).await;
            match waiter.result(Duration::MAX) {
                Some(Ok(response)) if is_usable => return Input::Response(response),
                _ if is_usable && host.now().monotonic >= now.saturating_add(limit) => return timeout_input(limit),
                _ => {}
            }
        } else if let Some(slot) = &self.slot {
            slot.wait_until_granted(host, run.request.deadline).await;
        }
        // Re-plan the request: the state may have changed while it waited.
        run.request.undo_attempt();
        Input::Elapsed
    }

    pub fn leave_queue(&mut self) {
        self.slot = None;
    }

    /// Marks the call's own read as no longer in flight, and passes its response to the reads that joined it.
    pub fn end_flight(&mut self, response: Option<&Response>) {
        if let Some(sender) = self.sender.take() {
            let requester = self.shared.with(|session| session.flights.end(&sender, response));
            // Dropping the requester wakes the waiting reads, which must happen outside the lock.
            drop(requester);
        }
    }
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        self.end_flight(None);
    }
}
