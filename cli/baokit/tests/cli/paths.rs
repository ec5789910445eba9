//! Short paths such as `secret/db#password`, and the list of mounts.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Real};

#[test]
fn every_argument_takes_a_short_path() {
    let fixture = Fixture::new();
    let run = |line: &str, input: &str| fixture.command(&line.split(' ').collect::<Vec<_>>()).feed(input).success();
    run("write secret/db", r#"{"password": "one"}"#);
    run("patch secret/db", r#"{"user": "app"}"#);
    run("rotate secret/db#password", "two");
    run("delete secret/db", "");
    run("undelete secret/db 3", "");
    run("destroy secret/db 2", "");
    run("copy secret/db secret/copy", "");
    run("move secret/copy secret/app/moved", "");
    run("import secret/app/new --format=dotenv", "A=1");
    assert_eq!(fixture.get("app/moved"), json!({"password": "two", "user": "app"}));
    for (line, expected) in [
        ("read secret/db#password", "two"),
        ("read /secret/db?version=1#password", "one"),
        ("versions secret/db", "destroyed"),
        ("list secret", "app/\n"),
        ("list secret/app/", "moved\nnew\n"),
        ("search secret/ moved", "openbao+kv2://secret/app/moved\n"),
        ("export secret/app/ --format=dotenv", "NEW_A=1\n"),
        ("resolve secret/db#password", "openbao+kv2://secret/db#password\n"),
        ("run --from=DB_=secret/db printenv DB_USER", "app\n"),
        ("run --from=secret/db?version=1 printenv PASSWORD", "one\n"),
        ("run --file=./key=secret/db#password cat key", "two"),
    ] {
        let output = run(line, "");
        assert!(output.contains(expected), "{line}: {output}");
    }
    fixture.command(&["watch", "secret/db"]).start().wait_for("version 3");
}

#[test]
fn names_are_written_as_list_prints_them() {
    let fixture = Fixture::new();
    let names = ["a%20b", "c%23d", "e%3Ff", "100%25", "%C3%A9", "g%3Dh", "i%7Cj", "k%231%25"];
    names.iter().for_each(|name| fixture.put(name, json!({"the key": name})));
    let listed = fixture.run(&["list", "secret/"]).success();
    let read = |name| fixture.run(&["read", &format!("secret/{name}#the key")]).success();
    let mut found: Vec<_> = listed.lines().map(read).collect();
    found.sort_by_key(|name| names.iter().position(|it| it == name));
    assert_eq!(found, names);
}

#[test]
fn variable_needs_the_full_uri() {
    let fixture = Fixture::new();
    let outcome = fixture.command(&["run", "printenv", "A"]).env("A", "secret/db#password").finish();
    outcome.failure(2, "add the scheme");
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn path_may_start_with_a_namespace() {
    let real = Real::new();
    real.post("sys/namespaces/team", json!({}));
    real.post("team/sys/namespaces/web", json!({}));
    for mount in ["team/sys/mounts/secret", "team/web/sys/mounts/apps/kv"] {
        real.post(mount, json!({"type": "kv", "options": {"version": "2"}}));
    }
    for (path, value) in [("secret/db", "root"), ("team/secret/db", "team"), ("team/web/apps/kv/db", "web")] {
        real.write(path, json!({"key": value}));
    }
    let stored = crate::support::api(real.server.address(), "GET", "team/secret/data/db", Value::Null);
    assert_eq!(stored["data"]["data"]["key"], "team");
    real.command(&["write", "team/secret/new#key"]).feed("value").success();
    assert_eq!(real.run(&["list", "team/secret"]).success(), "db\nnew\n");
    let from = ["--from=A_=secret/db", "--from=B_=team/secret/db", "--from=C_=team/web/apps/kv/"];
    let output = real.command(&["run"]).args(from).args(["printenv", "A_KEY", "B_KEY", "C_DB_KEY"]).finish();
    assert_eq!(output.success(), "root\nteam\nweb\n");

    for (path, value) in [("secret/db#key", "team"), ("web/apps/kv/db#key", "web")] {
        assert_eq!(real.command(&["read", path]).env("BAO_NAMESPACE", "team").finish().success(), value);
    }
    let mounts = real.command(&["list", "--json"]).env("BAO_NAMESPACE", "team/web").finish().json();
    assert_eq!(mounts, json!([{"path": "apps/kv/", "type": "kv2"}]));

    real.post("team/sys/policies/acl/app", json!({"policy": r#"path "secret/data/db" { capabilities = ["read"] }"#}));
    let created = real.post("team/auth/token/create", json!({"policies": ["app"]}));
    let mut read = real.command(&["read", "team/secret/db#key"]);
    assert_eq!(read.env("BAO_TOKEN", created["auth"]["client_token"].as_str().unwrap()).finish().success(), "team");
}

#[test]
fn list_alone_shows_the_usable_mounts() {
    let real = Real::new();
    for (path, kind) in [("database", "database"), ("old", "kv")] {
        real.post(&format!("sys/mounts/{path}"), json!({"type": kind}));
    }
    let table = |name, value: &str| {
        let output = real.command(&["list"]).env(name, value).finish().success();
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(table("BAO_TOKEN", "root"), "MOUNT TYPE database/ database old/ kv1 secret/ kv2");
    assert_eq!(table("TENANT_ALLOWED_MOUNTS", "secret"), "MOUNT TYPE secret/ kv2");
    real.post("sys/policies/acl/app", json!({"policy": r#"path "database/creds/*" { capabilities = ["read"] }"#}));
    let created = real.post("auth/token/create", json!({"policies": ["app"]}));
    assert_eq!(table("BAO_TOKEN", created["auth"]["client_token"].as_str().unwrap()), "MOUNT TYPE database/ database");
}

/// Runs the command that `message` suggests in backticks, with `command` in place of `COMMAND`.
fn follow_advice(fixture: &Fixture, address: &str, message: &str, command: &str) -> String {
    let advice = message.split('`').nth(1).unwrap().replace("COMMAND", command).replacen("baokit", "\"$0\"", 1);
    fixture.program("sh").args(["-c", &advice, crate::support::BINARY]).env("BAO_ADDR", address).finish().success()
}

#[test]
fn reading_a_database_role_shows_a_command_that_works() {
    let fixture = Fixture::new();
    fixture.add_database("1h");
    let advice = "`baokit run --from DB_=openbao+database://database/app -- COMMAND`";
    for mounts in ["", "secret"] {
        for arguments in [
            &["read", "openbao+database://database/app#password"][..],
            &["read", "database/creds/app"],
            &["export", "database/creds/app"],
            &["export", "openbao+database://database/app"],
            &["run", "--from=database/creds/app", "true"],
        ] {
            fixture.command(arguments).env("TENANT_ALLOWED_MOUNTS", mounts).finish().failure(2, advice);
        }
    }
    assert_eq!(fixture.leases(), [0, 0]);
    let output = follow_advice(&fixture, fixture.server.url(), advice, "printenv DB_USERNAME DB_PASSWORD");
    assert_eq!(output.lines().count(), 2);
}

#[test]
fn reading_a_pki_role_shows_a_command_that_works() {
    let real = Real::new();
    real.add_pki();
    let message = real.run(&["read", "pki/issue/web"]).failure(2, "issues certificates");
    real.run(&["read", "openbao+pki://pki/web?common_name=a.test#certificate"]).failure(2, &message);
    let output = follow_advice(&real.fixture, real.server.url(), &message, r#"sh -c 'cat "$CERT" "$KEY"'"#);
    assert!(output.contains("-----END CERTIFICATE-----\n-----BEGIN EC PRIVATE KEY-----"), "{output}");
}

#[test]
fn role_uri_errors_name_the_correction() {
    let fixture = Fixture::new();
    fixture.add_database("1h");
    let outcome = fixture.run(&["run", "--from=openbao+database://database/creds/app", "true"]);
    assert!(!outcome.status.success() && outcome.stderr.contains("write database/app"), "{outcome:?}");
    let mut command = fixture.command(&["run", "--from=openbao+database://database/app", "true"]);
    command.env("TENANT_ALLOWED_MOUNTS", "secret").finish().failure(4, "TENANT_ALLOWED_MOUNTS");
}

#[test]
fn empty_list_prints_a_notice() {
    let fixture = Fixture::new();
    fixture.put("db", json!({"a": 1}));
    assert_eq!(fixture.run(&["list", "secret/db"]).warning("is empty, or isn't a folder"), "");
    fixture.command(&["list"]).env("BAO_TOKEN", fixture.token("# none")).finish().warning("BAO_NAMESPACE");
}
