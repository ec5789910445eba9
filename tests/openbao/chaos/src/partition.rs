//! A standby is cut off from its peers, but HAProxy keeps routing to it. The leader is healthy, so no reader should
//! get a value that was destroyed since.
//!
//! A fallback requires the highest index that the client's liveness queries saw. Rarely, HAProxy sends all of those
//! queries to the cut-off standby, so the scenario is repeated after a single destroyed value. A second fails it.

mod peers;

use std::time::{Duration, Instant};

use baokit::{Client, Code};
use futures_util::future::join_all;
use ha_cluster::{Cluster, Error, NodeId, Result};
use serde_json::json;

use self::peers::Peers;
use crate::attempts::{Attempt, until_conclusive};
use crate::cluster::{MOUNT, new_folder};
use crate::plain_client::PlainClient;
use crate::sequences::until_replicated;
use crate::stall::{STALLED, with_stall_check};
use crate::{Report, quantile};

/// The time between the first reads of two clients. A forwarded read first hangs, and later fails immediately.
const STAGGER: Duration = Duration::from_millis(300);

/// Checks `readers` clients with the default timeout, on OpenBao 2.7 or later.
///
/// # Errors
/// Fails if the cluster doesn't run, or the system isn't Linux.
pub async fn partition(cluster: &Cluster, readers: usize) -> Result<Report> {
    let (mut report, peers) = (Report::default(), Peers::start(cluster).await?);
    let mut has_seen_stale = false;
    let attempt = async |leader| attempt(cluster, &peers, leader, readers, &mut has_seen_stale).await;
    let summary = until_conclusive(cluster, "HAProxy", &mut report, attempt).await?;
    report.summary = format!("partition on {}: {summary}; {} violations", cluster.version(), report.count);
    Ok(report)
}

/// `has_seen_stale` records whether a reader has received a destroyed value, in this attempt or an earlier one.
async fn attempt(
    cluster: &Cluster,
    peers: &Peers,
    leader: NodeId,
    readers: usize,
    has_seen_stale: &mut bool,
) -> Result<Attempt> {
    let (plain, path) = (PlainClient::new(cluster)?, new_folder("partition"));
    let standby = cluster.nodes().find(|(id, _)| *id != leader);
    let (standby, url) = standby.ok_or_else(|| Error::new("there is no standby", "please report it"))?;
    plain.create(&path, json!({ "password": "old" })).await?;
    let mut clients = Vec::new();
    for _ in 0..readers {
        let client = cluster.client_builder()?.urls([cluster.balancer_url()]).build()?;
        client.kv2(MOUNT).read(&path).await?;
        clients.push(client);
    }
    // Wait for the logins too: a standby that doesn't know a token can't serve a stale read.
    plain.create(&format!("{path}-last"), json!({ "key": "value" })).await?;
    until_replicated(cluster, &format!("{MOUNT}/data/{path}-last")).await?;

    peers.cut_off(Some(standby));
    let is_destroyed = plain.destroy_at(&cluster.url(leader)?, &path, 1).await;
    let others: Vec<_> = cluster.urls().into_iter().filter(|other| *other != url).collect();
    let reads = join_all((0..).zip(&clients).map(|(number, client)| read(client, &path, STAGGER * number)));
    let (reads, has_stalled) = with_stall_check(&plain, &others, reads).await;
    let has_old_value = matches!(plain.get(&url, &format!("{MOUNT}/data/{path}")).await, Some((200, _)));
    let is_routed = plain.is_served(&url).await;
    peers.cut_off(None);

    let stale = reads.iter().filter(|(result, _)| result.is_ok()).count();
    let failed: Vec<_> =
        reads.iter().filter_map(|(it, _)| it.err()).filter(|it| *it != Code::SecretDestroyed).collect();
    let times: Vec<_> = reads.iter().map(|(_, time)| *time).collect();
    let fallbacks: u64 = clients.iter().map(|client| client.stats().fallback_reads).sum();
    let summary = format!(
        "{stale} of {readers} readers got the destroyed value, {fallbacks} fell back, errors {failed:?}, \
         longest read {:.1?}",
        quantile(&times, 1.0)
    );
    let is_stale = is_destroyed && stale > 0;
    let is_only_stale_read = stale == 1 && !*has_seen_stale;
    *has_seen_stale |= is_stale;

    // A stall of the machine can explain an error or a fallback, but a fallback must not return the destroyed value.
    let has_errors = is_destroyed && !failed.is_empty();
    let is_wrong = (is_stale && !is_only_stale_read) || (has_errors && !has_stalled);
    let inconclusive = match () {
        () if is_stale => Some("a reader got the destroyed value"),
        () if has_errors && has_stalled => Some(STALLED),
        () if !(is_destroyed && has_old_value && is_routed) => Some("the standby didn't keep serving the old value"),
        () => None,
    };
    let unless_election = Vec::from_iter(is_wrong.then(|| summary.clone()));
    Ok(Attempt { unless_election, inconclusive, summary, ..Attempt::default() })
}

/// Reads the secret after `delay`, and returns the result and how long it took.
async fn read(client: &Client, path: &str, delay: Duration) -> (Result<(), Code>, Duration) {
    tokio::time::sleep(delay).await;
    let start = Instant::now();
    (client.kv2(MOUNT).read(path).await.map(drop).map_err(|error| error.code()), start.elapsed())
}
