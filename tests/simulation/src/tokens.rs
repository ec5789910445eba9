//! The token workload: a service must keep its periodic token, although the leader dies when the renewal is due.
//!
//! The service has no other credential, so it can't recover from an expiry. The load balancer's health check is too
//! slow to notice the dead leader, so requests for that node get a 502. The workload has its own seeds (`--tokens`).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::uri::Provider;
use baokit_core::{Client, Settings};
use serde_json::json;

use crate::balancer::BALANCER;
use crate::cluster::Cluster;
use crate::cluster::node::address;
use crate::faults;
use crate::history::{ClientId, Invariant, Violation};
use crate::network::SimulatedHost;
use crate::profile::Profile;
use crate::random::Random;
use crate::run::Plan;
use crate::tally::Fault;
use crate::world::{ClientState, World};

/// The rules whose absence only this workload detects.
pub(crate) const RULES: &[&str] = &["redirected-renewal-is-retried"];

const TOKEN: &str = "periodic-token";
const URI: &str = "openbao+kv2://secret/app#key";

/// How long the leader stays down. Its successor is elected within that time.
const DOWNTIME: Duration = Duration::from_secs(15);

#[derive(Debug)]
struct Scenario {
    urls: Vec<String>,
    /// The token's period.
    period: Duration,
    /// When the leader dies. The renewal is due by then, and a quarter of the period is left for it.
    crash_at: Duration,
    timeout: Duration,
    /// The pause between two reads.
    pause: Duration,
}

impl Scenario {
    fn draw(random: &mut Random, nodes: usize) -> Self {
        let period = Duration::from_secs(random.between(180, 300));
        Self {
            urls: if random.chance(0.2) { (0..nodes).map(address).collect() } else { vec![BALANCER.to_owned()] },
            period,
            crash_at: period * 3 / 4,
            timeout: random.millis(2000, 12_000),
            pause: random.millis(500, 4000),
        }
    }

    fn settings(&self) -> baokit_core::Result<Settings> {
        let builder = Settings::builder(Provider::OpenBao).urls(&self.urls).credential(Credential::token(TOKEN));
        builder.timeout(self.timeout).allowed_mounts(["secret"]).build()
    }
}

/// Simulates a scenario and returns its violations.
pub(crate) fn play(profile: Profile, mut random: Random, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
    let scenario = Scenario::draw(&mut random, profile.nodes);
    let mut cluster = Cluster::new(profile.era, profile.nodes, profile.lease, random.fork());
    let token = json!({"id": TOKEN, "policies": ["app"], "period": format!("{}s", scenario.period.as_secs())});
    let secret = json!({"data": {"key": "value"}});
    let is_set_up =
        cluster.configure([("auth/token/create", token.to_string()), ("secret/data/app", secret.to_string())]);
    let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
    // The leader's crash is the only fault.
    world.healed.set(true);
    world.balancer.borrow_mut().keeps_dead_nodes = true;
    world.trace(|| format!("{:?}, {:?}\n{scenario:?}", world.profile.era, world.profile.balancing));
    world.client_states.borrow_mut().push(ClientState::default());
    let horizon = scenario.period * 2;
    let has_finished = Rc::new(Cell::new(false));
    if let (Ok(settings), true) = (scenario.settings(), is_set_up) {
        let host = SimulatedHost::new(world.clone(), ClientId(0), random.fork(), true);
        let service = Service { world: world.clone(), client: plan.apply_to(Client::new(host, settings)), scenario };
        let has_finished = has_finished.clone();
        world.executor.spawn(async move {
            service.run().await;
            has_finished.set(true);
        });
    }
    while !has_finished.get() && world.executor.turn(horizon) {}
    if !has_finished.get() {
        world.violate(Invariant::TokenLost, "the service never finished".to_owned());
    }
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();
    let found = world.history.borrow().violations.clone();
    (world, found)
}

struct Service {
    world: Rc<World>,
    client: Client<SimulatedHost>,
    scenario: Scenario,
}

impl Service {
    async fn run(&self) {
        let Self { world, client, scenario } = self;
        // Learn the token's lease, and then stay idle, so that the first renewal falls into the election.
        self.read_until(scenario.period / 4).await;
        world.clock.sleep(scenario.crash_at.saturating_sub(world.now())).await;
        self.crash_leader();
        self.read_until(scenario.period * 5 / 4).await;
        if let Err(error) = client.read(URI).await {
            world.violate(Invariant::TokenLost, format!("a read fails after the token's first period: {error}"));
        }
    }

    /// Reads repeatedly until `end`. Reads may fail during the election.
    async fn read_until(&self, end: Duration) {
        while self.world.now() < end {
            let _ = self.client.read(URI).await;
            self.world.clock.sleep(self.scenario.pause).await;
        }
    }

    fn crash_leader(&self) {
        let Some(leader) = self.world.cluster.borrow().leader else { return };
        faults::begin(&self.world, Fault::Crash, leader, DOWNTIME, faults::crash, World::start);
    }
}
