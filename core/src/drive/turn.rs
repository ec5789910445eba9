//! Holds a request back until it is its turn: it may share another read's [flight](crate::session::flights), or wait in
//! the [queue](crate::session::semaphore::Queues) of its secret.

use std::time::Duration;

use super::{SharedSession, timed_out};
use crate::host::Host;
use crate::http::Response;
use crate::request_loop::{CallRun, Input, Step};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::flights::{Joined, Sender};
use crate::session::semaphore::Slot;

/// A call's place among the requests for the same secret. Dropping it releases that place.
pub(super) struct Turn<'a> {
    shared: &'a SharedSession,
    /// The number of flights that had started before the call.
    earlier: Option<u64>,
    slot: Option<Slot>,
    joined: Option<Joined>,
    sender: Option<Sender>,
}

impl<'a> Turn<'a> {
    pub fn new(shared: &'a SharedSession) -> Self {
        Self { shared, earlier: None, slot: None, joined: None, sender: None }
    }

    /// Joins a flight, queues, or starts a flight for the next step. Returns `true` if the step must [wait](Self::wait).
    pub fn claim(&mut self, session: &mut Session, run: &CallRun, step: &Step, now: Duration) -> bool {
        let is_exact = session.rules.is_active(Rule::SharedReadIsFresh);
        let earlier = *self.earlier.get_or_insert(if is_exact { session.flights.count() } else { 0 });
        let Step::Send(request, limit) = step else { return false };
        let key = run.flight_key();
        self.joined = key.as_ref().and_then(|key| session.flights.join(key, earlier, now, *limit));
        // The client's only read in flight can't contribute to a deadlock, so it skips the queue.
        if self.joined.is_none() && self.slot.is_none() && !(key.is_some() && session.flights.is_empty()) {
            self.slot = session.queues.queue(request);
        }
        let must_wait = self.joined.is_some() || self.slot.as_ref().is_some_and(|slot| !slot.is_taken());
        self.sender = key.filter(|_| !must_wait).map(|key| session.flights.start(key, now));
        must_wait
    }

    /// Waits from `now` instead of sending, and returns the call's next input.
    pub async fn wait(&mut self, host: &impl Host, run: &mut CallRun, now: Duration) -> Input {
        if let Some(Joined { waiter, limit, is_usable }) = self.joined.take() {
            self.leave_queue();
            waiter.wait(host, limit).await;
            match waiter.result(Duration::MAX) {
                Some(Ok(response)) if is_usable => return Input::Response(response),
                _ if is_usable && host.now().monotonic >= now.saturating_add(limit) => return timed_out(limit),
                _ => {}
            }
        } else if let Some(slot) = &self.slot {
            slot.take(host, run.request.deadline).await;
        }
        // Re-plan the request: the state may have changed while it waited.
        run.request.take_back();
        Input::Elapsed
    }

    pub fn leave_queue(&mut self) {
        self.slot = None;
    }

    /// Ends the call's own flight, and passes its response to the reads that share it.
    pub fn end_flight(&mut self, response: Option<&Response>) {
        if let Some(sender) = self.sender.take() {
            drop(self.shared.with(|session| session.flights.end(&sender, response)));
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.end_flight(None);
    }
}
