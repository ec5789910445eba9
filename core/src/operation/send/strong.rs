//! Strong reads: reads that no stale node can serve.
//!
//! A strong read requests a wrapped response and unwraps it. Wrapping writes to the cluster's log, so a standby
//! forwards the request and a deposed leader fails.
//!
//! Sometimes there is nothing to wrap, as for a missing secret. The read then finds the leader with a [`ProbeSearch`],
//! and is sent there. A *probe* is a dummy write, which only the leader can complete.
//!
//! A wrapped read's 404 may be from a deposed leader, but a plain response may be from any stale node. So once a
//! wrapped read has had a response other than a server error, only a wrapped response is accepted.

mod probe;
mod recheck;
mod restart;
mod unwrap;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use self::probe::SearchOutcome;
use self::restart::Restarts;
use super::{CallResponse, Operation};
use crate::call::{RequestSpec, ServerResponse, wrapping};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::search::ProbeSearch;
use crate::route::{Route, Routing};
use crate::rules::Rule;
use crate::timeouts::ATTEMPT_TIMEOUT;

/// The TTL of a strong read's wrapping token. The token is unwrapped immediately, so the TTL hardly matters. An unusual
/// value distinguishes this token from one that a control group returns with its own TTL.
const WRAP_TTL_SECONDS: u64 = 61;

/// How many times a wrapped read is repeated to confirm the response that a probed node gave. This is only needed if
/// the address may be a load balancer, which can send the probe and the read to different nodes.
const MAX_CONFIRMATIONS: u32 = 5;

/// How many times in a row a wrapped read is repeated if a load balancer may also reach a stale node. A round-robin
/// balancer may send every probe to the leader and no read, but consecutive reads reach each of up to five nodes.
const MAX_REPEATS: u32 = 5;

impl<H: Host> Operation<'_, H> {
    /// Sends a strong read. If only standbys respond, it retries until the deadline.
    pub(crate) async fn read_strong(&self, spec: &Arc<RequestSpec>) -> Result<CallResponse> {
        let mut strong_read = StrongRead::new(self, spec, None);
        loop {
            if let Some(read) = strong_read.attempt().await? {
                return Ok(read);
            }
        }
    }
}

/// The strongest response that a wrapped read has had, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    /// No wrapped read has had a result, so a plain response after a probe is the best available.
    Nothing,
    /// A 404, which a deposed leader can send too, or a damaged response, which may have held a token.
    Unproven,
    /// A wrapping token, which only the leader can create.
    Found,
}

/// The state of one strong read, kept across attempts.
pub(crate) struct StrongRead<'a, H> {
    operation: &'a Operation<'a, H>,
    spec: &'a Arc<RequestSpec>,
    /// Whether two requests may reach different nodes, because the only address may be a load balancer.
    may_be_load_balancer: bool,
    probes: ProbeSearch,
    /// When the last attempt began to probe for the leader.
    search_began: Option<Duration>,
    evidence: Evidence,
    /// Whether the last attempt's wrapped read returned 404.
    is_missing: bool,
    /// Whether the plain response after a probe has shown the secret.
    was_shown: bool,
    /// Until when a wrapped read is [repeated](MAX_REPEATS) without a probe. It is zero unless the address may reach a
    /// stale node: a wrapped read has failed although a probe passed, or a known secret is missing.
    repeat_until: Duration,
    /// The number of responses to wrapped reads that were truncated or not JSON.
    damaged_responses: u32,
    /// The time limit of the next unwrap. Other requests that can't be retried run until the deadline. An unwrap may
    /// time out earlier, because the read can start again with a new wrapping token.
    unwrap_limit: Duration,
    restarts: Restarts,
}

/// The progress of one [`StrongRead::attempt`].
struct AttemptState {
    /// Whether OpenBao can wrap the response. If not, only a probe can find the leader.
    can_wrap: bool,
    /// The error to return if time runs out.
    last_error: Error,
    /// How often the wrapped read was repeated to confirm the result of a search.
    confirmations: u32,
    /// How often the wrapped read was repeated without a probe, since the last wrapping token.
    repeats: u32,
    /// The number of unwraps that the server or a proxy rejected.
    rejected_unwraps: u32,
}

impl AttemptState {
    fn new(spec: &RequestSpec) -> Self {
        // OpenBao can't wrap a response for a path that contains `..`: its lease manager rejects the path. A `POST`,
        // such as a transit request, isn't wrapped either, because the server would store its response.
        let can_wrap = spec.method.is_read() && !spec.path().contains("..");
        Self { can_wrap, last_error: leader_read_error(spec), confirmations: 0, repeats: 0, rejected_unwraps: 0 }
    }
}

impl<'a, H: Host> StrongRead<'a, H> {
    /// Creates a strong read. If only standbys respond, it stops searching for the leader after `standby_limit`.
    pub fn new(operation: &'a Operation<'a, H>, spec: &'a Arc<RequestSpec>, standby_limit: Option<Duration>) -> Self {
        let probes = ProbeSearch::new(standby_limit.map(|limit| operation.now().saturating_add(limit)));
        let may_be_load_balancer = operation.client.settings.nodes().len() == 1;
        Self {
            operation,
            spec,
            may_be_load_balancer,
            probes,
            search_began: None,
            evidence: Evidence::Nothing,
            is_missing: false,
            was_shown: false,
            repeat_until: Duration::ZERO,
            damaged_responses: 0,
            unwrap_limit: ATTEMPT_TIMEOUT,
            restarts: Restarts::default(),
        }
    }

    /// Returns `true` if the last attempt found the secret missing, but no node that could confirm it. Earlier
    /// attempts don't count, because their 404 may be from a standby that has caught up since.
    pub fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Reads from the leader. Returns `None` if the only responses come from standbys that can't forward the request,
    /// as before OpenBao 2.6.2.
    pub async fn attempt(&mut self) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        let spec = self.spec;
        if !operation.with_session(|session| session.rules.is_active(Rule::StrongReadsNeedLeader)) {
            return operation.send_request(spec.clone(), Routing::default()).await.map(Some);
        }
        let wrapped = Arc::new(spec.wrapped(WRAP_TTL_SECONDS));
        let mut state = AttemptState::new(spec);
        self.search_began = None;
        // The last attempt reached only standbys, and a load balancer would send this one to the same node.
        if self.probes.rounds > 0 && self.may_be_load_balancer {
            self.repeat_until = Duration::ZERO;
            self.reconnect(self.probes.round_began).await;
        }
        loop {
            let read = if state.can_wrap {
                Some(operation.send_request(wrapped.clone(), Routing::new(Route::Leader)).await)
            } else {
                None
            };
            self.is_missing = matches!(&read, Some(Ok((response, _))) if response.is_not_found());
            if matches!(read, Some(Ok(_))) {
                self.evidence = self.evidence.max(Evidence::Unproven);
            }
            let must_wrap = state.can_wrap && self.evidence > Evidence::Nothing;
            let (response, run) = match read {
                Some(Ok(read)) if !self.is_missing => read,
                Some(Err(error)) if error.code() != Code::ServerError || error.is_outage() => {
                    return Err(into_stale_read_error(spec, error));
                }
                Some(_) if state.repeats < MAX_REPEATS && operation.now() < self.repeat_until => {
                    state.repeats += 1;
                    continue;
                }
                // No node has wrapped the read, so probe for the leader. Either the secret is missing, and that 404 may
                // be from a stale node, or wrapping failed with a server error or is impossible for this request.
                read => match self.probe_and_read(must_wrap.then_some(&wrapped), &mut state.last_error).await? {
                    SearchOutcome::Read(found) if must_wrap && shows_secret(&found.0) => found,
                    SearchOutcome::Read(found) => {
                        let is_missing = found.0.is_not_found();
                        self.was_shown |= shows_secret(&found.0);
                        let failed_to_wrap = matches!(read, Some(Err(_)));
                        if !self.needs_confirmation(&state, is_missing, failed_to_wrap) {
                            return Ok(Some(found));
                        }
                        state.confirmations += 1;
                        if failed_to_wrap {
                            self.repeat_until = operation.deadline;
                        }
                        continue;
                    }
                    SearchOutcome::Diverted => {
                        // The repeated reads found no secret either, so accept the 404 without a probe's confirmation.
                        let is_settled = state.repeats == MAX_REPEATS && self.evidence == Evidence::Unproven;
                        if let Some(Ok(missing)) = read.filter(|_| is_settled) {
                            return Ok(Some(missing));
                        }
                        self.repeat_until = operation.deadline;
                        continue;
                    }
                    SearchOutcome::StandbysOnly => return Ok(None),
                    // Try again. The next wrapped read waits for an election, like all other requests that need a
                    // leader.
                    SearchOutcome::NoLeader => continue,
                },
            };
            // Return error responses to the caller, except the 404 for a deleted version. OpenBao normally wraps that
            // 404, so receiving it unwrapped means that wrapping failed.
            if !response.is_success() && !response.is_deleted_version() {
                return Ok(Some((response, run)));
            }
            let Some(Ok(token)) = response.is_success().then(|| wrapping::extract_token(&wrapped, &response)) else {
                self.on_missing_wrapping_token(&response)
                    .await
                    .map_err(|error| operation.annotate_error(&run, error))?;
                continue;
            };
            self.evidence = Evidence::Found;
            state.repeats = 0;
            if let Some(read) = self.try_unwrap(&mut state, &token).await? {
                return Ok(Some(read));
            }
        }
    }

    /// Returns `true` if the response of the probed node may be stale, so that the wrapped read must be repeated first.
    fn needs_confirmation(&self, state: &AttemptState, is_missing: bool, failed_to_wrap: bool) -> bool {
        // Only a load balancer can send the read to another node than the one that passed the probe.
        if !state.can_wrap || !self.may_be_load_balancer {
            return false;
        }
        // A 404 has no cluster index, which could reveal that a deposed leader sent it. So allow more confirmations.
        let limit = if is_missing { 2 * MAX_CONFIRMATIONS } else { MAX_CONFIRMATIONS };
        if state.confirmations >= limit {
            return false;
        }
        // A failure to wrap or a failed probe shows that the load balancer also reaches nodes other than the leader. A
        // failed probe justifies only the first confirmation.
        let has_failed_probe = self.probes.rounds > 1;
        let reached_other_node = failed_to_wrap || (has_failed_probe && state.confirmations == 0);
        // The wrapped read returned no secret. The nodes therefore disagree unless the probed node returned 404, and no
        // earlier read showed or wrapped the secret.
        let nodes_disagree = !is_missing || self.was_shown || self.evidence == Evidence::Found;
        nodes_disagree || reached_other_node
    }
}

/// Returns `true` if the response has the secret's data or a deleted version. An error says nothing about the secret:
/// for example, a node that doesn't know the token yet returns 403.
fn shows_secret(response: &ServerResponse) -> bool {
    response.is_success() || response.is_deleted_version()
}

/// Converts a transient or indeterminate failure into [`Code::StaleRead`]. Returns other errors unchanged.
fn into_stale_read_error(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let reason = error.as_cause_of(&format!("the read from the leader failed ({code})"));
            let mut stale = stale_read_error(spec.path(), reason).with_retry_after(error.retry_after());
            if code == Code::RateLimited || (error.is_outage() && code != Code::Indeterminate) {
                // Keep the original advice, because that of `StaleRead` blames outdated data.
                stale = stale.with_advice(error.advice());
            }
            match error.node() {
                Some(node) => stale.at(node, error.tries()),
                None => stale,
            }
        }
        _ => error,
    }
}

fn leader_read_error(spec: &RequestSpec) -> Error {
    stale_read_error(spec.path(), "the read from the leader failed")
}

pub(crate) fn stale_read_error(path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::StaleRead).about(path.to_owned()).because(reason)
}
