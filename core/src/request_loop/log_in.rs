//! Gets a token step by step: credentials that are read from somewhere, and requests with retries of their own.
//!
//! [`crate::session::log_in_step`] says which step comes next; the call run, when to begin and for whom.

use std::ops::ControlFlow;
use std::time::Duration;

use super::retry::{Progress, RetriedRequest};
use super::{Input, Step};
use crate::call::auth::{LeasedProof, LogInAnswer};
use crate::call::{Bearer, Call};
use crate::config::Source;
use crate::error::{Code, Error, Result};
use crate::session::Session;
use crate::session::log_in_step::LogInStep;
use crate::session::token::Purpose;
use crate::shared_request::Requester;

/// The time limit for reading a credential file. A function may take until the deadline.
const LOAD_LIMIT: Duration = Duration::from_secs(5);

/// What the host has to do next, or the token and when it was asked for.
pub(super) type LogInProgress = ControlFlow<Result<(LeasedProof, Duration)>, Step>;

#[derive(Debug)]
pub(super) struct LogIn {
    pub requester: Requester,
    pub purpose: Purpose,
    pub began: Duration,
    until: Duration,
    /// When a server was asked last.
    sent: Duration,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// A credential is read.
    Loading,
    /// A server is asked.
    Asking(Call<LogInAnswer>, Box<RetriedRequest>),
}

impl LogIn {
    pub fn new(requester: Requester, purpose: Purpose, began: Duration, until: Duration) -> Self {
        Self { requester, purpose, began, until, sent: Duration::ZERO, stage: Stage::Loading }
    }

    /// Begins the next step, or ends with what the last one brought.
    pub fn begin(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetriedRequest,
        next: Result<LogInStep>,
    ) -> LogInProgress {
        match next {
            Ok(LogInStep::Have(grant)) => {
                let sent = if matches!(self.stage, Stage::Loading) { now } else { self.sent };
                ControlFlow::Break(Ok((grant, sent)))
            }
            Ok(LogInStep::Load(source)) => {
                self.stage = Stage::Loading;
                let left = self.until.saturating_sub(now);
                let limit = if matches!(source, Source::File(..)) { LOAD_LIMIT.min(left) } else { left };
                ControlFlow::Continue(Step::Load(source, limit))
            }
            Ok(LogInStep::Ask(call)) => {
                let call = session.tokens.in_login_namespace(call);
                if session.tokens.unwraps(&call.spec) {
                    session.tokens.unanswered_unwraps += 1;
                }
                let mut request = parent.sibling(call.spec.clone(), self.until);
                if let Bearer::Token(token) = &call.spec.bearer {
                    request.carry(token.clone());
                }
                self.stage = Stage::Asking(call, Box::new(request));
                self.step(session, now, parent, Input::Start)
            }
            Err(error) => ControlFlow::Break(Err(error)),
        }
    }

    /// Takes in what happened.
    pub fn step(
        &mut self,
        session: &mut Session,
        now: Duration,
        parent: &mut RetriedRequest,
        input: Input,
    ) -> LogInProgress {
        let next = match (&mut self.stage, input) {
            (Stage::Loading, Input::Loaded(loaded)) => session.tokens.loaded(loaded),
            (Stage::Loading, _) => {
                Err(Error::new(Code::Internal).because("a log-in was given an input that it did not wait for"))
            }
            (Stage::Asking(call, request), input) => {
                let gain = match request.step(session, now, input) {
                    Progress::Next(step) => return ControlFlow::Continue(step),
                    Progress::TokenDead(error) | Progress::Done(Err(error)) => Err(error),
                    Progress::Done(Ok(answer)) => call.parse(answer).map_err(|error| request.with_node(session, error)),
                };
                self.sent = request.sent;
                match gain {
                    gain if session.tokens.unwraps(&call.spec) => unwrapped(session, gain, request.in_doubt),
                    // Another call had the secret id meanwhile: what was wrapped is there.
                    Err(error) if error.code() == Code::WrappingTokenSpent => session.tokens.unwrapped().ok_or(error),
                    gain => gain.and_then(|gain| session.tokens.gained(gain)),
                }
            }
        };
        self.begin(session, now, parent, next)
    }

    /// Whether it was the deadline that ended it, and not what the servers said.
    pub fn has_expired(&self, now: Duration) -> bool {
        match &self.stage {
            Stage::Asking(_, request) => request.has_expired,
            Stage::Loading => now >= self.until,
        }
    }

    /// Another call has taken over. An answer that can't be had again counts all the same; the log-in that it was for is
    /// the other's.
    pub fn keep_secret_id(&mut self, session: &mut Session, now: Duration, input: Input) {
        if let (Stage::Asking(call, request), Input::Response(_)) = (&mut self.stage, &input)
            && session.tokens.unwraps(&call.spec)
            && let Progress::Done(answer) = request.step(session, now, input)
        {
            session.tokens.unanswered_unwraps -= u32::from(!request.in_doubt);
            if let Ok(gain) = answer.and_then(|answer| call.parse(answer)) {
                let _ = session.tokens.gained(gain);
            }
        }
    }
}

/// The next step after the request that unwraps the secret id.
fn unwrapped(session: &mut Session, gain: Result<LogInAnswer>, in_doubt: bool) -> Result<LogInStep> {
    if !in_doubt {
        session.tokens.unanswered_unwraps -= 1;
    }
    match gain {
        Ok(gain) => session.tokens.gained(gain),
        Err(error) if in_doubt => {
            let reason = "the answer with the secret id was lost, and probably the secret id with it";
            Err(error.because(reason).into_indeterminate())
        }
        Err(error) if error.code() == Code::WrappingTokenSpent && session.tokens.unanswered_unwraps > 0 => {
            let reason = "this client may have unwrapped it itself: an earlier answer was lost";
            Err(error.because(reason))
        }
        Err(error) => Err(error),
    }
}
