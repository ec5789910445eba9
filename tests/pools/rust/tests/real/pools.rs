//! What `baokit-postgres` does beyond the scenarios that all pools share.

use std::error::Error as _;

use baokit::Code;
use deadpool_postgres::Config;
use serde_json::json;
use tokio_postgres::NoTls;

use crate::REVOKE_ALL;
use crate::support::{MAY_LEASE, MAY_REVOKE, Servers, URI};

const USER: &str = "SELECT session_user::text";

#[tokio::test]
async fn deadpool_survives_a_revocation_and_reports_a_closed_handle() {
    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    for url in ["postgres://app@localhost/shop", "postgres://localhost/shop?password=static"] {
        let config = Config { url: Some(url.to_owned()), ..Config::new() };
        let error = baokit_postgres::deadpool::create_pool(&kept, &config, NoTls).unwrap_err();
        assert_eq!(error.code(), Code::InvalidSetting);
    }
    let pool = servers.pool(&kept);
    let user = async || pool.get().await.unwrap().query_one(USER, &[]).await.unwrap().get::<_, String>(0);
    let first = user().await;

    servers.revoke_after_a_second(REVOKE_ALL).await;
    assert_ne!(user().await, first);

    kept.close().await;
    let error = pool.get().await.unwrap_err();
    let causes: Vec<_> = std::iter::successors(error.source(), |&it| it.source()).map(ToString::to_string).collect();
    assert!(causes.iter().any(|cause| cause.starts_with("CLIENT_CLOSED")), "{causes:?}");
}

#[tokio::test]
async fn sqlx_survives_revocations_and_closes_with_its_handle() {
    use baokit_postgres::sqlx::connect;
    use sqlx::postgres::PgPoolOptions;

    use crate::support::until;

    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    let with_user = connect(&kept, PgPoolOptions::new(), "postgres://static@localhost/shop".parse().unwrap()).await;
    assert!(with_user.unwrap_err().to_string().contains("INVALID_SETTING"));
    let pool = connect(&kept, PgPoolOptions::new(), servers.url().parse().unwrap()).await.unwrap();
    let user = async || sqlx::query_scalar::<_, String>(USER).fetch_one(&pool).await.unwrap();
    let first = user().await;

    servers.revoke_after_a_second(REVOKE_ALL).await;
    assert_ne!(user().await, first);

    // Without an idle connection, only the background task can notice it.
    let mut in_use = Vec::new();
    while in_use.len() < pool.options().get_max_connections() as usize {
        in_use.push(pool.acquire().await.unwrap());
    }
    servers.revoke_after_a_second(REVOKE_ALL).await;
    in_use.pop().unwrap().close().await.unwrap();
    until(async || pool.num_idle() == 1).await;
    assert_eq!(user().await, kept.current().unwrap().expose_field("username").unwrap());

    kept.close().await;
    until(async || pool.is_closed()).await;
    drop(in_use);
    until(async || pool.size() == 0).await;
}

#[tokio::test]
async fn full_sqlx_pool_notices_a_rejected_login() {
    use sqlx::postgres::PgPoolOptions;

    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    let options = PgPoolOptions::new().max_connections(1);
    let pool = baokit_postgres::sqlx::connect(&kept, options, servers.url().parse().unwrap()).await.unwrap();
    // Under load, logins that fail occupy the slots in the same way, and never reach a hook.
    let _only_slot = pool.acquire().await.unwrap();
    let first = pool.connect_options().get_username().to_owned();

    servers.revoke_after_a_second(REVOKE_ALL).await;
    crate::support::until(async || pool.connect_options().get_username() != first).await;
}

#[tokio::test]
async fn sqlx_pool_with_an_idle_connection_notices_a_rotation() {
    use std::time::Duration;

    use sqlx::postgres::PgPoolOptions;

    let servers = Servers::start().await;
    servers.sql.batch_execute("CREATE ROLE fixed LOGIN").await.unwrap();
    let role = json!({"db_name": "db", "username": "fixed", "rotation_period": "1h"});
    servers.post("database/static-roles/fixed", role).await;
    let policy = r#"path "database/static-creds/fixed" { capabilities = ["read"] }"#;
    let client = servers.client(&[policy], json!({})).await;
    let kept = client.keep("openbao+database://database/static-creds/fixed").await.unwrap();
    let pool = baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), servers.url().parse().unwrap()).await;
    let pool = pool.unwrap();
    servers.revoke_after_a_second("database/rotate-role/fixed").await;

    // Maintenance almost never sees the pool without an idle connection. Five seconds allow 25 attempts.
    let mut taken = Vec::new();
    for _ in 0..25 {
        while taken.len() < 4
            && let Ok(connection) = pool.acquire().await
        {
            taken.push(connection);
        }
        if taken.len() == 4 {
            break;
        }
        taken.clear();
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(taken.len(), 4, "logins still fail");
}

#[tokio::test]
async fn sqlx_pool_with_an_idle_connection_survives_a_freeze() {
    use std::time::Duration;

    use sqlx::postgres::PgPoolOptions;

    let servers = Servers::start().await;
    servers.change_role(json!({"default_ttl": "12s", "max_ttl": "12s"})).await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    let pool = baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), servers.url().parse().unwrap()).await;
    let pool = pool.unwrap();
    crate::support::until(async || pool.num_idle() > 0).await;
    let expired = pool.connect_options().get_username().to_owned();

    // The runtime has one thread, so this also stops the pool's maintenance and the renewal.
    std::thread::sleep(Duration::from_secs(14));

    for mut connection in [pool.acquire().await.unwrap(), pool.acquire().await.unwrap()] {
        assert_ne!(sqlx::query_scalar::<_, String>(USER).fetch_one(&mut *connection).await.unwrap(), expired);
    }
}

#[tokio::test]
async fn sqlx_runs_the_applications_hook() {
    use sqlx::Executor;
    use sqlx::postgres::PgPoolOptions;

    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE], json!({})).await.keep(URI).await.unwrap();
    let (limits, options) = (PgPoolOptions::new().max_connections(1), servers.url().parse().unwrap());
    let pool = baokit_postgres::sqlx::connect_with(&kept, limits, options, |connection, _| {
        Box::pin(async move { connection.execute("SET app.tenant = 'none'").await.map(|_| true) })
    });
    let pool = pool.await.unwrap();
    pool.execute("SET app.tenant = 'acme'").await.unwrap();
    assert_eq!(sqlx::query_scalar::<_, String>("SHOW app.tenant").fetch_one(&pool).await.unwrap(), "none");
}

#[tokio::test]
async fn sqlx_waits_for_a_database_that_is_starting() {
    use sqlx::postgres::PgPoolOptions;
    use tokio::net::{TcpSocket, TcpStream};

    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE], json!({})).await.keep(URI).await.unwrap();
    // The port refuses connections until it listens.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (url, port) = (format!("postgres://{}/postgres", socket.local_addr().unwrap()), servers.port());
    tokio::spawn(async move {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let listener = socket.listen(16).unwrap();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), url.parse().unwrap()).await.unwrap();
}
