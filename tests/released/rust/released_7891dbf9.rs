//! A program written against commit 7891dbf9, for `cas` and `uri::join`; never edited afterwards.
//! `tests/run released` starts its server.

#![allow(warnings, clippy::all)]

use baokit::{Client, Code, Result, WriteOptions, uri};
use serde_json::json;

const FOLDER: &str = "openbao+kv2://secret/7891dbf9/rust/";

#[tokio::test]
async fn form_is_saved_only_over_its_own_version() -> Result<()> {
    let url = std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`");
    let client = Client::builder().url(url).token("root").allowed_mounts(["secret"]).build()?;
    let secret = uri::join(FOLDER, "wifi office", None)?;
    client.write_with(&secret, json!({"C#": "first"}), WriteOptions::new().cas(0)).await?;
    let opened = client.read(&secret).await?.version();
    client.patch_with(&secret, json!({"C#": "second"}), WriteOptions::new().cas(opened)).await?;
    let stale = client.patch_with(&secret, json!({"C#": "third"}), WriteOptions::new().cas(opened)).await;
    assert_eq!(stale.unwrap_err().code(), Code::CasConflict);
    assert_eq!(client.read(uri::join(FOLDER, "wifi office", Some("C#"))?).await?.expose_str()?, "second");
    Ok(())
}
