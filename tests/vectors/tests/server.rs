//! Tests the flow server itself: a binding that does nothing must fail, and a correct one must pass.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use baokit_vectors::{Misuse, Suite};
use serde_json::{Value, json};

fn finish(suite: &Suite, case: &Value, result: &Value) -> Option<String> {
    let id = case["id"].as_str().unwrap();
    suite.start(id).unwrap();
    let steps = case["steps"].as_array().map_or(1, Vec::len);
    suite.finish(id, json!({"results": vec![result; steps]})).unwrap()
}

#[tokio::test]
async fn no_op_binding_fails_cases_that_expect_a_result() {
    let tenants: Value = serde_json::from_str(include_str!("../tenant.json")).unwrap();
    let tenants = tenants["cases"].as_array().unwrap();
    for result in [json!({"code": "FOREIGN"}), json!({}), json!(null)] {
        let suite = Suite::load("idle").unwrap();
        for case in suite.cases(None) {
            // An admitted prefix is the only case whose expected result is empty.
            let is_admitted = tenants.iter().any(|known| known["name"] == case["name"] && known["admitted"] == true);
            let admitted = case["steps"][0]["op"] == "admit_prefix" && is_admitted && result == json!({});
            assert_eq!(finish(&suite, &case, &result).is_none(), admitted, "{case}");
        }
        assert!(!suite.is_good());
    }
}

#[tokio::test]
async fn case_can_be_skipped_only_for_declared_requirement() {
    let suite = Suite::load("lazy").unwrap();
    let cases = suite.cases(None);
    for case in &cases {
        let need = case["needs"][0].as_str();
        let outcome = json!({"skipped": need.unwrap_or("sleep")});
        let problem = suite.finish(case["id"].as_str().unwrap(), outcome).unwrap();
        assert_eq!(problem.is_none(), need.is_some(), "{case}");
    }
    assert!(suite.tally()["skipped"].as_array().unwrap().len() < cases.len() / 10);
}

#[tokio::test]
async fn suite_rejects_unknown_repeated_or_malformed_cases() {
    let suite = Suite::load("wrong").unwrap();
    assert_eq!(suite.start("uri-99999").unwrap_err(), Misuse::Unknown);
    suite.start("flow-calls-0").unwrap();
    assert_eq!(suite.start("flow-calls-0").unwrap_err(), Misuse::Twice);
    assert!(matches!(suite.finish("flow-calls-0", json!([])), Err(Misuse::Malformed(_))));
    suite.finish("flow-calls-0", json!({"error": {"code": "X"}})).unwrap().unwrap();
    assert_eq!(suite.finish("flow-calls-0", json!({"results": []})).unwrap_err(), Misuse::Twice);
    assert_eq!(suite.finish("flow-calls-1", json!({"results": [{}]})).unwrap().unwrap(), "it was not started");
}

/// Case names must be unique within each kind, and README.md must document every `needs` value and operation.
#[test]
fn case_names_are_unique_and_requirements_are_documented() {
    let readme = include_str!("../README.md");
    let mut names = std::collections::HashSet::new();
    for case in Suite::load("reader").unwrap().cases(None) {
        assert!(names.insert((case["kind"].to_string(), case["name"].to_string())), "{case}");
        for need in case["needs"].as_array().unwrap() {
            assert!(readme.contains(&format!("| `{}` |", need.as_str().unwrap())), "{need}");
        }
        for step in case["steps"].as_array().into_iter().flatten() {
            assert!(readme.contains(&format!("`{}`", step["op"].as_str().unwrap())), "{step}");
        }
    }
}

/// A flow-server process that is killed on drop.
struct FlowServer(Child, String);

impl Drop for FlowServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl FlowServer {
    fn start(arguments: &[&str]) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_flow-server"))
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self(child, line.trim().strip_prefix("listening http://").unwrap().to_owned())
    }

    fn request(&self, method: &str, target: &str, body: &Value) -> (u16, Value) {
        request(&self.1, method, target, &[], &body.to_string())
    }
}

fn request(address: &str, method: &str, target: &str, headers: &[&str], body: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(address).unwrap();
    let headers = headers.iter().map(|header| format!("{header}\r\n")).collect::<String>();
    write!(stream, "{method} {target} HTTP/1.1\r\nHost: x\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    reader.read_line(&mut line).unwrap();
    let status = line.split(' ').nth(1).unwrap().parse().unwrap();
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        match line.trim().split_once(": ") {
            Some(("Content-Length", value)) => length = value.parse().unwrap(),
            Some(_) => {}
            None => break,
        }
    }
    let mut bytes = vec![0; length];
    reader.read_exact(&mut bytes).unwrap();
    (status, serde_json::from_slice(&bytes).unwrap())
}

#[test]
fn control_api_runs_case_and_writes_report() {
    let report = std::env::temp_dir().join(format!("flow-server-{}.json", std::process::id()));
    let mut program = FlowServer::start(&["--face", "by hand", "--report", report.to_str().unwrap()]);
    let nothing = Value::Null;
    let (status, body) = program.request("GET", "/cases?kind=flow", &nothing);
    let cases = body["cases"].as_array().unwrap();
    let case = cases.iter().find(|case| case["name"] == "read one key").unwrap();
    assert_eq!((status, case["steps"][0]["op"].as_str()), (200, Some("read")));
    let id = case["id"].as_str().unwrap();
    let (_, started) = program.request("POST", &format!("/cases/{id}/start"), &nothing);
    let node = started["env"]["OPENBAO_URL"].as_str().unwrap().strip_prefix("http://").unwrap();
    let headers = ["X-Vault-Token: flow-token", "X-Vault-Request: true"];
    let (status, secret) = request(node, "GET", "/v1/secret/data/app/api", &headers, "");
    assert_eq!((status, &secret["data"]["data"]["token"]), (200, &json!("v")));
    let result = json!({"value": "v", "version": 3, "created_time": "2026-01-01T00:00:00Z", "custom_metadata": {}});
    let (_, verdict) = program.request("POST", &format!("/cases/{id}/finish"), &json!({"results": [result]}));
    assert_eq!(verdict, json!({"ok": true}));

    assert_eq!(program.request("POST", "/cases/none/start", &nothing).0, 404);
    assert_eq!(program.request("POST", &format!("/cases/{id}/start"), &nothing).0, 409);
    assert_eq!(program.request("POST", "/cases/uri-0/finish", &json!({"result": 1})).0, 400);
    assert_eq!(program.request("GET", "/elsewhere", &nothing).0, 404);
    let (_, tally) = program.request("POST", "/end", &nothing);
    assert_eq!(tally["kinds"]["flow"]["passed"], 1);
    assert_eq!(program.0.wait().unwrap().code(), Some(1), "the other cases are missing");
    let written: Value = serde_json::from_str(&std::fs::read_to_string(&report).unwrap()).unwrap();
    std::fs::remove_file(&report).unwrap();
    assert_eq!((written["face"].as_str(), &written), (Some("by hand"), &tally));
}

#[test]
fn server_with_watch_stdin_exits_when_stdin_closes() {
    let mut program = FlowServer::start(&["--watch-stdin"]);
    drop(program.0.stdin.take());
    assert_eq!(program.0.wait().unwrap().code(), Some(1));
}
