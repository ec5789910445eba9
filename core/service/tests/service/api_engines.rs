//! Other OpenBao engines, which share the tenant guard, scopes, PDP and audit log with KV secrets.

use crate::support;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use baokit_core::http::{FailureKind, Method};
use baokit_service::SecretsApi;
use baokit_service::api::Body;
use serde_json::{Value, json};
use support::TestRequest;
use support::scenario::{Reply, Seen, World, json as reply};

const ROLE: &str = "openbao+database://database/app";

/// The requests sent to OpenBao and the PDP, each as a label (`METHOD target`, or `question` for the PDP) and a body.
type RequestLog = Rc<RefCell<Vec<(String, Value)>>>;

struct Engines {
    world: World,
    api: SecretsApi<World>,
    requests: RequestLog,
}

fn openbao(seen: &Seen) -> Reply {
    let lease = json!({"lease_id": "database/creds/app/abc", "lease_duration": 3600, "renewable": true});
    let data = match (seen.method, seen.target.as_str()) {
        (Method::Get, "/v1/sys/internal/ui/mounts/database" | "/v1/sys/internal/ui/mounts/team/database") => {
            json!({"data": {"path": "database/", "type": "database"}})
        }
        (Method::Get, "/v1/sys/internal/ui/mounts/secret") => {
            json!({"data": {"path": "secret/", "type": "kv", "options": {"version": "2"}}})
        }
        (Method::Get, "/v1/sys/internal/ui/mounts/old") => json!({"data": {"path": "old/", "type": "kv"}}),
        (Method::Get, "/v1/database/creds/app") => {
            let mut lease = lease;
            lease["data"] = json!({"username": "v-app", "password": "generated"});
            lease
        }
        (Method::Get, "/v1/sys/internal/ui/mounts/transit") => json!({"data": {"path": "transit/", "type": "transit"}}),
        (Method::Get, "/v1/sys/internal/ui/mounts/team/pki") => json!({"data": {"path": "team/pki/", "type": "pki"}}),
        (Method::Post, "/v1/transit/encrypt/orders") => {
            json!({"data": {"ciphertext": "vault:v1:AA==", "key_version": 1}})
        }
        (Method::Post, "/v1/transit/decrypt/orders") => json!({"data": {"plaintext": "aGk="}}),
        (Method::Post, "/v1/transit/sign/orders") => json!({"data": {"signature": "vault:v1:BB==", "key_version": 1}}),
        (Method::Post, "/v1/transit/verify/orders") => json!({"data": {"valid": true}}),
        (Method::Post, "/v1/transit/decrypt/none") => return reply(400, r#"{"errors":["encryption key not found"]}"#),
        (Method::Post, "/v1/team/pki/issue/web") => json!({"data": {
            "certificate": "PEM", "ca_chain": ["PEM"], "issuing_ca": "PEM", "private_key": "KEY", "private_key_type": "rsa",
            "serial_number": "10:ee", "expiration": 1_797_797_840,
        }}),
        (Method::Get, "/v1/auth/token/lookup-self") => return token("root", 0, 0),
        (Method::Post, "/v1/sys/leases/renew") => lease,
        (Method::Post, "/v1/sys/leases/lookup") if !seen.body.contains("abc") => {
            return reply(400, r#"{"errors":["invalid lease"]}"#);
        }
        (Method::Post, "/v1/sys/leases/lookup") => json!({"data": {"id": "database/creds/app/abc"}}),
        (Method::Post, "/v1/sys/leases/revoke") => return reply(204, ""),
        _ => return reply(404, r#"{"errors":[]}"#),
    };
    reply(200, data.to_string())
}

fn token(accessor: &str, ttl: u64, num_uses: i64) -> Reply {
    reply(200, json!({"data": {"accessor": accessor, "policies": [], "ttl": ttl, "num_uses": num_uses}}).to_string())
}

impl Engines {
    fn new() -> Self {
        Self::losing(|_| false)
    }

    /// Like `new`, but drops the response to each request that matches `is_lost`.
    fn losing(mut is_lost: impl FnMut(&Seen) -> bool + 'static) -> Self {
        Self::serving(move |seen| if is_lost(seen) { Reply::Fail(FailureKind::AfterSend) } else { openbao(seen) })
    }

    /// Like `new`, but `lookup` provides the responses to `auth/token/lookup-self`.
    fn with_token(lookup: impl Fn(&Seen) -> Reply + 'static) -> Self {
        Self::serving(move |seen| if seen.target.ends_with("/lookup-self") { lookup(seen) } else { openbao(seen) })
    }

    fn serving(mut server: impl FnMut(&Seen) -> Reply + 'static) -> Self {
        let requests = RequestLog::default();
        let log = requests.clone();
        let world = World::new(move |seen| {
            let body: Value = serde_json::from_str(&seen.body).unwrap_or_default();
            if seen.target.ends_with("/evaluation") {
                let decision = json!({"decision": body["resource"]["id"] != "openbao+database://database/denied"});
                log.borrow_mut().push(("question".to_owned(), body));
                return reply(200, decision.to_string());
            }
            log.borrow_mut().push((format!("{} {}", seen.method.as_str(), seen.target), body));
            server(seen)
        });
        let world = world.with_mounts();
        let mounts = [
            "secret",
            "openbao+database:database",
            "openbao+database:old",
            "openbao+database:team/database",
            "openbao+transit:transit",
            "openbao+pki:team/pki",
            "openbao+kv1:old",
            "hashicorp+kv1:old",
            "openbao+lease:database",
        ];
        let client = support::client().allowed_mounts(mounts);
        let api = SecretsApi::new(Arc::new(support::enforcer(&world, client, &[])));
        Self { world, api, requests }
    }

    /// Sends a POST request as a caller with `scope`, and returns the response's status and body.
    fn send(&self, path: &str, body: Value, scope: &str) -> (u16, Value) {
        let req = TestRequest::post(path, body);
        let mut request = req.request();
        let mut caller = support::caller();
        caller.scopes.insert(scope.to_owned());
        request.caller = Some(caller);
        let response = self.world.run(self.api.handle(request));
        let Body::Bytes(bytes) = response.body else { panic!("a stream") };
        (response.status, serde_json::from_slice(&bytes).unwrap())
    }

    /// Creates a lease, or renews it if `renew` is set. Returns the response's `lease_duration` and `renewable`.
    fn lease(&self, renew: bool) -> (u64, bool) {
        let (path, body) = match renew {
            true => ("/api/secrets/lease/renew", json!({"uri": ROLE, "lease_id": "database/creds/app/abc"})),
            false => ("/api/secrets/lease", json!({"uri": ROLE})),
        };
        let (status, lease) = self.send(path, body, "secrets.lease");
        assert_eq!(status, 200, "{lease}");
        (lease["lease_duration"].as_u64().unwrap(), lease["renewable"] == true)
    }

    fn users_created(&self) -> usize {
        self.requests.borrow().iter().filter(|(request, _)| request == "GET /v1/database/creds/app").count()
    }

    fn event(&self) -> Value {
        serde_json::to_value(self.api.enforcer().audit().recent(None, 0, 1)).unwrap()["items"][0].clone()
    }
}

#[test]
fn permitted_caller_can_create_renew_and_revoke_database_lease() {
    let engines = Engines::new();
    let lease = |uri: &str, scope| engines.send("/api/secrets/lease", json!({"uri": uri}), scope);
    let (status, created) = lease(ROLE, "secrets.lease");
    let value = json!({"username": "v-app", "password": "generated"});
    let expected = json!({
        "uri": ROLE, "value": value, "lease_id": "database/creds/app/abc", "lease_duration": 3600, "renewable": true,
    });
    assert_eq!((status, created), (200, expected));
    let question = engines.requests.borrow().iter().find(|(what, _)| what == "question").unwrap().1.clone();
    assert_eq!((&question["action"]["name"], &question["resource"]["id"]), (&json!("lease"), &json!(ROLE)));
    let event = engines.event();
    assert_eq!((&event["event"], &event["purpose"]), (&json!("SECRET_PERMIT"), &json!("lease")));

    let id = |lease: &str| json!({"uri": ROLE, "lease_id": lease});
    let renew = json!({"uri": ROLE, "lease_id": "database/creds/app/abc", "increment": "1h"});
    let (status, renewed) = engines.send("/api/secrets/lease/renew", renew, "secrets.lease");
    assert_eq!((status, &renewed["lease_duration"]), (200, &json!(3600)));
    let sent = engines.requests.borrow().last().unwrap().clone();
    let body = json!({"lease_id": "database/creds/app/abc", "increment": "1h"});
    assert_eq!(sent, ("POST /v1/sys/leases/renew".to_owned(), body));
    let revoke = |lease| engines.send("/api/secrets/lease/revoke", id(lease), "secrets.lease");
    assert_eq!(revoke("database/creds/app/abc"), (200, json!({"uri": ROLE, "changed": true})));
    assert_eq!(revoke("database/creds/app/gone"), (200, json!({"uri": ROLE, "changed": false})));
    for other in ["database/creds/admin/abc", "auth/token/create/abc", "database/creds/app"] {
        assert_eq!(revoke(other).1["code"], "NOT_FOUND", "{other}");
    }

    let before = engines.requests.borrow().len();
    assert_eq!(lease(ROLE, "secrets.read").1["error"], "insufficient_scope");
    assert_eq!(lease("openbao+database://other/app", "secrets.lease").1["code"], "TENANT_MOUNT_MISMATCH");
    assert_eq!(lease("openbao+database://secret/app", "secrets.lease").1["code"], "TENANT_MOUNT_MISMATCH");
    assert_eq!(engines.requests.borrow().len(), before, "no request was sent");
    assert_eq!(lease("openbao+database://database/denied", "secrets.lease").1["code"], "SECRET_AUTHZ_FAILED");
    assert_eq!(lease("openbao+database://old/app", "secrets.lease").1["code"], "UNSUPPORTED_ENGINE");
    assert_eq!(lease("openbao+kv2://secret/app", "secrets.lease").0, 501);
    assert_eq!(lease(&format!("{ROLE}#password"), "secrets.lease").1["code"], "FRAGMENT_NOT_ALLOWED");
    for wrong in
        [json!({"uri": ROLE, "lease_id": 1}), json!({"uri": ROLE}), json!({"uri": ROLE, "lease_id": "a", "x": "b"})]
    {
        assert_eq!(engines.send("/api/secrets/lease/revoke", wrong, "secrets.lease").1["code"], "INVALID_REQUEST");
    }
}

#[test]
fn lost_response_triggers_retry_except_for_certificate_issuance() {
    let mut known = BTreeSet::new();
    let engines = Engines::losing(move |seen| seen.method == Method::Post && known.insert(seen.target.clone()));
    let lease = json!({"uri": ROLE, "lease_id": "database/creds/app/abc"});
    for (operation, scope, body) in [
        ("encrypt", "secrets.encrypt", json!({"uri": "openbao+transit://transit/orders", "plaintext": "aGk="})),
        ("lease/renew", "secrets.lease", lease.clone()),
        ("lease/revoke", "secrets.lease", lease),
    ] {
        let (status, response) = engines.send(&format!("/api/secrets/{operation}"), body, scope);
        assert_eq!(status, 200, "{operation}: {response}");
    }
    let issue = json!({"uri": "openbao+pki://team/pki/web", "common_name": "a.example"});
    assert_eq!(engines.send("/api/secrets/issue", issue, "secrets.issue").1["code"], "INDETERMINATE");
    let issued = engines.requests.borrow().iter().filter(|(what, _)| what.ends_with("/issue/web")).count();
    assert_eq!(issued, 1);
}

#[test]
fn lost_lease_response_does_not_create_second_database_user() {
    let engines = Engines::losing(|seen| seen.target.contains("/creds/"));
    assert_eq!(engines.send("/api/secrets/lease", json!({"uri": ROLE}), "secrets.lease").1["code"], "INDETERMINATE");
    assert_eq!(engines.users_created(), 1);
}

#[test]
fn lease_duration_is_capped_by_ttl_of_token_that_created_it() {
    // The first token is renewed for 100 s at a time, and replaced at 200 s.
    let engines = Engines::with_token(|seen| token(if seen.at.as_secs() < 200 { "first" } else { "second" }, 100, 0));
    assert_eq!(engines.lease(false), (99, true));
    engines.world.pass(150);
    assert_eq!(engines.lease(true), (99, true));
    engines.world.pass(60);
    assert_eq!(engines.lease(true), (39, true));
    engines.world.pass(60);
    assert_eq!(engines.lease(true), (0, false));
}

#[test]
fn renewing_untracked_lease_reports_zero_ttl_except_with_batch_token() {
    assert_eq!(Engines::with_token(|_| token("service", 7200, 0)).lease(true), (0, false));
    assert_eq!(Engines::with_token(|_| token("", 7200, 0)).lease(true), (3600, true), "a batch token");
}

#[test]
fn no_database_user_is_created_if_token_lifetime_is_unknown() {
    let cases: [(fn() -> Reply, _); 3] = [
        (|| token("service", 7200, 9), "token_num_uses"),
        (|| token("service", 7200, -1), "token_num_uses"),
        (support::scenario::permission_denied, "PERMISSION_DENIED"),
    ];
    for (lookup, cause) in cases {
        let engines = Engines::with_token(move |_| lookup());
        let (_, error) = engines.send("/api/secrets/lease", json!({"uri": ROLE}), "secrets.lease");
        assert!(error["message"].as_str().unwrap().contains(cause), "{error}");
        assert_eq!(engines.users_created(), 0);
    }
}

#[test]
fn lease_must_be_from_the_namespace_that_its_uri_names() {
    for (namespace, renewal, changed) in [("team/", 200, true), ("other/team/", 404, false)] {
        let engines = Engines::serving(move |seen| match seen.target.as_str() {
            "/v1/sys/leases/lookup" => reply(200, json!({"data": {"namespace_path": namespace}}).to_string()),
            _ => openbao(seen),
        });
        let body = json!({"uri": "openbao+database://team/database/app", "lease_id": "database/creds/app/abc.NSID"});
        let (status, renewed) = engines.send("/api/secrets/lease/renew", body.clone(), "secrets.lease");
        assert_eq!(status, renewal, "{renewed}");
        assert_eq!(engines.send("/api/secrets/lease/revoke", body, "secrets.lease").1["changed"], changed);
        let has_revoked = engines.requests.borrow().iter().any(|(label, _)| label.ends_with("/leases/revoke"));
        assert_eq!(has_revoked, changed);
    }
}

#[test]
fn transit_and_pki_operations_require_scope_and_are_audited() {
    let engines = Engines::new();
    let (key, role) = ("openbao+transit://transit/orders", "openbao+pki://team/pki/web");
    let sealed = json!({"ciphertext": "vault:v1:AA==", "key_version": 1});
    let signed = json!({"signature": "vault:v1:BB==", "key_version": 1});
    let certificate = json!({
        "certificate": "PEM", "ca_chain": ["PEM"], "private_key": "KEY", "private_key_type": "rsa", "serial_number": "10:ee",
        "expiration": 1_797_797_840, "lease_duration": 0,
    });
    for (operation, uri, mut body, mut expected) in [
        ("encrypt", key, json!({"plaintext": "aGk="}), sealed),
        ("decrypt", key, json!({"ciphertext": "vault:v1:AA==", "context": "b25l"}), json!({"plaintext": "aGk="})),
        ("sign", key, json!({"input": "aGk="}), signed),
        ("verify", key, json!({"input": "aGk=", "signature": "vault:v1:BB=="}), json!({"valid": true})),
        ("issue", role, json!({"common_name": "a.example", "ttl": "1h"}), certificate),
    ] {
        let (path, scope) = (format!("/api/secrets/{operation}"), format!("secrets.{operation}"));
        let sent = body.clone();
        (body["uri"], expected["uri"]) = (json!(uri), json!(uri));
        assert_eq!(engines.send(&path, body.clone(), "secrets.read").1["error"], "insufficient_scope", "{operation}");
        assert_eq!(engines.send(&path, body.clone(), &scope), (200, expected), "{operation}");
        assert_eq!(engines.requests.borrow().last().unwrap().1, sent, "{operation}");
        assert_eq!(
            (&engines.event()["event"], &engines.event()["purpose"]),
            (&json!("SECRET_PERMIT"), &json!(operation))
        );
        body["uri"] = json!(ROLE);
        assert_eq!(engines.send(&path, body, &scope).0, 501, "{operation} is not for a database");
    }
    let absent = json!({"uri": "openbao+transit://transit/none", "ciphertext": "vault:v1:AA=="});
    assert_eq!(engines.send("/api/secrets/decrypt", absent, "secrets.decrypt").1["code"], "NOT_FOUND");
}

#[test]
fn role_aliases_that_could_bypass_policy_are_rejected() {
    let engines = Engines::new();
    // The PKI URI would map to `team/pki/issuer/default/issue/web`, which OpenBao treats as an alias of the role `web`.
    for (path, uri, mut body) in [
        ("issue", "openbao+pki://team/pki/issuer/default/web", json!({"common_name": "a.example"})),
        ("encrypt", "openbao+transit://transit/keys/rotate", json!({"plaintext": "aGk="})),
    ] {
        body["uri"] = json!(uri);
        let (_, response) = engines.send(&format!("/api/secrets/{path}"), body, &format!("secrets.{path}"));
        assert_eq!(response["code"], "TENANT_MOUNT_MISMATCH", "{uri}");
    }
    assert_eq!(engines.requests.borrow().len(), 0, "no request was sent");
}

#[test]
fn kv1_and_lease_schemes_are_not_served_even_if_their_mounts_are_allowed() {
    let engines = Engines::new();
    for uri in ["openbao+kv1://old/app", "hashicorp+kv1://old/app", "openbao+lease://database/app"] {
        let lease = TestRequest::post("/api/secrets/lease", json!({"uri": uri}));
        let list = TestRequest::get("/api/secrets/metadata").query("prefix", &format!("{uri}/"));
        for sent in [TestRequest::value(uri), TestRequest::write(uri, json!({"a": 1})), lease, list] {
            let mut request = sent.request();
            let mut caller = support::caller();
            caller.scopes.insert("secrets.lease".to_owned());
            request.caller = Some(caller);
            let Body::Bytes(bytes) = engines.world.run(engines.api.handle(request)).body else { panic!("a stream") };
            let response: Value = serde_json::from_slice(&bytes).unwrap();
            assert_eq!(response["code"], "UNSUPPORTED_ENGINE", "{uri}: {response}");
        }
    }
    assert_eq!(engines.requests.borrow().len(), 0, "no request was sent");
}

#[test]
fn enforcer_check_reports_mount_with_wrong_engine() {
    let engines = Engines::new();
    let responses = engines.world.run(engines.api.enforcer().check());
    let mounts =
        responses.iter().filter_map(|(name, response)| Some((name.split_once(", mount ")?.1, response.is_ok())));
    let expected = [
        ("secret", true),
        ("openbao+database:database", true),
        ("openbao+database:old", false),
        ("openbao+database:team/database", true),
        ("openbao+transit:transit", true),
        ("openbao+pki:team/pki", true),
    ];
    assert_eq!(mounts.collect::<Vec<_>>(), expected);
}

#[test]
fn openapi_secret_pattern_covers_only_kv2_mounts() {
    let engines = Engines::new();
    let response = engines.world.run(engines.api.handle(TestRequest::get("/openapi.json").request()));
    let Body::Bytes(bytes) = response.body else { panic!("a stream") };
    let document: Value = serde_json::from_slice(&bytes).unwrap();
    let pattern = document["components"]["schemas"]["Secret"]["pattern"].as_str().unwrap();
    assert!(pattern.starts_with(r"^(openbao\+kv2://secret)("), "{pattern}");
}
