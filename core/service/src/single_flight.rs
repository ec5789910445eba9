//! A single-flight cache for one value.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Host, LEASE, SharedRequest};

/// A cached result with its expiry time, and the in-flight request that refreshes it.
pub(crate) struct SharedResult<T>(Mutex<State<T>>);

struct State<T> {
    last: Option<(T, Duration)>,
    request: SharedRequest,
}

impl<T> Default for SharedResult<T> {
    fn default() -> Self {
        Self(Mutex::new(State { last: None, request: SharedRequest::default() }))
    }
}

impl<T: Clone> SharedResult<T> {
    /// Returns the result and its monotonic expiry time, running `work` if nothing valid is cached. Only one caller
    /// runs `work` at a time; the others wait up to `limit`, then get `None`.
    pub async fn get<H: Host>(
        &self,
        host: &H,
        limit: Duration,
        work: impl Future<Output = (T, Duration)>,
    ) -> Option<(T, Duration)> {
        let end = host.now().monotonic.saturating_add(limit);
        let requester = loop {
            let now = host.now().monotonic;
            let (waiter, left) = {
                let mut state = self.lock();
                if let Some(last) = state.last.as_ref().filter(|(_, until)| now < *until) {
                    return Some(last.clone());
                }
                match state.request.in_flight(now) {
                    Some(request) => request,
                    None => break state.request.begin(now, LEASE),
                }
            };
            if now >= end {
                return None;
            }
            waiter.wait(host, left.min(end.saturating_sub(now))).await;
        };
        let response = work.await;
        let mut state = self.lock();
        // If this caller stalled and another took over, don't overwrite the newer result.
        if state.request.finish(&requester, None) {
            state.last = Some(response.clone());
        }
        drop(state);
        Some(response)
    }

    /// Invalidates the result that expires at `until`, unless it has already been replaced.
    pub fn forget(&self, until: Duration) {
        self.lock().last.take_if(|(_, own)| *own == until);
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        // Every update leaves the state consistent, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
