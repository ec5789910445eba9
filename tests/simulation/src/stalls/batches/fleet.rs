//! Runs one cell: calls on many secrets start at a fixed rate, and the leader stalls once.

use std::cell::{self, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core::uri::Provider;
use baokit_core::{Client, Result, Settings};
use serde_json::json;

use super::{Call, Cell, Clients, Counts, Distance, Row};
use crate::cluster::{Cluster, Era, FIXED};
use crate::history::ClientId;
use crate::network::SimulatedHost;
use crate::overload::Layout;
use crate::profile::Profile;
use crate::random::Random;
use crate::slow::link::{Delays, Link};
use crate::world::{ClientState, World};

const FOLDER: &str = "openbao+kv2://secret/tree";
const SECRETS: u32 = 30;
const CONNECTED_CLIENTS: u32 = 8;

/// The capacity of a node: 50 requests a second. A slower node would never count as near.
const SERVICE_TIME: Duration = Duration::from_millis(20);

/// The time between two calls, which use half of that capacity.
const CALL_INTERVAL: Duration = Duration::from_millis(1200);

/// The round trip to a distant server.
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// The time that the clients get to recover, beyond what clients without retries need.
const GRACE: Duration = Duration::from_secs(15);

/// A cell has recovered if this many calls at the end of its run succeed.
const FINAL_CALLS: u32 = 4;

struct Fleet {
    world: Rc<World>,
    cell: Cell,
    /// The link of each client so far.
    links: RefCell<Vec<Link>>,
    /// The connected clients, which take turns.
    clients: RefCell<Vec<Rc<Client<Link>>>>,
    /// Whether each call has succeeded, in the order of their starts.
    successes: RefCell<Vec<bool>>,
    running: cell::Cell<u32>,
}

/// Runs `cell`. The number of calls depends only on the length of its stall.
pub(super) fn run(cell: Cell, seed: u64) -> Counts {
    let fleet = Rc::new(Fleet::new(cell, seed));
    let world = &fleet.world;
    if let Row(_, Clients::Connected, _) = cell.row {
        // A client looks up its token during its second call.
        fleet.spawn_calls(2 * CONNECTED_CLIENTS);
        fleet.finish_calls();
    }
    world.cluster.borrow_mut().nodes.iter_mut().for_each(|node| node.queue.service_time = SERVICE_TIME);
    let connections_before = fleet.connections();

    // At half the capacity, the queue is gone twice the stall's length after it began.
    let calls = (2 * cell.stall + GRACE).div_duration_f64(CALL_INTERVAL) as u32 + FINAL_CALLS;
    fleet.spawn_calls(calls);
    // A walk lists its root alone, so an earlier stall would miss its widest round.
    fleet.run_until_first_subfolder();
    let requests_before_stall = fleet.leader_requests();
    if let Some(leader) = world.cluster.borrow_mut().nodes.first_mut() {
        leader.queue.stall(world.now(), cell.stall);
    }
    fleet.run_for(cell.stall);
    let requests_in_stall = fleet.leader_requests() - requests_before_stall;
    fleet.finish_calls();
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();

    let successes = fleet.successes.take();
    let has_recovered = successes.iter().rev().take(FINAL_CALLS as usize).all(|&is_ok| is_ok);
    Counts {
        calls,
        failed_calls: successes.iter().map(|&is_ok| u32::from(!is_ok)).sum(),
        requests: fleet.requests().iter().sum(),
        requests_in_stall,
        connections: fleet.connections() - connections_before,
        uncured: u32::from(!has_recovered),
    }
}

impl Fleet {
    fn new(cell: Cell, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let mut profile = Profile::draw(&mut random);
        profile.era = Era::Indexed;
        profile.nodes = if cell.layout == Layout::OneNode { 1 } else { 3 };
        let mut cluster = Cluster::new(profile.era, profile.nodes, 3600, random.fork());
        let body = json!({"data": {"key": "value"}}).to_string();
        cluster.configure((0..SECRETS).map(|number| (format!("secret/data/tree/{number}/app"), body.clone())));
        let world = Rc::new(World::new(profile, cluster, random, false));
        world.healed.set(true);
        Self {
            world,
            cell,
            links: RefCell::default(),
            clients: RefCell::default(),
            successes: RefCell::default(),
            running: cell::Cell::default(),
        }
    }

    /// Schedules `count` calls. Each starts on time, even if its client's previous one still waits.
    fn spawn_calls(self: &Rc<Self>, count: u32) {
        self.running.set(count);
        self.successes.replace(vec![false; count as usize]);
        for number in 0..count {
            let fleet = self.clone();
            self.world.executor.spawn(async move {
                fleet.world.clock.sleep(CALL_INTERVAL * number).await;
                let is_ok = fleet.call(number).await.is_ok();
                if let Some(success) = fleet.successes.borrow_mut().get_mut(number as usize) {
                    *success = is_ok;
                }
                fleet.running.update(|count| count - 1);
            });
        }
    }

    async fn call(&self, number: u32) -> Result<()> {
        let Row(call, clients, _) = self.cell.row;
        let client = match clients {
            Clients::Connected => self.connected_client(number % CONNECTED_CLIENTS)?,
            Clients::New => Rc::new(self.new_client()?),
        };
        match call {
            Call::ReadMany => {
                let uris: Vec<_> = (0..SECRETS).map(|number| format!("{FOLDER}/{number}/app")).collect();
                client.read_many(&uris).await?.into_iter().try_for_each(|result| result.map(drop))
            }
            Call::Walk => {
                let mut walk = client.walk(FOLDER)?;
                while walk.next(&client).await?.is_some() {}
                Ok(())
            }
            Call::Scan => client.kv2_scan("secret", "tree").await.map(drop),
        }
    }

    /// Returns the client with this `number`, which its first call creates.
    fn connected_client(&self, number: u32) -> Result<Rc<Client<Link>>> {
        if let Some(client) = self.clients.borrow().get(number as usize) {
            return Ok(client.clone());
        }
        let client = Rc::new(self.new_client()?);
        self.clients.borrow_mut().push(client.clone());
        Ok(client)
    }

    fn new_client(&self) -> Result<Client<Link>> {
        let world = &self.world;
        let id = ClientId(world.client_states.borrow().len());
        world.client_states.borrow_mut().push(ClientState::default());
        let link =
            Link::new(world.clone(), SimulatedHost::new(world.clone(), id, world.draw(Random::fork), true), true);
        if let Row(_, _, Distance::Far) = self.cell.row {
            // TCP and TLS take one round trip each.
            link.slow_down(Delays { connect: 2 * ROUND_TRIP, round_trip: ROUND_TRIP, ..Delays::NONE });
        }
        self.links.borrow_mut().push(link.clone());
        let settings = Settings::builder(Provider::OpenBao).urls(self.cell.layout.urls(world.profile.nodes));
        Ok(Client::new(link, settings.token(FIXED).allowed_mounts(["secret"]).timeout(self.cell.timeout).build()?))
    }

    /// Returns how many requests each node has queued since its capacity was limited. The leader is first.
    fn requests(&self) -> Vec<u32> {
        let cluster = self.world.cluster.borrow();
        cluster.nodes.iter().map(|node| node.queue.work.div_duration_f64(SERVICE_TIME).round() as u32).collect()
    }

    fn leader_requests(&self) -> u32 {
        self.requests().first().copied().unwrap_or_default()
    }

    fn connections(&self) -> u32 {
        self.links.borrow().iter().map(Link::connections).sum()
    }

    /// Runs until a client sends a request for the first subfolder, or for its secret.
    fn run_until_first_subfolder(&self) {
        let world = &self.world;
        let earlier = world.history.borrow().sent.len();
        let is_sent = || world.history.borrow().sent.iter().skip(earlier).any(|it| it.request_line.contains("/tree/0"));
        while !is_sent() && self.running.get() > 0 && world.executor.turn(Duration::MAX) {}
    }

    /// Runs until every call has returned, which its timeout ensures.
    fn finish_calls(&self) {
        while self.running.get() > 0 {
            self.run_for(CALL_INTERVAL);
        }
    }

    fn run_for(&self, duration: Duration) {
        let end = self.world.now() + duration;
        while self.world.executor.turn(end) {}
        self.world.clock.pass(end);
    }
}
