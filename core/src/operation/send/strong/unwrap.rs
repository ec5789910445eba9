//! The second request of a strong read, which exchanges the wrapping token for the response.

use std::sync::Arc;

use super::{AttemptState, CallResponse, StrongRead, into_stale_read_error, leader_read_error, stale_read_error};
use crate::call::{RequestSpec, ServerResponse, approval, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::route::Routing;
use crate::secret::SecretValue;
use crate::timeouts::next_attempt_limit;

/// How many times a wrapped read is repeated after a truncated or non-JSON response. Each attempt may leave a wrapped
/// copy of the secret on the server.
const MAX_DAMAGED_RESPONSES: u32 = 3;

/// How many unwraps may be rejected on one connection. They try both locations of the wrapping token.
const UNWRAPS_PER_CONNECTION: u32 = 3;

const UNWRAP_ADVICE: &str = "check the cluster's health, that no removed node still runs, and that proxies pass this \
                             request with its token";

impl<H: Host> StrongRead<'_, H> {
    /// Unwraps `token`. Returns `None` if the read must start again: a failed unwrap may have consumed the token, so
    /// the unwrap can't be retried.
    pub(super) async fn try_unwrap(
        &mut self,
        state: &mut AttemptState,
        token: &SecretValue,
    ) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        let spec = self.spec;
        // The wrapping token normally goes in the token header. Some proxies overwrite that header with their own
        // token, and then it must go in the body. Start with the location that worked last time. After a rejection try
        // the header, and then the body.
        let in_body = match state.rejected_unwraps % UNWRAPS_PER_CONNECTION {
            0 => operation.with_session(|session| session.leader.unwraps_in_body()),
            1 => false,
            _ => true,
        };
        let unwrap = if in_body { wrapping::unwrap_with_client_token(token) } else { wrapping::unwrap(token) };
        let sent_at = operation.now();
        let needs_other_node = match self.send_unwrap(unwrap?.spec).await {
            // The path has a control group: unwrapping only repeats the request, and returns another wrapping token.
            // Stop wrapping, and find the leader with a probe instead.
            Ok((response, _)) if approval::is_wrapped(&response.response) => {
                state.can_wrap = false;
                return Ok(None);
            }
            Ok((response, run)) if response.is_wrappable() && !response.is_blocked() => {
                operation.with_session(|session| session.leader.record_unwrap(in_body));
                return Ok(Some((response, run)));
            }
            // Each failed unwrap leaves a copy of the secret in storage, so give up if the endpoint stays blocked.
            Ok((response, run)) if response.is_blocked() && state.rejected_unwraps > 0 && !in_body => {
                return Err(operation.annotate_error(&run, leader_read_error(spec).with_reason(Reason::UnwrapBlocked)));
            }
            Ok((response, run)) => {
                state.rejected_unwraps += 1;
                let reason = format!("sys/wrapping/unwrap was rejected with status {}", response.response.status());
                let error = stale_read_error(spec.path(), reason).with_advice(UNWRAP_ADVICE);
                state.last_error = operation.annotate_error(&run, error);
                // A standby that was removed from the cluster still forwards a wrapped read, but never learns of its
                // token. So leave the node once both locations have failed.
                state.rejected_unwraps.is_multiple_of(UNWRAPS_PER_CONNECTION)
            }
            Err(error) if error.code() == Code::ClientClosed => return Err(error),
            Err(error) => {
                let is_server_error = error.status() == Some(500);
                state.last_error = into_unwrap_error(spec, error);
                is_server_error
            }
        };
        if needs_other_node && self.may_be_load_balancer {
            self.reconnect(sent_at).await;
        }
        self.restarts.wait(operation, &state.last_error).await?;
        Ok(None)
    }

    /// Sends the unwrap request. Raises its time limit after a failure, because a large secret can be slow to download.
    async fn send_unwrap(&mut self, spec: Arc<RequestSpec>) -> Result<CallResponse> {
        let sent = self.operation.now();
        let result = self.operation.with_attempt_limit(self.unwrap_limit).send_request(spec, Routing::default()).await;
        let elapsed = self.operation.now().saturating_sub(sent);
        if result.is_err() {
            self.unwrap_limit = self.unwrap_limit.max(next_attempt_limit(elapsed));
        }
        result
    }

    /// Handles a `response` to a wrapped read that has no wrapping token. Pauses before a retry if the response looks
    /// damaged, and fails otherwise.
    ///
    /// After an error with [`Reason::NotWrapped`], changes skip their strong reads for a while. A temporary problem
    /// must not have that effect, such as one damaged response or the error page of a restarting proxy.
    pub(super) async fn on_missing_wrapping_token(&mut self, response: &ServerResponse) -> Result<()> {
        let not_wrapped = leader_read_error(self.spec).with_reason(Reason::NotWrapped);
        let is_truncated = response.is_truncated();
        if response.response.is_json() && !is_truncated {
            return Err(not_wrapped);
        }
        self.damaged_responses += 1;
        let is_persistent = self.damaged_responses > MAX_DAMAGED_RESPONSES;
        if is_persistent && !is_truncated {
            return Err(not_wrapped);
        }
        let may_retry = if is_persistent { false } else { self.operation.wait_to_retry().await };
        if !may_retry {
            return Err(stale_read_error(
                self.spec.path(),
                "the response to the wrapped read is truncated or isn't OpenBao's",
            ));
        }
        Ok(())
    }
}

/// Like [`into_stale_read_error`], but names the unwrap as the cause.
fn into_unwrap_error(spec: &RequestSpec, cause: Error) -> Error {
    let reason = match cause.status() {
        Some(status) => format!("sys/wrapping/unwrap failed with status {status}"),
        None => cause.as_cause_of("sys/wrapping/unwrap got no response"),
    };
    let is_indeterminate = cause.code() == Code::Indeterminate;
    match into_stale_read_error(spec, cause) {
        error if error.code() != Code::StaleRead => error,
        error if is_indeterminate => error.because(reason).with_advice(UNWRAP_ADVICE),
        error => error.because(reason),
    }
}
