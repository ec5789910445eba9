//! Interrupts a recorded rotation at every step (each request lost, each response lost, the future dropped at each
//! poll), alone and with a second rotator starting at any step, and checks that it creates exactly one version.

use std::rc::Rc;
use std::time::Duration;

use crate::checker;
use crate::cluster::effect::Effect;
use crate::cluster::{Cluster, Era};
use crate::history::{Kind, OpId, Outcome};
use crate::network::Delivery;
use crate::profile::{ClientProfile, Profile};
use crate::random::Random;
use crate::rotations::Recorded;
use crate::run::Plan;
use crate::workload::User;
use crate::world::World;

const KEY: usize = 0;
/// The rotation that is interrupted. Operation 0 creates the secret.
const ROTATION: OpId = OpId(1);
/// Longer than any lease in these tests.
const LEASE: Duration = Duration::from_secs(45);

/// A test scenario: the kind of rotation, how it is interrupted, and whether another rotation competes with it.
#[derive(Clone, Copy, Debug)]
struct Case {
    era: Era,
    given: bool,
    applied: bool,
    /// The index of the request to disrupt, and how to deliver it.
    delivery: Option<(usize, Delivery)>,
    /// The poll at which the caller drops the future.
    dropped_at: Option<u64>,
    /// If set, a second rotator starts after the first has sent this many requests.
    second_after: Option<usize>,
    /// Whether to start a new rotation after the lease expires, instead of resuming the interrupted one.
    is_abandoned: bool,
}

/// The outcomes and version counts from running a [`Case`].
struct CaseResult {
    /// Whether the planned interruption happened.
    was_interrupted: bool,
    first: Outcome,
    second: Option<Outcome>,
    last: Outcome,
    /// The number of versions created by all rotations, and by the interrupted one.
    versions: usize,
    own: usize,
}

pub(super) fn user(world: &Rc<World>, seed: u64) -> Rc<User> {
    let profile = ClientProfile {
        consistency: baokit_core::config::Consistency::Leader,
        latency: Duration::ZERO,
        knows_nodes: true,
        logs_in: false,
        deadline: Duration::from_secs(12),
        max_concurrent: 50,
        wakes_across_tasks: true,
        tasks: 1,
        operations: 1,
    };
    User::new(world, &profile, &Plan::default(), Random::new(seed)).unwrap()
}

async fn perform(user: &User, kind: Kind) -> Outcome {
    let id = user.world.history.borrow().operations.len();
    user.perform_with_faults(kind, KEY, None, None, None).await;
    user.world.history.borrow().operations[id].outcome.clone()
}

fn requests(world: &World, op: OpId) -> usize {
    world.history.borrow().sent.iter().filter(|sent| sent.op == Some(op)).count()
}

fn begin(user: &User, case: &Case) -> Recorded {
    Recorded::begin(&user.client, case.given, false, case.applied)
}

fn play(case: Case) -> CaseResult {
    let mut random = Random::new(5);
    let cluster = Cluster::new(case.era, 3, 3600, random.fork());
    let world = Rc::new(World::new(Profile::calm(case.era, 3), cluster, random.fork(), false));
    let [first, second, third] = [1, 2, 3].map(|seed| user(&world, seed));
    let rotation = begin(&first, &case);
    world.planned.set(case.delivery.map(|(request, delivery)| (ROTATION, request, delivery)));
    let (resumed, work) = (rotation.clone(), rotation.clone());
    let other = world.clone();
    world.executor.spawn(async move {
        perform(&first, Kind::Put { cas: Some(0) }).await;
        first.perform_with_faults(Kind::Recorded(work), KEY, None, case.dropped_at, None).await;
    });
    let ended = |world: &World, op: OpId| world.history.borrow().get(op).is_some_and(|op| op.end.is_some());
    world.executor.spawn(async move {
        if let Some(after) = case.second_after {
            while requests(&other, ROTATION) < after && !ended(&other, ROTATION) {
                other.clock.sleep(Duration::from_millis(1)).await;
            }
            perform(&second, Kind::Recorded(begin(&second, &case))).await;
        }
        while !ended(&other, ROTATION) {
            other.clock.sleep(Duration::from_millis(20)).await;
        }
        if case.is_abandoned {
            other.clock.sleep(LEASE).await;
            perform(&third, Kind::Recorded(begin(&third, &case))).await;
        } else {
            // A rotation interrupted before it recorded its intent can't be resumed, so start a new one in that case.
            match perform(&third, Kind::Recorded(resumed.resumed(&third.client))).await {
                Outcome::Failed("ROTATION_UNKNOWN", _) if case.second_after.is_none() => {
                    perform(&third, Kind::Recorded(begin(&third, &case))).await;
                }
                _ => {}
            }
        }
    });
    let end = Duration::from_secs(200);
    while world.executor.turn(end) {}
    assert_eq!(checker::check(&world, false), [], "{case:?}");
    let end = {
        let (history, log) = (world.history.borrow(), &world.cluster.borrow().log);
        let outcome = |id: usize| history.operations[id].outcome.clone();
        let written = log.iter().filter(|entry| matches!(&entry.effect, Effect::Wrote { key, .. } if key == "key-0"));
        let by: Vec<_> = written.filter_map(|entry| history.operation_of(entry.by?)).filter(|op| op.0 > 0).collect();
        let of =
            |op: &&OpId| matches!(&history.get(**op).unwrap().kind, Kind::Recorded(it) if it.id() == rotation.id());
        CaseResult {
            was_interrupted: world.planned.get().is_none() && outcome(ROTATION.0) != Outcome::Running,
            first: outcome(ROTATION.0),
            second: case.second_after.map(|_| outcome(2)),
            last: outcome(history.operations.len() - 1),
            versions: by.len(),
            own: by.iter().filter(of).count(),
        }
    };
    world.executor.clear();
    end
}

fn is_rotated(outcome: &Outcome, id: Option<&str>) -> bool {
    matches!(outcome, Outcome::Rotated { id: reported, is_recorded: true, .. } if id.is_none_or(|id| id == reported))
}

/// Returns every kind of rotation, with no interruption set.
fn kinds() -> impl Iterator<Item = Case> {
    [Era::Indexed, Era::Unindexed].into_iter().flat_map(|era| {
        [(false, false), (true, false), (false, true), (true, true)].into_iter().map(move |(given, applied)| Case {
            era,
            given,
            applied,
            delivery: None,
            dropped_at: None,
            second_after: None,
            is_abandoned: false,
        })
    })
}

#[test]
fn rotation_creates_one_version_despite_lost_request_or_response() {
    for case in kinds() {
        for delivery in [Delivery::LostRequest, Delivery::LostResponse] {
            for request in 0.. {
                let end = play(Case { delivery: Some((request, delivery)), ..case });
                assert!(is_rotated(&end.first, None) && is_rotated(&end.last, None), "{case:?} {request} {delivery:?}");
                assert_eq!((request, end.versions, end.own), (request, 1, 1), "{case:?} {delivery:?}");
                if !end.was_interrupted {
                    assert!(request >= 6, "{request}");
                    break;
                }
            }
        }
    }
}

#[test]
fn rotation_resumed_after_cancellation_creates_one_version() {
    for case in kinds() {
        for poll in 2.. {
            let end = play(Case { dropped_at: Some(poll), ..case });
            assert!(is_rotated(&end.last, None), "{case:?} {poll} {:?}", end.last);
            assert_eq!((poll, end.versions), (poll, 1), "{case:?}");
            if end.first != Outcome::Cancelled {
                assert!(poll >= 8, "{poll}");
                break;
            }
        }
    }
}

#[test]
fn abandoned_rotation_creates_at_most_one_version() {
    for case in kinds() {
        let mut taken_up = 0;
        for poll in 2.. {
            let end = play(Case { dropped_at: Some(poll), is_abandoned: true, ..case });
            if matches!(end.last, Outcome::Failed("CAS_CONFLICT", _)) {
                // A call with its own value reports that it has published the staged one instead.
                assert!(case.given && case.applied, "{case:?} {poll}");
                assert_eq!(end.versions, 1, "{case:?} {poll}");
            } else {
                assert!(is_rotated(&end.last, None), "{case:?} {poll} {:?}", end.last);
            }
            // Either the next rotation finishes this one under its ID, or it adds a version under a new ID.
            taken_up += usize::from(end.versions == 1);
            assert!((1..=2).contains(&end.versions) && end.own <= 1, "{case:?} {poll}");
            if end.first != Outcome::Cancelled {
                break;
            }
        }
        assert!(taken_up >= 2, "{case:?}");
    }
}

#[test]
fn concurrent_rotators_create_at_most_one_version_each() {
    for case in kinds() {
        for after in 1..16 {
            let mut busy = 0;
            for poll in (2..40).step_by(3) {
                let end = play(Case { dropped_at: Some(poll), second_after: Some(after), ..case });
                let second = end.second.unwrap();
                let is_busy = matches!(second, Outcome::Failed("ROTATION_IN_PROGRESS", _));
                assert!(is_busy || is_rotated(&second, None), "{case:?} {after} {poll} {second:?}");
                busy += usize::from(is_busy);
                let is_unknown = matches!(end.last, Outcome::Failed("ROTATION_UNKNOWN", _));
                assert!(is_unknown || is_rotated(&end.last, None), "{case:?} {after} {poll} {:?}", end.last);
                // A rotator that got `ROTATION_IN_PROGRESS` created no version.
                assert_eq!(end.versions, end.own + usize::from(!is_busy), "{case:?} {after} {poll}");
                assert!(end.own == 1 || (end.own == 0 && is_unknown), "{case:?} {after} {poll}");
                if end.first != Outcome::Cancelled {
                    break;
                }
            }
            assert!(busy > 0 || !(5..=6).contains(&after), "{case:?} {after}");
        }
    }
}

#[test]
fn concurrent_rotators_create_no_extra_versions_on_message_loss() {
    for case in kinds() {
        for delivery in [Delivery::LostRequest, Delivery::LostResponse] {
            for request in 0.. {
                let mut was_interrupted = false;
                for after in [1, 6] {
                    let end = play(Case { delivery: Some((request, delivery)), second_after: Some(after), ..case });
                    let second = end.second.unwrap();
                    // `INDETERMINATE` means that a rotator can't tell whether the other one finished on its behalf.
                    let is_busy = |outcome: &Outcome| {
                        matches!(outcome, Outcome::Failed("ROTATION_IN_PROGRESS" | "INDETERMINATE", _))
                    };
                    let both = [&end.first, &second];
                    assert!(
                        both.iter().all(|it| is_busy(it) || is_rotated(it, None)),
                        "{case:?} {delivery:?} {both:?}"
                    );
                    let written = both.iter().filter(|outcome| is_rotated(outcome, None)).count();
                    assert_eq!(end.versions, written, "{case:?} {request} {delivery:?} {after}");
                    assert!(written > 0, "{case:?} {request} {delivery:?} {after}");
                    was_interrupted |= end.was_interrupted;
                }
                if !was_interrupted {
                    break;
                }
            }
        }
    }
}
