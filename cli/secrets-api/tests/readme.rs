//! Runs the commands in this crate's README and in docs/guide/secrets-api.md verbatim, except for addresses.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::process::Command;

use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use serde_json::{Value, json};
use support::issuer::Issuer;
use support::pdp::Pdp;
use support::{Service, connect_to, shell};

const README: &str = include_str!("../README.md");
const MANUAL: &str = include_str!("../../../docs/guide/secrets-api.md");

/// Runs a block of curl commands and returns their responses.
fn responses(block: &str, service: &Service, token: &str) -> Vec<Value> {
    let block = block.replace("\\\n", " ").replace("127.0.0.1:8000", &service.address.to_string());
    let run = |line: &str| {
        assert!(line.starts_with("curl "), "{line}");
        let response = shell(&format!("TOKEN={token}; {line} 2>/dev/null"));
        serde_json::from_str(&response).unwrap_or_else(|_| panic!("{line}: {response}"))
    };
    block.lines().map(run).collect()
}

/// Starts this package's binary in place of Cargo, with the environment that `command` gives it after `exports`.
/// `server` stands in for `baokit dev-server`.
fn start(exports: &str, command: &str, server: &DevServer) -> Service {
    let prefix = command.strip_suffix(concat!("cargo run -p ", env!("CARGO_PKG_NAME"))).unwrap();
    let connected = connect_to(server).map(|(name, value)| format!("{name}={value} ")).concat();
    let script = format!("{exports}\n{} env", prefix.replace("baokit dev-server ", &connected));
    let mut shell = Command::new("sh");
    let output = shell.args(["-ec", &script]).env_clear().env("PATH", std::env::var("PATH").unwrap()).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    let variables = String::from_utf8(output.stdout).unwrap();
    Service::start_exactly(&variables.lines().filter_map(|line| line.split_once('=')).collect::<Vec<_>>())
}

/// Runs a page's shell blocks with the substitutions in `replaced`. Returns the responses, grouped by service instance.
fn run(page: &str, replaced: &[(&str, &str)], token: &str) -> Vec<Vec<Value>> {
    let (mut exports, mut all_responses) = (String::new(), Vec::new());
    let server = DevServer::start_blocking().unwrap();
    let mut service = None;
    for (before, rest) in page.split("```sh\n").zip(page.split("```sh\n").skip(1)) {
        let block = rest.split("```").next().unwrap();
        if before.lines().last().is_some_and(|line| line.starts_with("<!-- not run:")) {
            continue;
        }
        let Some(running) = service.as_ref().filter(|_| !block.contains("cargo run")) else {
            let text = replaced.iter().fold(block.to_owned(), |text, (old, new)| text.replace(old, new));
            let (new_exports, command) = text.trim_end().rsplit_once('\n').unwrap_or(("", text.trim_end()));
            assert!(new_exports.lines().all(|line| line.starts_with("export ")), "{block}");
            // As in a single shell session, earlier exports persist.
            exports = format!("{exports}\n{new_exports}");
            let started = service.insert(start(&exports, command, &server));
            assert_eq!(started.get("/readyz", &[]).status, 200, "{block}");
            all_responses.push(Vec::new());
            continue;
        };
        let found = responses(block, running, token);
        assert!(found.iter().all(|response| response["error"].is_null()), "{block}: {found:?}");
        all_responses.last_mut().unwrap().extend(found);
    }
    all_responses
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn readme_commands_run_without_errors() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let all_responses = run(README, &[("http://127.0.0.1:8200", server.url())], "");
    assert_eq!(all_responses.iter().map(Vec::len).collect::<Vec<_>>(), [2, 0]);
}

#[test]
fn commands_in_manual_return_documented_results() {
    let (issuer, pdp) = (Issuer::start(), Pdp::permitting());
    let replaced = [("https://issuer.example", &*issuer.url()), ("https://pdp.example", &*pdp.url())];
    let all_responses = run(MANUAL, &replaced, &issuer.token(json!({})));
    assert_eq!(all_responses.iter().map(Vec::len).collect::<Vec<_>>(), [7, 2]);
    let (open, guarded) = (&all_responses[0], &all_responses[1]);
    assert_eq!((&open[2]["value"], &guarded[1]["value"]), (&json!("new-value"), &json!("new-value")));
    assert_eq!(open[4]["items"], json!(["api"]));
    assert_eq!(pdp.questions().len(), 2);
}

#[test]
fn settings_listed_in_help_appear_in_source() {
    let help = String::from_utf8(support::program(&[]).arg("--help").output().unwrap().stdout).unwrap();
    let source =
        concat!(include_str!("../../../bindings/native/src/service/server.rs"), include_str!("../src/main.rs"));
    let own = help.lines().filter(|line| line.starts_with("  ") && line.len() > 27);
    let listed: Vec<_> =
        own.flat_map(|line| line.get(..27).unwrap().split([',', ' ']).filter(|word| !word.is_empty())).collect();
    assert!(listed.len() >= 8, "{listed:?}");
    for key in listed {
        assert!(source.contains(&format!("\"{key}\"")), "{key}");
    }
}
