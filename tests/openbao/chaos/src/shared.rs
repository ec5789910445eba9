//! Several processes share a few secrets, and Porcupine decides whether their history is linearizable.

mod history;
mod leaders;
mod porcupine;
mod workload;

use ha_cluster::{Cluster, NodeId, Result};

use self::workload::{Caller, Workload};
use crate::Report;
use crate::attempts::{Attempt, until_conclusive};
use crate::cluster::repair;
use crate::process::{Consistency, Process, Variables, standbys_first};

/// The error codes that a healthy cluster may cause. The checker decides whether each was justified.
const EXPECTED_ERRORS: [&str; 9] = [
    "CAS_CONFLICT",
    "INDETERMINATE",
    "NOT_FOUND",
    "SECRET_NOT_FOUND",
    "SECRET_DELETED",
    "SECRET_DESTROYED",
    "VERSION_NOT_FOUND",
    "VERSION_DELETED",
    "VERSION_DESTROYED",
];

/// Checks `calls` calls of every kind on a healthy cluster of OpenBao 2.7 or later: through HAProxy, through the node
/// list, and as a control with `consistency=session`.
///
/// # Errors
/// Fails if the cluster, a replica or the checker doesn't run.
pub async fn shared(cluster: &Cluster, calls: u64) -> Result<Report> {
    let (mut report, balancer) = (Report::default(), cluster.balancer_url());
    let parts = [
        through(cluster, "HAProxy", &balancer, calls, &mut report).await?,
        until_conclusive(cluster, "node list", &mut report, async |leader| {
            with_leader_reads(cluster, leader, &standbys_first(cluster, leader), calls).await
        })
        .await?,
        until_conclusive(cluster, "session", &mut report, async |leader| control(cluster, leader, calls).await).await?,
    ];
    report.summary = format!("shared on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

/// Checks `calls` calls of every kind through a load balancer, and returns a summary.
pub(crate) async fn through(
    cluster: &Cluster,
    name: &str,
    url: &str,
    calls: u64,
    report: &mut Report,
) -> Result<String> {
    let urls = [url.to_owned()];
    until_conclusive(cluster, name, report, async |leader| with_leader_reads(cluster, leader, &urls, calls).await).await
}

/// Requires every call to be linearizable, unless it fell back or a deposed leader may have served it.
async fn with_leader_reads(cluster: &Cluster, leader: NodeId, urls: &[String], calls: u64) -> Result<Attempt> {
    let callers = start(cluster, &Variables::new(cluster, urls, Consistency::Leader)?).await?;
    let history = Workload::start(cluster, callers, calls).await?.finish(cluster, leader).await?;
    let violations = porcupine::check(&history).await?;
    let summary = format!("{history}, {} secrets not linearizable", violations.len());
    let inconclusive = history.disturbance();
    let unless_election = if inconclusive.is_none() { history.errors_other_than(&EXPECTED_ERRORS) } else { Vec::new() };
    Ok(Attempt { violations, unless_election, inconclusive, summary })
}

/// With `consistency=session`, the checker must notice stale reads, and find nothing else wrong.
async fn control(cluster: &Cluster, leader: NodeId, calls: u64) -> Result<Attempt> {
    let variables = Variables::new(cluster, &[cluster.balancer_url()], Consistency::Session)?;
    let mut callers = start(cluster, &variables).await?;
    // HAProxy may happen to connect all three to the leader.
    if let Some(standby) = standbys_first(cluster, leader).first() {
        callers.push(Caller::new("library at a standby", Process::library(&variables.with("OPENBAO_URL", standby))?));
    }
    let mut history = Workload::start(cluster, callers, calls).await?.finish(cluster, leader).await?;
    let noticed = porcupine::count(&history).await?;
    history.allow_stale(|entry| entry.call.op.is_query());
    Ok(Attempt {
        violations: porcupine::check(&history).await?,
        unless_election: history.errors_other_than(&EXPECTED_ERRORS),
        inconclusive: (noticed == 0).then_some("the checker found no stale read"),
        summary: format!("{history}, stale reads noticed in {noticed} secrets"),
    })
}

/// Runs another scenario, while several processes make calls of every kind through the node list and HAProxy. Each call
/// must be linearizable, unless it fell back or a deposed leader may have served it.
///
/// # Errors
/// Fails if `scenario` fails, or if a replica or the checker doesn't run.
pub async fn shared_during(cluster: &Cluster, scenario: impl Future<Output = Result<Report>>) -> Result<Report> {
    const BALANCED: &str = "replica behind HAProxy";
    let variables = Variables::new(cluster, &cluster.urls(), Consistency::Leader)?;
    let mut callers = start(cluster, &variables).await?;
    // Behind one address, a strong read of a missing secret can be stale.
    callers.iter_mut().for_each(|caller| caller.has_strong_reads = true);
    let balanced = Process::replica(cluster, &variables.with("OPENBAO_URL", &cluster.balancer_url())).await?;
    callers.push(Caller::new(BALANCED, balanced));
    let workload = Workload::start_in_background(cluster, callers).await?;
    let mut report = scenario.await?;
    let leader = repair(cluster).await?;
    workload.stop();
    let mut history = workload.finish(cluster, leader).await?;
    // Without an index, one address gives only the guarantee of `session`.
    history.allow_stale(|entry| entry.unindexed && entry.process == BALANCED);
    let violations = [porcupine::check(&history).await?, history.idle_processes()].concat();
    violations.iter().for_each(|text| report.violation(text));
    report.summary = format!("{}; shared: {history}; {} violations", report.summary, violations.len());
    Ok(report)
}

/// Starts two replicas and a client in this process.
async fn start(cluster: &Cluster, variables: &Variables) -> Result<Vec<Caller>> {
    let (first, second) = tokio::try_join!(Process::replica(cluster, variables), Process::replica(cluster, variables))?;
    let all = [("replica 1", first), ("replica 2", second), ("library", Process::library(variables)?)];
    Ok(all.into_iter().map(|(name, process)| Caller::new(name, process)).collect())
}
