//! Strong reads: reads that no stale node can serve.
//!
//! A strong read requests a wrapped response and unwraps it. Wrapping writes to the cluster's log, so a standby
//! forwards the request and a deposed leader fails. If there is nothing to wrap, as for a missing secret, it reads from
//! the node that a [`ProbeSearch`] finds.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use super::{CallResponse, Operation};
use crate::call::{Needs, RequestSpec, ServerResponse, approval, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::route::search::{NextRound, ProbeSearch};
use crate::route::{Route, Routing};
use crate::rules::Rule;
use crate::timeouts::{ATTEMPT_TIMEOUT, RequestKind, grown};

/// How long OpenBao keeps a wrapped response, in seconds. It is unwrapped immediately. The value is
/// unusual, because only another TTL reveals that a control group has deferred the read.
const WRAP_SECONDS: u64 = 61;

/// How many times a wrapped read is repeated behind one address, to confirm the result of the search.
const CONFIRMATIONS: u32 = 5;

/// How many times a wrapped read is repeated after a damaged response. Each may leave a copy of the secret behind.
const DAMAGED_RETRIES: u32 = 3;

/// The result of a search for the leader.
enum SearchOutcome {
    Read(CallResponse),
    NoLeader,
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

/// One strong read, across its attempts.
pub(crate) struct StrongRead<'a, H> {
    operation: &'a Operation<'a, H>,
    spec: &'a Arc<RequestSpec>,
    /// Whether two requests may reach different nodes, because the only address may be a load balancer.
    is_balanced: bool,
    probes: ProbeSearch,
    /// The number of responses to wrapped reads that were truncated or not JSON.
    damaged: u32,
    /// The time limit of the next request that unwraps. It can't be repeated, but the whole read can.
    unwrap_limit: Duration,
}

impl<'a, H: Host> StrongRead<'a, H> {
    /// Creates a read that searches among nodes that can't write for at most `standby_limit`, if that is given.
    pub fn new(operation: &'a Operation<'a, H>, spec: &'a Arc<RequestSpec>, standby_limit: Option<Duration>) -> Self {
        let probes = ProbeSearch::new(standby_limit.map(|limit| operation.now().saturating_add(limit)));
        let is_balanced = operation.client.settings.nodes().len() == 1;
        Self { operation, spec, is_balanced, probes, damaged: 0, unwrap_limit: ATTEMPT_TIMEOUT }
    }

    /// Reads from the leader. Returns `None` if the only responses come from standbys that can't forward the request,
    /// as before OpenBao 2.6.2.
    pub async fn attempt(&mut self) -> Result<Option<CallResponse>> {
        let (operation, spec) = (self.operation, self.spec);
        if !operation.session(|session| session.rules.is_active(Rule::StrongReadsNeedLeader)) {
            return operation.send_request(spec.clone(), Routing::default()).await.map(Some);
        }
        let wrapped = Arc::new(spec.wrapped(WRAP_SECONDS));
        // OpenBao can't wrap a response for a path that contains `..`: its lease manager rejects the path. Transit's
        // responses aren't wrapped, because that would store them.
        let mut can_wrap = spec.method.is_read() && !spec.path().contains("..");
        let (mut last, mut repeats, mut refusals, mut is_found) = (no_leader_read(spec), 0, 0, false);
        loop {
            let read = if can_wrap {
                Some(operation.send_request(wrapped.clone(), Routing::new(Route::Leader)).await)
            } else {
                None
            };
            let (response, run) = match read {
                Some(Ok((response, run))) if !response.is_not_found() => (response, run),
                Some(Err(error)) if error.code() != Code::ServerError => return Err(leader_read_failed(spec, error)),
                // Either there was nothing to wrap, so a stale node may have responded, or no node could wrap the read.
                read => match self.search(&mut last).await? {
                    // Behind a load balancer, the read may have missed the node that passed the probe. So repeat the
                    // wrapped read if any node has found the data or failed to wrap it, and once if a probe has failed.
                    SearchOutcome::Read(found) => {
                        is_found |= !found.0.is_not_found();
                        let met_other_node = matches!(read, Some(Err(_))) || (repeats == 0 && self.probes.rounds > 1);
                        // "Not found" has no index, so nothing else would reveal that a deposed leader served it.
                        let limit = if found.0.is_not_found() { 2 * CONFIRMATIONS } else { CONFIRMATIONS };
                        if !can_wrap || !self.is_balanced || repeats >= limit || !(is_found || met_other_node) {
                            return Ok(Some(found));
                        }
                        repeats += 1;
                        continue;
                    }
                    SearchOutcome::StandbysOnly => return Ok(None),
                    // The next wrapped read waits for a leader, together with all other requests that need one.
                    SearchOutcome::NoLeader => continue,
                },
            };
            // Return error responses to the caller, except a deleted version's 404, which should have been wrapped.
            if !response.is_success() && !response.is_deleted_version() {
                return Ok(Some((response, run)));
            }
            let Some(Ok(token)) = response.is_success().then(|| wrapping::token_of(&wrapped, &response)) else {
                self.retry_unwrapped(&response).await.map_err(|error| operation.with_node(&run, error))?;
                continue;
            };
            // A proxy that forces its own token replaces the wrapping token, which must then be in the body.
            let in_body =
                refusals == 2 || (refusals == 0 && operation.session(|session| session.leader.unwraps_in_body()));
            let unwrap = if in_body { wrapping::unwrap_in_body(&token) } else { wrapping::unwrap(&token) };
            // If this fails, the token may be spent, so the next iteration requests a new one.
            match self.unwrap(unwrap?.spec).await {
                // On a path with a control group, unwrapping only repeats the wrapped request, so use a probe instead.
                Ok((response, _)) if approval::is_wrapped(&response.response) => {
                    can_wrap = false;
                    continue;
                }
                Ok((response, run)) if response.is_unwrapped() && !response.is_blocked() => {
                    operation.session(|session| session.leader.note_unwrap(in_body));
                    return Ok(Some((response, run)));
                }
                // Each attempt leaves a copy of the secret behind, so don't insist on an endpoint that is blocked.
                Ok((response, run)) if response.is_blocked() && refusals > 0 && !in_body => {
                    return Err(operation.with_node(&run, no_leader_read(spec).with_reason(Reason::UnwrapBlocked)));
                }
                Ok((_, run)) => {
                    refusals += 1;
                    last = operation.with_node(&run, no_leader_read(spec));
                }
                Err(error) if error.code() == Code::ClientClosed => return Err(error),
                Err(error) => last = leader_read_failed(spec, error),
            }
            if !operation.pause().await {
                return Err(last);
            }
        }
    }

    /// Sends the request that unwraps, whose response is as large as the secret. Doubles its limit if that expires.
    async fn unwrap(&mut self, spec: Arc<RequestSpec>) -> Result<CallResponse> {
        let sent = self.operation.now();
        let result = self.operation.with_attempt_limit(self.unwrap_limit).send_request(spec, Routing::default()).await;
        let elapsed = self.operation.now().saturating_sub(sent);
        if result.is_err() {
            self.unwrap_limit = self.unwrap_limit.max(grown(elapsed));
        }
        result
    }

    /// Pauses if a wrapped read whose `response` has no wrapping token should be repeated, and fails otherwise.
    ///
    /// [`Reason::NotWrapped`] makes changes skip strong reads for a while. So one damaged response, or the error page of
    /// a proxy that restarts, must not cause it.
    async fn retry_unwrapped(&mut self, response: &ServerResponse) -> Result<()> {
        let not_wrapped = no_leader_read(self.spec).with_reason(Reason::NotWrapped);
        let is_truncated = response.is_truncated();
        if response.response.is_json() && !is_truncated {
            return Err(not_wrapped);
        }
        self.damaged += 1;
        let is_persistent = self.damaged > DAMAGED_RETRIES;
        if is_persistent && !is_truncated {
            return Err(not_wrapped);
        }
        if is_persistent || !self.operation.pause().await {
            return Err(stale(self.spec.path(), "the response to the wrapped read is truncated or isn't OpenBao's"));
        }
        Ok(())
    }

    /// Closes the connection on which the probe that was sent at `probed` has failed.
    async fn reconnect(&self, probed: Duration) {
        let operation = self.operation;
        let now = operation.now();
        if operation.session(|session| session.leader.begin_reconnect(probed, now)) {
            drop(operation.send(&wrapping::closing(), Route::Any).await);
            let now = operation.now();
            operation.session(|session| session.leader.end_reconnect(now));
        }
    }

    /// Reads from the node that passes a probe. Stores each failure in `last`.
    async fn search(&mut self, last: &mut Error) -> Result<SearchOutcome> {
        let (operation, spec, to_leader) = (self.operation, self.spec, Routing::new(Route::Leader));
        loop {
            let nodes = operation.session(|session| session.nodes.in_order());
            let allowance = operation.session(|session| session.timeouts.allowance(RequestKind::Other));
            let limit = self.probes.begin_round(nodes.len(), allowance);
            let probed = operation.now();
            for &node in &nodes {
                let probe = wrapping::probe(WRAP_SECONDS)?.spec;
                let read = match operation.limited(Some(node), limit).send_request(probe, to_leader).await {
                    Ok((response, _)) if response.is_success() => {
                        operation.session(|session| {
                            session.nodes.acknowledged(node);
                            session.served(Needs::Leader);
                        });
                        let limit = self.probes.read_limit(limit);
                        let at_node = operation.limited(Some(node), limit).with_attempt_limit(limit);
                        let read = at_node.send_request(spec.clone(), to_leader).await;
                        if read.as_ref().is_err_and(|error| error.code() == Code::DeadlineExceeded) {
                            self.probes.read_expired(limit);
                        }
                        read
                    }
                    Ok((_, run)) => {
                        let denied = no_leader_read(spec).with_reason(Reason::ProbeDenied);
                        *last = operation.with_node(&run, denied.with_advice("grant update on that path"));
                        self.probes.denials += 1;
                        continue;
                    }
                    Err(error) => Err(error),
                };
                match read {
                    Err(error) if matches!(error.code(), Code::ClientClosed | Code::AuthenticationFailed) => {
                        return Err(error);
                    }
                    Err(error) => {
                        self.probes.failed(&error);
                        *last = leader_read_failed(spec, error);
                    }
                    Ok((_, run)) if !run.is_single_request && self.is_balanced => *last = no_leader_read(spec),
                    Ok(read) => return Ok(SearchOutcome::Read(read)),
                }
            }
            let can_reconnect = operation.client.host.closes_connections();
            let pause = self.probes.end_round(can_reconnect);
            if self.probes.denials == nodes.len() || !operation.pause_for(pause).await {
                return Err(last.clone());
            }
            if self.probes.rounds == 1 {
                // With an index, a standby forwards the probe.
                drop(operation.discover_leader_access().await);
            }
            let now = operation.now();
            match self.probes.next_round(now, can_reconnect) {
                NextRound::Probe => {}
                NextRound::Reconnect => self.reconnect(probed).await,
                NextRound::PlainRead => {
                    let read = operation.send_request(spec.clone(), to_leader).await?;
                    // Accept only a 404 here. For other responses, the caller checks a standby's result for staleness.
                    let is_missing = read.0.is_not_found();
                    return Ok(if is_missing { SearchOutcome::Read(read) } else { SearchOutcome::StandbysOnly });
                }
                NextRound::StandbysOnly => return Ok(SearchOutcome::StandbysOnly),
                NextRound::NoLeader => {
                    let why = (last.code(), None);
                    operation.session(|session| session.breaker.failed(Needs::Leader, now, nodes.len(), why));
                    return Ok(SearchOutcome::NoLeader);
                }
            }
        }
    }
}

/// Converts a transient or indeterminate failure into [`Code::StaleRead`]. Returns other errors unchanged.
fn leader_read_failed(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let mut stale = stale(spec.path(), format!("the read from the leader failed ({code})"));
            if error.is_outage() && code != Code::Indeterminate {
                // The usual advice would blame outdated data.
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

fn no_leader_read(spec: &RequestSpec) -> Error {
    stale(spec.path(), "the read from the leader failed")
}

pub(crate) fn stale(path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::StaleRead).about(path.to_owned()).because(reason)
}
