//! The Rust example of docs/guide/testing.md.

use baokit::{Client, Code};
use baokit_devserver::DevServer;

#[tokio::test]
async fn missing_secret_is_reported() -> Result<(), Box<dyn std::error::Error>> {
    let server = DevServer::start().await?;
    let client = Client::builder().url(server.url()).token("root").allowed_mounts(["secret"]).build()?;

    let result = client.read("openbao+kv2://secret/app/api#token").await;
    assert!(result.is_err_and(|error| error.code() == Code::SecretNotFound));
    Ok(())
}
