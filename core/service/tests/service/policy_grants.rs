//! Grants, denials, replay protection and scopes with the in-memory store: bindings, use counts, lifetimes, and races
//! between a thousand threads.

use crate::support::{caller, lookup};

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use baokit_core::Now;
use baokit_service::caller::{Caller, SenderKey};
use baokit_service::policy::replay::{check_proof, check_token};
use baokit_service::policy::{
    Basis, Binding, Decision, Grants, Key, MemoryStore, Remembered, Store, Taken, Verdict, check_audience, check_scope,
};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use baokit_service::{Code, Result};
use futures_util::FutureExt;
use proptest::prelude::*;

const URI: &str = "openbao+kv2://secret/app/api#token";
const EPOCH: u64 = 1_800_000_000;

/// Polls `work` once and returns its result. The in-memory store's futures are always ready.
fn now_or_never<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().unwrap()
}

fn at(seconds: u64) -> Now {
    Now { monotonic: Duration::from_secs(seconds), wall: Duration::from_secs(EPOCH + seconds) }
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    Settings::from_lookup(lookup(pairs)).unwrap()
}

fn bound(caller: &Caller) -> Binding {
    Binding::new("dev", caller, Purpose::Execute, URI)
}

fn permit(ttl: Option<u64>, max_uses: Option<u32>) -> Decision {
    Decision {
        permit: true,
        ttl: ttl.map(Duration::from_secs),
        max_uses,
        decision_id: Some("d-1".to_owned()),
        policy_version: Some("p-1".to_owned()),
    }
}

/// Returns a grant with `uses` uses, or a denial if `uses` is `None`.
fn remembered(uses: Option<u32>, until: u64) -> Remembered {
    Remembered { sender: None, uses, until: at(until).wall, decision_id: None, policy_version: None }
}

struct Pep {
    store: MemoryStore,
    grants: Grants,
}

impl Pep {
    fn new(pairs: &[(&str, &str)]) -> Self {
        Self { store: MemoryStore::new(), grants: Grants::new(&settings(pairs)) }
    }

    fn find(&self, caller: &Caller, now: Now) -> Result<Option<Verdict>> {
        now_or_never(self.grants.find(&self.store, &bound(caller), now))
    }

    fn keep(&self, caller: &Caller, decision: &Decision, now: Now) -> Result<Verdict> {
        now_or_never(self.grants.keep(&self.store, &bound(caller), decision, now))
    }

    /// Consumes the remaining uses of `caller`'s grant, up to 100, and returns how many there were.
    fn uses(&self, caller: &Caller, now: Now) -> usize {
        (0..100).take_while(|_| matches!(self.find(caller, now), Ok(Some(Verdict::Granted(_))))).count()
    }
}

fn known() -> Basis {
    Basis { decision_id: Some("d-1".to_owned()), policy_version: Some("p-1".to_owned()), is_remembered: true }
}

#[test]
fn initial_permit_counts_as_first_use_of_grant() {
    let pep = Pep::new(&[]);
    let caller = caller();
    assert_eq!(pep.find(&caller, at(0)).unwrap(), None);
    let basis = Basis { is_remembered: false, ..known() };
    assert_eq!(pep.keep(&caller, &permit(None, Some(3)), at(0)).unwrap(), Verdict::Granted(basis));
    assert_eq!(pep.find(&caller, at(1)).unwrap(), Some(Verdict::Granted(known())));
    assert_eq!(pep.find(&caller, at(2)).unwrap(), Some(Verdict::Granted(known())));
    assert_eq!(pep.find(&caller, at(3)).unwrap(), None, "three uses, including the initial permit");
    pep.keep(&caller, &permit(None, None), at(4)).unwrap();
    assert_eq!(pep.uses(&caller, at(4)), 0, "one use by default");
    let pep = Pep::new(&[("GRANT_MAX_USES_DEFAULT", "5")]);
    pep.keep(&caller, &permit(None, None), at(0)).unwrap();
    assert_eq!(pep.uses(&caller, at(0)), 4);
}

#[test]
fn grant_expires_with_ttl_or_token() {
    let pep = Pep::new(&[("GRANT_TTL_DEFAULT", "300")]);
    let mut caller = caller();
    pep.keep(&caller, &permit(None, Some(9)), at(0)).unwrap();
    assert!(matches!(pep.find(&caller, at(299)).unwrap(), Some(Verdict::Granted(_))));
    assert_eq!(pep.find(&caller, at(300)).unwrap(), None);
    pep.keep(&caller, &permit(Some(10), Some(9)), at(400)).unwrap();
    assert_eq!(pep.find(&caller, at(410)).unwrap(), None);
    pep.keep(&caller, &permit(Some(0), Some(9)), at(500)).unwrap();
    assert_eq!(pep.find(&caller, at(500)).unwrap(), None, "a TTL of 0 allows only the initial use");
    caller.expires = Some(EPOCH + 620);
    pep.keep(&caller, &permit(Some(1000), Some(9)), at(600)).unwrap();
    assert!(matches!(pep.find(&caller, at(679)).unwrap(), Some(Verdict::Granted(_))), "one minute of leeway");
    assert_eq!(pep.find(&caller, at(680)).unwrap(), None);
}

#[test]
fn clock_rollback_does_not_extend_grant() {
    let pep = Pep::new(&[]);
    pep.keep(&caller(), &permit(Some(60), Some(9)), at(0)).unwrap();
    let set_back = Now { monotonic: Duration::from_secs(60), wall: Duration::from_secs(EPOCH - 3600) };
    assert_eq!(pep.find(&caller(), set_back).unwrap(), None);
}

#[test]
fn grant_key_depends_on_every_bound_field() {
    let changes: Vec<fn(&mut Caller)> = vec![
        |caller| caller.subject = Some("eve".to_owned()),
        |caller| caller.subject = None,
        |caller| caller.issuer = Some("https://other.example".to_owned()),
        |caller| caller.client_id = None,
        |caller| caller.audience.push("more".to_owned()),
        |caller| caller.token_jti = Some("jti-2".to_owned()),
        |caller| caller.token_jti = None,
        |caller| caller.claims.extend([("acr".to_owned(), "1".into())]),
        |caller| caller.claims.extend([("acr".to_owned(), "2".into())]),
        |caller| caller.context.workflow_run_id = Some("run".to_owned()),
        |caller| caller.context.node_id = Some("run".to_owned()),
        |caller| caller.context.system_id = Some("run".to_owned()),
    ];
    let base = bound(&caller());
    let mut keys = vec![*base.key()];
    for change in changes {
        let mut other = caller();
        change(&mut other);
        keys.push(*bound(&other).key());
    }
    keys.push(*Binding::new("other", &caller(), Purpose::Execute, URI).key());
    keys.push(*Binding::new("dev", &caller(), Purpose::Read, URI).key());
    keys.push(*Binding::new("dev", &caller(), Purpose::Execute, "openbao+kv2://secret/app/api").key());
    let mut by_hash = caller();
    (by_hash.token_jti, by_hash.token_hash) = (None, Some([2; 32]));
    keys.push(*bound(&by_hash).key());
    for (index, key) in keys.iter().enumerate() {
        assert!(!keys[index + 1..].contains(key), "{index}");
    }
    let mut same = caller();
    same.context.correlation_id = Some("new for each request".to_owned());
    same.context.trace_id = Some("too".to_owned());
    same.token_hash = Some([9; 32]);
    assert_eq!(bound(&same), base);
}

#[test]
fn mismatched_sender_key_is_rejected_without_consuming_grant() {
    for max_uses in [1, 2] {
        let pep = Pep::new(&[]);
        pep.keep(&caller(), &permit(Some(60), Some(max_uses)), at(0)).unwrap();
        let others = [
            None,
            Some(SenderKey::Jkt("other".to_owned())),
            Some(SenderKey::CertificateThumbprint("jkt-1".to_owned())),
        ];
        for sender_key in others {
            let mut other = caller();
            other.sender_key = sender_key;
            assert_eq!(pep.find(&other, at(1)).unwrap_err().code(), Code::SenderKeyMismatch);
            let kept = pep.keep(&other, &permit(None, Some(9)), at(1));
            assert_eq!(kept.unwrap_err().code(), Code::SenderKeyMismatch, "a concurrent permit is rejected too");
            let denial = Decision { permit: false, ..permit(None, None) };
            assert!(matches!(pep.keep(&other, &denial, at(1)).unwrap(), Verdict::Denied(_)));
            assert_eq!(pep.find(&other, at(60)).unwrap(), None, "the grant has expired");
            pep.keep(&caller(), &permit(Some(60), Some(max_uses)), at(0)).unwrap();
        }
        assert_eq!(pep.uses(&caller(), at(1)), max_uses as usize - 1);
    }
}

#[test]
fn cached_denial_applies_to_same_sender_key_until_ttl_expires() {
    let denial = Decision { permit: false, ..permit(Some(600), Some(9)) };
    let pep = Pep::new(&[]);
    assert!(matches!(pep.keep(&caller(), &denial, at(0)).unwrap(), Verdict::Denied(basis) if !basis.is_remembered));
    assert_eq!(pep.find(&caller(), at(0)).unwrap(), None, "denials aren't cached by default");
    let pep = Pep::new(&[("NEGATIVE_CACHE_TTL_S", "5")]);
    pep.keep(&caller(), &denial, at(0)).unwrap();
    assert_eq!(pep.find(&caller(), at(4)).unwrap(), Some(Verdict::Denied(known())));
    let mut other = caller();
    other.sender_key = None;
    assert_eq!(pep.find(&other, at(4)).unwrap(), None);
    assert_eq!(pep.find(&caller(), at(5)).unwrap(), None);
    pep.keep(&caller(), &permit(None, Some(2)), at(6)).unwrap();
    pep.keep(&caller(), &denial, at(6)).unwrap();
    assert_eq!(pep.find(&caller(), at(6)).unwrap(), Some(Verdict::Denied(known())), "the newer decision wins");
}

#[test]
fn proofs_are_always_single_use_and_tokens_only_if_configured() {
    let store = MemoryStore::new();
    let until = at(300).wall;
    let proof =
        |jkt: &str, jti: &str, now| now_or_never(check_proof(&store, &Caller::anonymous(), (jkt, jti), until, now));
    proof("k", "1", at(0)).unwrap();
    proof("k", "2", at(0)).unwrap();
    proof("k2", "1", at(0)).unwrap();
    assert_eq!(proof("k", "1", at(299)).unwrap_err().code(), Code::ProofReplayed);
    assert_eq!(proof("k", "1", at(300)).unwrap_err().code(), Code::ProofInvalid, "too old to be remembered");

    let token = |settings: &Settings, caller: &Caller, now| now_or_never(check_token(&store, settings, caller, now));
    let (off, on) = (settings(&[]), settings(&[("ANTI_REPLAY_TTL_S", "60")]));
    for _ in 0..3 {
        token(&off, &caller(), at(0)).unwrap();
    }
    token(&on, &caller(), at(0)).unwrap();
    assert_eq!(token(&on, &caller(), at(59)).unwrap_err().code(), Code::TokenReplayed);
    token(&on, &caller(), at(60)).unwrap();
    let mut other = caller();
    other.issuer = None;
    token(&on, &other, at(60)).unwrap();
    other.token_jti = None;
    token(&on, &other, at(60)).unwrap();
    assert_eq!(token(&on, &other, at(60)).unwrap_err().code(), Code::TokenReplayed, "by its hash");
    for _ in 0..2 {
        token(&on, &Caller::anonymous(), at(0)).unwrap();
    }
}

/// Pins the limit that `docs/limits/access.md` describes.
#[test]
fn restarted_memory_store_rejects_only_proofs_dated_before_its_start() {
    let restarted = MemoryStore::new();
    restarted.begin(at(100));
    let proof = |iat: u64| {
        let checked = now_or_never(check_proof(&restarted, &caller(), ("k", "1"), at(iat + 60).wall, at(101)));
        checked.map_err(|error| error.code())
    };
    assert_eq!(proof(99), Err(Code::ProofReplayed));
    assert_eq!(proof(99 + 30), Ok(()), "the client's clock is 30 s ahead");
    assert_eq!(proof(99 + 30), Err(Code::ProofReplayed));
}

fn named(subject: &str) -> Caller {
    let mut caller = caller();
    caller.subject = Some(subject.to_owned());
    caller
}

#[test]
fn one_caller_cannot_fill_replay_store() {
    let store = MemoryStore::with_capacity(100);
    let count = |who: &str| {
        // Use a different key for each proof, to show that the limit is per caller rather than per key.
        let proof =
            |n: usize| now_or_never(check_proof(&store, &named(who), (&n.to_string(), who), at(60).wall, at(0)));
        (0..100).take_while(|n| proof(*n).is_ok()).count()
    };
    assert_eq!((count("greedy"), count("greedy"), count("next"), count("third")), (50, 0, 25, 13));
}

#[test]
fn delayed_request_cannot_replay_evicted_proof() {
    let store = MemoryStore::new();
    let proof = |jti: &str, until: u64, now| {
        now_or_never(check_proof(&store, &caller(), ("k", jti), at(until).wall, now)).map_err(|error| error.code())
    };
    assert_eq!((proof("1", 10, at(0)), proof("2", 20, at(11))), (Ok(()), Ok(())));
    assert_eq!(proof("1", 10, at(9)), Err(Code::ProofReplayed));
    let set_back = Now { wall: at(5).wall, ..at(12) };
    assert_eq!(proof("1", 10, set_back), Err(Code::ProofReplayed), "also after a clock rollback");
    assert_eq!(proof("3", 11, set_back), Ok(()));
}

#[test]
fn full_store_rejects_proofs_and_evicts_grant_closest_to_expiry() {
    let store = MemoryStore::with_capacity(2);
    let proof =
        |jti: &str, until: u64, now| now_or_never(check_proof(&store, &named(jti), ("k", jti), at(until).wall, now));
    proof("1", 10, at(0)).unwrap();
    proof("2", 20, at(0)).unwrap();
    let full = proof("3", 20, at(1)).unwrap_err();
    assert_eq!((full.code(), full.retry_after()), (Code::ReplayStoreFull, Some(Duration::from_secs(10))));
    assert_eq!(proof("1", 10, at(1)).unwrap_err().code(), Code::ProofReplayed);
    proof("3", 20, at(10)).unwrap();

    let on = settings(&[("ANTI_REPLAY_TTL_S", "60")]);
    let token = |jti: &str| {
        let mut caller = named(jti);
        caller.token_jti = Some(jti.to_owned());
        now_or_never(check_token(&store, &on, &caller, at(10))).map_err(|error| error.code())
    };
    assert_eq!((token("1"), token("2")), (Ok(()), Ok(())), "tokens and proofs have separate capacities");
    assert_eq!((token("3"), token("1")), (Err(Code::ReplayStoreFull), Err(Code::TokenReplayed)));
    proof("4", 30, at(20)).unwrap();

    let key = |name: &str| Key::of("grant", &[Some(name)]);
    for (name, until) in [("a", 50), ("b", 40), ("c", 60)] {
        assert!(now_or_never(store.put(&key(name), remembered(Some(9), until), at(11))).unwrap());
    }
    let take = |name: &str| now_or_never(store.take_use(&key(name), None, at(11))).unwrap();
    assert_eq!(take("b"), Taken::Nothing);
    assert!(matches!((take("a"), take("c")), (Taken::Use(_), Taken::Use(_))));
    let denial = remembered(None, 70);
    now_or_never(store.put(&key("c"), denial.clone(), at(11))).unwrap();
    assert_eq!(take("c"), Taken::Denied(denial));
    assert!(matches!(take("a"), Taken::Use(_)), "replacing an entry evicts nothing");
}

#[test]
fn used_token_is_remembered_only_while_valid() {
    let (store, settings) = (MemoryStore::with_capacity(2 * 361), settings(&[("ANTI_REPLAY_TTL_S", "86400")]));
    let token = |n: u64, expires_at: u64, now| {
        let mut caller = caller();
        (caller.token_jti, caller.expires) = (Some(format!("jti-{n}")), Some(EPOCH + expires_at));
        now_or_never(check_token(&store, &settings, &caller, now)).map_err(|error| error.code())
    };
    for n in 0..2000 {
        assert_eq!(token(n, n + 300, at(n)), Ok(()));
        assert_eq!(token(n, n + 300, at(n)), Err(Code::TokenReplayed));
    }
    assert_eq!(token(1999, 2299, at(2358)), Err(Code::TokenReplayed));
    // An expired token that the host vouches for is still single-use.
    assert_eq!(token(5000, 1, at(3000)), Ok(()));
    assert_eq!(token(5000, 1, at(3001)), Err(Code::TokenReplayed));
}

#[test]
fn wall_clock_jumps_do_not_allow_proof_replay() {
    let store = MemoryStore::new();
    let clocks = |monotonic: u64, wall: u64| Now { monotonic: Duration::from_secs(monotonic), ..at(wall) };
    let proof = |jti: &str, now| {
        now_or_never(check_proof(&store, &Caller::anonymous(), ("k", jti), at(60).wall, now)).map_err(|e| e.code())
    };
    proof("1", clocks(0, 0)).unwrap();
    assert_eq!(proof("1", clocks(61, 31)), Err(Code::ProofReplayed), "set back by 30 s");
    assert_eq!(proof("1", clocks(89, 59)), Err(Code::ProofReplayed));
    assert_eq!(proof("1", clocks(90, 60)), Err(Code::ProofInvalid));
    proof("2", clocks(100, 0)).unwrap();
    assert_eq!(proof("2", clocks(101, 60)), Err(Code::ProofInvalid), "set forward");
    assert_eq!(proof("2", clocks(102, 1)), Err(Code::ProofReplayed), "and back again");
}

const RACERS: usize = 1000;

/// Runs `attempt` on a thousand threads concurrently and returns the number of successes.
fn race(attempt: impl Fn() -> bool + Send + Sync + 'static) -> usize {
    let (attempt, start, won) = (Arc::new(attempt), Arc::new(Barrier::new(RACERS)), Arc::new(AtomicUsize::new(0)));
    let threads: Vec<_> = (0..RACERS)
        .map(|_| {
            let (attempt, start, won) = (attempt.clone(), start.clone(), won.clone());
            let body = move || {
                start.wait();
                if attempt() {
                    won.fetch_add(1, Ordering::SeqCst);
                }
            };
            std::thread::Builder::new().stack_size(128 * 1024).spawn(body).unwrap()
        })
        .collect();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    won.load(Ordering::SeqCst)
}

#[test]
fn grant_use_limit_is_exact_across_concurrent_threads() {
    for uses in [1, 7] {
        let store = Arc::new(MemoryStore::new());
        let key = Key::of("grant", &[]);
        now_or_never(store.put(&key, remembered(Some(uses), 60), at(0))).unwrap();
        let won = race(move || matches!(now_or_never(store.take_use(&key, None, at(1))), Ok(Taken::Use(_))));
        assert_eq!(won, uses as usize);
    }
}

#[test]
fn proof_or_token_used_concurrently_is_accepted_once() {
    let store = Arc::new(MemoryStore::new());
    let shared = store.clone();
    assert_eq!(
        race(move || now_or_never(check_proof(&shared, &Caller::anonymous(), ("k", "1"), at(60).wall, at(0))).is_ok()),
        1
    );
    let on = settings(&[("ANTI_REPLAY_TTL_S", "60")]);
    assert_eq!(race(move || now_or_never(check_token(&store, &on, &caller(), at(0))).is_ok()), 1);
}

#[test]
fn wrong_audience_or_missing_enforced_scope_is_rejected() {
    let settings_of = |enforce: &str| settings(&[("SECRETS_ENFORCE_SCOPES", enforce)]);
    let mut caller = Caller::anonymous();
    check_audience(&settings_of("true"), &caller).unwrap();
    caller.audience = vec!["a".to_owned(), "crud.secrets".to_owned()];
    check_audience(&settings_of("true"), &caller).unwrap();
    for audience in ["crud.secrets2", "CRUD.SECRETS", "", "crud.secrets "] {
        caller.audience = vec![audience.to_owned()];
        assert_eq!(check_audience(&settings_of("true"), &caller).unwrap_err().code(), Code::AudienceMismatch);
    }
    check_scope(&settings_of("false"), &caller, Purpose::Write).unwrap();
    for purpose in Purpose::ALL {
        let error = check_scope(&settings_of("true"), &caller, purpose).unwrap_err();
        assert_eq!(error.code(), Code::ScopeMissing);
        assert!(error.to_string().contains(purpose.scope()));
        for (scope, counts) in
            [("", true), ("crud.secrets/", true), ("other/", false), ("crud.secrets", false), ("/", false)]
        {
            let mut caller = caller.clone();
            caller.scopes.insert(format!("{scope}{}", purpose.scope()));
            assert_eq!(check_scope(&settings_of("true"), &caller, purpose).is_ok(), counts, "{scope}");
        }
    }
}

#[test]
fn store_futures_are_send() {
    fn is_send<T: Send>(_: T) {}
    let (store, grants, caller) = (Arc::new(MemoryStore::new()), Grants::new(&settings(&[])), caller());
    is_send(grants.find(&store, &bound(&caller), at(0)));
    is_send(grants.keep(&store, &bound(&caller), &permit(None, None), at(0)));
    is_send(check_proof(&store, &Caller::anonymous(), ("k", "1"), at(1).wall, at(0)));
    is_send(check_token(&store, &settings(&[]), &caller, at(0)));
}

#[derive(Clone, Debug)]
enum Step {
    Find(u8),
    Permit(u8, u64, u32),
    Deny(u8),
    Wait(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (0..2u8).prop_map(Step::Find),
        (0..2u8, 0..20u64, 1..4u32).prop_map(|(sender, ttl, uses)| Step::Permit(sender, ttl, uses)),
        (0..2u8).prop_map(Step::Deny),
        (0..10u64).prop_map(Step::Wait),
    ];
    proptest::collection::vec(step, 0..60)
}

proptest! {
    /// In any order of operations, a grant is used no more often than permitted, and only by its own sender key.
    #[test]
    fn grant_is_never_used_more_often_than_permitted(steps in steps()) {
        let pep = Pep::new(&[("NEGATIVE_CACHE_TTL_S", "3")]);
        let mut left = [0_u32; 2];
        let mut until = [0_u64; 2];
        let mut time = 0;
        for step in steps {
            let who = |sender: u8| {
                let mut who = caller();
                who.sender_key = Some(SenderKey::Jkt(sender.to_string()));
                who
            };
            match step {
                Step::Wait(seconds) => time += seconds,
                Step::Deny(sender) => {
                    let denial = Decision { permit: false, ..permit(None, None) };
                    pep.keep(&who(sender), &denial, at(time)).unwrap();
                }
                Step::Permit(sender, ttl, uses) => {
                    if pep.keep(&who(sender), &permit(Some(ttl), Some(uses)), at(time)).is_ok() {
                        left[usize::from(sender)] = left[usize::from(sender)].max(uses - 1);
                        until[usize::from(sender)] = until[usize::from(sender)].max(time + ttl);
                    }
                }
                Step::Find(sender) => {
                    if let Ok(Some(Verdict::Granted(_))) = pep.find(&who(sender), at(time)) {
                        prop_assert!(left[usize::from(sender)] > 0 && time < until[usize::from(sender)]);
                        left[usize::from(sender)] -= 1;
                    }
                }
            }
        }
    }
}

#[test]
fn stored_keys_are_those_of_version_0_7() {
    let pep = Pep::new(&[("GRANT_TTL_DEFAULT", "60"), ("GRANT_MAX_USES_DEFAULT", "5"), ("NEGATIVE_CACHE_TTL_S", "2")]);
    let binding = Binding::new("acme", &Caller::default(), Purpose::Write, "openbao+kv2://secret/app");
    assert_eq!(binding.key().to_hex(), "76b6431ea835d8a9cfb46b8acdb17f72043d636ae09afde261cd31848b9892a7");
    for (namespace, hex) in [
        (None, "67be9d8f515ead300572ddb7906154b4969b344851e2e13e9b518a146d2953d4"),
        (Some("acme"), "f6d055d71a5ea0e971690a63db669059da90371ade73d9801fad0d86a4e86bed"),
    ] {
        let binding = binding.clone().in_namespace(namespace);
        now_or_never(pep.grants.keep(&pep.store, &binding, &permit(None, None), at(0))).unwrap();
        let key = Key::from_bytes(base16ct::lower::decode_vec(hex).unwrap().try_into().unwrap());
        assert!(matches!(now_or_never(pep.store.take_use(&key, None, at(0))), Ok(Taken::Use(_))), "{namespace:?}");
    }
}
