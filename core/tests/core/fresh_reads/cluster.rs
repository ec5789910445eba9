//! A cluster whose standbys lag until a test lets them catch up. Node 3 leads, so a single address is a standby's.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::{Consistency, Credential};
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Host};
use baokit_devserver::model::{Model, Request};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json as value};

use crate::scenario::{Reply, START, Seen, World, at_index, errors, json, modelled, permission_denied, raw, redirect};

pub const ROOT: &str = "root";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Server {
    /// Standbys forward every request.
    V2_4,
    /// Standbys serve reads, and response wrapping doesn't make them forward a request.
    V2_5,
    /// Standbys serve reads.
    V2_6,
    /// Standbys serve reads, and forward those whose index they haven't reached.
    V2_7,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Leader {
    At(usize),
    /// Node 3 refuses connections.
    Dead,
    /// Node 3 never responds.
    Frozen,
}

struct State {
    server: Server,
    leader: Leader,
    current: Model,
    replica: Model,
    /// How many requests the load balancer will fail.
    failures: usize,
    denies_wrapping: bool,
    leader_index: u64,
    /// The path that a proxy refuses.
    blocked: Option<&'static str>,
    hung_node: Option<usize>,
    sealed_node: Option<usize>,
    /// Whether a proxy replaces each request's token with its own.
    forces_token: bool,
    /// Whether a proxy removes the index from requests.
    removes_index: bool,
    /// Replies that replace the next ones, except to status requests.
    intercepted: VecDeque<Reply>,
    /// How many more requests node 3 serves from the standbys' data, as a deposed leader.
    deposed_requests: usize,
    /// Whether a load balancer sends all those requests to node 3.
    is_sticky: bool,
    /// What another client writes just before the next write arrives.
    rival: Option<Value>,
    /// Whether each request raises the index, as counting the uses of a token does.
    always_writes: bool,
    /// How far a disaster recovery has lowered every node's index.
    lost_entries: u64,
}

/// Returns a proxy's own reply to a request, if it has one. It can still have the leader execute the request.
type Proxy = Box<dyn FnMut(&Seen, &mut dyn FnMut()) -> Option<Reply>>;

/// What lies between the clients and the nodes.
struct Network {
    proxy: Proxy,
    /// The extra time that a response takes.
    delay: fn(&Seen) -> Duration,
}

pub struct Cluster {
    pub world: World,
    state: Rc<RefCell<State>>,
    network: Rc<RefCell<Network>>,
}

/// The index of the standbys, and by default of the leader: a lagging standby can have the newest that a client knows.
const INDEX: u64 = 7;

const LATENCY: Duration = Duration::from_millis(1);

pub fn is_forwarded(seen: &Seen) -> bool {
    let Some(index) = seen.header("x-vault-index") else { return false };
    let index: Value = serde_json::from_slice(&Base64::decode_vec(index).unwrap()).unwrap();
    index["cluster"] == "c" && index["value"].as_str().unwrap().parse::<u64>().unwrap() > INDEX
}

fn status(reply: &Reply) -> Option<u16> {
    if let Reply::Response(response) = reply { Some(response.status()) } else { None }
}

impl State {
    fn serve(&mut self, seen: &Seen) -> Reply {
        if let Some(left) = self.failures.checked_sub(1) {
            self.failures = left;
            return raw(502, "text/plain", b"Bad Gateway".to_vec());
        }
        if !seen.target.contains("health")
            && let Some(reply) = self.intercepted.pop_front()
        {
            return reply;
        }
        if let Some(data) = self.rival.take_if(|_| seen.body.contains("cas")) {
            modelled(&mut self.current, &Seen { body: value!({"data": data}).to_string(), ..seen.clone() });
        }
        let mut seen = seen.clone();
        seen.headers.retain(|(name, _)| !self.removes_index || *name != "x-vault-index");
        if self.forces_token {
            seen.headers.retain(|(name, _)| *name != "x-vault-token");
            seen.headers.push(("x-vault-token", ROOT.to_owned()));
        }
        let seen = &seen;
        let leads = self.leader == Leader::At(seen.node_index());
        if self.deposed_requests > 0 && (seen.node_index() == 3 || is_forwarded(seen) || self.is_sticky) {
            self.deposed_requests -= 1;
            return self.at_deposed(seen);
        }
        match self.leader {
            _ if self.blocked.is_some_and(|path| seen.target.contains(path)) => {
                return raw(404, "text/html", b"<html>Not Found</html>".to_vec());
            }
            _ if self.hung_node == Some(seen.node_index()) => return Reply::Never,
            _ if self.sealed_node == Some(seen.node_index()) => return at_sealed(seen),
            Leader::Dead if seen.node_index() == 3 => return Reply::Fail(FailureKind::Connect),
            Leader::Frozen if seen.node_index() == 3 => return Reply::Never,
            _ if seen.target.starts_with("/v1/sys/health") => {
                return self.health(!leads);
            }
            _ if seen.target == "/v1/sys/leader" => return json(200, r#"{"leader_cluster_address":"https://leader"}"#),
            _ if self.denies_wrapping && seen.is_wrapped() => return permission_denied(),
            _ => {}
        }
        let local =
            if leads || self.server == Server::V2_4 || is_forwarded(seen) { None } else { self.at_standby(seen) };
        self.leader_index += u64::from(self.always_writes);
        let index = if local.is_some() { INDEX } else { self.leader_index } - self.lost_entries;
        let reply = match (local, self.leader) {
            (Some(reply), _) => reply,
            (None, Leader::At(_)) => execute(&mut self.current, 2, seen),
            (None, Leader::Dead) => redirect(&format!("http://127.0.0.1:3{}", seen.target)),
            (None, Leader::Frozen) => Reply::Never,
        };
        if self.has_index(&reply) { at_index(reply, "c", index) } else { reply }
    }

    /// Returns `true` if the server adds its index to `reply`. Errors and the 404 of a missing secret have none.
    fn has_index(&self, reply: &Reply) -> bool {
        let is_deleted =
            matches!(reply, Reply::Response(it) if it.value().is_ok_and(|it| it.expose()["data"].is_object()));
        self.server == Server::V2_7 && (matches!(status(reply), Some(200 | 204)) || is_deleted)
    }

    fn health(&self, standby: bool) -> Reply {
        let (mode, version) = match self.server {
            Server::V2_4 => ("disabled", "2.4.4"),
            Server::V2_5 => ("primary", "2.5.5"),
            Server::V2_6 => ("primary", "2.6.2"),
            Server::V2_7 => ("primary", "2.7.2"),
        };
        let status =
            value!({"sealed": false, "standby": standby, "replication_performance_mode": mode, "version": version});
        json(200, status.to_string())
    }

    /// A deposed leader serves reads, and fails when it has to write.
    fn at_deposed(&self, seen: &Seen) -> Reply {
        match self.without_writing(seen) {
            _ if seen.target.starts_with("/v1/sys/health") => self.health(false),
            Some(reply) if self.has_index(&reply) => at_index(reply, "c", INDEX),
            Some(reply) => reply,
            None => errors(500, "node is not the leader"),
        }
    }

    /// Returns a standby's own reply, or `None` if it forwards the request.
    fn at_standby(&self, seen: &Seen) -> Option<Reply> {
        if self.server == Server::V2_5 {
            let fails_to_wrap = seen.method == Method::Get && seen.is_wrapped();
            return self.without_writing(seen).or_else(|| fails_to_wrap.then(|| errors(500, "internal error")));
        }
        // Since 2.6.2, a standby forwards a wrapped request even if it lacks the secret.
        if seen.is_wrapped() && !seen.target.starts_with("/v1/sys/wrapping/") {
            return None;
        }
        self.without_writing(seen)
    }

    /// Runs the request against the standbys' data. Returns `None` if it has to write.
    fn without_writing(&self, seen: &Seen) -> Option<Reply> {
        // A real standby rejects a wrapping token that it lacks. These have every token, as healthy ones usually do.
        if seen.target.ends_with("/unwrap") {
            return None;
        }
        if seen.target.ends_with("/wrap") {
            return Some(errors(500, "internal error"));
        }
        let reply = execute(&mut self.replica.clone(), 1, seen);
        let is_read = (seen.method == Method::Get && !seen.is_wrapped()) || seen.target.starts_with("/v1/transit/");
        (is_read || self.is_noop_deletion(seen) || matches!(status(&reply), Some(400 | 404))).then_some(reply)
    }

    /// Returns `true` if the request deletes something, but the standbys find nothing to change.
    fn is_noop_deletion(&self, seen: &Seen) -> bool {
        let Some((kind, path)) = seen.target.trim_start_matches("/v1/secret/").split_once('/') else { return false };
        let needed = match (seen.method, kind) {
            (Method::Delete, "data") => "data",
            (Method::Delete, "metadata") | (_, "delete" | "undelete" | "destroy") => "metadata",
            _ => return false,
        };
        let read = Request::new("GET", format!("/v1/secret/{needed}/{path}")).token(ROOT);
        self.replica.clone().handle(START + seen.at, &read).status == 404
    }
}

fn at_sealed(seen: &Seen) -> Reply {
    let status = r#"{"sealed":true,"standby":true,"replication_performance_mode":"unknown","version":"2.7.2"}"#;
    if seen.target.starts_with("/v1/sys/health") { json(200, status) } else { errors(503, "Vault is sealed") }
}

/// Executes a request on a node whose transit key has `key_versions` versions.
fn execute(model: &mut Model, key_versions: u64, seen: &Seen) -> Reply {
    match seen.target.as_str() {
        "/v1/sys/internal/ui/mounts" => json(200, r#"{"data":{}}"#),
        // The model has no KVv1, so the mount `old` shows the response of KVv2 as its secret.
        "/v1/sys/internal/ui/mounts/old" => json(200, r#"{"data":{"path":"old/","type":"kv","options":null}}"#),
        "/v1/old/app" => modelled(model, &Seen { target: "/v1/secret/data/app".to_owned(), ..seen.clone() }),
        "/v1/transit/decrypt/key" if (1..=key_versions).any(|it| seen.body.contains(&format!(":v{it}:"))) => {
            json(200, r#"{"data":{"plaintext":"YQ=="}}"#)
        }
        "/v1/transit/rewrap/key" | "/v1/transit/encrypt/key" => {
            json(200, format!(r#"{{"data":{{"ciphertext":"vault:v{key_versions}:x"}}}}"#))
        }
        "/v1/transit/decrypt/key" => errors(400, "invalid ciphertext: version is too new"),
        _ => modelled(model, seen),
    }
}

impl Cluster {
    pub fn new(server: Server) -> Self {
        let model = Model::new(1, ROOT);
        let (current, replica, leader) = (model.clone(), model, Leader::At(3));
        let state = Rc::new(RefCell::new(State {
            server,
            leader,
            current,
            replica,
            failures: 0,
            denies_wrapping: false,
            leader_index: INDEX,
            blocked: None,
            hung_node: None,
            sealed_node: None,
            forces_token: false,
            removes_index: false,
            intercepted: VecDeque::new(),
            deposed_requests: 0,
            is_sticky: false,
            rival: None,
            always_writes: false,
            lost_entries: 0,
        }));
        let network = Rc::new(RefCell::new(Network { proxy: Box::new(|_, _| None), delay: |_| Duration::ZERO }));
        let (served, between) = (state.clone(), network.clone());
        let world = World::slow(move |seen| {
            let (state, network) = (&mut *served.borrow_mut(), &mut *between.borrow_mut());
            let reply = (network.proxy)(seen, &mut || drop(execute(&mut state.current, 2, seen)));
            (LATENCY + (network.delay)(seen), reply.unwrap_or_else(|| state.serve(seen)))
        });
        Self { world: world.with_health(), state, network }
    }

    /// Creates a cluster in which every node has version 1 of `secret/app`.
    pub fn with_secret(server: Server) -> Self {
        let cluster = Self::new(server);
        cluster.write(value!({"a": "1"}));
        cluster.replicate();
        cluster
    }

    pub fn client(&self, nodes: usize, consistency: Consistency) -> Client<World> {
        let settings = World::settings(nodes).credential(Credential::token(ROOT)).consistency(consistency);
        self.world.client(settings.allowed_mounts(["secret", "openbao+transit:transit"]))
    }

    /// Sends another client's request to the leader, and returns the response's body.
    pub fn change(&self, method: &str, path: &str, body: Value) -> Value {
        let request = Request::new(method, format!("/v1/{path}")).token(ROOT).body(body.to_string());
        let response = self.state.borrow_mut().current.handle(START + self.world.elapsed(), &request);
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    pub fn write(&self, data: Value) {
        assert!(self.change("POST", "secret/data/app", value!({"data": data}))["data"]["version"].is_u64());
    }

    /// Returns the leader's newest data.
    pub fn stored(&self) -> Value {
        self.change("GET", "secret/data/app", Value::Null)["data"]["data"].take()
    }

    /// Creates a token, and makes node 1 the leader, which counts its uses.
    pub fn create_token(&self, parameters: Value) -> String {
        let token = self.change("POST", "auth/token/create", parameters)["auth"]["client_token"].take();
        self.set_leader(Leader::At(1));
        token.as_str().unwrap().to_owned()
    }

    pub fn replicate(&self) {
        let state = &mut *self.state.borrow_mut();
        state.replica = state.current.clone();
    }

    pub async fn replicate_after(&self, delay: Duration) {
        self.world.sleep(delay).await;
        self.replicate();
    }

    pub fn set_leader(&self, leader: Leader) {
        self.state.borrow_mut().leader = leader;
    }

    /// Makes the load balancer fail the next `count` requests.
    pub fn fail_next(&self, count: usize) {
        self.state.borrow_mut().failures = count;
    }

    /// Commits an entry about another secret, which the standbys don't apply.
    pub fn advance_leader(&self) {
        self.state.borrow_mut().leader_index += 1;
    }

    pub fn block(&self, path: &'static str) {
        self.state.borrow_mut().blocked = Some(path);
    }

    pub fn force_token(&self) {
        self.state.borrow_mut().forces_token = true;
    }

    pub fn remove_index(&self) {
        self.state.borrow_mut().removes_index = true;
    }

    /// Responds to the next requests with `replies`.
    pub fn intercept(&self, replies: impl IntoIterator<Item = Reply>) {
        self.state.borrow_mut().intercepted.extend(replies);
    }

    /// Elects node 2. Node 3 still acts as the leader for `requests` requests, and then forwards them.
    pub fn depose_leader(&self, requests: usize) {
        self.set_leader(Leader::At(2));
        self.state.borrow_mut().deposed_requests = requests;
    }

    pub fn stick_to_deposed_leader(&self) {
        self.state.borrow_mut().is_sticky = true;
    }

    pub fn conflict_with_next_write(&self, data: Value) {
        self.state.borrow_mut().rival = Some(data);
    }

    pub fn proxy(&self, proxy: impl FnMut(&Seen, &mut dyn FnMut()) -> Option<Reply> + 'static) {
        self.network.borrow_mut().proxy = Box::new(proxy);
    }

    pub fn delay(&self, delay: fn(&Seen) -> Duration) {
        self.network.borrow_mut().delay = delay;
    }

    pub fn write_on_every_request(&self) {
        self.state.borrow_mut().always_writes = true;
    }

    pub fn recover_from_backup(&self) {
        self.state.borrow_mut().lost_entries = 3;
    }

    pub fn hang(&self, node: usize) {
        self.state.borrow_mut().hung_node = Some(node);
    }

    pub fn seal(&self, node: usize) {
        self.state.borrow_mut().sealed_node = Some(node);
    }

    pub fn deny_wrapping(&self) {
        self.state.borrow_mut().denies_wrapping = true;
    }
}
