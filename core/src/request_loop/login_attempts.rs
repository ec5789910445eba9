//! Applies the [login backoff](crate::login::backoff) to each attempt that carries the client's credential: a
//! login, or any request with inline authentication. OpenBao counts a retry on another node like any other attempt.

use std::time::Duration;

use super::retry::{Progress, RetryingRequest};
use super::verdict::{self, Verdict};
use super::{Input, Step};
use crate::call::auth::RequestAuth;
use crate::call::response::ErrorClass;
use crate::http::{FailureKind, Response};
use crate::login::backoff::{Attempt, LoginOutcome};
use crate::login::refusal;
use crate::session::Session;
use crate::timeouts::silence::EARLIER_LOGIN_WAIT;

/// The login attempts of one request.
#[derive(Debug, Default)]
pub(super) struct LoginAttempts {
    in_flight: Option<Attempt>,
    /// The last attempt that got no response.
    unanswered: Option<Attempt>,
    /// The request's failure, which is held back while its overdue attempt may still succeed.
    rejection: Option<Box<Progress>>,
    /// The number of attempts that got no response before the first rejection. If a rejection follows, they may have
    /// counted towards a lockout too.
    lost: u32,
}

impl LoginAttempts {
    /// Like [`RetryingRequest::step`], but records each attempt in the login backoff. Returns
    /// [`Progress::TokenRejected`] if the backoff doesn't allow the credential to be sent yet.
    pub fn step(
        &mut self,
        request: &mut RetryingRequest,
        session: &mut Session,
        now: Duration,
        input: Input,
    ) -> Progress {
        if let (Input::Elapsed, Some(rejection)) = (&input, self.rejection.take()) {
            return *rejection;
        }
        let progress = self.step_request(request, session, now, input);
        let has_failed = match &progress {
            Progress::Next(_) => false,
            Progress::Done(Ok(response)) => !response.is_success(),
            Progress::Done(Err(_)) | Progress::TokenRejected(_) => true,
        };
        let is_rejected = has_failed && session.tokens.backoff.blocking_error(now).is_some();
        // The overdue attempt may have spent a single-use credential. Then only its response has a token.
        if is_rejected && self.unanswered.is_some() {
            self.rejection = Some(Box::new(progress));
            return Progress::Next(Step::Listen(EARLIER_LOGIN_WAIT.min(request.deadline.saturating_sub(now))));
        }
        progress
    }

    fn step_request(
        &mut self,
        request: &mut RetryingRequest,
        session: &mut Session,
        now: Duration,
        input: Input,
    ) -> Progress {
        self.finish_attempt(request, session, now, &input);
        let blocked =
            session.tokens.backoff.blocking_error(now).map(|error| error.about(request.spec.path().to_owned()));
        // Fail before a node is chosen. During an outage, choosing a node can mean a long wait, which is pointless if
        // the credential can't be sent anyway.
        if let (Input::Start, Some(error)) = (&input, &blocked) {
            return Progress::TokenRejected(error.clone());
        }
        let progress = request.step(session, now, input);
        // Count only sends of the request itself. After a redirect, the step may be a `sys/leader` query instead, which
        // carries no credential.
        if matches!(&progress, Progress::Next(Step::Send(sent, _)) if sent.target == request.spec.target) {
            if let Some(error) = blocked.filter(|_| session.tokens.backoff.forbids_failover()) {
                request.undo_attempt();
                return Progress::TokenRejected(error);
            }
            self.in_flight = Some(session.tokens.backoff.begin(now));
        }
        progress
    }

    /// Records the result of the attempt that `input` ends, if any.
    fn finish_attempt(&mut self, request: &RetryingRequest, session: &mut Session, now: Duration, input: &Input) {
        let attempt = match (self.in_flight.take(), input) {
            // The login has succeeded, so end the backoff that the rejection of its own retry has started.
            (None, Input::Late(..)) if request.proof.is_none() => Some(session.tokens.backoff.begin(now)),
            (None, Input::Late(..)) => self.unanswered,
            (attempt, _) => attempt,
        };
        if let Some(attempt) = attempt {
            let outcome = match input {
                Input::Response(response) | Input::Late(_, response) => login_result(request, response),
                Input::Failed(failure) => match failure.kind() {
                    FailureKind::AfterSend | FailureKind::Body | FailureKind::Timeout => LoginOutcome::Lost,
                    _ => LoginOutcome::Unchecked,
                },
                _ => LoginOutcome::Unchecked,
            };
            if matches!(outcome, LoginOutcome::Lost) {
                self.unanswered = Some(attempt);
            }
            self.lost = session.tokens.backoff.finish(now, attempt, outcome, self.lost);
        }
    }
}

impl RetryingRequest {
    /// Returns `true` if the request is a login, or has inline authentication.
    pub(super) fn carries_credential(&self) -> bool {
        match &self.proof {
            Some(proof) => matches!(proof, RequestAuth::Inline(..)),
            None => self.spec.is_login(),
        }
    }
}

/// Returns what a response says about the credential.
fn login_result(request: &RetryingRequest, response: &Response) -> LoginOutcome {
    let spec = &request.spec;
    let is_inline = request.proof.is_some();
    let refused = |failure| refusal::from_login_response(spec, response, failure).map(LoginOutcome::Refused);
    match verdict::classify_response(spec, response) {
        Verdict::Success if is_inline => LoginOutcome::Accepted,
        Verdict::Success => refused(None).unwrap_or(LoginOutcome::Accepted),
        Verdict::Refused(ErrorClass::Foreign) => LoginOutcome::Unchecked,
        // The inline login succeeded, and the request itself failed.
        Verdict::Refused(failure) if is_inline && !failure.rejects_login() => LoginOutcome::Accepted,
        Verdict::Refused(failure) => refused(Some(failure)).unwrap_or(LoginOutcome::Unchecked),
        // Other responses say nothing about the credential. That includes a plain 403 for an inline request, which some
        // endpoints return even if the credential is valid.
        _ => LoginOutcome::Unchecked,
    }
}
