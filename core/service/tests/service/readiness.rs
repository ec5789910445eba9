//! `/readyz` on virtual time: dead nodes behind a load balancer, outages that the cache covers, and audit failures.

use crate::support;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Credential};
use baokit_core::http::FailureKind;
use baokit_core::{Client, within};
use baokit_service::api::Request;
use baokit_service::audit::{Event, Kind, Sink, SinkFailed};
use baokit_service::{Enforcer, SecretsApi};
use serde_json::json;
use support::scenario::{self, Reply, World};
use support::{APP, OPEN, Service, TestRequest, Upstream, client, settings};

fn readiness(service: &Service) -> u16 {
    service.send(&TestRequest::get("/readyz")).status
}

/// A node behind the balancer.
type Node = fn() -> Reply;

fn health(is_sealed: bool) -> Reply {
    let health =
        json!({"initialized": true, "sealed": is_sealed, "standby": true, "version": "2.7.2", "server_time_utc": 1});
    scenario::json(200, health.to_string())
}

/// Returns an API that logs in with AppRole, behind a balancer that passes requests to `nodes` in turn.
fn behind_balancer(nodes: Vec<Node>) -> (World, SecretsApi<World>) {
    let replies = Rc::new(RefCell::new(nodes.into_iter().cycle()));
    let world = World::new(move |_| replies.borrow_mut().next().unwrap()());
    let client = client().credential(Credential::app_role("role", "secret").unwrap()).build().unwrap();
    let enforcer = Enforcer::new(Arc::new(Client::new(world.clone(), client)), world.clone(), settings(OPEN));
    (world, SecretsApi::new(Arc::new(enforcer)))
}

#[test]
fn dead_node_behind_balancer_does_not_fail_readiness() {
    let failures: [(&str, Node); 4] = [
        ("killed", || scenario::raw(502, "text/plain", b"Bad Gateway".to_vec())),
        ("killed, over TCP", || Reply::Fail(FailureKind::Connect)),
        ("paused", || Reply::Never),
        ("sealed", || health(true)),
    ];
    for (name, dead) in failures {
        // Other clients' requests shift the balancer's turn, so a retry may reach the dead node again.
        let (world, api) = behind_balancer(vec![dead, || health(false), dead, dead, dead, || health(false)]);
        for probe in 0..12 {
            assert_eq!(world.run(api.handle(Request::new("GET", "/readyz", ""))).status, 200, "{name}, probe {probe}");
            world.pass(1);
        }
        for seen in world.seen() {
            assert!(seen.target.starts_with("/v1/sys/health?") && seen.header("x-vault-token").is_none(), "{name}");
        }
    }
}

#[test]
fn failing_probe_is_limited_to_five_attempts_and_one_second() {
    for dead in [|| Reply::Fail(FailureKind::Connect), || Reply::Never] {
        let (world, api) = behind_balancer(vec![dead]);
        for _ in 0..10 {
            assert_eq!(world.run(api.handle(Request::new("GET", "/readyz", ""))).status, 503);
        }
        assert_eq!(world.seen().len(), 5);
        assert!(world.elapsed() < Duration::from_secs(1));
    }
}

fn with_cache(stale_if_error: u64) -> Service {
    Service::with(OPEN, |enforcer, world| {
        let cache = CacheConfig::new(Duration::from_secs(1)).stale_if_error(Duration::from_secs(stale_if_error));
        enforcer.client(Arc::new(Client::new(world.clone(), client().cache(cache).build().unwrap())))
    })
}

#[test]
fn service_stays_ready_while_cache_covers_outage() {
    let outages: [fn(&Service); 4] = [
        |service| service.down(Upstream::Bao),
        |service| service.state.borrow_mut().hung.push(Upstream::Bao),
        |service| service.state.borrow_mut().bad_gateway.push(Upstream::Bao),
        |service| service.state.borrow_mut().bao.seal(),
    ];
    for (number, start_outage) in outages.into_iter().enumerate() {
        let service = with_cache(600);
        assert_eq!(readiness(&service), 200);
        start_outage(&service);
        for seconds in [2, 590] {
            service.pass(seconds);
            let responses = service.send_all(&vec![TestRequest::get("/readyz"); 3]);
            assert!(responses.iter().all(|response| response.status == 200), "outage {number}, {seconds} s later");
        }
        service.pass(10);
        assert_eq!(readiness(&service), 503, "outage {number}");
    }
}

#[test]
fn outage_counts_from_last_read_and_stale_reads_do_not_extend_it() {
    let service = with_cache(600);
    service.put("app", json!({"token": "v"}));
    assert_eq!(readiness(&service), 200);
    service.pass(1000);
    service.send(&TestRequest::value(APP)).ok();
    service.down(Upstream::Bao);
    service.pass(300);
    service.send(&TestRequest::value(APP)).ok();
    assert_eq!(readiness(&service), 200);
    service.pass(301);
    assert_eq!(readiness(&service), 503);

    service.state.borrow_mut().down.clear();
    service.pass(1);
    assert_eq!(readiness(&service), 200);
    service.down(Upstream::Bao);
    service.pass(590);
    assert_eq!(readiness(&service), 200, "the next outage gets the full time");
}

#[test]
fn outage_fails_readiness_if_nothing_stale_can_be_served() {
    let started_in_outage = with_cache(600);
    started_in_outage.down(Upstream::Bao);
    assert_eq!(readiness(&started_in_outage), 503);

    let never_stale = with_cache(0);
    assert_eq!(readiness(&never_stale), 200);
    never_stale.down(Upstream::Bao);
    never_stale.pass(1);
    assert_eq!(readiness(&never_stale), 503);
}

/// An audit sink that keeps the kinds of its events, or fails while it is full.
#[derive(Clone, Default)]
struct Disk(Arc<Mutex<(Vec<Kind>, bool)>>);

impl Disk {
    fn set_full(&self, is_full: bool) {
        self.0.lock().unwrap().1 = is_full;
    }

    fn events(&self) -> Vec<Kind> {
        self.0.lock().unwrap().0.clone()
    }
}

impl Sink for Disk {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let (events, is_full) = &mut *self.0.lock().unwrap();
        if *is_full {
            return Err(SinkFailed);
        }
        events.push(event.event);
        Ok(())
    }
}

#[test]
fn required_audit_fails_readiness_until_sink_recovers() {
    let (failing, healthy) = (Disk::default(), Disk::default());
    let required = [OPEN, &[("AUDIT_REQUIRED", "true")]].concat();
    let service = Service::with(&required, |enforcer, _| enforcer.sink(failing.clone()).sink(healthy.clone()));
    assert_eq!(readiness(&service), 200);
    failing.set_full(true);
    service.send(&TestRequest::write(APP, json!({"token": "v"}))).ok();
    for failures in [2.0, 3.0] {
        assert_eq!(service.send(&TestRequest::get("/readyz")).error(), (503, "AUDIT_FAILED"));
        assert_eq!(service.metric("audit_sink_failed_total"), failures, "alerts must fire without traffic");
    }
    failing.set_full(false);
    assert_eq!((readiness(&service), readiness(&service)), (200, 200));
    assert_eq!((failing.events(), healthy.events()), (vec![Kind::Written], vec![Kind::Written]));
    service.send(&TestRequest::value(APP)).ok();
}

#[test]
fn optional_audit_does_not_affect_readiness() {
    let disk = Disk::default();
    disk.set_full(true);
    let service = Service::with(OPEN, |enforcer, _| enforcer.sink(disk.clone()));
    service.send(&TestRequest::write(APP, json!({"token": "v"}))).ok();
    assert_eq!(readiness(&service), 200);
}

#[test]
fn service_is_unready_while_its_login_fails_and_recovers_without_requests() {
    let ldap_is_down = (400, "error connecting to host");
    for (refusal, stale_if_error, expected) in
        [((403, "permission denied"), 600, 503), (ldap_is_down, 0, 503), (ldap_is_down, 600, 200)]
    {
        let current = Rc::new(RefCell::new(Some(refusal)));
        let shared = current.clone();
        let world = World::new(move |seen| match *shared.borrow() {
            _ if seen.target.starts_with("/v1/sys/health") => health(false),
            Some((status, message)) => scenario::errors(status, message),
            None if seen.target.ends_with("/login") => scenario::logged_in(1, 0),
            None => scenario::permission_denied(),
        });
        let cache = CacheConfig::new(Duration::from_secs(1)).stale_if_error(Duration::from_secs(stale_if_error));
        let client = client().credential(Credential::app_role("role", "secret").unwrap()).cache(cache).build().unwrap();
        let client = Arc::new(Client::new(world.clone(), client));
        let api = SecretsApi::new(Arc::new(Enforcer::new(client.clone(), world.clone(), settings(OPEN))));
        let status = || world.run(api.handle(Request::new("GET", "/readyz", ""))).status;
        assert_eq!(status(), 200);
        world.run(client.lookup_self()).unwrap_err();
        for _ in 0..10 {
            world.pass(10);
            assert_eq!(status(), expected, "{refusal:?}");
        }
        current.replace(None);
        world.pass(30);
        assert_eq!(status(), 200);
    }
}

#[test]
fn service_that_keeps_its_token_alive_is_unready_until_it_has_logged_in() {
    let has_role = Rc::new(RefCell::new(false));
    let shared = has_role.clone();
    let world = World::new(move |seen| match *shared.borrow() {
        _ if seen.target.starts_with("/v1/sys/health") => health(false),
        false => scenario::errors(400, "invalid role name"),
        true if seen.target.ends_with("/login") => scenario::logged_in(1, 0),
        true => scenario::permission_denied(),
    });
    let builder = client().credential(Credential::jwt("role", "a.b.c").unwrap()).option("keep_token_alive", "true");
    let client = Arc::new(Client::new(world.clone(), builder.build().unwrap()));
    let api = SecretsApi::new(Arc::new(Enforcer::new(client.clone(), world.clone(), settings(OPEN))));
    let status = || world.run(api.handle(Request::new("GET", "/readyz", ""))).status;
    let logins = || world.seen().iter().filter(|seen| seen.target.ends_with("/login")).count();
    let run_background_task = || world.run(within(&world, Duration::from_secs(1), client.keep_token_alive()));

    assert_eq!((status(), logins()), (503, 0));
    run_background_task();
    has_role.replace(true);
    world.pass(600);
    assert_eq!((status(), logins()), (503, 1), "a probe starts no login");
    run_background_task();
    assert_eq!(status(), 200);
}
