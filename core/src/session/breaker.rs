//! The circuit breaker: during an outage, one request at a time probes the cluster for all operations of the client.
//!
//! Without a breaker, every operation would keep retrying every node and make the outage worse. The first failure opens
//! the circuit. Each other node is then tried once immediately; a single address is tried once more, because it may be
//! a load balancer. After that, operations wait, and every 500 ms one of them sends its request as a probe, rotating
//! through the nodes. The first success closes the circuit for all, so the end of an election is noticed immediately.
//! Once the outage has outlasted an election, the probes slow down. On a Worker, they do so from the start.

use std::time::Duration;

use super::nodes::NodeId;
use crate::call::NodeRequirement;
use crate::error::Error;
use crate::host::Platform;
use crate::shared_request::{Requester, SharedRequest, Waiter};

/// The interval between probes, the requests that test whether an outage has ended. Both circuits share this rate
/// limit.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The longest time that an election is expected to take. With Raft's default settings, it takes 8 to 22 s.
pub(crate) const ELECTION_TIME: Duration = Duration::from_secs(25);

/// The pause between attempts once an outage has outlasted an election.
pub(crate) const LONG_OUTAGE_PAUSE: Duration = Duration::from_secs(3);

/// A long pause ends this much before a call's deadline, so that the call can make a last attempt.
pub(crate) const LAST_ATTEMPT_TIME: Duration = Duration::from_millis(500);

/// After this long without a probe, an open circuit expires, because the outage may have ended unnoticed.
const MAX_PROBE_GAP: Duration = Duration::from_secs(60);

/// Whether a request may be sent.
#[derive(Debug)]
pub(crate) enum Admission {
    Send,
    /// Send the request as a probe: it tests whether the outage has ended, on behalf of all waiting operations.
    SendAsProbe,
    /// Wait for the outage to end, at most until the given time.
    Wait(Waiter, Duration),
}

#[derive(Debug)]
struct Outage {
    /// Wakes the waiters when the outage ends.
    end: SharedRequest,
    /// The number of probes that may still be sent immediately, one per untried node.
    immediate_probes_left: usize,
    /// The last failure and its node. It is reported to operations that time out before they may send a request.
    last_failure: (Error, Option<NodeId>),
    /// The number of probes, not counting the immediate ones.
    probes: u32,
    probed_at: Duration,
}

impl Outage {
    /// Returns until when probes are held back because the outage continues.
    fn paused_until(&self, platform: Platform) -> Duration {
        // Measure the outage in probes and not in time, because a circuit also stays open while the client is idle.
        let may_be_election = PROBE_INTERVAL.saturating_mul(self.probes) < ELECTION_TIME;
        let pause = if may_be_election { platform.min_pause(self.probes) } else { LONG_OUTAGE_PAUSE };
        self.probed_at.saturating_add(pause)
    }

    fn record_probe(&mut self, now: Duration) {
        self.probes = self.probes.saturating_add(1);
        self.probed_at = now;
    }
}

/// The circuit breakers of one client: one for requests that need the leader, and one for all other requests.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreaker {
    any_node: Option<Outage>,
    leader: Option<Outage>,
    /// When the next probe is due.
    next_probe: Duration,
    /// Which of the two circuits sent the last probe.
    last_probe: Option<NodeRequirement>,
}

impl CircuitBreaker {
    fn outage_mut(&mut self, needs: NodeRequirement) -> &mut Option<Outage> {
        match needs {
            NodeRequirement::AnyNode => &mut self.any_node,
            NodeRequirement::Leader => &mut self.leader,
        }
    }

    /// Decides whether a request may be sent now. The pause of a long outage holds it back until `latest` at most.
    pub fn admit(&mut self, needs: NodeRequirement, now: Duration, latest: Duration, platform: Platform) -> Admission {
        for outage in [&mut self.any_node, &mut self.leader] {
            // No call waits for such an outage to end: it would have sent a probe.
            outage.take_if(|outage| now.saturating_sub(outage.probed_at) >= MAX_PROBE_GAP);
        }
        let are_both_open = self.any_node.is_some() && self.leader.is_some();
        // If both circuits are open, alternate their probes, so that neither starves.
        let pause = if are_both_open && self.last_probe == Some(needs) { PROBE_INTERVAL } else { Duration::ZERO };
        let next_probe = self.next_probe.saturating_add(pause);
        let Some(outage) = self.outage_mut(needs) else { return Admission::Send };
        if let Some(left) = outage.immediate_probes_left.checked_sub(1) {
            outage.immediate_probes_left = left;
            return Admission::SendAsProbe;
        }
        let next_probe = next_probe.max(outage.paused_until(platform).min(latest));
        if now < next_probe {
            return Admission::Wait(outage.end.waiter(), next_probe);
        }
        outage.record_probe(now);
        self.next_probe = now.saturating_add(PROBE_INTERVAL);
        self.last_probe = Some(needs);
        Admission::SendAsProbe
    }

    /// Opens the circuit after a failure. `last_failure` is its error and node, and `nodes` is the number of configured
    /// nodes.
    pub fn open_after_failure(
        &mut self,
        needs: NodeRequirement,
        now: Duration,
        nodes: usize,
        last_failure: (Error, Option<NodeId>),
    ) {
        let were_both_closed = self.any_node.is_none() && self.leader.is_none();
        match self.outage_mut(needs) {
            Some(outage) => outage.last_failure = last_failure,
            outage => {
                // A single address may be a load balancer, so it gets one immediate retry.
                let immediate_probes_left = nodes.saturating_sub(1).max(1);
                *outage = Some(Outage {
                    end: SharedRequest::default(),
                    immediate_probes_left,
                    last_failure,
                    probes: 0,
                    probed_at: now,
                });
                if were_both_closed {
                    // The two circuits share `next_probe`, so set it only when the first of them opens. Otherwise,
                    // intermittent read failures would keep postponing the probe for the leader.
                    self.next_probe = now.saturating_add(PROBE_INTERVAL);
                }
            }
        }
    }

    /// Postpones the next probe by one interval. Following a redirect sends an extra request, which counts towards the
    /// rate limit of probes.
    pub fn postpone_next_probe(&mut self) {
        if self.any_node.is_some() || self.leader.is_some() {
            self.next_probe = self.next_probe.saturating_add(PROBE_INTERVAL);
        }
    }

    /// Returns `true` during a full outage, in which even the requests that don't need the leader fail.
    pub fn is_open(&self) -> bool {
        self.any_node.is_some()
    }

    /// Returns the failure that keeps the circuit open, and its node.
    pub fn outage_cause(&self, needs: NodeRequirement) -> Option<&(Error, Option<NodeId>)> {
        let outage = if needs == NodeRequirement::Leader { &self.leader } else { &self.any_node };
        outage.as_ref().map(|outage| &outage.last_failure)
    }

    /// Closes the circuit after a success. A request that needed the leader closes both circuits.
    pub fn close_after_success(&mut self, needs: NodeRequirement, finished: &mut Vec<Requester>) {
        if self.any_node.is_none() && self.leader.is_none() {
            return;
        }
        let leader = if needs == NodeRequirement::Leader { self.leader.take() } else { None };
        let any_node = self.any_node.take();
        if any_node.is_some() {
            // Nodes are responding again, so probe for the leader immediately.
            self.next_probe = Duration::ZERO;
            // An election follows when a cluster is restarted or unsealed.
            if let Some(outage) = &mut self.leader {
                outage.probes = 0;
            }
        }
        let ended = any_node.into_iter().chain(leader);
        finished.extend(ended.filter_map(|mut outage| outage.end.stop()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    const SECOND: Duration = Duration::from_secs(1);

    fn sealed() -> (Error, Option<NodeId>) {
        (Error::new(Code::ServerSealed), None)
    }

    /// Counts the probes of each kind over 400 calls in 20 s.
    fn probes(breaker: &mut CircuitBreaker, start: Duration, kinds: &[NodeRequirement]) -> Vec<usize> {
        let mut count = vec![0; kinds.len()];
        for tick in 0..400 {
            for (count, needs) in count.iter_mut().zip(kinds) {
                let admission =
                    breaker.admit(*needs, start + PROBE_INTERVAL * tick / 10, Duration::MAX, Platform::default());
                *count += usize::from(matches!(admission, Admission::SendAsProbe));
            }
        }
        count
    }

    #[test]
    fn read_and_write_probes_share_one_rate_limit() {
        let mut breaker = CircuitBreaker::default();
        breaker.open_after_failure(NodeRequirement::AnyNode, SECOND, 1, sealed());
        breaker.open_after_failure(NodeRequirement::Leader, SECOND, 1, sealed());
        assert_eq!(
            probes(&mut breaker, SECOND, &[NodeRequirement::AnyNode, NodeRequirement::Leader]),
            [21, 20],
            "one is immediate"
        );
        breaker.close_after_success(NodeRequirement::AnyNode, &mut Vec::new());
        assert_eq!(probes(&mut breaker, 60 * SECOND, &[NodeRequirement::Leader]), [40], "one kind gets the full rate");
    }

    #[test]
    fn probes_slow_down_after_an_election_and_the_circuit_expires_after_a_gap() {
        let mut breaker = CircuitBreaker::default();
        breaker.open_after_failure(NodeRequirement::Leader, Duration::ZERO, 1, sealed());
        let counts = [0, 20, 40, 110].map(|start| probes(&mut breaker, start * SECOND, &[NodeRequirement::Leader]));
        assert_eq!(counts, [[40], [15], [7], [7]]);
        let admission = breaker.admit(NodeRequirement::Leader, 190 * SECOND, Duration::MAX, Platform::default());
        assert!(matches!(admission, Admission::Send) && breaker.outage_cause(NodeRequirement::Leader).is_none());
    }

    #[test]
    fn leader_is_probed_as_soon_as_nodes_respond() {
        let mut breaker = CircuitBreaker::default();
        breaker.open_after_failure(NodeRequirement::Leader, SECOND, 1, sealed());
        breaker.open_after_failure(NodeRequirement::AnyNode, SECOND, 1, sealed());
        probes(&mut breaker, SECOND, &[NodeRequirement::Leader, NodeRequirement::AnyNode]);
        let now = 60 * SECOND;
        assert!(matches!(
            breaker.admit(NodeRequirement::AnyNode, now, Duration::MAX, Platform::default()),
            Admission::SendAsProbe
        ));
        assert!(matches!(
            breaker.admit(NodeRequirement::Leader, now, Duration::MAX, Platform::default()),
            Admission::Wait(..)
        ));
        breaker.close_after_success(NodeRequirement::AnyNode, &mut Vec::new());
        assert!(matches!(
            breaker.admit(NodeRequirement::Leader, now, Duration::MAX, Platform::default()),
            Admission::SendAsProbe
        ));
    }

    #[test]
    fn intermittent_read_failures_do_not_delay_leader_probe() {
        let mut breaker = CircuitBreaker::default();
        breaker.open_after_failure(NodeRequirement::Leader, SECOND, 1, sealed());
        assert!(matches!(
            breaker.admit(NodeRequirement::Leader, SECOND, Duration::MAX, Platform::default()),
            Admission::SendAsProbe
        ));
        for step in 1..50 {
            breaker.open_after_failure(
                NodeRequirement::AnyNode,
                SECOND + step * Duration::from_millis(10),
                3,
                sealed(),
            );
            breaker.close_after_success(NodeRequirement::AnyNode, &mut Vec::new());
        }
        assert!(matches!(
            breaker.admit(NodeRequirement::Leader, SECOND + PROBE_INTERVAL, Duration::MAX, Platform::default()),
            Admission::SendAsProbe
        ));
    }
}
