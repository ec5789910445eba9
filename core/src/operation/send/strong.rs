//! Strong reads: reads that no stale node can serve.
//!
//! A strong read requests a wrapped response and unwraps it. Wrapping writes to the cluster's log, so a standby
//! forwards the request and a deposed leader fails.
//!
//! Sometimes there is nothing to wrap, as for a missing secret. The read then finds the leader with a [`ProbeSearch`],
//! and is sent there. A *probe* is a dummy write, which only the leader can complete.
//!
//! A wrapped read's 404 may be from a deposed leader, but a plain response may be from any stale node. So once a
//! wrapped read has returned 404 or a token, only a wrapped response is accepted.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use super::{CallResponse, Operation};
use crate::call::{NodeRequirement, RequestSpec, ServerResponse, approval, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::route::leader::StandbyMode;
use crate::route::search::{NextRound, ProbeSearch};
use crate::route::{LeaderAccess, Route, Routing};
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::session::nodes::NodeId;
use crate::timeouts::{ATTEMPT_TIMEOUT, next_attempt_limit};

/// The TTL of a strong read's wrapping token. The token is unwrapped immediately, so the TTL hardly matters. An unusual
/// value distinguishes this token from one that a control group returns with its own TTL.
const WRAP_TTL_SECONDS: u64 = 61;

/// How many times a wrapped read is repeated to confirm the response that a probed node gave. This is only needed if
/// the address may be a load balancer, which can send the probe and the read to different nodes.
const MAX_CONFIRMATIONS: u32 = 5;

/// How many times in a row a wrapped read is repeated if a load balancer may also reach a stale node. A round-robin
/// balancer may send every probe to the leader and no read, but consecutive reads reach each of up to five nodes.
const MAX_REPEATS: u32 = 5;

/// How many times a whole strong read is repeated if a secret that the client has seen is missing.
const MAX_RECHECKS: u32 = 2;

/// How many times a wrapped read is repeated after a truncated or non-JSON response. Each attempt may leave a wrapped
/// copy of the secret on the server.
const MAX_DAMAGED_RESPONSES: u32 = 3;

/// The result of probing the nodes for the leader. A probe is a dummy write, which only the leader can complete.
enum SearchOutcome {
    /// The response of the node that passed a probe.
    Read(CallResponse),
    /// A probe passed, but the wrapped read after it failed. A load balancer may have sent it to another node.
    Diverted,
    /// No node is the leader or knows of one.
    NoLeader,
    /// Nodes respond, but none accepts the probe's write.
    StandbysOnly,
}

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

/// The state of one strong read, kept across attempts.
pub(crate) struct StrongRead<'a, H> {
    operation: &'a Operation<'a, H>,
    spec: &'a Arc<RequestSpec>,
    /// Whether two requests may reach different nodes, because the only address may be a load balancer.
    may_be_load_balancer: bool,
    probes: ProbeSearch,
    /// Whether any wrapped read has returned a token or 404. A plain response can't overrule either.
    must_wrap: bool,
    /// Whether the last attempt's wrapped read returned 404.
    is_missing: bool,
    /// Whether any response has shown or wrapped the secret, or a deleted version of it.
    was_found: bool,
    /// Until when a wrapped read is [repeated](MAX_REPEATS) without a probe. It is zero unless the address may reach a
    /// stale node: a wrapped read has failed although a probe passed, or a known secret is missing.
    repeat_until: Duration,
    /// The number of responses to wrapped reads that were truncated or not JSON.
    damaged_responses: u32,
    /// The time limit of the next unwrap. Other requests that can't be retried run until the deadline. An unwrap may
    /// time out earlier, because the read can start again with a new wrapping token.
    unwrap_limit: Duration,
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
            must_wrap: false,
            is_missing: false,
            was_found: false,
            repeat_until: Duration::ZERO,
            damaged_responses: 0,
            unwrap_limit: ATTEMPT_TIMEOUT,
        }
    }

    /// Returns `true` if the last attempt found the secret missing, but no node that could confirm it.
    pub fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Like [`Self::attempt`], for a secret that the client has seen. If that secret is missing, the read is repeated:
    /// a load balancer may have chosen a deposed leader, or a lagging standby of a version before 2.6.2.
    pub async fn attempt_expecting_secret(&mut self) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        let began = operation.now();
        let first = self.attempt().await?;
        let is_missing = first.as_ref().is_some_and(|(response, _)| response.is_not_found());
        if !is_missing || !self.may_be_load_balancer {
            return Ok(first);
        }
        let duration = operation.now().saturating_sub(began);
        for number in 0..MAX_RECHECKS {
            // Leave most of the time to a change that may follow this read.
            let budget = operation.deadline.saturating_sub(operation.now()) / 3;
            if duration > budget || !self.may_reach_stale_node().await {
                break;
            }
            let mut recheck = Self { must_wrap: self.must_wrap, ..Self::new(operation, self.spec, Some(budget)) };
            if number == 0 {
                recheck.repeat_until = operation.now().saturating_add(budget / 3);
            }
            let result = recheck.attempt().await;
            self.must_wrap = recheck.must_wrap;
            match result {
                Ok(Some((response, run))) if shows_secret(&response) => return Ok(Some((response, run))),
                Ok(Some((response, _))) if response.is_not_found() => {}
                Err(error) if recheck.was_found => return Err(error),
                // The secret may really be gone. If a failure replaced the 404, the client might never learn that.
                _ => break,
            }
        }
        Ok(first)
    }

    /// Returns `true` if the server may be a cluster whose nodes respond from their own data.
    async fn may_reach_stale_node(&self) -> bool {
        let access = self.operation.discover_leader_access().await;
        let is_alone = self.operation.with_session(|session| session.leader.standbys() == StandbyMode::Absent);
        matches!(access, Ok(LeaderAccess::WrappedOnly | LeaderAccess::Forwarded)) && !is_alone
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
        loop {
            let read = if state.can_wrap {
                Some(operation.send_request(wrapped.clone(), Routing::new(Route::Leader)).await)
            } else {
                None
            };
            self.is_missing = matches!(&read, Some(Ok((response, _))) if response.is_not_found());
            self.must_wrap |= matches!(read, Some(Ok(_)));
            let must_wrap = state.can_wrap && self.must_wrap;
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
                        let (response, _) = &found;
                        let is_missing = response.is_not_found();
                        self.was_found |= shows_secret(response);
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
                        if let Some(Ok(missing)) = read.filter(|_| state.repeats == MAX_REPEATS) {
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
            self.was_found = true;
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
        // earlier search found the secret.
        let nodes_disagree = !is_missing || self.was_found;
        nodes_disagree || reached_other_node
    }

    /// Unwraps `token`. Returns `None` if the read must start again: a failed unwrap may have consumed the token, so
    /// the unwrap can't be retried.
    async fn try_unwrap(&mut self, state: &mut AttemptState, token: &SecretValue) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        let spec = self.spec;
        // The wrapping token normally goes in the token header. Some proxies overwrite that header with their own
        // token, and then it must go in the body. Start with the location that worked last time. After a rejection use
        // the header, except for the third attempt, which tries the body.
        let in_body = match state.rejected_unwraps {
            0 => operation.with_session(|session| session.leader.unwraps_in_body()),
            2 => true,
            _ => false,
        };
        let unwrap = if in_body { wrapping::unwrap_with_client_token(token) } else { wrapping::unwrap(token) };
        match self.send_unwrap(unwrap?.spec).await {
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
            Ok((_, run)) => {
                state.rejected_unwraps += 1;
                state.last_error = operation.annotate_error(&run, leader_read_error(spec));
            }
            Err(error) if error.code() == Code::ClientClosed => return Err(error),
            Err(error) => state.last_error = into_stale_read_error(spec, error),
        }
        let may_retry = operation.wait_to_retry().await;
        if may_retry { Ok(None) } else { Err(state.last_error.clone()) }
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
    async fn on_missing_wrapping_token(&mut self, response: &ServerResponse) -> Result<()> {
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

    /// Closes the connection after a failed probe, so that a load balancer can route the next one to another node. Does
    /// nothing if another search has reconnected since `probe_sent_at`.
    async fn reconnect(&self, probe_sent_at: Duration) {
        let operation = self.operation;
        let now = operation.now();
        if operation.with_session(|session| session.leader.begin_reconnect(probe_sent_at, now)) {
            drop(operation.send(&wrapping::close_connection_call(), Route::Any).await);
            let now = operation.now();
            operation.with_session(|session| session.leader.end_reconnect(now));
        }
    }

    /// Probes the nodes with a dummy write, and reads from the first node that accepts it. That read is `wrapped`,
    /// if it is given. Stores each failure in `last_error`.
    async fn probe_and_read(
        &mut self,
        wrapped: Option<&Arc<RequestSpec>>,
        last_error: &mut Error,
    ) -> Result<SearchOutcome> {
        let operation = self.operation;
        let spec = self.spec;
        let to_leader = Routing::new(Route::Leader);
        loop {
            let nodes = operation.with_session(|session| session.nodes.in_order());
            self.probes.begin_round(nodes.len());
            let limit = operation.with_session(|session| session.timeouts.probe_limit(self.probes.rounds, nodes.len()));
            let probe_sent_at = operation.now();
            for &node in &nodes {
                let probe = wrapping::leader_probe_call(WRAP_TTL_SECONDS)?.spec;
                let probe = self.probe_operation(node, limit).send_request(probe, to_leader).await;
                let may_reach_other_node = probe.is_ok() && self.may_be_load_balancer;
                let read = match probe {
                    Ok((response, _)) if response.is_success() => {
                        self.read_at_probed_node(wrapped.unwrap_or(spec), node, limit).await
                    }
                    Ok((_, run)) => {
                        let denied = leader_read_error(spec).with_reason(Reason::ProbeDenied);
                        *last_error = operation.annotate_error(&run, denied.with_advice("grant update on that path"));
                        self.probes.denials += 1;
                        continue;
                    }
                    Err(error) => Err(error),
                };
                match read {
                    Err(error) if matches!(error.code(), Code::ClientClosed | Code::AuthenticationFailed) => {
                        return Err(error);
                    }
                    Err(error) if wrapped.is_some() && may_reach_other_node && is_node_failure(&error) => {
                        *last_error = into_stale_read_error(spec, error);
                        let may_retry = operation.wait_to_retry().await;
                        return if may_retry { Ok(SearchOutcome::Diverted) } else { Err(last_error.clone()) };
                    }
                    Err(error) => {
                        self.probes.record_failure(&error);
                        *last_error = into_stale_read_error(spec, error);
                    }
                    // A wrapping token proves that the leader responded, on whichever connection.
                    Ok(read) if wrapped.is_some() && read.0.is_success() => return Ok(SearchOutcome::Read(read)),
                    // Discard this response. A retry or a token request since the probe may have opened a new
                    // connection, which the load balancer may have routed to a standby. That standby's 404 would be
                    // mistaken for the leader's.
                    Ok((_, run)) if !run.is_single_request && may_reach_other_node => {
                        *last_error = leader_read_error(spec)
                    }
                    Ok(read) => return Ok(SearchOutcome::Read(read)),
                }
            }
            let can_reconnect = operation.client.host.closes_connections();
            let left = operation.deadline.saturating_sub(operation.now());
            let pause = self.probes.end_round(can_reconnect, operation.with_session(|session| session.pace), left);
            // Every node denied the probe, so the token lacks the capability and another round won't help.
            if self.probes.denials == nodes.len() {
                return Err(last_error.clone());
            }
            let may_retry = operation.wait_to_retry_after(pause).await;
            if !may_retry {
                return Err(last_error.clone());
            }
            if self.probes.rounds == 1 {
                // Discovery may learn the cluster's index, which makes standbys forward the next probes to the leader.
                drop(operation.discover_leader_access().await);
            }
            let now = operation.now();
            match self.probes.next_round(now, can_reconnect) {
                NextRound::Probe => {}
                NextRound::Reconnect => self.reconnect(probe_sent_at).await,
                NextRound::PlainRead => {
                    let read = operation.send_request(spec.clone(), to_leader).await?;
                    // A standby may have served this read, so accept only a 404. For any other response, report
                    // `StandbysOnly`: the caller can then send a plain read and check that read for staleness.
                    let is_missing = read.0.is_not_found();
                    return Ok(if is_missing { SearchOutcome::Read(read) } else { SearchOutcome::StandbysOnly });
                }
                NextRound::StandbysOnly => return Ok(SearchOutcome::StandbysOnly),
                NextRound::NoLeader => {
                    let failure = (last_error.clone().without_response(), None);
                    operation.with_session(|session| {
                        session.breaker.open_after_failure(NodeRequirement::Leader, now, nodes.len(), failure)
                    });
                    return Ok(SearchOutcome::NoLeader);
                }
            }
        }
    }

    /// Returns the operation that probes `node` with the attempt limit `limit`, or a longer one for a slow connection.
    ///
    /// Otherwise a connected standby could keep the search from ever reaching the leader: each of its quick responses
    /// resets the limits that the other nodes' timeouts have raised.
    fn probe_operation(&self, node: NodeId, limit: Duration) -> Operation<'a, H> {
        let time_to_connect = self.operation.with_session(|session| {
            session.timeouts.allowance_to_connect_slowly().filter(|_| !session.nodes.is_connected(node))
        });
        // The link may have become fast again, and the node may hang. So leave half of the time for the other nodes.
        let max_limit = self.operation.deadline.saturating_sub(self.operation.now()) / 2;
        let limit = time_to_connect.map_or(limit, |needed| needed.min(max_limit).max(limit));
        self.operation.sub_operation(Some(node), Duration::MAX).with_attempt_limit(limit)
    }

    /// Sends `read` to `node`, which has just passed a probe. `probe_limit` was that probe's timeout.
    async fn read_at_probed_node(
        &mut self,
        read: &Arc<RequestSpec>,
        node: NodeId,
        probe_limit: Duration,
    ) -> Result<CallResponse> {
        self.operation.with_session(|session| {
            session.nodes.record_acknowledged_write(node);
            session.close_circuits(NodeRequirement::Leader);
        });
        let limit = self.probes.read_limit(probe_limit);
        let at_node = self.operation.sub_operation(Some(node), limit).with_attempt_limit(limit);
        let read = at_node.send_request(read.clone(), Routing::new(Route::Leader)).await;
        if read.as_ref().is_err_and(|error| error.code() == Code::DeadlineExceeded) {
            self.probes.record_read_timeout(limit);
        }
        read
    }
}

/// Returns `true` if the response has the secret's data or a deleted version. An error says nothing about the secret:
/// for example, a node that doesn't know the token yet returns 403.
fn shows_secret(response: &ServerResponse) -> bool {
    response.is_success() || response.is_deleted_version()
}

/// Returns `true` if a node responded that it can neither execute a request nor forward it.
fn is_node_failure(error: &Error) -> bool {
    matches!(error.code(), Code::ServerError | Code::NoLeader)
}

/// Converts a transient or indeterminate failure into [`Code::StaleRead`]. Returns other errors unchanged.
fn into_stale_read_error(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let reason = error.as_cause_of(&format!("the read from the leader failed ({code})"));
            let mut stale = stale_read_error(spec.path(), reason);
            if error.is_outage() && code != Code::Indeterminate {
                // Keep the original advice. The cause is an outage, but the advice of `StaleRead` blames outdated data.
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
