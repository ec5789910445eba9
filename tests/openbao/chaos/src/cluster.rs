//! A temporary cluster for one scenario. It has its own directory, which is removed however the scenario ends.

use std::env;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use baokit::SecretValue;
use baokit_openbao::Version;
use ha_cluster::{Cluster, Error, NodeId, Options, Result, Status};
use serde_json::json;

use crate::{log, progress};

/// The mount that all scenarios write to, created by `ha-cluster`.
pub const MOUNT: &str = "secret";

/// The mount's `max_versions`, high enough for the checker to see every version.
const VERSIONS: u64 = 1000;

/// How long to wait until every node is a healthy voter.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);

/// How long two nodes may both claim leadership before one is restarted.
const STALE_LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs `body` on a new cluster of three or five nodes, then removes the cluster.
///
/// # Errors
/// Fails if the cluster or `body` fails, or if the process is interrupted.
pub async fn with_cluster<T, F>(version: Version, nodes: u8, body: F) -> Result<T>
where
    F: AsyncFnOnce(&Cluster) -> Result<T>,
{
    log::start(None);
    let folder = folder();
    let options = Options { nodes: Some(nodes), version: Some(version.as_str().to_owned()), ..Options::default() };
    progress(format_args!("starting an OpenBao {version} cluster in {}", folder.display()));
    let _guard = Guard(folder.clone());
    let up = Cluster::up(&folder, &options, &|_| ());
    let run = async {
        let cluster = up.await?;
        keep_versions(&cluster).await?;
        body(&cluster).await
    };
    let result = tokio::select! {
        result = run => result,
        stopped = interrupted() => Err(stopped),
    };
    remove(&folder).await?;
    result
}

async fn remove(folder: &Path) -> Result<()> {
    if let Ok(cluster) = Cluster::open(folder) {
        cluster.down(true).await?;
    }
    let _ = std::fs::remove_dir_all(folder);
    Ok(())
}

/// Removes the cluster on a panic. Its processes are detached and would otherwise outlive this one.
struct Guard(PathBuf);

impl Drop for Guard {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let folder = self.0.clone();
        // Use a new thread: `block_on` can't be called from a runtime thread.
        let removal = std::thread::spawn(move || {
            if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() {
                let _ = runtime.block_on(remove(&folder));
            }
        });
        let _ = removal.join();
    }
}

fn folder() -> PathBuf {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let name = format!("baokit-chaos-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    // Canonicalize the path, because the cluster identifies itself by its canonical path.
    let parent = env::temp_dir();
    parent.canonicalize().unwrap_or(parent).join(name)
}

/// Returns `prefix` with a number that is unique in this process, so that scenarios on one cluster share no secret.
pub(crate) fn new_folder(prefix: &str) -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    format!("{prefix}-{}", COUNT.fetch_add(1, Ordering::Relaxed))
}

/// Returns `true` if the nodes know the consistency headers, without which a standby can't forward a plain read.
pub(crate) fn has_index(cluster: &Cluster) -> bool {
    !cluster.version().starts_with("2.6.")
}

/// Completes on Ctrl-C or SIGTERM.
async fn interrupted() -> Error {
    let stopped = Error::new("interrupted", "run it again");
    #[cfg(unix)]
    if let Ok(mut terminate) = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()) {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
        return stopped;
    }
    let _ = tokio::signal::ctrl_c().await;
    stopped
}

async fn keep_versions(cluster: &Cluster) -> Result<()> {
    let body = SecretValue::from(json!({ "max_versions": VERSIONS }));
    let operator = cluster.operator()?;
    // Retry, because a new mount rejects requests for about a second while OpenBao upgrades it.
    let set = async || operator.request("POST", &format!("{MOUNT}/config"), Some(body.clone())).await;
    until(HEALTH_TIMEOUT, "the mount accepts its configuration", async || Ok(set().await.is_ok())).await
}

/// Polls `is_true` until it returns `true`, for at most `limit`.
///
/// # Errors
/// Fails on timeout, or if `is_true` fails.
pub async fn until(limit: Duration, what: &str, mut is_true: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let found = poll(limit, async || Ok(is_true().await?.then_some(()))).await?;
    found.ok_or_else(|| {
        let what = format!("timed out after {} s waiting until {what}", limit.as_secs());
        Error::new(what, "try again, or reproduce it on a persistent cluster and see the node logs")
    })
}

/// Calls `find` until it returns a value. Returns `None` if `limit` elapses first.
async fn poll<T>(limit: Duration, mut find: impl AsyncFnMut() -> Result<Option<T>>) -> Result<Option<T>> {
    let deadline = Instant::now() + limit;
    loop {
        let found = find().await?;
        if found.is_some() || Instant::now() >= deadline {
            return Ok(found);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until every node is an unsealed voter and there is exactly one leader, then returns the leader. Failing
/// another node any earlier could cost the cluster its quorum.
///
/// # Errors
/// Times out after two minutes.
pub async fn until_healthy(cluster: &Cluster) -> Result<NodeId> {
    poll_health(cluster, async |_| Ok(())).await
}

/// Like [`until_healthy`], and passes each status that isn't healthy to `on_unhealthy`.
async fn poll_health(cluster: &Cluster, mut on_unhealthy: impl AsyncFnMut(&Status) -> Result<()>) -> Result<NodeId> {
    let mut problems = Vec::new();
    let find_leader = async || {
        let status = cluster.status().await?;
        let leader = healthy_leader(&status);
        if leader.is_none() {
            on_unhealthy(&status).await?;
        }
        problems = status.problems;
        Ok(leader)
    };
    poll(HEALTH_TIMEOUT, find_leader).await?.ok_or_else(|| unhealthy(&problems))
}

/// Returns the nodes that claim leadership. A leader that was deposed while paused may be among them.
fn claimants(status: &Status) -> Vec<NodeId> {
    status.nodes.iter().filter(|node| node.leader == Some(true)).map(|node| node.id).collect()
}

fn healthy_leader(status: &Status) -> Option<NodeId> {
    match claimants(status).as_slice() {
        [only] if status.is_healthy() => Some(*only),
        _ => None,
    }
}

/// Returns the error for a cluster that didn't recover. It quotes the problems, because the folder is removed next.
fn unhealthy(problems: &[String]) -> Error {
    let what = format!("the cluster is not healthy after {} s: {}", HEALTH_TIMEOUT.as_secs(), problems.join("; "));
    Error::new(what, "reproduce it on a persistent cluster and see the node logs")
}

/// Restores every node that is down, paused or sealed, waits until the cluster is healthy, and returns the leader.
///
/// A leader that was paused during an election can keep claiming leadership for minutes, so this restarts such a node,
/// as an operator would.
///
/// # Errors
/// Fails if a node doesn't recover.
pub async fn repair(cluster: &Cluster) -> Result<NodeId> {
    for (id, _) in cluster.nodes() {
        cluster.start(id).await?;
    }
    // Check during the whole wait: a node that was just resumed or elected may respond too late for the first status.
    let mut disputed_since = None;
    let leader = poll_health(cluster, async |status| {
        let claimants = claimants(status);
        if claimants.len() > 1 && disputed_since.get_or_insert_with(Instant::now).elapsed() > STALE_LEADER_TIMEOUT {
            restart_deposed(cluster, claimants).await?;
            disputed_since = None;
        }
        Ok(())
    })
    .await?;
    tracing::info!("healthy again, {leader} leads");
    Ok(leader)
}

/// Restarts each of `claimants` that isn't the real leader.
async fn restart_deposed(cluster: &Cluster, claimants: Vec<NodeId>) -> Result<()> {
    let leader = cluster.leader().await?;
    for id in claimants.into_iter().filter(|id| *id != leader) {
        progress(format_args!("{id} still claims leadership; restarting it"));
        cluster.kill(id).await?;
        cluster.start(id).await?;
    }
    Ok(())
}

/// Runs `work` with a timeout.
///
/// # Errors
/// Fails if `limit` elapses first.
pub async fn within<T>(limit: Duration, what: &str, work: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(limit, work).await.map_err(|_| {
        Error::new(
            format!("{what} did not finish within {} s", limit.as_secs()),
            "this looks like a hang; please report it",
        )
    })
}
