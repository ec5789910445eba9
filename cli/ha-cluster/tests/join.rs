//! Tests a cluster without a load balancer, and follows the plan of `add --url` on a real node without `retry_join`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers fail by panicking")]

mod support;

use std::process::Command;

use baokit::Client;
use baokit_openbao::{Server, Version};
use ha_cluster::Cluster;
use serde_json::Value;
use support::{RunOutput, TestDir, cluster_pids, until};

const VERSION: Version = Version::V2_7_2;

/// Runs a line of a plan in a shell that has `bao`.
fn run_line(line: &str) {
    let path = format!("{}:/usr/bin:/bin", VERSION.binary().unwrap().parent().unwrap().display());
    let home = tempfile::tempdir().unwrap();
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", line]).env_clear().env("PATH", path).env("HOME", home.path());
    RunOutput::new(shell.output().unwrap()).ok();
}

fn start_without_balancer(dir: &TestDir) -> Cluster {
    let up = |arguments: &[&str]| {
        let mut command = dir.command(arguments);
        RunOutput::new(command.env("HAPROXY_BIN", dir.file("missing")).output().unwrap()).ok()
    };
    let created = up(&["up", "--no-balancer", "--version", VERSION.as_str()]);
    let cluster = dir.open();
    assert!(created.out.contains(&format!("OPENBAO_URL='{}'", cluster.urls().join(","))));
    assert!(!up(&["up"]).err.contains("HAProxy"), "the cluster keeps the option");
    assert!(!dir.run(["status"]).ok().out.contains("haproxy"));
    assert_eq!(cluster_pids(dir.path()).len(), 3);
    cluster
}

#[tokio::test]
async fn plan_of_add_joins_node_without_retry_join() {
    let dir = TestDir::new().await;
    let cluster = start_without_balancer(&dir);
    let node = Server::start_uninitialized(VERSION).unwrap();

    let mut add = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
    add.args(["add", node.url(), "--url", &cluster.urls().join(",")]).env("OPENBAO_CACERT", cluster.ca_file());
    add.env("OPENBAO_TOKEN", cluster.root_token().unwrap().expose_str().unwrap());
    let plan = RunOutput::new(add.output().unwrap()).ok().out;

    // The test has done what the `ssh` lines do: it has installed and started the node.
    let lines: Vec<&str> = plan.lines().filter(|line| line.starts_with("bao ")).collect();
    assert_eq!(lines.len(), 2, "expected a join and an unseal in {plan}");
    run_line(lines[0]);
    let probe = Client::builder().url(node.url()).without_credential().build().unwrap();
    until("the node has joined", async || probe.sys().seal_status().await.unwrap().initialized).await;
    let keys: Value = serde_json::from_str(&dir.text("keys.json")).unwrap();
    for key in &keys["unseal_keys_b64"].as_array().unwrap()[..3] {
        run_line(&format!("{} {key}", lines[1]));
    }

    let operator = cluster.operator().unwrap();
    until("the node is a member", async || operator.sys().raft().configuration().await.unwrap().servers.len() == 4)
        .await;
}
