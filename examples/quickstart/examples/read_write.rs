//! Writes a secret, reads and changes its keys, and handles a missing secret.

use std::collections::HashMap;

use baokit::Client;
use serde_json::json;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;

    // Write all keys.
    let uri = "openbao+kv2://secret/app/db";
    client.write(uri, json!({"user": "app", "password": "one"})).await?;

    // Read one key, then all.
    println!("{}", client.read(format!("{uri}#password")).await?.expose_str()?); // prints one
    let keys: HashMap<String, String> = client.read(uri).await?.deserialize()?;
    println!("{:?}", keys.get("user")); // prints Some("app")

    // Change some keys.
    client.write(format!("{uri}#password"), "two").await?;
    client.patch(uri, json!({"password": "three", "host": "db.example.com"})).await?;
    println!("{}", client.read(format!("{uri}#user")).await?.expose_str()?); // prints app

    // Handle a missing secret.
    match client.read("openbao+kv2://secret/app/missing").await {
        Ok(secret) => println!("found version {}", secret.version()),
        Err(error) if error.is_not_found() => println!("no such secret"), // prints no such secret
        Err(error) => return Err(error),
    }

    Ok(())
}
