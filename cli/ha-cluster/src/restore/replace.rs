//! Restores a snapshot into a running cluster, and waits until all nodes serve it.
//!
//! OpenBao responds as soon as it has received the file, and applies it asynchronously. To detect completion, a marker
//! is written before the restore: once it disappears, the snapshot has been applied.

use std::collections::BTreeMap;
use std::fs::File;
use std::time::Duration;

use baokit::sys::SealStatus;
use baokit::{Client, Code, SecretValue};

use super::foreign;
use super::leader_loss::Receiver;
use crate::keys::Keys;
use crate::remote::query_all;
use crate::snapshot::{CountingFile, Snapshot, TRANSFER_TIMEOUT, leader, unless_stalled};
use crate::up::{Outcome, Step};
use crate::wait::Poller;
use crate::{Error, Result};

/// How long nodes may take to apply a snapshot. A small one takes a few seconds.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// How long to wait for operators to unseal the nodes manually.
const MANUAL_UNSEAL_TIMEOUT: Duration = Duration::from_secs(60 * 60);

/// The timeout for one request.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How the nodes are unsealed after the restore.
#[derive(Clone, Copy)]
pub(super) enum Unseal<'a> {
    /// The nodes stay unsealed, because the snapshot has the same keys.
    Same,
    /// The nodes seal themselves, and ha-cluster unseals them with these keys.
    With(&'a Keys),
    /// The nodes seal themselves, and operators unseal them.
    Manual,
}

/// A snapshot that the leader has accepted.
pub(super) struct Sent {
    pub receiver: Receiver,
    /// A wrapping token created after the snapshot, which the restore therefore invalidates.
    pub marker: SecretValue,
    /// The number of nodes that responded before the restore.
    nodes: usize,
    /// How many of the responding nodes were unsealed.
    open: usize,
}

/// Uploads a snapshot to the leader. With `force`, it may be from another cluster.
pub(super) async fn send(client: &Client, snapshot: &Snapshot, force: bool) -> Result<Sent> {
    let (url, status) = leader(client).await?;
    let receiver = Receiver::new(client, &url, status).await;
    let before = seals(client).await;
    let (nodes, open) = (before.len(), before.values().filter(|status| !status.sealed).count());
    let marker = client.sys().at(&url)?.wrap(serde_json::json!({}), TRANSFER_TIMEOUT).await?.token;
    let file = File::open(&snapshot.path).map_err(|error| Error::file("read", &snapshot.path, &error))?;
    let (file, moved) = CountingFile::new(file);
    let patient = client.timeout(TRANSFER_TIMEOUT);
    let raft = patient.sys().at(&url)?.raft();
    let sent = if force {
        unless_stalled(raft.restore_force(file), &moved).await?
    } else {
        unless_stalled(raft.restore(file), &moved).await?
    };
    // The file has been verified, so a rejection means that the keys don't match.
    sent.map_err(|error| if error.code() == Code::RequestRejected { foreign(snapshot) } else { error.into() })?;
    Ok(Sent { receiver, marker, nodes, open })
}

/// Waits until all nodes have applied another cluster's snapshot and sealed themselves, and returns `true`. They then
/// need a restart, because they still expect the previous key threshold. Returns `false` if they serve the snapshot
/// without sealing, because the keys are the same or they use auto-unseal.
pub(super) async fn sealed(client: &Client, sent: &Sent) -> Result<bool> {
    let poller = Poller::new(APPLY_TIMEOUT);
    loop {
        let seals = seals(client).await;
        let is_receiver_sealed = seals.get(&sent.receiver.url).is_some_and(|status| status.sealed);
        match seals.values().filter(|status| status.sealed).count() {
            sealed if sealed >= sent.nodes => return Ok(true),
            0 if is_replaced(client, &sent.marker).await => return Ok(false),
            // It has only lost its leadership: a node that lacked the snapshot's keys couldn't serve it.
            1 if is_receiver_sealed && sent.successor_has_snapshot(client).await == Some(true) => return Ok(false),
            _ if !poller.wait().await => return Err(timeout_error(&poller)),
            _ => sent.require_not_lost(client).await?,
        }
    }
}

/// Waits until the nodes serve the snapshot. If the restore seals them, unseals them with the old keys or waits for the
/// operators to do so. Otherwise, waits only for as many nodes as were unsealed before.
///
/// Returns `true` if the nodes were sealed, which clears their caches.
pub(super) async fn served(
    client: &Client,
    sent: &Sent,
    unseal: Unseal<'_>,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<bool> {
    let wait = |name, text| progress(&Step { name, text, outcome: Outcome::Waiting });
    let mut expected = sent.open;
    let were_sealed = !matches!(unseal, Unseal::Same) && sealed(client, sent).await?;
    if were_sealed {
        expected = sent.nodes;
        let list = |command: &str| -> String {
            client
                .settings()
                .nodes()
                .iter()
                .map(|node| format!("\n  {}", command.replace("URL", node.as_str())))
                .collect()
        };
        if sent.receiver.standbys.is_none_or(|standbys| standbys >= sent.nodes) {
            let text = "check that the nodes outside --url are sealed too. If they aren't, the leader has only lost its \
                        leadership, and may hold other data than they do: replace it";
            wait("sealed", text.to_owned());
        }
        let restart = list("systemctl restart openbao    # on the host of URL");
        match unseal {
            Unseal::With(keys) if seals(client).await.values().all(|status| threshold_matches(status, keys)) => {
                wait("unseal", "unsealing the nodes with the old keys".to_owned());
            }
            Unseal::With(_) => {
                wait("restart", format!("restart all nodes; they are then unsealed with the old keys:{restart}"))
            }
            _ => {
                let unseal = list("bao operator unseal -address=URL");
                wait("unseal", format!("restart all nodes:{restart}\nand unseal each with the old keys:{unseal}"));
            }
        }
    }
    let poller = Poller::new(if matches!(unseal, Unseal::Same) { APPLY_TIMEOUT } else { MANUAL_UNSEAL_TIMEOUT });
    // With the same keys, the node that received the snapshot only seals itself if the restore failed there.
    let mut has_failed = false;
    loop {
        let seals = seals(client).await;
        if !were_sealed && !has_failed && seals.get(&sent.receiver.url).is_some_and(|status| status.sealed) {
            has_failed = true;
            sent.await_successor(client, progress).await?;
            expected = expected.saturating_sub(1);
        }
        let open = seals.values().filter(|status| !status.sealed).count();
        if open >= expected && is_replaced(client, &sent.marker).await {
            return Ok(were_sealed);
        }
        if !were_sealed && !has_failed {
            sent.require_not_lost(client).await?;
        }
        if let Unseal::With(keys) = unseal {
            for (url, _) in seals.iter().filter(|(_, status)| status.sealed && threshold_matches(status, keys)) {
                // A failed attempt is retried on the next poll.
                drop(keys.open(client, url).await);
            }
        }
        if !poller.wait().await {
            return Err(timeout_error(&poller));
        }
    }
}

/// Returns `true` if the node's threshold matches `keys`. A node reports the previous threshold until it is restarted.
fn threshold_matches(status: &SealStatus, keys: &Keys) -> bool {
    usize::from(status.threshold) == keys.shares().count()
}

fn timeout_error(poller: &Poller) -> Error {
    Error::new(
        format!("not all nodes served the snapshot {}", poller.within()),
        "check the nodes' logs, and unseal any sealed nodes with the keys from the time of the snapshot",
    )
}

async fn seals(client: &Client) -> BTreeMap<String, SealStatus> {
    query_all(client, |client, url| async move { client.sys().at(&url)?.seal_status().await }).await
}

/// Returns whether the marker is gone from the node at `url`, or `None` if the node doesn't tell.
pub(super) async fn has_snapshot(client: &Client, url: &str, marker: &SecretValue) -> Option<bool> {
    match client.timeout(REQUEST_TIMEOUT).sys().at(url).ok()?.wrapping_lookup(marker.clone()).await {
        Ok(_) => Some(false),
        Err(error) => (error.code() == Code::WrappingTokenSpent).then_some(true),
    }
}

/// Returns `true` if the marker is gone from the leader and all other nodes have caught up.
async fn is_replaced(client: &Client, marker: &SecretValue) -> bool {
    let client = &client.timeout(REQUEST_TIMEOUT);
    let Ok((url, _)) = leader(client).await else { return false };
    if has_snapshot(client, &url, marker).await != Some(true) {
        return false;
    }
    // Wait for the standbys too. They serve the old secrets until the snapshot reaches them, which can take a while.
    let Ok((_, newest)) = leader(client).await else { return false };
    let nodes = query_all(client, |client, url| async move { client.sys().at(&url)?.leader().await }).await;
    nodes.values().all(|node| node.raft_applied_index >= newest.raft_applied_index)
}
