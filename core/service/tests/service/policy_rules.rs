//! The rules of `SECRETS_POLICY`: whom they let do what, and which of them are refused at the start.

use crate::support;

use baokit_core::Code;
use serde_json::{Value, json};
use support::{APP, Ask, OPEN, Party, Service};

/// A service with these rules, and what else is set.
fn ruled(more: &[(&str, &str)], rules: &Value) -> Service {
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
fn whoever_is_named_may_do_what_is_listed_below_the_prefix_and_nothing_else() {
    let rules = json!([
        {"subject": "alice", "prefix": "openbao+kv2://secret/app/", "purposes": ["execute", "read_metadata"]},
        {"client": "billing", "role": "vault-writer", "prefix": "openbao+kv2://secret/billing/db", "purposes": ["write"]},
        {"issuer": "https://other.example", "subject": "bob", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]},
        {"issuer": support::ISSUER, "subject": "carol", "prefix": "openbao+kv2://secret/app", "purposes": ["execute"]},
        {"subject": "auditor", "prefix": "tenant:dev", "purposes": ["read_metadata"]},
    ]);
    let service = ruled(NO_PDP, &rules);
    let status = |claims: &Value, ask: Ask| service.ask(&ask.bearer(&service.token(claims.clone()))).status;
    let (alice, below) = (json!({}), "openbao+kv2://secret/app/api");
    for permitted in
        [Ask::value(below), Ask::value(&format!("{below}#token")), Ask::value(&format!("{below}?version=1"))]
    {
        assert_eq!(status(&alice, permitted), 200);
    }
    assert_eq!(status(&alice, Ask::get("/api/secrets/metadata").query("prefix", "openbao+kv2://secret/app")), 200);
    let denied = [
        Ask::value(APP),
        Ask::value("openbao+kv2://secret/application"),
        Ask::value("openbao+kv2://secret/billing/db"),
        Ask::write(below, json!({"a": 1})),
        Ask::get("/api/secrets/metadata").query("prefix", "openbao+kv2://secret/"),
        Ask::get("/api/secrets/events"),
    ];
    for ask in denied {
        assert_eq!(status(&alice, ask.clone()), 403, "{ask:?}");
    }
    let scope = format!("{} vault-writer", support::SCOPES);
    let write = || Ask::write("openbao+kv2://secret/billing/db#token", json!("canary-value"));
    let billing = |more: Value| support::keys::with(json!({"sub": "x", "client_id": "billing", "scope": scope}), more);
    assert_eq!(status(&billing(json!({})), write()), 200);
    assert_eq!(status(&billing(json!({"scope": support::SCOPES})), write()), 403, "without the role");
    assert_eq!(status(&billing(json!({"client_id": "other"})), write()), 403, "as another client");
    assert_eq!(status(&json!({"sub": "bob"}), Ask::value(APP)), 403, "of another issuer");
    let carol = |uri: &str| status(&json!({"sub": "carol"}), Ask::value(uri));
    assert_eq!([APP, below, "openbao+kv2://secret/application"].map(carol), [200, 403, 403], "one secret");
    assert_eq!(status(&json!({"sub": "auditor"}), Ask::get("/api/secrets/events")), 200);
}

#[test]
fn a_denial_names_the_callers_rule_that_lacks_its_final_slash() {
    let service = ruled(NO_PDP, &json!([{"subject": "alice", "prefix": APP, "purposes": ["execute"]}]));
    let message = |subject: &str, uri: &str| {
        let denied = service.ask(&Ask::value(uri).bearer(&service.token(json!({"sub": subject}))));
        assert_eq!(denied.status, 403);
        denied.body["message"].as_str().unwrap().to_owned()
    };
    assert!(message("alice", "openbao+kv2://secret/app/api").contains("rule 1: prefix has no final slash"));
    assert!(!message("alice", "openbao+kv2://secret/application").contains("rule 1"));
    assert!(!message("bob", "openbao+kv2://secret/app/api").contains("rule 1"));
}

#[test]
fn scopes_and_a_pdp_must_permit_too() {
    let rules = json!([{"subject": "alice", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]);
    let service = ruled(&[], &rules);
    assert_eq!(service.alice(&Ask::value(APP)).status, 200);
    let weak = service.token(json!({"scope": "secrets.write"}));
    assert_eq!(service.ask(&Ask::value(APP).bearer(&weak)).body["error"], "insufficient_scope");
    service.judge(|_| json!({"decision": false}));
    assert_eq!(service.alice(&Ask::value(APP)).body["error"], "access_denied");
    service.forget();
    let denied = service.alice(&Ask::write(APP, json!({"a": 1}))).body;
    assert_eq!(denied["error"], "access_denied");
    assert!(denied["message"].as_str().unwrap().contains("SECRETS_POLICY has no rule"), "{denied}");
    assert_eq!(service.asked(Party::Pdp).len() + service.asked(Party::Bao).len(), 0, "no rule permits it");
}

#[test]
fn nobody_may_do_anything_before_the_rules_are_read() {
    let service = Service::new(&[&[("SECRETS_POLICY", "rules.yaml")], OPEN].concat());
    assert_eq!(service.ask(&Ask::value(APP)).refusal(), (403, "SECRET_AUTHZ_FAILED"));
}

#[test]
fn a_rule_that_is_wrong_is_refused_at_the_start_and_the_error_names_it() {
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
        (json!([with(json!({"purposes": []}))]), "rule 1: purposes is a list of execute"),
        (json!([with(json!({"purposes": ["execute", "admin"]}))]), "rule 1: purposes is a list of execute"),
        (json!([with(json!({"purposes": "execute"}))]), "rule 1: purposes is a list of execute"),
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
