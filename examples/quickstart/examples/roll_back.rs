//! Lists a secret's versions, reads an old one, and rolls back to it.

use baokit::{Client, MetadataChange};
use serde_json::json;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;

    // Write two versions, and list them.
    let uri = "openbao+kv2://secret/app/api";
    client.write(uri, json!({"token": "one"})).await?;
    client.write(uri, json!({"token": "two"})).await?;
    let history = client.versions(uri).await?;
    for version in history.versions() {
        println!("{} {}", version.version(), version.created_time());
    }
    println!("{}", history.current_version()); // prints 2

    // Read an old version.
    println!("{}", client.read(format!("{uri}#token?version=1")).await?.expose_str()?); // prints one

    // Roll back.
    let old = client.read(format!("{uri}?version=1")).await?;
    println!("{}", client.write(uri, old).await?.new_version); // prints 3
    println!("{}", client.read(format!("{uri}#token")).await?.expose_str()?); // prints one

    // Keep more versions.
    client.kv2("secret").patch_metadata("app/api", MetadataChange::new().max_versions(50)).await?;
    println!("{}", client.metadata(uri).await?.max_versions()); // prints 50

    Ok(())
}
