//! One request for all who want its answer: the first caller makes it, and the others wait.
//!
//! If the caller who makes it goes away, one of those who wait makes it instead. If its task is held up, the others wait
//! until its lease is over, and then one of them makes another request.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::error::{Error, Result};
use crate::host::{Host, Signal};

/// For how long others wait for a caller who shows no progress: longer than one request may take.
pub const LEASE: Duration = Duration::from_secs(6);

/// Where callers who want the same answer meet. It belongs under a lock; times are on the host's monotonic clock.
#[derive(Debug)]
pub struct SharedRequest<T = ()> {
    pending: Option<Arc<Pending<T>>>,
    /// Until when the others wait; zero while nobody makes the request.
    lease_end: Duration,
}

/// What those who take part in one request have in common.
#[derive(Debug)]
struct Pending<T> {
    answer: Mutex<Option<Result<T, (Error, Duration)>>>,
    /// Given when the request is over, and when nobody makes it any more.
    over: Signal,
}

/// The caller who makes the request. Drop it when no lock is held: that wakes those who wait.
#[derive(Debug)]
pub struct Requester<T = ()> {
    pending: Arc<Pending<T>>,
    /// The request of a caller who was held up. Some may still wait for it, and are woken as well.
    replaced: Option<Arc<Pending<T>>>,
}

/// A caller who waits for the request.
#[derive(Clone, Debug)]
pub struct Waiter<T = ()>(Arc<Pending<T>>);

impl<T> Default for SharedRequest<T> {
    fn default() -> Self {
        Self { pending: None, lease_end: Duration::ZERO }
    }
}

impl<T> SharedRequest<T> {
    /// Whether somebody makes the request, who is still waited for.
    pub fn is_under_way(&self, now: Duration) -> bool {
        now < self.lease_end && !self.is_abandoned()
    }

    /// Whether the caller who made the request went away.
    pub fn is_abandoned(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.over.is_given())
    }

    /// Whether nobody has to do with it.
    pub fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    /// The request under way, to wait for it no longer than so long.
    pub fn under_way(&self, now: Duration) -> Option<(Waiter<T>, Duration)> {
        let pending = self.pending.as_ref().filter(|_| self.is_under_way(now))?;
        Some((Waiter(pending.clone()), self.lease_end.saturating_sub(now)))
    }

    /// The request under way or, if there is none, the next one.
    pub fn waiter(&mut self) -> Waiter<T> {
        Waiter(self.pending.get_or_insert_with(Pending::new).clone())
    }

    /// From now on the caller makes the request, and the others wait for so long.
    pub fn begin(&mut self, now: Duration, lease: Duration) -> Requester<T> {
        // Those who wait for the next request, or for one whose caller went away, wait for this one now.
        let (pending, replaced) = match self.pending.take() {
            Some(pending) if pending.over.take_back() || self.lease_end.is_zero() => (pending, None),
            replaced => (Pending::new(), replaced),
        };
        self.pending = Some(pending.clone());
        self.lease_end = now.saturating_add(lease);
        Requester { pending, replaced }
    }

    /// Lets the others wait until then. False if this caller was held up for so long that another took over.
    pub fn extend(&mut self, requester: &Requester<T>, lease_end: Duration) -> bool {
        let is_current = self.is(&requester.pending);
        if is_current {
            self.lease_end = lease_end;
        }
        is_current
    }

    /// Ends the request, with an answer for those who wait or without one: they look for themselves then. An error is
    /// for those alone whose deadline is no later than the one beside it.
    ///
    /// Does nothing and returns false if another caller took over.
    pub fn finish(&mut self, requester: &Requester<T>, answer: Option<Result<T, (Error, Duration)>>) -> bool {
        let is_current = self.is(&requester.pending);
        if is_current {
            *requester.pending.answer() = answer;
            self.end();
        }
        is_current
    }

    /// Ends the request for all, whoever makes it. To be dropped when no lock is held, as every [`Requester`].
    pub fn stop(&mut self) -> Option<Requester<T>> {
        self.end().map(|pending| Requester { pending, replaced: None })
    }

    /// Whether this caller makes the request; false if another took over.
    pub fn is_made_by(&self, requester: &Requester<T>) -> bool {
        self.is(&requester.pending)
    }

    /// Whether this one takes part in the request that is under way.
    pub fn is_joined_by(&self, waiter: &Waiter<T>) -> bool {
        self.is(&waiter.0)
    }

    fn is(&self, pending: &Arc<Pending<T>>) -> bool {
        self.pending.as_ref().is_some_and(|own| Arc::ptr_eq(own, pending))
    }

    fn end(&mut self) -> Option<Arc<Pending<T>>> {
        self.lease_end = Duration::ZERO;
        let pending = self.pending.take()?;
        pending.over.give();
        Some(pending)
    }
}

impl<T> Pending<T> {
    fn new() -> Arc<Self> {
        Arc::new(Self { answer: Mutex::default(), over: Signal::default() })
    }

    fn answer(&self) -> MutexGuard<'_, Option<Result<T, (Error, Duration)>>> {
        self.answer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Requester<T> {
    /// One who waits for this request.
    pub fn waiter(&self) -> Waiter<T> {
        Waiter(self.pending.clone())
    }
}

impl<T> Drop for Requester<T> {
    fn drop(&mut self) {
        // After the end all look for the answer. If the caller went away, one of them takes over: were all woken, callers
        // who give up one after the other would each cost as much as there are others.
        let is_ended = self.pending.over.give();
        self.pending.over.wake(if is_ended { usize::MAX } else { 1 });
        if let Some(replaced) = &self.replaced {
            replaced.over.give();
            replaced.over.wake(usize::MAX);
        }
    }
}

impl<T: Clone> Waiter<T> {
    /// Waits until the request is over or its caller went away, but no longer than this.
    pub async fn wait<H: Host>(&self, host: &H, limit: Duration) {
        self.0.over.wait(host, limit).await;
    }

    /// The answer for one with this deadline, if it shares it.
    pub fn answer(&self, deadline: Duration) -> Option<Result<T>> {
        match self.0.answer().as_ref()? {
            Ok(answer) => Some(Ok(answer.clone())),
            Err((error, until)) => (deadline <= *until).then(|| Err(error.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    const SECOND: Duration = Duration::from_secs(1);

    fn is_over<T>(waiter: &Waiter<T>) -> bool {
        waiter.0.over.is_given()
    }

    #[test]
    fn one_makes_the_request_and_the_others_have_its_answer() {
        let mut shared = SharedRequest::default();
        assert!(shared.under_way(SECOND).is_none());
        let requester = shared.begin(SECOND, LEASE);
        let (waiter, left) = shared.under_way(2 * SECOND).unwrap();
        assert_eq!((left, is_over(&waiter), waiter.answer(SECOND).is_none()), (5 * SECOND, false, true));
        assert!(shared.finish(&requester, Some(Ok("answer"))) && !shared.finish(&requester, None));
        assert!(is_over(&waiter) && shared.is_idle());
        assert_eq!(waiter.answer(Duration::MAX).unwrap().unwrap(), "answer");
    }

    #[test]
    fn an_error_is_not_for_those_who_have_more_time() {
        let mut shared = SharedRequest::<()>::default();
        let requester = shared.begin(SECOND, LEASE);
        shared.finish(&requester, Some(Err((Error::new(Code::NoLeader), 9 * SECOND))));
        assert_eq!(requester.waiter().answer(9 * SECOND).unwrap().unwrap_err().code(), Code::NoLeader);
        assert!(requester.waiter().answer(10 * SECOND).is_none());
    }

    #[test]
    fn those_who_wait_for_a_caller_that_goes_away_wait_for_the_next() {
        let mut shared = SharedRequest::<()>::default();
        let early = shared.waiter();
        let requester = shared.begin(SECOND, LEASE);
        drop(requester);
        assert!(is_over(&early) && shared.is_abandoned() && !shared.is_under_way(SECOND));
        let requester = shared.begin(SECOND, LEASE);
        assert!(!is_over(&early) && shared.is_joined_by(&early) && shared.finish(&requester, None) && is_over(&early));
    }

    #[test]
    fn a_caller_that_is_held_up_loses_the_request_unless_it_shows_progress() {
        let mut shared = SharedRequest::default();
        let late = shared.begin(SECOND, LEASE);
        assert!(shared.extend(&late, 9 * SECOND) && shared.is_under_way(8 * SECOND));
        assert!(!shared.is_under_way(9 * SECOND));
        let next = shared.begin(9 * SECOND, LEASE);
        assert!(!shared.extend(&late, 99 * SECOND) && !shared.finish(&late, Some(Ok(1))));
        assert!(shared.is_under_way(10 * SECOND) && next.waiter().answer(SECOND).is_none());
        let waiters = [late.waiter(), next.waiter()];
        assert!(shared.finish(&next, None));
        drop(next);
        assert!(waiters.iter().all(is_over), "also those who wait for the one that is still held up");
        let next = shared.begin(10 * SECOND, LEASE);
        drop(late);
        assert!(shared.is_under_way(11 * SECOND) && !is_over(&next.waiter()));
        assert!(shared.stop().is_some() && is_over(&next.waiter()));
    }
}
