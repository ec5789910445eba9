//! Builds the HTTP request of one attempt, and records that it was sent.

use std::sync::Arc;
use std::time::Duration;

use super::Step;
use super::retry::{Progress, RetryingRequest};
use crate::call::RetrySafety;
use crate::call::auth::RequestAuth;
use crate::http::{Header, Method, Request};
use crate::login::INLINE_NAMESPACE_HEADER;
use crate::route::Routing;
use crate::session::Session;
use crate::session::index::ClusterIndex;
use crate::session::nodes::NodeId;
use crate::timeouts::Limits;

/// Where and when an attempt was sent, and what it required. Its response is validated against this.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempt {
    pub node: Option<NodeId>,
    /// The request's progress on its route. The next attempt continues from it.
    pub routing: Routing,
    pub(super) sent: Duration,
    pub(super) limits: Limits,
    /// Whether it probably needed a new connection.
    pub(super) opens_connection: bool,
    pub(super) closes_connection: bool,
    /// The cluster index that the response must have reached.
    pub(super) required_index: Option<Arc<ClusterIndex>>,
}

impl RetryingRequest {
    /// Sends an attempt immediately. Redirects and circuit breaker probes call this directly, to bypass the retry
    /// budget.
    pub(super) fn send_attempt(&mut self, session: &mut Session, now: Duration, node: NodeId) -> Progress {
        self.is_probe = false;
        let left = self.deadline.saturating_sub(now);
        let Some(origin) = session.nodes.origin(node).filter(|_| !left.is_zero()) else {
            self.has_expired = true;
            return self.give_up(session);
        };
        let headers = self.prepare_headers(session, now);
        // A single address may be a load balancer. After a failure, close the connection so that the next attempt can
        // reach another node. Keep the connection if the link seems slow, because reconnecting would take too long.
        let has_failed = self.last_error.is_some() || self.waited_for_outage;
        let seeks_other_node = session.nodes.len() == 1 && has_failed && !self.may_be_slow;
        let mut request = Request {
            method: self.spec.method,
            node: origin.clone(),
            target: self.spec.target.clone(),
            headers,
            body: self.spec.body.clone(),
            transfer: self.spec.transfer.clone(),
            closes: self.spec.closes || seeks_other_node,
            is_change: self.spec.replay != RetrySafety::Harmless,
            connect_timeout: Duration::ZERO,
        };

        self.attempt.node = Some(node);
        self.tried.push(node);
        self.attempts = self.attempts.saturating_add(1);
        self.first_sent.get_or_insert(now);
        self.attempt.sent = now;
        self.attempt.closes_connection = request.closes;
        self.attempt.opens_connection = !session.nodes.is_connected(node) || self.growth.is_connecting_slowly();
        self.attempt.limits = self.next_limits(session, now);
        request.connect_timeout = self.attempt.limits.connect;
        Progress::Next(Step::Send(request, self.attempt.limits.attempt.min(left)))
    }

    /// Returns the headers of the next attempt, and records the cluster index that they require.
    fn prepare_headers(&mut self, session: &Session, now: Duration) -> Vec<Header> {
        let mut headers = Vec::with_capacity(6);
        // OpenBao can be configured to require this header, to block requests forged by web pages.
        headers.push(Header::plain("x-vault-request", "true"));
        match &self.proof {
            Some(proof @ RequestAuth::Token(_)) => {
                headers.extend(proof.token().map(|token| Header::secret("x-vault-token", token.clone())));
            }
            Some(RequestAuth::Inline(login)) => {
                headers.extend(login.iter().cloned());
                if let Some(namespace) = &session.namespace {
                    headers.push(Header::plain(INLINE_NAMESPACE_HEADER, namespace.to_string()));
                }
            }
            None => {}
        }
        if let Some(namespace) = session.namespace.as_ref().filter(|_| self.spec.namespaced) {
            headers.push(Header::plain("x-vault-namespace", namespace.to_string()));
        }
        if self.spec.body.is_some() {
            // OpenBao only supports JSON merge patch.
            let is_patch = self.spec.method == Method::Patch;
            let content_type = if is_patch { "application/merge-patch+json" } else { "application/json" };
            headers.push(Header::plain("content-type", content_type));
        }
        self.attempt.required_index = None;
        let fallback_index = self.index_for_fallback(session, now);
        self.attempt.routing.avoids_lagging_standby = fallback_index.is_some();
        if self.spec.is_node_local() {
            // A standby must not forward this request: a forwarded `sys/seal` would seal the leader. Send the header
            // even without an index, because a listener can be configured to forward all requests that lack it. Vault
            // and older versions of OpenBao ignore this value.
            headers.push(Header::plain("x-vault-inconsistent", "fail"));
            if let Some(index) = self.index_for_node_local_request(session) {
                headers.push(Header::shared("x-vault-index", index.text.clone()));
            }
        } else if let Some(index) = fallback_index {
            headers.push(Header::shared("x-vault-index", index));
            // A request that the standby tried to forward would hang there, like the one that was meant for the leader.
            headers.push(Header::plain("x-vault-inconsistent", "fail"));
            self.attempt.required_index = session.index.min_standby_index();
        } else if let Some((index, text)) = self.attempt.routing.begin_attempt(session, &self.spec) {
            headers.push(Header::shared("x-vault-index", text));
            if index.is_openbao() {
                // Without this header, a lagging standby rejects the request instead of forwarding it.
                headers.push(Header::plain("x-vault-inconsistent", "forward-active-node"));
            }
            self.attempt.required_index = Some(index);
        }
        if let Some(seconds) = self.spec.wrap_ttl {
            headers.push(Header::plain("x-vault-wrap-ttl", format!("{seconds}s")));
        } else if self.spec.has_forwarding_hint && !self.attempt.routing.is_forwarded {
            // There is no index to force forwarding, but since OpenBao 2.6.2, a request for wrapping does that too. An
            // empty response isn't wrapped, so nothing is stored, and it doesn't prove that the leader responded.
            headers.push(Header::plain("x-vault-wrap-ttl", "60s"));
        }
        if self.spec.bypasses_cache {
            // A unique header keeps a caching proxy from replaying an earlier response. OpenBao ignores this header,
            // and its CORS settings allow it.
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
        headers
    }

    /// Returns the cluster index that a node should reach before it executes a node-local request.
    ///
    /// A lagging standby may not know a new token yet. The index makes it reject the attempt, and catch up during the
    /// backoff. After that, no index is required, so that a node that never catches up can still be sealed.
    fn index_for_node_local_request(&self, session: &Session) -> Option<Arc<ClusterIndex>> {
        let checks_token = self.proof.is_some() && self.spec.depends_on_storage();
        session.index.min_standby_index().filter(|_| checks_token && self.backoff.is_first_round())
    }

    /// Undoes the last attempt, which wasn't sent after all.
    pub fn undo_attempt(&mut self) {
        self.attempts = self.attempts.saturating_sub(1);
        self.tried.pop();
        self.first_sent.take_if(|_| self.attempts == 0);
    }

    /// Sends the attempt that `undo_attempt` cancelled, to the same node. Choosing a node again would advance the
    /// round-robin order, and skip this node.
    pub(super) fn resume(&mut self, session: &mut Session, now: Duration) -> Progress {
        let Some(node) = self.attempt.node else { return self.try_next_node(session, now) };
        let is_probe = self.is_probe;
        let progress = self.send_attempt(session, now, node);
        self.is_probe = is_probe;
        progress
    }
}
