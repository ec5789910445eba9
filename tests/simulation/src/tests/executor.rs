//! Tests for virtual time: task order is deterministic, and dropped tasks and timers are cleaned up.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core_testing::time::{Clock, Executor};

use crate::network::Mailbox;

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Runs tasks until `horizon`.
fn run_until(clock: &Clock, executor: &Executor<'_>, horizon: Duration) {
    while executor.turn(horizon) {}
    clock.pass(horizon);
}

#[test]
fn timers_fire_by_deadline_then_creation_order() {
    let (clock, seen) = (Clock::default(), RefCell::new(Vec::new()));
    let executor = Executor::new(&clock);
    for (name, wait) in [("c", 30), ("a", 10), ("b", 10), ("d", 5000)] {
        let (clock, seen) = (&clock, &seen);
        executor.spawn(async move {
            clock.sleep(ms(wait)).await;
            seen.borrow_mut().push((name, clock.now()));
        });
    }
    run_until(&clock, &executor, ms(1000));
    assert_eq!(*seen.borrow(), [("a", ms(10)), ("b", ms(10)), ("c", ms(30))]);
    assert_eq!(clock.now(), ms(1000), "time advances even when no timer fires");
}

#[test]
fn killed_task_is_dropped_immediately() {
    let (clock, held, is_reached) = (Clock::default(), Rc::new(()), Cell::new(false));
    let (guard, executor) = (held.clone(), Executor::new(&clock));
    let task = executor.spawn(async {
        let _guard = guard;
        clock.sleep(ms(10)).await;
        is_reached.set(true);
    });
    run_until(&clock, &executor, ms(5));
    assert_eq!(Rc::strong_count(&held), 2);
    executor.kill(task);
    assert_eq!(Rc::strong_count(&held), 1);
    run_until(&clock, &executor, ms(50));
    assert!(!is_reached.get());
}

#[test]
fn dropped_timer_does_not_wake_task() {
    let clock = Clock::default();
    let executor = Executor::new(&clock);
    executor.spawn(async {
        drop(Box::pin(clock.sleep(ms(10))));
        clock.sleep(ms(1)).await;
    });
    run_until(&clock, &executor, ms(100));
    assert_eq!(executor.polls(), 2);
}

#[test]
fn mailbox_delivers_first_value() {
    let (clock, mailbox) = (Clock::default(), Mailbox::new());
    let put = async {
        clock.sleep(ms(1)).await;
        mailbox.put(1);
        mailbox.put(2);
        0
    };
    let work: [std::pin::Pin<Box<dyn Future<Output = i32>>>; 2] = [Box::pin(mailbox.take()), Box::pin(put)];
    assert_eq!(clock.run_all(work), [1, 0]);
}
