//! Tests leases with real PostgreSQL users that OpenBao creates, renews and revokes, on both OpenBao versions.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "test helpers fail by panicking")]

use std::time::Duration;

use baokit::service::Settings;
use baokit::service::api::{Body, Request};
use baokit::sys::MountConfig;
use baokit::{Client, Code, Credential, Enforcer, SecretValue, SecretsApi};
use baokit_openbao::{Server, Version};
use rotate_postgres::Postgres;
use serde_json::{Value, json};
use tokio_postgres::NoTls;

fn code<T: std::fmt::Debug>(result: baokit::Result<T>) -> Code {
    result.unwrap_err().code()
}

/// Sends a raw admin request to an endpoint that has no typed API.
async fn put(admin: &Client, path: &str, body: Value) {
    admin.request("POST", path, Some(SecretValue::from(body))).await.unwrap_or_else(|e| panic!("{path}: {e}"));
}

/// Starts PostgreSQL and creates the database role `app`, whose leases last 100 s.
async fn database(admin: &Client) -> Postgres {
    let postgres = Postgres::start().await.unwrap();
    admin.sys().enable_mount("database", &MountConfig::new("database")).await.unwrap();
    let address = format!(
        "postgresql://{{{{username}}}}:{{{{password}}}}@127.0.0.1:{}/postgres?sslmode=disable",
        postgres.port()
    );
    let config = json!({
        "plugin_name": "postgresql-database-plugin",
        "allowed_roles": "app",
        "connection_url": address,
        "username": postgres.admin().get_user().unwrap(),
        "password": std::str::from_utf8(postgres.admin().get_password().unwrap()).unwrap(),
    });
    put(admin, "database/config/db", config).await;
    let statement = r#"CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;
    let role = json!({"db_name": "db", "creation_statements": statement, "default_ttl": "100s", "max_ttl": "1000s"});
    put(admin, "database/roles/app", role).await;
    postgres
}

async fn leases(version: Version) {
    let server = Server::start(version).unwrap();
    let builder = || Client::builder().url(server.url()).allowed_mounts(["secret"]);
    let admin = builder().token("root").build().unwrap();
    admin.write("openbao+kv2://secret/app/api#token", "t").await.unwrap();
    let postgres = database(&admin).await;

    let user = admin.request("GET", "database/creds/app", None).await.unwrap();
    let lease = user.lease_id().unwrap().to_owned();
    assert!(lease.starts_with("database/creds/app/"), "{lease}");
    assert_eq!((user.lease_duration(), user.is_renewable()), (100, true));
    let mut login = postgres.admin().clone();
    login.user(user.expose()["data"]["username"].as_str().unwrap());
    login.password(user.expose()["data"]["password"].as_str().unwrap());
    assert!(login.connect(NoTls).await.is_ok());

    let info = admin.sys().lookup_lease(&lease).await.unwrap();
    assert_eq!((info.id.as_str(), info.renewable, info.last_renewal), (lease.as_str(), true, None));
    assert!((90..=100).contains(&info.ttl), "{}", info.ttl);
    let longer = admin.sys().renew_lease(&lease, Some(Duration::from_secs(500))).await.unwrap();
    assert_eq!((longer.lease_id.as_str(), longer.lease_duration, longer.renewable), (lease.as_str(), 500, true));
    assert_eq!(admin.sys().renew_lease(&lease, None).await.unwrap().lease_duration, 100);

    admin.sys().revoke_lease(&lease).await.unwrap();
    for _ in 0..500 {
        if login.connect(NoTls).await.is_err() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(login.connect(NoTls).await.is_err(), "the user is gone");
    // Poll, because OpenBao deletes the lease shortly after the database user.
    for _ in 0..500 {
        if admin.sys().lookup_lease(&lease).await.is_err() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(code(admin.sys().lookup_lease(&lease).await), Code::NotFound);
    assert_eq!(code(admin.sys().renew_lease(&lease, None).await), Code::NotFound);
    admin.sys().revoke_lease(&lease).await.unwrap();

    let secret = admin.request("GET", "secret/data/app/api", None).await.unwrap();
    assert_eq!((secret.lease_id(), secret.lease_duration(), secret.is_renewable()), (None, 0, false));
    let unauthorized = builder().token("nonsense").build().unwrap();
    assert_eq!(code(unauthorized.sys().renew_lease(&lease, None).await), Code::AuthenticationFailed);
}

#[tokio::test]
async fn database_leases_are_renewed_and_revoked_on_2_7_2() {
    leases(Version::V2_7_2).await;
}

#[tokio::test]
async fn database_leases_are_renewed_and_revoked_on_2_6_2() {
    leases(Version::V2_6_2).await;
}

/// Returns a Secrets API that logs in with a new AppRole.
async fn service(admin: &Client, url: &str, name: &str, mut role: Value) -> SecretsApi {
    role["token_policies"] = json!(["leases"]);
    put(admin, &format!("auth/approle/role/{name}"), role).await;
    let roles = admin.sys().app_role("approle").unwrap();
    let (role_id, secret_id) = (roles.role_id(name).await.unwrap(), roles.secret_id(name).await.unwrap().secret_id);
    let credential = Credential::app_role(role_id.expose_str().unwrap(), secret_id.expose_str().unwrap()).unwrap();
    let client = Client::builder().url(url).credential(credential).allowed_mounts(["openbao+database:database"]);
    let settings = Settings::from_lookup(|key| (key == "SECRETS_API_REQUIRE_AUTH").then(|| "false".into())).unwrap();
    SecretsApi::new(Enforcer::builder(client.build().unwrap(), settings).build().unwrap())
}

async fn post(api: &SecretsApi, path: &str, mut body: Value) -> Value {
    body["uri"] = json!("openbao+database://database/app");
    let mut request = Request::new("POST", path, "");
    request.headers = vec![("host", "localhost"), ("content-type", "application/json")];
    request.body = body.to_string().into_bytes().into();
    let Body::Bytes(bytes) = api.handle(request).await.body else { panic!("a stream") };
    serde_json::from_slice(&bytes).unwrap()
}

#[tokio::test]
async fn secrets_api_caps_lease_duration_at_token_ttl() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let admin = Client::builder().url(server.url()).token("root").build().unwrap();
    let _postgres = database(&admin).await;
    admin.sys().enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    admin.sys().put_policy("leases", r#"path "database/creds/app" { capabilities = ["read"] }"#).await.unwrap();

    for (name, role) in [
        ("ttl", json!({"token_ttl": 60})),
        ("max-ttl", json!({"token_max_ttl": 60})),
        ("batch", json!({"token_ttl": 60, "token_type": "batch"})),
    ] {
        let api = service(&admin, server.url(), name, role).await;
        let created = post(&api, "/api/secrets/lease", json!({})).await;
        let renewal = json!({"lease_id": created["lease_id"], "increment": "500s"});
        let renewed = post(&api, "/api/secrets/lease/renew", renewal).await;
        for lease in [created, renewed] {
            let seconds = lease["lease_duration"].as_u64();
            assert!(seconds.is_some_and(|seconds| (1..=60).contains(&seconds)), "{name}: {lease}");
        }
    }

    let api = service(&admin, server.url(), "uses", json!({"token_num_uses": 5})).await;
    let error = post(&api, "/api/secrets/lease", json!({})).await;
    assert!(error["message"].as_str().unwrap().contains("token_num_uses"), "{error}");
}
