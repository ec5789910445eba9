//! Logs in to the real `jwt` method with identity tokens from a mock of each cloud's issuer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri};
use baokit::uri::Provider;
use baokit::{Builder, Client, Code, LoginRequest};
use serde_json::json;

use super::keys::Signer;
use super::{TempFile, URI, admin, assert_can_read, builder, put, revoke_token, set_up_jwt};
use crate::support::{AnyServer, assert_error, on_each, serve};

const SOURCES: [&str; 3] = ["github", "gcp", "azure"];
const MAX_TTL: Duration = Duration::from_secs(3);

/// Starts an issuer that speaks all three protocols, and numbers its tokens in the claim `jti`. Returns its URL.
async fn issuer(signer: Signer) -> String {
    let state = Arc::new((signer, AtomicUsize::new(0)));
    let issue = move |uri: Uri, headers: HeaderMap| {
        let has = |name, value: &str| headers.get(name).is_some_and(|found| found == value);
        let (parameter, field) = match uri.path() {
            "/github" if has("authorization", "Bearer canary-request-token") => ("audience=", Some("value")),
            "/computeMetadata/v1/instance/service-accounts/default/identity" if has("metadata-flavor", "Google") => {
                ("audience=", None)
            }
            "/metadata/identity/oauth2/token" if has("metadata", "true") => ("resource=", Some("access_token")),
            _ => return (StatusCode::FORBIDDEN, String::new()),
        };
        let audience = uri.query().unwrap().split('&').find_map(|pair| pair.strip_prefix(parameter)).unwrap();
        let number = state.1.fetch_add(1, Ordering::Relaxed).to_string();
        let jwt = state.0.jwt(json!({"sub": "job", "aud": audience, "jti": number}));
        (StatusCode::OK, field.map_or_else(|| jwt.clone(), |field| json!({field: jwt}).to_string()))
    };
    serve(Router::new().fallback(move |uri, headers| std::future::ready(issue(uri, headers)))).await
}

/// Returns a client that has only variables.
fn client(server: &AnyServer, issuer: &str, source: &str, audience: &str) -> Client {
    let github = format!("{issuer}/github?api-version=2.0");
    let variables = [
        ("OPENBAO_URL", server.url()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("OPENBAO_AUTH_ROLE", "ci"),
        ("OPENBAO_IDENTITY", source),
        ("OPENBAO_IDENTITY_AUDIENCE", audience),
        ("OPENBAO_IDENTITY_URL", if source == "github" { "" } else { issuer }),
        ("ACTIONS_ID_TOKEN_REQUEST_URL", &github),
        ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "canary-request-token"),
    ];
    let lookup = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    Builder::from_lookup(Provider::OpenBao, lookup).build().unwrap()
}

/// Returns the number of the identity token that the client has logged in with.
async fn identity_number(client: &Client) -> usize {
    let token = client.request("GET", "auth/token/lookup-self", None).await.unwrap();
    token.expose()["data"]["meta"]["number"].as_str().unwrap().parse().unwrap()
}

async fn identities(server: AnyServer) {
    let (admin, signer) = (admin(server.url()).await, Signer::new());
    set_up_jwt(&admin, &signer).await;
    let role = json!({"role_type": "jwt", "token_max_ttl": MAX_TTL.as_secs(), "claim_mappings": {"jti": "number"}});
    put(&admin, "auth/jwt/role/ci", role).await;
    let issuer = issuer(signer).await;
    let mut clients = Vec::new();
    for source in SOURCES {
        let result = client(&server, &issuer, source, "other").read(URI).await;
        // Every JWT starts with these letters.
        assert!(!format!("{result:?}").contains("eyJ"));
        assert_error(result, Code::AuthenticationFailed, &["bound_audiences"]);
        let client = client(&server, &issuer, source, "openbao");
        assert_can_read(&client).await;
        clients.push((identity_number(&client).await, client));
    }
    tokio::time::sleep(MAX_TTL + Duration::from_secs(1)).await;
    for (first, client) in clients {
        assert_can_read(&client).await;
        assert!(identity_number(&client).await > first);
    }
}

async fn function_and_file(server: AnyServer) {
    let (url, signer) = (server.url(), Signer::new());
    let admin = admin(url).await;
    set_up_jwt(&admin, &signer).await;
    let function = builder(url).login_from(move || {
        let body = json!({"role": "ci", "jwt": signer.jwt(json!({"sub": "job", "aud": "openbao"}))});
        async { Ok::<_, String>(LoginRequest::new("auth/jwt/login", body)) }
    });
    put(&admin, "sys/auth/userpass", json!({"type": "userpass"})).await;
    let file = TempFile::new(&format!("password-{}", server.address().port()));
    let password = builder(url).option("username", "ann").option("password_file", file.path());
    let clients = [function, password].map(|builder| builder.build().unwrap());
    for password in ["first one", "second one"] {
        put(&admin, "auth/userpass/users/ann", json!({"password": password, "token_policies": "app"})).await;
        file.put(&format!("{password}\n"));
        for client in &clients {
            assert_can_read(client).await;
            revoke_token(&admin, client).await;
        }
    }
}

async fn github_role(server: AnyServer) {
    let (admin, signer) = (admin(server.url()).await, Signer::new());
    set_up_jwt(&admin, &signer).await;
    let guide = include_str!("../../../../../docs/logins.md");
    let role = guide.split_once("role/my-app - <<'END'").unwrap().1.split_once("END").unwrap().0;
    put(&admin, "auth/jwt/role/my-app", serde_json::from_str(role).unwrap()).await;
    for (repository, branch, is_accepted) in [("123456", "main", true), ("7", "main", false), ("123456", "x", false)] {
        let reference = format!("refs/heads/{branch}");
        let subject = format!("repo:OWNER@1/NAME@{repository}:ref:{reference}");
        let claims =
            json!({"sub": subject, "aud": "https://bao.example.com", "repository_id": repository, "ref": reference});
        let token = builder(server.url()).jwt("my-app", signer.jwt(claims)).build().unwrap().lookup_self().await;
        assert_eq!(token.ok().map(|token| token.ttl() <= 600), is_accepted.then_some(true));
    }
}

async fn provider_outage(server: AnyServer) {
    let admin = admin(server.url()).await;
    let is_down = Arc::new(AtomicBool::new(false));
    let shared = is_down.clone();
    let status = move || if shared.load(Ordering::Relaxed) { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    let keys = serve(Router::new().fallback(move || std::future::ready((status(), r#"{"keys":[]}"#)))).await;
    let signer = Signer::new();
    set_up_jwt(&admin, &signer).await;
    put(&admin, "auth/jwt/config", json!({"jwks_url": keys})).await;
    is_down.store(true, Ordering::Relaxed);
    let settings = || builder(server.url()).timeout(Duration::from_secs(4));
    let client = settings().jwt("ci", signer.jwt(json!({"sub": "job", "aud": "openbao"}))).build().unwrap();
    assert_error(client.read(URI).await, Code::ServerError, &["keys of the JWT's issuer"]);

    // OpenBao 2.7 has no built-in LDAP method.
    if admin.sys().health().await.unwrap().version.starts_with("2.6") {
        put(&admin, "sys/auth/ldap", json!({"type": "ldap"})).await;
        let directory = format!("ldap://{}", baokit_openbao::free_address().unwrap());
        put(&admin, "auth/ldap/config", json!({"url": directory, "userdn": "dc=test"})).await;
        let client = settings().try_credential(baokit::Credential::ldap("ann", "canary")).build().unwrap();
        assert_error(client.read(URI).await, Code::ServerError, &["LDAP directory"]);
    }
}

on_each! { AnyServer::real() =>
    github_role: github_role_of_the_guide_accepts_only_its_repository_and_branch
    provider_outage: unavailable_identity_provider_is_an_outage
    identities: each_identity_logs_in_again_after_max_ttl_and_wrong_audience_is_explained
    function_and_file: login_function_and_password_file_replace_revoked_token
}
