//! A rate limit on one mount throttles a read. The leader is healthy, so the client's other reads must stay fresh.

use std::time::{Duration, Instant};

use baokit::Client;
use baokit::sys::MountConfig;
use ha_cluster::{Cluster, Error, NodeId, Result};
use serde_json::json;

use crate::Report;
use crate::attempts::{Attempt, until_conclusive};
use crate::cluster::{MOUNT, new_folder, until};
use crate::plain_client::PlainClient;
use crate::process::standbys_first;
use crate::stall::{STALLED, with_stall_check};

/// The quota allows each node one request in this time.
const QUOTA_INTERVAL: Duration = Duration::from_secs(2);

/// How long the other reads continue after the throttled one.
const AFTERWARDS: Duration = Duration::from_secs(3);

/// How long a new mount or quota may take to reach every node.
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks a client whose only address is a standby of OpenBao 2.7 or later.
///
/// # Errors
/// Fails if the cluster doesn't run, or doesn't enforce the quota.
pub async fn throttled(cluster: &Cluster) -> Result<Report> {
    let mut report = Report::default();
    let attempt = async |leader| attempt(cluster, leader).await;
    let summary = until_conclusive(cluster, "standby", &mut report, attempt).await?;
    report.summary = format!("throttled on {}: {summary}; {} violations", cluster.version(), report.count);
    Ok(report)
}

async fn attempt(cluster: &Cluster, leader: NodeId) -> Result<Attempt> {
    let (plain, mount, path) = (PlainClient::new(cluster)?, new_folder("limited"), new_folder("throttled"));
    let standby = standbys_first(cluster, leader).into_iter().next().unwrap_or_default();
    let builder = cluster.client_builder()?.urls([&standby]).token(cluster.root_token()?.expose_str()?);
    let client = builder.allowed_mounts([MOUNT, &mount].map(|mount| format!("openbao+kv2:{mount}"))).build()?;
    plain.create(&path, json!({ "key": "value" })).await?;
    client.kv2(MOUNT).read(&path).await?;
    add_limited_mount(cluster, &mount).await?;
    let is_limited = async || Ok(matches!(plain.get(&standby, &format!("{mount}/data/secret")).await, Some((429, _))));
    until(SETUP_TIMEOUT, "the quota rejects a read", is_limited).await?;

    let (urls, url) = (cluster.urls(), cluster.url(leader)?);
    let (found, has_stalled) = with_stall_check(&plain, &urls, read_both(&plain, &client, &url, &mount, &path)).await;
    let (waited, reads, stale) = found?;
    let fallbacks = client.stats().fallback_reads;
    let summary = format!("one read waited {waited:.1?}; {stale} of {reads} later reads stale, {fallbacks} fell back");
    let is_wrong = stale > 0 || fallbacks > 0;
    let inconclusive = match () {
        () if is_wrong && has_stalled => Some(STALLED),
        () if waited < Duration::from_secs(1) => Some("the quota throttled no read"),
        () => None,
    };
    let unless_election = Vec::from_iter((is_wrong && !has_stalled).then(|| summary.clone()));
    Ok(Attempt { unless_election, inconclusive, summary, ..Attempt::default() })
}

/// Mounts a KVv2 engine with one secret, and limits its rate.
async fn add_limited_mount(cluster: &Cluster, mount: &str) -> Result<()> {
    let operator = cluster.operator()?;
    operator.sys().enable_mount(mount, &MountConfig::new("kv-v2")).await?;
    let (path, body) = (format!("{mount}/data/secret"), json!({ "data": { "key": "value" } }));
    let write = async || Ok(operator.request("POST", &path, Some(body.clone().into())).await.is_ok());
    until(SETUP_TIMEOUT, "the new mount accepts a write", write).await?;
    let quota = json!({ "path": format!("{mount}/"), "rate": 1, "interval": QUOTA_INTERVAL.as_secs() });
    operator.request("POST", &format!("sys/quotas/rate-limit/{mount}"), Some(quota.into())).await?;
    Ok(())
}

/// Reads the limited mount, and then `path` after each of its writes at the leader's `url`. Returns how long the first
/// read took, the number of later reads, and how many of them were stale.
async fn read_both(
    plain: &PlainClient,
    client: &Client,
    url: &str,
    mount: &str,
    path: &str,
) -> Result<(Duration, usize, usize)> {
    let start = Instant::now();
    client.kv2(mount).read("secret").await?;
    let (waited, mut reads, mut stale) = (start.elapsed(), 0, 0);
    while start.elapsed() < waited + AFTERWARDS {
        let version = plain.write_at(url, path, json!({ "key": "value" })).await;
        let version = version.ok_or_else(|| Error::new("the leader rejected a write", "see its log"))?;
        reads += 1;
        stale += usize::from(client.kv2(MOUNT).read(path).await?.version() < version);
    }
    Ok((waited, reads, stale))
}
