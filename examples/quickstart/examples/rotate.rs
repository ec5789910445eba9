//! Rotates a password to a given value.

use baokit::Client;
use serde_json::json;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;
    client.write("openbao+kv2://secret/app/db", json!({"user": "app", "password": "old"})).await?;
    let change = client.rotate("openbao+kv2://secret/app/db#password", "new").await?;
    println!("{} {}", change.old_version, change.new_version); // prints 1 2
    println!("{}", client.read("openbao+kv2://secret/app/db#user").await?.expose_str()?); // prints app
    Ok(())
}
