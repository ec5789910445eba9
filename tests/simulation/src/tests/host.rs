//! Tests for the violations that the host detects during a run: redundant logins and sleeps past the deadline.

use std::rc::Rc;
use std::task::{Context, Waker};
use std::time::Duration;

use baokit_core::Host;

use crate::cluster::{Cluster, Era};
use crate::history::{ClientId, Invariant, Kind, Operation, Outcome};
use crate::network::{LoggingIn, SimulatedHost};
use crate::profile::Profile;
use crate::random::Random;
use crate::world::{ClientState, World};

const ME: ClientId = ClientId(0);

fn world() -> Rc<World> {
    let mut random = Random::new(3);
    let cluster = Cluster::new(Era::Indexed, 3, 3600, random.fork());
    let world = World::new(Profile::calm(Era::Indexed, 3), cluster, random, false);
    world.client_states.borrow_mut().push(ClientState::default());
    Rc::new(world)
}

fn violations(world: &World) -> Vec<Invariant> {
    world.history.borrow().violations.iter().map(|violation| violation.invariant).collect()
}

#[test]
fn concurrent_logins_are_reported() {
    let world = world();
    drop(LoggingIn::begin(&world, ME));
    let first = LoggingIn::begin(&world, ME);
    let retry = LoggingIn::begin(&world, ME);
    assert_eq!(violations(&world), []);
    drop(LoggingIn::begin(&world, ME));
    assert_eq!(violations(&world), [Invariant::ConcurrentLogins], "a third attempt");
    drop(retry);
    world.current.set(Some(crate::history::OpId(1)));
    drop(LoggingIn::begin(&world, ME));
    assert_eq!(violations(&world).len(), 2, "another call's login");
    drop(first);
    drop(LoggingIn::begin(&world, ME));
    assert_eq!(violations(&world).len(), 2);
}

#[test]
fn login_with_valid_token_is_reported() {
    let world = world();
    let hold = |until| world.state_of(ME, |state| state.token = Some(("token".to_owned(), until)));
    hold(Duration::ZERO);
    drop(LoggingIn::begin(&world, ME));
    assert_eq!(violations(&world), [], "the token has expired");
    hold(Duration::from_secs(1));
    drop(LoggingIn::begin(&world, ME));
    assert_eq!(violations(&world), [Invariant::NeedlessLogin]);
}

#[test]
fn sleep_past_deadline_is_reported() {
    let world = world();
    let op = world.history.borrow_mut().begin(Operation {
        client: ME,
        kind: Kind::Read,
        key: String::new(),
        mark: String::new(),
        start: Duration::ZERO,
        end: None,
        start_length: 1,
        end_length: 1,
        limit: Duration::from_secs(1),
        fresh: None,
        outcome: Outcome::Running,
    });
    let host = SimulatedHost::new(world.clone(), ME, Random::new(1), true);
    world.current.set(Some(op));
    for (wait, found) in [(1000, 0), (1100, 1)] {
        let mut sleep = Box::pin(host.sleep(Duration::from_millis(wait)));
        assert!(sleep.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert_eq!(violations(&world).len(), found);
    }
}
