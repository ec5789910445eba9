//! Writes and patches with `cas` on a real OpenBao, by concurrent clients that lose responses.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baokit::{Client, Code, WriteOptions};
use baokit_openbao::{Server, Version};
use futures_util::future::join_all;
use serde_json::json;
use support::Service;
use support::issuer::Issuer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const SECRET: &str = "openbao+kv2://secret/list";
const KEY: &str = "openbao+kv2://secret/list#ids";
const CLIENTS: usize = 8;
const IDS_PER_CLIENT: usize = 5;
const MAX_ATTEMPTS: usize = 200;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real server: tests/run service"]
async fn direct_clients_append_each_id_once() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let link = LossyLink::to(server.address()).await;
    append_concurrently(&server, |_| direct_client(&link.url, &server)).await;
    link.assert_losses();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real server: tests/run service"]
async fn clients_of_two_replicas_append_each_id_once() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let issuer = Issuer::start();
    let backend = LossyLink::to(server.address()).await;
    let replicas = [replica(&backend.url, &server, &issuer), replica(&backend.url, &server, &issuer)];
    let links = join_all(replicas.iter().map(|replica| LossyLink::to(replica.address))).await;
    append_concurrently(&server, |index| api_client(&links[index % 2].url, &issuer)).await;
    links.iter().chain([&backend]).for_each(LossyLink::assert_losses);
}

async fn append_concurrently(server: &Server, connect: impl Fn(usize) -> Client) {
    let observer = direct_client(server.url(), server);
    observer.write(SECRET, json!({"ids": [], "other": "kept"})).await.unwrap();
    join_all((0..CLIENTS).map(async |index| {
        let client = connect(index);
        for count in 0..IDS_PER_CLIENT {
            append(&client, index * IDS_PER_CLIENT + count).await;
        }
    }))
    .await;

    let secret = observer.read(SECRET).await.unwrap();
    let mut ids: Vec<usize> = serde_json::from_value(secret.expose()["ids"].clone()).unwrap();
    ids.sort_unstable();
    assert_eq!(ids, (0..CLIENTS * IDS_PER_CLIENT).collect::<Vec<_>>());
    assert_eq!(secret.version(), ids.len() as u64 + 1, "each ID took one version");
    assert_eq!(secret.expose()["other"], "kept");
}

/// Appends `id`. It looks for its own write only after `INDETERMINATE`, so a false conflict would add a duplicate.
async fn append(client: &Client, id: usize) {
    let mut base = client.read(KEY).await.unwrap();
    let mut in_doubt = false;
    for _ in 0..MAX_ATTEMPTS {
        let mut ids: Vec<usize> = base.deserialize().unwrap();
        if in_doubt && ids.contains(&id) {
            return;
        }
        ids.push(id);
        let options = WriteOptions::new().cas(base.version());
        let result = match id % 3 {
            0 => client.write_with(KEY, json!(ids), options).await,
            1 => client.write_with(SECRET, json!({"ids": ids, "other": "kept"}), options).await,
            _ => client.patch_with(KEY, json!(ids), options).await,
        };
        let Err(error) = result else { return };
        match error.code() {
            Code::Indeterminate => in_doubt = true,
            Code::CasConflict => base = client.read(KEY).await.unwrap(),
            _ => panic!("{error}"),
        }
    }
    panic!("{id} wasn't appended in {MAX_ATTEMPTS} attempts");
}

fn direct_client(url: &str, server: &Server) -> Client {
    Client::builder().url(url).token(server.root_token()).allowed_mounts(["secret"]).build().unwrap()
}

fn api_client(url: &str, issuer: &Issuer) -> Client {
    let token = issuer.token(json!({"scope": "secrets.read secrets.write"}));
    Client::builder().secrets_api(url).token(token).build().unwrap()
}

fn replica(url: &str, server: &Server, issuer: &Issuer) -> Service {
    Service::start(&[
        ("OPENBAO_URL", url),
        ("OPENBAO_TOKEN", server.root_token()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("OIDC_ISSUER", &issuer.url()),
    ])
}

/// A TCP proxy that closes the connection instead of delivering every third success of a change, and every third
/// refusal.
struct LossyLink {
    url: String,
    counts: Arc<Counts>,
}

/// The number of responses to changes.
#[derive(Default)]
struct Counts {
    applied: AtomicUsize,
    refused: AtomicUsize,
}

impl LossyLink {
    async fn to(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = Self { url: format!("http://{}", listener.local_addr().unwrap()), counts: Arc::default() };
        let counts = link.counts.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, server, counts.clone()));
            }
        });
        link
    }

    fn assert_losses(&self) {
        let lost = self.counts.applied.load(Ordering::Relaxed) / 3;
        println!("{}: lost the responses to {lost} applied changes", self.url);
        assert!(lost > 0, "the changes bypassed the proxy");
    }
}

async fn forward(mut client: TcpStream, server: SocketAddr, counts: Arc<Counts>) -> std::io::Result<()> {
    const CHANGES: [&[u8]; 3] = [b"POST /v1/secret/data/", b"PATCH /v1/secret/data/", b"POST /api/secrets"];
    let mut server = TcpStream::connect(server).await?;
    let mut is_change = false;
    loop {
        let mut request = Vec::with_capacity(16_384);
        let mut response = Vec::with_capacity(16_384);
        let length = tokio::select! {
            length = client.read_buf(&mut request) => length?,
            length = server.read_buf(&mut response) => length?,
        };
        if length == 0 {
            return Ok(());
        }
        is_change |= CHANGES.iter().any(|start| request.starts_with(start));
        if is_change && !response.is_empty() {
            is_change = false;
            let count = if response.starts_with(b"HTTP/1.1 200") { &counts.applied } else { &counts.refused };
            if count.fetch_add(1, Ordering::Relaxed) % 3 == 2 {
                return Ok(());
            }
        }
        server.write_all(&request).await?;
        client.write_all(&response).await?;
    }
}
