//! The cache, on virtual time: partitions, invalidation and size limits.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::cache::kept;
use crate::scenario;

use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::{Code, Host, Partition, ReadOptions, Result, SecretValue};
use kept::{
    LATER, MS, PINNED, ReadFuture, Responder, STALE, TTL, URI, WHOLE, cached, client, code, is_read, pass, read,
    read_for, reads, scripted, unreachable, version,
};
use scenario::{EPOCH, Reply, SECOND, World, errors, gone, holding, json, nothing, permission_denied, secret, written};

#[test]
fn partitions_do_not_share_entries() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    let of = |key| ReadOptions::new().partition(Partition::new("t", "p", "why", key));
    for options in [ReadOptions::new(), of(None), of(Some("thumbprint"))] {
        for _ in 0..2 {
            world.run(client.read_with(URI, options)).unwrap();
        }
    }
    assert_eq!((reads(&world), client.cache_metrics().entries), (3, 3));
    // Partitions don't share in-flight reads either.
    world.run_all(["x", "y", "x", "y"].map(|partition| {
        let options = ReadOptions::new().partition(Partition::new("t", partition, "why", None));
        client.read_with("openbao+kv2://secret/cold", options)
    }));
    assert_eq!(reads(&world), 5);
}

#[test]
fn own_write_or_delete_invalidates_path_including_pinned_entries() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    let fill = || {
        response.set(|| secret(1));
        for uri in [URI, PINNED, "openbao+kv2://secret/other"] {
            let _ = read(&world, &client, uri);
        }
        read_for(&world, &client, "a").unwrap();
    };
    fill();
    assert_eq!(client.cache_metrics().entries, 4);
    let data = SecretValue::from(serde_json::json!({"token": "new"}));
    world.run(client.kv2_write("secret", "app", &data, Some(1))).unwrap();
    assert_eq!(client.cache_metrics().entries, 1, "only the other secret's entry remains");
    response.set(|| secret(2));
    assert_eq!(version(&read(&world, &client, URI)), 2);
    assert_eq!(version(&read_for(&world, &client, "a")), 2);
    response.set(|| gone(1));
    world.run(client.kv2_delete_versions("secret", "app", &[1])).unwrap();
    assert_eq!(client.cache_metrics().entries, 1);
}

#[test]
fn indeterminate_or_cancelled_write_invalidates_entry() {
    let world = World::new(|seen| if is_read(seen) { secret(1) } else { Reply::Never });
    let client = world.client(cached(CacheConfig::new(TTL)).timeout(3 * SECOND));
    let data = SecretValue::from(serde_json::json!({"token": "new"}));
    read(&world, &client, URI).unwrap();
    let outcome = world.run(client.kv2_write("secret", "app", &data, None));
    assert_eq!(outcome.unwrap_err().code(), Code::Indeterminate);
    assert_eq!(client.cache_metrics().entries, 0);
    read(&world, &client, URI).unwrap();
    let mut write = Box::pin(client.kv2_write("secret", "app", &data, None));
    world.poll_once(&mut write);
    drop(write);
    assert_eq!(client.cache_metrics().entries, 0);
}

#[test]
fn read_overtaken_by_write_is_neither_cached_nor_joined() {
    // The first read is slow, and the write completes while it is in flight.
    let mut count = 0;
    let world = World::slow(move |seen| {
        if !is_read(seen) {
            return (MS, written(2));
        }
        count += 1;
        if count == 1 { (4 * SECOND, secret(1)) } else { (MS, secret(2)) }
    });
    let client = client(&world);
    let late = async {
        world.sleep(SECOND).await;
        let data = SecretValue::from(serde_json::json!({"token": "new"}));
        client.kv2_write("secret", "app", &data, Some(1)).await.unwrap();
        client.read(URI).await
    };
    let follower = async {
        world.sleep(MS).await;
        client.read(URI).await
    };
    let all: [ReadFuture<'_>; 3] = [Box::pin(client.read(URI)), Box::pin(late), Box::pin(follower)];
    let versions: Vec<_> = world.run_all(all).iter().map(version).collect();
    assert_eq!(versions, [1, 2, 2], "the follower reads again; only the first reader gets the old version");
    assert_eq!(version(&read(&world, &client, URI)), 2);
    assert_eq!(reads(&world), 2);
}

#[test]
fn newer_version_invalidates_older_entries_except_pinned() {
    let world = World::new(|seen| match seen.target.contains("version=1") {
        true => secret(1),
        false if seen.at < SECOND => secret(1),
        false => secret(2),
    });
    let client = client(&world);
    for uri in [URI, PINNED] {
        read(&world, &client, uri).unwrap();
    }
    read_for(&world, &client, "a").unwrap();
    pass(&world, SECOND);
    world.run(client.kv2_read("secret", "app", None, ReadOptions::new())).unwrap();
    let before = reads(&world);
    assert_eq!(version(&read(&world, &client, PINNED)), 1);
    assert_eq!(reads(&world), before);
    assert_eq!((version(&read(&world, &client, URI)), version(&read_for(&world, &client, "a"))), (2, 2));
}

#[test]
fn recreated_secret_invalidates_path_including_pinned_entries() {
    let (world, response) = scripted(|| secret(5));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(|| secret(1));
    read(&world, &client, PINNED).unwrap();
    // The secret was deleted and recreated.
    response.set(|| holding(2, "x", LATER));
    assert_eq!(version(&world.run(client.read_with(WHOLE, ReadOptions::new().strong()))), 2);
    assert_eq!(world.notices().len(), 1);
    assert_eq!(client.cache_metrics().entries, 1);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    response.set(|| holding(1, "y", LATER));
    assert_eq!(read(&world, &client, PINNED).unwrap().created_time(), LATER);
}

#[test]
fn missing_secret_invalidates_path_and_is_not_served_stale() {
    for absent in [nothing as Responder, || gone(1), || errors(404, "no handler for route \"secret/data/app\"")] {
        let (world, response) = scripted(|| secret(1));
        let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
        for uri in [URI, PINNED] {
            read(&world, &client, uri).unwrap();
        }
        read_for(&world, &client, "a").unwrap();
        response.set(absent);
        pass(&world, TTL * 96 / 100);
        let result = read(&world, &client, URI);
        // The client has seen version 1, so it must first confirm that the secret is gone.
        assert!(result.is_err() && code(&result) != Code::ServerUnreachable, "{result:?}");
        if code(&result) != Code::StaleRead {
            assert_eq!(client.cache_metrics().entries, 0, "{result:?}");
        }
    }
}

#[test]
fn denied_max_age_read_evicts_entries_in_other_partitions() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    for partition in ["a", "b"] {
        read_for(&world, &client, partition).unwrap();
    }
    response.set(permission_denied);
    pass(&world, 2 * SECOND);
    let options = ReadOptions::new().partition(Partition::new("tenant", "a", "purpose", None)).max_age(SECOND);
    assert_eq!(code(&world.run(client.read_with(URI, options))), Code::PermissionDenied);
    assert_eq!(client.cache_metrics().entries, 0);
    assert_eq!(code(&read_for(&world, &client, "b")), Code::PermissionDenied);
}

#[test]
fn stale_entry_is_served_for_outages_but_not_other_errors() {
    let sealed: Responder = || errors(503, "Vault is sealed");
    let html: Responder = || scenario::raw(200, "text/html", b"<html>".to_vec());
    let cases: [(Responder, Option<Code>); 6] = [
        (unreachable, None),
        (sealed, None),
        (|| crate::scenario::raw(503, "text/plain", b"no available server".to_vec()), None),
        (|| errors(429, "rate limit quota exceeded"), Some(Code::RateLimited)),
        (|| errors(500, "boom"), Some(Code::ServerError)),
        (html, Some(Code::MalformedAnswer)),
    ];
    for (reply, expected) in cases {
        let (world, response) = scripted(|| secret(1));
        let settings = cached(CacheConfig::new(TTL).stale_if_error(STALE)).timeout(5 * SECOND);
        let client = world.client(settings);
        read(&world, &client, URI).unwrap();
        response.set(reply);
        pass(&world, TTL * 96 / 100);
        assert!(read(&world, &client, URI).is_ok(), "the entry hasn't expired yet: {expected:?}");
        pass(&world, TTL * 5 / 100);
        for _ in 0..2 {
            let requests = world.seen().len();
            let result = read(&world, &client, URI);
            assert_eq!(result.as_ref().err().map(baokit_core::Error::code), expected);
            assert!(world.seen().len() - requests < 40, "{expected:?}: {}", world.seen().len() - requests);
        }
        if expected.is_some() {
            response.set(unreachable);
            assert!(read(&world, &client, URI).is_ok(), "the entry is still available for an outage");
        }
    }
}

#[test]
fn rejected_token_clears_cache_including_stale_entries() {
    let (world, response) = scripted(|| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    read(&world, &client, URI).unwrap();
    response.set(|| errors(403, "permission denied"));
    pass(&world, TTL + SECOND);
    assert_eq!(code(&read(&world, &client, URI)), Code::AuthenticationFailed);
    response.set(unreachable);
    assert_eq!(code(&read(&world, &client, URI)), Code::ServerUnreachable);
}

#[test]
fn raw_writes_and_mount_changes_clear_cache() {
    let (world, _) = scripted(|| secret(1));
    let client = client(&world);
    for _ in 0..2 {
        read(&world, &client, URI).unwrap();
    }
    assert_eq!(reads(&world), 1);
    world.run(client.request("POST", "secret/data/app", None)).unwrap();
    read(&world, &client, URI).unwrap();
    world.run(client.sys().disable_mount("secret")).unwrap();
    read(&world, &client, URI).unwrap();
    assert_eq!(reads(&world), 3);
}

#[test]
fn cache_does_not_serve_deleted_or_destroyed_version() {
    let metadata = |gone: &str, destroyed: bool| {
        let version = |created: &str, deleted: &str, destroyed: bool| {
            format!(r#"{{"created_time":"{created}","deletion_time":"{deleted}","destroyed":{destroyed}}}"#)
        };
        let versions = format!(r#"{{"1":{},"2":{}}}"#, version(EPOCH, "", destroyed), version(LATER, gone, false));
        let about = r#""current_version":2,"current_metadata_version":0,"custom_metadata":null"#;
        json(200, format!(r#"{{"data":{{{about},"versions":{versions}}}}}"#))
    };
    for (uri, deleted, destroyed) in [(PINNED, "", true), (URI, LATER, false)] {
        let world = World::new(move |seen| match seen.target.contains("/metadata/") {
            true => metadata(deleted, destroyed),
            false if seen.target.contains("version=1") => secret(1),
            false => holding(2, "new", LATER),
        });
        let client = client(&world);
        read(&world, &client, uri).unwrap();
        world.run(client.versions(WHOLE)).unwrap();
        let before = reads(&world);
        read(&world, &client, uri).unwrap();
        assert_eq!(reads(&world), before + 1, "{uri}");
    }
}

#[test]
fn oversized_secret_does_not_evict_other_entries() {
    let world = World::new(|seen| match seen.target.contains("big") {
        true => holding(1, &"x".repeat(200_000), EPOCH),
        false => secret(1),
    });
    let client = world.client(cached(CacheConfig::new(TTL).max_bytes(100_000)));
    for name in 0..20 {
        read(&world, &client, &format!("openbao+kv2://secret/s{name}")).unwrap();
    }
    read(&world, &client, "openbao+kv2://secret/big").unwrap();
    assert_eq!(client.cache_metrics().entries, 20);
}

#[test]
fn leader_read_bypasses_and_updates_cache() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(|| secret(2));
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(version(&world.run(client.read_with(URI, ReadOptions::new().strong()))), 2);
    let before = world.seen().len();
    assert_eq!(version(&read(&world, &client, URI)), 2);
    assert_eq!(world.seen().len(), before);
}

#[test]
fn leader_read_does_not_join_in_flight_read() {
    let mut count = 0;
    let world = World::wrapping(move |_| {
        count += 1;
        secret(count)
    });
    let client = client(&world);
    let strong = ReadOptions::new().strong();
    let results = world.run_all([client.read_with(URI, ReadOptions::new()), client.read_with(URI, strong)]);
    assert!(version(&results[1]) == 2, "{results:?}");
    assert_eq!(version(&read(&world, &client, URI)), 2);
}

#[test]
fn entry_older_than_min_version_is_fetched_again() {
    let (world, response) = scripted(|| secret(1));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    response.set(|| secret(7));
    let least = |version| ReadOptions::new().min_version(version);
    assert_eq!(version(&world.run(client.read_with(URI, least(1)))), 1);
    assert_eq!(version(&world.run(client.read_with(URI, least(7)))), 7);
    assert_eq!(version(&read(&world, &client, URI)), 7);
    assert_eq!(reads(&world), 2);
    let results = world.run_all((0..50).map(|i| client.read_with("openbao+kv2://secret/cold", least(i % 2 * 7))));
    assert!(results.iter().all(|result| version(result) == 7));
    assert_eq!(reads(&world), 3);
}

#[test]
fn entry_older_than_max_age_is_fetched_again() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    let young = ReadOptions::new().max_age(10 * SECOND);
    read(&world, &client, URI).unwrap();
    pass(&world, 9 * SECOND);
    world.run(client.read_with(URI, young)).unwrap();
    assert_eq!(reads(&world), 1);
    pass(&world, 2 * SECOND);
    world.run(client.read_with(URI, young)).unwrap();
    assert_eq!(reads(&world), 2);
}

#[test]
fn max_entries_evicts_unused_entries_first() {
    let world = World::new(|_| secret(1));
    let client = world.client(cached(CacheConfig::new(TTL).max_entries(10)));
    for i in 0..100 {
        read(&world, &client, &format!("openbao+kv2://secret/app{i}")).unwrap();
        read(&world, &client, URI).unwrap();
    }
    let metrics = client.cache_metrics();
    assert_eq!((metrics.entries, metrics.evictions), (10, 91));
    assert_eq!(reads(&world), 101, "the frequently read entry was never evicted");
}

#[test]
fn max_bytes_is_enforced_and_oversized_secret_is_not_cached() {
    let large = |size: usize| holding(1, &"x".repeat(size), EPOCH);
    let world = World::new(move |seen| large(if seen.target.ends_with("huge") { 20_000 } else { 1000 }));
    let client = world.client(cached(CacheConfig::new(TTL).max_bytes(10_000)));
    for i in 0..100 {
        read(&world, &client, &format!("openbao+kv2://secret/app{i}")).unwrap();
        let metrics = client.cache_metrics();
        assert!(metrics.bytes <= 10_000 && metrics.entries > 0);
    }
    assert!(client.cache_metrics().entries >= 5);
    let results = world.run_all((0..100).map(|_| client.read("openbao+kv2://secret/huge")));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(reads(&world), 101, "waiting readers still share the response");
    assert!(client.cache_metrics().bytes <= 10_000);
}

#[test]
fn expired_entries_are_evicted_on_insert() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    for i in 0..10 {
        read(&world, &client, &format!("openbao+kv2://secret/old{i}")).unwrap();
    }
    pass(&world, TTL);
    for i in 0..10 {
        read(&world, &client, &format!("openbao+kv2://secret/new{i}")).unwrap();
    }
    assert_eq!(client.cache_metrics().entries, 10);
}

#[test]
fn close_clears_cache_and_wakes_waiters() {
    let world = World::new(|seen| if seen.target.ends_with("never") { Reply::Never } else { secret(1) });
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    let closing = async {
        world.sleep(SECOND).await;
        client.close();
        client.read(URI).await
    };
    let never = "openbao+kv2://secret/never";
    let all: [ReadFuture<'_>; 3] = [Box::pin(client.read(never)), Box::pin(client.read(never)), Box::pin(closing)];
    let results = world.run_all(all);
    assert_eq!((code(&results[1]), code(&results[2])), (Code::ClientClosed, Code::ClientClosed));
    let metrics = client.cache_metrics();
    assert_eq!((metrics.entries, metrics.bytes), (0, 0));
}

#[test]
fn metrics_count_hits_and_their_ages() {
    let world = World::new(|_| secret(1));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    for _ in 0..3 {
        pass(&world, 5 * SECOND);
        read(&world, &client, URI).unwrap();
    }
    let metrics = client.cache_metrics();
    assert_eq!((metrics.misses, metrics.hits, metrics.hit_ages), (1, 3, [0, 1, 2, 0, 0, 0]));
    assert_eq!(metrics.hit_age.as_secs(), 30);
}

#[test]
fn out_of_range_cache_setting_is_named_in_error() {
    let config = || CacheConfig::new(TTL);
    for (cache, name) in [
        (CacheConfig::new(Duration::ZERO), "cache.ttl"),
        (config().stale_if_error(Duration::MAX), "cache.stale_if_error"),
        (config().max_entries(0), "cache.max_entries"),
        (config().max_bytes(1), "cache.max_bytes"),
    ] {
        let error = cached(cache).build().unwrap_err();
        assert_eq!(error.code(), Code::InvalidSetting);
        assert!(error.to_string().contains(name), "{error}");
    }
}

/// Disables a rule to show that the failure it prevents then occurs.
#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use crate::scenario::permission_denied;
    use baokit_core::Rule;

    #[test]
    fn without_partitions_callers_share_entries() {
        let (world, response) = scripted(|| secret(1));
        let client = client(&world).without(Rule::CacheIsPartitioned);
        read_for(&world, &client, "a").unwrap();
        response.set(permission_denied);
        assert_eq!(version(&read_for(&world, &client, "b")), 1);
    }
}
