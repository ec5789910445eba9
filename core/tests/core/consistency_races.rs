//! Concurrent reads are monotonic too, on virtual time.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::config::SettingsBuilder;
use baokit_core::http::Method;
use baokit_core::{Client, Code, Host, ReadOptions, SecretValue};
use scenario::{EPOCH, Reply, SECOND, World, at_index, holding, json, secret, wrap_info, written};

const URI: &str = "openbao+kv2://secret/app#token";
const LATER: &str = "2026-03-01T00:00:00Z";
const UNWRAP: &str = "/v1/sys/wrapping/unwrap";

/// Writes version `cas + 1`.
fn write(world: &World, client: &Client<World>, cas: u64) {
    let data = SecretValue::from(serde_json::json!({"token": "new"}));
    world.run(client.kv2_write("secret", "app", &data, Some(cas))).unwrap();
}

#[test]
fn lower_index_from_leader_is_accepted_by_in_flight_reads() {
    // After a restore from a disk image, the index continues from a lower number.
    for (count, options) in [(2, ReadOptions::new().strong()), (20, ReadOptions::new())] {
        let (world, client) = World::new(|seen| match seen.target.as_str() {
            UNWRAP => secret(2),
            _ if seen.method == Method::Post => at_index(written(1), "c", 9),
            _ if seen.is_wrapped() => at_index(json(200, wrap_info("w")), "c", 5),
            _ => at_index(secret(2), "c", 5),
        })
        .and_client(1);
        write(&world, &client, 0);
        let results = world.run_all((0..count).map(|i| {
            let client = &client;
            async move { client.read_with(&format!("openbao+kv2://secret/other{i}"), options).await }
        }));
        assert!(results.iter().all(|result| result.as_ref().is_ok_and(|read| read.version() == 2)), "{results:?}");
    }
}

/// Runs a slow read during which the secret is recreated, going from version 5 to 2. Returns the versions from the slow
/// read, a concurrent read with the options `between`, and two later reads that reach a node still at version 5.
fn reads_around_recreation(settings: SettingsBuilder, between: ReadOptions) -> Vec<u64> {
    let mut plain = 0;
    let world = World::slow(move |seen| {
        if seen.method == Method::Post && seen.target != UNWRAP {
            return (Duration::ZERO, written(5));
        }
        if seen.is_wrapped() {
            return (Duration::ZERO, json(200, wrap_info("w")));
        }
        plain += usize::from(seen.target != UNWRAP);
        match (seen.target.as_str(), plain) {
            (UNWRAP, _) | (_, 2) => (Duration::ZERO, holding(2, "new", LATER)),
            (_, 1) => (3 * SECOND, holding(5, "old", EPOCH)),
            _ => (Duration::ZERO, holding(5, "old", EPOCH)),
        }
    })
    .with_status(crate::scenario::leader_status);
    let client = world.client(settings);
    write(&world, &client, 4);
    let mut versions = world.run_all((0..2).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            world.sleep(i * 2 * SECOND).await;
            let options = if i == 0 { ReadOptions::new() } else { between };
            client.read_with(URI, options).await.unwrap().version()
        }
    }));
    versions.extend([(); 2].map(|()| world.run(client.read(URI)).unwrap().version()));
    versions
}

#[test]
fn reads_stay_on_recreated_secret_after_late_response() {
    assert_eq!(reads_around_recreation(World::settings(1), ReadOptions::new()), [5, 2, 2, 2]);
    let cached = World::settings(1).cache(baokit_core::config::CacheConfig::new(100 * SECOND));
    // Without `max_age`, this read would join the first one.
    let between = ReadOptions::new().max_age(SECOND);
    assert_eq!(reads_around_recreation(cached, between), [5, 2, 2, 2]);
}

#[test]
fn client_that_recreated_secret_never_reads_old_one() {
    // A lagging standby whose responses have no index.
    let (world, client) = World::new(|seen| match seen.target.as_str() {
        UNWRAP => secret(1),
        _ if seen.method == Method::Post => written(1),
        _ if seen.is_wrapped() => json(200, wrap_info("w")),
        _ => secret(5),
    })
    .and_client(1);
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 5);
    write(&world, &client, 0);
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 1);
}

/// Returns the response for version 1 after it was destroyed.
fn destroyed() -> Reply {
    let metadata = serde_json::json!({"version": 1, "created_time": EPOCH, "deletion_time": "", "destroyed": true});
    json(404, serde_json::json!({"data": {"data": null, "metadata": metadata}}).to_string())
}

/// Returns a cluster in which only the leader and the node of the second plain read know that version 1 is destroyed.
fn with_lagging_standby(newest: u64) -> (World, Client<World>) {
    let mut plain_reads = 0;
    let world = World::new(move |seen| match seen.target.as_str() {
        UNWRAP => destroyed(),
        _ if seen.is_wrapped() => json(200, wrap_info("w")),
        target => {
            plain_reads += 1;
            let version = if target.contains("version=1") { 1 } else { newest };
            if plain_reads == 2 { destroyed() } else { holding(version, "leaked", EPOCH) }
        }
    });
    world.and_client(1)
}

#[test]
fn version_that_an_overlapping_read_found_destroyed_is_not_served() {
    let (world, client) = with_lagging_standby(1);
    let results = world.run_all([None, Some(1)].map(|pin| client.kv2_read("secret", "app", pin, ReadOptions::new())));
    assert_eq!(results[1].as_ref().unwrap_err().code(), Code::VersionDestroyed);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretDestroyed);
}

#[test]
fn old_version_that_a_read_found_destroyed_is_not_served() {
    let (world, client) = with_lagging_standby(2);
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 2);
    for _ in 0..2 {
        let error = world.run(client.kv2_read("secret", "app", Some(1), ReadOptions::new())).unwrap_err();
        assert_eq!(error.code(), Code::VersionDestroyed);
    }
}
