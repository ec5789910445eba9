//! `${NAME}` in dotenv files, which `run` and `import` expand alike without `--expand`.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Outcome};

const REFERENCE: &str = "openbao+kv2://secret/db#password";

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("db", json!({"password": "s3cr3t"}));
    fixture
}

/// Runs `printenv B` with the env file `text`. `STAGE` is inherited.
fn run(fixture: &Fixture, text: &str) -> Outcome {
    fixture.file(".env", text);
    fixture.command(&["run", "--env-file=.env", "printenv", "B"]).env("STAGE", "prod").finish()
}

fn import(fixture: &Fixture, text: &str) -> Outcome {
    fixture.command(&["import", "secret/app", "--format=dotenv", "--replace"]).env("STAGE", "prod").feed(text)
}

/// Asserts the value that both commands give `B`, and whether they warn that it keeps `${A}`.
#[track_caller]
fn assert_value(fixture: &Fixture, text: &str, expected: &str, warns: bool) {
    let (ran, imported) = (run(fixture, text), import(fixture, text));
    for outcome in [&ran, &imported] {
        assert_eq!(outcome.stderr.contains("warning"), warns, "{text}: {outcome:?}");
        assert_eq!(outcome.stderr.contains("B keeps ${A} as it is"), warns, "{text}: {outcome:?}");
        assert!(!outcome.stderr.contains("marker"), "{outcome:?}");
    }
    imported.success();
    assert_eq!(ran.success(), format!("{expected}\n"), "{text}");
    assert_eq!(fixture.get("app")["B"], expected, "{text}");
}

#[test]
fn name_of_an_earlier_line_is_expanded() {
    let fixture = fixture();
    for (text, expected) in [
        ("A=marker\nB=${A}", "marker"),
        ("export A='a b' # comment\r\nB=\"é\\t${A}${A} \\${A}\"\r\n", "é\ta ba b ${A}"),
        ("A=1\nC=${A}2\nB=${C}3", "123"),
        ("A=1\nE=\nB=${A:-x}${E:-y}${E}", "1y"),
        ("A=1\nC='${A}'\nB=${C}", "${A}"),
        ("A=1\nB=${STAGE}${A}${UNSET:-x}${UNSET:?}$A${", "${STAGE}1${UNSET:-x}${UNSET:?}$A${"),
        ("A=1\nB='${A}'", "${A}"),
    ] {
        assert_value(&fixture, text, expected, false);
    }
}

#[test]
fn other_name_of_the_file_stays_with_a_warning() {
    let fixture = fixture();
    for (text, expected) in [
        ("B=marker${A}\nA=1", "marker${A}"),
        ("C=2\nB=${C}${A}\nA=1", "2${A}"),
        ("A=${UNSET:-x}\nB=${A}/y", "${A}/y"),
        ("A=1\nB=${A:?missing}", "${A:?missing}"),
        ("A=1\nB=$${A}", "$${A}"),
        ("A=1\nB=${UNSET:-${A}}", "${UNSET:-${A}}"),
    ] {
        assert_value(&fixture, text, expected, true);
    }
}

#[test]
fn name_inside_a_reference_needs_the_flag() {
    let fixture = fixture();
    fixture.put("$%7BA%7D", json!({"password": "kept"}));
    let uri = "openbao+kv2://secret/${A}#password";
    for (value, resolved, stored) in [
        (uri.to_owned(), "kept\n", uri.to_owned()),
        (format!("${{A}}:{{{{ {uri} }}}}:${{A}}"), "db:kept:db\n", format!("db:{{{{ {uri} }}}}:db")),
    ] {
        let text = format!("A=db\nB=\"{value}\"");
        assert_eq!(run(&fixture, &text).warning("B keeps ${A} as it is: add --expand"), resolved);
        import(&fixture, &text).warning("B keeps ${A} as it is");
        assert_eq!(fixture.get("app")["B"], stored);
    }
}

#[test]
fn name_that_holds_a_reference_is_an_error() {
    let fixture = fixture();
    for (value, uri) in [(REFERENCE.to_owned(), REFERENCE), (format!("marker{{{{ {REFERENCE} }}}}"), "URI")] {
        let text = format!("A='{value}'\nB=marker${{A}}");
        let message = format!("line 2: B: ${{A}} refers to a secret: write {{{{ {uri} }}}} instead");
        for outcome in [run(&fixture, &text), import(&fixture, &text)] {
            assert!(!outcome.failure(2, &message).contains("marker"));
        }
    }
    assert_eq!(fixture.get("app"), Value::Null);
}

#[test]
fn earlier_file_counts_and_an_inherited_value_does_not() {
    let fixture = fixture();
    fixture.file("first.env", "A=1");
    fixture.file("second.env", "B=${A}");
    assert_eq!(fixture.run(&["run", "--env-file=first.env", "--env-file=second.env", "printenv", "B"]).quiet(), "1\n");
    assert_eq!(run(&fixture, "STAGE=dev\nSTAGE\nB=${STAGE}").warning("add --expand"), "${STAGE}\n");
}

#[test]
fn later_file_may_replace_a_name_with_a_secret_if_it_replaces_its_uses_too() {
    let fixture = Fixture::new();
    fixture.put("db", json!({"password": "real"}));
    let uri = "openbao+kv2://secret/db#password";
    fixture.file("second.env", format!("A='{uri}'\nB='x{{{{ {uri} }}}}'"));
    let run = |first: &str| {
        fixture.file("first.env", first);
        fixture.run(&["run", "--env-file=first.env", "--env-file=second.env", "printenv", "B"])
    };
    assert_eq!(run("A=dev\nB=x${A}").quiet(), "xreal\n");
    run("A=dev\nB=x${A}\nC=${A}").failure(2, "${A} refers to a secret");
}

#[test]
fn expansion_is_limited() {
    let fixture = fixture();
    let lines = (0..40).map(|index| format!("V{}=${{V{index}}}${{V{index}}}\n", index + 1));
    let text = format!("V0=marker\n{}", lines.collect::<String>());
    for outcome in [run(&fixture, &text), import(&fixture, &text)] {
        assert!(!outcome.failure(2, "more than 16 MiB").contains("marker"));
    }
}
