//! Control groups, which defer a request until another entity has approved it.

use baokit::sys::MountConfig;
use baokit::{Client, Code, Credential, ReadOptions};
use serde_json::{Value, json};

use crate::support::{AnyServer, CANARY, assert_error};

const APP: &str = "openbao+kv2://secret/app";

const CONTROL_GROUP: &str = r#"control_group = {
    ttl = "1h"
    factor "ops" {
        controlled_capabilities = ["create", "read", "update"]
        identity {
            group_names = ["ops"]
            approvals   = 1
        }
    }
}"#;

async fn post(client: &Client, path: &str, body: Value) {
    client.request("POST", path, Some(body.into())).await.unwrap();
}

/// Returns a client for a new user with this policy, and the ID of its entity.
async fn user(server: &AnyServer, name: &str, policy: &str) -> (Client, Value) {
    let root = server.root();
    root.sys().put_policy(name, policy).await.unwrap();
    post(&root, &format!("auth/userpass/users/{name}"), json!({"password": "password", "token_policies": name})).await;
    let builder = Client::builder().url(server.url()).allowed_mounts(["secret"]);
    let client = builder.credential(Credential::user_pass(name, "password").unwrap()).build().unwrap();
    let token = client.request("GET", "auth/token/lookup-self", None).await.unwrap();
    (client, token.expose()["data"]["entity_id"].clone())
}

#[tokio::test]
async fn deferred_request_is_reported_once_and_executed_after_its_approval() {
    let server = AnyServer::real().next().unwrap();
    let root = server.root();
    for method in ["userpass", "approle"] {
        root.sys().enable_auth(method, &MountConfig::new(method)).await.unwrap();
    }
    root.write(APP, json!({"key": CANARY})).await.unwrap();
    let capabilities = r#"capabilities = ["create", "read", "update"]"#;
    let paths = ["secret/destroy/*", "secret/data/*", "sys/policies/acl/*", "auth/approle/*"];
    let policy = paths.map(|path| format!("path \"{path}\" {{\n{capabilities}\n{CONTROL_GROUP}\n}}")).join("\n");
    let (requester, _) = user(&server, "requester", &policy).await;
    let (approver, id) = user(&server, "approver", r#"path "sys/control-group/*" { capabilities = ["update"] }"#).await;
    post(&root, "identity/group", json!({"name": "ops", "member_entity_ids": [id]})).await;
    let tokens = async || root.sys().token_accessors().await.unwrap().len();
    let before = tokens().await;

    let roles = requester.sys().app_role("approle").unwrap();
    assert_error(roles.destroy_secret_id("app", CANARY).await, Code::ApprovalRequired, &["auth/approle/role/app"]);
    assert_error(requester.sys().put_policy("new", "# none").await, Code::ApprovalRequired, &["accessor"]);
    assert_error(requester.read(APP).await, Code::ApprovalRequired, &["secret/data/app"]);
    assert_error(requester.read_with(APP, ReadOptions::new().strong()).await, Code::ApprovalRequired, &["data/app"]);
    let error = requester.destroy(APP, &[1]).await.unwrap_err();
    assert_eq!(tokens().await - before, 5, "each call files one request");

    let approval = error.approval().unwrap();
    let output = format!("{error} {error:?} {approval:?}");
    assert!(output.contains(&approval.accessor) && !output.contains(approval.token.expose_str().unwrap()), "{output}");
    assert_eq!(root.read(APP).await.unwrap().version(), 1);
    post(&approver, "sys/control-group/authorize", json!({"accessor": approval.accessor})).await;
    requester.sys().unwrap(approval.token).await.unwrap();
    assert_error(root.read(APP).await, Code::SecretDestroyed, &[]);

    assert_error(requester.write(APP, json!({"key": "new"})).await, Code::ApprovalRequired, &["the read before"]);
    root.sys().put_policy("requester", &policy.replace(r#"ttl = "1h""#, "")).await.unwrap();
    assert_error(requester.sys().put_policy("new", "# none").await, Code::ApprovalRequired, &["without a ttl"]);
}

/// Returns a client whose control group on `secret/*` concerns only `capability`.
async fn controlled(server: &AnyServer, capability: &str, has_ttl: bool) -> Client {
    let group = CONTROL_GROUP.replace(r#""create", "read", "update""#, &format!("\"{capability}\""));
    let group = if has_ttl { group } else { group.replace(r#"ttl = "1h""#, "") };
    let capabilities = r#"capabilities = ["create", "read", "update", "delete", "list"]"#;
    user(server, capability, &format!("path \"secret/*\" {{\n{capabilities}\n{group}\n}}")).await.0
}

#[tokio::test]
async fn control_group_affects_only_its_capability_and_never_looks_like_success() {
    let server = AnyServer::real().next().unwrap();
    let root = server.root();
    root.sys().enable_auth("userpass", &MountConfig::new("userpass")).await.unwrap();
    root.write(APP, json!({"key": CANARY})).await.unwrap();

    let client = controlled(&server, "delete", true).await;
    assert_eq!(client.read_with(APP, ReadOptions::new().strong()).await.unwrap().expose()["key"], CANARY);
    client.metadata_with(APP, ReadOptions::new().strong()).await.unwrap();
    client.copy(APP, format!("{APP}-copy"), false).await.unwrap();
    assert_error(client.delete(APP).await, Code::ApprovalRequired, &["accessor"]);
    assert_eq!(client.list("openbao+kv2://secret/none/").unwrap().next().await.unwrap(), None);

    let (client, folder) = (controlled(&server, "list", false).await, "openbao+kv2://secret/");
    assert_error(client.list(folder).unwrap().next().await, Code::ApprovalRequired, &["without a ttl"]);
    assert_error(client.search(folder, "app").await, Code::ApprovalRequired, &["without a ttl"]);

    let client = controlled(&server, "update", false).await;
    assert_error(client.write(APP, json!({"key": "new"})).await, Code::ApprovalRequired, &["without a ttl"]);

    let client = controlled(&server, "read", false).await;
    assert_error(client.read(APP).await, Code::ApprovalRequired, &["without a ttl"]);
}
