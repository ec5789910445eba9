//! Deletes and restores a secret, removes a key, and destroys versions.

use baokit::Client;
use serde_json::json;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;

    // Delete the newest version.
    let uri = "openbao+kv2://secret/app/api";
    client.write(uri, json!({"user": "app", "token": "one"})).await?;
    client.delete(uri).await?;
    if let Err(error) = client.read(uri).await {
        println!("{}", error.code()); // prints SECRET_DELETED
    }

    // Restore it.
    let newest = client.versions(uri).await?.current_version();
    client.undelete(uri, &[newest]).await?;
    println!("{}", client.read(format!("{uri}#token")).await?.expose_str()?); // prints one

    // Remove one key.
    client.patch(uri, json!({"token": null})).await?;
    println!("{}", client.read(uri).await?.expose()); // prints {"user":"app"}

    // Destroy one version.
    client.destroy(uri, &[1]).await?;
    let history = client.versions(uri).await?;
    let destroyed: Vec<bool> = history.versions().iter().map(|version| version.is_destroyed()).collect();
    println!("{destroyed:?}"); // prints [true, false]

    // Destroy the whole secret.
    client.kv2("secret").destroy_secret("app/api").await?;
    println!("{:?}", client.list("openbao+kv2://secret/app/")?.all().await?); // prints []

    Ok(())
}
