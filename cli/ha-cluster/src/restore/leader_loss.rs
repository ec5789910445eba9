//! A restore whose leader loses its leadership, because the standbys lag for a moment.
//!
//! That node seals itself, and the others elect a leader with or without the snapshot. If they don't have it, the sealed
//! node may: once unsealed, it would serve other data than they do, permanently. See `docs/openbao.md`.

use baokit::Client;
use baokit::sys::Leader;

use super::replace::{REQUEST_TIMEOUT, Sent, has_snapshot};
use crate::cluster::Cluster;
use crate::nodes::ELECTION_TIMEOUT;
use crate::snapshot::leader;
use crate::up::{Outcome, Step};
use crate::wait::Poller;
use crate::{Error, Result};

/// The node that was the leader when it received the snapshot.
pub(super) struct Receiver {
    pub url: String,
    /// Identifies the node even if `url` leads to whichever node is the leader.
    cluster_address: String,
    /// Its member ID, or a placeholder if the token may not list the members.
    id: String,
    /// The number of other members, if the token may list them.
    pub standbys: Option<usize>,
}

impl Receiver {
    pub(super) async fn new(client: &Client, url: &str, status: Leader) -> Self {
        let members = client.timeout(REQUEST_TIMEOUT).sys().raft().configuration().await.ok().map(|it| it.servers);
        let id = members.iter().flatten().find(|member| member.leader).map(|member| member.node_id.clone());
        Self {
            url: url.to_owned(),
            cluster_address: status.leader_cluster_address,
            id: id.unwrap_or_else(|| "ID".to_owned()),
            standbys: members.map(|members| members.len().saturating_sub(1)),
        }
    }

    fn replace_advice(&self) -> String {
        format!(
            "don't unseal that node or run `up`: it may have the snapshot, and would then serve other data than the \
             rest. Replace it with `replace {}` and the same --url or --dir, and restore again",
            self.id
        )
    }
}

impl Sent {
    /// Fails if another node has become the leader without the snapshot.
    pub(super) async fn require_not_lost(&self, client: &Client) -> Result<()> {
        if self.successor_has_snapshot(client).await == Some(false) { Err(self.lost()) } else { Ok(()) }
    }

    /// Returns the error of a local restore. If the receiver alone may have the snapshot, first sets that node aside,
    /// because `up` would unseal it.
    pub(super) async fn contain(&self, client: &Client, cluster: &Cluster, error: Error) -> Error {
        let (Err(lost), Ok(id)) = (self.require_not_lost(client).await, self.receiver.id.parse()) else { return error };
        if cluster.set_aside(id).await.is_err() {
            return lost;
        }
        Error::new(
            lost.what(),
            format!("{id} has left the cluster: run `up`, which lets it join again, and then restore"),
        )
    }

    /// Reports that the receiver has sealed itself, and succeeds once a new leader turns out to have the snapshot.
    pub(super) async fn await_successor(
        &self,
        client: &Client,
        progress: &(dyn Fn(&Step<'_>) + Send + Sync),
    ) -> Result<()> {
        let Receiver { url, .. } = &self.receiver;
        let report = |text| progress(&Step { name: "sealed", text, outcome: Outcome::Waiting });
        report(format!("the leader {url} has sealed itself; don't unseal it before the others have a new leader"));
        let poller = Poller::new(ELECTION_TIMEOUT);
        loop {
            match self.successor_has_snapshot(client).await {
                Some(true) => {
                    report(format!("the new leader has the snapshot, so {url} can be unsealed"));
                    return Ok(());
                }
                Some(false) => return Err(self.lost()),
                None if poller.wait().await => {}
                None => {
                    let what = format!(
                        "the leader {url} sealed itself, and no new leader was found {}, so the others may lack the \
                         snapshot",
                        poller.within()
                    );
                    return Err(Error::new(what, self.receiver.replace_advice()));
                }
            }
        }
    }

    /// Returns `None` unless another node than the receiver is the leader.
    pub(super) async fn successor_has_snapshot(&self, client: &Client) -> Option<bool> {
        let (url, status) = leader(&client.timeout(REQUEST_TIMEOUT)).await.ok()?;
        if status.leader_cluster_address == self.receiver.cluster_address {
            return None;
        }
        has_snapshot(client, &url, &self.marker).await
    }

    fn lost(&self) -> Error {
        let what = format!(
            "{} lost its leadership during the restore, and the other nodes don't have the snapshot: they still serve \
             the previous data",
            self.receiver.url
        );
        Error::new(what, self.receiver.replace_advice())
    }
}
