//! Injects faults in random order: nodes are killed, paused, sealed and stepped down, and connections are cut or
//! slowed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, NodeId, Result};

use crate::cluster::{repair, until_healthy};
use crate::forward::{Forwarder, Traffic};
use crate::kills::{Gaps, finish};
use crate::load::Load;
use crate::plain_client::PlainClient;
use crate::{Report, progress};

/// A fault that affects one node (often the leader), or the network between the clients and one or all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Kill,
    Stop,
    StepDown,
    Seal,
    Cut,
    CutAll,
    Down,
    Late,
    Narrow,
}

use Fault::{Cut, CutAll, Down, Kill, Late, Narrow, Seal, StepDown, Stop};

const FAULTS: [Fault; 9] = [Kill, Stop, StepDown, Seal, Cut, CutAll, Down, Late, Narrow];

/// Returns a random number less than `below`. It isn't seeded, since runs can't be replayed anyway.
fn random(below: u64) -> u64 {
    let mut bytes = [0; 8];
    // If this fails, the result is 0, which still gives a valid run.
    let _ = getrandom::fill(&mut bytes);
    u64::from_ne_bytes(bytes) % below.max(1)
}

/// Injects one fault after another for `length`.
///
/// # Errors
/// Fails if the cluster doesn't start or recover.
pub async fn mixed(cluster: &Cluster, length: Duration) -> Result<Report> {
    repair(cluster).await?;
    let forwarders = Forwarder::start_all(cluster).await?;
    let urls: Vec<_> = forwarders.iter().map(Forwarder::url).collect();
    let (plain, load) = (PlainClient::new(cluster)?, Load::start(cluster, &urls)?);
    let end = Instant::now() + length;
    let mut counts: BTreeMap<Fault, usize> = BTreeMap::new();
    // Inject every kind once, in random order, before repeating any.
    let mut left = Vec::new();
    while Instant::now() < end {
        if left.is_empty() {
            left = FAULTS.to_vec();
        }
        let fault = left.swap_remove(random(left.len() as u64) as usize);
        inject(cluster, &forwarders, &plain, fault).await?;
        *counts.entry(fault).or_default() += 1;
        repair(cluster).await?;
        tokio::time::sleep(Duration::from_millis(500 + random(1500))).await;
    }
    let counts: Vec<String> = counts.iter().map(|(fault, count)| format!("{count} {fault:?}")).collect();
    let title = format!("mixed on {}: {}", cluster.version(), counts.join(", "));
    finish(cluster, &plain, load, &Gaps::default(), title).await
}

async fn inject(cluster: &Cluster, forwarders: &[Forwarder], plain: &PlainClient, fault: Fault) -> Result<()> {
    let nodes: Vec<NodeId> = cluster.nodes().map(|(id, _)| id).collect();
    let leader = until_healthy(cluster).await?;
    let any = nodes.get(random(nodes.len() as u64) as usize).copied().unwrap_or(leader);
    // Always seal the leader, because a standby can't be sealed.
    let node = if fault == Seal || random(2) == 0 { leader } else { any };
    let time = Duration::from_millis(2000 + random(8000));
    let role = if node == leader { ", the leader," } else { "" };
    progress(format_args!("{fault:?} {node}{role} for {time:.1?}"));
    let disturb = |traffic| {
        let affected = nodes.iter().zip(forwarders).filter(|(id, _)| fault == CutAll || **id == node);
        affected.for_each(|(_, forwarder)| forwarder.set(traffic));
    };
    match fault {
        StepDown => return cluster.step_down().await.map(drop),
        Kill => cluster.kill(node).await?,
        Stop => cluster.stop(node).await?,
        Seal if plain.seal(node).await => {}
        // A busy node may hang instead, or have lost its leadership. Neither says anything about the clients.
        Seal => {
            progress(format_args!("{node} could not be sealed; killing it"));
            cluster.kill(node).await?;
        }
        Cut | CutAll => disturb(Traffic::Blackhole),
        Down => disturb(Traffic::Refuse),
        Late => disturb(Traffic::Delay(Duration::from_millis(400))),
        Narrow => disturb(Traffic::Throttle(1024)),
    }
    tokio::time::sleep(time).await;
    disturb(Traffic::Pass);
    if fault == Stop { cluster.continue_(node).await } else { Ok(()) }
}
