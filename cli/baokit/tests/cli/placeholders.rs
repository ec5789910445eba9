//! `{{ URI | filter }}` in env files, variables and templates.

use std::fs;

use rustix::process::Signal;
use serde_json::{Map, Value, json};

use crate::support::{Fixture, Launch, Outcome, wait_until};
use crate::values::{for_all, secrets};

const PASSWORD: &str = "p@ss/w:rd?#%";
const ENCODED: &str = "p%40ss%2Fw%3Ard%3F%23%25";
const URL: &str = "postgres://app:{{ openbao+kv2://secret/db#password | url }}@db/app";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("db", json!({"password": PASSWORD, "port": 5432, "quote": "it's \"a\"\n"}));
    fixture
}

/// Fills a template in which `@` stands for `openbao+kv2://secret/`.
fn inject(fixture: &Fixture, template: &str) -> Outcome {
    fixture.command(&["inject"]).feed(template.replace('@', "openbao+kv2://secret/"))
}

#[test]
fn env_file_is_filled_with_any_quoting() {
    let fixture = fixture();
    fixture.file(".env", format!("A={URL} # comment\nB='{URL}'\nC=\"{URL}\"\nKEPT={URL}\n"));
    let output = fixture.run(&["run", "--env-file=.env", "--literal=KEPT", "printenv", "A", "B", "C", "KEPT"]).quiet();
    assert_eq!(output, format!("postgres://app:{ENCODED}@db/app\n").repeat(3) + URL + "\n");
}

#[test]
fn inherited_variable_is_filled_only_with_render() {
    let fixture = fixture();
    let mut command = fixture.command(&["run", "--render=A", "printenv", "A", "MESSAGE"]);
    let output = command.env("A", URL).env("MESSAGE", format!("Use {URL}")).finish().warning("add --render MESSAGE");
    assert_eq!(output, format!("postgres://app:{ENCODED}@db/app\nUse {URL}\n"));
    // A stranger's text can't stop the start either.
    command.env("MESSAGE", "Fix {{ openbao+kv2://secret/missing | unknown").finish().success();
    command.env_remove("A").finish().failure(2, "--render A: the variable isn't set");
    fixture.run(&["run", "--render=A", "--literal=A", "true"]).failure(2, "remove one");
}

#[test]
fn inject_writes_standard_output_or_a_file() {
    let (fixture, expected) = (fixture(), format!("é\r\npostgres://app:{ENCODED}@db/app"));
    fixture.file("app.tpl", format!("é\r\n{URL}"));
    assert_eq!(fixture.run(&["inject", "app.tpl"]).quiet(), expected);
    let path = fixture.file("app.conf", "old");
    assert_eq!(fixture.run(&["inject", "app.tpl", "-o", "app.conf"]).quiet(), "");
    fixture
        .command(&["inject", "-o", "app.conf"])
        .feed("{{ openbao+kv2://secret/x#y }}")
        .failure(3, "SECRET_NOT_FOUND");
    assert_eq!(fs::read_to_string(path).unwrap(), expected);
    fixture.run(&["inject", "app.tpl", "-o", "./app.tpl"]).failure(2, "would replace the template");
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 2);

    let refused = fixture.command(&["inject", "app.tpl"]).on_terminal().wait();
    assert!(refused.stdout.contains("--reveal") && !refused.stdout.contains(ENCODED), "{refused:?}");
    assert!(fixture.command(&["inject", "app.tpl", "--reveal"]).on_terminal().wait().success().contains(ENCODED));
}

#[test]
fn template_follows_changes_and_is_removed() {
    let fixture = fixture();
    fixture.file("app.tpl", URL);
    let script = "trap 'cat app.conf; exit 0' USR1; cat app.conf; for _ in $(seq 1200); do sleep 0.1; done";
    let arguments = ["run", "--template=app.tpl=app.conf", "--watch", "--interval=1s", "--signal=USR1"];
    let mut process = fixture.command(&arguments).args(["sh", "-c", script]).start();
    process.wait_for(ENCODED);
    fixture.put("db", json!({"password": "two"}));
    assert!(process.wait().quiet().ends_with("postgres://app:two@db/app"));
    fixture.run(&["run", "--template=app.tpl=app.tpl", "true"]).failure(2, "the file exists");
    fixture.run(&["run", "--template=app.tpl", "true"]).failure(2, "IN=OUT");
    assert_eq!(fs::read_dir(fixture.home()).unwrap().count(), 1);
}

#[test]
fn filters_encode_the_value() {
    let cases = [
        ("{{@db#password}}", PASSWORD),
        ("{{\t@db#password|url  }}", ENCODED),
        ("{{ @db#quote | json }}", r#""it's \"a\"\n""#),
        ("{{ @db#quote | shell }}", "'it'\\''s \"a\"\n'"),
        ("{{ @db#port | json }}", "5432"),
        ("{{ @db#port | base64 }}", "NTQzMg=="),
        ("{{ @db#port | base64 | url }}", "NTQzMg%3D%3D"),
        ("{{ @db#port | base64 | base64-decode | json }}", r#""5432""#),
        (r#"{"port":{{ @db#port }}}"#, r#"{"port":5432}"#),
        ("{{{ @db#port }}}", "{5432}"),
        ("[{{ optional:@db#missing }}{{ optional:@missing#key | json }}]", r#"[""]"#),
    ];
    let (templates, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    assert_eq!(inject(&fixture(), &templates.join("\n")).quiet(), expected.join("\n"));
}

#[test]
fn filter_needs_no_braces_or_spaces() {
    let fixture = fixture();
    fixture.put("odd", json!({"a|b": "bar"}));
    let mut command = fixture.command(&[
        "run",
        "--render-all",
        "--file=./c=secret/db#password|url",
        "sh",
        "-c",
        "echo $A $B $(cat c)",
    ]);
    command.env("A", "optional:openbao+kv2://secret/db#password|url").env("B", "openbao+kv2://secret/odd#a|b | json");
    assert_eq!(command.finish().quiet(), format!("{ENCODED} \"bar\" {ENCODED}\n"));
    fixture.run(&["run", "--from=optional:secret/db | json", "true"]).failure(2, "takes no filters");
}

#[test]
fn carriage_returns_of_a_template_stay() {
    assert_eq!(inject(&fixture(), "a\rb {{ @db#port }}\r").quiet(), "a\rb 5432\r");
}

#[test]
fn invalid_placeholder_names_its_line_and_no_value() {
    let fixture = fixture();
    for (template, code, message) in [
        ("{{ @db#password | upper }}", 2, "line 2: the filter is unknown"),
        ("{{ @db#password | }}", 2, "line 2: the filter is unknown"),
        ("{{ @db#password | url | url | url | url }}", 2, "line 2: there are more than 3 filters"),
        ("{{ @db#password }", 2, "line 2: the placeholder isn't closed"),
        ("{{ @db#password } {{ @db#port }}", 2, "line 2: the placeholder isn't closed"),
        ("{{ @db#password | base64-decode }}", 2, "isn't base64"),
        ("{{ @db#missing }}", 3, "db#missing"),
    ] {
        let outcome = inject(&fixture, &format!("{{{{ @db#password }}}}\n{template}"));
        assert_eq!(outcome.stdout, "");
        assert!(!outcome.failure(code, message).contains(PASSWORD));
    }
}

#[test]
fn other_braces_stay() {
    let fixture = fixture();
    let foreign = "{{ .Name }} ${{ secrets.A }} {{#if a}}{{/if}} {{ a/b }} {{ https://a.test/b#c }} {{}} {{ }} }} {{";
    assert_eq!(inject(&fixture, foreign).warning("has no placeholder"), foreign);
}

#[test]
fn malformed_placeholder_is_an_error() {
    let fixture = fixture();
    for (text, advice) in [
        ("{{ secret/db#key }}", "write {{ openbao+kv2://MOUNT/PATH#KEY }}"),
        ("{{secret/db#key|url}}", "write {{ openbao+kv2://MOUNT/PATH#KEY }}"),
        ("{{- openbao+kv2://secret/db#key -}}", "remove the -"),
        ("{{ vault+kv2://secret/db#key }}", "write openbao+kv2://"),
        ("{{ \"openbao+kv2://secret/db#key\" }}", "without the quotes"),
    ] {
        let stderr = inject(&fixture, &format!("# A comment\nkey: {text}")).failure(2, advice);
        assert!(stderr.contains("line 2: INVALID_URI"), "{stderr}");
    }
}

#[test]
fn value_is_never_expanded_again() {
    let (fixture, nested) = (fixture(), format!("{URL} ${{HOME}}"));
    fixture.put("app", json!({"text": nested, "uri": "openbao+kv2://secret/db#password", "open": "{{"}));
    assert_eq!(inject(&fixture, "{{ @app#text }}").quiet(), nested);
    assert_eq!(inject(&fixture, "{{ @app#open }} @db#port }}").success(), "{{ openbao+kv2://secret/db#port }}");
    fixture.file(".env", "A={{ openbao+kv2://secret/app#text }}\nB={{ openbao+kv2://secret/app#uri }}");
    let output = fixture.run(&[
        "run",
        "--env-file=.env",
        "--expand",
        "--from=secret/app",
        "--literal=URI",
        "printenv",
        "A",
        "TEXT",
        "B",
    ]);
    assert_eq!(output.warning("holds a reference"), format!("{nested}\n{nested}\nopenbao+kv2://secret/db#password\n"));
}

#[test]
fn fields_of_a_lease_come_from_one_generation() {
    let fixture = fixture();
    fixture.add_database("3s");
    let role = "openbao+database://database/app";
    let pair = format!("{{{{ {role}#username }}}}:{{{{ {role}#password }}}}");
    fixture.file("app.tpl", &pair);
    fixture.file(".env", format!("PAIR={pair}\nNAME={role}#username"));
    let script = r#"echo "$PAIR $(cat app.conf) $NAME:$DB_PASSWORD"; exec sleep 120"#;
    let mut command = fixture.command(&["run", "--env-file=.env", "--template=app.tpl=app.conf"]);
    let mut process = command.arg(format!("--from=DB_={role}")).args(["sh", "-c", script]).start();
    wait_until("the lease is replaced", || process.output().lines().filter(|it| !it.starts_with("baokit")).count() > 1);
    process.signal(Signal::TERM);
    let output = process.wait().stdout;
    let starts: Vec<Vec<_>> = output.lines().map(|line| line.split(' ').collect()).collect();
    // A start that was stopped before `cat` ended has an empty word.
    assert!(starts.iter().all(|words| words.iter().all(|word| [words[0], ""].contains(word))), "{output}");
    assert_ne!(starts[0], starts[1]);
}

#[test]
fn inject_leaves_its_lease_valid_unless_it_fails() {
    let fixture = fixture();
    fixture.add_database("1h");
    let template = "{{ openbao+database://database/app#username }} {{ openbao+database://database/app#password }}";
    assert_eq!(inject(&fixture, template).warning("database/app expires at").split(' ').count(), 2);
    assert_eq!(fixture.leases(), [1, 0]);
    fixture.command(&["inject", "-o", "missing/app.conf"]).feed(template).failure(1, "missing/app.conf");
    assert_eq!(fixture.leases(), [2, 1]);
}

#[test]
fn limits_are_enforced() {
    let fixture = fixture();
    fixture.put("big", json!({"key": "x".repeat(512 * 1024)}));
    inject(&fixture, &"{{@db#port}}".repeat(100_001)).failure(2, "more than 100000 placeholders");
    inject(&fixture, &"{{@big#key}}".repeat(513)).failure(2, "longer than 256 MiB");
    fs::File::create(fixture.home().join("big.tpl")).unwrap().set_len((64 << 20) + 1).unwrap();
    fixture.run(&["inject", "big.tpl"]).failure(2, "longer than 64 MiB");
    fixture.run(&["inject", "/dev/zero"]).failure(2, "longer than 64 MiB");
}

#[test]
fn any_value_survives_each_filter() {
    let fixture = Fixture::new();
    for_all(5, secrets(), |data| {
        fixture.put("app", data.clone().into());
        let values: Vec<_> = data.values().map(|value| value.as_str().unwrap()).collect();
        // `$` stands for each key's URI.
        let fill = |line: &str, separator| {
            let lines: Vec<_> = data.keys().map(|key| line.replace('$', &format!("@app#{key}"))).collect();
            inject(&fixture, &lines.join(separator)).quiet()
        };
        let each = |output: String| output.split_terminator('\0').map(str::to_owned).collect::<Vec<_>>();

        // Python's parser, which shares no code with the encoder.
        let parse_urls = r#"
import sys, urllib.parse as p
for line in sys.stdin.read().split("\n"):
    url = p.urlsplit(line)
    ((name, query),) = p.parse_qsl(url.query, keep_blank_values=True)
    (value,) = {query, *map(p.unquote, [url.username, url.password, url.path[1:], url.fragment])}
    assert (url.hostname, name) == ("db", "q")
    sys.stdout.buffer.write(value.encode() + b"\0")"#;
        let urls = fill("postgres://{{$|url}}:{{$|url}}\u{1}db/{{$|url}}?q={{$|url}}#{{$|url}}", "\n");
        let parsed = fixture.program("python3").args(["-c", parse_urls]).feed(urls.replace('\u{1}', "@"));
        assert_eq!(each(parsed.success()), values);

        let json: Value = serde_json::from_str(&format!("[{}]", fill("{{ $ | json }}", ","))).unwrap();
        assert_eq!(json, json!(values));
        let whole: Map<_, _> = serde_json::from_str(&inject(&fixture, "{{ @app | json }}").quiet()).unwrap();
        assert_eq!(whole, data);

        let script = fill(r"printf '%s\0' {{ $ | shell }}", "\n");
        for shell in ["sh", "bash"] {
            assert_eq!(each(fixture.program(shell).feed(&script).quiet()), values, "{shell}");
        }
        assert!(!fixture.home().join("executed").exists());

        let decoded = fixture.program("base64").arg("-d").feed(fill("{{ $ | base64 }}AA==", "\n"));
        assert_eq!(each(decoded.success()), values);
        assert_eq!(fill("{{ $ | base64 | base64-decode }}", "\n"), values.join("\n"));
    });
}
