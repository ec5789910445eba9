//! Logs in with vaultrs, prints the secrets that the arguments name, and waits for the end of the input.

use std::collections::HashMap;
use std::{env, io};

use vaultrs::client::{Client, VaultClient, VaultClientSettingsBuilder};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = VaultClient::new(VaultClientSettingsBuilder::default().build()?)?;
    let (role, secret_id) = (env::var("OPENBAO_ROLE_ID")?, env::var("OPENBAO_SECRET_ID")?);
    let login = vaultrs::auth::approle::login(&client, "approle", &role, &secret_id).await?;
    client.set_token(&login.client_token);
    let mut tokens = Vec::new();
    for path in env::args().skip(1) {
        let mut secret: HashMap<String, String> = vaultrs::kv2::read(&client, "secret", &path).await?;
        tokens.push(secret.remove("token").ok_or("no token")?);
    }
    println!("{}", tokens.join(" "));
    io::read_to_string(io::stdin())?;
    Ok(())
}
