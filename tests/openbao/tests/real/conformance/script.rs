//! Parses conformance scripts and runs them against a server.
//!
//! A request line is `METHOD target body`. `${name}` expands to a captured value, and `${repeat:text:count}` to
//! `text` repeated `count` times. The other lines are:
//!
//! | line | meaning |
//! |---|---|
//! | `# …` | a comment |
//! | `@token x` | sets the token for later requests; `none` sends no token |
//! | `@until 403 METHOD …` | repeats the request until it returns that status |
//! | `@differs name` | marks the next request as a known difference, listed in `KNOWN` |
//! | `+ Name: value` | adds a header to the previous request |
//! | `> name = a.b` | captures a value from the previous response |

use baokit_openbao::wire::{Reply, exchange};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// One request of a script.
#[derive(Debug, Default)]
pub struct Step {
    pub line: usize,
    pub token: String,
    pub method: String,
    pub target: String,
    pub headers: Vec<(String, String)>,
    pub body: String,
    pub until: Option<u16>,
    pub differs: Option<String>,
    pub captures: Vec<(String, String)>,
}

pub fn read(source: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut token = "root".to_owned();
    let mut differs = None;
    for (n, text) in source.lines().enumerate() {
        let line = n + 1;
        let last = steps.last_mut();
        if text.trim().is_empty() || text.starts_with('#') {
        } else if let Some(rest) = text.strip_prefix("@token ") {
            token = rest.trim().to_owned();
        } else if let Some(rest) = text.strip_prefix("@differs ") {
            differs = Some(rest.trim().to_owned());
        } else if let Some(rest) = text.strip_prefix("+ ") {
            let (name, value) = rest.split_once(':').unwrap_or_else(|| panic!("line {line}: invalid header"));
            last.unwrap().headers.push((name.trim().into(), value.trim().into()));
        } else if let Some(rest) = text.strip_prefix("> ") {
            let (name, path) = rest.split_once('=').unwrap_or_else(|| panic!("line {line}: invalid capture"));
            last.unwrap().captures.push((name.trim().into(), path.trim().into()));
        } else {
            let (until, request) = match text.strip_prefix("@until ") {
                Some(rest) => {
                    let (status, request) = rest.split_once(' ').unwrap();
                    (Some(status.parse().unwrap()), request)
                }
                None => (None, text),
            };
            let mut parts = request.splitn(3, ' ');
            let mut part = || parts.next().unwrap_or_default().to_owned();
            steps.push(Step {
                line,
                token: token.clone(),
                method: part(),
                target: part(),
                body: part(),
                until,
                differs: differs.take(),
                ..Step::default()
            });
        }
    }
    steps
}

/// Runs steps against one server and holds the values captured from it.
pub struct Runner {
    pub address: SocketAddr,
    values: BTreeMap<String, String>,
}

impl Runner {
    pub fn new(address: SocketAddr) -> Runner {
        Runner { address, values: BTreeMap::new() }
    }

    pub fn run(&mut self, step: &Step) -> Reply {
        let mut headers: Vec<(String, String)> =
            step.headers.iter().map(|(name, value)| (name.clone(), self.fill(value))).collect();
        if step.token != "none" {
            headers.push(("X-Vault-Token".into(), self.fill(&step.token)));
        }
        let (target, body) = (self.fill(&step.target), self.fill(&step.body));
        let (mut reply, mut has_matched) = (None, false);
        for _ in 0..100 {
            let response = exchange(self.address, &step.method, &target, &headers, body.as_bytes())
                .unwrap_or_else(|e| panic!("line {}: {} {}: {e}", step.line, step.method, step.target));
            let is_match = !is_upgrading(&response) && step.until.is_none_or(|status| status == response.status);
            reply = Some(response);
            // OpenBao words the error differently at the instant a token expires, so `@until` waits for a second match.
            if is_match && (step.until.is_none() || std::mem::replace(&mut has_matched, true)) {
                break;
            }
            // The real server's clock can't be advanced, so poll.
            std::thread::sleep(Duration::from_millis(25));
        }
        let reply = reply.unwrap();
        for (name, path) in &step.captures {
            let text = String::from_utf8_lossy(&reply.body).into_owned();
            let value = find(&text, path).unwrap_or_else(|| panic!("line {}: no {path} in {text}", step.line));
            self.values.insert(name.clone(), value);
        }
        reply
    }

    fn fill(&self, text: &str) -> String {
        let mut out = String::new();
        let mut rest = text;
        while let Some((head, tail)) = rest.split_once("${") {
            let (name, after) = tail.split_once('}').expect("unclosed ${");
            // In `${repeat:}:count}`, the first closing brace is the text to repeat, not the end of the placeholder.
            let (name, after) = match name {
                "repeat:" => {
                    let (count, after) = after.strip_prefix(':').unwrap().split_once('}').unwrap();
                    (format!("repeat:}}:{count}"), after)
                }
                name => (name.to_owned(), after),
            };
            out.push_str(head);
            match name.strip_prefix("repeat:") {
                Some(what) => {
                    let (text, count) = what.rsplit_once(':').unwrap();
                    out.push_str(&text.repeat(count.parse().unwrap()));
                }
                None => out.push_str(self.values.get(&name).unwrap_or_else(|| panic!("no value {name}"))),
            }
            rest = after;
        }
        out.push_str(rest);
        out
    }
}

/// Returns `true` if a new KVv2 mount has rejected the request, because OpenBao is still preparing it in the background.
fn is_upgrading(reply: &Reply) -> bool {
    reply.status == 400 && String::from_utf8_lossy(&reply.body).contains("Upgrading from non-versioned")
}

fn find(body: &str, path: &str) -> Option<String> {
    let value: serde_json::Value = serde_json::from_str(body).ok()?;
    let mut at = &value;
    for name in path.split('.') {
        at = at.get(name)?;
    }
    at.as_str().map(str::to_owned)
}
