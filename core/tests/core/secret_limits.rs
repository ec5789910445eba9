//! Per-secret concurrency limits, on virtual time. Exceeding them could stall OpenBao's Raft storage; the test with a
//! real server is in tests/openbao/tests/real/operator.rs.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::http::Method;
use baokit_core::{Client, Code, Error, Partition, ReadOptions, SecretValue};
use serde_json::json as value;

use crate::scenario::{Reply, SECOND, Seen, World, errors, json, secret, written};

const URI: &str = "openbao+kv2://secret/app/api";
/// The server's processing time per request.
const WORK: Duration = Duration::from_millis(100);

fn served(seen: &Seen) -> Reply {
    match seen.method {
        Method::Get => secret(1),
        Method::Post if seen.target.contains("/data/") => written(2),
        _ => json(204, ""),
    }
}

/// Returns the non-`GET` requests to the `secret` mount, in the order sent.
fn sent(world: &World) -> Vec<Seen> {
    world
        .seen()
        .into_iter()
        .filter(|seen| seen.method != Method::Get && seen.target.starts_with("/v1/secret/"))
        .collect()
}

/// Modifies the secret at `path` with the operation that `kind` selects.
async fn change(client: &Client<World>, kind: usize, path: &str) -> Result<(), Error> {
    let data = SecretValue::from(value!({"token": "new"}));
    match kind {
        0 => client.kv2_write("secret", path, &data, None).await.map(drop),
        1 => client.kv2_delete_versions("secret", path, &[1]).await,
        2 => client.kv2_undelete("secret", path, &[1]).await,
        3 => client.kv2_destroy("secret", path, &[1]).await,
        4 => client.kv2_delete_newest("secret", path).await,
        5 => client.kv2_destroy_secret("secret", path).await,
        _ => client.request("POST", &format!("secret/metadata/{path}"), Some(&value!({}).into())).await.map(drop),
    }
}

#[test]
fn writes_and_deletes_of_one_secret_run_one_at_a_time() {
    let world = World::slow(|seen| (WORK, served(seen)));
    let client = world.client(World::settings(1));
    world.run_all((0..14).map(|i| change(&client, i % 7, "app/api")));
    let changes = sent(&world);
    assert!(changes.len() >= 14, "{}", changes.len());
    for pair in changes.windows(2) {
        assert!(pair[1].at >= pair[0].at + WORK, "{pair:?}");
    }
}

#[test]
fn writes_that_are_no_longer_polled_do_not_block_later_write() {
    let world = World::slow(|seen| (WORK, served(seen)));
    world.isolate_tasks();
    let client = world.client(World::settings(1));
    // Simulate disconnected callers, whose futures are neither polled nor dropped. They outnumber the permits.
    let mut cut_off: Vec<_> = (0..60).map(|_| Box::pin(change(&client, 0, "app/api"))).collect();
    for change in &mut cut_off {
        world.poll_once(change);
    }
    world.run(change(&client, 0, "app/api")).unwrap();
    assert!(world.elapsed() < SECOND, "{:?}", world.elapsed());
}

#[test]
fn write_does_not_block_reads_or_writes_to_other_secrets() {
    let world = World::slow(|seen| (WORK, served(seen)));
    let client = world.client(World::settings(1));
    let paths: Vec<_> = (0..20).map(|i| format!("app/{i}")).collect();
    let results = world.run_all(paths.iter().map(|path| change(&client, 0, path)));
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(world.most_in_flight(), 20);

    let world = World::slow(|seen| (if seen.method == Method::Get { WORK } else { SECOND }, served(seen)));
    let client = world.client(World::settings(1));
    world.run_all([0, 1].map(|i| {
        let (client, world) = (&client, &world);
        async move {
            if i == 0 {
                return change(client, 0, "app/api").await.unwrap();
            }
            client.read(URI).await.unwrap();
            assert!(world.elapsed() < SECOND);
        }
    }));
}

#[test]
fn requests_that_read_one_secret_are_limited_to_eight() {
    let world = World::slow(|seen| (WORK, served(seen)));
    let client = world.client(World::settings(1));
    let results = world.run_all((0..200).map(|_| client.request("GET", "secret/data/app/api", None)));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(world.most_in_flight(), 8);
}

/// Returns a server whose secret gets a new version with each request.
fn changing() -> World {
    let mut version = 0;
    World::slow(move |_| {
        version += 1;
        (WORK, secret(version))
    })
}

#[test]
fn concurrent_reads_share_only_a_request_that_was_sent_after_they_began() {
    let (world, client) = changing().and_client(1);
    let versions = world.run_all((0..50).map(|_| async { client.read(URI).await.unwrap().version() }));
    assert_eq!((versions[0], &versions[1..]), (1, [2; 49].as_slice()));
    assert_eq!((world.seen().len(), world.most_in_flight()), (2, 1));
}

#[test]
fn reads_of_other_partitions_and_versions_and_on_workers_are_not_shared() {
    let (world, client) = changing().and_client(1);
    world.run_all((0..4).map(|i| {
        let partition = Partition::new("tenant", &(i % 2).to_string(), "test", None);
        client.read_with(format!("{URI}?version={}", 1 + i / 2), ReadOptions::new().partition(partition))
    }));
    assert_eq!(world.most_in_flight(), 4);

    let world = changing();
    world.isolate_tasks();
    let (world, client) = world.and_client(1);
    world.run_all((0..20).map(|_| client.read(URI)));
    assert_eq!(world.most_in_flight(), 20);
}

#[test]
fn cancelled_or_stalled_read_does_not_block_other_reads() {
    for is_dropped in [true, false] {
        let (world, client) = changing().and_client(1);
        let mut first = Box::pin(client.read(URI));
        world.poll_once(&mut first);
        let _stalled = (!is_dropped).then_some(first);
        let results = world.run_all((0..10).map(|_| client.read(URI)));
        assert!(results.iter().all(Result::is_ok) && world.elapsed() < SECOND / 2, "{:?}", world.elapsed());
    }
}

#[test]
fn cancelled_write_releases_secret_lock() {
    let world = World::slow(|seen| (WORK, served(seen)));
    let client = world.client(World::settings(1));
    let (mut first, mut second) = (Box::pin(change(&client, 0, "app/api")), Box::pin(change(&client, 0, "app/api")));
    world.poll_once(&mut first);
    world.poll_once(&mut second);
    drop((second, first));
    world.run(change(&client, 0, "app/api")).unwrap();
    assert!(world.elapsed() <= WORK + WORK / 2, "{:?}", world.elapsed());
}

#[test]
fn queueing_counts_against_deadline_and_error_names_outage() {
    let world = World::slow(|seen| (2 * SECOND, served(seen)));
    let client = world.client(World::settings(1).timeout(5 * SECOND));
    let results = world.run_all((0..4).map(|_| change(&client, 0, "app/api")));
    let codes: Vec<_> = results.iter().map(|result| result.as_ref().map_err(Error::code)).collect();
    // The third change was sent and timed out. The last was never sent.
    assert_eq!(codes, [Ok(&()), Ok(&()), Err(Code::Indeterminate), Err(Code::DeadlineExceeded)], "{results:?}");
    assert_eq!((world.elapsed(), sent(&world).len()), (5 * SECOND, 3));

    let world = World::new(|_| errors(500, "local node not active but active cluster node not found"));
    let client = world.client(World::settings(1).timeout(5 * SECOND));
    for result in world.run_all((0..20).map(|_| change(&client, 3, "app/api"))) {
        let error = result.unwrap_err();
        assert_eq!(error.code(), Code::NoLeader, "{error}");
    }
}
