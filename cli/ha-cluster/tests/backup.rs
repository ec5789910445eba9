//! Backs up, overwrites, destroys and restores one cluster through the CLI, while a single client stays in use. Needs
//! the servers from `tests/openbao/fetch` and HAProxy.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers fail by panicking"
)]

mod logins;
mod restores;
mod support;

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use baokit::{Client, Code};
use baokit_openbao::{Proxy, Server, Settings, Version, free_address};
use ha_cluster::Snapshot;
use serde_json::{Value, json};
use support::{RunOutput, TestDir, cluster_pids, own_files, until};

/// A backup folder outside the cluster, for snapshots, keys and the CA.
struct BackupDir(PathBuf);

impl BackupDir {
    fn new() -> Self {
        let path = std::env::temp_dir().join(format!("ha-cluster-kept-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        Self(path.canonicalize().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    fn snapshots(&self) -> Vec<String> {
        let names = fs::read_dir(self.0.join("hourly")).unwrap().map(|entry| entry.unwrap().file_name());
        let mut names: Vec<String> = names.map(|name| name.into_string().unwrap()).collect();
        names.sort();
        names
    }
}

impl Drop for BackupDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Runs ha-cluster with `--url`, as for a remote cluster.
fn run_remote(url: &str, token: &str, ca: Option<&Path>, arguments: &[&str]) -> RunOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
    command.args(arguments).args(["--url", url]).env("OPENBAO_TOKEN", token).stdin(Stdio::null());
    if let Some(ca) = ca {
        command.env("OPENBAO_CACERT", ca);
    }
    RunOutput::new(command.output().unwrap())
}

fn uri(name: &str) -> String {
    format!("openbao+kv2://secret/backup/{name}")
}

/// Reads all versions of the secrets written before the snapshot.
async fn content(client: &Client) -> BTreeMap<String, Value> {
    let mut found = BTreeMap::new();
    for number in 0..10 {
        let name = uri(&format!("secret-{number}"));
        for version in 1..=3 {
            let read = client.read(format!("{name}?version={version}")).await;
            let value = read.map_or_else(|error| json!(error.code().to_string()), |secret| secret.expose().clone());
            found.insert(format!("{name} {version}"), value);
        }
    }
    found
}

async fn write_content(client: &Client) {
    for number in 0..10 {
        for version in 1..=3 {
            client.write(uri(&format!("secret-{number}")), json!({ "value": version * 100 + number })).await.unwrap();
        }
    }
    client.kv2("secret").destroy("backup/secret-4", &[2]).await.unwrap();
}

/// Checks that periodic snapshots continue after a failure, prune old snapshots, and leave unrelated files alone.
async fn snapshots_at_intervals(dir: &TestDir, backup: &BackupDir) {
    fs::create_dir(backup.path("hourly")).unwrap();
    let foreign = ["notes.snap", "openbao-00000000-20200101T000000Z.snap"];
    foreign.iter().for_each(|name| fs::write(backup.0.join("hourly").join(name), "mine").unwrap());
    let output = |name| fs::File::create(backup.path(name)).unwrap();
    let mut command = dir.command(["snapshot", &backup.path("hourly"), "--every", "1s", "--keep", "2"]);
    let mut running = command.stdout(output("out")).stderr(output("err")).spawn().unwrap();
    let lines = |name| fs::read_to_string(backup.path(name)).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
    until("the first snapshot is saved", async || !lines("out").is_empty()).await;
    fs::rename(dir.file("keys.json"), backup.path("away")).unwrap();
    until("a snapshot fails", async || lines("err").iter().any(|line| line.contains("failed, retrying in 1 s"))).await;
    fs::rename(backup.path("away"), dir.file("keys.json")).unwrap();
    let partial = lines("out").len();
    until("snapshots resume", async || lines("out").len() >= partial + 3).await;
    Command::new("kill").arg(running.id().to_string()).status().unwrap();
    assert_eq!(running.wait().unwrap().code(), Some(0), "SIGTERM exits cleanly");

    assert!(lines("out").is_sorted(), "{:?}", lines("out"));
    let names = backup.snapshots();
    assert!(foreign.iter().all(|name| names.iter().any(|found| found == name)), "{names:?}");
    assert!((4..=5).contains(&names.len()), "two snapshots, and at most one not yet pruned: {names:?}");
}

/// Checks that commands that would lose data fail and leave the cluster unchanged.
fn check_invalid_commands(dir: &TestDir, backup: &BackupDir, foreign: &str) {
    let good = fs::read(backup.path("good.snap")).unwrap();
    fs::write(backup.path("cut.snap"), &good[..good.len() - 100]).unwrap();
    let mut damaged = good.clone();
    damaged[good.len() / 2] ^= 1;
    fs::write(backup.path("damaged.snap"), damaged).unwrap();
    for (file, words) in [
        ("cut.snap", "cut off"),
        ("damaged.snap", "is damaged"),
        ("keys.json", "not an OpenBao snapshot"),
        ("missing.snap", "No such file"),
        (foreign, "from another cluster"),
    ] {
        dir.run(["restore", &backup.path(file)]).fails_with(&[file, words]);
    }
    let arguments = ["restore", &backup.path("good.snap"), "--keys", &backup.path("foreign.json")];
    dir.run(arguments).fails_with(&["foreign.json", "can't decrypt"]);
    // This port base is below those that `up` chooses from, so it can't be the cluster's own.
    for (option, value, words) in [("--version", "2.6.2", "runs OpenBao 2.7.2"), ("--port-base", "1234", "port base")] {
        dir.run(["restore", &backup.path("good.snap"), option, value]).fails_with(&[words]);
        assert_eq!(
            run_remote("https://127.0.0.1:1", "unused", None, &["restore", "good.snap", option, value]).status,
            Some(2)
        );
    }
    assert!(
        Command::new("tar").args(["czf", "keys.tgz", "keys.json"]).current_dir(&backup.0).status().unwrap().success()
    );
    for file in ["keys.json", "keys.tgz"] {
        dir.run(["snapshot", &backup.path(file)]).fails_with(&[file, "not a snapshot"]);
    }
    assert_eq!(dir.run(["snapshot", &backup.path("new.snap"), "--keep", "2"]).status, Some(2), "it needs a folder");
    fs::write(backup.path("share.json"), "\"s.secret\"").unwrap();
    let output = dir.run(["restore", &backup.path("good.snap"), "--keys", &backup.path("share.json")]);
    assert!(output.err.contains("share.json") && !output.err.contains("s.secret"), "{}", output.err);
    for wrong in ["1", "0s", "h", "1M", "18446744073709551615s 1000000000ns"] {
        assert_eq!(dir.run(["snapshot", "--every", wrong]).status, Some(2), "{wrong}");
    }
}

/// Checks that the `autopilot` command reports a dead node immediately, although OpenBao takes 10 s to notice it.
fn check_failure_tolerance(dir: &TestDir, balancer: &str, root: &str) {
    let query = |status| {
        let ran = dir.run(["autopilot", "--format", "json"]);
        assert_eq!(ran.status, Some(status), "{}{}", ran.out, ran.err);
        serde_json::from_str::<Value>(&ran.out).unwrap()
    };
    let seen = query(0);
    assert_eq!((&seen["may_fail"], seen["members"].as_array().unwrap().len()), (&json!(1), 3));
    let standby = (0..3_usize).find(|at| seen["members"][at]["leader"] == false).unwrap();
    dir.run(["kill", seen["members"][standby]["id"].as_str().unwrap()]).ok();
    let seen = query(1);
    assert_eq!((&seen["may_fail"], &seen["members"][standby]["up"]), (&json!(0), &json!(false)), "{seen}");
    dir.run(["up"]).ok();
    // The load balancer's address alone is enough.
    let table = run_remote(balancer, root, Some(&dir.file("ca.crt")), &["autopilot"]).ok().out;
    assert!(table.contains("node-3") && table.contains("1 node may fail: 3 of 3 voters are up"), "{table}");
}

/// The part of a restore plan that warns about leases.
const LEASE_WARNING: &str = "leases created after the snapshot are dropped without being revoked";

/// The part of a restore plan that warns about credentials.
const CREDENTIAL_WARNING: &str = "secret IDs and tokens that were revoked after the snapshot work again";

/// The part of a restore plan that warns about transit keys.
const TRANSIT_WARNING: &str = "transit keys and key versions created after the snapshot are removed";

/// Checks that no dry run changes a file, a process or the membership of a running cluster.
fn check_dry_runs(dir: &TestDir, backup: &BackupDir, balancer: &str, root: &str) {
    let state = || {
        let autopilot: Value = serde_json::from_str(&dir.run(["autopilot", "--format", "json"]).out).unwrap();
        let members = autopilot["members"].as_array().unwrap().len();
        (
            own_files(dir.path()),
            own_files(&backup.0),
            dir.open().snapshots().exists(),
            cluster_pids(dir.path()),
            members,
        )
    };
    let (before, ca) = (state(), dir.file("ca.crt"));
    let (good, foreign, keys) = (backup.path("good.snap"), backup.path("foreign.snap"), backup.path("foreign.json"));
    let local = |arguments: &[&str]| dir.run([arguments, &["--dry-run"]].concat());
    let remote = |arguments: &[&str]| run_remote(balancer, root, Some(&ca), &[arguments, &["--dry-run"]].concat());
    for command in
        [&["add"][..], &["replace", "leader"], &["upgrade"], &["rotate-certs"], &["rotate-certs", "--prepare"]]
    {
        local(command).ok();
    }
    for command in [&["add", "openbao-4.internal"][..], &["replace", "node-2"], &["upgrade", "--version", "2.8.0"]] {
        remote(command).ok();
    }
    let add = remote(&["add", "https://openbao-4.internal:8200"]).ok().out;
    assert_eq!(add, remote(&["add", "openbao-4.internal"]).ok().out);
    for refused in [local(&["remove", "node-2"]), remote(&["remove", "node-2"])] {
        refused.fails_with(&["tolerate no failure"]);
    }
    for plan in [
        local(&["restore", &good]),
        local(&["restore", &foreign, "--keys", &keys]),
        remote(&["restore", &good]),
        remote(&["restore", &foreign, "--force"]),
    ] {
        let plan = plan.ok().err;
        assert!(plan.contains(LEASE_WARNING) && plan.contains(CREDENTIAL_WARNING), "{plan}");
        assert!(plan.contains(TRANSIT_WARNING) && plan.contains("Keep the backup"), "{plan}");
    }
    // Not `assert_eq!`, which would print the keys.
    assert!(state() == before, "a dry run changed something");
}

#[tokio::test]
async fn client_recovers_after_cluster_is_rebuilt_from_snapshot() {
    let (dir, backup, start) = (TestDir::new().await, BackupDir::new(), Instant::now());
    let step = |what: &str| println!("{:5.1} s: {what}", start.elapsed().as_secs_f64());
    dir.run(["up", "--version", "2.7.2"]).ok();
    let cluster = dir.open();
    let (balancer, root) = (cluster.balancer_url(), cluster.root_token().unwrap().expose_str().unwrap().to_owned());
    // This client is used throughout, and connects through the load balancer as in production.
    let client = cluster.client_builder().unwrap().urls([&balancer]).build().unwrap();
    step("the cluster is up");
    write_content(&client).await;
    let before = content(&client).await;
    assert_eq!(before.values().filter(|value| value.is_object()).count(), 29, "{before:?}");
    for name in ["keys.json", "ca.crt", "ca.key"] {
        fs::copy(dir.file(name), backup.path(name)).unwrap();
    }

    // The snapshot must come from the leader, even though the address is the load balancer's.
    let ca = dir.file("ca.crt");
    for number in 0..5 {
        client.write(uri("last"), json!({ "number": number })).await.unwrap();
        run_remote(&balancer, &root, Some(&ca), &["snapshot", &backup.path("good.snap")]).ok();
    }
    let mode = fs::metadata(backup.path("good.snap")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    step("snapshots through the load balancer");
    let server = Server::start_uninitialized(Version::V2_7_2).unwrap();
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    run_remote(server.url(), &unsealing.root_token, None, &["snapshot", &backup.path("foreign.snap")]).ok();
    let upgrade = run_remote(server.url(), &unsealing.root_token, None, &["upgrade", "--version", "2.8.0"]);
    upgrade.fails_with(&["0 of 1 voters are healthy", "add nodes"]);
    let keys = json!({"unseal_keys_b64": [unsealing.key], "unseal_threshold": 1, "root_token": unsealing.root_token});
    // Some editors add a BOM and CRLF.
    fs::write(backup.path("foreign.json"), format!("\u{feff}{keys}\r\n")).unwrap();
    drop(server);

    step("another cluster's snapshot");
    snapshots_at_intervals(&dir, &backup).await;
    step("snapshots at intervals");
    check_invalid_commands(&dir, &backup, "foreign.snap");
    step("invalid commands are rejected");
    check_dry_runs(&dir, &backup, &balancer, &root);
    step("dry runs");
    check_failure_tolerance(&dir, &balancer, &root);

    step("autopilot");
    // Restore into the same cluster through the API.
    client.write(uri("secret-1"), json!({"value": "later"})).await.unwrap();
    let refused = run_remote(&balancer, &root, Some(&ca), &["restore", &backup.path("foreign.snap")]);
    refused.fails_with(&["from another cluster", "nothing was restored"]);
    assert_eq!(client.read(uri("secret-1")).await.unwrap().expose()["value"], "later");
    let output = run_remote(&balancer, &root, Some(&ca), &["restore", &backup.path("good.snap")]).ok().err;
    assert_eq!(output.matches("systemctl restart openbao").count(), 2, "one for each standby: {output}");
    assert_eq!(content(&client).await, before);
    let last = client.read(uri("last")).await.unwrap();
    assert_eq!(last.expose()["number"], 4, "the snapshot includes the last write");

    step("restored into the same cluster");
    // Restore another cluster's snapshot with its keys. The replaced data is backed up.
    let arguments = ["restore", &backup.path("foreign.snap"), "--keys", &backup.path("foreign.json")];
    let output = dir.run(arguments).ok().err;
    assert!(output.contains("-before-restore.snap") && output.contains("-before-restore.keys.json"), "{output}");
    dir.run(["status"]).ok();
    assert!(client.read(uri("secret-1")).await.is_err());

    step("replaced by another cluster's content");
    // Destroy all nodes.
    dir.run(["down", "--delete-data"]).ok();
    let snapshot = backup.path("good.snap");
    dir.run(["restore", &snapshot]).fails_with(&["there is no cluster", "--keys"]);
    dir.run(["restore", &snapshot, "--keys", &backup.path("foreign.json")]).fails_with(&["can't decrypt"]);
    dir.run(["restore", &snapshot, "--keys", &backup.0.display().to_string(), "--dry-run"]).ok();
    assert!(!dir.path().exists(), "failed restores and dry runs leave no files");
    let keys = backup.0.display().to_string();
    let restore = ["restore", &snapshot, "--keys", &keys];
    // `down` keeps the user's files. Even a dry run must report that they are in the way.
    fs::create_dir_all(dir.file("node-1")).unwrap();
    fs::write(dir.file("node-1/extra.hcl"), "").unwrap();
    dir.run(restore.iter().chain(&["--dry-run"])).fails_with(&["contains files", "move it away"]);
    fs::remove_dir_all(dir.path()).unwrap();
    // A restore that is killed while its first node is running can be repeated.
    let name = dir.path().file_name().unwrap().to_str().unwrap();
    let half = dir.path().with_file_name(format!(".{name}.restoring"));
    let mut killed = dir.command(restore).stderr(Stdio::null()).spawn().unwrap();
    until("the first node runs", async || half.join("node-1/server.log").exists()).await;
    let state: Value = serde_json::from_slice(&fs::read(half.join("cluster.json")).unwrap()).unwrap();
    let raft = format!("127.0.0.1:{}", state["nodes"][0]["cluster_port"]);
    until("the first node holds its Raft port", async || TcpStream::connect(&raft).is_ok()).await;
    killed.kill().unwrap();
    killed.wait().unwrap();
    dir.run(["status"]).fails_with(&["there is no cluster"]);
    // A dry run leaves the remains alone, although their node holds one of the ports.
    let remains = || half.exists().then(|| (own_files(&half), cluster_pids(&half)));
    let interrupted = remains();
    let plan = dir.run(restore.iter().chain(&["--dry-run"])).ok().err;
    assert!(remains() == interrupted, "the dry run changed the interrupted restore");
    assert!(plan.contains(&format!("remove {}", half.display())) && plan.contains(LEASE_WARNING), "{plan}");
    // A new cluster has no data to back up.
    assert!(plan.contains(TRANSIT_WARNING) && !plan.contains("Keep the backup"), "{plan}");
    dir.run(restore).ok();
    assert!(!half.exists());

    step("restored into a new cluster");
    until("the client recovers", async || match client.read(uri("last")).await {
        Ok(secret) => secret.expose()["number"] == 4,
        Err(error) => {
            assert_ne!(error.code(), Code::TlsFailed, "{error}");
            false
        }
    })
    .await;
    assert_eq!(content(&client).await, before);
    let written = client.write(uri("secret-1"), json!({"value": "new"})).await.unwrap();
    assert_eq!(written.new_version, 4);
    dir.run(["status"]).ok();
    let again = dir.run(["up"]).ok().err;
    // On a stalled machine, the `voters` step may have to wait.
    let is_repair = |line: &&str| line.contains("  done  ") && !line.contains(" voters ");
    assert_eq!(again.lines().find(is_repair), None, "nothing is left to repair");
    let snapshots = dir.open().snapshots();
    assert_eq!(fs::read_dir(&snapshots).unwrap().count(), 2, "the replaced content and its keys");
    fs::remove_dir_all(snapshots).unwrap();
}

#[tokio::test]
async fn snapshot_and_restore_work_if_api_addr_is_the_load_balancer() {
    let (dir, address) = (TestDir::new().await, free_address().unwrap());
    let balancer = format!("http://{address}");
    let settings = Settings::from_iter([("api_addr".to_owned(), json!(balancer))]);
    let leader = Server::start_uninitialized_with(Version::V2_7_2, &settings).unwrap();
    let unsealing = leader.initialize().unwrap();
    leader.unseal(&unsealing).unwrap();
    let standby = Server::start_standby(&leader, &unsealing, &settings).unwrap();
    let root = Client::builder().url(leader.url()).token(unsealing.root_token.as_str()).build().unwrap();
    fs::create_dir_all(dir.path()).unwrap();
    let (file, nodes) = (dir.file("a.snap").display().to_string(), format!("{},{}", standby.url(), leader.url()));
    let run = |url: &str, command| run_remote(url, &unsealing.root_token, None, &[command, &file]);

    for mode in ["mode tcp", "mode http"] {
        let _proxy = Proxy::haproxy(address, &[&standby, &leader], mode).unwrap();
        for url in [&nodes, &balancer, standby.url()].repeat(2) {
            root.sys().put_policy("saved", "# none").await.unwrap();
            let index = root.sys().leader().await.unwrap().raft_applied_index;
            run(url, "snapshot").ok();
            assert!(Snapshot::open(&file).await.unwrap().index >= index, "{mode} {url}");
        }
    }

    let _proxy = Proxy::haproxy(address, &[&standby, &leader], "").unwrap();
    root.sys().put_policy("later", "# none").await.unwrap();
    run(&nodes, "restore").ok();
    let policies = root.sys().policies().await.unwrap();
    assert!(policies.contains(&"saved".to_owned()) && !policies.contains(&"later".to_owned()), "{policies:?}");
}
