//! Errors and warnings about a variable that probably isn't what the user meant.

use std::path::Path;

use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

const WHOLE: &str = "DB_USER: INVALID_URI: the reference has no #key";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("db", json!({"user": "app", "password": "canary"}));
    fixture
}

fn is_installed(fixture: &Fixture, tool: &str, argument: &str) -> bool {
    fixture.program("env").args([tool, argument, "--version"]).finish().status.success()
}

#[test]
fn whole_secret_in_a_variable_needs_a_filter() {
    let fixture = fixture();
    fixture.server.clear_requests();
    let run =
        |value: &str| fixture.command(&["run", "--render-all", "printenv", "DB_USER"]).env("DB_USER", value).finish();
    for uri in ["openbao+kv2://secret/db", "optional:openbao+kv2://secret/db", "openbao+database://database/app"] {
        assert!(run(uri).failure(2, WHOLE).contains("| json"));
        fixture.file(".env", format!("DB_USER={uri} #user"));
        fixture.run(&["run", "--env-file=.env", "true"]).failure(2, WHOLE);
    }
    assert!(fixture.server.requests().is_empty());

    assert_eq!(run("openbao+kv2://secret/db | json").json(), fixture.get("db"));
    fixture.put("nested", json!({"object": {"a": 1}}));
    run("openbao+kv2://secret/nested#object").quiet();
    fixture.run(&["run", "--file=ALL=secret/db", "true"]).quiet();
}

#[test]
fn reference_that_make_cuts_stops_the_start() {
    let fixture = fixture();
    if !is_installed(&fixture, "make", "-s") {
        return eprintln!("skipped: make isn't installed");
    }
    fixture
        .file("Makefile", format!("include .env\nexport\nall:\n\t@'{BINARY}' run --render DB_USER printenv DB_USER\n"));
    fixture.file(".env", "DB_USER=openbao+kv2://secret/db#user\n");
    fixture.program("make").finish().failure(2, WHOLE);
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
        let run = [BINARY, "run", "--render-all", "printenv", name];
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
fn from_rejects_a_stored_reference() {
    let fixture = fixture();
    for stored in ["openbao+kv2://secret/db#password", "postgres://canary:{{ openbao+kv2://secret/db#password }}@db"] {
        fixture.put("app", json!({"link": stored, "secrets_store": "openbao+kv2://secret/store"}));
        let outcome = fixture.run(&["run", "--from=secret/app", "printenv", "LINK"]);
        assert!(outcome.stderr.lines().count() == 1 && !outcome.stderr.contains("canary"), "{outcome:?}");
        outcome.failure(2, "--literal LINK");
        let literal = fixture.run(&["run", "--from=secret/app", "--literal=LINK", "printenv", "LINK"]);
        assert_eq!(literal.quiet().trim(), stored);
    }
    fixture.put("app", json!({"note": "Write {{ openbao+kv2://secret/db#password }} into the template"}));
    fixture.run(&["run", "--from=secret/app", "true"]).warning("--literal NOTE");
}

#[test]
fn path_in_another_mount_warns_once_and_stays_text() {
    let fixture = fixture();
    let arguments = ["run", "--env-file=app.env", "printenv", "DB_PASSWORD"];
    for path in ["team/kv/canary#password", "legacy/canary#password"] {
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
fn from_sets_no_variable_for_a_null() {
    let fixture = fixture();
    fixture.file("app.yaml", "user: app\npassword:\nword: 'null'\n");
    fixture.run(&["import", "secret/app", "app.yaml"]).success();
    let outcome = fixture.run(&["run", "--from=secret/app", "sh", "-c", "echo $USER ${PASSWORD-unset} $WORD"]);
    assert_eq!(outcome.quiet(), "app unset null\n");
}
