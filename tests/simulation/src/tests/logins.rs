//! A client whose logins fail, on a cluster that fails too.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::uri::Provider;
use baokit_core::{Client, Settings};

use crate::balancer::BALANCER;
use crate::cluster::node::address;
use crate::cluster::{Cluster, ROLE_ID, SECRET_ID};
use crate::faults;
use crate::history::ClientId;
use crate::network::SimulatedHost;
use crate::profile::Profile;
use crate::random::Random;
use crate::world::{ClientState, World};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(5);
const FAULT_PHASE: Duration = Duration::from_secs(150);
const SEEDS: u64 = 50;
const FAILURES: [(u16, &str); 2] = [(403, "permission denied"), (400, "error connecting to host")];

/// Calls the cluster every second until `end`. During the faults, the auth method is unavailable for a `share` of the
/// time. Returns the time of the first success.
fn play(seed: u64, secret_id: &str, share: f64, end: Duration) -> (Rc<World>, Option<Duration>) {
    let mut random = Random::new(seed);
    let profile = Profile::draw(&mut random).without_kv_faults();
    let cluster = Cluster::new(profile.era, profile.nodes, 3600, random.fork());
    let urls = if random.chance(0.5) { (0..profile.nodes).map(address).collect() } else { vec![BALANCER.to_owned()] };
    let world = Rc::new(World::new(profile, cluster, random.fork(), false));
    world.client_states.borrow_mut().push(ClientState::default());
    let credential = Credential::app_role(ROLE_ID, secret_id).unwrap();
    let settings = Settings::builder(Provider::OpenBao).urls(urls).credential(credential).timeout(TIMEOUT);
    let host = SimulatedHost::new(world.clone(), ClientId(0), random.fork(), true);
    let (client, success) = (Client::new(host, settings.build().unwrap()), Rc::new(Cell::new(None)));
    let (clock, first) = (world.clone(), success.clone());
    world.executor.spawn(async move {
        while client.lookup_self().await.is_err() {
            clock.clock.sleep(SECOND).await;
        }
        first.set(Some(clock.now()));
    });
    world.executor.spawn(faults::inject(world.clone(), random.fork()));
    for tenth in 1..=10 {
        world.login_failure.set(random.pick(&FAILURES).copied().filter(|_| random.chance(share)));
        while world.executor.turn(FAULT_PHASE * tenth / 10) {}
    }
    world.login_failure.set(None);
    faults::heal(&world);
    while success.get().is_none() && world.executor.turn(end) {}
    world.executor.clear();
    (world, success.get())
}

#[test]
fn wrong_secret_id_never_locks_its_role() {
    for seed in 0..SEEDS {
        let (world, success) = play(seed, "wrong", 0.4, 2400 * SECOND);
        let failures = world.failed_logins.borrow();
        // OpenBao locks at the fifth failure, and resets its counter after 15 minutes without one.
        let longest = failures.chunk_by(|one, next| *next - *one <= 900 * SECOND).map(<[_]>::len).max();
        assert!(success.is_none() && matches!(longest, Some(1..5)), "seed {seed}: {failures:?}");
    }
}

#[test]
fn client_recovers_soon_after_its_auth_method() {
    for seed in 0..SEEDS {
        let (_, success) = play(seed, SECRET_ID, 1.0, FAULT_PHASE + 30 * SECOND + TIMEOUT);
        assert!(success.is_some_and(|at| at + TIMEOUT >= FAULT_PHASE), "seed {seed}: {success:?}");
    }
}
