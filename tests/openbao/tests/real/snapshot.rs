//! Snapshots of a server whose seal fails after the response has begun.

use std::time::Duration;

use baokit::sys::MountConfig;
use baokit::{Client, Code};
use baokit_openbao::{Server, Version};
use serde_json::json;

fn client(server: &Server, token: &str) -> Client {
    Client::builder().url(server.url()).token(token).build().unwrap()
}

#[tokio::test]
async fn snapshot_fails_if_the_transit_seal_is_unavailable() {
    let transit = Server::start(Version::V2_7_2).unwrap();
    let keys = client(&transit, transit.root_token());
    keys.sys().enable_mount("transit", &MountConfig::new("transit")).await.unwrap();
    let seal = json!({"seal": {"transit": {
        "address": transit.url(), "token": transit.root_token(), "mount_path": "transit/", "key_name": "unseal",
    }}});
    let server = Server::start_uninitialized_with(Version::V2_7_2, seal.as_object().unwrap()).unwrap();
    let init = client(&server, "unused").sys().init(1, 1).await.unwrap();
    let root = client(&server, init.root_token.expose_str().unwrap());
    for _ in 0..1500 {
        if root.sys().leader().await.is_ok_and(|leader| leader.is_self) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    root.sys().raft().snapshot(Vec::new()).await.unwrap();

    keys.sys().disable_mount("transit").await.unwrap();
    let error = root.sys().raft().snapshot(Vec::new()).await.map(|archive| archive.len()).unwrap_err();
    assert_eq!(error.code(), Code::MalformedAnswer, "{error}");
    assert!(error.to_string().contains("seal"), "{error}");
}
