//! The driver for deadpool-postgres. `../README.md` describes the protocol.

use std::env::var;
use std::error::Error;
use std::time::Duration;

use baokit::Client;
use deadpool_postgres::{Config, Object, Pool, PoolConfig, PoolError};
use tokio_postgres::NoTls;

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let mut limits = PoolConfig::new(4);
    limits.timeouts.create = Some(Duration::from_secs(var("POOL_TIMEOUT")?.parse()?));
    let url = format!("postgres://{}:{}/{}", var("PGHOST")?, var("PGPORT")?, var("PGDATABASE")?);
    let client = Client::from_env()?;
    let kept = client.keep(var("POOL_URI")?).await?;
    let config = Config { url: Some(url), pool: Some(limits), ..Config::new() };
    let pool = baokit_postgres::deadpool::create_pool(&kept, &config, NoTls)?;
    for line in std::io::stdin().lines() {
        match batch(&pool, &line?).await {
            Ok(users) => println!("ok {}", users.join(" ")),
            Err(error) if error.is::<PoolError>() => println!("error pool {error:?}"),
            Err(error) => println!("error {error:?}"),
        }
    }
    pool.close();
    kept.close().await;
    Ok(())
}

async fn batch(pool: &Pool, command: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let mut users = Vec::new();
    for connection in [pool.get().await?, pool.get().await?] {
        if command == "insert" {
            connection.batch_execute("INSERT INTO items VALUES (2)").await?;
        }
        users.push(connection.query_one("SELECT session_user::text FROM items", &[]).await?.get(0));
        if command == "reconnect" {
            drop(Object::take(connection));
        }
    }
    Ok(users)
}
