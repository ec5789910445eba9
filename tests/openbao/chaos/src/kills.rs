//! Repeatedly kills the leader under load, and compares baokit's write downtime with the cluster's own.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, Error, NodeId, Result};

use crate::checker::check;
use crate::cluster::{repair, until_healthy};
use crate::history::{Operation, Recorder};
use crate::load::{BALANCER, DEADLINE, Load, NODES};
use crate::plain_client::PlainClient;
use crate::{Report, progress, quantile};

/// How long to wait for the cluster to accept writes again.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A write acknowledged this soon after the kill is ignored: its response was already buffered.
const BUFFERED: Duration = Duration::from_millis(200);

/// The maximum that baokit may add to the cluster's own median write downtime, whether the leader is killed or hangs.
const MAX_EXTRA_DOWNTIME: Duration = Duration::from_secs(1);

/// With fewer samples the median is unreliable, so it is printed but not checked.
const MIN_SAMPLES: usize = 10;

/// The write downtime after each fault, as seen through the node list, through HAProxy and by the plain client.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    nodes: Vec<Duration>,
    balancer: Vec<Duration>,
    cluster: Vec<Duration>,
}

/// Kills the leader `kills` times under load.
///
/// # Errors
/// Fails if the cluster doesn't start or recover.
pub async fn kills(cluster: &Cluster, kills: usize) -> Result<Report> {
    until_healthy(cluster).await?;
    let (plain, load) = (PlainClient::new(cluster)?, Load::start(cluster, &cluster.urls())?);
    let mut gaps = Gaps::default();
    for number in 1..=kills {
        let leader = repair(cluster).await?;
        tokio::time::sleep(Duration::from_millis(1000)).await;
        cluster.kill(leader).await?;
        gaps.watch(&plain, &load.recorder, &format!("kill {number} of {kills} ({leader})")).await?;
    }
    finish(cluster, &plain, load, &gaps, format!("kills on {}: {kills} kills", cluster.version())).await
}

impl Gaps {
    /// Waits until the plain client and both baokit clients can write again, and records how long each took.
    pub(crate) async fn watch(&mut self, plain: &PlainClient, recorder: &Recorder, what: &str) -> Result<()> {
        let (fault, start) = (recorder.now(), Instant::now());
        progress(what);
        let own = plain.first_write(start, ELECTION_TIMEOUT).await;
        let own = own.ok_or_else(|| Error::new("the cluster accepted no write for a minute", "see the node logs"))?;
        tracing::info!("the plain client's first write succeeded after {own:.1?}");
        let first = async |client| {
            loop {
                if let Some(end) = recorder.first_write_after(fault + BUFFERED, Some(client)) {
                    return end.saturating_sub(fault);
                }
                if start.elapsed() > ELECTION_TIMEOUT {
                    return ELECTION_TIMEOUT;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let (nodes, balancer) = tokio::join!(first(NODES), first(BALANCER));
        progress(format_args!("write downtime: node list {nodes:.1?}, HAProxy {balancer:.1?}, plain client {own:.1?}"));
        self.nodes.push(nodes);
        self.balancer.push(balancer);
        self.cluster.push(own);
        Ok(())
    }
}

/// Repairs the cluster, stops the load, and checks the history.
pub(crate) async fn finish(
    cluster: &Cluster,
    plain: &PlainClient,
    load: Load,
    gaps: &Gaps,
    title: String,
) -> Result<Report> {
    let leader = repair(cluster).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let recorder = load.stop().await?;
    let mut report = Report::default();
    let figures = verify(plain, leader, &recorder.operations(), DEADLINE, &mut report).await?;
    let mut text = format!("{title}; {figures}");
    if !gaps.nodes.is_empty() {
        let (nodes, own) = (quantile(&gaps.nodes, 0.5), quantile(&gaps.cluster, 0.5));
        let line = |times| format!("{:.1?} (longest {:.1?})", quantile(times, 0.5), quantile(times, 1.0));
        text = format!(
            "{text}; median write downtime: node list {}, HAProxy {}, plain client {}; \
             difference {:+.2} s",
            line(&gaps.nodes),
            line(&gaps.balancer),
            line(&gaps.cluster),
            nodes.as_secs_f64() - own.as_secs_f64(),
        );
        if gaps.nodes.len() >= MIN_SAMPLES && nodes > own + MAX_EXTRA_DOWNTIME {
            report.violation("median write downtime exceeds the cluster's by more than a second");
        }
    }
    report.summary = format!("{text}; {} violations", report.count);
    Ok(report)
}

/// Checks a history against the cluster's state, adds any violations to `report`, and returns a statistics summary.
pub(crate) async fn verify(
    plain: &PlainClient,
    leader: NodeId,
    history: &[Operation],
    deadline: Duration,
    report: &mut Report,
) -> Result<String> {
    let paths: BTreeSet<String> = history.iter().map(|operation| operation.path.clone()).collect();
    progress(format_args!("reading {} secrets from {leader}", paths.len()));
    let verdict = check(history, &plain.truth(leader, paths).await?, deadline);
    verdict.violations.iter().for_each(|violation| report.violation(violation));
    Ok(verdict.to_string())
}
