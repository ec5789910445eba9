//! The second request of a strong read, which exchanges the wrapping token for the response.

use std::time::Duration;

use super::{CallResponse, Step, StrongRead, into_stale_read_error, leader_read_error, stale_read_error};
use crate::call::{Call, RequestSpec, ServerResponse, approval, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::request_loop::CallSummary;
use crate::route::Routing;
use crate::secret::SecretValue;
use crate::timeouts::next_attempt_limit;

/// How many times a wrapped read is repeated after a truncated or non-JSON response. Each attempt may leave a wrapped
/// copy of the secret on the server.
const MAX_DAMAGED_RESPONSES: u32 = 3;

/// How often one wrapping token may be rejected. The attempts try other nodes, and both locations of the token.
const UNWRAPS_PER_TOKEN: u32 = 3;

const UNWRAP_ADVICE: &str = "check the cluster's health, that no removed node still runs, and that proxies pass this \
                             request with its token";

/// The failures to get a wrapped response.
#[derive(Default)]
pub(super) struct Unwraps {
    /// The number of unwraps that the server or a proxy rejected.
    rejected: u32,
    /// The longest time after which an unwrap has failed. The next one gets more, because a large secret can be slow to
    /// download.
    longest_failure: Duration,
    /// The number of responses to wrapped reads that were truncated or not JSON.
    damaged_responses: u32,
}

impl<H: Host> StrongRead<'_, H> {
    pub(super) async fn unwrap(&mut self, token: SecretValue) -> Result<Step> {
        let operation = self.operation;
        // The wrapping token normally goes in the token header. Some proxies overwrite that header with their own
        // token, and then it must go in the body. Start with the location that worked last time. After a rejection try
        // the header, and then the body.
        let in_body = match self.unwraps.rejected % UNWRAPS_PER_TOKEN {
            0 => operation.with_session(|session| session.leader.unwraps_in_body()),
            1 => false,
            _ => true,
        };
        let call = if in_body { wrapping::unwrap_with_client_token(&token) } else { wrapping::unwrap(&token) };
        let sent = operation.now();
        let (response, summary) = match self.send_unwrap(call?).await {
            Ok(read) => read,
            Err(error) if error.code() == Code::ClientClosed => return Err(error),
            // The unwrap may have consumed the token, so start again.
            Err(error) => {
                self.record_failure();
                if error.status() == Some(500) {
                    self.reconnect(sent).await;
                }
                self.back_off(into_unwrap_error(self.spec, error)).await?;
                return Ok(Step::Read);
            }
        };
        // The path has a control group: unwrapping only repeats the request, and returns another wrapping token.
        if approval::is_wrapped(&response.response) {
            self.can_wrap = false;
            return Ok(Step::Probe);
        }
        // The secret, or the 404 of a deleted version.
        if response.is_wrappable() && !response.is_blocked() {
            operation.with_session(|session| session.leader.record_unwrap(in_body));
            return Ok(Step::Done((response, summary)));
        }
        // Each failed unwrap leaves a copy of the secret in storage, so give up if the endpoint stays blocked.
        if response.is_blocked() && self.unwraps.rejected > 0 && !in_body {
            let blocked = leader_read_error(self.spec).with_reason(Reason::UnwrapBlocked);
            return Err(operation.annotate_error(&summary, blocked));
        }
        self.reconnect(sent).await;
        self.on_rejected_unwrap(token, &response, &summary).await
    }

    /// Sends an unwrap. Unlike other requests that can't be retried, it may time out before the deadline, because the
    /// read can start again with a new wrapping token.
    async fn send_unwrap(&mut self, call: Call<SecretValue>) -> Result<CallResponse> {
        let operation = self.operation.with_attempt_limit(next_attempt_limit(self.unwraps.longest_failure));
        let sent = operation.now();
        let result = operation.send_request(call.spec, Routing::default()).await;
        if result.is_err() {
            self.unwraps.longest_failure = self.unwraps.longest_failure.max(operation.now().saturating_sub(sent));
        }
        result
    }

    /// Tries the `token` at another node. A standby that lags or was removed from the cluster forwards a wrapped read,
    /// but doesn't know its token.
    async fn on_rejected_unwrap(
        &mut self,
        token: SecretValue,
        response: &ServerResponse,
        summary: &CallSummary,
    ) -> Result<Step> {
        self.unwraps.rejected += 1;
        self.record_failure();
        if let Some(node) = summary.node {
            self.operation.with_session(|session| session.nodes.mark_failed(node));
        }
        let reason = format!("sys/wrapping/unwrap was rejected with status {}", response.response.status());
        let error = stale_read_error(self.spec.path(), reason).with_advice(UNWRAP_ADVICE);
        self.back_off(self.operation.annotate_error(summary, error)).await?;
        Ok(if self.unwraps.rejected.is_multiple_of(UNWRAPS_PER_TOKEN) { Step::Read } else { Step::Unwrap(token) })
    }

    /// Handles a `response` to a wrapped read that has no wrapping token. Retries if the response looks damaged, and
    /// fails otherwise.
    ///
    /// After an error with [`Reason::NotWrapped`], changes skip their strong reads for a while. A temporary problem
    /// must not have that effect, such as one damaged response or the error page of a restarting proxy.
    pub(super) async fn on_missing_wrapping_token(
        &mut self,
        response: &ServerResponse,
        summary: &CallSummary,
    ) -> Result<Step> {
        self.unwraps.damaged_responses += 1;
        let is_persistent = self.unwraps.damaged_responses > MAX_DAMAGED_RESPONSES;
        if !response.is_truncated() && (response.response.is_json() || is_persistent) {
            let not_wrapped = leader_read_error(self.spec).with_reason(Reason::NotWrapped);
            return Err(self.operation.annotate_error(summary, not_wrapped));
        }
        let reason = "the response to the wrapped read is truncated or isn't OpenBao's";
        let damaged = self.operation.annotate_error(summary, stale_read_error(self.spec.path(), reason));
        if is_persistent {
            return Err(damaged);
        }
        self.back_off(damaged).await?;
        Ok(Step::Read)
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
