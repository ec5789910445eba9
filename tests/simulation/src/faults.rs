//! Fault injection, and the elections that faults trigger.

use std::rc::Rc;
use std::time::Duration;

use crate::cluster::node::{LeaderView, Node, ProcessState, Storm};
use crate::random::Random;
use crate::tally::{Event, Fault};
use crate::world::World;
use crate::{balancer, foreign};

/// Injects faults until the cluster is healed.
pub(crate) async fn inject(world: Rc<World>, mut random: Random) {
    // Per-request faults and faults that a client's script triggers are injected elsewhere.
    let timed = |fault: &Fault| {
        !matches!(
            fault,
            Fault::LostRequest
                | Fault::LostResponse
                | Fault::LateExecution
                | Fault::LostForward
                | Fault::Duplicate
                | Fault::DuplicateResponse
                | Fault::TruncatedBody
                | Fault::Cancelled
                | Fault::ExternalFailure
                | Fault::Restart
                | Fault::Resume
        )
    };
    let all: Vec<_> = Fault::ALL.iter().copied().filter(timed).collect();
    let weight = |fault: &Fault| world.profile.weight(*fault);
    loop {
        let pause = random.millis(50, world.profile.fault_pause);
        world.clock.sleep(pause).await;
        if world.healed.get() {
            return;
        }
        let Some(fault) = random.weighted(all.iter().map(weight)).and_then(|i| all.get(i)) else { return };
        inject_one(&world, &mut random, *fault).await;
    }
}

async fn inject_one(world: &Rc<World>, random: &mut Random, fault: Fault) {
    let (count, leader) = {
        let cluster = world.cluster.borrow();
        (cluster.nodes.len(), cluster.leader)
    };
    // Favour the leader, where faults do the most damage.
    let node_id = leader.filter(|_| random.chance(0.5)).unwrap_or_else(|| random.index(count));
    let brief = random.millis(200, 6000);
    match fault {
        Fault::Crash => begin(world, fault, node_id, brief, crash, World::start),
        Fault::CrashAtCommit => {
            change(world, leader.unwrap_or(node_id), |node| node.dies_at_commit = true);
        }
        Fault::NodePartition => {
            let forwards = random.chance(0.3);
            begin(world, fault, node_id, brief, move |world, node_id| isolate(world, node_id, forwards), join);
        }
        Fault::CutOffStandby => cut_off_standby(world, random),
        Fault::ClientPartition => cut_off_clients(world, node_id, brief),
        Fault::SlowLink => {
            let slow = random.millis(20, 3000);
            let end = |world: &World, node_id| change(world, node_id, |node| node.slow = Duration::ZERO);
            begin(world, fault, node_id, brief, move |world, node_id| change(world, node_id, |n| n.slow = slow), end);
        }
        Fault::SlowReplication => {
            let lag = random.millis(300, 4000);
            let end = |world: &World, node_id| change(world, node_id, |node| node.lag = Duration::from_millis(80));
            begin(world, fault, node_id, brief, move |world, node_id| change(world, node_id, |n| n.lag = lag), end);
        }
        Fault::StepDown => {
            world.fault(fault);
            step_down(world);
        }
        Fault::Freeze => {
            let long = random.millis(500, 14_000);
            let start = |world: &Rc<World>, node_id| freeze(world, node_id, (5000, 9000));
            begin(world, fault, node_id, long, start, |world, node_id| resume(world, node_id, false));
        }
        // The leader stays frozen until some time after a new one is elected.
        Fault::Deposed => {
            if let Some(leader) = leader {
                // Elect faster than usual, so that clients are still running when the old leader resumes.
                freeze(world, leader, (800, 2500));
                let world = world.clone();
                let more = random.millis(0, 2000);
                world.executor.clone().spawn(async move { depose(&world, leader, more).await });
            }
        }
        Fault::Removed => {
            if Some(node_id) != leader && world.cluster.borrow().nodes.iter().all(|node| node.member) {
                begin(world, fault, node_id, brief * 3, remove, readmit);
            }
        }
        Fault::Sealed => begin(world, fault, node_id, brief, seal, World::start),
        Fault::LatePolicy | Fault::LateMount if Some(node_id) != leader => {
            world.fault(fault);
            let until = world.now().saturating_add(random.millis(50, 1200));
            change(world, node_id, |node| match fault {
                Fault::LatePolicy => node.no_policy = until,
                _ => node.no_mount = until,
            });
        }
        Fault::Quota | Fault::KeyQuota | Fault::Unavailable => {
            world.fault(fault);
            let until = world.now().saturating_add(random.millis(100, 4000));
            let retry_after = random.chance(0.3).then(|| Duration::from_secs(random.between(1, 3)));
            let key = (fault == Fault::KeyQuota).then(|| random.index(world.profile.keys));
            let storm = Storm { until, retry_after, quota: fault != Fault::Unavailable, key };
            let everywhere = random.chance(0.5);
            world.trace(|| format!("FAULT {storm:?} at node {}, everywhere: {everywhere}", node_id + 1));
            for node in (0..count).filter(|node| everywhere || *node == node_id) {
                change(world, node, |node| node.storm = Some(storm));
            }
        }
        Fault::BalancerRestart => {
            world.fault(fault);
            balancer::restart(world, random.millis(50, 2000), random.millis(100, 1000));
        }
        Fault::ClockJump => {
            let mut client_states = world.client_states.borrow_mut();
            let count = client_states.len();
            if let Some(state) = client_states.get_mut(random.index(count)) {
                let jump = i64::try_from(random.between(1, 100_000)).unwrap_or(1);
                let jump = if random.chance(0.5) { jump } else { -jump };
                state.clock += jump;
                if jump > 0 {
                    state.clock_advanced_at = Some(world.now());
                }
                drop(client_states);
                world.trace(|| format!("FAULT a client's wall clock jumps by {jump} s"));
                world.fault(fault);
            }
        }
        Fault::ClientCrash => {
            let mut client_states = world.client_states.borrow_mut();
            let alive: Vec<_> =
                (0..client_states.len()).filter(|i| client_states.get(*i).is_some_and(|state| !state.dead)).collect();
            if let Some(state) = random.pick(&alive).and_then(|i| client_states.get_mut(*i)) {
                state.dead = true;
                drop(client_states);
                world.fault(fault);
            }
        }
        Fault::TokenRevoked => foreign::revoke(world, random),
        fault => foreign::act(world, random, fault),
    }
}

/// Starts a fault at a node and repairs it after `length`.
pub(crate) fn begin(
    world: &Rc<World>,
    fault: Fault,
    node_id: usize,
    length: Duration,
    start: impl FnOnce(&Rc<World>, usize),
    repair: impl FnOnce(&World, usize) + 'static,
) {
    world.fault(fault);
    world.trace(|| format!("FAULT {} at node {} for {} ms", fault.as_str(), node_id + 1, length.as_millis()));
    start(world, node_id);
    let later = world.clone();
    world.executor.spawn(async move {
        later.clock.sleep(length).await;
        repair(&later, node_id);
        let recovery = match fault {
            Fault::Crash => Some(Fault::Restart),
            Fault::Freeze => Some(Fault::Resume),
            _ => None,
        };
        recovery.into_iter().for_each(|fault| later.fault(fault));
    });
}

fn change(world: &World, node_id: usize, change: impl FnOnce(&mut Node)) {
    if let Some(node) = world.cluster.borrow_mut().nodes.get_mut(node_id) {
        change(node);
    }
}

/// Partitions a node from the clients for `length`.
fn cut_off_clients(world: &Rc<World>, node_id: usize, length: Duration) {
    let start = |world: &Rc<World>, node_id| change(world, node_id, |node| node.unreachable = true);
    let repair = |world: &World, node_id| change(world, node_id, |node| node.unreachable = false);
    begin(world, Fault::ClientPartition, node_id, length, start, repair);
}

/// Partitions a standby from a healthy cluster, and changes the secrets. The standby passes health checks and serves
/// its stale data. Requests that it forwards hang at first, and then find no leader.
pub(crate) fn cut_off_standby(world: &Rc<World>, random: &mut Random) {
    let cluster = world.cluster.borrow();
    let Some(leader) = cluster.leader.filter(|_| cluster.nodes.iter().all(Node::votes)) else { return };
    let standbys: Vec<_> = (0..cluster.nodes.len()).filter(|node_id| *node_id != leader).collect();
    drop(cluster);
    let Some(standby) = random.pick(&standbys).copied() else { return };
    let hangs_until = world.now().saturating_add(random.millis(1000, 8000));
    change(world, standby, |node| node.hangs_until = hangs_until);
    let start = |world: &Rc<World>, node_id| isolate(world, node_id, false);
    begin(world, Fault::CutOffStandby, standby, random.millis(3000, 16_000), start, join);
    outdate(world, random);
}

/// Changes the secrets, so that a node that misses the changes is stale even if the clients write nothing. Destroying a
/// version is the harder case, because it doesn't change the number that check-and-set compares.
fn outdate(world: &World, random: &mut Random) {
    if random.chance(0.5) {
        (0..world.profile.keys).for_each(|key| foreign::destroy_newest(world, key));
    } else {
        (0..world.profile.keys * 2).for_each(|_| foreign::act(world, random, Fault::ForeignWrite));
    }
}

/// Crashes a node, and triggers an election if it was the leader.
pub(crate) fn crash(world: &Rc<World>, node_id: usize) {
    let led = world.cluster.borrow().leader == Some(node_id);
    world.crash(node_id);
    if led {
        after_leader(world, (1000, 12_000));
    }
}

/// Schedules the other nodes to notice that the leader is gone and, later, to elect a new one.
fn after_leader(world: &Rc<World>, (least, most): (u64, u64)) {
    let later = world.clone();
    world.executor.spawn(async move {
        let notice = later.draw(|random| random.millis(least / 4, most / 4));
        later.clock.sleep(notice).await;
        later.cluster.borrow_mut().notice_absence();
        loop {
            later.pause(least / 2, most / 2).await;
            if later.cluster.borrow().leader.is_some() {
                return;
            }
            let now = later.now();
            let winner = later.cluster.borrow_mut().elect(now);
            if let Some(winner) = winner {
                later.note(Event::Elected);
                later.trace(|| format!("node {} is elected leader", winner + 1));
                return;
            }
        }
    });
}

fn step_down(world: &Rc<World>) {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    let Some(leader) = cluster.leader else { return };
    cluster.depose(now);
    if let Some(node) = cluster.nodes.get_mut(leader) {
        node.view = LeaderView::NoLeader;
        node.linked = now;
    }
    drop(cluster);
    world.trace(|| format!("node {} steps down", leader + 1));
    after_leader(world, (600, 2800));
}

/// Partitions a node from its peers. An isolated leader steps down after about a second.
fn isolate(world: &Rc<World>, node_id: usize, forwards: bool) {
    let now = world.now();
    world.cluster.borrow_mut().catch_up(node_id, now);
    change(world, node_id, |node| (node.isolated, node.forwards) = (true, forwards));
    let later = world.clone();
    world.executor.spawn(async move {
        later.pause(500, 2000).await;
        let now = later.now();
        let mut cluster = later.cluster.borrow_mut();
        if cluster.node(node_id).is_none_or(|node| !node.isolated) {
            return;
        }
        let led = cluster.depose_if_leader(node_id, now);
        if let Some(node) = cluster.nodes.get_mut(node_id) {
            node.view = LeaderView::NoLeader;
        }
        drop(cluster);
        if led {
            after_leader(&later, (1000, 6000));
        }
    });
}

fn join(world: &World, node_id: usize) {
    let now = world.now();
    change(world, node_id, |node| (node.isolated, node.forwards) = (false, false));
    let mut cluster = world.cluster.borrow_mut();
    if cluster.node(node_id).is_some_and(|node| node.process == ProcessState::Up) {
        cluster.link(node_id, now);
    }
}

/// Pauses a node's process. If it is the leader and stays paused long enough, the others elect a new one.
fn freeze(world: &Rc<World>, node_id: usize, (least, most): (u64, u64)) {
    let now = world.now();
    world.cluster.borrow_mut().catch_up(node_id, now);
    if world.cluster.borrow().node(node_id).is_none_or(|node| node.process != ProcessState::Up) {
        return;
    }
    change(world, node_id, |node| node.process = ProcessState::Frozen);
    let later = world.clone();
    world.executor.spawn(async move {
        later.pause(least, most).await;
        let now = later.now();
        let mut cluster = later.cluster.borrow_mut();
        let away = cluster.node(node_id).is_some_and(|node| node.process == ProcessState::Frozen);
        if away && cluster.leader == Some(node_id) && cluster.has_quorum() {
            cluster.depose(now);
            cluster.notice_absence();
            drop(cluster);
            after_leader(&later, (400, 2000));
        }
    });
}

/// Resumes a frozen node. A leader that was replaced while frozen may keep acting as the leader. If `stubborn` is set,
/// it always does, unless there is already another deposed leader.
fn resume(world: &World, node_id: usize, stubborn: bool) {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    if cluster.node(node_id).is_none_or(|node| node.process != ProcessState::Frozen) {
        return;
    }
    let replaced = cluster.leader != Some(node_id);
    let led = cluster.node(node_id).is_some_and(|node| node.view == LeaderView::Leads);
    if let Some(node) = cluster.nodes.get_mut(node_id) {
        node.process = ProcessState::Up;
    }
    // Allow only one deposed leader at a time; even one is rare on real clusters.
    let another = (0..cluster.nodes.len()).any(|other| other != node_id && cluster.is_deposed(other));
    let notices = another || (!stubborn && world.draw(|random| random.chance(0.74)));
    if !(replaced && led) || notices {
        cluster.link(node_id, now);
    } else {
        drop(cluster);
        world.fault(Fault::Deposed);
        world.trace(|| format!("node {} still believes it is the leader", node_id + 1));
    }
}

async fn depose(world: &Rc<World>, node_id: usize, more: Duration) {
    world.trace(|| format!("FAULT node {} is frozen until a new leader is elected", node_id + 1));
    for _ in 0..100 {
        world.clock.sleep(Duration::from_millis(200)).await;
        let leader = world.cluster.borrow().leader;
        if world.healed.get() || leader.is_some_and(|leader| leader != node_id) {
            break;
        }
    }
    let mut random = world.draw(Random::fork);
    if !world.healed.get() {
        outdate(world, &mut random);
    }
    change(world, node_id, |node| node.yields = random.chance(0.25));
    world.clock.sleep(more).await;
    resume(world, node_id, true);
    // Briefly partition the other nodes, so that clients fail over to the deposed leader.
    let others: Vec<_> = (0..world.cluster.borrow().nodes.len()).filter(|other| *other != node_id).collect();
    if world.healed.get() || !world.draw(|random| random.chance(0.5)) {
        return;
    }
    for other in others {
        let length = world.draw(|random| random.millis(20, 400));
        cut_off_clients(world, other, length);
    }
}

fn remove(world: &Rc<World>, node_id: usize) {
    let now = world.now();
    world.cluster.borrow_mut().catch_up(node_id, now);
    change(world, node_id, |node| (node.member, node.forwards) = (false, true));
}

fn readmit(world: &World, node_id: usize) {
    change(world, node_id, |node| node.member = true);
    join(world, node_id);
}

fn seal(world: &Rc<World>, node_id: usize) {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    cluster.catch_up(node_id, now);
    let led = cluster.depose_if_leader(node_id, now);
    if let Some(node) = cluster.nodes.get_mut(node_id) {
        (node.sealed, node.view) = (true, LeaderView::NoLeader);
    }
    drop(cluster);
    if led {
        after_leader(world, (600, 6000));
    }
}

/// Clears all faults, so that every node is a running member and follows a single leader.
pub(crate) fn heal(world: &Rc<World>) {
    let now = world.now();
    world.healed.set(true);
    world.balancer.borrow_mut().heal();
    let mut cluster = world.cluster.borrow_mut();
    let node_ids = 0..cluster.nodes.len();
    let leader = cluster.leader;
    for node_id in node_ids.clone() {
        cluster.catch_up(node_id, now);
        if let Some(node) = cluster.nodes.get_mut(node_id) {
            // A deposed leader never steps down by itself, so restart it.
            let deposed = node.view == LeaderView::Leads && leader != Some(node_id);
            if node.process == ProcessState::Down || node.sealed || deposed {
                node.starts += 1;
                node.view = LeaderView::NoLeader;
            }
            let mut fresh = Node::new(node.view, node.lag.min(Duration::from_millis(120)));
            (fresh.starts, fresh.applied) = (node.starts, node.applied);
            *node = fresh;
        }
    }
    node_ids.for_each(|node_id| cluster.link(node_id, now));
    if cluster.leader.is_none() {
        cluster.elect(now);
    }
    drop(cluster);
    world.trace(|| "all faults are healed".to_owned());
}
