//! `diff` and `list --tree`.

use serde_json::json;

use crate::support::{Fixture, Launch};

fn with_versions() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"first": true}));
    fixture.put("app", json!({"same": "unchanged", "password": "old", "gone": null, "port": 5432}));
    fixture.put("app", json!({"same": "unchanged", "password": "new\n", "host": "db", "port": "5432"}));
    fixture
}

#[test]
fn versions_are_compared_by_key() {
    let fixture = with_versions();
    let expected = "- gone\n+ host\n~ password\n~ port\n";
    assert_eq!(fixture.run(&["diff", "secret/app"]).quiet(), expected);
    assert_eq!(fixture.run(&["diff", "secret/app?version=2", "secret/app"]).quiet(), expected);
    assert_eq!(fixture.run(&["diff", "secret/app?version=1"]).quiet(), "- first\n+ host\n+ password\n+ port\n+ same\n");
    let report = json!([{"path": "", "added": ["host"], "changed": ["password", "port"], "removed": ["gone"]}]);
    assert_eq!(fixture.run(&["diff", "secret/app", "--json"]).json(), report);
}

#[test]
fn reveal_shows_only_the_values_that_differ() {
    let fixture = with_versions();
    let lines =
        "- gone: null\n+ host: \"db\"\n- password: \"old\"\n+ password: \"new\\n\"\n- port: 5432\n+ port: \"5432\"\n";
    assert_eq!(fixture.run(&["diff", "secret/app", "--reveal"]).quiet(), lines);
    let report = fixture.run(&["diff", "secret/app", "--reveal", "--json"]).json();
    assert_eq!(report[0]["old"], json!({"password": "old", "gone": null, "port": 5432}));
    assert_eq!(report[0]["new"], json!({"password": "new\n", "host": "db", "port": "5432"}));
}

#[test]
fn exit_code_tells_differences_from_failures() {
    let fixture = with_versions();
    assert_eq!(fixture.run(&["diff", "secret/app", "--exit-code"]).failure(7, ""), "");
    assert_eq!(fixture.run(&["diff", "secret/app?version=3", "--exit-code"]).quiet(), "");
    fixture.put("team/one", json!({"key": 1}));
    for (arguments, code, message) in [
        ("secret/app secret/missing", 3, "SECRET_NOT_FOUND"),
        ("secret/app?version=9", 3, "VERSION_NOT_FOUND"),
        ("secret/team/one", 3, "only one version"),
        ("secret/team secret/team", 3, "end the path with a slash"),
        ("secret/taem/ secret/taem/", 3, "no secrets"),
        ("secret/team/", 2, "second path"),
        ("secret/team/ secret/app", 2, "with a folder"),
        ("secret/app#port", 2, "remove the #key"),
    ] {
        fixture.command(&["diff", "--exit-code"]).args(arguments.split(' ')).finish().failure(code, message);
    }
}

#[test]
fn folders_are_compared_by_path() {
    let fixture = Fixture::new();
    for number in 0..40 {
        fixture.put(&format!("a/same/{number}"), json!({"key": number}));
        fixture.put(&format!("b/same/{number}"), json!({"key": number}));
    }
    fixture.put("a/db/main", json!({"password": "one"}));
    fixture.put("b/db/main", json!({"password": "two", "\u{1b}[2J\n": 1}));
    fixture.put("a/empty", json!({}));
    fixture.put("a/old", json!({"key": 1}));
    fixture.put("b/old", json!({"key": 1}));
    fixture.run(&["delete", "secret/b/old"]).success();
    let expected = "+ db/main#\\u001b[2J\\n\n~ db/main#password\n- empty\n- old#key\n";
    assert_eq!(fixture.run(&["diff", "secret/a/", "secret/b/"]).quiet(), expected);

    let url = crate::connection::secrets_api(&fixture);
    let mut through_api = fixture.command(&["diff", "secret/a/", "secret/b/", "--secrets-api", &url]);
    assert_eq!(through_api.env("BAOKIT_ACCESS_TOKEN", "access").finish().quiet(), expected);

    // An unreadable secret must not pass for a missing one.
    let policy = r#"path "secret/*" { capabilities = ["read", "list"] }
        path "secret/data/b/db/main" { capabilities = ["deny"] }"#;
    let mut denied = fixture.command(&["diff", "secret/a/", "secret/b/"]);
    denied.env("BAO_TOKEN", fixture.token(policy)).finish().failure(4, "PERMISSION_DENIED");
}

fn with_folders() -> Fixture {
    let fixture = Fixture::new();
    for path in ["app/a%20b/c%23d", "app/db", "app/db/main", "app/db/replica/one", "app/z/last"] {
        fixture.put(path, json!({"key": 1}));
    }
    fixture
}

#[test]
fn tree_shows_all_levels() {
    let fixture = with_folders();
    let expected = "\
secret/app/
├── a b/
│   └── c%23d
├── db
├── db/
│   ├── main
│   └── replica/
│       └── one
└── z/
    └── last
";
    assert_eq!(fixture.run(&["list", "--tree", "secret/app"]).quiet(), expected);
    assert_eq!(fixture.run(&["list", "--tree", "secret/app/"]).quiet(), expected);
    assert_eq!(fixture.run(&["list", "--tree", "secret/none/"]).warning("is empty"), "");
    fixture.run(&["list", "--tree"]).failure(2, "FOLDER");
    fixture.run(&["list", "--tree", "--json", "secret/"]).failure(2, "--json");
}

#[test]
fn tree_keeps_the_order_of_folders_that_are_listed_together() {
    let fixture = Fixture::new();
    for number in 10..50 {
        fixture.put(&format!("{number}/only-{number}"), json!({"key": "one"}));
    }
    let tree = fixture.run(&["list", "--tree", "secret/"]).quiet();
    let names: Vec<_> = tree.lines().skip(1).map(|line| line.rsplit(' ').next().unwrap()).collect();
    let expected: Vec<_> = (10..50).flat_map(|number| [format!("{number}/"), format!("only-{number}")]).collect();
    assert_eq!(names, expected);
}

#[test]
fn tree_continues_after_a_denied_folder() {
    let fixture = with_folders();
    let policy = r#"path "secret/*" { capabilities = ["list"] }
        path "secret/metadata/app/db/*" { capabilities = ["deny"] }"#;
    let outcome = fixture.command(&["list", "--tree", "secret/app/"]).env("BAO_TOKEN", fixture.token(policy)).finish();
    assert!(outcome.stdout.ends_with("├── db/ (denied)\n└── z/\n    └── last\n"), "{outcome:?}");
    outcome.failure(4, "1 of its folders");
}

#[test]
fn deleted_newest_or_previous_version_counts_as_empty() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.put("app", json!({"key": "two"}));
    fixture.run(&["delete", "secret/app"]).success();
    for uri in ["secret/app", "secret/app?version=1"] {
        assert_eq!(fixture.run(&["diff", uri]).warning("(2) is deleted"), "- key\n");
    }
    fixture.put("app", json!({"key": "three"}));
    assert_eq!(fixture.run(&["diff", "secret/app"]).warning("(2) is deleted"), "+ key\n");
    fixture.run(&["diff", "secret/app", "1"]).failure(2, "?version=N");
}
