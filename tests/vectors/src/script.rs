//! Matches received requests against the expected ones. Does no I/O.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::compare::matches;
use crate::flow::{Exchange, Node};
use crate::http::Request;

/// How many unexpected and how many missing requests are reported. The first few are enough to diagnose a failure.
const MAX_PROBLEMS: usize = 8;

/// The expected requests of one flow, and how many of them have arrived.
#[derive(Debug)]
pub(crate) struct Script {
    expected: Vec<Expected>,
    any_order: bool,
    /// The index of the exchange to compare first. If order matters, the earlier ones can no longer match.
    cursor: usize,
    /// The default token for exchanges that don't specify one.
    token: Option<String>,
    seen: usize,
    /// The JSON bodies of the matched requests, oldest first.
    bodies: Vec<Value>,
    problems: Vec<String>,
}

#[derive(Debug)]
struct Expected {
    exchange: Exchange,
    seen: u32,
}

impl Expected {
    fn has_room(&self) -> bool {
        self.seen < self.exchange.times.range().1
    }

    fn is_satisfied(&self) -> bool {
        self.seen >= self.exchange.times.range().0
    }
}

impl Script {
    pub fn new(exchanges: &[Exchange], any_order: bool, token: Option<String>) -> Self {
        let expected = exchanges.iter().map(|exchange| Expected { exchange: exchange.clone(), seen: 0 }).collect();
        Self { expected, any_order, cursor: 0, token, seen: 0, bodies: Vec::new(), problems: Vec::new() }
    }

    /// Returns the exchange that matches `request`. Otherwise records a problem and returns `None`.
    pub fn arrive(&mut self, node: usize, request: &Request) -> Option<Exchange> {
        let defaults = [Self::mount, Self::health, Self::index, Self::liveness];
        if let Some(exchange) = defaults.iter().find_map(|default| default(self, request)) {
            return Some(exchange);
        }
        self.seen += 1;
        // A flow may have thousands of exchanges, so start at the first one that still awaits a request.
        while self.any_order && self.expected.get(self.cursor).is_some_and(Expected::is_satisfied) {
            self.cursor += 1;
        }
        let earlier = if self.any_order { 0..self.cursor } else { 0..0 };
        let mut reason = None;
        for index in (self.cursor..self.expected.len()).chain(earlier) {
            let Some(expected) = self.expected.get_mut(index).filter(|expected| expected.has_room()) else { continue };
            // Only the first difference is reported, and describing thousands would delay the response.
            let is_other_target = expected.exchange.target.as_ref().is_some_and(|target| *target != request.target);
            if self.any_order && is_other_target && reason.is_some() {
                continue;
            }
            let difference = difference(&expected.exchange, self.token.as_deref(), node, request);
            if difference.is_none() {
                expected.seen += 1;
                if !self.any_order {
                    self.cursor = index;
                }
                let mut exchange = expected.exchange.clone();
                self.bodies.extend(serde_json::from_slice(&request.body).ok());
                if let Some(json) = exchange.response.as_mut().and_then(|response| response.json.as_mut()) {
                    self.insert_sent(json);
                }
                return Some(exchange);
            }
            reason = reason.or(difference);
            if !self.any_order && !expected.is_satisfied() {
                break;
            }
        }
        let reason = reason.unwrap_or_else(|| "no more requests expected".to_owned());
        self.problem(format!("request {} to node {node}, {} {}: {reason}", self.seen, request.method, request.target));
        None
    }

    /// Replaces each `{"$sent": POINTER}` in a response with that part of the latest request body that has it.
    fn insert_sent(&self, json: &mut Value) {
        if let Some(pointer) = json.get("$sent").and_then(Value::as_str) {
            *json = self.bodies.iter().rev().find_map(|body| body.pointer(pointer)).cloned().unwrap_or_default();
        } else if let Some(fields) = json.as_object_mut() {
            fields.values_mut().for_each(|field| self.insert_sent(field));
        }
    }

    /// Returns a default exchange that reports the mount as KVv2, if `request` is a mount lookup and the flow doesn't
    /// script those itself.
    fn mount(&self, request: &Request) -> Option<Exchange> {
        const MOUNTS: &str = "/v1/sys/internal/ui/mounts/";
        let mount = request.target.strip_prefix(MOUNTS).filter(|_| request.method == "GET")?;
        // A wrapped lookup is a strong read's probe, which flows always script.
        let lookups = self.expected.iter().filter(|expected| !expected.exchange.wrap);
        let mut targets = lookups.filter_map(|expected| expected.exchange.target.as_ref());
        if request.header("x-vault-wrap-ttl").is_some() || targets.any(|target| target.starts_with(MOUNTS)) {
            return None;
        }
        // The lookup may be for the mount or for a path under it.
        let mount = mount.split_once("/data/").map_or(mount, |(mount, _)| mount);
        let data = json!({"path": format!("{mount}/"), "type": "kv", "options": {"version": "2"}});
        let response = json!({"method": "GET", "answer": {"status": 200, "json": {"data": data}}});
        serde_json::from_value(response).ok()
    }

    /// Returns a default exchange for a cluster whose standbys forward every request, if `request` is the client's own
    /// health check and the flow doesn't script those itself.
    fn health(&self, request: &Request) -> Option<Exchange> {
        const HEALTH: &str = "/v1/sys/health?standbyok=true&sealedcode";
        let mut targets = self.expected.iter().filter_map(|expected| expected.exchange.target.as_ref());
        if !request.target.starts_with(HEALTH) || targets.any(|target| target.starts_with(HEALTH)) {
            return None;
        }
        let status = json!({"sealed": false, "standby": false, "replication_performance_mode": "disabled"});
        serde_json::from_value(json!({"method": "GET", "answer": {"status": 200, "json": status}})).ok()
    }

    /// Returns a default exchange for a server without an index, if `request` is the client's search for one before a
    /// login, and the flow doesn't script that request itself.
    fn index(&self, request: &Request) -> Option<Exchange> {
        const INDEX: &str = "/v1/sys/internal/ui/mounts";
        self.unless_scripted(request, INDEX, &json!({"status": 200, "json": {"data": {}}}))
    }

    /// Returns a default exchange that fails a liveness query, which the client sends beside any slow request.
    fn liveness(&self, request: &Request) -> Option<Exchange> {
        self.unless_scripted(request, "/v1/sys/leader", &json!({"status": 404, "json": {"errors": []}}))
    }

    /// Returns an exchange with `response`, if `request` is for `target` and the flow doesn't script that target.
    fn unless_scripted(&self, request: &Request, target: &str, response: &serde_json::Value) -> Option<Exchange> {
        let mut scripted = self.expected.iter().filter_map(|expected| expected.exchange.target.as_ref());
        if request.target != target || scripted.any(|scripted| scripted == target) {
            return None;
        }
        serde_json::from_value(json!({"method": "GET", "answer": response})).ok()
    }

    pub fn problem(&mut self, problem: String) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(problem);
        }
    }

    /// Returns the unexpected and the missing requests.
    pub fn verdict(&self) -> Vec<String> {
        let missing = self.expected.iter().filter(|expected| !expected.is_satisfied()).map(|expected| {
            let Exchange { method, target, .. } = &expected.exchange;
            let (least, _) = expected.exchange.times.range();
            format!(
                "{method} {} was received {} times, expected {least}",
                target.as_deref().unwrap_or("…"),
                expected.seen
            )
        });
        self.problems.iter().cloned().chain(missing.take(MAX_PROBLEMS)).collect()
    }
}

/// Describes the first difference between `request` and the expected exchange, or returns `None` if they match.
fn difference(exchange: &Exchange, default: Option<&str>, node: usize, request: &Request) -> Option<String> {
    let unlike = |what: &str, want: &str, got: &str| (want != got).then(|| format!("{what} {want:?} expected"));
    if let Node::Index(index) = exchange.node
        && index != node
    {
        return Some(format!("node {index} expected"));
    }
    unlike("method", &exchange.method, &request.method)
        .or_else(|| exchange.target.as_ref().and_then(|target| unlike("target", target, &request.target)))
        .or_else(|| headers(exchange, default, request))
        .or_else(|| body(exchange.body.as_ref(), request))
}

fn headers(exchange: &Exchange, default: Option<&str>, request: &Request) -> Option<String> {
    // The headers implied by the exchange's fields. Its `headers` can override them.
    let token = exchange.token.as_ref().map_or(default, Option::as_deref);
    let mut headers = BTreeMap::from([
        ("x-vault-token".to_owned(), token),
        ("x-vault-namespace".to_owned(), exchange.namespace.as_deref()),
        ("x-vault-request".to_owned(), Some("true")),
        ("x-vault-index".to_owned(), exchange.index.as_deref()),
        ("x-vault-inconsistent".to_owned(), exchange.index.as_ref().map(|_| "forward-active-node")),
    ]);
    headers.extend(exchange.headers.iter().map(|(name, want)| (name.to_ascii_lowercase(), want.as_deref())));
    headers.iter().find_map(|(name, want)| header(request, name, *want)).or_else(|| {
        // Only check that the header is present: the client chooses the TTL.
        let is_wrapped = request.header("x-vault-wrap-ttl").is_some();
        (is_wrapped != exchange.wrap).then(|| format!("x-vault-wrap-ttl: {} expected", exchange.wrap))
    })
}

fn header(request: &Request, name: &str, want: Option<&str>) -> Option<String> {
    let got = request.header(name);
    (got != want).then(|| format!("{name}: expected {want:?}, got {got:?}"))
}

fn body(want: Option<&Value>, request: &Request) -> Option<String> {
    let Some(want) = want else {
        return (!request.body.is_empty()).then(|| "no body expected".to_owned());
    };
    let got: Option<Value> = serde_json::from_slice(&request.body).ok();
    if !got.as_ref().is_some_and(|got| matches(want, got)) {
        return Some(format!("body: expected {want}, got {}", String::from_utf8_lossy(&request.body)));
    }
    let kind = if request.method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    header(request, "content-type", Some(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange(target: &str, times: Value) -> Exchange {
        let exchange = json!({"method": "GET", "target": target, "times": times, "answer": {"status": 204}});
        serde_json::from_value(exchange).unwrap()
    }

    fn request(target: &str, headers: &str) -> Request {
        Request::parse(&format!("GET {target} HTTP/1.1\r\nX-Vault-Request: true{headers}")).unwrap()
    }

    /// Sends `targets` with a valid token. Returns the number of unexpected requests and the total number of problems.
    fn replay(exchanges: &[(&str, Value)], any_order: bool, targets: &[&str]) -> (usize, usize) {
        let exchanges: Vec<_> = exchanges.iter().map(|(target, times)| exchange(target, times.clone())).collect();
        let mut script = Script::new(&exchanges, any_order, Some("t".to_owned()));
        let wrong =
            targets.iter().filter(|target| script.arrive(0, &request(target, "\r\nX-Vault-Token: t")).is_none());
        (wrong.count(), script.verdict().len())
    }

    #[test]
    fn script_enforces_request_order_and_counts() {
        let script = [("/a", json!(1)), ("/b", json!(2)), ("/c", json!("any")), ("/d", json!({"at_least": 1}))];
        assert_eq!(replay(&script, false, &["/a", "/b", "/b", "/d", "/d", "/d"]), (0, 0));
        assert_eq!(replay(&script, false, &["/a", "/b", "/b", "/c", "/d"]), (0, 0));
        assert_eq!(replay(&script, false, &["/a", "/b", "/d"]), (1, 3), "one is early, and then two are missing");
        assert_eq!(replay(&script, false, &["/b"]).0, 1);
        assert_eq!(replay(&script, false, &["/a", "/a"]).0, 1);
        assert_eq!(replay(&script, false, &["/a", "/b", "/b", "/d", "/c"]).0, 1);
        assert_eq!(replay(&script, false, &[]), (0, 3));
        assert_eq!(replay(&[], false, &["/a"]), (1, 1));
        assert_eq!(replay(&script, true, &["/d", "/b", "/c", "/a", "/b"]), (0, 0));
        assert_eq!(replay(&script, true, &["/a", "/b", "/b", "/d", "/c", "/d"]), (0, 0));
        assert_eq!(replay(&script, true, &["/d", "/b", "/a", "/a"]), (1, 2));
        assert_eq!(replay(&[("/a", json!({"at_most": 1}))], false, &["/a", "/a"]).0, 1);
    }

    #[test]
    fn mount_lookup_defaults_to_kv2_unless_scripted() {
        let target = "/v1/sys/internal/ui/mounts/secret";
        let about = request(target, "");
        let response = Script::new(&[], false, None).arrive(0, &about).unwrap().response.unwrap();
        assert_eq!(response.json.unwrap()["data"]["options"]["version"], "2");
        let listed = json!({"method": "GET", "target": target, "answer": {"status": 403}});
        let mut script = Script::new(&[serde_json::from_value(listed).unwrap()], false, None);
        assert_eq!(script.arrive(0, &about).unwrap().response.unwrap().status, 403);
        assert!(script.arrive(0, &about).is_none());
    }

    #[test]
    fn request_matches_only_if_all_scripted_fields_agree() {
        let accepts = |exchange: Value, node: usize, request: &Request| {
            let exchange: Exchange = serde_json::from_value(exchange).unwrap();
            Script::new(&[exchange], false, Some("t".to_owned())).arrive(node, request).is_some()
        };
        let plain = json!({"method": "GET", "target": "/a", "answer": {"status": 204}});
        let with = |field: &str, value: Value| {
            let mut exchange = plain.clone();
            exchange[field] = value;
            exchange
        };
        let token = "\r\nX-Vault-Token: t";
        let mut posted = request("/a", &format!("{token}\r\nContent-Type: application/json"));
        assert!(accepts(plain.clone(), 0, &posted));
        assert!(!accepts(plain.clone(), 1, &posted));
        assert!(accepts(with("node", json!("any")), 1, &posted));
        assert!(!accepts(with("token", json!(null)), 0, &posted));
        assert!(!accepts(with("token", json!("other")), 0, &posted));
        assert!(!accepts(with("namespace", json!("team")), 0, &posted));
        assert!(!accepts(with("method", json!("POST")), 0, &posted));
        assert!(!accepts(plain.clone(), 0, &request("/a?x", token)));
        assert!(!accepts(plain.clone(), 0, &request("/a", "")));
        assert!(accepts(with("token", json!(null)), 0, &request("/a", "")));
        assert!(!accepts(plain.clone(), 0, &request("/a", &format!("{token}\r\nX-Vault-Namespace: team"))));
        for (field, value, headers) in [
            ("wrap", json!(true), "X-Vault-Wrap-TTL: 60s"),
            ("index", json!("i"), "X-Vault-Index: i\r\nX-Vault-Inconsistent: forward-active-node"),
        ] {
            let request = request("/a", &format!("{token}\r\n{headers}"));
            assert!(accepts(with(field, value.clone()), 0, &request));
            assert!(!accepts(plain.clone(), 0, &request), "{field} is not expected");
            assert!(!accepts(with(field, value), 0, &posted), "{field} is missing");
        }
        let alone = request("/a", &format!("{token}\r\nX-Vault-Index: i"));
        let mut index = with("index", json!("i"));
        assert!(!accepts(index.clone(), 0, &alone));
        index["headers"] = json!({"X-Vault-Inconsistent": null});
        assert!(accepts(index, 0, &alone));
        assert!(!accepts(with("headers", json!({"X-Other": "a"})), 0, &posted));
        assert!(accepts(
            with("headers", json!({"X-Other": "a"})),
            0,
            &request("/a", &format!("{token}\r\nX-Other: a"))
        ));
        posted.body = br#"{"a":1}"#.to_vec();
        assert!(!accepts(plain.clone(), 0, &posted));
        assert!(accepts(with("body", json!({"a": 1})), 0, &posted));
        assert!(!accepts(with("body", json!({"a": 2})), 0, &posted));
    }
}
