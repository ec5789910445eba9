//! The supervisor while a secret, the server or the disk fails.

use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_devserver::model::Model;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Process, Real, mock, wait_until};
use crate::tokens::approle;

const WATCH: [&str; 3] = ["run", "--watch", "--interval=1s"];

/// Writes one lease to `a/user` and `b/user`. The command moves `b` to `away`, so that writes fail even for root.
fn with_unwritable_file(fixture: &Fixture, options: &[&str]) -> Process {
    fixture.add_database("3s");
    let mut command = fixture.command(&["run", "--signal=none"]);
    for folder in ["a", "b"] {
        fs::create_dir(fixture.home().join(folder)).unwrap();
        command.arg(format!("--file={folder}/user=openbao+database://database/app#username"));
    }
    command.args(options).args(["sh", "-c", "mv b away; touch b; exec sleep 120"]).start()
}

#[test]
fn failed_write_changes_no_file_and_is_retried() {
    let fixture = Fixture::new();
    let mut process = with_unwritable_file(&fixture, &[]);
    process.wait_for("can't write the file");
    // Another lease would cause a write without any retry.
    fixture.server.with_model(Model::seal);
    let path = |name| fixture.home().join(name);
    let read = |name| fs::read_to_string(path(name)).unwrap();
    let old = read("away/user");
    assert_eq!(read("a/user"), old);
    fs::remove_file(path("b")).unwrap();
    fs::rename(path("away"), path("b")).unwrap();
    wait_until("both files are replaced", || read("b/user") != old && read("a/user") == read("b/user"));
    fixture.server.with_model(Model::unseal);
    process.signal(Signal::TERM);
    assert_eq!(process.wait().stderr.matches("can't write the file").count(), 1);
}

#[test]
fn exit_on_failure_applies_to_an_expired_file() {
    with_unwritable_file(&Fixture::new(), &["--exit-on-failure"]).wait().failure(5, "has expired");
}

#[test]
fn each_output_follows_its_own_secret_and_warns_once() {
    let fixture = Fixture::new();
    for path in ["deleted", "unusable", "rotated", "folder/kept", "folder/gone"] {
        fixture.put(path, json!({"key": "one"}));
    }
    fixture.put("pair", json!({"user": "one", "password": "one"}));
    fixture.api("DELETE", "secret/data/folder/gone", Value::Null);
    let mut command = fixture.command(&WATCH);
    command.args(["--from=secret/unusable", "--from=secret/folder/", "--render-all"]);
    for (name, path) in [("A", "deleted#key"), ("B", "pair#user"), ("C", "pair#password"), ("D", "rotated#key")] {
        command.env(name, format!("openbao+kv2://secret/{path}"));
    }
    let mut process = command.args(["sh", "-c", "echo $KEY $A $B $C $D; exec sleep 120"]).start();
    process.wait_for("one one one one one");
    fixture.api("DELETE", "secret/data/deleted", Value::Null);
    fixture.put("unusable", json!({"key": "two", "ld_preload": "library.so"}));
    fixture.put("pair", json!({"user": "two"}));
    for value in ["two", "three"] {
        fixture.put("rotated", json!({"key": value}));
        process.wait_for(&format!("one one one one {value}"));
    }
    process.signal(Signal::TERM);
    let warnings = process.wait().stderr;
    for warning in ["A: SECRET_DELETED", "C: FRAGMENT", "would set LD_", "folder/gone"] {
        assert_eq!(warnings.matches(warning).count(), 1, "{warning}: {warnings}");
    }
}

#[test]
fn outage_causes_one_warning() {
    let fixture = Fixture::new();
    let [old, new] = ["one", "two"].map(|value| {
        fixture.put("app", json!({"key": value}));
        Some((200, fixture.api("GET", "secret/data/app", Value::Null)))
    });
    let response = Arc::new(Mutex::new(old));
    let (shared, respond) = (Arc::clone(&response), |next| *response.lock().unwrap() = next);
    let url = mock(move |head| match head.contains("secret/data") {
        true => shared.lock().unwrap().clone(),
        false => Some((404, json!({"errors": []}))),
    });
    let mut command = fixture.command(&WATCH);
    command.args(["--from=secret/app", "sh", "-c", "echo got $KEY; test $KEY = two || exec sleep 120"]);
    let mut process =
        command.env("BAO_ADDR", url).env("OPENBAO_TIMEOUT", "2").env("TENANT_ALLOWED_MOUNTS", "secret").start();
    process.wait_for("got one");
    respond(Some((503, json!({"errors": ["Vault is sealed"]}))));
    process.wait_for("previous values");
    // Let another read fail, with another message.
    respond(None);
    std::thread::sleep(Duration::from_millis(3200));
    respond(new);
    let outcome = process.wait();
    assert_eq!(outcome.stderr.matches("previous values").count(), 1, "{outcome:?}");
    outcome.success();
}

#[test]
fn rejected_login_causes_one_warning() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "one"}));
    real.write("secret/other", json!({"key": "one"}));
    let [role_id, secret_id] = approle(real.server.address());
    let mut command = real.command(&WATCH);
    command.args(["--from=A_=secret/app", "--render=B", "sh", "-c", "echo ready; exec sleep 120"]);
    command.env("B", "openbao+kv2://secret/other#key").env_remove("BAO_TOKEN");
    let mut process = command.env("BAO_ROLE_ID", role_id).env("BAO_SECRET_ID", &secret_id).start();
    process.wait_for("ready");
    real.post("auth/approle/role/app/secret-id/destroy", json!({"secret_id": secret_id}));
    real.post("sys/leases/revoke-prefix/auth/approle", json!({}));
    process.wait_for("AUTHENTICATION_FAILED");
    // Let more reads fail. Each has another time until the next login attempt.
    std::thread::sleep(Duration::from_secs(5));
    process.signal(Signal::TERM);
    let warnings = process.wait().stderr;
    assert_eq!(warnings.matches("previous values").count(), 1, "{warnings}");
    assert!(warnings.contains("the next login attempt is in"), "{warnings}");
}
