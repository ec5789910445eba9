//! The overload workload: many clients share nodes of limited capacity, which stall for a few seconds. The clients must
//! not turn that stall into an outage.
//!
//! It injects no other faults, and has its own seeds (`--overload`).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, Result, Settings};

use crate::balancer::BALANCER;
use crate::cluster::node::address;
use crate::cluster::{Cluster, FIXED, ROLE_ID, SECRET_ID};
use crate::history::{ClientId, Invariant, Sent, Violation};
use crate::network::SimulatedHost;
use crate::profile::Profile;
use crate::random::Random;
use crate::run::Plan;
use crate::world::{ClientState, World};

const URI: &str = "openbao+kv2://secret/app";
const MISSING: &str = "openbao+kv2://secret/missing";

/// The readers' load is 60 % of one node's capacity.
const CAPACITY_PER_SECOND: u32 = 15;
const READS_PER_SECOND: u32 = 9;

/// The time between two readers' first reads, which take several requests.
const WARM_UP_INTERVAL: Duration = Duration::from_millis(300);

/// How long the readers continue after a stall has begun.
const LOAD_DURATION: Duration = Duration::from_secs(60);

/// The longest queue that a node may have when the load ends.
const MAX_FINAL_BACKLOG: Duration = Duration::from_secs(2);

/// The virtual time by which a run has ended.
const HORIZON: Duration = Duration::from_secs(1000);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Layout {
    OneNode,
    Balancer,
    List,
}

impl Layout {
    /// Returns the addresses that a client of a cluster of this many `nodes` is given.
    pub(crate) fn urls(self, nodes: usize) -> Vec<String> {
        match self {
            Self::Balancer => vec![BALANCER.to_owned()],
            Self::OneNode | Self::List => (0..nodes).map(address).collect(),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Incident {
    /// The leader stalls under a steady load of reads. With `everywhere`, so do the standbys.
    Stall { duration: Duration, everywhere: bool },
    /// All clients log in at once. One request from each takes the leader `duration`.
    MassStart { duration: Duration },
}

#[derive(Clone, Copy, Debug)]
struct Scenario {
    layout: Layout,
    clients: u32,
    incident: Incident,
    /// The secret that the clients read during the incident.
    uri: &'static str,
}

impl Scenario {
    fn draw(random: &mut Random) -> Self {
        let incident = if random.chance(0.7) {
            Incident::Stall { duration: random.millis(3000, 12_000), everywhere: random.chance(0.5) }
        } else {
            Incident::MassStart { duration: random.millis(3000, 8000) }
        };
        Self {
            layout: random.pick(&[Layout::OneNode, Layout::Balancer, Layout::List]).copied().unwrap_or(Layout::OneNode),
            clients: random.pick(&[40, 100, 150]).copied().unwrap_or(100),
            incident,
            uri: if random.chance(0.25) { MISSING } else { URI },
        }
    }

    fn settings(&self, nodes: usize) -> Result<Settings> {
        let credential = match self.incident {
            Incident::Stall { .. } => Credential::token(FIXED),
            Incident::MassStart { .. } => Credential::app_role(ROLE_ID, SECRET_ID)?,
        };
        let builder = Settings::builder(Provider::OpenBao).urls(self.layout.urls(nodes)).credential(credential);
        // Token lookups would add to the intended load.
        builder.renewal_threshold(Duration::ZERO).allowed_mounts(["secret"]).build()
    }
}

/// Simulates a scenario and returns its violations.
pub(crate) fn play(mut profile: Profile, mut random: Random, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
    let scenario = Scenario::draw(&mut random);
    if scenario.layout == Layout::OneNode {
        profile.nodes = 1;
    }
    let mut cluster = Cluster::new(profile.era, profile.nodes, 2 * HORIZON.as_secs(), random.fork());
    cluster.configure([("secret/data/app", r#"{"data":{"a":"1"}}"#.to_owned())]);
    let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
    world.healed.set(true);
    world.trace(|| format!("{:?}, {:?}\n{scenario:?}", world.profile.era, world.profile.balancing));

    let mut fleet = Fleet { world: world.clone(), scenario, clients: Vec::new(), unfinished: Rc::default() };
    for id in (0..scenario.clients as usize).map(ClientId) {
        world.client_states.borrow_mut().push(ClientState::default());
        let host = SimulatedHost::new(world.clone(), id, random.fork(), true);
        match scenario.settings(world.profile.nodes) {
            Ok(settings) => fleet.clients.push(Rc::new(plan.apply_to(Client::new(host, settings)))),
            Err(error) => world.violate(Invariant::OverloadFailure, error.to_string()),
        }
    }
    match scenario.incident {
        Incident::Stall { duration, everywhere } => fleet.read_through_stall(duration, everywhere),
        Incident::MassStart { duration } => fleet.start_together(duration),
    }
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();
    let found = world.history.borrow().violations.clone();
    (world, found)
}

struct Fleet {
    world: Rc<World>,
    scenario: Scenario,
    clients: Vec<Rc<Client<SimulatedHost>>>,
    /// The number of reads that haven't ended.
    unfinished: Rc<Cell<u32>>,
}

impl Fleet {
    fn read_through_stall(&self, duration: Duration, everywhere: bool) {
        let world = &self.world;
        self.set_service_time(Duration::from_secs(1) / CAPACITY_PER_SECOND);
        self.read(URI, self.scenario.clients, WARM_UP_INTERVAL);

        let start = world.now();
        let stalled = if everywhere { world.profile.nodes } else { 1 };
        world.cluster.borrow_mut().nodes.iter_mut().take(stalled).for_each(|node| node.queue.stall(start, duration));
        let reads = READS_PER_SECOND * LOAD_DURATION.as_secs() as u32;
        self.read(self.scenario.uri, reads, Duration::from_secs(1) / READS_PER_SECOND);

        let end = start.saturating_add(LOAD_DURATION);
        let backlog = world.cluster.borrow().nodes.iter().map(|node| node.queue.backlog(end)).max().unwrap_or_default();
        if backlog > MAX_FINAL_BACKLOG {
            // Reads that fall back through a load balancer may reach the stalled node again, so its queue shrinks slowly.
            let is_recovering = backlog < duration / 2;
            let invariant = if is_recovering { Invariant::SlowRecovery } else { Invariant::AddedLoad };
            world.violate(invariant, format!("a node is {backlog:?} behind when the load ends"));
        }
        // On a cluster, a read may also fall back to a standby.
        let requests = self.count_requests(|sent| sent.at >= start && sent.reads_secret());
        if self.scenario.layout == Layout::OneNode && requests > reads {
            world.violate(Invariant::AddedLoad, format!("{reads} reads took {requests} requests"));
        }
    }

    fn start_together(&self, duration: Duration) {
        let clients = self.scenario.clients;
        self.set_service_time(duration / clients);
        self.read(self.scenario.uri, clients, Duration::ZERO);
        let logins = self.count_requests(|sent| sent.request_line.ends_with("/login"));
        if logins != clients {
            self.world.violate(Invariant::AddedLoad, format!("{clients} clients sent {logins} logins"));
        }
    }

    fn set_service_time(&self, time: Duration) {
        self.world.cluster.borrow_mut().nodes.iter_mut().for_each(|node| node.queue.service_time = time);
    }

    /// Starts `count` reads of `uri`, one per `interval` and by each client in turn, and runs them to their end.
    fn read(&self, uri: &'static str, count: u32, interval: Duration) {
        self.unfinished.set(count);
        let expected_error = (uri == MISSING).then_some(Code::SecretNotFound);
        for (index, client) in (0..count).zip(self.clients.iter().cloned().cycle()) {
            let world = self.world.clone();
            let unfinished = self.unfinished.clone();
            self.world.executor.spawn(async move {
                world.clock.sleep(interval * index).await;
                if let Err(error) = client.read(uri).await
                    && Some(error.code()) != expected_error
                {
                    world.violate(Invariant::OverloadFailure, format!("read {index}: {error}"));
                }
                unfinished.set(unfinished.get() - 1);
            });
        }
        while self.unfinished.get() > 0 && self.world.executor.turn(HORIZON) {}
        if self.unfinished.get() > 0 {
            self.world.violate(Invariant::OverloadFailure, "a read never ended".to_owned());
        }
    }

    fn count_requests(&self, matches: impl Fn(&Sent) -> bool) -> u32 {
        self.world.history.borrow().sent.iter().map(|sent| u32::from(matches(sent))).sum()
    }
}
