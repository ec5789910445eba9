//! Applies the [login backoff](crate::login::backoff) to each attempt that carries the client's credential: a
//! login, or any request with inline authentication. OpenBao counts a retry on another node like any other attempt.

use std::time::Duration;

use super::retry::{Progress, RetriedRequest};
use super::verdict::{self, Verdict};
use super::{Input, Step};
use crate::call::auth::Proof;
use crate::call::response::ErrorResponse;
use crate::http::{FailureKind, Response};
use crate::login::backoff::{Attempt, LoginResult};
use crate::login::refusal;
use crate::session::Session;

/// The login attempts of one request.
#[derive(Debug, Default)]
pub(super) struct LoginAttempts {
    in_flight: Option<Attempt>,
    /// How many got no response before any was rejected. They count only if a rejection follows.
    lost: u32,
}

impl LoginAttempts {
    /// Like [`RetriedRequest::step`], but returns [`Progress::TokenDead`] instead of sending a rejected credential too
    /// early.
    pub fn step(
        &mut self,
        request: &mut RetriedRequest,
        session: &mut Session,
        now: Duration,
        input: Input,
    ) -> Progress {
        if let Some(attempt) = self.in_flight.take() {
            let outcome = match &input {
                Input::Response(response) => outcome(request, response),
                Input::Failed(failure) => match failure.kind() {
                    FailureKind::AfterSend | FailureKind::Body | FailureKind::Timeout => LoginResult::Lost,
                    _ => LoginResult::Unchecked,
                },
                _ => LoginResult::Unchecked,
            };
            self.lost = session.tokens.backoff.finish(now, attempt, outcome, self.lost);
        }
        let blocked = session.tokens.backoff.blocks(now).map(|error| error.about(request.spec.path().to_owned()));
        // Check before a node is chosen, which waits during an outage.
        if let (Input::Start, Some(error)) = (&input, &blocked) {
            return Progress::TokenDead(error.clone());
        }
        let progress = request.step(session, now, input);
        // The query for the leader that may follow a redirect has another target, and no credential.
        if matches!(&progress, Progress::Next(Step::Send(sent, _)) if sent.target == request.spec.target) {
            if let Some(error) = blocked.filter(|_| session.tokens.backoff.forbids_failover()) {
                request.take_back();
                return Progress::TokenDead(error);
            }
            self.in_flight = Some(session.tokens.backoff.begin(now));
        }
        progress
    }
}

impl RetriedRequest {
    /// Returns `true` if the request is a login, or has inline authentication.
    pub(super) fn carries_credential(&self) -> bool {
        match &self.proof {
            Some(proof) => matches!(proof, Proof::Inline(..)),
            None => self.spec.is_login(),
        }
    }
}

/// Returns what a response says about the credential.
fn outcome(request: &RetriedRequest, response: &Response) -> LoginResult {
    let (spec, is_inline) = (&request.spec, request.proof.is_some());
    let refused = |failure| refusal::of_login(spec, response, failure).map(LoginResult::Refused);
    match verdict::of_response(spec, response) {
        Verdict::Success if is_inline => LoginResult::Accepted,
        Verdict::Success => refused(None).unwrap_or(LoginResult::Accepted),
        Verdict::Refused(ErrorResponse::Foreign) => LoginResult::Unchecked,
        // The inline login succeeded, and the request itself failed.
        Verdict::Refused(failure) if is_inline && !failure.rejects_login() => LoginResult::Accepted,
        Verdict::Refused(failure) => refused(Some(failure)).unwrap_or(LoginResult::Unchecked),
        // This includes a plain 403 for an inline request, which some endpoints return for a valid credential.
        _ => LoginResult::Unchecked,
    }
}
