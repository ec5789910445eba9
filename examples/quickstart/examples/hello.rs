//! Writes, rotates and reads a secret on an in-memory server.

use baokit::Client;
use baokit_devserver::DevServer;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = DevServer::start().await?; // an in-memory OpenBao
    let client = Client::builder().url(server.url()).token("root").allowed_mounts(["secret"]).build()?;

    let uri = "openbao+kv2://secret/app/api#token";
    client.write(uri, "first-value").await?;
    let change = client.rotate(uri, "second-value").await?;
    println!("version {} -> {}", change.old_version, change.new_version); // version 1 -> 2

    let token = client.read(uri).await?; // never older than the write above
    println!("the token is {}", token.expose_str()?); // the token is second-value
    Ok(())
}
