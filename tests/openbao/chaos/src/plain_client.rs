//! A client without retries or consistency checks, used to measure the cluster's own recovery and read its state.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, Error, NodeId, Result};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::cluster::{MOUNT, until};
use crate::history::Stored;

/// How often each node is polled.
const POLL: Duration = Duration::from_millis(50);

/// The timeout of a poll. It is short so that requests don't pile up; polls overlap, so a timeout leaves no gap.
const POLL_LIMIT: Duration = Duration::from_secs(1);

/// The timeout of all other requests.
const LIMIT: Duration = Duration::from_secs(10);

/// How long a change is retried, which covers an election.
const CHANGE_LIMIT: Duration = Duration::from_secs(60);

/// A client with the root token.
#[derive(Clone)]
pub(crate) struct PlainClient {
    http: reqwest::Client,
    token: String,
    nodes: Vec<(NodeId, String)>,
}

impl PlainClient {
    pub(crate) fn new(cluster: &Cluster) -> Result<Self> {
        Self::with_http(cluster, http_client(cluster)?)
    }

    /// Returns a client that opens a new connection for each request, so that a TCP load balancer routes each one.
    pub(crate) fn without_keep_alive(cluster: &Cluster) -> Result<Self> {
        Self::with_http(cluster, http_builder(cluster)?.pool_max_idle_per_host(0).build().map_err(setup_error)?)
    }

    fn with_http(cluster: &Cluster, http: reqwest::Client) -> Result<Self> {
        Ok(Self { http, token: cluster.root_token()?.expose_str()?.to_owned(), nodes: cluster.nodes().collect() })
    }

    fn url(&self, node: NodeId) -> &str {
        self.nodes.iter().find(|(id, _)| *id == node).map_or("", |(_, url)| url)
    }

    async fn send(&self, method: Method, url: String, body: Option<Value>, limit: Duration) -> Option<(u16, Value)> {
        let mut request = self.http.request(method, url).header("x-vault-token", &self.token).timeout(limit);
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body.to_string());
        }
        let response = request.send().await.ok()?;
        let status = response.status().as_u16();
        let body = response.bytes().await.ok()?;
        Some((status, serde_json::from_slice(&body).unwrap_or(Value::Null)))
    }

    /// Reads `/v1/{path}` at the address `url`. Returns the status and the body, or `None` if there was no response.
    pub(crate) async fn get(&self, url: &str, path: &str) -> Option<(u16, Value)> {
        self.send(Method::GET, format!("{url}/v1/{path}"), None, LIMIT).await
    }

    /// Reads a secret at the address `url`, and returns its version.
    pub(crate) async fn version(&self, url: &str, path: &str) -> Option<u64> {
        self.get(url, &format!("{MOUNT}/data/{path}")).await?.1.pointer("/data/metadata/version")?.as_u64()
    }

    /// Writes a secret at the address `url`, and returns the new version.
    pub(crate) async fn write_at(&self, url: &str, path: &str, data: Value) -> Option<u64> {
        let (url, body) = (format!("{url}/v1/{MOUNT}/data/{path}"), json!({ "data": data }));
        self.send(Method::POST, url, Some(body), LIMIT).await?.1.pointer("/data/version")?.as_u64()
    }

    /// Writes a secret at the first node that accepts it, and returns the new version.
    pub(crate) async fn write(&self, path: &str, data: Value) -> Result<u64> {
        for (_, url) in &self.nodes {
            if let Some(version) = self.write_at(url, path, data.clone()).await {
                return Ok(version);
            }
        }
        Err(Error::new(format!("no node accepted a write of {path}"), "see the node logs"))
    }

    /// Writes version 1 of a new secret. Unlike [`PlainClient::write`], it can't add a second one during an election.
    pub(crate) async fn create(&self, path: &str, data: Value) -> Result<()> {
        let (body, mut urls) = (json!({ "data": data, "options": { "cas": 0 } }), self.nodes.iter().cycle());
        until(CHANGE_LIMIT, &format!("a node has created {path}"), async || {
            let url = format!("{}/v1/{MOUNT}/data/{path}", urls.next().map_or("", |(_, url)| url));
            let response = self.send(Method::POST, url, Some(body.clone()), LIMIT).await;
            Ok(response.is_some_and(|(status, body)| status == 200 || body.to_string().contains("check-and-set")))
        })
        .await
    }

    /// Destroys a version at the address `url`, and returns `true` if that was acknowledged.
    pub(crate) async fn destroy_at(&self, url: &str, path: &str, version: u64) -> bool {
        let (url, body) = (format!("{url}/v1/{MOUNT}/destroy/{path}"), json!({ "versions": [version] }));
        matches!(self.send(Method::POST, url, Some(body), LIMIT).await, Some((204, _)))
    }

    /// Destroys a version at the first node that accepts the request.
    pub(crate) async fn destroy(&self, path: &str, version: u64) -> Result<()> {
        for (_, url) in &self.nodes {
            if self.destroy_at(url, path, version).await {
                return Ok(());
            }
        }
        Err(Error::new(format!("no node destroyed version {version} of {path}"), "see the node logs"))
    }

    /// Returns the time at which `node` became the leader, or `None` if it isn't.
    pub(crate) async fn leads_since(&self, node: NodeId) -> Option<Value> {
        let (_, status) = self.get(self.url(node), "sys/leader").await?;
        status.get("active_time").filter(|_| status.get("is_self") == Some(&Value::Bool(true))).cloned()
    }

    /// Tries a write on every node every 50 ms. Returns the time from `since` until the first one succeeds, or `None`
    /// if none does within `limit`.
    pub(crate) async fn first_write(&self, since: Instant, limit: Duration) -> Option<Duration> {
        let mut polls = JoinSet::new();
        let mut ticks = tokio::time::interval(POLL);
        while since.elapsed() < limit {
            tokio::select! {
                Some(done) = polls.join_next() => {
                    if matches!(done, Ok(Some((200, _)))) {
                        return Some(since.elapsed());
                    }
                }
                _ = ticks.tick() => {
                    for (id, url) in &self.nodes {
                        let (this, url) = (self.clone(), format!("{url}/v1/{MOUNT}/data/bare/{id}"));
                        let body = json!({ "data": { "v": "bare" } });
                        polls.spawn(async move { this.send(Method::POST, url, Some(body), POLL_LIMIT).await });
                    }
                }
            }
        }
        None
    }

    /// Returns `true` if the load balancer routes a new connection to a healthy node.
    pub(crate) async fn is_served(&self, url: &str) -> bool {
        let request = self.http.get(format!("{url}/v1/sys/health?standbyok=true")).header("connection", "close");
        request.timeout(POLL_LIMIT).send().await.is_ok_and(|response| response.status() == 200)
    }

    /// Returns `true` if a request to the load balancer reaches a node that claims to be the leader.
    pub(crate) async fn reaches_leader(&self, url: &str) -> bool {
        matches!(self.get(url, "sys/health").await, Some((200, _)))
    }

    /// Returns `true` if the node claims to be the leader.
    pub(crate) async fn claims_to_lead(&self, node: NodeId) -> bool {
        self.claim(node).await == Some(true)
    }

    /// Returns whether the node claims to be the leader, or `None` if it is running but doesn't respond in time.
    pub(crate) async fn claim(&self, node: NodeId) -> Option<bool> {
        let response = self.http.get(format!("{}/v1/sys/health", self.url(node))).timeout(POLL_LIMIT).send().await;
        match response {
            Ok(response) => {
                let is_active = response.status() == 200;
                // The connection is reused only if the body is read.
                response.bytes().await.ok().map(|_| is_active)
            }
            Err(error) => (error.is_connect() && !error.is_timeout()).then_some(false),
        }
    }

    /// Seals `node`, which must be the leader. Returns `true` if it reports being sealed within five attempts.
    pub(crate) async fn seal(&self, node: NodeId) -> bool {
        let sealed = async || {
            let status = self.send(Method::GET, format!("{}/v1/sys/seal-status", self.url(node)), None, LIMIT).await;
            status.is_some_and(|(_, status)| status.get("sealed") == Some(&Value::Bool(true)))
        };
        for _ in 0..5 {
            self.send(Method::POST, format!("{}/v1/sys/seal", self.url(node)), Some(json!({})), LIMIT).await;
            if sealed().await {
                return true;
            }
            tokio::time::sleep(POLL).await;
        }
        false
    }

    /// Reads all versions of these secrets from the leader, after confirming its leadership with a write.
    pub(crate) async fn truth(&self, leader: NodeId, paths: impl IntoIterator<Item = String>) -> Result<Stored> {
        let at = self.url(leader);
        let body = json!({ "data": { "v": "bare" } });
        let probe = async || {
            let url = format!("{at}/v1/{MOUNT}/data/bare/{leader}");
            Ok(matches!(self.send(Method::POST, url, Some(body.clone()), LIMIT).await, Some((200, _))))
        };
        until(LIMIT, "the leader accepts a write", probe).await?;
        let mut truth = Stored::new();
        for path in paths {
            let versions = self.versions(at, &path).await?;
            truth.insert(path, versions);
        }
        Ok(truth)
    }

    async fn versions(&self, at: &str, path: &str) -> Result<BTreeMap<u64, String>> {
        let failed = |what: &str| Error::new(format!("{path}: {what}"), "see the leader's log");
        let metadata = self.send(Method::GET, format!("{at}/v1/{MOUNT}/metadata/{path}"), None, LIMIT).await;
        let current = match metadata {
            Some((200, body)) => body.pointer("/data/current_version").and_then(Value::as_u64),
            Some((404, _)) => Some(0),
            _ => None,
        };
        let current = current.ok_or_else(|| failed("its metadata could not be read"))?;
        let mut versions = BTreeMap::new();
        for version in 1..=current {
            let url = format!("{at}/v1/{MOUNT}/data/{path}?version={version}");
            let Some((200, body)) = self.send(Method::GET, url, None, LIMIT).await else {
                return Err(failed(&format!("version {version} could not be read")));
            };
            let value = body.pointer("/data/data/v").and_then(Value::as_str).unwrap_or_default();
            versions.insert(version, value.to_owned());
        }
        Ok(versions)
    }
}

/// Returns an HTTP client that trusts the cluster's CA, and uses neither proxies nor redirects.
pub(crate) fn http_client(cluster: &Cluster) -> Result<reqwest::Client> {
    http_builder(cluster)?.build().map_err(setup_error)
}

fn http_builder(cluster: &Cluster) -> Result<reqwest::ClientBuilder> {
    // reqwest needs a default crypto provider. This fails harmlessly if one is already installed.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let certificate = reqwest::Certificate::from_pem(cluster.ca_pem()?.as_bytes()).map_err(setup_error)?;
    let builder = reqwest::Client::builder().tls_certs_only([certificate]).no_proxy();
    Ok(builder.redirect(reqwest::redirect::Policy::none()))
}

fn setup_error(error: reqwest::Error) -> Error {
    Error::new(format!("could not create the plain client: {error}"), "please report it")
}
