//! Tests `doctor` on real servers: a cluster from `up` gets only notes, each injected fault is reported with its code,
//! and a manually started server can be checked too.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "tests fail by panicking")]

mod support;

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;
use std::time::{Duration, SystemTime};

use baokit::Client;
use baokit_openbao::{Server, Version};
use ha_cluster::{Cluster, NodeId};
use rcgen::{CertificateParams, Issuer, KeyPair, date_time_ymd};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::{RunOutput, TestDir, until};

/// Returns access control faults: the expected code, and the request that injects the fault.
fn access_problems() -> Vec<(&'static str, &'static str, Value)> {
    let policy = |path: &str, capabilities: &str| json!({"policy": format!("path \"{path}\" {{ capabilities = [{capabilities}] }}")});
    vec![
        ("POLICY_GRANTS_NOTHING", "sys/policies/acl/one", policy("secret/app/*", "\"read\"")),
        ("POLICY_NO_MOUNT", "sys/policies/acl/two", policy("secrets/data/app/*", "\"read\"")),
        ("POLICY_ALLOWS_ALL", "sys/policies/acl/three", policy("*", "\"read\", \"update\"")),
        ("POLICY_SYSTEM", "sys/policies/acl/four", policy("sys/*", "\"update\"")),
        ("POLICY_SUDO", "sys/policies/acl/five", policy("sys/leases/revoke-force/*", "\"update\", \"sudo\"")),
        // The policy from the guide.
        ("POLICY_WHOLE_MOUNT", "sys/policies/acl/six", policy("secret/*", "\"create\", \"read\", \"list\"")),
        ("TOKENS_ROOT", "auth/token/create", json!({"policies": ["root"]})),
        ("TOKEN_ENDLESS", "auth/token/create", json!({"policies": ["default"], "period": "1h"})),
        ("TOKEN_LONG_LIVED", "auth/token/create", json!({"policies": ["default"], "ttl": "700h"})),
        (
            "ROLE_OPEN",
            "auth/approle/role/open",
            json!({"bind_secret_id": false, "secret_id_bound_cidrs": ["0.0.0.0/0"]}),
        ),
        ("ROLE_POLICY_MISSING", "auth/approle/role/typo", json!({"token_policies": ["crudservise"]})),
        ("ROLE_TOKENS_ENDLESS", "auth/approle/role/periodic", json!({"token_period": "1h"})),
        // The role from the guide.
        ("SECRET_ID_ENDLESS", "auth/approle/role/guide", json!({"token_ttl": "1h", "token_max_ttl": "4h"})),
        ("ROLE_TOKENS_LONG", "auth/approle/role/long", json!({"token_max_ttl": "600h", "secret_id_ttl": "1h"})),
        ("KV_VERSION_1", "sys/mounts/old", json!({"type": "kv", "options": {"version": "1"}})),
        ("", "sys/auth/userpass", json!({"type": "userpass"})),
        ("LOCKOUT_OFF", "sys/auth/userpass/tune", json!({"user_lockout_config": {"lockout_disable": true}})),
    ]
}

/// An env file with a mistake on almost every line. `SETTINGS_CODES` lists the expected findings.
const SETTINGS: &str = "\u{feff}OPENBAO_URL=http://openbao.internal:8200\r\n\
    OPENBAO_TOKEN=marker-token\r\n\
    VAULT_VERIFY_SSL=False # for now\r\n\
    TENANT_ALLOWED_MOUNTS=secret,a,b,c\r\n\
    TENANT_ALLOWED_MOUNTS=secret,a,b,c\r\n\
    SECRETS_API_REQUIRE_AUTH=false\r\n\
    VAULT_TIMEOUT: 30\r\n\
    VAULT_POOL_SIZE=ten\r\n";
const SETTINGS_CODES: [&str; 16] = [
    "AUDIENCE_MISSING",
    "AUTHORIZATION_OFF",
    "AUTH_OFF",
    "DEVELOPMENT_MODE",
    "MOUNTS_MANY",
    "MOUNT_UNKNOWN",
    "PLAIN_HTTP",
    "SALT_MISSING",
    "SCOPES_OFF",
    "SETTINGS_COMMENT",
    "SETTINGS_FILE_OPEN",
    "SETTINGS_LINE",
    "SETTINGS_REFUSED",
    "SETTINGS_TWICE",
    "TLS_NOT_VERIFIED",
    "TOKEN_IN_SETTINGS",
];

/// The output of `doctor --json`.
struct DoctorOutput {
    status: Option<i32>,
    text: String,
    report: Value,
}

impl DoctorOutput {
    fn new(ran: RunOutput) -> Self {
        let report = serde_json::from_str(&ran.out).unwrap_or_else(|_| panic!("{}{}", ran.out, ran.err));
        Self { status: ran.status, text: ran.out, report }
    }

    fn codes(&self) -> BTreeSet<&str> {
        self.report["findings"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap()).collect()
    }

    #[track_caller]
    fn has<'a>(&self, codes: impl IntoIterator<Item = &'a str>) {
        let found = self.codes();
        let missing: Vec<&str> = codes.into_iter().filter(|code| !code.is_empty() && !found.contains(code)).collect();
        assert!(missing.is_empty(), "not found: {missing:?} in {}", self.text);
    }
}

fn doctor(dir: &TestDir, more: &[&str]) -> DoctorOutput {
    DoctorOutput::new(dir.run(["doctor", "--json"].iter().chain(more)))
}

fn reload(cluster: &Cluster, id: NodeId) {
    for pid in cluster.process_ids(id).unwrap() {
        kill_process(Pid::from_raw(pid).unwrap(), Signal::HUP).unwrap();
    }
}

/// Installs a node certificate for `names` that expires in ten days.
fn replace_certificate(dir: &TestDir, cluster: &Cluster, id: NodeId, names: &[&str]) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    let mut params = CertificateParams::new(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).unwrap();
    params.not_before = date_time_ymd(1970, 1, 1) + now - Duration::from_secs(300 * 86_400);
    params.not_after = params.not_before + Duration::from_secs(310 * 86_400);
    let ca = KeyPair::from_pem(&dir.text("ca.key")).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&dir.text("ca.crt"), ca).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap();
    fs::write(dir.file(&format!("{id}/tls.crt")), certificate.pem()).unwrap();
    fs::write(dir.file(&format!("{id}/tls.key")), key.serialize_pem()).unwrap();
    reload(cluster, id);
}

/// Reverts a cluster to what the first release created: no audit device, a secret ID that never expires, and user
/// lockout. Then locks the role.
async fn revert_to_first_release(dir: &TestDir, cluster: &Cluster, client: &Client) {
    for (id, _) in cluster.nodes() {
        let file = format!("{id}/node.hcl");
        let text = dir.text(&file);
        fs::write(dir.file(&file), text.split_once("audit \"file\"").unwrap().0).unwrap();
        reload(cluster, id);
    }
    let secret_id = json!({"secret_id": cluster.credentials().unwrap().secret_id.expose_str().unwrap()});
    let role = "auth/approle/role/crudservice";
    post(client, role, json!({"secret_id_ttl": 0})).await;
    post(client, &format!("{role}/secret-id/destroy"), secret_id.clone()).await;
    post(client, &format!("{role}/custom-secret-id"), secret_id).await;
    post(client, "sys/auth/approle/tune", json!({"user_lockout_config": {"lockout_disable": false}})).await;
    let leader = cluster.url(cluster.leader().await.unwrap()).unwrap();
    let role_id = cluster.credentials().unwrap().role_id;
    for _ in 0..5 {
        let replica = cluster.client_builder().unwrap().urls([&leader]).app_role(role_id.expose_str().unwrap(), "old");
        replica.build().unwrap().lookup_self().await.unwrap_err();
    }
    until("auditing is off", async || client.sys().audit_devices().await.is_ok_and(|devices| devices.is_empty())).await;
}

async fn post(client: &Client, path: &str, body: Value) -> Value {
    let response = client.request("POST", path, Some(body.into())).await;
    response.unwrap_or_else(|error| panic!("{path}: {error}")).expose().clone()
}

/// Checks that commands name the practice cluster in `--dir`, and warn if the environment points to another.
fn check_cluster_is_named(dir: &TestDir, cluster: &Cluster) {
    let snapshot = dir.file("named.snap").display().to_string();
    for arguments in [&["doctor"][..], &["snapshot", &snapshot]] {
        for (url, warns) in [(cluster.balancer_url().as_str(), false), ("https://127.0.0.1:1", true)] {
            let output = RunOutput::new(dir.command(arguments).env("OPENBAO_URL", url).output().unwrap()).ok().err;
            assert!(output.contains(&format!("cluster {} in {}", cluster.name(), dir.path().display())), "{output}");
            assert_eq!(output.contains("OPENBAO_URL points to another cluster"), warns, "{output}");
        }
    }
    fs::remove_file(snapshot).unwrap();
}

/// Checks that commands don't fall back to the default practice cluster while the environment points to another.
fn check_default_cluster_is_refused(dir: &TestDir, cluster: &Cluster) {
    let state = tempfile::tempdir().unwrap();
    let clusters = state.path().join("baokit/ha-cluster");
    fs::create_dir_all(&clusters).unwrap();
    symlink(dir.path(), clusters.join("default")).unwrap();
    let run = |address: &str, arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
        command.args(arguments).env("XDG_STATE_HOME", state.path()).env("BAO_ADDR", address);
        RunOutput::new(command.output().unwrap())
    };
    let other = "https://127.0.0.1:1";
    let backup = state.path().join("backup.snap").display().to_string();
    run("", &["snapshot", &backup]).ok();
    let saved = fs::read(&backup).unwrap();

    for arguments in [
        &["snapshot", &backup][..],
        &["autopilot"],
        &["restore", &backup],
        &["doctor"],
        &["upgrade", "--dry-run"],
        &["rotate-certs", "--dry-run"],
    ] {
        let refused = run(other, arguments);
        assert_eq!((refused.status, refused.out.as_str()), (Some(2), ""), "{arguments:?}: {}", refused.err);
        assert!(refused.err.contains("--url \"$BAO_ADDR\"") && refused.err.contains("--name default"), "{refused:?}");
    }
    assert!(fs::read(&backup).unwrap() == saved, "the backup was replaced");

    run(other, &["snapshot", &backup, "--name", "default"]).ok();
    run(other, &["status"]).ok();
    run(&cluster.balancer_url(), &["snapshot", &backup]).ok();
}

/// Checks that it is an error if the leader can't write its audit log, as with a full volume.
async fn check_failing_audit_log(dir: &TestDir, cluster: &Cluster) {
    let leader = cluster.leader().await.unwrap();
    let log = dir.file(&format!("{leader}/audit.log"));
    let quick = cluster.operator().unwrap().timeout(Duration::from_secs(1));
    let is_audited = async || quick.sys().ha_status().await.is_ok();
    fs::remove_file(&log).unwrap();
    fs::create_dir(&log).unwrap();
    reload(cluster, leader);
    until("requests fail", async || !is_audited().await).await;
    let found = doctor(dir, &[]);
    found.has(["REQUESTS_FAIL"]);
    assert_eq!(found.status, Some(1));
    fs::remove_dir(&log).unwrap();
    reload(cluster, leader);
    until("requests succeed", is_audited).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_injected_faults_and_passes_clean_cluster() {
    let dir = TestDir::new().await;
    dir.run(["up"]).ok();
    let clean = doctor(&dir, &[]);
    assert_eq!(clean.status, Some(0), "{}", clean.text);
    assert_eq!((&clean.report["unchecked"], &clean.report["left_out"]), (&json!([]), &json!([])));
    let notes = ["AUDIT_ONE_DEVICE", "SECRET_ID_UNLIMITED", "SNAPSHOT_NONE", "TOKEN_ROOT"];
    assert_eq!(clean.codes(), BTreeSet::from(notes), "{}", clean.text);

    let (cluster, other) = (dir.open(), TestDir::without_slot());
    check_cluster_is_named(&dir, &cluster);
    check_default_cluster_is_refused(&dir, &cluster);
    check_failing_audit_log(&dir, &cluster).await;
    let client = cluster.operator().unwrap();
    let given = cluster.client_builder().unwrap();
    // Grow an audit log to the rotation size, as a sparse file.
    let log = dir.file("node-1/audit.log");
    File::options().append(true).open(&log).unwrap().set_len(256 * 1024 * 1024).unwrap();
    dir.run(["up"]).ok();
    assert!(fs::metadata(dir.file("node-1/audit.log.1")).unwrap().len() >= 256 * 1024 * 1024);
    until("the node writes a new audit log", async || log.exists()).await;

    revert_to_first_release(&dir, &cluster, &client).await;
    let old = doctor(&dir, &[]);
    old.has(["AUDIT_OFF", "SECRET_ID_ENDLESS", "LOCKOUT_ACTIVE", "LOCKOUT_SHARED"]);
    assert!(!old.text.contains(cluster.credentials().unwrap().role_id.expose_str().unwrap()));
    dir.run(["up"]).ok();
    assert_eq!(doctor(&dir, &[]).codes(), clean.codes());
    // A new leader initially reports the other nodes as unhealthy.
    dir.run(["step-down"]).ok();
    let after = doctor(&dir, &[]);
    assert_eq!((after.codes(), &after.report["left_out"]), (clean.codes(), &json!([])), "{}", after.text);
    // The credential that applications already have still works.
    given.build().unwrap().lookup_self().await.unwrap();

    for (_, path, body) in access_problems() {
        post(&client, path, body).await;
    }
    let leader = cluster.leader().await.unwrap();
    let standbys: Vec<_> = cluster.nodes().filter(|(id, _)| *id != leader).collect();
    replace_certificate(&dir, &cluster, leader, &["127.0.0.1", "localhost"]);
    replace_certificate(&dir, &cluster, standbys[0].0, &["openbao.internal"]);
    let (env_file, folder) = (other.file("app.env"), other.file("snapshots"));
    fs::create_dir_all(&folder).unwrap();
    fs::write(&env_file, SETTINGS).unwrap();
    fs::set_permissions(&env_file, Permissions::from_mode(0o644)).unwrap();
    let snapshot = folder.join("old.snap");
    fs::write(&snapshot, include_bytes!("../../../core/testing/raft.snap")).unwrap();
    File::options()
        .write(true)
        .open(&snapshot)
        .unwrap()
        .set_modified(SystemTime::now() - Duration::from_secs(3 * 86_400))
        .unwrap();
    let (env_file, folder) = (env_file.to_str().unwrap(), folder.to_str().unwrap());
    let found = doctor(&dir, &["--env-file", env_file, "--snapshots", folder]);
    assert_eq!(found.status, Some(1));
    found.has(access_problems().iter().map(|(code, ..)| *code).chain(SETTINGS_CODES).chain([
        "CERTIFICATE_ENDS",
        "SNAPSHOT_OLD",
        "TLS_REFUSED",
    ]));
    println!("{} kinds of faults found", found.codes().len());
    let root = cluster.root_token().unwrap();
    for secret in ["marker", root.expose_str().unwrap(), cluster.credentials().unwrap().secret_id.expose_str().unwrap()]
    {
        assert!(!found.text.contains(secret));
    }
    // Truncate the snapshot.
    fs::write(&snapshot, [0x1f, 0x8b, 8, 0, 0, 0, 0]).unwrap();

    // With `--url` and only the documented policy.
    let policy = include_str!("../../../bindings/native/src/doctor/policy.hcl");
    post(&client, "sys/policies/acl/doctor", json!({"policy": policy})).await;
    let token = async |policy: &str| {
        let created = post(&client, "auth/token/create", json!({"policies": [policy], "ttl": "1h"})).await;
        created["auth"]["client_token"].as_str().unwrap().to_owned()
    };
    let by_url = |url: &str, token: &str| {
        let mut command = dir.command(["doctor", "--json", "--url", url, "--snapshots", folder]);
        command.env("OPENBAO_CACERT", cluster.ca_file()).env("OPENBAO_TOKEN", token);
        DoctorOutput::new(RunOutput::new(command.output().unwrap()))
    };
    let good = format!("{},{}", cluster.url(leader).unwrap(), standbys[1].1);
    let found = by_url(&good, &token("doctor").await);
    assert_eq!(found.report["unchecked"], json!([]));
    found.has(access_problems().iter().map(|(code, ..)| *code).chain(["SNAPSHOT_BROKEN"]));
    let refused = by_url(&good, &token("default").await);
    let rule = r#"path "sys/audit" { capabilities = ["read", "sudo"] }"#;
    let missing = refused.report["unchecked"].as_array().unwrap();
    assert!(missing.iter().any(|it| it["reason"].as_str().unwrap().ends_with(rule)), "{}", refused.text);

    client.sys().raft().remove_peer(&standbys[0].0.to_string()).await.unwrap();
    doctor(&dir, &[]).has(["REMOVED_NODE", "QUORUM_AT_RISK"]);
    client.sys().at(&standbys[1].1).unwrap().seal().await.unwrap();
    doctor(&dir, &[]).has(["NODE_SEALED"]);

    // A server that ha-cluster didn't set up.
    let server = Server::start(Version::V2_6_2).unwrap();
    let found = by_url(server.url(), server.root_token());
    assert_eq!(found.status, Some(1));
    found.has(["AUDIT_OFF", "ONE_KEY_HOLDER", "PLAIN_HTTP", "STORAGE_NOT_HA"]);
    drop(server);
    let found = dir.command(["doctor", "--env-file", "/nowhere"]).output().unwrap();
    assert_eq!(found.status.code(), Some(2));
}
