//! Runs one cell of the matrix: many clients, and a leader of limited capacity that stalls once.

use std::cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::uri::Provider;
use baokit_core::{Client, Result, Settings};

use super::Cell;
use super::source::Source;
use crate::cluster::queue::Queue;
use crate::cluster::{Cluster, Era};
use crate::history::ClientId;
use crate::network::SimulatedHost;
use crate::overload::Layout;
use crate::profile::Profile;
use crate::random::Random;
use crate::world::{ClientState, World};

/// The capacity of a node: three requests a second.
const SERVICE_TIME: Duration = Duration::from_millis(333);

/// The time in which the clients start and settle. The nodes' capacity is unlimited until then.
const WARM_UP: Duration = Duration::from_secs(120);

/// The time before the stall in which the load is measured.
const MEASUREMENT: Duration = Duration::from_secs(60);

/// A cell has recovered if, in this many seconds at the end of its run, no call fails and the leader's queue empties.
const FINAL_SECONDS: u32 = 30;

/// What a cell's run has shown.
#[derive(Debug)]
pub(super) struct Outcome {
    /// The share of the leader's capacity that the clients use before the stall.
    pub(super) load: f64,
    /// The leader's shortest queue in the final seconds.
    pub(super) backlog: Duration,
    pub(super) has_recovered: bool,
}

pub(super) struct Fleet {
    pub(super) world: Rc<World>,
    cell: Cell,
    last_failure: cell::Cell<Duration>,
}

/// Runs `cell`. Its clients get twice as long to recover as plain ones need, and one more minute for paused jobs.
pub(super) fn run(cell: Cell, seed: u64) -> Outcome {
    let fleet = Rc::new(Fleet::new(cell, seed));
    let world = &fleet.world;
    fleet.start();
    fleet.run_for(WARM_UP);

    world.cluster.borrow_mut().nodes.iter_mut().for_each(|node| node.queue.service_time = SERVICE_TIME);
    fleet.run_for(MEASUREMENT);
    let load = fleet.leader_queue().work.div_duration_f64(MEASUREMENT);

    if let Some(leader) = world.cluster.borrow_mut().nodes.first_mut() {
        leader.queue.stall(world.now(), cell.stall);
    }
    // Plain clients send the same load throughout, so the spare capacity drains the queue.
    let plain_recovery = cell.stall.div_f64((1.0 - load).max(0.1));
    fleet.run_for(2 * plain_recovery + Duration::from_secs(60));

    let expected_by = world.now();
    let mut backlog = Duration::MAX;
    for _ in 0..FINAL_SECONDS {
        fleet.run_for(Duration::from_secs(1));
        backlog = backlog.min(fleet.leader_queue().backlog(world.now()));
    }
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();
    let has_recovered = backlog <= SERVICE_TIME && fleet.last_failure.get() <= expected_by;
    Outcome { load, backlog, has_recovered }
}

impl Fleet {
    fn new(cell: Cell, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let nodes = if cell.layout == Layout::OneNode { 1 } else { 3 };
        let mut profile = Profile::draw(&mut random);
        profile.era = Era::Indexed;
        profile.nodes = nodes;
        let mut cluster = Cluster::new(profile.era, nodes, cell.source.token_ttl(), random.fork());
        cluster.configure(Source::set_up());
        let world = Rc::new(World::new(profile, cluster, random, false));
        world.healed.set(true);
        Self { world, cell, last_failure: cell::Cell::default() }
    }

    /// Starts the applications, spread evenly over their period.
    fn start(self: &Rc<Self>) {
        let (clients, period) = self.cell.source.load();
        for number in 0..clients {
            let fleet = self.clone();
            self.world.executor.spawn(async move {
                fleet.world.clock.sleep(period * number / clients).await;
                if fleet.cell.source.run(fleet.clone(), number).await.is_err() {
                    // The application has stopped, so it never recovers.
                    fleet.last_failure.set(Duration::MAX);
                }
            });
        }
    }

    fn leader_queue(&self) -> Queue {
        self.world.cluster.borrow().node(0).map(|leader| leader.queue.clone()).unwrap_or_default()
    }

    fn run_for(&self, duration: Duration) {
        let end = self.world.now() + duration;
        while self.world.executor.turn(end) {}
        self.world.clock.pass(end);
    }

    pub(super) fn new_client(&self) -> Result<Client<SimulatedHost>> {
        let world = &self.world;
        let id = ClientId(world.client_states.borrow().len());
        world.client_states.borrow_mut().push(ClientState::default());
        let host = SimulatedHost::new(world.clone(), id, world.draw(Random::fork), true);
        let settings = Settings::builder(Provider::OpenBao).urls(self.cell.layout.urls(world.profile.nodes));
        Ok(Client::new(host, self.cell.source.configure(settings.timeout(self.cell.timeout))?.build()?))
    }

    /// Starts `call` once per `period`, each time in its own task.
    pub(super) async fn repeat<S: 'static, T>(
        self: &Rc<Self>,
        period: Duration,
        subject: S,
        call: impl AsyncFn(&S) -> Result<T> + 'static,
    ) {
        let shared = Rc::new((self.clone(), subject, call));
        loop {
            let shared = shared.clone();
            self.world.executor.spawn(async move {
                let (fleet, subject, call) = &*shared;
                fleet.record(&call(subject).await);
            });
            self.world.clock.sleep(period).await;
        }
    }

    pub(super) fn record<T>(&self, result: &Result<T>) {
        if result.is_err() {
            self.last_failure.set(self.last_failure.get().max(self.world.now()));
        }
    }
}
