//! Leases with unusual roles, in a namespace, and behind `bao proxy`.

use std::time::Duration;

use baokit::{ChangeReason, Client, Code, Credential};
use serde_json::json;

use crate::support::{MAY_LEASE, MAY_REVOKE, Servers, URI, until};

fn client(url: &str, credential: Credential) -> Client {
    Client::builder().url(url).credential(credential).allowed_mounts(["openbao+database:database"]).build().unwrap()
}

#[tokio::test]
async fn errors_of_the_database_and_its_connection_are_rejections() {
    let servers = Servers::start().await;
    let client = servers.client(&[MAY_LEASE], json!({})).await;
    servers.sql.batch_execute("CREATE ROLE weak LOGIN PASSWORD 'weak'").await.unwrap();
    for (change, cause) in [
        (json!({"username": "weak", "password": "weak"}), "privileges of OpenBao's database user"),
        (json!({"allowed_roles": "other"}), "allowed_roles"),
    ] {
        servers.post("database/config/db", change).await;
        let error = client.lease(URI).await.unwrap_err();
        assert!(error.code() == Code::RequestRejected && error.to_string().contains(cause), "{error}");
    }
}

#[tokio::test]
async fn unreachable_database_is_a_server_error() {
    let servers = Servers::start().await;
    let client = servers.client(&[MAY_LEASE], json!({})).await;
    let lease = client.lease(URI).await.unwrap().lease_id;
    let closed_port = baokit_openbao::free_address().unwrap();
    let config = json!({"connection_url": format!("postgresql://{closed_port}/postgres"), "verify_connection": false});
    servers.post("database/config/db", config).await;
    for error in [client.lease(URI).await.unwrap_err(), client.renew_lease(URI, &lease, None).await.unwrap_err()] {
        assert!(error.code() == Code::ServerError && error.to_string().contains("connect to the database"), "{error}");
    }
}

#[tokio::test]
async fn lease_outlives_the_period_of_a_proxys_token() {
    let servers = Servers::start().await;
    let proxy = servers.proxy(json!({"token_period": 30}), json!({})).await;
    let client = client(&proxy.url(), Credential::AutoAuth);
    let lease = client.lease(URI).await.unwrap().lease_id;
    // The proxy's own renewal isn't due yet.
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!(client.renew_lease(URI, &lease, None).await.unwrap().lease_duration > 18);
}

#[tokio::test]
async fn lease_of_a_namespace_in_the_path_is_renewed_and_revoked() {
    let servers = Servers::start().await;
    servers.post("sys/namespaces/team", json!({})).await;
    servers.mount_database("team/").await;
    let may_manage = r#"path "team/sys/leases/*" { capabilities = ["update"] }"#;
    let client = servers.client(&[&MAY_LEASE.replace("database/", "team/database/"), may_manage], json!({})).await;
    let uri = "openbao+database://team/database/app";

    let leased = client.lease(uri).await.unwrap();
    let renewed = client.renew_lease(uri, &leased.lease_id, Some(Duration::from_secs(90))).await.unwrap();
    assert_eq!(renewed.lease_duration, 90);
    let error = client.revoke_lease("openbao+database://team/database/other", &leased.lease_id).await.unwrap_err();
    assert_eq!(error.code(), Code::NotFound);
    client.keep(uri).await.unwrap().close_within(Duration::from_secs(30)).await;
    client.revoke_lease(uri, &leased.lease_id).await.unwrap();
    assert_eq!(servers.users().await, 0);
}

#[tokio::test]
async fn lease_is_bound_by_the_auto_auth_token_of_a_proxy() {
    let servers = Servers::start().await;
    let proxy = servers.proxy(json!({"token_ttl": 12, "token_max_ttl": 12}), json!({})).await;
    let client = client(&proxy.url(), Credential::AutoAuth);
    assert_eq!(client.lookup_self().await.unwrap().accessor(), "");
    assert!(client.lease(URI).await.unwrap().lease_duration <= 12);

    let kept = client.keep(URI).await.unwrap();
    let first = kept.current().unwrap();
    until(async || servers.log_in(&first).await.is_err()).await;
    let later = kept.catch_up().await.unwrap();
    assert_eq!(later.reason, ChangeReason::Expiring);
    servers.log_in(&later).await.unwrap();
}

#[tokio::test]
async fn caching_proxy_shares_neither_users_nor_tokens() {
    let servers = Servers::start().await;
    let proxy = servers.proxy(json!({"token_ttl": 3600}), json!({"cache": {}})).await;
    let [one, other] = [(); 2].map(|()| client(&proxy.url(), Credential::AutoAuth));
    let (first, second) = (one.keep(URI).await.unwrap(), other.keep(URI).await.unwrap());
    first.close_within(Duration::from_secs(30)).await;
    let rejected = second.current().unwrap();
    servers.log_in(&rejected).await.unwrap();

    until(async || second.refresh().await.unwrap().generation > 1).await;
    assert_ne!(second.current().unwrap().value, rejected.value);

    // A replayed renewal would hide a revocation that the proxy hasn't seen.
    let lease = one.lease(URI).await.unwrap().lease_id;
    one.renew_lease(URI, &lease, None).await.unwrap();
    servers.post("sys/leases/revoke", json!({"lease_id": lease, "sync": true})).await;
    assert_eq!(one.renew_lease(URI, &lease, None).await.unwrap_err().code(), Code::NotFound);

    let (id, secret) = servers.app_role(&[MAY_LEASE, MAY_REVOKE], json!({})).await;
    let [one, other] = [(); 2].map(|()| client(&proxy.url(), Credential::app_role(&*id, &*secret).unwrap()));
    assert_ne!(one.lookup_self().await.unwrap().accessor(), other.lookup_self().await.unwrap().accessor());
}
