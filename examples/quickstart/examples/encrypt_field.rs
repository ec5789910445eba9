//! Encrypts a field with a transit key, and moves the ciphertext to the newest key version.

use baokit::Client;

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["openbao+transit:transit"]).build()?;

    // Encrypt and decrypt.
    let uri = "openbao+transit://transit/customers";
    let key = client.transit(uri)?.associated_data(b"customer-42");
    let ciphertext = key.encrypt(b"ada@example.com").await?; // store this string
    println!("{}", String::from_utf8_lossy(key.decrypt(&ciphertext).await?.expose())); // prints ada@example.com

    // Rotate the key, and encrypt again.
    client.request("POST", "transit/keys/customers/rotate", None).await?;
    let updated = key.encrypt(key.decrypt(&ciphertext).await?.expose()).await?;
    println!("{}", String::from_utf8_lossy(key.decrypt(&updated).await?.expose())); // prints ada@example.com

    Ok(())
}
