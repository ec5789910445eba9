//! `import`, `rotate` and `move` keep keys, types and versions, or report their loss.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Real, wait_until};

#[test]
fn import_over_a_deleted_or_expired_version_warns_once() {
    let real = Real::new();
    real.write("secret/deleted", json!({"old": "marker"}));
    real.run(&["delete", "secret/deleted"]).success();
    real.post("secret/metadata/expired", json!({"delete_version_after": "1s"}));
    real.write("secret/expired", json!({"old": "marker"}));
    wait_until("the version expires", || real.run(&["read", "secret/expired"]).status.code() == Some(3));
    real.fixture.file("in.env", "A=marker\nB=marker\n");
    let warnings = |arguments: &[&str]| {
        let stderr = real.command(&["import"]).args(arguments).arg("in.env").finish().failure(0, "of 1 secrets");
        assert!(!stderr.contains("marker"), "{stderr}");
        assert_eq!(stderr.contains("warning"), stderr.contains("version 1 is deleted or expired"), "{stderr}");
        stderr.matches("warning").count()
    };
    for path in ["secret/deleted", "secret/expired"] {
        assert_eq!(warnings(&[path, "--dry-run", "--replace"]), 0);
        assert_eq!(warnings(&[path, "--dry-run"]), 1);
        assert_eq!(warnings(&[path]), 1);
    }
    assert_eq!(warnings(&["secret/deleted"]), 0);
    assert_eq!(warnings(&["secret/new"]), 0);
}

#[test]
fn dotenv_import_keeps_the_type_or_warns() {
    let fixture = Fixture::new();
    let import = |old: Value, text: &str| {
        fixture.put("app", json!({"key": old}));
        let outcome = fixture.command(&["import", "secret/app", "--format=dotenv"]).feed(format!("KEY={text}"));
        let stderr = outcome.failure(0, "1 changed");
        assert!(!stderr.contains(text), "{stderr}");
        (fixture.get("app")["key"].clone(), stderr.contains("key changes from"))
    };
    assert_eq!(import(json!(true), "false"), (json!(false), false));
    assert_eq!(import(json!(5432), "5433"), (json!(5433), false));
    assert_eq!(import(json!(1), "-0.5"), (json!(-0.5), false));
    assert_eq!(import(json!("true"), "false"), (json!("false"), false));
    for old in [json!(true), json!(1), json!([]), json!({})] {
        for text in ["marker", "007", "2.0", "1234567890123456789"] {
            assert_eq!(import(old.clone(), text), (json!(text), true));
        }
    }
}

#[test]
fn yaml_import_reports_a_dropped_decimal_point() {
    let fixture = Fixture::new();
    let import = |text| fixture.command(&["import", "secret/app", "--format=yaml"]).feed(text);
    import("api: 2.0\nnested: {list: [3.0]}\nport: 2").warning("a whole number in api, nested; quote");
    assert!(!import("api: '2.0'\nratio: 2.5\nport: 2\nother: 1.10").failure(0, "wrote").contains("warning"));
    assert_eq!(fixture.get("app")["api"], "2.0");
}

#[test]
fn rotation_with_create_names_the_removed_keys() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"user": "app", "password": "old"}));
    let rotate = || fixture.command(&["rotate", "secret/app", "--create"]).feed(r#"{"password": "new"}"#);
    rotate().warning("removed 1 key (user); to undo the write: baokit rollback");
    rotate().quiet();
}

#[test]
fn rotation_refuses_another_shape_which_write_stores() {
    let fixture = Fixture::new();
    let old = json!({"user": "app", "password": "old"});
    for (uri, input, reason) in [
        ("secret/app", r#"{"password": "marker"}"#, r#"lacks the key "user""#),
        ("secret/app#password", "40", "a number"),
        ("secret/app#password", "null", "null"),
        ("secret/app#password", r#""""#, "an empty string"),
        ("secret/app#password", r#"{"password": "marker"}"#, "an object"),
    ] {
        fixture.put("app", old.clone());
        fixture.file("value", input);
        let run = |command: &[&str]| fixture.command(command).args([uri, "--file", "value", "--parse-json"]).finish();
        for command in [&["rotate"][..], &["rotate", "--apply", "touch applied", "--test", "true"]] {
            let stderr = run(command).failure(2, reason);
            assert!(stderr.contains("use write") && !stderr.contains("marker"), "{stderr}");
        }
        assert_eq!(fixture.get("app"), old);
        assert!(!fixture.home().join("applied").exists());
        run(&["write"]).success();
    }
}

#[test]
fn move_keeps_the_source_if_the_destination_drops_versions() {
    let real = Real::new();
    for number in 1..=3 {
        real.write("secret/app", json!({"number": number}));
    }
    for destination in ["copied", "moved"] {
        real.post(&format!("secret/metadata/{destination}"), json!({"max_versions": 2}));
    }
    real.run(&["copy", "secret/app", "secret/copied", "--all-versions"]).warning("VERSIONS_DROPPED");
    let move_all = || real.command(&["move", "secret/app", "secret/moved", "--all-versions"]);
    let stderr = move_all().finish().failure(1, "the destination was written");
    assert!(stderr.contains("`bao kv metadata patch -max-versions=N`") && stderr.contains("--overwrite"), "{stderr}");
    for path in ["secret/app#number", "secret/moved#number"] {
        assert_eq!(real.run(&["read", path]).success().trim(), "3");
    }

    real.bao(&["kv", "metadata", "patch", "-max-versions=10", "secret/moved"]).success();
    move_all().arg("--overwrite").finish().success();
    real.run(&["read", "secret/app"]).failure(3, "SECRET_DELETED");
}

#[test]
fn export_of_variables_omits_a_null() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"password": null, "user": "marker"}));
    for format in ["--format=dotenv", "--format=shell", "--format=docker"] {
        let exported = fixture.run(&["export", "secret/app", format]).quiet();
        assert!(exported.lines().count() == 1 && exported.contains("USER="), "{exported}");
    }
    assert!(fixture.run(&["export", "secret/app", "--format=json"]).quiet().contains("null"));
}

#[test]
fn import_of_nested_folders_names_the_expected_shape() {
    let fixture = Fixture::new();
    let import = |input: Value| fixture.command(&["import", "secret/app/", "--format=json"]).feed(input.to_string());
    let stderr = import(json!({"prod": {"db": {"pw": "marker"}}})).failure(0, "every value in prod is an object");
    assert!(stderr.contains("full path") && !stderr.contains("marker"), "{stderr}");
    assert_eq!(fixture.get("app/prod"), json!({"db": {"pw": "marker"}}));

    let stderr = import(json!({"api": {"a": 1}, "sub/": {"db": {"pw": "marker"}}})).failure(2, r#"entry "sub/""#);
    assert!(stderr.contains("full path") && !stderr.contains("marker"), "{stderr}");
    assert_eq!(fixture.get("app/api"), Value::Null);

    let flat = json!({"sub/db": {"pw": "a"}, "mixed": {"user": "a", "tls": {"key": "b"}}, "empty": {}});
    assert!(!import(flat).failure(0, "wrote 3").contains("warning"));
}

#[test]
fn json_with_a_repeated_key_is_refused() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"a": "old"}));
    for command in ["write", "patch", "rotate"] {
        let outcome = fixture.command(&[command, "secret/app"]).feed(r#"{"a": "marker", "a": "other"}"#);
        assert!(!outcome.failure(2, "the same key twice").contains("marker"));
    }
    assert_eq!(fixture.get("app"), json!({"a": "old"}));
}
