//! The circuit breaker: while no node serves, one request at a time asks for all operations of the client.
//!
//! Without it, every operation would ask every node again and again, and make the outage worse. The first failure opens
//! the circuit. Each other node is asked once at once, and a single node once more, since others may be behind its address.
//! Then operations wait, and every half second one of them sends its own request, to another node each time. The first
//! that is served closes the circuit for all, so the end of an election is noticed at once.

use std::time::Duration;

use super::nodes::NodeId;
use crate::call::Needs;
use crate::error::Code;
use crate::shared_request::{Requester, SharedRequest, Waiter};

/// How often a node is asked while none serves, by all kinds of requests together.
const PACE: Duration = Duration::from_millis(500);

/// Whether a request may be sent.
#[derive(Debug)]
pub(crate) enum Admission {
    Send,
    /// It asks for all who wait.
    SendAsProbe,
    /// It waits for the end of the outage, but no longer than until this moment.
    Wait(Waiter, Duration),
}

#[derive(Debug)]
struct Outage {
    /// Those who wait for its end.
    end: SharedRequest,
    /// How many nodes may still be asked at once, since they were not yet in this outage.
    untried: usize,
    /// How many requests that asked for all got no answer in the short time that they had.
    unanswered: usize,
    /// The last failure and its node, for those who never come to ask themselves.
    last: (Code, Option<NodeId>),
}

/// The circuit breakers of one client, one for each kind of request.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreaker {
    any_node: Option<Outage>,
    leader: Option<Outage>,
    /// When the next request asks for all.
    next_probe: Duration,
    /// What the last one needed.
    last_probe: Option<Needs>,
}

impl CircuitBreaker {
    fn outage(&mut self, needs: Needs) -> &mut Option<Outage> {
        match needs {
            Needs::AnyNode => &mut self.any_node,
            Needs::Leader => &mut self.leader,
        }
    }

    /// Whether a request may be sent now.
    pub fn may_send(&mut self, needs: Needs, now: Duration) -> Admission {
        let both_fail = self.any_node.is_some() && self.leader.is_some();
        // The two kinds take turns, or one of them would never be asked for.
        let pause = if both_fail && self.last_probe == Some(needs) { PACE } else { Duration::ZERO };
        let next_probe = self.next_probe.saturating_add(pause);
        let Some(outage) = self.outage(needs) else { return Admission::Send };
        if let Some(left) = outage.untried.checked_sub(1) {
            outage.untried = left;
            return Admission::SendAsProbe;
        }
        if now < next_probe {
            return Admission::Wait(outage.end.waiter(), next_probe);
        }
        self.next_probe = now.saturating_add(PACE);
        self.last_probe = Some(needs);
        Admission::SendAsProbe
    }

    /// One of so many nodes did not serve a request, for this reason.
    pub fn failed(&mut self, needs: Needs, now: Duration, nodes: usize, last: (Code, Option<NodeId>)) {
        let is_first = self.any_node.is_none() && self.leader.is_none();
        match self.outage(needs) {
            Some(outage) => outage.last = last,
            outage => {
                // Behind one address there may be other nodes: it is asked once more at once.
                let untried = nodes.saturating_sub(1).max(1);
                *outage = Some(Outage { end: SharedRequest::default(), untried, unanswered: 0, last });
                if is_first {
                    // Otherwise reads that fail now and then would put off the search for the leader each time.
                    self.next_probe = now.saturating_add(PACE);
                }
            }
        }
    }

    /// Counts a request that asked for all and got no answer in the short time that it had. Returns whether there were as
    /// many as there are nodes; then the count begins anew.
    pub fn count_unanswered(&mut self, needs: Needs, nodes: usize) -> bool {
        let Some(outage) = self.outage(needs) else { return false };
        outage.unanswered += 1;
        let is_silent = outage.unanswered >= nodes;
        if is_silent {
            outage.unanswered = 0;
        }
        is_silent
    }

    /// The request that asked for all was redirected, which takes a second one: the next comes later.
    pub fn redirected(&mut self) {
        if self.any_node.is_some() || self.leader.is_some() {
            self.next_probe = self.next_probe.saturating_add(PACE);
        }
    }

    /// Why nobody may ask at the moment, and which node said so.
    pub fn reason(&self, needs: Needs) -> Option<(Code, Option<NodeId>)> {
        let outage = if needs == Needs::Leader { &self.leader } else { &self.any_node };
        outage.as_ref().map(|outage| outage.last)
    }

    /// A node served a request. One that needed the leader shows that other requests are served as well.
    pub fn served(&mut self, needs: Needs, finished: &mut Vec<Requester>) {
        if self.any_node.is_none() && self.leader.is_none() {
            return;
        }
        let leader = if needs == Needs::Leader { self.leader.take() } else { None };
        let any_node = self.any_node.take();
        if any_node.is_some() {
            // Nodes answer again, so whoever needs the leader looks for it at once.
            self.next_probe = Duration::ZERO;
        }
        let ended = any_node.into_iter().chain(leader);
        finished.extend(ended.filter_map(|mut outage| outage.end.stop()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const SEALED: (Code, Option<NodeId>) = (Code::ServerSealed, None);

    /// How many requests of each kind ask for all, in 1000 looks over 50 s.
    fn probes(breaker: &mut CircuitBreaker, start: Duration, kinds: &[Needs]) -> Vec<usize> {
        let mut count = vec![0; kinds.len()];
        for tick in 0..1000 {
            for (count, needs) in count.iter_mut().zip(kinds) {
                let admission = breaker.may_send(*needs, start + PACE * tick / 10);
                *count += usize::from(matches!(admission, Admission::SendAsProbe));
            }
        }
        count
    }

    #[test]
    fn where_neither_reads_nor_writes_are_served_both_together_ask_as_often_as_one_alone() {
        let mut breaker = CircuitBreaker::default();
        breaker.failed(Needs::AnyNode, SECOND, 1, SEALED);
        breaker.failed(Needs::Leader, SECOND, 1, SEALED);
        assert_eq!(probes(&mut breaker, SECOND, &[Needs::AnyNode, Needs::Leader]), [51, 50], "one at once");
        breaker.served(Needs::AnyNode, &mut Vec::new());
        assert_eq!(probes(&mut breaker, 60 * SECOND, &[Needs::Leader]), [100], "alone, it asks twice as often");
    }

    #[test]
    fn the_leader_is_looked_for_as_soon_as_nodes_answer_again() {
        let mut breaker = CircuitBreaker::default();
        breaker.failed(Needs::Leader, SECOND, 1, SEALED);
        breaker.failed(Needs::AnyNode, SECOND, 1, SEALED);
        probes(&mut breaker, SECOND, &[Needs::Leader, Needs::AnyNode]);
        let now = 60 * SECOND;
        assert!(matches!(breaker.may_send(Needs::AnyNode, now), Admission::SendAsProbe));
        assert!(matches!(breaker.may_send(Needs::Leader, now), Admission::Wait(..)));
        breaker.served(Needs::AnyNode, &mut Vec::new());
        assert!(matches!(breaker.may_send(Needs::Leader, now), Admission::SendAsProbe));
    }

    #[test]
    fn reads_that_fail_now_and_then_do_not_put_off_the_search_for_the_leader() {
        let mut breaker = CircuitBreaker::default();
        breaker.failed(Needs::Leader, SECOND, 1, SEALED);
        assert!(matches!(breaker.may_send(Needs::Leader, SECOND), Admission::SendAsProbe));
        for step in 1..50 {
            breaker.failed(Needs::AnyNode, SECOND + step * Duration::from_millis(10), 3, SEALED);
            breaker.served(Needs::AnyNode, &mut Vec::new());
        }
        assert!(matches!(breaker.may_send(Needs::Leader, SECOND + PACE), Admission::SendAsProbe));
    }
}
