//! Services with different settings or versions on one store.

use baokit_service::caller::SenderKey;
use baokit_service::policy::{Binding, Decision, Grants, MemoryStore, Verdict};
use baokit_service::purpose::Purpose;

use super::*;
use crate::support::{APP, caller, lookup};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const CLIENT: Pairs<'_> =
    &[("PDP_CLIENT_ID", "acme"), ("PDP_CLIENT_SECRET", "one"), ("PDP_TOKEN_URL", "https://issuer.example/acme")];

fn grants(more: Pairs<'_>) -> Grants {
    let base = [("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", "https://pdp.example"), ("NEGATIVE_CACHE_TTL_S", "30")];
    Grants::new(&Settings::from_lookup(lookup(&[more, &base].concat())).unwrap())
}

fn with_client(name: &str, value: &str) -> Grants {
    grants(&[&[(name, value)], CLIENT].concat())
}

fn binding(jkt: Option<&str>) -> Binding {
    let mut caller = caller();
    caller.sender_key = jkt.map(|jkt| SenderKey::Jkt(jkt.to_owned()));
    Binding::new("dev", &caller, Purpose::Read, APP)
}

fn decision(permit: bool, id: usize) -> Decision {
    Decision { permit, ttl: None, max_uses: Some(9), decision_id: Some(id.to_string()), policy_version: None }
}

/// Checks that each service finds only the decision that it stored.
async fn assert_apart(bao: &Bao, store: impl Store, services: &[(Grants, Binding)], permit: bool) {
    for (id, (grants, binding)) in services.iter().enumerate() {
        assert_eq!(grants.find(&store, binding, bao.now()).await.unwrap(), None, "service {id}");
        grants.keep(&store, binding, &decision(permit, id), bao.now()).await.unwrap();
    }
    for (id, (grants, binding)) in services.iter().enumerate() {
        let found = grants.find(&store, binding, bao.now()).await.unwrap().unwrap();
        let (Verdict::Granted(basis) | Verdict::Denied(basis)) = found;
        assert_eq!(basis.decision_id, Some(id.to_string()));
    }
}

#[test]
fn decisions_are_bound_to_their_pdp_and_default_limits() {
    let services = [
        grants(&[]),
        grants(&[("PDP_URL", "https://other.example")]),
        grants(&[("PDP_URL", "https://pdp.example:8443")]),
        grants(&[("PDP_URL", "https://pdp.example/globex")]),
        grants(&[("PDP_TOKEN", "acme")]),
        grants(&[("PDP_TOKEN", "globex")]),
        grants(&[("PDP_RESOURCE_ID", "sha256")]),
        grants(&[("GRANT_TTL_DEFAULT", "77")]),
        grants(&[("GRANT_MAX_USES_DEFAULT", "77")]),
        grants(&[("NEGATIVE_CACHE_TTL_S", "7")]),
        grants(CLIENT),
        with_client("PDP_CLIENT_ID", "globex"),
        with_client("PDP_TOKEN_URL", "https://issuer.example/globex"),
        with_client("PDP_TOKEN_SCOPE", "globex"),
        with_client("PDP_TOKEN_AUDIENCE", "globex"),
    ];
    let services = services.map(|grants| (grants, binding(None)));
    for permit in [true, false] {
        let bao = Bao::new();
        bao.world.run(assert_apart(&bao, bao.process(), &services, permit));
        bao.world.run(assert_apart(&bao, MemoryStore::new(), &services, permit));
    }
}

#[test]
fn decisions_are_bound_to_their_namespace() {
    let services = [None, Some("acme"), Some("globex")].map(|name| (grants(&[]), binding(None).in_namespace(name)));
    let bao = Bao::new();
    bao.world.run(assert_apart(&bao, bao.process(), &services, true));
}

#[test]
fn replicas_share_grant_despite_new_client_secret_or_url_spelling() {
    let (bao, binding) = (Bao::new(), binding(None));
    bao.world.run(grants(CLIENT).keep(&bao.process(), &binding, &decision(true, 1), bao.now())).unwrap();
    for replica in [with_client("PDP_CLIENT_SECRET", "two"), with_client("PDP_URL", "https://pdp.example:443/")] {
        assert!(bao.world.run(replica.find(&bao.process(), &binding, bao.now())).unwrap().is_some());
    }
}

/// The hashes that version 0.6 stores for `binding(Some("ours"))`.
const OLD_KEY: &str = "10cb45570e7065368fe0068b1b119b2566f2a37cf1bf784e07af268a58b53669";
const OLD_SENDER: &str = "91f66ddabbb081367f1b88ad806c897e50ca414f3adfc2eeaba7a4703f12c029";

fn old_path(bao: &Bao) -> String {
    format!("pep/data/state/grants/{}/{OLD_KEY}", bao.now().wall.as_secs() / HOUR)
}

#[test]
fn grant_of_earlier_version_only_binds_its_sender_key() {
    // After 120 s, the grant is in the previous window.
    for age in [0, 120] {
        let bao = Bao::new();
        bao.world.pass(HOUR - 60);
        let until_ms = (bao.now().wall.as_secs() + 300) * 1000;
        let old = json!({"kind": "grant", "until_ms": until_ms, "uses": 5, "sender": OLD_SENDER, "writer": "a1"});
        bao.request("POST", &old_path(&bao), &json!({"data": old}));
        bao.world.pass(age);
        let find = |jkt| bao.world.run(grants(&[]).find(&bao.process(), &binding(jkt), bao.now()));
        for _ in 0..2 {
            assert_eq!(find(Some("theirs")).unwrap_err().code(), Code::SenderKeyMismatch);
            assert_eq!(find(None).unwrap_err().code(), Code::SenderKeyMismatch);
            assert_eq!(find(Some("ours")).unwrap(), None);
        }
    }
}

#[test]
fn earlier_version_finds_sender_key_of_new_grant_but_no_uses() {
    let bao = Bao::new();
    bao.world.run(grants(&[]).keep(&bao.process(), &binding(Some("ours")), &decision(true, 1), bao.now())).unwrap();
    let stored = &bao.request("GET", &old_path(&bao), &Value::Null)["data"]["data"];
    assert_eq!(json!([stored["kind"], stored["sender"], stored["uses"]]), json!(["grant", OLD_SENDER, 0]));
}
