//! Each test makes a common mistake, follows the error's advice, and succeeds.

use axum::Router;
use axum::http::StatusCode;
use baokit::{Builder, CertificateRequest, Client, Code, Credential, Provider, WriteOptions};
use baokit_openbao::{Server, Settings, Version};
use serde_json::{Value, json};

use crate::auth::keys::Certificates;
use crate::support::{AnyServer, CANARY, assert_error, on_each, serve};

const APP: &str = "openbao+kv2://secret/team/app";

async fn post(client: &Client, path: &str, body: Value) {
    client.request("POST", path, Some(body.into())).await.unwrap_or_else(|error| panic!("{path}: {error}"));
}

/// Returns a builder that reads these variables and the root token.
fn from_variables(address: &str) -> Builder {
    Builder::from_lookup(Provider::OpenBao, |name| match name {
        "BAO_ADDR" => Some(address.to_owned()),
        "BAO_TOKEN" => Some("root".to_owned()),
        _ => None,
    })
}

async fn builder_without_environment(server: AnyServer) {
    let advice = ["doesn't read variables", "create the client from the environment"];
    assert_error(Client::builder().allowed_mounts(["secret"]).build(), Code::MissingSetting, &advice);
    assert_error(Client::builder().url(server.url()).build(), Code::MissingSetting, &advice);
    from_variables(server.url()).allowed_mounts(["secret"]).build().unwrap().lookup_self().await.unwrap();
}

async fn other_provider(server: AnyServer) {
    const VAULT_APP: &str = "hashicorp+kv2://secret/team/app";
    let client = server.root();
    client.write(APP, json!({"token": CANARY})).await.unwrap();

    let advice = ["begin the URI with openbao+ instead", "a client whose provider is hashicorp+kv2"];
    assert_error(client.read(VAULT_APP).await, Code::UnsupportedEngine, &advice);
    client.read(VAULT_APP.replace("hashicorp+", "openbao+")).await.unwrap();
    let vault = Builder::new(Provider::HashiCorp).url(server.url()).token("root").allowed_mounts(["secret"]);
    vault.build().unwrap().read(VAULT_APP).await.unwrap();
}

async fn forgotten_key(server: AnyServer) {
    let client = server.root();
    let key = format!("{APP}#token");
    assert_error(client.write(APP, CANARY).await, Code::InvalidValue, &["add #key to the URI"]);
    client.write(&key, CANARY).await.unwrap();
    assert_error(client.rotate(APP, CANARY).await, Code::InvalidValue, &["add #key to the URI"]);
    client.rotate(&key, CANARY).await.unwrap();
    assert_error(client.read(APP).await.unwrap().expose_str(), Code::WrongType, &["add #key to the URI"]);
    assert_eq!(client.read(&key).await.unwrap().expose_str().unwrap(), CANARY);
}

async fn folder(server: AnyServer) {
    const FOLDER: &str = "openbao+kv2://secret/team/";
    let client = server.root();
    client.write(APP, json!({"token": CANARY})).await.unwrap();

    assert_error(client.read(FOLDER).await, Code::TrailingSlash, &["list it and append a secret's name"]);
    assert_error(client.read(FOLDER.trim_end_matches('/')).await, Code::SecretNotFound, &["for a folder use list"]);
    let names = client.list(FOLDER).unwrap().all().await.unwrap();
    client.read(format!("{FOLDER}{}", names[0])).await.unwrap();
}

async fn kv1_mount(server: AnyServer) {
    const AS_KV1: &str = "openbao+kv1://legacy/app";
    const AS_KV2: &str = "openbao+kv2://legacy/app";
    let client = server.builder("root").allowed_mounts(["legacy"]).build().unwrap();
    post(&client, "sys/mounts/legacy", json!({"type": "kv"})).await;
    post(&client, "legacy/app", json!({"token": CANARY})).await;

    assert_error(client.read(AS_KV2).await, Code::SecretNotFound, &["openbao+kv1://"]);
    assert_error(client.write(AS_KV2, json!({})).await, Code::UnsupportedEngine, &["openbao+kv1://", "copy"]);
    assert_error(client.read(AS_KV1).await, Code::TenantMountMismatch, &["\"openbao+kv1:legacy\""]);
    let client = server.builder("root").allowed_mounts(["secret", "openbao+kv1:legacy"]).build().unwrap();
    client.read(AS_KV1).await.unwrap();

    assert_error(client.write(AS_KV1, json!({})).await, Code::UnsupportedEngine, &["copy the secret to a KVv2 mount"]);
    client.copy(AS_KV1, APP, false).await.unwrap();
    client.write(APP, json!({})).await.unwrap();
}

async fn stray_path(server: AnyServer) {
    let client = |path: &str| from_variables(&format!("{}{path}", server.url())).allowed_mounts(["secret"]).build();
    for path in ["/secret", "/v1/secret", "/v1/kv", "/v1/secret/data/app"] {
        let client = client(path).unwrap();
        let errors = [
            client.read(APP).await.unwrap_err(),
            client.write(APP, json!({})).await.unwrap_err(),
            client.list("openbao+kv2://secret/").unwrap().all().await.unwrap_err(),
        ];
        for error in errors {
            assert!(error.to_string().contains("remove that path"), "{path}: {error}");
        }
    }
    let client = client("").unwrap();
    client.write(APP, json!({})).await.unwrap();
    client.read(APP).await.unwrap();
}

on_each! { AnyServer::all() =>
    builder_without_environment: builder_without_environment_says_so
    other_provider: uri_of_other_provider_names_both_fixes
    forgotten_key: forgotten_key_is_named
    folder: folder_points_to_list
}

on_each! { AnyServer::real() =>
    kv1_mount: kv1_mount_names_its_scheme
    stray_path: stray_path_in_address_is_named
}

#[tokio::test]
async fn path_of_a_working_reverse_proxy_is_not_blamed() {
    let works = Router::new().route("/bao/v1/sys/works", axum::routing::get(async || StatusCode::NO_CONTENT));
    let not_found = async || (StatusCode::NOT_FOUND, [("content-type", "application/json")], r#"{"errors":[]}"#);
    let address = format!("{}/bao", serve(works.fallback(not_found)).await);
    let client = from_variables(&address).allowed_mounts(["secret"]).build().unwrap();
    assert_error(client.read(APP).await, Code::SecretNotFound, &["remove that path", "check the path"]);
    client.request("GET", "sys/works", None).await.unwrap();
    let error = client.read(APP).await.unwrap_err();
    assert!(error.code() == Code::SecretNotFound && !error.to_string().contains("remove that path"), "{error}");
}

#[tokio::test]
async fn missing_client_certificate_is_named() {
    let pki = Certificates::new();
    let ca_file = std::env::temp_dir().join(format!("baokit-client-ca-{}.pem", std::process::id()));
    std::fs::write(&ca_file, &pki.ca).unwrap();
    let settings = Settings::from_iter([
        ("tls_require_and_verify_client_cert".to_owned(), json!(true)),
        ("tls_client_ca_file".to_owned(), json!(ca_file)),
    ]);
    let server = Server::start_with_listener(Version::V2_7_2, &pki.server.certificate, &pki.server.key, &settings);
    std::fs::remove_file(&ca_file).unwrap();
    let server = server.unwrap();
    let builder = || from_variables(server.tls_url().unwrap()).ca_pem(&pki.ca);

    let untrusted = builder().client_certificate_pem(&pki.untrusted.certificate, &pki.untrusted.key);
    for refused in [builder(), untrusted] {
        assert_error(refused.build().unwrap().lookup_self().await, Code::TlsFailed, &["set client_certificate_pem"]);
    }
    let client = builder().client_certificate_pem(&pki.client.certificate, &pki.client.key).build().unwrap();
    client.lookup_self().await.unwrap();
}

#[tokio::test]
async fn api_path_of_a_role_is_corrected() {
    let server = AnyServer::real().next().unwrap();
    let allowing = |mount| server.builder("root").allowed_mounts([mount]).build().unwrap();
    let client = allowing("openbao+lease:rabbitmq");
    let broker = serve(Router::new().fallback(async || StatusCode::NO_CONTENT)).await;
    post(&client, "sys/mounts/rabbitmq", json!({"type": "rabbitmq"})).await;
    let connection = json!({"connection_uri": broker, "username": "a", "password": "b", "verify_connection": false});
    post(&client, "rabbitmq/config/connection", connection).await;
    post(&client, "rabbitmq/roles/app", json!({"tags": "management"})).await;

    let mistake = "openbao+lease://rabbitmq/creds/app";
    assert_error(client.lease(mistake).await, Code::TenantMountMismatch, &["leave out creds/"]);
    // The command allows whichever mount a URI names, so there the server rejects it.
    let trusting = allowing("openbao+lease:rabbitmq/creds");
    assert_error(trusting.lease(mistake).await, Code::NotSupported, &["leave out creds/"]);
    assert_error(trusting.keep(mistake).await, Code::NotSupported, &["leave out creds/"]);
    client.lease(mistake.replace("creds/", "")).await.unwrap();

    let lease = allowing("openbao+database:database").lease("openbao+database://database/creds/app").await;
    assert_error(lease, Code::TenantMountMismatch, &["write database/app", "leave out creds/"]);
    let request = CertificateRequest::new("app.test");
    let issued = allowing("openbao+pki:pki").issue("openbao+pki://pki/issue/web", &request).await;
    assert_error(issued, Code::TenantMountMismatch, &["leave out issue/"]);
}

#[tokio::test]
async fn cas_on_a_deleted_secret_names_its_version() {
    let server = AnyServer::real().next().unwrap();
    let client = server.builder("root").allowed_mounts(["secret"]).build().unwrap();
    client.write(APP, json!({"key": "old"})).await.unwrap();
    client.delete(APP).await.unwrap();
    let write = |cas| client.write_with(APP, json!({"key": "new"}), WriteOptions::new().cas(cas));
    assert_error(write(0).await, Code::CasConflict, &["the newest version is 1", "pass its number as cas"]);
    write(1).await.unwrap();
}

#[tokio::test]
async fn key_that_no_uri_can_name_is_taken_from_the_whole_secret() {
    let server = AnyServer::real().next().unwrap();
    let client = server.builder("root").allowed_mounts(["secret"]).build().unwrap();
    let key = "https://a.example";
    client.write(APP, json!({key: "found"})).await.unwrap();
    let join = |key| baokit::uri::join("openbao+kv2://secret/team/", "app", key);
    assert_error(join(Some(key)), Code::IllegalSegment, &["read the whole secret"]);
    assert_eq!(client.read(join(None).unwrap()).await.unwrap().expose()[key], "found");
}

#[tokio::test]
async fn revoke_self_names_the_permission_of_its_lookup() {
    let server = AnyServer::real().next().unwrap();
    let root = server.builder("root").build().unwrap();
    let revoke = r#"path "auth/token/revoke-self" { capabilities = ["update"] }"#;
    root.sys().put_policy("revoke", revoke).await.unwrap();
    let token = json!({"id": "narrow", "policies": ["revoke"], "no_default_policy": true});
    post(&root, "auth/token/create", token).await;
    let client = || {
        let credential = Credential::token_from(|| async { Ok::<_, std::io::Error>("narrow".to_owned()) });
        Client::builder().url(server.url()).credential(credential).build().unwrap()
    };
    assert_error(client().revoke_self().await, Code::PermissionDenied, &["grant read on auth/token/lookup-self"]);
    let lookup = r#"path "auth/token/lookup-self" { capabilities = ["read"] }"#;
    root.sys().put_policy("revoke", &format!("{revoke}\n{lookup}")).await.unwrap();
    client().revoke_self().await.unwrap();
    assert_error(client().lookup_self().await, Code::AuthenticationFailed, &[]);
}
