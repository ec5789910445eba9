//! One cluster is saved, overwritten, destroyed and made anew of its snapshot, by the program as a user runs it. A client
//! lives through all of it. Needs the servers of `tests/openbao/fetch` and HAProxy.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the helpers of tests fail by panicking, as tests do"
)]

mod support;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use baokit::{Client, Code};
use baokit_openbao::{Server, Version};
use serde_json::{Value, json};
use support::{Place, Ran, until};

/// What is kept apart from the cluster: snapshots, keys and the authority.
struct Kept(PathBuf);

impl Kept {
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

impl Drop for Kept {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The program for a cluster on other hosts.
fn at(url: &str, token: &str, ca: Option<&Path>, arguments: &[&str]) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
    command.args(arguments).args(["--url", url]).env("OPENBAO_TOKEN", token).stdin(Stdio::null());
    if let Some(ca) = ca {
        command.env("OPENBAO_CACERT", ca);
    }
    Ran::new(command.output().unwrap())
}

fn uri(name: &str) -> String {
    format!("openbao+kv2://secret/backup/{name}")
}

/// All versions of the secrets that are written before the snapshot, as the server has them.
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

/// Snapshots at intervals: they go on after a failure, only the newest stay, and nobody else's files are touched.
async fn snapshots_at_intervals(place: &Place, kept: &Kept) {
    fs::create_dir(kept.path("hourly")).unwrap();
    let foreign = ["notes.snap", "openbao-00000000-20200101T000000Z.snap"];
    foreign.iter().for_each(|name| fs::write(kept.0.join("hourly").join(name), "mine").unwrap());
    let output = |name| fs::File::create(kept.path(name)).unwrap();
    let mut command = place.command(["snapshot", &kept.path("hourly"), "--every", "1s", "--keep", "2"]);
    let mut running = command.stdout(output("out")).stderr(output("err")).spawn().unwrap();
    let lines = |name| fs::read_to_string(kept.path(name)).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
    until("the first is saved", async || !lines("out").is_empty()).await;
    fs::rename(place.file("keys.json"), kept.path("away")).unwrap();
    until("one fails", async || lines("err").iter().any(|line| line.contains("no snapshot, next try in 1 s"))).await;
    fs::rename(kept.path("away"), place.file("keys.json")).unwrap();
    let so_far = lines("out").len();
    until("it goes on", async || lines("out").len() >= so_far + 3).await;
    Command::new("kill").arg(running.id().to_string()).status().unwrap();
    assert_eq!(running.wait().unwrap().code(), Some(0), "it ends when it is asked to");

    assert!(lines("out").is_sorted(), "{:?}", lines("out"));
    let names = kept.snapshots();
    assert!(foreign.iter().all(|name| names.iter().any(|found| found == name)), "{names:?}");
    assert!((4..=5).contains(&names.len()), "two, and one that was saved and not counted yet: {names:?}");
}

/// What would lose data is refused, and the cluster stays as it is.
fn wrong_use(place: &Place, kept: &Kept, foreign: &str) {
    let good = fs::read(kept.path("good.snap")).unwrap();
    fs::write(kept.path("cut.snap"), &good[..good.len() - 100]).unwrap();
    let mut damaged = good.clone();
    damaged[good.len() / 2] ^= 1;
    fs::write(kept.path("damaged.snap"), damaged).unwrap();
    for (file, words) in [
        ("cut.snap", "cut off"),
        ("damaged.snap", "is damaged"),
        ("keys.json", "not an OpenBao snapshot"),
        ("missing.snap", "No such file"),
        (foreign, "from another cluster"),
    ] {
        place.run(["restore", &kept.path(file)]).refused(&[file, words]);
    }
    let arguments = ["restore", &kept.path("good.snap"), "--keys", &kept.path("foreign.json")];
    place.run(arguments).refused(&["foreign.json", "don't open"]);
    for (option, value, words) in [("--version", "2.6.2", "runs OpenBao 2.7.2"), ("--port-base", "19000", "its ports")]
    {
        place.run(["restore", &kept.path("good.snap"), option, value]).refused(&[words]);
        assert_eq!(at("https://127.0.0.1:1", "unused", None, &["restore", "good.snap", option, value]).status, Some(2));
    }
    assert!(
        Command::new("tar").args(["czf", "keys.tgz", "keys.json"]).current_dir(&kept.0).status().unwrap().success()
    );
    for file in ["keys.json", "keys.tgz"] {
        place.run(["snapshot", &kept.path(file)]).refused(&[file, "no snapshot"]);
    }
    assert_eq!(place.run(["snapshot", &kept.path("new.snap"), "--keep", "2"]).status, Some(2), "it needs a folder");
    fs::write(kept.path("share.json"), "\"s.secret\"").unwrap();
    let said = place.run(["restore", &kept.path("good.snap"), "--keys", &kept.path("share.json")]);
    assert!(said.err.contains("share.json") && !said.err.contains("s.secret"), "{}", said.err);
    for wrong in ["1", "0s", "h", "1w"] {
        assert_eq!(place.run(["snapshot", "--every", wrong]).status, Some(2), "{wrong}");
    }
}

/// It notices at once that a node is down, which autopilot takes 10 s for.
fn how_many_may_fail(place: &Place, balancer: &str, root: &str) {
    let ask = |status| {
        let ran = place.run(["autopilot", "--format", "json"]);
        assert_eq!(ran.status, Some(status), "{}{}", ran.out, ran.err);
        serde_json::from_str::<Value>(&ran.out).unwrap()
    };
    let seen = ask(0);
    assert_eq!((&seen["may_fail"], seen["members"].as_array().unwrap().len()), (&json!(1), 3));
    let standby = (0..3_usize).find(|at| seen["members"][at]["leader"] == false).unwrap();
    place.run(["kill", seen["members"][standby]["id"].as_str().unwrap()]).ok();
    let seen = ask(1);
    assert_eq!((&seen["may_fail"], &seen["members"][standby]["up"]), (&json!(0), &json!(false)), "{seen}");
    place.run(["up"]).ok();
    // Also by the load balancer's address alone.
    let table = at(balancer, root, Some(&place.file("ca.crt")), &["autopilot"]).ok().out;
    assert!(table.contains("node-3") && table.contains("1 node may fail: 3 of 3 voters are up"), "{table}");
}

#[tokio::test]
async fn a_cluster_is_made_anew_of_its_snapshot_and_its_client_goes_on() {
    let (place, kept, start) = (Place::new().await, Kept::new(), Instant::now());
    let step = |what: &str| println!("{:5.1} s: {what}", start.elapsed().as_secs_f64());
    place.run(["up", "--version", "2.7.2"]).ok();
    let cluster = place.open();
    let (balancer, root) = (cluster.balancer_url(), cluster.root_token().unwrap().expose_str().unwrap().to_owned());
    // The client that lives through it, by the load balancer as in production.
    let client = cluster.client_builder().unwrap().urls([&balancer]).build().unwrap();
    step("the cluster is up");
    write_content(&client).await;
    let before = content(&client).await;
    assert_eq!(before.values().filter(|value| value.is_object()).count(), 29, "{before:?}");
    for name in ["keys.json", "ca.crt", "ca.key"] {
        fs::copy(place.file(name), kept.path(name)).unwrap();
    }

    // From the leader, though the address is the load balancer's.
    let ca = place.file("ca.crt");
    for number in 0..5 {
        client.write(uri("last"), json!({ "number": number })).await.unwrap();
        at(&balancer, &root, Some(&ca), &["snapshot", &kept.path("good.snap")]).ok();
    }
    let mode = fs::metadata(kept.path("good.snap")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    step("snapshots by the load balancer");
    let server = Server::start_uninitialized(Version::V2_7_2).unwrap();
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    at(server.url(), &unsealing.root_token, None, &["snapshot", &kept.path("foreign.snap")]).ok();
    let upgrade = at(server.url(), &unsealing.root_token, None, &["upgrade", "--version", "2.8.0"]);
    upgrade.refused(&["0 of 1 voters work", "add nodes"]);
    let keys = json!({"unseal_keys_b64": [unsealing.key], "unseal_threshold": 1, "root_token": unsealing.root_token});
    // As some editors save it.
    fs::write(kept.path("foreign.json"), format!("\u{feff}{keys}\r\n")).unwrap();
    drop(server);

    step("another cluster's snapshot");
    snapshots_at_intervals(&place, &kept).await;
    step("snapshots at intervals");
    wrong_use(&place, &kept, "foreign.snap");
    step("wrong use is refused");
    how_many_may_fail(&place, &balancer, &root);

    step("autopilot");
    // Into the same cluster, as on other hosts.
    client.write(uri("secret-1"), json!({"value": "later"})).await.unwrap();
    let refused = at(&balancer, &root, Some(&ca), &["restore", &kept.path("foreign.snap")]);
    refused.refused(&["from another cluster", "nothing was restored"]);
    assert_eq!(client.read(uri("secret-1")).await.unwrap().expose()["value"], "later");
    at(&balancer, &root, Some(&ca), &["restore", &kept.path("good.snap")]).ok();
    assert_eq!(content(&client).await, before);
    let last = client.read(uri("last")).await.unwrap();
    assert_eq!(last.expose()["number"], 4, "the snapshot has what was written just before");

    step("restored into the same cluster");
    // Another cluster's content, on request. What it replaces is saved.
    let arguments = ["restore", &kept.path("foreign.snap"), "--keys", &kept.path("foreign.json")];
    let said = place.run(arguments).ok().err;
    assert!(said.contains("-before-restore.snap") && said.contains("-before-restore.keys.json"), "{said}");
    place.run(["status"]).ok();
    assert!(client.read(uri("secret-1")).await.is_err());

    step("replaced by another cluster's content");
    // All nodes are destroyed.
    place.run(["down", "--delete-data"]).ok();
    let snapshot = kept.path("good.snap");
    place.run(["restore", &snapshot]).refused(&["there is no cluster", "--keys"]);
    place.run(["restore", &snapshot, "--keys", &kept.path("foreign.json")]).refused(&["don't open"]);
    place.run(["restore", &snapshot, "--keys", &kept.0.display().to_string(), "--dry-run"]).ok();
    assert!(!place.path().exists(), "a refusal and a plan leave nothing");
    let keys = kept.0.display().to_string();
    let restore = ["restore", &snapshot, "--keys", &keys];
    // `down` keeps the user's own files, and the plan names the obstacle already.
    fs::create_dir_all(place.file("node-1")).unwrap();
    fs::write(place.file("node-1/extra.hcl"), "").unwrap();
    place.run(restore.iter().chain(&["--dry-run"])).refused(&["holds files", "move it away"]);
    fs::remove_dir_all(place.path()).unwrap();
    // One that is killed while its first node runs can be run again.
    let name = place.path().file_name().unwrap().to_str().unwrap();
    let half = place.path().with_file_name(format!(".{name}.restoring"));
    let mut killed = place.command(restore).stderr(Stdio::null()).spawn().unwrap();
    until("the first node runs", async || half.join("node-1/server.log").exists()).await;
    killed.kill().unwrap();
    killed.wait().unwrap();
    place.run(["status"]).refused(&["there is no cluster"]);
    place.run(restore).ok();
    assert!(!half.exists());

    step("restored into a new cluster");
    until("the client goes on", async || match client.read(uri("last")).await {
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
    place.run(["status"]).ok();
    let again = place.run(["up"]).ok().err;
    // A stall of the machine may have it look for a while whether all vote.
    let is_repair = |line: &&str| line.contains("  done  ") && !line.contains(" voters ");
    assert_eq!(again.lines().find(is_repair), None, "nothing is left to repair");
    let snapshots = place.open().snapshots();
    assert_eq!(fs::read_dir(&snapshots).unwrap().count(), 2, "the replaced content and its keys");
    fs::remove_dir_all(snapshots).unwrap();
}
