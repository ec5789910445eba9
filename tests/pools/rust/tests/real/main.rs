//! Tests `keep` and the pools on real OpenBao and PostgreSQL. `tests/pools` adds load and leader kills.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers fail by panicking")]

mod ownership;
mod pools;
mod setups;
mod support;

use std::time::{Duration, Instant};

use baokit::ChangeReason;
use serde_json::json;
use support::{CREATION, MAY_LEASE, MAY_REVOKE, Servers, URI, has_warning, until};
use tokio::task::JoinSet;
use tokio_postgres::error::SqlState;

const REVOKE_ALL: &str = "sys/leases/revoke-prefix/database/creds/app";

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_users_share_one_lease_and_its_renewals() {
    let servers = Servers::start().await;
    servers.sql.batch_execute("CREATE TABLE creations (); CREATE TABLE renewals ()").await.unwrap();
    let renewal = r#"ALTER ROLE "{{name}}" VALID UNTIL '{{expiration}}'"#;
    let role = json!({
        "default_ttl": "12s",
        "creation_statements": [CREATION, "INSERT INTO creations DEFAULT VALUES"],
        "renew_statements": [renewal, "INSERT INTO renewals DEFAULT VALUES"],
    });
    servers.change_role(role).await;
    let client = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await;

    let start = Instant::now();
    let users = (0..1000).map(|_| client.clone()).map(|client| async move { client.keep(URI).await.unwrap() });
    let handles = users.collect::<JoinSet<_>>().join_all().await;
    until(async || {
        assert!(handles.iter().all(|handle| handle.current().unwrap().generation == 1));
        servers.count("renewals").await >= 2
    })
    .await;
    let renewals = servers.count("renewals").await.unsigned_abs();
    // A renewal is due after two thirds of the TTL, less some jitter.
    assert!(renewals <= start.elapsed().as_secs() / 7, "{renewals} renewals in {:?}", start.elapsed());
    assert_eq!(servers.count("creations").await, 1);

    let (last, others) = handles.split_last().unwrap();
    for handle in others {
        handle.close().await;
    }
    assert_eq!(servers.users().await, 1);
    last.close().await;
    assert_eq!(servers.users().await, 0);
}

#[tokio::test]
async fn lease_is_replaced_before_its_batch_token_expires() {
    let servers = Servers::start().await;
    let client = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({"token_type": "batch", "token_ttl": 12})).await;
    let kept = client.keep(URI).await.unwrap();
    let first = kept.current().unwrap();

    until(async || kept.current().unwrap().generation > 1).await;
    assert_eq!(kept.current().unwrap().reason, ChangeReason::Expiring);
    servers.log_in(&first).await.unwrap();

    until(async || servers.log_in(&first).await.is_err()).await;
    servers.log_in(&kept.current().unwrap()).await.unwrap();
    kept.close().await;
    assert_eq!(servers.users().await, 0);
}

#[tokio::test]
async fn static_role_follows_scheduled_and_manual_rotations() {
    let servers = Servers::start().await;
    servers.sql.batch_execute("CREATE ROLE fixed LOGIN").await.unwrap();
    let role = |period| json!({"db_name": "db", "username": "fixed", "rotation_period": period});
    servers.post("database/static-roles/fixed", role("5s")).await;
    let client =
        servers.client(&[r#"path "database/static-creds/fixed" { capabilities = ["read"] }"#], json!({})).await;
    let kept = client.keep("openbao+database://database/static-creds/fixed").await.unwrap();
    let first = kept.current().unwrap();

    until(async || kept.current().is_ok_and(|value| value.generation > 1)).await;
    servers.post("database/static-roles/fixed", role("1h")).await;
    let second = kept.current().unwrap();
    assert_eq!(second.reason, ChangeReason::Updated);
    assert_eq!(servers.log_in(&first).await.unwrap_err().code(), Some(&SqlState::INVALID_PASSWORD));
    servers.log_in(&second).await.unwrap();

    servers.post("database/rotate-role/fixed", json!({})).await;
    servers.pool(&kept).get().await.unwrap().batch_execute("SELECT 1").await.unwrap();
    assert!(kept.current().unwrap().generation > second.generation);
}

#[tokio::test]
async fn close_without_permission_warns_and_leaves_the_user() {
    let servers = Servers::start().await;

    servers.client(&[MAY_LEASE], json!({})).await.keep(URI).await.unwrap().close().await;

    assert_eq!(servers.users().await, 1);
    assert!(has_warning("LEASE_NOT_REVOKED", "PERMISSION_DENIED"));
}

#[tokio::test]
async fn owned_table_blocks_revocation() {
    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    let connection = servers.log_in(&kept.current().unwrap()).await.unwrap();
    connection.batch_execute("CREATE TABLE orders ()").await.unwrap();

    for statements in [json!([support::REVOCATION]), json!([])] {
        servers.change_role(json!({"revocation_statements": statements})).await;
        let error = servers.try_post(REVOKE_ALL, json!({})).await.unwrap_err();
        assert!(error.to_string().contains("owns objects"), "{error}");
        servers.log_in(&kept.current().unwrap()).await.unwrap();
    }
    kept.close_within(Duration::from_secs(30)).await;
    assert!(has_warning("LEASE_NOT_REVOKED", "owns objects"));
}

#[tokio::test]
async fn set_role_lets_a_migrating_user_be_revoked() {
    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE], json!({})).await.keep(URI).await.unwrap();
    let migration = servers.log_in(&kept.current().unwrap()).await.unwrap();
    let other = servers.log_in(&kept.current().unwrap()).await.unwrap();
    migration.batch_execute("SET ROLE app; CREATE TABLE orders ()").await.unwrap();
    other.batch_execute("SELECT FROM orders").await.unwrap();

    servers.post(REVOKE_ALL, json!({})).await;

    assert_eq!(servers.users().await, 0);
    assert_eq!(servers.count("pg_tables WHERE tablename = 'orders' AND tableowner = 'app'").await, 1);
    let denial = other.batch_execute("SELECT FROM orders").await.unwrap_err();
    assert_eq!(denial.code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE));
    // A session that has switched roles keeps that role's privileges, so use `SET ROLE` for migrations only.
    migration.batch_execute("SELECT FROM orders").await.unwrap();
    // The pool's check detects the revocation in both.
    for connection in [migration, other] {
        let error = connection.batch_execute("SELECT session_user").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::UNDEFINED_OBJECT));
    }
}
