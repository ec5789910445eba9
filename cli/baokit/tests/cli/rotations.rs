//! `rotations --secret`: a healthy neighbour must not hide a secret that isn't rotated.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Real, wait_until};

#[test]
fn named_secret_must_exist_and_be_rotated_on_a_real_server() {
    let real = Real::new();
    let check = |name| real.run(&["rotations", "secret/app/", "--secret", "healthy", "--secret", name]);
    real.write("secret/app/healthy", json!({"token": "a"}));
    real.run(&["rotate", "secret/app/healthy#token", "--generate"]).quiet();
    check("db").failure(7, "secret/app/db: it doesn't exist");

    real.write("secret/app/db", json!({"password": "a", "other": "b"}));
    assert!(!check("db").failure(7, "never rotated").contains("healthy"));

    real.run(&["rotate", "secret/app/db#password", "--generate"]).quiet();
    for name in ["db", "db#password", "secret/app/db", "openbao+kv2://secret/app/db#password"] {
        check(name).quiet();
    }
    check("db#other").failure(7, "db#other");

    real.run(&["delete", "secret/app/db"]).success();
    check("db").failure(7, "deleted");
    real.post("secret/undelete/app/db", json!({"versions": [2]}));
    check("db").quiet();

    real.post("secret/metadata/app/db", json!({"custom_metadata": {"team": "a"}}));
    check("db#password").failure(7, "stamp was erased");
    real.run(&["rotations", "secret/app/"]).quiet();
}

#[test]
fn missing_secret_has_one_row_with_the_usual_fields() {
    let fixture = Fixture::new();
    let arguments = ["rotations", "secret/app", "--secret", "db#key", "--secret", "secret/app/db#key"];
    let outcome = fixture.run(&arguments);
    assert_eq!(outcome.stdout.matches("missing").count(), 1, "{outcome:?}");
    outcome.failure(7, "never rotated");

    let steps = ["--apply", "true", "--test", "true", "--issue", r#"echo '{"key": "a"}'"#];
    fixture.command(&["rotate", "secret/app/db", "--create"]).args(steps).finish().success();
    let outcome = fixture.command(&arguments).arg("--json").finish();
    let [whole, missing]: [Value; 2] = serde_json::from_str(&outcome.stdout).unwrap();
    assert!(whole.as_object().unwrap().keys().eq(missing.as_object().unwrap().keys()));
    assert!(missing["uri"] == whole["uri"] && missing["key"] == "key" && missing["state"] == "missing", "{missing}");
    outcome.failure(7, "remove the #key");
}

#[test]
fn first_rotation_counts_only_once_it_has_published() {
    let fixture = Fixture::new();
    fixture.put("db", json!({"key": "a"}));
    let apply = "touch started; until [ -e stop ]; do sleep 0.05; done";
    let steps = ["--apply", apply, "--test", "false", "--undo", "true", "--timeout", "60s"];
    let mut process = fixture.command(&["rotate", "secret/db#key"]).args(steps).start();
    wait_until("the step runs", || fixture.home().join("started").exists());
    let check = || fixture.run(&["rotations", "secret/", "--secret", "db#key"]);
    check().failure(7, "still running");
    fixture.file("stop", "");
    process.wait().failure(1, "--test");
    assert_eq!(check().failure(7, "didn't finish").lines().count(), 1);
}

#[test]
fn key_is_found_if_its_stamp_holds_only_a_hash() {
    let fixture = Fixture::new();
    fixture.run(&["rotate", "secret/café#clé", "--generate", "--create"]).success();
    fixture.run(&["rotations", "secret/", "--secret", "café#clé"]).quiet();
    fixture.run(&["rotations", "secret/", "--secret", "café#clè"]).failure(7, "never rotated");
}

#[test]
fn unusable_names_are_usage_errors() {
    let fixture = Fixture::new();
    for (name, message) in [
        ("secret/apple/db", "isn't in"),
        ("openbao+kv2://other/app/db", "isn't in"),
        ("db?version=1", "remove ?version"),
        ("../db", "--secret"),
        ("folder/", "--secret"),
        ("db#", "--secret"),
        ("", "--secret"),
    ] {
        fixture.run(&["rotations", "secret/app", "--secret", name]).failure(2, message);
    }
}
