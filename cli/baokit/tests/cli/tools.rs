//! `doctor`, `resolve`, `quickstart`, `dev-server` and `completions`.

use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{self, BINARY, Fixture, Launch};

fn without_server(fixture: &Fixture, arguments: &[&str]) -> Command {
    let mut command = fixture.command(arguments);
    command.env_remove("BAO_ADDR").env_remove("BAO_TOKEN");
    command
}

#[test]
fn quickstart_never_uses_a_configured_server() {
    let fixture = Fixture::new();
    for mut command in [fixture.command(&["quickstart"]), without_server(&fixture, &["quickstart"])] {
        let output = command.env("BAOKIT_SECRETS_API", fixture.server.url()).finish().success();
        assert!(output.ends_with("                 old  version 1 still holds first-value\n"), "{output}");
    }
    fixture.run(&["quickstart", "--secrets-api", fixture.server.url()]).failure(1, "remove --secrets-api");
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn resolve_sends_no_request_and_prints_no_credential() {
    let fixture = Fixture::new();
    let resolve = |uri| {
        fixture.command(&["resolve", uri]).env("BAO_TOKEN", "canary").env("TENANT_ALLOWED_MOUNTS", "team/kv").finish()
    };
    let output = resolve("openbao+kv2://team/kv/app?version=3#token").success();
    assert!(output.contains("            policies  name team/kv/data/app\n") && !output.contains("canary"), "{output}");
    resolve("openbao+kv2://other/app").failure(1, "TENANT_MOUNT_MISMATCH");
    resolve("openbao+kv2://secret").failure(1, "INVALID");
    let output = fixture.run(&["resolve", "secret/app"]).success();
    assert!(output.ends_with("The libraries need this one in TENANT_ALLOWED_MOUNTS.\n"), "{output}");
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn consistency_comes_from_the_environment() {
    let fixture = Fixture::new();
    let resolve = |mode| {
        let mut command = fixture.command(&["resolve", "openbao+kv2://secret/app"]);
        command.env("TENANT_ALLOWED_MOUNTS", "secret").env("OPENBAO_CONSISTENCY", mode).finish()
    };
    for (mode, expected) in [("", "leader"), ("session", "session")] {
        let output = resolve(mode).success();
        assert!(output.lines().any(|line| line.contains("consistency") && line.contains(expected)), "{output}");
    }
    resolve("eventual").failure(1, "OPENBAO_CONSISTENCY");
}

#[test]
fn doctor_checks_env_file_without_server() {
    let fixture = Fixture::new();
    fixture.file("app.env", "OPENBAO_URL=https://127.0.0.1:1\nOPENBAO_TOKEN=canary\nVAULT_VERIFY_SSL=no\n");
    let outcome = without_server(&fixture, &["doctor", "--env-file", "app.env"]).finish();
    assert!(outcome.stdout.contains("TLS_NOT_VERIFIED") && !outcome.stdout.contains("canary"), "{outcome:?}");
    assert_eq!(outcome.status.code(), Some(1));
    without_server(&fixture, &["doctor"]).finish().failure(2, "OPENBAO_URL");
    without_server(&fixture, &["doctor", "--env-file", "missing"]).finish().failure(2, "missing");
}

#[test]
fn doctor_checks_server_at_url() {
    let fixture = Fixture::new();
    let arguments = ["doctor", "--json", "--url", fixture.server.url(), "--snapshots", "."];
    let report: Value =
        serde_json::from_str(&fixture.command(&arguments).env_remove("BAO_ADDR").finish().stdout).unwrap();
    let codes: Vec<_> = report["findings"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap()).collect();
    assert!(codes.contains(&"PLAIN_HTTP") && codes.contains(&"SNAPSHOT_NONE"), "{codes:?}");
    fixture.run(&["--dev", "doctor", "--url", fixture.server.url()]).failure(2, "--dev");
}

#[test]
fn dev_server_runs_command_and_returns_its_status() {
    let fixture = Fixture::new();
    let mut write = fixture.command(&["dev-server", BINARY, "write", "secret/app#key"]);
    write.env("OPENBAO_URL", "http://127.0.0.1:1").feed("value").success();
    let mut print = fixture.command(&["dev-server", "env"]);
    let printed = print.env("HASHICORP_URL", "canary").env("VAULT_ADDR", "canary").finish().success();
    assert!(!printed.contains("canary"), "{printed}");
    assert!(fixture.server.requests().is_empty());
    fixture.run(&["dev-server", "--root-token", "t", "sh", "-c", "echo $OPENBAO_TOKEN. >&2; exit 7"]).failure(7, "t.");
    fixture.run(&["dev-server", "./missing"]).failure(2, "can't run");
    fixture.run(&["dev-server", "--port", &fixture.server.address().port().to_string()]).failure(2, "can't listen");
}

#[test]
fn dev_server_serves_until_stopped() {
    let fixture = Fixture::new();
    let mut server = fixture.command(&["dev-server"]).start();
    server.wait_for("\n");
    let address = server.output().trim().strip_prefix("listening on http://").unwrap().parse().unwrap();
    assert_eq!(support::api(address, "GET", "sys/health", Value::Null)["sealed"], false);
    server.signal(Signal::TERM);
    assert!(!server.wait().status.success());
}

#[test]
fn bash_completes_subcommand() {
    let fixture = Fixture::new();
    fixture.file("completions", fixture.run(&["completions", "bash"]).success());
    let script = ". ./completions; COMP_WORDS=(baokit doc); COMP_CWORD=1; _baokit baokit doc baokit; echo $COMPREPLY";
    assert_eq!(fixture.program("bash").args(["-c", script]).finish().success(), "doctor\n");
    for shell in ["zsh", "fish", "powershell", "elvish"] {
        assert!(fixture.run(&["completions", shell]).success().contains("dev-server"), "{shell}");
    }
    fixture.run(&["completions", "bash", "--dev"]).failure(2, "--dev");
}
