//! `SECRETS_POLICY` rules: which requests they permit, and which rules are rejected at startup.

use crate::support;

use baokit_core::Code;
use serde_json::{Value, json};
use support::{APP, OPEN, Service, TestRequest, Upstream};

/// Returns a service with `rules` and the additional settings in `more`.
fn with_rules(more: &[(&str, &str)], rules: &Value) -> Service {
    let service = Service::with(&[more, &[("SECRETS_POLICY", "rules.yaml")]].concat(), |enforcer, _| {
        enforcer.rules(rules).unwrap()
    });
    for path in ["app", "app/api", "application", "billing/db"] {
        service.put(path, json!({"token": "canary-value"}));
    }
    service
}

const NO_PDP: &[(&str, &str)] = &[("ENABLE_AUTHORIZATION", "false")];

#[test]
fn rule_permits_only_its_principal_prefix_and_purposes() {
    let rules = json!([
        {"subject": "alice", "prefix": "openbao+kv2://secret/app/", "purposes": ["execute", "read_metadata"]},
        {"client": "billing", "role": "vault-writer", "prefix": "openbao+kv2://secret/billing/db", "purposes": ["write"]},
        {"issuer": "https://other.example", "subject": "bob", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]},
        {"issuer": support::ISSUER, "subject": "carol", "prefix": "openbao+kv2://secret/app", "purposes": ["execute"]},
        {"subject": "auditor", "prefix": "tenant:dev", "purposes": ["read_metadata"]},
    ]);
    let service = with_rules(NO_PDP, &rules);
    let status = |claims: &Value, req: TestRequest| service.send(&req.bearer(&service.token(claims.clone()))).status;
    let (alice, below) = (json!({}), "openbao+kv2://secret/app/api");
    for permitted in [
        TestRequest::value(below),
        TestRequest::value(&format!("{below}#token")),
        TestRequest::value(&format!("{below}?version=1")),
    ] {
        assert_eq!(status(&alice, permitted), 200);
    }
    assert_eq!(
        status(&alice, TestRequest::get("/api/secrets/metadata").query("prefix", "openbao+kv2://secret/app")),
        200
    );
    let denied = [
        TestRequest::value(APP),
        TestRequest::value("openbao+kv2://secret/application"),
        TestRequest::value("openbao+kv2://secret/billing/db"),
        TestRequest::write(below, json!({"a": 1})),
        TestRequest::get("/api/secrets/metadata").query("prefix", "openbao+kv2://secret/"),
        TestRequest::get("/api/secrets/events"),
    ];
    for req in denied {
        assert_eq!(status(&alice, req.clone()), 403, "{req:?}");
    }
    let scope = format!("{} vault-writer", support::SCOPES);
    let write = || TestRequest::write("openbao+kv2://secret/billing/db#token", json!("canary-value"));
    let billing = |more: Value| support::keys::with(json!({"sub": "x", "client_id": "billing", "scope": scope}), more);
    assert_eq!(status(&billing(json!({})), write()), 200);
    assert_eq!(status(&billing(json!({"scope": support::SCOPES})), write()), 403, "without the role");
    assert_eq!(status(&billing(json!({"client_id": "other"})), write()), 403, "as another client");
    assert_eq!(status(&json!({"sub": "bob"}), TestRequest::value(APP)), 403, "the rule is for another issuer");
    let carol = |uri: &str| status(&json!({"sub": "carol"}), TestRequest::value(uri));
    assert_eq!([APP, below, "openbao+kv2://secret/application"].map(carol), [200, 403, 403], "one secret");
    assert_eq!(status(&json!({"sub": "auditor"}), TestRequest::get("/api/secrets/events")), 200);
}

#[test]
fn denial_hints_at_missing_trailing_slash_in_callers_rule() {
    let service = with_rules(NO_PDP, &json!([{"subject": "alice", "prefix": APP, "purposes": ["execute"]}]));
    let message = |subject: &str, uri: &str| {
        let denied = service.send(&TestRequest::value(uri).bearer(&service.token(json!({"sub": subject}))));
        assert_eq!(denied.status, 403);
        denied.body["message"].as_str().unwrap().to_owned()
    };
    assert!(message("alice", "openbao+kv2://secret/app/api").contains("rule 1: prefix has no final slash"));
    assert!(!message("alice", "openbao+kv2://secret/application").contains("rule 1"));
    assert!(!message("bob", "openbao+kv2://secret/app/api").contains("rule 1"));
}

#[test]
fn matching_rule_does_not_bypass_scopes_or_pdp() {
    let rules = json!([{"subject": "alice", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]);
    let service = with_rules(&[], &rules);
    assert_eq!(service.alice(&TestRequest::value(APP)).status, 200);
    let weak = service.token(json!({"scope": "secrets.write"}));
    assert_eq!(service.send(&TestRequest::value(APP).bearer(&weak)).body["error"], "insufficient_scope");
    service.decide(|_| json!({"decision": false}));
    assert_eq!(service.alice(&TestRequest::value(APP)).body["error"], "access_denied");
    service.forget();
    let denied = service.alice(&TestRequest::write(APP, json!({"a": 1}))).body;
    assert_eq!(denied["error"], "access_denied");
    assert!(denied["message"].as_str().unwrap().contains("SECRETS_POLICY has no rule"), "{denied}");
    assert_eq!(
        service.requests_to(Upstream::Pdp).len() + service.requests_to(Upstream::Bao).len(),
        0,
        "no rule permits it"
    );
}

#[test]
fn all_requests_are_denied_until_rules_are_loaded() {
    let service = Service::new(&[&[("SECRETS_POLICY", "rules.yaml")], OPEN].concat());
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (403, "SECRET_AUTHZ_FAILED"));
}

#[test]
fn invalid_rule_fails_startup_and_is_named_in_error() {
    let good = json!({"subject": "alice", "prefix": "openbao+kv2://secret/app/", "purposes": ["execute"]});
    let with = |more: Value| support::keys::with(good.clone(), more);
    let cases = [
        (json!({}), "must be a list"),
        (json!(["all"]), "rule 1"),
        (json!([good, {"prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]), "rule 2"),
        (json!([with(json!({"user": "alice"}))]), "rule 1: unknown field user"),
        (json!([good, with(json!({"purpose": ["write"]}))]), "rule 2: unknown field purpose (did you mean purposes?)"),
        (json!([{"subject": "alice", "purposes": ["execute"]}]), "rule 1: prefix is missing"),
        (json!([{"subject": "alice", "prefix": "openbao+kv2://secret/"}]), "rule 1: purposes is missing"),
        (json!([with(json!({"subject": ""}))]), "rule 1: subject must be one non-empty string"),
        (json!([with(json!({"client": ["a", "b"]}))]), "rule 1: client must be one non-empty string"),
        (json!([with(json!({"subject": 163_840_776}))]), "needs quotes"),
        (json!([with(json!({"purposes": []}))]), "rule 1: purposes must be a list of execute"),
        (json!([with(json!({"purposes": ["execute", "admin"]}))]), "rule 1: purposes must be a list of execute"),
        (json!([with(json!({"purposes": "execute"}))]), "rule 1: purposes must be a list of execute"),
        (json!([with(json!({"prefix": "openbao+kv2://other/"}))]), "TENANT_MOUNT_MISMATCH"),
        (json!([with(json!({"prefix": "hashicorp+kv2://other/"}))]), "TENANT_MOUNT_MISMATCH"),
        (json!([with(json!({"prefix": "openbao+kv2://secret/*"}))]), "INVALID_WILDCARD"),
        (json!([with(json!({"prefix": "openbao+kv2://secret/app#token"}))]), "FRAGMENT_NOT_ALLOWED"),
        (json!([with(json!({"prefix": "openbao+kv2://secret/app?version=1"}))]), "VERSION_NOT_ALLOWED"),
        (json!([with(json!({"prefix": "tenant:other"}))]), "INVALID_URI"),
        (json!([with(json!({"prefix": "file:primary:key"}))]), "SECRET_AUTHZ_FAILED"),
    ];
    let service = Service::open();
    for (rules, part) in cases {
        let enforcer = support::enforcer(&service.world, support::client(), OPEN);
        let error = enforcer.rules(&rules).err().unwrap();
        assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some("SECRETS_POLICY")), "{rules}");
        assert!(error.to_string().contains(part), "{error}");
    }
}
