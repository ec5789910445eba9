//! The Rust client for `changes.py`. Runs one command per input line, such as
//! `write openbao+kv2://secret/app#key value`, and prints the version and the value. Exits on the first error.

use std::io::stdin;

use baokit::Client;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env()?;
    for line in stdin().lines() {
        let line = line?;
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["read", uri] => {
                let secret = client.read(uri).await?;
                println!("{} {}", secret.version(), secret.expose_str()?);
            }
            ["write", uri, value] => println!("{} {value}", client.write(uri, value).await?.new_version),
            ["rotate", uri, value] => println!("{} {value}", client.rotate(uri, value).await?.new_version),
            _ => return Err(format!("expected read, write or rotate, got {line}").into()),
        }
    }
    Ok(())
}
