//! `baokit quickstart`: writes, reads and rotates one secret.

use std::time::Duration;

use serde_json::json;

use super::{lacks_address, show};
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::Result;

pub const SECRET: &str = "openbao+kv2://secret/baokit/quickstart";
const TIMEOUT: Duration = Duration::from_secs(5);

pub async fn execute(options: &Options, environment: &Environment) -> Result<()> {
    let mut environment = environment.clone();
    environment.set("TENANT_ALLOWED_MOUNTS", "secret");
    let in_memory = Options { dev: true, ..Options::default() };
    let options = if lacks_address(options, &environment) { &in_memory } else { options };
    let connection = options.connect(&environment, &[SECRET]).await?;
    let client = connection.client.timeout(TIMEOUT);
    let nodes: Vec<_> = client.settings().nodes().iter().map(|node| node.as_str()).collect();
    show("connect", nodes.join(", "))?;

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
