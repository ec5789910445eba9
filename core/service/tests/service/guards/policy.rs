//! Decisions of the PDP and the rules, and the permits that are stored for them.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::config::{CacheConfig, SettingsBuilder};
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Host, Now};
use baokit_devserver::model::Model;
use baokit_service::caller::{Caller, SenderKey};
use baokit_service::policy::{
    AnyStore, Binding, Decision, Grants, Key, MemoryStore, OpenBaoStore, Remembered, Store, Taken, Verdict,
};
use baokit_service::purpose::Purpose;
use baokit_service::{Code, Enforcer, Result};
use futures_util::FutureExt;
use serde_json::{Value, json};

use super::owners::{DENIED, permit_owner, set_owner, with_spare};
use crate::support::scenario::{self, CANARY_TOKEN, Reply, SECOND, START, World, modelled};
use crate::support::{self, APP, Service, TestRequest, Upstream, as_root};

/// Returns the settings of a client that serves a cached secret for ten minutes of an outage.
fn caching_client() -> SettingsBuilder {
    support::client().cache(CacheConfig::new(SECOND).stale_if_error(600 * SECOND))
}

fn with_cache() -> Service {
    Service::with(&[], |enforcer, world| enforcer.client(Arc::new(world.client(caching_client()))))
}

/// Lets alice read her secret `app`, and then gives it to ada. Returns alice's request, which has a stored permit.
fn read_and_lose_secret(service: &Service) -> TestRequest {
    permit_owner(service);
    service.put("app", json!({"a": 1}));
    set_owner(service, "app", "alice");
    let request = TestRequest::value(APP).bearer(&service.token(json!({})));
    service.send(&request).ok();
    set_owner(service, "app", "ada");
    request
}

#[test]
fn last_known_owner_counts_in_an_outage_until_it_is_older_than_the_cache_allows() {
    let service = with_cache();
    let permitted = read_and_lose_secret(&service);
    // The stored permit refreshes the cached value, but not the owner.
    service.pass(400);
    service.send(&permitted).ok();
    service.down(Upstream::Bao);
    service.pass(100);
    service.alice(&TestRequest::value(APP)).ok();
    service.pass(200);
    assert_eq!(service.alice(&TestRequest::value(APP)).error(), (502, "SERVER_UNREACHABLE"));
}

#[test]
fn last_known_owner_does_not_count_if_only_another_cluster_is_down() {
    let service = with_spare(caching_client());
    read_and_lose_secret(&service);
    service.down(Upstream::Spare);
    service.pass(10);
    assert_eq!(service.alice(&TestRequest::value(APP)).error(), DENIED);
}

#[test]
fn last_known_owner_does_not_count_for_metadata() {
    let service = with_cache();
    read_and_lose_secret(&service);
    service.state.borrow_mut().forbidden.push("/v1/sys/health");
    service.pass(10);
    assert_eq!(service.alice(&TestRequest::get("/api/secrets/metadata/detail").query("uri", APP)).error(), DENIED);
}

#[test]
fn strictest_limits_permit_one_request() {
    for limits in [json!({"max_uses": 1}), json!({"max_uses": 9, "ttl_seconds": 0})] {
        let service = Service::new(&[("GRANT_MAX_USES_DEFAULT", "9")]);
        service.put("app", json!({"a": 1}));
        service.decide(move |_| json!({"decision": true, "context": limits}));
        let request = TestRequest::value(APP).bearer(&service.token(json!({})));
        service.send(&request).ok();
        service.decide(|_| json!({"decision": false}));
        assert_eq!(service.send(&request).error(), DENIED);
    }
}

fn at(seconds: u32) -> Now {
    Now { monotonic: seconds * SECOND, wall: START + seconds * SECOND }
}

fn holder_of(key: &str) -> Caller {
    let mut caller = support::caller();
    caller.sender_key = Some(SenderKey::Jkt(key.to_owned()));
    caller
}

fn keep(store: &MemoryStore, caller: &Caller, (ttl, uses): (u32, u32), now: Now) -> Result<Verdict> {
    let decision = Decision { permit: true, ttl: Some(ttl * SECOND), max_uses: Some(uses), ..Decision::default() };
    let binding = Binding::new("dev", caller, Purpose::Execute, APP);
    Grants::new(&support::settings(&[])).keep(store, &binding, &decision, now).now_or_never().unwrap()
}

fn find(store: &MemoryStore, caller: &Caller, now: Now) -> Result<Option<Verdict>> {
    let binding = Binding::new("dev", caller, Purpose::Execute, APP);
    Grants::new(&support::settings(&[])).find(store, &binding, now).now_or_never().unwrap()
}

#[test]
fn single_use_permit_binds_its_sender_key_against_a_concurrent_permit() {
    let store = MemoryStore::new();
    keep(&store, &holder_of("ours"), (300, 1), at(0)).unwrap();
    assert_eq!(keep(&store, &holder_of("theirs"), (300, 5), at(0)).unwrap_err().code(), Code::SenderKeyMismatch);
    assert_eq!(find(&store, &holder_of("theirs"), at(1)).unwrap_err().code(), Code::SenderKeyMismatch);

    // A service with other settings shares the binding, but no decisions.
    let other = Grants::new(&support::settings(&[("GRANT_TTL_DEFAULT", "77")]));
    let binding = Binding::new("dev", &holder_of("theirs"), Purpose::Execute, APP);
    let decision = Decision { permit: true, max_uses: Some(5), ..Decision::default() };
    let kept = other.keep(&store, &binding, &decision, at(0)).now_or_never().unwrap();
    assert_eq!(kept.unwrap_err().code(), Code::SenderKeyMismatch);
}

#[test]
fn sender_key_stays_bound_after_a_second_permit() {
    for ttls in [[10, 300], [300, 0]] {
        let store = MemoryStore::new();
        for ttl in ttls {
            keep(&store, &holder_of("ours"), (ttl, 1), at(0)).unwrap();
        }
        let found = find(&store, &holder_of("theirs"), at(20));
        assert_eq!(found.map_err(|error| error.code()), Err(Code::SenderKeyMismatch), "{ttls:?}");
    }
}

#[test]
fn expired_caller_cannot_use_a_stored_permit() {
    let store = MemoryStore::new();
    let mut caller = support::caller();
    keep(&store, &caller, (300, 5), at(0)).unwrap();
    caller.expires = Some(at(10).wall.as_secs());
    // One minute of clock skew is allowed.
    assert!(find(&store, &caller, at(69)).unwrap().is_some());
    assert_eq!(find(&store, &caller, at(70)).unwrap(), None);
}

fn key(name: &str) -> Key {
    Key::of("test", &[Some(name)])
}

#[test]
fn callers_quota_of_proofs_survives_the_expiry_of_one() {
    let store = MemoryStore::with_capacity(4);
    let insert = |name, until, now| {
        store.insert_if_absent(&key(name), &key("alice"), at(until).wall, at(now)).now_or_never().unwrap()
    };
    for (name, until, now) in [("a", 10, 0), ("b", 100, 0), ("c", 100, 20)] {
        assert!(insert(name, until, now).unwrap());
    }
    assert_eq!(insert("d", 100, 20).unwrap_err().code(), Code::ReplayStoreFull);
}

#[test]
fn store_setting_names_a_folder_that_callers_cannot_use() {
    let client = Arc::new(World::new(|_| Reply::Never).client(support::client()));
    let open = |uri: &str| AnyStore::from_lookup(&client, |_| Some(uri.to_owned())).err().map(|error| error.code());
    assert_eq!(open("openbao+kv2://pep/state"), None);
    for uri in [
        "openbao+kv2://secret/state",
        "hashicorp+kv2://pep/state",
        "openbao+kv2://pep/state#key",
        "openbao+kv2://pep/state?version=1",
    ] {
        assert_eq!(open(uri), Some(baokit_core::Code::InvalidSetting), "{uri}");
    }
}

#[test]
fn single_use_tokens_need_a_persistent_store_behind_an_arc_too() {
    let world = World::new(|_| Reply::Never);
    let client = Arc::new(world.client(support::client()));
    for (uri, is_accepted) in [(None, false), (Some("openbao+kv2://pep/state"), true)] {
        let store = Arc::new(AnyStore::from_lookup(&client, |_| uri.map(str::to_owned)).unwrap());
        let settings = support::settings(&[("ENVIRONMENT", "production"), ("ANTI_REPLAY_TTL_S", "60")]);
        assert_eq!(Enforcer::try_with_store(client.clone(), world.clone(), settings, store).is_ok(), is_accepted);
    }
}

fn process(world: &World, mount: &str, prefix: &str) -> OpenBaoStore<World> {
    OpenBaoStore::new(Arc::new(world.client(World::settings(1))), mount, prefix).unwrap()
}

fn grant(uses: u32) -> Remembered {
    Remembered { sender: None, uses: Some(uses), until: at(300).wall, decision_id: None, policy_version: None }
}

fn uses_left(taken: Result<Taken>) -> Option<u32> {
    match taken.unwrap() {
        Taken::Use(rest) => rest.uses,
        other => panic!("no use: {other:?}"),
    }
}

#[test]
fn shared_store_writes_nothing_without_randomness() {
    let mut bao = Model::new(7, CANARY_TOKEN);
    let world = World::new(move |seen| modelled(&mut bao, seen)).without_randomness();
    let stored = world.run(process(&world, "secret", "state").put(&key("a"), grant(1), world.now()));
    assert_eq!((stored.unwrap_err().code(), world.writes()), (Code::StoreUnreachable, 0));
}

#[test]
fn use_is_counted_once_if_the_client_cannot_confirm_its_write() {
    let mut bao = Model::new(7, CANARY_TOKEN);
    let loses_response = Rc::new(Cell::new(false));
    let (loses_next, mut rejects_next) = (loses_response.clone(), false);
    let world = World::new(move |seen| {
        if std::mem::take(&mut rejects_next) {
            return scenario::errors(400, "rejected");
        }
        let reply = modelled(&mut bao, seen);
        rejects_next = seen.method != Method::Get && loses_next.take();
        if rejects_next { Reply::Fail(FailureKind::AfterSend) } else { reply }
    });
    let store = process(&world, "secret", "state");
    world.run(store.put(&key("a"), grant(5), world.now())).unwrap();
    loses_response.set(true);
    for left in [4, 3] {
        assert_eq!(uses_left(world.run(store.take_use(&key("a"), None, world.now()))), Some(left));
    }
}

#[test]
fn new_process_finds_a_grant_on_a_nested_mount() {
    let mut bao = Model::new(7, CANARY_TOKEN);
    as_root(&mut bao, START, "POST", "sys/mounts/team/pep", &json!({"type": "kv", "options": {"version": "2"}}));
    let world = World::new(move |seen| modelled(&mut bao, seen)).with_mounts();
    world.run(process(&world, "team/pep", "state").put(&key("a"), grant(5), world.now())).unwrap();
    let taken = world.run(process(&world, "team", "pep/state").take_use(&key("a"), None, world.now()));
    assert_eq!(uses_left(taken), Some(4));
}

#[test]
fn cleanup_deletes_only_the_stores_own_documents() {
    let service = Service::open();
    let paths = [format!("state/used/1/{}", key("old").to_hex()), "state/used/1/notes".to_owned()];
    for path in &paths {
        service.put(path, json!({"a": 1}));
    }
    let (world, until) = (&service.world, START + Duration::from_secs(60));
    let store = process(world, "secret", "state");
    for name in ["a", "b", "c"] {
        assert!(world.run(store.insert_if_absent(&key(name), &key("alice"), until, world.now())).unwrap());
    }
    assert_eq!(paths.map(|path| service.bao("GET", &format!("secret/data/{path}"), &Value::Null).0), [404, 200]);
}
