//! No audit event is dropped, and each says what happened.

use std::time::Duration;

use baokit_service::audit::References;
use baokit_service::bearer::Presented;
use baokit_service::caller::Context;
use baokit_service::purpose::Purpose;
use baokit_service::{Operation, Who};
use serde_json::json;

use crate::support::keys::Key;
use crate::support::provider::{FakeProvider, providers};
use crate::support::{self, APP, OPEN, Service, TestRequest};

const FOREIGN: &str = "openbao+kv2://other/app";

#[test]
fn only_reads_by_stored_permits_are_sampled() {
    for (max_uses, events) in [(1, 4), (10, 2)] {
        let service = Service::new(&[("AUDIT_SAMPLE_CACHE_HIT_N", "10")]);
        service.put("app", json!({"a": 1}));
        service.decide(move |_| json!({"decision": true, "context": {"max_uses": max_uses}}));
        let read = TestRequest::value(APP).bearer(&service.token(json!({})));
        (0..4).for_each(|_| drop(service.send(&read).ok()));
        assert_eq!(service.events().len(), events);
    }
}

#[test]
fn subscriber_with_an_id_that_was_never_issued_misses_no_event() {
    let service = Service::new(&[]);
    service.send(&TestRequest::value(APP));
    let audit = service.api.enforcer().audit();
    let id = format!("{}-99", service.event()["source_id"].as_str().unwrap());
    assert_eq!(audit.subscribe(Some(&id)).try_next().map(|delivery| delivery.event.sequence), Some(1));
}

#[test]
fn event_stream_delivers_on_a_host_whose_tasks_cannot_wake_each_other() {
    let service = Service::new(&[]);
    service.world.isolate_tasks();
    let mut subscription = service.api.enforcer().audit().subscribe(None);
    service.send(&TestRequest::value(APP));
    let text = service.world.run(subscription.next_server_sent_event(&service.world, Duration::from_secs(1)));
    assert!(text.contains("event: SECRET_DENY"), "{text}");
}

#[test]
fn denial_by_admit_names_the_resource() {
    let service =
        Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["azure"], &FakeProvider::default())));
    let enforcer = service.api.enforcer();
    enforcer.admit(&Who::known(support::caller()), FOREIGN, &Operation::Read).unwrap_err();
    assert_eq!(service.event()["resource_ref"], enforcer.audit().references().of(FOREIGN));
    service.send(&TestRequest::get("/api/secrets/metadata").query("prefix", "azure://other/"));
    assert_eq!(service.event()["resource_ref"], enforcer.audit().references().of("azure://other/"));
}

#[test]
fn subject_stays_unproven_until_its_proof_is_checked_for_replay() {
    let service = Service::new(&[]);
    let key = Key::ed(7);
    let token = service.token(json!({"cnf": {"jkt": key.thumbprint()}, "scope": "openid"}));
    let proof = service.proof(&key, &TestRequest::get("/a"), &token, "p1");
    let authorization = format!("DPoP {token}");
    let (authorization, proofs) = ([authorization.as_str()], [proof.as_str()]);
    let mut presented = Presented::new("GET", "/a");
    (presented.authorization, presented.dpop) = (&authorization, &proofs);
    let mut who = Who::presented(presented, Context::default());
    // The first call fails for its scope, which is checked before replay.
    for uri in [APP, FOREIGN] {
        service.world.run(service.api.enforcer().authorize(&mut who, Purpose::Execute, &[uri])).unwrap_err();
    }
    let event = service.event();
    assert_eq!(json!([event["subject"], event["subject_unproven"]]), json!(["alice", true]));
}

#[test]
fn reference_is_a_standard_hmac_for_a_salt_of_one_block() {
    // The expected value is from Python's `hmac`.
    let references = References::new(Some(&"s".repeat(64).into()), [0; 32]);
    assert_eq!(references.of(APP), "k30LGFpVUKQPimB-aEt216ziv4lOZpAOC88RooXQs4I");
}

#[test]
fn caller_with_an_empty_subject_is_anonymous() {
    let service = Service::open();
    let mut caller = support::caller();
    caller.subject = Some(String::new());
    service.world.run(service.api.enforcer().authorize(&mut Who::known(caller), Purpose::Execute, &[APP])).unwrap();
    assert_eq!(service.event()["subject"], "anonymous");
}
