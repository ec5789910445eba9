//! `rotate` with steps or a period, `rotations`, and how other commands treat a rotation's stage.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Outcome, Real, wait_until};

const KEY: &str = "secret/app/db#password";
const STAGE: &str = "app/db.baokit-stage";
/// A step with a child that ignores `SIGTERM`.
const HANG: &str = r#"sh -c 'trap "" TERM; echo $$ > pid; exec sleep 100' & wait"#;

fn with_secret() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app/db", old());
    fixture
}

fn old() -> Value {
    json!({"user": "a", "password": "canary"})
}

fn rotate(fixture: &Fixture, apply: &str, test: &str, more: &[&str]) -> Outcome {
    fixture.command(&["rotate", KEY, "--apply", apply, "--test", test]).args(more).finish()
}

fn text(fixture: &Fixture, file: &str) -> String {
    fs::read_to_string(fixture.home().join(file)).unwrap_or_default()
}

fn input(fixture: &Fixture, file: &str) -> Value {
    serde_json::from_str(&text(fixture, file)).unwrap()
}

fn expire_lease(fixture: &Fixture) {
    let mut custom = fixture.api("GET", "secret/metadata/app/db", Value::Null)["data"]["custom_metadata"].take();
    let mut record: Value = serde_json::from_str(custom["baokit_rotation"].as_str().unwrap()).unwrap();
    record["until"] = json!(0);
    custom["baokit_rotation"] = json!(record.to_string());
    fixture.api("POST", "secret/metadata/app/db", json!({"custom_metadata": custom}));
}

fn wait_until_stopped(fixture: &Fixture) {
    wait_until("the step's child has ended", || {
        let state = fixture.program("ps").args(["-o", "stat=", "-p", text(fixture, "pid").trim()]).finish().stdout;
        state.is_empty() || state.contains('Z')
    });
}

#[test]
fn steps_get_values_only_on_standard_input_and_run_once_per_period() {
    let fixture = with_secret();
    let options = ["--if-older-than", "30d", "--length", "40"];
    assert_eq!(rotate(&fixture, "env > env; tee apply", "tee test >&2", &options).quiet(), "Wrote version 2.\n");
    let new = fixture.get("app/db");
    let password = new["password"].as_str().unwrap();
    assert_eq!(password.len(), 40);
    assert_eq!(input(&fixture, "apply"), json!({"old": old(), "new": new}));
    assert_eq!(input(&fixture, "test"), json!({"new": new}));
    let environment = text(&fixture, "env");
    assert!(environment.contains("BAO_ADDR") && !environment.contains("BAO_TOKEN") && !environment.contains(password));
    assert!(rotate(&fixture, "false", "false", &options).quiet().starts_with("Not due"));

    // The value is larger than a pipe, and no step reads it.
    fixture.file("value", "x".repeat(200_000));
    rotate(&fixture, "printenv BAO_TOKEN", "true", &["--keep-credentials", "--file", "value"]).quiet();
    assert_eq!(fixture.get("app/db")["password"], "x".repeat(200_000));
}

#[test]
fn issue_supplies_the_whole_secret() {
    let fixture = Fixture::new();
    let issue = |script| {
        fixture.run(&["rotate", "secret/new", "--create", "--apply", "true", "--test", "true", "--issue", script])
    };
    for wrong in ["true", "echo canary", "echo {}", r#"echo '"canary"'"#, "yes canary"] {
        assert!(!issue(wrong).failure(1, "--issue").contains("canary"));
    }
    issue(r#"cat > issue; echo '{"key": "issued"}'; sleep 100 &"#).success();
    let given = input(&fixture, "issue");
    assert_eq!(given, json!({"old": null, "generated": given["generated"].as_str().unwrap()}));
    assert_eq!(fixture.get("new"), json!({"key": "issued"}));
}

#[test]
fn issue_warns_of_dropped_keys_and_new_nulls_on_a_real_server() {
    let real = Real::new();
    real.write("secret/api", json!({"key": "canary", "url": "canary", "user": "canary"}));
    let issue = |secret: Value| {
        real.run(&["rotate", "secret/api", "--apply", "true", "--test", "true", "--issue", &format!("echo '{secret}'")])
    };
    let outcome = issue(json!({"key": null}));
    assert!(outcome.stderr.contains("warning: --issue removed 2 keys (url, user)"), "{outcome:?}");
    assert!(!outcome.stderr.contains("canary") && !outcome.stderr.contains("rollback"), "{outcome:?}");
    assert_eq!(outcome.warning("new null in 1 key (key)"), "Wrote version 2.\n");

    issue(json!({"key": null, "nested": [{"id": null}]})).warning("new null in 1 key (nested)");
    issue(json!({"key": null, "nested": [{"id": null}], "added": "a"})).quiet();
}

#[test]
fn failure_is_undone_and_shows_no_output() {
    let fixture = with_secret();
    let outcome = rotate(&fixture, "tee apply >&2; exit 9", "true", &["--undo", "cat > undo"]);
    assert!(!outcome.failure(1, "--apply exited with 9").contains("canary"));
    assert_eq!(input(&fixture, "undo"), input(&fixture, "apply"));
    assert_eq!(fixture.get("app/db"), old());
    fixture.run(&["rotations", "secret/"]).failure(7, "didn't finish");
}

#[test]
fn failure_without_undo_is_finished_by_the_next_call() {
    let fixture = with_secret();
    rotate(&fixture, "cat > apply", "false", &[]).failure(1, "no --undo");
    expire_lease(&fixture);
    fixture.run(&["rotations", "secret/"]).failure(7, "stopped midway");
    fixture.run(&["rotate", KEY, "--generate"]).failure(1, "`rotate --apply`");
    fixture.run(&["move", "secret/app/db", "secret/moved"]).failure(1, "ROTATION_IN_PROGRESS");
    rotate(&fixture, "true", "true", &[]).warning("earlier rotation");
    assert_eq!(fixture.get("app/db"), input(&fixture, "apply")["new"]);
    fixture.run(&["move", "secret/app/db", "secret/moved"]).quiet();
}

#[test]
fn deadline_stops_the_group_and_leaves_time_to_undo() {
    let fixture = with_secret();
    let outcome = rotate(&fixture, HANG, "true", &["--timeout", "4s", "--undo", "cat > undo"]);
    assert!(outcome.failure(1, "stopped at the deadline").contains("the timeout of 4s ran out in the step apply"));
    wait_until_stopped(&fixture);
    assert_eq!(input(&fixture, "undo")["old"], old());
    fixture.run(&["rotations", "secret/"]).failure(7, "didn't finish");
}

#[test]
fn signal_stops_the_group_and_keeps_the_stage() {
    let fixture = with_secret();
    let mut process = fixture.command(&["rotate", KEY, "--apply", HANG, "--test", "true"]).start();
    wait_until("the step runs", || text(&fixture, "pid").ends_with('\n'));
    assert_eq!(fixture.run(&["rotations", "secret/", "--json"]).json()[0]["state"], "running");
    process.signal(Signal::TERM);
    process.wait().failure(143, "interrupted");
    wait_until_stopped(&fixture);
    assert!(fixture.get(STAGE).is_object());
}

#[test]
fn unusable_arguments_change_nothing() {
    let fixture = with_secret();
    for (arguments, message) in [
        (&[KEY, "--apply", "true"][..], "--test"),
        (&[KEY, "--generate", "--test", "true"], "--apply"),
        (&[KEY, "--file", "x", "--undo", "true"], "--apply"),
        (&[KEY, "--apply", "true", "--test", " "], "empty"),
        (&[KEY, "--apply", "true", "--test", "true", "--issue", "true"], "remove the #key"),
        (&[KEY, "--apply", "true", "--test", "true", "value"], "can't be an argument"),
        (&["secret/app/db", "--apply", "true", "--test", "true"], "--issue"),
        (&[KEY, "--if-older-than", "30d"], "--generate"),
        (&[KEY, "--if-older-than", "30d", "--file", "x"], "--file"),
        (&[KEY, "--generate", "--if-older-than", "30"], "unit"),
    ] {
        fixture.command(&["rotate"]).args(arguments).finish().failure(2, message);
    }
    assert_eq!(fixture.get("app/db"), old());
}

#[test]
fn rollback_refuses_only_to_change_an_applied_value() {
    let fixture = with_secret();
    rotate(&fixture, "true", "true", &[]).quiet();
    fixture.command(&["write", "secret/app/db#user"]).feed("b").quiet();
    assert!(!fixture.run(&["rollback", "secret/app/db", "2"]).stderr.contains("another system"));
    fixture.run(&["rollback", "secret/app/db", "1"]).failure(2, "another system");
    assert!(fixture.run(&["rotate", KEY, "--generate", "--if-older-than", "1d"]).quiet().starts_with("Not due"));
}

#[test]
fn generate_refuses_a_key_that_is_rotated_with_steps_on_a_real_server() {
    let real = Real::new();
    real.write("secret/app/db", old());
    let with_steps = ["rotate", KEY, "--generate", "--apply", "true", "--test", "true"];
    real.run(&with_steps).quiet();
    for more in [&[][..], &["--create"]] {
        let stderr = real.command(&["rotate", KEY, "--generate"]).args(more).finish().failure(2, "--apply and --test");
        assert!(stderr.contains("-remove-custom-metadata=baokit_rotation"), "{stderr}");
    }
    assert_eq!(real.run(&with_steps).quiet(), "Wrote version 3.\n");

    real.bao(&["kv", "metadata", "patch", "-remove-custom-metadata=baokit_rotation", "secret/app/db"]).success();
    assert_eq!(real.run(&["rotate", KEY, "--generate"]).quiet(), "Wrote version 4.\n");
}

#[test]
fn destroy_all_keeps_the_stage_of_a_failed_rotation() {
    let fixture = with_secret();
    rotate(&fixture, "true", "false", &[]).failure(1, "no --undo");
    expire_lease(&fixture);
    fixture.run(&["destroy", "--all", "secret/app/db", "--yes"]).failure(1, "stage of an unfinished rotation");
    assert_eq!(fixture.get("app/db"), old());
    assert!(fixture.get(STAGE).is_object());
}

#[test]
fn configuration_skips_stages_and_backups_keep_them() {
    let fixture = with_secret();
    fixture.put("other/db", old());
    fixture.put(STAGE, json!({"operation_id": "a", "value": "unpublished"}));
    let token = fixture.token(
        r#"path "secret/metadata/*" { capabilities = ["list"] }
           path "secret/data/app/db" { capabilities = ["read"] }"#,
    );
    for arguments in [
        &["run", "--from", "secret/app/", "--", "env"][..],
        &["run", "--watch", "--from", "secret/app/", "--", "env"],
        &["export", "--format", "dotenv", "secret/app/"],
    ] {
        let variables = fixture.command(arguments).env("BAO_TOKEN", &token).finish().success();
        assert!(variables.contains("DB_PASSWORD=canary") && !variables.contains("unpublished"));
    }
    fixture.run(&["diff", "--exit-code", "secret/app/", "secret/other/"]).success();
    assert!(fixture.run(&["list", "secret/app/"]).success().contains("db.baokit-stage"));
    assert_eq!(fixture.run(&["export", "secret/app/"]).json()["db.baokit-stage"]["value"], "unpublished");
}

#[test]
fn status_needs_only_metadata_on_a_real_server() {
    let real = Real::new();
    real.write("secret/app/db", old());
    real.run(&["rotations", "secret/"]).failure(3, "no secret there");
    real.run(&["rotate", KEY, "--apply", "true", "--test", "true"]).quiet();
    let policy = r#"path "secret/metadata/*" { capabilities = ["list", "read"] }"#;
    real.post("sys/policies/acl/monitor", json!({"policy": policy}));
    let created = real.post("auth/token/create", json!({"policies": ["monitor"]}));
    for token in ["root", created["auth"]["client_token"].as_str().unwrap()] {
        let mut command = real.command(&["rotations", "secret/", "--json", "--max-age", "1d"]);
        let status = command.env("BAO_TOKEN", token).finish().json()[0].take();
        assert!(status["key"] == "password" && status["state"] == "ok" && status["age"].is_u64(), "{status}");
    }

    real.post("secret/metadata/app/db", json!({"custom_metadata": {"baokit_rotated": "2020-01-01T00:00:00Z"}}));
    real.run(&["rotations", "secret/"]).quiet();
    real.run(&["rotations", "secret/", "--max-age", "1d"]).failure(7, "--max-age");

    real.run(&["rotate", KEY, "--apply", "false", "--test", "true", "--undo", "true"]).failure(1, "--apply");
    real.run(&["move", "secret/app/db", "secret/moved"]).failure(1, "unfinished");
    real.run(&["delete", "secret/app/db"]).success();
    real.run(&["rotations", "secret/"]).failure(7, "the secret is gone");
}
