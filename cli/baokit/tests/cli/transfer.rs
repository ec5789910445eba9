//! `export`, `import` and `--seed`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;

use rustix::process::Signal;
use serde_json::{Map, Value, json};

use crate::support::{BINARY, Fixture, Launch};
use crate::values::{AWKWARD, for_all, secrets};

const APP: &str = "openbao+kv2://secret/app";
const FOLDER: &str = "openbao+kv2://secret/app/";
const COPY: &str = "openbao+kv2://secret/copy/";
const FORMATS: [&str; 4] = ["dotenv", "shell", "json", "yaml"];

fn version(fixture: &Fixture, path: &str) -> Value {
    fixture.api("GET", &format!("secret/metadata/{path}"), Value::Null)["data"]["current_version"].clone()
}

#[test]
fn any_string_survives_every_format() {
    let fixture = Fixture::new();
    for_all(10, secrets(), |data| {
        fixture.put("app", data.clone().into());
        for format in FORMATS {
            fixture.put("copy", json!({}));
            let text = fixture.run(&["export", APP, "--format", format]).success();
            fixture.command(&["import", "openbao+kv2://secret/copy", "--format", format]).feed(text).success();
            assert_eq!(fixture.get("copy").as_object(), Some(&data), "{format}");
        }
    });
}

#[test]
fn eval_sets_exact_values_and_executes_nothing() {
    let fixture = Fixture::new();
    for_all(10, secrets(), |data| {
        fixture.put("app", data.clone().into());
        let script = format!(r#"eval "$("$0" export --format shell {APP})" && exec env -0"#);
        for (shell, locale) in [("sh", "C"), ("bash", "C"), ("bash", "C.UTF-8")] {
            let output = fixture.program(shell).env("LC_ALL", locale).args(["-c", &script, BINARY]).finish().success();
            let variables = output.split('\0').filter_map(|variable| variable.split_once('='));
            let found: Map<_, _> =
                variables.filter(|(name, _)| name.starts_with(['K', 'X'])).map(|(k, v)| (k.into(), v.into())).collect();
            assert_eq!(found, data, "{shell}");
            assert!(!fixture.home().join("executed").exists());
        }
    });
}

#[test]
fn folder_keeps_paths_keys_and_types_in_json_and_yaml() {
    let fixture = Fixture::new();
    let mut typed =
        json!({"n": 5432, "f": 1.5e-9, "big": 1e300, "b": false, "z": null, "nul": "\0", "o": {"<<": [1, "2"]}});
    typed["k".repeat(2000)] = "long".into();
    typed.as_object_mut().unwrap().extend(AWKWARD.iter().map(|key| ((*key).to_owned(), json!("v"))));
    let secrets = [("db", typed), ("db/main", json!({})), ("a%20b/c%23d%3F%2541/%C3%A9", json!({"k": "v"}))];
    for (path, data) in &secrets {
        fixture.put(&format!("app/{path}"), data.clone());
    }
    fixture.put("app/deleted", json!({"k": "v"}));
    fixture.api("DELETE", "secret/data/app/deleted", Value::Null);
    for file in ["app.json", "app.yml"] {
        fixture.run(&["export", FOLDER, "--output", file]).failure(0, "deleted secrets skipped: 1");
        fixture.run(&["import", &format!("{COPY}{file}/"), file]).failure(0, "wrote 3 of 3 secrets");
        for (path, _) in &secrets {
            assert_eq!(fixture.get(&format!("copy/{file}/{path}")), fixture.get(&format!("app/{path}")), "{file}");
        }
    }
}

#[test]
fn folder_with_several_pages_is_complete() {
    let fixture = Fixture::new();
    let secrets: Map<_, _> = (0..1100).map(|n| (format!("s{n}"), json!({"n": n}))).collect();
    fixture.file("seed.json", Value::from(secrets.clone()).to_string());
    let exported = fixture.run(&["--dev", "--seed", "seed.json", "export", "openbao+kv2://secret/"]).json();
    assert_eq!(exported, Value::from(secrets));
}

#[test]
fn seed_reads_yaml_and_keeps_spellings() {
    let fixture = Fixture::new();
    fixture.file("seed.yaml", "app:\n  pin: 007\n  country: NO\n  port: 80\n");
    let exported = fixture.run(&["--dev", "--seed", "seed.yaml", "export", APP]).json();
    assert_eq!(exported, json!({"pin": "007", "country": "NO", "port": 80}));
    fixture.run(&["--dev", "--seed", "seed.env", "export", APP]).failure(2, "--seed needs");
}

#[test]
fn yaml_may_have_many_aliases_but_not_expand_without_limit() {
    let fixture = Fixture::new();
    let aliases = (0..100).map(|number| format!("key{number}: *shared\n"));
    fixture.file("aliases.yaml", format!("first: &shared value\n{}", aliases.collect::<Vec<_>>().concat()));
    fixture.run(&["import", APP, "aliases.yaml"]).success();
    assert_eq!(fixture.get("app")["key99"], "value");

    let levels = (1..30).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}, *a{0}]\n", level - 1));
    fixture.file("bomb.yaml", format!("a0: &a0 [value]\n{}", levels.collect::<Vec<_>>().concat()));
    fixture.run(&["import", "secret/bomb", "bomb.yaml"]).failure(2, "too large once expanded");
}

#[test]
fn variables_return_to_the_keys_they_came_from() {
    let fixture = Fixture::new();
    fixture.put("app/db/main", json!({"pass-word": "old", "port": 5432}));
    let text = fixture.run(&["export", FOLDER, "--format", "dotenv", "--prefix", "MY_"]).success();
    assert_eq!(text, "MY_DB_MAIN_PASS_WORD=old\nMY_DB_MAIN_PORT=5432\n");
    let import = |uri, text: &str| fixture.command(&["import", uri, "--format=dotenv", "--prefix=MY_"]).feed(text);
    import(FOLDER, &text.replace("old", "new")).success();
    import(FOLDER, "MY_OTHER=1").failure(2, "MY_OTHER matches no existing key");
    import(FOLDER, "OTHER=1").failure(2, "--prefix");
    assert_eq!(fixture.get("app/db/main"), json!({"pass-word": "new", "port": 5432}));

    import("openbao+kv2://secret/app/db/main", "MY_PASS_WORD=newer\nMY_HOST=h").success();
    assert_eq!(fixture.get("app/db/main"), json!({"pass-word": "newer", "port": 5432, "HOST": "h"}));
    fixture.put("app/db", json!({"main_port": 1}));
    import(FOLDER, &text).failure(2, "matches both db/main_port and db/main/port");
}

#[test]
fn unsafe_variable_fails_without_output() {
    let fixture = Fixture::new();
    fixture.put("app/a", json!({"fine": "hunter2"}));
    for (data, message) in [
        (json!({"a b": "hunter2"}), "isn't a valid variable name"),
        (json!({"x": "hunter2\0"}), "NUL"),
        (json!({"x-y": "hunter2", "x_y": "hunter2"}), "would both set LD_X_Y"),
    ] {
        fixture.put("app/ld", data);
        for format in ["shell", "dotenv"] {
            let outcome = fixture.run(&["export", FOLDER, "--format", format, "--allow=LD_X", "--allow=LD_X_Y"]);
            assert_eq!(outcome.stdout, "");
            assert!(!outcome.failure(2, message).contains("hunter2"));
        }
    }
    for name in ["PATH", "LD_PRELOAD", "PROMPT_COMMAND", "OPTIND", "UID", "BAO_ADDR"] {
        fixture.put("app", json!({name.to_lowercase(): "1"}));
        fixture.run(&["export", APP, "--format=shell"]).failure(2, &format!("--allow {name}"));
        assert_eq!(
            fixture.run(&["export", APP, "--format=shell", "--allow", name]).success(),
            format!("export {name}='1'\n")
        );
    }
}

#[test]
fn output_file_is_private_and_survives_a_failed_export() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"a": "1"}));
    let file = fixture.file(".env.local", "old");
    fixture.run(&["export", APP, "-o", ".env.local"]).success();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    fixture.run(&["export", COPY, "-o", ".env.local"]).failure(3, "the folder has no secrets");
    fixture.run(&["export", "openbao+kv2://secret/copy", "-o", ".env.local"]).failure(3, "end the path with a slash");
    fixture.run(&["export", APP, "-o", "app.txt"]).failure(2, "--format");
    fixture.run(&["export", APP, "-o", ".", "--format=json"]).failure(1, "isn't a regular file");
    assert_eq!(fs::read_to_string(file).unwrap(), "A=1\n");
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 1);
}

#[test]
fn interrupted_export_removes_its_temporary_file() {
    let fixture = Fixture::new();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let files = || fs::read_dir(fixture.home()).unwrap().count();
    for (actions, signals, code) in [
        ("--default-signal", &[Signal::HUP][..], 129),
        ("--default-signal", &[Signal::INT], 130),
        ("--default-signal", &[Signal::QUIT], 131),
        ("--default-signal", &[Signal::TERM], 143),
        ("--ignore-signal=HUP", &[Signal::HUP, Signal::TERM], 143),
    ] {
        let mut command = fixture.program("env");
        command.args([actions, BINARY, "export", APP, "-o", "app.json"]);
        command.env("BAO_ADDR", format!("http://{}", silent.local_addr().unwrap()));
        let mut process = command.env("TENANT_ID", "test").env("TENANT_ALLOWED_MOUNTS", "secret").start();
        crate::support::wait_until("the temporary file exists", || files() == 1);
        signals.iter().for_each(|signal| process.signal(*signal));
        let outcome = process.wait();
        // It dies of SIGINT, so that a script stops too.
        let expected = if code == 130 { (None, Some(Signal::INT.as_raw())) } else { (Some(code), None) };
        assert_eq!((outcome.status.code(), outcome.status.signal()), expected);
        assert!(outcome.stderr.contains("interrupted"), "{outcome:?}");
        assert_eq!(files(), 0);
    }
}

#[test]
fn terminal_shows_progress_and_no_values_without_reveal() {
    let fixture = Fixture::new();
    fixture.put("app/db", json!({"password": "hunter2"}));
    let run = |arguments: &[&str]| fixture.command(arguments).env("TERM", "xterm").on_terminal().wait();
    let refused = run(&["export", FOLDER]);
    assert!(refused.status.code() == Some(2) && refused.stdout.contains("--reveal"), "{refused:?}");
    assert!(run(&["export", FOLDER, "--reveal"]).success().contains("hunter2"));
    let exported = run(&["export", FOLDER, "-o", "app.json"]).success();
    let imported = run(&["import", COPY, "app.json"]).success();
    assert!(exported.contains("Exporting 1 secrets"), "the total is unknown, so there is no bar: {exported:?}");
    assert!(exported.contains("Exporting") && imported.contains("Writing"), "{exported:?} {imported:?}");
    assert!(![refused.stdout, exported, imported].concat().contains("hunter2"));
}

#[test]
fn import_merges_previews_and_skips_unchanged_secrets() {
    let fixture = Fixture::new();
    fixture.put("app/db", json!({"kept": "1", "changed": "old", "same": 1}));
    fixture.put("app/deleted", json!({"old": "1"}));
    fixture.api("DELETE", "secret/data/app/deleted", Value::Null);
    fixture
        .file("in.json", r#"{"db": {"added": "hunter2", "changed": "hunter2", "same": 1.0}, "deleted": {"k": "v"}}"#);
    assert_eq!(
        fixture.run(&["import", FOLDER, "in.json", "--dry-run", "--replace"]).success(),
        format!("+ {FOLDER}db#added\n~ {FOLDER}db#changed\n- {FOLDER}db#kept\n+ {FOLDER}deleted#k\n")
    );
    assert_eq!(version(&fixture, "app/db"), 1);

    for summary in ["wrote 2 of 2", "wrote 0 of 2"] {
        fixture.run(&["import", FOLDER, "in.json"]).failure(0, summary);
        assert_eq!(fixture.get("app/db")["kept"], "1");
        assert_eq!(fixture.get("app/deleted"), json!({"k": "v"}));
        assert_eq!(version(&fixture, "app/db"), 2);
    }
    fixture.run(&["import", FOLDER, "in.json", "--replace"]).failure(0, "1 removed");
    assert_eq!(fixture.get("app/db").get("kept"), None);
}

#[test]
fn concurrent_imports_lose_no_key_silently() {
    let fixture = Fixture::new();
    let start = |key: &str| {
        let secrets: Map<_, _> = (0..50).map(|n| (format!("s{n}"), json!({key: "v"}))).collect();
        fixture.file(key, Value::from(secrets).to_string());
        fixture.command(&["import", FOLDER, key]).start()
    };
    let keys = ["a.json", "b.json", "c.json"];
    let outcomes = keys.map(start).map(|mut process| process.wait());
    for (key, outcome) in keys.into_iter().zip(outcomes) {
        if !outcome.status.success() {
            outcome.failure(1, "was changed during the import");
            fixture.run(&["import", FOLDER, key]).success();
        }
    }
    for path in (0..50).map(|n| format!("app/s{n}")) {
        assert_eq!(fixture.get(&path), json!({"a.json": "v", "b.json": "v", "c.json": "v"}));
        assert_eq!(version(&fixture, &path), 3);
    }
}

#[test]
fn env_files_as_people_save_them_give_the_same_secret() {
    let fixture = Fixture::new();
    let clean = "# settings\nexport A='é #1'\n\nB=\"one  \ntwo\" # note\nC=3\nD=\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| format!("\u{feff}{clean}").encode_utf16().flat_map(bytes).collect();
    let variants: [Vec<u8>; 6] = [
        clean.trim_end().into(),
        clean.replace('\n', "\r\n").into(),
        clean.replace('\n', "\r").into(),
        format!("\u{feff}{clean}").into(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
    ];
    for (bytes, format) in variants.iter().flat_map(|bytes| [(bytes, "dotenv"), (bytes, "shell")]) {
        fixture.put("app", json!({}));
        fixture.command(&["import", APP, "--format", format]).feed(bytes).success();
        assert_eq!(fixture.get("app"), json!({"A": "é #1", "B": "one  \ntwo", "C": "3", "D": ""}), "{bytes:?}");
    }
}

#[test]
fn invalid_input_writes_nothing_and_quotes_no_value() {
    let fixture = Fixture::new();
    for (uri, format, text, message) in [
        (APP, "dotenv", "A=1\nhunter2", "line 2: there is no ="),
        (APP, "dotenv", "A=1\nB='hunter2", "line 2: the value's opening quote"),
        (APP, "dotenv", "A=1\nA=hunter2", "line 2: A is set a second time"),
        (
            APP,
            "dotenv",
            "KEY=AAAAfirstlineOfSixtyCharactersAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\nMIIEhunter2line==",
            "line 2: this looks like the end",
        ),
        (
            APP,
            "dotenv",
            "KEY=AAAAfirstlineOfSixtyCharactersAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\r\nMIIEhunter2line=\r\n",
            "line 2: this looks like the end",
        ),
        (
            APP,
            "shell",
            "export KEY=AAAAfirstlineOfSixtyCharactersAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\nhunter2==",
            "line 2: this looks like the end",
        ),
        (APP, "json", "{\"a\": 1,\n\"b\": 123456789012345678901234567890}", "line 2: OpenBao can't store"),
        (APP, "json", r#"{"a\\":[-9223372036854775809]}"#, "2^53"),
        (APP, "dotenv", "", "no variables"),
        (APP, "shell", "A=1\nB=\"$(hunter2)\"", "line 2: the value isn't literal"),
        (APP, "shell", "A=1\nB=1 hunter2", "line 2: the value isn't literal"),
        (APP, "json", "{\"a\": 1,\n\"a\": \"hunter2\"}", "the same key twice at line 2"),
        (APP, "json", "{\"a\":\nhunter2}", "line 2"),
        (APP, "json", "\"hunter2\"", "must be a map"),
        (APP, "yaml", "a: 1\nb: *hunter2", "line 2"),
        (APP, "yaml", "a: 1\nb: !hunter2", "line 2"),
        (FOLDER, "yaml", "a: {k: v}\n] The export failed and is incomplete.\n", "line 2"),
        (FOLDER, "yaml", "a: {k: v}\nb: hunter2", "isn't a map"),
        (FOLDER, "json", r#"{"a": {}, "b/../c": {"k": "hunter2"}}"#, "ILLEGAL_SEGMENT"),
        (FOLDER, "json", r#"{"a": {}, "b": {"k": 9007199254740993}}"#, "2^53"),
        ("openbao+kv2://secret/app?version=1", "json", "{}", "remove ?version="),
        ("openbao+kv2://secret/app#key", "json", "{}", "is one key"),
    ] {
        let error = fixture.command(&["import", uri, "--format", format]).feed(text).failure(2, message);
        assert!(!error.contains("hunter2"), "{error}");
    }
    assert_eq!([fixture.get("app"), fixture.get("app/a")], [Value::Null, Value::Null]);
}

#[test]
fn folder_is_copied_through_a_secrets_api() {
    let fixture = Fixture::new();
    fixture.put("app/db/main", json!({"password": "new"}));
    fixture.put("app/api", json!({"token": "1"}));
    fixture.put("copy/db/main", json!({"password": "old", "kept": "1"}));
    let url = crate::connection::secrets_api(&fixture);
    let run = |arguments: &[&str]| {
        fixture.command(arguments).args(["--secrets-api", &url]).env("BAOKIT_ACCESS_TOKEN", "access").finish()
    };
    run(&["export", FOLDER, "-o", "app.yaml"]).success();
    run(&["import", COPY, "app.yaml"]).failure(0, "wrote 2 of 2");
    run(&["import", COPY, "app.yaml"]).failure(0, "wrote 0 of 2");
    assert_eq!(fixture.get("copy/db/main"), json!({"password": "new", "kept": "1"}));
    assert_eq!(fixture.get("copy/api"), json!({"token": "1"}));
}

#[test]
fn empty_variable_after_a_short_word_or_a_hex_key_is_accepted() {
    let fixture = Fixture::new();
    for word in ["MyApplication", &"0f".repeat(32)] {
        fixture.command(&["import", APP, "--format=dotenv"]).feed(format!("Jwt__Key={word}\nJwt__Secret=\n")).success();
        assert_eq!(fixture.get("app"), json!({"Jwt__Key": word, "Jwt__Secret": ""}));
    }
}

#[test]
fn empty_variables_and_quoted_base64_are_accepted() {
    let fixture = Fixture::new();
    let start = "AAAAfirstline".repeat(5);
    let text = format!("A={start}\nDEBUG=\nB={start}\nlogLevel=\nC={start}\ns3Url=''\nD='\nE={start}\nQQ==\n'");
    fixture.command(&["import", APP, "--format=dotenv"]).feed(text).success();
    let stored = fixture.get("app");
    assert_eq!([&stored["DEBUG"], &stored["logLevel"], &stored["s3Url"]], [""; 3]);
    assert_eq!(stored["D"], format!("\nE={start}\nQQ==\n"));

    fixture.put("app", json!({"A": start, "B": "="}));
    fixture.run(&["export", APP, "-o", ".env"]).success();
    fixture.run(&["import", APP, ".env"]).failure(0, "wrote 0 of 1");
}

#[test]
fn long_digit_strings_and_large_floats_are_kept() {
    let fixture = Fixture::new();
    let digits = "123456789012345678901234567890";
    let data = json!({"quoted": format!("\", {digits} "), "float": 1e30});
    fixture.command(&["import", APP, "--format=json"]).feed(data.to_string()).success();
    assert_eq!(fixture.get("app"), data);
    fixture.command(&["import", APP, "--format=yaml"]).feed(format!("yaml: {digits}")).success();
    assert_eq!(fixture.get("app")["yaml"], digits);
}

#[test]
fn import_reports_keys_as_json() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"b": "old", "c": "old"}));
    fixture.file("in.json", r#"{"a": "new", "b": "new"}"#);
    let import = || fixture.command(&["import", APP, "in.json", "--replace", "--json"]);
    let report = json!([{"uri": APP, "added": ["a"], "changed": ["b"], "removed": ["c"]}]);
    assert_eq!(import().arg("--dry-run").finish().json(), report);
    assert_eq!(import().finish().json(), report);
    assert_eq!(import().finish().json(), json!([]));
}

#[test]
fn export_resets_the_mode_of_a_file_and_inject_keeps_it() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "value"}));
    fixture.file("template", "{{ openbao+kv2://secret/app#key }}");
    for (arguments, mode) in [(["export", APP], 0o600), (["inject", "template"], 0o640)] {
        let file = fixture.file("out.json", "old");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        fixture.command(&arguments).args(["-o", "out.json"]).finish().quiet();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, mode);
    }
}
