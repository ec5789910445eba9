//! A named tenant serves only its own callers, and an omitted setting never turns off a check.

use std::sync::Arc;

use baokit_core::Code as CoreCode;
use baokit_service::policy::MemoryStore;
use baokit_service::settings::Settings;
use baokit_service::{Caller, Enforcer};
use serde_json::{Value, json};

use crate::support::{self, APP, ISSUER, OPEN, Service, TestRequest, Upstream};

type Variable = (&'static str, &'static str);

const NO_PDP: Variable = ("ENABLE_AUTHORIZATION", "false");
const WRITTEN_AUDIENCE: Variable = ("SECRETS_AUDIENCE", "crud.secrets");
const DENIED: Result<(), &str> = Err("invalid_tenant");

fn service(tenant: &str, more: &[Variable]) -> Service {
    let service = Service::with(more, |_, world| support::enforcer(world, support::client().tenant_id(tenant), more));
    service.put("app", json!({"a": 1}));
    service
}

/// Reads with a token. An error is the response's field `error`.
fn send(service: &Service, claims: Value) -> Result<(), &'static str> {
    let response = service.send(&TestRequest::value(APP).bearer(&service.token(claims)));
    let failure = baokit_service::Code::ALL.iter().find(|code| response.body["error"] == code.kind());
    if response.status == 200 { Ok(()) } else { Err(failure.unwrap().kind()) }
}

/// Reads as a caller that the application supplies.
fn supply(service: &Service, subject: Option<&str>, audience: Option<&str>, claims: Value) -> Result<(), &'static str> {
    let (enforcer, mut caller) = (service.api.enforcer(), Caller::anonymous());
    caller.subject = subject.map(str::to_owned);
    caller.scopes.insert("secrets.read".into());
    caller.audience.extend(audience.map(str::to_owned));
    caller.read_claims(enforcer.settings(), claims.as_object().unwrap()).unwrap();
    service.world.run(enforcer.get_credentials(APP, &caller)).map(drop).map_err(|error| error.code().kind())
}

fn startup_error(variables: &[Variable]) -> Option<String> {
    let error = Settings::from_lookup(support::lookup(variables)).err()?;
    Some(error.subject().unwrap().to_owned())
}

#[test]
fn claim_that_names_the_tenant_leaves_the_decision_to_other_checks() {
    let acme = service("acme", &[NO_PDP]);
    for ours in [json!("acme"), json!(["globex", "acme"]), json!({"acme": {"id": "1"}})] {
        assert_eq!(send(&acme, json!({"tenant_id": ours})), Ok(()), "{ours}");
        assert_eq!(acme.event().get("caller_tenant"), None);
    }
    for ours in [json!(7), json!([8, 7]), json!("7")] {
        assert_eq!(send(&service("7", &[NO_PDP]), json!({"tenant_id": ours})), Ok(()), "{ours}");
    }
    assert_eq!(send(&acme, json!({"tenant_id": "acme", "aud": "other"})), Err("invalid_audience"));
    assert_eq!(send(&acme, json!({"tenant_id": "acme", "scope": "other"})), Err("insufficient_scope"));
}

#[test]
fn claim_that_names_another_tenant_is_denied_whatever_else_is_configured() {
    let others = [
        (json!("globex"), "globex"),
        (json!(["globex", 7]), "globex,7"),
        (json!({"globex": "acme"}), "globex"),
        (json!("acme corp"), "acme corp"),
        (json!("ACME"), "ACME"),
        (json!([["acme"]]), ""),
        (json!([]), ""),
        (json!(""), ""),
        (json!(false), ""),
    ];
    for more in [&[NO_PDP, WRITTEN_AUDIENCE][..], &[NO_PDP, ("SECRETS_CLIENTS", "cli")], &[], OPEN] {
        let acme = service("acme", more);
        for (other, audited) in &others {
            assert_eq!(send(&acme, json!({"tenant_id": other})), DENIED, "{other}");
            assert_eq!((&acme.event()["tenant_id"], &acme.event()["caller_tenant"]), (&json!("acme"), &json!(audited)));
            assert_eq!(supply(&acme, Some("gus"), None, json!({"tenant_id": other})), DENIED, "{other}");
            assert_eq!(supply(&acme, None, None, json!({"tenant_id": other})), DENIED, "{other}");
        }
        assert_eq!(send(&acme, json!({"tenant_id": "globex", "aud": "other"})), DENIED);
        assert!(acme.requests_to(Upstream::Pdp).is_empty() && acme.requests_to(Upstream::Bao).is_empty());
    }
}

#[test]
fn rules_or_a_pdp_decide_on_a_caller_without_the_claim() {
    let with_pdp = service("acme", &[("PDP_SUBJECT_CLAIMS", "tenant_id")]);
    assert_eq!(send(&with_pdp, json!({})), Ok(()));
    assert_eq!(send(&with_pdp, json!({"tenant_id": ["acme", "globex"]})), Ok(()));
    let question = with_pdp.state.borrow_mut().questions.pop().unwrap();
    assert_eq!(question["context"]["tenant_id"], "acme");
    assert_eq!(question["subject"]["properties"]["tenant_id"], json!(["acme", "globex"]));

    let with_rules = service("acme", &[NO_PDP]);
    let rules = json!([{"subject": "alice", "prefix": APP, "purposes": ["execute"]}]);
    with_rules.api.enforcer().replace_rules(&rules).unwrap();
    assert_eq!(send(&with_rules, json!({})), Ok(()));
    assert_eq!(send(&with_rules, json!({"sub": "gus"})), Err("access_denied"));
}

#[test]
fn written_audience_decides_on_a_caller_without_the_claim() {
    let own = service("acme", &[NO_PDP, ("SECRETS_AUDIENCE", "secrets.acme")]);
    assert_eq!(send(&own, json!({"aud": "secrets.acme"})), Ok(()));
    assert_eq!(send(&own, json!({})), Err("invalid_audience"));
    assert_eq!(supply(&own, Some("ada"), Some("secrets.acme"), json!({})), Ok(()));
    assert_eq!(supply(&own, Some("ada"), None, json!({})), DENIED);
    assert_eq!(supply(&own, Some("ada"), None, json!({"tenant_id": "acme"})), Ok(()));

    let production_guide = service("acme", &[NO_PDP, WRITTEN_AUDIENCE]);
    assert_eq!(send(&production_guide, json!({})), Ok(()));
    assert_eq!(supply(&production_guide, Some("ada"), None, json!({"tenant_id": null})), Ok(()));
}

#[test]
fn caller_that_nothing_ties_to_the_tenant_is_denied() {
    let acme = service("acme", &[NO_PDP]);
    let response = acme.alice(&TestRequest::value(APP));
    let message = response.body["message"].as_str().unwrap();
    assert!(
        response.status == 403 && message.contains("tenant_id") && message.contains("SECRETS_AUDIENCE"),
        "{message}"
    );
    assert_eq!(acme.event().get("caller_tenant"), None);
    assert_eq!(supply(&acme, Some("ada"), Some("crud.secrets"), json!({})), DENIED);
    assert_eq!(service("acme", OPEN).send(&TestRequest::value(APP)).status, 200);
    assert_eq!(send(&service("dev", &[NO_PDP]), json!({"tenant_id": "globex"})), Ok(()));
}

#[test]
fn named_claim_is_required_except_of_the_process() {
    let claim = ("SECRETS_TENANT_CLAIM", "org.id");
    for more in [&[claim, NO_PDP, WRITTEN_AUDIENCE][..], &[claim], &[&[claim], OPEN].concat()] {
        let acme = service("acme", more);
        assert_eq!(send(&acme, json!({"org": {"id": "acme"}, "tenant_id": "unrelated"})), Ok(()));
        assert_eq!(send(&acme, json!({"org": {"id": "globex"}})), DENIED);
        assert_eq!(send(&acme, json!({"tenant_id": "acme"})), DENIED);
    }
    let open = service("acme", &[&[claim], OPEN].concat());
    assert_eq!(open.send(&TestRequest::value(APP)).status, 403);
    assert_eq!(supply(&open, None, None, json!({})), Ok(()));
}

#[test]
fn ignored_claim_neither_admits_nor_denies() {
    let none = ("SECRETS_TENANT_CLAIM", "none");
    assert_eq!(send(&service("acme", &[none, NO_PDP, WRITTEN_AUDIENCE]), json!({"tenant_id": "globex"})), Ok(()));
    assert_eq!(send(&service("acme", &[none, NO_PDP]), json!({"tenant_id": "acme"})), DENIED);
}

#[test]
fn variable_names_the_tenant_if_the_client_does_not() {
    let acme = service("dev", &[("TENANT_ID", "acme")]);
    assert_eq!(send(&acme, json!({"tenant_id": "globex"})), DENIED);
}

#[test]
fn only_a_listed_client_replaces_the_audience() {
    let send_without_aud = |more: &[Variable], tenant| {
        let service = service(tenant, &[&[NO_PDP], more].concat());
        let mut claims = service.claims();
        claims.as_object_mut().unwrap().remove("aud");
        let key = support::issuer_key();
        let token = key.sign(&json!({"typ": "JWT", "alg": key.alg(), "kid": "k1"}), &claims);
        service.send(&TestRequest::value(APP).bearer(&token))
    };
    let in_audience = send_without_aud(&[("SECRETS_AUDIENCE", "crud.secrets,cli")], "dev");
    assert!(in_audience.status == 403 && in_audience.body["message"].as_str().unwrap().contains("SECRETS_CLIENTS"));
    assert_eq!(send_without_aud(&[("SECRETS_CLIENTS", "other")], "dev").status, 403);
    assert_eq!(send_without_aud(&[("SECRETS_CLIENTS", "other, cli")], "acme").status, 200);
    // This token is for the client's own API.
    let listed = service("dev", &[("SECRETS_CLIENTS", "cli")]);
    assert_eq!(send(&listed, json!({"aud": "cli"})), Err("invalid_audience"));
}

#[test]
fn empty_variable_does_not_turn_off_a_check() {
    assert_eq!(startup_error(&[("PDP_URL", "")]).as_deref(), Some("PDP_URL"));
    assert_eq!(startup_error(&[("PDP_URL", "\"\"\r")]).as_deref(), Some("PDP_URL"));
    assert_eq!(startup_error(&[("PDP_URL", ""), NO_PDP]), None);
    for claim in ["", "${CLAIM}", "None", "tenant_id,org_id"] {
        let variables = [("TENANT_ID", "acme"), ("SECRETS_TENANT_CLAIM", claim)];
        assert_eq!(startup_error(&variables).as_deref(), Some("SECRETS_TENANT_CLAIM"), "{claim}");
    }
    let checks = [
        &[("OIDC_ISSUER", ISSUER), ("SECRETS_ENFORCE_SCOPES", "false"), ("ENVIRONMENT", "dev")][..],
        &[("SECRETS_ENFORCE_SCOPES", "true")],
        &[("SECRETS_POLICY", "[]")],
        &[("PDP_URL", "https://pdp.example")],
    ];
    for check in checks {
        assert_eq!(startup_error(&[&[("TENANT_ID", "")], check].concat()).as_deref(), Some("TENANT_ID"), "{check:?}");
    }
    assert_eq!(startup_error(&[("TENANT_ID", "")]), None);
}

#[test]
fn claim_needs_a_named_tenant() {
    let claim = [("SECRETS_TENANT_CLAIM", "org_id")];
    let unnamed = service("dev", &claim);
    let start = |tenant, more| {
        let (world, settings) = (unnamed.world.clone(), support::settings(more));
        let client = Arc::new(world.client(support::client().tenant_id(tenant)));
        Enforcer::try_with_store(client, world, settings, MemoryStore::new()).map(drop).map_err(|error| error.code())
    };
    assert_eq!(start("dev", &claim), Err(CoreCode::MissingSetting));
    assert_eq!(start("acme", &claim), Ok(()));
    assert_eq!(start("dev", &[("SECRETS_TENANT_CLAIM", "none")]), Ok(()));
    // The constructor that can't fail serves no caller either.
    assert_eq!(unnamed.alice(&TestRequest::value(APP)).error(), (500, "MISSING_SETTING"));
}
