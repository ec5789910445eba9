//! `-r` and `destroy --all` on a real server. `folder_moves` interrupts a move.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Outcome, Real, api, wait_until};

/// Runs a command line without quotes, and checks that it prints no value.
fn run(real: &Real, line: &str) -> Outcome {
    let outcome = real.run(&line.split(' ').collect::<Vec<_>>());
    assert!(!format!("{outcome:?}").contains("marker"), "{outcome:?}");
    outcome
}

fn value() -> Value {
    json!({"password": "marker"})
}

#[test]
fn copy_takes_newest_versions_with_their_settings_and_skips_deleted_ones() {
    let real = Real::new();
    for path in ["app", "app/db", "app/db", "app/db/a%23b%20c", "app/gone", "apple/db"] {
        real.put(path, value());
    }
    run(&real, "delete secret/app/gone").success();
    let kept = json!({"owner": "payments", "baokit_rotated#password": "2020-01-01T00:00:00Z"});
    let mut custom = kept.clone();
    let record = json!({
        "op": "one", "base": 1, "phase": "finished", "until": 99_999_999_999_u64, "by": "job", "of": 0, "applied": false,
        "marks": [],
    });
    custom["baokit_rotation"] = json!(record.to_string());
    custom["baokit_tested#password"] = json!("{}");
    let settings =
        json!({"custom_metadata": custom, "max_versions": 3, "cas_required": true, "delete_version_after": "1h"});
    real.post("secret/metadata/app/db", settings);
    real.post("secret/metadata/app/expiring", json!({"delete_version_after": "1h"}));
    real.put("app/expiring", value());

    let plan = run(&real, "copy -r secret/app/ secret/new/ --dry-run").warning("would copy 3 of 3 secrets");
    assert!(plan.contains("copy openbao+kv2://secret/app/db -> openbao+kv2://secret/new/db\n"), "{plan}");
    assert!(plan.contains("skip openbao+kv2://secret/app/gone (deleted)\n"), "{plan}");
    assert_eq!(real.metadata("new/db"), Value::Null);

    assert_eq!(run(&real, "copy -r secret/app/ secret/new/").warning("copied 3 of 3"), plan);
    assert_eq!([real.get("new/db"), real.get("new/db/a%23b%20c"), real.get("app/db")], [value(), value(), value()]);
    assert_eq!([real.metadata("new"), real.metadata("new/gone")], [Value::Null, Value::Null]);
    let copied = real.metadata("new/db");
    assert_eq!(copied["custom_metadata"], kept);
    let fields = ["current_version", "max_versions", "cas_required", "delete_version_after"];
    assert_eq!(json!(fields.map(|field| &copied[field])), json!([1, 3, true, "0s"]));
    assert_ne!(real.metadata("new/expiring")["versions"]["1"]["deletion_time"], "");

    assert!(!run(&real, "copy -r secret/app/ secret/new/").failure(0, "copied 0 of 3").contains("warning"));
    run(&real, "move -r secret/app/ secret/new/ --yes").warning("the history stays at the source");
    assert_eq!([real.get("app/db"), real.get("app/expiring")], [Value::Null, Value::Null]);
    assert_eq!([real.get("app"), real.get("apple/db"), real.get("app/db?version=1")], [value(), value(), value()]);

    run(&real, "move secret/new/db secret/single").quiet();
    let moved = real.metadata("single");
    assert_eq!(moved["custom_metadata"], kept);
    assert_eq!(json!(fields.map(|field| &moved[field])), json!([1, 3, true, "0s"]));
    run(&real, "move secret/new/expiring secret/expiring").quiet();
    assert_ne!(real.metadata("expiring")["versions"]["1"]["deletion_time"], "");
    run(&real, "move secret/apple/db secret/plain").quiet();
}

#[test]
fn moves_keep_the_guard_of_a_rotation_with_steps_and_copies_do_not() {
    let real = Real::new();
    real.put("a/db", value());
    let steps = ["rotate", "secret/a/db#password", "--generate", "--apply", "true", "--test", "true"];
    real.run(&steps).success();
    run(&real, "move secret/a/db secret/b/db").quiet();
    run(&real, "move -r secret/b/ secret/c/ --yes").success();
    run(&real, "copy -r secret/c/ secret/d/").success();
    run(&real, "rotate secret/c/db#password --generate").failure(2, "rotated with steps");
    run(&real, "rotate secret/d/db#password --generate").success();
}

#[test]
fn move_takes_only_the_data_if_the_token_may_only_create_it() {
    let real = Real::new();
    real.put("app", value());
    real.post("secret/metadata/app", json!({"custom_metadata": {"team": "a"}}));
    let move_with = |destination: &str, rule: &str| {
        let policy = format!(
            r#"path "secret/data/app" {{ capabilities = ["read"] }}
               path "secret/delete/app" {{ capabilities = ["update"] }}
               path "secret/data/new/*" {{ capabilities = ["create"] }}
               {rule}"#
        );
        real.command(&["move", "secret/app", destination]).env("BAO_TOKEN", real.token(&policy)).finish()
    };
    move_with("secret/new/a", r#"path "secret/metadata/*" { capabilities = ["read", "create"] }"#)
        .warning("update on its data");
    assert_eq!(real.get("new/a"), value());
    real.put("app", value());
    move_with("secret/new/b", "").warning("METADATA_NOT_MOVED");
    assert_eq!(real.get("new/b"), value());
}

#[test]
fn different_or_deleted_destination_needs_overwrite() {
    let real = Real::new();
    for path in ["old/a", "old/deleted", "old/different", "new/deleted"] {
        real.put(path, value());
    }
    real.put("new/different", json!({"extra": "marker"}));
    real.post("secret/metadata/new/different", json!({"custom_metadata": {"owner": "theirs"}}));
    run(&real, "delete secret/new/deleted").success();
    let error = run(&real, "move -r secret/old/ secret/new/ --yes").failure(1, "--overwrite");
    assert!(error.contains("new/deleted") && error.contains("new/different"), "{error}");
    assert_eq!(real.metadata("new/a"), Value::Null);

    let plan = run(&real, "move -r secret/old/ secret/new/ --overwrite --dry-run").warning("keeps its own settings");
    assert!(plan.contains("- openbao+kv2://secret/new/different#extra\n"), "{plan}");
    let report = run(&real, "move -r secret/old/ secret/new/ --overwrite --yes --json").json();
    assert_eq!([&report[0]["action"], &report[2]["removed"]], [&json!("create"), &json!(["extra"])]);
    assert_eq!([real.get("new/deleted"), real.get("new/different")], [value(), value()]);
    assert_eq!(real.metadata("new/different")["custom_metadata"], json!({"owner": "theirs"}));
}

#[test]
fn mistaken_arguments_change_nothing() {
    let real = Real::new();
    real.put("app/db", value());
    real.post("sys/mounts/team/kv", json!({"type": "kv-v2"}));
    real.write("team/kv/db", value());
    real.post("sys/mounts/legacy", json!({"type": "kv"}));
    let before = real.metadata("app/db");
    for (line, code, message) in [
        ("move secret/app/ secret/new/", 2, "add -r"),
        ("delete secret/app/", 2, "add -r"),
        ("destroy secret/app/ --all --yes", 2, "add --all -r"),
        ("delete -r secret/app --yes", 2, "end each path with a slash"),
        ("move -r secret/app/ secret/new --yes", 2, "end each path with a slash"),
        ("delete -r secret/app/#password --yes", 2, "#key"),
        ("copy -r secret/app/ secret/new/ --all-versions", 2, "remove --all-versions"),
        ("undelete -r secret/app/ 1 --within 1h", 2, "remove the version numbers"),
        ("undelete -r secret/app/ --yes", 2, "--within"),
        ("undelete -r secret/app/ --within 1M --yes", 2, "use m for minutes"),
        ("destroy secret/app/db", 2, "add --all"),
        ("delete -r /secret/app/ --yes", 2, "leading or double slash"),
        ("move -r secret/app/ secret// --yes", 2, "leading or double slash"),
        ("destroy --all /secret/app/db --yes", 2, "leading or double slash"),
        ("move -r secret/app/ secret/app/sub/ --yes", 2, "overlap"),
        ("copy -r secret/app/ secret/", 2, "overlap"),
        ("move -r secret/app/ openbao+kv2://secret/%61pp/ --yes", 2, "overlap"),
        ("move -r secret/ team/kv/new/ --yes", 2, "whole mount"),
        ("delete -r team/kv/ --yes", 2, "whole mount"),
        ("destroy --all -r team/kv/ --yes", 2, "whole mount"),
        ("copy -r legacy/app/ secret/new/", 2, "needs KVv2"),
        ("move -r secret/ap/ secret/new/ --yes", 3, "no secrets"),
        ("move -r secret/app/ secret/new/", 2, "add --yes"),
        ("delete -r secret/app/", 2, "add --yes"),
        ("destroy --all secret/app/db", 2, "add --yes"),
        ("destroy --all secret/app/db 1 --yes", 2, "every version"),
        ("destroy --all secret/app/db?version=1 --yes", 2, "every version"),
        ("destroy --all secret/app/db#password --yes", 2, "FRAGMENT_NOT_ALLOWED"),
        ("destroy --all secret/app --yes", 3, "add -r"),
        ("destroy --all -r secret/app/ --yes", 1, "first run `delete -r`"),
        ("destroy secret/app/db 1 --dry-run", 2, "--all"),
        ("delete secret/app/db --dry-run", 2, "--recursive"),
        ("move secret/app/db secret/new/db --all-versions --dry-run", 2, "--recursive"),
    ] {
        run(&real, line).failure(code, message);
    }
    assert_eq!([real.metadata("app/db"), real.metadata("new/db")], [before, Value::Null]);

    // A mount whose name has a slash works, and can be copied as a whole.
    run(&real, "copy -r team/kv/ secret/backup/").success();
    run(&real, "move -r secret/backup/ team/kv/sub/ --yes").success();
    run(&real, "destroy --all team/kv/sub/db --yes").success();
}

#[test]
fn undelete_restores_only_recent_deletions_and_destroy_removes_the_names() {
    let real = Real::new();
    for path in ["app", "app/db", "app/db", "app/sub/api", "app/leaked"] {
        real.put(path, value());
    }
    run(&real, "delete secret/app/leaked").success();
    thread::sleep(Duration::from_secs(3));
    let start = Instant::now();
    run(&real, "delete -r secret/app/ --dry-run").warning("would delete 2 secrets");
    run(&real, "delete -r secret/app/ --yes").warning("deleted 2 secrets");
    run(&real, "delete -r secret/app/ --yes").warning("nothing to delete");
    run(&real, "move -r secret/app/ secret/new/ --yes").failure(3, "nothing to move");
    run(&real, "undelete -r secret/app/ --within 0s --yes").failure(3, "--within");

    let undelete = format!("undelete -r secret/app/ --yes --within {}ms", start.elapsed().as_millis() + 2999);
    assert!(run(&real, &undelete).warning("restored 2 secrets").contains("app/leaked (deleted earlier"));
    assert_eq!([real.get("app/db"), real.get("app/sub/api"), real.get("app/leaked")], [value(), value(), Value::Null]);

    run(&real, "destroy --all secret/app/sub/api --yes").warning("a concurrent write can be lost");
    run(&real, "delete -r secret/app/ --yes").success();
    run(&real, "destroy --all -r secret/app/ --dry-run")
        .warning("2 secrets in openbao+kv2://secret/app/, with 1 readable");
    run(&real, "destroy --all -r secret/app/ --yes").warning("destroyed 2 secrets");
    assert_eq!(run(&real, "list secret/").quiet(), "app\n");
}

#[test]
fn rotation_or_stage_stops_the_plan() {
    let real = Real::new();
    real.put("app/db", value());
    let assert_refused = |message| {
        for command in ["copy -r secret/app/ secret/new/", "move -r secret/app/ secret/new/ -y"] {
            run(&real, command).failure(1, message);
        }
        for command in ["delete -r secret/app/ -y", "destroy --all -r secret/app/ -y", "destroy --all secret/app/db -y"]
        {
            run(&real, command).failure(1, message);
        }
    };
    let step = "touch started; for _ in $(seq 600); do [ -e stop ] && break; sleep 0.1; done";
    let mut rotation = real.command(&["rotate", "secret/app/db#password", "--apply", step, "--test", "true"]).start();
    wait_until("the step runs", || real.fixture.home().join("started").exists());
    assert_refused("ROTATION_IN_PROGRESS");
    run(&real, "destroy --all secret/app/db -y").failure(1, "holds its lock");
    real.fixture.file("stop", "");
    rotation.wait().success();

    real.put("app/db.baokit-stage", value());
    assert_refused("stage of an unfinished rotation");
    run(&real, "delete secret/app/db.baokit-stage").success();
    run(&real, "move -r secret/app/ secret/new/ -y").success();
    run(&real, "rotate secret/new/db#password --generate --if-older-than 1d").success();
    assert_eq!(real.metadata("new/db")["current_version"], 1);
    assert!(
        run(&real, "undelete -r secret/app/ --within 1h --dry-run").success().contains("(the stage of a rotation)")
    );
    run(&real, "destroy --all -r secret/app/ -y").failure(1, "deleted stage");
    run(&real, "destroy --all secret/app/db -y").failure(1, "deleted stage");
    run(&real, "destroy --all secret/app/db.baokit-stage -y").success();
    run(&real, "destroy --all -r secret/app/ -y").success();
}

#[test]
fn changes_while_the_prompt_is_open_are_kept() {
    let real = Real::new();
    let answer = |line: &str, meanwhile: &dyn Fn(), keys: &str| {
        let mut terminal = real.command(&line.split(' ').collect::<Vec<_>>()).on_terminal();
        terminal.wait_for("[y/N]");
        meanwhile();
        terminal.type_keys(keys);
        let outcome = terminal.wait();
        assert_eq!(outcome.status.code(), Some(1), "{outcome:?}");
        outcome.stdout
    };
    let move_folder = "move -r secret/app/ secret/new/";
    real.put("app/db", value());
    let output = answer(move_folder, &|| (), "\n");
    assert!(output.contains("first stop whatever writes") && output.contains("cancelled"), "{output}");
    assert_eq!(real.metadata("new/db"), Value::Null);

    real.put("new/db", value());
    let purge = |path| api(real.server.address(), "DELETE", &format!("secret/metadata/{path}"), Value::Null);
    assert!(answer(move_folder, &|| drop(purge("new/db")), "y\n").contains("new/db was changed meanwhile"));
    assert_eq!(real.get("app/db"), value());

    // A recreated secret has the same version number.
    let recreate = || {
        purge("app/db");
        real.put("app/db", json!({"password": "recreated"}));
    };
    for line in [move_folder, "delete -r secret/app/", "destroy --all secret/app/db"] {
        assert!(answer(line, &recreate, "y\n").contains("app/db was changed meanwhile"));
        assert_eq!(real.get("app/db"), json!({"password": "recreated"}));
    }
}

#[test]
fn documented_policy_allows_a_move_and_a_denial_deletes_nothing() {
    let real = Real::new();
    real.put("old/db", value());
    real.post("secret/metadata/old/db", json!({"custom_metadata": {"owner": "payments"}}));
    let guide = include_str!("../../../../docs/command/secrets.md");
    let policy = guide.split_once("```hcl\n").unwrap().1.split_once("```").unwrap().0;
    let move_with = |policy: &str| {
        real.post("sys/policies/acl/mover", json!({"policy": policy}));
        let token = real.post("auth/token/create", json!({"policies": ["mover"]}));
        let mut command = real.command(&["move", "-r", "secret/old/", "secret/new/", "--yes"]);
        command.env("BAO_TOKEN", token["auth"]["client_token"].as_str().unwrap()).finish()
    };
    move_with(&policy.replace(r#""create", "#, "")).failure(4, "stopped after copying 0 of 1");
    assert_eq!(real.get("old/db"), value());
    let without_delete = policy.replace("secret/delete/", "secret/other/");
    move_with(&without_delete).failure(4, "grant update on that path");
    move_with(&without_delete).failure(4, "every secret was already copied");
    move_with(policy).warning("moved 1 secret");
    move_with(policy).warning("nothing to move");
    real.put("unrelated/cache", value());
    run(&real, "move -r secret/old/ secret/unrelated/ --yes").failure(3, "the destination has none of them");
}

#[test]
fn closed_output_is_not_a_success() {
    let fixture = Fixture::new();
    fixture.put("app/db", value());
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = fixture.command(&["delete", "-r", "secret/app/", "--yes"]).stdout(writer).output().unwrap();
    assert_eq!(output.status.success(), fixture.get("app/db").is_null(), "{output:?}");
}
