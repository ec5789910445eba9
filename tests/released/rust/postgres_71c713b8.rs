//! Programs written against commit 71c713b8, for `baokit-postgres`; never edited afterwards.
//! `tests/run released` starts their server. A listener that reads one startup message takes PostgreSQL's place.

#![allow(warnings, clippy::all)]

use std::time::Duration;

use baokit::{Client, Code, Kept};
use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Config, ConfigConnectImpl, Pool};
use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);

/// Returns a credential, a listener, and a database URL with the listener's address.
async fn start() -> (Kept, TcpListener, String) {
    let url = std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`");
    let client = Client::builder().url(url).token("root").allowed_mounts(["openbao+database:database"]).build();
    let kept = client.unwrap().keep("openbao+database://database/app").await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let database = format!("postgres://{}/shop?sslmode=disable", listener.local_addr().unwrap());
    (kept, listener, database)
}

/// Drives `connect` until it has sent its startup message, which must name the credential's user.
async fn assert_logs_in(kept: &Kept, listener: &TcpListener, connect: impl Future) {
    let startup = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut message = vec![0; stream.read_u32().await.unwrap() as usize - 4];
        stream.read_exact(&mut message).await.unwrap();
        String::from_utf8_lossy(&message).into_owned()
    };
    let message = tokio::select! {
        message = timeout(LIMIT, startup) => message.unwrap(),
        _ = connect => panic!("the pool didn't wait for the database"),
    };
    assert!(message.contains(&format!("user\0{}\0", kept.current().unwrap().expose_field("username").unwrap())));
}

#[tokio::test]
async fn deadpool_logs_in_with_the_kept_user() {
    let (kept, listener, url) = start().await;
    let config = Config { url: Some(url), ..Config::new() };
    let pool: Pool = baokit_postgres::deadpool::create_pool(&kept, &config, NoTls).unwrap();
    assert_logs_in(&kept, &listener, pool.get()).await;

    let connect = ConfigConnectImpl { tls: NoTls };
    let pool = baokit_postgres::deadpool::create_pool_with(&kept, &config, connect, |it| it.max_size(3)).unwrap();
    assert_eq!(pool.status().max_size, 3);
    assert_logs_in(&kept, &listener, pool.get()).await;

    let named = Config { user: Some("app".to_owned()), ..config };
    assert_eq!(baokit_postgres::deadpool::create_pool(&kept, &named, NoTls).unwrap_err().code(), Code::InvalidSetting);
}

#[tokio::test]
async fn sqlx_logs_in_with_the_kept_user() {
    let (kept, listener, url) = start().await;
    let options: PgConnectOptions = url.parse().unwrap();
    assert_logs_in(&kept, &listener, baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), options.clone()))
        .await;

    let named: sqlx::Result<PgPool> =
        baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), options.username("named-user")).await;
    assert!(matches!(named, Err(sqlx::Error::Configuration(_))));
}
