//! `openbao+lease` on the real RabbitMQ engine. Only the broker's management API is a mock.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::{Method, StatusCode, Uri};
use baokit::{Client, Code};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::support::{AnyServer, CANARY, assert_error, serve};

const ROLE: &str = "openbao+lease://rabbitmq/app";
const PATIENCE: Duration = Duration::from_secs(60);

async fn post(client: &Client, path: &str, body: Value) {
    client.request("POST", path, Some(body.into())).await.unwrap_or_else(|error| panic!("{path}: {error}"));
}

/// Starts a broker that only keeps a list of its users. Returns its URL and that list.
async fn broker() -> (String, Arc<Mutex<BTreeSet<String>>>) {
    let users = Arc::new(Mutex::new(BTreeSet::new()));
    let shared = users.clone();
    let handle = move |method: Method, uri: Uri| {
        let (mut users, name) = (shared.lock().unwrap(), uri.path().strip_prefix("/api/users/").unwrap());
        let _ = if method == Method::PUT { users.insert(name.to_owned()) } else { users.remove(name) };
        std::future::ready(StatusCode::NO_CONTENT)
    };
    (serve(Router::new().fallback(handle)).await, users)
}

#[tokio::test]
async fn rabbitmq_user_is_replaced_at_max_ttl_and_revoked() {
    let server = AnyServer::real().next().unwrap();
    let client = server.builder("root").allowed_mounts(["openbao+lease:rabbitmq"]).build().unwrap();
    let (url, users) = broker().await;
    post(&client, "sys/mounts/rabbitmq", json!({"type": "rabbitmq"})).await;
    let connection = json!({"connection_uri": url, "username": "a", "password": "b", "verify_connection": false});
    post(&client, "rabbitmq/config/connection", connection).await;
    post(&client, "rabbitmq/roles/app", json!({"tags": "management"})).await;

    post(&client, "rabbitmq/config/lease", json!({"ttl": 600, "max_ttl": 600})).await;
    let lease = client.lease(ROLE).await.unwrap();
    assert!(users.lock().unwrap().contains(lease.value.expose()["username"].as_str().unwrap()));
    assert!(client.renew_lease(ROLE, &lease.lease_id, None).await.unwrap().lease_duration > 0);
    client.revoke_lease(ROLE, &lease.lease_id).await.unwrap();
    assert!(client.lease("openbao+lease://rabbitmq/none").await.is_err());

    post(&client, "rabbitmq/config/lease", json!({"ttl": 4, "max_ttl": 6})).await;
    let kept = client.keep(ROLE).await.unwrap();
    let first = kept.current().unwrap();
    let second = timeout(PATIENCE, kept.next_change(first.generation)).await.unwrap().unwrap();
    assert_ne!(first.expose_field("username").unwrap(), second.expose_field("username").unwrap());
    assert!(users.lock().unwrap().contains(second.expose_field("username").unwrap()));
    kept.close().await;
    let all_revoked = async {
        while !users.lock().unwrap().is_empty() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, all_revoked).await.unwrap();
}

#[tokio::test]
async fn lease_scheme_never_returns_a_kv_secret() {
    let server = AnyServer::real().next().unwrap();
    let mounts = ["openbao+lease:legacy", "openbao+lease:secret/data"];
    let client = server.builder("root").allowed_mounts(mounts).build().unwrap();
    post(&client, "sys/mounts/legacy", json!({"type": "kv"})).await;
    for mount in ["legacy", "secret/data"] {
        post(&client, &format!("{mount}/creds/app"), json!({"data": {"password": CANARY}})).await;
        let role = format!("openbao+lease://{mount}/app");
        assert_error(client.lease(&role).await, Code::MalformedAnswer, &[&role]);
        assert_error(client.keep(&role).await, Code::MalformedAnswer, &[&role]);
    }
}
