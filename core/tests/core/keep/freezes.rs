//! How long `keep` waits for the background task, which a serverless platform freezes between requests.

use std::time::Duration;

use baokit_core::{Client, Host};
use futures_util::future::join;

use crate::scenario::{Reply, SECOND, World, holding};

const SECRET: &str = "openbao+kv2://secret/app";
const ROUND_TRIP: Duration = Duration::from_millis(50);

/// Returns a secret whose value is the second in which it was read.
fn stamped(at: Duration) -> Reply {
    holding(1 + at.as_secs(), &at.as_secs().to_string(), "2026-01-01T00:00:00Z")
}

/// Runs `test` while another handle is held, with its background task.
fn with_handle(world: &World, timeout: Duration, test: impl AsyncFnOnce(&Client<World>)) {
    let client = world.client(World::settings(1).timeout(timeout));
    world.run(async {
        let kept = client.keep(SECRET).await.unwrap();
        let test = async {
            test(&client).await;
            kept.close().await;
        };
        join(kept.upkeep(), test).await;
    });
}

/// Calls `keep`, and returns how long that took and the age of its value in seconds.
async fn keep(world: &World, client: &Client<World>) -> (Duration, u64) {
    let started = world.elapsed();
    let value = client.keep(SECRET).await.unwrap().current().unwrap();
    let read_at: u64 = value.expose_field("token").unwrap().parse().unwrap();
    (world.elapsed() - started, world.elapsed().as_secs() - read_at)
}

fn freeze(world: &World, seconds: u32) {
    world.clock().pass(world.elapsed() + seconds * SECOND);
}

#[test]
fn keep_waits_only_if_a_job_is_due() {
    let world = World::slow(|seen| (ROUND_TRIP, stamped(seen.at)));
    with_handle(&world, 2 * SECOND, async |client| {
        freeze(&world, 7);
        assert_eq!(keep(&world, client).await, (Duration::ZERO, 7));
        freeze(&world, 30);
        assert_eq!(keep(&world, client).await, (ROUND_TRIP, 0));
    });
}

#[test]
fn job_that_was_frozen_in_flight_is_repeated_before_keep_returns() {
    for is_lost in [false, true] {
        let world = World::slow(move |seen| {
            let is_frozen = seen.at.as_secs() == 40;
            (ROUND_TRIP, if is_frozen && is_lost { Reply::Never } else { stamped(seen.at) })
        });
        with_handle(&world, 2 * SECOND, async |client| {
            freeze(&world, 40);
            world.sleep(ROUND_TRIP / 2).await;
            freeze(&world, 3600);
            assert_eq!(keep(&world, client).await.1, 0, "lost: {is_lost}");
        });
    }
}

#[test]
fn job_that_hangs_delays_one_call_by_two_seconds_or_half_its_timeout() {
    for (timeout, limit) in [(30, 2), (2, 1)] {
        let world = World::new(|seen| if seen.at < SECOND { stamped(seen.at) } else { Reply::Never });
        with_handle(&world, timeout * SECOND, async |client| {
            freeze(&world, 40);
            assert_eq!(keep(&world, client).await.0, limit * SECOND);
            assert_eq!(keep(&world, client).await.0, Duration::ZERO);
        });
    }
}
