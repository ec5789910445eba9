//! The load balancer: its choice of node, and its restarts.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use baokit_core::http::FailureKind;

use crate::cluster::node::ProcessState;
use crate::history::ClientId;
use crate::network::Mailbox;
use crate::world::World;

/// The address of the load balancer.
pub(crate) const BALANCER: &str = "https://balancer.test:8200";

/// When the load balancer chooses a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Balancing {
    /// For each connection, round-robin, like HAProxy in TCP mode.
    PerConnection,
    /// For each request, like Traefik or HAProxy in HTTP mode. Other traffic makes the choice look random.
    PerRequest,
    /// For each request, in strict rotation, as for a proxy's only client. A call that repeats as many requests as there
    /// are nodes sends each of them to the same node every time.
    RoundRobin,
}

#[derive(Default)]
pub(crate) struct Balancer {
    /// The number of connections assigned so far.
    connections: usize,
    /// Signals a restart to the requests that were sent since the last one.
    requests: Vec<Mailbox<()>>,
    /// The time until which connections are refused.
    down_until: Duration,
    /// The time until which the load balancer serves its default certificate.
    unverified_until: Duration,
    /// Whether a node that is down still gets requests, because no health check has noticed it yet.
    pub(crate) keeps_dead_nodes: bool,
}

impl Balancer {
    /// Returns the failure of a connection attempt at `now`, or `None` if it succeeds.
    pub(crate) fn refusal(&self, now: Duration) -> Option<FailureKind> {
        if now < self.down_until {
            return Some(FailureKind::Connect);
        }
        (now < self.unverified_until).then_some(FailureKind::Tls)
    }

    /// Ends a restart that is in progress.
    pub(crate) fn heal(&mut self) {
        (self.down_until, self.unverified_until) = (Duration::ZERO, Duration::ZERO);
    }
}

/// Returns the node that receives the client's next request, or `None` if no node is up. A node that is cut off from
/// its peers still passes the health check.
pub(crate) fn choose(world: &World, client: ClientId) -> Option<usize> {
    let cluster = world.cluster.borrow();
    let keeps_dead_nodes = world.balancer.borrow().keeps_dead_nodes;
    let is_up = |node_id: &usize| {
        let node = cluster.node(*node_id);
        node.is_some_and(|node| (keeps_dead_nodes || node.process != ProcessState::Down) && !node.unreachable)
    };
    let up: Vec<_> = (0..cluster.nodes.len()).filter(is_up).collect();
    match world.profile.balancing {
        Balancing::PerRequest => world.draw(|random| random.pick(&up).copied()),
        Balancing::RoundRobin => world.state_of(client, |state| take_turn(&mut state.balanced_requests, &up))?,
        Balancing::PerConnection => {
            let kept = world.state_of(client, |state| state.connection).flatten().filter(is_up);
            let chosen = kept.or_else(|| take_turn(&mut world.balancer.borrow_mut().connections, &up));
            world.state_of(client, |state| state.connection = chosen);
            chosen
        }
    }
}

/// Returns the next of `nodes` in rotation, and counts that turn.
fn take_turn(turns: &mut usize, nodes: &[usize]) -> Option<usize> {
    let turn = *turns;
    *turns = turn.wrapping_add(1);
    nodes.get(turn.checked_rem(nodes.len())?).copied()
}

/// Awaits a node's response. Returns `None` if the load balancer restarts first.
pub(crate) async fn relay<T>(world: &World, response: impl Future<Output = T>) -> Option<T> {
    let restart = Mailbox::new();
    world.balancer.borrow_mut().requests.push(restart.clone());
    let (mut response, mut restart) = (pin!(response), pin!(restart.take()));
    poll_fn(|context| match restart.as_mut().poll(context) {
        Poll::Ready(()) => Poll::Ready(None),
        Poll::Pending => response.as_mut().poll(context).map(Some),
    })
    .await
}

/// Breaks all connections, refuses new ones for `down`, and then fails TLS verification for `unverified`.
pub(crate) fn restart(world: &World, down: Duration, unverified: Duration) {
    world.trace(|| format!("FAULT the balancer restarts for {} + {} ms", down.as_millis(), unverified.as_millis()));
    let mut balancer = world.balancer.borrow_mut();
    balancer.down_until = world.now().saturating_add(down);
    balancer.unverified_until = balancer.down_until.saturating_add(unverified);
    balancer.requests.drain(..).for_each(|request| request.put(()));
    world.client_states.borrow_mut().iter_mut().for_each(|state| state.connection = None);
}
