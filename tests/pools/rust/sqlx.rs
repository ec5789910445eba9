//! The driver for sqlx. `../README.md` describes the protocol.

use std::env::var;
use std::time::Duration;

use baokit::Client;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Error, Executor, PgPool};

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let kept = Client::from_env()?.keep(var("POOL_URI")?).await?;
    let timeout = Duration::from_secs(var("POOL_TIMEOUT")?.parse()?);
    let connect = || {
        let options = PgPoolOptions::new().max_connections(4).acquire_timeout(timeout);
        baokit_postgres::sqlx::connect(&kept, options, PgConnectOptions::new())
    };
    let mut pool = None;
    for line in std::io::stdin().lines() {
        // Unlike the other pools, this one connects when it is created, which may time out on a busy machine.
        let result = match pool.take() {
            Some(connected) => Ok(connected),
            None => connect().await,
        };
        match result {
            Ok(connected) => println!("{}", respond(pool.insert(connected), &line?).await),
            Err(error) => println!("error pool {error:?}"),
        }
    }
    if let Some(pool) = pool {
        pool.close().await;
    }
    kept.close().await;
    Ok(())
}

async fn respond(pool: &PgPool, command: &str) -> String {
    let connections = match async { Ok::<_, Error>([pool.acquire().await?, pool.acquire().await?]) }.await {
        Ok(connections) => connections,
        Err(error) => return format!("error pool {error:?}"),
    };
    let batch = async {
        let mut users: Vec<String> = Vec::new();
        for mut connection in connections {
            if command == "insert" {
                connection.execute("INSERT INTO items VALUES (2)").await?;
            }
            users.push(sqlx::query_scalar("SELECT session_user::text FROM items").fetch_one(&mut *connection).await?);
            if command == "reconnect" {
                connection.close().await?;
            }
        }
        Ok::<_, Error>(users.join(" "))
    };
    batch.await.map_or_else(|error| format!("error {error:?}"), |users| format!("ok {users}"))
}
