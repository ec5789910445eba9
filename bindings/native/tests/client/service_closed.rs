//! Tests that the axum router serves nobody by default, and that naming a server enables its check.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::body::{Body, to_bytes};
use axum::http::Request;
use baokit::{Caller, Client, Enforcer, SecretsApi};
use baokit_devserver::DevServer;
use serde_json::{Value, json};
use tower_service::Service;

use crate::keys::Key;
use crate::support::{self, Behaviour, MockServer, URI, builder};

const VALUE: &str = "/api/secrets/value?uri=openbao%2Bkv2%3A%2F%2Fsecret%2Fapp%2Fapi%23token";
const DESTROY: &str = "/api/secrets?destroy=true&uri=openbao%2Bkv2%3A%2F%2Fsecret%2Fapp%2Fapi";
const OPEN: (&str, &str) = ("SECRETS_API_REQUIRE_AUTH", "false");
const SALT: (&str, &str) = ("TENANT_SALT", "0123456789abcdef");

/// A dev server with one secret, and an issuer.
struct Fixture {
    server: DevServer,
    client: Client,
    issuer: MockServer,
}

impl Fixture {
    async fn start() -> Self {
        let server = DevServer::start().await.unwrap();
        let client = builder(server.url()).token(server.root_token()).build().unwrap();
        client.write(URI, "stored").await.unwrap();
        let keys = json!({"keys": [Key::ec(1).jwk_with(json!({"kid": "key"}))]});
        Self { server, client, issuer: MockServer::start(respond(&keys)).await }
    }

    fn enforcer(&self, variables: &[(&str, &str)]) -> baokit::Result<Enforcer> {
        let lookup = |key: &str| variables.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
        Enforcer::builder_from_lookup(self.client.clone(), lookup)?.build()
    }

    fn router(&self, variables: &[(&str, &str)]) -> axum::Router {
        baokit::axum::router(SecretsApi::new(self.enforcer(variables).unwrap()))
    }

    /// Returns a router that knows the issuer. The mock has only one document, so it can't serve discovery.
    fn with_issuer(&self, more: &[(&str, &str)]) -> axum::Router {
        let url = self.issuer.url.as_str();
        self.router(&[&[("OIDC_ISSUER", url), ("AUTH_JWKS_URL", url), SALT], more].concat())
    }

    fn token(&self, scope: &str) -> String {
        let exp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 300;
        let claims =
            json!({"iss": self.issuer.url, "sub": "billing", "aud": "crud.secrets", "exp": exp, "scope": scope});
        Key::ec(1).token("key", &claims)
    }
}

fn respond(body: &Value) -> Behaviour {
    support::response(200, "Content-Type: application/json\r\nConnection: close\r\n", body.to_string().as_bytes())
}

async fn send(router: &axum::Router, method: &str, target: &str, token: Option<&str>) -> (u16, Value) {
    let mut request = Request::builder().method(method).uri(target).header("host", "localhost");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let response = router.clone().call(request.body(Body::empty()).unwrap()).await.unwrap();
    let status = response.status().as_u16();
    (status, serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap())
}

#[tokio::test]
async fn router_without_authentication_names_both_settings_and_serves_nothing() {
    let fixture = Fixture::start().await;
    let pdp = MockServer::start(respond(&json!({"decision": true}))).await;
    let requests = fixture.server.requests().len();
    let guarded = baokit::service::api::paths().filter(|path| path.starts_with("/api/"));
    let guarded: Vec<_> = guarded.flat_map(|path| ["GET", "POST"].map(|method| (method, path))).collect();
    for variables in [
        &[][..],
        &[("ENVIRONMENT", "dev")],
        &[("OIDC_ISSUER", "")],
        &[("SECRETS_ENFORCE_SCOPES", "true")],
        &[("PDP_URL", &pdp.url)],
    ] {
        let router = fixture.router(variables);
        for (method, target) in [("GET", "/readyz"), ("GET", VALUE), ("DELETE", DESTROY)].iter().chain(&guarded) {
            let (status, body) = send(&router, method, target, None).await;
            if status == 405 {
                continue;
            }
            let case = format!("{variables:?}: {method} {target}: {body}");
            assert_eq!(status, if *target == "/readyz" { 503 } else { 500 }, "{case}");
            assert_eq!(body["code"], "MISSING_SETTING", "{case}");
            let message = body["message"].as_str().unwrap();
            assert!(message.contains("OIDC_ISSUER") && message.contains("SECRETS_API_REQUIRE_AUTH=false"), "{case}");
        }
        assert_eq!(send(&router, "GET", "/healthz", None).await.0, 200);
    }
    assert_eq!((fixture.server.requests().len(), pdp.seen().len()), (requests, 0));

    let open = fixture.router(&[OPEN]);
    assert_eq!(send(&open, "GET", "/readyz", None).await.0, 200);
    assert_eq!(send(&open, "GET", VALUE, None).await.1["value"], "stored");
}

#[tokio::test]
async fn issuer_alone_requires_a_token() {
    let fixture = Fixture::start().await;
    let router = fixture.with_issuer(&[]);
    assert_eq!(send(&router, "GET", VALUE, None).await.0, 401);
    assert_eq!(send(&router, "GET", VALUE, Some("x.y.z")).await.0, 401);
    assert_eq!(send(&router, "GET", VALUE, Some(&fixture.token("secrets.read"))).await.1["value"], "stored");
}

#[tokio::test]
async fn read_token_cannot_destroy_unless_scopes_are_disabled() {
    let fixture = Fixture::start().await;
    let token = fixture.token("secrets.read");
    let (status, body) = send(&fixture.with_issuer(&[]), "DELETE", DESTROY, Some(&token)).await;
    assert_eq!((status, &body["error"]), (403, &json!("insufficient_scope")));
    fixture.client.read(URI).await.unwrap();

    let without_scopes = fixture.with_issuer(&[("SECRETS_ENFORCE_SCOPES", "false")]);
    assert_eq!(send(&without_scopes, "DELETE", DESTROY, Some(&token)).await.0, 200);
}

#[tokio::test]
async fn pdp_url_alone_enables_the_pdp() {
    let fixture = Fixture::start().await;
    let pdp = MockServer::start(respond(&json!({"decision": false}))).await;
    let (url, token) = (("PDP_URL", pdp.url.as_str()), fixture.token("secrets.read"));
    let (status, body) = send(&fixture.with_issuer(&[url]), "GET", VALUE, Some(&token)).await;
    assert_eq!((status, &body["error"]), (403, &json!("access_denied")));

    let queries = pdp.seen().len();
    let disabled = fixture.with_issuer(&[url, ("ENABLE_AUTHORIZATION", "false")]);
    assert_eq!(send(&disabled, "GET", VALUE, Some(&token)).await.0, 200);
    assert_eq!(pdp.seen().len(), queries);
}

#[tokio::test]
async fn unset_environment_is_not_development() {
    let fixture = Fixture::start().await;
    let (unset, development) = (fixture.router(&[OPEN]), fixture.router(&[OPEN, ("ENVIRONMENT", "dev")]));
    assert_eq!(send(&unset, "GET", "/api/secrets/audit", None).await.0, 501);
    assert_eq!(send(&development, "GET", "/api/secrets/audit", None).await.0, 200);
    let described = send(&unset, "GET", "/openapi.json", None).await.1;
    assert_eq!(
        described,
        send(&fixture.with_issuer(&[("ENVIRONMENT", "production")]), "GET", "/openapi.json", None).await.1
    );
    assert_ne!(described, send(&development, "GET", "/openapi.json", None).await.1, "it lists the mounts");

    let issuer = ("OIDC_ISSUER", fixture.issuer.url.as_str());
    for (variables, missing) in
        [(&[issuer][..], "TENANT_SALT"), (&[issuer, SALT, ("ANTI_REPLAY_TTL_S", "60")], "SECRETS_STORE")]
    {
        assert_eq!(fixture.enforcer(variables).unwrap_err().subject(), Some(missing));
        fixture.enforcer(&[variables, &[("ENVIRONMENT", "dev")]].concat()).unwrap();
    }
}

#[tokio::test]
async fn enforcer_without_checks_serves_only_its_own_process() {
    let fixture = Fixture::start().await;
    let mut caller = Caller::anonymous();
    caller.subject = Some("billing".to_owned());
    caller.scopes.insert("secrets.read".to_owned());
    let enforcer = fixture.enforcer(&[]).unwrap();
    enforcer.get_credentials(URI, &Caller::anonymous()).await.unwrap();
    let error = enforcer.get_credentials(URI, &caller).await.unwrap_err();
    assert_eq!(error.code().as_str(), "MISSING_SETTING");
    for (name, value) in [("SECRETS_ENFORCE_SCOPES", "true"), OPEN] {
        assert!(error.to_string().contains(&format!("{name}={value}")), "{error}");
        fixture.enforcer(&[(name, value)]).unwrap().get_credentials(URI, &caller).await.unwrap();
    }
}
