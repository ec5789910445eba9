//! Replaces what a running cluster stores by a snapshot, and waits until all nodes serve it.
//!
//! OpenBao answers as soon as it has the file, and applies it afterwards. So something is stored before that the snapshot
//! can't have: once it is gone, the snapshot is in place.

use std::collections::BTreeMap;
use std::fs::File;
use std::time::Duration;

use baokit::sys::SealStatus;
use baokit::{Client, Code, SecretValue};

use super::{foreign, say};
use crate::keys::Keys;
use crate::remote::ask_all;
use crate::snapshot::{Snapshot, TRANSFER, Watched, leader, unless_stalled};
use crate::up::{Outcome, Step};
use crate::wait::Patience;
use crate::{Error, Result};

/// How long nodes may take to apply a snapshot. Small ones take some seconds.
const APPLIES: Duration = Duration::from_secs(10 * 60);

/// How long people may take to unseal the nodes.
const BY_HAND: Duration = Duration::from_secs(60 * 60);

/// How long one question may take.
const NODE: Duration = Duration::from_secs(10);

/// Who unseals the nodes after it.
#[derive(Clone, Copy)]
pub(super) enum Unseal<'a> {
    /// They stay unsealed: the snapshot has the same keys.
    Same,
    /// They seal themselves, and these keys open them.
    With(&'a Keys),
    /// They seal themselves, and people open them.
    ByHand,
}

/// A snapshot that the leader has accepted.
pub(super) struct Sent {
    /// A token that the snapshot doesn't know.
    marker: SecretValue,
    /// How many nodes answered before, and how many of them were unsealed.
    nodes: usize,
    open: usize,
}

/// Gives the leader a snapshot. `force`: it may be another cluster's.
pub(super) async fn send(client: &Client, snapshot: &Snapshot, force: bool) -> Result<Sent> {
    let (url, _) = leader(client).await?;
    let before = seals(client).await;
    let (nodes, open) = (before.len(), before.values().filter(|status| !status.sealed).count());
    let marker = client.sys().at(&url)?.wrap(serde_json::json!({}), TRANSFER).await?.token;
    let file = File::open(&snapshot.path).map_err(|error| Error::file("read", &snapshot.path, &error))?;
    let (file, moved) = Watched::new(file);
    let patient = client.timeout(TRANSFER);
    let raft = patient.sys().at(&url)?.raft();
    let sent = if force {
        unless_stalled(raft.restore_force(file), &moved).await?
    } else {
        unless_stalled(raft.restore(file), &moved).await?
    };
    // The file is complete, so it is the keys that OpenBao refuses.
    sent.map_err(|error| if error.code() == Code::RequestRejected { foreign(snapshot) } else { error.into() })?;
    Ok(Sent { marker, nodes, open })
}

/// Waits until all nodes have the snapshot of another cluster, and have sealed themselves. They must be restarted then:
/// they still expect as many shares as the old key had. Returns false if they serve it already, since the keys are the
/// same, or they unseal themselves.
pub(super) async fn sealed(client: &Client, sent: &Sent) -> Result<bool> {
    let patience = Patience::of(APPLIES);
    loop {
        match seals(client).await.values().filter(|status| status.sealed).count() {
            sealed if sealed >= sent.nodes => return Ok(true),
            0 if is_replaced(client, &sent.marker).await => return Ok(false),
            _ if !patience.wait().await => return Err(late(&patience)),
            _ => {}
        }
    }
}

/// Waits until all nodes of other hosts, or all that stayed unsealed, serve the snapshot.
pub(super) async fn served(
    client: &Client,
    sent: &Sent,
    unseal: Unseal<'_>,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<()> {
    let wait = |name, text| progress(&Step { name, text, outcome: Outcome::Waiting });
    let mut expected = sent.open;
    if !matches!(unseal, Unseal::Same) && sealed(client, sent).await? {
        expected = sent.nodes;
        let list = |command: &str| -> String {
            client
                .settings()
                .nodes()
                .iter()
                .map(|node| format!("\n  {}", command.replace("URL", node.as_str())))
                .collect()
        };
        let restart = list("systemctl restart openbao    # on the host of URL");
        match unseal {
            Unseal::With(keys) if seals(client).await.values().all(|status| fits(status, keys)) => {
                wait("unseal", "the nodes get the old keys".to_owned());
            }
            Unseal::With(_) => wait("restart", format!("restart all nodes; they get the old keys then:{restart}")),
            _ => {
                let unseal = list("bao operator unseal -address=URL");
                wait("unseal", format!("restart all nodes:{restart}\nand give each the old keys, one by one:{unseal}"));
            }
        }
    }
    let patience = Patience::of(if matches!(unseal, Unseal::Same) { APPLIES } else { BY_HAND });
    loop {
        let seals = seals(client).await;
        let open = seals.values().filter(|status| !status.sealed).count();
        if open >= expected && is_replaced(client, &sent.marker).await {
            say(progress, "restore", format!("{open} nodes serve what the snapshot holds"));
            return Ok(());
        }
        if let Unseal::With(keys) = unseal {
            for (url, _) in seals.iter().filter(|(_, status)| status.sealed && fits(status, keys)) {
                // One that refuses now is looked at again.
                drop(keys.open(client, url).await);
            }
        }
        if !patience.wait().await {
            return Err(late(&patience));
        }
    }
}

/// Whether a node expects as many shares as these keys have. One that wasn't restarted yet may not.
fn fits(status: &SealStatus, keys: &Keys) -> bool {
    usize::from(status.threshold) == keys.shares().count()
}

fn late(patience: &Patience) -> Error {
    Error::new(
        format!("not all nodes serve the snapshot {}", patience.within()),
        "see the nodes' logs, and unseal those that are sealed with the keys of the snapshot's time",
    )
}

async fn seals(client: &Client) -> BTreeMap<String, SealStatus> {
    ask_all(client, |client, url| async move { client.sys().at(&url)?.seal_status().await }).await
}

/// Whether the leader has lost what was stored before the restore, and the other nodes have all that it has.
async fn is_replaced(client: &Client, marker: &SecretValue) -> bool {
    let client = &client.timeout(NODE);
    let Ok((url, _)) = leader(client).await else { return false };
    let Ok(sys) = client.sys().at(&url) else { return false };
    if !sys.wrapping_lookup(marker.clone()).await.is_err_and(|error| error.code() == Code::WrappingTokenSpent) {
        return false;
    }
    // A large snapshot reaches the others later. Until then they answer with the old secrets.
    let Ok((_, newest)) = leader(client).await else { return false };
    let nodes = ask_all(client, |client, url| async move { client.sys().at(&url)?.leader().await }).await;
    nodes.values().all(|node| node.raft_applied_index >= newest.raft_applied_index)
}
