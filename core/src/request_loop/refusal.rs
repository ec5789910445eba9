//! Rejections that may be due to replication lag: a missing permission or mount, or a token that can't be replaced.
//!
//! A second node must confirm such a rejection. A policy takes 100 ms to reach a standby and a mount takes a second,
//! and a partitioned node receives neither.

use std::time::Duration;

use super::retry::{Progress, RetryingRequest};
use crate::call::ServerResponse;
use crate::call::response::ErrorClass;
use crate::error::Error;
use crate::http::Response;
use crate::session::Session;

/// A rejection that a second node has yet to confirm. It is returned to the caller if no other node is available.
#[derive(Debug)]
pub(super) enum PendingRefusal {
    /// An error response, such as a missing permission or mount.
    Response(Response, Option<ErrorClass>),
    TokenRejected(Error),
}

impl RetryingRequest {
    /// Returns `true` if a second node should confirm a rejection. It must be the request's first rejection, and there
    /// must be an untried node that isn't suspected of being stale. Returns `false` if sending the credential again
    /// could cause a lockout.
    pub(super) fn needs_confirmation(&self, session: &Session) -> bool {
        let risks_lockout = session.tokens.backoff.forbids_failover() && self.carries_credential();
        !risks_lockout
            && self.affects_node_health()
            && self.refusal.is_none()
            && session.nodes.choose_trusted(&self.tried).is_some()
    }

    /// Keeps `refusal`, and sends the request to another node to confirm it.
    pub(super) fn confirm_refusal(
        &mut self,
        session: &mut Session,
        now: Duration,
        refusal: PendingRefusal,
    ) -> Progress {
        self.refusal = Some(Box::new(refusal));
        self.try_next_node(session, now)
    }

    /// Ends the request with a rejection that no other node could confirm.
    pub(super) fn return_refusal(&self, session: &Session, refusal: PendingRefusal) -> Progress {
        match refusal {
            PendingRefusal::TokenRejected(error) => Progress::TokenRejected(self.with_node(session, error)),
            PendingRefusal::Response(response, error_response) => {
                Progress::Done(Ok(ServerResponse { response, error_response, in_doubt: self.in_doubt }))
            }
        }
    }
}
