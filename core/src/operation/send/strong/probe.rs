//! Finds the leader for a strong read that has nothing to wrap, and sends the read there.

use std::sync::Arc;
use std::time::Duration;

use super::{
    CallResponse, Evidence, Operation, StrongRead, WRAP_TTL_SECONDS, into_stale_read_error, leader_read_error,
};
use crate::call::{NodeRequirement, RequestSpec, wrapping};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::route::search::NextRound;
use crate::route::{Route, Routing};
use crate::session::nodes::NodeId;

/// The result of probing the nodes for the leader. A probe is a dummy write, which only the leader can complete.
pub(super) enum SearchOutcome {
    /// The response of the node that passed a probe.
    Read(CallResponse),
    /// A probe passed, but the wrapped read after it failed. A load balancer may have sent it to another node.
    Diverted,
    /// No node is the leader or knows of one.
    NoLeader,
    /// Nodes respond, but none accepts the probe's write.
    StandbysOnly,
}

impl<'a, H: Host> StrongRead<'a, H> {
    /// Probes the nodes with a dummy write, and reads from the first node that accepts it. That read is `wrapped`,
    /// if it is given. Stores each failure in `last_error`.
    pub(super) async fn probe_and_read(
        &mut self,
        wrapped: Option<&Arc<RequestSpec>>,
        last_error: &mut Error,
    ) -> Result<SearchOutcome> {
        let operation = self.operation;
        let spec = self.spec;
        let to_leader = Routing::new(Route::Leader);
        self.search_began.get_or_insert(operation.now());
        loop {
            let nodes = operation.with_session(|session| session.nodes.in_order());
            self.probes.begin_round(nodes.len(), operation.now());
            let limit = operation.with_session(|session| session.timeouts.probe_limit(self.probes.rounds, nodes.len()));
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
                        self.restarts.wait(operation, last_error).await?;
                        return Ok(SearchOutcome::Diverted);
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
            let pause = self.probes.end_round(can_reconnect, operation.with_session(|session| session.platform), left);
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
                NextRound::Reconnect => self.reconnect(self.probes.round_began).await,
                NextRound::PlainRead => {
                    let read = operation.send_request(spec.clone(), to_leader).await?;
                    // A standby may have served this read, so accept only a 404. For any other response, report
                    // `StandbysOnly`: the caller can then send a plain read and check that read for staleness.
                    let is_missing = read.0.is_not_found() && self.evidence != Evidence::Found;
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

    /// Closes the connection after a request has failed, so that a load balancer can route the next one to another
    /// node. Does nothing if another read has reconnected since that request's `sent_at`.
    pub(super) async fn reconnect(&self, sent_at: Duration) {
        let operation = self.operation;
        if !operation.client.host.closes_connections() {
            return;
        }
        let now = operation.now();
        if operation.with_session(|session| session.leader.begin_reconnect(sent_at, now)) {
            drop(operation.send(&wrapping::close_connection_call(), Route::Any).await);
            let now = operation.now();
            operation.with_session(|session| session.leader.end_reconnect(now));
        }
    }
}

/// Returns `true` if a node responded that it can neither execute a request nor forward it.
fn is_node_failure(error: &Error) -> bool {
    matches!(error.code(), Code::ServerError | Code::NoLeader)
}
