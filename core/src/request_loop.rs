//! The state machine for one call: obtains a token if needed, then sends the request until it gets a response.
//!
//! It performs no I/O. [`crate::drive`] executes each [`Step`] and feeds back an [`Input`] until [`Step::Done`].
//!
//! ```text
//! Start ──has a token──────────────────────► Calling ──response──► Done
//!   │ ▲                                         │
//!   │ └──── server rejects the token, once ─────┘
//!   ├──token expires soon─────────► GettingToken ──► Calling
//!   ├──no token, no login running─► GettingToken ──► Start
//!   └──no token, login running────► Waiting ───────► Start
//! ```

mod attempt;
mod backoff;
mod failure;
mod fallback;
mod login;
mod login_attempts;
mod overdue;
mod redirect;
mod refusal;
mod response;
mod retry;
mod silence;
mod timer;
mod timing;
mod token;
mod verdict;

use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

pub(crate) use self::backoff::Backoff;
use crate::call::auth::RequestAuth;
use crate::call::{RequestSpec, RetrySafety, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::Now;
use crate::http::{Failure, Request, Response};
use crate::login::Loader;
use crate::route::ServedBy;
use crate::rules::Rule;
use crate::session::Session;
use crate::session::flights::Key;
use crate::session::nodes::NodeId;
use crate::session::token::{Generation, LoginPurpose};
use crate::shared_request::{Requester, Waiter};
use crate::timeouts::ATTEMPT_TIMEOUT;
use login::LoginState;
use login_attempts::LoginAttempts;
pub(crate) use overdue::Overdue;
use retry::{Progress, RetryingRequest};
pub(crate) use silence::{LivenessQuery, SilenceStep};

/// Returns the grace period for the calls that waited for a shared request, which timed out after `time`.
///
/// A waiting call gets the same error if its deadline is at most this much later than the request's. It has too little
/// time left for an attempt of its own.
pub(crate) fn grace_period(time: Duration) -> Duration {
    Duration::from_secs(1).min(time / 4)
}

/// What happened since the last step.
#[derive(Debug)]
pub(crate) enum Input {
    /// The call is starting.
    Start,
    /// A response arrived.
    Response(Response),
    /// An overdue attempt got a usable response. The last step was cancelled.
    Late(Box<Overdue>, Response),
    /// The request failed or timed out.
    Failed(Failure),
    /// The sleep or wait has finished.
    Elapsed,
    /// The result of loading the credential.
    Loaded(Result<SecretString>),
}

/// What to do next.
#[derive(Debug)]
pub(crate) enum Step {
    /// Send the request, with this timeout. [`CallState::on_silence`] may extend it.
    Send(Request, Duration),
    /// Sleep for this duration.
    Sleep(Duration),
    /// Wait for the overdue attempt to end, with this timeout. Elapses immediately if none is open.
    Listen(Duration),
    /// Wait for another call's request or for the end of an outage, with this timeout.
    Wait(Waiter, Duration),
    /// Load a credential from the source, with this timeout.
    Load(Loader, Duration),
    /// The call is complete.
    Done(Result<ServerResponse>),
}

impl Step {
    /// Returns how much longer than an ordinary attempt the step may take. If the step is part of a login, the calls
    /// that wait for that login extend their wait by this time, instead of starting their own login.
    fn extra_time(&self) -> Duration {
        match self {
            Self::Send(_, limit) => limit.saturating_sub(ATTEMPT_TIMEOUT),
            Self::Load(Loader::File(_), _) | Self::Done(_) => Duration::ZERO,
            Self::Sleep(time) | Self::Listen(time) | Self::Wait(_, time) | Self::Load(_, time) => *time,
        }
    }
}

/// A call in progress.
#[derive(Debug)]
pub(crate) struct CallState {
    pub request: RetryingRequest,
    /// The generation of the token that the request uses.
    generation: Option<Generation>,
    /// The number of the last attempt that has reserved one of the token's limited uses. `None` if the token's uses are
    /// unlimited.
    reserved_attempt: Option<u32>,
    /// Whether a retry is on hold until another use of the token is reserved. The request then resumes with that retry
    /// instead of starting over.
    is_suspended: bool,
    /// Whether this call logged in, or renewed or looked up the token.
    has_managed_token: bool,
    /// Set while this call tests whether the server accepts an inline credential. Other calls wait for the result.
    trial: Option<Requester>,
    inline_attempts: LoginAttempts,
    /// The result of the last login or token renewal. It is kept until `drive` reports it in the login's tracing span.
    pub login_result: Option<Result<(), Code>>,
    /// The clocks at the current step. Only the lifetime of a token depends on the wall clock.
    clocks: Now,
    phase: Phase,
}

/// Details of a completed call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallSummary {
    /// The node that responded.
    pub node: Option<NodeId>,
    pub attempts: u32,
    /// Whether the call sent exactly one request: no retry, and no login, renewal or lookup of the token.
    pub is_single_request: bool,
    /// Whether an attempt has failed, for any reason but a rate limit.
    pub has_failed: bool,
    /// Whether the last attempt closed its connection.
    pub closed_connection: bool,
    /// Whether the responding node confirmed that it has reached the cluster index that the request required.
    pub is_current: bool,
    /// The responding node's position in the cluster's log, if it reported one.
    pub position: Option<u64>,
    /// Whether `position` equals the position that the request required, which shows that the request wrote nothing.
    pub is_index_unchanged: bool,
    pub served_by: ServedBy,
    /// Whether an attempt got no response and may have been applied.
    pub in_doubt: bool,
    /// The generation of the token that the request used.
    pub generation: Option<Generation>,
}

#[derive(Debug)]
enum Phase {
    Start,
    /// Waiting for another call's login.
    Waiting(Waiter),
    GettingToken(Box<LoginState>),
    Calling,
    Done,
}

impl CallState {
    /// Creates a call with a `deadline` on the monotonic clock. If `node` is set, only that node is contacted. `seed`
    /// seeds the backoff jitter.
    pub fn new(spec: Arc<RequestSpec>, node: Option<NodeId>, deadline: Duration, seed: u64) -> Self {
        let request = RetryingRequest::new(spec, node, deadline, seed);
        Self {
            request,
            generation: None,
            reserved_attempt: None,
            is_suspended: false,
            has_managed_token: false,
            trial: None,
            inline_attempts: LoginAttempts::default(),
            login_result: None,
            clocks: Now::ZERO,
            phase: Phase::Start,
        }
    }

    pub fn summary(&self) -> CallSummary {
        let RetryingRequest { ref attempt, attempts, is_current, position, in_doubt, .. } = self.request;
        let is_single_request = attempts == 1 && !self.has_managed_token;
        CallSummary {
            node: attempt.node,
            attempts,
            is_single_request,
            has_failed: self.request.has_failed,
            closed_connection: attempt.closes_connection,
            is_current,
            position,
            is_index_unchanged: self.request.is_index_unchanged(),
            served_by: attempt.routing.served_by,
            in_doubt,
            generation: self.generation,
        }
    }

    /// Returns the key under which concurrent reads can share the request of the last [`Step::Send`], or `None` if the
    /// request must not be shared.
    pub fn flight_key(&self) -> Option<Key> {
        let request = &self.request;
        let is_first_attempt = matches!(self.phase, Phase::Calling)
            && request.attempts == 1
            && !request.is_probe
            && request.refused_redirect.is_none();
        // Only a first attempt is shared, and never one with inline authentication: each read that shared its response
        // would count it as a separate login attempt.
        if !is_first_attempt || request.carries_credential() {
            return None;
        }
        let partition = request.attempt.routing.partition?;
        Some(Key {
            target: request.spec.target.clone(),
            partition,
            token: self.generation,
            node: request.attempt.node,
            is_forwarded: request.attempt.routing.is_forwarded,
        })
    }

    /// Returns the operation name of the login or token renewal in progress.
    pub fn login_span_name(&self) -> Option<&'static str> {
        let Phase::GettingToken(login) = &self.phase else { return None };
        Some(if matches!(login.purpose, LoginPurpose::Renewal | LoginPurpose::Check) { "token.renew" } else { "login" })
    }

    /// Returns how many attempts of the same request came before the last [`Step::Send`].
    pub fn resend_count(&self) -> u32 {
        self.current_request().map_or(0, |request| request.attempts.saturating_sub(1))
    }

    /// Returns the request in progress: the call's own, or one that gets its token.
    fn current_request(&self) -> Option<&RetryingRequest> {
        match &self.phase {
            Phase::GettingToken(login) => login.request(),
            Phase::Calling => Some(&self.request),
            Phase::Start | Phase::Waiting(_) | Phase::Done => None,
        }
    }

    /// Returns the request that the last [`Step::Send`] is an attempt of. The query after a redirect isn't an attempt.
    fn active_request(&self) -> Option<&RetryingRequest> {
        self.current_request().filter(|request| request.refused_redirect.is_none())
    }

    /// Advances the state machine and returns the next step. Must not be called after [`Step::Done`].
    pub fn step(&mut self, session: &mut Session, now: Now, input: Input) -> Step {
        self.clocks = now;
        let now = now.monotonic;
        if session.closed {
            return self.on_client_closed(session, now, input);
        }
        let phase = std::mem::replace(&mut self.phase, Phase::Done);
        match (phase, input) {
            (Phase::Start, Input::Start) => self.get_token_then_send(session, now),
            (Phase::Waiting(waiter), Input::Elapsed) => match waiter.result(self.request.deadline) {
                Some(Err(error)) => self.finish(session, Err(error)),
                _ => self.get_token_then_send(session, now),
            },
            (Phase::GettingToken(mut login), input) => {
                let still_owns_login = session.tokens.extend_login_wait(&login.requester, now);
                if !still_owns_login {
                    // This login stalled, and another call has started its own. Use the token from that call's login.
                    login.save_late_secret_id(session, now, input);
                    self.login_result = Some(Err(Code::DeadlineExceeded));
                    session.finished.push(login.requester);
                    return self.get_token_then_send(session, now);
                }
                let progress = login.step(session, now, &mut self.request, input);
                self.on_login_progress(session, now, login, progress)
            }
            (Phase::Calling, input) => {
                let progress = self.step_request(session, now, input);
                self.on_request_progress(session, now, progress)
            }
            (Phase::Start | Phase::Waiting(_) | Phase::Done, _) => {
                self.finish(session, Err(Error::new(Code::Internal).because("a call received an unexpected input")))
            }
        }
    }

    /// Completes the call. If the request is a write and one of its attempts may have been applied, an error becomes
    /// `Indeterminate`.
    fn finish(&self, session: &Session, result: Result<ServerResponse>) -> Step {
        let is_change = self.request.spec.replay != RetrySafety::Harmless
            && session.rules.is_active(Rule::UnknownOutcomeIsReported);
        let in_doubt = self.request.in_doubt && is_change;
        Step::Done(result.map_err(|error| error.indeterminate_if(in_doubt)))
    }

    /// Completes the call after the client was closed. Uses a response that has arrived, but sends nothing more.
    fn on_client_closed(&mut self, session: &mut Session, now: Duration, input: Input) -> Step {
        self.login_result = Some(Err(Code::ClientClosed));
        let has_outcome = matches!(self.phase, Phase::Calling)
            && matches!(input, Input::Response(_) | Input::Late(..) | Input::Failed(_));
        if has_outcome {
            let progress = self.request.step(session, now, input);
            if let Progress::Done(result) = progress {
                return self.finish(session, result);
            }
        }
        self.finish(session, Err(self.error(Code::ClientClosed)))
    }

    fn error(&self, code: Code) -> Error {
        Error::new(code).about(self.request.spec.path().to_owned())
    }

    /// Starts or resumes the request, once its token is available.
    fn start_request(&mut self, session: &mut Session, now: Duration) -> Step {
        let progress = if self.is_suspended {
            self.is_suspended = false;
            self.request.resume(session, now)
        } else {
            self.step_request(session, now, Input::Start)
        };
        self.on_request_progress(session, now, progress)
    }

    /// Advances the request. With inline authentication, each attempt is also a login.
    fn step_request(&mut self, session: &mut Session, now: Duration, input: Input) -> Progress {
        let is_inline = matches!(self.request.proof, Some(RequestAuth::Inline(..)));
        let progress = if is_inline && session.tokens.is_current(self.generation) {
            self.inline_attempts.step(&mut self.request, session, now, input)
        } else {
            self.request.step(session, now, input)
        };
        self.update_trial(session, now, &progress);
        progress
    }

    /// Handles the request's progress and returns the next step.
    fn on_request_progress(&mut self, session: &mut Session, now: Duration, progress: Progress) -> Step {
        let lacks_reserved_use = self.reserved_attempt.is_some_and(|last| self.request.attempts > last);
        match progress {
            // The token has a limited number of uses, which all calls share. Each attempt may consume one, so hold this
            // retry back until it has reserved a use of its own.
            Progress::Next(Step::Send(..)) if lacks_reserved_use => {
                self.request.undo_attempt();
                self.is_suspended = true;
                self.get_token_then_send(session, now)
            }
            Progress::Next(step) => {
                self.phase = Phase::Calling;
                step
            }
            Progress::Done(result) => {
                if let Ok(response) = &result {
                    self.record_token_accepted(session, response);
                }
                self.finish(session, result)
            }
            Progress::TokenRejected(error) => self.on_token_rejected(session, now, error),
        }
    }
}
