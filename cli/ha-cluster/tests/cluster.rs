//! End-to-end tests of the CLI on real clusters of each version. They cover startup time, idempotence, recovery from
//! faults and interruptions, and secret leaks. Needs the servers from `tests/openbao/fetch`, HAProxy and `ps`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers fail by panicking"
)]

mod support;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use baokit::{Client, Code, Consistency};
use ha_cluster::{Cluster, ProcessState};
use serde_json::{Value, json};
use support::{RunOutput, TestDir, cluster_pids, code, files, own_files, ps, until};

/// The promised time for `up` with three and five nodes, excluding the build and the server download.
const THREE_NODE_LIMIT: Duration = Duration::from_secs(60);
const FIVE_NODE_LIMIT: Duration = Duration::from_secs(75);

/// Runs `up` for a new cluster and checks its duration.
fn timed_up(dir: &TestDir, nodes: &str, version: &str, limit: Duration) -> RunOutput {
    let start = Instant::now();
    let ran = dir.run(["up", "--nodes", nodes, "--version", version]).ok();
    let took = start.elapsed();
    println!("up: {nodes} nodes of {version} in {:.1} s", took.as_secs_f64());
    assert!(took < limit, "{took:?}\n{}", ran.err);
    ran
}

fn status(dir: &TestDir) -> (Option<i32>, Value) {
    let start = Instant::now();
    let ran = dir.run(["status", "--format", "json"]);
    assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
    (ran.status, serde_json::from_str(&ran.out).unwrap())
}

/// Returns the name and value of each secret that must not leak.
fn secrets(dir: &TestDir) -> Vec<(String, String)> {
    let keys: Value = serde_json::from_str(&dir.text("keys.json")).unwrap();
    let client: Value = serde_json::from_str(&dir.text("client.json")).unwrap();
    let shares = keys["unseal_keys_b64"].as_array().unwrap();
    assert_eq!(shares.len(), 5);
    let shares = shares.iter().map(|share| ("an unseal key".to_owned(), share));
    let others = [("the root token", &keys["root_token"]), ("the secret id", &client["secret_id"])];
    let all = shares.chain(others.map(|(name, value)| (name.to_owned(), value)));
    all.map(|(name, value)| (name, value.as_str().unwrap().to_owned())).collect()
}

#[track_caller]
fn assert_clean(text: &[u8], secrets: &[(String, String)], dir: &str) {
    for (name, secret) in secrets {
        let found = text.windows(secret.len()).any(|window| window == secret.as_bytes());
        assert!(!found, "{name} is in {dir}");
    }
}

/// Collects the command lines of all processes until `end` is set.
fn watch_processes(end: &Arc<AtomicBool>) -> thread::JoinHandle<String> {
    let end = Arc::clone(end);
    thread::spawn(move || {
        let mut seen = String::new();
        while !end.load(Ordering::Relaxed) {
            seen.push_str(&ps("command="));
            thread::sleep(Duration::from_millis(100));
        }
        seen
    })
}

/// Checks that no secret appears in logs, command lines, environments or CLI output, and that all files are private.
fn check_no_secret_leaks(dir: &TestDir, processes: &str, output: &str) {
    let secrets = secrets(dir);
    assert_clean(processes.as_bytes(), &secrets, "a command line");
    assert_clean(output.as_bytes(), &secrets, "the progress of up");
    for arguments in [["status", "--format=json"], ["logs", "--lines=100000"]] {
        let ran = dir.run(arguments);
        assert_clean((ran.out + &ran.err).as_bytes(), &secrets, arguments[0]);
    }
    let printed = dir.run(["env"]).ok().out;
    let only_keys: Vec<_> = secrets.iter().filter(|(name, _)| name != "the secret id").cloned().collect();
    assert_clean(printed.as_bytes(), &only_keys, "env");

    let mut logs = 0;
    for path in files(dir.path()) {
        let open = fs::metadata(&path).unwrap().permissions().mode() & 0o077 != 0;
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        assert!(!open, "{} can be read by others", path.display());
        if is_log {
            logs += 1;
            assert_clean(&fs::read(&path).unwrap(), &secrets, &path.display().to_string());
        }
    }
    assert!(logs >= 4, "three nodes and HAProxy write logs");
    assert_eq!(fs::metadata(dir.path()).unwrap().permissions().mode() & 0o777, 0o700);
    if Path::new("/proc/self/environ").exists() {
        for pid in cluster_pids(dir.path()) {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap();
            assert!(environment.starts_with(b"HOME="), "the environment is not inherited");
            assert_clean(&environment, &secrets, "an environment");
        }
    }
}

/// Returns the variables that a shell gets from evaluating the output of `env`.
fn evaluated(dir: &TestDir, arguments: &str) -> BTreeMap<String, String> {
    let program = env!("CARGO_BIN_EXE_ha-cluster");
    let script = format!("eval \"$('{program}' env {arguments} --dir '{}')\" && env", dir.path().display());
    let output = Command::new("sh").args(["-c", &script]).env_clear().env("PATH", "/usr/bin:/bin").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.filter(|(key, _)| !["PWD", "SHLVL", "_", "PATH"].contains(key)).map(|(k, v)| (k.into(), v.into())).collect()
}

fn quickstart(environment: &BTreeMap<String, String>) {
    // Prefer a prebuilt binary: compiling would starve the clusters of CPU.
    let mut command = match std::env::var_os("QUICKSTART") {
        Some(program) => Command::new(program),
        None => {
            let mut cargo = Command::new(env!("CARGO"));
            cargo.args(["run", "--quiet", "--locked", "-p", "quickstart"]);
            cargo
        }
    };
    command.envs(environment).stdin(Stdio::null());
    let ran = RunOutput::new(command.output().unwrap()).ok();
    assert!(ran.out.ends_with("quickstart: ok\n"), "{}", ran.out);
}

/// Returns `true` if the request succeeded. On OpenBao 2.6, also accepts a 404 for a read or patch, because standbys
/// may briefly miss a write that they have just forwarded.
fn is_allowed(version: &str, method: &str, done: &baokit::Result<baokit::Reply>) -> bool {
    let may_be_late = version.starts_with("2.6") && ["GET", "LIST", "PATCH"].contains(&method);
    done.is_ok() || matches!(done, Err(error) if may_be_late && error.code() == Code::NotFound)
}

/// Checks that the client policy allows baokit's operations on secrets and nothing else.
async fn least_privilege(dir: &TestDir, version: &str) {
    let client = dir.open().client_builder().unwrap().build().unwrap();
    for refused in [
        code(client.sys().mounts().await),
        code(client.sys().policy("crudservice").await),
        code(client.sys().put_policy("crudservice", "").await),
        code(client.sys().raft().configuration().await),
        code(client.sys().app_role("approle").unwrap().secret_id("crudservice").await),
    ] {
        assert_eq!(refused, Code::PermissionDenied);
    }
    let body = |text: Value| Some(baokit::SecretValue::from(text));
    let (data, versions) = (json!({"data": {"a": 1}}), json!({"versions": [1]}));
    for (method, path, sent) in [
        ("POST", "data", body(data.clone())),
        ("GET", "data", None),
        ("PATCH", "data", body(data)),
        ("DELETE", "data", None),
        ("POST", "delete", body(versions.clone())),
        ("POST", "undelete", body(versions.clone())),
        ("POST", "destroy", body(versions)),
        ("POST", "metadata", body(json!({"custom_metadata": {"owner": "me"}}))),
        ("PATCH", "metadata", body(json!({"custom_metadata": {"owner": "you"}}))),
        ("GET", "metadata", None),
        ("DELETE", "metadata", None),
    ] {
        let done = client.request(method, &format!("secret/{path}/privilege/one"), sent).await;
        assert!(is_allowed(version, method, &done), "{method} {path}: {done:?}");
    }
    client.write("openbao+kv2://secret/privilege/two#a", "1").await.unwrap();
    let listed = client.request("LIST", "secret/metadata/privilege", None).await;
    assert!(is_allowed(version, "LIST", &listed), "{listed:?}");
}

/// Runs one cluster through its whole life cycle.
async fn life_cycle(version: &str) {
    let dir = TestDir::new().await;
    let end = Arc::new(AtomicBool::new(false));
    let watcher = watch_processes(&end);
    let up = timed_up(&dir, "3", version, THREE_NODE_LIMIT);
    end.store(true, Ordering::Relaxed);
    let processes = watcher.join().unwrap();

    assert_eq!(up.out, dir.run(["env"]).ok().out);
    let balanced = evaluated(&dir, "");
    let names: Vec<&str> = balanced.keys().map(String::as_str).collect();
    let expected = ["OPENBAO_CACERT", "OPENBAO_ROLE_ID", "OPENBAO_SECRET_ID", "OPENBAO_URL", "TENANT_ALLOWED_MOUNTS"];
    assert_eq!(names, expected);
    let object: BTreeMap<String, String> =
        serde_json::from_str(&dir.run(["env", "--format", "json"]).ok().out).unwrap();
    assert_eq!(object, balanced);
    let direct = evaluated(&dir, "--nodes");
    assert_eq!(direct["OPENBAO_URL"].split(',').count(), 3);
    is_healthy(&dir);
    let healthy = status(&dir).1;
    assert!(healthy["nodes"].as_array().unwrap().iter().all(|node| node["version"] == version));
    least_privilege(&dir, version).await;

    // `up` is idempotent.
    let (files, processes_before) = (own_files(dir.path()), cluster_pids(dir.path()));
    assert_eq!(processes_before.len(), 4);
    let again = dir.run(["up"]).ok();
    // On a stalled machine, the `voters` step may have to wait.
    let is_ok = |line: &str| line.starts_with("    ok  ") || line.contains(" voters ");
    assert!(again.err.lines().all(is_ok), "{}", again.err);
    assert_eq!((own_files(dir.path()), cluster_pids(dir.path()), again.out), (files, processes_before, up.out));
    for contradiction in [["--nodes", "5"], ["--version", "1.2.3"], ["--port-base", "1234"]] {
        dir.run(["up"].iter().chain(&contradiction)).fails_with(&["omit that option"]);
    }

    check_no_secret_leaks(&dir, &processes, &up.err);
    check_fault_recovery(&dir);
    check_step_down(&dir);

    // Data survives `down` and `up`.
    let client = dir.open().client_builder().unwrap().build().unwrap();
    client.write("openbao+kv2://secret/kept#it", "kept").await.unwrap();
    dir.run(["stop", "node-3"]).ok();
    dir.run(["down"]).ok();
    assert!(cluster_pids(dir.path()).is_empty());
    assert_eq!(status(&dir).0, Some(1));
    dir.run(["down"]).ok();
    dir.run(["up"]).ok();
    let kept = client.read("openbao+kv2://secret/kept#it").await.unwrap();
    assert_eq!(kept.expose_str().unwrap(), "kept");
    // Three runs reach every node, because HAProxy uses round robin.
    for environment in [&direct, &balanced, &balanced, &balanced] {
        quickstart(environment);
    }
    if version == "2.6.2" {
        check_changes_under_load(&dir).await;
    }
    fs::write(dir.file("notes.txt"), "mine").unwrap();
    let down = dir.run(["down", "--delete-data"]).ok();
    assert!(down.out.contains("notes.txt"), "{}", down.out);
    assert_eq!(files_of(&dir), ["notes.txt"]);
    assert!(cluster_pids(dir.path()).is_empty());
}

/// Writes and reads back until `end` is set, and returns the number of writes. Fails on the first error.
async fn run_workload(client: Client, name: &str, end: Arc<AtomicBool>) -> Result<u64, String> {
    let uri = format!("openbao+kv2://secret/work/{name}#number");
    let mut number = 0;
    while !end.load(Ordering::Relaxed) {
        number += 1;
        let failed = |what: &str, error: baokit::Error| format!("{name} could not {what} {number}: {error}");
        client.write(&uri, number.to_string().as_str()).await.map_err(|error| failed("write", error))?;
        let read = client.read(&uri).await.map_err(|error| failed("read", error))?;
        if read.expose_str().ok() != Some(&number.to_string()) {
            return Err(format!("{name} wrote {number} and read something else"));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(number)
}

/// Checks that clients see no errors while nodes are added, replaced, removed and upgraded, and that rejected commands
/// change nothing.
async fn check_changes_under_load(dir: &TestDir) {
    let cluster = dir.open();
    let end = Arc::new(AtomicBool::new(false));
    let clients = [("nodes", cluster.urls()), ("balancer", vec![cluster.balancer_url()])].map(|(name, urls)| {
        let client = cluster.client_builder().unwrap().urls(urls).build().unwrap();
        (name, tokio::spawn(run_workload(client, name, Arc::clone(&end))))
    });

    // Rewrite the state in format 1 (commit e6d8aec) while the cluster is running.
    let mut old: Value = serde_json::from_str(&dir.text("cluster.json")).unwrap();
    old["format"] = json!(1);
    // Also simulate a restore of another cluster's snapshot.
    old["cluster_id"] = json!("another");
    for key in ["version", "program"] {
        old[key] = old["nodes"][0][key].clone();
        for node in old["nodes"].as_array_mut().unwrap() {
            node.as_object_mut().unwrap().remove(key);
        }
    }
    fs::write(dir.file("cluster.json"), old.to_string()).unwrap();
    dir.run(["remove", "node-2"]).fails_with(&["tolerate no failure", "`add`", "`replace node-2`"]);
    dir.run(["upgrade", "--version", "2.6.1"]).fails_with(&["2.6.1 is older"]);
    assert_eq!(dir.text("cluster.json"), old.to_string(), "nothing was changed");
    // User configuration, which each node loads at its next start.
    let extra = "log_level = \"debug\"\n";
    for id in 1..=3 {
        fs::write(dir.file(&format!("node-{id}/extra.hcl")), extra).unwrap();
    }
    assert!(dir.run(["add", "--dry-run"]).ok().out.contains("start node-4 with OpenBao 2.6.2"));
    let output = dir.run(["add"]).ok().err;
    assert!(output.contains("new cluster ID"), "{output}");
    assert_eq!(status(dir).1["nodes"].as_array().unwrap().len(), 4);

    // Replace a node with corrupt data.
    dir.run(["kill", "node-3"]).ok();
    fs::write(dir.file("node-3/data/vault.db"), "broken").unwrap();
    check_quorum_guard(dir);
    dir.run(["up"]).fails_with(&["node-3", "`replace node-3`"]);
    dir.run(["replace", "node-3"]).ok();
    let plan = dir.run(["remove", "leader"]).ok().err;
    assert!(plan.contains("transfer leadership") && plan.contains("move its data aside"), "{plan}");
    dir.run(["up"]).ok();

    // Interrupt an upgrade after the first node.
    let mut child = dir.command(["upgrade"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("started node-")));
    child.kill().unwrap();
    child.wait().unwrap();
    let output = dir.run(["upgrade"]).ok();
    assert!(!output.err.contains("snapshot"), "it was saved before the first node: {}", output.err);
    let (code, seen) = status(dir);
    assert_eq!(code, Some(0), "{seen}");
    assert!(seen["nodes"].as_array().unwrap().iter().all(|node| node["version"] == "2.7.2"), "{seen}");
    assert!(dir.run(["upgrade"]).ok().out.contains("nothing to do"));
    assert_eq!(fs::read_dir(cluster.snapshots()).unwrap().count(), 1, "one snapshot, from before the upgrade");
    fs::remove_dir_all(cluster.snapshots()).unwrap();
    for id in [3, 4] {
        assert_eq!(dir.text(&format!("node-{id}/extra.hcl")), extra);
        assert!(dir.text(&format!("node-{id}/server.log")).contains("[DEBUG]"), "node-{id} has not read it");
    }
    // `down` keeps the user's files, so remove them here.
    (1..=4).for_each(|id| fs::remove_file(dir.file(&format!("node-{id}/extra.hcl"))).unwrap());

    end.store(true, Ordering::Relaxed);
    for (name, client) in clients {
        let written = client.await.unwrap().unwrap();
        println!("{name}: {written} secrets written and read back while nodes changed");
        assert!(written > 100);
    }
}

/// Checks that no other node can be replaced or removed, and none added, while one of four nodes is down.
fn check_quorum_guard(dir: &TestDir) {
    let running = || status(dir).1["nodes"].as_array().unwrap().iter().filter(|it| it["process"] == "running").count();
    let before = dir.text("cluster.json");
    for command in ["replace", "remove"] {
        // Retry, because the command fails with a different error while a new leader is being elected.
        let reason = "without node-1, 2 of 4 voters are healthy; the quorum is 3";
        until_blocking(reason, || dir.run([command, "node-1"]).fails_with(&[]).err.contains(reason));
    }
    dir.run(["add"]).fails_with(&["is not healthy", "node-3"]);
    assert_eq!((dir.text("cluster.json"), running()), (before, 3));
}

fn files_of(dir: &TestDir) -> Vec<String> {
    let names = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name());
    names.map(|name| name.into_string().unwrap()).collect()
}

/// Checks that `status` immediately reports a killed node, a paused leader and a dead HAProxy, and that `up` repairs
/// each.
fn check_fault_recovery(dir: &TestDir) {
    let killed = dir.run(["kill", "node-2"]).ok().out;
    assert!(killed.contains("node-2"), "{killed}");
    dir.run(["kill", "node-2"]).fails_with(&["node-2 is not running"]);
    dir.run(["kill", "node-4"]).fails_with(&["has no node-4", "node-1, node-2, node-3"]);
    let (code, seen) = status(dir);
    assert_eq!((code, &seen["nodes"][1]["process"]), (Some(1), &json!("down")));
    let repaired = dir.run(["up"]).ok();
    assert!(
        repaired.err.contains("started node-2") && repaired.err.contains("unseal         node-2"),
        "{}",
        repaired.err
    );

    let stopped = dir.run(["stop", "leader"]).ok().out;
    let (code, seen) = status(dir);
    assert_eq!(code, Some(1));
    assert!(seen["nodes"].as_array().unwrap().iter().any(|node| node["process"] == "stopped"), "{stopped}{seen}");
    let repaired = dir.run(["up"]).ok();
    assert!(repaired.err.contains("continued node-"), "{}", repaired.err);
    is_healthy(dir);

    let balancer = cluster_pids(dir.path()).into_iter().find(|pid| {
        ps("pid=,command=")
            .lines()
            .any(|line| line.trim_start().starts_with(&format!("{pid} ")) && line.contains("haproxy"))
    });
    Command::new("kill").arg(balancer.unwrap()).status().unwrap();
    until_blocking("HAProxy is down", || status(dir).1["balancer"]["process"] == "down");
    let repaired = dir.run(["up"]).ok();
    assert!(repaired.err.contains("HAProxy serves on") && repaired.err.contains("(started)"), "{}", repaired.err);
}

fn check_step_down(dir: &TestDir) {
    let output = dir.run(["step-down"]).ok().out;
    assert!(output.contains("stepped down; node-"), "{output}");
    is_healthy(dir);
}

/// Waits until the cluster is healthy, because a stalled machine can trigger an election.
fn is_healthy(dir: &TestDir) {
    until_blocking("the cluster is healthy", || status(dir).0 == Some(0));
}

fn until_blocking(what: &str, is_true: impl Fn() -> bool) {
    let end = Instant::now() + Duration::from_secs(30);
    while !is_true() {
        assert!(Instant::now() < end, "not within 30 s: {what}");
        thread::sleep(Duration::from_millis(100));
    }
}

#[tokio::test]
async fn cluster_starts_recovers_and_keeps_data_on_2_7_2() {
    life_cycle("2.7.2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn cluster_starts_recovers_and_keeps_data_on_2_6_2() {
    life_cycle("2.6.2").await;
}

#[tokio::test]
async fn five_node_cluster_starts_within_75_s_and_can_be_managed_by_url() {
    let dir = TestDir::new().await;
    timed_up(&dir, "5", "2.7.2", FIVE_NODE_LIMIT);
    let (code, seen) = status(&dir);
    assert_eq!((code, seen["nodes"].as_array().unwrap().len()), (Some(0), 5), "{seen}");
    check_remote_changes(&dir);
}

/// Manages the cluster as a remote one, with only its address and a token.
fn check_remote_changes(dir: &TestDir) {
    let cluster = dir.open();
    let on_hosts = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
        command.args(arguments).args(["--url", &cluster.balancer_url()]).env("OPENBAO_CACERT", cluster.ca_file());
        command.env("OPENBAO_TOKEN", cluster.root_token().unwrap().expose_str().unwrap());
        RunOutput::new(command.output().unwrap())
    };
    for (arguments, words) in [
        (&["add", "openbao-6.internal"][..], ["node_id      = \"openbao-6\"", "openbao=2.7.2"]),
        (&["add", "127.0.0.6"], ["node_id      = \"127.0.0.6\"", "https://127.0.0.6:8201"]),
        (&["replace", "node-2"], ["remove-peer node-2", "bao operator unseal"]),
        (&["replace", "node-2"], ["bao operator raft join -address=https://127.0.0.1:", " -leader-ca-cert=@'/"]),
        (&["upgrade", "--version", "2.8.0"], ["openbao=2.8.0", "step-down"]),
    ] {
        let output = on_hosts(arguments).ok().out;
        assert!(words.iter().all(|word| output.contains(word)), "{output}");
    }
    check_upgrade_script(&on_hosts(&["upgrade", "--version", "2.8.0"]).ok().out);
    on_hosts(&["add", "node-2.internal"]).fails_with(&["node-2 is already a member, on 127.0.0.1"]);
    on_hosts(&["upgrade", "--version", "2.6.2"]).fails_with(&["2.6.2 is older"]);
    on_hosts(&["upgrade", "--version", "2.8.0", "--check"]).fails_with(&["node-5 runs OpenBao 2.7.2, not 2.8.0"]);

    on_hosts(&["remove", "node-5"]).fails_with(&["node-5 is still running", "stop it first"]);
    on_hosts(&["remove", "--check", "node-5"]).fails_with(&["node-5 is still a member"]);
    dir.run(["kill", "node-5"]).ok();
    assert!(on_hosts(&["remove", "node-5"]).ok().out.contains("4 nodes are left"));
    until_blocking("the others are healthy", || {
        on_hosts(&["remove", "--check", "node-5"]).out.contains("4 nodes are healthy")
    });
    on_hosts(&["replace", "node-5", "--check"]).fails_with(&["node-5 is not a member"]);
    // The local `cluster.json` still lists the node.
    assert!(status(dir).1["problems"].to_string().contains("node-5"));
    dir.run(["remove", "node-5"]).ok();
    is_healthy(dir);
}

/// Runs the printed script with stubs that echo their subcommand.
fn check_upgrade_script(script: &str) {
    let run = |ha_cluster: &str| {
        let binaries =
            format!("ssh() {{ :; }}; sleep() {{ :; }}; bao() {{ echo $2; }}; ha-cluster() {{ {ha_cluster}; }}");
        let output = Command::new("bash").args(["-c", &format!("{binaries}\n{script}")]).output().unwrap();
        String::from_utf8(output.stdout).unwrap().replace('\n', " ")
    };
    assert_eq!(run("echo $1; false"), "snapshot ", "nothing happens without a snapshot");
    // The stub reports each node as healthy on the second check.
    let node = "seal unseal autopilot autopilot ";
    assert_eq!(run("echo $1; ((++calls % 2))"), format!("snapshot {}step-down {node}", node.repeat(4)));
}

/// Starts `up` and kills it as soon as it reports `step`.
#[track_caller]
fn kill_up_at(dir: &TestDir, step: &str) {
    let mut child = dir.command(["up"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut output = Vec::new();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let seen = lines.any(|line| {
        let is_step = line.split_whitespace().nth(1) == Some(step);
        output.push(line);
        is_step
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(seen, "`up` exited before the step {step}: {output:#?}");
}

#[tokio::test]
async fn up_command_resumes_after_being_killed() {
    // Kill `up` after each step in turn.
    let dir = TestDir::new().await;
    for step in ["folder", "server", "certificates", "configuration", "processes"] {
        kill_up_at(&dir, step);
    }
    assert!(!dir.file("keys.json").exists());
    kill_up_at(&dir, "initialise");
    // Simulate a kill before the generated keys were saved.
    fs::rename(dir.file("keys.json"), dir.file("kept.json")).unwrap();
    dir.run(["up"]).fails_with(&["node-1 is initialised", "keys.json", "down --delete-data"]);
    fs::write(dir.file(".ha-cluster.keys.json.new"), "{\"unseal_keys").unwrap();
    fs::remove_file(dir.file("kept.json")).unwrap();
    kill_up_at(&dir, "unseal");
    // The node's data is kept in case it is needed after all.
    let kept: Vec<_> = fs::read_dir(dir.file("node-1")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    for name in ["data.abandoned-", "keys.json.abandoned-"] {
        assert!(kept.iter().any(|kept| kept.to_str().unwrap().starts_with(name)), "{kept:?}");
    }
    for step in ["voters", "access", "balancer"] {
        kill_up_at(&dir, step);
    }
    dir.run(["up"]).ok();
    is_healthy(&dir);

    // Kill `up` at arbitrary times.
    let dir = TestDir::without_slot();
    for moment in (0..40).map(|turn| Duration::from_millis(50 + 77 * turn)) {
        let mut child = dir.command(["up"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        thread::sleep(moment);
        child.kill().unwrap();
        child.wait().unwrap();
        if dir.file("keys.json").exists() && moment > Duration::from_secs(2) {
            break;
        }
    }
    dir.run(["up"]).ok();
    is_healthy(&dir);
    assert_eq!(cluster_pids(dir.path()).len(), 4, "no duplicate processes");
}

/// Checks that two clusters have different IDs, and that stopping the second leaves the first running.
async fn check_clusters_are_independent(one: &TestDir, two: &TestDir) {
    let (first, running) = (one.open(), cluster_pids(one.path()));
    let mut ids = Vec::new();
    for cluster in [&first, &two.open()] {
        ids.push(cluster.operator().unwrap().sys().health().await.unwrap().cluster_id.unwrap());
    }
    assert_ne!(ids[0], ids[1]);
    assert_eq!(cluster_pids(two.path()).len(), 3);
    two.run(["down"]).ok();
    assert!(cluster_pids(two.path()).is_empty());
    assert_eq!(cluster_pids(one.path()), running);
}

#[tokio::test]
async fn cluster_problems_are_reported_with_advice() {
    let (dir, other) = (TestDir::new().await, TestDir::without_slot());
    // A missing HAProxy is reported before anything is started.
    let ran = RunOutput::new(dir.command(["up"]).env("HAPROXY_BIN", "/nowhere/haproxy").output().unwrap());
    ran.fails_with(&["/nowhere/haproxy", "install the package haproxy"]);
    assert!(cluster_pids(dir.path()).is_empty() && !dir.file("cluster.json").exists());
    dir.run(["up"]).ok();

    // A command fails while another one holds the lock.
    dir.run(["kill", "node-3"]).ok();
    let mut first = dir.command(["up"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(first.stderr.take().unwrap()).read_line(&mut line).unwrap();
    first.kill().unwrap();
    first.wait().unwrap();
    let lock = fs::File::open(dir.file(".ha-cluster.lock")).unwrap();
    lock.lock().unwrap();
    for command in ["up", "down"] {
        dir.run([command]).fails_with(&["another ha-cluster command is running", "wait until it is done"]);
    }
    drop(lock);

    // A node with another cluster's data is reported.
    kill_up_at(&other, "voters");
    check_clusters_are_independent(&dir, &other).await;
    let (data, kept) = (dir.file("node-3/data"), dir.file("node-3/data.kept"));
    let _ = dir.run(["kill", "node-3"]);
    fs::rename(&data, &kept).unwrap();
    fs::rename(other.file("node-2/data"), &data).unwrap();
    let output = dir.run(["up"]).fails_with(&["node-3", "data of another cluster", "replace node-3"]);
    assert_clean(output.err.as_bytes(), &secrets(&dir), "the error");
    // Follow the advice.
    dir.run(["replace", "node-3"]).ok();
    is_healthy(&dir);

    // `keys.json` is missing or empty.
    let keys = dir.text("keys.json");
    fs::remove_file(dir.file("keys.json")).unwrap();
    dir.run(["up"]).fails_with(&["is initialised", "keys.json is missing", "restore the correct keys.json"]);
    fs::write(dir.file("keys.json"), "").unwrap();
    dir.run(["up"]).fails_with(&["keys.json is empty"]);
    fs::write(dir.file("keys.json"), &keys).unwrap();
    // A missing credential is regenerated.
    fs::remove_file(dir.file("client.json")).unwrap();
    dir.run(["env"]).fails_with(&["no credential"]);
    dir.run(["up"]).ok();
    let cluster = dir.open();
    let client = cluster.client_builder().unwrap().build().unwrap();
    client.lookup_self().await.unwrap();

    // Through the Rust API: kill a node and restart only that one.
    let leader = cluster.leader().await.unwrap();
    cluster.kill(leader).await.unwrap();
    assert_eq!(cluster.process_state(leader).unwrap(), ProcessState::Down);
    until("a new leader is elected", async || cluster.leader().await.is_ok_and(|id| id != leader)).await;
    cluster.start(leader).await.unwrap();
    until("the cluster is healthy", async || cluster.status().await.unwrap().is_healthy()).await;
    assert_eq!(cluster.process_ids(leader).unwrap().len(), 1);

    check_rejected_root_token(&dir);
    check_removed_node(&dir, &cluster).await;
}

fn check_rejected_root_token(dir: &TestDir) {
    let keys = dir.text("keys.json");
    let mut broken: Value = serde_json::from_str(&keys).unwrap();
    broken["root_token"] = json!("s.wrong");
    fs::write(dir.file("keys.json"), broken.to_string()).unwrap();
    let start = Instant::now();
    for command in ["up", "step-down"] {
        dir.run([command]).fails_with(&["root token", "keys.json", "generate-root"]);
    }
    assert!(start.elapsed() < Duration::from_secs(30), "a rejected token fails fast");
    let (_, seen) = status(dir);
    assert!(seen["problems"].to_string().contains("refuse the root token"), "{seen}");
    fs::write(dir.file("keys.json"), keys).unwrap();
}

/// Checks that a removed node that is still running serves stale data, and that `status` and `up` report it.
async fn check_removed_node(dir: &TestDir, cluster: &Cluster) {
    let leader = cluster.leader().await.unwrap();
    let (ghost, url) = cluster.nodes().find(|(id, _)| *id != leader).unwrap();
    let root = cluster.root_token().unwrap();
    // Use a new client for each request, so that it has no record of earlier writes and reads the node's own data.
    let at = |url: String| {
        let builder = Client::builder().url(url).ca_pem(cluster.ca_pem().unwrap()).allowed_mounts(["secret"]);
        builder.token(root.expose_str().unwrap()).consistency(Consistency::Session).build().unwrap()
    };
    let uri = "openbao+kv2://secret/removed#it";
    let read = async |url: &str| at(url.to_owned()).read(uri).await.ok()?.expose_str().ok().map(str::to_owned);
    let leader = at(cluster.url(leader).unwrap());
    leader.write(uri, "before").await.unwrap();
    until("the node has the old value", async || read(&url).await.as_deref() == Some("before")).await;
    leader.sys().raft().remove_peer(&ghost.to_string()).await.unwrap();
    leader.write(uri, "after").await.unwrap();
    assert_eq!(read(&url).await.as_deref(), Some("before"), "the removed node is stale");

    let (code, seen) = status(dir);
    let (problems, advice) = (seen["problems"].to_string(), format!("kill {ghost}"));
    assert_eq!(code, Some(1));
    assert!(problems.contains("no member of the cluster any more") && problems.contains(&advice), "{seen}");
    dir.run(["up"]).fails_with(&["no member of the cluster any more", &advice]);
}
