//! Checks that the futures of the crate's own methods are small, and are `Send` deep inside an application.

use baokit::{CertificateRequest, Client, ReadOptions, Result};
use serde_json::json;

use super::{DATABASE, start};

/// Defines one `async fn` per name, each of which awaits the next.
macro_rules! nested {
    ($innermost:ident) => {};
    ($outer:ident $inner:ident $($rest:ident)*) => {
        async fn $outer(client: &Client) -> Result<()> {
            $inner(client).await
        }
        nested!($inner $($rest)*);
    };
}

nested!(f1 f2 f3 f4 f5 f6 f7 f8 f9 f10 f11 f12 f13 f14 f15 f16 f17 f18 f19 f20 f21 f22 f23 f24 f25 call_every_method);

async fn call_every_method(client: &Client) -> Result<()> {
    let uri = DATABASE.to_owned();
    let request = CertificateRequest::new("a");
    client.read(&uri).await?;
    client.read_with(&uri, ReadOptions::new()).await?;
    client.read_many(&[uri.as_str()]).await?;
    client.write(&uri, uri.as_str()).await?;
    client.patch(&uri, &json!({})).await?;
    client.rotate(&uri, "a").await?;
    client.rotate_existing(&uri, "a").await?;
    client.rotate_or_create(&uri, "a").await?;
    client.rotate_with(&uri, &client.rotation()).await?;
    client.delete(&uri).await?;
    client.undelete(&uri, &[1]).await?;
    client.destroy(&uri, &[1]).await?;
    client.versions(&uri).await?;
    client.metadata(&uri).await?;
    client.copy(&uri, &uri, false).await?;
    client.move_to(&uri, &uri, false).await?;
    client.search(&uri, "").await?;
    client.lease(&uri).await?;
    client.issue(&uri, &request).await?;
    client.list(&uri)?.all().await?;
    client.watch(&uri)?.next().await?;
    client.watch(&uri)?.next_change().await?;
    client.request("GET", "a", None).await?;
    client.send("GET", "a").await?;

    let kv2 = client.kv2("secret");
    kv2.read("a").await?;
    kv2.write("a", json!({})).await?;
    kv2.delete_versions("a", &[1]).await?;
    kv2.delete_newest("a").await?;
    kv2.undelete("a", &[1]).await?;
    kv2.destroy("a", &[1]).await?;
    kv2.destroy_secret("a").await?;
    kv2.versions("a").await?;
    kv2.metadata("a").await?;
    kv2.list_detailed("")?.next().await?;
    kv2.scan("").await?;
    kv2.write_config(&kv2.config().await?).await?;

    let key = client.transit_key(&uri)?;
    key.decrypt(&key.rewrap(&key.encrypt(b"a").await?).await?).await?;
    key.verify(b"a", &key.sign(b"a").await?).await?;
    key.verify_hmac(b"a", &key.hmac(b"a").await?).await?;
    key.data_key().await?;

    let kept = client.keep(&uri).await?;
    kept.refresh().await?;
    kept.next_change(0).await?;
    kept.close().await;
    drop(client.keep_certificate(&uri, &request).await?.write_pem("a").await?);

    client.log_out().await?;
    client.revoke_self().await
}

#[tokio::test]
async fn methods_can_be_spawned_below_25_functions() {
    let (_server, client) = start().await;
    // The compiler does the checking, so end at the first call.
    client.close();
    let result = tokio::spawn(async move { f1(&client).await }).await.unwrap();
    assert_eq!(result.unwrap_err().code(), baokit::Code::ClientClosed);
}

#[tokio::test]
async fn future_of_write_is_small() {
    let (_server, client) = start().await;
    let size = size_of_val(&client.write(DATABASE, "a"));
    assert!(size <= 256, "{size} bytes");
}
