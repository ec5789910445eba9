//! The low-level KVv2 API, on virtual time: retries, verification, and fallbacks for missing permissions. Lists are in
//! kv2_lists.rs, and tests against real servers in tests/openbao/tests/real/kv2.rs.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Error, MetadataChange, ReadOptions, SecretValue};
use scenario::{
    EPOCH, MISMATCH, Reply, SECOND, Seen, World, at_index, errors, gone, holding, json, nothing, permission_denied,
    secret, written,
};
use serde_json::json as value;

const LATER: &str = "2026-03-01T00:00:00Z";
const METADATA_MISMATCH: &str = "metadata check-and-set parameter does not match the current version";

/// Returns a world whose server supports response wrapping, and a client of `nodes` nodes.
pub fn served(nodes: usize, server: impl FnMut(&Seen) -> Reply + 'static) -> (World, Client<World>) {
    World::wrapping(server).and_client(nodes)
}

fn changes() -> SecretValue {
    SecretValue::from(value!({"token": "new"}))
}

fn owner() -> MetadataChange {
    MetadataChange::new().custom("owner", "canary")
}

/// Returns a metadata response for a secret at version 3, with metadata version `version`. The custom metadata
/// contains `owner`, or is null if `owner` is empty.
fn metadata(version: u64, owner: &str) -> Reply {
    let custom = if owner.is_empty() { value!(null) } else { value!({"owner": owner, "kept": "x"}) };
    let about = value!({"created_time": EPOCH, "deletion_time": "", "destroyed": false});
    let document = value!({"data": {
        "created_time": EPOCH, "updated_time": EPOCH, "current_version": 3, "oldest_version": 0, "max_versions": 0,
        "cas_required": false, "metadata_cas_required": false, "delete_version_after": "0s",
        "current_metadata_version": version, "custom_metadata": custom, "versions": {"3": about},
    }});
    json(200, document.to_string())
}

/// Returns the method, path and body of each non-`GET` request to the `secret` mount.
fn sent(world: &World) -> Vec<String> {
    let is_change = |seen: &Seen| seen.method != Method::Get && seen.target.starts_with("/v1/secret/");
    let text = |seen: Seen| {
        format!("{} {} {}", seen.method.as_str(), seen.target.trim_start_matches("/v1/secret/"), seen.body)
    };
    world.seen().into_iter().filter(is_change).map(text).collect()
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> Result<T, Code> {
    result.map_err(|error| {
        assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        error.code()
    })
}

/// Returns a world that fails the first request matching `is_lost` as if its response was lost, without passing it to
/// `server`.
fn losing(is_lost: fn(&Seen) -> bool, mut server: impl FnMut(&Seen) -> Reply + 'static) -> World {
    let mut first = true;
    World::wrapping(move |seen| {
        if is_lost(seen) && std::mem::take(&mut first) {
            return Reply::Fail(FailureKind::AfterSend);
        }
        server(seen)
    })
}

#[test]
fn destroy_is_resent_after_lost_response_but_undelete_is_not() {
    let is_post = |seen: &Seen| seen.method == Method::Post && seen.target.starts_with("/v1/secret/");
    let world = losing(is_post, |seen| match seen.method {
        Method::Post => json(204, ""),
        _ => gone(2),
    });
    let client = world.client(World::settings(1));
    world.run(client.kv2_destroy("secret", "app", &[1, 2])).unwrap_err();
    // The server reports the versions as deleted but not destroyed, so the call resends the request and fails.
    assert_eq!(sent(&world)[..2], vec![r#"POST destroy/app {"versions":[1,2]}"#; 2]);

    let undelete = |seen_before: bool, held: fn() -> Reply| {
        let mut is_lost = false;
        let (world, client) = served(2, move |seen| match seen.method {
            Method::Post if seen.target.starts_with("/v1/secret/") => {
                is_lost = true;
                Reply::Fail(FailureKind::AfterSend)
            }
            _ if is_lost => held(),
            _ => gone(2),
        });
        if seen_before {
            let read = client.kv2_read("secret", "app", Some(2), ReadOptions::new());
            assert_eq!(code(world.run(read)).unwrap_err(), Code::VersionDeleted);
        }
        let result = code(world.run(client.kv2_undelete("secret", "app", &[2])));
        assert_eq!(sent(&world), [r#"POST undelete/app {"versions":[2]}"#]);
        result
    };
    assert_eq!(undelete(true, || secret(2)), Ok(()));
    assert_eq!(undelete(true, || gone(2)), Err(Code::Indeterminate));
    assert_eq!(undelete(true, permission_denied), Err(Code::Indeterminate));
    // Without an earlier read, a readable version proves nothing: it may never have been deleted, and the undelete may
    // still be in flight.
    assert_eq!(undelete(false, || secret(2)), Err(Code::Indeterminate));
}

#[test]
fn delete_undelete_and_destroy_are_resent_if_not_applied() {
    let run = |endpoint: &'static str, before: fn() -> Reply, after: fn() -> Reply| {
        let mut count = 0;
        let world = World::wrapping(move |seen| match seen.method {
            Method::Post if seen.target.starts_with("/v1/secret/") => {
                count += 1;
                json(204, "")
            }
            _ if count < 2 => before(),
            _ => after(),
        });
        let client = world.client(World::settings(2).timeout(5 * SECOND));
        let result = match endpoint {
            "undelete" => world.run(client.kv2_undelete("secret", "app", &[2])),
            "destroy" => world.run(client.kv2_destroy("secret", "app", &[2])),
            _ => world.run(client.kv2_delete_versions("secret", "app", &[2])),
        };
        result.unwrap();
        assert_eq!(sent(&world), vec![format!(r#"POST {endpoint}/app {{"versions":[2]}}"#); 2]);
    };
    run("undelete", || gone(2), || secret(2));
    run("delete", || secret(2), || gone(2));
    run("destroy", || gone(2), destroyed);
}

fn destroyed() -> Reply {
    let body = format!(
        r#"{{"data":{{"data":null,"metadata":{{"created_time":"{EPOCH}","custom_metadata":null,"deletion_time":"","destroyed":true,"version":2}}}}}}"#
    );
    let Reply::Response(response) = json(404, body) else { panic!("expected a response") };
    Reply::Gone(response)
}

#[test]
fn undelete_destroy_and_destroy_secret_skip_verification_with_index() {
    let world =
        World::wrapping(|seen| at_index(if seen.method == Method::Get { secret(2) } else { json(204, "") }, "c", 7));
    let client = world.client(World::settings(3));
    world.run(client.kv2_read("secret", "app", None, ReadOptions::new())).unwrap();
    world.forget();
    world.run(client.kv2_undelete("secret", "app", &[2])).unwrap();
    world.run(client.kv2_destroy("secret", "app", &[1])).unwrap();
    world.run(client.kv2_destroy_secret("secret", "app")).unwrap();
    assert_eq!(world.seen().len(), 6, "one request each, one for the stage, and two checks of the metadata");
}

#[test]
fn lagging_node_cannot_hide_destroy_or_undelete() {
    // Unwrapped reads reach a lagging node, which returns the state before the change.
    let run = |change: &str, before: fn() -> Reply, after: fn() -> Reply| {
        let (world, client) = served(1, move |seen| match (seen.method, seen.is_wrapped()) {
            (Method::Post, _) => json(204, ""),
            (_, true) => after(),
            _ => before(),
        });
        match change {
            "undelete" => world.run(client.kv2_undelete("secret", "app", &[2])).unwrap(),
            _ => world.run(client.kv2_destroy("secret", "app", &[2])).unwrap(),
        }
        let read = client.kv2_read("secret", "app", Some(2), ReadOptions::new());
        code(world.run(read)).map(|secret| secret.version())
    };
    assert_eq!(run("undelete", || gone(2), || secret(2)), Ok(2));
    assert_eq!(run("destroy", || secret(2), destroyed), Err(Code::VersionDestroyed));
}

#[test]
fn deleted_key_reads_as_not_found_without_warning() {
    let mut deletions = 0;
    let (world, client) = served(1, move |seen| match (seen.method, seen.is_wrapped()) {
        (Method::Delete, _) => {
            deletions += 1;
            at_index(json(204, ""), "c", 9)
        }
        _ if seen.target == "/v1/sys/wrapping/wrap" => json(200, "{}"),
        // Unwrapped reads reach a node that reports a current index.
        (_, false) if deletions == 0 => at_index(secret(3), "c", 9),
        (_, false) if seen.at < 20 * SECOND => at_index(nothing(), "c", 9),
        (_, true) if deletions == 0 => secret(3),
        _ => nothing(),
    });
    world.run(client.kv2_read("secret", "app", None, ReadOptions::new())).unwrap();
    world.run(client.kv2_destroy_secret("secret", "app")).unwrap();
    let read = client.kv2_read("secret", "app", None, ReadOptions::new());
    assert_eq!(code(world.run(read)).unwrap_err(), Code::SecretNotFound);
    assert_eq!(world.notices(), [""; 0]);
    assert_eq!(sent(&world), ["DELETE metadata/app ", "DELETE metadata/app.baokit-stage "]);
}

#[test]
fn destroy_secret_is_resent_only_if_original_secret_remains() {
    let (world, client) = losing(|seen| seen.method == Method::Delete, |_| secret(3)).and_client(2);
    assert_eq!(code(world.run(client.kv2_destroy_secret("secret", "app"))), Err(Code::Indeterminate));
    assert_eq!(sent(&world).len(), 1);

    let behind = |created: &'static str| {
        let mut deletions = 0;
        let (world, client) = served(2, move |seen| match seen.method {
            Method::Delete => {
                deletions += 1;
                json(204, "")
            }
            _ if deletions >= 2 && seen.target == "/v1/sys/wrapping/wrap" => json(200, "{}"),
            _ if deletions >= 2 => nothing(),
            _ => holding(3, "x", if deletions == 0 { EPOCH } else { created }),
        });
        world.run(client.kv2_read("secret", "app", None, ReadOptions::new())).unwrap();
        (code(world.run(client.kv2_destroy_secret("secret", "app"))), sent(&world).len())
    };
    assert_eq!(behind(EPOCH), (Ok(()), 3), "twice for the secret, and once for its stage");
    assert_eq!(behind(LATER), (Err(Code::Indeterminate), 1), "a recreated key is not deleted");
}

#[test]
fn patch_uses_cas_and_retries_with_same_version() {
    let is_patch = |seen: &Seen| seen.method == Method::Patch;
    let patched = r#"PATCH data/app {"data":{"token":"new"},"options":{"cas":3}}"#;
    let (world, client) =
        losing(is_patch, |seen| if seen.method == Method::Patch { written(4) } else { secret(3) }).and_client(2);
    let change = world.run(client.kv2_patch("secret", "app", &changes(), None)).unwrap();
    assert_eq!((change.old_version, change.new_version, sent(&world)), (3, 4, vec![patched.to_owned(); 2]));

    // After a concurrent write, the patch restarts unless the caller specified the version.
    let run = |cas: Option<u64>| {
        let mut newest = 3;
        let (world, client) = served(1, move |seen| match (seen.method, newest) {
            (Method::Patch, 3) => {
                newest = 4;
                errors(400, MISMATCH)
            }
            (Method::Patch, _) => written(5),
            (_, newest) => holding(newest, "theirs", EPOCH),
        });
        code(world.run(client.kv2_patch("secret", "app", &changes(), cas))).map(|change| change.new_version)
    };
    assert_eq!((run(None), run(Some(3)), run(Some(2))), (Ok(5), Err(Code::CasConflict), Err(Code::CasConflict)));
}

#[test]
fn unavailable_patch_falls_back_to_local_merge_with_cas() {
    let refusals: [fn() -> Reply; 5] = [
        permission_denied,
        || errors(405, "1 error occurred:\n\t* unsupported operation\n\n"),
        || errors(415, "PATCH requires Content-Type of application/merge-patch+json, provided application/json"),
        || errors(400, "no such method"),
        || scenario::raw(405, "text/html", b"a proxy".to_vec()),
    ];
    for refusal in refusals {
        let (world, client) = served(1, move |seen| match seen.method {
            Method::Patch => refusal(),
            Method::Get => secret(3),
            _ => written(4),
        });
        let patch = SecretValue::from(value!({"a": {"b": null, "c": 1}}));
        world.run(client.kv2_patch("secret", "app", &patch, None)).unwrap();
        let body = r#"POST data/app {"data":{"a":{"c":1},"token":"canary-value"},"options":{"cas":3}}"#;
        assert_eq!(sent(&world)[1..], [body]);
    }
}

#[test]
fn patch_without_read_permission_is_sent_once_without_cas() {
    let (world, client) = served(1, |seen| if seen.method == Method::Patch { written(8) } else { permission_denied() });
    let change = world.run(client.kv2_patch("secret", "app", &changes(), None)).unwrap();
    assert_eq!((change.new_version, sent(&world)), (8, vec![r#"PATCH data/app {"data":{"token":"new"}}"#.to_owned()]));

    let (world, client) = losing(|seen| seen.method == Method::Patch, |_| permission_denied()).and_client(1);
    assert_eq!(code(world.run(client.kv2_patch("secret", "app", &changes(), None))).unwrap_err(), Code::Indeterminate);
    assert_eq!(sent(&world).len(), 1);
}

#[test]
fn denied_patch_without_read_permission_is_indeterminate_only_after_a_lost_response() {
    let patch = |world: World, cas| {
        let (world, client) = world.and_client(1);
        code(world.run(client.kv2_patch("secret", "app", &changes(), cas))).unwrap_err()
    };
    for cas in [None, Some(3)] {
        assert_eq!(patch(World::wrapping(|_| permission_denied()), cas), Code::PermissionDenied);
    }
    let lossy = || losing(|seen| seen.method == Method::Patch, |_| permission_denied());
    assert_eq!(patch(lossy(), Some(3)), Code::Indeterminate);

    assert_eq!(change(&World::wrapping(|_| permission_denied()), Some(5), true), Err(Code::PermissionDenied));
    assert_eq!(change(&lossy(), Some(5), true), Err(Code::Indeterminate));
}

#[test]
fn patch_reports_a_stale_read_if_a_node_keeps_missing_the_secret() {
    let (world, client) = served(1, |seen| if seen.method == Method::Patch { json(404, "") } else { secret(3) });
    let error = world.run(client.kv2_patch("secret", "app", &changes(), None)).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead, "{error}");
}

#[test]
fn not_found_on_patch_is_confirmed_by_leader_read() {
    let run = |strong: fn() -> Reply| {
        let world = World::wrapping(move |seen| match (seen.method, seen.node_index(), seen.is_wrapped()) {
            (Method::Patch, 1, _) => json(404, ""),
            (Method::Patch, ..) => written(4),
            (_, _, true) => strong(),
            _ => secret(3),
        });
        let client = world.client(World::settings(2).timeout(5 * SECOND));
        code(world.run(client.kv2_patch("secret", "app", &changes(), None))).map(|change| change.new_version)
    };
    assert_eq!(run(|| gone(3)), Err(Code::SecretDeleted));
    assert_eq!(run(|| secret(3)), Ok(4));
}

/// Patches (if `merges`) or writes metadata with a new client.
fn change(world: &World, cas: Option<u64>, merges: bool) -> Result<(), Code> {
    let client = world.client(World::settings(2).timeout(5 * SECOND));
    code(match merges {
        true => world.run(client.kv2_patch_metadata("secret", "app", &owner(), cas)),
        false => world.run(client.kv2_write_metadata("secret", "app", &owner(), cas)),
    })
}

#[test]
fn metadata_update_is_resent_with_same_cas_after_lost_response() {
    let is_change = |seen: &Seen| seen.method != Method::Get;
    for (merges, method) in [(true, "PATCH"), (false, "POST")] {
        let world = losing(is_change, |seen| if seen.method == Method::Get { metadata(5, "") } else { json(204, "") });
        assert_eq!(change(&world, None, merges), Ok(()));
        let body = r#"{"metadata_cas":5,"custom_metadata":{"owner":"canary"}}"#;
        assert_eq!(sent(&world), vec![format!("{method} metadata/app {body}"); 2]);
    }
}

/// Changes metadata on a server that rejects every change as a CAS mismatch. If `is_lost`, the first response is lost.
/// Reads return `after` once a change was sent. Returns the result and the number of changes sent.
fn mismatches(is_lost: bool, merges: bool, cas: Option<u64>, after: fn() -> Reply) -> (Result<(), Code>, usize) {
    let mut attempts = 0;
    let world = World::wrapping(move |seen| match (seen.method, attempts) {
        (Method::Get, 0) => metadata(5, ""),
        (Method::Get, _) if seen.target.starts_with("/v1/secret/") => after(),
        _ if !seen.target.starts_with("/v1/secret/") => json(200, "{}"),
        (_, count) => {
            attempts = count + 1;
            if is_lost && count == 0 { Reply::Fail(FailureKind::AfterSend) } else { errors(400, METADATA_MISMATCH) }
        }
    });
    (change(&world, cas, merges), sent(&world).len())
}

#[test]
fn metadata_mismatch_is_confirmed_by_leader_read() {
    for merges in [true, false] {
        // The mismatch was caused by our own first attempt.
        assert_eq!(mismatches(true, true, None, || metadata(6, "canary")), (Ok(()), 2));
        // The latest change is another writer's, so it's unknown whether ours was applied before it.
        assert_eq!(mismatches(true, merges, None, || metadata(6, "theirs")), (Err(Code::Indeterminate), 2));
        assert_eq!(mismatches(true, merges, None, || metadata(7, "canary")), (Err(Code::Indeterminate), 2));
        assert_eq!(mismatches(true, merges, None, || metadata(1, "canary")), (Err(Code::Indeterminate), 2));
        // No response was lost and the caller specified the version, so this is a conflict.
        assert_eq!(mismatches(false, merges, Some(5), || metadata(6, "theirs")), (Err(Code::CasConflict), 1));
        // A mismatch from a lagging node is retried.
        let (result, count) = mismatches(false, merges, Some(5), || metadata(5, ""));
        assert!(result == Err(Code::StaleRead) && count > 2, "{result:?} {count}");
    }
    // A write replaces all keys, so an extra key means that another writer created this version.
    assert_eq!(mismatches(true, false, None, || metadata(6, "canary")), (Err(Code::Indeterminate), 2));
}

#[test]
fn callers_metadata_cas_is_compared_with_the_leaders_version() {
    for merges in [true, false] {
        // A standby still has version 5.
        let lagging = || {
            World::wrapping(|seen| match seen.method {
                Method::Get => metadata(if seen.is_wrapped() { 6 } else { 5 }, "theirs"),
                _ => json(204, ""),
            })
        };
        let world = lagging();
        assert_eq!((change(&world, Some(6), merges), sent(&world).len()), (Ok(()), 1));
        let world = lagging();
        assert_eq!((change(&world, Some(4), merges), sent(&world).len()), (Err(Code::CasConflict), 0));
    }
}

#[test]
fn metadata_patch_does_not_recreate_a_missing_secret() {
    let world =
        World::wrapping(|seen| if seen.target.starts_with("/v1/secret/") { nothing() } else { json(200, "{}") });
    assert_eq!((change(&world, None, true), sent(&world).len()), (Err(Code::SecretNotFound), 0));

    // The secret is removed between the read and the patch.
    assert_eq!(mismatches(false, true, None, nothing), (Err(Code::SecretNotFound), 1));
    assert_eq!(mismatches(true, true, None, nothing), (Err(Code::Indeterminate), 2));
}

#[test]
fn metadata_patch_retries_with_new_cas_after_concurrent_write() {
    let mut version = 5;
    let world = World::wrapping(move |seen| match seen.method {
        Method::Get => metadata(version, "theirs"),
        _ if version == 5 => {
            version = 6;
            errors(400, METADATA_MISMATCH)
        }
        _ => json(204, ""),
    });
    assert_eq!(change(&world, None, true), Ok(()));
    assert_eq!(sent(&world)[1], r#"PATCH metadata/app {"metadata_cas":6,"custom_metadata":{"owner":"canary"}}"#);
}

#[test]
fn denied_metadata_patch_falls_back_to_local_merge_with_cas() {
    let world = World::wrapping(|seen| match seen.method {
        Method::Get => metadata(5, "theirs"),
        Method::Patch => permission_denied(),
        _ => json(204, ""),
    });
    assert_eq!(change(&world, None, true), Ok(()));
    let body = r#"{"metadata_cas":5,"custom_metadata":{"kept":"x","owner":"canary"}}"#;
    assert_eq!(sent(&world).last().unwrap(), &format!("POST metadata/app {body}"));
    assert!(!sent(&world)[0].contains("kept"));
}

#[test]
fn metadata_write_without_read_permission_is_sent_once() {
    let world = World::wrapping(|seen| if seen.method == Method::Get { permission_denied() } else { json(204, "") });
    assert_eq!(change(&world, None, false), Ok(()));
    assert_eq!(sent(&world), [r#"POST metadata/app {"custom_metadata":{"owner":"canary"}}"#]);
    let world = losing(|seen| seen.method == Method::Post, |_| permission_denied());
    assert_eq!(change(&world, None, false), Err(Code::Indeterminate));
    assert_eq!(sent(&world).len(), 1);
    let world =
        World::wrapping(
            |seen| if seen.method == Method::Get { permission_denied() } else { errors(400, METADATA_MISMATCH) },
        );
    assert_eq!(change(&world, Some(2), false), Err(Code::CasConflict));
}

#[test]
fn mount_config_is_written_once_and_verified_after_lost_response() {
    let run = |held: u64| {
        let world = losing(
            |seen| seen.method == Method::Post,
            move |_| {
                json(
                    200,
                    format!(
                        r#"{{"data":{{"max_versions":{held},"cas_required":false,"metadata_cas_required":false,"delete_version_after":"1h0m0s"}}}}"#
                    ),
                )
            },
        );
        let client = world.client(World::settings(2));
        let mut config = world.run(client.kv2_config("secret")).unwrap();
        (config.max_versions, config.delete_version_after) = (7, 3600);
        let result = code(world.run(client.kv2_write_config("secret", &config)));
        assert_eq!(sent(&world).len(), 1);
        result
    };
    assert_eq!((run(7), run(5)), (Ok(()), Err(Code::Indeterminate)));
}

#[test]
fn destroy_or_undelete_is_indeterminate_if_one_version_is_unconfirmed() {
    // A lagging node acknowledges the request without applying it.
    let world = World::wrapping(|seen| match seen.method {
        Method::Post if seen.target.starts_with("/v1/secret/") => json(204, ""),
        _ if seen.target.contains("version=100") => nothing(),
        _ => secret(3),
    });
    let client = world.client(World::settings(2).timeout(5 * SECOND));
    let error = world.run(client.kv2_destroy("secret", "app", &[3, 100])).unwrap_err();
    assert_eq!(error.code(), Code::Indeterminate);

    // The undelete response is lost, and another client has restored one of the two versions.
    let mut is_lost = false;
    let (world, client) = served(2, move |seen| match seen.method {
        Method::Post if seen.target.starts_with("/v1/secret/") => {
            is_lost = true;
            Reply::Fail(FailureKind::AfterSend)
        }
        _ if is_lost && seen.target.contains("version=2") => secret(2),
        _ if seen.target.contains("version=2") => gone(2),
        _ => gone(3),
    });
    for version in [2, 3] {
        world.run(client.kv2_read("secret", "app", Some(version), ReadOptions::new())).unwrap_err();
    }
    let error = world.run(client.kv2_undelete("secret", "app", &[2, 3])).unwrap_err();
    assert_eq!(error.code(), Code::Indeterminate);
}
