//! Checks that a read immediately after a write returns that write, over four routes: a second client that knows one
//! other node and sets `min_version`, the same client using the node list, HAProxy plus the node list, and HAProxy with
//! no node reachable.
//!
//! "No node reachable" means that the load balancer is the only configured address, and the core only follows redirects
//! to configured addresses. There is no packet filter: the errors and the request count show that nothing was sent
//! elsewhere.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use baokit::Client;
use ha_cluster::{Cluster, Error, Result};
use serde_json::json;
use tokio::task::JoinSet;

use crate::cluster::{MOUNT, until_healthy};
use crate::log::{LEADER_READS, REQUESTS};
use crate::{Report, progress, quantile};

/// The number of concurrent writers. Several are needed so that the shared connection pool reaches different nodes
/// behind HAProxy: a single writer would always reach the same node.
pub(crate) const WRITERS: usize = 3;

/// The number of writes per secret. Switching often covers the case where a standby reports a new secret as missing.
const VERSIONS_PER_SECRET: u64 = 10;

/// How reads reach the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    OtherNode,
    Nodes,
    Balancer,
    BalancerAlone,
}

impl Route {
    const ALL: [Self; 4] = [Self::OtherNode, Self::Nodes, Self::Balancer, Self::BalancerAlone];

    fn name(self) -> &'static str {
        match self {
            Self::OtherNode => "another node, with min_version",
            Self::Nodes => "node list",
            Self::Balancer => "HAProxy",
            Self::BalancerAlone => "HAProxy, no node reachable",
        }
    }

    /// Returns a (writer, reader) pair of clients for each concurrent writer.
    fn clients(self, cluster: &Cluster) -> Result<Vec<(Client, Client)>> {
        let urls = cluster.urls();
        let build = |urls: Vec<String>| Ok::<_, Error>(cluster.client_builder()?.urls(urls).build()?);
        let shared = |urls: Vec<String>| build(urls).map(|client| vec![(client.clone(), client); WRITERS]);
        match self {
            Self::OtherNode => {
                let writer = build(urls.clone())?;
                urls.into_iter().cycle().take(WRITERS).map(|url| Ok((writer.clone(), build(vec![url])?))).collect()
            }
            // One client per writer, each starting at a different node.
            Self::Nodes => {
                (0..WRITERS).map(|at| build(rotated(&urls, at)).map(|client| (client.clone(), client))).collect()
            }
            Self::Balancer => shared([cluster.balancer_url()].into_iter().chain(urls).collect()),
            Self::BalancerAlone => shared(vec![cluster.balancer_url()]),
        }
    }
}

fn rotated(urls: &[String], at: usize) -> Vec<String> {
    urls.iter().cycle().skip(at).take(urls.len()).cloned().collect()
}

/// Latencies and violations of a read-after-write run.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    write_times: Vec<Duration>,
    read_times: Vec<Duration>,
    pub(crate) violations: Vec<String>,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (reads, wrong) = (self.read_times.len(), self.violations.len());
        write!(f, "{reads} reads, {wrong} wrong, median {:.1?}", quantile(&self.read_times, 0.5))?;
        write!(f, " (99 %: {:.1?}); writes {:.1?}", quantile(&self.read_times, 0.99), quantile(&self.write_times, 0.5))
    }
}

/// Writes and reads `writes` times over each of the four routes.
///
/// # Errors
/// Fails if the cluster doesn't start or recover.
pub async fn reads(cluster: &Cluster, writes: u64) -> Result<Report> {
    until_healthy(cluster).await?;
    let mut report = Report::default();
    let mut parts = Vec::new();
    for route in Route::ALL {
        let sent = || (REQUESTS.load(Ordering::Relaxed), LEADER_READS.load(Ordering::Relaxed));
        let (requests, leader_reads) = sent();
        let tally = write_and_read(route.name(), &route.clients(cluster)?, route == Route::OtherNode, writes).await?;
        tally.violations.iter().for_each(|text| report.violation(text));
        let (requests, leader_reads) = (sent().0 - requests, sent().1 - leader_reads);
        let part = format!("{}: {tally}; {requests} requests, {leader_reads} leader reads", route.name());
        progress(&part);
        parts.push(part);
    }
    report.summary = format!("reads on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

/// Performs `writes` writes, each followed by a read, split between concurrent (writer, reader) pairs. If `informed` is
/// set, the reader passes the written version as `min_version`.
pub(crate) async fn write_and_read(
    name: &str,
    clients: &[(Client, Client)],
    informed: bool,
    writes: u64,
) -> Result<Tally> {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let run = RUNS.fetch_add(1, Ordering::Relaxed);
    let mut tasks = JoinSet::new();
    let share = writes.div_ceil(clients.len() as u64);
    for (at, (writer, reader)) in clients.iter().cloned().enumerate() {
        let count = share.min(writes.saturating_sub(share * at as u64));
        tasks.spawn(one_pair(name.to_owned(), format!("reads/{run}/{at}"), writer, reader, informed, count));
    }
    let mut all = Tally::default();
    while let Some(done) = tasks.join_next().await {
        let one = done.map_err(|error| Error::new(format!("a task failed: {error}"), "please report it"))?;
        all.write_times.extend(one.write_times);
        all.read_times.extend(one.read_times);
        all.violations.extend(one.violations);
    }
    Ok(all)
}

async fn one_pair(name: String, folder: String, writer: Client, reader: Client, informed: bool, count: u64) -> Tally {
    let mut tally = Tally::default();
    let (writer, reader) = (writer.kv2(MOUNT), reader.kv2(MOUNT));
    for number in 0..count {
        let path = format!("{folder}/{}", number / VERSIONS_PER_SECRET);
        let value = format!("{folder}-{number}");
        let start = Instant::now();
        let written = match writer.write(&path, json!({ "v": value })).cas(number % VERSIONS_PER_SECRET).await {
            Ok(written) => written.version(),
            Err(error) => {
                tally.violations.push(format!("{name}: the write of {path} failed: {error}"));
                continue;
            }
        };
        let wrote = Instant::now();
        let read = reader.read(&path);
        let result = if informed { read.min_version(written).await } else { read.await };
        tally.read_times.push(wrote.elapsed());
        tally.write_times.push(wrote - start);
        let found = match result {
            Ok(secret) if secret.version() == written && secret.expose().get("v").is_some_and(|v| v == &value) => {
                continue;
            }
            Ok(secret) => format!("read version {}, which is stale or has the wrong value", secret.version()),
            Err(error) => error.to_string(),
        };
        tally.violations.push(format!("{name}: after version {written} of {path}: {found}"));
    }
    tally
}
