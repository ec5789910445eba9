//! `--from` with a folder, `--override` and `--keep-case`.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch};

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("base", json!({"mode": "base", "port": 1}));
    fixture.put("prod", json!({"mode": "prod"}));
    fixture
}

#[test]
fn from_takes_a_folder() {
    let fixture = fixture();
    for path in ["app/db/main", "app/api", "app/deleted"] {
        fixture.put(path, json!({"pass-word": path}));
    }
    fixture.api("DELETE", "secret/data/app/deleted", Value::Null);
    let output = fixture.run(&["run", "--from=X_=secret/app/", "env"]).warning("secret/app/deleted");
    let variables: Vec<_> = output.lines().filter(|line| line.starts_with("X_")).collect();
    assert_eq!(variables, ["X_API_PASS_WORD=app/api", "X_DB_MAIN_PASS_WORD=app/db/main"]);

    fixture.run(&["run", "--from=secret/empty/", "true"]).failure(3, "the folder has no secrets");
    fixture.run(&["run", "--from=optional:secret/empty/", "true"]).quiet();
    fixture.put("app/db", json!({"main_pass_word": "other"}));
    fixture.run(&["run", "--override", "--from=secret/app/", "true"]).failure(2, "would both set DB_MAIN_PASS_WORD");
    fixture.put("code/ld", json!({"preload": "library.so"}));
    fixture.run(&["run", "--from=secret/code/", "true"]).failure(2, "--allow LD_PRELOAD");
}

#[test]
fn watch_notices_a_new_secret_in_a_folder() {
    let fixture = fixture();
    let script = r#"echo "[$NEW_KEY]"; test -n "$NEW_KEY" || exec sleep 120"#;
    let mut process =
        fixture.command(&["run", "--from=secret/", "--watch", "--interval=1s", "sh", "-c", script]).start();
    process.wait_for("[]");
    fixture.put("new", json!({"key": "value"}));
    assert_eq!(process.wait().success(), "[]\n[value]\n");
}

#[test]
fn override_lets_the_later_source_win() {
    let fixture = fixture();
    fixture.file("plain.env", "MODE=plain");
    fixture.file("uri.env", "MODE=openbao+kv2://secret/base#port");
    for (sources, expected) in [
        (["--from=secret/base", "--from=secret/prod"], "prod"),
        (["--from=secret/prod", "--from=secret/base"], "base"),
        (["--from=secret/prod", "--env-file=plain.env"], "plain"),
        (["--env-file=plain.env", "--from=secret/prod"], "prod"),
        (["--from=secret/prod", "--env-file=uri.env"], "1"),
        (["--env-file=uri.env", "--from=secret/prod"], "prod"),
        (["--file=MODE=secret/base#mode", "--from=secret/prod"], "prod"),
    ] {
        let run = |options: &[&str]| fixture.command(&["run"]).args(sources).args(options).finish();
        run(&["true"]).failure(2, "or add --override");
        assert_eq!(run(&["--override", "printenv", "MODE"]).quiet().trim(), expected, "{sources:?}");
    }
    let mut command = fixture.command(&["run", "--override", "--from=secret/base", "--from=optional:secret/missing"]);
    command.args(["--render=MODE", "printenv", "MODE", "PORT"]).env("MODE", "openbao+kv2://secret/prod#mode");
    assert_eq!(command.finish().quiet(), "base\n1\n");
}

#[test]
fn keep_case_keeps_keys_and_the_prefix() {
    let fixture = fixture();
    fixture.put("tf", json!({"db_password": "one"}));
    let output = fixture.run(&["run", "--keep-case", "--from=TF_VAR_=secret/tf", "printenv", "TF_VAR_db_password"]);
    assert_eq!(output.quiet(), "one\n");
    let naming = ["secret/tf", "--format=dotenv", "--keep-case", "--prefix=TF_VAR_"];
    assert_eq!(fixture.command(&["export"]).args(naming).finish().quiet(), "TF_VAR_db_password=one\n");
    fixture.command(&["import"]).args(naming).feed("TF_VAR_db_password=two").success();
    assert_eq!(fixture.get("tf"), json!({"db_password": "two"}));

    fixture.put("tf", json!({"https_proxy": "http://127.0.0.1:1"}));
    fixture.run(&["run", "--keep-case", "--from=secret/tf", "true"]).failure(2, "--allow https_proxy");
    fixture.run(&["export", "secret/tf", "--keep-case", "--format=shell"]).failure(2, "--allow https_proxy");
}

#[test]
fn name_whose_case_matters_keeps_it() {
    let fixture = fixture();
    fixture.put("tf", json!({"TF_VAR_region": "a", "PKR_VAR_zone": "b", "ORG_GRADLE_PROJECT_key": "c", "user": "d"}));
    let names = ["TF_VAR_region", "PKR_VAR_zone", "ORG_GRADLE_PROJECT_key", "USER"];
    assert_eq!(fixture.command(&["run", "--from=secret/tf", "printenv"]).args(names).finish().quiet(), "a\nb\nc\nd\n");
    assert_eq!(fixture.run(&["run", "--from=TF_VAR_=secret/tf", "printenv", "TF_VAR_user"]).quiet(), "d\n");
    for format in ["--format=dotenv", "--format=shell", "--format=docker"] {
        let exported = fixture.run(&["export", "secret/tf", format]).quiet();
        assert!(names.iter().all(|name| exported.contains(&format!("{name}="))), "{exported}");
    }
}

#[test]
fn import_finds_a_key_whose_case_matters_also_in_upper_case() {
    let fixture = fixture();
    fixture.put("tf/db", json!({"user": "old"}));
    let naming = ["secret/tf/", "--format=dotenv", "--prefix=TF_VAR_app_"];
    assert_eq!(fixture.command(&["export"]).args(naming).finish().quiet(), "TF_VAR_app_db_user=old\n");
    for name in ["TF_VAR_app_db_user", "TF_VAR_APP_DB_USER"] {
        fixture.command(&["import"]).args(naming).feed(format!("{name}={name}")).success();
        assert_eq!(fixture.get("tf/db"), json!({"user": name}));
    }

    fixture.put("tf", json!({"TF_VAR_a": "old", "TF_VAR_b": "old", "TF_VAR_B": "old"}));
    fixture.command(&["import", "secret/tf", "--format=dotenv"]).feed("TF_VAR_A=new\nTF_VAR_B=new").success();
    assert_eq!(fixture.get("tf"), json!({"TF_VAR_a": "new", "TF_VAR_b": "old", "TF_VAR_B": "new"}));
}

#[test]
fn short_path_may_contain_an_equals_sign() {
    let fixture = fixture();
    fixture.put("env=secret/prod", json!({"mode": "own"}));
    let output = fixture.run(&["run", "--from=secret/env=secret/prod", "--from=A_=secret/env=secret/prod", "env"]);
    let output = output.quiet();
    assert_eq!(output.lines().filter(|line| line.contains("MODE=")).collect::<Vec<_>>(), ["A_MODE=own", "MODE=own"]);
}
