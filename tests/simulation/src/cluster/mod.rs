//! The cluster: nodes that share a replicated log, with a snapshot of the dev server model for each entry.
//! A lagging standby reads from an older snapshot than the leader, so all responses come from the dev server
//! and are stale in the same way as a real node's.
//!
//! This module handles leadership. [`serve`] handles requests.

pub(crate) mod effect;
pub(crate) mod node;
pub(crate) mod queue;
pub(crate) mod responses;
pub(crate) mod serve;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use baokit_devserver::model::{Model, Request, Response};
use base64ct::{Base64, Encoding};

use crate::history::SendId;
use crate::random::Random;
use effect::Effect;
use node::{LeaderView, Node, ProcessState};

pub(crate) const ROOT: &str = "root-token";
/// The static token for clients that don't log in.
pub(crate) const FIXED: &str = "fixed-token";
pub(crate) const ROLE_ID: &str = "role-id";
pub(crate) const SECRET_ID: &str = "secret-id";
pub(crate) const CLUSTER_ID: &str = "c0ffee00-0000-4000-8000-000000000001";
/// The longest replication delay of a node that no fault affects.
const MAX_USUAL_LAG_MILLIS: u64 = 120;
/// The servers' wall clock at the start of a run. Unlike client clocks, it never jumps.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// Whether the simulated OpenBao version reports its replication index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Era {
    /// OpenBao 2.7, which sends `X-Vault-Index` in responses and honours it in requests.
    Indexed,
    /// OpenBao 2.6.2, which neither sends nor honours an index.
    Unindexed,
}

/// A committed change.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) at: Duration,
    /// The request that caused the change, or `None` if an operator or a third-party client made it.
    pub(crate) by: Option<SendId>,
    pub(crate) effect: Effect,
}

pub(crate) struct Cluster {
    pub(crate) era: Era,
    pub(crate) nodes: Vec<Node>,
    pub(crate) leader: Option<usize>,
    pub(crate) log: Vec<Entry>,
    /// The state after each entry.
    states: Vec<Model>,
    random: Random,
}

impl Cluster {
    pub(crate) fn new(era: Era, count: usize, lease: u64, mut random: Random) -> Self {
        let model = set_up(random.next(), lease);
        let nodes = (0..count).map(|node_id| {
            let view = if node_id == 0 { LeaderView::Leads } else { LeaderView::Follows(0) };
            Node::new(view, random.millis(20, MAX_USUAL_LAG_MILLIS))
        });
        let mut nodes: Vec<_> = nodes.collect();
        nodes.iter_mut().for_each(|node| node.applied = 1);
        let log = vec![Entry { at: Duration::ZERO, by: None, effect: Effect::Setup }];
        Self { era, nodes, leader: Some(0), log, states: vec![model], random }
    }

    /// Applies an operator's `POST` requests, as paths and bodies, to the initial state. Returns `false` if one fails.
    pub(crate) fn configure(&mut self, steps: impl IntoIterator<Item = (impl Display, String)>) -> bool {
        self.states.first_mut().is_some_and(|model| configure(model, steps))
    }

    /// Adds the capability `patch` to the clients' policy.
    pub(crate) fn grant_patch(&mut self) {
        self.configure([policy(&["create", "read", "update", "patch", "delete", "list"])]);
    }

    /// Returns the database users that exist at `now`, according to the first `length` entries.
    pub(crate) fn database_users(&self, length: usize, now: Duration) -> Vec<String> {
        let state = length.checked_sub(1).and_then(|pos| self.states.get(pos));
        state.map(|state| state.database_users(EPOCH.saturating_add(now))).unwrap_or_default()
    }

    pub(crate) fn node(&self, node_id: usize) -> Option<&Node> {
        self.nodes.get(node_id)
    }

    /// Returns `true` if a majority of the members can reach each other.
    pub(crate) fn has_quorum(&self) -> bool {
        let members = self.nodes.iter().filter(|node| node.member).count();
        self.nodes.iter().filter(|node| node.votes()).count() * 2 > members
    }

    /// Returns `true` if the node is the leader and can commit.
    pub(crate) fn commits(&self, node_id: usize) -> bool {
        self.leader == Some(node_id) && self.node(node_id).is_some_and(Node::votes) && self.has_quorum()
    }

    /// Applies the entries that have replicated to the node by `now`.
    pub(crate) fn catch_up(&mut self, node_id: usize, now: Duration) {
        let leads = self.leader == Some(node_id);
        let has_leader = self.leader.is_some();
        let Some(node) = self.nodes.get_mut(node_id) else { return };
        if leads {
            node.applied = self.log.len();
            return;
        }
        if !node.votes() || node.view == LeaderView::Leads || !has_leader {
            return;
        }
        let here = |entry: &Entry| entry.at.max(node.linked).saturating_add(node.lag) <= now;
        while self.log.get(node.applied).is_some_and(here) {
            node.applied += 1;
        }
    }

    /// Resumes replication to the node and makes it follow the current leader.
    pub(crate) fn link(&mut self, node_id: usize, now: Duration) {
        let leader = self.leader;
        if let Some(node) = self.nodes.get_mut(node_id) {
            node.linked = now;
            if leader != Some(node_id) {
                node.view = leader.map_or(LeaderView::NoLeader, LeaderView::Follows);
            }
        }
    }

    /// Removes the leader. The other nodes don't notice until later.
    pub(crate) fn depose(&mut self, now: Duration) {
        let node_ids = 0..self.nodes.len();
        node_ids.for_each(|node_id| self.catch_up(node_id, now));
        self.leader = None;
    }

    /// Deposes the node if it is the leader. Returns `true` if it was the leader.
    pub(crate) fn depose_if_leader(&mut self, node_id: usize, now: Duration) -> bool {
        let led = self.leader == Some(node_id);
        if led {
            self.depose(now);
        }
        led
    }

    /// Makes the followers notice that there is no leader.
    pub(crate) fn notice_absence(&mut self) {
        if self.leader.is_none() {
            self.nodes.iter_mut().filter(|node| node.votes() && node.view != LeaderView::Leads).for_each(|node| {
                node.view = LeaderView::NoLeader;
            });
        }
    }

    /// Elects one of the voting nodes and returns it, or returns `None` if there is already a leader or no node can
    /// win. The winner gets every committed entry, as Raft guarantees.
    pub(crate) fn elect(&mut self, now: Duration) -> Option<usize> {
        if self.leader.is_some() || !self.has_quorum() {
            return None;
        }
        let able = |node: &Node| node.votes() && node.view != LeaderView::Leads;
        let able: Vec<_> = self.nodes.iter().enumerate().filter(|(_, node)| able(node)).map(|(i, _)| i).collect();
        let winner = *self.random.pick(&able)?;
        self.leader = Some(winner);
        let length = self.log.len();
        for (node_id, node) in self.nodes.iter_mut().enumerate() {
            if node_id == winner {
                (node.view, node.applied) = (LeaderView::Leads, length);
            } else if node.votes() && node.view != LeaderView::Leads {
                (node.view, node.linked) = (LeaderView::Follows(winner), now);
            }
        }
        Some(winner)
    }

    /// Returns `true` if the node wrongly believes that it is the leader.
    pub(crate) fn is_deposed(&self, node_id: usize) -> bool {
        self.leader != Some(node_id)
            && self
                .node(node_id)
                .is_some_and(|node| node.view == LeaderView::Leads && node.process != ProcessState::Down)
    }

    /// Executes a request on the leader and commits its changes.
    pub(crate) fn execute(&mut self, now: Duration, request: &Request, by: Option<SendId>) -> Response {
        let Some(latest) = self.states.last() else { return responses::no_leader() };
        let mut next = latest.clone();
        let response = next.handle(EPOCH.saturating_add(now), request);
        if (200..300).contains(&response.status) {
            let mut effect = Effect::of(request, &response);
            if let Effect::Wrote { value, .. } = &mut effect
                && request.method == "PATCH"
            {
                *value = stored(&mut next, now, request);
            }
            self.commit(now, next, by, effect);
        }
        response
    }

    fn commit(&mut self, at: Duration, state: Model, by: Option<SendId>, effect: Effect) {
        self.states.push(state);
        self.log.push(Entry { at, by, effect });
        let length = self.log.len();
        if let Some(node) = self.leader.and_then(|leader| self.nodes.get_mut(leader)) {
            node.applied = length;
        }
    }

    /// Rolls the state back to the first `length` entries. As with `raft snapshot restore`, the log keeps growing.
    pub(crate) fn restore(&mut self, now: Duration, length: usize) {
        let Some(mut state) = length.checked_sub(1).and_then(|pos| self.states.get(pos)).cloned() else { return };
        state.reseed(self.random.next());
        self.commit(now, state, None, Effect::Restored { length });
    }

    /// Serves a read from the node's applied state.
    pub(crate) fn read_local(&mut self, node_id: usize, now: Duration, request: &Request) -> Response {
        let Some(applied) = self.node(node_id).map(|node| node.applied) else { return responses::no_leader() };
        let state = applied.checked_sub(1).and_then(|pos| self.states.get_mut(pos));
        match state {
            // Mutating the snapshot only changes later request IDs, which no entry depends on.
            Some(state) => state.handle(EPOCH.saturating_add(now), request),
            None => responses::no_leader(),
        }
    }

    /// Runs a request against a copy of the node's state.
    pub(crate) fn dry_run(&self, node_id: usize, now: Duration, request: &Request) -> Option<Response> {
        let applied = self.node(node_id)?.applied;
        let mut state = self.states.get(applied.checked_sub(1)?)?.clone();
        Some(state.handle(EPOCH.saturating_add(now), request))
    }

    /// Returns `true` if a deletion writes nothing on the node: it lacks the secret, or the request deletes the newest
    /// version, and the node's is already gone.
    pub(crate) fn is_noop_delete(&self, node_id: usize, now: Duration, request: &Request) -> bool {
        let Some((kind, key)) = request.target.trim_start_matches("/v1/secret/").split_once('/') else { return false };
        let needed = match (request.method.as_str(), kind) {
            ("DELETE", "data") => "data",
            ("DELETE", "metadata") | ("POST", "delete" | "undelete" | "destroy") => "metadata",
            _ => return false,
        };
        let read = Request::new("GET", format!("/v1/secret/{needed}/{key}")).token(ROOT);
        self.dry_run(node_id, now, &read).is_some_and(|response| response.status == 404)
    }

    /// Returns the node's `X-Vault-Index` value.
    pub(crate) fn index(&self, node_id: usize) -> u64 {
        // Raft's internal entries also count, so the index differs from the log position.
        self.node(node_id).map_or(0, |node| 96 + node.applied as u64 * 2)
    }

    /// Adds the node's index to the response, if OpenBao would.
    pub(crate) fn add_index(&self, node_id: usize, mut response: Response) -> Response {
        let missing = response.status == 404 && response.body.starts_with(br#"{"errors":"#);
        if self.era == Era::Indexed && !missing && !matches!(response.status, 400 | 403) {
            let text = format!(r#"{{"cluster":"{CLUSTER_ID}","value":"{}"}}"#, self.index(node_id));
            response.headers.push(("X-Vault-Index".to_owned(), Base64::encode_string(text.as_bytes())));
        }
        response
    }
}

/// Converts a server timestamp to simulation time, or returns `None` if it is malformed. Ignores the date, since no run
/// lasts a day.
pub(crate) fn simulation_time(created_time: &str) -> Option<Duration> {
    const DAY: u64 = 24 * 60 * 60;
    let time = created_time.split_once('T')?.1.strip_suffix('Z')?;
    let (whole, part) = time.split_once('.').unwrap_or((time, "0"));
    let seconds = whole.split(':').try_fold(0, |sum, part| Some(sum * 60 + part.parse::<u64>().ok()?))?;
    let since = (seconds + DAY).checked_sub(EPOCH.as_secs() % DAY)? % DAY;
    Some(Duration::new(since, format!("{part:0<9}").parse().ok()?))
}

/// Parses a request's `X-Vault-Index`. Returns `None` if it is malformed or from another cluster, which
/// OpenBao ignores.
pub(crate) fn parse_index(text: &str) -> Option<u64> {
    let bytes = Base64::decode_vec(text).ok()?;
    let index: BTreeMap<&str, &str> = serde_json::from_slice(&bytes).ok()?;
    let value = index.get("value")?.parse().ok()?;
    (index.get("cluster") == Some(&CLUSTER_ID)).then_some(value)
}

/// Creates a model with a policy, a static token and an AppRole whose tokens last `lease` seconds.
fn set_up(seed: u64, lease: u64) -> Model {
    let mut model = Model::new(seed, ROOT);
    let steps = [
        policy(&["create", "read", "update", "delete", "list"]),
        ("auth/token/create", format!(r#"{{"id":"{FIXED}","policies":["app"],"ttl":"700h"}}"#)),
        ("sys/auth/approle", r#"{"type":"approle"}"#.to_owned()),
        ("auth/approle/role/app", format!(r#"{{"token_policies":["app"],"token_ttl":"{lease}s"}}"#)),
        ("auth/approle/role/app/role-id", format!(r#"{{"role_id":"{ROLE_ID}"}}"#)),
        ("auth/approle/role/app/custom-secret-id", format!(r#"{{"secret_id":"{SECRET_ID}"}}"#)),
    ];
    configure(&mut model, steps);
    model
}

/// Returns the path and body of the request that writes the clients' policy.
fn policy(capabilities: &[&str]) -> (&'static str, String) {
    let policy = format!(r#"path "secret/*" {{ capabilities = {capabilities:?} }}"#);
    ("sys/policies/acl/app", serde_json::json!({ "policy": policy }).to_string())
}

/// Returns the newest data of the secret that `request` addresses.
fn stored(model: &mut Model, now: Duration, request: &Request) -> serde_json::Value {
    let response = model.handle(EPOCH.saturating_add(now), &Request::new("GET", request.target.clone()).token(ROOT));
    let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
    body.pointer("/data/data").cloned().unwrap_or_default()
}

fn configure(model: &mut Model, steps: impl IntoIterator<Item = (impl Display, String)>) -> bool {
    steps.into_iter().all(|(path, body)| {
        model.handle(EPOCH, &Request::new("POST", format!("/v1/{path}")).token(ROOT).body(body)).status < 300
    })
}
