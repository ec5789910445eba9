//! Reads, lists and copies from a real KVv1 mount.

use baokit::{Client, Code};
use serde_json::{Value, json};

use crate::support::{AnyServer, CANARY, assert_error, on_each};

const APP: &str = "openbao+kv1://legacy/team/app";
const MOUNTS: [&str; 6] = [
    "secret",
    "openbao+kv1:legacy",
    "openbao+kv1:secret",
    "openbao+kv1:secret/data",
    "openbao+kv1:database",
    "openbao+kv1:tenant/legacy",
];

async fn post(client: &Client, path: &str, body: Value) {
    client.request("POST", path, Some(body.into())).await.unwrap_or_else(|error| panic!("{path}: {error}"));
}

fn value() -> Value {
    json!({"user": "ann", "password": CANARY, "data": {"port": 5432}})
}

/// Creates the mount `legacy` in the client's namespace, and fills it.
async fn fill(client: &Client) {
    post(client, "sys/mounts/legacy", json!({"type": "kv"})).await;
    for path in ["team/app", "a", "b", "c%20d", "data/e"] {
        post(client, &format!("legacy/{path}"), value()).await;
    }
}

async fn root(server: &AnyServer) -> Client {
    let root = server.builder("root").allowed_mounts(MOUNTS).build().unwrap();
    fill(&root).await;
    root
}

async fn names(client: &Client, folder: &str) -> baokit::Result<Vec<String>> {
    client.list(format!("openbao+kv1://{folder}"))?.all().await
}

async fn read_list_copy(server: AnyServer) {
    let client = root(&server).await;
    let secret = client.read(APP).await.unwrap();
    assert_eq!((secret.version(), secret.expose()), (0, &value()));
    assert_eq!(client.read("openbao+kv1://legacy/data/e#user").await.unwrap().expose(), "ann");
    assert_error(client.read("openbao+kv1://legacy/none").await, Code::SecretNotFound, &["openbao+kv1://legacy/none"]);
    assert_error(client.read(format!("{APP}#none")).await, Code::FragmentNotFound, &[APP]);

    let all = names(&client, "legacy/").await.unwrap();
    assert_eq!(all, ["a", "b", "c d", "data/", "team/"]);
    client.read("openbao+kv1://legacy/c%20d").await.unwrap();
    assert_eq!(names(&client, "legacy/team/").await.unwrap(), ["app"]);
    assert_eq!(names(&client, "legacy/none/").await.unwrap(), [""; 0]);
    // KVv1 has no pagination, so the client makes the pages.
    for limit in [1, 2, 5, 6] {
        let mut pages = client.list("openbao+kv1://legacy/").unwrap().limit(limit);
        for expected in all.chunks(limit) {
            assert_eq!(pages.next().await.unwrap().unwrap(), expected);
        }
        assert!(pages.next().await.unwrap().is_none() && pages.is_complete());
    }
    assert_eq!(client.list("openbao+kv1://legacy/").unwrap().after("b").all().await.unwrap(), all[2..]);

    let to = "openbao+kv2://secret/app";
    let copied = client.copy(APP, to, false).await.unwrap();
    assert_eq!((copied.source_version, copied.new_version), (0, 1));
    assert_eq!(client.read(to).await.unwrap().expose(), &value());
    assert_error(client.copy(APP, to, false).await, Code::CasConflict, &["overwrite"]);
    assert_eq!(client.copy(APP, to, true).await.unwrap().new_version, 2);
}

async fn namespace(server: AnyServer) {
    let outside = server.builder("root").allowed_mounts(MOUNTS).build().unwrap();
    post(&outside, "sys/namespaces/tenant", json!({})).await;
    let inside = server.builder("root").allowed_mounts(MOUNTS).namespace("tenant").build().unwrap();
    fill(&inside).await;
    for (client, folder) in [(&inside, "legacy/team/"), (&outside, "tenant/legacy/team/")] {
        assert_eq!(client.read(format!("openbao+kv1://{folder}app")).await.unwrap().expose(), &value());
        assert_eq!(names(client, folder).await.unwrap(), ["app"]);
    }
    assert_error(outside.read(APP).await, Code::MountNotFound, &["legacy"]);
}

async fn narrow_token(server: AnyServer) {
    let tenant = root(&server).await.settings().tenant().clone();
    let client =
        server.limited(r#"path "legacy/team/*" { capabilities = ["read", "list"] }"#).await.with_tenant(tenant);
    assert_eq!(client.read(APP).await.unwrap().expose(), &value());
    assert_eq!(names(&client, "legacy/team/").await.unwrap(), ["app"]);
    assert_error(client.read("openbao+kv1://legacy/a").await, Code::PermissionDenied, &["legacy/a"]);
    assert_error(names(&client, "legacy/").await, Code::PermissionDenied, &["legacy"]);
    assert_error(client.read("openbao+kv1://secret/data/x").await, Code::MountNotFound, &["no policy allows"]);
}

async fn other_engines(server: AnyServer) {
    let client = root(&server).await;
    client.write("openbao+kv2://secret/x", value()).await.unwrap();
    post(&client, "sys/mounts/database", json!({"type": "database"})).await;
    assert_error(client.read("openbao+kv1://secret/data/x").await, Code::MountNotFound, &["secret is a mount"]);
    assert_error(names(&client, "secret/metadata/").await, Code::UnsupportedEngine, &["KVv2"]);
    assert_error(client.read("openbao+kv1://database/creds/app").await, Code::UnsupportedEngine, &["database"]);
}

on_each! { AnyServer::real() =>
    read_list_copy: kv1_is_read_listed_in_pages_and_copied
    namespace: kv1_in_namespace_is_found_by_setting_and_by_path
    narrow_token: kv1_needs_only_a_policy_for_its_folder
    other_engines: kv1_scheme_reaches_no_other_engine
}
