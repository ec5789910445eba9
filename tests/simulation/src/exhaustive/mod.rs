//! The exhaustive search: one change beside one action of another client, with every placement of a few faults.
//!
//! A fault changes which requests follow it. So the search runs a schedule, counts its requests, and extends it with
//! each event at each later request. Latencies, and a node's choice between equivalent errors, aren't varied.

pub(crate) mod schedule;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use baokit_core::config::Consistency;

use crate::balancer::Balancing;
use crate::checker;
use crate::cluster::{Cluster, Era};
use crate::history::{Invariant, Kind, Transfer, Violation};
use crate::profile::{ClientProfile, Profile};
use crate::random::Random;
use crate::run::Plan;
use crate::workload::{User, name_of};
use crate::world::World;
use schedule::{Event, Events, Rival, Schedule};

/// The rules whose absence a search with one fault must reveal, and the invariant that is then violated.
pub(crate) const RULES: [(&str, &str); 2] =
    [("carried-keys-are-confirmed", "stale-base"), ("mismatch-is-resolved", "duplicate-version")];

const NODES: usize = 3;
const DEADLINE: Duration = Duration::from_secs(30);

/// A change that sends more requests is stuck in a loop, and extending its schedule would take hours.
const MAX_REQUESTS: usize = 100;

/// Long enough for every standby to catch up.
const SETTLING: Duration = Duration::from_secs(1);

/// A cluster, a client, its change, and the other client's action.
#[derive(Clone, Debug)]
struct Scenario {
    era: Era,
    knows_nodes: bool,
    may_patch: bool,
    change: Kind,
    rival: Rival,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) schedules: u64,
    /// The number of schedules that violate each invariant.
    pub(crate) violations: BTreeMap<&'static str, u64>,
    /// The trace of one such schedule.
    pub(crate) trace: Vec<String>,
}

/// Runs every schedule with up to `faults` faults, on `threads` threads.
pub(crate) fn search(faults: usize, threads: usize, plan: &Plan) -> Findings {
    let scenarios = Mutex::new(Scenario::all());
    let findings = Mutex::new(Findings::default());
    let next = || scenarios.lock().unwrap_or_else(PoisonError::into_inner).pop();
    let work = || {
        while let Some(scenario) = next() {
            scenario.explore(&mut Vec::new(), faults, plan, &findings);
        }
    };
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    findings.into_inner().unwrap_or_else(PoisonError::into_inner)
}

impl Scenario {
    fn all() -> Vec<Self> {
        let moves = Kind::Transfer(Transfer { from: name_of(0), pin: None, overwrite: false, moves: true });
        let mut changes = vec![(moves, false)];
        for change in [Kind::WriteFragment, Kind::RotateFragment, Kind::Patch] {
            changes.extend([(change.clone(), false), (change, true)]);
        }
        let mut all = Vec::new();
        for era in [Era::Indexed, Era::Unindexed] {
            for knows_nodes in [false, true] {
                for rival in [Rival::Destroy, Rival::Write] {
                    let scenario = |(change, may_patch)| Self { era, knows_nodes, may_patch, change, rival };
                    all.extend(changes.iter().cloned().map(scenario));
                }
            }
        }
        all
    }

    /// Runs the schedule `events`, and every schedule that extends it with up to `faults` more faults.
    fn explore(&self, events: &mut Events, faults: usize, plan: &Plan, findings: &Mutex<Findings>) {
        let (world, mut violations) = self.play(events, plan);
        let requests = world.schedule.take().map_or(0, |schedule| schedule.position);
        drop(world);
        if requests > MAX_REQUESTS {
            let text = format!("the change sent {requests} requests");
            violations.push(Violation { invariant: Invariant::NeverSettles, text });
        }
        self.record(events, &violations, plan, &mut findings.lock().unwrap_or_else(PoisonError::into_inner));
        if requests > MAX_REQUESTS {
            return;
        }
        let last = events.last().copied();
        let choices = self.choices(events, faults);
        for position in last.map_or(0, |(position, _)| position)..=requests {
            for &event in &choices {
                let is_in_order = last.is_none_or(|(at, earlier)| at < position || event.may_follow(earlier));
                if is_in_order && (position > 0 || !event.needs_request()) {
                    events.push((position, event));
                    self.explore(events, faults - usize::from(event.is_fault()), plan, findings);
                    events.pop();
                }
            }
        }
    }

    /// Returns the events that can extend a schedule.
    fn choices(&self, events: &Events, faults: usize) -> Vec<Event> {
        let mut choices = Vec::new();
        if events.iter().all(|(_, event)| event.is_fault()) {
            choices.push(Event::Rival(self.rival));
        }
        if faults > 0 {
            choices.extend([Event::Pause, Event::LoseResponse, Event::Kill]);
            choices.extend((0..NODES).filter(|_| !self.knows_nodes).map(Event::Pick));
        }
        choices
    }

    fn record(&self, events: &Events, violations: &[Violation], plan: &Plan, findings: &mut Findings) {
        findings.schedules += 1;
        for violation in violations {
            *findings.violations.entry(violation.invariant.as_str()).or_default() += 1;
        }
        if !violations.is_empty() && findings.trace.is_empty() {
            findings.trace = self.play(events, &Plan { traced: true, ..plan.clone() }).0.take_trace();
            findings.trace.push(format!("{self:?} fails with {events:?}:"));
            findings.trace.extend(violations.iter().map(|violation| format!("  {}", violation.text)));
        }
    }

    /// Runs the change on a client that has read the secret before, and checks the history.
    fn play(&self, events: &Events, plan: &Plan) -> (Rc<World>, Vec<Violation>) {
        let mut random = Random::new(1);
        let mut profile = Profile::calm(self.era, NODES);
        profile.keys = 2;
        profile.balancing = Balancing::PerConnection;
        let mut cluster = Cluster::new(self.era, NODES, profile.lease, random.fork());
        if self.may_patch {
            cluster.grant_patch();
        }
        let world = Rc::new(World::new(profile, cluster, random.fork(), plan.traced));
        schedule::write(&world, "first");
        if let Some(user) = User::new(&world, &self.client(), plan, random.fork()) {
            let (change, events) = (self.change.clone(), events.clone());
            world.executor.spawn(async move {
                let world = &user.world;
                user.perform(Kind::Read, 0, None).await;
                world.clock.sleep(SETTLING).await;
                world.schedule.replace(Some(Schedule { events, position: 0 }));
                schedule::apply_due(world, user.id);
                let key = usize::from(matches!(change, Kind::Transfer(_)));
                user.perform(change, key, None).await;
            });
        }
        let end = DEADLINE * 3;
        while world.executor.turn(end) {}
        world.clock.pass(end);
        let violations = checker::check(&world, plan.all);
        // Break the reference cycle between the world and its tasks.
        world.executor.clear();
        (world, violations)
    }

    const fn client(&self) -> ClientProfile {
        ClientProfile {
            knows_nodes: self.knows_nodes,
            logs_in: true,
            deadline: DEADLINE,
            max_concurrent: 50,
            wakes_across_tasks: true,
            consistency: Consistency::Leader,
            latency: Duration::ZERO,
            tasks: 1,
            operations: 1,
        }
    }
}
