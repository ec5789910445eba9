//! The operations on KV secrets, in pipes and on a terminal.

use std::os::unix::process::ExitStatusExt;

use rustix::process::Signal;
use rustix::termios::LocalModes;
use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch, Outcome, Real, mock};

const FOLDER: &str = "openbao+kv2://secret/app/";
const SECRET: &str = "openbao+kv2://secret/app/db";
const KEY: &str = "openbao+kv2://secret/app/db#password";
const OTHER: &str = "openbao+kv2://secret/app/other";
const MARKER: &str = "marker-value";

fn with_secret() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app/db", json!({"password": MARKER, "port": 5432}));
    fixture
}

/// Runs a shell script in which `$0` is the binary.
fn shell(fixture: &Fixture, script: &str) -> Outcome {
    fixture.program("sh").args(["-c", script, BINARY]).finish()
}

#[test]
fn read_piped_into_write_round_trips() {
    let fixture = Fixture::new();
    let large = "ü".repeat(300_000);
    for value in ["plain", "one\n", "a\r\nb\r\n", "\u{feff}bom", " \0\x1b[2J ", "007", "{\"a\": 1}", &large] {
        fixture.put("app/db", json!({"password": value}));
        assert_eq!(fixture.run(&["read", KEY]).success(), value);
        shell(&fixture, &format!("$0 read {KEY} | $0 write {OTHER}#copy")).success();
        assert_eq!(fixture.get("app/other"), json!({"copy": value}));
    }
}

#[test]
fn placeholder_of_the_rust_client_is_ordinary_text() {
    let fixture = Fixture::new();
    shell(&fixture, &format!("printf '[redacted]' | $0 write {KEY}")).success();
    shell(&fixture, &format!("printf '[redacted]' | $0 patch {SECRET}#mask")).success();
    assert_eq!(fixture.get("app/db"), json!({"password": "[redacted]", "mask": "[redacted]"}));

    fixture.run(&["rollback", SECRET, "1"]).success();
    assert_eq!(fixture.get("app/db"), json!({"password": "[redacted]"}));
}

#[test]
fn json_round_trips_with_its_types() {
    let fixture = Fixture::new();
    let data = json!({"port": 5432, "empty": "", "nested": {"list": [true, 1.5]}, "odd": "\u{9b}\u{202e}\n"});
    fixture.put("app/db", data.clone());
    shell(&fixture, &format!("$0 read {SECRET} | $0 write {OTHER}")).success();
    assert_eq!(fixture.get("app/other"), data);

    assert_eq!(fixture.run(&["read", &format!("{SECRET}#port")]).success(), "5432");
    for (input, stored) in [("\u{feff}5432\r\n", json!(5432)), ("\"\"", json!(""))] {
        fixture.command(&["write", KEY, "--parse-json"]).feed(input).success();
        let read = fixture.run(&["read", KEY, "--json", "--strong"]).json();
        assert_eq!(read["value"], stored);
    }
    assert_eq!(fixture.run(&["read", &format!("{SECRET}?version=1"), "--json"]).json()["version"], 1);
}

#[test]
fn final_newline_and_bom_warn_unless_trimmed() {
    let fixture = Fixture::new();
    for (input, warns) in [("one\n", true), ("\u{feff}one", true), ("one", false), ("one\ntwo\n", false)] {
        let outcome = fixture.command(&["write", KEY]).feed(input);
        assert_eq!(outcome.stderr.contains("--trim"), warns, "{outcome:?}");
        assert_eq!(fixture.get("app/db")["password"], input);
    }
    fixture.file("value", "\u{feff} one \r\n");
    let outcome = fixture.run(&["write", KEY, "--trim", "--file", "value"]);
    assert_eq!((outcome.stdout.as_str(), outcome.stderr.as_str()), ("Wrote version 5.\n", ""));
    assert_eq!(fixture.get("app/db")["password"], " one ");
}

#[test]
fn bad_input_changes_nothing_and_is_not_quoted() {
    let fixture = with_secret();
    let cases: [(&[&str], &[u8], &str); 9] = [
        (&["write", KEY], b"", "empty"),
        (&["write", KEY], b"\n", "empty"),
        (&["write", KEY], b"marker-value\xff", "base64"),
        (&["write", KEY], b"\xff\xfea\0", "save it as UTF-8"),
        (&["write", KEY, MARKER], b"x", "can't be an argument"),
        (&["write", SECRET], b"marker-value", "JSON"),
        (&["write", SECRET], b"\"marker-value\"", "object"),
        (&["rotate", KEY, "--generate", MARKER], b"", "cannot be used with"),
        (&["write", KEY, "--file", "/dev/zero"], b"", "longer than 32 MiB"),
    ];
    for (arguments, input, message) in cases {
        assert!(!fixture.command(arguments).feed(input).failure(2, message).contains(MARKER));
    }
    fixture.run(&["write", KEY, "--file", "missing"]).failure(2, "missing: No such file");
    assert_eq!(fixture.run(&["versions", SECRET, "--json"]).json()["current_version"], 1);
}

#[test]
fn patch_merges_into_an_existing_secret() {
    let fixture = with_secret();
    let change = fixture.command(&["patch", SECRET, "--json"]).feed(r#"{"port": null, "user": "app"}"#).json();
    assert_eq!(change["new_version"], 2);
    assert_eq!(fixture.get("app/db"), json!({"password": MARKER, "user": "app"}));
    fixture.command(&["patch", OTHER]).feed("{}").failure(3, "SECRET_NOT_FOUND");
}

#[test]
fn rotate_replaces_only_an_existing_value() {
    let fixture = with_secret();
    let password = || fixture.get("app/db")["password"].as_str().unwrap().to_owned();
    fixture.command(&["rotate", KEY]).feed("second").success();
    assert_eq!(password(), "second");
    assert_eq!(fixture.run(&["rotate", KEY, "--generate"]).success(), "Wrote version 3.\n");
    assert_eq!(password().len(), 32);
    fixture.run(&["rotate", KEY, "--generate", "--length", "90", "--alphabet", "ab"]).success();
    assert_eq!(password().matches(['a', 'b']).count(), 90);

    let misspelt = format!("{SECRET}#pasword");
    fixture.command(&["rotate", &misspelt]).feed("x").failure(3, "FRAGMENT_NOT_FOUND");
    fixture.run(&["rotate", &misspelt, "--generate"]).failure(3, "FRAGMENT_NOT_FOUND");
    fixture.run(&["rotate", KEY, "--generate", "--length", "4"]).failure(2, "80 bits");
    fixture.run(&["rotate", KEY, "--length", "40"]).failure(2, "--generate");
    fixture.run(&["rotate", SECRET, "--generate"]).failure(2, "key");
    fixture.run(&["rotate", &misspelt, "--generate", "--create"]).success();
    assert!(fixture.get("app/db")["pasword"].is_string());
}

#[test]
fn versions_can_be_deleted_restored_and_destroyed() {
    let fixture = with_secret();
    fixture.put("app/db", json!({"password": "second"}));
    fixture.run(&["delete", SECRET]).success();
    fixture.run(&["read", KEY]).failure(3, "SECRET_DELETED");
    fixture.run(&["undelete", SECRET, "2"]).success();
    fixture.run(&["delete", &format!("{SECRET}?version=1")]).success();
    fixture.run(&["read", &format!("{SECRET}?version=1")]).failure(3, "VERSION_DELETED");
    fixture.run(&["destroy", SECRET, "1"]).success();
    fixture.run(&["undelete", SECRET, "1"]).failure(3, "VERSION_DESTROYED");

    let table = fixture.run(&["versions", SECRET]).success();
    let ends = |line: &str| (line.split(' ').next().unwrap().to_owned(), line.rsplit(' ').next().unwrap().to_owned());
    let rows: Vec<_> = table.lines().map(ends).map(|(first, last)| format!("{first} {last}")).collect();
    assert_eq!(rows, ["VERSION DELETION", "1 destroyed", "2 -"]);
}

#[test]
fn deleting_something_missing_fails() {
    let fixture = with_secret();
    fixture.run(&["delete", OTHER]).failure(3, "SECRET_NOT_FOUND");
    fixture.run(&["delete", KEY]).failure(2, "FRAGMENT_NOT_ALLOWED");
    fixture.run(&["destroy", SECRET, "9"]).failure(3, "there is no version 9");
    assert_eq!(fixture.get("app/db")["password"], MARKER);
    fixture.run(&["destroy", SECRET, "1", "9"]).failure(3, "the others were destroyed");
}

#[test]
fn pruned_version_does_not_stop_a_destruction() {
    let real = Real::new();
    real.write("secret/app", json!({"n": 1}));
    real.post("secret/metadata/app", json!({"max_versions": 2}));
    (2..=5).for_each(|n| real.put("app", json!({"n": n})));
    real.run(&["destroy", "secret/app", "1", "5"]).success();
    assert_eq!(real.metadata("app")["versions"]["5"]["destroyed"], true);
    real.run(&["destroy", "secret/ap", "4"]).failure(3, "SECRET_NOT_FOUND");
    real.run(&["undelete", "secret/app", "1"]).failure(3, "VERSION_NOT_FOUND");
}

#[test]
fn delete_needs_no_access_to_metadata() {
    let fixture = with_secret();
    let token = fixture.token(r#"path "secret/data/*" { capabilities = ["delete"] }"#);
    fixture.command(&["delete", SECRET]).env("BAO_TOKEN", token).finish().success();
    assert_eq!(fixture.get("app/db"), Value::Null);
}

#[test]
fn copy_and_move_overwrite_only_on_request() {
    let fixture = with_secret();
    fixture.put("app/db", json!({"password": "second"}));
    assert_eq!(fixture.run(&["copy", SECRET, OTHER, "--all-versions", "--json"]).json()["new_version"], 2);
    fixture.run(&["move", SECRET, OTHER]).failure(1, "overwrite");
    assert_eq!(fixture.run(&["move", SECRET, OTHER, "--overwrite"]).success(), "Wrote version 3.\n");
    assert_eq!((fixture.get("app/db"), fixture.get("app/other")), (Value::Null, json!({"password": "second"})));
}

#[test]
fn list_and_search_print_lines_or_json() {
    let fixture = with_secret();
    fixture.put("app/eu/DB", json!({}));
    assert_eq!(fixture.run(&["list", FOLDER]).success(), "db\neu/\n");
    assert_eq!(fixture.run(&["list", &format!("{FOLDER}none/"), "--json"]).json(), json!([]));
    assert_eq!(fixture.run(&["search", FOLDER]).success(), format!("{SECRET}\n{FOLDER}eu/DB\n"));
    assert_eq!(fixture.run(&["search", FOLDER, "EU", "--json"]).json(), json!([format!("{FOLDER}eu/DB")]));
}

#[test]
fn list_prints_each_page_before_requesting_the_next() {
    let fixture = Fixture::new();
    let names: Vec<_> = (0..1001).map(|number| format!("{number:04}")).collect();
    names.iter().for_each(|name| fixture.put(&format!("app/{name}"), json!({})));
    assert_eq!(fixture.run(&["list", FOLDER, "--json"]).json(), json!(names));

    // The first page meets a closed pipe, which ends the command quietly.
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    fixture.server.clear_requests();
    let output = fixture.command(&["list", FOLDER]).stdout(writer).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    assert_eq!(fixture.server.requests().iter().filter(|request| request.target.contains("/metadata/")).count(), 1);
}

#[test]
fn watch_reports_versions_and_deletions() {
    let fixture = with_secret();
    let mut watch = fixture.command(&["watch", SECRET, "--interval", "1"]).start();
    watch.wait_for("version 1\n");
    fixture.run(&["delete", SECRET]).success();
    watch.wait_for("deleted\n");
    watch.signal(Signal::TERM);
    assert_eq!(watch.wait().stdout, "version 1\nversion 1 deleted\n");
    fixture.command(&["watch", SECRET, "--json"]).start().wait_for(r#""is_deleted":true"#);
}

#[test]
fn terminal_shows_values_only_with_reveal() {
    let fixture = with_secret();
    for arguments in [&["read", KEY][..], &["read", SECRET], &["read", KEY, "--json"], &["read", SECRET, "--json"]] {
        let masked = fixture.command(arguments).on_terminal().wait().success();
        assert!(masked.contains("********") && masked.contains("--reveal") && !masked.contains(MARKER), "{masked}");
        assert!(fixture.command(arguments).arg("--reveal").on_terminal().wait().success().contains(MARKER));
    }
    let table = fixture.command(&["read", SECRET, "--reveal"]).on_terminal().wait().success();
    assert_eq!(table, "KEY       VALUE\r\npassword  marker-value\r\nport      5432\r\n");
}

#[test]
fn terminal_receives_no_control_characters_from_the_server() {
    let odd = "odd\x1b[2J\u{9b}\u{202e}\x07";
    let fixture = Fixture::new();
    fixture.put("app/db", json!({odd: 1, "password": odd}));
    // OpenBao rejects such paths, but a migrated store may have them.
    let lister = mock(move |request| match request {
        _ if request.contains("/sys/") => {
            Some((200, json!({"data": {"path": "secret/", "type": "kv", "options": {"version": "2"}}})))
        }
        _ if request.contains("after=odd") => Some((404, json!({"errors": []}))),
        _ => Some((200, json!({"data": {"keys": [odd]}}))),
    });
    let rejecter = mock(move |_| Some((400, json!({"errors": [odd]}))));
    let commands: [(&str, &[&str]); 6] = [
        (fixture.server.url(), &["read", SECRET]),
        (fixture.server.url(), &["read", SECRET, "--reveal", "--json"]),
        (fixture.server.url(), &["read", KEY, "--reveal"]),
        (&lister, &["list", FOLDER]),
        (&lister, &["list", FOLDER, "--json"]),
        (&rejecter, &["versions", SECRET]),
    ];
    for (url, arguments) in commands {
        let mut command = fixture.command(arguments);
        command.env("BAO_ADDR", url).env("TENANT_ALLOWED_MOUNTS", "secret");
        let screen = command.on_terminal().wait().stdout.replace("\r\n", "");
        assert!(screen.contains("odd") || screen.contains("REQUEST_REJECTED"), "{screen:?}");
        assert!(!screen.contains(|c: char| c.is_control() || c == '\u{202e}'), "{screen:?}");
    }
}

#[test]
fn prompt_hides_and_edits_the_value() {
    let fixture = Fixture::new();
    // Longer than a terminal's own line buffer.
    let long = "x".repeat(5000);
    let mut terminal = fixture.command(&["write", KEY]).on_terminal();
    terminal.wait_for("(hidden): ");
    terminal.type_keys(&format!("wrong\x15{long}ü\x7f!\r"));
    assert_eq!(terminal.wait().success(), "Value of password (hidden): \r\nWrote version 1.\r\n");
    assert_eq!(fixture.get("app/db")["password"], long + "!");
    assert!(terminal.terminal_modes().contains(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG));
}

#[test]
fn abandoned_prompt_restores_the_terminal_and_writes_nothing() {
    let fixture = Fixture::new();
    let usage = (Some(2), None);
    let cases =
        [("half\x03", (None, Some(Signal::INT.as_raw()))), ("\x04", usage), ("a\nb\n", usage), ("\x1b[D\r", usage)];
    for (keys, expected) in cases {
        let mut terminal = fixture.command(&["write", KEY]).on_terminal();
        terminal.wait_for("(hidden): ");
        assert!(!terminal.terminal_modes().contains(LocalModes::ECHO));
        terminal.type_keys(keys);
        let status = terminal.wait().status;
        assert_eq!((status.code(), status.signal()), expected, "{keys:?}");
        assert!(terminal.terminal_modes().contains(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG));
    }
    assert_eq!(fixture.get("app/db"), Value::Null);
}

#[test]
fn prompt_consumes_a_long_paste_so_that_the_shell_never_sees_it() {
    let fixture = Fixture::new();
    let mut terminal = fixture.command(&["write", KEY]).on_terminal();
    terminal.wait_for("(hidden): ");
    terminal.type_keys(&format!("{MARKER}\n").repeat(600));
    let screen = terminal.wait().stdout;
    assert!(screen.contains("several lines") && !screen.contains(MARKER), "{screen}");
}

#[test]
fn destroy_prompts_on_a_terminal() {
    let fixture = with_secret();
    for (typed, is_destroyed) in [("\r", false), ("no\r", false), ("y\r", true)] {
        let mut terminal = fixture.command(&["destroy", SECRET, "1"]).on_terminal();
        terminal.wait_for(&format!("version 1 of {SECRET}? [y/N]"));
        terminal.type_keys(typed);
        assert_eq!(terminal.wait().status.success(), is_destroyed);
        assert_eq!(fixture.get("app/db").is_null(), is_destroyed);
    }
    let printed = fixture.command(&["destroy", SECRET, "1", "--yes"]).on_terminal().wait().success();
    assert!(printed.starts_with("baokit: server ") && printed.lines().count() == 1, "{printed}");
}

#[test]
fn trim_is_rejected_for_a_whole_secret() {
    let fixture = Fixture::new();
    fixture.command(&["write", SECRET, "--trim"]).feed(r#"{"a": "1"}"#).failure(2, "--trim only applies");
    assert_eq!(fixture.get("app/db"), Value::Null);
}

#[test]
fn misplaced_value_is_not_quoted() {
    let fixture = Fixture::new();
    for (arguments, message) in [
        (&["write", KEY, "--hunter2x"][..], "may be a secret"),
        (&["write", KEY, "--fil=hunter2"], "'--file'"),
        (&["import", SECRET, "a=1", "password=hunter2"], "may be a secret"),
        (&["import", SECRET, "password=hunter2", "--format", "dotenv"], "can't be an argument"),
        (&["import", SECRET, "password=hunter2"], "can't be an argument"),
    ] {
        let error = fixture.run(arguments).failure(2, message);
        assert!(!error.contains("hunter2"), "{error}");
    }
    fixture.run(&["read", KEY, "--unknown"]).failure(2, "--unknown");
}

#[test]
fn integer_beyond_64_bits_is_rejected() {
    let fixture = Fixture::new();
    fixture.command(&["write", SECRET]).feed(r#"{"a": 123456789012345678901234567890}"#).failure(2, "2^53");
    assert_eq!(fixture.get("app/db"), Value::Null);
}

#[test]
fn envelope_of_read_json_is_not_stored() {
    let fixture = with_secret();
    for (number, command) in ["write", "rotate --create", "import --format json"].into_iter().enumerate() {
        shell(&fixture, &format!("$0 read --json {SECRET} | $0 {command} secret/copy{number}")).success();
        assert_eq!(fixture.get(&format!("copy{number}")), fixture.get("app/db"), "{command}");
    }
    shell(&fixture, &format!("$0 read --json {SECRET} | $0 patch secret/copy0")).success();
    assert_eq!(fixture.get("copy0"), fixture.get("app/db"));
    let message = shell(&fixture, &format!("$0 read --json {KEY} | $0 write {OTHER}")).failure(2, "one key");
    assert!(!message.contains(MARKER));

    shell(&fixture, &format!("$0 read --json {SECRET}#port | $0 write {OTHER}#port --parse-json")).quiet();
    assert_eq!(fixture.get("app/other"), json!({"port": 5432}));
    shell(&fixture, &format!("$0 read --json {KEY} | $0 write {OTHER}#text")).warning("add --parse-json");
}

#[test]
fn secret_that_only_resembles_the_envelope_is_stored() {
    let fixture = Fixture::new();
    for data in [
        json!({"version": 1, "created_time": "2026-01-01T00:00:00Z", "value": {}, "more": 1}),
        json!({"version": "1", "created_time": "2026-01-01T00:00:00Z", "value": {}}),
        json!({"version": 1, "created_time": "today", "value": "text"}),
    ] {
        fixture.command(&["write", SECRET]).feed(data.to_string()).success();
        assert_eq!(fixture.get("app/db"), data);
    }
}

#[test]
fn write_reports_removed_keys_on_standard_error() {
    let fixture = with_secret();
    let outcome = fixture.command(&["write", SECRET]).feed(r#"{"user": "app"}"#);
    assert!(!outcome.stderr.contains(MARKER) && outcome.stderr.contains(&format!("baokit rollback '{SECRET}' 1")));
    assert_eq!(outcome.warning("removed 2 keys (password, port)"), "Wrote version 2.\n");

    fixture.command(&["write", SECRET]).feed(r#"{"user": "new", "port": 1}"#).quiet();
    fixture.command(&["write", KEY]).feed("value").quiet();
    fixture.command(&["write", SECRET]).feed(r#"{"user": "new", "port": 1}"#).warning("removed 1 key (password)");
}

#[test]
fn write_succeeds_if_the_replaced_version_is_unreadable() {
    let fixture = with_secret();
    fixture.api("POST", "secret/metadata/app/db", json!({"max_versions": 1}));
    assert_eq!(fixture.command(&["write", SECRET]).feed(r#"{"user": "app"}"#).quiet(), "Wrote version 2.\n");
}

#[test]
fn write_and_patch_with_cas_need_the_newest_version() {
    let fixture = with_secret();
    for (command, stale, newest) in [("write", "0", "1"), ("patch", "1", "2")] {
        fixture.command(&[command, KEY, "--cas", stale]).feed("stale").failure(1, "CAS_CONFLICT");
        fixture.command(&[command, KEY, "--cas", newest]).feed(command).quiet();
        assert_eq!(fixture.get("app/db"), json!({"password": command, "port": 5432}));
    }
    fixture.command(&["rotate", KEY, "--cas", "3"]).feed("value").failure(2, "unexpected argument");
}
