//! `-` and paths such as `/dev/stdout` in file arguments.

use std::fs;

use serde_json::json;

use crate::support::{BINARY, Fixture, Launch};

const TEMPLATE: &str = "KEY={{ openbao+kv2://secret/app#key }}\n";
const WRITERS: [&[&str]; 2] = [&["export", "secret/app", "--format=dotenv"], &["inject", "app.tpl"]];

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.file("app.tpl", TEMPLATE);
    fixture
}

#[test]
fn dash_is_standard_output() {
    let fixture = fixture();
    for writer in WRITERS {
        assert_eq!(fixture.command(writer).args(["-o", "-"]).finish().quiet(), "KEY=one\n");
        for path in ["-", "/dev/stderr"] {
            let shown = |flags: &[&str]| fixture.command(writer).args(["-o", path]).args(flags).on_terminal().wait();
            assert_eq!(shown(&[]).status.code(), Some(2));
            assert_eq!(shown(&["--reveal"]).success(), "KEY=one\r\n");
        }
        fixture.command(writer).args(["-o", "file", "--reveal"]).finish().failure(2, "--reveal");
    }
    assert_eq!(fixture.run(&["export", "secret/app", "-o", "-"]).json(), json!({"key": "one"}));
    fixture.run(&["inject", "app.tpl", "-o", "-", "--file-mode=600"]).failure(2, "name a file");
    fixture.run(&["run", "--template=app.tpl=-", "true"]).failure(2, "baokit inject");
    assert!(!fixture.home().join("-").exists());
}

#[test]
fn dash_is_standard_input() {
    let fixture = fixture();
    let feed = |line: &str, input: &str| fixture.command(&[]).args(line.split(' ')).feed(input);
    assert_eq!(feed("run --env-file - printenv KEY", TEMPLATE).quiet(), "one\n");
    assert_eq!(feed("run --template -=out cat out", TEMPLATE).quiet(), "KEY=one\n");
    feed("run --env-file - --template -=out true", TEMPLATE).failure(2, "only once");
    for seed in [r#"{"a": {"b": "c"}}"#, "a:\n  b: c\n"] {
        assert_eq!(feed("--dev --seed - read secret/a#b", seed).quiet(), "c");
    }
    feed("write secret/app#key --file -", "two").success();
    assert_eq!(fixture.get("app"), json!({"key": "two"}));
    let mut doctor = fixture.command(&["doctor", "--env-file", "-"]);
    let report = doctor.env_remove("BAO_ADDR").feed("SECRETS_API_REQUIRE_AUTH=true\n");
    assert!(report.stdout.contains("/dev/stdin") && !report.stdout.contains("AUTH_OFF"), "{report:?}");
}

#[test]
fn path_of_a_stream_does_not_replace_the_log() {
    let fixture = fixture();
    std::os::unix::fs::symlink("/dev/stdout", fixture.home().join("link")).unwrap();
    for writer in WRITERS {
        for target in ["/dev/stdout >>log", "link >>log", "/dev/stderr 2>>log", "/dev/fd/7 7>>log"] {
            let (log, script) = (fixture.file("log", "earlier\n"), format!(r#""$0" "$@" -o {target}"#));
            fixture.program("sh").args(["-c", &script, BINARY]).args(writer).finish().quiet();
            assert_eq!(fs::read_to_string(log).unwrap(), "earlier\nKEY=one\n", "{target}");
        }
    }
}
