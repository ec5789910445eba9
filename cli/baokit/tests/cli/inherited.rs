//! `run` resolves only the inherited variables that the caller names.

use serde_json::{Value, json};

use crate::support::{Fixture, Launch};

const PASSWORD: &str = "openbao+kv2://secret/db#password";

#[test]
fn reference_stops_the_start_until_it_is_named() {
    let fixture = Fixture::new();
    fixture.put("db", json!({"password": "canary"}));
    fixture.file("bare.env", "TITLE");
    fixture.file("copy.env", "TITLE=${TITLE}");
    for (value, resolved) in [
        (PASSWORD.to_owned(), "canary"),
        (format!("optional:{PASSWORD} | base64"), "Y2FuYXJ5"),
        (format!("a:{{{{ {PASSWORD} | url }}}}@db"), "a:canary@db"),
    ] {
        let run = |flags: &[&str]| {
            fixture.command(&["run"]).args(flags).args(["printenv", "TITLE"]).env("TITLE", &value).finish()
        };
        let requests = fixture.server.requests().len();
        for flags in [&[][..], &["--env-file=bare.env"], &["--from=secret/db"]] {
            run(flags).failure(2, "add --render TITLE if you wrote the value, or --literal TITLE if not");
        }
        run(&["--env-file=copy.env", "--expand"]).failure(2, "${TITLE} refers to a secret");
        assert_eq!(run(&["--literal=TITLE"]).quiet().trim(), value);
        assert_eq!(run(&["--render-all", "--literal=TITLE"]).quiet().trim(), value);
        assert_eq!(fixture.server.requests().len(), requests);

        assert_eq!(run(&["--render=TITLE"]).quiet().trim(), resolved);
        assert_eq!(run(&["--render-all"]).quiet().trim(), resolved);
    }
}

#[test]
fn error_names_every_unnamed_variable() {
    let outcome = Fixture::new().command(&["run", "true"]).env("A", PASSWORD).env("B", PASSWORD).finish();
    assert!(outcome.failure(2, "--render A").contains("--render B"));
}

#[test]
fn render_all_refuses_a_reference_with_white_space() {
    let fixture = Fixture::new();
    for value in [
        "openbao+kv2://secret/db#api key",
        "optional:openbao+kv2://secret/my db#key",
        "openbao+kv2://secret/db#a b | json",
    ] {
        let run =
            |flags: &[&str]| fixture.command(&["run"]).args(flags).args(["printenv", "A"]).env("A", value).finish();
        assert!(run(&["--render-all"]).failure(2, "%20").contains("--literal A"));
        assert_eq!(run(&["--render-all", "--literal=A"]).quiet().trim(), value);
        // Without the flag, the value may be a stranger's text, which must not stop the start.
        assert_eq!(run(&[]).warning("A keeps its reference").trim(), value);
    }
}

#[test]
fn ordinary_value_never_stops_the_start() {
    let vectors: Value = serde_json::from_str(include_str!("../../../../tests/vectors/references.json")).unwrap();
    let case = vectors["cases"].as_array().unwrap().iter().find(|case| case["name"] == "ordinary variables pass");
    let shared = case.unwrap()["settings"].as_object().unwrap().values().filter_map(Value::as_str);
    let fixture = Fixture::new();
    for value in shared.chain(["openbao+transit://transit/key", "openbao+pki:pki", "hashicorp+kv2"]) {
        for flag in ["--", "--render-all"] {
            let printed = fixture.command(&["run", flag, "printenv", "A"]).env("A", value).finish().success();
            assert_eq!(printed, format!("{value}\n"));
        }
    }
    assert!(fixture.server.requests().is_empty());
}

#[test]
fn title_that_starts_like_a_reference_causes_no_warning() {
    let (fixture, title) = (Fixture::new(), "OpenBao+Traefik in compose");
    fixture.file(".env", format!("OWN={title}"));
    let mut command = fixture.command(&["run", "--env-file=.env", "printenv", "OWN", "TITLE"]);
    assert_eq!(
        command.env("TITLE", title).env("BRANCH", "openbao+traefik").finish().quiet(),
        format!("{title}\n{title}\n")
    );
}
