//! Tests every auth method against each real server version, and against the dev server if it supports the method.

mod identity;
pub mod keys;
mod renewal;

use std::path::PathBuf;
use std::time::Duration;

use baokit::sys::{MountConfig, Role};
use baokit::{Builder, Client, Code, Credential, ReadOptions, SecretValue};
use baokit_openbao::{Server, Version};
use keys::{Certificates, Signer, reviewer};
use serde_json::{Value, json};

use crate::support::{AnyServer, assert_error, code, on_each};

const MINUTE: Duration = Duration::from_secs(60);
const URI: &str = "openbao+kv2://secret/app/api#token";
const POLICY: &str = r#"
path "secret/*" { capabilities = ["create", "update", "read", "list"] }
"#;

fn builder(url: &str) -> Builder {
    Client::builder().url(url).allowed_mounts(["secret"]).timeout(Duration::from_secs(10))
}

fn with(url: &str, credential: baokit::Result<Credential>) -> Client {
    builder(url).credential(credential.unwrap()).build().unwrap()
}

/// Sends a raw POST as `admin`, for endpoints without a typed API.
async fn put(admin: &Client, path: &str, body: Value) {
    admin.request("POST", path, Some(SecretValue::from(body))).await.unwrap_or_else(|e| panic!("{path}: {e}"));
}

/// Creates the test secret and the `app` policy, and returns a root client.
async fn admin(url: &str) -> Client {
    let admin = builder(url).token("root").build().unwrap();
    admin.write(URI, "t").await.unwrap();
    admin.sys().put_policy("app", POLICY).await.unwrap();
    admin
}

async fn assert_can_read(client: &Client) {
    assert_eq!(client.read(URI).await.unwrap().expose_str().unwrap(), "t");
}

/// A temporary file that is removed on drop.
struct TempFile(PathBuf);

impl TempFile {
    fn new(name: &str) -> Self {
        Self(std::env::temp_dir().join(format!("baokit-auth-{}-{name}", std::process::id())))
    }

    fn put(&self, text: &str) {
        std::fs::write(&self.0, text).unwrap();
    }

    fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Revokes the client's token, as an administrator would.
async fn revoke_token(admin: &Client, client: &Client) {
    let accessor = client.lookup_self().await.unwrap().accessor().to_owned();
    put(admin, "auth/token/revoke-accessor", json!({"accessor": accessor})).await;
}

async fn app_role_plain_and_wrapped(server: AnyServer) {
    let url = server.url();
    let admin = admin(url).await;
    admin.sys().enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    let roles = admin.sys().app_role("approle").unwrap();
    for name in ["app", "other"] {
        roles.put_role(name, &Role::new(["app"])).await.unwrap();
    }
    let role_id = roles.role_id("app").await.unwrap().expose_str().unwrap().to_owned();
    let plain = roles.secret_id("app").await.unwrap();
    assert_can_read(&builder(url).app_role(&role_id, plain.secret_id.expose_str().unwrap()).build().unwrap()).await;

    let wrapped = roles.wrapped_secret_id("app", MINUTE).await.unwrap();
    let token = wrapped.token.expose_str().unwrap();
    let wrong = with(url, Credential::wrapped_app_role(role_id.as_str(), token, Some("other")));
    let error = wrong.read(URI).await.unwrap_err();
    assert!(error.code() == Code::AuthenticationFailed && error.to_string().contains("something else"), "{error}");
    let client = with(url, Credential::wrapped_app_role(role_id.as_str(), token, Some("app")));
    assert_can_read(&client).await;
    revoke_token(&admin, &client).await;
    assert_can_read(&client).await;

    // A second client gets `WrappingTokenSpent`, whether or not it looks up the wrapping token before unwrapping it.
    let late = with(url, Credential::wrapped_app_role(role_id.as_str(), token, Some("app")));
    assert_eq!(code(late.read(URI).await), Code::WrappingTokenSpent);
    let error = builder(url).wrapped_secret_id(&role_id, token).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::WrappingTokenSpent);
    assert!(error.to_string().contains("perhaps by someone else") && !error.to_string().contains(token), "{error}");
}

async fn token_and_its_file(server: AnyServer) {
    let url = server.url();
    let admin = admin(url).await;
    let make = async || {
        let reply =
            admin.request("POST", "auth/token/create", Some(json!({"policies": ["app"]}).into())).await.unwrap();
        reply.expose()["auth"]["client_token"].as_str().unwrap().to_owned()
    };
    let file = TempFile::new(url.rsplit(':').next().unwrap());
    let client = builder(url).token_file(file.path()).build().unwrap();
    let error = client.read(URI).await.unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some(&*format!("token_file {}", file.path()))));
    let first = make().await;
    file.put(&format!("{first}\n"));
    assert_can_read(&client).await;
    assert_can_read(&builder(url).token(first).build().unwrap()).await;

    revoke_token(&admin, &client).await;
    let error = client.read(URI).await.unwrap_err();
    assert!(error.code() == Code::AuthenticationFailed && error.to_string().contains("still holds"), "{error}");
    file.put(&make().await);
    assert_can_read(&client).await;
    file.put(&"x".repeat(8195));
    revoke_token(&admin, &client).await;
    let error = client.read(URI).await.unwrap_err();
    assert!(error.code() == Code::InvalidSetting && error.to_string().contains("longer than 8192 bytes"), "{error}");
}

async fn user_and_password(server: AnyServer) {
    let url = server.url();
    let admin = admin(url).await;
    admin.sys().enable_auth("userpass", &MountConfig::new("userpass")).await.unwrap();
    put(&admin, "auth/userpass/users/ann", json!({"password": "pass word", "token_policies": "app"})).await;
    let settings = builder(url).option("username", "ann").option("password", "pass word");
    let inline = settings.option("inline", "true").build().unwrap();
    let written = inline.kv2("secret").write("by-ann", json!({"token": "t"})).await.unwrap();
    assert_eq!(written.version(), 1);
    assert_can_read(&inline).await;
    let client = builder(url).userpass("ann", "pass word").build().unwrap();
    assert_can_read(&client).await;
    revoke_token(&admin, &client).await;
    assert_can_read(&client).await;
    for (name, password) in [("ann", "wrong"), ("nobody", "pass word")] {
        let client = builder(url).userpass(name, password).build().unwrap();
        assert_eq!(code(client.read(URI).await), Code::AuthenticationFailed, "{name}");
    }
}

async fn set_up_jwt(admin: &Client, signer: &Signer) {
    admin.sys().enable_auth("jwt", &MountConfig::new("jwt")).await.unwrap();
    let keys = json!({"jwt_validation_pubkeys": [signer.public_pem()], "jwt_supported_algs": ["ES256"]});
    put(admin, "auth/jwt/config", keys).await;
    let role =
        json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["openbao"], "token_policies": "app"});
    put(admin, "auth/jwt/role/ci", role).await;
}

async fn jwt(server: AnyServer) {
    let url = server.url();
    let (admin, signer) = (admin(url).await, Signer::new());
    set_up_jwt(&admin, &signer).await;
    let good = signer.jwt(json!({"sub": "job", "aud": "openbao"}));
    assert_can_read(&builder(url).jwt("ci", &good).build().unwrap()).await;
    let wrong = [
        signer.jwt(json!({"sub": "job", "aud": "else"})),
        Signer::new().jwt(json!({"sub": "job", "aud": "openbao"})),
        "no.jwt.atall".to_owned(),
    ];
    for wrong in &wrong {
        assert_eq!(code(builder(url).jwt("ci", wrong).build().unwrap().read(URI).await), Code::AuthenticationFailed);
    }
    assert_eq!(code(builder(url).jwt("none", &good).build().unwrap().read(URI).await), Code::AuthenticationFailed);

    let file = TempFile::new(&format!("jwt-{}", url.rsplit(':').next().unwrap()));
    file.put(&wrong[0]);
    let client = builder(url).jwt_file("ci", file.path()).build().unwrap();
    assert_eq!(code(client.read(URI).await), Code::AuthenticationFailed);
    file.put(&format!("{good}\n"));
    assert_can_read(&client).await;
}

async fn set_up_kubernetes(admin: &Client, signer: &Signer) {
    admin.sys().enable_auth("kubernetes", &MountConfig::new("kubernetes")).await.unwrap();
    let config = json!({
        "kubernetes_host": reviewer(),
        "disable_local_ca_jwt": true,
        // OpenBao requires a CA certificate, although the mock API uses plain HTTP.
        "kubernetes_ca_cert": Certificates::new().ca,
        "pem_keys": [signer.public_pem()],
    });
    put(admin, "auth/kubernetes/config", config).await;
    let role = json!({
        "bound_service_account_names": "app",
        "bound_service_account_namespaces": "default",
        "token_policies": "app",
    });
    put(admin, "auth/kubernetes/role/app", role).await;
}

/// Returns a Kubernetes credential that reads its token from `file`.
fn pod(file: &TempFile) -> baokit::Result<Credential> {
    Credential::jwt_file("app", file.path()).and_then(|credential| credential.at("kubernetes"))
}

async fn kubernetes(server: AnyServer) {
    let url = server.url();
    let (admin, signer) = (admin(url).await, Signer::new());
    set_up_kubernetes(&admin, &signer).await;
    let file = TempFile::new(&format!("pod-{}", url.rsplit(':').next().unwrap()));
    let client = with(url, pod(&file));
    file.put(&signer.service_account("stranger"));
    assert_eq!(code(client.read(URI).await), Code::AuthenticationFailed);
    file.put(&signer.service_account("app"));
    assert_can_read(&client).await;
    // The next login re-reads the file.
    revoke_token(&admin, &client).await;
    file.put(&Signer::new().service_account("app"));
    assert_eq!(code(client.read(URI).await), Code::AuthenticationFailed);
    // Outside a pod, the error names the missing default token file.
    let error = builder(url).kubernetes("app").build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.subject(), Some("token_file /var/run/secrets/kubernetes.io/serviceaccount/token"));
}

async fn certificate(version: Version) {
    let pki = Certificates::new();
    let server = Server::start_with_tls(version, &pki.server.certificate, &pki.server.key).unwrap();
    let admin = admin(server.url()).await;
    admin.sys().enable_auth("cert", &MountConfig::new("cert")).await.unwrap();
    put(&admin, "auth/cert/certs/web", json!({"certificate": pki.ca, "token_policies": "app"})).await;
    let secured = || builder(server.tls_url().unwrap()).ca_pem(&pki.ca);
    let presenting = |pair: &keys::Pair| secured().client_certificate_pem(&pair.certificate, &pair.key);
    let client = presenting(&pki.client).certificate("web").build().unwrap();
    assert_can_read(&client).await;
    revoke_token(&admin, &client).await;
    assert_can_read(&client).await;
    assert_can_read(&presenting(&pki.client).credential(Credential::certificate(None).unwrap()).build().unwrap()).await;
    let refused = [
        presenting(&pki.untrusted).certificate("web"),
        presenting(&pki.client).certificate("none"),
        secured().certificate("web"),
    ];
    for refused in refused {
        assert_eq!(code(refused.build().unwrap().read(URI).await), Code::AuthenticationFailed);
    }
}

/// Returns the number of tokens stored on the server.
async fn tokens(admin: &Client) -> usize {
    let list = admin.request("LIST", "auth/token/accessors", None).await.unwrap();
    list.expose()["data"]["keys"].as_array().unwrap().len()
}

async fn inline(server: AnyServer) {
    let url = server.url();
    let (admin, signer) = (admin(url).await, Signer::new());
    for method in ["approle", "userpass"] {
        admin.sys().enable_auth(method, &MountConfig::new(method)).await.unwrap();
    }
    let roles = admin.sys().app_role("approle").unwrap();
    roles.put_role("app", &Role::new(["app"])).await.unwrap();
    let role_id = roles.role_id("app").await.unwrap().expose_str().unwrap().to_owned();
    let secret_id = roles.secret_id("app").await.unwrap().secret_id.expose_str().unwrap().to_owned();
    put(&admin, "auth/userpass/users/ann", json!({"password": "right", "token_policies": "app"})).await;
    set_up_jwt(&admin, &signer).await;
    set_up_kubernetes(&admin, &signer).await;
    let file = TempFile::new(&format!("inline-{}", url.rsplit(':').next().unwrap()));
    file.put(&signer.service_account("app"));
    let good = [
        Credential::app_role(role_id.as_str(), secret_id.as_str()),
        Credential::user_pass("ann", "right"),
        Credential::jwt("ci", signer.jwt(json!({"sub": "job", "aud": "openbao"}))),
        pod(&file),
    ];
    let before = tokens(&admin).await;
    for credential in good {
        let kind = format!("{credential:?}");
        let client = with(url, credential.map(Credential::inline));
        assert_can_read(&client).await;
        client.write(URI, "t").await.unwrap_or_else(|e| panic!("{kind}: {e}"));
        let strong = client.read_with(URI, ReadOptions::new().strong()).await;
        assert_eq!(strong.unwrap_or_else(|e| panic!("{kind}: {e}")).expose_str().unwrap(), "t");
        assert_eq!(code(client.sys().mounts().await), Code::PermissionDenied, "{kind}");
        assert_eq!(code(client.lookup_self().await), Code::PermissionDenied, "{kind}: no token is stored");
        client.revoke_self().await.unwrap();
    }
    assert_eq!(tokens(&admin).await, before, "inline auth must not store tokens");

    file.put(&signer.service_account("stranger"));
    let wrong = [
        Credential::app_role(role_id.as_str(), "wrong"),
        Credential::app_role(role_id.as_str(), secret_id.as_str()).unwrap().at("nowhere"),
        Credential::user_pass("ann", "wrong"),
        Credential::jwt("ci", Signer::new().jwt(json!({"sub": "job", "aud": "openbao"}))),
        pod(&file),
    ];
    for credential in wrong {
        let kind = format!("{credential:?}");
        let error = with(url, credential.map(Credential::inline)).read(URI).await.unwrap_err();
        assert_eq!(error.code(), Code::AuthenticationFailed, "{kind}: {error}");
    }
}

/// Enables AppRole, creates a role with the `app` policy and the settings in `role`, and returns a client for it.
async fn client_of_role(admin: &Client, url: &str, mut role: Value) -> Client {
    role["token_policies"] = json!(["app"]);
    admin.sys().enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    put(admin, "auth/approle/role/app", role).await;
    let roles = admin.sys().app_role("approle").unwrap();
    let (role_id, secret_id) = (roles.role_id("app").await.unwrap(), roles.secret_id("app").await.unwrap().secret_id);
    with(url, Credential::app_role(role_id.expose_str().unwrap(), secret_id.expose_str().unwrap()))
}

async fn limited_uses(server: AnyServer) {
    let client = client_of_role(&admin(server.url()).await, server.url(), json!({"token_num_uses": 10})).await;
    let mut readers = tokio::task::JoinSet::new();
    for _ in 0..32 {
        let client = client.clone();
        readers.spawn(async move {
            for _ in 0..7 {
                assert_can_read(&client).await;
            }
        });
    }
    readers.join_all().await;
    // Tokens allow ten uses, so one of these lookups is a token's last use.
    for _ in 0..10 {
        assert!(client.lookup_self().await.unwrap().num_uses() > 0);
    }
    client.log_out().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_secret_id_does_not_lock_the_role_for_other_clients() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let (url, admin) = (server.url(), admin(server.url()).await);
    let healthy = client_of_role(&admin, url, json!({})).await;
    let role_id = admin.sys().app_role("approle").unwrap().role_id("app").await.unwrap();
    let wrong = || Credential::app_role(role_id.expose_str().unwrap(), "expired");
    for credential in [wrong(), wrong().map(Credential::inline)] {
        let broken = with(url, credential);
        let mut callers = tokio::task::JoinSet::new();
        for _ in 0..20 {
            let broken = broken.clone();
            callers.spawn(async move {
                for _ in 0..5 {
                    assert_eq!(code(broken.read(URI).await), Code::AuthenticationFailed);
                }
            });
        }
        callers.join_all().await;
        assert_can_read(&healthy).await;
        revoke_token(&admin, &healthy).await;
        assert_error(broken.read(URI).await, Code::AuthenticationFailed, &["next login attempt", "avoid a lockout"]);
    }
    // Five clients still lock the role, and the error of the next one says so.
    for _ in 0..5 {
        assert_eq!(code(with(url, wrong()).read(URI).await), Code::AuthenticationFailed);
    }
    assert_error(healthy.read(URI).await, Code::AuthenticationFailed, &["may be a lockout", "sys/locked-users"]);
}

async fn batch_token(server: AnyServer) {
    let client = client_of_role(&admin(server.url()).await, server.url(), json!({"token_type": "batch"})).await;
    assert_can_read(&client).await;
    client.log_out().await.unwrap();
}

async fn wrapping_token(server: AnyServer) {
    let wrapped = admin(server.url()).await.sys().wrap(json!({"token": "t"}), MINUTE).await.unwrap();
    let client = builder(server.url()).token(wrapped.token.expose_str().unwrap()).build().unwrap();
    assert_error(client.read(URI).await, Code::PermissionDenied, &["policies don't allow read"]);
    assert_error(client.read(URI).await, Code::AuthenticationFailed, &["a spent wrapping token"]);
}

async fn unloaded_token(server: AnyServer) {
    let url = server.url();
    let admin = admin(url).await;
    let body = SecretValue::from(json!({"policies": ["app"]}));
    let created = admin.request("POST", "auth/token/create", Some(body)).await.unwrap();
    let token = created.expose()["auth"]["client_token"].as_str().unwrap().to_owned();
    let credential = Credential::token_from(move || std::future::ready(Ok::<_, &str>(token.clone())));
    let new_client = || with(url, Ok(credential.clone()));

    new_client().log_out().await.unwrap();
    assert_can_read(&new_client()).await;
    new_client().revoke_self().await.unwrap();
    assert_eq!(code(new_client().read(URI).await), Code::AuthenticationFailed);
    new_client().revoke_self().await.unwrap();
}

on_each! { AnyServer::all() =>
    unloaded_token: revoke_self_revokes_token_that_was_never_loaded
    app_role_plain_and_wrapped: app_role_logs_in_with_plain_or_wrapped_secret_id
    token_and_its_file: token_file_is_reread_after_revocation
}

on_each! { AnyServer::real() =>
    user_and_password: userpass_login_requires_correct_password
    limited_uses: concurrent_reads_succeed_with_limited_use_tokens
    batch_token: log_out_succeeds_with_a_batch_token
    wrapping_token: error_identifies_wrapping_token_used_as_token
    jwt: jwt_login_requires_valid_jwt
    kubernetes: kubernetes_login_uses_service_account_token
    inline: inline_auth_stores_no_token
}

on_each! { Version::ALL => certificate: certificate_login_requires_trusted_certificate }
