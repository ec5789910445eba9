//! `baokit run` without a supervisor: references, `--from`, env files and `exec`.

use std::os::unix::process::ExitStatusExt;

use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

const DB: &str = "openbao+kv2://secret/db";
const PASSWORD: &str = "openbao+kv2://secret/db#password";
const MARKER: &str = "s3cr3t \"$HOME\" `é`\n#";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("db", json!({"password": MARKER, "max-connections": 5}));
    fixture.server.clear_requests();
    fixture
}

#[test]
fn references_to_one_secret_share_a_request() {
    let fixture = fixture();
    let mut command = fixture.command(&["run", "--render-all", "--", "printenv", "A", "B", "PLAIN"]);
    command.env("A", PASSWORD).env("B", format!("{DB}#max-connections")).env("PLAIN", "https://example.com/#a");
    let output = command.env("TENANT_ALLOWED_MOUNTS", "secret").finish().success();
    assert_eq!(output, format!("{MARKER}\n5\nhttps://example.com/#a\n"));
    assert_eq!(fixture.server.requests().iter().filter(|request| request.target.contains("secret/data")).count(), 1);
}

#[test]
fn no_references_need_no_server() {
    let fixture = fixture();
    let mut command = fixture.command(&["run", "--literal", "A", "--", "printenv", "A", "KEY"]);
    let output = command.env("A", PASSWORD).env("KEY", "openbao+transit://transit/app").finish().success();
    assert_eq!(output, format!("{PASSWORD}\nopenbao+transit://transit/app\n"));
    assert!(fixture.server.requests().is_empty());
    fixture.command(&["run", "true"]).env_remove("BAO_ADDR").env_remove("BAO_TOKEN").finish().success();
}

#[test]
fn command_replaces_baokit() {
    let fixture = fixture();
    let script = r#"echo $$; exec "$0" run --render A -- sh -c 'echo $$; kill -USR1 $$'"#;
    let outcome = fixture.program("sh").args(["-c", script, BINARY]).env("A", PASSWORD).finish();
    let (before, after) = outcome.stdout.trim().split_once('\n').unwrap();
    assert_eq!(before, after);
    assert_eq!(outcome.status.signal(), Some(rustix::process::Signal::USR1.as_raw()));
}

#[test]
fn closed_pipe_terminates_the_command_quietly() {
    for mode in ["--keep-credentials", "--watch"] {
        let outcome = fixture().run(&["run", mode, "--", "sh", "-c", "yes | head -n 1"]);
        assert_eq!((outcome.stdout.as_str(), outcome.stderr.as_str()), ("y\n", ""));
    }
}

#[test]
fn failed_start_has_the_exit_code_of_a_shell() {
    let fixture = fixture();
    fixture.file("data", "");
    for mode in ["--keep-credentials", "--watch"] {
        fixture.run(&["run", mode, "--", "no-such-command"]).failure(127, "can't run no-such-command");
        fixture.run(&["run", mode, "--", "./data"]).failure(126, "can't run ./data");
    }
}

#[test]
fn every_missing_secret_is_named() {
    let fixture = fixture();
    let mut command = fixture.command(&["run", "--render-all", "--", "touch", "started"]);
    command.env("FOUND", PASSWORD).env("NO_KEY", format!("{DB}#user")).env("NO_SECRET", "openbao+kv2://secret/x#y");
    let message = command.finish().failure(3, "baokit: NO_KEY: ");
    assert!(message.contains("baokit: NO_SECRET: ") && !message.contains("s3cr3t"), "{message}");
    assert!(!fixture.home().join("started").exists());
}

#[test]
fn optional_reference_tolerates_only_a_missing_secret() {
    let fixture = fixture();
    let mut command = fixture.command(&[
        "run",
        "--render-all",
        "--from=optional:openbao+kv2://secret/x",
        "sh",
        "-c",
        "echo ${A-unset} $B",
    ]);
    command.env("A", format!("optional:{DB}#user")).env("B", format!("optional:{DB}#max-connections"));
    assert_eq!(command.finish().success(), "unset 5\n");
    command.env("BAO_TOKEN", "revoked").env("TENANT_ALLOWED_MOUNTS", "secret").finish().failure(4, "A: ");
}

#[test]
fn misspelt_reference_is_an_error() {
    for uri in [
        "openbao+kv://secret/db#password",
        " openbao+kv2://secret/db#password",
        "openbao+kv2:/secret/db#password",
        "hashicorp+kv2",
    ] {
        let outcome = fixture().command(&["run", "--render=A", "true"]).env("A", uri).finish();
        assert!(!outcome.status.success() && outcome.stderr.starts_with("baokit: A: "), "{outcome:?}");
    }
}

#[test]
fn env_file_holds_references_and_settings() {
    let fixture = fixture();
    let url = fixture.server.url();
    fixture.file(
        "a.env",
        format!("\u{feff}# Settings\r\nexport BAO_ADDR={url}\r\nBAO_TOKEN=root\r\nA={PASSWORD}\r\nB=1\r\n"),
    );
    fixture.file("b.env", "B='two\nlines' # a comment");
    let script = r#"printf '%s|' "$A" "$B" "$BAO_TOKEN""#;
    let mut command = fixture.command(&["run", "--env-file=a.env", "--env-file=b.env", "--", "sh", "-c", script]);
    command.env_remove("BAO_ADDR").env_remove("BAO_TOKEN").env("B", "inherited");
    assert_eq!(command.finish().success(), format!("{MARKER}|two\nlines||"));
}

#[test]
fn invalid_env_file_names_the_line() {
    let fixture = fixture();
    fixture.file(".env", "A=1\nB=\"s3cr3t\n");
    let message = fixture.run(&["run", "--env-file=.env", "true"]).failure(2, ".env: line 2");
    assert!(!message.contains("s3cr3t"));
    fixture.run(&["run", "--env-file=missing.env", "true"]).failure(2, "missing.env");
}

#[test]
fn from_sets_a_variable_for_each_key() {
    let (pinned, prefixed) = (format!("{DB}?version=1"), format!("DB_={DB}"));
    let arguments = ["run", "--from", &pinned, "--from", &prefixed, "printenv", "PASSWORD", "DB_MAX_CONNECTIONS"];
    assert_eq!(fixture().command(&arguments).env("PASSWORD", "inherited").finish().success(), format!("{MARKER}\n5\n"));
}

#[test]
fn from_rejects_keys_that_cannot_be_variables() {
    let fixture = fixture();
    for (secret, message) in [
        (json!({"two words": "s3cr3t"}), "isn't a valid variable name"),
        (json!({"1st": "s3cr3t"}), "isn't a valid variable name"),
        (json!({"a": "s3cr3t\0"}), "NUL byte"),
        (json!({"a": "s3cr3t".repeat(22_000)}), "too long"),
        (json!({"a-b": "s3cr3t", "A_B": "s3cr3t"}), "would both set A_B"),
        (json!({"taken": "s3cr3t"}), "would both set TAKEN"),
        (json!({"path": "s3cr3t"}), "--allow PATH"),
        (json!({"bao_addr": "s3cr3t"}), "--allow BAO_ADDR"),
        (json!({"hashicorp_url": "s3cr3t"}), "--allow HASHICORP_URL"),
        (json!({"npm_config_registry": "s3cr3t"}), "--allow NPM_CONFIG_REGISTRY"),
        (json!({"git_dir": "s3cr3t"}), "--allow GIT_DIR"),
        (json!({"LD_PRELOAD": "s3cr3t"}), "--allow LD_PRELOAD"),
    ] {
        fixture.put("app", secret);
        let mut command = fixture.command(&["run", "--render=TAKEN", "--from", "openbao+kv2://secret/app", "true"]);
        assert!(!command.env("TAKEN", PASSWORD).finish().failure(2, message).contains("s3cr3t"));
    }
    fixture.run(&["run", "--from", PASSWORD, "true"]).failure(2, "has no keys");
    fixture.run(&["run", "--from", "db", "true"]).failure(2, "[PREFIX=]URI");
}

#[test]
fn from_sets_an_allowed_variable() {
    let fixture = fixture();
    fixture.put("app", json!({"path": "/opt/app"}));
    for allow in ["--allow=PATH", "--allow=path"] {
        let arguments = ["run", "--from=openbao+kv2://secret/app", allow, "/bin/sh", "-c", "echo $PATH"];
        assert_eq!(fixture.run(&arguments).success(), "/opt/app\n");
    }
}

#[test]
fn own_credentials_are_removed_unless_requested() {
    let fixture = fixture();
    let credentials = [
        "OPENBAO_TOKEN",
        "VAULT_TOKEN",
        "HASHICORP_SECRET_ID",
        "OPENBAO_ROLE_ID",
        "BAO_TOKEN_PATH",
        "OPENBAO_ID_TOKEN",
        "BAO_CLIENT_KEY_BYTES",
        "BAO_PROXY_ADDR",
        "BAOKIT_ACCESS_TOKEN",
    ];
    let environment = |arguments: &[&str]| {
        let variables = credentials.map(|name| (name, "user:s3cr3t@"));
        fixture.command(arguments).envs(variables).env("OPENBAO_HEADERS", r#"{"a":"s3cr3t"}"#).finish().success()
    };
    let removed = environment(&["run", "env"]);
    assert!(!removed.contains("s3cr3t") && !removed.contains("BAO_TOKEN") && removed.contains("BAO_ADDR"), "{removed}");
    assert_eq!(environment(&["run", "--keep-credentials", "env"]).matches("s3cr3t").count(), credentials.len() + 1);
}

#[test]
fn dev_server_stays_for_a_command_that_gets_its_credentials() {
    let fixture = fixture();
    let script = r#"printf one | "$0" write "$1" >&2 && A="$1" "$0" run --render A printenv A"#;
    let arguments = ["run", "--dev", "--keep-credentials", "sh", "-c", script, BINARY, PASSWORD];
    assert_eq!(fixture.command(&arguments).env("OPENBAO_URL", fixture.server.url()).finish().success(), "one\n");
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn dotenv_export_rejects_a_provider_setting() {
    let fixture = fixture();
    fixture.put("db", json!({"bao_addr": "s3cr3t"}));
    fixture.run(&["export", "--format=dotenv", DB]).failure(2, "--allow BAO_ADDR");
}

#[test]
fn from_collides_with_an_env_file() {
    let fixture = fixture();
    fixture.file(".env", "PASSWORD=local\n");
    let message = fixture.run(&["run", "--env-file=.env", "--from", DB, "true"]).failure(2, "would both set PASSWORD");
    assert!(message.contains("--env-file .env"), "{message}");
}

#[test]
fn frozen_server_is_named_while_waiting() {
    let (fixture, frozen) = (fixture(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("http://{}", frozen.local_addr().unwrap());
    // Without mounts, the first request looks them up.
    let processes = ["", "secret"].map(|mounts| {
        let mut command = fixture.command(&["run", "--render=A", "true"]);
        command.env("A", PASSWORD).env("BAO_ADDR", &url).env("TENANT_ALLOWED_MOUNTS", mounts).start()
    });
    for process in processes {
        process.wait_for(&format!("waiting for the server at {url}"));
    }
}
