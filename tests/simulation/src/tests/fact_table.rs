//! Runs the table of server facts on the simulated cluster. The suite `facts` runs the same table on real servers; see
//! tests/facts/README.md for its format.

use std::rc::Rc;

use baokit_devserver::model::{Request, Response};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

use super::facts::{FORWARD, STANDBY, header, pass, send, world};
use crate::cluster::node::ProcessState;
use crate::cluster::{CLUSTER_ID, Era, ROOT, parse_index};
use crate::world::World;

const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../facts/table.json");
const STALE: usize = 2;
const FUTURE_INDEX: u64 = 1 << 40;

#[test]
fn simulator_behaves_like_2_7_2() {
    check_table(Era::Indexed, "2.7.2");
}

#[test]
fn simulator_behaves_like_2_6_2() {
    check_table(Era::Unindexed, "2.6.2");
}

fn check_table(era: Era, version: &'static str) {
    let facts: Vec<Value> = serde_json::from_slice(&std::fs::read(TABLE).unwrap()).unwrap();
    let mut runner = Runner { world: world(era), version, kept_token: String::new(), last_index: 0, snapshot: 0 };
    let mut differences = Vec::new();
    for fact in facts.iter().filter(|fact| fact["not_run"].is_null() && fact["not_simulated"].is_null()) {
        for step in fact["steps"].as_array().unwrap() {
            if let Some(action) = step["do"].as_str() {
                runner.apply(action);
            } else if let Err(difference) = runner.check(step) {
                differences.push(format!("{}\n    {difference}", fact["fact"]));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

struct Runner {
    world: Rc<World>,
    version: &'static str,
    kept_token: String,
    last_index: u64,
    /// The length of the log when the snapshot was saved.
    snapshot: usize,
}

impl Runner {
    fn apply(&mut self, action: &str) {
        let mut cluster = self.world.cluster.borrow_mut();
        match action {
            "remove" => {
                cluster.nodes[STALE].member = false;
                cluster.nodes[STALE].forwards = true;
            }
            "seal" => cluster.nodes[STALE].sealed = true,
            "save" => self.snapshot = cluster.log.len(),
            "restore" => cluster.restore(self.world.now(), self.snapshot),
            "lose-quorum" => cluster.nodes[STANDBY..].iter_mut().for_each(|node| node.process = ProcessState::Down),
            _ => panic!("unknown action: {action}"),
        }
    }

    /// Sends the step's request, and compares the response with the expected one.
    fn check(&mut self, step: &Value) -> Result<(), String> {
        if step["eventually"] == true {
            pass(&self.world, 1000);
        }
        let node = ["leader", "standby", "stale"].iter().position(|role| step["at"] == *role).unwrap();
        let response = send(&self.world, node, self.request(step));
        let result = self.describe(&response);
        self.last_index = index_of(&response).unwrap_or(self.last_index);
        if let Some(path) = step["keep"].as_str() {
            self.kept_token = field(&result, path).as_str().unwrap_or_default().to_owned();
        }

        let (series, _) = self.version.rsplit_once('.').unwrap();
        let expected = [self.version, series, "expect"].iter().find_map(|key| step.get(key)).unwrap();
        if expected.as_object().unwrap().iter().all(|(name, value)| matches(&result, name, value)) {
            return Ok(());
        }
        Err(format!("{} at {}: expected {expected}, got {result}", step["send"], step["at"]))
    }

    fn request(&self, step: &Value) -> Request {
        let (method, path) = step["send"].as_str().unwrap().split_once(' ').unwrap();
        let mut request = Request::new(method, format!("/v1/{path}"));
        request = match step["token"].as_str() {
            None => request.token(ROOT),
            Some("") => request,
            Some("kept") => request.token(&self.kept_token),
            Some(token) => request.token(token),
        };
        for option in step["with"].as_array().into_iter().flatten() {
            request = match option.as_str().unwrap() {
                "wrap" => request.header("X-Vault-Wrap-TTL", "600s"),
                "forward" => request.header(FORWARD.0, FORWARD.1),
                "last-index" => with_index(request, CLUSTER_ID, self.last_index),
                "future-index" => with_index(request, CLUSTER_ID, FUTURE_INDEX),
                "foreign-index" => with_index(request, "another", FUTURE_INDEX),
                _ => panic!("unknown option: {option}"),
            };
        }
        if method == "PATCH" {
            request = request.header("Content-Type", "application/merge-patch+json");
        }
        request.body(step.get("body").map(Value::to_string).unwrap_or_default())
    }

    /// Returns the body, with the other fields that a step can expect.
    fn describe(&self, response: &Response) -> Value {
        let mut result: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let index = index_of(response);
        result["status"] = json!(response.status);
        result["failed"] = json!(response.status == 307 || response.status >= 500);
        result["error"] = json!(result["errors"][0].as_str().unwrap_or_default());
        result["wrapped"] = json!(result["wrap_info"].is_object());
        result["retry_after"] = json!(header(response, "Retry-After"));
        result["indexed"] = json!(index.is_some());
        result["index_change"] = json!(index.map(|index| index.cmp(&self.last_index) as i8));
        result
    }
}

fn with_index(request: Request, cluster_id: &str, value: u64) -> Request {
    let index = json!({"cluster": cluster_id, "value": value.to_string()}).to_string();
    request.header("X-Vault-Index", &Base64::encode_string(index.as_bytes()))
}

fn index_of(response: &Response) -> Option<u64> {
    header(response, "X-Vault-Index").and_then(parse_index)
}

fn field<'a>(result: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(result, |value, name| &value[name])
}

fn matches(result: &Value, name: &str, expected: &Value) -> bool {
    if name == "error" {
        return result["error"].as_str().unwrap().contains(expected.as_str().unwrap());
    }
    field(result, name) == expected
}
