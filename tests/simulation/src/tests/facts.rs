//! Tests that the simulated cluster reproduces the behaviour measured on real ones (see docs/openbao.md).

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baokit_devserver::model::{Request, Response};
use serde_json::Value;

use crate::cluster::node::{LeaderView, ProcessState};
use crate::cluster::serve::{Inbound, Reply, serve};
use crate::cluster::{Cluster, Era, ROOT, simulation_time};
use crate::faults;
use crate::profile::Profile;
use crate::random::Random;
use crate::world::World;

const LEADER: usize = 0;
const STANDBY: usize = 1;
const FORWARD: (&str, &str) = ("X-Vault-Inconsistent", "forward-active-node");

fn world(era: Era) -> Rc<World> {
    let mut random = Random::new(11);
    let profile = Profile::calm(era, 3);
    let mut cluster = Cluster::new(era, 3, 3600, random.fork());
    cluster.nodes.iter_mut().for_each(|node| node.lag = Duration::from_millis(80));
    Rc::new(World::new(profile, cluster, random, false))
}

fn pass(world: &World, millis: u64) {
    let end = world.now() + Duration::from_millis(millis);
    while world.executor.turn(end) {}
    world.clock.pass(end);
}

/// Sends a request to a node. Returns `None` if there is no reply within `millis` milliseconds.
fn send_with_timeout(world: &Rc<World>, node: usize, request: Request, millis: u64) -> Option<Reply> {
    let seen = Rc::new(RefCell::new(None));
    let (result, task) = (seen.clone(), serve(world.clone(), node, Rc::new(Inbound::new(request, None)), 0));
    world.executor.spawn(async move { *result.borrow_mut() = Some(task.await) });
    let end = world.now() + Duration::from_millis(millis);
    while seen.borrow().is_none() && world.executor.turn(end) {}
    seen.take()
}

fn send(world: &Rc<World>, node: usize, request: Request) -> Response {
    match send_with_timeout(world, node, request, 60_000) {
        Some(Reply::Response(response)) => response,
        other => panic!("no response: {other:?}"),
    }
}

fn get(path: &str) -> Request {
    Request::new("GET", format!("/v1/{path}")).token(ROOT)
}

fn post(path: &str, body: &str) -> Request {
    Request::new("POST", format!("/v1/{path}")).token(ROOT).body(body)
}

fn write(key: &str, cas: u64) -> Request {
    post(&format!("secret/data/{key}"), &format!(r#"{{"data":{{"w":"{cas}"}},"options":{{"cas":{cas}}}}}"#))
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
}

fn index(response: &Response) -> String {
    header(response, "X-Vault-Index").unwrap().to_owned()
}

fn number(response: &Response) -> u64 {
    crate::cluster::parse_index(&index(response)).unwrap()
}

fn version(response: &Response) -> u64 {
    let body: Value = serde_json::from_slice(&response.body).unwrap();
    body.pointer("/data/metadata/version").and_then(Value::as_u64).unwrap_or_default()
}

#[test]
fn standby_reads_are_stale_until_it_catches_up() {
    for era in [Era::Indexed, Era::Unindexed] {
        let world = world(era);
        assert_eq!(send(&world, LEADER, write("a", 0)).status, 200);
        assert_eq!(send(&world, STANDBY, get("secret/data/a")).text(), "{\"errors\":[]}\n");
        pass(&world, 200);
        assert_eq!(send(&world, LEADER, write("a", 1)).status, 200);
        assert_eq!(version(&send(&world, STANDBY, get("secret/data/a"))), 1);
        pass(&world, 200);
        assert_eq!(version(&send(&world, STANDBY, get("secret/data/a"))), 2);
    }
}

#[test]
fn index_with_forward_header_gives_fresh_reads() {
    let world = world(Era::Indexed);
    for cas in 0..20 {
        let written = send(&world, LEADER, write("a", cas));
        let read = get("secret/data/a").header("X-Vault-Index", &index(&written)).header(FORWARD.0, FORWARD.1);
        assert_eq!(version(&send(&world, STANDBY, read)), cas + 1);
    }
}

#[test]
fn lagging_standby_returns_429_without_forward_header() {
    let world = world(Era::Indexed);
    let written = send(&world, LEADER, write("a", 0));
    let read = get("secret/data/a").header("X-Vault-Index", &index(&written));
    let response = send(&world, STANDBY, read.clone());
    assert_eq!((response.status, response.text().as_str()), (429, r#"{"errors":[]}"#));
    assert_eq!(header(&response, "Retry-After"), Some("1"));
    pass(&world, 200);
    assert_eq!(version(&send(&world, STANDBY, read)), 1);
}

#[test]
fn error_responses_omit_index_except_for_deleted_version() {
    let world = world(Era::Indexed);
    send(&world, LEADER, write("a", 0));
    let missing = send(&world, LEADER, get("secret/data/none"));
    let mismatch = send(&world, LEADER, write("a", 7));
    let denied = send(&world, LEADER, Request::new("GET", "/v1/secret/data/a").token("unknown"));
    assert_eq!((missing.status, mismatch.status, denied.status), (404, 400, 403));
    assert!([missing, mismatch, denied].iter().all(|response| header(response, "X-Vault-Index").is_none()));
    send(&world, LEADER, Request::new("DELETE", "/v1/secret/data/a").token(ROOT));
    let deleted = send(&world, LEADER, get("secret/data/a"));
    assert_eq!(deleted.status, 404);
    assert!(header(&deleted, "X-Vault-Index").is_some());
}

#[test]
fn leader_ignores_index_and_standby_ignores_foreign_index() {
    use base64ct::{Base64, Encoding};
    let world = world(Era::Indexed);
    let foreign = Base64::encode_string(br#"{"cluster":"another","value":"999999"}"#);
    assert_eq!(send(&world, STANDBY, get("secret/data/a").header("X-Vault-Index", &foreign)).status, 404);
    let mine = index(&send(&world, LEADER, write("a", 0)));
    let text = String::from_utf8(Base64::decode_vec(&mine).unwrap()).unwrap();
    let value = crate::cluster::parse_index(&mine).unwrap();
    let far = Base64::encode_string(text.replace(&value.to_string(), "999999").as_bytes());
    assert_eq!(send(&world, LEADER, get("secret/data/a").header("X-Vault-Index", &far)).status, 200);
    assert_eq!(send(&world, STANDBY, get("secret/data/a").header("X-Vault-Index", &far)).status, 429);
}

#[test]
fn index_is_neither_sent_nor_honoured_before_2_7() {
    let world = world(Era::Unindexed);
    let written = send(&world, LEADER, write("a", 0));
    assert!(header(&written, "X-Vault-Index").is_none());
    let read = get("secret/data/a").header("X-Vault-Index", "eyJ9").header(FORWARD.0, FORWARD.1);
    assert_eq!(send(&world, STANDBY, read).status, 404);
}

#[test]
fn deposed_leader_serves_stale_reads_and_rejects_valid_cas() {
    for era in [Era::Indexed, Era::Unindexed] {
        let world = world(era);
        let first = send(&world, LEADER, write("a", 0));
        pass(&world, 200);
        depose(&world);
        let leader = world.cluster.borrow().leader.unwrap();
        assert_eq!(send(&world, leader, write("a", 1)).status, 200);
        assert_eq!(send(&world, leader, write("new", 0)).status, 200);
        let stale = send(&world, LEADER, get("secret/data/a"));
        assert_eq!((stale.status, version(&stale)), (200, 1));
        if era == Era::Indexed {
            let fresh = send(&world, leader, get("secret/data/a"));
            assert!(number(&stale) < number(&fresh));
            let read = get("secret/data/a").header("X-Vault-Index", &index(&fresh)).header(FORWARD.0, FORWARD.1);
            assert_eq!(version(&send(&world, LEADER, read)), 1, "stale despite the index and forward header");
            assert!(number(&stale) >= number(&first));
        }
        assert_eq!(send(&world, LEADER, get("secret/data/new")).status, 404);
        assert!(send(&world, LEADER, write("a", 2)).text().contains("check-and-set parameter did not match"));
        assert_eq!(send(&world, LEADER, get("sys/health")).status, 200, "it still reports itself as active");
        // A deposed leader can't commit a write that it accepts, so it redirects to itself or returns a 500.
        let responses: Vec<_> = (0..30).map(|_| send(&world, LEADER, write("a", 1))).collect();
        let location = "https://node-1.test:8200/v1/secret/data/a";
        assert!(responses.iter().all(|response| match response.status {
            307 => header(response, "Location") == Some(location) && response.body.is_empty(),
            status => status == 500,
        }));
        assert!(responses.iter().any(|response| response.status == 307));
        let wrapped = send(&world, LEADER, get("secret/data/a").header("X-Vault-Wrap-TTL", "60s"));
        assert_eq!(wrapped.status, 500, "never stale");
    }
}

/// Freezes the leader, elects another, then resumes the old one, which still believes that it leads.
fn depose(world: &Rc<World>) {
    let mut cluster = world.cluster.borrow_mut();
    cluster.nodes[LEADER].process = ProcessState::Frozen;
    cluster.depose(world.now());
    cluster.elect(world.now()).unwrap();
    cluster.nodes[LEADER].process = ProcessState::Up;
    assert!(cluster.is_deposed(LEADER));
}

#[test]
fn wrapped_read_at_standby_is_fresh() {
    for era in [Era::Indexed, Era::Unindexed] {
        let world = world(era);
        send(&world, LEADER, write("a", 0));
        let unknown = send(&world, STANDBY, get("secret/data/a").header("X-Vault-Wrap-TTL", "60s"));
        assert_eq!(unknown.status, 200, "forwarded, although the standby lacks the secret");
        pass(&world, 1000);
        send(&world, LEADER, write("a", 1));
        let wrapped = send(&world, STANDBY, get("secret/data/a").header("X-Vault-Wrap-TTL", "60s"));
        let body: Value = serde_json::from_slice(&wrapped.body).unwrap();
        let token = body.pointer("/wrap_info/token").and_then(Value::as_str).unwrap().to_owned();
        let unwrap = Request::new("POST", "/v1/sys/wrapping/unwrap").token(&token);
        assert_eq!(version(&send(&world, STANDBY, unwrap.clone())), 2);
        assert_eq!(send(&world, LEADER, unwrap).status, 400, "a wrapping token is single-use");
    }
}

#[test]
fn write_survives_leader_crash_before_response() {
    for through in [LEADER, STANDBY] {
        let world = world(Era::Indexed);
        world.cluster.borrow_mut().nodes[LEADER].dies_at_commit = true;
        let reply = send_with_timeout(&world, through, write("a", 0), 60_000).unwrap();
        match reply {
            Reply::Response(response) => {
                assert_eq!((response.status, response.body.len(), through), (307, 0, STANDBY));
                assert_eq!(header(&response, "Location"), Some("https://node-1.test:8200/v1/secret/data/a"));
            }
            Reply::Closed => assert_eq!(through, LEADER),
        }
        pass(&world, 30_000);
        let leader = world.cluster.borrow().leader.unwrap();
        assert_ne!(leader, LEADER, "a new leader was elected");
        assert_eq!(version(&send(&world, leader, get("secret/data/a"))), 1, "it was executed");
    }
}

#[test]
fn standby_redirects_fails_or_hangs_during_election() {
    let world = world(Era::Indexed);
    world.crash(LEADER);
    let mut seen = [0; 3];
    for _ in 0..60 {
        match send_with_timeout(&world, STANDBY, write("a", 0), 100) {
            Some(Reply::Response(response)) if response.status == 307 => seen[0] += 1,
            Some(Reply::Response(response)) => {
                assert!(response.text().contains("local node not active but active cluster node not found"));
                seen[1] += 1;
            }
            _ => seen[2] += 1,
        }
    }
    assert!(seen.iter().all(|count| *count > 0), "{seen:?}");
    world.cluster.borrow_mut().notice_absence();
    let response = (0..60).find_map(|_| match send_with_timeout(&world, STANDBY, write("a", 0), 100) {
        Some(Reply::Response(response)) => Some(response),
        _ => None,
    });
    assert_eq!(response.unwrap().status, 500);
}

#[test]
fn timed_out_request_executes_when_node_resumes() {
    let world = world(Era::Indexed);
    world.cluster.borrow_mut().nodes[LEADER].process = ProcessState::Frozen;
    assert!(send_with_timeout(&world, LEADER, write("a", 0), 5000).is_none());
    assert!(send_with_timeout(&world, STANDBY, write("b", 0), 5000).is_none());
    world.cluster.borrow_mut().nodes[LEADER].process = ProcessState::Up;
    pass(&world, 1000);
    assert_eq!(version(&send(&world, LEADER, get("secret/data/a"))), 1);
    assert_eq!(version(&send(&world, LEADER, get("secret/data/b"))), 1);
}

#[test]
fn removed_node_acts_as_standby_and_serves_stale_reads() {
    let world = world(Era::Unindexed);
    send(&world, LEADER, write("a", 0));
    let created = send(&world, LEADER, post("auth/token/create", r#"{"id":"mine","policies":["app"]}"#));
    assert_eq!(created.status, 200);
    pass(&world, 200);
    send(&world, STANDBY, get("secret/data/a"));
    let mut cluster = world.cluster.borrow_mut();
    (cluster.nodes[STANDBY].member, cluster.nodes[STANDBY].forwards) = (false, true);
    drop(cluster);
    assert_eq!(send(&world, STANDBY, get("sys/health")).status, 429);
    assert_eq!(send(&world, STANDBY, write("a", 1)).status, 200, "forwarded");
    send(&world, LEADER, post("auth/token/revoke", r#"{"token":"mine"}"#));
    pass(&world, 5000);
    let read = || Request::new("GET", "/v1/secret/data/a").token("mine");
    let frozen = send(&world, STANDBY, read());
    assert_eq!((frozen.status, version(&frozen)), (200, 1), "with a revoked token");
    assert_eq!(send(&world, LEADER, read()).text(), "{\"errors\":[\"permission denied\"]}\n");
}

#[test]
fn new_token_is_immediately_valid_on_other_standby() {
    let world = world(Era::Unindexed);
    for _ in 0..20 {
        let login =
            Request::new("POST", "/v1/auth/approle/login").body(r#"{"role_id":"role-id","secret_id":"secret-id"}"#);
        let body: Value = serde_json::from_slice(&send(&world, STANDBY, login).body).unwrap();
        let token = body.pointer("/auth/client_token").and_then(Value::as_str).unwrap().to_owned();
        let read = Request::new("GET", "/v1/auth/token/lookup-self").token(&token);
        assert_eq!(send(&world, 2, read).status, 200);
    }
}

#[test]
fn policy_and_mount_replicate_late_to_standby() {
    let world = world(Era::Indexed);
    let soon = world.now() + Duration::from_millis(100);
    world.cluster.borrow_mut().nodes[STANDBY].no_policy = soon;
    world.cluster.borrow_mut().nodes[2].no_mount = soon;
    let denied = send(&world, STANDBY, get("secret/data/a"));
    assert_eq!((denied.status, denied.text().contains("1 error occurred")), (403, true));
    let unknown = send(&world, 2, get("secret/data/a"));
    assert_eq!((unknown.status, unknown.text().contains("no handler for route")), (404, true));
    pass(&world, 200);
    assert_eq!(send(&world, STANDBY, get("secret/data/a")).text(), "{\"errors\":[]}\n");
}

#[test]
fn sealed_node_returns_503_except_for_seal_status() {
    let world = world(Era::Indexed);
    world.cluster.borrow_mut().nodes[STANDBY].sealed = true;
    for request in [get("secret/data/a"), write("a", 0), get("sys/leader")] {
        let response = send(&world, STANDBY, request);
        assert_eq!((response.status, response.text().as_str()), (503, r#"{"errors":["Vault is sealed"]}"#));
    }
    assert_eq!(send(&world, STANDBY, get("sys/seal-status")).status, 200);
}

#[test]
fn snapshot_restore_advances_index_and_rolls_back_versions() {
    let world = world(Era::Indexed);
    for cas in 0..5 {
        send(&world, LEADER, write("a", cas));
    }
    let before = send(&world, LEADER, get("secret/data/a"));
    world.cluster.borrow_mut().restore(world.now(), 3);
    let after = send(&world, LEADER, get("secret/data/a"));
    assert_eq!((version(&before), version(&after)), (5, 2));
    assert!(number(&after) > number(&before));
}

#[test]
fn isolated_leader_fails_write_without_committing() {
    let world = world(Era::Indexed);
    world.cluster.borrow_mut().nodes[LEADER].isolated = true;
    let response = send(&world, LEADER, write("a", 0));
    assert_eq!(response.status, 500);
    assert_eq!(world.cluster.borrow().log.len(), 1);
}

#[test]
fn restarted_leader_becomes_follower() {
    let world = world(Era::Indexed);
    faults::crash(&world, LEADER);
    assert!(matches!(send_with_timeout(&world, LEADER, write("a", 0), 1000), Some(Reply::Closed)));
    pass(&world, 30_000);
    world.start(LEADER);
    let leader = world.cluster.borrow().leader.unwrap();
    assert_eq!(world.cluster.borrow().nodes[LEADER].view, LeaderView::Follows(leader));
    assert_eq!(send(&world, LEADER, write("a", 0)).status, 200);
}

#[test]
fn server_timestamps_convert_to_simulation_time() {
    assert_eq!(simulation_time("2027-01-15T08:00:00Z"), Some(Duration::ZERO));
    assert_eq!(simulation_time("2027-01-15T08:01:41.655873Z"), Some(Duration::from_micros(101_655_873)));
    assert_eq!(simulation_time("2027-01-16T07:59:59.5Z"), Some(Duration::from_millis(86_399_500)));
    assert_eq!(simulation_time("yesterday"), None);
}

#[test]
fn cut_off_standby_passes_health_checks_and_serves_stale_data() {
    let world = world(Era::Indexed);
    send(&world, LEADER, write("a", 0));
    pass(&world, 200);
    faults::cut_off_standby(&world, &mut Random::new(1));
    let standby = world.cluster.borrow().nodes.iter().position(|node| node.isolated).unwrap();
    let written = send(&world, LEADER, write("a", 1));
    pass(&world, 200);
    assert_eq!(send(&world, standby, get("sys/health?standbyok=true")).status, 200);
    assert_eq!(version(&send(&world, standby, get("secret/data/a"))), 1);
    let forwarded = get("secret/data/a").header("X-Vault-Index", &index(&written)).header(FORWARD.0, FORWARD.1);
    assert!(send_with_timeout(&world, standby, forwarded, 500).is_none());
}
