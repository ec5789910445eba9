//! The cache, on virtual time: entries never go back to an older version, versions aren't served past their deletion
//! time, and metadata responses invalidate entries.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::cache::kept;
use crate::scenario;

use baokit_core::config::CacheConfig;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Error, ReadOptions, SecretValue};
use kept::{
    PINNED, Responder, STALE, TTL, URI, WHOLE, cached, client, code, pass, read, read_for, reads, scripted,
    unreachable, version,
};
use scenario::{
    CANARY_VALUE, Reply, SECOND, Seen, World, ending, errors, holding, json, nothing, permission_denied, secret,
};

/// Evicts `secret/app` from the table of last seen versions (1024 rows of 8, indexed by FNV-1a), by filling its row
/// with uncached reads of other secrets.
fn forget_last_seen(world: &World, client: &Client<World>) {
    let row = |key: &str| {
        let hash = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        key.bytes().fold(0xcbf2_9ce4_8422_2325, hash) % 1024
    };
    let others = (0..).map(|i| format!("other{i}")).filter(|name| row(&format!("secret/{name}")) == row("secret/app"));
    for name in others.take(8) {
        world.run(client.kv2_read("secret", &name, None, ReadOptions::new())).unwrap();
    }
}

/// Returns a world whose `secret/app` is at version 2. After the first second, unwrapped reads get version 1 from a
/// lagging standby that doesn't report its lag.
fn with_lagging_standby() -> World {
    World::wrapping(|seen| match seen.target.ends_with("/app") {
        true if seen.is_wrapped() || seen.at < SECOND => secret(2),
        _ => secret(1),
    })
}

#[test]
fn refresh_keeps_newer_entry_after_last_seen_version_is_evicted() {
    let world = with_lagging_standby();
    // Control: a client without a cache does accept the older version after the eviction.
    let forgetful = world.client(World::settings(1));
    assert_eq!(version(&read(&world, &forgetful, URI)), 2);
    let client = client(&world);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    for client in [&forgetful, &client] {
        forget_last_seen(&world, client);
    }
    pass(&world, TTL * 96 / 100);
    assert_eq!(version(&read(&world, &forgetful, URI)), 1);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    assert_eq!(client.cache_metrics().refreshes, 1);
    assert_eq!(version(&read(&world, &client, URI)), 2, "the entry is still cached");
}

#[test]
fn read_is_not_older_than_version_cached_in_other_partition() {
    let world = with_lagging_standby();
    let client = client(&world);
    assert_eq!(version(&read_for(&world, &client, "a")), 2);
    forget_last_seen(&world, &client);
    pass(&world, SECOND);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    forget_last_seen(&world, &client);
    assert_eq!(world.run(client.kv2_read("secret", "app", None, ReadOptions::new())).unwrap().version(), 2);
}

#[test]
fn lost_write_response_is_resolved_using_cached_version() {
    let is_write = |seen: &Seen| seen.method == Method::Post && seen.target.ends_with("/data/app");
    let mut is_written = false;
    let world = World::wrapping(move |seen| {
        is_written |= is_write(seen);
        match is_written {
            _ if is_write(seen) => Reply::Fail(FailureKind::AfterSend),
            true => secret(2),
            false => secret(1),
        }
    });
    let client = client(&world);
    assert_eq!(version(&read(&world, &client, URI)), 1);
    forget_last_seen(&world, &client);
    let data = SecretValue::from(serde_json::json!({"token": CANARY_VALUE}));
    let written = world.run(client.kv2_write("secret", "app", &data, None)).unwrap();
    assert_eq!(written.version(), 2);
}

#[test]
fn older_version_replaces_entry_if_leader_read_confirms_it() {
    let world = World::wrapping(|seen| match seen.target.ends_with("/app") && seen.at < SECOND {
        true => secret(2),
        false => holding(1, "anew", kept::LATER),
    });
    let client = client(&world);
    assert_eq!(version(&read(&world, &client, URI)), 2);
    forget_last_seen(&world, &client);
    pass(&world, TTL * 96 / 100);
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(world.notices().len(), 1, "one warning is expected: {:?}", world.notices());
}

/// Returns a read response for version 1, with a deletion time 30.5 s after the start of virtual time.
fn short_lived() -> Reply {
    ending(1, "2026-01-01T00:00:30.5Z")
}

#[test]
fn version_is_not_served_past_its_deletion_time() {
    let (world, response) = scripted(short_lived);
    let client = world.client(cached(CacheConfig::new(TTL).stale_if_error(STALE)));
    assert_eq!(version(&read(&world, &client, URI)), 1);
    pass(&world, 29 * SECOND);
    assert_eq!((version(&read(&world, &client, URI)), reads(&world)), (1, 1));
    pass(&world, SECOND);
    response.set(unreachable);
    assert_eq!(code(&read(&world, &client, URI)), Code::ServerUnreachable, "neither fresh nor stale");
    response.set(|| secret(2));
    assert_eq!(version(&read(&world, &client, URI)), 2);
}

#[test]
fn version_with_past_or_invalid_deletion_time_is_not_cached() {
    let responses: [Responder; 4] = [
        || ending(1, "2025-12-31T23:59:59Z"),
        || ending(1, "2026-13-01T00:00:00Z"),
        || ending(1, "2026-02-01T00:00:00+01:00"),
        || ending(1, "-"),
    ];
    for response in responses {
        let (world, _) = scripted(response);
        let client = client(&world);
        for _ in 0..2 {
            assert_eq!(version(&read(&world, &client, URI)), 1);
        }
        assert_eq!((reads(&world), client.cache_metrics().entries), (2, 0));
        // Concurrent readers still share one response.
        assert!(world.run_all((0..10).map(|_| client.read(URI))).iter().all(|result| version(result) == 1));
        assert_eq!(reads(&world), 3);
    }
}

/// Returns a world whose secret is at version 1. After the first second, wrapped data reads report it missing, and
/// metadata and subkeys requests get `response`.
fn with_metadata(response: Responder) -> World {
    World::wrapping(move |seen| match seen.target.contains("/data/") || seen.at < SECOND {
        true if seen.is_wrapped() && seen.at >= SECOND => nothing(),
        true => secret(1),
        // The node passes the leader probe, so its 404s are authoritative.
        false if seen.target == "/v1/sys/wrapping/wrap" => json(200, "{}"),
        false => response(),
    })
}

#[test]
fn not_found_from_metadata_or_subkeys_invalidates_path() {
    let no_mount: Responder = || errors(404, "no handler for route \"secret/metadata/app\"");
    type Query = fn(&World, &Client<World>) -> Option<Error>;
    let queries: [Query; 3] = [
        |world, client| world.run(client.versions(WHOLE)).err(),
        |world, client| world.run(client.metadata(WHOLE)).err(),
        |world, client| world.run(client.kv2_subkeys("secret", "app", None, 0, ReadOptions::new())).err(),
    ];
    for (response, expected) in [(nothing as Responder, Code::SecretNotFound), (no_mount, Code::MountNotFound)] {
        for query in queries {
            let world = with_metadata(response);
            let client = client(&world);
            for uri in [URI, PINNED] {
                read(&world, &client, uri).unwrap();
            }
            read_for(&world, &client, "a").unwrap();
            assert_eq!(client.cache_metrics().entries, 3);
            pass(&world, SECOND);
            assert_eq!(query(&world, &client).unwrap().code(), expected);
            assert_eq!(client.cache_metrics().entries, 0, "{expected}");
        }
    }
}

#[test]
fn metadata_denial_keeps_cached_data() {
    let world = with_metadata(permission_denied);
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    pass(&world, SECOND);
    assert_eq!(world.run(client.versions(WHOLE)).unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(world.run(client.metadata(WHOLE)).unwrap_err().code(), Code::PermissionDenied);
    let before = reads(&world);
    assert_eq!(version(&read(&world, &client, URI)), 1);
    assert_eq!(reads(&world), before);
}

#[test]
fn token_rejected_on_metadata_read_clears_cache() {
    let world = with_metadata(|| errors(403, "permission denied"));
    let client = client(&world);
    read(&world, &client, URI).unwrap();
    pass(&world, SECOND);
    assert_eq!(world.run(client.versions(WHOLE)).unwrap_err().code(), Code::AuthenticationFailed);
    assert_eq!(client.cache_metrics().entries, 0);
}
