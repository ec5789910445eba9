//! A schedule: the events of one run, each placed at one of the client's requests.

use baokit_devserver::model::Request;

use crate::cluster::ROOT;
use crate::cluster::node::ProcessState;
use crate::foreign;
use crate::history::ClientId;
use crate::world::World;

/// What another client does to the secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rival {
    Destroy,
    Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Rival(Rival),
    /// The leader is paused until another is elected, and then still believes that it leads.
    Pause,
    /// The load balancer sends the request to this node.
    Pick(usize),
    /// The request is executed, but its response is lost.
    LoseResponse,
    /// Like `LoseResponse`, because the leader dies. Another is elected.
    Kill,
}

impl Event {
    pub(crate) const fn is_fault(self) -> bool {
        !matches!(self, Self::Rival(_))
    }

    /// Returns `true` if the event concerns one request, so that it can't be placed before the call.
    pub(crate) const fn needs_request(self) -> bool {
        self.stage() > 0
    }

    /// Returns `true` if the event can follow `earlier` at the same request.
    pub(crate) const fn may_follow(self, earlier: Self) -> bool {
        earlier.stage() == 0 || earlier.stage() < self.stage()
    }

    const fn stage(self) -> u8 {
        match self {
            Self::Rival(_) | Self::Pause => 0,
            Self::Pick(_) => 1,
            Self::LoseResponse | Self::Kill => 2,
        }
    }
}

/// The events in order, each with the number of its request. Those at 0 happen before the call.
pub(crate) type Events = Vec<(usize, Event)>;

/// A schedule in progress.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    pub(crate) events: Events,
    /// The number of requests so far.
    pub(crate) position: usize,
}

/// Applies the events before the client's next request. Returns the event that takes its response, if there is one.
pub(crate) fn before_request(world: &World, client: ClientId) -> Option<Event> {
    world.schedule.borrow_mut().as_mut()?.position += 1;
    apply_due(world, client)
}

/// Applies the events at the current position, except for one that takes a response, which it returns.
pub(crate) fn apply_due(world: &World, client: ClientId) -> Option<Event> {
    let schedule = world.schedule.borrow();
    let Schedule { events, position } = schedule.as_ref()?;
    for (_, event) in events.iter().filter(|(at, _)| at == position) {
        world.trace(|| format!("EVENT {event:?}"));
        match *event {
            Event::Rival(Rival::Destroy) => foreign::destroy_newest(world, 0),
            Event::Rival(Rival::Write) => write(world, "rival"),
            Event::Pause => replace_leader(world),
            Event::Pick(node) => drop(world.state_of(client, |state| state.connection = Some(node))),
            Event::LoseResponse | Event::Kill => return Some(*event),
        }
    }
    None
}

/// Kills the leader. A node that was killed earlier restarts first, so that the cluster keeps its quorum.
pub(crate) fn kill_leader(world: &World) {
    let dead = world.cluster.borrow().nodes.iter().position(|node| node.process == ProcessState::Down);
    dead.into_iter().for_each(|node| world.start(node));
    let leader = world.cluster.borrow().leader;
    leader.into_iter().for_each(|node| world.crash(node));
    replace_leader(world);
}

/// Elects a new leader immediately: waiting for it would only add retries that change nothing.
fn replace_leader(world: &World) {
    let mut cluster = world.cluster.borrow_mut();
    cluster.depose(world.now());
    cluster.elect(world.now());
}

/// Replaces the secret, as another client.
pub(crate) fn write(world: &World, value: &str) {
    let body = format!(r#"{{"data":{{"w":"{value}"}}}}"#);
    foreign::execute(world, &Request::new("POST", "/v1/secret/data/key-0").token(ROOT).body(body));
}
