//! Redirects: followed to a configured node and for the very same path only.
//!
//! Any other would carry the token to a stranger, or to another secret. With a change that no guard protects none is
//! followed: the node that sends it on may have forwarded it as well.
//!
//! A standby of OpenBao forwards requests, and redirects only those that don't reach the leader. So a redirect to an address
//! that the client doesn't have mostly means that there is no leader. The node is asked, since a cluster without forwarding
//! redirects to a leader that is well.

use std::time::Duration;

use secrecy::ExposeSecret;

use super::retry::{Progress, RetriedRequest, TRY_LIMIT};
use super::verdict::{Executed, Scope, Trouble};
use super::{Input, Step};
use crate::call::Replay;
use crate::call::auth::Proof;
use crate::config::Origin;
use crate::error::Code;
use crate::http::{Method, Request, Response};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::nodes::NodeId;

/// Why there is no leader.
const CUT_OFF: &str = "a node redirected to the leader, which can't be reached";

impl RetriedRequest {
    pub(super) fn on_redirect(&mut self, session: &mut Session, now: Duration, response: &Response) -> Progress {
        match self.redirected_to(session, response) {
            Ok(node) => {
                self.in_doubt = true;
                session.breaker.redirected();
                // If that node doesn't answer either, this is why.
                self.cause = Some(self.error(Code::NoLeader, CUT_OFF));
                self.next_try(session, now, node)
            }
            Err(trouble) if trouble.error.code() == Code::RedirectRefused => self.ask_for_leader(session, now, trouble),
            Err(trouble) => self.on_trouble(session, now, trouble),
        }
    }

    /// Asks the node that redirected whether it would forward the request to its leader, if it could.
    fn ask_for_leader(&mut self, session: &mut Session, now: Duration, refused: Trouble) -> Progress {
        let left = self.deadline.saturating_sub(now);
        // Snapshots are never forwarded, nor is what the caller forbids to forward.
        let is_forwarded = self.spec.transfer.is_none()
            && self.spec.headers.iter().all(|header| header.name() != "x-vault-no-request-forwarding")
            && !self.spec.is_for_secrets_api();
        let node = self.node.and_then(|node| session.nodes.origin(node)).filter(|_| is_forwarded && !left.is_zero());
        let Some(node) = node.cloned() else { return self.on_trouble(session, now, refused) };
        session.breaker.redirected();
        self.refused = Some(refused);
        let request = Request::new(Method::Get, node, "/v1/sys/leader").with_header("x-vault-request", "true");
        Progress::Next(Step::Send(request, left.min(TRY_LIMIT)))
    }

    /// What the node said to that. Without forwarding, its leader has no address for other nodes.
    pub(super) fn on_leader(
        &mut self,
        session: &mut Session,
        now: Duration,
        mut refused: Trouble,
        input: Input,
    ) -> Progress {
        if matches!(input, Input::Response(response) if response.says(r#""leader_cluster_address":"http"#)) {
            refused.scope = Scope::Node;
            refused.error = self.error(Code::NoLeader, CUT_OFF);
        }
        self.on_trouble(session, now, refused)
    }

    /// The node to follow a redirect to, or why it is not followed.
    fn redirected_to(&self, session: &mut Session, response: &Response) -> Result<NodeId, Trouble> {
        let refused = |code, reason| Err(Trouble::at_node(Executed::Maybe, self.error(code, reason)));
        let Some(location) = response.header_value("location") else {
            return refused(Code::RedirectRefused, "a redirect without an address");
        };
        let Some((origin, path)) = Origin::of_location(location) else {
            if location.starts_with("//") || location.contains("://") {
                return refused(Code::RedirectRefused, "a redirect to an illegal address");
            }
            // OpenBao answers so to a path that it would clean, before it does anything.
            let error = self.error(Code::PathRewritten, "a redirect to another path of the same node");
            return Err(Trouble::at_all_nodes(Executed::No, error));
        };
        if self.only.is_some() {
            let reason = "the node redirected a request that is for this node alone";
            return Err(Trouble::at_all_nodes(Executed::Maybe, self.error(Code::RedirectRefused, reason)));
        }
        let found = session.nodes.redirected(&origin, path, &self.spec.target, &self.asked);
        if found.is_none() && path != &*self.spec.target {
            let error = self.error(Code::PathRewritten, "a redirect to another path");
            return Err(Trouble::at_all_nodes(Executed::Maybe, error));
        }
        let Some(node) = found else {
            let error = self.error(Code::RedirectRefused, "a redirect to a node that is not configured");
            let address = origin.as_str();
            let error = if self.may_repeat_secret(address) { error } else { error.about(address.to_owned()) };
            return Err(Trouble::at_node(Executed::Maybe, error));
        };
        if self.node == Some(node) {
            // It takes itself for the leader, and is not.
            session.nodes.suspect(node);
        }
        if self.spec.replay == Replay::Unsafe && session.rules.is_active(Rule::NoRedirectForPlainWrites) {
            let reason = "a redirect; this change can't be repeated safely, so it wasn't followed";
            return refused(Code::NoLeader, reason);
        }
        if self.asked.contains(&node) {
            return refused(Code::NoLeader, "the nodes redirect to each other");
        }
        Ok(node)
    }

    /// Whether a server may have put a secret that the request carries, or a part of it, into the address that it sends us
    /// to. Any part of a body may be one.
    fn may_repeat_secret(&self, address: &str) -> bool {
        match &self.proof {
            Some(Proof::Token(token)) => self.spec.body.is_some() || repeats(address, token.expose_secret().as_bytes()),
            Some(Proof::Inline(..)) => true,
            None => self.spec.body.is_some(),
        }
    }
}

/// Whether the address, which is in lower case by now, has this secret in it.
fn repeats(address: &str, secret: &[u8]) -> bool {
    !secret.is_empty() && address.as_bytes().windows(secret.len()).any(|part| part.eq_ignore_ascii_case(secret))
}
