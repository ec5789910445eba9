//! Short runs of the scenarios on real clusters of both versions. See the README for the long runs.
//!
//! The scenarios share one cluster per version, since creating one takes half a minute. Requires the servers from
//! `tests/openbao/fetch`, HAProxy and `ps`.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers may panic")]

use std::time::{Duration, Instant};

use baokit_openbao::Version;
use chaos::{OutageWay, Report};
use tokio::sync::Mutex;

/// The number of writes per route. A client without consistency checks gets stale reads after most of them.
const WRITES: u64 = 300;

/// Ensures that only one cluster runs at a time, since nodes starved of CPU trigger elections.
static CLUSTER_LOCK: Mutex<()> = Mutex::const_new(());

fn collect(start: Instant, report: &Report, found: &mut Vec<String>) {
    println!("{:.0} s: {}", start.elapsed().as_secs_f64(), report.summary);
    found.extend(report.violations.iter().cloned());
}

async fn run_scenarios(version: Version) {
    let _guard = CLUSTER_LOCK.lock().await;
    let mut found = Vec::new();
    let run = chaos::with_cluster(version, 3, async |cluster| {
        let start = Instant::now();
        collect(start, &chaos::reads(cluster, WRITES).await?, &mut found);
        collect(start, &chaos::kills(cluster, 3).await?, &mut found);
        collect(start, &chaos::pauses(cluster, 2).await?, &mut found);
        collect(start, &chaos::outage(cluster, 12, 100, &[OutageWay::Stopped]).await?, &mut found);
        collect(start, &chaos::mixed(cluster, Duration::from_secs(20)).await?, &mut found);
        Ok(())
    });
    if let Err(error) = run.await {
        panic!("{error}");
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_lost_stale_or_duplicate_versions_on_2_7_2() {
    run_scenarios(Version::V2_7_2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_lost_stale_or_duplicate_versions_on_2_6_2() {
    run_scenarios(Version::V2_6_2).await;
}
