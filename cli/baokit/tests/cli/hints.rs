//! Habits from `bao`, and messages that name their cause.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch};

#[test]
fn stale_token_names_its_variable() {
    let fixture = Fixture::new();
    for name in ["OPENBAO_TOKEN", "BAO_TOKEN", "VAULT_TOKEN"] {
        let mut command = fixture.command(&["read", "secret/app"]);
        command.env_remove("BAO_TOKEN").env("VAULT_TOKEN", "hunter2").env(name, "hunter2");
        assert!(!command.finish().failure(4, &format!("the token in {name},")).contains("hunter2"));
    }
}

#[test]
fn version_may_be_in_the_uri() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.run(&["delete", "secret/app?version=1"]).quiet();
    fixture.run(&["undelete", "secret/app?version=1"]).quiet();
    fixture.run(&["destroy", "secret/app"]).failure(2, "?version=N");
    fixture.run(&["destroy", "secret/app?version=1", "2"]).failure(2, "?version=N");
    assert_eq!(fixture.get("app"), json!({"key": "one"}));
    fixture.run(&["destroy", "secret/app?version=1"]).quiet();
    assert_eq!(fixture.get("app"), Value::Null);
}

#[test]
fn syntax_of_bao_gets_a_hint() {
    let fixture = Fixture::new();
    for line in
        ["kv get secret/db", "kv put secret/db a=hunter2", "read --field a secret/db", "read -field=a secret/db"]
    {
        let outcome = fixture.command(&[]).args(line.split(' ')).finish();
        assert!(!outcome.failure(2, "baokit read MOUNT/PATH#KEY").contains("hunter2"));
    }
}
