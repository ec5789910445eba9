//! Late responses. An attempt that has timed out is *overdue*: the server may still be executing it. A request's oldest
//! overdue attempt stays open beside its retries, because a slow server responds to that one first.

use std::sync::Arc;
use std::time::Duration;

use super::CallState;
use super::attempt::Attempt;
use super::retry::{Progress, RetryingRequest};
use super::verdict::{self, Verdict};
use crate::call::RequestSpec;
use crate::http::Response;
use crate::session::Session;
use crate::session::token::Generation;

/// The state of a request when it sent an attempt that is now overdue. A late response is validated against this state,
/// and not against that of a later retry.
#[derive(Debug)]
pub(crate) struct Overdue {
    spec: Arc<RequestSpec>,
    /// The request's nonce, which distinguishes it from the call's other requests.
    nonce: u64,
    generation: Option<Generation>,
    carries_credential: bool,
    pub attempt: Attempt,
}

impl Overdue {
    /// Returns `true` if this late response should replace the outcome of the retries.
    pub fn accepts(&self, response: &Response) -> bool {
        match verdict::classify_response(&self.spec, response) {
            Verdict::Success | Verdict::Deferred(_) => true,
            // A change or a login may be rejected only because its own retry was executed first.
            Verdict::Refused(_) => self.spec.is_read() && !self.carries_credential,
            Verdict::TokenRejected(_) | Verdict::Redirect | Verdict::AttemptError(_) => false,
        }
    }
}

impl CallState {
    /// Returns the state of the last [`Step::Send`](super::Step::Send), which has just timed out. Call it before the
    /// next step.
    pub fn overdue(&self) -> Option<Box<Overdue>> {
        let request = self.active_request()?;
        Some(Box::new(Overdue {
            spec: request.spec.clone(),
            nonce: request.nonce,
            generation: self.generation,
            carries_credential: request.carries_credential(),
            attempt: request.attempt.clone(),
        }))
    }

    /// Returns `true` if the call is still sending the request of the `overdue` attempt, with the same token.
    pub fn awaits(&self, overdue: &Overdue) -> bool {
        self.generation == overdue.generation && self.current_request().is_some_and(|it| it.nonce == overdue.nonce)
    }
}

impl RetryingRequest {
    /// Handles the response to an overdue attempt.
    pub(super) fn on_late_response(
        &mut self,
        session: &mut Session,
        now: Duration,
        overdue: Overdue,
        response: Response,
    ) -> Progress {
        // The limit caps the latency that is recorded. One stall must not raise later limits more than a retry's
        // success would, or the next failover would be slow.
        let limit = self.attempt.limits.attempt.max(overdue.attempt.limits.attempt);
        self.attempt = overdue.attempt;
        self.attempt.limits.attempt = limit;
        // If the response is a rejection or stale, another node must be tried, even the one whose retry was cancelled.
        self.tried = Vec::from_iter(self.attempt.node);
        self.has_expired = false;
        self.on_response(session, now, response)
    }
}
