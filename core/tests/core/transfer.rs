//! Copies and moves, on virtual time: no stale data is copied, nothing is overwritten by default or written twice, and
//! a failed move keeps the source. Also covers the tenant guard on URI operations. Tests against real servers are in
//! tests/openbao/tests/real/kv2.rs.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use baokit_core::config::Consistency;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Copied, CopyOptions, Error};
use baokit_devserver::model::Model;
use scenario::{
    CANARY_TOKEN, EPOCH, MISMATCH, Reply, SECOND, Seen, World, errors, gone, holding, json, modelled, nothing,
    permission_denied, secret, written,
};
use serde_json::json as value;

const FROM: &str = "openbao+kv2://secret/from";
const TO: &str = "openbao+kv2://secret/to";

/// A server with `from` at version 3 and `to` at version `newest`. Modifying requests are passed to `change`.
fn world(newest: u64, mut change: impl FnMut(&Seen) -> Reply + 'static) -> World {
    World::wrapping(move |seen| match (seen.method, seen.target.as_str()) {
        (Method::Get, target) if target.starts_with("/v1/secret/data/from") => secret(3),
        (Method::Get, "/v1/secret/data/to") if newest == 0 => nothing(),
        (Method::Get, "/v1/secret/data/to") => holding(newest, "there", EPOCH),
        (_, target) if target.starts_with("/v1/secret/") => change(seen),
        _ => json(200, "{}"),
    })
}

fn sent(world: &World) -> Vec<String> {
    let is_change = |seen: &Seen| seen.method != Method::Get && seen.target.starts_with("/v1/secret/");
    let text = |seen: Seen| format!("{} {}", seen.target.trim_start_matches("/v1/secret/"), seen.body);
    world.seen().into_iter().filter(is_change).map(text).collect()
}

fn client(world: &World) -> Client<World> {
    world.client(World::settings(2).timeout(5 * SECOND))
}

#[track_caller]
fn code(result: Result<Copied, Error>) -> Code {
    let error = result.unwrap_err();
    assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
    error.code()
}

const COPY: &str = r#"data/to {"data":{"token":"canary-value"},"options":{"cas":0}}"#;
const DELETION: &str = r#"delete/from {"versions":[3]}"#;

#[test]
fn move_copies_then_deletes_copied_version() {
    let world = world(0, |seen| if seen.target.ends_with("to") { written(1) } else { json(204, "") });
    // This server reports no index, so the client verifies the deletion.
    let moved = code(world.run(client(&world).move_to(FROM, TO, false)));
    assert_eq!(moved, Code::Indeterminate, "the source still exists");
    assert_eq!(sent(&world)[..2], [COPY, DELETION]);

    let mut is_deleted = false;
    let world = World::wrapping(move |seen| match (seen.method, seen.target.as_str()) {
        (Method::Get, _) if is_deleted => gone(3),
        (Method::Get, _) => secret(3),
        (_, "/v1/secret/data/to") => written(1),
        _ => {
            is_deleted = true;
            json(204, "")
        }
    });
    let moved = world.run(client(&world).move_to(FROM, TO, false)).unwrap();
    assert_eq!((moved.source_version, moved.old_version, moved.new_version), (3, 0, 1));
    assert_eq!(sent(&world), [COPY, DELETION]);
}

#[test]
fn move_keeps_source_if_copy_fails() {
    type Server = fn(&Seen) -> Reply;
    let cases: [(u64, Server, Code); 3] = [
        (7, |_| errors(400, MISMATCH), Code::CasConflict),
        (0, |_| permission_denied(), Code::PermissionDenied),
        (0, |_| errors(413, "http: request body too large"), Code::ValueTooLarge),
    ];
    for (newest, server, wanted) in cases {
        let world = world(newest, server);
        assert_eq!(code(world.run(client(&world).move_to(FROM, TO, false))), wanted);
        assert!(sent(&world).iter().all(|sent| sent == COPY), "{:?}", sent(&world));
    }
    // The source is also kept if the copy is indeterminate.
    let world = world(0, |_| Reply::Fail(FailureKind::AfterSend));
    assert_eq!(code(world.run(client(&world).move_to(FROM, TO, false))), Code::Indeterminate);
    assert!(sent(&world).iter().all(|sent| sent == COPY));
}

#[test]
fn move_that_cannot_delete_source_reports_completed_copy() {
    let world = world(0, |seen| if seen.target.ends_with("to") { written(1) } else { permission_denied() });
    let error = world.run(client(&world).move_to(FROM, TO, false)).unwrap_err();
    assert_eq!(error.code(), Code::PermissionDenied);
    let text = error.to_string();
    assert!(text.contains(FROM) && text.contains("it was copied to version 1 of openbao+kv2://secret/to"), "{text}");
}

#[test]
fn copy_with_lost_response_is_written_once() {
    let mut attempts = 0;
    let world = World::wrapping(move |seen| match (seen.method, attempts) {
        (Method::Get, _) if seen.target.ends_with("from") => secret(3),
        (Method::Get, _) => secret(1),
        (_, 0) => {
            attempts = 1;
            Reply::Fail(FailureKind::AfterSend)
        }
        _ => errors(400, MISMATCH),
    });
    assert_eq!(world.run(client(&world).copy(FROM, TO, false)).unwrap().new_version, 1);
    assert_eq!(sent(&world), [COPY; 2]);
}

#[test]
fn move_with_lost_response_does_not_take_an_earlier_copy_for_its_own() {
    let mut is_lost = true;
    let world = world(3, move |seen| match seen.method {
        Method::Get => secret(1),
        _ if std::mem::take(&mut is_lost) => Reply::Fail(FailureKind::AfterSend),
        _ => errors(400, MISMATCH),
    });
    assert_eq!(code(world.run(client(&world).move_to(FROM, TO, false))), Code::Indeterminate);
    assert_eq!(sent(&world), [COPY; 2], "the source isn't deleted");
}

#[test]
fn overwriting_move_from_a_stale_base_does_not_take_an_earlier_copy_for_its_own() {
    let mut is_lost = true;
    let world = World::wrapping(move |seen| match (seen.method, seen.target.as_str()) {
        (Method::Get, target) if target.starts_with("/v1/secret/data/from") => secret(3),
        (Method::Get, "/v1/secret/data/to") => holding(if seen.is_wrapped() { 3 } else { 1 }, "there", EPOCH),
        (Method::Get, _) => secret(2),
        _ if std::mem::take(&mut is_lost) => Reply::Fail(FailureKind::AfterSend),
        _ => errors(400, MISMATCH),
    });
    let client = world.client(World::settings(1).consistency(Consistency::Session));
    assert_eq!(code(world.run(client.move_to(FROM, TO, true))), Code::Indeterminate);
    assert!(sent(&world).iter().all(|change| change.starts_with("data/to")), "the source isn't deleted");
}

#[test]
fn overwriting_copy_uses_cas_and_restarts_after_concurrent_write() {
    let mut newest = 7;
    let world = World::wrapping(move |seen| match (seen.method, newest) {
        (Method::Get, newest) if seen.target.ends_with("to") => holding(newest, "there", EPOCH),
        (Method::Get, _) => secret(3),
        (_, 7) => {
            newest = 8;
            errors(400, MISMATCH)
        }
        _ => written(9),
    });
    let copied = world.run(client(&world).copy(FROM, TO, true)).unwrap();
    assert_eq!((copied.source_version, copied.old_version, copied.new_version), (3, 8, 9));
    assert!(sent(&world)[1].ends_with(r#""options":{"cas":8}}"#));
}

#[test]
fn copy_reads_source_from_leader() {
    let world = World::wrapping(|seen| match (seen.method, seen.is_wrapped()) {
        (Method::Get, true) => holding(4, "fresh", EPOCH),
        (Method::Get, false) => secret(3),
        _ => written(1),
    });
    assert_eq!(world.run(client(&world).copy(FROM, TO, false)).unwrap().source_version, 4);
    assert!(sent(&world)[0].contains("fresh"));
    // The source version is deleted.
    let world = World::wrapping(|seen| if seen.method == Method::Get { gone(3) } else { written(1) });
    assert_eq!(code(world.run(client(&world).copy(FROM, TO, false))), Code::SecretDeleted);
    assert!(sent(&world).is_empty());
}

#[test]
fn uri_with_disallowed_mount_version_or_key_is_rejected_locally() {
    let world = World::new(|_| nothing());
    let client = client(&world);
    let (other, pinned, key) =
        ("openbao+kv2://other/x", "openbao+kv2://secret/x?version=1", "openbao+kv2://secret/x#k");
    for (from, to, wanted) in [
        (FROM, other, Code::TenantMountMismatch),
        (other, TO, Code::TenantMountMismatch),
        (FROM, pinned, Code::VersionNotAllowed),
        (key, TO, Code::FragmentNotAllowed),
        (FROM, key, Code::FragmentNotAllowed),
        (FROM, FROM, Code::RequestRejected),
    ] {
        assert_eq!(code(world.run(client.copy(from, to, true))), wanted, "{from} {to}");
        assert_eq!(code(world.run(client.move_to(from, to, true))), wanted, "{from} {to}");
    }
    assert_eq!(code(world.run(client.move_to(pinned, TO, true))), Code::VersionNotAllowed);
    for (uri, wanted) in [
        (other, Code::TenantMountMismatch),
        (pinned, Code::VersionNotAllowed),
        (key, Code::FragmentNotAllowed),
        ("openbao+kv2://secret/x/", Code::TrailingSlash),
        ("hashicorp+kv2://secret/x", Code::UnsupportedEngine),
    ] {
        assert_eq!(world.run(client.undelete(uri, &[1])).unwrap_err().code(), wanted, "{uri}");
        assert_eq!(world.run(client.destroy(uri, &[1])).unwrap_err().code(), wanted, "{uri}");
        assert_eq!(world.run(client.metadata(uri)).unwrap_err().code(), wanted, "{uri}");
        assert_eq!(world.run(client.set_owner(uri, "x")).unwrap_err().code(), wanted, "{uri}");
        if uri != key {
            assert_eq!(world.run(client.patch(uri, value!({}))).unwrap_err().code(), wanted, "{uri}");
        }
    }
    assert!(world.seen().is_empty());
}

/// Returns a world and a client. `FROM` has five versions, of which the second is deleted and the third destroyed. The
/// nth write to `TO` is denied if `fails(n)`.
fn five_versions(fails: impl Fn(usize) -> bool + 'static) -> (World, Client<World>) {
    let (mut model, mut changes) = (Model::new(1, CANARY_TOKEN), 0);
    let world = World::new(move |seen| {
        if seen.method == Method::Post && seen.target.ends_with("/data/to") {
            changes += 1;
            if fails(changes) {
                return permission_denied();
            }
        }
        modelled(&mut model, seen)
    });
    let client = client(&world);
    world.run(async {
        for version in 1..=5 {
            client.write(FROM, value!({ "n": version })).await.unwrap();
        }
        client.delete(format!("{FROM}?version=2")).await.unwrap();
        client.destroy(FROM, &[3]).await.unwrap();
    });
    (world, client)
}

/// Returns the value of each version of a secret, or `None` if it is unreadable.
fn held(world: &World, client: &Client<World>, uri: &str) -> Vec<Option<u64>> {
    world.run(async {
        let newest = client.versions(uri).await.unwrap().current_version();
        let mut found = Vec::new();
        for version in 1..=newest {
            let read = client.read(format!("{uri}?version={version}#n")).await;
            found.push(read.ok().and_then(|secret| secret.expose().as_u64()));
        }
        found
    })
}

#[test]
fn all_readable_versions_are_moved_oldest_first_and_can_be_undeleted() {
    let (world, client) = five_versions(|_| false);
    let all = CopyOptions::new().all_versions(true);
    let copied = world.run(client.copy_with(FROM, TO, all)).unwrap();
    assert_eq!((copied.source_version, copied.old_version, copied.new_version), (5, 0, 3));
    assert_eq!(held(&world, &client, TO), [Some(1), Some(4), Some(5)]);
    assert_eq!(code(world.run(client.copy_with(FROM, TO, all))), Code::CasConflict);

    let moved = world.run(client.move_with(FROM, TO, all.overwrite(true))).unwrap();
    assert_eq!((moved.source_version, moved.old_version, moved.new_version), (5, 3, 6));
    assert_eq!(held(&world, &client, TO), [1, 4, 5, 1, 4, 5].map(Some));
    assert_eq!(held(&world, &client, FROM), [None; 5]);
    world.run(client.undelete(FROM, &[1, 2, 4, 5])).unwrap();
    assert_eq!(held(&world, &client, FROM), [Some(1), Some(2), None, Some(4), Some(5)]);
}

#[test]
fn interrupted_move_of_all_versions_keeps_source_and_reports_progress() {
    let (world, client) = five_versions(|change| change > 2);
    let all = CopyOptions::new().all_versions(true);
    let error = world.run(client.move_with(FROM, TO, all)).unwrap_err();
    assert_eq!(error.code(), Code::PermissionDenied);
    assert!(error.to_string().contains("the older copies up to version 2"), "{error}");
    assert_eq!(held(&world, &client, TO), [Some(1), Some(4)]);
    assert_eq!(held(&world, &client, FROM), [Some(1), None, None, Some(4), Some(5)]);

    // Older versions of a deleted secret aren't copied, since that would resurrect it.
    world.run(client.delete(FROM)).unwrap();
    assert_eq!(code(world.run(client.copy_with(FROM, "openbao+kv2://secret/new", all))), Code::SecretDeleted);
    let pinned = format!("{FROM}?version=1");
    assert_eq!(code(world.run(client.copy_with(pinned, TO, all))), Code::VersionNotAllowed);
}

#[test]
fn delete_copied_keeps_recreated_source() {
    let (world, client) = five_versions(|_| false);
    world.run(async {
        let copied = client.copy_with(FROM, TO, CopyOptions::new().all_versions(true)).await.unwrap();
        client.kv2_destroy_secret("secret", "from").await.unwrap();
        for version in 1..=2 {
            client.write(FROM, value!({ "n": version })).await.unwrap();
        }
        assert_eq!(client.delete_copied(FROM, &copied).await.unwrap_err().code(), Code::CasConflict);
    });
    assert_eq!(held(&world, &client, FROM), [Some(1), Some(2)]);
}

#[test]
fn move_keeps_source_that_was_recreated_meanwhile() {
    let mut is_copied = false;
    let world = World::wrapping(move |seen| match seen.method {
        Method::Post if seen.target.contains("/data/to") => {
            is_copied = true;
            written(1)
        }
        Method::Post if seen.target.starts_with("/v1/secret/") => json(204, ""),
        _ if is_copied => holding(1, "another", "2026-03-01T00:00:00Z"),
        _ => secret(1),
    });
    let client = world.client(World::settings(1).timeout(3 * SECOND));
    let error = world.run(client.move_to(FROM, TO, false)).unwrap_err();
    assert_eq!(error.code(), Code::CasConflict, "{error}");
    assert!(!world.targets().iter().any(|target| target.contains("/delete/")), "nothing was deleted");
}

#[test]
fn move_does_not_retry_deletion_in_recreated_source() {
    // Creation times are stored as hashes, so try several to cover either hash order.
    for day in 1..=9 {
        let mut is_deleted = false;
        let world = World::wrapping(move |seen| match (seen.method, seen.target.as_str()) {
            (Method::Get, _) if is_deleted => holding(3, "another", &format!("2026-03-0{day}T00:00:00Z")),
            (Method::Get, _) => secret(3),
            (_, "/v1/secret/data/to") => written(1),
            _ => {
                is_deleted = true;
                json(204, "")
            }
        });
        assert_eq!(code(world.run(client(&world).move_to(FROM, TO, false))), Code::Indeterminate);
        assert_eq!(sent(&world), [COPY, DELETION], "day {day}");
    }
}

#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use baokit_core::Rule;

    #[test]
    fn without_version_number_move_deletes_latest_version() {
        let deletions = |rule| {
            let world = world(0, |seen| if seen.target.ends_with("to") { written(1) } else { json(204, "") });
            let _ = world.run(client(&world).without(rule).move_to(FROM, TO, false));
            sent(&world)[1].clone()
        };
        assert_eq!(deletions(Rule::WatchIsMonotonic), DELETION, "an unrelated rule has no effect");
        assert_eq!(deletions(Rule::MoveDeletesCopiedVersion), "data/from ");
    }
}
