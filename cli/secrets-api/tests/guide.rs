//! Runs the guide's three curl calls exactly as the service prints them: without authentication and with tokens, scopes
//! and a PDP, against both the dev server and a real one. Also runs them with the production guide's own settings.
//!
//! Tests that need a real OpenBao or Cerbos are ignored by default; run them with `tests/run service`. That suite also
//! runs the tests named `they_work_*` against `examples/crudservice`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "support/identity.rs"]
mod identity;
mod support;

use std::sync::LazyLock;

use baokit::Client;
use baokit::service::caller::{Caller, SenderKey};
use baokit::service::policy::{self, Question, ResourceAttributes};
use baokit::service::purpose::Purpose;
use baokit::service::settings::Settings;
use baokit_openbao::{Server, Version};
use ha_cluster::{Environment, Reach};
use identity::IdentityProvider;
use serde_json::{Value, json};
use support::issuer::Issuer;
use support::keys::Key;
use support::pdp::{ExternalPdp, Pdp};
use support::{CANARY, OPEN, SALT, Service, code, shell};

/// The page with the settings for each identity provider.
const ACCESS: &str = include_str!("../../../docs/access.md");

/// Returns the example calls for `service`. Only a service without authentication prints them.
fn calls(service: &Service) -> Vec<String> {
    static PRINTED: LazyLock<Vec<String>> = LazyLock::new(|| {
        let open = Service::start(&[]);
        open.calls.iter().map(|call| call.replace(&open.address.to_string(), "ADDRESS")).collect()
    });
    PRINTED.iter().map(|call| call.replace("ADDRESS", &service.address.to_string())).collect()
}

/// Runs the guide's rotate, value and versions calls with an optional `Authorization` header. Returns the responses.
fn three_calls(service: &Service, authorization: Option<&str>) -> [Value; 3] {
    let calls = calls(service);
    let [rotate, value, versions, _] = calls.as_slice() else { panic!("{calls:?}") };
    let header = authorization.map(|text| format!(" -H 'Authorization: {text}'")).unwrap_or_default();
    let run = |line: &String| {
        let response = shell(&format!("{line}{header} 2>/dev/null"));
        serde_json::from_str(&response).unwrap_or_else(|_| panic!("{line}: {response}"))
    };
    [run(rotate), run(value), run(versions)]
}

/// Asserts that the guide's calls succeed on a new secret and again on the existing one, then reads a single key.
fn assert_calls_succeed(service: &Service, authorization: Option<&str>) {
    for old in [Value::Null, json!(1)] {
        let [rotated, value, versions] = three_calls(service, authorization);
        let new = old.as_u64().unwrap_or_default() + 1;
        assert_eq!(rotated["uri"], "openbao+kv2://secret/app/api#token");
        assert_eq!((&rotated["old_version"], &rotated["new_version"]), (&old, &json!(new)));
        assert_eq!(rotated["resource_ref"].as_str().unwrap().len(), 43);
        // curl drops the fragment, so the response holds the whole secret, as its `uri` shows.
        let uri = "openbao+kv2://secret/app/api";
        assert_eq!(value, json!({"uri": uri, "value": {"token": "new-value"}, "version": new}));
        assert_eq!((&versions["uri"], &versions["current_version"]), (&json!(uri), &json!(new)));
        assert_eq!(versions["versions"].as_array().unwrap().len(), usize::try_from(new).unwrap());
    }
    let header = authorization.map(|text| format!(" -H 'Authorization: {text}'")).unwrap_or_default();
    let safe: Value = serde_json::from_str(&shell(&format!("{}{header} 2>/dev/null", calls(service)[3]))).unwrap();
    assert_eq!(safe, json!({"uri": "openbao+kv2://secret/app/api#token", "value": "new-value", "version": 2}));
}

/// Returns settings that enable authentication, scopes and authorization.
fn enforced<'a>(issuer: &'a str, pdp: &'a str) -> Vec<(&'a str, &'a str)> {
    vec![
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("SECRETS_ENFORCE_SCOPES", "true"),
        ("OIDC_ISSUER", issuer),
        ("ENABLE_AUTHORIZATION", "true"),
        ("PDP_URL", pdp),
    ]
}

fn on<'a>(server: &'a Server, environment: Vec<(&'a str, &'a str)>) -> Vec<(&'a str, &'a str)> {
    let named =
        [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")];
    environment.into_iter().chain(named).collect()
}

/// Asserts that one token with a `jti` works for all calls under full enforcement, and checks each kind of rejection.
fn succeed_with_one_token(environment: &[(&str, &str)], issuer: &Issuer) {
    let service = Service::start(environment);
    let token = issuer.bearer(json!({"client_id": CANARY, "jti": "the-one"}));
    assert_calls_succeed(&service, Some(&token));
    for (authorization, expected) in [
        (None, "unauthorized"),
        (Some("Bearer x.y.z".to_owned()), "invalid_token"),
        (Some(issuer.bearer(json!({"exp": 1_000_000_000}))), "invalid_token"),
        (Some(issuer.bearer(json!({"aud": "another"}))), "invalid_audience"),
        (Some(issuer.bearer(json!({"scope": "other"}))), "insufficient_scope"),
        (Some(issuer.bearer(json!({"sub": "svc-other"}))), "access_denied"),
    ] {
        let responses = three_calls(&service, authorization.as_deref());
        assert!(responses.iter().all(|response| response["error"] == expected), "{expected}: {responses:?}");
    }
    // After a key rotation, the old token stays valid because its key is still published.
    issuer.rotate();
    let fresh = issuer.bearer(json!({}));
    assert_eq!(service.value(&[("Authorization", &fresh)]).status, 200);
    assert_eq!(service.value(&[("Authorization", &token)]).status, 200);
}

/// Starts a mock PDP that permits only the billing service.
fn billing_pdp() -> Pdp {
    Pdp::start(|question| json!({"decision": question["subject"]["id"] == "svc-billing"}))
}

#[test]
fn they_work_without_authentication() {
    let service = Service::start(&[]);
    assert_calls_succeed(&service, None);
    // Wait for the event logged when the first rotation created the secret.
    let log = service.log_with("ROTATION_CREATED");
    assert!(!log.contains("secret/app"), "audit events in the log must not name the secret: {log}");
}

#[test]
fn they_work_with_scopes_pdp_and_reused_token() {
    let (issuer, pdp) = (Issuer::start(), billing_pdp());
    succeed_with_one_token(&enforced(&issuer.url(), &pdp.url()), &issuer);
    let questions = pdp.questions();
    let actions: Vec<_> = questions.iter().take(3).map(|question| question["action"]["name"].clone()).collect();
    assert_eq!(actions, ["rotate", "execute", "read_metadata"]);
    let first = &questions[0];
    assert_eq!(first["subject"]["id"], "svc-billing");
    let key = json!({"key": "token"});
    assert_eq!(first["resource"], json!({"type": "secret", "id": "openbao+kv2://secret/app/api", "properties": key}));
    assert_eq!(first["context"]["token_jti"], "the-one");
    // The PDP sees the owner that the first rotation recorded.
    assert_eq!(questions[3]["resource"]["properties"]["owner"], "svc-billing");
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn they_work_on_real_server_with_and_without_enforcement() {
    let server = Server::start(Version::V2_7_2).unwrap();
    assert_calls_succeed(&Service::start(&on(&server, vec![])), None);
    let server = Server::start(Version::V2_7_2).unwrap();
    let (issuer, pdp) = (Issuer::start(), billing_pdp());
    succeed_with_one_token(&on(&server, enforced(&issuer.url(), &pdp.url())), &issuer);
}

/// The production guide's policy for the service.
const GUIDE_POLICY: &str = r#"
path "secret/*" {
  capabilities = ["create", "update", "read", "list", "delete"]
}
path "sys/leases/*" { capabilities = ["read", "list"] }
"#;

/// The calls in section 5 of the production guide.
const GUIDE_CALLS: [&str; 3] = [
    r#"curl -sS -X POST "$CRUD_BASE/api/secrets/rotate" \
  -H "Authorization: Bearer $TOKEN" -H "Content-Type: application/json" \
  --data '{
    "uri": "openbao+kv2://secret/app/api#token",
    "value": {"token": "new-value"}
  }'"#,
    r#"curl -sS "$CRUD_BASE/api/secrets/value?uri=openbao+kv2://secret/app/api#token" \
  -H "Authorization: Bearer $TOKEN""#,
    r#"curl -sS "$CRUD_BASE/api/secrets/versions?uri=openbao+kv2://secret/app/api" \
  -H "Authorization: Bearer $TOKEN""#,
];

#[test]
#[ignore = "needs the real server: tests/run service"]
fn they_work_with_settings_of_production_guide() {
    let (server, issuer) = (Server::start(Version::V2_7_2).unwrap(), Issuer::start());
    let admin = |method: &str, path: &str, body: Value| {
        let token = [("X-Vault-Token", server.root_token())];
        let reply = support::send(server.address(), method, &format!("/v1/{path}"), &token, &body.to_string());
        assert!(reply.status < 300, "{path}: {reply:?}");
        serde_json::from_slice::<Value>(&reply.body).unwrap_or_default()
    };
    admin("PUT", "sys/policies/acl/crudservice", json!({"policy": GUIDE_POLICY}));
    admin("POST", "sys/auth/approle", json!({"type": "approle"}));
    admin("POST", "auth/approle/role/crudservice", json!({"token_policies": ["crudservice"], "token_ttl": "1h"}));
    let role = admin("GET", "auth/approle/role/crudservice/role-id", json!({}));
    let secret = admin("POST", "auth/approle/role/crudservice/secret-id", json!({}));
    let token = admin("POST", "auth/token/create", json!({"policies": ["crudservice"], "ttl": "1h"}));

    let issuer_url = issuer.url();
    let both = [
        ("OPENBAO_URL", server.url()),
        ("VAULT_VERIFY_SSL", "true"),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("SECRETS_ENFORCE_SCOPES", "true"),
        // Section 4 lacks the first of these, and section 8 both.
        ("OIDC_ISSUER", &issuer_url),
        SALT,
    ];
    let section_4 = [
        ("OPENBAO_TOKEN", token["auth"]["client_token"].as_str().unwrap()),
        ("VAULT_TIMEOUT", "30"),
        ("VAULT_POOL_SIZE", "10"),
        ("VAULT_TOKEN_RENEWAL_THRESHOLD", "600"),
        ("VAULT_MAX_CONCURRENT_OPERATIONS", "50"),
        ("TENANT_ID", "acme"),
        ("SECRETS_AUDIENCE", "crud.secrets"),
    ];
    let section_8 = [
        ("OPENBAO_ROLE_ID", role["data"]["role_id"].as_str().unwrap()),
        ("OPENBAO_SECRET_ID", secret["data"]["secret_id"].as_str().unwrap()),
    ];
    let development = [
        ("VAULT_URL", server.url()),
        ("VAULT_TOKEN", server.root_token()),
        ("VAULT_VERIFY_SSL", "False"),
        // The guide lacks these two.
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        OPEN,
    ];
    let access_token = issuer.token(json!({}));
    for (version, environment) in (1..).zip([[&both[..], &section_4].concat(), [&both[..], &section_8].concat()]) {
        let service = Service::start_exactly(&environment);
        let responses = GUIDE_CALLS.map(|call| {
            let response = shell(&format!("CRUD_BASE=http://{} TOKEN={access_token}; {call}", service.address));
            serde_json::from_str(&response).unwrap()
        });
        assert_version(&responses, version);
        assert_eq!(service.value(&[]).status, 401);
    }
    assert_version(&three_calls(&Service::start_exactly(&development), None), 3);
}

/// Asserts that the guide's three calls wrote, read and listed `version`.
fn assert_version(responses: &[Value; 3], version: u64) {
    let [rotated, value, versions] = responses;
    let found = [&rotated["new_version"], &value["version"], &versions["current_version"]];
    assert_eq!(found, [&json!(version); 3], "{responses:?}");
    assert_eq!(value["value"], json!({"token": "new-value"}));
}

/// Asserts that the guide's calls are denied until the billing team owns the secret, and succeed afterwards.
fn succeed_by_owner(pdp: &ExternalPdp) {
    let (server, issuer) = (Server::start(Version::V2_7_2).unwrap(), Issuer::start());
    let (issuer_url, pdp_url) = (issuer.url(), pdp.url());
    let environment = on(&server, enforced(&issuer_url, &pdp_url));
    {
        // The policy denies rotation of a secret that has no owner.
        let service = Service::start(&environment);
        let responses = three_calls(&service, Some(&issuer.bearer(json!({}))));
        assert!(responses.iter().all(|response| response["code"] == "SECRET_AUTHZ_FAILED"), "{responses:?}");
    }
    // Write only metadata, so that the first rotation creates version 1.
    let token = [("X-Vault-Token", server.root_token())];
    let owner = json!({"custom_metadata": {"owner": "team-billing"}}).to_string();
    let created = support::send(server.address(), "POST", "/v1/secret/metadata/app/api", &token, &owner);
    assert_eq!(created.status, 204, "{}", code(&created));
    succeed_with_one_token(&environment, &issuer);

    // Once the owner has an issuer, the caller's must match.
    let service = Service::start(&[environment, vec![("PDP_SUBJECT_CLAIMS", "iss")]].concat());
    for (owner_issuer, status) in [(issuer_url.as_str(), 200), ("https://other.example", 403)] {
        let owner = json!({"custom_metadata": {"owner": "team-billing", "owner_issuer": owner_issuer}}).to_string();
        assert_eq!(support::send(server.address(), "POST", "/v1/secret/metadata/app/api", &token, &owner).status, 204);
        assert_eq!(service.value(&[("Authorization", &issuer.bearer(json!({})))]).status, status);
    }
}

#[test]
#[ignore = "needs the real server and Cerbos: tests/run service"]
fn they_work_with_cerbos_owner_policy() {
    succeed_by_owner(&ExternalPdp::cerbos());
}

#[test]
#[ignore = "needs the real server and OPA: tests/run opa"]
fn they_work_with_opa_owner_policy() {
    succeed_by_owner(&ExternalPdp::opa());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real cluster and Keycloak: tests/run keycloak"]
async fn identity_provider_keycloak_authenticates_service_account() {
    let on_cluster = chaos::with_cluster(Version::V2_7_2, 3, async |cluster| {
        succeed_with_keycloak(&cluster.environment(Reach::Balancer)?);
        Ok(())
    });
    on_cluster.await.unwrap();
}

fn succeed_with_keycloak(cluster: &Environment) {
    let keycloak = IdentityProvider::keycloak();
    let pdp = Pdp::start(|question| json!({"decision": question["context"]["client_id"] == "billing"}));
    let pdp_url = pdp.url();
    // With the documented settings, both client scopes and the account's role are treated as scopes.
    let row = ACCESS.lines().find(|line| line.starts_with("| Keycloak |")).unwrap();
    let claims = row.split('`').find_map(|text| text.strip_prefix("SECRETS_SCOPE_CLAIMS=")).unwrap();
    let mut environment = enforced(&keycloak.issuer, &pdp_url);
    environment.push(("SECRETS_SCOPE_CLAIMS", claims));
    environment.extend(cluster.iter());
    let token = keycloak.token("secrets.rotate secrets.read_metadata", &[]);
    assert_calls_succeed(&Service::start(&environment), Some(&format!("Bearer {token}")));
    assert_eq!(pdp.questions()[0]["context"]["issuer"], keycloak.issuer);
}

#[test]
#[ignore = "needs oidc-provider: tests/run identity"]
fn identity_provider_from_npm_issues_dpop_bound_token() {
    let (provider, pdp, key) = (IdentityProvider::oidc_provider(), Pdp::permitting(), Key::ec(77));
    let pdp_url = pdp.url();
    let mut environment = enforced(&provider.issuer, &pdp_url);
    environment.push(("SECRETS_PUBLIC_URL", "https://crud.example"));
    let service = Service::start(&environment);
    let scopes = "secrets.read secrets.rotate secrets.read_metadata";
    assert_calls_succeed(&service, Some(&format!("Bearer {}", provider.token(scopes, &[]))));
    let proof = |method: &str, htu: &str, token: &str| support::issuer::proof(&key, method, htu, token);
    let bound = provider.token(scopes, &["-H", &format!("DPoP: {}", proof("POST", provider.token_url(), ""))]);
    let authorization = format!("DPoP {bound}");
    let read = |proof: &str| service.value(&[("Authorization", &authorization), ("DPoP", proof)]);
    let dpop_proof = proof("GET", "https://crud.example/api/secrets/value", &bound);
    assert_eq!(read(&dpop_proof).status, 200);
    assert_eq!(code(&read(&dpop_proof)), "DPOP_PROOF_REPLAYED");
    assert_eq!(code(&service.value(&[("Authorization", &format!("Bearer {bound}"))])), "DPOP_PROOF_INVALID");
}

#[test]
#[ignore = "needs Ory Hydra: tests/run hydra"]
fn identity_provider_hydra_sets_requested_audience() {
    let (hydra, pdp) = (IdentityProvider::hydra(), Pdp::permitting());
    let pdp_url = pdp.url();
    let service = Service::start(&enforced(&hydra.issuer, &pdp_url));
    let scopes = "secrets.read secrets.rotate secrets.read_metadata";
    let token = hydra.token(scopes, &["--data", "audience=crud.secrets"]);
    assert_calls_succeed(&service, Some(&format!("Bearer {token}")));
    let context = &pdp.questions()[0]["context"];
    assert_eq!((&context["issuer"], &context["client_id"]), (&json!(hydra.issuer), &json!("billing")));
    assert_eq!(context["aud"], json!(["crud.secrets"]));
}

#[tokio::test]
#[ignore = "needs Cerbos: tests/run service"]
async fn cerbos_decides_by_subject_purpose_uri_and_owner() {
    let cerbos = ExternalPdp::cerbos();
    let lookup = |key: &str| match key {
        "PDP_URL" => Some(cerbos.url()),
        "ENABLE_AUTHORIZATION" => Some("true".to_owned()),
        _ => None,
    };
    let pdp = policy::Pdp::new(&Settings::from_lookup(lookup).unwrap().pdp.unwrap());
    let client = Client::builder().url(cerbos.url()).token("none").allowed_mounts(["secret"]).build().unwrap();
    // Set every field, since Cerbos rejects any that it doesn't know.
    let text = |text: &str| Some(text.to_owned());
    let (mut caller, anonymous) = (Caller::anonymous(), Caller::anonymous());
    (caller.subject, caller.issuer, caller.client_id) =
        (text("svc-billing"), text("https://issuer.example"), text("b"));
    (caller.audience, caller.token_jti) = (vec!["crud.secrets".to_owned()], text("jti"));
    caller.sender_key = Some(SenderKey::CertificateThumbprint("thumb".to_owned()));
    (caller.context.correlation_id, caller.context.workflow_run_id) = (text("correlation"), text("run"));
    (caller.context.node_id, caller.context.system_id) = (text("node"), text("system"));
    let cases = [
        (&caller, Purpose::Execute, Some("team-billing"), true),
        (&caller, Purpose::Rotate, Some("team-billing"), true),
        (&caller, Purpose::Write, Some("team-billing"), false),
        (&caller, Purpose::Execute, Some("team-other"), false),
        (&caller, Purpose::Execute, None, false),
        (&anonymous, Purpose::Execute, Some("team-billing"), false),
    ];
    let names: Vec<_> = (0..cases.len()).map(|number| format!("openbao+kv2://secret/app/{number}")).collect();
    // The first round names different secrets, which are batched. The second gives one secret different owners, so its
    // requests are sent individually: in a batch, Cerbos would apply the first owner to all of them.
    for is_one_secret in [false, true] {
        let questions = cases.iter().zip(&names).map(|((caller, purpose, owner, _), name)| Question {
            tenant_id: "dev",
            caller,
            purpose: *purpose,
            resource: if is_one_secret { "openbao+kv2://secret/app/api#token" } else { name },
            attributes: ResourceAttributes { owner: owner.map(str::to_owned), ..ResourceAttributes::default() },
        });
        let questions: Vec<_> = questions.cycle().take(60).collect();
        let decisions = pdp.evaluate_all(client.host(), &questions).await.unwrap();
        let permits: Vec<_> = decisions.iter().map(|decision| decision.permit).collect();
        assert_eq!(permits, cases.iter().map(|case| case.3).cycle().take(60).collect::<Vec<_>>());
    }
}
