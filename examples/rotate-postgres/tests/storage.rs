//! Tests an OpenBao cluster with PostgreSQL storage, whose state index is a position in PostgreSQL's write-ahead log.

#![allow(clippy::unwrap_used, reason = "test helpers fail by panicking")]

use baokit::Client;
use baokit::sys::MountConfig;
use baokit_openbao::{Server, Version};
use base64ct::{Base64, Encoding};
use rotate_postgres::Postgres;
use serde_json::{Value, json};

#[tokio::test]
async fn postgresql_storage_uses_wal_position_as_index() {
    let postgres = Postgres::start().await.unwrap();
    let (user, password) = (postgres.admin().get_user().unwrap(), postgres.admin().get_password().unwrap());
    let password = std::str::from_utf8(password).unwrap();
    let address = format!("postgres://{user}:{password}@127.0.0.1:{}/postgres?sslmode=disable", postgres.port());
    let storage = json!({"storage": {"postgresql": {"connection_url": address, "ha_enabled": "true"}}});
    let start = || Server::start_uninitialized_with(Version::V2_7_2, storage.as_object().unwrap()).unwrap();
    let (leader, standby) = (start(), start());
    let unsealing = leader.initialize().unwrap();
    leader.unseal(&unsealing).unwrap();
    let builder = || Client::builder().token(&unsealing.root_token).allowed_mounts(["secret"]);
    builder().url(leader.url()).build().unwrap().sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    standby.unseal_standby(&unsealing).unwrap();

    let client = builder().urls([standby.url(), leader.url()]).build().unwrap();
    let other = builder().url(standby.url()).build().unwrap();
    for version in 1..=20 {
        let written = client.write("openbao+kv2://secret/app#n", json!(version)).await.unwrap();
        assert_eq!(other.read("openbao+kv2://secret/app").await.unwrap().version(), version, "the standby forwards");
        let read = client.read("openbao+kv2://secret/app").await.unwrap();
        assert_eq!((written.new_version, read.version(), &read.expose()["n"]), (version, version, &json!(version)));
    }
    let response = client.send("GET", "secret/data/app").await.unwrap();
    let index = Base64::decode_vec(response.header_value("x-vault-index").unwrap()).unwrap();
    let index: Value = serde_json::from_slice(&index).unwrap();
    assert!(index["value"].as_str().unwrap().contains('/'), "{index}");
}
