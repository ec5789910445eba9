//! Lists, searches and moves secrets.

use baokit::{Client, uri};
use serde_json::json;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["secret"]).build()?;
    client.write("openbao+kv2://secret/app/api#token", "one").await?;
    client.write("openbao+kv2://secret/app/db/main#password", "two").await?;

    // List one folder.
    println!("{:?}", client.list("openbao+kv2://secret/app/")?.all().await?); // prints ["api", "db/"]

    // List its subfolders too.
    println!("{:?}", client.kv2("secret").scan("app/").await?.keys); // prints ["api", "db/main"]

    // Join a listed name to its folder: if appended, "db#2" would be the key "2" of "db".
    let folder = "openbao+kv2://secret/odd/";
    client.write(uri::join(folder, "db#2", None)?, json!({"user": "app"})).await?;
    for name in client.list(folder)?.all().await? {
        if !name.ends_with('/') {
            println!("{name} {}", client.read(uri::join(folder, &name, None)?).await?.version()); // prints db#2 1
        }
    }

    // Search by name.
    for uri in client.search("openbao+kv2://secret/", "main").await?.uris {
        println!("{uri}"); // prints openbao+kv2://secret/app/db/main
    }

    // Copy one secret, and rename another.
    let overwrite = false;
    client.copy("openbao+kv2://secret/app/api", "openbao+kv2://secret/new/api", overwrite).await?;
    client.move_to("openbao+kv2://secret/app/db/main", "openbao+kv2://secret/new/db", overwrite).await?;
    println!("{:?}", client.list("openbao+kv2://secret/new/")?.all().await?); // prints ["api", "db"]

    Ok(())
}
