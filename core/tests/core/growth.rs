//! Scalability: the cost per watcher or waiter doesn't grow with their number.
//!
//! The tests count polls instead of time, on an executor that polls a task only after it was woken.

#![allow(clippy::unwrap_used)]

use crate::scenario;

use std::future::Future;
use std::time::Duration;

use baokit_core::{Host, within};
use baokit_core_testing::time::Executor;
use scenario::{Reply, SECOND, World, json};

const METADATA: &str = r#"{"data":{"current_version":1,"current_metadata_version":0,"custom_metadata":null,"versions":{"1":{"created_time":"2026-01-01T00:00:00Z","deletion_time":"","destroyed":false}}}}"#;

/// Runs `tasks` concurrently until `end`, and returns the average number of polls per task.
fn polls(world: &World, tasks: impl Iterator<Item = impl Future<Output = ()>>, end: Duration) -> f64 {
    let executor = Executor::new(world.clock());
    let tasks: Vec<_> = tasks.map(|task| executor.spawn(task)).collect();
    while executor.turn(end) {}
    executor.polls() as f64 / tasks.len() as f64
}

/// Returns the average polls per watcher over 45 s, with `count` watchers of one secret each.
fn polls_per_watcher(count: usize) -> f64 {
    let world = World::slow(|_| (SECOND / 100, json(200, METADATA)));
    let client = world.client(World::settings(1).max_concurrent(count));
    let watch = |number: usize| {
        let client = &client;
        async move {
            let mut watch = client.watch(format!("openbao+kv2://secret/app-{number}")).unwrap();
            assert_eq!(client.next_version(&mut watch).await.unwrap().version(), 1);
            let second = client.next_version(&mut watch).await;
            assert!(second.is_err(), "there is no second version");
        }
    };
    let polls = polls(&world, (0..count).map(watch), 45 * SECOND);
    let requests = world.seen().len();
    assert!((2 * count..=3 * count).contains(&requests), "{requests} requests");
    polls
}

#[test]
fn wakeups_per_watcher_do_not_grow_with_watcher_count() {
    let (few, many) = (polls_per_watcher(100), polls_per_watcher(10_000));
    assert!(many < few * 1.1, "{few} polls among 100, {many} among 10,000");
}

/// Returns the average polls per caller while the login hangs and `count` callers per second time out after 1 s.
fn polls_per_timed_out_caller(count: u32) -> f64 {
    let world = World::new(|_| Reply::Never);
    let client = world.client(World::app_role(1).max_concurrent(count as usize));
    let read = |number: u32| {
        let (world, client) = (&world, &client);
        async move {
            world.sleep(SECOND * number / count).await;
            assert!(within(world, SECOND, client.read("openbao+kv2://secret/app")).await.is_none());
        }
    };
    polls(&world, (0..3 * count).map(read), 60 * SECOND)
}

#[test]
fn cancelled_login_wakes_only_one_waiter() {
    let (few, many) = (polls_per_timed_out_caller(100), polls_per_timed_out_caller(1_000));
    assert!(many < few * 1.1, "{few} polls among 100, {many} among 1,000");
}
