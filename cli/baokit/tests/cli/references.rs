//! References that must not silently become a wrong value, or none.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Real, api};

#[test]
fn only_a_missing_secret_or_key_is_optional() {
    let real = Real::new();
    real.post("sys/mounts/old", json!({"type": "kv"}));
    real.post("old/db", json!({"key": "value"}));
    real.write("secret/db", json!({"key": "value"}));
    let run = |path: &str, namespace, mounts| {
        let mut command = real.command(&["run", "--render=A", "sh", "-c", "echo ${A-unset}"]);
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
fn broken_reference_stops_the_start() {
    let fixture = Fixture::new();
    for (value, advice) in [
        ("bao+kv2://secret/db#hunter2", "write openbao+kv2://… instead of bao+kv2://…"),
        ("optional:vault+kv2://secret/db#hunter2", "write openbao+kv2://… instead of vault+kv2://…"),
        ("vault+database://database/app#hunter2", "write openbao+database://…"),
        ("\"openbao+kv2://secret/db#hunter2\"", "without the quotes"),
        ("'openbao+kv2://secret/db#hunter2 | url'", "without the quotes"),
        ("secret/db#hunter2", "add the scheme"),
        ("amqp://hunter2:openbao+kv2://secret/db#key@mq", "between {{ and }}"),
        ("amqp://hunter2:{{ vault+kv2://secret/db#key | url }}@mq", "instead of vault+kv2"),
    ] {
        fixture.file(".env", format!("A=\"{}\"", value.replace('"', "\\\"")));
        for flag in ["--env-file=.env", "--render=A", "--render-all", "--"] {
            let stderr = fixture.command(&["run", flag, "true"]).env("A", value).finish().failure(2, advice);
            assert!(stderr.contains("A: INVALID_URI") && stderr.contains("--literal"), "{stderr}");
            assert!(!stderr.contains("hunter2"), "{stderr}");
        }
        for flag in ["--env-file=.env", "--render-all"] {
            let mut command = fixture.command(&["run", flag, "--literal=A", "printenv", "A"]);
            assert_eq!(command.env("A", value).finish().quiet().trim(), value);
        }
    }
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn null_is_an_error_unless_it_is_optional() {
    let (fixture, uri) = (Fixture::new(), "openbao+kv2://secret/db#password");
    fixture.put("db", json!({"password": null, "text": "null"}));
    let run =
        |value: &str| fixture.command(&["run", "--render=A", "sh", "-c", "echo ${A-unset}"]).env("A", value).finish();
    run(uri).failure(3, "the key's value is null");
    fixture.run(&["run", "--file=A=secret/db#password", "true"]).failure(3, "the key's value is null");
    fixture.command(&["inject"]).feed(format!("{{{{ {uri} }}}}")).failure(3, "the key's value is null");
    assert_eq!(run(&format!("optional:{uri}")).quiet(), "unset\n");
    assert_eq!(run("openbao+kv2://secret/db#text").quiet(), "null\n");
}

#[test]
fn role_on_vault_names_its_scheme() {
    let fixture = Fixture::new();
    let mut command = fixture.command(&["run", "--render-all", "true"]);
    command.env("USER_NAME", "hashicorp+lease://rabbitmq/app#username").finish().failure(2, "write openbao+lease://");
}

#[test]
fn allowed_mounts_are_not_a_reference() {
    let (fixture, mounts) = (Fixture::new(), "openbao+database:database,secret");
    fixture.put("app", json!({"key": "value"}));
    let mut command = fixture.command(&["run", "--render-all", "printenv", "KEY", "TENANT_ALLOWED_MOUNTS"]);
    command.env("KEY", "openbao+kv2://secret/app#key").env("TENANT_ALLOWED_MOUNTS", mounts);
    assert_eq!(command.finish().success(), format!("value\n{mounts}\n"));
    command.env("KEY", "openbao+kv2:secret/app#key").finish().failure(2, "KEY");
}

#[test]
fn shared_vectors_hold() {
    let shared: Value = serde_json::from_str(include_str!("../../../../tests/vectors/references.json")).unwrap();
    let vectors: Value = serde_json::from_str(include_str!("../../../../tests/vectors/resolvers.json")).unwrap();
    let real = Real::new();
    real.write("secret/ready", json!({"key": "value"}));
    for step in shared["setup"].as_array().unwrap() {
        api(real.server.address(), step[0].as_str().unwrap(), step[1].as_str().unwrap(), step[2].clone());
    }
    real.write("team/kv/ready", json!({"key": "value"}));
    let allowed: Vec<_> = shared["mounts"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    for case in vectors["cases"].as_array().unwrap() {
        let text = |name: &str| case[name].as_str().unwrap_or_default();
        let reference = format!("{}{}", if case["optional"] == true { "optional:" } else { "" }, text("uri"));
        for mounts in [allowed.join(","), String::new()] {
            let mut command = real.command(&["run", "--render=A", "sh", "-c", r#"printf %s "${A-unset}""#]);
            let outcome = command.env("A", &reference).env("TENANT_ALLOWED_MOUNTS", mounts).finish();
            let messages = ["code", "says"].map(text);
            assert!(messages.iter().all(|it| outcome.stderr.contains(it)), "{case}: {outcome:?}");
            assert_eq!(outcome.stderr.is_empty(), messages == [""; 2], "{case}: {outcome:?}");
            assert_eq!(outcome.status.success(), case["code"].is_null(), "{case}: {outcome:?}");
            if outcome.status.success() {
                assert_eq!(outcome.stdout, case["value"].as_str().unwrap_or("unset"), "{case}");
            }
        }
    }
}

#[test]
fn own_settings_are_left_alone() {
    let (fixture, store) = (Fixture::new(), "openbao+kv2://secret/store");
    fixture.file(".env", format!("SECRETS_STORE={store}"));
    let inherited = fixture.command(&["run", "printenv", "SECRETS_STORE"]).env("SECRETS_STORE", store).finish();
    for outcome in [inherited, fixture.run(&["run", "--env-file=.env", "printenv", "SECRETS_STORE"])] {
        assert_eq!(outcome.quiet().trim(), store);
    }
}

#[test]
fn template_that_misses_its_secret_causes_one_warning() {
    let fixture = Fixture::new();
    for (text, advice) in [
        (r#"{{ with secret "secret/data/db" }}{{ .Data.data.key }}{{ end }}"#, "instead of an Agent template"),
        ("{{ op://vault/db/key }}", "write openbao+kv2://MOUNT/PATH#KEY"),
        ("openbao+kv2://secret/db#key", "line 2"),
        ("plain", "has no placeholder"),
        ("\"vault+kv2://secret/db#key\"", "instead of vault+kv2"),
    ] {
        fixture.file("app.tpl", format!("user: hunter2\nkey: {text}\n"));
        for outcome in [fixture.run(&["inject", "app.tpl"]), fixture.run(&["run", "--template=app.tpl=out", "true"])] {
            assert!(outcome.stderr.lines().count() == 1 && !outcome.stderr.contains("hunter2"), "{outcome:?}");
            outcome.warning(advice);
        }
    }
}

#[test]
fn foreign_or_embedded_reference_in_an_env_file_causes_a_warning() {
    let fixture = Fixture::new();
    for (value, advice) in [
        ("op://vault/db/key", "openbao+kv2://MOUNT/PATH#KEY"),
        ("vault:secret/data/db#key", "openbao+kv2://MOUNT/PATH#KEY"),
        ("ref+vault://secret/db#/key", "openbao+kv2://MOUNT/PATH#KEY"),
        ("openbao://secret/db#key", "instead of openbao://"),
        ("user=app password=openbao+kv2://secret/db#key", "between {{ and }}"),
    ] {
        fixture.file(".env", format!("A='{value}'"));
        assert_eq!(fixture.run(&["run", "--env-file=.env", "printenv", "A"]).warning(advice).trim(), value);
        fixture.command(&["run", "true"]).env("SUDO_COMMAND", format!("/bin/echo {value}")).finish().quiet();
    }
}

#[test]
fn later_colon_does_not_hide_invalid_placeholders() {
    let template = "{{ openbao+x }}\n".repeat(8_000) + "port: 1";
    let outcome = Fixture::new().command(&["inject"]).feed(template);
    assert!(!outcome.status.success() && outcome.stdout.is_empty(), "{}", outcome.stderr);
}

#[test]
fn optional_folder_with_a_mistaken_path_is_an_error() {
    let fixture = Fixture::new();
    fixture.put("folder/db", json!({"key": "value"}));
    let run = |folder| fixture.command(&["run", "--from", folder, "true"]);
    run("optional:secret/data/folder/").finish().failure(2, "exists without data/");
    run("optional:secret/${STAGE}/").finish().failure(2, "wasn't expanded");
    run("optional:secret/data/other/").finish().quiet();
}

#[test]
fn denied_lookup_without_data_counts_as_absent() {
    let fixture = Fixture::new();
    fixture.put("folder/db", json!({"key": "value"}));
    let token = fixture.token(r#"path "secret/+/data/*" { capabilities = ["list", "read"] }"#);
    for path in ["--from=optional:secret/data/folder/", "--from=optional:secret/data/folder/db"] {
        fixture.command(&["run", path, "true"]).env("BAO_TOKEN", &token).finish().quiet();
    }
}

#[test]
fn inject_accepts_our_own_manifests() {
    let fixture = Fixture::new();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/deploy");
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let manifests: Vec<_> = paths.filter(|path| path.extension().is_some_and(|it| it == "yaml")).collect();
    assert!(manifests.len() > 3);
    for path in manifests {
        assert_eq!(fixture.command(&["inject"]).arg(&path).finish().success(), fs::read_to_string(&path).unwrap());
    }
}
