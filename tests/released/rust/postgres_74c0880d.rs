//! A program written against commit 74c0880d, for `connect_with`; never edited afterwards.
//! `tests/run released` starts its server.

#![allow(warnings, clippy::all)]

use baokit::Client;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection, PgPool};

#[tokio::test]
async fn sqlx_takes_a_hook_and_rejects_a_named_user() {
    let url = std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`");
    let client = Client::builder().url(url).token("root").allowed_mounts(["openbao+database:database"]).build();
    let kept = client.unwrap().keep("openbao+database://database/app").await.unwrap();
    let options: PgConnectOptions = "postgres://named-user@127.0.0.1:1/shop".parse().unwrap();
    let connect = baokit_postgres::sqlx::connect_with(&kept, PgPoolOptions::new(), options, |connection, metadata| {
        Box::pin(async move { Ok(metadata.idle_for.as_secs() < 60 || connection.ping().await.is_ok()) })
    });
    let pool: sqlx::Result<PgPool> = connect.await;
    assert!(matches!(pool, Err(sqlx::Error::Configuration(_))));
}
