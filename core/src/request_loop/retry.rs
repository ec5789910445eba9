//! The retry loop for one request: chooses the node for each attempt, and decides what to retry and when to give up.
//!
//! [`super::verdict`] classifies responses, [`super::redirect`] handles redirects, [`super::refusal`] confirms
//! rejections, and [`super::timing`] limits attempts. The rules, and the failures that they address:
//! - Each attempt goes to a different node, with backoff only after all have failed. An election or a dead node costs
//!   one round trip, and an outage isn't made worse. A single address gets one immediate retry, because it may be a
//!   load balancer.
//! - A non-idempotent write without check-and-set isn't retried once any byte of it may have been sent: a request that
//!   got no response can still be executed at any later time.
//! - Each request carries the newest cluster index that the client has seen. Otherwise a lagging standby could return
//!   data from before the client's own write, reject a correct check-and-set version, or report success for a delete
//!   that did nothing. A response that is stale anyway comes from a leader that was deposed while paused, so another
//!   node is tried.
//! - During an outage, one request at a time probes the cluster for all others ([`crate::session::breaker`]).

use std::sync::Arc;
use std::time::Duration;

use super::backoff::Backoff;
use super::redirect::LEADER_UNREACHABLE;
use super::refusal::Refusal;
use super::verdict::{self, AttemptError, Executed, Scope, Verdict};
use super::{Input, Step};
use crate::call::auth::Proof;
use crate::call::response::ErrorResponse;
use crate::call::{Needs, Replay, RequestSpec, ServerResponse};
use crate::error::{Code, Error, Reason, Result};
use crate::http::{Header, Method, Request, Response};
use crate::login::INLINE_NAMESPACE;
use crate::route::Routing;
use crate::rules::Rule;
use crate::session::Session;
use crate::session::breaker::Admission;
use crate::session::index::{ClusterIndex, Evidence, Freshness};
use crate::session::nodes::NodeId;
use crate::timeouts::{ATTEMPT_TIMEOUT, Expired, Growth, LONG_TIMEOUT, Limits};

/// A timeout counts as an outage only if the attempt ran for at least this long.
const MIN_CONCLUSIVE_WAIT: Duration = Duration::from_secs(1);

/// How many attempts of a `PATCH` may be lost. A proxy may drop every request with that method, and a `POST` can follow.
const MAX_LOST_PATCHES: u8 = 3;

/// The state of a request after a step.
#[derive(Debug)]
pub(super) enum Progress {
    /// The host must run this step next.
    Next(Step),
    /// The server rejected the token. [`RetriedRequest::step`] can be restarted with a new one.
    TokenDead(Error),
    Done(Result<ServerResponse>),
}

/// A request and its retry state.
#[derive(Debug)]
pub(crate) struct RetriedRequest {
    pub(super) spec: Arc<RequestSpec>,
    /// The only node to use, if the caller chose one.
    pub(super) only: Option<NodeId>,
    pub routing: Routing,
    /// The token or inline credential that authenticates the request.
    pub(super) proof: Option<Proof>,
    pub deadline: Duration,
    backoff: Backoff,
    /// A number that distinguishes this request from those of all clients.
    nonce: u64,
    /// The node of the last attempt.
    pub node: Option<NodeId>,
    /// The nodes tried since the last backoff.
    pub(super) tried: Vec<NodeId>,
    /// The number of attempts, and when the last one was sent.
    pub attempts: u32,
    pub(super) sent: Duration,
    /// The time limits of the last attempt, and how far timeouts have raised them.
    pub(super) limits: Limits,
    pub(super) growth: Growth,
    /// Whether the last attempt failed as it would on a slow link.
    pub(super) may_be_slow: bool,
    /// Whether an attempt that any node could have served has timed out, and none got a response since.
    pub(super) met_silence: bool,
    /// The time limit of an attempt, if the operation chooses it.
    pub attempt_limit: Option<Duration>,
    /// The cluster index that the last attempt required.
    required_index: Option<Arc<ClusterIndex>>,
    /// Whether the responding node confirmed that it has reached `required_index`.
    pub is_current: bool,
    /// The responding node's position in the cluster's log, if it reported one.
    pub position: Option<u64>,
    /// Whether an attempt may have been executed although its response was lost.
    pub in_doubt: bool,
    /// Why the last attempt failed.
    pub(super) cause: Option<Error>,
    /// Set if a node throttled the request since the last backoff. Contains the longest `Retry-After`, if any.
    throttled: Option<Option<Duration>>,
    /// Whether the request failed because of the deadline rather than a server response.
    pub(super) has_expired: bool,
    /// The number of consecutive nodes that failed with a TLS or CORS error. If all nodes do, retrying won't help.
    handshake_failures: usize,
    /// The number of attempts that ended in a broken connection, a server error or a browser's refusal.
    lost_attempts: u8,
    /// A rejection that another node has yet to confirm.
    pub(super) refusal: Option<Box<Refusal>>,
    /// Whether the token was replaced after a rejection.
    pub(super) has_new_token: bool,
    /// Whether the request waited for an outage to end. Its next attempt then isn't charged to the retry budget.
    met_outage: bool,
    /// Whether the last attempt was a circuit breaker probe.
    pub(super) is_probe: bool,
    /// A redirect that wasn't followed, kept while its node is queried for the leader.
    pub(super) refused: Option<AttemptError>,
}

impl RetriedRequest {
    pub fn new(spec: Arc<RequestSpec>, only: Option<NodeId>, deadline: Duration, seed: u64) -> Self {
        Self {
            spec,
            only,
            routing: Routing::default(),
            proof: None,
            deadline,
            backoff: Backoff::new(seed),
            nonce: seed,
            node: None,
            tried: Vec::new(),
            attempts: 0,
            sent: Duration::ZERO,
            limits: Limits::default(),
            growth: Growth::default(),
            may_be_slow: false,
            met_silence: false,
            attempt_limit: None,
            required_index: None,
            is_current: false,
            position: None,
            in_doubt: false,
            cause: None,
            throttled: None,
            has_expired: false,
            handshake_failures: 0,
            lost_attempts: 0,
            refusal: None,
            has_new_token: false,
            met_outage: false,
            is_probe: false,
            refused: None,
        }
    }

    /// Creates another request, whose deadline is the earlier of this request's and `until`.
    pub fn sibling(&mut self, spec: Arc<RequestSpec>, until: Duration) -> Self {
        Self::new(spec, None, self.deadline.min(until), self.backoff.random())
    }

    /// Authenticates later attempts with `proof`.
    pub fn set_proof(&mut self, proof: impl Into<Proof>) {
        self.proof = Some(proof.into());
    }

    /// Adds the node and the number of attempts to an error.
    pub fn with_node(&self, session: &Session, error: Error) -> Error {
        session.nodes.name_in(error, self.node, self.attempts)
    }

    /// Returns `true` if the response has exactly the index that its attempt required.
    pub(super) fn is_index_unchanged(&self) -> bool {
        self.position.is_some() && self.position == self.required_index.as_ref().and_then(|index| index.position())
    }

    /// Creates an error about this request's path.
    pub(super) fn error(&self, code: Code, reason: &'static str) -> Error {
        Error::new(code).about(self.spec.path().to_owned()).because(reason)
    }

    pub(super) fn step(&mut self, session: &mut Session, now: Duration, input: Input) -> Progress {
        if let Some(refused) = self.refused.take() {
            return self.on_leader(session, now, refused, input);
        }
        match input {
            Input::Start => {
                self.tried.clear();
                self.refusal = None;
                self.routing.restart();
                self.next_node(session, now)
            }
            Input::Elapsed => {
                // Keep the list of tried nodes while a rejection is pending, so that a different node confirms it.
                if self.refusal.is_none() {
                    self.tried.clear();
                }
                self.next_node(session, now)
            }
            Input::Response(response) => self.on_response(session, now, response),
            Input::Failed(failure) => self.on_failure(session, now, failure),
            Input::Loaded(_) => {
                Progress::Done(Err(Error::new(Code::Internal).because("a request received an unexpected input")))
            }
        }
    }

    /// Sends to the next untried node, or backs off if all have been tried.
    pub(super) fn next_node(&mut self, session: &mut Session, now: Duration) -> Progress {
        if now >= self.deadline {
            self.has_expired = true;
            return self.give_up(session);
        }
        if !self.reflects_health() {
            let left = match self.only {
                Some(only) => Some(only).filter(|only| !self.tried.contains(only)),
                None => session.nodes.choose(&self.tried),
            };
            return match left {
                Some(node) => self.send_within_budget(session, now, node),
                None if self.spec.is_node_status => self.give_up(session),
                None => self.wait(session, now),
            };
        }
        self.routing.check_time(session, now, self.deadline);
        if self.refusal.is_some() {
            return match session.nodes.choose_trusted(&self.tried) {
                Some(node) => self.send_within_budget(session, now, node),
                // No node is left to confirm the rejection, so return it.
                None => self.give_up(session),
            };
        }
        match session.breaker.may_send(self.needs(session), now) {
            Admission::Send => match self.routing.choose(session, now, &self.tried, self.nonce) {
                Some(node) if std::mem::take(&mut self.met_outage) => self.send_attempt(session, now, node),
                Some(node) => self.send_within_budget(session, now, node),
                None => self.wait(session, now),
            },
            Admission::SendAsProbe => {
                self.tried.clear();
                let Some(node) = session.nodes.next_round_robin() else { return self.give_up(session) };
                let progress = self.send_attempt(session, now, node);
                self.is_probe = true;
                progress
            }
            Admission::Wait(waiter, until) => {
                self.met_outage = true;
                // Don't report the outage if the deadline is near: the error will say the same within seconds.
                if let Some(cause) = &self.cause
                    && self.deadline.saturating_sub(now) >= ATTEMPT_TIMEOUT
                    && std::mem::take(&mut session.nodes.never_responded)
                {
                    session.first_outage = Some(self.with_node(session, cause.clone()));
                }
                Progress::Next(Step::Wait(waiter, until.min(self.deadline).saturating_sub(now)))
            }
        }
    }

    /// Returns `true` if the request's outcome should update the node's health. Returns `false` if the caller chose the
    /// node, and for node status requests, which succeed even on a node that can't serve other requests.
    pub(super) fn reflects_health(&self) -> bool {
        self.only.is_none() && !self.spec.is_node_status
    }

    /// Sends a first attempt immediately. A retry is sent only when the retry budget allows it.
    fn send_within_budget(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        if self.attempts > 0
            && let Err(wait) = session.retry_budget.take(now)
        {
            return self.sleep(session, now, wait);
        }
        self.send_attempt(session, now, node)
    }

    /// Sends an attempt immediately. Redirects and probes call this directly, bypassing the retry budget.
    pub(super) fn send_attempt(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        self.is_probe = false;
        let left = self.deadline.saturating_sub(now);
        let Some(origin) = session.nodes.origin(node).filter(|_| !left.is_zero()) else {
            self.has_expired = true;
            return self.give_up(session);
        };
        let mut headers = Vec::with_capacity(6);
        // OpenBao can be configured to require this header, to block requests forged by web pages.
        headers.push(Header::plain("x-vault-request", "true"));
        match &self.proof {
            Some(proof @ Proof::Token(_)) => {
                headers.extend(proof.token().map(|token| Header::secret("x-vault-token", token.clone())));
            }
            Some(Proof::Inline(login)) => {
                headers.extend(login.iter().cloned());
                if let Some(namespace) = &session.namespace {
                    headers.push(Header::plain(INLINE_NAMESPACE, namespace.to_string()));
                }
            }
            None => {}
        }
        if let Some(namespace) = session.namespace.as_ref().filter(|_| self.spec.namespaced) {
            headers.push(Header::plain("x-vault-namespace", namespace.to_string()));
        }
        if self.spec.body.is_some() {
            // OpenBao only supports JSON merge patch.
            let patch = self.spec.method == Method::Patch;
            let kind = if patch { "application/merge-patch+json" } else { "application/json" };
            headers.push(Header::plain("content-type", kind));
        }
        self.required_index = None;
        if let Some((index, text)) = self.routing.begin_attempt(session, &self.spec) {
            headers.push(Header::shared("x-vault-index", text));
            if index.is_openbao() {
                // Without this header, a lagging standby rejects the request instead of forwarding it.
                headers.push(Header::plain("x-vault-inconsistent", "forward-active-node"));
            }
            self.required_index = Some(index);
        }
        if let Some(seconds) = self.spec.wrap_ttl {
            headers.push(Header::plain("x-vault-wrap-ttl", format!("{seconds}s")));
        }
        if self.spec.bypasses_cache {
            // OpenBao ignores this header, and its CORS settings allow it.
            headers.push(Header::plain("x-requested-with", format!("baokit-{:x}", self.nonce)));
        }
        if self.spec.is_for_secrets_api() {
            headers = self.spec.headers_for_secrets_api(self.proof.as_ref());
        }
        headers.extend(session.headers.iter().cloned());
        for header in &self.spec.headers {
            headers.retain(|known: &Header| known.name() != header.name());
            headers.push(header.clone());
        }
        // A single address may be a load balancer, so use a new connection for the next attempt. On a slow link,
        // keep it for the next request instead.
        let seeks_other_node =
            session.nodes.len() == 1 && (self.cause.is_some() || self.met_outage) && !self.may_be_slow;
        let mut request = Request {
            method: self.spec.method,
            node: origin.clone(),
            target: self.spec.target.clone(),
            headers,
            body: self.spec.body.clone(),
            transfer: self.spec.transfer.clone(),
            closes: self.spec.closes || seeks_other_node,
            is_change: self.spec.replay != Replay::Harmless,
            connect_timeout: Duration::ZERO,
        };
        self.node = Some(node);
        self.tried.push(node);
        self.attempts = self.attempts.saturating_add(1);
        self.sent = now;
        self.limits = self.next_limits(session, now);
        request.connect_timeout = self.limits.connect;
        Progress::Next(Step::Send(request, self.limits.attempt.min(left)))
    }

    /// Undoes the last attempt, which wasn't sent after all.
    pub fn take_back(&mut self) {
        self.attempts = self.attempts.saturating_sub(1);
        self.tried.pop();
    }

    /// Sends the attempt that was undone, to the same node. Choosing again would skip that node in the rotation.
    pub(super) fn resume(&mut self, session: &mut Session, now: Duration) -> Progress {
        let Some(node) = self.node else { return self.next_node(session, now) };
        let is_probe = self.is_probe;
        let progress = self.send_attempt(session, now, node);
        self.is_probe = is_probe;
        progress
    }

    /// Backs off before the next round of attempts.
    fn wait(&mut self, session: &Session, now: Duration) -> Progress {
        let wait = match self.throttled.take() {
            Some(retry_after) => self.backoff.throttled(retry_after),
            None => self.backoff.failed(),
        };
        self.sleep(session, now, wait)
    }

    fn sleep(&mut self, session: &Session, now: Duration, wait: Duration) -> Progress {
        // Fail now instead of sleeping past the deadline.
        if now.saturating_add(wait) >= self.deadline {
            self.has_expired = true;
            return self.give_up(session);
        }
        Progress::Next(Step::Sleep(wait))
    }

    fn on_response(&mut self, session: &mut Session, now: Duration, response: Response) -> Progress {
        self.note_response(session, now);
        match verdict::of_response(&self.spec, &response) {
            // Treat a rejected inline login like a rejected token.
            Verdict::Refused(error_response)
                if matches!(self.proof, Some(Proof::Inline(..))) && error_response.rejects_login() =>
            {
                let error = error_response.into_error(&self.spec, response.status());
                self.on_token_dead(session, now, error.with_response(response))
            }
            Verdict::Success => self.on_server_response(session, now, response, None),
            Verdict::Refused(error_response) => self.on_server_response(session, now, response, Some(error_response)),
            Verdict::TokenDead(error) => self.on_token_dead(session, now, error.with_response(response)),
            Verdict::Deferred(error) => {
                self.served(session, Needs::Leader);
                Progress::Done(Err(self.with_node(session, error.with_response(response))))
            }
            // A standby redirects if it can't reach the leader.
            Verdict::Redirect if response.status() == 307 && self.routing.may_fall_back() => {
                let error = self.error(Code::NoLeader, LEADER_UNREACHABLE);
                self.on_attempt_error(session, now, AttemptError::at_node(Executed::No, error))
            }
            Verdict::Redirect => self.on_redirect(session, now, &response),
            Verdict::AttemptError(failed) => {
                let error = failed.error.with_response(response);
                self.on_attempt_error(session, now, AttemptError { error, ..failed })
            }
        }
    }

    fn on_token_dead(&mut self, session: &mut Session, now: Duration, error: Error) -> Progress {
        self.served(session, Needs::AnyNode);
        let error = self.with_node(session, error);
        // Have another node confirm the rejection if the client can't log in or the token is new, because this node may
        // be lagging. Otherwise, logging in again is faster. A token file isn't a login: it may not have changed.
        let is_final = !session.tokens.logs_in() || self.has_new_token;
        if is_final && self.awaits_confirmation(session) {
            return self.confirm_refusal(session, now, Refusal::TokenDead(error));
        }
        Progress::TokenDead(error)
    }

    /// Handles a success, or the rejection in `error_response`.
    fn on_server_response(
        &mut self,
        session: &mut Session,
        now: Duration,
        response: Response,
        error_response: Option<ErrorResponse>,
    ) -> Progress {
        session.timeouts.served(&self.spec, self.elapsed(now), now);
        // A wrapped response comes from the leader. If its index is lower, the cluster was restored from a snapshot.
        let evidence = match self.routing.may_fall_back() {
            _ if self.spec.wrap_ttl.is_some() && error_response.is_none() => Evidence::Authoritative,
            true => Evidence::LeaderRead,
            false => Evidence::Floor,
        };
        let required = self.required_index.as_deref();
        let index = response.header_value("x-vault-index");
        let freshness = index.map(|index| session.index.note(index, required, evidence));
        self.position = index.and_then(|index| session.index.position(index));
        if freshness.is_none() && error_response.is_none() && !self.spec.is_about_node() {
            session.index.note_absence();
        }
        self.routing.note_response(session, now, (&self.spec, self.node), freshness, error_response.is_none());
        self.is_current = matches!(freshness, Some(Freshness::Fresh));
        match freshness {
            // Only reads are retried for a stale index: a write has already been executed.
            Some(Freshness::Behind) if self.spec.is_read() && session.rules.is_active(Rule::StaleIndexIsRejected) => {
                return self.on_stale(session, now);
            }
            Some(Freshness::OtherCluster) => session.forget_cluster(),
            _ => {}
        }
        if error_response.is_none() {
            session.retry_budget.put_back();
        }
        // A standby can reject a request from its local state, so an error doesn't prove that there is a leader.
        self.served(session, if error_response.is_none() { self.needs(session) } else { Needs::AnyNode });
        if error_response.is_some_and(ErrorResponse::may_be_late) && self.awaits_confirmation(session) {
            return self.confirm_refusal(session, now, Refusal::Final(response, error_response));
        }
        if let Some(node) = self.node.filter(|_| self.reflects_health()) {
            // Only a check-and-set write proves that a node is current: a stale node accepts other writes too.
            if error_response.is_none() && self.spec.replay == Replay::Guarded {
                session.nodes.acknowledged(node);
            } else {
                session.nodes.record_response(node);
            }
        }
        Progress::Done(Ok(ServerResponse { response, error_response, in_doubt: self.in_doubt }))
    }

    pub(super) fn needs(&self, session: &Session) -> Needs {
        self.routing.needs(session, &self.spec)
    }

    fn served(&self, session: &mut Session, needs: Needs) {
        if self.reflects_health() {
            session.served(needs);
        }
    }

    /// Handles a response that is older than the state that the client has seen.
    fn on_stale(&mut self, session: &mut Session, now: Duration) -> Progress {
        let node = self.node.filter(|_| self.reflects_health());
        if let Some(node) = node {
            session.nodes.suspect(node);
        }
        self.cause = Some(self.error(Code::StaleRead, "the node returned older data than this client has seen"));
        match session.nodes.choose(&self.tried).filter(|_| node.is_some()) {
            Some(next) => self.send_attempt(session, now, next),
            // No other node is left. Retrying wouldn't help, so let the operation fall back to a strong read.
            None => self.give_up(session),
        }
    }

    /// Handles a read that failed for lack of a leader. That must not open the circuit breaker, because standbys can
    /// still serve. Returns `None` for other failures, which are handled as usual.
    fn on_leader_missed(&mut self, session: &mut Session, now: Duration, failed: &AttemptError) -> Option<Progress> {
        let Routing { leader, is_forwarded, .. } = self.routing;
        let node = self.node?;
        let code = match failed.expired {
            // A load balancer may have passed the TLS handshake to a node that hangs.
            Some(Expired::Connect) if session.nodes.len() == 1 => Code::DeadlineExceeded,
            // The link may be slow. Only a node that connects in time can show whether the leader responds.
            Some(Expired::Connect) => {
                self.routing.restart();
                return None;
            }
            _ => failed.error.code(),
        };
        let timed_out = code == Code::DeadlineExceeded;
        if failed.scope == Scope::Throttled {
            self.routing.restart();
            if leader == Some(node) && !is_forwarded {
                // Another node would serve the read itself, so wait for this one.
                self.tried = session.nodes.in_order();
            }
        }
        let is_unrelated = self.refusal.is_some() || failed.scope == Scope::AllNodes;
        if is_unrelated || (timed_out && self.spec.is_expensive) {
            return None;
        }
        self.routing.missed(session, now, node, code).then_some(())?;
        self.routing.check_time(session, now, self.deadline);
        self.cause = Some(failed.error.clone());
        // Stay at the only address, at the only node that can serve as the leader, and after a fallback at a standby
        // that has just responded.
        if session.nodes.len() == 1 || (!timed_out && self.routing.wants_leader() != is_forwarded) {
            if self.is_probe {
                session.breaker.redirected();
            }
            let send = if self.routing.wants_leader() { Self::send_within_budget } else { Self::send_attempt };
            return Some(send(self, session, now, node));
        }
        // A standby that waits for a silent leader isn't at fault.
        if !timed_out || leader == Some(node) {
            session.nodes.failed(node);
        }
        Some(self.next_node(session, now))
    }

    /// Handles an attempt that the node couldn't serve or didn't respond to.
    pub(super) fn on_attempt_error(&mut self, session: &mut Session, now: Duration, failed: AttemptError) -> Progress {
        if let Some(progress) = self.on_leader_missed(session, now, &failed) {
            return progress;
        }
        let AttemptError { executed, scope, mut error, expired } = failed;
        let is_handshake_failure = match error.code() {
            // A load balancer that restarts may serve its default certificate for a moment.
            Code::TlsFailed if scope == Scope::Node && self.node.is_some_and(|it| session.nodes.was_verified(it)) => {
                let reason = Reason::Outage(error.reason().unwrap_or_default().to_owned().into());
                error = error.with_reason(reason);
                false
            }
            Code::TlsFailed => scope == Scope::Node,
            // Once a node has responded, an apparent CORS failure may just be a proxy's error page.
            Code::CorsRefused => scope == Scope::Node && session.nodes.never_responded,
            _ => false,
        };
        self.handshake_failures = if is_handshake_failure { self.handshake_failures + 1 } else { 0 };
        self.in_doubt |= executed == Executed::Maybe;
        let is_lost = executed == Executed::Maybe
            && matches!(error.code(), Code::ConnectionLost | Code::CorsRefused | Code::ServerError);
        self.lost_attempts = self.lost_attempts.saturating_add(u8::from(is_lost));
        let timed_out = error.code() == Code::DeadlineExceeded;
        // Standbys before OpenBao 2.6.2 return a server error for a wrapped read instead of forwarding it.
        let wraps_nothing = error.code() == Code::ServerError
            && scope == Scope::Request
            && self.spec.method.is_read()
            && self.spec.wrap_ttl.is_some();
        // Honour the `Retry-After` of a node that throttles.
        let throttled = (scope == Scope::Throttled).then(|| error.retry_after());
        let is_unreachable =
            matches!(error.code(), Code::ServerUnreachable | Code::ConnectionLost | Code::DeadlineExceeded);
        // Keep the more informative error: the previous one if the deadline cancelled this attempt, and "no leader"
        // rather than "unreachable".
        let was_cut_short = now >= self.deadline && timed_out;
        let is_more_informative = |cause: &Error| was_cut_short || (is_unreachable && cause.code() == Code::NoLeader);
        self.cause = Some(match self.cause.take().filter(is_more_informative) {
            Some(cause) => cause.without_response(),
            None => error,
        });
        if let Some(node) = self.node.filter(|_| self.reflects_health()) {
            session.nodes.failed(node);
            if scope == Scope::Node || (timed_out && now.saturating_sub(self.sent) >= MIN_CONCLUSIVE_WAIT) {
                let why = (self.cause.as_ref().map_or(Code::NoLeader, Error::code), Some(node));
                // Open the circuit: each other node (or the only one) is tried immediately, then one every 500 ms.
                session.breaker.failed(self.needs(session), now, session.nodes.len(), why);
            }
        }
        let nodes = if self.only.is_some() { 1 } else { session.nodes.len() };
        let all_handshakes_failed = self.handshake_failures > 0 && self.handshake_failures >= nodes;
        let is_sent_once =
            self.in_doubt && self.spec.replay == Replay::Unsafe && session.rules.is_active(Rule::NoBlindRetry);
        let no_node_wraps = wraps_nothing && session.nodes.choose(&self.tried).is_none();
        // Don't retry an expensive read that a proxy gave up on: the server is probably still executing it.
        let is_still_running = self.spec.is_expensive
            && self.spec.is_read()
            && self.in_doubt
            && now.saturating_sub(self.sent) >= ATTEMPT_TIMEOUT;
        let is_swallowed = timed_out && self.limits.attempt >= LONG_TIMEOUT;
        let is_patch_dropped = self.spec.has_fallback && (self.lost_attempts >= MAX_LOST_PATCHES || is_swallowed);
        let is_hopeless = all_handshakes_failed || no_node_wraps || is_patch_dropped;
        if scope == Scope::AllNodes || is_hopeless || is_sent_once || is_still_running {
            return self.give_up(session);
        }
        if let Some(retry_after) = throttled {
            self.throttled = Some(self.throttled.flatten().max(retry_after));
        }
        if self.spec.is_node_status && expired.is_some() && self.may_be_slow_link(session) {
            let is_last_node = self.only.is_some() || session.nodes.choose(&self.tried).is_none();
            if is_last_node {
                // A status query otherwise tries each node only once.
                self.tried.clear();
            }
        }
        self.next_node(session, now)
    }

    /// Stops retrying, and returns the pending rejection or the last error.
    fn give_up(&mut self, session: &Session) -> Progress {
        if let Some(refusal) = self.refusal.take() {
            return self.refuse(session, *refusal);
        }
        let cause = self.cause.take().unwrap_or_else(|| self.never_sent(session));
        Progress::Done(Err(self.with_node(session, cause)))
    }

    /// Returns the error for a request that was never sent. During an outage, it uses the last failure's code.
    fn never_sent(&self, session: &Session) -> Error {
        let Some((code, node)) = session.breaker.reason(self.needs(session)).filter(|_| self.met_outage) else {
            return self.error(Code::DeadlineExceeded, "the deadline passed before it was sent");
        };
        let reason = Reason::Outage("no node could serve it before the deadline".into());
        session.nodes.name_in(Error::new(code).about(self.spec.path().to_owned()).with_reason(reason), node, 0)
    }
}
