//! Causes a total outage while clients keep starting operations. Checks how many requests reach the cluster, and
//! whether pending operations succeed once it recovers.
//!
//! The deadline is set per client, so two clients each run half of the operations and are checked separately. Each has
//! its own forwarders, which count new connections and requests on existing ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, Error, Result};
use tokio::task::JoinSet;

use crate::cluster::{repair, until_healthy, within};
use crate::forward::{Forwarder, Traffic};
use crate::history::{Kind, Operation, Outcome, Recorder};
use crate::kills;
use crate::load::Actor;
use crate::plain_client::PlainClient;
use crate::{Report, progress};

/// The deadlines of the two clients.
const DEADLINES: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(90)];

/// How long clients may take to detect the outage: the request timeout plus one second.
const DETECTION_TIME: Duration = Duration::from_secs(6);

/// The maximum requests per second that a client may send during the outage.
const MAX_REQUEST_RATE: f64 = 3.0;

/// The liveness queries per second that a client may add if the nodes hang: one for each probe that is a write.
const MAX_QUERY_RATE: f64 = 1.0;

/// The time an operation may need after recovery: one request timeout. An operation with less time left may fail.
const GRACE: Duration = Duration::from_secs(5);

/// How long the load continues after recovery.
const LOAD_AFTER_RECOVERY: Duration = Duration::from_secs(3);

/// One in this many operations is a write. The others are reads.
const OPERATIONS_PER_WRITE: u64 = 10;

/// The number of secrets that the reads cycle through.
const SECRETS: u64 = 10;

/// How long to wait for the cluster to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// How the nodes fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum OutageKind {
    /// The nodes are paused: they accept connections but never respond.
    Stopped,
    /// The nodes are killed, which closes their connections.
    Killed,
    /// The network drops all traffic.
    Cut,
}

/// A client with its own forwarders in front of the nodes.
struct ProxiedClient {
    actor: Actor,
    deadline: Duration,
    forwarders: Vec<Forwarder>,
}

/// Runs an outage of `seconds` for each of `ways`, while starting `rate` operations per second.
///
/// # Errors
/// Fails if the cluster doesn't start or recover.
pub async fn outage(cluster: &Cluster, seconds: u64, rate: u64, ways: &[OutageKind]) -> Result<Report> {
    let mut report = Report::default();
    let mut parts = Vec::new();
    for kind in ways {
        parts.push(one(cluster, *kind, Duration::from_secs(seconds), rate, &mut report).await?);
    }
    report.summary = format!("outage on {}: {}; {} violations", cluster.version(), parts.join("; "), report.count);
    Ok(report)
}

async fn one(cluster: &Cluster, kind: OutageKind, length: Duration, rate: u64, report: &mut Report) -> Result<String> {
    until_healthy(cluster).await?;
    let plain = PlainClient::new(cluster)?;
    let recorder = Arc::new(Recorder::default());
    let mut clients = Vec::new();
    for (number, deadline) in DEADLINES.into_iter().enumerate() {
        clients.push(ProxiedClient::new(cluster, &recorder, number, deadline).await?);
    }
    for secret in 0..SECRETS {
        let path = format!("outage/{kind:?}/{secret}");
        for client in &clients {
            client.actor.read(&path, 0, false).await;
        }
        if let Some(client) = clients.first() {
            client.actor.write(&path, Kind::Cas(0, format!("{kind:?}-{secret}"))).await;
        }
    }

    let mut work = JoinSet::new();
    let end = tokio::sync::watch::Sender::new(false);
    for client in &clients {
        work.spawn(run_operations(client.actor.clone(), kind, rate.div_ceil(DEADLINES.len() as u64), end.subscribe()));
    }
    tokio::time::sleep(Duration::from_secs(2)).await;

    let fault = Instant::now();
    progress(format_args!("outage: {kind:?}"));
    disturb(cluster, kind, &clients).await?;
    tokio::time::sleep_until((fault + DETECTION_TIME.min(length)).into()).await;
    let before: Vec<_> = clients.iter().map(ProxiedClient::arrived).collect();
    tokio::time::sleep_until((fault + length).into()).await;
    let seconds = length.saturating_sub(DETECTION_TIME).as_secs_f64().max(0.1);
    let rates: Vec<_> =
        clients.iter().zip(&before).map(|(client, before)| (client.arrived() - before) as f64 / seconds).collect();

    progress("restoring the cluster");
    let back = Instant::now();
    let (started, first) = tokio::join!(restore(cluster, kind, &clients), plain.first_write(back, RECOVERY_TIMEOUT));
    started?;
    let took =
        first.ok_or_else(|| Error::new("the cluster accepted no write after the outage", "see the node logs"))?;
    let returned = recorder.now().saturating_sub(back.elapsed().saturating_sub(took));
    tracing::info!("the plain client's first write succeeded {took:.1?} later");
    tokio::time::sleep(LOAD_AFTER_RECOVERY).await;
    end.send_replace(true);
    let longest = DEADLINES.iter().max().copied().unwrap_or_default();
    within(longest + Duration::from_secs(30), "the operations", async { while work.join_next().await.is_some() {} })
        .await?;

    let leader = repair(cluster).await?;
    let history = recorder.operations();
    let failures = check_failures(&history, &clients, returned, report);
    kills::verify(&plain, leader, &history, longest, report).await?;
    let max_rate = if kind == OutageKind::Killed { MAX_REQUEST_RATE } else { MAX_REQUEST_RATE + MAX_QUERY_RATE };
    let mut strings = Vec::new();
    for ((client, rate), failures) in clients.iter().zip(&rates).zip(failures) {
        let seconds = client.deadline.as_secs();
        if *rate > max_rate {
            report.violation(format_args!("{kind:?}: the {seconds} s client sent {rate:.2} requests per second"));
        }
        strings.push(format!("deadline {seconds} s: {rate:.2} requests per second, {failures}"));
    }
    let text = format!("{kind:?}, back after {:.1} s: {}", took.as_secs_f64(), strings.join(", "));
    progress(&text);
    Ok(text)
}

async fn disturb(cluster: &Cluster, kind: OutageKind, clients: &[ProxiedClient]) -> Result<()> {
    match kind {
        OutageKind::Cut => {
            clients.iter().flat_map(|client| &client.forwarders).for_each(|forwarder| forwarder.set(Traffic::Blackhole))
        }
        OutageKind::Stopped => {
            for (id, _) in cluster.nodes() {
                cluster.stop(id).await?;
            }
        }
        OutageKind::Killed => {
            for (id, _) in cluster.nodes() {
                cluster.kill(id).await?;
            }
        }
    }
    Ok(())
}

async fn restore(cluster: &Cluster, kind: OutageKind, clients: &[ProxiedClient]) -> Result<()> {
    for (id, _) in cluster.nodes() {
        match kind {
            OutageKind::Cut => {}
            OutageKind::Stopped => cluster.continue_(id).await?,
            OutageKind::Killed => cluster.start(id).await?,
        }
    }
    if kind == OutageKind::Cut {
        clients.iter().flat_map(|client| &client.forwarders).for_each(|forwarder| forwarder.set(Traffic::Pass));
    }
    Ok(())
}

/// Starts `rate` operations per second until `end` is set, then waits for all of them.
async fn run_operations(actor: Actor, kind: OutageKind, rate: u64, end: tokio::sync::watch::Receiver<bool>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / u32::try_from(rate.max(1)).unwrap_or(u32::MAX));
    let (mut number, mut work) = (0u64, JoinSet::new());
    while !*end.borrow() {
        ticks.tick().await;
        let actor = actor.clone();
        work.spawn(async move {
            if number.is_multiple_of(OPERATIONS_PER_WRITE) {
                let path = format!("outage/{kind:?}/{}-{number}", actor.number);
                let value = format!("{kind:?}-{}-{number}", actor.number);
                actor.write(&path, Kind::Cas(0, value)).await;
            } else {
                actor.read(&format!("outage/{kind:?}/{}", number % SECRETS), 0, false).await;
            }
        });
        number += 1;
        while work.try_join_next().is_some() {}
    }
    while work.join_next().await.is_some() {}
}

/// Returns a summary of each client's failures. Reports a violation for each operation that overran its deadline, or
/// that failed despite having more than `GRACE` left when the cluster recovered.
fn check_failures(
    history: &[Operation],
    clients: &[ProxiedClient],
    returned: Duration,
    report: &mut Report,
) -> Vec<String> {
    let mut strings = Vec::new();
    for client in clients {
        let all = history.iter().filter(|operation| operation.client == client.actor.number);
        let (mut started, mut failed, mut wrong, mut short) = (0, BTreeMap::<&str, usize>::new(), 0, 0);
        for operation in all {
            started += 1;
            let late = operation.end > operation.start + client.deadline + GRACE;
            if late {
                report.violation(format_args!("finished long after its deadline: {operation:?}"));
            }
            let Outcome::Failed(code, text) = &operation.outcome else { continue };
            *failed.entry(code.as_str()).or_default() += 1;
            let deadline = operation.start + client.deadline;
            short += usize::from(deadline > returned && deadline <= returned + GRACE);
            if deadline > returned + GRACE {
                wrong += 1;
                if wrong <= 5 {
                    let left = deadline.saturating_sub(returned).as_secs_f64();
                    report.violation(format_args!("failed with {left:.1} s left after recovery: {text}"));
                } else {
                    report.count += 1;
                }
            }
        }
        let failed: Vec<String> = failed.iter().map(|(code, count)| format!("{count} {code}")).collect();
        let failed = if failed.is_empty() { "none failed".to_owned() } else { failed.join(", ") };
        strings.push(format!(
            "{started} started, {failed}; {short} of them with less than {} s left at recovery, {wrong} with more",
            GRACE.as_secs()
        ));
    }
    strings
}

impl ProxiedClient {
    async fn new(cluster: &Cluster, recorder: &Arc<Recorder>, number: usize, deadline: Duration) -> Result<Self> {
        let forwarders = Forwarder::start_all(cluster).await?;
        let client = cluster.client_builder()?.urls(forwarders.iter().map(Forwarder::url)).timeout(deadline).build()?;
        Ok(Self { actor: Actor { number, client, recorder: recorder.clone() }, deadline, forwarders })
    }

    /// Returns an upper bound on the number of requests that this client has sent so far. A connection that never gets
    /// a response counts as one.
    fn arrived(&self) -> u64 {
        self.forwarders.iter().map(Forwarder::arrived).sum()
    }
}
