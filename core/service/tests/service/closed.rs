//! The service serves no caller until its settings authenticate callers, or say that anyone may be served.

use baokit_service::caller::Caller;
use baokit_service::enforcer::{Enforcer, Who};
use baokit_service::policy::MemoryStore;
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use serde_json::json;

use crate::support::keys::{with, without};
use crate::support::{APP, ISSUER, Service, TestRequest, Upstream, caller, client, issuer_key, lookup};

const SCOPES: (&str, &str) = ("SECRETS_ENFORCE_SCOPES", "true");
const OPEN: (&str, &str) = ("SECRETS_API_REQUIRE_AUTH", "false");

fn settings(pairs: &[(&str, &str)]) -> Settings {
    Settings::from_lookup(lookup(pairs)).unwrap()
}

/// Creates a service that has only the settings in `pairs`.
fn only(pairs: &[(&str, &str)]) -> Service {
    let service =
        Service::with(&[], |_, world| Enforcer::new(world.client(client()).into(), world.clone(), settings(pairs)));
    service.put("app", json!({"token": "stored"}));
    service
}

#[test]
fn named_server_enables_its_check() {
    let named = [("OIDC_ISSUER", ISSUER), ("PDP_URL", "https://pdp.example"), ("ENVIRONMENT", "test")];
    let derived = settings(&named);
    assert!(derived.require_auth && derived.enforce_scopes && derived.pdp.is_some());
    let off = [OPEN, ("ENABLE_AUTHORIZATION", "false")];
    let disabled = settings(&[&off[..], &named].concat());
    assert!(!disabled.require_auth && !disabled.enforce_scopes && disabled.pdp.is_none());
}

#[test]
fn api_without_authentication_serves_nothing_and_is_not_ready() {
    for pairs in [&[][..], &[("PDP_URL", "https://pdp.example")], &[("ENVIRONMENT", "dev")], &[SCOPES]] {
        let service = only(pairs);
        let refused = service.send(&TestRequest::value(APP));
        assert_eq!(refused.error().1, "MISSING_SETTING");
        let message = refused.body["message"].as_str().unwrap();
        assert!(message.contains("OIDC_ISSUER") && message.contains("SECRETS_API_REQUIRE_AUTH=false"), "{message}");
        assert_eq!(service.send(&TestRequest::get("/readyz")).error(), (503, "MISSING_SETTING"));
        assert!(service.requests_to(Upstream::Bao).is_empty());
    }
    only(&[OPEN]).send(&TestRequest::value(APP)).ok();
}

#[test]
fn enforcer_without_checks_serves_only_its_own_process() {
    let service = only(&[]);
    let enforcer = service.api.enforcer();
    for (caller, is_served) in [(Caller::anonymous(), true), (caller(), false)] {
        assert_eq!(service.world.run(enforcer.get_credentials(APP, &caller)).is_ok(), is_served);
        let mut who = Who::known(caller);
        assert_eq!(service.world.run(enforcer.authorize(&mut who, Purpose::Execute, &[APP])).is_ok(), is_served);
    }
}

#[test]
fn enforcer_without_checks_refuses_an_anonymous_request_unless_it_is_open() {
    for (pairs, is_served) in [(&[][..], false), (&[OPEN], true)] {
        let service = only(pairs);
        let who = Who::known(Caller::anonymous()).for_request(true);
        assert_eq!(service.world.run(service.api.enforcer().read_value(APP, who)).is_ok(), is_served);
    }
}

#[test]
fn issuer_alone_requires_a_token_with_the_scope() {
    let service = only(&[("OIDC_ISSUER", ISSUER), ("TENANT_SALT", "0123456789abcdef")]);
    assert_eq!(service.send(&TestRequest::value(APP)).error(), (401, "TOKEN_MISSING"));
    let reader = service.token(json!({"scope": "secrets.read"}));
    service.send(&TestRequest::value(APP).bearer(&reader)).ok();
    let destroy = TestRequest::delete("/api/secrets").query("uri", APP).query("destroy", "true");
    assert_eq!(service.send(&destroy.bearer(&reader)).status, 403);
}

#[test]
fn unset_environment_enables_nothing_for_development() {
    let dev = ("ENVIRONMENT", "dev");
    for (pairs, is_development) in [(&[OPEN][..], false), (&[OPEN, dev], true)] {
        let service = only(pairs);
        assert_eq!(service.send(&TestRequest::get("/api/secrets/audit")).status == 200, is_development);
        let description = service.send(&TestRequest::get("/openapi.json")).ok();
        assert_eq!(description != baokit_service::api::description(), is_development);
        let replay = settings(&[pairs, &[("ANTI_REPLAY_TTL_S", "60")]].concat());
        let client = service.world.client(client()).into();
        let enforcer = Enforcer::try_with_store(client, service.world.clone(), replay, MemoryStore::new());
        assert_eq!(enforcer.is_ok(), is_development);
    }
    let issuer = ("OIDC_ISSUER", ISSUER);
    assert_eq!(Settings::from_lookup(lookup(&[issuer])).unwrap_err().subject(), Some("TENANT_SALT"));
    assert!(settings(&[issuer, dev]).require_auth);
    assert!(settings(&[("YAML_VAULT_PATH", "secrets.yaml")]).yaml_file.is_some());
}

#[test]
fn standalone_service_cannot_be_open_in_production() {
    let production = [OPEN, SCOPES, ("ENVIRONMENT", "staging"), ("TENANT_SALT", "0123456789abcdef")];
    assert_eq!(settings(&production).check_public().unwrap_err().subject(), Some(OPEN.0));
    assert_eq!(settings(&[("ENVIRONMENT", "dev")]).check_public().unwrap_err().subject(), Some("OIDC_ISSUER"));
    assert!(settings(&[OPEN]).check_public().is_ok());
}

#[test]
fn key_url_accepts_only_the_listed_issuers() {
    let service = Service::new(&[("AUTH_JWKS_URL", "https://issuer.example/jwks"), ("OIDC_ISSUER", "eu,us")]);
    service.put("app", json!({"token": "stored"}));
    for (issuer, status) in [("eu", 200), ("us", 200), ("asia", 401)] {
        assert_eq!(
            service.send(&TestRequest::value(APP).bearer(&service.token(json!({"iss": issuer})))).status,
            status
        );
    }
}

#[test]
fn rule_needs_an_issuer_if_there_are_several() {
    let rule = json!({"client": "billing", "prefix": APP, "purposes": ["execute"]});
    let several = Service::new(&[("OIDC_ISSUER", "https://issuer.example,https://other.example")]);
    let replace = |service: &Service, rule| service.api.enforcer().replace_rules(&json!([rule]));
    assert!(replace(&several, rule.clone()).unwrap_err().to_string().contains("rule 1: add its issuer"));
    assert!(replace(&several, with(rule.clone(), json!({"issuer": ISSUER}))).is_ok());
    assert!(replace(&Service::new(&[]), rule).is_ok());
}

#[test]
fn token_without_audience_must_name_the_service() {
    let service = Service::new(&[("SECRETS_CLIENTS", "phone")]);
    service.put("app", json!({"token": "stored"}));
    for (scope, client, status) in [
        ("secrets.read", "cli", 403),
        ("secrets.read crud.secrets2/secrets.read", "cli", 403),
        ("crud.secrets/secrets.read", "cli", 200),
        ("secrets.read", "phone", 200),
    ] {
        let empty = with(service.claims(), json!({"aud": [], "scope": scope, "client_id": client}));
        for claims in [without(empty.clone(), "aud"), empty] {
            // A token of the type `at+jwt` must have `aud` in any case.
            let token = issuer_key().sign(&json!({"alg": issuer_key().alg(), "kid": "k1"}), &claims);
            assert_eq!(service.send(&TestRequest::value(APP).bearer(&token)).status, status, "{scope}, {client}");
        }
    }
}

#[test]
fn destroy_refuses_a_uri_that_may_have_lost_its_key() {
    let service = Service::open();
    service.put("app", json!({"token": "stored"}));
    let delete = |query: &str| service.send(&TestRequest::delete("/api/secrets").raw(query)).status;
    assert_eq!(delete(&format!("destroy=true&uri={APP}")), 400);
    assert_eq!(service.bao("GET", "secret/data/app", &json!(null)).0, 200);
    assert_eq!(delete(&format!("uri={APP}")), 200);
    assert_eq!(delete("destroy=true&uri=openbao%2Bkv2%3A%2F%2Fsecret%2Fapp"), 200);
    assert_eq!(delete(&format!("uri={APP}&destroy=true")), 200);
}
