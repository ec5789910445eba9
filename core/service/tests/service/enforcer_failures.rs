//! Responses and audit events when an operation fails partway, hangs, or is rejected late.

use crate::support;

use std::sync::Arc;

use baokit_core::Client;
use serde_json::{Value, json};
use support::provider::{FakeProvider, Fault, providers};
use support::scenario::World;
use support::{APP, OPEN, Service, TestRequest, Upstream, client_settings};

/// Returns a service whose client has two nodes.
fn with_two_nodes() -> Service {
    Service::with(OPEN, |enforcer, world| {
        let settings = client_settings(World::settings(2)).build().unwrap();
        enforcer.client(Arc::new(Client::new(world.clone(), settings)))
    })
}

#[test]
fn service_is_ready_if_one_node_responds_while_another_hangs() {
    let service = with_two_nodes();
    service.state.borrow_mut().hung.push(Upstream::Bao);
    assert_eq!(service.send(&TestRequest::get("/readyz")).ok(), json!({"status": "ready"}));
    service.pass(1);
    service.state.borrow_mut().hung.push(Upstream::Spare);
    assert_eq!(service.send(&TestRequest::get("/readyz")).error(), (503, "DEADLINE_EXCEEDED"));
}

#[test]
fn cancelled_readiness_probes_do_not_delay_recovery() {
    let service = with_two_nodes();
    service.state.borrow_mut().down.extend([Upstream::Bao, Upstream::Spare]);
    assert_eq!(service.send(&TestRequest::get("/readyz")).status, 503);
    service.state.borrow_mut().down.clear();
    let probe = TestRequest::get("/readyz");
    for _ in 0..3 {
        service.pass(1);
        let mut dropped = Box::pin(service.api.handle(probe.request()));
        service.world.poll_once(&mut dropped);
    }
    assert_eq!(service.send(&probe).status, 200);
}

#[test]
fn concurrent_probes_query_each_node_once() {
    let service = with_two_nodes();
    for _ in 0..2 {
        service.pass(3);
        service.forget();
        let probes: Vec<_> = (0..50).map(|_| TestRequest::get("/readyz")).collect();
        let responses = service.world.run_all(probes.iter().map(|probe| service.api.handle(probe.request())));
        assert!(responses.iter().all(|response| response.status == 200));
        assert_eq!(service.requests_to(Upstream::Bao).len() + service.requests_to(Upstream::Spare).len(), 2);
    }
}

#[test]
fn readiness_probe_bypasses_full_request_queue() {
    let service = with_two_nodes();
    service.state.borrow_mut().hung.push(Upstream::Bao);
    service.state.borrow_mut().hung.push(Upstream::Spare);
    let busy: Vec<_> = (0..50).map(|_| TestRequest::value(APP)).collect();
    let requests = busy.iter().map(|req| service.api.handle(req.request()));
    let mut requests: Vec<_> = requests.map(Box::pin).collect();
    requests.iter_mut().for_each(|request| service.world.poll_once(request));
    service.state.borrow_mut().hung.clear();
    assert_eq!(service.send(&TestRequest::get("/readyz")).status, 200);
}

#[test]
fn hung_custom_provider_times_out_and_write_is_indeterminate() {
    let hanging = FakeProvider::with(Fault::Hangs);
    let service = Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["azure"], &hanging)));
    let azure = "azure://secret/app";
    assert_eq!(service.send(&TestRequest::value(azure)).error(), (504, "DEADLINE_EXCEEDED"));
    assert_eq!(service.send(&TestRequest::write(azure, json!({"a": 1}))).body["code"], "INDETERMINATE");
}

#[test]
fn move_reports_failed_source_deletion_and_keeps_copy() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "canary-value"}));
    let owner = json!({"custom_metadata": {"created_by": "bob"}});
    assert_eq!(service.bao("POST", "secret/metadata/app", &owner).0, 204);
    service.state.borrow_mut().forbidden.push("/v1/secret/delete/");
    let body = json!({"fromUri": APP, "toUri": "openbao+kv2://secret/new", "overwrite": false});
    let response = service.alice(&TestRequest::post("/api/secrets/move", body));
    assert_eq!(response.error(), (502, "MOVE_INCOMPLETE"));
    let message = response.body["message"].as_str().unwrap();
    assert!(
        message.contains("version 1 of the source was not deleted") && message.contains("PERMISSION_DENIED"),
        "{message}"
    );
    let events = service.events();
    let [written, source] = &events[events.len() - 2..] else { panic!("two events") };
    assert_eq!((&written["event"], &written["kv_version"]["new"]), (&json!("SECRET_WRITTEN"), &json!(1)));
    assert_eq!((&source["event"], &source["code"]), (&json!("SECRET_ERROR"), &json!("MOVE_INCOMPLETE")));
    let stamped = service.bao("GET", "secret/metadata/new", &Value::Null).1;
    assert_eq!(stamped["data"]["custom_metadata"]["created_by"], "bob");
}
