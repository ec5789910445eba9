//! Tests bad input and unexpected mount types against each real server version: what the server does, and which error
//! the caller gets. The virtual-time equivalents are in core/tests/core/bad_input.rs.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::{Duration, Instant, SystemTime};

use baokit::{Client, Code, MetadataChange, SecretValue, sys::MountConfig};
use baokit_core::http::{Failure, FailureKind, Method, Request, Response};
use baokit_core::{Host, Now};
use baokit_openbao::{Server, Version, wire};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::support::{AnyServer, CANARY, assert_error, on_each};

const URI: &str = "openbao+kv2://secret/app";
const KEY: &str = "openbao+kv2://secret/app#token";

fn data(value: &str) -> Value {
    json!({ "token": value })
}

/// Sends a request directly, bypassing the client.
fn raw(to: SocketAddr, method: &str, target: &str, body: &Value) -> (u16, Value) {
    let token = [("X-Vault-Token".to_owned(), "root".to_owned())];
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let reply = wire::exchange(to, method, target, &token, body.as_bytes()).unwrap();
    (reply.status, serde_json::from_slice(&reply.body).unwrap_or_default())
}

async fn moved_cas(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    for cas in 0..3 {
        kv2.write("app", data("x")).cas(cas).await.unwrap();
    }
    let names = ["secret/data/app", "the newest version is 3, not 1"];
    assert_error(kv2.write("app", data(CANARY)).cas(1).await, Code::CasConflict, &names);
    assert_eq!(client.versions(URI).await.unwrap().current_version(), 3);
}

async fn too_large(version: Version) {
    // Use Raft: in-memory storage accepts values that Raft rejects.
    let server = Server::start_uninitialized(version).unwrap_or_else(|e| panic!("{e}"));
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    let builder = Client::builder().url(server.url()).token(&unsealing.root_token);
    let client = builder.allowed_mounts(["secret"]).build().unwrap();
    client.sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    // A new mount is unavailable while OpenBao upgrades it, so the first write waits briefly.
    let kv2 = client.kv2("secret");
    let names = ["secret/data/app", "1 MiB", "1000"];
    let large = data(&CANARY.repeat(100_000));
    let many = json!({ "token": vec![CANARY; 1000] });
    for value in [&large, &many] {
        assert_error(kv2.write("app", value.clone()).cas(0).await, Code::ValueTooLarge, &names);
        assert_error(kv2.write("app", value.clone()).await, Code::ValueTooLarge, &names);
    }
    assert_error(client.write(URI, large).await, Code::ValueTooLarge, &names);
    assert_error(client.read(URI).await, Code::SecretNotFound, &[URI]);
}

async fn versions_that_do_not_exist(server: AnyServer) {
    let client = server.root();
    let pinned = "openbao+kv2://secret/app?version=9";
    assert_error(client.read(pinned).await, Code::VersionNotFound, &[pinned, "no version 9"]);
    client.write(URI, data(CANARY)).await.unwrap();
    assert_error(client.read(pinned).await, Code::VersionNotFound, &[pinned, "no version 9"]);
    assert_error(
        client.kv2("secret").read("app").version(9).await,
        Code::VersionNotFound,
        &["secret/app", "no version 9"],
    );
    assert_error(client.read("openbao+kv2://secret/none").await, Code::SecretNotFound, &["secret/none"]);
    // Deleting a missing version is a no-op, as in OpenBao.
    client.delete(pinned).await.unwrap();
    assert_eq!(client.read(URI).await.unwrap().version(), 1);
}

async fn kv1(server: AnyServer) {
    let client = server.root();
    client.sys().enable_mount("kv1", &MountConfig::new("kv")).await.unwrap();
    let (whole, key) = ("openbao+kv2://kv1/app", "openbao+kv2://kv1/app#token");

    // KVv1 and KVv2 respond identically for a missing secret.
    let absent = raw(server.address(), "GET", "/v1/kv1/data/app", &Value::Null);
    assert_eq!(absent, (404, json!({"errors": []})));
    assert_eq!(absent, raw(server.address(), "GET", "/v1/secret/data/app", &Value::Null));
    assert_error(client.read(whole).await, Code::SecretNotFound, &[whole, "for a KVv1 mount"]);
    assert_error(client.versions(whole).await, Code::SecretNotFound, &["kv1/metadata/app", "for a KVv1 mount"]);

    // Writes are rejected for the limited token too, since any capability under a mount allows looking up its type.
    let limited = server.limited(r#"path "kv1/*" { capabilities = ["create", "update", "delete"] }"#).await;
    for client in [&client, &limited] {
        let (kv2, names) = (client.kv2("kv1"), ["kv1/data/app", "KVv1", "nothing was changed"]);
        let change = MetadataChange::new().custom("owner", CANARY);
        let changes = [
            kv2.write("app", data(CANARY)).await.map(drop),
            kv2.write("app", data(CANARY)).cas(0).await.map(drop),
            kv2.delete_newest("app").await,
            kv2.delete_versions("app", &[1]).await,
            kv2.undelete("app", &[1]).await,
            kv2.destroy("app", &[1]).await,
            kv2.destroy_secret("app").await,
            kv2.write_metadata("app", change).await.map(drop),
            client.delete(whole).await,
        ];
        changes.into_iter().for_each(|change| assert_error(change, Code::UnsupportedEngine, &names));
    }
    let names = ["kv1/data/app", "KVv1", "a KVv2 mount"];
    assert_error(client.write(whole, data(CANARY)).await, Code::UnsupportedEngine, &names);
    assert_error(client.rotate_or_create(whole, data(CANARY)).await, Code::UnsupportedEngine, &names);
    assert_error(client.rotate_with(key, &client.rotation().or_create()).await, Code::UnsupportedEngine, &names);
    assert_error(client.rotate(whole, data(CANARY)).await, Code::SecretNotFound, &[whole]);
    assert_eq!(absent, raw(server.address(), "GET", "/v1/kv1/data/app", &Value::Null));
    assert_error(client.request("LIST", "kv1", None).await, Code::NotFound, &["kv1"]);

    // Once the path holds data, reads detect that the mount is KVv1 too.
    raw(server.address(), "POST", "/v1/kv1/data/app", &json!({"data": {"token": CANARY}, "options": {"cas": 0}}));
    assert_error(client.read(whole).await, Code::UnsupportedEngine, &names);
    assert_error(client.read(key).await, Code::UnsupportedEngine, &names);
    assert_error(client.write(key, CANARY).await, Code::UnsupportedEngine, &names);
    assert_error(client.rotate(key, CANARY).await, Code::UnsupportedEngine, &names);
    assert_error(client.kv2("kv1").read("app").strong().await, Code::UnsupportedEngine, &names);
    // A native KVv1 secret that happens to be under `data/`.
    raw(server.address(), "POST", "/v1/kv1/data/own", &data(CANARY));
    assert_error(client.read("openbao+kv2://kv1/own").await, Code::UnsupportedEngine, &["kv1/data/own", "KVv1"]);
    raw(server.address(), "POST", "/v1/kv1/metadata/own", &data(CANARY));
    assert_error(
        client.versions("openbao+kv2://kv1/own").await,
        Code::UnsupportedEngine,
        &["kv1/metadata/own", "KVv1"],
    );
}

async fn no_metadata_capability(server: AnyServer) {
    let client = server.root();
    client.write(URI, data(CANARY)).await.unwrap();
    let policy = r#"path "secret/data/app" { capabilities = ["create", "update", "read"] }"#;
    let limited = server.limited(policy).await;

    let done = limited.rotate_with(KEY, &limited.rotation()).await.unwrap();
    assert_eq!((done.old_version, done.new_version, done.is_recorded), (1, 2, false));
    let names = ["secret/metadata/app", "don't allow read"];
    let resumed = limited.resume_rotation(done.operation_id);
    assert_error(limited.rotate_with(KEY, &resumed).await, Code::PermissionDenied, &names);
    assert_error(limited.versions(URI).await, Code::PermissionDenied, &names);
    assert_eq!(client.versions(URI).await.unwrap().current_version(), 2);
}

/// A host that drops the response to the first data write, and writes another version before the client can react.
struct LossyHost {
    server: SocketAddr,
    start: Instant,
    random: AtomicU8,
    has_lost: AtomicBool,
}

impl Host for LossyHost {
    fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        Now { monotonic: self.start.elapsed(), wall }
    }

    fn random(&self, buffer: &mut [u8]) {
        buffer.fill_with(|| self.random.fetch_add(1, Ordering::Relaxed));
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let headers: Vec<_> =
            request.headers().iter().map(|header| (header.name().to_owned(), header.expose().to_owned())).collect();
        let body = request.body().map(|body| body.as_ref().to_vec()).unwrap_or_default();
        let reply = wire::exchange(self.server, request.method().as_str(), request.target(), &headers, &body).unwrap();
        let is_write = request.method() == Method::Post && request.target() == "/v1/secret/data/app";
        if is_write && !self.has_lost.swap(true, Ordering::Relaxed) {
            assert_eq!(reply.status, 200);
            raw(self.server, "POST", "/v1/secret/data/app", &json!({ "data": data("another writer's") }));
            return Err(Failure::new(FailureKind::AfterSend, "response lost"));
        }
        let response = Response::new(reply.status, Zeroizing::new(reply.body));
        Ok(reply.headers.iter().fold(response, |response, (name, value)| response.header(name, value.as_bytes())))
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

async fn max_versions_1(server: AnyServer) {
    let client = server.root();
    client.write(URI, data("x")).await.unwrap();
    let one = SecretValue::from(json!({"max_versions": 1}));
    client.request("POST", "secret/metadata/app", Some(one)).await.unwrap();
    let settings = baokit::Settings::builder(baokit::Provider::OpenBao)
        .urls([server.url()])
        .credential(baokit::Credential::token("root"))
        .build()
        .unwrap();
    let lossy = LossyHost {
        server: server.address(),
        start: Instant::now(),
        random: AtomicU8::new(0),
        has_lost: AtomicBool::new(false),
    };
    let lossy = baokit_core::Client::new(lossy, settings);
    let written = lossy.kv2_write("secret", "app", &SecretValue::from(data(CANARY)), Some(1)).await;
    assert_error(written, Code::Indeterminate, &["secret/data/app", "pruned"]);
    // The client didn't retry: only its write and the competing one were applied, and the former was pruned.
    let versions = client.versions(URI).await.unwrap();
    let left: Vec<_> = versions.versions().iter().map(baokit::Version::version).collect();
    assert_eq!((versions.current_version(), left), (3, vec![3]));
    let pruned = "openbao+kv2://secret/app?version=2";
    assert_error(client.read(pruned).await, Code::VersionNotFound, &[pruned, "list the secret's versions"]);
    let late = client.kv2("secret").write("app", data(CANARY)).cas(2).await;
    assert_error(late, Code::CasConflict, &["the newest version is 3, not 2"]);
}

async fn numbers(server: AnyServer) {
    let client = server.root();
    // OpenBao rounds `a`, prints `b` with different digits although it is exact, and preserves `c`.
    let numbers = json!({"data": {"a": 9_007_199_254_740_993_u64, "b": 1_u64 << 60, "c": (1_u64 << 53) + 2}});
    assert_eq!(raw(server.address(), "POST", "/v1/secret/data/raw", &numbers).0, 200);
    let (_, back) = raw(server.address(), "GET", "/v1/secret/data/raw", &Value::Null);
    let kept = json!({"a": 9_007_199_254_740_992_u64, "b": 1_152_921_504_606_847_000_u64, "c": (1_u64 << 53) + 2});
    assert_eq!(back["data"]["data"], kept);

    for (name, number) in numbers["data"].as_object().unwrap() {
        let whole = json!({ name: number });
        let written = client.write(URI, whole.clone()).await;
        if name == "c" {
            written.unwrap();
            assert_eq!(client.read(URI).await.unwrap().expose(), &whole);
            continue;
        }
        let pointer = format!("'/{name}'");
        assert_error(written, Code::InvalidValue, &[URI, &pointer, "as a string"]);
        assert_error(client.write(KEY, whole.clone()).await, Code::InvalidValue, &[KEY, &pointer, "as a string"]);
        assert_error(client.rotate(URI, whole.clone()).await, Code::InvalidValue, &[URI, &pointer, "as a string"]);
        let written = client.kv2("secret").write("app", whole.clone()).await;
        assert_error(written, Code::InvalidValue, &["secret/app", &pointer, "as a string"]);
        let given = client.rotation().value(whole);
        assert_error(client.rotate_with(URI, &given).await, Code::InvalidValue, &[URI, &pointer, "as a string"]);
    }
    assert_eq!(client.versions(URI).await.unwrap().current_version(), 1, "rejected values must not be written");

    // A number that OpenBao has already rounded can be written back unchanged.
    let read = client.read("openbao+kv2://secret/raw").await.unwrap();
    client.write("openbao+kv2://secret/copy", read.expose().clone()).await.unwrap();
    assert_eq!(client.read("openbao+kv2://secret/copy").await.unwrap().expose(), &kept);
}

async fn another_mount(server: AnyServer) {
    let root = server.root();
    root.sys().enable_mount("team/data", &MountConfig::new("kv")).await.unwrap();
    root.sys().enable_mount("deep/kv", &MountConfig::kv2()).await.unwrap();
    assert_error(root.kv2("team").write("app", data(CANARY)).await, Code::MountNotFound, &["team"]);
    assert_error(root.request("LIST", "team/data", None).await, Code::NotFound, &["team/data"]);
    assert_error(root.kv2("deep").read("kv/app").await, Code::MountNotFound, &["deep/kv is a mount"]);
    // A token without any capability on the mount can't learn whether it exists.
    let limited = server.limited(r#"path "other/*" { capabilities = ["read"] }"#).await;
    assert_error(limited.kv2("secret").write("app", data(CANARY)).await, Code::PermissionDenied, &["secret/data/app"]);
}

async fn two_dots(server: AnyServer) {
    let client = server.root();
    let uri = "openbao+kv2://secret/x..y";
    client.write(uri, data(CANARY)).await.unwrap();
    client.write(uri, data(CANARY)).await.unwrap();
    client.delete(&format!("{uri}?version=1")).await.unwrap();
    client.delete(uri).await.unwrap();
    assert_error(client.kv2("secret").read("x..y").strong().await, Code::SecretDeleted, &["version 2"]);
    client.undelete(uri, &[2]).await.unwrap();
    client.rotate_with(&format!("{uri}#token"), &client.rotation()).await.unwrap();
    client.copy(uri, "openbao+kv2://secret/copy", false).await.unwrap();
    client.kv2("secret").destroy_secret("x..y").await.unwrap();
    assert_error(client.read(uri).await, Code::SecretNotFound, &["x..y"]);
}

async fn many_keys(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    let keys = |range: std::ops::Range<u32>| Value::Object(range.map(|key| (format!("k{key}"), json!("v"))).collect());
    kv2.write("big", keys(0..400)).await.unwrap();
    kv2.patch("big", keys(400..800)).await.unwrap();
    let uri = |key: &str| format!("openbao+kv2://secret/big#{key}");
    assert_eq!(client.write(uri("k7"), "new").await.unwrap().new_version, 3);
    assert_eq!(client.rotate_or_create(uri("k8"), json!({"a": [1, "x"]})).await.unwrap().new_version, 4);
    client.rotate_with(uri("k9"), &client.rotation().value("rotated")).await.unwrap();
    let held = client.read("openbao+kv2://secret/big").await.unwrap();
    let (held, count) = (held.expose(), held.expose().as_object().unwrap().len());
    assert_eq!((&held["k7"], &held["k8"], &held["k9"]), (&json!("new"), &json!({"a": [1, "x"]}), &json!("rotated")));
    assert_eq!((&held["k10"], count), (&json!("v"), 800));

    let policy = r#"path "secret/*" { capabilities = ["create", "update", "read"] }"#;
    let limited = server.limited(policy).await;
    assert_error(limited.write(uri("k7"), CANARY).await, Code::ValueTooLarge, &["the capability patch"]);
}

async fn advice(server: AnyServer) {
    let root = server.root();
    let (from, to) = ("openbao+kv2://secret/from", "openbao+kv2://secret/to");
    root.write(from, data(CANARY)).await.unwrap();
    root.write(to, data(CANARY)).await.unwrap();
    assert_error(root.copy(from, to, false).await, Code::CasConflict, &["overwrite"]);
    let limited = server.limited(r#"path "secret/*" { capabilities = ["create", "update"] }"#).await;
    assert_error(limited.write(to, data(CANARY)).await, Code::PermissionDenied, &["secret/data/to", "capability read"]);
}

async fn invalid_custom_metadata(server: AnyServer) {
    // Without the `patch` capability, the client merges the keys itself, so OpenBao's limit applies to the merged set.
    let client = server.limited(r#"path "secret/*" { capabilities = ["create", "update", "read"] }"#).await;
    client.write(URI, data("x")).await.unwrap();
    assert_error(client.set_owner(URI, "canary\n").await, Code::RequestRejected, &["custom_metadata", "newline"]);
    let keys =
        |count| (0..count).fold(MetadataChange::new(), |change, key: u32| change.custom(key.to_string(), CANARY));
    let kv2 = client.kv2("secret");
    assert_error(kv2.write_metadata("app", keys(65)).await, Code::RequestRejected, &["more than 64 keys"]);
    kv2.write_metadata("app", keys(64)).await.unwrap();
    assert_error(client.set_owner(URI, CANARY).await, Code::RequestRejected, &["more than 64 keys"]);
}

on_each! { AnyServer::real() =>
    invalid_custom_metadata: custom_metadata_error_names_the_cause
    moved_cas: stale_cas_conflict_names_both_versions
    versions_that_do_not_exist: error_names_missing_version
    kv1: kv1_mount_is_detected_and_left_unchanged
    no_metadata_capability: rotation_without_metadata_access_is_not_resumable
    max_versions_1: lost_response_for_pruned_version_is_indeterminate
    numbers: lossy_integer_is_rejected_before_sending
    another_mount: path_inside_another_mount_is_rejected
    two_dots: secret_names_containing_two_dots_are_accepted
    many_keys: key_can_be_updated_in_secret_too_large_to_rewrite
    advice: errors_name_missing_option_or_capability
}

on_each! { Version::ALL => too_large: oversized_value_error_states_limits }
