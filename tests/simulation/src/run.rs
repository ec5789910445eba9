//! Runs and checks a single seed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::{Client, Host};

use crate::checker;
use crate::checker::timeline::Timeline;
use crate::cluster::Cluster;
use crate::cluster::effect::Phase;
use crate::faults;
use crate::history::{Kind, Outcome, Violation};
use crate::leases;
use crate::overload;
use crate::profile::Profile;
use crate::random::Random;
use crate::slow;
use crate::tally::Tally;
use crate::tokens;
use crate::workload::{Script, User, name_of};
use crate::world::World;

/// The maximum time for which faults are injected. The phase ends earlier if the clients finish.
const FAULT_PHASE: Duration = Duration::from_secs(90);
/// How long to wait after healing for all in-flight requests to finish.
const SETTLING: Duration = Duration::from_secs(40);
/// The time allowed for the final operations after healing: the longest client deadline, plus a margin.
const LAST_READS: Duration = Duration::from_secs(35);

#[cfg(feature = "broken-rules")]
pub(crate) use baokit_core::Rule;

/// A core rule that clients can disable. This build has none.
#[cfg(not(feature = "broken-rules"))]
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {}

#[cfg(not(feature = "broken-rules"))]
impl Rule {
    pub(crate) const ALL: &[Self] = &[];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {}
    }
}

/// Run options other than the seed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    /// Whether to run the lease workload instead of the KV workload.
    pub(crate) leases: bool,
    /// Whether to run the slow workload instead.
    pub(crate) slow: bool,
    /// Whether to run the overload workload instead.
    pub(crate) overload: bool,
    /// Whether to run the token workload instead.
    pub(crate) tokens: bool,
    /// The rule that clients disable.
    pub(crate) without: Option<Rule>,
    /// Whether to also check invariants that core isn't expected to uphold yet.
    pub(crate) all: bool,
    /// Whether to record a trace.
    pub(crate) traced: bool,
    /// Whether `destroy` omits its read of the metadata. Some regression seeds need that to reach their failure, because
    /// each request changes the rest of a run.
    pub(crate) unchecked_destroy: bool,
}

impl Plan {
    /// Disables the selected rule in `client`, if any.
    pub(crate) fn apply_to<H: Host>(&self, client: Client<H>) -> Client<H> {
        #[cfg(feature = "broken-rules")]
        if let Some(rule) = self.without {
            return client.without(rule);
        }
        client
    }
}

/// The result of one seed.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) seed: u64,
    /// The fault and event counts.
    pub(crate) tally: Tally,
    /// The name of each violated invariant, with details.
    pub(crate) violations: Vec<(&'static str, String)>,
    /// The trace, if one was requested.
    pub(crate) trace: Vec<String>,
}

/// Runs one seed.
pub(crate) fn run(seed: u64, plan: &Plan) -> Report {
    let mut random = Random::new(seed);
    let profile = Profile::draw(&mut random);
    let (world, violations) = if plan.leases {
        leases::play(profile.without_kv_faults(), random, plan)
    } else if plan.slow {
        slow::play(profile, random, plan)
    } else if plan.overload {
        overload::play(profile, random, plan)
    } else if plan.tokens {
        tokens::play(profile, random, plan)
    } else {
        play(profile, random, plan)
    };
    Report {
        seed,
        tally: world.tally.borrow().clone(),
        violations: violations.into_iter().map(|found| (found.invariant.as_str(), found.text)).collect(),
        trace: world.take_trace(),
    }
}

/// Simulates a profile and checks the history.
pub(crate) fn play(profile: Profile, mut random: Random, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
    let mut cluster = Cluster::new(profile.era, profile.nodes, profile.lease, random.fork());
    if profile.may_patch {
        cluster.grant_patch();
    }
    let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
    world.trace(|| format!("{:?}", world.profile));
    let mut scripts = Vec::new();
    let mut users = Vec::new();
    for profile in world.profile.clients.clone() {
        let left = Cell::new(profile.tasks * profile.operations);
        let script = Rc::new(Script { profile, left });
        if let Some(user) = begin(&world, &script, plan, &mut random) {
            users.push(user);
            scripts.push(script);
        }
    }
    world.executor.spawn(faults::inject(world.clone(), random.fork()));
    let busy = |world: &World| world.client_states.borrow().iter().any(|state| state.running > 0);
    while busy(&world) && world.executor.turn(FAULT_PHASE) {
        replace_dead_clients(&world, &mut users, &mut scripts, plan, &mut random);
    }
    faults::heal(&world);
    let settled = world.now().saturating_add(SETTLING);
    while world.executor.turn(settled) {
        replace_dead_clients(&world, &mut users, &mut scripts, plan, &mut random);
    }
    world.clock.pass(settled);
    let spare = world.profile.clients.first().and_then(|profile| User::new(&world, profile, plan, random.fork()));
    finish(&world, spare.as_ref());
    // Long-running clients and a new one must all read the same state.
    for user in users.iter().cloned().chain(spare) {
        let world = user.world.clone();
        world.executor.clone().spawn(async move {
            // Skip spare keys that were never written.
            let profile = &user.world.profile;
            let is_used = |key: &usize| *key < profile.all_keys() || user.world.is_written(&name_of(*key));
            for key in (0..profile.keys_and_spares()).filter(is_used) {
                for (before, kind) in [Kind::Read, Kind::Versions, Kind::Read].into_iter().enumerate() {
                    user.perform(kind, key, Some(before)).await;
                }
            }
        });
    }
    let end = world.now().saturating_add(SETTLING).saturating_add(LAST_READS);
    while world.executor.turn(end) {}
    world.clock.pass(end);
    let found = checker::check(&world, plan.all);
    // Break the reference cycle between the world and its tasks.
    world.executor.clear();
    (world, found)
}

/// Resumes all unfinished rotations with the client `by`, and runs the simulation until they end.
fn finish(world: &Rc<World>, by: Option<&Rc<User>>) {
    let left: Vec<_> = {
        let (cluster, history) = (world.cluster.borrow(), world.history.borrow());
        let timeline = Timeline::new(&cluster.log);
        let last = cluster.log.len().saturating_sub(1);
        let open = |key: &usize| {
            let name = name_of(*key);
            let record = timeline.record(&name, last).filter(|record| record.phase == Phase::Begun)?;
            let recorded = history.rotations(&name).map(|(recorded, _)| recorded).find(|it| it.id() == record.id)?;
            Some((*key, recorded.clone()))
        };
        (0..world.profile.all_keys()).filter_map(|key| open(&key)).collect()
    };
    if left.is_empty() {
        return;
    }
    let Some(user) = by.cloned() else { return };
    world.executor.spawn(async move {
        for (key, recorded) in left {
            user.finish(&recorded, key).await;
        }
    });
    let end = world.now().saturating_add(SETTLING).saturating_add(LAST_READS);
    while world.executor.turn(end) {}
    // Let every standby catch up.
    world.clock.pass(world.now().saturating_add(Duration::from_secs(1)));
}

fn begin(world: &Rc<World>, script: &Rc<Script>, plan: &Plan, random: &mut Random) -> Option<Rc<User>> {
    let user = User::new(world, &script.profile, plan, random.fork())?;
    user.clone().start(script);
    Some(user)
}

/// Kills the tasks of crashed clients and starts new clients to continue their scripts.
fn replace_dead_clients(
    world: &Rc<World>,
    users: &mut Vec<Rc<User>>,
    scripts: &mut Vec<Rc<Script>>,
    plan: &Plan,
    random: &mut Random,
) {
    let died = |world: &World| world.client_states.borrow().iter().position(|state| state.dead && !state.is_replaced);
    while let Some(client_id) = died(world) {
        let tasks = world.client_states.borrow_mut().get_mut(client_id).map(|state| {
            (state.is_replaced, state.running) = (true, 0);
            std::mem::take(&mut state.tasks)
        });
        tasks.into_iter().flatten().for_each(|task| world.executor.kill(task));
        world.trace(|| format!("client {client_id} is dead"));
        let unfinished: Vec<_> = {
            let history = world.history.borrow();
            let mine = history.operations.iter().enumerate();
            mine.filter(|(_, op)| op.client.0 == client_id && op.end.is_none()).map(|(id, _)| id).collect()
        };
        unfinished.into_iter().for_each(|id| world.end(crate::history::OpId(id), Outcome::Cancelled));
        let Some(at) = users.iter().position(|user| user.id.0 == client_id) else { continue };
        users.remove(at);
        let script = scripts.remove(at);
        if let Some(user) = begin(world, &script, plan, random) {
            users.push(user);
            scripts.push(script);
        }
    }
}
