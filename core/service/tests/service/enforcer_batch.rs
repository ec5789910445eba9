//! `Enforcer::authorize` on many secrets: its round trips and requests, the order of its results, and its failures.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::observe::metrics::CANCELLED_CODE;
use baokit_core::{Client, Code as CoreCode, within};
use baokit_service::policy::Decision;
use baokit_service::providers::{BoxFuture, Found, Providers, Strategy};
use baokit_service::purpose::Purpose::{self, Execute, Rotate};
use baokit_service::{Code, Enforcer, Error, Result, Who};
use serde_json::{Value, json};

use crate::support::scenario::START;
use crate::support::{self, Service, ThreadedHost, Upstream, as_root};

/// What a call sent. `trips` counts sequential round trips, and the other fields count requests.
#[derive(Debug, PartialEq)]
struct Cost {
    trips: u128,
    bao: usize,
    pdp: usize,
}

fn uri(number: usize) -> String {
    format!("openbao+kv2://secret/s{number:04}")
}

fn secrets(count: usize) -> Vec<String> {
    (0..count).map(uri).collect()
}

fn two_keys_each(count: usize) -> Vec<String> {
    (0..count).flat_map(|number| ["user", "password"].map(|key| format!("{}#{key}", uri(number)))).collect()
}

/// Returns a service with `count` secrets, whose PDP permits everything.
fn service_with(count: usize) -> Service {
    let service = Service::new(&[]);
    for number in 0..count {
        service.put(&format!("s{number:04}"), json!({"user": "a", "password": "b"}));
    }
    service
}

fn set_owner(service: &Service, number: usize, owner: &str) {
    let body = json!({"custom_metadata": {"owner": owner}});
    assert_eq!(service.bao("POST", &format!("secret/metadata/s{number:04}"), &body).0, 204);
}

/// Makes the PDP deny ada's secrets. The ID of a decision is the URI of its secret.
fn deny_secrets_of_ada(service: &Service) {
    service.decide(|question| {
        let secret = &question["resource"];
        json!({"decision": secret["properties"]["owner"] != "ada", "context": {"decision_id": secret["id"]}})
    });
}

fn alice() -> Who<'static> {
    let mut caller = support::caller();
    caller.scopes = support::SCOPES.split(' ').map(str::to_owned).collect();
    Who::known(caller)
}

fn authorize(service: &Service, purpose: Purpose, uris: &[String]) -> Result<Vec<Decision>> {
    service.world.run(service.api.enforcer().authorize(&mut alice(), purpose, uris))
}

/// Returns the positions of the denied URIs.
fn denied(service: &Service, purpose: Purpose, uris: &[String]) -> Vec<usize> {
    let decisions = authorize(service, purpose, uris).unwrap();
    assert_eq!(decisions.len(), uris.len());
    (0..uris.len()).filter(|position| !decisions[*position].permit).collect()
}

fn cost(service: &Service, purpose: Purpose, uris: &[String]) -> Cost {
    service.forget();
    let started = service.world.elapsed();
    authorize(service, purpose, uris).unwrap();
    Cost {
        // Every server responds after 1 ms.
        trips: (service.world.elapsed() - started).as_millis(),
        bao: service.requests_to(Upstream::Bao).len(),
        pdp: service.requests_to(Upstream::Pdp).len(),
    }
}

/// Verifies the mount and discovers the PDP's endpoints.
fn warm_up(service: &Service) {
    authorize(service, Execute, &secrets(1)).unwrap();
}

/// Returns the field `name` of each audit event.
fn audited(service: &Service, name: &str) -> Vec<Value> {
    service.events().iter().map(|event| event[name].clone()).collect()
}

#[test]
fn batch_sends_eight_requests_at_a_time() {
    for (lacks_batches, uris, purpose, expected) in [
        (false, secrets(50), Execute, Cost { trips: 8, bao: 50, pdp: 1 }),
        (false, secrets(50), Rotate, Cost { trips: 15, bao: 100, pdp: 1 }),
        (false, two_keys_each(20), Execute, Cost { trips: 8, bao: 20, pdp: 40 }),
        (false, two_keys_each(20), Rotate, Cost { trips: 13, bao: 60, pdp: 40 }),
        (true, secrets(50), Execute, Cost { trips: 14, bao: 50, pdp: 50 }),
        (true, secrets(50), Rotate, Cost { trips: 21, bao: 100, pdp: 50 }),
        (true, two_keys_each(20), Execute, Cost { trips: 8, bao: 20, pdp: 40 }),
        (true, two_keys_each(20), Rotate, Cost { trips: 13, bao: 60, pdp: 40 }),
    ] {
        let service = service_with(50);
        service.state.borrow_mut().lacks_batches = lacks_batches;
        // The first call adds one request for the mount, and one for the PDP's endpoints.
        let first = Cost { trips: expected.trips + 2, bao: expected.bao + 1, pdp: expected.pdp + 1 };
        assert_eq!(cost(&service, purpose, &uris), first, "{:?}", service.world.targets());
        assert_eq!(cost(&service, purpose, &uris), expected);
        assert_eq!(service.world.most_in_flight(), 8);
    }
}

#[test]
fn cost_of_a_large_batch_is_linear() {
    let service = service_with(1000);
    warm_up(&service);
    assert_eq!(cost(&service, Rotate, &secrets(1000)), Cost { trips: 125 + 20 + 125, bao: 2000, pdp: 20 });
    assert_eq!(cost(&service, Rotate, &[]), Cost { trips: 0, bao: 0, pdp: 0 });
}

#[test]
fn duplicates_keys_and_versions_share_one_lookup() {
    let service = service_with(2);
    deny_secrets_of_ada(&service);
    set_owner(&service, 1, "ada");
    warm_up(&service);
    let forms = ["", "#user", "?version=1", "#user?version=1", ""];
    let uris: Vec<_> = forms.iter().flat_map(|form| [0, 1].map(|number| uri(number) + form)).collect();
    assert_eq!(cost(&service, Execute, &uris), Cost { trips: 3, bao: 2, pdp: 10 });
    assert_eq!(denied(&service, Execute, &uris), [1, 3, 5, 7, 9]);
}

#[test]
fn only_permits_for_changes_and_missing_secrets_are_confirmed() {
    let service = service_with(48);
    deny_secrets_of_ada(&service);
    warm_up(&service);
    assert_eq!(cost(&service, Execute, &secrets(50)), Cost { trips: 9, bao: 52, pdp: 1 });
    // Six permits that are far apart are confirmed in one round trip.
    (0..48).filter(|number| number % 8 != 0).for_each(|number| set_owner(&service, number, "ada"));
    assert_eq!(cost(&service, Rotate, &secrets(48)), Cost { trips: 8, bao: 54, pdp: 1 });
}

#[test]
fn decisions_and_events_keep_their_order_if_responses_do_not() {
    for lacks_batches in [false, true] {
        let service = service_with(20);
        deny_secrets_of_ada(&service);
        for number in [0, 5, 19] {
            set_owner(&service, number, "ada");
        }
        service.state.borrow_mut().lacks_batches = lacks_batches;
        service.state.borrow_mut().slow = vec!["s0000", "s0002", "s0011"];
        let uris: Vec<_> = secrets(20).into_iter().rev().collect();
        let decisions = authorize(&service, Rotate, &uris).unwrap();
        let ids: Vec<_> = decisions.iter().map(|decision| decision.decision_id.clone().unwrap()).collect();
        assert_eq!(ids, uris);
        assert_eq!(audited(&service, "decision_id"), uris);
        for (position, (decision, event)) in decisions.iter().zip(audited(&service, "event")).enumerate() {
            let is_permitted = ![0, 14, 19].contains(&position);
            assert_eq!(decision.permit, is_permitted);
            assert_eq!(event, if is_permitted { "SECRET_PERMIT" } else { "SECRET_DENY" });
        }
    }
}

#[test]
fn owner_change_during_any_query_denies_the_keys_that_waited_for_it() {
    // The last secret exists for the change, and is missing for the read.
    for (purpose, stored) in [(Rotate, 10), (Execute, 9)] {
        for at in 1..=20 {
            let service = service_with(stored);
            deny_secrets_of_ada(&service);
            service.state.borrow_mut().during_query = Box::new(move |bao, number| {
                if number == at {
                    as_root(bao, START, "POST", "secret/metadata/s0009", &json!({"custom_metadata": {"owner": "ada"}}));
                }
            });
            assert_eq!(denied(&service, purpose, &two_keys_each(10)), [18, 19], "{purpose}, query {at}");
            assert_eq!(service.state.borrow().questions.len(), 22);
        }
    }
}

#[test]
fn one_failed_lookup_fails_the_batch_before_the_pdp_is_queried() {
    let service = service_with(50);
    service.state.borrow_mut().forbidden = vec!["/v1/secret/metadata/s0010"];
    let error = authorize(&service, Execute, &secrets(50)).unwrap_err();
    assert_eq!(error.code(), Code::Core(CoreCode::PermissionDenied));
    assert_eq!(service.requests_to(Upstream::Pdp).len(), 0);
    let lookups = service.world.targets().iter().filter(|target| target.contains("/metadata/")).count();
    assert!(lookups <= 10 + 8, "{lookups}");
    assert_eq!(audited(&service, "code"), vec![error.code().as_str(); 50]);
}

#[test]
fn one_failed_query_or_confirmation_fails_the_batch() {
    let service = service_with(20);
    service
        .decide(|question| if question["resource"]["id"] == uri(10) { json!({}) } else { json!({"decision": true}) });
    assert_eq!(authorize(&service, Execute, &two_keys_each(20)).unwrap_err().code(), Code::PdpUnreachable);
    assert_eq!(audited(&service, "code"), ["PDP_UNREACHABLE"; 40]);

    let service = service_with(20);
    service.state.borrow_mut().during_query = Box::new(|bao, number| {
        let body = json!({"custom_metadata": {"owner": format!("user-{number}")}});
        as_root(bao, START, "POST", "secret/metadata/s0010", &body);
    });
    assert_eq!(authorize(&service, Rotate, &secrets(20)).unwrap_err().code(), Code::Core(CoreCode::CasConflict));
    assert_eq!(audited(&service, "code"), ["CAS_CONFLICT"; 20]);
}

#[test]
fn cancelled_batch_audits_each_uri_in_order_and_sends_nothing_more() {
    let uris = two_keys_each(20);
    // The call is in its lookups, its queries and its confirmations.
    for microseconds in [2500, 6500, 11500] {
        let service = service_with(20);
        let limit = Duration::from_micros(microseconds);
        let mut who = alice();
        let call = service.api.enforcer().authorize(&mut who, Rotate, &uris);
        assert!(service.world.run(within(&service.world, limit, call)).is_none());
        service.forget();
        service.pass(60);
        assert_eq!(service.world.seen(), []);
        assert_eq!(audited(&service, "code"), [CANCELLED_CODE; 40]);
        assert!(denied(&service, Rotate, &uris).is_empty());
        let references = audited(&service, "resource_ref");
        assert!(references[0].is_string());
        assert_eq!(references[..40], references[40..]);
    }
}

/// A provider at which ada owns each key named `password`.
struct OwnerPerKey;

impl Strategy for OwnerPerKey {
    fn read<'a>(&'a self, _: &'a str, _: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        Box::pin(async { Err(Error::new(Code::OperationNotSupported)) })
    }

    fn attributes<'a>(&'a self, reference: &'a str) -> BoxFuture<'a, Result<Option<BTreeMap<String, String>>>> {
        let owner = if reference.ends_with("#password") { "ada" } else { "alice" };
        Box::pin(async move { Ok(Some([("owner".to_owned(), owner.to_owned())].into())) })
    }
}

#[test]
fn keys_at_another_provider_do_not_share_a_lookup() {
    let providers = Providers::default().with("azure", Arc::new(OwnerPerKey)).unwrap();
    let service = Service::with(&[], |enforcer, _| enforcer.providers(providers));
    deny_secrets_of_ada(&service);
    let uris = ["user", "password"].map(|key| format!("azure://secret/app#{key}"));
    assert_eq!(denied(&service, Execute, &uris), [1]);
}

#[test]
fn batch_future_is_send() {
    fn require_send(_: impl Send) {}
    let client = Client::new(ThreadedHost, support::client().build().unwrap());
    let enforcer = Enforcer::new(Arc::new(client), ThreadedHost, support::settings(&[]));
    require_send(async move { enforcer.authorize(&mut alice(), Rotate, &secrets(2)).await });
}
