//! Reads one secret 200 times concurrently while it is written. With plain HTTP, that deadlocks the leader, whose
//! storage allows 64 transactions. Four baokit processes must not.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ha_cluster::{Cluster, Error, NodeId, Result};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::attempts::{Attempt, FELL_BACK, until_conclusive};
use crate::cluster::{new_folder, repair, until};
use crate::plain_client::PlainClient;
use crate::process::{Call, Consistency, Op, Process, Variables, standbys_first};
use crate::{Report, progress};

const PROCESSES: usize = 4;

/// The number of reads in flight per process: the default of `max_concurrent`.
const READS: usize = 50;

/// While one write is committed, reads pile up behind the next.
const WRITERS: usize = 2;

/// The number of transactions that OpenBao's Raft storage allows.
const TRANSACTIONS: usize = 64;

/// Plain HTTP usually causes the deadlock within a second. If it causes an election first, it starts over.
const PLAIN_ROUNDS: usize = 8;
const CHECKS_PER_ROUND: usize = 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a node may take to log its stack traces.
const TRACE_TIMEOUT: Duration = Duration::from_secs(30);

/// Reproduces the deadlock with plain HTTP, then runs the same load through four replicas for `writes` writes.
///
/// # Errors
/// Fails if the cluster or a replica doesn't run.
pub async fn deadlock(cluster: &Cluster, writes: u64) -> Result<Report> {
    let mut report = Report::default();
    let plain = if with_plain_http(cluster).await? {
        "plain HTTP: deadlock"
    } else {
        report.violation("plain HTTP caused no deadlock, so this load proves nothing");
        "plain HTTP: no deadlock"
    };
    progress(plain);
    let attempt = async |leader| with_replicas(cluster, leader, writes).await;
    let own = until_conclusive(cluster, "baokit", &mut report, attempt).await?;
    report.summary = format!("deadlock on {}: {plain}; {own}; {} violations", cluster.version(), report.count);
    Ok(report)
}

/// Returns `true` if the leader deadlocked, and kills it in that case.
async fn with_plain_http(cluster: &Cluster) -> Result<bool> {
    let (plain, path) = (PlainClient::new(cluster)?, new_folder("deadlock"));
    for _ in 0..PLAIN_ROUNDS {
        let (leader, mut tasks) = (repair(cluster).await?, JoinSet::<()>::new());
        for task in 0..WRITERS + PROCESSES * READS {
            let (plain, url, path) = (plain.clone(), cluster.url(leader)?, path.clone());
            tasks.spawn(async move {
                loop {
                    let version = if task < WRITERS {
                        plain.write_at(&url, &path, json!({ "key": "value" })).await
                    } else {
                        plain.version(&url, &path).await
                    };
                    if version.is_none() {
                        sleep(CHECK_INTERVAL / 10).await;
                    }
                }
            });
        }
        for _ in 0..CHECKS_PER_ROUND {
            sleep(CHECK_INTERVAL).await;
            if is_deadlocked(cluster, leader).await? {
                cluster.kill(leader).await?;
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Returns `true` if the node's stack traces show the deadlock: every transaction belongs to a read that waits for the
/// secret's lock, and a write waits for a transaction. Unlike a timeout, this can't mistake a slow node for it.
async fn is_deadlocked(cluster: &Cluster, node: NodeId) -> Result<bool> {
    let failed = |reason: String| Error::new(format!("no stack traces from {node}: {reason}"), "see its log");
    let file = cluster.log_file(node)?;
    let read = || fs::read(&file).map_err(|error| failed(error.to_string()));
    let (start, mut traces) = (read()?.len(), String::new());
    for pid in cluster.process_ids(node)?.into_iter().filter_map(Pid::from_raw) {
        kill_process(pid, Signal::USR2).map_err(|error| failed(error.to_string()))?;
    }
    until(TRACE_TIMEOUT, "the node has logged its stack traces", async || {
        let logged = String::from_utf8_lossy(read()?.get(start..).unwrap_or_default()).into_owned();
        Ok(std::mem::replace(&mut traces, logged) == traces && traces.contains("goroutine "))
    })
    .await?;
    let count = |caller, wait| traces.split("\n\n").filter(|it| it.contains(caller) && it.contains(wait)).count();
    Ok(count("pathDataRead", "(*RWMutex).RLock") >= TRANSACTIONS && count("pathDataWrite", "(*PermitPool).Acquire") > 0)
}

/// What the writers tell the readers.
#[derive(Default)]
struct Progress {
    acknowledged: AtomicU64,
    is_done: AtomicBool,
}

/// Also checks that no read misses a write that preceded it, although concurrent reads share requests.
async fn with_replicas(cluster: &Cluster, leader: NodeId, writes: u64) -> Result<Attempt> {
    let (plain, url, read) =
        (PlainClient::new(cluster)?, cluster.url(leader)?, Call::new(Op::Read, &new_folder("deadlock"), "x"));
    plain.write(&read.path(), json!({ "key": "value" })).await?;
    // List the leader first, so that it gets the reads of a client that doesn't look for it.
    let mut nodes = standbys_first(cluster, leader);
    nodes.reverse();
    let mut replicas = Vec::new();
    for urls in [nodes, vec![cluster.balancer_url()]].iter().cycle().take(PROCESSES) {
        let replica = Process::replica(cluster, &Variables::new(cluster, urls, Consistency::Leader)?).await?;
        replica.call(&read).await?;
        replicas.push(Arc::new(replica));
    }
    let (progress, mut readers) = (Arc::new(Progress::default()), JoinSet::new());
    for replica in replicas.iter().flat_map(|replica| [replica; READS]) {
        readers.spawn(keep_reading(replica.clone(), read.clone(), progress.clone()));
    }
    let writer = async |_| {
        for _ in 0..writes.div_ceil(WRITERS as u64) {
            let version = plain.write_at(&url, &read.path(), json!({ "key": "value" })).await?;
            progress.acknowledged.fetch_max(version, Ordering::Relaxed);
        }
        Some(())
    };
    let has_stalled = join_all((0..WRITERS).map(writer)).await.contains(&None);
    if has_stalled && is_deadlocked(cluster, leader).await? {
        // An error, because no later scenario can use the deadlocked node.
        let written = progress.acknowledged.load(Ordering::Relaxed);
        return Err(Error::new(format!("baokit's reads deadlocked {leader} at version {written}"), "please report it"));
    }
    progress.is_done.store(true, Ordering::Relaxed);
    let (mut reads, mut violations, mut fell_back) = (0, Vec::new(), false);
    for reader in readers.join_all().await {
        let (count, wrong) = reader?;
        reads += count;
        violations.extend(wrong);
    }
    for replica in &replicas {
        fell_back |= replica.fell_back().await?;
    }
    if fell_back {
        violations.clear();
    }
    let written = progress.acknowledged.load(Ordering::Relaxed).saturating_sub(1);
    let summary = format!("no deadlock in {written} writes and {reads} reads");
    let inconclusive = has_stalled.then_some("a write failed").or(fell_back.then_some(FELL_BACK));
    Ok(Attempt { unless_election: violations, inconclusive, summary, ..Attempt::default() })
}

/// Reads until the writers are done. Returns the number of reads, and a description of the first wrong one.
async fn keep_reading(replica: Arc<Process>, read: Call, progress: Arc<Progress>) -> Result<(u64, Option<String>)> {
    let (mut count, mut wrong) = (0, None);
    while !progress.is_done.load(Ordering::Relaxed) {
        let least = progress.acknowledged.load(Ordering::Relaxed).max(1);
        let reply = replica.call(&read).await?;
        count += 1;
        if reply.version < least {
            wrong.get_or_insert(format!("a read after version {least} returned {reply:?}"));
        }
    }
    Ok((count, wrong))
}
