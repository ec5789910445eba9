//! Sends one request until it is answered: chooses the node of each try, decides what is sent again, and when to stop.
//!
//! What a single answer means is decided in [`super::verdict`], what becomes of redirects in [`super::redirect`], and of
//! refusals in [`super::refusal`]. The rules, and the faults that they answer:
//! - Every try goes to another node, and only when all have failed it waits: an election or a dead node costs one round
//!   trip, and an outage is not made worse. A single node is asked twice at first, since others may be behind its address.
//! - A change that no guard protects is not sent again once a byte of it may have left: a request without an answer can
//!   be carried out at any later time.
//! - A request says how much of the cluster's state the client has seen. A standby is behind the leader, and would
//!   otherwise answer with what was there before the client's own write, call a right check-and-set parameter a mismatch,
//!   and delete nothing with a success. An answer that is behind all the same comes from a leader that was deposed while
//!   it slept; another node is asked.
//! - While no node serves, one request at a time asks for all ([`crate::session::breaker`]).

use std::sync::Arc;
use std::time::Duration;

use super::backoff::Backoff;
use super::refusal::Refusal;
use super::verdict::{self, Executed, Scope, Trouble, Verdict};
use super::{Input, Step};
use crate::call::answer::ErrorAnswer;
use crate::call::auth::{INLINE_NAMESPACE, Proof};
use crate::call::{Answer, Needs, Replay, RequestSpec};
use crate::error::{Code, Error, Result};
use crate::http::{Header, Method, Request, Response};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::breaker::Admission;
use crate::session::consistency::{ClusterIndex, Freshness};
use crate::session::nodes::NodeId;

/// The longest that one try may take; the deadline shortens it.
pub(super) const TRY_LIMIT: Duration = Duration::from_secs(5);

/// How long a node may take to answer, at least, while there are others; twice as long when none of them has answered
/// either, and so on. OpenBao answers within milliseconds, and only its silence shows that a node hangs.
const SHORT_LIMIT: Duration = Duration::from_secs(1);

/// A try that a short deadline cut off earlier than this says nothing about its node.
const FAIR_TRY: Duration = Duration::from_secs(1);

/// How far a request has come.
#[derive(Debug)]
pub(super) enum Progress {
    /// This is to be done first.
    Next(Step),
    /// The server does not know the token. With another, [`RetriedRequest::step`] may be started again.
    TokenDead(Error),
    Done(Result<Answer>),
}

/// A request that is sent until it is answered.
#[derive(Debug)]
pub(crate) struct RetriedRequest {
    pub(super) spec: Arc<RequestSpec>,
    /// The only node that is asked, if the caller named one.
    pub(super) only: Option<NodeId>,
    /// What it shows: a token or a log-in.
    pub(super) proof: Option<Proof>,
    pub deadline: Duration,
    backoff: Backoff,
    /// The node that was asked last.
    pub node: Option<NodeId>,
    /// The nodes that were asked since the last wait.
    pub(super) asked: Vec<NodeId>,
    /// How often it was sent, and when it was sent last.
    pub tries: u32,
    pub(super) sent: Duration,
    /// Whether the last try had less than the full time limit, and how many such tries got no answer.
    had_short_limit: bool,
    unanswered: usize,
    /// The state of the cluster that the last try asked for.
    asked_for: Option<Arc<ClusterIndex>>,
    /// Whether the node that answered said that it has that state.
    pub is_current: bool,
    /// Whether a try may have been carried out without our having seen its answer.
    pub in_doubt: bool,
    /// Why the last try failed.
    pub(super) cause: Option<Error>,
    /// Set if a node throttled us since the last wait: the longest wait that was asked for.
    throttled: Option<Option<Duration>>,
    /// Whether it was the deadline that ended the request, and not what the servers said.
    pub(super) has_expired: bool,
    /// How many nodes one after the other failed the TLS handshake or refused a web page. If all do, waiting doesn't help.
    distrusted: usize,
    /// What one node refused, until another has been asked.
    pub(super) refusal: Option<Box<Refusal>>,
    /// Whether it had to get a new token because the one before was rejected.
    pub(super) has_new_token: bool,
    /// Whether an outage held it up: what it sends after that does not count as a retry.
    met_outage: bool,
    /// Whether the last try asked for all who wait for the end of an outage.
    is_probe: bool,
    /// A redirect that isn't followed, while its node is asked why.
    pub(super) refused: Option<Trouble>,
}

impl RetriedRequest {
    pub fn new(spec: Arc<RequestSpec>, only: Option<NodeId>, deadline: Duration, seed: u64) -> Self {
        Self {
            spec,
            only,
            proof: None,
            deadline,
            backoff: Backoff::new(seed),
            node: None,
            asked: Vec::new(),
            tries: 0,
            sent: Duration::ZERO,
            had_short_limit: false,
            unanswered: 0,
            asked_for: None,
            is_current: false,
            in_doubt: false,
            cause: None,
            throttled: None,
            has_expired: false,
            distrusted: 0,
            refusal: None,
            has_new_token: false,
            met_outage: false,
            is_probe: false,
            refused: None,
        }
    }

    /// Another request that must be over at the same time, or before.
    pub fn sibling(&mut self, spec: Arc<RequestSpec>, until: Duration) -> Self {
        Self::new(spec, None, self.deadline.min(until), self.backoff.random())
    }

    /// Shows this from now on.
    pub fn carry(&mut self, proof: impl Into<Proof>) {
        self.proof = Some(proof.into());
    }

    /// Adds the node and the number of tries to an error.
    pub fn with_node(&self, session: &Session, error: Error) -> Error {
        session.nodes.name_in(error, self.node, self.tries)
    }

    /// An error about this request.
    pub(super) fn error(&self, code: Code, reason: &'static str) -> Error {
        Error::new(code).about(self.spec.path().to_owned()).because(reason)
    }

    pub(super) fn step(&mut self, session: &mut Session, now: Duration, input: Input) -> Progress {
        if let Some(refused) = self.refused.take() {
            return self.on_leader(session, now, refused, input);
        }
        match input {
            Input::Start => {
                self.asked.clear();
                self.refusal = None;
                self.next_node(session, now)
            }
            Input::Elapsed => {
                // A node can't confirm its own refusal: another one is asked.
                if self.refusal.is_none() {
                    self.asked.clear();
                }
                self.next_node(session, now)
            }
            Input::Response(response) => self.on_response(session, now, response),
            Input::Failed(failure) => {
                let trouble = verdict::of_failure(&self.spec, failure);
                self.on_trouble(session, now, trouble)
            }
            Input::Loaded(_) => Progress::Done(Err(
                Error::new(Code::Internal).because("a request was given an input that it did not wait for")
            )),
        }
    }

    /// Sends to the next node that was not asked yet, or waits if there is none.
    pub(super) fn next_node(&mut self, session: &mut Session, now: Duration) -> Progress {
        if now >= self.deadline {
            self.has_expired = true;
            return self.give_up(session);
        }
        if !self.shows_health() {
            let left = match self.only {
                Some(only) => Some(only).filter(|only| !self.asked.contains(only)),
                None => session.nodes.choose(&self.asked),
            };
            return match left {
                Some(node) => self.send_within_budget(session, now, node),
                None if self.spec.about_node => self.give_up(session),
                None => self.wait(session, now),
            };
        }
        if self.refusal.is_some() {
            return match session.nodes.choose_trusted(&self.asked) {
                Some(node) => self.send_within_budget(session, now, node),
                // No other is left to ask: the refusal stands.
                None => self.give_up(session),
            };
        }
        match session.breaker.may_send(self.spec.needs(), now) {
            Admission::Send => match session.nodes.choose(&self.asked) {
                Some(node) if std::mem::take(&mut self.met_outage) => self.next_try(session, now, node),
                Some(node) => self.send_within_budget(session, now, node),
                None => self.wait(session, now),
            },
            Admission::SendAsProbe => {
                self.asked.clear();
                let Some(node) = session.nodes.take_turn() else { return self.give_up(session) };
                let progress = self.next_try(session, now, node);
                self.is_probe = true;
                progress
            }
            Admission::Wait(waiter, until) => {
                self.met_outage = true;
                // If the error comes within seconds, it tells the same.
                if let Some(cause) = &self.cause
                    && self.deadline.saturating_sub(now) >= TRY_LIMIT
                    && std::mem::take(&mut session.nodes.are_new)
                {
                    session.first_outage = Some(self.with_node(session, cause.clone()));
                }
                Progress::Next(Step::Wait(waiter, until.min(self.deadline).saturating_sub(now)))
            }
        }
    }

    /// Whether what becomes of the request shows how healthy its node is. Not if the caller named the node, and not if a
    /// node that can't serve answers it as well.
    pub(super) fn shows_health(&self) -> bool {
        self.only.is_none() && !self.spec.about_node
    }

    /// Sends the first try at once, and others as soon as the client may make one more retry.
    fn send_within_budget(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        if self.tries > 0
            && let Err(wait) = session.retry_budget.take(now)
        {
            return self.sleep(session, now, wait);
        }
        self.next_try(session, now, node)
    }

    /// Sends at once, also to a node that was named as the leader, or for all who wait for the end of an outage.
    pub(super) fn next_try(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        self.is_probe = false;
        let left = self.deadline.saturating_sub(now);
        let Some(origin) = session.nodes.origin(node).filter(|_| !left.is_zero()) else {
            self.has_expired = true;
            return self.give_up(session);
        };
        let mut headers = Vec::with_capacity(6);
        // OpenBao can be told to refuse requests without it, as a page in a browser would send them.
        headers.push(Header::plain("x-vault-request", "true"));
        match &self.proof {
            Some(proof @ Proof::Token(_)) => {
                headers.extend(proof.token().map(|token| Header::secret("x-vault-token", token.clone())));
            }
            Some(Proof::Inline(log_in)) => {
                headers.extend(log_in.iter().cloned());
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
            // The only kind of PATCH that OpenBao knows.
            let patch = self.spec.method == Method::Patch;
            let kind = if patch { "application/merge-patch+json" } else { "application/json" };
            headers.push(Header::plain("content-type", kind));
        }
        self.asked_for = session.consistency.furthest().filter(|_| self.spec.is_of_state());
        if let Some(index) = &self.asked_for {
            headers.push(Header::shared("x-vault-index", index.text.clone()));
            if index.is_openbao() {
                // Without it a standby that is behind refuses the request, instead of passing it on.
                headers.push(Header::plain("x-vault-inconsistent", "forward-active-node"));
            }
        }
        if let Some(seconds) = self.spec.wrap_ttl {
            headers.push(Header::plain("x-vault-wrap-ttl", format!("{seconds}s")));
        }
        if self.spec.is_for_secrets_api() {
            headers = self.spec.headers_for_secrets_api(self.proof.as_ref());
        }
        for header in &self.spec.headers {
            headers.retain(|known: &Header| known.name() != header.name());
            headers.push(header.clone());
        }
        let request = Request {
            method: self.spec.method,
            node: origin.clone(),
            target: self.spec.target.clone(),
            headers,
            body: self.spec.body.clone(),
            transfer: self.spec.transfer.clone(),
            // Behind one address there may be several nodes: the next try gets a connection of its own.
            closes: self.spec.closes || (session.nodes.len() == 1 && (self.cause.is_some() || self.met_outage)),
        };
        self.node = Some(node);
        self.asked.push(node);
        self.tries = self.tries.saturating_add(1);
        self.sent = now;
        let limit = self.limit(session);
        Progress::Next(Step::Send(request, limit.min(left)))
    }

    /// The last try was not sent after all.
    pub fn take_back(&mut self) {
        self.tries = self.tries.saturating_sub(1);
        self.asked.pop();
    }

    /// Sends the attempt that was taken back, to the same node. Choosing again would skip that node's turn.
    pub(super) fn resume(&mut self, session: &mut Session, now: Duration) -> Progress {
        let Some(node) = self.node else { return self.next_node(session, now) };
        let is_probe = self.is_probe;
        let progress = self.next_try(session, now, node);
        self.is_probe = is_probe;
        progress
    }

    /// How long the node that is asked now may take.
    fn limit(&mut self, session: &Session) -> Duration {
        let nodes = session.nodes.len();
        self.had_short_limit = nodes > 1 && self.shows_health() && self.spec.may_time_out_early();
        if self.spec.takes_long {
            return Duration::MAX;
        }
        if !self.had_short_limit {
            return TRY_LIMIT;
        }
        // A cluster that is slow has four times what it takes.
        let limit = SHORT_LIMIT.max(session.nodes.answer_time() * 4);
        TRY_LIMIT.min(limit * (1 << (self.unanswered / nodes).min(3)))
    }

    /// Waits until all nodes may be asked once more.
    fn wait(&mut self, session: &Session, now: Duration) -> Progress {
        let wait = match self.throttled.take() {
            Some(wish) => self.backoff.throttled(wish),
            None => self.backoff.failed(),
        };
        self.sleep(session, now, wait)
    }

    fn sleep(&mut self, session: &Session, now: Duration, wait: Duration) -> Progress {
        // A wait beyond the deadline helps nobody: what is known now is the answer.
        if now.saturating_add(wait) >= self.deadline {
            self.has_expired = true;
            return self.give_up(session);
        }
        Progress::Next(Step::Sleep(wait))
    }

    fn on_response(&mut self, session: &mut Session, now: Duration, response: Response) -> Progress {
        session.nodes.are_new = false;
        match verdict::of_response(&self.spec, &response) {
            // A log-in that goes along and is refused is what a dead token is to others.
            Verdict::Refused(error_answer)
                if matches!(self.proof, Some(Proof::Inline(..))) && error_answer.refuses_log_in() =>
            {
                let error = error_answer.into_error(&self.spec, response.status());
                self.on_token_dead(session, now, error.answered(response))
            }
            Verdict::Success => self.on_answer(session, now, response, None),
            Verdict::Refused(error_answer) => self.on_answer(session, now, response, Some(error_answer)),
            Verdict::TokenDead(error) => self.on_token_dead(session, now, error.answered(response)),
            Verdict::Redirect => self.on_redirect(session, now, &response),
            Verdict::Trouble(trouble) => {
                let error = trouble.error.answered(response);
                self.on_trouble(session, now, Trouble { error, ..trouble })
            }
        }
    }

    fn on_token_dead(&mut self, session: &mut Session, now: Duration, error: Error) -> Progress {
        self.served(session, Needs::AnyNode);
        let error = self.with_node(session, error);
        // A new token is got at once, which is quicker than asking another node. If there is none to be had, or this one is
        // new, the node may be behind. Whether a file holds another token by now, nobody knows.
        let is_final = !session.tokens.logs_in() || self.has_new_token;
        if is_final && self.awaits_confirmation(session) {
            return self.ask_another(session, now, Refusal::TokenDead(error));
        }
        Progress::TokenDead(error)
    }

    /// A node served the request, or refused it with these words.
    fn on_answer(
        &mut self,
        session: &mut Session,
        now: Duration,
        response: Response,
        error_answer: Option<ErrorAnswer>,
    ) -> Progress {
        // What came wrapped was stored by the leader. If its index is lower, so is the cluster's, which was restored from a
        // snapshot.
        let is_leaders = self.spec.wrap_ttl.is_some() && error_answer.is_none();
        let asked = self.asked_for.as_deref();
        let freshness =
            response.header_value("x-vault-index").map(|index| session.consistency.note(index, asked, is_leaders));
        self.is_current = matches!(freshness, Some(Freshness::Fresh));
        match freshness {
            // A change is never sent again for that: what it did, it did.
            Some(Freshness::Behind) if self.spec.is_read() && session.rules.is_active(Rule::IndexIsJudged) => {
                return self.on_stale(session, now);
            }
            Some(Freshness::OtherCluster) => session.forget_cluster(),
            _ => {}
        }
        if error_answer.is_none() {
            session.retry_budget.earn();
        }
        // A standby refuses by what it has, and finds nothing without a leader too.
        self.served(session, if error_answer.is_none() { self.spec.needs() } else { Needs::AnyNode });
        if error_answer.is_some_and(ErrorAnswer::may_be_late) && self.awaits_confirmation(session) {
            return self.ask_another(session, now, Refusal::Final(response, error_answer));
        }
        if let Some(node) = self.node.filter(|_| self.shows_health()) {
            session.nodes.took(now.saturating_sub(self.sent));
            // A node that is behind answers other changes with a success, even of what it does not know.
            if error_answer.is_none() && self.spec.replay == Replay::Guarded {
                session.nodes.acknowledged(node);
            } else {
                session.nodes.answered(node);
            }
        }
        Progress::Done(Ok(Answer { response, error_answer, in_doubt: self.in_doubt }))
    }

    fn served(&self, session: &mut Session, needs: Needs) {
        if self.shows_health() {
            session.served(needs);
        }
    }

    /// The node answered with less than the client has seen.
    fn on_stale(&mut self, session: &mut Session, now: Duration) -> Progress {
        let node = self.node.filter(|_| self.shows_health());
        if let Some(node) = node {
            session.nodes.suspect(node);
        }
        self.cause = Some(self.error(Code::StaleRead, "the node returned older data than this client has seen"));
        match session.nodes.choose(&self.asked).filter(|_| node.is_some()) {
            Some(next) => self.next_try(session, now, next),
            // Asking again would not help: a leader read will.
            None => self.give_up(session),
        }
    }

    /// The node could not serve the request, or did not answer.
    pub(super) fn on_trouble(&mut self, session: &mut Session, now: Duration, trouble: Trouble) -> Progress {
        let Trouble { executed, scope, error } = trouble;
        let is_distrust = match error.code() {
            Code::TlsFailed => scope == Scope::Node,
            // Once the client knows its nodes, it may only be a proxy's own error that looks so.
            Code::CorsRefused => scope == Scope::Node && session.nodes.are_new,
            _ => false,
        };
        self.distrusted = if is_distrust { self.distrusted + 1 } else { 0 };
        self.in_doubt |= executed == Executed::Maybe;
        let is_silent = error.code() == Code::DeadlineExceeded;
        // Standbys before OpenBao 2.6.2 answer so: they can't pass on what only the leader can wrap.
        let wraps_nothing = error.code() == Code::ServerError
            && scope == Scope::Request
            && self.spec.method.is_read()
            && self.spec.wrap_ttl.is_some();
        if is_silent && self.had_short_limit {
            self.unanswered += 1;
            let nodes = session.nodes.len();
            // In an outage each request that asks for all may be another call's first, so they are counted together.
            let is_all_silent = self.is_probe && session.breaker.count_unanswered(self.spec.needs(), nodes);
            if is_all_silent || self.unanswered >= nodes {
                // It may be that they are slow and not dead: until answers show how long they take, all have time.
                session.nodes.took(TRY_LIMIT);
            }
        }
        // A node that throttles says when to come back, and is asked then.
        let throttled = (scope == Scope::Throttled).then(|| error.retry_after());
        let is_unreachable =
            matches!(error.code(), Code::ServerUnreachable | Code::ConnectionLost | Code::DeadlineExceeded);
        // A try that the deadline cut short says less than the one before it, and a dead node less than one that misses its
        // leader.
        let was_cut_short = now >= self.deadline && is_silent;
        let says_less = |cause: &Error| was_cut_short || (is_unreachable && cause.code() == Code::NoLeader);
        self.cause = Some(match self.cause.take().filter(says_less) {
            Some(cause) => cause.unanswered(),
            None => error,
        });
        if let Some(node) = self.node.filter(|_| self.shows_health()) {
            session.nodes.failed(node);
            if scope == Scope::Node || (is_silent && now.saturating_sub(self.sent) >= FAIR_TRY) {
                let why = (self.cause.as_ref().map_or(Code::NoLeader, Error::code), Some(node));
                // This opens the circuit: each other node, or a single one, is asked once more at once, then one every 500 ms.
                session.breaker.failed(self.spec.needs(), now, session.nodes.len(), why);
            }
        }
        let nodes = if self.only.is_some() { 1 } else { session.nodes.len() };
        let is_distrusted = self.distrusted > 0 && self.distrusted >= nodes;
        let is_sent_once =
            self.in_doubt && self.spec.replay == Replay::Unsafe && session.rules.is_active(Rule::NoBlindRetry);
        let nobody_wraps = wraps_nothing && session.nodes.choose(&self.asked).is_none();
        // A proxy gave up on an expensive request, which the server is probably still executing.
        let is_still_running =
            self.spec.takes_long && self.spec.is_read() && self.in_doubt && now.saturating_sub(self.sent) >= TRY_LIMIT;
        if scope == Scope::AllNodes || is_distrusted || is_sent_once || is_still_running || nobody_wraps {
            return self.give_up(session);
        }
        if let Some(wish) = throttled {
            self.throttled = Some(self.throttled.flatten().max(wish));
        }
        self.next_node(session, now)
    }

    /// No try is left: what is known is the answer.
    fn give_up(&mut self, session: &Session) -> Progress {
        if let Some(refusal) = self.refusal.take() {
            return self.refuse(session, *refusal);
        }
        let cause = self.cause.take().unwrap_or_else(|| self.never_sent(session));
        Progress::Done(Err(self.with_node(session, cause)))
    }

    /// The error of a request that was never sent. In an outage others were, and were told why.
    fn never_sent(&self, session: &Session) -> Error {
        let Some((code, node)) = session.breaker.reason(self.spec.needs()).filter(|_| self.met_outage) else {
            return self.error(Code::DeadlineExceeded, "the deadline passed before it was sent");
        };
        session.nodes.name_in(self.error(code, "no node could serve it before the deadline"), node, 0)
    }
}
