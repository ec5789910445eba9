//! Policy denials across the endpoints: unsupported obligations, each purpose of an operation, a secret's keys and
//! versions, and callers that match no rule.

use crate::api_access::{Endpoint, Fixture, endpoints};
use crate::support::provider::{FakeProvider, providers};
use crate::support::{self, APP, Service, TestRequest};

use serde_json::{Value, json};

/// Returns the purposes that the PDP evaluates for an endpoint, according to the OpenAPI description. Defaults to
/// `write`, the purpose of the sample bulk operation.
fn purposes(endpoint: &Endpoint) -> Vec<String> {
    let service = Service::open();
    let documented =
        service.document()["paths"][&endpoint.path][endpoint.method.to_lowercase()]["x-purposes"][0].clone();
    let documented: Vec<String> = serde_json::from_value(documented).unwrap();
    if documented.is_empty() { vec!["write".to_owned()] } else { documented }
}

#[test]
fn permit_with_unsupported_obligation_returns_403_and_is_audited() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        fixture.service.decide(|_| {
            let obligation = json!({"id": "1", "type": "step-up", "properties": {"acr_value": "mfa"}});
            json!({"decision": true, "context": {"id": "d-1", "obligations": [obligation]}})
        });
        endpoint.expect(&fixture.service.alice(&endpoint.request()), 403, "OBLIGATION_NOT_SUPPORTED", "access_denied");
        fixture.assert_untouched(usize::from(endpoint.has_secret()), &endpoint);
        let event = fixture.service.event();
        let documented = [&event["event"], &event["code"], &event["decision_id"]];
        assert_eq!(documented, [&json!("SECRET_DENY"), &json!("OBLIGATION_NOT_SUPPORTED"), &json!("d-1")]);
    }
}

#[test]
fn operation_is_rejected_if_any_of_its_purposes_is_denied() {
    for endpoint in endpoints() {
        let purposes = purposes(&endpoint);
        assert_eq!(
            purposes.contains(&"delete".to_owned()),
            endpoint.method == "DELETE" || endpoint.path.ends_with("/move")
        );
        for denied in purposes {
            let fixture = Fixture::new(&[]);
            let purpose = denied.clone();
            fixture.service.decide(move |question| json!({"decision": question["action"]["name"] != purpose.as_str()}));
            endpoint.expect(&fixture.service.alice(&endpoint.request()), 403, "SECRET_AUTHZ_FAILED", "access_denied");
            assert_eq!(fixture.service.bao("GET", "secret/metadata/app", &Value::Null).1["data"]["current_version"], 1);
            assert_eq!(fixture.service.bao("GET", "secret/data/app", &Value::Null).0, 200, "{denied}");
            assert_eq!(fixture.service.bao("GET", "secret/metadata/app-copy", &Value::Null).0, 404, "{denied}");
        }
    }
}

#[test]
fn moved_secret_keeps_its_owner() {
    let service = Service::new(&[]);
    let marks = json!({"created_by": "bob", "created_at": "2026-01-01T00:00:00Z", "owner": "team-a"});
    let of = |path: &str| service.bao("GET", &format!("secret/metadata/{path}"), &Value::Null).1["data"].clone();
    let moved = |from: &str, to: &str| {
        let uri = |path: &str| format!("openbao+kv2://secret/{path}");
        service.put(from, json!({"token": "canary-value"}));
        let body = json!({"fromUri": uri(from), "toUri": uri(to), "overwrite": true});
        service.alice(&TestRequest::post("/api/secrets/move", body)).ok();
        of(to)["custom_metadata"].clone()
    };
    for path in ["owned", "other"] {
        let metadata = json!({"custom_metadata": marks});
        assert_eq!(service.bao("POST", &format!("secret/metadata/{path}"), &metadata).0, 204);
    }
    assert_eq!(moved("owned", "new"), marks);
    assert_eq!(moved("nobodys", "free"), Value::Null, "an unowned secret stays unowned");
    // An overwritten secret keeps its owner: write access doesn't allow transferring ownership.
    service.alice(&TestRequest::write("openbao+kv2://secret/mine", json!({"token": "canary-value"}))).ok();
    assert_eq!(moved("other", "mine")["owner"], "alice");
}

#[test]
fn denial_of_secret_covers_its_keys_and_versions() {
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_secret()) {
        for part in ["secret/app#token", "secret/app?version=1", "secret/app#token?version=1"] {
            // Copy and move derive the destination by appending to the source URI, so it can't end in a version.
            let part = if endpoint.is_transfer() { "secret/app#token" } else { part };
            let fixture = Fixture::new(&[]);
            fixture.service.decide(|question| {
                let id = question["resource"]["id"].as_str().unwrap();
                json!({"decision": !id.ends_with("://secret/app")})
            });
            endpoint.expect(&fixture.service.alice(&endpoint.about(part)), 403, "SECRET_AUTHZ_FAILED", "access_denied");
            fixture.assert_untouched(1, endpoint);
        }
    }
}

#[test]
fn rules_permit_only_named_subjects_and_listed_purposes() {
    for endpoint in endpoints() {
        let purposes = purposes(&endpoint);
        let rule =
            |purposes: &[&String], prefix: &str| json!({"subject": "alice", "prefix": prefix, "purposes": purposes});
        let prefixes = ["openbao+kv2://secret/", "yaml://secret/", "tenant:dev"];
        let ruled = |purposes: &[&String]| {
            let rules: Vec<_> = prefixes.iter().map(|prefix| rule(purposes, prefix)).collect();
            let settings = [("SECRETS_POLICY", "rules.yaml"), ("ENABLE_AUTHORIZATION", "false")];
            let service = Service::with(&settings, |enforcer, _| {
                let enforcer = enforcer.providers(providers(&["yaml"], &FakeProvider::default()));
                enforcer.rules(&json!(rules)).unwrap()
            });
            service.put("app", json!({"token": "canary-value"}));
            service
        };
        let all: Vec<_> = purposes.iter().collect();
        let service = ruled(&all);
        assert_eq!(service.alice(&endpoint.request()).status, 200, "{} {}", endpoint.method, endpoint.path);
        let other = service.token(json!({"sub": "mallory"}));
        endpoint.expect(&service.send(&endpoint.request().bearer(&other)), 403, "SECRET_AUTHZ_FAILED", "access_denied");
        for missing in &purposes {
            let mut rest: Vec<_> = purposes.iter().filter(|purpose| *purpose != missing).collect();
            let undelete = "undelete".to_owned();
            if rest.is_empty() {
                rest.push(if *missing == undelete { &purposes[0] } else { &undelete });
            }
            if rest.contains(&missing) {
                continue;
            }
            let service = ruled(&rest);
            endpoint.expect(&service.alice(&endpoint.request()), 403, "SECRET_AUTHZ_FAILED", "access_denied");
        }
    }
}

#[test]
fn allowed_mounts_are_per_provider_and_cover_database_rows() {
    let world = Service::open();
    let providers = || providers(&["azure", "db"], &FakeProvider::default());
    let client = support::client().allowed_mounts(["secret", "azure:vault"]);
    let enforcer = support::enforcer(&world.world, client, support::OPEN).providers(providers());
    let api = baokit_service::SecretsApi::new(std::sync::Arc::new(enforcer));
    let refused = |req: &TestRequest| {
        let response = world.world.run(api.handle(req.request()));
        let baokit_service::api::Body::Bytes(body) = response.body else { panic!("no body") };
        String::from_utf8(body.to_vec()).unwrap().contains("TENANT_MOUNT_MISMATCH")
    };
    let rows = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301";
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_uri()) {
        let about = |uri: &str| endpoint.about_uri(uri);
        for (uri, is_refused) in [
            ("azure://secret/app", true),
            ("azure://vault/app", false),
            ("openbao+kv2://vault/app", true),
            (APP, false),
        ] {
            assert_eq!(refused(&about(uri)), is_refused, "{} {}: {uri}", endpoint.method, endpoint.path);
        }
        if endpoint.has_secret() {
            assert!(refused(&about(rows)), "{} {}", endpoint.method, endpoint.path);
        }
    }
}

#[test]
fn database_transit_and_pki_requests_require_authorization() {
    let (role, key, issuer) =
        ("openbao+database://database/app", "openbao+transit://transit/app", "openbao+pki://pki/app");
    let lease = json!({"lease_id": "database/creds/app/abc"});
    for (path, purpose, uri, body) in [
        ("lease", "lease", role, json!({})),
        ("lease/renew", "renew_lease", role, lease.clone()),
        ("lease/revoke", "revoke_lease", role, lease),
        ("encrypt", "encrypt", key, json!({"plaintext": "aGk="})),
        ("decrypt", "decrypt", key, json!({"ciphertext": "vault:v1:AA=="})),
        ("sign", "sign", key, json!({"input": "aGk="})),
        ("verify", "verify", key, json!({"input": "aGk=", "signature": "vault:v1:BB=="})),
        ("issue", "issue", issuer, json!({"common_name": "a.example"})),
    ] {
        let service = Service::new(&[]);
        service.decide(|_| json!({"decision": true, "context": {"obligations": [{"type": "step-up"}]}}));
        let refused = |more: &[(&str, &str)], rules: Option<Value>, uri: &str| {
            let mounts = ["openbao+database:database", "openbao+transit:transit", "openbao+pki:pki"];
            let mut enforcer = support::enforcer(&service.world, support::client().allowed_mounts(mounts), more);
            if let Some(rules) = rules {
                enforcer = enforcer.rules(&rules).unwrap();
            }
            let api = baokit_service::SecretsApi::new(std::sync::Arc::new(enforcer));
            let req = TestRequest::post(
                &format!("/api/secrets/{path}"),
                support::keys::with(body.clone(), json!({"uri": uri})),
            );
            let mut request = req.request();
            let mut caller = support::caller();
            caller
                .scopes
                .extend(["lease", "encrypt", "decrypt", "sign", "verify", "issue"].map(|it| format!("secrets.{it}")));
            request.caller = Some(caller);
            let baokit_service::api::Body::Bytes(response) = service.world.run(api.handle(request)).body else {
                panic!("no body")
            };
            let response: Value = serde_json::from_slice(&response).unwrap();
            // Revoking an unknown lease succeeds, so that response has no code.
            response["code"].as_str().unwrap_or_default().to_owned()
        };
        assert_eq!(refused(&[], None, uri), "OBLIGATION_NOT_SUPPORTED", "{path}");
        let ruled = [("SECRETS_POLICY", "rules.yaml"), ("ENABLE_AUTHORIZATION", "false")];
        let rule = |purpose: &str| Some(json!([{"subject": "alice", "prefix": uri, "purposes": [purpose]}]));
        assert_eq!(refused(&ruled, rule("read"), uri), "SECRET_AUTHZ_FAILED", "{path}");
        let elsewhere = uri.replace("://", "://secret/");
        assert_eq!(refused(&[], None, &elsewhere), "TENANT_MOUNT_MISMATCH", "{path}");
        let requests = service.requests_to(crate::support::Upstream::Bao);
        assert!(
            requests.iter().all(|seen| seen.target.starts_with("/v1/sys/internal/ui/mounts/")),
            "{path}: {requests:?}"
        );
        assert_ne!(refused(&ruled, rule(purpose), uri), "SECRET_AUTHZ_FAILED", "{path}: the rule permits it");
    }
}
