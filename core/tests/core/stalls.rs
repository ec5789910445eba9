//! What a client sends to a server that stalls. The simulator's matrix checks that many such clients recover.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Host, ReadOptions, SecretValue};
use futures_util::future::join;

use crate::scenario::{EPOCH, Reply, SECOND, World, holding, json, leader_status, nothing, secret, wrap_info, written};
use crate::slow_servers::{URI, scripted, send_times, write};

fn api_client(world: &World, timeout: u32) -> Client<World> {
    world.client(World::settings(1).secrets_api("https://api.example").timeout(timeout * SECOND))
}

/// Returns the seconds after the call's start at which it sent a request.
fn times_of<T>(world: &World, call: impl Future<Output = T>) -> Vec<u64> {
    world.forget();
    let started = world.elapsed();
    world.run(call);
    world.seen().iter().map(|seen| (seen.at - started).as_secs()).collect()
}

#[test]
fn live_server_gets_no_copy_in_twenty_seconds_whatever_the_timeout() {
    for (timeout, expected) in [(7, &[0][..]), (10, &[0]), (20, &[0]), (24, &[0, 20])] {
        let (world, client) = scripted([]).with_status(leader_status).and_client(1);
        world.run(write(&client.timeout(timeout * SECOND))).unwrap_err();
        assert_eq!(send_times(&world), expected, "timeout {timeout}");
    }
}

#[test]
fn other_listed_node_gets_a_copy_after_two_thirds_of_the_timeout() {
    let (world, client) = scripted([(0, Reply::Never), (0, written(2))]).with_status(leader_status).and_client(3);
    world.run(write(&client.timeout(12 * SECOND))).unwrap();
    assert_eq!(send_times(&world), [0, 8]);
}

#[test]
fn probe_that_hangs_at_one_listed_node_leaves_time_for_another() {
    let mut is_first = true;
    let world = World::new(move |seen| match seen.method {
        Method::Post if std::mem::take(&mut is_first) => Reply::Never,
        Method::Post => json(200, wrap_info("nothing")),
        _ => nothing(),
    });
    let (world, client) = world.with_status(leader_status).and_client(3);
    let read = world.run(client.timeout(10 * SECOND).read_with(URI, ReadOptions::new().strong()));
    assert_eq!(read.unwrap_err().code(), Code::SecretNotFound);
}

#[test]
fn change_that_cannot_be_repeated_leaves_time_for_its_check() {
    let world = World::wrapping(|seen| match seen.method {
        Method::Post => Reply::Never,
        _ if seen.at < SECOND => secret(1),
        _ => holding(2, "new", EPOCH),
    });
    let (world, client) = world.with_status(leader_status).and_client(1);
    world.run(client.read(URI)).unwrap();
    let data = SecretValue::from(serde_json::json!({"token": "new"}));
    let written = world.run(client.timeout(15 * SECOND).kv2_write("secret", "app", &data, None));
    assert_eq!((written.unwrap().version(), world.elapsed().as_secs()), (2, 10));
}

#[test]
fn call_after_a_lost_request_succeeds_immediately() {
    let (world, client) = scripted([(0, Reply::Never), (0, written(2))]).with_status(leader_status).and_client(1);
    let client = client.timeout(10 * SECOND);
    world.run(write(&client)).unwrap_err();
    world.run(write(&client)).unwrap();
    assert_eq!(world.elapsed(), 10 * SECOND);
}

#[test]
fn client_that_had_to_send_a_copy_sends_none_until_a_response_is_quick() {
    let never = || (0, Reply::Never);
    let replies = [(25, written(2)), never(), (25, written(2)), (6, written(2)), never(), (4, written(2))];
    let (world, client) = scripted(replies).with_status(leader_status).and_client(1);
    let times = [(); 6].map(|()| times_of(&world, write(&client)));
    assert_eq!(times, [&[0, 20][..], &[0], &[0], &[0], &[0], &[0, 20]]);
}

#[test]
fn quick_status_response_does_not_show_that_the_queue_has_drained() {
    let (world, client) =
        scripted([(25, written(2)), (0, Reply::Never), (0, json(200, "{}"))]).with_status(leader_status).and_client(1);
    assert_eq!(times_of(&world, write(&client)), [0, 20]);
    world.run(client.request("GET", "sys/seal-status", None)).unwrap();
    assert_eq!(times_of(&world, write(&client)), [0]);
}

#[test]
fn neither_a_deadline_nor_a_freeze_stops_later_copies() {
    let (world, client) = scripted([]).with_status(leader_status).and_client(1);
    assert_eq!(times_of(&world, write(&client.timeout(20 * SECOND))), [0]);
    assert_eq!(times_of(&world, write(&client)), [0, 20]);

    let world = scripted([(0, Reply::Never), (0, Reply::Fail(FailureKind::NoRuntime))]);
    let client = api_client(&world, 30);
    let mut frozen = Box::pin(client.read(URI));
    world.poll_once(&mut frozen);
    world.pass(25);
    world.run(frozen).unwrap_err();
    assert_eq!(times_of(&world, client.read(URI)), [0, 20]);
}

#[test]
fn secrets_api_gets_no_copy_in_twenty_seconds_unless_the_timeout_is_shorter() {
    for is_worker in [false, true] {
        let world = scripted([]);
        if is_worker {
            world.isolate_tasks();
        }
        let client = api_client(&world, 30);
        assert_eq!(times_of(&world, client.read(URI)), [0, 20]);
        assert_eq!(times_of(&world, client.read(URI)), [0]);
        assert_eq!(times_of(&world, api_client(&world, 20).read(URI))[..2], [0, 5]);
    }
}

#[test]
fn secrets_api_with_several_addresses_fails_over_quickly() {
    let world = scripted([]);
    let settings = World::settings(1).secrets_api("https://one.example");
    let client = world.client(settings.urls(["https://one.example", "https://two.example"]));
    assert_eq!(times_of(&world, client.read(URI))[..2], [0, 1]);
}

#[test]
fn cache_pauses_longer_after_each_refresh_without_a_response() {
    for (ttl, expected) in [(100, [4, 16, 64, 64]), (10, [4, 10, 10, 10])] {
        let world = World::new(|seen| if seen.at < SECOND { secret(1) } else { Reply::Never });
        let cache = CacheConfig::new(ttl * SECOND).stale_if_error(3600 * SECOND);
        let client = world.client(World::settings(1).cache(cache));
        world.run(client.read(URI)).unwrap();
        world.pass(ttl.into());
        world.run(client.read(URI)).unwrap();
        let pauses = [(); 4].map(|()| {
            let is_refreshed = || {
                world.pass(1);
                !times_of(&world, async { client.read(URI).await.unwrap() }).is_empty()
            };
            (1..200).find(|_| is_refreshed()).unwrap()
        });
        assert_eq!(pauses, expected);
    }
}

#[test]
fn requests_that_wait_for_a_hung_database_do_not_hold_up_writes() {
    for (method, path) in [("GET", "database/creds/app"), ("POST", "sys/leases/renew")] {
        let world = World::new(move |seen| if seen.target.ends_with(path) { Reply::Never } else { written(2) });
        let (world, client) = world.with_status(leader_status).and_client(1);
        let client = client.timeout(2 * SECOND);
        let hanging = futures_util::future::join_all((0..40).map(|number| {
            let (world, client) = (&world, &client);
            async move {
                world.sleep(SECOND / 5 * number).await;
                client.request(method, path, None).await.unwrap_err().code()
            }
        }));
        let writes = async {
            let mut slowest = Duration::ZERO;
            for _ in 0..20 {
                world.sleep(SECOND / 3).await;
                let started = world.elapsed();
                write(&client).await.unwrap();
                slowest = slowest.max(world.elapsed() - started);
            }
            slowest
        };
        let (codes, slowest) = world.run(join(hanging, writes));
        assert_eq!((codes[0], slowest), (Code::Indeterminate, SECOND / 1000), "{path}");
        // An open circuit would admit only two of them a second.
        assert_eq!(world.targets().iter().filter(|target| target.ends_with(path)).count(), 40);
    }
}
