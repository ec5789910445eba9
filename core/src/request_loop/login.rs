//! The login state machine: loads credentials and sends login requests, each with its own retries.
//!
//! [`crate::login`] decides the next step. [`super::token`] decides when to log in, and shares the
//! result with other calls.

use std::ops::ControlFlow;
use std::time::Duration;

use super::login_attempts::LoginAttempts;
use super::retry::{Progress, RetryingRequest};
use super::{Input, Step};
use crate::call::auth::{LeasedAuth, LoginResponse};
use crate::call::{Bearer, Call, status};
use crate::error::{Code, Error, Result};
use crate::host::Now;
use crate::login::{Loader, LoginStep, Method};
use crate::route::{LeaderAccess, Route, Routing};
use crate::session::Session;
use crate::session::token::LoginPurpose;
use crate::shared_request::Requester;
use crate::timeouts::{Growth, SHORT_TIMEOUT};

/// The timeout for reading a credential file. A token callback may run until the deadline.
const FILE_TIMEOUT: Duration = Duration::from_secs(5);

/// Either the host's next step, or the login's result: the token and the time at which it was requested.
pub(super) type LoginProgress = ControlFlow<Result<(LeasedAuth, Now)>, Step>;

/// A login, renewal or replacement of the token in progress.
#[derive(Debug)]
pub(super) struct LoginState {
    pub requester: Requester,
    pub purpose: LoginPurpose,
    pub began: Now,
    deadline: Duration,
    /// When the last request was sent.
    sent: Duration,
    stage: Stage,
    attempts: LoginAttempts,
}

#[derive(Debug)]
enum Stage {
    /// Loading a credential.
    Loading,
    /// Fetching the cluster index with the request in the second field. The login in the first field is sent
    /// afterwards.
    FetchingIndex(Call<LoginResponse>, Box<RetryingRequest>),
    /// Waiting for a request to complete.
    Requesting(Call<LoginResponse>, Box<RetryingRequest>),
}

impl LoginState {
    pub fn new(requester: Requester, purpose: LoginPurpose, began: Now, deadline: Duration) -> Self {
        Self {
            requester,
            purpose,
            began,
            deadline,
            sent: Duration::ZERO,
            stage: Stage::Loading,
            attempts: LoginAttempts::default(),
        }
    }

    /// Runs the login step `next`. If `next` is a token or an error, the login ends with that result.
    pub fn begin(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetryingRequest,
        next: Result<LoginStep>,
    ) -> LoginProgress {
        match next {
            Ok(LoginStep::Done(grant)) => {
                let sent = if matches!(self.stage, Stage::Loading) { now } else { self.sent };
                ControlFlow::Break(Ok((grant, self.began.advanced_to(sent))))
            }
            Ok(LoginStep::Load(loader)) => {
                self.stage = Stage::Loading;
                let backoff = &session.tokens.backoff;
                // While the login backoff lasts, fail without loading the credential, unless a changed credential would
                // end the backoff.
                if let Some(error) = backoff.blocking_error(now).filter(|_| !backoff.resets_on_change(&loader)) {
                    return ControlFlow::Break(Err(error));
                }
                let left = self.deadline.saturating_sub(now);
                let limit = if matches!(loader, Loader::File(..)) { FILE_TIMEOUT.min(left) } else { left };
                ControlFlow::Continue(Step::Load(loader, limit))
            }
            Ok(LoginStep::Send(call)) if call.spec.is_login() && needs_index(session) => {
                let request = parent.sub_request(status::cluster_index_call().for_node_status().spec, self.deadline);
                self.stage = Stage::FetchingIndex(call, Box::new(request));
                self.step(session, now, parent, Input::Start)
            }
            Ok(LoginStep::Send(call)) => self.send(session, now, parent, call, Growth::default()),
            Err(error) => ControlFlow::Break(Err(error)),
        }
    }

    /// Starts one request of the login. `growth` says how far earlier timeouts have already raised the time limits.
    fn send(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetryingRequest,
        call: Call<LoginResponse>,
        growth: Growth,
    ) -> LoginProgress {
        let call = session.tokens.in_login_namespace(call);
        if session.tokens.is_unwrap_request(&call.spec) {
            // Count the unwrap as lost in advance, because the call may be cancelled while it is in flight. The count
            // is taken back when the response arrives.
            session.tokens.lost_unwraps += 1;
        }
        let mut request = parent.sub_request(call.spec.clone(), self.deadline);
        request.growth = growth;
        if !call.spec.method.is_read() || self.purpose == LoginPurpose::Check {
            // Send the login to the leader, because a standby would reject a credential that it hasn't replicated yet.
            request.attempt.routing = Routing::new(Route::Leader);
        }
        if let Bearer::Token(token) = &call.spec.bearer {
            request.set_proof(token.clone());
        }
        self.stage = Stage::Requesting(call, Box::new(request));
        self.step(session, now, parent, Input::Start)
    }

    /// Advances the request for the cluster index, which gets at most one attempt per node. Then sends the login,
    /// whether or not that request succeeded.
    fn step_index_request(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetryingRequest,
        input: Input,
    ) -> LoginProgress {
        let Stage::FetchingIndex(call, mut request) = std::mem::replace(&mut self.stage, Stage::Loading) else {
            return ControlFlow::Break(Err(unexpected_input()));
        };
        let mut may_send = matches!(input, Input::Start);
        if let (Input::Failed(_), Some(node)) = (&input, request.attempt.node) {
            session.nodes.mark_failed(node);
            // Try another node only after a quick failure. After a timeout, the login itself needs the remaining time.
            may_send = request.attempt_duration(now) < SHORT_TIMEOUT && request.tried.len() < session.nodes.len();
        }
        match request.step(session, now, input) {
            Progress::Next(step) if may_send => {
                self.stage = Stage::FetchingIndex(call, request);
                ControlFlow::Continue(step)
            }
            // The deadline has passed, so the login could only fail with a timeout. The index request's error says
            // more, so report that one.
            Progress::Done(Err(error)) if now >= request.deadline => {
                self.stage = Stage::FetchingIndex(call, request);
                ControlFlow::Break(Err(error))
            }
            _ => self.send(session, now, parent, call, request.growth),
        }
    }

    /// Advances the login with the outcome of the last step.
    pub fn step(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetryingRequest,
        input: Input,
    ) -> LoginProgress {
        let next = match (&mut self.stage, input) {
            (Stage::Loading, Input::Loaded(loaded)) => loaded.and_then(|value| session.tokens.step_after_load(value)),
            (Stage::Loading, _) => Err(unexpected_input()),
            (Stage::FetchingIndex(..), input) => return self.step_index_request(session, now, parent, input),
            (Stage::Requesting(call, request), input) => {
                let progress = if request.carries_credential() {
                    self.attempts.step(request, session, now, input)
                } else {
                    request.step(session, now, input)
                };
                let result = match progress {
                    Progress::Next(step) => return ControlFlow::Continue(step),
                    Progress::TokenRejected(error) | Progress::Done(Err(error)) => Err(error),
                    Progress::Done(Ok(response)) => {
                        call.parse(response).map_err(|error| request.with_node(session, error))
                    }
                };
                self.sent = request.attempt.sent;
                let is_spent = result.as_ref().is_err_and(|error| error.code() == Code::WrappingTokenSpent);
                let next = match result {
                    result if session.tokens.is_unwrap_request(&call.spec) => {
                        step_after_unwrap(session, result, request.in_doubt)
                    }
                    // Another call may have unwrapped the secret ID in the meantime. If so, use it.
                    Err(error) if is_spent => session.tokens.step_if_already_unwrapped().ok_or(error),
                    result => result.and_then(|result| session.tokens.login.on_response(result)),
                };
                if is_spent {
                    session.tokens.login.discard_wrapping_token();
                }
                next
            }
        };
        self.begin(session, now, parent, next)
    }

    /// Returns the request in progress.
    pub fn request(&self) -> Option<&RetryingRequest> {
        match &self.stage {
            Stage::FetchingIndex(_, request) | Stage::Requesting(_, request) => Some(request),
            Stage::Loading => None,
        }
    }

    /// Returns `true` if the login failed with `error` because of the deadline rather than a server response.
    pub fn has_expired(&self, now: Duration, error: &Error) -> bool {
        match &self.stage {
            Stage::Requesting(_, request) => request.has_expired,
            Stage::FetchingIndex(..) => now >= self.deadline,
            // A host's timer can fire before its clock has reached the deadline, as in Node.
            Stage::Loading => now >= self.deadline || error.code() == Code::DeadlineExceeded,
        }
    }

    /// Handles a response that arrives after another call has taken over the login. An unwrapped secret ID can't be
    /// fetched again, so it is stored for the other call to use.
    pub fn save_late_secret_id(&mut self, session: &mut Session, now: Duration, input: Input) {
        let Stage::Requesting(call, request) = &mut self.stage else { return };
        if !matches!(input, Input::Response(_)) || !session.tokens.is_unwrap_request(&call.spec) {
            return;
        }
        let Progress::Done(response) = request.step(session, now, input) else { return };
        if !request.in_doubt {
            session.tokens.lost_unwraps -= 1;
        }
        if let Ok(result) = response.and_then(|response| call.parse(response)) {
            let _ = session.tokens.login.on_response(result);
        }
    }
}

/// Returns `true` if the client must fetch the cluster index before it logs in. With the index, it can make standbys
/// forward the login to the leader.
///
/// This matters for AppRole, because a secret ID is often created just before its application starts. A standby that
/// hasn't replicated the ID yet would reject the login, and count it towards a lockout.
fn needs_index(session: &Session) -> bool {
    matches!(session.tokens.login.method, Method::AppRole { .. })
        && LeaderAccess::for_session(session) == LeaderAccess::Unknown
        && session.index.can_be_learned()
}

fn unexpected_input() -> Error {
    Error::new(Code::Internal).because("a login received an unexpected input")
}

/// Returns the step that follows the request to unwrap the secret ID.
fn step_after_unwrap(session: &mut Session, result: Result<LoginResponse>, in_doubt: bool) -> Result<LoginStep> {
    if !in_doubt {
        session.tokens.lost_unwraps -= 1;
    }
    match result {
        Ok(result) => session.tokens.login.on_response(result),
        Err(error) if in_doubt => {
            let reason = "the unwrap response was lost, and probably the secret ID with it";
            Err(error.because(reason).into_indeterminate())
        }
        Err(error) if error.code() == Code::WrappingTokenSpent && session.tokens.lost_unwraps > 0 => {
            let reason = "this client may have unwrapped it itself: an earlier response was lost";
            Err(error.because(reason))
        }
        Err(error) if error.code() == Code::WrappingTokenSpent => Err(error.with_hint(
            "a plain secret ID is rejected like this too, as is any token behind an Agent that forces its own",
        )),
        Err(error) => Err(error),
    }
}
