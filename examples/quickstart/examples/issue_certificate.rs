//! Issues a certificate, and keeps another one renewed in a PEM file.

use std::time::Duration;

use baokit::{CertificateRequest, Client};

#[tokio::main]
async fn main() -> baokit::Result<()> {
    let client = Client::builder_from_env().allowed_mounts(["openbao+pki:pki"]).build()?;

    // Issue one certificate.
    let uri = "openbao+pki://pki/web";
    let hour = Duration::from_secs(3600);
    let request = CertificateRequest::new("app.example.com").alt_names(["www.example.com"]).ttl(hour);
    let issued = client.issue(uri, &request).await?;
    println!("{}", issued.certificate.lines().next().unwrap_or_default()); // prints -----BEGIN CERTIFICATE-----
    println!("{}", issued.private_key.expose_str()?.contains("PRIVATE KEY")); // prints true

    // Keep a certificate renewed.
    let kept = client.keep_certificate(uri, &CertificateRequest::new("app.example.com")).await?;
    let file = kept.write_pem("app.pem").await?;
    println!("{}", kept.current()?.generation); // prints 1
    // Run your server here: the file is updated until it is dropped.
    drop(file);
    kept.close().await;

    Ok(())
}
