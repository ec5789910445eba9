//! Logs in with baokit, prints the secrets that the arguments name, and waits for the end of the input.

use std::{env, io};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let uris: Vec<_> = env::args().skip(1).map(|path| format!("openbao+kv2://secret/{path}#token")).collect();
    let client = baokit::Client::from_env()?;
    let mut tokens = Vec::new();
    for secret in client.read_many(&uris).await? {
        tokens.push(secret?.expose_str()?.to_owned());
    }
    println!("{}", tokens.join(" "));
    io::read_to_string(io::stdin())?;
    Ok(())
}
