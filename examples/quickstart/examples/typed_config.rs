//! Loads a secret into a struct, and replaces the struct after each change.

use baokit::{Client, Kept, Redacted};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::watch;

const URI: &str = "openbao+kv2://secret/app/config";

#[derive(Deserialize)]
struct Config {
    workers: u16,
    api_token: Redacted,
}

/// Returns the newest valid configuration. Fails once the secret is deleted, or the token has lost access to it.
fn current<'a>(kept: &Kept, config: &'a watch::Receiver<Config>) -> baokit::Result<watch::Ref<'a, Config>> {
    kept.current()?;
    Ok(config.borrow())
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

    println!("{} workers", current(&kept, &config)?.workers); // prints 2 workers

    // Stands in for another process. `refresh` reads its change now, instead of at the next poll.
    client.patch(URI, json!({"workers": 8, "api_token": "two"})).await?;
    kept.refresh().await?;

    config.changed().await?;
    println!("{} workers", current(&kept, &config)?.workers); // prints 8 workers
    println!("{}", current(&kept, &config)?.api_token.expose_str()?); // prints two

    client.delete(URI).await?;
    let _ = kept.refresh().await;
    if let Err(error) = current(&kept, &config) {
        println!("{}", error.code()); // prints SECRET_DELETED
    }

    kept.close().await;
    Ok(())
}
