//! `import` and `rotate` keep keys and types, or report their loss.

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
fn rotation_of_a_whole_secret_names_the_removed_keys() {
    let fixture = Fixture::new();
    for options in [&[][..], &["--create"]] {
        fixture.put("app", json!({"user": "app", "password": "old"}));
        let rotate = || fixture.command(&["rotate", "secret/app"]).args(options).feed(r#"{"password": "new"}"#);
        rotate().warning("removed 1 key (user); to undo the write: baokit rollback");
        rotate().quiet();
    }
}
