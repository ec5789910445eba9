//! The cache, on virtual time: request coalescing, refreshes, and how long entries are served.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

pub mod kept;
use crate::scenario;

use std::cell::Cell;
use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::{CacheMetrics, Code, Host, ReadOptions, SecretUri};
use kept::{
    MS, ReadFuture, STALE, TTL, URI, WHOLE, cached, client, code, pass, read, read_for, reads, scripted, unreachable,
    version,
};
use scenario::{EPOCH, Reply, SECOND, World, json, permission_denied, secret};

#[test]
fn cache_is_disabled_by_default() {
    let (world, client) = World::new(|_| secret(1)).and_client(1);
    for _ in 0..2 {
        assert_eq!(version(&read(&world, &client, URI)), 1);
    }
    assert_eq!((reads(&world), client.cache_metrics()), (2, CacheMetrics::default()));
}

#[test]
fn keys_and_whole_secret_share_one_entry() {
    let body = r#"{"data":{"data":{"a":"1","b":{"c":[2]}},"metadata":{"created_time":"2026-01-01T00:00:00Z","custom_metadata":{"owner":"me"},"deletion_time":"","destroyed":false,"version":4}}}"#;
    let world = World::new(move |_| json(200, body));
    let client = client(&world);
    let whole = read(&world, &client, WHOLE).unwrap();
    assert_eq!(*whole.expose(), serde_json::json!({"a": "1", "b": {"c": [2]}}));
    assert_eq!((whole.version(), whole.created_time(), whole.custom_metadata()["owner"].as_str()), (4, EPOCH, "me"));
    let parsed = SecretUri::parse("openbao+kv2://secret/app#b").unwrap();
    let key = world.run(client.read_uri(&parsed, ReadOptions::new())).unwrap();
    assert_eq!((key.expose(), key.custom_metadata()), (&serde_json::json!({"c": [2]}), whole.custom_metadata()));
    assert_eq!(read(&world, &client, WHOLE).unwrap(), whole);
    assert_eq!(code(&read(&world, &client, "openbao+kv2://secret/app#c")), Code::FragmentNotFound);
    assert_eq!(reads(&world), 1);
}

#[test]
fn read_uri_rejects_disallowed_mount_and_other_provider() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    for (uri, expected) in [
        ("openbao+kv2://other/app", Code::TenantMountMismatch),
        ("hashicorp+kv2://secret/app", Code::UnsupportedEngine),
    ] {
        let parsed = SecretUri::parse(uri).unwrap();
        assert_eq!(code(&world.run(client.read_uri(&parsed, ReadOptions::new()))), expected);
    }
    assert_eq!(reads(&world), 0);
}

#[test]
fn concurrent_reads_of_cold_key_send_one_request() {
    for world in [World::new(|_| secret(1)), World::of_isolated_tasks(|_| secret(1))] {
        // More readers than permits: a reader that joins another's request needs no permit.
        let client = world.client(cached(CacheConfig::new(TTL)).max_concurrent(1));
        let results = world.run_all((0..1000).map(|i| client.read(if i % 2 == 0 { URI } else { WHOLE })));
        assert!(results.iter().all(|result| version(result) == 1));
        assert_eq!(reads(&world), 1);
        let metrics = client.cache_metrics();
        assert!(metrics.misses == 1 && metrics.joined >= 999, "{metrics:?}");
    }
}

#[test]
fn cache_hit_needs_no_concurrency_permit() {
    let world = World::new(|seen| if seen.target.ends_with("/slow") { Reply::Never } else { secret(1) });
    let client = world.client(cached(CacheConfig::new(TTL)).max_concurrent(1));
    assert_eq!(version(&read(&world, &client, URI)), 1);
    let mut slow = Box::pin(client.read("openbao+kv2://secret/slow"));
    world.poll_once(&mut slow);
    let before = world.elapsed();
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(world.elapsed(), before);
}

#[test]
fn stalled_shared_read_is_taken_over_by_waiting_reader() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    let mut leader = Box::pin(client.read(URI));
    world.poll_once(&mut leader);
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| version(result) == 1));
    assert_eq!((reads(&world), world.elapsed().as_secs()), (2, 6));
    // The stalled reader still gets a result when it resumes.
    assert_eq!(version(&world.run(leader)), 1);
}

#[test]
fn denial_is_shared_with_waiting_readers() {
    let world = World::new(|_| permission_denied());
    let client = client(&world);
    let results = world.run_all((0..100).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| code(result) == Code::PermissionDenied));
    assert_eq!(reads(&world), 1);
    assert_eq!(code(&read(&world, &client, URI)), Code::PermissionDenied);
    assert_eq!(reads(&world), 2, "failures are not cached");
}

#[test]
fn waiting_reader_succeeds_after_first_reader_times_out() {
    let start = Cell::new(Duration::ZERO);
    let world = World::new(move |seen| {
        if start.get().is_zero() {
            start.set(seen.at + MS);
        }
        if seen.at < 4 * SECOND { unreachable() } else { secret(1) }
    });
    let client = world.client(cached(CacheConfig::new(TTL)).timeout(3 * SECOND));
    let late = async {
        world.sleep(2 * SECOND).await;
        client.read(URI).await
    };
    let both: [ReadFuture<'_>; 2] = [Box::pin(client.read(URI)), Box::pin(late)];
    let results = world.run_all(both);
    assert!(results[0].is_err());
    assert_eq!(version(&results[1]), 1);
}

#[test]
fn one_reader_refreshes_entry_before_expiry() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    assert_eq!(version(&read(&world, &client, URI)), 1);
    pass(&world, TTL * 79 / 100);
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(reads(&world), 1, "no refresh before 80% of the TTL");
    pass(&world, TTL * 17 / 100);
    response.set(|| secret(2));
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    let mut versions: Vec<_> = results.iter().map(version).collect();
    versions.sort_unstable();
    assert_eq!((versions, reads(&world)), (vec![1, 1, 1, 1, 1, 1, 1, 1, 1, 2], 2));
    assert_eq!(client.cache_metrics().refreshes, 1);
    pass(&world, TTL / 2);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    assert_eq!(reads(&world), 2);
}

#[test]
fn refresh_times_are_jittered() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    let uris: Vec<_> = (0..100).map(|i| format!("openbao+kv2://secret/app{i}")).collect();
    world.run_all(uris.iter().map(|uri| client.read(uri)));
    pass(&world, TTL * 87 / 100);
    world.run_all(uris.iter().map(|uri| client.read(uri)));
    let refreshes = client.cache_metrics().refreshes;
    assert!((20..80).contains(&refreshes), "{refreshes} of 100");
}

#[test]
fn failed_refresh_keeps_entry_until_expiry() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(unreachable);
    pass(&world, TTL * 96 / 100);
    let before = world.elapsed();
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert!(world.elapsed() - before <= 2 * SECOND, "a refresh doesn't use the whole deadline");
    let after = world.elapsed();
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(world.elapsed(), after, "the next read doesn't retry immediately");
    pass(&world, TTL - world.elapsed() + MS);
    assert_eq!(code(&read(&world, &client, URI)), Code::ServerUnreachable);
}

#[test]
fn expired_entry_is_served_during_outage_up_to_stale_limit() {
    let (world, response) = scripted(|| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    read(&world, &client, URI).unwrap();
    pass(&world, TTL + SECOND);
    response.set(unreachable);
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| version(result) == 1));
    assert_eq!(client.cache_metrics().stale, 10);
    let options = ReadOptions::new().max_age(TTL);
    assert_eq!(code(&world.run(client.read_with(URI, options))), Code::ServerUnreachable, "max_age still applies");
    pass(&world, STALE);
    assert_eq!(code(&read(&world, &client, URI)), Code::ServerUnreachable);
}

#[test]
fn expired_entry_is_not_served_while_cluster_is_up() {
    let (world, response) = scripted(|| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    read(&world, &client, URI).unwrap();
    pass(&world, TTL + SECOND);
    response.set(|| secret(2));
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| version(result) == 2));
    assert_eq!((reads(&world), client.cache_metrics().stale), (2, 0));
}

#[test]
fn denial_evicts_entries_in_all_partitions() {
    let (world, response) = scripted(|| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    for partition in ["a", "b"] {
        read_for(&world, &client, partition).unwrap();
    }
    response.set(permission_denied);
    pass(&world, TTL * 96 / 100);
    assert_eq!(code(&read_for(&world, &client, "a")), Code::PermissionDenied);
    assert_eq!(client.cache_metrics().entries, 0);
    response.set(unreachable);
    for partition in ["a", "b"] {
        assert_eq!(code(&read_for(&world, &client, partition)), Code::ServerUnreachable);
    }
}
