//! Checks how the client reports a feature that the dev server doesn't model.

use baokit::{Client, Code};
use baokit_devserver::DevServer;
use serde_json::json;

use crate::support::assert_error;

#[tokio::test]
async fn error_says_that_a_feature_is_not_modelled() {
    let server = DevServer::start().await.unwrap();
    let client = Client::builder().url(server.url()).token("root").allowed_mounts(["secret"]).build().unwrap();
    let post = async |path: &str, body: serde_json::Value| client.request("POST", path, Some(body.into())).await;
    post("sys/auth/approle", json!({"type": "approle"})).await.unwrap();

    let requests = [
        ("auth/token/create", json!({"type": "batch"})),
        ("auth/token/roles/app", json!({})),
        ("auth/approle/role/app", json!({"token_bound_cidrs": "127.0.0.1/32"})),
        ("sys/mounts/secret/tune", json!({"listing_visibility": "unauth"})),
        // This message also has the phrase "failed to parse policy", and quotes the request.
        ("sys/policies/acl/app", json!({"policy": r#"path "canary" { allowed_parameters = { "a" = [] } }"#})),
    ];
    for (path, body) in requests {
        assert_error(post(path, body).await, Code::RequestRejected, &["not modelled by the dev server"]);
    }
    assert_error(post("sys/auth/approle/tune", json!({})).await, Code::NotSupported, &[]);
}
