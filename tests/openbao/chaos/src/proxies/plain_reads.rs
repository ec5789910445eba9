//! Checks what a load balancer gives a plain HTTP client, which has neither retries nor consistency headers.

use ha_cluster::{Cluster, NodeId, Result};
use serde_json::{Value, json};

use super::{CONNECTIONS, DETECTION_TIMEOUT, Proxy, Routing, wait_for_routing};
use crate::attempts::{Attempt, until_conclusive};
use crate::cluster::{MOUNT, new_folder, repair, until};
use crate::plain_client::PlainClient;
use crate::sequences::until_replicated;
use crate::stall::{STALLED, with_stall_check};
use crate::{Report, progress};

/// The reads that missed the preceding change, and the requests that failed.
#[derive(Default)]
struct Misses {
    after_write: u64,
    after_destroy: u64,
    failures: Vec<String>,
}

/// Writes and destroys `writes` versions, reads right after each change, and returns a summary.
///
/// If the load balancer prefers the leader, every request must succeed and every read must be fresh. Round robin is
/// only the control, in which some reads must be stale.
pub(super) async fn after_changes(
    cluster: &Cluster,
    proxy: &Proxy,
    writes: u64,
    report: &mut Report,
) -> Result<String> {
    until_conclusive(cluster, &proxy.name, report, async |leader| attempt(cluster, proxy, leader, writes).await).await
}

async fn attempt(cluster: &Cluster, proxy: &Proxy, leader: NodeId, writes: u64) -> Result<Attempt> {
    let plain = PlainClient::without_keep_alive(cluster)?;
    wait_for_routing(&plain, proxy, proxy.routing).await?;
    // A stalled leader fails its health check, and the load balancer then rightly routes to the standbys.
    let (prober, leader) = (PlainClient::new(cluster)?, [cluster.url(leader)?]);
    let (misses, has_stalled) = with_stall_check(&prober, &leader, change_and_read(&plain, &proxy.url, writes)).await;

    let Misses { after_write, after_destroy, failures } = misses;
    let summary = format!(
        "{after_write} of {writes} reads stale after a write, {after_destroy} after a destroy, errors {failures:?}"
    );
    let has_stale_reads = after_write + after_destroy > 0;
    let is_wrong = proxy.routing == Routing::LeaderFirst && (has_stale_reads || !failures.is_empty());
    let mut attempt = Attempt { summary, ..Attempt::default() };
    if is_wrong && has_stalled {
        attempt.inconclusive = Some(STALLED);
    } else if is_wrong {
        attempt.unless_election.push(format!("a plain client had {}", attempt.summary));
    } else if !has_stale_reads && proxy.routing == Routing::RoundRobin {
        attempt.inconclusive = Some("round robin gave no stale read");
    }
    Ok(attempt)
}

async fn change_and_read(plain: &PlainClient, url: &str, writes: u64) -> Misses {
    let path = new_folder("plain");
    let read = async || plain.get(url, &format!("{MOUNT}/data/{path}")).await;
    let mut misses = Misses::default();
    for number in 0..writes {
        let Some(version) = plain.write_at(url, &path, json!({ "v": number })).await else {
            misses.failures.push("a write failed".to_owned());
            continue;
        };
        match read().await {
            Some((200, body)) if has_version(&body, version) => {}
            Some((200 | 404, _)) => misses.after_write += 1,
            response => misses.failures.push(describe_failed_read(response)),
        }
        if !plain.destroy_at(url, &path, version).await {
            misses.failures.push("a destroy failed".to_owned());
            continue;
        }
        match read().await {
            // The 404 for a destroyed version still has its metadata.
            Some((404, body)) if has_version(&body, version) => {}
            Some((200 | 404, _)) => misses.after_destroy += 1,
            response => misses.failures.push(describe_failed_read(response)),
        }
    }
    misses
}

fn describe_failed_read(response: Option<(u16, Value)>) -> String {
    match response {
        Some((status, body)) => format!("a read got {status}: {}", body.get("errors").unwrap_or(&Value::Null)),
        None => "a read got no response".to_owned(),
    }
}

fn has_version(body: &Value, version: u64) -> bool {
    body.pointer("/data/metadata/version").and_then(Value::as_u64) == Some(version)
}

/// Kills the leader and enough standbys to prevent an election, and returns a summary for each load balancer.
///
/// Reads must still succeed. Once the nodes are back, the clients that stayed connected must reach the new leader.
pub(super) async fn without_leader(cluster: &Cluster, proxies: &[Proxy], report: &mut Report) -> Result<Vec<String>> {
    let (plain, path) = (PlainClient::without_keep_alive(cluster)?, new_folder("no-leader"));
    repair(cluster).await?;
    plain.create(&path, json!({ "v": 1 })).await?;
    until_replicated(cluster, &format!("{MOUNT}/data/{path}")).await?;
    kill_majority(cluster, &plain).await?;

    let mut parts = Vec::new();
    let mut connected = Vec::new();
    for proxy in proxies {
        wait_for_routing(&plain, proxy, Routing::RoundRobin).await?;
        let mut served = 0;
        for _ in 0..CONNECTIONS {
            // Each client keeps its own connection open.
            let client = PlainClient::new(cluster)?;
            if client.version(&proxy.url, &path).await == Some(1) {
                served += 1;
            }
            if proxy.routing == Routing::LeaderFirst {
                connected.push((proxy, client));
            }
        }
        let part = format!("{}, no leader: {served} of {CONNECTIONS} plain reads succeeded", proxy.name);
        if served < CONNECTIONS {
            report.violation(&part);
        }
        progress(&part);
        parts.push(part);
    }

    repair(cluster).await?;
    for (Proxy { name, url, .. }, client) in connected {
        let what = format!("{name} moves a connected client to the new leader");
        until(DETECTION_TIMEOUT, &what, async || Ok(client.reaches_leader(url).await)).await?;
    }
    Ok(parts)
}

/// Kills a majority of the nodes, including the leader, and waits until no other node claims leadership.
async fn kill_majority(cluster: &Cluster, plain: &PlainClient) -> Result<()> {
    let leader = cluster.leader().await?;
    let standbys: Vec<_> = cluster.nodes().map(|(id, _)| id).filter(|id| *id != leader).collect();
    let (killed, survivors) = standbys.split_at(standbys.len() / 2);
    // The leader is last, or the others could elect a new one.
    for node in killed.iter().chain([&leader]) {
        cluster.kill(*node).await?;
    }
    for node in survivors {
        let is_standby = async || Ok(plain.claim(*node).await == Some(false));
        until(DETECTION_TIMEOUT, &format!("{node} is a standby"), is_standby).await?;
    }
    Ok(())
}
