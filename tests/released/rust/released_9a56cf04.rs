//! Programs written against commit 9a56cf04, for `keep`, transit and `read_many`; never edited afterwards.
//! `tests/run released` starts their servers.

#![allow(warnings, clippy::all)]

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use baokit::{CertificateRequest, Client, Code, Kept, KeptValue, Plaintext, Result, Secret, Transit};
use futures_util::StreamExt;
use serde_json::json;

const SECRET: &str = "openbao+kv2://secret/9a56cf04/rust";
const ORDERS: &str = "openbao+transit://transit/orders";
const DATA: &[u8] = b"\x00\xffdata";

fn connect(server: &str) -> Result<Client> {
    let url = std::env::var(format!("RELEASED_{server}_URL")).expect("run this test with `tests/run released`");
    let mounts = ["secret", "openbao+database:database", "openbao+transit:transit", "openbao+pki:pki"];
    Client::builder().url(url).token("root").allowed_mounts(mounts).option("keep_token_alive", "true").build()
}

fn code<T>(item: &Result<T>) -> Option<Code> {
    item.as_ref().err().map(|error| error.code())
}

fn all<T>(items: Vec<Result<T>>) -> Result<Vec<T>> {
    items.into_iter().collect()
}

#[tokio::test]
async fn read_many() -> Result<()> {
    let client = connect("DEV")?;
    client.write(format!("{SECRET}/many"), json!({"user": "app"})).await?;
    let uris = ["many#user", "many#host", "missing"].map(|name| format!("{SECRET}/{name}"));
    let items: Vec<Result<Secret>> = client.read_many(&uris).await?;
    let codes: Vec<_> = items.iter().map(code).collect();
    assert_eq!(codes, [None, Some(Code::FragmentNotFound), Some(Code::SecretNotFound)]);
    assert_eq!(items[0].as_ref().unwrap().expose_str()?, "app");
    Ok(())
}

#[tokio::test]
async fn keep_replaces_a_secret_and_a_database_user() -> Result<()> {
    let (client, uri) = (connect("DEV")?, format!("{SECRET}/kept#password"));
    client.write(&uri, "one").await?;
    let user: Kept = client.keep("openbao+database://database/app").await?;
    let mut changes = pin!(user.changes());
    let first: Arc<KeptValue> = changes.next().await.unwrap();
    assert_eq!((first.generation, first.reason.as_str()), (1, "initial"));

    let secret = client.keep(&uri).await?;
    assert_eq!(secret.current()?.value.expose(), "one");
    client.write(&uri, "two").await?;
    // This takes a second, after which the user is old enough to be replaced.
    let updated = secret.refresh().await?;
    assert_eq!((updated.value.expose(), updated.reason.as_str()), (&json!("two"), "updated"));
    secret.close().await;

    let second = user.clone().refresh().await?;
    assert_eq!((second.reason.as_str(), user.next_change(1).await?.generation), ("rejected", 2));
    assert_ne!(second.expose_field("username")?, first.expose_field("username")?);
    assert_eq!(changes.next().await.unwrap().generation, 2);
    user.close().await;
    assert!(changes.next().await.is_none());
    assert_eq!(code(&user.current()), Some(Code::ClientClosed));
    Ok(())
}

#[tokio::test]
async fn keep_a_certificate() -> Result<()> {
    let names = CertificateRequest::new("a.test").alt_names(["b.test"]).ip_sans(["127.0.0.1"]);
    let request = names.uri_sans(["spiffe://a/b"]).ttl(Duration::from_secs(600));
    let client = connect("REAL")?;
    let kept = client.keep_certificate("openbao+pki://pki/web", &request).await?;
    assert!(kept.current()?.expose_field("private_key")?.contains("PRIVATE KEY"));
    kept.close().await;
    Ok(())
}

#[tokio::test]
async fn transit() -> Result<()> {
    let client = connect("REAL")?;
    let key: Transit<'_> = client.transit(ORDERS)?.context(b"tenant");
    let plaintext: Plaintext = key.decrypt(&key.rewrap(&key.encrypt(DATA).await?).await?).await?;
    assert_eq!(plaintext.expose(), DATA);
    let ciphertexts = all(key.rewrap_batch(&all(key.encrypt_batch(&[DATA]).await?)?).await?)?;
    let items = key.decrypt_batch(&["malformed", ciphertexts[0].as_str()]).await?;
    assert_eq!((code(&items[0]), items[1].as_ref().unwrap().expose()), (Some(Code::RequestRejected), DATA));

    let row = client.transit(ORDERS)?.context(b"tenant").associated_data(b"row 1");
    let bound: String = row.encrypt(DATA).await?;
    assert_eq!(row.decrypt(&bound).await?.expose(), DATA);
    assert_eq!(code(&key.decrypt(&bound).await), Some(Code::RequestRejected));

    let signer = client.transit("openbao+transit://transit/signer")?;
    let signer = signer.hash_algorithm("sha2-512").signature_algorithm("pkcs1v15");
    assert!(signer.verify(DATA, &signer.sign(DATA).await?).await?);
    let signatures = all(signer.sign_batch(&[DATA]).await?)?;
    let pairs = [(DATA, signatures[0].as_str()), (&b"other"[..], signatures[0].as_str())];
    assert_eq!(all(signer.verify_batch(&pairs).await?)?, [true, false]);
    Ok(())
}
