//! Short runs of the scenarios on real clusters of both versions. See the README for the long runs.
//!
//! The scenarios share one cluster per version, since creating one takes half a minute. Requires the servers from
//! `tests/openbao/fetch`, HAProxy, `ps`, Go, and a built `secrets-api`.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers may panic")]

use std::time::{Duration, Instant};

use baokit_openbao::Version;
use chaos::{OutageKind, Report};
use ha_cluster::Result;
use tokio::sync::Mutex;

/// The number of writes per route. A client without consistency checks gets stale reads after most of them.
const WRITES: u64 = 300;

/// The number of calls per route that Porcupine checks.
const CALLS: u64 = 320;

/// Ensures that only one cluster runs at a time, since nodes starved of CPU trigger elections.
static CLUSTER_LOCK: Mutex<()> = Mutex::const_new(());

/// Runs a scenario and collects its violations. The future is boxed, since all of them together overflow the stack.
async fn collect(
    start: Instant,
    found: &mut Vec<String>,
    scenario: impl AsyncFnOnce() -> Result<Report>,
) -> Result<()> {
    let report = Box::pin(scenario()).await?;
    println!("{:.0} s: {}", start.elapsed().as_secs_f64(), report.summary);
    found.extend(report.violations);
    Ok(())
}

async fn run_scenarios(version: Version) {
    let _guard = CLUSTER_LOCK.lock().await;
    let mut found = Vec::new();
    let run = chaos::with_cluster(version, 3, async |cluster| {
        let (start, found) = (Instant::now(), &mut found);
        collect(start, found, || chaos::reads(cluster, WRITES)).await?;
        collect(start, found, || chaos::sequences(cluster, 4)).await?;
        if version == Version::V2_7_2 {
            collect(start, found, || chaos::shared(cluster, CALLS)).await?;
            collect(start, found, || chaos::deadlock(cluster, 30)).await?;
            collect(start, found, || chaos::elections(cluster)).await?;
        }
        let (kills, pauses) = (Box::pin(chaos::kills(cluster, 3)), Box::pin(chaos::pauses(cluster, 2)));
        collect(start, found, || chaos::shared_during(cluster, kills)).await?;
        collect(start, found, || chaos::shared_during(cluster, pauses)).await?;
        collect(start, found, || chaos::outage(cluster, 12, 100, &[OutageKind::Stopped])).await?;
        collect(start, found, || chaos::mixed(cluster, Duration::from_secs(20))).await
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
#[ignore = "takes minutes: tests/run chaos-long"]
async fn no_lost_stale_or_duplicate_versions_on_2_6_2() {
    run_scenarios(Version::V2_6_2).await;
}
