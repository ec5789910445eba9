//! Tests the multi-node operator calls on a real cluster of each version: join, promote, demote, remove, step-down,
//! seal and snapshot. A "ghost" is a node that was removed but is still running.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers fail by panicking"
)]

mod support;

use std::io::Cursor;
use std::time::Duration;

use baokit::sys::Join;
use baokit::{Client, Code, SecretValue};
use baokit_openbao::{Server, Version};
use ha_cluster::{Cluster, NodeId};
use serde_json::{Value, json};
use support::{code, new_cluster, until};

/// An arbitrary policy.
const POLICY: &str = r#"path "secret/data/any" { capabilities = ["read"] }"#;

/// Returns a certificate unrelated to the cluster's CA.
fn other_ca() -> String {
    rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap().cert.pem()
}

fn shares(cluster: &Cluster) -> Vec<SecretValue> {
    let text = std::fs::read_to_string(cluster.path().join("keys.json")).unwrap();
    let keys: Value = serde_json::from_str(&text).unwrap();
    keys["unseal_keys_b64"].as_array().unwrap().iter().map(SecretValue::from).collect()
}

async fn find_standby(cluster: &Cluster) -> (NodeId, String) {
    let leader = cluster.leader().await.unwrap();
    cluster.nodes().find(|(id, _)| *id != leader).unwrap()
}

fn node_client(url: &str, token: &SecretValue) -> Client {
    // Keep the deadline short, because some requests are retried until it expires.
    let builder = Client::builder().url(url).timeout(Duration::from_secs(10));
    builder.token(token.expose_str().unwrap()).build().unwrap()
}

async fn vote(client: &Client, id: &str) -> Option<bool> {
    let servers = client.sys().raft().configuration().await.unwrap().servers;
    servers.into_iter().find(|server| server.node_id == id).map(|server| server.voter)
}

/// Joins, promotes, demotes and removes a fourth node. Returns it still running, as a ghost.
async fn join_and_remove_node(cluster: &Cluster, version: Version) -> Server {
    let (operator, root) = (cluster.operator().unwrap(), cluster.root_token().unwrap());
    let server = Server::start_uninitialized(version).unwrap();
    let node = node_client(server.url(), &root);
    let leader = cluster.url(cluster.leader().await.unwrap()).unwrap();

    for (what, join) in [
        ("system CAs", Join::to(&leader)),
        ("unrelated CA", Join::to(&leader).ca_pem(other_ca())),
        ("unreachable leader", Join::to("https://127.0.0.1:1").ca_pem(cluster.ca_pem().unwrap())),
        ("no certificate", Join::to(&leader).ca_pem("no certificate")),
    ] {
        assert_eq!(code(node.sys().raft().join(join).await), Code::RequestRejected, "{what}");
    }
    assert_eq!(code(operator.sys().raft().join(&leader).await), Code::InvalidNode, "the joining node is ambiguous");
    assert!(!node.sys().health().await.unwrap().initialized, "nothing happened");

    let join = Join::to(&leader).ca_pem(cluster.ca_pem().unwrap()).non_voter();
    node.sys().raft().join(join.clone()).await.unwrap();
    node.sys().raft().join(join.clone()).await.unwrap();
    until("the node knows that it has joined", async || node.sys().seal_status().await.unwrap().initialized).await;
    for share in shares(cluster).into_iter().take(3) {
        node.sys().unseal(share).await.unwrap();
    }
    until("it is a member", async || vote(&operator, "one").await.is_some()).await;
    until("it responds as a standby", async || node.sys().health().await.is_ok_and(|it| !it.sealed && it.standby))
        .await;
    assert_eq!(vote(&operator, "one").await, Some(false));

    // By default, a node must be healthy for 10 s before it is promoted.
    let raft = operator.sys().raft();
    let mut autopilot = raft.autopilot_configuration().await.unwrap();
    autopilot.server_stabilization_time = "1s".to_owned();
    raft.set_autopilot_configuration(&autopilot).await.unwrap();
    // Demoting a non-voter usually fails, but the leader sometimes accepts it as a no-op.
    if let Err(error) = raft.demote("one").await {
        assert_eq!(error.code(), Code::RequestRejected);
    }
    assert_eq!(vote(&operator, "one").await, Some(false));
    raft.promote("one").await.unwrap();
    until("it is a voter", async || vote(&operator, "one").await == Some(true)).await;
    let names_it = |problem: &String| problem.starts_with("one at ") && problem.contains("and votes");
    until("status reports it", async || cluster.status().await.unwrap().problems.iter().any(names_it)).await;
    raft.demote("one").await.unwrap();
    until("it is a non-voter", async || vote(&operator, "one").await == Some(false)).await;

    until("it sees itself", async || vote(&node, "one").await == Some(false)).await;
    until("it can reach the leader", async || node.sys().raft().autopilot_state().await.is_ok()).await;
    raft.remove_peer("one").await.unwrap();
    until("it is removed", async || vote(&operator, "one").await.is_none()).await;
    node.sys().raft().join(join).await.unwrap();
    assert!(vote(&operator, "one").await.is_none(), "the join reports success but has no effect");
    raft.remove_peer("one").await.unwrap();
    server
}

/// Checks how a ghost responds before and after the leader changes.
async fn check_ghost_across_step_down(cluster: &Cluster, ghost: &Server) {
    let operator = cluster.operator().unwrap();
    let before = operator.sys().leader().await.unwrap().leader_address;
    // Use a new client for each request: a client that has seen newer cluster state rejects the ghost's responses.
    let node = || node_client(ghost.url(), &cluster.root_token().unwrap());

    // The ghost looks like any other standby. Its own membership isn't checked, because it may or may not have received
    // its removal.
    let looks_well = async || {
        let (health, leader) = (node().sys().health().await.unwrap(), node().sys().leader().await.unwrap());
        assert!(health.initialized && !health.sealed && health.standby, "{health:?}");
        assert_eq!(leader.leader_address, before);
        let servers = node().sys().raft().configuration().await.unwrap().servers;
        for (id, _) in cluster.nodes() {
            assert!(servers.iter().any(|server| server.node_id == id.to_string() && server.voter), "{servers:?}");
        }
    };
    let knows = async |policy| node().sys().policy(policy).await;
    looks_well().await;
    // It forwards requests to the leader, but doesn't replicate their results.
    node().sys().put_policy("of-the-ghost", POLICY).await.unwrap();
    assert_eq!(operator.sys().at(&before).unwrap().policy("of-the-ghost").await.unwrap(), POLICY);
    until("it forwards the autopilot query", async || {
        node().sys().raft().autopilot_state().await.unwrap().voters.len() == 3
    })
    .await;

    cluster_steps_down(&operator, &before).await;

    // It never learns of the new leader, and keeps forwarding to the old one.
    looks_well().await;
    assert_eq!(code(node().sys().raft().autopilot_state().await), Code::NoLeader);
    let error = node().sys().put_policy("lost", POLICY).await.unwrap_err();
    assert!(error.code() == Code::Indeterminate && error.to_string().contains("redirect"), "{error}");
    assert_eq!(code(operator.sys().policy("lost").await), Code::NotFound);
    assert_eq!(operator.sys().policy("of-the-ghost").await.unwrap(), POLICY);
    assert_eq!(code(knows("of-the-ghost").await), Code::NotFound, "its data stopped updating at its removal");
    assert!(knows("crudservice").await.is_ok());
}

async fn cluster_steps_down(operator: &Client, before: &str) {
    let another_leads =
        async || operator.sys().leader().await.is_ok_and(|it| ![before, ""].contains(&it.leader_address.as_str()));
    operator.sys().step_down().await.unwrap();
    // Step down again if necessary: on a stalled machine, the transfer may fail and leave the old leader in place.
    for _ in 0..200 {
        if another_leads().await {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    if !another_leads().await {
        operator.sys().step_down().await.unwrap();
    }
    until("a new leader is elected", another_leads).await;
    let one_is_active =
        async || operator.sys().ha_status().await.is_ok_and(|all| all.iter().filter(|it| it.active_node).count() == 1);
    until("exactly one node is active", one_is_active).await;
}

async fn check_standby_seal(cluster: &Cluster) {
    let operator = cluster.operator().unwrap();
    let (id, url) = find_standby(cluster).await;
    let node = operator.sys().at(&url).unwrap();
    let leader = cluster.url(cluster.leader().await.unwrap()).unwrap();
    // The standby usually lags behind this write. It must seal itself, and not forward the request to the leader.
    operator.sys().at(&leader).unwrap().put_policy("before-seal", POLICY).await.unwrap();
    node.seal().await.unwrap();
    assert!(!operator.sys().at(&leader).unwrap().health().await.unwrap().sealed, "the leader was sealed");
    until("it is sealed", async || node.health().await.unwrap().sealed).await;
    assert_eq!(code(node.leader().await), Code::ServerSealed);
    assert_eq!(code(operator.sys().at("https://127.0.0.1:1").map(drop)), Code::InvalidNode);
    operator.sys().mounts().await.expect("the others serve");
    cluster.start(id).await.unwrap();
    assert!(!node.health().await.unwrap().sealed);
}

async fn check_snapshot_restore(cluster: &Cluster) {
    let operator = cluster.operator().unwrap();
    // Use only the leader, which is never stale.
    let leader = cluster.url(cluster.leader().await.unwrap()).unwrap();
    let client = cluster.client_builder().unwrap().urls([leader]).build().unwrap();
    let uri = "openbao+kv2://secret/snapshot/kept";
    client.write(uri, json!({"v": "before"})).await.unwrap();
    let (_, standby) = find_standby(cluster).await;
    let at_standby = operator.sys().at(&standby).unwrap();
    // The client must take the snapshot from the leader, because a standby's could miss the latest write.
    let snapshot = operator.sys().raft().snapshot(Vec::new()).await.unwrap();
    assert!(!at_standby.raft().snapshot(Vec::new()).await.unwrap().is_empty());
    client.write(uri, json!({"v": "after"})).await.unwrap();

    // The client refuses to restore on a standby, which would seal itself.
    assert_eq!(code(at_standby.raft().restore(Cursor::new(snapshot.clone())).await), Code::InvalidNode);
    assert_eq!(client.read(uri).await.unwrap().expose()["v"], "after", "nothing was restored");
    operator.sys().raft().restore(Cursor::new(snapshot)).await.unwrap();
    until("the nodes are back", async || cluster.status().await.is_ok_and(|status| status.is_healthy())).await;
    let root = cluster.root_token().unwrap();
    for (_, url) in cluster.nodes() {
        let builder = Client::builder().url(url).ca_pem(cluster.ca_pem().unwrap()).allowed_mounts(["secret"]);
        let node = builder.token(root.expose_str().unwrap()).build().unwrap();
        until("the node has the restored value", async || {
            node.read(uri).await.is_ok_and(|it| it.expose()["v"] == "before")
        })
        .await;
    }
}

async fn several_nodes(version: Version) {
    let cluster = new_cluster(version, 3).await;
    let ghost = join_and_remove_node(&cluster, version).await;
    check_ghost_across_step_down(&cluster, &ghost).await;
    drop(ghost);
    check_standby_seal(&cluster).await;
    check_snapshot_restore(&cluster).await;
}

#[tokio::test]
async fn membership_changes_seal_and_restore_succeed_on_2_7_2() {
    several_nodes(Version::V2_7_2).await;
}

#[tokio::test]
async fn membership_changes_seal_and_restore_succeed_on_2_6_2() {
    several_nodes(Version::V2_6_2).await;
}
