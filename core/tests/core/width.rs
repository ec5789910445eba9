//! How many requests `read_many` and the command's batches have in flight, on virtual time.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code};

use crate::scenario::{
    Reply, SECOND, World, at_index, errors, leader_status, logged_in, nothing, permission_denied, raw, retry_after,
    secret,
};

const NEAR: Duration = Duration::from_millis(24);
const DISTANT: Duration = Duration::from_millis(100);

fn uris(count: usize) -> Vec<String> {
    (0..count).map(|index| format!("openbao+kv2://secret/app/{index}")).collect()
}

/// Returns a world whose responses take `latency`, except for the first.
fn with_latency(first: Duration, latency: Duration) -> World {
    let mut first = Some(first);
    World::slow(move |_| (first.take().unwrap_or(latency), secret(1))).with_status(leader_status)
}

/// Returns the number of requests that were sent at each moment, and forgets them.
fn take_trips(world: &World) -> Vec<usize> {
    let trips = world.seen().chunk_by(|one, next| one.at == next.at).map(<[_]>::len).collect();
    world.forget();
    trips
}

/// Reads `count` secrets, all of which must succeed, and returns the number of requests in each trip.
#[track_caller]
fn read_many(world: &World, client: &Client<World>, count: usize) -> Vec<usize> {
    let results = world.run(client.read_many(&uris(count))).unwrap();
    assert_eq!(results.iter().filter(|result| result.is_err()).count(), 0);
    take_trips(world)
}

#[test]
fn distant_server_gets_one_read_and_then_all_others() {
    let (world, client) = with_latency(3 * DISTANT, DISTANT).and_client(1);
    assert_eq!(read_many(&world, &client, 30), [1, 29]);
    assert_eq!(read_many(&world, &client, 30), [30]);
}

#[test]
fn first_read_is_repeated_at_the_leader_before_the_others_are_sent() {
    let (world, client) = World::slow(|_| (3 * DISTANT, at_index(secret(1), "cluster", 1))).and_client(1);
    assert_eq!(read_many(&world, &client, 30), [1, 1, 29]);
}

#[test]
fn near_server_gets_eight_reads_or_one_for_every_six() {
    let (world, client) = with_latency(NEAR, NEAR).and_client(1);
    assert_eq!(read_many(&world, &client, 30), [1, 8, 8, 8, 5]);
    assert_eq!(read_many(&world, &client, 120), [20; 6]);
}

#[test]
fn slow_first_connection_does_not_make_a_near_server_distant() {
    let (world, client) = with_latency(Duration::from_millis(199), NEAR).and_client(1);
    assert_eq!(read_many(&world, &client, 30), [1, 1, 8, 8, 8, 4]);
}

#[test]
fn slow_login_says_nothing_about_the_server() {
    for (latency, expected) in [(NEAR, vec![1, 1, 8, 8, 8, 5]), (DISTANT, vec![1, 1, 29])] {
        let world = World::slow(move |seen| match seen.method {
            Method::Post => (SECOND, logged_in(1, 3600)),
            _ => (latency, secret(1)),
        });
        let world = world.with_status(leader_status);
        assert_eq!(read_many(&world, &world.client(World::app_role(1)), 30), expected);
    }
}

#[test]
fn missing_secrets_are_read_concurrently_after_the_second_response() {
    let (world, client) = World::slow(|_| (3 * DISTANT, nothing())).and_client(1);
    let results = world.run(client.read_many(&uris(30))).unwrap();
    assert!(results.into_iter().all(|result| result.unwrap_err().code() == Code::SecretNotFound));
    assert_eq!(take_trips(&world)[..2], [1, 1]);
    assert_eq!(world.most_in_flight(), 28);
}

#[test]
fn width_follows_max_concurrent_and_pool_size() {
    for (max_concurrent, pool_size, width) in [(3, 50, 3), (1000, 1, 8), (1000, 10, 10), (1000, 1000, 50)] {
        let world = with_latency(DISTANT, DISTANT);
        let client = world.client(World::settings(1).max_concurrent(max_concurrent).pool_size(pool_size));
        read_many(&world, &client, 200);
        assert_eq!(world.most_in_flight(), width);
    }
}

#[test]
fn browser_and_worker_send_six_reads_at_a_time() {
    let worker = with_latency(DISTANT, DISTANT);
    worker.isolate_tasks();
    for world in [worker, with_latency(DISTANT, DISTANT).from_a_page()] {
        read_many(&world, &world.client(World::settings(1)), 30);
        assert_eq!(world.most_in_flight(), 6);
    }
}

#[test]
fn rate_limit_before_the_first_response_keeps_one_read_at_a_time() {
    let (world, client) = World::slow(|_| (DISTANT, retry_after(errors(429, "rate limit"), "60"))).and_client(1);
    assert!(world.run(client.read_many(&uris(30))).unwrap().iter().all(Result::is_err));
    assert_eq!(world.most_in_flight(), 1);
}

#[test]
fn overload_narrows_calls_for_thirty_seconds() {
    let strains: [fn() -> (Duration, Reply); 4] = [
        || (DISTANT, errors(429, "rate limit")),
        || (DISTANT, raw(503, "text/html", Vec::new())),
        || (DISTANT, Reply::Fail(FailureKind::AfterSend)),
        || (SECOND, secret(1)),
    ];
    for strain in strains {
        let world = World::slow(move |seen| if seen.at.is_zero() { strain() } else { (DISTANT, secret(1)) });
        let (world, client) = world.with_status(leader_status).and_client(1);
        read_many(&world, &client, 2);
        world.pass(28);
        assert_eq!(read_many(&world, &client, 30), [16, 14]);
        world.pass(2);
        assert_eq!(read_many(&world, &client, 30), [30]);
    }
}

#[test]
fn stalled_server_receives_no_further_reads_for_half_the_timeout() {
    // The reads of a new client, of one that is near, and of one that is distant.
    for (latency, sent) in [(None, 1), (Some(NEAR), 10), (Some(DISTANT), 50)] {
        let world = World::slow(move |seen| match latency {
            Some(latency) if seen.at < SECOND => (latency, secret(1)),
            _ => ((15 * SECOND).saturating_sub(seen.at).max(NEAR), secret(1)),
        });
        let (world, client) = world.with_status(leader_status).and_client(1);
        if latency.is_some() {
            read_many(&world, &client, 2);
        }
        world.pass(1);
        assert!(world.run(client.read_many(&uris(60))).unwrap().iter().all(Result::is_ok));
        let during_stall = world.seen().iter().filter(|seen| seen.at < 15 * SECOND).count();
        assert_eq!((during_stall, world.seen().len()), (sent, 60), "{latency:?}");
    }
}

#[test]
fn failing_first_secret_does_not_fail_the_others() {
    let failures: [fn() -> (Duration, Reply); 3] =
        [|| (NEAR, errors(500, "internal error")), || (NEAR, errors(429, "rate limit")), || (3600 * SECOND, secret(1))];
    for failure in failures {
        let world = World::slow(move |seen| if seen.target.ends_with("/0") { failure() } else { (NEAR, secret(1)) });
        let (world, client) = world.with_status(leader_status).and_client(1);
        let results = world.run(client.read_many(&uris(30))).unwrap();
        assert_eq!(results.iter().flatten().count(), 29, "{:?}", results[0]);
    }
}

#[test]
fn denied_secrets_are_read_concurrently() {
    let (world, client) = World::slow(|_| (DISTANT, permission_denied())).and_client(1);
    assert!(world.run(client.read_many(&uris(30))).unwrap().iter().all(Result::is_err));
    assert!(world.most_in_flight() >= 28);
}

#[test]
fn late_call_widens_to_meet_its_deadline() {
    // The time of a request in ms, the number of secrets, the timeout in seconds, and `pool_size`.
    for (latency, count, timeout, pool_size) in
        [(8000, 30, 30, 50), (12_000, 30, 30, 50), (1100, 200, 10, 50), (1100, 200, 30, 10)]
    {
        let latency = Duration::from_millis(latency);
        let world = with_latency(latency, latency);
        read_many(&world, &world.client(World::settings(1).pool_size(pool_size).timeout(timeout * SECOND)), count);
    }
}

#[test]
fn batch_of_the_command_widens_after_sixteen_results() {
    // The first value is small, and arrives long before the others.
    let world = World::slow(|seen| (if seen.target.ends_with("/0") { 2 * DISTANT } else { 9 * DISTANT }, secret(1)));
    let (world, client) = world.with_status(leader_status).and_client(1);
    read_many(&world, &client, 1);
    let uris = uris(100);
    let results = world.run(client.run_batch(uris.iter().map(|uri| client.read(uri)), usize::MAX));
    assert_eq!((results.iter().flatten().count(), take_trips(&world)), (100, vec![16, 1, 49, 1, 33]));
}

#[test]
fn batch_of_the_command_starts_nothing_after_a_failure_and_keeps_its_order() {
    let world = World::slow(|seen| match seen.target.rsplit_once('/').unwrap().1.parse().unwrap() {
        3 => (DISTANT, errors(400, "rejected")),
        number => (3 * DISTANT - Duration::from_millis(number), secret(number + 1)),
    });
    let (world, client) = world.and_client(1);
    read_many(&world, &client, 1);
    let uris = uris(100);
    let results = world.run(client.run_batch(uris.iter().map(|uri| client.read(uri)), usize::MAX));
    let versions: Vec<_> = results.iter().map(|result| result.as_ref().map_or(0, |secret| secret.version())).collect();
    assert_eq!(versions, [1, 2, 3, 0, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]);
}
