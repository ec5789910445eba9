//! Jobs with a step that always outlasts the timeout of 30 s.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::{Code, Host};
use serde_json::Value;

use crate::rotation::bao::{Action, is_write};
use crate::rotation::job::{HOUR, Job, Pace};
use crate::rotation::target::Kind;
use crate::scenario::SECOND;

const LIBRARY: Pace = Pace { apply: 0, test: 0, undo: 0, kills: false };
const COMMAND: Pace = Pace { kills: true, ..LIBRARY };

/// A step of 65 s also outlasts the lease.
const SLOW_LIBRARIES: [Pace; 5] = [
    Pace { apply: 35, ..LIBRARY },
    Pace { test: 35, ..LIBRARY },
    Pace { apply: 35, test: 35, undo: 35, ..LIBRARY },
    Pace { apply: 65, ..LIBRARY },
    Pace { test: 65, ..LIBRARY },
];
const SLOW_COMMANDS: [Pace; 2] = [Pace { apply: 35, ..COMMAND }, Pace { test: 35, ..COMMAND }];

/// Returns two jobs for each kind of target whose `test` can fail: a new one, and one that has crashed before its write.
fn jobs() -> impl Iterator<Item = Job> {
    Kind::ALL.into_iter().filter(|kind| *kind != Kind::Untested).flat_map(|kind| {
        let crashed = Job::new(kind);
        crashed.bao.kill_at(is_write, crashed.scheduled(LIBRARY));
        crashed.bao.wait(HOUR);
        [Job::new(kind), crashed]
    })
}

#[test]
fn slow_step_that_succeeds_is_published() {
    for pace in SLOW_LIBRARIES {
        for job in jobs() {
            assert!(job.bao.run(job.scheduled(pace)).unwrap(), "{pace:?}");
            assert!(job.stored_value_works() && !job.bao.has_stage(), "{pace:?}");
            assert_eq!((job.bao.version(), job.state().as_str()), (2, "ok"));
        }
    }
}

#[test]
fn stopped_step_leaves_a_working_value_after_each_run() {
    for (pace, step) in SLOW_COMMANDS.into_iter().zip(["apply", "test"]) {
        for job in jobs() {
            for _ in 0..6 {
                // A recovery publishes the staged value if only that one passes.
                let Err(error) = job.bao.run(job.scheduled(pace)) else {
                    assert!(job.stored_value_works());
                    break;
                };
                assert!(matches!(error.code(), Code::RotationFailed | Code::DeadlineExceeded), "{error}");
                assert!(error.to_string().contains(&format!("30s ran out in the step {step}")), "{error}");
                assert!(job.stored_value_works(), "{error}");
                assert_ne!(job.state(), "ok");
                job.bao.wait(HOUR);
            }
            job.run().unwrap();
            assert_eq!((job.bao.version(), job.stored_value_works()), (2, true));
        }
    }
}

#[test]
fn stopped_undo_is_reported_and_recovered_by_the_next_run() {
    let pace = Pace { apply: 35, undo: 35, ..COMMAND };
    for job in [Kind::Admin, Kind::SelfChanging].map(Job::new) {
        let error = job.bao.run(job.scheduled(pace)).unwrap_err();
        assert!(error.to_string().contains("in the step apply, and the stored value may not work"), "{error}");
        assert_eq!(job.state(), "stuck");
        job.bao.wait(HOUR);
        assert!(job.bao.run(job.scheduled(pace)).unwrap() && job.stored_value_works());
    }
}

#[test]
fn erased_record_is_not_renewed() {
    let job = Job::new(Kind::Admin);
    let mut slow = Box::pin(job.scheduled(Pace { apply: 35, ..LIBRARY }));
    job.bao.suspend_when(&mut slow, || !job.stored_value_works());
    job.bao.erase_record();
    assert_eq!(job.bao.run(slow).unwrap_err().code(), Code::DeadlineExceeded);
    assert_eq!((job.bao.version(), job.bao.phase(), job.stored_value_works()), (1, None, true));
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Edit,
    Repair,
    EraseRecord,
    Outage,
    /// A job whose clock is 25 s ahead takes over, if the lease has expired by that clock.
    SkewedJob,
}

async fn cause(job: &Job, event: Event) {
    let bao = &job.bao;
    match event {
        Event::Edit => job.edit("note", "edited"),
        Event::Repair => job.repair(),
        Event::EraseRecord => bao.erase_record(),
        Event::Outage => bao.intercept(|_| Action::Hang),
        Event::SkewedJob => {
            let record: Value = serde_json::from_str(&bao.custom()["baokit_rotation"]).unwrap();
            let is_expired = record["until"].as_u64() <= Some(bao.world.now().wall.as_secs() + 25);
            if is_expired && record["phase"] == "begun" {
                drop(job.call(bao.client().resume_rotation(record["op"].as_str().unwrap()), LIBRARY).await);
            }
        }
    }
}

#[test]
fn event_during_a_slow_step_is_recovered() {
    for pace in SLOW_LIBRARIES.into_iter().chain(SLOW_COMMANDS) {
        for event in [Event::Edit, Event::Repair, Event::EraseRecord, Event::Outage, Event::SkewedJob] {
            for second in [10, 31, 36, 41, 62] {
                let job = &Job::new(Kind::Admin);
                let bao = &job.bao;
                bao.world.run_all([true, false].map(|is_job| async move {
                    if is_job {
                        drop(job.scheduled(Pace { undo: 10, ..pace }).await);
                    } else {
                        bao.world.sleep(second * SECOND).await;
                        cause(job, event).await;
                    }
                }));
                bao.intercept(|_| Action::Respond);
                bao.execute_hung();
                bao.wait(HOUR);
                let result = job.run();
                assert!(job.stored_value_works(), "{pace:?}, {event:?} at {second} s: {result:?}");
            }
        }
    }
}
