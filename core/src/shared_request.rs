//! Request coalescing (single flight): the first caller sends the request, and the others wait for its result.
//!
//! The caller that sends the request is the requester. If it is cancelled, one of the waiters takes over. If it stalls,
//! they wait until its lease expires, and then one of them starts a new request. This lease is a local time limit, and
//! has nothing to do with OpenBao's leases.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::error::{Error, Result};
use crate::host::{Host, Signal};

/// How long waiters wait for a requester that makes no progress, before one of them takes over. It is longer than the
/// time limit of a request's first attempt.
pub const LEASE: Duration = Duration::from_secs(6);

/// Coordinates callers that need the same result. Keep it under a lock. Times are on the host's monotonic clock.
#[derive(Debug)]
pub struct SharedRequest<T = ()> {
    pending: Option<Arc<Pending<T>>>,
    /// When waiters stop waiting for the requester and may take over. Zero if there is no requester.
    lease_end: Duration,
}

/// The state shared by a requester and its waiters.
#[derive(Debug)]
struct Pending<T> {
    result: Mutex<Option<Result<T, (Error, Duration)>>>,
    /// Set when the request completes or is abandoned.
    ended: Signal,
}

/// The handle of the caller that sends the request. Dropping it wakes the waiters, so don't drop it under a lock.
#[derive(Debug)]
pub struct Requester<T = ()> {
    pending: Arc<Pending<T>>,
    /// The stalled request that this one replaced. Its remaining waiters are woken too.
    replaced: Option<Arc<Pending<T>>>,
}

/// The handle of a caller that waits for the request.
#[derive(Clone, Debug)]
pub struct Waiter<T = ()>(Arc<Pending<T>>);

impl<T> Default for SharedRequest<T> {
    fn default() -> Self {
        Self { pending: None, lease_end: Duration::ZERO }
    }
}

impl<T> SharedRequest<T> {
    /// Returns `true` if a request is in flight, and hasn't stalled beyond the time that its waiters wait for it.
    pub fn is_in_flight(&self, now: Duration) -> bool {
        now < self.lease_end && !self.is_abandoned()
    }

    /// Returns `true` if the requester was dropped before it finished.
    pub fn is_abandoned(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.ended.is_set())
    }

    /// Returns `true` if no request is pending or awaited.
    pub fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    /// Joins the request in flight, if any. Returns a waiter, and how long it should wait before taking over.
    pub fn in_flight(&self, now: Duration) -> Option<(Waiter<T>, Duration)> {
        let pending = self.pending.as_ref().filter(|_| self.is_in_flight(now))?;
        Some((Waiter(pending.clone()), self.lease_end.saturating_sub(now)))
    }

    /// Returns a waiter for the request in flight, or for the next one.
    pub fn waiter(&mut self) -> Waiter<T> {
        Waiter(self.pending.get_or_insert_with(Pending::new).clone())
    }

    /// Starts a request that the caller will send. Other callers wait for it for up to `lease`, and may then take over.
    pub fn begin(&mut self, now: Duration, lease: Duration) -> Requester<T> {
        let previous = self.pending.take();
        let was_abandoned = previous.as_ref().is_some_and(|pending| pending.ended.reset());
        let never_started = self.lease_end.is_zero();
        let (pending, replaced) = match previous {
            // The previous request was abandoned or never started, so its waiters now wait for the new request.
            Some(pending) if was_abandoned || never_started => (pending, None),
            // A stalled requester may still finish. Use a new `Pending`, so that its late result can't complete the new
            // request.
            stalled => (Pending::new(), stalled),
        };
        self.pending = Some(pending.clone());
        self.lease_end = now.saturating_add(lease);
        Requester { pending, replaced }
    }

    /// Makes waiters wait for `requester` until `lease_end`. Returns `false` if another caller has taken over.
    pub fn extend(&mut self, requester: &Requester<T>, lease_end: Duration) -> bool {
        let is_current = self.is_current(&requester.pending);
        if is_current {
            self.lease_end = lease_end;
        }
        is_current
    }

    /// Completes the request. If `result` is `None`, the waiters re-check the state themselves. An error is paired with
    /// a cutoff time. Waiters whose deadline is later than the cutoff don't get the error, because they have time to
    /// try again.
    ///
    /// Does nothing and returns `false` if another caller has taken over.
    pub fn finish(&mut self, requester: &Requester<T>, result: Option<Result<T, (Error, Duration)>>) -> bool {
        let is_current = self.is_current(&requester.pending);
        if is_current {
            *requester.pending.lock_result() = result;
            self.end();
        }
        is_current
    }

    /// Cancels the request, regardless of its requester. Drop the returned [`Requester`] after releasing the lock.
    pub fn stop(&mut self) -> Option<Requester<T>> {
        self.end().map(|pending| Requester { pending, replaced: None })
    }

    /// Returns `true` unless another caller has taken over from `requester`.
    pub fn is_owned_by(&self, requester: &Requester<T>) -> bool {
        self.is_current(&requester.pending)
    }

    /// Returns `true` if `waiter` is waiting for the current request.
    pub fn is_joined_by(&self, waiter: &Waiter<T>) -> bool {
        self.is_current(&waiter.0)
    }

    fn is_current(&self, pending: &Arc<Pending<T>>) -> bool {
        self.pending.as_ref().is_some_and(|own| Arc::ptr_eq(own, pending))
    }

    fn end(&mut self) -> Option<Arc<Pending<T>>> {
        self.lease_end = Duration::ZERO;
        let pending = self.pending.take()?;
        pending.ended.set();
        Some(pending)
    }
}

impl<T> Pending<T> {
    fn new() -> Arc<Self> {
        Arc::new(Self { result: Mutex::default(), ended: Signal::default() })
    }

    fn lock_result(&self) -> MutexGuard<'_, Option<Result<T, (Error, Duration)>>> {
        self.result.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Requester<T> {
    /// Returns a waiter for this request.
    pub fn waiter(&self) -> Waiter<T> {
        Waiter(self.pending.clone())
    }
}

impl<T> Drop for Requester<T> {
    fn drop(&mut self) {
        // If the request completed, wake all waiters. If it was abandoned, wake one to take over: waking all of them
        // would make a series of cancellations quadratic.
        let was_completed = self.pending.ended.set();
        self.pending.ended.wake(if was_completed { usize::MAX } else { 1 });
        if let Some(replaced) = &self.replaced {
            replaced.ended.set();
            replaced.ended.wake(usize::MAX);
        }
    }
}

impl<T: Clone> Waiter<T> {
    /// Waits until the request completes or is abandoned, for at most `limit`. Returns early on hosts that can't wake
    /// one task from another, so the caller must check again.
    pub async fn wait<H: Host>(&self, host: &H, limit: Duration) {
        self.0.ended.wait(host, limit).await;
    }

    /// Waits until the request completes or is abandoned. The host must be able to wake one task from another.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> {
        self.0.ended.wait_until_set()
    }

    /// Returns the result, if there is one and it applies to a waiter with this `deadline`.
    pub fn result(&self, deadline: Duration) -> Option<Result<T>> {
        match self.0.lock_result().as_ref()? {
            Ok(result) => Some(Ok(result.clone())),
            Err((error, until)) => (deadline <= *until).then(|| Err(error.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    const SECOND: Duration = Duration::from_secs(1);

    fn has_ended<T>(waiter: &Waiter<T>) -> bool {
        waiter.0.ended.is_set()
    }

    #[test]
    fn waiters_receive_requester_result() {
        let mut shared = SharedRequest::default();
        assert!(shared.in_flight(SECOND).is_none());
        let requester = shared.begin(SECOND, LEASE);
        let (waiter, left) = shared.in_flight(2 * SECOND).unwrap();
        assert_eq!((left, has_ended(&waiter), waiter.result(SECOND).is_none()), (5 * SECOND, false, true));
        assert!(shared.finish(&requester, Some(Ok("result"))) && !shared.finish(&requester, None));
        assert!(has_ended(&waiter) && shared.is_idle());
        assert_eq!(waiter.result(Duration::MAX).unwrap().unwrap(), "result");
    }

    #[test]
    fn error_is_not_shared_with_waiters_that_have_later_deadlines() {
        let mut shared = SharedRequest::<()>::default();
        let requester = shared.begin(SECOND, LEASE);
        shared.finish(&requester, Some(Err((Error::new(Code::NoLeader), 9 * SECOND))));
        assert_eq!(requester.waiter().result(9 * SECOND).unwrap().unwrap_err().code(), Code::NoLeader);
        assert!(requester.waiter().result(10 * SECOND).is_none());
    }

    #[test]
    fn waiters_of_abandoned_request_join_next_request() {
        let mut shared = SharedRequest::<()>::default();
        let early = shared.waiter();
        let requester = shared.begin(SECOND, LEASE);
        drop(requester);
        assert!(has_ended(&early) && shared.is_abandoned() && !shared.is_in_flight(SECOND));
        let requester = shared.begin(SECOND, LEASE);
        assert!(
            !has_ended(&early) && shared.is_joined_by(&early) && shared.finish(&requester, None) && has_ended(&early)
        );
    }

    #[test]
    fn stalled_requester_is_replaced_unless_it_extends_lease() {
        let mut shared = SharedRequest::default();
        let late = shared.begin(SECOND, LEASE);
        assert!(shared.extend(&late, 9 * SECOND) && shared.is_in_flight(8 * SECOND));
        assert!(!shared.is_in_flight(9 * SECOND));
        let next = shared.begin(9 * SECOND, LEASE);
        assert!(!shared.extend(&late, 99 * SECOND) && !shared.finish(&late, Some(Ok(1))));
        assert!(shared.is_in_flight(10 * SECOND) && next.waiter().result(SECOND).is_none());
        let waiters = [late.waiter(), next.waiter()];
        assert!(shared.finish(&next, None));
        drop(next);
        assert!(waiters.iter().all(has_ended), "the stalled request's waiters are woken too");
        let next = shared.begin(10 * SECOND, LEASE);
        drop(late);
        assert!(shared.is_in_flight(11 * SECOND) && !has_ended(&next.waiter()));
        assert!(shared.stop().is_some() && has_ended(&next.waiter()));
    }
}
