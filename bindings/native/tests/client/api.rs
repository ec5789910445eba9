//! Tests the parts of the API that only Rust has: conversions, typed setters, handles and the details of errors.

mod futures;

use std::collections::{BTreeMap, HashMap};
use std::error::Error as _;
use std::time::Duration;

use baokit::http::{Failure, FailureKind};
use baokit::{
    Client, Code, Credential, JwtSource, Pem, Provider, Redacted, SecretString, SecretValue, Settings, SettingsBuilder,
};
use baokit_devserver::DevServer;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::{self, Behaviour, MockServer, URI};

const DATABASE: &str = "openbao+kv2://secret/app/db";

#[derive(Deserialize, Serialize)]
struct Database {
    user: String,
    password: Redacted,
}

/// Starts a dev server that has a secret at [`DATABASE`].
async fn start() -> (DevServer, Client) {
    let server = DevServer::start().await.unwrap();
    let builder = Client::builder().url(server.url()).secret_token(SecretString::from(server.root_token()));
    let client = builder.allowed_mounts(["secret"]).build().unwrap();
    client.write(DATABASE, HashMap::from([("user", "app"), ("password", "canary")])).await.unwrap();
    (server, client)
}

fn settings() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao).url("http://127.0.0.1:8200")
}

#[tokio::test]
async fn write_and_patch_reject_the_placeholder() {
    let (_server, client) = start().await;
    let database: Database = client.read(DATABASE).await.unwrap().deserialize().unwrap();
    let value = json!(database);
    let kv2 = client.timeout(Duration::from_secs(10)).kv2("secret");
    for error in [
        client.write(DATABASE, &value).await.unwrap_err(),
        client.patch(DATABASE, &value).await.unwrap_err(),
        client.rotate(DATABASE, &value).await.unwrap_err(),
        client.rotate_existing(DATABASE, &value).await.unwrap_err(),
        client.rotate_or_create(DATABASE, &value).await.unwrap_err(),
        kv2.write("app/db", &value).await.unwrap_err(),
        kv2.patch("app/db", &value).await.unwrap_err(),
    ] {
        assert_eq!(error.code(), Code::InvalidValue);
        assert!(error.to_string().contains("the value at '/password'"), "{error}");
    }
    let nested = client.write(DATABASE, json!({"replicas": [database]})).await.unwrap_err();
    assert!(nested.to_string().contains("the value at '/replicas/0/password'"), "{nested}");
    let url = format!("postgres://app:{:?}@db", database.password);
    assert_eq!(client.write(format!("{DATABASE}#url"), url).await.unwrap_err().code(), Code::InvalidValue);
    assert_eq!(client.read(DATABASE).await.unwrap().version(), 1);
}

#[tokio::test]
async fn stored_placeholder_survives_copies_and_writes_of_other_keys() {
    let (_server, client) = start().await;
    let lenient = client.allow_redacted_text().timeout(Duration::from_secs(10));
    lenient.kv2("secret").patch("app/db", json!({"mask": "[redacted]"})).await.unwrap();

    client.write(format!("{DATABASE}#note"), "another key").await.unwrap();
    client.copy(DATABASE, "openbao+kv2://secret/copy", false).await.unwrap();
    client.move_to("openbao+kv2://secret/copy", "openbao+kv2://secret/moved", false).await.unwrap();
    assert_eq!(client.read("openbao+kv2://secret/moved").await.unwrap().expose_field("mask").unwrap(), "[redacted]");
}

#[tokio::test]
async fn only_or_create_rotates_a_missing_value_or_changes_its_shape() {
    let (_server, client) = start().await;
    let cases = [
        (format!("{DATABASE}#passwd"), json!("new"), Code::FragmentNotFound),
        (format!("{DATABASE}-2#password"), json!("new"), Code::SecretNotFound),
        (format!("{DATABASE}#password"), json!(40), Code::InvalidValue),
        (DATABASE.to_owned(), json!({"password": "new"}), Code::InvalidValue),
    ];
    for (uri, value, code) in &cases {
        assert_eq!(client.rotate(uri, value).await.unwrap_err().code(), *code);
        assert_eq!(client.rotate_with(uri, &client.rotation().value(value)).await.unwrap_err().code(), *code);
    }
    assert_eq!(client.read(DATABASE).await.unwrap().version(), 1);

    for (uri, value, _) in &cases {
        client.rotate_or_create(uri, value).await.unwrap();
        assert_eq!(client.read(uri).await.unwrap().expose(), value);
    }
    let generated = client.rotate_with(format!("{DATABASE}#token"), &client.rotation().or_create()).await.unwrap();
    assert_eq!(generated.created, Some(baokit::Created::Key));
}

#[tokio::test]
async fn struct_and_map_keep_the_real_value() {
    let (_server, client) = start().await;
    let kept = client.keep(DATABASE).await.unwrap();
    let database: Database = kept.current().unwrap().deserialize().unwrap();
    kept.close().await;

    client.write(DATABASE, SecretValue::from_serialize(&database).unwrap()).await.unwrap();
    client.patch(DATABASE, BTreeMap::from([("previous", &database.password)])).await.unwrap();
    let stored = client.read(DATABASE).await.unwrap();
    assert_eq!(stored.expose(), &json!({"user": "app", "password": "canary", "previous": "canary"}));
    assert_eq!(json!(database)["password"], "[redacted]");
}

#[test]
fn redaction_resumes_after_a_failed_conversion() {
    struct Panics;
    impl Serialize for Panics {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            panic!("expected by the test")
        }
    }

    let password = Redacted::from(SecretValue::from("canary"));
    // JSON has no tuples as keys.
    let error = SecretValue::from_serialize(&BTreeMap::from([(("canary", 1), &password)])).unwrap_err();
    assert_eq!(error.code(), Code::InvalidValue);
    assert!(!error.to_string().contains("canary"));
    assert!(std::panic::catch_unwind(|| SecretValue::from_serialize(&Panics)).is_err());
    assert_eq!(json!(password), "[redacted]");
}

#[tokio::test]
async fn not_found_covers_absent_data_but_not_a_missing_mount() {
    let (_server, client) = start().await;
    let secret = client.read("openbao+kv2://secret/absent").await.unwrap_err();
    assert_eq!((secret.is_not_found(), secret.status()), (true, Some(404)));
    let key = client.read(format!("{DATABASE}#absent")).await.unwrap_err();
    assert_eq!((key.is_not_found(), key.status()), (true, None));
    let mount = client.kv2("absent").read("app").await.unwrap_err();
    assert_eq!((mount.code(), mount.is_not_found()), (Code::MountNotFound, false));

    client.kv2("secret").destroy_secret("app/db").await.unwrap();
    assert!(client.metadata(DATABASE).await.unwrap_err().is_not_found());
}

#[tokio::test]
async fn denied_request_has_a_status_and_no_source() {
    let server = MockServer::start(support::json(403, r#"{"errors":["permission denied"]}"#)).await;
    let error = support::builder(&server.url).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.status(), Some(403));
    assert!(error.source().is_none());
}

#[tokio::test]
async fn lost_connection_has_a_source_without_the_url() {
    let server = MockServer::start(Behaviour::Close).await;
    let client = support::builder(&server.url).build().unwrap();
    let error = client.request("POST", "secret/data/app", Some(json!({"data": {}}).into())).await.unwrap_err();
    let failure: &Failure = error.source().unwrap().downcast_ref().unwrap();
    assert_eq!((failure.kind(), error.status()), (FailureKind::AfterSend, None));
    let text = format!("{failure} {failure:?}");
    assert!(!text.contains("127.0.0.1") && !text.contains("secret/data"), "{text}");
}

#[tokio::test]
async fn transit_key_works_in_a_task_that_outlives_its_client() {
    let fields = json!({"ciphertext": "c", "plaintext": "dGV4dA==", "signature": "s", "hmac": "h", "valid": true});
    let server = MockServer::start(support::json(200, &json!({"data": fields}).to_string())).await;
    let client = support::builder(&server.url).allowed_mounts(["openbao+transit:transit"]).build().unwrap();
    assert_eq!(client.transit_key("openbao+transit://other/a").unwrap_err().code(), Code::TenantMountMismatch);
    let key = client.transit_key("openbao+transit://transit/orders").unwrap();
    drop(client);

    let task = tokio::spawn(async move {
        let ciphertext = key.rewrap(&key.encrypt(b"text").await?).await?;
        assert_eq!(key.decrypt(&ciphertext).await?.expose(), b"text");
        assert!(key.verify_hmac(b"text", &key.hmac(b"text").await?).await?);
        assert!(key.verify(b"text", &key.sign(b"text").await?).await?);
        key.data_key().await
    });
    task.await.unwrap().unwrap();

    let seen = server.seen();
    let action = |request: &String| Some(request.strip_prefix("POST /v1/transit/")?.split_once('/')?.0.to_owned());
    let actions: Vec<_> = seen.iter().filter_map(action).collect();
    assert_eq!(actions, ["encrypt", "rewrap", "decrypt", "hmac", "verify", "sign", "verify", "datakey"]);
}

#[test]
fn timeout_sets_the_deadline() {
    let built = settings().token("root").timeout(Duration::from_secs(7)).build().unwrap();
    assert_eq!(built.deadline(), Duration::from_secs(7));
    assert_eq!(settings().token("root").timeout(Duration::ZERO).build().unwrap_err().subject(), Some("timeout"));
}

#[test]
fn path_setters_name_their_files() {
    let path = |name| std::path::Path::new("/run").join(name);
    let builder = settings().ca_file(path("ca")).client_certificate_files(path("certificate"), path("key"));
    let built = builder.token_path(path("token")).build().unwrap();
    let is_file = |pem: &Pem, name| matches!(pem, Pem::File(file) if path(name) == std::path::Path::new(file));
    let client = built.tls().client().unwrap();
    assert!(is_file(built.tls().ca().unwrap(), "ca"));
    assert!(is_file(&client.certificate, "certificate") && is_file(&client.key, "key"));
    assert!(matches!(built.credential(), Some(Credential::TokenFile(file)) if file.ends_with("token")));

    let built = settings().jwt_path("app", path("jwt")).build().unwrap();
    assert!(
        matches!(built.credential(), Some(Credential::Jwt { jwt: JwtSource::File(file), .. }) if file.ends_with("jwt"))
    );
}

#[cfg(unix)]
#[test]
fn path_that_is_not_utf8_is_rejected() {
    use std::os::unix::ffi::OsStrExt;

    let error = settings().token_path(std::ffi::OsStr::from_bytes(b"/run/\xff")).build().unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::InvalidSetting, Some("token_path")));
}

#[tokio::test]
async fn cloud_login_fetches_a_token_for_its_audience() {
    type Login = fn(SettingsBuilder, &str, &str) -> SettingsBuilder;
    let logins: [(Login, &str, &str); 3] = [
        (SettingsBuilder::gcp, "/identity?audience=bao", "a.b.c"),
        (SettingsBuilder::azure, "&resource=bao", r#"{"access_token":"a.b.c"}"#),
        (SettingsBuilder::github_actions, "GET /?audience=bao", r#"{"value":"a.b.c"}"#),
    ];
    for (login, request, token) in logins {
        let identity = MockServer::start(support::json(200, token)).await;
        let server = MockServer::start(support::json(400, r#"{"errors":["no such role"]}"#)).await;
        // The login in code must replace the one in the environment.
        let environment = |name: &str| match name {
            "OPENBAO_AUTH_METHOD" => Some("kubernetes".to_owned()),
            "OPENBAO_TOKEN" | "ACTIONS_ID_TOKEN_REQUEST_TOKEN" => Some("other".to_owned()),
            _ => None,
        };
        let builder = SettingsBuilder::from_lookup(Provider::OpenBao, environment).url(&server.url);
        // It must also replace an earlier one in code.
        let builder = builder.option("token", "earlier").option("auth_mount", "earlier");
        let builder = login(builder, "app", "bao").option("identity_url", &identity.url);
        let error = Client::new(builder.build().unwrap()).unwrap().lookup_self().await.unwrap_err();

        assert!(identity.seen()[0].contains(request), "{:?}", identity.seen());
        assert!(server.seen().iter().any(|request| request.contains("/v1/auth/jwt/login")), "{error}");
    }
}

#[test]
fn aws_login_replaces_an_earlier_credential() {
    let credential = |builder: SettingsBuilder| format!("{:?}", builder.build().unwrap().credential());
    let by_name = settings().option("auth_method", "aws").option("auth_role", "app");
    assert_eq!(credential(settings().token("root").aws("app")), credential(by_name));
    assert_eq!(credential(settings().aws("app").token("root")), credential(settings().token("root")));
}
