//! Deletions on a server without an index, where a lagging node may ignore them or still return the deleted version.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use crate::fresh_reads::cluster::{Cluster, Leader, ROOT, Server};
use crate::kv2::served;
use crate::scenario::{Reply, SECOND, World, gone, json, permission_denied, secret};

use baokit_core::Code;
use baokit_core::config::{Consistency, Credential};
use baokit_core::http::Method;
use futures_util::future::join;

const URI: &str = "openbao+kv2://secret/app#token";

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
                _ => cluster.world.run(client.kv2_destroy_secret("secret", "app")),
            };
            result.unwrap();
            assert!(cluster.stored().is_null(), "{change}, {nodes} nodes");
        }
    }
}

/// Deletes `uri` on a server that acknowledges the first `ignored` requests, but still returns version 4 after them.
/// Returns the result and the number of deletions sent.
fn delete_ignored(uri: &str, ignored: usize) -> (Result<(), Code>, usize) {
    let mut deletions = 0;
    let world = World::wrapping(move |seen| match seen.method {
        Method::Delete | Method::Post => {
            deletions += 1;
            json(204, "")
        }
        _ if deletions > ignored => gone(4),
        _ => secret(4),
    });
    let client = world.client(World::settings(2).timeout(5 * SECOND));
    world.run(client.read(URI)).unwrap();
    let result = world.run(client.delete(uri)).map_err(|error| error.code());
    let sent =
        world.seen().iter().filter(|seen| seen.target.contains("/secret/") && seen.method != Method::Get).count();
    (result, sent)
}

#[test]
fn acknowledged_deletion_without_a_version_is_not_resent() {
    let uri = "openbao+kv2://secret/app";
    assert_eq!(delete_ignored(uri, 0), (Ok(()), 1));
    assert_eq!(delete_ignored(uri, 1), (Err(Code::Indeterminate), 1));
}

#[test]
fn ignored_deletion_by_number_is_resent_until_the_deadline() {
    let uri = "openbao+kv2://secret/app?version=4";
    assert_eq!(delete_ignored(uri, 1), (Ok(()), 2));
    let (result, sent) = delete_ignored(uri, usize::MAX);
    assert_eq!(result, Err(Code::Indeterminate));
    assert!(sent > 2 && sent < 50, "{sent}");
}

#[test]
fn deletion_of_a_new_secret_waits_for_standbys_that_would_ignore_it() {
    for nodes in [1, 3] {
        let cluster = Cluster::new(Server::V2_5);
        cluster.write(serde_json::json!({"a": "1"}));
        let client = cluster.client(nodes, Consistency::Leader);
        let deletion = client.delete("openbao+kv2://secret/app");
        let replication = async {
            // The standbys apply first the write, and then the deletion.
            cluster.replicate_after(SECOND / 10).await;
            cluster.replicate_after(SECOND / 6).await;
        };
        let (result, ()) = cluster.world.run(join(deletion, replication));
        result.unwrap();
        assert!(cluster.stored().is_null(), "{nodes} nodes");
    }
}

/// Deletes the secret within `timeout`, and returns when the request was sent.
fn deletion_sent_at(cluster: &Cluster, timeout: Duration) -> Duration {
    let client = cluster.world.client(World::settings(1).credential(Credential::token(ROOT)).timeout(timeout));
    cluster.world.run(client.delete("openbao+kv2://secret/app")).unwrap();
    cluster.world.seen().iter().find(|seen| seen.method == Method::Delete).unwrap().at
}

#[test]
fn deletion_does_not_wait_if_standbys_forward_it() {
    for server in [Server::V2_4, Server::V2_6, Server::V2_7] {
        assert!(deletion_sent_at(&Cluster::with_secret(server), 5 * SECOND) < SECOND / 100, "{server:?}");
    }
}

#[test]
fn wait_for_standbys_leaves_most_of_a_short_timeout() {
    let timeout = SECOND / 10;
    let cluster = Cluster::with_secret(Server::V2_5);
    cluster.set_leader(Leader::At(1));
    assert!((timeout / 5..timeout / 3).contains(&deletion_sent_at(&cluster, timeout)));
}

#[test]
fn hanging_health_endpoint_fails_neither_deletions_nor_reads() {
    for timeout in [SECOND, 30 * SECOND] {
        let cluster = Cluster::with_secret(Server::V2_6);
        cluster.set_leader(Leader::At(1));
        cluster.proxy(|seen, _| seen.target.starts_with("/v1/sys/health").then_some(Reply::Never));
        let client = cluster.world.client(World::settings(1).credential(Credential::token(ROOT)).timeout(timeout));
        for _ in 0..2 {
            cluster.write(serde_json::json!({"a": "2"}));
            cluster.world.run(client.delete("openbao+kv2://secret/app")).unwrap();
            cluster.world.run(client.read("openbao+kv2://secret/app?version=1")).unwrap();
            assert!(cluster.stored().is_null());
        }
    }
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
