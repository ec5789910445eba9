//! The cache never returns another version's or another caller's value, or one that it knows to be outdated.

use std::cell::Cell;
use std::collections::HashSet;
use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::http::Method;
use baokit_core::{Client, Code, Host, Partition, ReadOptions, Result, Secret, SecretValue};
use futures_util::future::join;
use serde_json::json as value;

use crate::cache::kept::{
    MS, PINNED, Responder, STALE, TTL, URI, cached, client, code, read, read_for, scripted, unreachable, version,
};
use crate::scenario::{Reply, SECOND, World, errors, gone, leader_status, permission_denied, secret, written};

fn for_caller(name: &str) -> ReadOptions {
    ReadOptions::new().partition(Partition::new("dev", name, "execute", None))
}

async fn read_after(world: &World, client: &Client<World>, delay: Duration, options: ReadOptions) -> Result<Secret> {
    world.sleep(delay).await;
    client.read_with(URI, options).await
}

/// Enough keys to fill a hash table, so that some have similar hashes and only a comparison tells them apart.
const MANY: u64 = 440;

#[test]
fn versions_of_one_secret_never_share_an_entry() {
    let world = World::new(|seen| secret(seen.target.split_once("version=").unwrap().1.parse().unwrap()));
    let client = client(&world);
    for number in 1..=MANY {
        assert_eq!(version(&read(&world, &client, &format!("openbao+kv2://secret/app?version={number}"))), number);
    }
}

#[test]
fn callers_never_share_an_entry() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    for caller in 1..=MANY {
        read_for(&world, &client, &caller.to_string()).unwrap();
    }
    assert_eq!(client.cache_metrics().hits, 0);
}

#[test]
fn write_invalidates_its_own_secret_among_many() {
    let mut changed = HashSet::new();
    let world = World::new(move |seen| {
        if seen.method == Method::Get {
            return secret(if changed.contains(&seen.target) { 2 } else { 1 });
        }
        changed.insert(seen.target.clone());
        written(2)
    });
    let client = client(&world);
    let read_version = |name: u64| version(&read(&world, &client, &format!("openbao+kv2://secret/{name}")));
    assert!((1..=MANY).all(|name| read_version(name) == 1));
    let data = SecretValue::from(value!({"token": "new"}));
    for name in (1..=MANY).rev() {
        world.run(client.kv2_write("secret", &name.to_string(), &data, Some(1))).unwrap();
        assert_eq!(read_version(name), 2, "{name}");
    }
}

#[test]
fn read_for_a_change_bypasses_the_cache() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(|| secret(2));
    assert_eq!(version(&world.run(client.read_with(URI, ReadOptions::new().for_change()))), 2);
}

#[test]
fn joined_read_still_meets_min_version() {
    let newest = Cell::new(0);
    let world = World::new(move |_| secret(newest.replace(1) + 1));
    let client = client(&world);
    let results = world.run_all([0, 2].map(|least| client.read_with(URI, ReadOptions::new().min_version(least))));
    assert_eq!(version(&results[1]), 2);
}

#[test]
fn unmet_min_version_does_not_fail_other_readers() {
    let (world, _) = scripted(|| secret(1));
    let client = client(&world);
    let results = world.run_all([2, 0].map(|least| client.read_with(URI, ReadOptions::new().min_version(least))));
    assert_eq!((code(&results[0]), version(&results[1])), (Code::StaleRead, 1));
}

#[test]
fn reader_does_not_take_the_result_of_a_read_that_is_older_than_the_ttl() {
    let world = World::slow(|seen| (3 * SECOND, secret(if seen.at < SECOND { 1 } else { 2 })));
    // The server reports that it is alive, so the second reader waits instead of taking over.
    let world = world.with_status(leader_status);
    let client = world.client(cached(CacheConfig::new(SECOND)));
    let results = world.run_all([0, 2].map(|delay| read_after(&world, &client, delay * SECOND, ReadOptions::new())));
    assert_eq!(results.iter().map(version).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn slow_read_is_not_cached_after_another_caller_saw_a_newer_state() {
    let cases: [(Responder, _); 3] = [
        (|| secret(2), Ok(2)),
        (|| gone(1), Err(Code::SecretDeleted)),
        (permission_denied, Err(Code::PermissionDenied)),
    ];
    for (later, expected) in cases {
        let world = World::slow(move |seen| if seen.at.is_zero() { (3 * SECOND, secret(1)) } else { (MS, later()) });
        let client = client(&world);
        let (slow, _) = world.run(join(client.read(URI), read_after(&world, &client, SECOND, for_caller("b"))));
        assert_eq!(version(&slow), 1);
        assert_eq!(read(&world, &client, URI).map(|secret| secret.version()).map_err(|error| error.code()), expected);
    }
}

#[test]
fn deleted_older_version_is_evicted_for_all_callers() {
    let (world, response) = scripted(|| secret(5));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(|| secret(1));
    read(&world, &client, PINNED).unwrap();
    response.set(|| gone(1));
    assert_eq!(code(&world.run(client.read_with(PINNED, for_caller("b")))), Code::VersionDeleted);
    assert_eq!(code(&read(&world, &client, PINNED)), Code::VersionDeleted);
}

#[test]
fn cached_value_does_not_override_a_rejection() {
    // The entry hasn't expired, but is due for a refresh, or too old for this reader.
    for (age, options) in [(TTL - 2 * SECOND, ReadOptions::new()), (2 * SECOND, ReadOptions::new().max_age(SECOND))] {
        let (world, response) = scripted(|| secret(1));
        let client = client(&world);
        read(&world, &client, URI).unwrap();
        response.set(|| errors(400, "invalid request"));
        assert_eq!(code(&world.run(read_after(&world, &client, age, options))), Code::RequestRejected);
        assert_eq!(code(&read(&world, &client, URI)), Code::RequestRejected);
    }
}

#[test]
fn hanging_refresh_does_not_extend_the_stale_limit() {
    let ttl = 10 * SECOND;
    for stale_if_error in [5, 10, 15, 20].map(Duration::from_secs) {
        let world = World::new(|seen| if seen.at.is_zero() { secret(1) } else { Reply::Never });
        let client = world.client(cached(CacheConfig::new(ttl).stale_if_error(stale_if_error)));
        let served_at = world.run_all((0..40).map(async |second| {
            let result = read_after(&world, &client, second * SECOND, ReadOptions::new()).await;
            result.ok().map(|_| world.elapsed())
        }));
        let last = served_at.into_iter().flatten().max().unwrap();
        assert!(ttl < last && last < ttl + stale_if_error, "{last:?} with {stale_if_error:?}");
    }
}

#[test]
fn first_expired_value_is_reported_after_fresh_hits() {
    let (world, response) = scripted(|| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    for _ in 0..2 {
        read(&world, &client, URI).unwrap();
    }
    response.set(unreachable);
    world.pass(TTL.as_secs());
    read(&world, &client, URI).unwrap();
    assert!(world.notices().iter().any(|notice| notice.contains("expired values")), "{:?}", world.notices());
}
