//! Benchmark driver for tests/lib/peers.py. Each input line is a number of reads to run with the named client.

use std::collections::HashMap;
use std::error::Error;
use std::{env, io};

use vaultrs::client::{VaultClient, VaultClientSettingsBuilder};
use vaultrs::kv2;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    if env::args().nth(1).as_deref() == Some("baokit") {
        let client = baokit::Client::from_env()?;
        return serve(async || Ok(drop(client.read("openbao+kv2://secret/bench").await?))).await;
    }
    rustls::crypto::ring::default_provider().install_default().map_err(|_| "another provider is installed")?;
    let mut settings = VaultClientSettingsBuilder::default();
    settings.address(env::var("OPENBAO_URL")?).token(env::var("OPENBAO_TOKEN")?);
    let client = VaultClient::new(settings.build()?)?;
    serve(async || Ok(drop(kv2::read::<HashMap<String, String>>(&client, "secret", "bench").await?))).await
}

async fn serve(read: impl AsyncFn() -> Result<()>) -> Result<()> {
    read().await?;
    println!("ready");
    for line in io::stdin().lines() {
        for _ in 0..line?.parse()? {
            read().await?;
        }
        println!("done");
    }
    Ok(())
}
