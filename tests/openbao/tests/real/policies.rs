//! Checks that the policies in docs/operations.md allow exactly what the page claims.

use baokit::Code;
use serde_json::json;

use crate::support::{AnyServer, code, on_each};

const PAGE: &str = include_str!("../../../../docs/operations.md");
const URI: &str = "openbao+kv2://secret/app/api";
const OTHER: &str = "openbao+kv2://secret/app/other";

/// Returns the first policy on the page after `text`.
fn policy(text: &str) -> &'static str {
    let (_, rest) = PAGE.split_once(text).unwrap();
    rest.split_once("```hcl\n").unwrap().1.split_once("```").unwrap().0
}

async fn policies(server: AnyServer) {
    let root = server.root();
    for uri in [URI, OTHER] {
        root.write(uri, json!({"token": "one"})).await.unwrap();
    }

    let reader = server.limited(policy("To read the secret:")).await;
    assert_eq!(reader.read(URI).await.unwrap().version(), 1);
    assert_eq!(reader.versions(URI).await.unwrap().current_version(), 1);
    assert_eq!(code(reader.write(URI, json!({})).await), Code::PermissionDenied);
    assert_eq!(code(reader.read(OTHER).await), Code::PermissionDenied);

    root.kv2("secret").destroy_secret("app/api").await.unwrap();
    let writer = server.limited(policy("To also write, rotate, delete and undelete it")).await;
    writer.write(URI, json!({"token": "one"})).await.unwrap();
    writer.patch(URI, json!({"pin": 7})).await.unwrap();
    writer.rotate(format!("{URI}#token"), "two").await.unwrap();
    let rotated = writer.rotate_with(format!("{URI}#token"), &writer.rotation()).await.unwrap();
    assert_eq!((rotated.new_version, rotated.is_recorded), (4, true));
    writer.set_owner(URI, "billing").await.unwrap();
    writer.delete(URI).await.unwrap();
    writer.undelete(URI, &[4]).await.unwrap();
    writer.delete(format!("{URI}?version=3")).await.unwrap();
    assert_eq!(code(writer.destroy(URI, &[4]).await), Code::PermissionDenied);
    assert_eq!(code(writer.kv2("secret").destroy_secret("app/api").await), Code::PermissionDenied);
    assert_eq!(code(writer.write(OTHER, json!({})).await), Code::PermissionDenied);

    let lister = server.limited(r#"path "secret/metadata/app/" { capabilities = ["list"] }"#).await;
    let names = lister.list("openbao+kv2://secret/app/").unwrap().next().await.unwrap();
    assert_eq!(names.unwrap(), ["api", "other"]);
}

on_each! { AnyServer::all() =>
    policies: documented_policies_grant_stated_access
}
