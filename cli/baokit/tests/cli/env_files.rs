//! The lines of env files, and `--expand`.

use serde_json::json;

use crate::support::{Fixture, Launch, Outcome};

/// Loads `text`, and runs `arguments`. `STAGE` is `prod`, and `INHERITED` is a reference.
fn run(text: &str, arguments: &[&str]) -> Outcome {
    let fixture = Fixture::new();
    fixture.put("prod/db", json!({"password": "s3cr3t"}));
    fixture.put("a%20b%23c/db", json!({"password": "escaped"}));
    fixture.file(".env", text);
    let mut command = fixture.command(&["run", "--env-file=.env", "--render=INHERITED"]);
    command.args(arguments).env("STAGE", "prod").env("INHERITED", "openbao+kv2://secret/prod/db#password").finish()
}

#[test]
fn names_may_have_dots_and_dashes() {
    let text = "discovery.type=x\nmy-key=1\ndb.password=openbao+kv2://secret/prod/db#password";
    assert_eq!(run(text, &["printenv", "discovery.type", "my-key", "db.password"]).quiet(), "x\n1\ns3cr3t\n");
    run("- A=1", &["true"]).failure(2, "line 1: this is YAML");
}

#[test]
fn bare_name_inherits() {
    assert_eq!(run("STAGE\nexport INHERITED # comment", &["printenv", "STAGE", "INHERITED"]).quiet(), "prod\ns3cr3t\n");
    let text = "STAGE=dev\nSTAGE\nINHERITED=plain\nINHERITED\nOWN=default\nOWN";
    assert_eq!(run(text, &["printenv", "STAGE", "INHERITED", "OWN"]).quiet(), "prod\ns3cr3t\ndefault\n");
    let outcome = run("A=1\nhunter2", &["sh", "-c", "echo ${hunter2-unset}"]);
    assert!(!outcome.stderr.contains("hunter2"), "{outcome:?}");
    assert_eq!(outcome.warning("line 2 names a variable that isn't set"), "unset\n");
}

#[test]
fn backticks_cause_a_warning() {
    assert_eq!(run("A=`x #y`", &["printenv", "A"]).warning("line 1: A: backticks"), "`x\n");
    assert_eq!(run("A='`x #y`'", &["printenv", "A"]).quiet(), "`x #y`\n");
}

#[test]
fn expand_replaces_variables() {
    let cases = [
        ("${STAGE}-${HOST}", "prod-db"),
        (r#""\t${STAGE} \${STAGE} é${HOST}""#, "\tprod ${STAGE} édb"),
        ("'${STAGE}'", "${STAGE}"),
        ("$STAGE", "$STAGE"),
        ("${UNSET:-a b}${EMPTY:-c}${EMPTY}${STAGE:-d}", "a bcprod"),
        ("openbao+kv2://secret/${STAGE}/db#password", "s3cr3t"),
        ("openbao+kv2://secret/${ODD}/db#password", "escaped"),
        ("${HOST}:{{ openbao+kv2://secret/${STAGE}/db#password | json }}:${HOST}", r#"db:"s3cr3t":db"#),
        ("{{openbao+kv2://secret/prod/db#${UNSET:-password}}}", "s3cr3t"),
    ];
    let lines: Vec<_> = cases.iter().enumerate().map(|(index, (text, _))| format!("V{index}={text}")).collect();
    let text = format!("HOST=db\nEMPTY=\nODD='a b#c'\n{}", lines.join("\n"));
    let mut arguments = vec!["--expand", "printenv"];
    arguments.extend(lines.iter().map(|line| line.split_once('=').unwrap().0));
    assert_eq!(run(&text, &arguments).quiet().lines().collect::<Vec<_>>(), cases.map(|(_, expected)| expected));
}

#[test]
fn expanded_text_is_not_searched_for_placeholders() {
    let (fixture, message) = (Fixture::new(), "Fix {{ openbao+kv2://secret/db#password }} ${HOME}");
    fixture.file(".env", "A=${MESSAGE}\nB=${A}");
    let mut command = fixture.command(&["run", "--env-file=.env", "--expand", "printenv", "B"]);
    assert_eq!(command.env("MESSAGE", message).finish().success().trim(), message);
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn impossible_expansion_is_an_error() {
    let placeholder = "write {{ openbao+kv2://secret/prod/db#password }} instead";
    let doubling = format!("A={}\n{}", "x".repeat(1024), "A=${A}${A}\n".repeat(40));
    for (text, message) in [
        ("A=openbao+kv2://secret/prod/db#password\nB=x${A}", placeholder),
        ("B=x${INHERITED}", placeholder),
        ("A=x{{ openbao+kv2://secret/prod/db#password }}\nB=${A}", "line 2: B: ${A} refers to a secret"),
        ("B=${A:-x}\nA=openbao+kv2://secret/prod/db#password", "${A} refers to a secret"),
        ("B=${A:-openbao+kv2://secret/prod/db#password}", "the default of A can't be a reference"),
        ("B=${LATER}\nLATER=1", "line 1: B: LATER isn't set"),
        ("B=${STAGE:?s3cr3t}", "only ${NAME} and ${NAME:-default}"),
        (&doubling, "more than 16 MiB"),
    ] {
        assert!(!run(text, &["--expand", "true"]).failure(2, message).contains("s3cr3t"));
    }
}

#[test]
fn name_that_from_or_file_sets_cannot_be_expanded() {
    for source in ["--from=secret/prod/db", "--file=PASSWORD=secret/prod/db#password"] {
        run("URL=${PASSWORD:-dev}", &["--expand", source, "true"]).failure(2, "${PASSWORD} refers to a secret");
    }
    let extended = "STAGE=${STAGE}:{{ openbao+kv2://secret/prod/db#password }}";
    assert_eq!(run(extended, &["--expand", "printenv", "STAGE"]).quiet(), "prod:s3cr3t\n");
}
