//! Warnings about a variable that probably isn't what the user meant.

use std::path::Path;

use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

const WHOLE: &str = "DB_USER gets all keys of openbao+kv2://secret/db";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("db", json!({"user": "app", "password": "canary"}));
    fixture
}

fn is_installed(fixture: &Fixture, tool: &str, argument: &str) -> bool {
    fixture.program("env").args([tool, argument, "--version"]).finish().status.success()
}

#[test]
fn whole_secret_in_a_variable_warns_unless_it_has_a_filter() {
    let fixture = fixture();
    let run = |value: &str| fixture.command(&["run", "printenv", "DB_USER"]).env("DB_USER", value).finish();
    let outcome = run("openbao+kv2://secret/db");
    assert!(outcome.stderr.contains("| json") && !outcome.stderr.contains("canary"), "{outcome:?}");
    let whole: serde_json::Value = serde_json::from_str(&outcome.warning(WHOLE)).unwrap();
    let meant: serde_json::Value = serde_json::from_str(&run("openbao+kv2://secret/db | json").quiet()).unwrap();
    assert_eq!(whole, meant);

    fixture.put("nested", json!({"object": {"a": 1}}));
    run("openbao+kv2://secret/nested#object").quiet();
    run("optional:openbao+kv2://secret/db").warning(WHOLE);
    fixture.run(&["run", "--file=ALL=secret/db", "true"]).quiet();
    fixture.add_database("1h");
    run("openbao+database://database/app").warning("DB_USER gets all keys");
}

#[test]
fn reference_that_make_cuts_causes_a_warning() {
    let fixture = fixture();
    if !is_installed(&fixture, "make", "-s") {
        return eprintln!("skipped: make isn't installed");
    }
    fixture.file("Makefile", format!("include .env\nexport\nall:\n\t@'{BINARY}' run printenv DB_USER\n"));
    fixture.file(".env", "DB_USER=openbao+kv2://secret/db#user\n");
    fixture.program("make").finish().warning(WHOLE);
    fixture.file(".env", "DB_USER=openbao+kv2://secret/db\\#user\n");
    assert_eq!(fixture.program("make").finish().quiet(), "app\n");
}

#[test]
fn example_env_files_survive_a_shell_and_node() {
    let fixture = fixture();
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/cli");
    let spawn = "child_process.spawnSync(process.argv[1], process.argv.slice(2), { stdio: 'inherit' })";
    for (file, name, expected) in
        [("app.env", "DB_USER", "app\n"), ("url.env", "DB_URL", "postgres://app:canary@db/app\n")]
    {
        let file = examples.join(file);
        let run = [BINARY, "run", "--render", name, "printenv", name];
        let mut shell = fixture.program("sh");
        shell.args(["-c", r#"set -a; . "$0"; exec "$@""#]).arg(&file).args(run);
        assert_eq!(shell.finish().quiet(), expected);
        if is_installed(&fixture, "node", "--env-file=/dev/null") {
            let mut node = fixture.program("node");
            node.arg("--env-file").arg(&file).args(["-e", spawn, "--"]).args(run);
            assert_eq!(node.finish().success(), expected);
        }
    }
}

#[test]
fn from_warns_about_a_stored_reference() {
    let fixture = fixture();
    for stored in ["openbao+kv2://secret/db#password", "postgres://canary:{{ openbao+kv2://secret/db#password }}@db"] {
        fixture.put("app", json!({"link": stored, "secrets_store": "openbao+kv2://secret/store"}));
        let outcome = fixture.run(&["run", "--from=secret/app", "printenv", "LINK"]);
        assert!(outcome.stderr.lines().count() == 1 && !outcome.stderr.contains("canary"), "{outcome:?}");
        assert_eq!(outcome.warning("--literal LINK").trim(), stored);
        fixture.run(&["run", "--from=secret/app", "--literal=LINK", "true"]).quiet();
    }
}

#[test]
fn from_warns_if_upper_case_hides_a_variable_from_its_tool() {
    let fixture = fixture();
    fixture.put("tf", json!({"TF_VAR_db_password": "one", "TF_VAR_db_user": "two"}));
    let outcome = fixture.run(&["run", "--from=secret/tf", "printenv", "TF_VAR_DB_PASSWORD"]);
    assert_eq!(outcome.stderr.matches("--keep-case").count(), 1, "{outcome:?}");
    assert_eq!(outcome.warning("TF_VAR_db_password"), "one\n");
    fixture.run(&["run", "--from=TF_VAR_=secret/db", "true"]).warning("--keep-case");

    fixture.run(&["run", "--keep-case", "--from=secret/tf", "true"]).quiet();
    fixture.run(&["run", "--from=DB_=secret/db", "true"]).quiet();
    fixture.put("tf", json!({"TF_VAR_REGION": "one"}));
    fixture.run(&["run", "--from=secret/tf", "true"]).quiet();
}

#[test]
fn path_without_a_scheme_warns_once_and_stays_text() {
    let fixture = fixture();
    let arguments = ["run", "--env-file=app.env", "printenv", "DB_PASSWORD"];
    for path in ["secret/canary#password", "team/kv/canary#password", "legacy/canary#password"] {
        let mounts = "TENANT_ALLOWED_MOUNTS='secret, team/kv,openbao+kv1:legacy'\n";
        fixture.file("app.env", format!("DB_PASSWORD=\"{path}\"\n{mounts}"));
        let assigned = fixture.run(&arguments);
        fixture.run(&["run", "--env-file=app.env", "--literal=DB_PASSWORD", "true"]).quiet();

        fixture.file("app.env", mounts);
        let inherited = fixture.command(&arguments).env("DB_PASSWORD", path).finish();
        for outcome in [assigned, inherited] {
            assert!(outcome.stderr.lines().count() == 1 && !outcome.stderr.contains("canary"), "{outcome:?}");
            assert!(outcome.stderr.contains("DB_PASSWORD"), "{outcome:?}");
            assert_eq!(outcome.warning("add the scheme").trim(), path);
        }
    }
    fixture.file("app.env", "DB_PASSWORD=\"openbao+kv2://secret/db#password\"\n");
    assert_eq!(fixture.run(&arguments).quiet(), "canary\n");
}

#[test]
fn path_outside_the_mounts_or_without_a_key_does_not_warn() {
    let fixture = fixture();
    fixture.file("app.env", "PAGE=\"docs/page#section\"\nKEY_FILE=secret/key.pem\nROUTE=\"/app#top\"\n");
    fixture.run(&["run", "--env-file=app.env", "true"]).quiet();
}

#[test]
fn from_warns_about_a_null() {
    let fixture = fixture();
    fixture.file("app.yaml", "user: canary\npassword:\n");
    fixture.run(&["import", "secret/app", "app.yaml"]).success();
    let outcome = fixture.run(&["run", "--from=secret/app", "printenv", "PASSWORD"]);
    assert!(outcome.stderr.lines().count() == 1 && !outcome.stderr.contains("canary"), "{outcome:?}");
    assert_eq!(outcome.warning("is null, so PASSWORD gets the text null"), "null\n");

    fixture.put("app", json!({"password": "null"}));
    fixture.run(&["run", "--from=secret/app", "true"]).quiet();
}
