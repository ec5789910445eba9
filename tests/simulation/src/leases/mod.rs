//! The lease workload: one application keeps database credentials valid while the cluster fails.
//!
//! It runs on the same cluster and faults as the KV workload, but has its own seeds (`--leases`).

mod application;
pub(crate) mod checks;
mod function;
mod pool;
mod process;
mod scenario;

use std::rc::Rc;

use baokit_core::Client;

use crate::cluster::Cluster;
use crate::faults;
use crate::history::{ClientId, Invariant, Violation};
use crate::network::SimulatedHost;
use crate::profile::Profile;
use crate::random::Random;
use crate::run::Plan;
use crate::world::{ClientState, World};
use application::Application;
use process::Process;
use scenario::Scenario;

/// The rules of core that only this workload depends on.
pub(crate) const RULES: &[&str] = &[
    "lease-expires-with-token",
    "expiry-is-checked",
    "orphans-are-limited",
    "previous-user-serves",
    "new-users-are-awaited",
    "retired-users-are-closed",
    "expired-users-are-checked",
    "denials-are-checked",
    "failed-checks-spread",
];

/// Simulates a scenario and returns its violations.
pub(crate) fn play(profile: Profile, mut random: Random, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
    let scenario = Scenario::draw(&mut random);
    let mut cluster = Cluster::new(profile.era, profile.nodes, scenario.token.ttl, random.fork());
    let set_up = cluster.configure(scenario.set_up());
    let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
    world.trace(|| format!("{:?}\n{scenario:?}", world.profile));
    let Some(settings) = scenario.settings(world.profile.nodes).filter(|_| set_up) else {
        return (world, vec![Violation { invariant: Invariant::NoCredential, text: "the setup failed".to_owned() }]);
    };
    world.client_states.borrow_mut().push(ClientState::default());
    // Like Workers, a host without background tasks can't wake one task from another.
    let host = SimulatedHost::new(world.clone(), ClientId(0), random.fork(), scenario.has_background);
    let process = Process::new(world.clone(), host, &scenario);
    let client = plan.apply_to(Client::new(process.clone(), settings));
    let application = Rc::new(Application { world: world.clone(), process, client, scenario });
    application.start();
    world.executor.spawn(faults::inject(world.clone(), random.fork()));

    while world.executor.turn(application.scenario.fault_phase) {}
    world.clock.pass(application.scenario.fault_phase);
    faults::heal(&world);
    let is_running = || world.state_of(ClientId(0), |state| state.running > 0) == Some(true);
    while is_running() && world.executor.turn(application.scenario.time_limit()) {}
    if is_running() {
        world.violate(Invariant::NoCredential, "the application never finished".to_owned());
    }
    application.check_orphans();
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();

    let mut found = world.history.borrow().violations.clone();
    // These don't hold here: a token is replaced early for the sake of its leases, and a suspended login is taken over.
    found.retain(|found| !matches!(found.invariant, Invariant::NeedlessLogin | Invariant::ConcurrentLogins));
    (world, found)
}
