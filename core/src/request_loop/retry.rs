//! The retry loop for one request: chooses the node for each attempt, and decides what to retry and when to give up.
//!
//! [`super::attempt`] builds each attempt, [`super::response`] and [`super::failure`] handle its outcome, and
//! [`super::timing`] limits its time. The rules, and the failures that they address:
//! - Each attempt goes to a different node, with backoff only after all have failed. An election or a dead node costs
//!   one round trip, and an outage isn't made worse. A single address gets one immediate retry, because it may be a
//!   load balancer.
//! - Silence alone doesn't cause a retry ([`super::timer`]), and a late response still counts ([`super::overdue`]).
//! - A non-idempotent write without check-and-set isn't retried once any byte of it may have been sent: a request that
//!   got no response can still be executed at any later time.
//! - Each request carries the newest cluster index that the client has seen. Otherwise a lagging standby could return
//!   data from before the client's own write, reject a correct check-and-set version, or report success for a delete
//!   that did nothing. If a response is stale despite that index, it comes from a leader that was deposed while it was
//!   paused, so another node is tried.
//! - A lagging standby forwards a request to the leader, unless it is node-local, like `sys/seal`. Such a request is
//!   rejected instead, and retried without an index after one backoff.
//! - During an outage, one request at a time probes the cluster for all others ([`crate::session::breaker`]).

use std::sync::Arc;
use std::time::Duration;

use super::attempt::Attempt;
use super::backoff::Backoff;
use super::refusal::PendingRefusal;
use super::verdict::AttemptError;
use super::{Input, Step};
use crate::call::auth::RequestAuth;
use crate::call::{NodeRequirement, RequestSpec, ServerResponse};
use crate::error::{Code, Error, Reason, Result};
use crate::session::Session;
use crate::session::breaker::{Admission, LAST_ATTEMPT_TIME};
use crate::session::nodes::NodeId;
use crate::timeouts::{ATTEMPT_TIMEOUT, Growth, LONG_TIMEOUT};

/// The state of a request after a step.
#[derive(Debug)]
pub(super) enum Progress {
    /// The host must run this step next.
    Next(Step),
    /// The server rejected the token. [`RetryingRequest::step`] can be restarted with a new one.
    TokenRejected(Error),
    Done(Result<ServerResponse>),
}

/// A request and its retry state.
#[derive(Debug)]
pub(crate) struct RetryingRequest {
    pub(super) spec: Arc<RequestSpec>,
    /// The only node to use, if the caller chose one.
    pub(super) pinned_node: Option<NodeId>,
    /// The token or inline credential that authenticates the request.
    pub(super) proof: Option<RequestAuth>,
    pub deadline: Duration,
    pub(super) backoff: Backoff,
    /// A number that distinguishes this request from all others, including those of other clients.
    pub(super) nonce: u64,
    /// The last attempt.
    pub attempt: Attempt,
    /// The nodes tried since the last backoff.
    pub(super) tried: Vec<NodeId>,
    pub attempts: u32,
    /// When the first attempt was sent.
    pub(super) first_sent: Option<Duration>,
    /// How far timeouts have raised the time limits.
    pub(super) growth: Growth,
    /// Whether the last attempt timed out in a way that suggests a slow network link.
    pub(super) may_be_slow: bool,
    /// The time limit for each attempt, if the operation overrides the default.
    pub attempt_limit: Option<Duration>,
    /// Whether the responding node confirmed that it has reached `required_index`.
    pub is_current: bool,
    /// The responding node's position in the cluster's log, if it reported one.
    pub position: Option<u64>,
    /// Whether an attempt may have been executed although its response was lost.
    pub in_doubt: bool,
    /// Whether an attempt has failed, for any reason but a rate limit.
    pub(super) has_failed: bool,
    /// Why the last attempt failed.
    pub(super) last_error: Option<Error>,
    /// Set if a node throttled the request since the last backoff. Contains the longest `Retry-After`, if any.
    pub(super) throttled: Option<Option<Duration>>,
    /// Whether the request failed because of the deadline rather than a server response.
    pub(super) has_expired: bool,
    /// The number of consecutive nodes that failed with a TLS or CORS error. If all nodes do, retrying won't help.
    pub(super) handshake_failures: usize,
    /// The number of attempts that ended in a broken connection, a server error or a CORS failure.
    pub(super) lost_attempts: u8,
    /// A rejection that another node has yet to confirm.
    pub(super) refusal: Option<Box<PendingRefusal>>,
    /// Whether the token was replaced after a rejection.
    pub(super) has_new_token: bool,
    /// Whether the request waited for an outage to end. Its next attempt then isn't charged to the retry budget.
    pub(super) waited_for_outage: bool,
    /// Whether the last attempt was a circuit breaker probe.
    pub(super) is_probe: bool,
    /// The error for a redirect that wasn't followed. It is kept while the client queries `sys/leader` on the node that
    /// redirected.
    pub(super) refused_redirect: Option<AttemptError>,
}

impl RetryingRequest {
    pub fn new(spec: Arc<RequestSpec>, pinned_node: Option<NodeId>, deadline: Duration, seed: u64) -> Self {
        Self {
            spec,
            pinned_node,
            proof: None,
            deadline,
            backoff: Backoff::new(seed),
            nonce: seed,
            attempt: Attempt::default(),
            tried: Vec::new(),
            attempts: 0,
            first_sent: None,
            growth: Growth::default(),
            may_be_slow: false,
            attempt_limit: None,
            is_current: false,
            position: None,
            in_doubt: false,
            has_failed: false,
            last_error: None,
            throttled: None,
            has_expired: false,
            handshake_failures: 0,
            lost_attempts: 0,
            refusal: None,
            has_new_token: false,
            waited_for_outage: false,
            is_probe: false,
            refused_redirect: None,
        }
    }

    /// Creates a request that runs on behalf of this one, such as a login. Its deadline is this request's, or `until`
    /// if that is earlier.
    pub fn sub_request(&mut self, spec: Arc<RequestSpec>, until: Duration) -> Self {
        Self::new(spec, None, self.deadline.min(until), self.backoff.random())
    }

    /// Authenticates later attempts with `proof`.
    pub fn set_proof(&mut self, proof: impl Into<RequestAuth>) {
        self.proof = Some(proof.into());
    }

    /// Adds the node and the number of attempts to an error.
    pub fn with_node(&self, session: &Session, error: Error) -> Error {
        session.annotate_error(error, self.attempt.node, self.attempts)
    }

    /// Returns `true` if the response's cluster index equals the index that the attempt required.
    pub(super) fn is_index_unchanged(&self) -> bool {
        self.position.is_some()
            && self.position == self.attempt.required_index.as_ref().and_then(|index| index.position())
    }

    /// Creates an error about this request's path.
    pub(super) fn error(&self, code: Code, reason: &'static str) -> Error {
        Error::new(code).about(self.spec.path().to_owned()).because(reason)
    }

    pub(super) fn step(&mut self, session: &mut Session, now: Duration, input: Input) -> Progress {
        if let Some(refused) = self.refused_redirect.take().filter(|_| !matches!(input, Input::Late(..))) {
            return self.on_leader_status(session, now, refused, input);
        }
        match input {
            Input::Start => {
                self.tried.clear();
                self.refusal = None;
                self.has_expired = false;
                self.attempt.routing.restart_timer();
                self.try_next_node(session, now)
            }
            Input::Elapsed if self.has_expired => self.give_up(session),
            Input::Elapsed => {
                // Keep the list of tried nodes while a rejection is pending, so that a different node confirms it.
                if self.refusal.is_none() {
                    self.tried.clear();
                }
                self.try_next_node(session, now)
            }
            Input::Response(response) => self.on_response(session, now, response),
            Input::Late(overdue, response) => self.on_late_response(session, now, *overdue, response),
            Input::Failed(failure) => self.on_transport_failure(session, now, failure),
            Input::Loaded(_) => {
                Progress::Done(Err(Error::new(Code::Internal).because("a request received an unexpected input")))
            }
        }
    }

    /// Sends to the next untried node, or backs off if all have been tried.
    pub(super) fn try_next_node(&mut self, session: &mut Session, now: Duration) -> Progress {
        if now >= self.deadline {
            self.has_expired = true;
            return self.give_up(session);
        }
        if !self.affects_node_health() {
            let untried = match self.pinned_node {
                Some(pinned) => Some(pinned).filter(|pinned| !self.tried.contains(pinned)),
                None => session.nodes.choose(&self.tried),
            };
            return match untried {
                Some(node) => self.send_within_budget(session, now, node),
                None if self.spec.is_node_status => self.give_up(session),
                None => self.back_off(session, now),
            };
        }
        self.attempt.routing.fall_back_if_due(session, now, self.deadline);
        if self.refusal.is_some() {
            return match session.nodes.choose_trusted(&self.tried) {
                Some(node) => self.send_within_budget(session, now, node),
                // No node is left to confirm the rejection, so return it.
                None => self.give_up(session),
            };
        }
        // Leave a first attempt enough time for a slow response. If calls with a short timeout only probed at their
        // last moment, they would never see the outage end.
        let reserve = if self.attempts == 0 { LONG_TIMEOUT } else { LAST_ATTEMPT_TIME };
        let latest = self.deadline.saturating_sub(reserve);
        match session.breaker.admit(self.node_requirement(session), now, latest, session.platform) {
            Admission::Send => {
                let Some(node) = self.attempt.routing.choose(session, now, &self.tried, self.nonce) else {
                    return self.back_off(session, now);
                };
                // When an outage ends, all the calls that waited for it resume together. Bypass the retry budget, which
                // would delay most of them.
                if self.waited_for_outage {
                    self.waited_for_outage = false;
                    return self.send_attempt(session, now, node);
                }
                self.send_within_budget(session, now, node)
            }
            Admission::SendAsProbe => {
                self.tried.clear();
                let Some(node) = session.nodes.next_round_robin() else { return self.give_up(session) };
                let progress = self.send_attempt(session, now, node);
                self.is_probe = true;
                progress
            }
            Admission::Wait(waiter, until) => {
                self.waited_for_outage = true;
                self.report_first_outage(session, now);
                Progress::Next(Step::Wait(waiter, until.min(self.deadline).saturating_sub(now)))
            }
        }
    }

    /// Has the host log the last failure if no request has succeeded yet, because waiting may be in vain.
    fn report_first_outage(&self, session: &mut Session, now: Duration) {
        let Some(cause) = &self.last_error else { return };
        // Skip the notice close to the deadline, because the call is about to return the same error.
        let is_deadline_near = self.deadline.saturating_sub(now) < ATTEMPT_TIMEOUT;
        if is_deadline_near || !session.nodes.warns_of_outage {
            return;
        }
        session.nodes.never_responded = false;
        session.nodes.warns_of_outage = false;
        session.first_outage = Some(self.with_node(session, cause.clone().without_subject()));
    }

    /// Returns `true` if the request's outcome should update the node's health. Returns `false` if the caller chose the
    /// node, and for node status requests, which succeed even on a node that can't serve other requests.
    pub(super) fn affects_node_health(&self) -> bool {
        self.pinned_node.is_none() && !self.spec.is_node_status
    }

    /// Sends a first attempt immediately. A retry is sent only when the retry budget allows it.
    pub(super) fn send_within_budget(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        if self.attempts == 0 {
            return self.send_attempt(session, now, node);
        }
        match session.retry_budget.take(now) {
            Ok(()) => self.send_attempt(session, now, node),
            Err(wait) => self.sleep(now, wait),
        }
    }

    /// Backs off before the next round of attempts.
    fn back_off(&mut self, session: &mut Session, now: Duration) -> Progress {
        // A 503 with `Retry-After` doesn't open the circuit, so the request sleeps instead of waiting for it.
        if self.throttled.is_some() && self.last_error.as_ref().is_some_and(Error::is_outage) {
            self.report_first_outage(session, now);
        }
        let left = self.deadline.saturating_sub(now);
        let is_rate_limited = self.last_error.as_ref().is_some_and(|error| error.code() == Code::RateLimited);
        let wait = match self.throttled.take() {
            Some(Some(retry_after)) if is_rate_limited => self.backoff.delay_after_rate_limit(retry_after, left),
            Some(retry_after) => self.backoff.delay_after_throttling(retry_after, left),
            None => self.backoff.delay_after_failure(session.platform.min_pause(self.attempts.saturating_sub(1)), left),
        };
        self.sleep(now, wait)
    }

    pub(super) fn sleep(&mut self, now: Duration, wait: Duration) -> Progress {
        // Don't sleep past the deadline. Only an overdue attempt can still succeed, so fail now unless one is open.
        if now.saturating_add(wait) >= self.deadline {
            self.has_expired = true;
            return Progress::Next(Step::Listen(self.deadline.saturating_sub(now)));
        }
        Progress::Next(Step::Sleep(wait))
    }

    /// Returns the kind of node that the request needs.
    pub(super) fn node_requirement(&self, session: &Session) -> NodeRequirement {
        self.attempt.routing.needs(session, &self.spec)
    }

    /// Returns the number of nodes that the request may use.
    pub(super) fn node_count(&self, session: &Session) -> usize {
        if self.pinned_node.is_some() { 1 } else { session.nodes.len() }
    }

    /// Stops retrying, and returns the pending rejection or the last error.
    pub(super) fn give_up(&mut self, session: &Session) -> Progress {
        if let Some(refusal) = self.refusal.take() {
            return self.return_refusal(session, *refusal);
        }
        let cause = self.last_error.take().unwrap_or_else(|| self.never_sent_error(session));
        Progress::Done(Err(self.with_node(session, cause)))
    }

    /// Returns the error for a request that was never sent. If the request was waiting for an outage to end, the error
    /// describes the outage's last failure.
    fn never_sent_error(&self, session: &Session) -> Error {
        self.outage_error(session, "no node could serve it before the deadline")
            .filter(|_| self.waited_for_outage)
            .unwrap_or_else(|| self.error(Code::DeadlineExceeded, "the deadline passed before it was sent"))
    }

    /// Returns the failure that keeps the circuit open, if any, as an error about this request. Its reason starts with
    /// `effect`.
    pub(super) fn outage_error(&self, session: &Session, effect: &str) -> Option<Error> {
        let (cause, node) = session.breaker.outage_cause(self.node_requirement(session))?;
        let error = Error::new(cause.code())
            .about(self.spec.path().to_owned())
            .with_reason(Reason::Outage(cause.as_cause_of(effect).into()))
            .advised_like(cause);
        Some(session.annotate_error(error, *node, 0))
    }
}
