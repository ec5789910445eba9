//! The guide's three calls, typed into curl as the program prints them: open as it starts by default, and with
//! tokens, scopes and a PDP; on the server in memory and on a real one.
//!
//! What needs a real OpenBao or Cerbos is run where it is asked for: `tests/run service`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "support/identity.rs"]
mod identity;
mod support;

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
use support::pdp::{Pdp, Program};
use support::{CANARY, Service, code, shell};

/// The page with the settings for each identity provider.
const ACCESS: &str = include_str!("../../../docs/access.md");

/// What the three calls answer, which are sent with this header where there is one.
fn three_calls(service: &Service, authorization: Option<&str>) -> [Value; 3] {
    let [rotate, value, versions, _] = service.calls.as_slice() else { panic!("{:?}", service.calls) };
    let header = authorization.map(|text| format!(" -H 'Authorization: {text}'")).unwrap_or_default();
    let run = |line: &String| {
        let answer = shell(&format!("{line}{header} 2>/dev/null"));
        serde_json::from_str(&answer).unwrap_or_else(|_| panic!("{line}: {answer}"))
    };
    [run(rotate), run(value), run(versions)]
}

/// What they must come to, as the first on a secret, and as the second.
fn succeed(service: &Service, authorization: Option<&str>) {
    for old in [Value::Null, json!(1)] {
        let [rotated, value, versions] = three_calls(service, authorization);
        let new = old.as_u64().unwrap_or_default() + 1;
        assert_eq!(rotated["uri"], "openbao+kv2://secret/app/api#token");
        assert_eq!((&rotated["old_version"], &rotated["new_version"]), (&old, &json!(new)));
        assert_eq!(rotated["resource_ref"].as_str().unwrap().len(), 43);
        // curl sends nothing from the # on, so the whole map is the answer, and the answer says so.
        let uri = "openbao+kv2://secret/app/api";
        assert_eq!(value, json!({"uri": uri, "value": {"token": "new-value"}, "version": new}));
        assert_eq!((&versions["uri"], &versions["current_version"]), (&json!(uri), &json!(new)));
        assert_eq!(versions["versions"].as_array().unwrap().len(), usize::try_from(new).unwrap());
    }
    let header = authorization.map(|text| format!(" -H 'Authorization: {text}'")).unwrap_or_default();
    let safe: Value = serde_json::from_str(&shell(&format!("{}{header} 2>/dev/null", service.calls[3]))).unwrap();
    assert_eq!(safe, json!({"uri": "openbao+kv2://secret/app/api#token", "value": "new-value", "version": 2}));
}

/// Everything that can be asked for is.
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

/// With everything on: one token that has a jti for all the calls, and each way to be refused.
fn succeed_with_one_token(environment: &[(&str, &str)], issuer: &Issuer) {
    let service = Service::start(environment);
    let token = issuer.bearer(json!({"client_id": CANARY, "jti": "the-one"}));
    succeed(&service, Some(&token));
    for (authorization, expected) in [
        (None, "unauthorized"),
        (Some("Bearer x.y.z".to_owned()), "invalid_token"),
        (Some(issuer.bearer(json!({"exp": 1_000_000_000}))), "invalid_token"),
        (Some(issuer.bearer(json!({"aud": "another"}))), "invalid_audience"),
        (Some(issuer.bearer(json!({"scope": "other"}))), "insufficient_scope"),
        (Some(issuer.bearer(json!({"sub": "svc-other"}))), "access_denied"),
    ] {
        let answers = three_calls(&service, authorization.as_deref());
        assert!(answers.iter().all(|answer| answer["error"] == expected), "{expected}: {answers:?}");
    }
    // The keys of the issuer change under way; the token that is known stays good, as its key does.
    issuer.rotate();
    let fresh = issuer.bearer(json!({}));
    assert_eq!(service.value(&[("Authorization", &fresh)]).status, 200);
    assert_eq!(service.value(&[("Authorization", &token)]).status, 200);
}

/// A PDP that lets the billing service do what its scopes allow.
fn own_pdp() -> Pdp {
    Pdp::start(|question| json!({"decision": question["subject"]["id"] == "svc-billing"}))
}

#[test]
fn they_work_as_they_stand_on_a_service_that_starts_without_any_setting() {
    let service = Service::start(&[]);
    succeed(&service, None);
    // The first rotation has created the secret.
    let log = service.log_with("ROTATION_CREATED");
    assert!(!log.contains("secret/app"), "the audit is next to it, and names no secret: {log}");
}

#[test]
fn they_work_with_tokens_scopes_and_a_pdp_and_one_token_does_for_all() {
    let (issuer, pdp) = (Issuer::start(), own_pdp());
    succeed_with_one_token(&enforced(&issuer.url(), &pdp.url()), &issuer);
    let questions = pdp.questions();
    let actions: Vec<_> = questions.iter().take(3).map(|question| question["action"]["name"].clone()).collect();
    assert_eq!(actions, ["rotate", "execute", "read_metadata"]);
    let first = &questions[0];
    assert_eq!(first["subject"]["id"], "svc-billing");
    let key = json!({"key": "token"});
    assert_eq!(first["resource"], json!({"type": "secret", "id": "openbao+kv2://secret/app/api", "properties": key}));
    assert_eq!(first["context"]["token_jti"], "the-one");
    // What the first rotation has stamped on the secret is what the PDP judges the next one by.
    assert_eq!(questions[3]["resource"]["properties"]["owner"], "svc-billing");
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn they_work_on_a_real_server_open_and_with_everything_on() {
    let server = Server::start(Version::V2_7_2).unwrap();
    succeed(&Service::start(&on(&server, vec![])), None);
    let server = Server::start(Version::V2_7_2).unwrap();
    let (issuer, pdp) = (Issuer::start(), own_pdp());
    succeed_with_one_token(&on(&server, enforced(&issuer.url(), &pdp.url())), &issuer);
}

/// With a PDP whose policy lets the billing service use what its own team owns.
fn succeed_by_owner(pdp: &Program) {
    let (server, issuer) = (Server::start(Version::V2_7_2).unwrap(), Issuer::start());
    let (issuer_url, pdp_url) = (issuer.url(), pdp.url());
    let environment = on(&server, enforced(&issuer_url, &pdp_url));
    {
        // What nobody owns is nobody's to rotate by the project's policy.
        let service = Service::start(&environment);
        let answers = three_calls(&service, Some(&issuer.bearer(json!({}))));
        assert!(answers.iter().all(|answer| answer["code"] == "SECRET_AUTHZ_FAILED"), "{answers:?}");
    }
    // Metadata alone, so that the first rotation makes the first version.
    let token = [("X-Vault-Token", server.root_token())];
    let owner = json!({"custom_metadata": {"owner": "team-billing"}}).to_string();
    let made = support::send(server.address(), "POST", "/v1/secret/metadata/app/api", &token, &owner);
    assert_eq!(made.status, 204, "{}", code(&made));
    succeed_with_one_token(&environment, &issuer);
}

#[test]
#[ignore = "needs the real server and Cerbos: tests/run service"]
fn they_work_with_cerbos_which_judges_by_the_owner() {
    succeed_by_owner(&Program::cerbos());
}

#[test]
#[ignore = "needs the real server and OPA: tests/run opa"]
fn they_work_with_opa_which_judges_by_the_owner() {
    succeed_by_owner(&Program::opa());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real cluster and Keycloak: tests/run identity"]
async fn identity_provider_keycloak_lets_a_service_account_make_them() {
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
    // With the settings of the manual, client scopes count, and the role that the account has.
    let row = ACCESS.lines().find(|line| line.starts_with("| Keycloak |")).unwrap();
    let claims = row.split('`').find_map(|text| text.strip_prefix("SECRETS_SCOPE_CLAIMS=")).unwrap();
    let mut environment = enforced(&keycloak.issuer, &pdp_url);
    environment.push(("SECRETS_SCOPE_CLAIMS", claims));
    environment.extend(cluster.iter());
    let token = keycloak.token("secrets.rotate secrets.read_metadata", &[]);
    succeed(&Service::start(&environment), Some(&format!("Bearer {token}")));
    assert_eq!(pdp.questions()[0]["context"]["issuer"], keycloak.issuer);
}

#[test]
#[ignore = "needs oidc-provider: tests/run identity"]
fn identity_provider_of_npm_binds_a_token_to_the_key_of_a_proof() {
    let (provider, pdp, key) = (IdentityProvider::oidc_provider(), Pdp::permitting(), Key::ec(77));
    let pdp_url = pdp.url();
    let mut environment = enforced(&provider.issuer, &pdp_url);
    environment.push(("SECRETS_PUBLIC_URL", "https://crud.example"));
    let service = Service::start(&environment);
    let scopes = "secrets.read secrets.rotate secrets.read_metadata";
    succeed(&service, Some(&format!("Bearer {}", provider.token(scopes, &[]))));
    let proof = |method: &str, htu: &str, token: &str| support::issuer::proof(&key, method, htu, token);
    let bound = provider.token(scopes, &["-H", &format!("DPoP: {}", proof("POST", provider.token_url(), ""))]);
    let authorization = format!("DPoP {bound}");
    let read = |proof: &str| service.value(&[("Authorization", &authorization), ("DPoP", proof)]);
    let shown = proof("GET", "https://crud.example/api/secrets/value", &bound);
    assert_eq!(read(&shown).status, 200);
    assert_eq!(code(&read(&shown)), "DPOP_PROOF_REPLAYED");
    assert_eq!(code(&service.value(&[("Authorization", &format!("Bearer {bound}"))])), "DPOP_PROOF_INVALID");
}

#[test]
#[ignore = "needs Ory Hydra: tests/run hydra"]
fn identity_provider_hydra_names_the_audience_that_the_client_asks_for() {
    let (hydra, pdp) = (IdentityProvider::hydra(), Pdp::permitting());
    let pdp_url = pdp.url();
    let service = Service::start(&enforced(&hydra.issuer, &pdp_url));
    let scopes = "secrets.read secrets.rotate secrets.read_metadata";
    let token = hydra.token(scopes, &["--data", "audience=crud.secrets"]);
    succeed(&service, Some(&format!("Bearer {token}")));
    let context = &pdp.questions()[0]["context"];
    assert_eq!((&context["issuer"], &context["client_id"]), (&json!(hydra.issuer), &json!("billing")));
    assert_eq!(context["aud"], json!(["crud.secrets"]));
}

#[tokio::test]
#[ignore = "needs Cerbos: tests/run service"]
async fn cerbos_takes_the_question_and_judges_by_subject_purpose_uri_and_owner() {
    let cerbos = Program::cerbos();
    let lookup = |key: &str| match key {
        "PDP_URL" => Some(cerbos.url()),
        "ENABLE_AUTHORIZATION" => Some("true".to_owned()),
        _ => None,
    };
    let pdp = policy::Pdp::new(&Settings::from_lookup(lookup).unwrap().pdp.unwrap());
    let client = Client::builder().url(cerbos.url()).token("none").allowed_mounts(["secret"]).build().unwrap();
    // Cerbos refuses every field that it does not know.
    let text = |text: &str| Some(text.to_owned());
    let (mut caller, nobody) = (Caller::anonymous(), Caller::anonymous());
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
        (&nobody, Purpose::Execute, Some("team-billing"), false),
    ];
    let names: Vec<_> = (0..cases.len()).map(|number| format!("openbao+kv2://secret/app/{number}")).collect();
    // Each of another secret makes one batch; of one secret with different owners, Cerbos would judge all by the first.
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
