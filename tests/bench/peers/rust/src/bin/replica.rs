//! Runs concurrent reads and writes with the client that the argument names. failover.py describes the protocol.

use std::collections::HashMap;
use std::sync::Arc;
use std::{env, io};

use baokit_peers::Result;
use serde_json::json;
use vaultrs::client::{VaultClient, VaultClientSettingsBuilder};

enum Client {
    Baokit(baokit::Client),
    Vaultrs(Box<VaultClient>),
}

impl Client {
    async fn read(&self, path: &str) -> Result<String> {
        Ok(match self {
            Self::Baokit(client) => {
                let secret = client.read(format!("openbao+kv2://secret/{path}#token")).await?;
                secret.expose_str()?.to_owned()
            }
            Self::Vaultrs(client) => {
                let mut secret: HashMap<String, String> = vaultrs::kv2::read(&**client, "secret", path).await?;
                secret.remove("token").ok_or("no token")?
            }
        })
    }

    async fn write(&self, path: &str, token: &str) -> Result<String> {
        let secret = json!({"token": token});
        let version = match self {
            Self::Baokit(client) => client.write(format!("openbao+kv2://secret/{path}"), secret).await?.new_version,
            Self::Vaultrs(client) => vaultrs::kv2::set(&**client, "secret", path, &secret).await?.version,
        };
        Ok(version.to_string())
    }
}

fn main() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();
    let client = Arc::new(match env::args().nth(1).as_deref() {
        Some("baokit") => Client::Baokit(baokit::Client::from_env()?),
        _ => Client::Vaultrs(Box::new(VaultClient::new(VaultClientSettingsBuilder::default().build()?)?)),
    });
    for line in io::stdin().lines() {
        let (line, client) = (line?, client.clone());
        runtime.spawn(async move {
            let (id, result) = match line.split('\t').collect::<Vec<_>>()[..] {
                [id, path] => (id, client.read(path).await),
                [id, path, token] => (id, client.write(path, token).await),
                _ => return,
            };
            match result {
                Ok(value) => println!("{id}\tok\t{value}"),
                Err(error) => println!("{id}\tfailed\t{}", error.to_string().replace('\n', " ")),
            }
        });
    }
    Ok(())
}
