//! References that must not silently become a wrong value, or none.

use serde_json::json;

use crate::support::{Fixture, Launch, Real};

#[test]
fn only_a_missing_secret_or_key_is_optional() {
    let real = Real::new();
    real.post("sys/mounts/old", json!({"type": "kv"}));
    real.post("old/db", json!({"key": "value"}));
    real.write("secret/db", json!({"key": "value"}));
    let run = |path: &str, namespace, mounts| {
        let mut command = real.command(&["run", "sh", "-c", "echo ${A-unset}"]);
        command.env("A", format!("optional:openbao+kv2://{path}"));
        command.env("BAO_NAMESPACE", namespace).env("TENANT_ALLOWED_MOUNTS", mounts).finish()
    };
    for mounts in ["", "secret,old,wrong/secret"] {
        for path in ["secret/db#missing", "secret/missing#key"] {
            assert_eq!(run(path, "", mounts).quiet(), "unset\n");
        }
        for (path, namespace, message) in
            [("old/db#key", "", "KVv1"), ("secret/db#key", "wrong", "namespace"), ("wrong/secret/db#key", "", "MOUNT")]
        {
            let outcome = run(path, namespace, mounts);
            assert!(!outcome.status.success() && outcome.stderr.contains(message), "{path} {mounts}: {outcome:?}");
        }
        for folder in ["--from=optional:openbao+kv2://old/", "--from=optional:wrong/secret/"] {
            let outcome = real.command(&["run", folder, "true"]).env("TENANT_ALLOWED_MOUNTS", mounts).finish();
            assert!(!outcome.status.success(), "{folder} {mounts}");
        }
    }
}

#[test]
fn near_miss_causes_a_warning_with_the_right_spelling() {
    let fixture = Fixture::new();
    for (value, advice) in [
        ("openbao://secret/db#hunter2", "write openbao+kv2://… instead of openbao://…"),
        ("bao+kv2://secret/db#hunter2", "write openbao+kv2://… instead of bao+kv2://…"),
        ("optional:vault+kv2://secret/db#hunter2", "write openbao+kv2://… instead of vault+kv2://…"),
        ("vault+database://database/app#hunter2", "write openbao+database://…"),
        ("\"openbao+kv2://secret/db#hunter2\"", "without the quotes"),
        ("'openbao+kv2://secret/db#hunter2'", "without the quotes"),
    ] {
        fixture.file(".env", format!("A=\"{}\"", value.replace('"', "\\\"")));
        let inherited = fixture.command(&["run", "printenv", "A"]).env("A", value).finish();
        for outcome in [inherited, fixture.run(&["run", "--env-file=.env", "printenv", "A"])] {
            assert!(!outcome.stderr.contains("hunter2"), "{outcome:?}");
            assert_eq!(outcome.warning(advice).trim(), value);
        }
        fixture.command(&["run", "--literal=A", "true"]).env("A", value).finish().quiet();
    }
    fixture.command(&["run", "true"]).env("A", "vault:v1:abc").env("B", "https://vault/a#b").finish().quiet();
}

#[test]
fn null_is_an_error_unless_it_is_optional() {
    let (fixture, uri) = (Fixture::new(), "openbao+kv2://secret/db#password");
    fixture.put("db", json!({"password": null, "text": "null"}));
    let run = |value: &str| fixture.command(&["run", "sh", "-c", "echo ${A-unset}"]).env("A", value).finish();
    run(uri).failure(3, "the key's value is null");
    fixture.run(&["run", "--file=A=secret/db#password", "true"]).failure(3, "the key's value is null");
    fixture.command(&["inject"]).feed(format!("{{{{ {uri} }}}}")).failure(3, "the key's value is null");
    assert_eq!(run(&format!("optional:{uri}")).quiet(), "unset\n");
    assert_eq!(run("openbao+kv2://secret/db#text").quiet(), "null\n");
}

#[test]
fn role_on_vault_names_its_scheme() {
    let fixture = Fixture::new();
    let mut command = fixture.command(&["run", "true"]);
    command.env("USER_NAME", "hashicorp+lease://rabbitmq/app#username").finish().failure(2, "write openbao+lease://");
}

#[test]
fn allowed_mounts_are_not_a_reference() {
    let (fixture, mounts) = (Fixture::new(), "openbao+database:database,secret");
    fixture.put("app", json!({"key": "value"}));
    let mut command = fixture.command(&["run", "printenv", "KEY", "TENANT_ALLOWED_MOUNTS"]);
    command.env("KEY", "openbao+kv2://secret/app#key").env("TENANT_ALLOWED_MOUNTS", mounts);
    assert_eq!(command.finish().success(), format!("value\n{mounts}\n"));
    command.env("KEY", "openbao+kv2:secret/app#key").finish().failure(2, "KEY");
}
