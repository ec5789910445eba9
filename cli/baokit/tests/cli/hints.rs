//! Habits from `bao`, and messages that name their cause.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch, Real, mock};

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
fn duration_that_overflows_is_a_usage_error() {
    let fixture = Fixture::new();
    for line in [
        "undelete -r secret/app/ --within",
        "rotations secret/app/ --max-age",
        "rotate secret/app#key --generate --if-older-than",
        "rotate secret/app#key --apply true --test true --timeout",
        "run --watch --interval",
        "run --stop-timeout",
    ] {
        let mut command = fixture.command(&[]);
        command.args(line.split(' ')).arg("18446744073709551615s 1000000000ns");
        command.finish().failure(2, "use a duration");
    }
    for long in ["3600000000000ns", "1.00000000000s"] {
        fixture.run(&["run", "--stop-timeout", long, "true"]).success();
    }
}

#[test]
fn whoami_explains_denials_in_another_namespace() {
    let real = Real::new();
    real.post("sys/namespaces/acme", json!({}));
    let created = real.post("acme/auth/token/create", json!({"policies": ["default"]}));
    let mut whoami = real.command(&["whoami"]);
    whoami.env("BAO_TOKEN", created["auth"]["client_token"].as_str().unwrap());
    whoami.finish().failure(0, "set BAO_NAMESPACE=acme/");
    whoami.env("BAO_NAMESPACE", "acme/").finish().quiet();
    real.command(&["list"]).env("BAO_NAMESPACE", "acne").finish().failure(1, "correct BAO_NAMESPACE");
}

#[test]
fn missing_secret_and_denial_name_the_namespace() {
    let real = Real::new();
    real.post("sys/namespaces/acme", json!({}));
    real.post("acme/sys/mounts/team", json!({"type": "kv"}));
    let in_acme = |arguments| {
        let mut command = real.command(arguments);
        command.env("BAO_NAMESPACE", "acme");
        command
    };
    in_acme(&["read", "team/app"]).finish().failure(3, "client namespace acme");
    in_acme(&["list", "team/"]).finish().failure(0, "in the namespace acme");
    let created = real.post("auth/token/create", json!({"policies": ["default"]}));
    let token = created["auth"]["client_token"].as_str().unwrap();
    in_acme(&["read", "team/app"]).env("BAO_TOKEN", token).finish().failure(4, "client namespace acme");
}

/// Returns a command that lists the mounts with an AppRole, whose variables have `prefix`.
fn with_approle(real: &Real, prefix: &str, [role_id, secret_id]: [&str; 2]) -> Command {
    let mut command = real.command(&["list"]);
    command
        .env_remove("BAO_TOKEN")
        .env(format!("{prefix}_ROLE_ID"), role_id)
        .env(format!("{prefix}_SECRET_ID"), secret_id);
    command
}

#[test]
fn auth_mount_is_set_with_a_variable_that_works() {
    let real = Real::new();
    real.post("sys/auth/team", json!({"type": "approle"}));
    real.post("auth/team/role/app", json!({}));
    real.post("auth/team/role/app/role-id", json!({"role_id": "role"}));
    real.post("auth/team/role/app/custom-secret-id", json!({"secret_id": "id"}));
    for prefix in ["OPENBAO", "BAO", "VAULT"] {
        let mut command = with_approle(&real, prefix, ["role", "id"]);
        let message = command.finish().failure(4, "_AUTH_MOUNT");
        let variable = message.split([' ', ',']).find(|word| word.ends_with("_AUTH_MOUNT")).unwrap();
        command.env(variable, "team").finish().success();
    }
}

#[test]
fn command_that_exits_promises_no_login_attempt() {
    let real = Real::new();
    real.post("sys/auth/approle", json!({"type": "approle"}));
    let message = with_approle(&real, "BAO", ["role", "wrong"]).finish().failure(4, "the auth mount and the namespace");
    assert!(!message.contains("next login"), "{message}");
}

#[test]
fn existing_destination_names_the_flag() {
    let fixture = Fixture::new();
    fixture.put("new", json!({"key": "old"}));
    for command in ["copy", "move"] {
        fixture.put("app", json!({"key": command}));
        let message = fixture.run(&[command, "secret/app", "secret/new"]).failure(1, "--overwrite");
        assert!(!message.contains("repeat the change"), "{message}");
        fixture.run(&[command, "secret/app", "secret/new", "--overwrite"]).success();
        assert_eq!(fixture.get("new"), json!({"key": command}));
    }
}

#[test]
fn rejected_request_says_where_to_find_the_reason() {
    let fixture = Fixture::new();
    let url = mock(|_| Some((400, json!({"errors": ["hunter2"]}))));
    let message = fixture.command(&["read", "secret/app"]).env("BAO_ADDR", url).finish().failure(2, "`bao` shows");
    assert!(!message.contains("hunter2") && !message.contains("server_messages"), "{message}");
}

#[test]
fn invalid_json_names_its_line() {
    let fixture = Fixture::new();
    fixture.file("db.json", "{\n  \"password\": \"hunter2\",\n}\n");
    let outcome = fixture.run(&["write", "secret/db", "--file", "db.json"]);
    assert!(!outcome.failure(2, "isn't JSON at line 3").contains("hunter2"));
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
    fixture.run(&["destroy", "secret/app?version=1"]).success();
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

#[test]
fn commands_of_other_tools_get_a_hint() {
    let fixture = Fixture::new();
    for (line, hint) in [
        ("set secret/db password=hunter2", "baokit write"),
        ("rm secret/db", "baokit delete"),
        ("exec -- env", "baokit run"),
        ("tree secret/", "baokit list --tree"),
    ] {
        let message = fixture.command(&[]).args(line.split(' ')).finish().failure(2, hint);
        assert!(!message.contains("hunter2") && !message.contains("similar"), "{message}");
    }
}

#[test]
fn deleting_a_key_names_a_command_that_removes_only_that_key() {
    let fixture = Fixture::new();
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    for (key, fragment) in [("PORT", "PORT"), ("it's \"$x\" \\n", "it's%20%22$x%22%20%5Cn")] {
        fixture.put("app", json!({key: 1, "HOST": "db"}));
        let message = fixture.run(&["delete", &format!("secret/app#{fragment}")]).failure(2, "baokit patch");
        assert!(message.contains("FRAGMENT_NOT_ALLOWED") && !message.contains("this operation applies"), "{message}");
        let advice = message.lines().last().unwrap();
        fixture.program("sh").args(["-c", advice]).env("PATH", &path).finish().success();
        assert_eq!(fixture.get("app"), json!({"HOST": "db"}));
    }
    fixture.run(&["destroy", "secret/app#HOST", "4"]).failure(2, "baokit patch");
    assert_eq!(fixture.get("app"), json!({"HOST": "db"}));
}

#[test]
fn help_fits_the_terminal() {
    let fixture = Fixture::new();
    for command in ["", "read", "write", "edit", "diff", "rollback", "list", "export", "import", "run", "login"] {
        let script = format!("stty cols 80 rows 24 && $0 {command} --help");
        let help = fixture.program("sh").args(["-c", &script, BINARY]).on_terminal().wait().success();
        let mut lines = help.lines().filter(|line| !line.starts_with("Usage:"));
        assert!(lines.all(|line| line.trim_end().chars().count() <= 80), "{help}");
    }
}

#[test]
fn errors_have_colour_only_on_a_terminal_that_wants_it() {
    let fixture = Fixture::new();
    for arguments in [["read", "secret/missing"], ["rm", "secret/missing"]] {
        let command = |name: &str, value: &str| {
            let mut command = fixture.command(&arguments);
            command.env("TERM", "xterm").env(name, value);
            command
        };
        assert!(command("TERM", "xterm").on_terminal().wait().stdout.starts_with("\x1b[31m"));
        assert!(!command("NO_COLOR", "1").on_terminal().wait().stdout.contains('\x1b'));
        assert!(!command("TERM", "dumb").on_terminal().wait().stdout.contains('\x1b'));
        assert!(!command("TERM", "xterm").finish().stderr.contains('\x1b'));
    }
}
