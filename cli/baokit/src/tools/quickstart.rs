//! `baokit quickstart`: writes, reads and rotates one secret, on an in-memory server.

use serde_json::json;

use super::show;
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::{Error, Result};

pub const SECRET: &str = "openbao+kv2://secret/baokit/quickstart";

pub async fn execute(options: &Options) -> Result<()> {
    if options.secrets_api.is_some() {
        return Err(Error::usage("quickstart uses only an in-memory server: remove --secrets-api"));
    }
    let in_memory = Options { dev: true, seed: options.seed.clone(), seeder: options.seeder, ..Options::default() };
    let connection = in_memory.connect(&Environment::default(), &[SECRET]).await?;
    let client = &connection.client;
    show("connect", "an in-memory server")?;

    let written = client.write(SECRET, json!({"user": "app", "token": "first-value"})).await?;
    show("write", format!("{SECRET} is now version {}", written.new_version))?;

    let secret = client.read(SECRET).await?;
    let (version, time) = (secret.version(), secret.created_time());
    show("read", format!("Secret(version={version}, created_time='{time}', value=[redacted])"))?;

    let token = format!("{SECRET}#token");
    let rotated = client.rotate(&token, "second-value").await?;
    show("rotate", format!("{token}: version {} -> {}", rotated.old_version, rotated.new_version))?;
    show("expose", format!("the token is now {}", client.read(&token).await?.expose_str()?))?;

    let old = client.read(format!("{token}?version={}", rotated.old_version)).await?;
    show("old", format!("version {} still holds {}", rotated.old_version, old.expose_str()?))
}
