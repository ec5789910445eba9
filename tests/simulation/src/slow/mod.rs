//! The slow workload: a healthy cluster must serve every call, although requests take up to 8 s.
//!
//! It injects no faults, and has its own seeds (`--slow`).

pub(crate) mod link;

use std::cell::Cell;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::{Consistency, Credential};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, Generator, ReadOptions, Result, SecretValue, Settings};
use serde_json::json;

use crate::balancer::BALANCER;
use crate::cluster::node::address;
use crate::cluster::{Cluster, Era, FIXED, ROLE_ID, SECRET_ID};
use crate::history::{ClientId, Invariant, Role, Violation};
use crate::network::SimulatedHost;
use crate::profile::Profile;
use crate::random::Random;
use crate::run::Plan;
use crate::world::{ClientState, World};
use link::{Delays, Link};

const SECRETS: usize = 30;

/// The timeout of the calls that take several requests.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// The virtual time by which a run has ended.
const HORIZON: Duration = Duration::from_secs(10_000);

#[derive(Debug)]
struct Scenario {
    delays: Delays,
    /// The addresses, in an order that needn't begin with the leader.
    urls: Vec<String>,
    logs_in: bool,
    consistency: Consistency,
    /// Whether the client is used before the link slows down.
    starts_fast: bool,
    /// The pause between two reads.
    pause: Duration,
}

impl Scenario {
    fn draw(random: &mut Random, nodes: usize) -> Self {
        let mut urls: Vec<_> = (0..nodes).map(address).collect();
        urls.rotate_left(random.index(nodes));
        Self {
            delays: Delays::draw(random),
            urls: if random.chance(0.6) { urls } else { vec![BALANCER.to_owned()] },
            logs_in: random.chance(0.5),
            consistency: if random.chance(0.8) { Consistency::Leader } else { Consistency::Session },
            starts_fast: random.chance(0.3),
            pause: random.pick(&[0, 2, 100]).copied().map_or(Duration::ZERO, Duration::from_secs),
        }
    }

    fn settings(&self) -> Result<Settings> {
        let credential =
            if self.logs_in { Credential::app_role(ROLE_ID, SECRET_ID)? } else { Credential::token(FIXED) };
        let builder = Settings::builder(Provider::OpenBao).urls(&self.urls).credential(credential);
        builder.consistency(self.consistency).allowed_mounts(["secret"]).build()
    }
}

/// Simulates a scenario and returns its violations.
pub(crate) fn play(profile: Profile, mut random: Random, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
    let scenario = Scenario::draw(&mut random, profile.nodes);
    let mut cluster = Cluster::new(profile.era, profile.nodes, 2 * HORIZON.as_secs(), random.fork());
    let secret = |index| (format!("secret/data/{index}"), r#"{"data":{"a":"1","b":"2"}}"#.to_owned());
    let is_set_up = cluster.configure((0..SECRETS).map(secret));
    let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
    world.healed.set(true);
    world.trace(|| format!("{:?}, {:?}\n{scenario:?}", world.profile.era, world.profile.balancing));
    world.client_states.borrow_mut().push(ClientState::default());
    let host = SimulatedHost::new(world.clone(), ClientId(0), random.fork(), true);
    let link = Link::new(world.clone(), host, random.chance(0.7));
    let has_finished = Rc::new(Cell::new(false));
    if let (Ok(settings), true) = (scenario.settings(), is_set_up) {
        let client = plan.apply_to(Client::new(link.clone(), settings));
        let application = Application { world: world.clone(), link, client, scenario };
        let has_finished = has_finished.clone();
        world.executor.spawn(async move {
            application.read().await;
            application.call_the_rest().await;
            has_finished.set(true);
        });
    }
    while !has_finished.get() && world.executor.turn(HORIZON) {}
    if !has_finished.get() {
        world.violate(Invariant::SlowFailure, "the application never finished".to_owned());
    }
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();
    let mut found = world.history.borrow().violations.clone();
    // A login whose response arrives too late is repeated. `Application::read` checks how often.
    found.retain(|found| found.invariant != Invariant::NeedlessLogin);
    (world, found)
}

struct Application {
    world: Rc<World>,
    link: Link,
    client: Client<Link>,
    scenario: Scenario,
}

fn uri(name: impl std::fmt::Display) -> String {
    format!("openbao+kv2://secret/{name}")
}

impl Application {
    /// Reads with the default timeout. From the third read on, each must be fresh and take one request.
    async fn read(&self) {
        let Self { world, link, client, scenario } = self;
        if scenario.starts_fast {
            self.require("a read on the fast link", client.read(uri(0)).await);
        }
        link.slow_down(scenario.delays);
        // Behind one address, only an index leads to the leader.
        let has_way = scenario.urls.len() > 1 || world.profile.era == Era::Indexed;
        let reads_at_leader = has_way && scenario.consistency == Consistency::Leader;
        for number in 1..=5 {
            let first = world.history.borrow().sent.len();
            self.require(&format!("read {number}"), client.read(uri(0)).await);
            let has_warned = link.take_notices().contains(&"LEADER_UNAVAILABLE");
            let roles: Vec<_> = {
                let history = world.history.borrow();
                let reads = history.sent.iter().skip(first).filter(|sent| sent.reads_secret());
                reads.map(|sent| sent.source.map(|source| source.role)).collect()
            };
            let is_fresh = !reads_at_leader || roles == [Some(Role::Leader)];
            if number >= 3 && (has_warned || roles.len() != 1 || !is_fresh) {
                world.violate(Invariant::SlowToAdapt, format!("read {number} was served by {roles:?}"));
            }
            world.clock.sleep(scenario.pause).await;
        }
        let logins = world.history.borrow().sent.iter().filter(|sent| sent.request_line.ends_with("/login")).count();
        if logins > 2 {
            world.violate(Invariant::SlowToAdapt, format!("the server executed {logins} logins"));
        }
        let uris: Vec<_> = (0..SECRETS).map(uri).collect();
        // Without an index, reads also wait for queries of the leader's role, and those may need new connections too.
        let queries_role = reads_at_leader && world.profile.era != Era::Indexed;
        let results = client.timeout(Duration::from_secs(if queries_role { 60 } else { 30 })).read_many(&uris).await;
        self.require("read_many", results.and_then(|results| results.into_iter().collect::<Result<Vec<_>>>()));
    }

    async fn call_the_rest(&self) {
        let client = self.client.timeout(LONG_TIMEOUT);
        let value = |text: &str| SecretValue::from(json!({ "a": text }));
        self.require("health", client.request("GET", "sys/health", None).await);
        self.require("a strong read", client.read_with(uri(1), ReadOptions::new().strong()).await);
        self.require("a write", client.write(uri(2), value("write")).await);
        self.require("a key write", client.write(uri("3#a"), "key").await);
        self.require("a write without cas", client.kv2_write("secret", "4", &value("blind"), None).await);
        let rotation = client.rotation().generate(Generator::new());
        self.require("a rotation", client.rotate_with(uri("5#a"), &rotation).await);
        self.require("a move", client.move_to(uri(6), uri("moved"), false).await);
        self.require("a delete", client.delete(uri(7)).await);
        self.require("a destroy", client.kv2_destroy("secret", "8", &[1]).await);
        for options in [ReadOptions::new(), ReadOptions::new().strong()] {
            match client.read_with(uri("missing"), options).await {
                Err(error) if error.code() == Code::SecretNotFound => {}
                result => self.fail("the read of a missing secret", result),
            }
        }
    }

    fn require<T>(&self, call: &str, result: Result<T>) {
        match result {
            Ok(_) => self.world.trace(|| format!("{call} succeeds")),
            Err(error) => self.fail(call, error),
        }
    }

    fn fail(&self, call: &str, outcome: impl Debug) {
        self.world.violate(Invariant::SlowFailure, format!("{call}: {outcome:?}"));
    }
}
