//! Programs written against commit 74c0880d, for the builder, typed values and errors; never edited afterwards.
//! `tests/run released` starts their servers.

#![allow(warnings, clippy::all)]

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::time::Duration;

use baokit::{
    Client, Code, PatchBuilder, ReadBuilder, Redacted, Result, SecretString, SecretValue, TransitKey, WriteBuilder,
};
use serde_json::json;

const PATH: &str = "74c0880d/rust";

fn url(server: &str) -> String {
    std::env::var(format!("RELEASED_{server}_URL")).expect("run this test with `tests/run released`")
}

fn connect(server: &str) -> Result<Client> {
    Client::builder()
        .url(url(server))
        .secret_token(SecretString::from("root"))
        .timeout(Duration::from_secs(60))
        .header("X-Gateway", "key")
        .allowed_mounts(["secret", "openbao+transit:transit", "openbao+database:database"])
        .build()
}

/// These clients send nothing.
#[test]
fn builder_takes_paths_and_cloud_logins() {
    let builder = || Client::builder().url("https://127.0.0.1:1");
    let missing = Path::new("/nonexistent/74c0880d");
    assert!(builder().token("root").ca_file(missing).build().is_err());
    assert!(builder().token("root").client_certificate_files(missing, PathBuf::from(missing)).build().is_err());
    assert!(builder().token_path(missing).build().is_ok());
    assert!(builder().jwt_path("app", missing).build().is_ok());
    assert!(builder().gcp("app", "audience").build().is_ok());
    assert!(builder().azure("app", "resource").build().is_ok());
    // Whether these build depends on the crate's features and on the environment.
    let _ = [builder().aws("app"), builder().github_actions("app", "audience")];
}

#[tokio::test]
async fn maps_and_redacted_values_are_written() -> Result<()> {
    let client = connect("DEV")?;
    let uri = format!("openbao+kv2://secret/{PATH}/maps");
    Client::write(&client, &uri, HashMap::from([("password", "first")])).await?;
    client.write(&uri, BTreeMap::from([("password".to_owned(), "second".to_owned())])).await?;
    let fields: BTreeMap<String, Redacted> = client.read(&uri).await?.deserialize()?;
    client.write(&uri, SecretValue::from_serialize(&fields)?).await?;
    assert_eq!(client.read(&uri).await?.expose_field("password")?, "second");

    let masked = json!({"mask": "[redacted]"});
    assert_eq!(client.write(&uri, masked.clone()).await.unwrap_err().code(), Code::InvalidValue);
    client.allow_redacted_text().write(&uri, masked).await?;
    Ok(())
}

#[tokio::test]
async fn destroyed_secret_is_not_found() -> Result<()> {
    let kv2 = connect("DEV")?.kv2("secret");
    let path = format!("{PATH}/destroyed");
    let write: WriteBuilder = kv2.write(&path, json!({"user": "app"}));
    write.await?;
    let patch: PatchBuilder = kv2.patch(&path, json!({"user": "other"}));
    patch.await?;
    kv2.destroy_secret(&path).await?;
    let read: ReadBuilder = kv2.read(&path);
    let error = read.await.unwrap_err();
    assert_eq!((error.is_not_found(), error.is_null_value(), error.status()), (true, false, Some(404)));
    Ok(())
}

#[tokio::test]
async fn kept_value_is_deserialized() -> Result<()> {
    let kept = connect("DEV")?.keep("openbao+database://database/app").await?;
    let fields: BTreeMap<String, Redacted> = kept.current()?.deserialize()?;
    assert!(fields.contains_key("username"));
    Ok(())
}

#[tokio::test]
async fn transit_key_moves_into_a_task() -> Result<()> {
    let key: TransitKey = connect("REAL")?.transit_key("openbao+transit://transit/signer")?;
    let moved = key.clone();
    let ciphertext = tokio::spawn(async move { moved.encrypt(b"data").await }).await.unwrap()?;
    assert_eq!(key.decrypt(&key.rewrap(&ciphertext).await?).await?.expose(), b"data");
    assert!(key.verify(b"data", &key.sign(b"data").await?).await?);
    assert!(key.transit()?.verify_hmac(b"data", &key.hmac(b"data").await?).await?);
    Ok(())
}
