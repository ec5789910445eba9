//! Leader reads: reads that no stale node can serve.
//!
//! A leader read requests a wrapped response and unwraps it. Wrapping writes to the cluster's log, so a standby
//! forwards the request and a deposed leader fails. If there is nothing to wrap, as for a missing secret, the client
//! searches for the leader: it probes each node with a write, and reads from the one that accepts it. The search picks
//! the node of each request; the request loop still adds the token and retries at that node.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use super::{Client, Operation, PAUSE};
use crate::call::{Needs, RequestSpec, ServerResponse, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::request_loop::{CallSummary, Routing};
use crate::rules::Rule;
use crate::session::nodes::NodeId;

/// How long OpenBao keeps a wrapped response, in seconds. It is unwrapped immediately. The value is
/// unusual, because only another TTL reveals that a control group has deferred the read.
const WRAP_SECONDS: u64 = 61;

/// The time limit of a read at the leader, and the upper bound on a probe's time limit.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// After this many rounds, nodes that respond but can't write are treated as standbys cut off from the leader.
const STANDBY_ROUNDS: u32 = 30;

/// After this many rounds, [`NextRound::PlainRead`] ends the search.
const PLAIN_READ_ROUNDS: u32 = 10;

/// The parameters of the leader search, which depend on whether the client has one address or several.
#[derive(Clone, Copy)]
struct Strategy {
    /// The time limit of a probe in the first round. Each round adds the same amount.
    probe_limit: Duration,
    /// Whether a retry of the read reaches the node that passed the probe.
    retries_reach_same_node: bool,
    /// How many times a wrapped read is repeated to confirm the result of the search.
    confirmations: u32,
    next_round: NextRound,
}

/// What follows a round that found no leader.
#[derive(Clone, Copy)]
enum NextRound {
    /// Probe every node again.
    Probe,
    /// Close the connection, since a load balancer may route the next one to another node.
    Reconnect,
    /// Probe again, but settle for a plain read after [`PLAIN_READ_ROUNDS`].
    PlainRead,
}

impl Strategy {
    /// Chooses the strategy. A single address may be a load balancer, so two requests to it may reach different nodes.
    fn of<H: Host>(client: &Client<H>) -> Self {
        if client.settings.nodes().len() == 1 {
            let next_round = if client.host.closes_connections() { NextRound::Reconnect } else { NextRound::PlainRead };
            Self { probe_limit: LEADER_LIMIT, retries_reach_same_node: false, confirmations: 5, next_round }
        } else {
            // Keep probes short, so that a hanging node doesn't use up the deadline.
            let probe_limit = Duration::from_secs(1);
            Self { probe_limit, retries_reach_same_node: true, confirmations: 0, next_round: NextRound::Probe }
        }
    }
}

/// The result of a search for the leader.
enum SearchOutcome {
    Read((ServerResponse, CallSummary)),
    /// No node is the leader or knows of one.
    NoLeader,
    /// Nodes respond, but none accepts the probe's write.
    StandbysOnly,
}

impl<H: Host> Operation<'_, H> {
    /// Reads at the leader. If only standbys respond, it retries until the deadline.
    pub(super) async fn read_at_leader(&self, spec: &Arc<RequestSpec>) -> Result<(ServerResponse, CallSummary)> {
        let mut leader_read = LeaderRead::new(self, spec);
        loop {
            if let Some(read) = leader_read.attempt().await? {
                return Ok(read);
            }
        }
    }
}

/// One leader read, across its attempts.
pub(super) struct LeaderRead<'a, H> {
    operation: &'a Operation<'a, H>,
    spec: &'a Arc<RequestSpec>,
    strategy: Strategy,
    /// How many rounds of probes have started.
    rounds: u32,
    /// When to stop searching among nodes that can't write, even before [`STANDBY_ROUNDS`].
    pub standby_deadline: Duration,
}

impl<'a, H: Host> LeaderRead<'a, H> {
    pub fn new(operation: &'a Operation<'a, H>, spec: &'a Arc<RequestSpec>) -> Self {
        Self { operation, spec, strategy: Strategy::of(operation.client), rounds: 0, standby_deadline: Duration::MAX }
    }

    /// Reads from the leader. Returns `None` if the only responses come from standbys that can't forward the request,
    /// as before OpenBao 2.6.2.
    pub async fn attempt(&mut self) -> Result<Option<(ServerResponse, CallSummary)>> {
        let (operation, spec) = (self.operation, self.spec);
        if !operation.session(|session| session.rules.is_active(Rule::StrongReadsAreStrong)) {
            return operation.send_routed(spec.clone(), Routing::default()).await.map(Some);
        }
        let wrapped = Arc::new(spec.wrapped(WRAP_SECONDS));
        // OpenBao can't wrap a response for a path that contains `..`: its lease manager rejects the path. Transit's
        // responses aren't wrapped, because that would store them.
        let can_wrap = spec.method.is_read() && !spec.path().contains("..");
        let (mut last, mut repeats, mut refusals, mut is_found) = (no_leader_read(spec), 0, 0, false);
        loop {
            let read =
                if can_wrap { Some(operation.send_routed(wrapped.clone(), Routing::to_leader()).await) } else { None };
            let (response, run) = match read {
                Some(Ok((response, run))) if !response.is_not_found() => (response, run),
                Some(Err(error)) if error.code() != Code::ServerError => return Err(leader_read_failed(spec, error)),
                // Either there was nothing to wrap, so a stale node may have responded, or no node could wrap the read.
                read => match self.search(&mut last).await? {
                    // Behind a load balancer, the read may have missed the node that passed the probe. So repeat the
                    // wrapped read if any node has found the data, and once if a node that can't write has responded.
                    SearchOutcome::Read(found) => {
                        is_found |= !found.0.is_not_found();
                        let met_other_node = repeats == 0 && (self.rounds > 1 || matches!(read, Some(Err(_))));
                        if !can_wrap || repeats >= self.strategy.confirmations || !(is_found || met_other_node) {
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
                return Err(operation.with_node(&run, no_leader_read(spec).with_reason(Reason::NotWrapped)));
            };
            // A proxy that forces its own token replaces the wrapping token, which must then be in the body.
            let in_body =
                refusals == 2 || (refusals == 0 && operation.session(|session| session.leader.unwraps_in_body));
            let unwrap = if in_body { wrapping::unwrap_in_body(&token) } else { wrapping::unwrap(&token) };
            // If this fails, the token may be spent, so the next iteration requests a new one.
            match operation.send_routed(unwrap?.spec, Routing::default()).await {
                Ok((response, run)) if response.is_unwrapped() && !response.is_blocked() => {
                    operation.session(|session| session.leader.unwraps_in_body = in_body);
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

    /// Probes each node with a write, and reads from the one that accepts it. That node is the leader at that moment,
    /// or forwards to it, so its next response is current.
    /// Stores each failure in `last`.
    async fn search(&mut self, last: &mut Error) -> Result<SearchOutcome> {
        let (operation, spec, strategy) = (self.operation, self.spec, self.strategy);
        loop {
            self.rounds += 1;
            let nodes = operation.session(|session| session.nodes.in_order());
            let (count, mut refusals, mut silent, mut wait) = (nodes.len(), 0, 0, PAUSE);
            let limit = (strategy.probe_limit * self.rounds).min(LEADER_LIMIT);
            for node in nodes {
                let read = match self.send_within(wrapping::probe(WRAP_SECONDS)?.spec, node, limit).await {
                    Ok((response, _)) if response.is_success() => {
                        operation.session(|session| {
                            session.nodes.acknowledged(node);
                            session.served(Needs::Leader);
                        });
                        self.send_within(spec.clone(), node, LEADER_LIMIT).await
                    }
                    Ok((_, run)) => {
                        *last = operation.with_node(&run, no_leader_read(spec).with_reason(Reason::ProbeDenied));
                        refusals += 1;
                        continue;
                    }
                    Err(error) => Err(error),
                };
                match read {
                    Err(error) if matches!(error.code(), Code::ClientClosed | Code::AuthenticationFailed) => {
                        return Err(error);
                    }
                    Err(error) => {
                        if error.code() != Code::ServerError {
                            // The node is down or still starting, so wait longer before the next round.
                            silent += 1;
                            wait = wait.max(error.retry_after().unwrap_or(PAUSE * self.rounds.min(5)));
                        }
                        *last = leader_read_failed(spec, error);
                    }
                    Ok((_, run)) if !run.is_single_request && !strategy.retries_reach_same_node => {
                        *last = no_leader_read(spec)
                    }
                    Ok(read) => return Ok(SearchOutcome::Read(read)),
                }
            }
            if refusals == count || !operation.pause_for(wait).await {
                return Err(last.clone());
            }
            if self.rounds == 1 {
                // With an index, a standby forwards the probe.
                operation.survey().await;
            }
            let now = operation.client.host.now().monotonic;
            match strategy.next_round {
                _ if silent == 0 && (self.rounds >= STANDBY_ROUNDS || now >= self.standby_deadline) => {
                    return Ok(SearchOutcome::StandbysOnly);
                }
                NextRound::Reconnect => {
                    let _ = operation
                        .send_to(wrapping::closing().spec, None, operation.deadline, false, Routing::default())
                        .await;
                }
                NextRound::PlainRead if self.rounds >= PLAIN_READ_ROUNDS => {
                    let read = operation.send_routed(spec.clone(), Routing::to_leader()).await?;
                    // Accept only a 404 here. For other responses, the caller checks a standby's result for staleness.
                    return Ok(if read.0.is_not_found() {
                        SearchOutcome::Read(read)
                    } else {
                        SearchOutcome::StandbysOnly
                    });
                }
                _ if silent == count => {
                    let why = (last.code(), None);
                    operation.session(|session| session.breaker.failed(Needs::Leader, now, count, why));
                    return Ok(SearchOutcome::NoLeader);
                }
                NextRound::Probe | NextRound::PlainRead => {}
            }
        }
    }

    /// Sends a request to `node`, within `limit` and the operation's deadline.
    async fn send_within(
        &self,
        spec: Arc<RequestSpec>,
        node: NodeId,
        limit: Duration,
    ) -> Result<(ServerResponse, CallSummary)> {
        let end = self.operation.client.host.now().monotonic.saturating_add(limit);
        self.operation.send_to(spec, Some(node), end.min(self.operation.deadline), false, Routing::to_leader()).await
    }
}

/// Converts a transient or indeterminate failure into [`Code::StaleRead`]. Returns other errors unchanged.
fn leader_read_failed(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let stale = stale(spec.path(), format!("the read from the leader failed ({code})"));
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

pub(super) fn stale(path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::StaleRead).about(path.to_owned()).because(reason)
}
