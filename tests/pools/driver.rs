//! The driver for the pool in `examples/pool-postgres`. `README.md` describes the protocol.

use std::env::var;
use std::time::Duration;

use baokit::Client;
use deadpool::managed::{Object, PoolError};
use pool_postgres::{Connector, Error, Pool, spawn_maintenance};
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_postgres::Config;

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<(), Error> {
    let credential = Client::from_env()?.keep(var("POOL_URI")?).await?;
    let limit = Duration::from_secs(var("POOL_TIMEOUT")?.parse()?);
    let mut config = Config::new();
    config.host(var("PGHOST")?).port(var("PGPORT")?.parse()?).dbname(var("PGDATABASE")?);
    let pool = Pool::builder(Connector::new(credential.clone(), config)).max_size(4).build()?;
    spawn_maintenance(&pool);
    for line in std::io::stdin().lines() {
        match batch(&pool, &line?, limit).await {
            Ok(users) => println!("ok {}", users.join(" ")),
            Err(error) if error.is::<Elapsed>() || error.is::<tokio_postgres::Error>() => {
                println!("error pool {error:?}");
            }
            Err(error) => println!("error {error:?}"),
        }
    }
    pool.close();
    credential.close().await;
    Ok(())
}

async fn batch(pool: &Pool, command: &str, limit: Duration) -> Result<Vec<String>, Error> {
    let mut users = Vec::new();
    for connection in [check_out(pool, limit).await?, check_out(pool, limit).await?] {
        if command == "insert" {
            connection.client.batch_execute("INSERT INTO items VALUES (2)").await?;
        }
        users.push(connection.client.query_one("SELECT session_user::text FROM items", &[]).await?.get(0));
        if command == "reconnect" {
            drop(Object::take(connection));
        }
    }
    Ok(users)
}

async fn check_out(pool: &Pool, limit: Duration) -> Result<Object<Connector>, Error> {
    timeout(limit, pool.get()).await?.map_err(|error| match error {
        PoolError::Backend(error) => error,
        other => other.to_string().into(),
    })
}
