//! Keeps a secret up to date, and reacts to each change.

use std::time::Duration;

use baokit::{Client, ReadOptions};

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;
    client.write("openbao+kv2://secret/app/api#token", "one").await?;

    // Keep the current value in memory.
    let kept = client.keep("openbao+kv2://secret/app/api").await?;
    println!("{}", kept.current()?.expose_field("token")?); // prints one
    kept.close().await;

    // React to each change.
    let uri = "openbao+kv2://secret/app/api";
    let mut watch = client.watch(uri)?.every(Duration::from_secs(1));
    loop {
        let change = watch.next_change().await?;
        if change.is_deleted {
            break;
        }
        let token = client.read_with(format!("{uri}#token"), ReadOptions::new().min_version(change.version)).await?;
        println!("reloading {}", token.expose_str()?); // prints reloading one
        change_elsewhere(&client, change.version).await?;
    }

    Ok(())
}

/// Stands in for another process, which replaces the secret and then deletes it.
async fn change_elsewhere(client: &Client, seen: u64) -> baokit::Result<()> {
    if seen == 1 {
        client.write("openbao+kv2://secret/app/api#token", "two").await?;
    } else {
        client.delete("openbao+kv2://secret/app/api").await?;
    }
    Ok(())
}
