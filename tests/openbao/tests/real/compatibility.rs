//! Tests which features work on servers other than the latest OpenBao.
//!
//! 2.6.1 is the oldest server available. Older versions and Vault are emulated by a proxy in front of 2.6.2 that hides
//! the features they lack, according to OpenBao's source history, which starts at Vault 1.14.9.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use baokit::sys::MountConfig;
use baokit::{Client, Code, Credential, MetadataChange, ReadOptions};
use baokit_openbao::wire::Reply;
use baokit_openbao::{Server, Settings, Version};
use serde_json::{Value, json};

use crate::proxy::{self, Request};
use crate::support::assert_error;

const URI: &str = "openbao+kv2://secret/app";
const KEY: &str = "openbao+kv2://secret/app#token";

/// Strings in requests and responses that identify the features added in each OpenBao version.
const SINCE_2_4: &[&str] = &["metadata_cas", "current_metadata_version", "x-vault-inline-auth"];
const SINCE_2_3: &[&str] = &["x-vault-namespace"];
const SINCE_2_2: &[&str] = &["detailed-metadata", "scan="];
const SINCE_2_0: &[&str] = &["limit=", "after="];

/// Returns a proxy handler that emulates a server without the features in `words`: their parameters and headers are
/// ignored, and their endpoints don't exist.
fn without(words: &[&[&'static str]], server: &Server) -> impl Fn(Request) -> Reply + Send + Sync + use<> {
    let (words, address) = (words.concat(), server.address());
    let hide = move |text: &str| words.iter().fold(text.to_owned(), |text, word| text.replace(word, "unknown"));
    move |mut request| {
        request.target = hide(&request.target);
        request.body = hide(&request.body);
        request.headers.iter_mut().for_each(|(name, _)| *name = hide(name));
        let mut reply = request.send(address);
        reply.body = hide(std::str::from_utf8(&reply.body).unwrap()).into_bytes();
        reply
    }
}

fn started() -> Server {
    Server::start(Version::V2_6_2).unwrap_or_else(|e| panic!("{e}"))
}

fn client(urls: &[&str], token: &str) -> Client {
    let builder = Client::builder().urls(urls).token(token).allowed_mounts(["secret"]);
    builder.timeout(Duration::from_secs(20)).build().unwrap()
}

/// Exercises the basic operations that every server supports.
async fn basic_operations(client: &Client) {
    let kv2 = client.kv2("secret");
    client.write(URI, json!({"token": "one", "user": "api"})).await.unwrap();
    assert_eq!(client.write(KEY, "two").await.unwrap().new_version, 2);
    assert_eq!(client.read(URI).await.unwrap().expose(), &json!({"token": "two", "user": "api"}));
    assert_error(kv2.write("app", json!({})).cas(1).await, Code::CasConflict, &["the newest version is 2, not 1"]);
    assert_eq!(client.patch(URI, json!({"user": null})).await.unwrap().new_version, 3);
    assert_eq!(client.rotate(KEY, "three").await.unwrap().new_version, 4);
    assert_eq!(client.rotate_with(KEY, &client.rotation()).await.unwrap().new_version, 5);

    client.delete(URI).await.unwrap();
    assert_error(client.read(URI).await, Code::SecretDeleted, &[URI]);
    client.undelete(URI, &[5]).await.unwrap();
    client.destroy(URI, &[1]).await.unwrap();
    assert_eq!(client.versions(URI).await.unwrap().current_version(), 5);
    assert_eq!(client.read_with(URI, ReadOptions::new().strong()).await.unwrap().version(), 5);
    assert_error(client.read("openbao+kv2://secret/none").await, Code::SecretNotFound, &["secret/none"]);

    // `many` is both a secret and a folder.
    for name in ["many", "many/a", "many/b", "many/c", "many/below/d"] {
        client.copy(URI, format!("openbao+kv2://secret/{name}"), false).await.unwrap();
    }
}

/// Exercises lists and scans, which take several requests on servers that lack native support.
async fn lists(client: &Client) {
    let kv2 = client.kv2("secret");
    let mut pages = kv2.list("many").unwrap().limit(2);
    for page in [["a", "b"], ["below/", "c"]] {
        assert_eq!(pages.next().await.unwrap().unwrap(), page);
    }
    assert_eq!((pages.next().await.unwrap(), pages.is_complete()), (None, true));
    let all = kv2.scan("many").await.unwrap();
    assert_eq!((all.keys, all.is_complete), (["a", "b", "below/d", "c"].map(str::to_owned).to_vec(), true));
}

/// Checks the behaviour of servers before 2.4. They lack metadata versions, so metadata changes can't use check-and-set
/// and rotations can't be recorded. They also lack inline auth.
async fn before_2_4(url: &str) {
    let root = client(&[url], "root");
    basic_operations(&root).await;
    lists(&root).await;
    let (kv2, owner) = (root.kv2("secret"), MetadataChange::new().custom("owner", "payments"));
    let names = ["secret/metadata/app", "allow_unguarded"];
    assert_error(kv2.write_metadata("app", owner.clone()).await, Code::NotSupported, &names);
    assert_error(kv2.write_metadata("app", owner.clone()).cas(1).await, Code::NotSupported, &names);
    kv2.patch_metadata("app", owner.allow_unguarded()).await.unwrap();
    assert_eq!(kv2.metadata("app").await.unwrap().custom_metadata()["owner"], "payments");
    assert!(!root.rotate_with(KEY, &root.rotation()).await.unwrap().is_recorded);

    let inline = Credential::user_pass("ann", "canary").unwrap().inline();
    let inline = Client::builder().url(url).credential(inline).allowed_mounts(["secret"]).build().unwrap();
    assert_error(inline.read(URI).await, Code::AuthenticationFailed, &[]);
}

/// Checks that a server without namespaces silently ignores the configured namespace.
async fn without_namespaces(url: &str) {
    let team = Client::builder().url(url).token("root").namespace("team").allowed_mounts(["secret"]).build().unwrap();
    let written = team.write("openbao+kv2://secret/of-team", json!({"token": "one"})).await.unwrap();
    let read = client(&[url], "root").read("openbao+kv2://secret/of-team").await.unwrap();
    assert_eq!(read.version(), written.new_version);
}

#[tokio::test]
async fn openbao_2_3_lacks_metadata_versions() {
    let server = started();
    let url = proxy::start(without(&[SINCE_2_4], &server)).await;
    before_2_4(&url).await;
    let entries = client(&[&url], "root").kv2("secret").list_detailed("many").unwrap().next().await.unwrap().unwrap();
    assert_eq!(entries.len(), 4);
}

#[tokio::test]
async fn openbao_2_1_lacks_scans_and_namespaces() {
    let server = started();
    let url = proxy::start(without(&[SINCE_2_4, SINCE_2_3, SINCE_2_2], &server)).await;
    before_2_4(&url).await;
    without_namespaces(&url).await;
    let detailed = client(&[&url], "root").kv2("secret").list_detailed("many").unwrap().next().await;
    assert_error(detailed, Code::NotSupported, &["the engine has no such path"]);
    // The proxy needn't hide this endpoint: the backing server has no Raft storage, so it lacks it too.
    assert_error(client(&[&url], "root").sys().raft().promote("n2").await, Code::NotSupported, &["raft/promote"]);
}

#[tokio::test]
async fn vault_lacks_list_pagination() {
    let server = started();
    let url = proxy::start(without(&[SINCE_2_4, SINCE_2_3, SINCE_2_2, SINCE_2_0], &server)).await;
    before_2_4(&url).await;
    without_namespaces(&url).await;
}

#[tokio::test]
#[ignore = "the suite `vault` runs it, with Vault in BAO_BIN"]
async fn real_vault_behaves_like_its_emulation() {
    let server = started();
    assert!(server.log().contains("Vault v"), "BAO_BIN isn't Vault");
    before_2_4(server.url()).await;
    without_namespaces(server.url()).await;
    let root = client(&[server.url()], "root");
    let detailed = root.kv2("secret").list_detailed("many").unwrap().next().await;
    assert_error(detailed, Code::NotSupported, &[]);
    assert_error(root.sys().raft().promote("n2").await, Code::NotSupported, &["raft/promote"]);
    let page = root.send("LIST", "secret/metadata/many").query("limit", "1").await.unwrap().value().unwrap();
    assert_eq!(page.expose()["data"]["keys"], json!(["a", "b", "below/", "c"]));
    // Vault responds with 200 instead of 404, to warn that it ignores `limit`.
    let mut missing = root.kv2("secret").list("missing").unwrap();
    assert_eq!((missing.next().await.unwrap(), missing.is_complete()), (None, true));
}

/// Emulates Vault's documented eventual consistency: a write returns an index, and a standby that is behind the
/// request's index responds with 412. Forwarding to the leader is disabled, so requests that ask for it are rejected.
#[tokio::test]
async fn vault_enterprise_standby_412_is_retried() {
    const INDEX: &str = "djE6MmMzZTFiNWEtMDAwMC0wMDAwLTAwMDAtMDAwMDAwMDAwMDAxOjQyOjA6MDBmZg==";
    let server = started();
    let vault = without(&[SINCE_2_4, SINCE_2_2, SINCE_2_0], &server);
    let (is_behind, refused) = (AtomicBool::new(false), Arc::new(AtomicU32::new(0)));
    let count = refused.clone();
    let url = proxy::start(move |request| {
        let refuse = |status, text| {
            count.fetch_add(1, Ordering::Relaxed);
            Reply { status, headers: Vec::new(), body: json!({ "errors": [text] }).to_string().into_bytes() }
        };
        if request.header("x-vault-inconsistent") == Some("forward-active-node") {
            return refuse(400, "forwarding is not allowed");
        }
        if request.header("x-vault-index") == Some(INDEX) && is_behind.swap(false, Ordering::Relaxed) {
            return refuse(412, "required index state not present");
        }
        let is_change = request.method != "GET";
        let mut reply = vault(request);
        if is_change && reply.status < 300 {
            is_behind.store(true, Ordering::Relaxed);
            reply.headers.push(("x-vault-index".to_owned(), INDEX.to_owned()));
        }
        reply
    });
    before_2_4(&url.await).await;
    assert!(refused.load(Ordering::Relaxed) > 10);
}

/// Starts a cluster with a `secret` mount. Returns the leader, a standby and the root token.
async fn cluster(version: Version, settings: &Settings) -> (Server, Server, String) {
    let leader = Server::start_uninitialized_with(version, settings).unwrap_or_else(|e| panic!("{e}"));
    let unsealing = leader.initialize().unwrap();
    leader.unseal(&unsealing).unwrap();
    client(&[leader.url()], &unsealing.root_token).sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
    let standby = Server::start_standby(&leader, &unsealing, settings).unwrap();
    (leader, standby, unsealing.root_token)
}

#[tokio::test]
async fn standby_of_2_6_1_applies_deletions_of_new_secrets() {
    const SECRETS: usize = 10;
    let (leader, standby, token) = cluster(Version::V2_6_1, &Settings::new()).await;
    let at_leader = client(&[leader.url()], &token);
    let at_standby = client(&[standby.url()], &token);
    let mut deleted = 0;
    for number in 0..SECRETS {
        let uri = format!("{URI}-{number}");
        at_leader.write(&uri, json!({"token": "one"})).await.unwrap();
        match at_standby.delete(&uri).await {
            Ok(()) => {
                assert_error(at_leader.read(&uri).await, Code::SecretDeleted, &[]);
                deleted += 1;
            }
            // On a busy machine, the standby can lag for longer than the client waits.
            Err(error) => assert_eq!(error.code(), Code::Indeterminate, "{error}"),
        }
    }
    assert!(deleted >= SECRETS / 2, "only {deleted} of {SECRETS} were deleted");
}

/// Tests a client that knows both nodes, and one behind a load balancer that picks the standby first. `has_index` says
/// whether responses must have an `X-Vault-Index` header.
async fn with_a_standby(version: Version, settings: &Settings, has_index: bool) {
    let (leader, standby, token) = cluster(version, settings).await;
    let balancer = proxy::balance([standby.address(), leader.address()]).await;
    for urls in [&[standby.url(), leader.url()][..], &[&balancer]] {
        let client = client(urls, &token);
        basic_operations(&client).await;
        let response = client.send("GET", "secret/data/app").await.unwrap();
        assert_eq!(response.header_value("x-vault-index").is_some(), has_index);
        for name in ["app", "many", "many/a", "many/b", "many/c", "many/below/d"] {
            client.kv2("secret").destroy_secret(name).await.unwrap();
        }
    }
}

#[tokio::test]
async fn openbao_2_7_standbys_report_index() {
    with_a_standby(Version::V2_7_2, &Settings::new(), true).await;
}

/// Also covers a bug in 2.5.0 to 2.6.1, whose standbys return 500 instead of forwarding a response-wrapped read.
#[tokio::test]
async fn openbao_2_6_standbys_report_no_index() {
    with_a_standby(Version::V2_6_1, &Settings::new(), false).await;
}

/// Newer servers reproduce the behaviour of 2.4 standbys when `disable_standby_reads` is set.
#[tokio::test]
async fn openbao_2_4_standbys_forward_every_request() {
    let settings = json!({"disable_standby_reads": true});
    with_a_standby(Version::V2_6_1, settings.as_object().unwrap(), false).await;
}

#[tokio::test]
async fn sealed_or_locked_namespace_fails_fast() {
    let server = started();
    let root = client(&[server.url()], "root");
    let post = async |path: &str, body: Value| root.request("POST", path, Some(body.into())).await.unwrap();
    let seal = "seal \"shamir\" {\n  shares = 1\n  threshold = 1\n}";
    post("sys/namespaces/sealed", json!({ "seal": seal })).await;
    post("sys/namespaces/locked", json!({})).await;
    post("sys/namespaces/api-lock/lock/locked", json!({})).await;
    for namespace in ["sealed", "locked"] {
        let builder = Client::builder().url(server.url()).token("root").namespace(namespace);
        let (client, began) = (builder.allowed_mounts(["secret"]).build().unwrap(), Instant::now());
        assert_error(client.read(URI).await, Code::NamespaceSealed, &["nothing was changed"]);
        assert_error(
            client.write(URI, json!({"token": "canary"})).await,
            Code::NamespaceSealed,
            &["nothing was changed"],
        );
        assert!(began.elapsed() < Duration::from_secs(2));
    }
}

/// The server rounds the retry delay down, so a client that waits exactly that long is rejected again.
#[tokio::test]
async fn rate_limited_client_waits_long_enough() {
    let (server, refused) = (started(), Arc::new(AtomicU32::new(0)));
    let (address, count) = (server.address(), refused.clone());
    let url = proxy::start(move |request| {
        let reply = request.send(address);
        count.fetch_add(u32::from(reply.status == 429), Ordering::Relaxed);
        reply
    });
    let client = client(&[&url.await], "root");
    client.write(URI, json!({"token": "one"})).await.unwrap();
    let post = async |path: &str, body: Value| client.request("POST", path, Some(body.into())).await.unwrap();
    post("sys/quotas/config", json!({"enable_rate_limit_response_headers": true})).await;
    post("sys/quotas/rate-limit/few", json!({"path": "secret/", "rate": 1, "interval": "1s"})).await;
    for _ in 0..3 {
        client.read(URI).await.unwrap();
    }
    let refused = refused.load(Ordering::Relaxed);
    assert!((1..=2).contains(&refused), "{refused}");
}
