//! Deletions on a server without an index, where a lagging node may ignore them or still return the deleted version.

#![allow(clippy::unwrap_used)]

use crate::fresh_reads::cluster::{Cluster, Server};
use crate::kv2::served;
use crate::scenario::{Reply, SECOND, Seen, World, gone, holding, json, nothing, permission_denied, secret};

use baokit_core::Code;
use baokit_core::config::Consistency;
use baokit_core::http::Method;

const URI: &str = "openbao+kv2://secret/app#token";

fn pinned_version(seen: &Seen) -> Option<u64> {
    seen.target.split_once("version=").map(|(_, number)| number.parse().unwrap())
}

#[test]
fn change_without_read_permission_reaches_the_leader_through_a_lagging_standby() {
    let uri = "openbao+kv2://secret/app";
    for nodes in [1, 3] {
        for change in ["delete", "delete by number", "destroy", "destroy_secret"] {
            let cluster = Cluster::new(Server::V2_6);
            cluster.write(serde_json::json!({"a": "1"}));
            cluster.proxy(|seen, _| {
                let is_read = seen.method == Method::Get && seen.target.starts_with("/v1/secret/");
                is_read.then(permission_denied)
            });
            let client = cluster.client(nodes, Consistency::Leader);
            let result = match change {
                "delete" => cluster.world.run(client.delete(uri)),
                "delete by number" => cluster.world.run(client.delete("openbao+kv2://secret/app?version=1")),
                "destroy" => cluster.world.run(client.destroy(uri, &[1])),
                _ => cluster.world.run(client.kv2_delete_key("secret", "app")),
            };
            result.unwrap();
            assert!(cluster.stored().is_null(), "{change}, {nodes} nodes");
        }
    }
}

/// Deletes a secret at version 4 on a lagging server that acknowledges the first `behind` deletions without applying
/// them. Of the older versions, only `deleted` has no data. Returns the result and the changes sent.
fn deletions(behind: usize, deleted: Option<u64>) -> (Result<(), Code>, Vec<String>) {
    let mut deletions = 0;
    let world = World::wrapping(move |seen| match seen.method {
        Method::Delete | Method::Post => {
            deletions += 1;
            json(204, "")
        }
        _ => match pinned_version(seen) {
            Some(version) if deleted == Some(version) => gone(version),
            Some(version) => secret(version),
            None if deletions > behind => gone(4),
            None => secret(4),
        },
    });
    let client = world.client(World::settings(2).deadline(5 * SECOND));
    let result = world.run(client.delete("openbao+kv2://secret/app")).map_err(|error| error.code());
    let changes =
        world.seen().into_iter().filter(|seen| seen.target.contains("/secret/") && seen.method != Method::Get);
    (result, changes.map(|seen| format!("{} {}", seen.method.as_str(), seen.body)).collect())
}

#[test]
fn deletion_ignored_by_lagging_node_is_resent_without_a_version() {
    assert_eq!(deletions(0, None), (Ok(()), vec!["DELETE ".to_owned()]));
    assert_eq!(deletions(1, None), (Ok(()), vec!["DELETE ".to_owned(); 2]));
    let (result, sent) = deletions(usize::MAX, None);
    assert_eq!(result, Err(Code::Indeterminate));
    assert!(sent.len() > 2 && sent.len() < 50, "{sent:?}");
}

#[test]
fn deletion_that_may_have_hit_an_earlier_version_is_not_resent() {
    for deleted in 1..=3 {
        assert_eq!(deletions(1, Some(deleted)), (Err(Code::Indeterminate), vec!["DELETE ".to_owned()]), "{deleted}");
    }
}

/// Reads version 3 and deletes the secret. By then, its newest version is 4, and `older` returns the others. The server
/// ignores two deletions. Returns the result, and the older versions that were read.
fn delete_after_read(older: fn(u64) -> Reply) -> (Result<(), Code>, Vec<u64>) {
    let mut deletions = 0;
    let world = World::wrapping(move |seen| {
        if seen.method == Method::Delete {
            deletions += 1;
            return json(204, "");
        }
        match (pinned_version(seen), deletions) {
            (Some(version), _) => older(version),
            (None, 0) => secret(3),
            (None, 1 | 2) => secret(4),
            (None, _) => gone(4),
        }
    });
    let client = world.client(World::settings(2).deadline(5 * SECOND));
    world.run(client.read(URI)).unwrap();
    let result = world.run(client.delete("openbao+kv2://secret/app")).map_err(|error| error.code());
    (result, world.seen().iter().filter_map(pinned_version).collect())
}

#[test]
fn deletion_checks_each_version_since_the_last_seen_one_once() {
    let older = |version| if version == 3 { secret(3) } else { gone(version) };
    assert_eq!(delete_after_read(older), (Ok(()), vec![3]));
    assert_eq!(delete_after_read(gone), (Err(Code::Indeterminate), vec![3]));
}

#[test]
fn deletion_of_a_recreated_secret_checks_versions_below_the_last_seen_number() {
    let older = |version| if version == 3 { holding(3, "new", "2026-03-01T00:00:00Z") } else { gone(version) };
    assert_eq!(delete_after_read(older), (Err(Code::Indeterminate), vec![3, 2]));
}

#[test]
fn deletion_that_may_have_hit_a_pruned_version_is_not_resent() {
    assert_eq!(delete_after_read(|_| nothing()).0, Err(Code::Indeterminate));
}

#[test]
fn lagging_node_cannot_resurrect_deleted_version() {
    let (world, client) = served(1, |seen| match (seen.method, seen.is_wrapped()) {
        (Method::Post, _) => json(204, ""),
        (_, true) if seen.target.contains('?') => gone(2),
        (_, true) => secret(3),
        _ if seen.target.contains('?') => secret(2),
        _ => secret(3),
    });
    world.run(client.delete("openbao+kv2://secret/app?version=2")).unwrap();
    world.run(client.read(URI)).unwrap();
    let error = world.run(client.read("openbao+kv2://secret/app?version=2")).unwrap_err();
    assert_eq!(error.code(), Code::VersionDeleted);
}

#[test]
fn deleted_secret_stays_deleted_after_read_of_older_version() {
    let (world, client) = served(1, |seen| match (seen.method, seen.target.contains('?'), seen.is_wrapped()) {
        (Method::Delete, ..) => json(204, ""),
        (_, true, _) => secret(2),
        (_, _, true) => gone(3),
        _ => secret(3),
    });
    world.run(client.delete("openbao+kv2://secret/app")).unwrap();
    world.run(client.read("openbao+kv2://secret/app?version=2")).unwrap();
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretDeleted);
}
