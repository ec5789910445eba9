//! Tests the simulated behaviour that the [table of facts](super::fact_table) can't run, mostly because it depends on
//! timing. See docs/openbao.md for the measurements.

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
pub(super) const STANDBY: usize = 1;
pub(super) const FORWARD: (&str, &str) = ("X-Vault-Inconsistent", "forward-active-node");

pub(super) fn world(era: Era) -> Rc<World> {
    let mut random = Random::new(11);
    let profile = Profile::calm(era, 3);
    let mut cluster = Cluster::new(era, 3, 3600, random.fork());
    cluster.nodes.iter_mut().for_each(|node| node.lag = Duration::from_millis(80));
    Rc::new(World::new(profile, cluster, random, false))
}

pub(super) fn pass(world: &World, millis: u64) {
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

pub(super) fn send(world: &Rc<World>, node: usize, request: Request) -> Response {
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

pub(super) fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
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
        let missing = send(&world, LEADER, get("secret/data/new").header("X-Vault-Wrap-TTL", "60s"));
        assert_eq!(missing.status, 404, "there is nothing to wrap, so it needn't commit");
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
