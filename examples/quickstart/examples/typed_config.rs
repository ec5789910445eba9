//! Loads a secret into a struct, and replaces the struct after each change.

use baokit::{Client, Redacted};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::watch;

const URI: &str = "openbao+kv2://secret/app/config";

#[derive(Deserialize)]
struct Config {
    workers: u16,
    api_token: Redacted,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;
    client.write(URI, json!({"workers": 2, "api_token": "one"})).await?;

    let kept = client.keep(URI).await?;
    let first = kept.current()?;
    let (sender, mut config) = watch::channel(first.deserialize::<Config>()?);

    let updates = kept.clone();
    tokio::spawn(async move {
        let mut seen = first.generation;
        while let Ok(next) = updates.next_change(seen).await {
            seen = next.generation;
            match next.deserialize::<Config>() {
                Ok(new) => {
                    sender.send_replace(new);
                }
                Err(error) => eprintln!("keeping the previous configuration: {error}"),
            }
        }
    });

    println!("{} workers", config.borrow().workers); // prints 2 workers

    // Stands in for another process. `refresh` reads its change now, instead of at the next poll.
    client.patch(URI, json!({"workers": 8, "api_token": "two"})).await?;
    kept.refresh().await?;

    config.changed().await?;
    println!("{} workers", config.borrow().workers); // prints 8 workers
    println!("{}", config.borrow().api_token.expose_str()?); // prints two

    kept.close().await;
    Ok(())
}
