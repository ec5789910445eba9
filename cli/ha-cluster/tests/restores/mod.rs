//! Restores that OpenBao leaves incomplete: standbys keep their caches, or the leader loses its leadership.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::process::Stdio;
use std::time::{Duration, Instant};

use baokit::{Client, Code};
use ha_cluster::{Cluster, NodeId};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::run_remote;
use crate::support::{RunOutput, TestDir, code};

pub async fn post(client: &Client, path: &str, body: Value) -> Value {
    client.request("POST", path, Some(body.into())).await.unwrap().expose().clone()
}

/// Returns the key version that each node encrypts with.
async fn key_versions(cluster: &Cluster) -> Vec<u64> {
    let mut versions = Vec::new();
    for url in cluster.urls() {
        let builder = Client::builder().url(url).ca_pem(cluster.ca_pem().unwrap());
        let node = builder.token(cluster.root_token().unwrap().expose_str().unwrap()).build().unwrap();
        let encrypted = post(&node, "transit/encrypt/key", json!({"plaintext": "YQ=="})).await;
        versions.push(encrypted["data"]["key_version"].as_u64().unwrap());
    }
    versions
}

/// Restores `snapshot`, and pauses the standbys for 2 s as soon as the leader begins to apply it.
async fn restore_while_standbys_lag(dir: &TestDir, snapshot: &str) -> (NodeId, RunOutput) {
    let cluster = dir.open();
    let leader = cluster.leader().await.unwrap();
    let standbys = cluster.nodes().filter(|(id, _)| *id != leader).flat_map(|(id, _)| cluster.process_ids(id).unwrap());
    let standbys: Vec<Pid> = standbys.map(|pid| Pid::from_raw(pid).unwrap()).collect();
    let mut log = File::open(cluster.log_file(leader).unwrap()).unwrap();
    log.seek(SeekFrom::End(0)).unwrap();
    let restore = dir.command(["restore", snapshot]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    let (mut text, deadline) = (String::new(), Instant::now() + Duration::from_secs(60));
    while !text.contains("prior to restoring snapshot") && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(10)).await;
        log.read_to_string(&mut text).unwrap();
    }
    standbys.iter().for_each(|pid| kill_process(*pid, Signal::STOP).unwrap());
    tokio::time::sleep(Duration::from_secs(2)).await;
    standbys.iter().for_each(|pid| kill_process(*pid, Signal::CONT).unwrap());
    (leader, RunOutput::new(restore.wait_with_output().unwrap()))
}

#[tokio::test]
async fn restore_succeeds_only_if_every_node_serves_the_snapshot() {
    let dir = TestDir::new().await;
    dir.run(["up", "--version", "2.7.2"]).ok();
    let cluster = dir.open();
    let operator = cluster.operator().unwrap();
    post(&operator, "sys/mounts/transit", json!({"type": "transit"})).await;
    post(&operator, "transit/keys/key", json!({})).await;

    let snapshot = dir.file("saved.snap").display().to_string();
    let single_use = post(&operator, "auth/token/create", json!({"num_uses": 1})).await;
    let token = single_use["auth"]["client_token"].as_str().unwrap();
    run_remote(&cluster.balancer_url(), token, Some(&cluster.ca_file()), &["snapshot", &snapshot]).ok();

    post(&operator, "transit/keys/key/rotate", json!({})).await;
    crate::until("every node has cached the new key", async || key_versions(&cluster).await == [2, 2, 2]).await;
    let encrypted = post(&operator, "transit/encrypt/key", json!({"plaintext": "YQ=="})).await;
    // One standby misses the restore, and starts with the rotated key.
    let leader = cluster.leader().await.unwrap();
    let (absent, _) = cluster.nodes().find(|(id, _)| *id != leader).unwrap();
    dir.run(["kill", &absent.to_string()]).ok();
    let output = dir.run(["restore", &snapshot]).ok().err;
    assert_eq!(output.matches("restarted node").count(), 2, "{output}");
    assert_eq!(key_versions(&cluster).await, [1, 1, 1], "{output}");
    // As the plan warns, the newer key version is gone.
    let body = json!({"ciphertext": encrypted["data"]["ciphertext"]});
    let lost = cluster.operator().unwrap().request("POST", "transit/decrypt/key", Some(body.into())).await;
    assert_eq!(code(lost), Code::RequestRejected);

    // On a busy machine, the pause can come so late that the standbys get the snapshot.
    let mut attempts = 0..5;
    let (leader, failed) = loop {
        assert!(attempts.next().is_some(), "the standbys always received the snapshot");
        operator.sys().put_policy("later", "# none").await.unwrap();
        let (leader, ran) = restore_while_standbys_lag(&dir, &snapshot).await;
        let later = cluster.operator().unwrap().sys().policy("later").await;
        assert_eq!(later.is_err_and(|error| error.code() == Code::NotFound), ran.status == Some(0), "{}", ran.err);
        if ran.status != Some(0) {
            break (leader, ran);
        }
    };
    failed.fails_with(&["the other nodes don't have the snapshot", &format!("{leader} has left the cluster")]);
    dir.run(["up"]).ok();
    let builder = Client::builder().url(cluster.url(leader).unwrap()).ca_pem(cluster.ca_pem().unwrap());
    let rejoined = builder.token(cluster.root_token().unwrap().expose_str().unwrap()).build().unwrap();
    crate::until("the node has the others' data", async || rejoined.sys().policy("later").await.is_ok()).await;
    std::fs::remove_dir_all(cluster.snapshots()).unwrap();
}
