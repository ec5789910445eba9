//! The OpenBao-backed store, on virtual time against the server model: races across ten processes, lost responses,
//! window boundaries at midnight, the required policy, and cleanup.

mod combined;
mod formats;
mod services;

use crate::support::{as_root, scenario};

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Host, Now};
use baokit_devserver::model::Model;
use baokit_service::caller::Caller;
use baokit_service::policy::replay::{check_proof, check_token};
use baokit_service::policy::{Key, OpenBaoStore, Remembered, Store, Taken};
use baokit_service::settings::Settings;
use baokit_service::{Code, Error, Result};
use scenario::{CANARY_TOKEN, Reply, SECOND, Seen, World, modelled};
use serde_json::{Value, json};

const POLICY: &str = r#"
path "pep/data/state/*"     { capabilities = ["create", "read", "update"] }
path "pep/metadata/state/*" { capabilities = ["list", "delete"] }
"#;
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// How the simulated network handles a request.
#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Success,
    /// The server executes the request, but the response is lost.
    ResponseLost,
    /// The request is sent, but never reaches the server.
    RequestLost,
    /// The request appears to be lost, but the server executes it after the next request.
    Late,
    Refused,
}

type Injector = Box<dyn FnMut(&Seen) -> Outcome>;

struct Bao {
    world: World,
    model: Rc<RefCell<Model>>,
    injector: Rc<RefCell<Injector>>,
    token: String,
}

impl Bao {
    fn new() -> Self {
        let model = Rc::new(RefCell::new(Model::new(7, CANARY_TOKEN)));
        let injector: Rc<RefCell<Injector>> = Rc::new(RefCell::new(Box::new(|_| Outcome::Success)));
        let (server, decide, late) = (model.clone(), injector.clone(), RefCell::new(None::<Seen>));
        let world = World::new(move |seen| {
            let outcome = (decide.borrow_mut())(seen);
            let before = late.take();
            let reply = match outcome {
                Outcome::Success => modelled(&mut server.borrow_mut(), seen),
                Outcome::ResponseLost => {
                    modelled(&mut server.borrow_mut(), seen);
                    Reply::Fail(FailureKind::AfterSend)
                }
                Outcome::RequestLost => Reply::Fail(FailureKind::AfterSend),
                Outcome::Late => {
                    *late.borrow_mut() = Some(seen.clone());
                    Reply::Fail(FailureKind::AfterSend)
                }
                Outcome::Refused => Reply::Fail(FailureKind::Connect),
            };
            if let Some(before) = before {
                modelled(&mut server.borrow_mut(), &before);
            }
            reply
        });
        let world = world.with_mounts();
        let mut bao = Self { world, model, injector, token: String::new() };
        bao.request("POST", "sys/mounts/pep", &json!({"type": "kv", "options": {"version": "2"}}));
        bao.request("POST", "sys/policies/acl/pep", &json!({"policy": POLICY}));
        let response = bao.request("POST", "auth/token/create", &json!({"policies": ["pep"], "ttl": "720h"}));
        bao.token = response["auth"]["client_token"].as_str().unwrap().to_owned();
        bao
    }

    fn request(&self, method: &str, target: &str, body: &Value) -> Value {
        as_root(&mut self.model.borrow_mut(), self.world.now().wall, method, target, body).1
    }

    fn inject(&self, injector: impl FnMut(&Seen) -> Outcome + 'static) {
        *self.injector.borrow_mut() = Box::new(injector);
    }

    /// Applies `outcome` to the next write. All other requests succeed.
    fn inject_on_next_write(&self, outcome: Outcome) {
        let mut next = Some(outcome);
        self.inject(move |seen| next.take_if(|_| is_write(seen)).unwrap_or(Outcome::Success));
    }

    /// Returns a store with its own client and a least-privilege token, which simulates a separate process.
    fn process(&self) -> OpenBaoStore<World> {
        let settings = World::settings(1).credential(Credential::token(self.token.clone()));
        OpenBaoStore::new(Arc::new(self.world.client(settings)), "pep", "state").unwrap()
    }

    fn processes(&self, count: usize) -> Vec<OpenBaoStore<World>> {
        (0..count).map(|_| self.process()).collect()
    }

    fn now(&self) -> Now {
        self.world.now()
    }

    fn names(&self, folder: &str) -> Vec<String> {
        let list = self.request("GET", &format!("pep/metadata/{folder}?list=true"), &Value::Null);
        serde_json::from_value(list["data"]["keys"].clone()).unwrap_or_default()
    }

    /// Returns the paths of all documents in `folder`.
    fn documents(&self, folder: &str) -> Vec<String> {
        let windows = self.names(&format!("state/{folder}/"));
        let below = windows.iter().flat_map(|window| {
            let folder = format!("state/{folder}/{window}");
            self.names(&folder).into_iter().map(move |name| format!("{folder}{name}"))
        });
        below.collect()
    }
}

fn key() -> Key {
    Key::of("grant", &[Some("canary-key")])
}

fn grant(bao: &Bao, uses: u32, seconds: u64) -> Remembered {
    let until = bao.now().wall + Duration::from_secs(seconds);
    Remembered { sender: None, uses: Some(uses), until, decision_id: Some("d-1".to_owned()), policy_version: None }
}

fn is_write(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target.contains("/data/")
}

/// Records the use of a proof that is valid for five minutes. Fails if `jti` was already used.
fn prove(bao: &Bao, store: &OpenBaoStore<World>, jti: &str) -> Result<()> {
    let until = bao.now().wall + Duration::from_secs(300);
    bao.world.run(check_proof(store, &Caller::anonymous(), ("canary-jkt", jti), until, bao.now()))
}

fn put(bao: &Bao, grant: Remembered) -> bool {
    bao.world.run(bao.process().put(&key(), grant, bao.now())).unwrap()
}

/// Runs `attempt` a thousand times concurrently across ten simulated processes, and returns the results.
fn race<T>(bao: &Bao, attempt: impl AsyncFn(&OpenBaoStore<World>) -> T) -> Vec<T> {
    let stores = bao.processes(10);
    bao.world.run_all((0..1000).map(|i| attempt(&stores[i % 10])))
}

fn uses(results: &[Result<Taken>]) -> usize {
    results.iter().filter(|result| matches!(result, Ok(Taken::Use(_)))).count()
}

#[test]
fn grant_use_limit_is_exact_across_concurrent_processes() {
    for count in [1, 7] {
        let bao = Bao::new();
        assert!(put(&bao, grant(&bao, count, 300)));
        let results = race(&bao, async |store| store.take_use(&key(), None, bao.now()).await);
        assert!(results.iter().all(Result::is_ok), "{:?}", results.iter().find(|result| result.is_err()));
        assert_eq!(uses(&results), count as usize);
        let taken = bao.world.run(bao.process().take_use(&key(), None, bao.now())).unwrap();
        assert_eq!(taken, Taken::Nothing);
    }
}

/// Requests are serialized because OpenBao on Raft storage deadlocks if hundreds of them access one key concurrently.
#[test]
fn process_sends_one_request_per_document_at_a_time() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 9, 300)));
    let (store, before) = (bao.process(), bao.world.seen().len());
    let (key, other) = (key(), Key::of("grant", &[Some("another")]));
    let mut takes: Vec<_> = (0..100).map(|_| Box::pin(store.take_use(&key, None, bao.now()))).collect();
    takes.push(Box::pin(store.take_use(&other, None, bao.now())));
    takes.iter_mut().for_each(|take| bao.world.poll_once(take));
    assert_eq!(bao.world.seen().len() - before, 2, "one request per document");
    // Cancelling the first caller doesn't block the others.
    drop(takes.remove(0));
    assert!(bao.world.run_all(takes).iter().all(Result::is_ok));
}

#[test]
fn proof_used_concurrently_is_accepted_once() {
    let bao = Bao::new();
    let until = bao.now().wall + Duration::from_secs(300);
    let results =
        race(&bao, async |store| check_proof(store, &Caller::anonymous(), ("k", "1"), until, bao.now()).await);
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1);
    let is_replay = |error: &Error| error.code() == Code::ProofReplayed;
    assert!(results.iter().filter_map(|result| result.as_ref().err()).all(is_replay));
}

/// Injects pseudo-random faults, reproducible from `seed`.
fn inject_random_faults(bao: &Bao, seed: u64) {
    let mut state = seed;
    bao.inject(move |seen| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        match (state >> 33) % 10 {
            0 | 1 => Outcome::ResponseLost,
            2 => Outcome::RequestLost,
            3 if is_write(seen) => Outcome::Late,
            _ => Outcome::Success,
        }
    });
}

#[test]
fn grant_use_limit_is_not_exceeded_when_responses_are_lost() {
    let mut won = 0;
    for seed in 0..25 {
        let bao = Bao::new();
        assert!(put(&bao, grant(&bao, 3, 300)));
        inject_random_faults(&bao, seed);
        let (stores, name, anonymous) = (bao.processes(4), key(), Caller::anonymous());
        let results = bao.world.run_all((0..12).map(|i| stores[i % 4].take_use(&name, None, bao.now())));
        assert!(uses(&results) <= 3, "seed {seed}: {results:?}");
        won += uses(&results);

        let until = bao.now().wall + Duration::from_secs(300);
        let proofs =
            bao.world.run_all((0..12).map(|i| check_proof(&stores[i % 4], &anonymous, ("k", "1"), until, bao.now())));
        assert!(proofs.iter().filter(|result| result.is_ok()).count() <= 1, "seed {seed}: {proofs:?}");
    }
    assert!(won > 40, "most uses should succeed: {won}");
}

#[test]
fn competing_write_is_not_mistaken_for_own_lost_write() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 1, 300)));
    // The first process's write is lost, and the second one's succeeds.
    bao.inject_on_next_write(Outcome::RequestLost);
    let (stores, name) = (bao.processes(2), key());
    let results = bao.world.run_all(stores.iter().map(|store| store.take_use(&name, None, bao.now())));
    assert_eq!(uses(&results), 1, "{results:?}");
}

#[test]
fn grant_use_succeeds_when_write_response_is_lost() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 1, 300)));
    bao.inject_on_next_write(Outcome::ResponseLost);
    let taken = bao.world.run(bao.process().take_use(&key(), None, bao.now())).unwrap();
    assert!(matches!(taken, Taken::Use(Remembered { uses: Some(0), .. })), "{taken:?}");
}

#[test]
fn grant_survives_hour_boundary_and_expires_within_one_hour() {
    let bao = Bao::new();
    bao.world.pass(HOUR - 60);
    assert!(put(&bao, grant(&bao, 9, DAY)));
    bao.world.pass(120);
    let store = bao.process();
    let Taken::Use(left) = bao.world.run(store.take_use(&key(), None, bao.now())).unwrap() else { panic!("none") };
    assert_eq!((left.uses, left.decision_id.as_deref()), (Some(8), Some("d-1")));
    let sender = Key::of("jkt", &[]);
    let other = bao.world.run(store.take_use(&key(), Some(&sender), bao.now())).unwrap();
    assert_eq!(other, Taken::OtherSender);
    bao.world.pass(HOUR - 120);
    assert_eq!(bao.world.run(store.take_use(&key(), None, bao.now())).unwrap(), Taken::Nothing, "an hour has passed");
    let until = bao.now().wall + Duration::from_secs(5);
    let denial =
        Remembered { sender: None, uses: None, until, decision_id: None, policy_version: Some("p".to_owned()) };
    bao.world.run(store.put(&key(), denial.clone(), bao.now())).unwrap();
    assert_eq!(bao.world.run(bao.process().take_use(&key(), None, bao.now())).unwrap(), Taken::Denied(denial));
    bao.world.pass(5);
    assert_eq!(bao.world.run(store.take_use(&key(), None, bao.now())).unwrap(), Taken::Nothing);
}

#[test]
fn live_grant_is_not_replaced_by_other_sender_key() {
    let bao = Bao::new();
    let (ours, theirs) = (Key::of("jkt", &[Some("ours")]), Key::of("jkt", &[Some("theirs")]));
    assert!(put(&bao, Remembered { sender: Some(ours), ..grant(&bao, 0, 60) }));
    assert!(!put(&bao, Remembered { sender: Some(theirs), ..grant(&bao, 5, 60) }));
    assert!(put(&bao, Remembered { sender: Some(ours), ..grant(&bao, 5, 60) }));
    bao.world.pass(60);
    assert!(put(&bao, Remembered { sender: Some(theirs), ..grant(&bao, 5, 60) }));
}

#[test]
fn token_is_single_use_across_midnight() {
    let lookup = |key: &str| (key == "ANTI_REPLAY_TTL_S").then(|| "300".to_owned());
    let settings = Settings::from_lookup(lookup).unwrap();
    let mut caller = Caller::anonymous();
    caller.token_jti = Some("canary-jti".to_owned());
    let bao = Bao::new();
    // One of the two processes has a clock that is two seconds ahead.
    let seconds = bao.now().wall.as_secs();
    bao.world.pass(DAY - seconds % DAY - 1);
    let stores = bao.processes(2);
    let attempt = |i: usize| {
        let mut now = bao.now();
        now.wall += SECOND * 2 * (i % 2) as u32;
        check_token(&stores[i % 2], &settings, &caller, now)
    };
    let won = |results: Vec<Result<()>>| results.iter().filter(|result| result.is_ok()).count();
    assert_eq!(won(bao.world.run_all((0..40).map(attempt))), 1);
    bao.world.pass(290);
    assert_eq!(won(bao.world.run_all((0..4).map(attempt))), 0);
    bao.world.pass(20);
    assert_eq!(won(bao.world.run_all((0..40).map(attempt))), 1, "the replay TTL has passed");
}

#[test]
fn later_writes_purge_expired_documents() {
    let bao = Bao::new();
    let store = bao.process();
    let mut most = 0;
    for i in 0..400 {
        let jti = i.to_string();
        prove(&bao, &store, &jti).unwrap();
        let created = Remembered { uses: Some(1), ..grant(&bao, 1, 300) };
        bao.world.run(store.put(&Key::of("grant", &[Some(&jti)]), created, bao.now())).unwrap();
        bao.world.pass(60);
        most = most.max(bao.documents("used").len());
    }
    // Expect ten proofs in each of four live windows, plus expired ones that await deletion.
    assert!((30..=60).contains(&most), "{most}");
    assert!((120..=270).contains(&bao.documents("grants").len()), "{}", bao.documents("grants").len());
    assert_eq!(prove(&bao, &store, "399").unwrap_err().code(), Code::ProofReplayed, "live entries are kept");
}

/// A WASI runtime starts an instance for each request.
#[test]
fn processes_that_write_once_purge_expired_documents() {
    let bao = Bao::new();
    for i in 0..200 {
        prove(&bao, &bao.process(), &i.to_string()).unwrap();
        bao.world.pass(60);
    }
    assert!((30..=60).contains(&bao.documents("used").len()), "{}", bao.documents("used").len());
}

#[test]
fn failed_cleanup_is_retried_after_30_seconds() {
    let bao = Bao::new();
    let store = bao.process();
    let write = |names: std::ops::Range<u32>| {
        names.for_each(|name| prove(&bao, &store, &name.to_string()).unwrap());
    };
    write(0..9);
    bao.world.pass(50 * 60);
    bao.inject(|seen| if seen.target.contains("list=true") { Outcome::Refused } else { Outcome::Success });
    write(10..11);
    bao.inject(|_| Outcome::Success);
    write(11..20);
    assert_eq!(bao.documents("used").len(), 19);
    bao.world.pass(31);
    write(20..30);
    assert_eq!(bao.documents("used").len(), 20, "the first nine are gone");
}

#[test]
fn store_resolves_nested_mount() {
    let bao = Bao::new();
    bao.request("POST", "sys/mounts/team/pep", &json!({"type": "kv", "options": {"version": "2"}}));
    let policy = POLICY.replace("pep/", "team/pep/");
    bao.request("POST", "sys/policies/acl/pep", &json!({ "policy": policy }));
    let process = |mount, prefix| {
        let settings = World::settings(1).credential(Credential::token(bao.token.clone()));
        OpenBaoStore::new(Arc::new(bao.world.client(settings)), mount, prefix).unwrap()
    };
    // `openbao+kv2://team/pep/state` parses to the second pair, which must resolve to the same location as the first.
    for (i, (mount, prefix)) in [("team/pep", "state"), ("team", "pep/state")].into_iter().enumerate() {
        let store = process(mount, prefix);
        for (jti, is_first) in [("one", i == 0), ("another", true), ("another", false)] {
            let jti = if jti == "one" { jti.to_owned() } else { format!("{jti}{i}") };
            assert_eq!(prove(&bao, &store, &jti).is_ok(), is_first, "{mount} {jti}");
        }
    }
    let stored = bao.request("GET", "team/pep/metadata/state/used?list=true", &Value::Null);
    assert_eq!(stored["data"]["keys"].as_array().unwrap().len(), 1, "all in one window, on the actual mount");
}

#[test]
fn store_records_proofs_without_list_and_delete_capabilities() {
    let bao = Bao::new();
    let policy = r#"path "pep/data/state/*" { capabilities = ["create", "read", "update"] }"#;
    bao.request("POST", "sys/policies/acl/pep", &json!({"policy": policy}));
    let store = bao.process();
    ["1", "2", "3"].iter().for_each(|jti| prove(&bao, &store, jti).unwrap());
    let lists = bao.world.targets().iter().filter(|target| target.contains("list=true")).count();
    assert_eq!(lists, 2, "one attempt, one with the page size that a policy allows, then none for 30 s");
}

#[test]
fn unreachable_server_fails_with_store_unreachable() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 5, 300)));
    for outcome in [Outcome::Refused, Outcome::RequestLost] {
        bao.inject(move |_| outcome);
        let store = bao.process();
        let taken = bao.world.run(store.take_use(&key(), None, bao.now()));
        assert_eq!(taken.unwrap_err().code(), Code::StoreUnreachable);
        assert_eq!(prove(&bao, &store, "1").unwrap_err().code(), Code::StoreUnreachable);
    }
    // Reads succeed, but writes are always lost: one deadline covers all retries.
    bao.inject(|seen| if is_write(seen) { Outcome::RequestLost } else { Outcome::Success });
    let started = bao.world.elapsed();
    let taken = bao.world.run(bao.process().take_use(&key(), None, bao.now()));
    assert_eq!(taken.unwrap_err().code(), Code::StoreUnreachable);
    assert!(bao.world.elapsed() - started <= 65 * SECOND, "{:?}", bao.world.elapsed() - started);
    bao.inject(|_| Outcome::Success);
    bao.request("POST", "sys/policies/acl/pep", &json!({"policy": r#"path "other/*" { capabilities = ["read"] }"#}));
    let error = bao.world.run(bao.process().take_use(&key(), None, bao.now())).unwrap_err();
    assert_eq!(error.code(), Code::StoreUnreachable);
    assert!(error.to_string().contains("PERMISSION_DENIED"), "{error}");
}

#[test]
fn malformed_documents_and_invalid_paths_are_errors() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 5, 300)));
    let path = bao.documents("grants").pop().unwrap();
    let foreign = [
        json!({"kind": "used", "until_ms": 9_000_000_000_000_u64}),
        json!({"kind": "grant", "until_ms": 9_000_000_000_000_u64}),
        json!({"kind": "grant", "until_ms": 9_000_000_000_000_u64, "uses": 1, "sender": "x"}),
        json!({"kind": "grant", "until_ms": 9_000_000_000_000_u64, "uses": -1}),
        json!({}),
    ];
    for data in foreign {
        bao.request("POST", &format!("pep/data/{path}"), &json!({"data": data}));
        let taken = bao.world.run(bao.process().take_use(&key(), None, bao.now()));
        assert_eq!(taken.unwrap_err().code(), Code::StoreUnreachable, "{data}");
    }
    let client = || Arc::new(bao.world.client(World::settings(1)));
    for (mount, prefix) in [("pep", ""), ("pep", "a//b"), ("pep", "../x"), ("", "state"), ("a/../b", "state")] {
        assert!(OpenBaoStore::new(client(), mount, prefix).is_err(), "{mount} {prefix}");
    }
}

#[test]
fn documents_contain_no_caller_data() {
    let bao = Bao::new();
    assert!(put(&bao, Remembered { sender: Some(Key::of("jkt", &[Some("canary-thumb")])), ..grant(&bao, 2, 300) }));
    prove(&bao, &bao.process(), "canary-jti").unwrap();
    for seen in bao.world.seen() {
        assert!(!seen.target.contains("canary") && !seen.body.contains("canary"), "{} {}", seen.target, seen.body);
    }
    let path = bao.documents("grants").pop().unwrap();
    let data = bao.request("GET", &format!("pep/data/{path}"), &Value::Null)["data"]["data"].clone();
    let fields: Vec<_> = data.as_object().unwrap().keys().cloned().collect();
    assert_eq!(fields, ["decision_id", "kind", "sender", "until_ms", "uses", "writer"]);
}
