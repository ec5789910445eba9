//! Checks that reads with a deadline of 2 s keep working during an election, and are fresh again after it.
//!
//! An election may take less than the deadline, which would let a client pass by waiting for it. So one standby is
//! killed first, and the other campaigns without a quorum until the check is done.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use baokit::Client;
use futures_util::future::join_all;
use ha_cluster::{Cluster, Error, Result};
use serde_json::json;
use tokio::time::sleep;

use crate::cluster::{MOUNT, new_folder, repair, until};
use crate::plain_client::PlainClient;
use crate::process::standbys_first;
use crate::sequences::until_replicated;
use crate::{Report, progress, quantile};

const DEADLINE: Duration = Duration::from_secs(2);

/// How long the clients read before and after the fault.
const WARM_UP: Duration = Duration::from_millis(500);
const ELECTION: Duration = Duration::from_secs(3);

const PAUSE: Duration = Duration::from_millis(20);

/// A failed read is excused if a plain read at the standby took this long meanwhile: the machine was overloaded.
const STALL: Duration = Duration::from_millis(400);

/// How many consecutive reads must be fresh after the election, and how long it may take until they are.
const FRESH_READS: usize = 5;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// When a read ran, and its error.
type Read = (Range<Instant>, Option<String>);

/// Reads while the leader is killed, and while it is paused.
///
/// # Errors
/// Fails if the cluster doesn't recover, or if reads stay stale afterwards.
pub async fn elections(cluster: &Cluster) -> Result<Report> {
    let mut report = Report::default();
    let parts = [election(cluster, false, &mut report).await?, election(cluster, true, &mut report).await?].concat();
    report.summary = format!("elections on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

async fn election(cluster: &Cluster, pauses: bool, report: &mut Report) -> Result<Vec<String>> {
    let (leader, plain, path) = (repair(cluster).await?, PlainClient::new(cluster)?, new_folder("election"));
    let standbys: Vec<_> = cluster.nodes().filter(|(id, _)| *id != leader).collect();
    let [(_, survivor), (other, _)] = standbys.as_slice() else {
        return Err(Error::new("the cluster doesn't have three nodes", "please report it"));
    };
    plain.write(&path, json!({ "key": "value" })).await?;
    until_replicated(cluster, &format!("{MOUNT}/data/{path}")).await?;
    let mut routes = vec![("node list", standbys_first(cluster, leader)), ("standby", vec![survivor.clone()])];
    // HAProxy keeps a connection to a paused node for longer than the deadline.
    routes.extend((!pauses).then(|| ("HAProxy", vec![cluster.balancer_url()])));
    let mut clients = Vec::new();
    for (_, urls) in &routes {
        let client = cluster.client_builder()?.urls(urls.clone()).build()?;
        client.kv2(MOUNT).read(&path).await?;
        clients.push(client.timeout(DEADLINE));
    }
    cluster.kill(*other).await?;

    let is_done = Cell::new(false);
    let fault = async {
        // Write another secret until the fault, so that the standby lags behind what the clients have seen.
        let (start, url) = (Instant::now(), cluster.url(leader)?);
        while start.elapsed() < WARM_UP {
            plain.write_at(&url, &format!("{path}-other"), json!({ "key": "value" })).await;
        }
        if pauses {
            cluster.stop(leader).await?
        } else {
            cluster.kill(leader).await?
        }
        let moment = Instant::now();
        sleep(ELECTION).await;
        Ok::<_, Error>(moment)
    };
    let read = async |client: &Client| client.kv2(MOUNT).read(&path).await.err().map(|error| error.to_string());
    let (fault, control, reads) = tokio::join!(
        async { (fault.await, is_done.set(true)).0 },
        repeat(&is_done, async || plain.version(survivor, &path).await.is_none().then(String::new)),
        join_all(clients.iter().map(|client| repeat(&is_done, async || read(client).await))),
    );
    let fault = fault?;
    if pauses {
        cluster.kill(leader).await?;
    }
    repair(cluster).await?;

    let mut parts = Vec::new();
    for (((route, _), reads), client) in routes.iter().zip(reads).zip(&clients) {
        let name = format!("{route}, leader {}", if pauses { "paused" } else { "killed" });
        parts.push(format!("{name}: {}", check(&name, &reads, &control, fault, report)));
        until_fresh(&plain, client, &path, &name).await?;
    }
    parts.iter().for_each(progress);
    Ok(parts)
}

async fn repeat(is_done: &Cell<bool>, read: impl AsyncFn() -> Option<String>) -> Vec<Read> {
    let mut reads = Vec::new();
    while !is_done.get() {
        let start = Instant::now();
        let error = read().await;
        // Include the pause, so that the control also shows a stall of this process between two reads.
        sleep(PAUSE).await;
        reads.push((start..Instant::now(), error));
    }
    reads
}

/// Reports the failed reads that no stall of `control` explains, and returns a summary.
fn check(name: &str, reads: &[Read], control: &[Read], fault: Instant, report: &mut Report) -> String {
    let stalls = || control.iter().filter(|(time, error)| error.is_some() || time.end - time.start > STALL);
    let (mut times, mut excused) = (Vec::new(), 0);
    for (time, error) in reads.iter().filter(|(time, _)| time.end > fault) {
        match error {
            None => times.push(time.end - time.start - PAUSE),
            Some(_) if stalls().any(|(stall, _)| stall.start < time.end && time.start < stall.end) => excused += 1,
            Some(error) => report.violation(format_args!("{name}: {error}")),
        }
    }
    if !reads.iter().any(|(time, error)| time.start > fault && error.is_none()) {
        report.violation(format_args!("{name}: no read succeeded during the election"));
    }
    format!("{} reads, longest {:.1?}, {excused} failed during stalls", times.len(), quantile(&times, 1.0))
}

async fn until_fresh(plain: &PlainClient, client: &Client, path: &str, name: &str) -> Result<()> {
    until(RECOVERY_TIMEOUT, &format!("reads are fresh again ({name})"), async || {
        for _ in 0..FRESH_READS {
            let version = plain.write(path, json!({ "key": "value" })).await?;
            if !client.kv2(MOUNT).read(path).await.is_ok_and(|secret| secret.version() == version) {
                return Ok(false);
            }
        }
        Ok(true)
    })
    .await
}
