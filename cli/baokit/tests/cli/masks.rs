//! `run --mask`.

use std::process::Command;

use rustix::process::Signal;
use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

fn masked(fixture: &Fixture, arguments: &[&str]) -> Command {
    let mut command = fixture.command(&["run", "--mask"]);
    command.args(arguments).env("GITHUB_ACTIONS", "true");
    command
}

/// Returns the sorted masks. Panics on any other line, which the job's log would show.
fn masks(stderr: &str) -> Vec<&str> {
    let lines = stderr.split(['\r', '\n']).filter(|line| !line.is_empty());
    let mut masks: Vec<_> = lines.map(|line| line.strip_prefix("::add-mask::").unwrap()).collect();
    masks.sort_unstable();
    masks
}

#[test]
fn every_line_and_encoding_is_masked_on_standard_error() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"lines": "first\r\nsecond\rthird\n\n", "percent": "a%0Ab", "empty": "", "pin": 1234}));
    fixture.put("other", json!({"password": "p@ss", "file": "aW5uZXI=", "template": "filled", "unused": "unused"}));
    fixture.put("whole", json!({"key": "leaf"}));
    fixture.file(".env", "PLAIN=plain\nURL='db://{{ openbao+kv2://secret/other#password | url }}@host'");
    fixture.file("in", "text {{ openbao+kv2://secret/other#template }}");
    let files = ["--file=A=secret/other#file | base64-decode", "--file=B=secret/whole", "--template=in=out"];
    let mut command = masked(&fixture, &["--from=secret/app", "--env-file=.env"]);
    let outcome = command.args(files).args(["printenv", "PIN"]).finish();
    let expected =
        ["1234", "a%250Ab", "aW5uZXI=", "filled", "first", "inner", "leaf", "p%2540ss", "p@ss", "second", "third"];
    assert_eq!(masks(&outcome.stderr), [&expected[..], &[r#"{"key":"leaf"}"#]].concat());
    assert_eq!(outcome.success(), "1234\n");
}

#[test]
fn strings_inside_stored_json_text_are_masked() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": r#"{"secret":"inner"}"#}));
    let outcome = masked(&fixture, &["--from=secret/app", "true"]).finish();
    assert_eq!(masks(&outcome.stderr), ["inner", r#"{"secret":"inner"}"#]);
}

#[test]
fn masks_precede_the_command_and_are_never_the_default() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    let outcome = masked(&fixture, &["--from=secret/app", "sh", "-c", "echo started >&2"]).finish();
    assert_eq!(outcome.stderr, "\n::add-mask::one\nstarted\n");
    fixture.command(&["run", "--from=secret/app", "true"]).env("GITHUB_ACTIONS", "true").finish().quiet();
}

#[test]
fn replaced_value_is_masked_on_its_own_line_before_the_command_gets_it() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    let script = r#"printf 'got %s' "$(cat key)" >&2; exec sleep 120"#;
    let options = ["--watch", "--interval=1s", "--signal=restart", "--file=./key=secret/app#key"];
    let mut process = masked(&fixture, &options).args(["sh", "-c", script]).start();
    process.wait_for("got one");
    fixture.put("app", json!({"key": "two"}));
    process.wait_for("got two");
    process.signal(Signal::TERM);
    let stderr = process.wait().stderr;
    assert!(stderr.starts_with("\n::add-mask::one\ngot one\n::add-mask::two\n"), "{stderr}");
    assert_eq!(stderr.matches("::add-mask::").count(), 2);
}

#[test]
fn passed_token_is_masked() {
    let fixture = Fixture::new();
    let token = fixture.token(r#"path "secret/*" { capabilities = ["read"] }"#);
    let outcome = masked(&fixture, &["--pass-token", "true"]).env("BAO_TOKEN", &token).finish();
    assert_eq!(masks(&outcome.stderr), [token]);
}

#[test]
fn masks_are_refused_where_no_runner_reads_them() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "canary"}));
    let mut command = masked(&fixture, &["--from=secret/app", "true"]);
    let message = command.env_remove("GITHUB_ACTIONS").finish().failure(2, "GITHUB_ACTIONS");
    assert!(!message.contains("canary"));

    for target in ["log", "/dev/null"] {
        let mut shell = fixture.program("sh");
        shell.args(["-c", r#""$0" run --mask --from=secret/app true 2>"$1""#, BINARY, target]);
        assert_eq!(shell.env("GITHUB_ACTIONS", "true").finish().status.code(), Some(2));
    }
    let log = std::fs::read_to_string(fixture.home().join("log")).unwrap();
    assert!(log.contains("remove the redirection") && !log.contains("canary"), "{log}");
}
