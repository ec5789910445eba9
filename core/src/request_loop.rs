//! The state machine for one call: obtains a token if needed, then sends the request until it gets a response.
//!
//! It performs no I/O. [`crate::drive`] executes each [`Step`] and feeds back an [`Input`] until [`Step::Done`].
//!
//! ```text
//! Fresh ──has a token──────────────────────► Calling ──response──► Done
//!   │ ▲                                         │
//!   │ └──────── server rejects it, once ────────┘
//!   ├──token expires soon─────────► GettingToken ──► Calling
//!   ├──no token, no login running─► GettingToken ──► Fresh
//!   └──no token, login running────► Waiting ───────► Fresh
//! ```

mod backoff;
mod login;
mod login_attempts;
mod redirect;
mod refusal;
mod retry;
mod timing;
mod verdict;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

use crate::call::auth::Proof;
use crate::call::{Bearer, Replay, RequestSpec, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::Now;
use crate::http::{Failure, Request, Response};
use crate::login::Loader;
use crate::route::ServedBy;
use crate::rules::Rule;
use crate::session::Session;
use crate::session::flights::Key;
use crate::session::nodes::NodeId;
use crate::session::token::{Generation, Need, Purpose, Renewed};
use crate::shared_request::{Requester, Waiter};
use crate::timeouts::{ATTEMPT_TIMEOUT, RequestKind};
use login::{LoginProgress, LoginRun};
use login_attempts::LoginAttempts;
use retry::{Progress, RetriedRequest};

/// Returns the grace period after a shared request that timed out after `time`. Waiters whose deadline falls within it
/// share the failure: otherwise each would start an attempt that can't finish.
pub(crate) fn grace(time: Duration) -> Duration {
    Duration::from_secs(1).min(time / 4)
}

/// What happened since the last step.
#[derive(Debug)]
pub(crate) enum Input {
    /// The call is starting.
    Start,
    /// A response arrived.
    Response(Response),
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
    /// Send the request, with this timeout.
    Send(Request, Duration),
    /// Sleep for this duration.
    Sleep(Duration),
    /// Wait for another call's request or for the end of an outage, with this timeout.
    Wait(Waiter, Duration),
    /// Load a credential from the source, with this timeout.
    Load(Loader, Duration),
    /// The call is complete.
    Done(Result<ServerResponse>),
}

impl Step {
    /// Returns how much longer than an ordinary attempt the step may take. Calls that share a login wait that long too,
    /// instead of starting another.
    fn extra_time(&self) -> Duration {
        match self {
            Self::Send(_, limit) => limit.saturating_sub(ATTEMPT_TIMEOUT),
            Self::Load(Loader::File(_), _) | Self::Done(_) => Duration::ZERO,
            Self::Sleep(time) | Self::Wait(_, time) | Self::Load(_, time) => *time,
        }
    }
}

/// A call in progress.
#[derive(Debug)]
pub(crate) struct CallRun {
    pub request: RetriedRequest,
    /// The generation of the token that the request uses.
    generation: Option<Generation>,
    /// The attempt for which a use of the token is reserved; `None` if its uses are unlimited.
    reserved_attempt: Option<u32>,
    /// Whether a retry is waiting to reserve another token use. It then resumes instead of starting over.
    is_suspended: bool,
    /// Whether this call logged in, or renewed or looked up the token.
    has_managed_token: bool,
    /// Set while this call tests an inline credential for all others.
    trial: Option<Requester>,
    inline_attempts: LoginAttempts,
    /// How the last login or token renewal ended, until its span does.
    pub login_result: Option<Result<(), Code>>,
    phase: Phase,
}

/// Details of a completed call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallSummary {
    /// The node that responded.
    pub node: Option<NodeId>,
    pub attempts: u32,
    /// Whether the call sent nothing but one attempt, neither a retry nor a request about the token.
    pub is_single_request: bool,
    /// Whether the responding node confirmed that it has reached the cluster index that the request required.
    pub is_current: bool,
    /// The responding node's position in the cluster's log, if it reported one.
    pub position: Option<u64>,
    /// Whether that is the position that the request required, so that the request itself wrote nothing.
    pub is_index_unchanged: bool,
    pub served_by: ServedBy,
    /// Whether an attempt got no response and may have been applied.
    pub in_doubt: bool,
    /// The generation of the token that the request used.
    pub generation: Option<Generation>,
}

#[derive(Debug)]
enum Phase {
    Fresh,
    Waiting(Waiter),
    GettingToken(Box<LoginRun>),
    Calling,
    Done,
}

impl CallRun {
    /// Creates a call with a `deadline` on the monotonic clock. If `node` is set, only that node is contacted. `seed`
    /// seeds the backoff jitter.
    pub fn new(spec: Arc<RequestSpec>, node: Option<NodeId>, deadline: Duration, seed: u64) -> Self {
        let request = RetriedRequest::new(spec, node, deadline, seed);
        Self {
            request,
            generation: None,
            reserved_attempt: None,
            is_suspended: false,
            has_managed_token: false,
            trial: None,
            inline_attempts: LoginAttempts::default(),
            login_result: None,
            phase: Phase::Fresh,
        }
    }

    pub fn summary(&self) -> CallSummary {
        let RetriedRequest { node, attempts, is_current, position, in_doubt, routing, .. } = self.request;
        let is_single_request = attempts == 1 && !self.has_managed_token;
        CallSummary {
            node,
            attempts,
            is_single_request,
            is_current,
            position,
            is_index_unchanged: self.request.is_index_unchanged(),
            served_by: routing.served_by,
            in_doubt,
            generation: self.generation,
        }
    }

    /// Identifies the request of the last [`Step::Send`], if other reads may share it.
    pub fn flight_key(&self) -> Option<Key> {
        let RetriedRequest { spec, routing, node, attempts, is_probe, refused, .. } = &self.request;
        let is_first = matches!(self.phase, Phase::Calling) && *attempts == 1 && !is_probe && refused.is_none();
        // With inline authentication, each sharer would count the response as a login attempt.
        let partition = routing.partition.filter(|_| is_first && !self.request.carries_credential())?;
        let (target, token) = (spec.target.clone(), self.generation);
        Some(Key { target, partition, token, node: *node, is_forwarded: routing.is_forwarded })
    }

    /// Returns the operation name of the login or token renewal in progress.
    pub fn login_name(&self) -> Option<&'static str> {
        let Phase::GettingToken(login) = &self.phase else { return None };
        Some(if login.purpose == Purpose::Renewal { "token.renew" } else { "login" })
    }

    /// Returns the number of attempts that the request of the last [`Step::Send`] had before that one.
    pub fn resend_count(&self) -> u32 {
        let attempts =
            if let Phase::GettingToken(login) = &self.phase { login.attempts() } else { self.request.attempts };
        attempts.saturating_sub(1)
    }

    /// Advances the state machine and returns the next step. Must not be called after [`Step::Done`].
    pub fn step(&mut self, session: &mut Session, now: Now, input: Input) -> Step {
        let now = now.monotonic;
        if session.closed {
            return self.close(session, now, input);
        }
        match (std::mem::replace(&mut self.phase, Phase::Done), input) {
            (Phase::Fresh, Input::Start) => self.get_token_then_send(session, now),
            (Phase::Waiting(waiter), Input::Elapsed) => match waiter.result(self.request.deadline) {
                Some(Err(error)) => self.done(session, Err(error)),
                _ => self.get_token_then_send(session, now),
            },
            (Phase::GettingToken(mut login), input) => {
                if !session.tokens.extend(&login.requester, now) {
                    // This login stalled and another call took over, so use that call's token.
                    login.keep_secret_id(session, now, input);
                    self.login_result = Some(Err(Code::DeadlineExceeded));
                    session.finished.push(login.requester);
                    return self.get_token_then_send(session, now);
                }
                let progress = login.step(session, now, &mut self.request, input);
                self.get_token(session, now, login, progress)
            }
            (Phase::Calling, input) => {
                let progress = self.step_request(session, now, input);
                self.call(session, now, progress)
            }
            (Phase::Fresh | Phase::Waiting(_) | Phase::Done, _) => {
                self.done(session, Err(Error::new(Code::Internal).because("a call received an unexpected input")))
            }
        }
    }

    /// Completes the call. An error becomes `Indeterminate` if an earlier attempt at a change may have been applied.
    fn done(&self, session: &Session, result: Result<ServerResponse>) -> Step {
        let is_change =
            self.request.spec.replay != Replay::Harmless && session.rules.is_active(Rule::UnknownOutcomeIsReported);
        let in_doubt = self.request.in_doubt && is_change;
        Step::Done(result.map_err(|error| error.indeterminate_if(in_doubt)))
    }

    /// Completes the call after the client was closed. Uses a response that has arrived, but sends nothing more.
    fn close(&mut self, session: &mut Session, now: Duration, input: Input) -> Step {
        self.login_result = Some(Err(Code::ClientClosed));
        let has_outcome =
            matches!(self.phase, Phase::Calling) && matches!(input, Input::Response(_) | Input::Failed(_));
        match has_outcome.then(|| self.request.step(session, now, input)) {
            Some(Progress::Done(result)) => self.done(session, result),
            _ => self.done(session, Err(self.error(Code::ClientClosed))),
        }
    }

    fn error(&self, code: Code) -> Error {
        Error::new(code).about(self.request.spec.path().to_owned())
    }

    /// Gets a token if the call needs one, then sends the request.
    fn get_token_then_send(&mut self, session: &mut Session, now: Duration) -> Step {
        match &self.request.spec.bearer {
            Bearer::None => {}
            Bearer::Token(token) => {
                let token = token.clone();
                self.request.set_proof(token);
            }
            Bearer::Client => match session.tokens.token_for_request(now, session.rules) {
                Ok(Need::Use(proof, generation)) => self.use_token(session, proof, generation),
                Ok(Need::Trial(requester, proof, generation)) => {
                    self.trial = Some(requester);
                    self.use_token(session, proof, generation);
                }
                Ok(Need::Get(requester, step, purpose, token)) => {
                    let mut until = self.request.deadline;
                    if let Some((proof, generation)) = token {
                        self.use_token(session, proof, generation);
                        // The token is still valid, so leave time for the request that follows the renewal.
                        let mut limit = until.saturating_sub(now) / 2;
                        // More time wouldn't help while reads, too, find the leader silent.
                        if session.leader.is_unavailable(now) || !session.tokens.extends_renewal(now) {
                            limit = limit.min(session.timeouts.optional(RequestKind::Other, 1));
                        }
                        until = now.saturating_add(limit);
                    }
                    let mut login = Box::new(LoginRun::new(requester, purpose, now, until));
                    let progress = login.begin(session, now, &mut self.request, Ok(step));
                    return self.get_token(session, now, login, progress);
                }
                Ok(Need::Wait(waiter, limit)) => {
                    let left = self.request.deadline.saturating_sub(now);
                    if left.is_zero() {
                        let error = self.error(Code::DeadlineExceeded);
                        return self.done(session, Err(error.because("timed out waiting for a login")));
                    }
                    self.phase = Phase::Waiting(waiter.clone());
                    return Step::Wait(waiter, limit.min(left));
                }
                Err(error) => {
                    let path = self.request.spec.path().to_owned();
                    return self.done(session, Err(error.about(path)));
                }
            },
        }
        self.start_request(session, now)
    }

    fn use_token(&mut self, session: &Session, proof: Proof, generation: Generation) {
        self.generation = Some(generation);
        self.reserved_attempt = session.tokens.has_limited_uses().then(|| self.request.attempts.saturating_add(1));
        self.request.set_proof(proof);
    }

    /// Starts or resumes the request, once its token is available.
    fn start_request(&mut self, session: &mut Session, now: Duration) -> Step {
        let progress = if std::mem::take(&mut self.is_suspended) {
            self.request.resume(session, now)
        } else {
            self.step_request(session, now, Input::Start)
        };
        self.call(session, now, progress)
    }

    /// Advances the request. With inline authentication, each attempt is also a login.
    fn step_request(&mut self, session: &mut Session, now: Duration, input: Input) -> Progress {
        let is_inline = matches!(self.request.proof, Some(Proof::Inline(..)));
        let progress = if is_inline && session.tokens.is_current(self.generation) {
            self.inline_attempts.step(&mut self.request, session, now, input)
        } else {
            self.request.step(session, now, input)
        };
        match (self.trial.take(), &progress) {
            (None, _) => {}
            // A request that waits for a leader must not hold up reads, unless the credential is known to be at risk.
            (Some(trial), Progress::Next(step))
                if matches!(step, Step::Send(..) | Step::Sleep(_)) || session.tokens.backoff.forbids_failover() =>
            {
                // Neither must an attempt that may last until the deadline.
                let is_unlimited = matches!(step, Step::Send(..)) && !self.request.spec.is_ordinary();
                let may_be_overtaken = is_unlimited && !session.tokens.backoff.forbids_failover();
                let extra = if may_be_overtaken { Duration::ZERO } else { step.extra_time() };
                session.tokens.extend(&trial, now.saturating_add(extra));
                self.trial = Some(trial);
            }
            (Some(trial), _) => {
                session.tokens.end_trial(&trial);
                session.finished.push(trial);
            }
        }
        progress
    }

    /// Continues or finishes the login or renewal that all calls share. This call keeps using the old token if it is
    /// still valid. The exception is a request whose result is tied to its token, such as a lease, which switches to
    /// the replacement token.
    fn get_token(
        &mut self,
        session: &mut Session,
        now: Duration,
        login: Box<LoginRun>,
        progress: LoginProgress,
    ) -> Step {
        self.has_managed_token = true;
        let result = match progress {
            ControlFlow::Continue(step) => {
                session.tokens.extend(&login.requester, now.saturating_add(step.extra_time()));
                self.phase = Phase::GettingToken(login);
                return step;
            }
            ControlFlow::Break(result) => result,
        };
        self.login_result.get_or_insert(result.as_ref().map(drop).map_err(Error::code));
        // Re-check the token after a login, or if its lease has only now become known and may be about to expire.
        let mut must_recheck = login.purpose == Purpose::Login;
        let mut failure = None;
        if login.purpose != Purpose::Login {
            session.tokens.note_renewal(result.as_ref().err().map(Error::code));
        }
        match (login.purpose, result) {
            (Purpose::Login | Purpose::Replacement, Ok((grant, sent))) => {
                session.tokens.obtained(&login.requester, grant, sent);
                if login.purpose == Purpose::Replacement
                    && self.request.spec.is_tied_to_token()
                    && let Some((proof, generation)) = session.tokens.reserve_use()
                {
                    self.use_token(session, proof, generation);
                }
            }
            (Purpose::Login, Err(error)) => {
                let error = crate::login::refusal::explain_bare_denial(&session.tokens.login.method, error);
                let error = session.tokens.backoff.explain(now, error);
                // All waiters share a rejection. After a timeout, waiters with a later deadline may retry.
                let grace = grace(now.saturating_sub(login.began));
                let until =
                    if login.has_expired(now) { self.request.deadline.saturating_add(grace) } else { Duration::MAX };
                session.tokens.failed(&login.requester, error.clone(), until);
                session.tokens.failure = Some((error.clone(), now));
                failure = Some(error);
            }
            (purpose, result) => {
                let renewed = match result {
                    Ok((grant, sent)) => Renewed::Lease(grant, sent),
                    Err(error) if error.is_retryable() || purpose == Purpose::Replacement => Renewed::NoResponse,
                    // The application's own code or a proxy failed, which says nothing about the token.
                    Err(error) if error.code() == Code::LocalIo || error.was_not_sent() => Renewed::NoResponse,
                    Err(_) => Renewed::Refused,
                };
                must_recheck = self
                    .generation
                    .is_some_and(|generation| session.tokens.renewed(&login.requester, generation, renewed, now));
            }
        }
        session.finished.push(login.requester);
        match failure {
            Some(error) => self.done(session, Err(error)),
            None if must_recheck => self.get_token_then_send(session, now),
            None => self.start_request(session, now),
        }
    }

    /// Handles the request's progress and returns the next step.
    fn call(&mut self, session: &mut Session, now: Duration, progress: Progress) -> Step {
        match progress {
            // Reserve another token use for the retry: each attempt may consume one, and other calls share the rest.
            Progress::Next(Step::Send(..))
                if self.reserved_attempt.is_some_and(|last| self.request.attempts > last) =>
            {
                self.request.take_back();
                self.is_suspended = true;
                self.get_token_then_send(session, now)
            }
            Progress::Next(step) => {
                self.phase = Phase::Calling;
                step
            }
            Progress::Done(result) => {
                if self.request.has_expired && self.request.met_silence {
                    session.timeouts.note_silence();
                }
                let is_authenticated = self.generation.is_some() && !self.request.spec.is_node_status;
                session.tokens.failure.take_if(|_| is_authenticated && result.is_ok());
                // The lookups of mounts need no policy, so they also accept a wrapping token.
                let needs_policy = is_authenticated && !self.request.spec.path().starts_with("sys/internal/ui/");
                session.tokens.was_accepted |=
                    needs_policy && result.as_ref().is_ok_and(|response| response.response.status() != 403);
                self.done(session, result)
            }
            Progress::TokenDead(error) => {
                let rules = session.rules;
                let is_replaceable = self.generation.is_some_and(|generation| session.tokens.evict(generation, rules));
                // Replace the token only once. If the new one is rejected too, return the error.
                if !is_replaceable || std::mem::replace(&mut self.request.has_new_token, true) {
                    // Some endpoints deny a valid inline login.
                    if self.generation.is_some()
                        && (!session.tokens.is_inline() || session.tokens.backoff.blocks(now).is_some())
                    {
                        session.tokens.failure = Some((error.clone(), now));
                    }
                    let error = session.tokens.backoff.explain(now, error);
                    return self.done(session, Err(session.tokens.explain(error)));
                }
                self.get_token_then_send(session, now)
            }
        }
    }
}
