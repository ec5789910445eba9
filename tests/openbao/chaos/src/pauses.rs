//! Pauses the leader until another is elected, then resumes it. While the old leader may still claim leadership,
//! clients use it to read and update secrets that were written or destroyed during the pause.

mod destroyed;

use std::sync::Arc;
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, NodeId, Result};

use self::destroyed::Destroyed;
use crate::cluster::{repair, until, until_healthy};
use crate::history::{Kind, Outcome, Recorder};
use crate::kills::{Gaps, finish};
use crate::load::{Actor, DEADLINE, Load, OTHERS};
use crate::plain_client::PlainClient;
use crate::{Report, progress};

/// How long an election may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of secrets written while the old leader is paused, and checked once it resumes.
const SECRETS: usize = 6;

/// The deadline of the client that only knows the old leader, and the overall time limit for the probes. Both are short
/// because requests to a deposed leader may never succeed.
const SINGLE_NODE_DEADLINE: Duration = Duration::from_secs(6);
const PROBE_TIME: Duration = Duration::from_secs(12);

/// Pauses the leader `pauses` times under load.
///
/// # Errors
/// Fails if the cluster doesn't start or recover.
pub async fn pauses(cluster: &Cluster, pauses: usize) -> Result<Report> {
    until_healthy(cluster).await?;
    let (plain, load) = (PlainClient::new(cluster)?, Load::start(cluster, &cluster.urls())?);
    let (mut gaps, mut claims) = (Gaps::default(), 0);
    let mut destroyed = Destroyed::new(cluster).await?;
    for number in 1..=pauses {
        let writers = destroyed.prepare(until_healthy(cluster).await?).await?;
        let old = until_healthy(cluster).await?;
        cluster.stop(old).await?;
        gaps.watch(&plain, &load.recorder, &format!("pause {number} of {pauses} ({old})")).await?;
        let new = elected(cluster, old).await?;
        let probes = Probes::new(cluster, &load.recorder, number, old)?;
        tokio::join!(destroyed.destroy(&writers, old), probes.write()).0?;
        destroyed.resume_during_writes(writers, old).await?;
        progress(format_args!("{old} resumed, {new} leads"));
        let claimed = plain.claims_to_lead(old).await;
        probes.run().await;
        if claimed && plain.claims_to_lead(old).await {
            claims += 1;
            progress(format_args!("{old} still claims leadership; restarting it"));
            cluster.kill(old).await?;
        }
        repair(cluster).await?;
    }
    let title =
        format!("pauses on {}: {pauses} pauses, {claims} old leaders still claimed leadership", cluster.version());
    let mut report = finish(cluster, &plain, load, &gaps, title).await?;
    let before = report.count;
    let summary = destroyed.check(&mut report).await?;
    report.summary = format!("{}; {summary}; {} violations", report.summary, report.count - before);
    Ok(report)
}

/// Waits until a node other than `old` is the leader, and returns that node.
async fn elected(cluster: &Cluster, old: NodeId) -> Result<NodeId> {
    let mut new = old;
    until(ELECTION_TIMEOUT, "another leader is elected", async || {
        new = cluster.leader().await.unwrap_or(old);
        Ok(new != old)
    })
    .await?;
    Ok(new)
}

/// Clients that access the secrets written while the old leader was paused.
struct Probes {
    number: usize,
    author: Actor,
    /// A client that knows all nodes and tries the old leader first.
    first: Actor,
    /// A client that knows only the old leader.
    only: Actor,
}

impl Probes {
    fn new(cluster: &Cluster, recorder: &Arc<Recorder>, number: usize, old: NodeId) -> Result<Self> {
        let actor = |offset: usize, urls: Vec<String>, deadline| {
            let client = cluster.client_builder()?.urls(urls).timeout(deadline).build()?;
            Ok::<_, ha_cluster::Error>(Actor {
                number: OTHERS + 3 * number + offset,
                client,
                recorder: recorder.clone(),
            })
        };
        let old = cluster.url(old)?;
        let others: Vec<String> = cluster.urls().into_iter().filter(|url| *url != old).collect();
        let first = [old.clone()].into_iter().chain(others.iter().cloned()).collect();
        Ok(Self {
            number,
            author: actor(0, others, DEADLINE)?,
            first: actor(1, first, DEADLINE)?,
            only: actor(2, vec![old], SINGLE_NODE_DEADLINE)?,
        })
    }

    fn path(&self, secret: usize) -> String {
        format!("pauses/{}/{secret}", self.number)
    }

    fn value(&self, secret: usize, version: u64) -> String {
        format!("{}-{secret}-{version}", self.number)
    }

    async fn write(&self) {
        for secret in 0..SECRETS {
            self.author.write(&self.path(secret), Kind::Cas(0, self.value(secret, 1))).await;
        }
    }

    /// Reads and updates the secrets, half through `first` and half through `only`. Neither client has seen version 1,
    /// so the initial reads request it with `min_version`.
    async fn run(&self) {
        let (even, odd) = ((0..SECRETS).step_by(2), (1..SECRETS).step_by(2));
        let end = Instant::now() + PROBE_TIME;
        tokio::join!(self.probe(&self.first, even, end), self.probe(&self.only, odd, end));
    }

    async fn probe(&self, actor: &Actor, secrets: impl Iterator<Item = usize>, end: Instant) {
        for secret in secrets {
            if Instant::now() > end {
                break;
            }
            let path = self.path(secret);
            let read = actor.read(&path, 1, false).await;
            let wrote = actor.write(&path, Kind::Cas(1, self.value(secret, 2))).await;
            if let Outcome::Wrote(version) = wrote {
                actor.read(&path, version, false).await;
            }
            let plain = |outcome: &Outcome| match outcome {
                Outcome::Failed(code, _) => code.as_str().to_owned(),
                outcome => format!("{outcome:?}"),
            };
            tracing::info!("client {}: {path}: {}, {}", actor.number, plain(&read), plain(&wrote));
        }
    }
}
