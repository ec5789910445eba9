//! `edit`, with shell scripts as editors.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

use rustix::process::Signal;
use rustix::termios::LocalModes;
use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch, Real, api};

const MARKER: &str = "marker-value";
const SET_PORT: &str = r#"replace 5432 5433"#;
/// Leaves a swap file, and another when it is told to stop, as vim does.
const WAIT: &str = r#"replace 5432 5433; touch "$file.swp"; trap 'touch "$file.save"; exit 1' TERM
    echo editing >&2; for _ in $(seq 600); do sleep 0.1; done"#;

fn with_secret() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"password": MARKER, "port": 5432}));
    fixture
}

/// Returns `baokit edit secret/app` with an editor that runs the next of `rounds` each time it is opened. It keeps the
/// file that it got as `seen1`, `seen2` and so on.
fn edit(fixture: &Fixture, rounds: &[&str]) -> Command {
    let cases: String = (1..).zip(rounds).map(|(number, round)| format!("{number}) {round};;\n")).collect();
    let body = format!(
        r#"file=$1; echo >>rounds; round=$(($(wc -l <rounds))); cp "$file" seen$round
        replace() {{ sed "s|$1|$2|" "$file" >"$file.new" && mv "$file.new" "$file"; }}
        confirm() {{ replace '^//.*' ''; }}
        case $round in {cases} *) exit 99;; esac"#
    );
    fixture.file("rounds", "");
    fs::create_dir_all(fixture.home().join("tmp")).unwrap();
    let mut command = fixture.command(&["edit", "secret/app"]);
    command.env("EDITOR", fixture.script("my editor", &body)).env("TMPDIR", fixture.home().join("tmp"));
    command.env("BAOKIT", BINARY);
    command
}

fn seen(fixture: &Fixture, round: u32) -> String {
    String::from_utf8_lossy(&fs::read(fixture.home().join(format!("seen{round}"))).unwrap()).into_owned()
}

#[track_caller]
fn assert_clean(fixture: &Fixture) {
    assert_eq!(fs::read_dir(fixture.home().join("tmp")).unwrap().count(), 0);
}

#[track_caller]
fn assert_untouched(fixture: &Fixture) {
    assert_eq!(fixture.run(&["read", "secret/app", "--json"]).json()["version"], 1);
    assert_clean(fixture);
}

#[test]
fn edit_keeps_the_types_and_precision_of_other_values() {
    let real = Real::new();
    let data = json!({
        "port": 5432, "text": "007", "none": null, "pem": "a\r\nb\n", "odd \u{1b}\"": "\u{feff}\u{85}// ü",
        "numbers": [9_007_199_254_740_992_u64, 0.1, 1e20, 1.234_567_890_123_456_7e-300, -1], "map": {"on": true},
    });
    real.write("secret/app", data);
    let stored = || api(real.server.address(), "GET", "secret/data/app", Value::Null)["data"]["data"].clone();
    let mut expected = stored();
    expected["port"] = json!(5433);
    let outcome = edit(&real.fixture, &[SET_PORT]).env("BAO_ADDR", real.server.url()).finish();
    assert_eq!(outcome.warning("0 added, 1 changed, 0 removed"), "Wrote version 2.\n");
    assert_eq!(stored(), expected);
}

#[test]
fn file_is_private_and_removed_with_swap_files() {
    let fixture = with_secret();
    let round = r#"ls -ld "${file%/*}" "$file" >&2; touch "${file%/*}/.swp"; cat "$file"; replace 5432 5433"#;
    let outcome = edit(&fixture, &[round]).finish();
    assert!(outcome.stderr.contains("drwx------") && outcome.stderr.contains("-rw-------"), "{outcome:?}");
    // What the editor draws must not reach a pipe or a log.
    assert_eq!(outcome.success(), "Wrote version 2.\n");
    assert_clean(&fixture);
}

#[test]
fn visual_comes_first_and_may_have_arguments() {
    let fixture = with_secret();
    fixture.script("an editor", r#"test "$MODE $1 $2" = "x --wait a b" && echo '{"new": 1}' >"$3""#);
    edit(&fixture, &[]).env("VISUAL", "MODE=x ~/'an editor' --wait \"a b\"").finish().success();
    assert_eq!(fixture.get("app"), json!({"new": 1}));
}

#[test]
fn unchanged_or_empty_file_cancels() {
    let fixture = with_secret();
    for round in ["true", r#": >"$file""#, r#"echo ' ' >"$file""#, "replace ': ' ':'", "replace 5432 5432.0"] {
        assert_eq!(edit(&fixture, &[round]).finish().warning("cancelled"), "");
    }
    assert_untouched(&fixture);
}

#[test]
fn failed_or_missing_editor_saves_nothing() {
    let fixture = with_secret();
    edit(&fixture, &["replace 5432 5433; exit 3"]).finish().failure(1, "the edit was discarded");
    edit(&fixture, &[]).env("EDITOR", "no-such-editor -w").finish().failure(2, "set VISUAL or EDITOR");
    edit(&fixture, &[]).env("EDITOR", " ").finish().failure(2, "no terminal");
    assert_untouched(&fixture);
}

#[test]
fn error_reopens_the_editor_with_the_users_text() {
    for (mistake, message) in [
        (&br#"{"a": "marker-value",}"#[..], "trailing comma at line 3"),
        (br#"{"a": "marker-value" /* note */}"#, "a comment at line 3"),
        (br#"{"a": "marker-value", "a": 2}"#, "the same key twice"),
        (br#"{"a": "marker-value", "b": 9007199254740993}"#, "2^53"),
        (br#"["marker-value"]"#, "must be an object"),
        (b"{\"a\": \"marker-value\xe9\"}", "save it as UTF-8"),
    ] {
        let fixture = with_secret();
        fixture.file("mistake", mistake);
        let paste = r#"cp mistake "$file""#;
        assert!(!edit(&fixture, &[paste, "true"]).finish().failure(2, message).contains(MARKER));
        assert_untouched(&fixture);
        assert!(fs::read(fixture.home().join("seen2")).unwrap().ends_with(mistake));
        assert!(seen(&fixture, 2).lines().next().unwrap().contains(message));

        edit(&fixture, &[paste, r#"head -n 2 seen2 >"$file"; echo '{"a": 1}' >>"$file""#]).finish().success();
        assert_eq!(fixture.get("app"), json!({"a": 1}));
    }
}

#[test]
fn script_that_keeps_failing_is_stopped() {
    let fixture = with_secret();
    edit(&fixture, &[]).env("EDITOR", r#"sh -c 'echo x >>"$0"'"#).finish().failure(2, "after 50 attempts");
    assert_untouched(&fixture);
}

#[test]
fn file_may_have_a_bom_crlf_or_utf16() {
    let text = "\u{feff}// note\r\n{\r\n  \"name\": \"Zoë\"\r\n}";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
    for bytes in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        let fixture = with_secret();
        fixture.file("saved", bytes);
        edit(&fixture, &[r#"cp saved "$file""#]).finish().success();
        assert_eq!(fixture.get("app"), json!({"name": "Zoë"}));
    }
}

#[test]
fn missing_or_deleted_secret_is_created() {
    let fixture = Fixture::new();
    let add = r#"replace '^{' '{"user": "app"'"#;
    edit(&fixture, &["true"]).finish().warning("cancelled");
    assert_eq!(edit(&fixture, &[add]).finish().success(), "Wrote version 1.\n");
    assert!(seen(&fixture, 1).contains("doesn't exist"));

    fixture.run(&["delete", "secret/app"]).success();
    assert_eq!(edit(&fixture, &[add]).finish().success(), "Wrote version 2.\n");
    assert!(seen(&fixture, 1).contains("is deleted"));
    assert_eq!(fixture.get("app"), json!({"user": "app"}));
}

#[test]
fn conflict_reopens_the_editor_with_both_changes() {
    let concurrent = r#"replace 5432 5433; echo '{"host": "db", "port": 1}' | $BAOKIT patch secret/app"#;
    let fixture = with_secret();
    edit(&fixture, &[concurrent, "confirm"]).on_terminal().wait().success();
    assert!(seen(&fixture, 2).contains("REPLACE: port\n"));
    assert_eq!(fixture.get("app"), json!({"password": MARKER, "host": "db", "port": 5433}));

    let fixture = with_secret();
    edit(&fixture, &[concurrent, r#"touch "$file""#]).on_terminal().wait().success();
    assert_eq!(fixture.get("app")["port"], 5433);

    let fixture = with_secret();
    let mut process = edit(&fixture, &[concurrent, "true"]).on_terminal();
    process.wait_for("Discard the edit?");
    process.type_keys("y\n");
    let outcome = process.wait();
    assert!(outcome.status.code() == Some(1) && outcome.stdout.contains("the edit was discarded"), "{outcome:?}");
    assert_eq!(fixture.get("app")["port"], 1);
}

#[test]
fn unsaved_file_after_a_conflict_is_kept_unless_the_user_interrupts() {
    let concurrent = "replace 5432 5433; printf db | $BAOKIT write secret/app#host";
    for (keys, port) in [("\n", 5433), ("\x03", 5432)] {
        let fixture = with_secret();
        let mut process = edit(&fixture, &[concurrent, "true", r#"touch "$file""#]).on_terminal();
        process.wait_for("Discard the edit?");
        process.type_keys(keys);
        assert_eq!(process.wait().status.success(), keys == "\n");
        assert_eq!(fixture.get("app"), json!({"password": MARKER, "host": "db", "port": port}));
        assert_eq!(fs::read_dir(fixture.home().join("tmp")).unwrap().count(), 0);
    }
}

#[test]
fn conflict_without_a_terminal_is_final() {
    let fixture = with_secret();
    let concurrent = "replace 5432 5433; printf db | $BAOKIT write secret/app#host";
    edit(&fixture, &[concurrent, "confirm"]).finish().failure(1, "was changed during the edit");
    assert_eq!(fixture.get("app"), json!({"password": MARKER, "host": "db", "port": 5432}));
}

#[test]
fn values_destroyed_during_the_edit_do_not_return() {
    let fixture = with_secret();
    let destroy = "replace 5432 5433; $BAOKIT destroy secret/app 1 --yes";
    edit(&fixture, &[destroy, "confirm"]).on_terminal().wait().success();
    assert!(!seen(&fixture, 2).contains(MARKER));
    assert_eq!(fixture.get("app"), json!({"port": 5433}));
}

#[test]
fn signal_stops_the_editor_and_removes_the_folder() {
    let fixture = with_secret();
    for signal in [Signal::TERM, Signal::HUP, Signal::INT] {
        let mut process = edit(&fixture, &[WAIT]).start();
        process.wait_for("editing");
        process.signal(signal);
        let outcome = process.wait();
        let code = outcome.status.code().or(outcome.status.signal().map(|number| 128 + number));
        assert!(code == Some(128 + signal.as_raw()) && outcome.stderr.contains("discarded"), "{outcome:?}");
        assert_untouched(&fixture);
    }
}

#[test]
fn editor_that_ignores_sigterm_is_killed_and_the_terminal_restored() {
    let fixture = with_secret();
    let mut process = edit(&fixture, &["trap '' TERM; stty raw -echo; echo editing; exec sleep 100"]).on_terminal();
    process.wait_for("editing");
    process.signal(Signal::TERM);
    process.wait().failure(143, "");
    assert!(process.terminal_modes().contains(LocalModes::ECHO | LocalModes::ICANON));
    assert_untouched(&fixture);
}

#[test]
fn ctrl_c_is_left_to_the_editor() {
    let fixture = with_secret();
    let mut process = edit(&fixture, &["replace 5432 5433; exec sh -c 'echo editing; exec cat'"]).on_terminal();
    process.wait_for("editing");
    process.type_keys("\x03");
    assert_eq!(process.wait().status.signal(), Some(Signal::INT.as_raw()));
    assert_untouched(&fixture);

    let survives = "trap 'echo caught' INT; echo editing; for _ in $(seq 600); do test -e go && break; sleep 0.1; done";
    let mut process = edit(&fixture, &[&format!("{survives}; {SET_PORT}")]).on_terminal();
    process.wait_for("editing");
    process.type_keys("\x03");
    process.wait_for("caught");
    fixture.file("go", "");
    process.wait().success();
    assert_eq!(fixture.get("app")["port"], 5433);
}

#[test]
fn narrow_token_edits_and_denial_keeps_the_text() {
    let fixture = with_secret();
    let token = fixture.token(r#"path "secret/data/app" { capabilities = ["read"] }"#);
    edit(&fixture, &[SET_PORT, "true"]).env("BAO_TOKEN", &token).finish().failure(4, "PERMISSION_DENIED");
    assert!(seen(&fixture, 2).contains("5433"));

    let token = fixture.token(r#"path "secret/data/app" { capabilities = ["read", "update"] }"#);
    edit(&fixture, &[SET_PORT]).env("BAO_TOKEN", &token).finish().success();
    fixture.run(&["delete", "secret/app"]).success();
    edit(&fixture, &[]).env("BAO_TOKEN", &token).finish().failure(4, "read on its metadata");
}

#[test]
fn new_login_saves_an_edit_whose_token_expired() {
    let fixture = with_secret();
    fixture.file(".vault-token", fixture.token(r#"path "secret/*" { capabilities = ["read", "update"] }"#));
    let rounds = ["replace 5432 5433; $BAOKIT logout", "printf root >.vault-token; sleep 2; confirm"];
    edit(&fixture, &rounds).env_remove("BAO_TOKEN").finish().success();
    assert_eq!(fixture.get("app")["port"], 5433);
}

#[test]
fn edit_works_through_a_secrets_api() {
    let fixture = with_secret();
    let url = crate::connection::secrets_api(&fixture);
    let run =
        |round| edit(&fixture, &[round]).args(["--secrets-api", &url]).env("BAOKIT_ACCESS_TOKEN", "access").finish();
    run(SET_PORT).success();
    run("replace 5433 1; printf db | $BAOKIT write secret/app#host").failure(1, "wasn't overwritten");
    assert_eq!(fixture.get("app"), json!({"password": MARKER, "host": "db", "port": 5433}));
}

#[test]
fn key_version_and_value_arguments_are_rejected() {
    let fixture = with_secret();
    fixture.run(&["edit", "secret/app#port"]).failure(2, "remove the #key");
    fixture.run(&["edit", "secret/app?version=1"]).failure(2, "baokit rollback");
    assert!(!fixture.run(&["edit", "secret/app", "a=hunter2"]).failure(2, "hidden").contains("hunter2"));
}
