//! The Raft cluster as an operator sees it: members, autopilot, snapshots.

mod verify;

use std::collections::BTreeMap;
use std::io::{Read, Seek, Write};
use std::sync::{Arc, PoisonError};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::verify::VerifyingWriter;
pub(in crate::operation) use self::verify::verify_download;
pub use self::verify::{SnapshotInfo, SnapshotVerifier};
use super::Sys;
use crate::call::{Answer, Call, Replay};
use crate::config::Origin;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::http::{Sink, Source, Transfer};
use crate::session::nodes::NodeId;

/// How many new connections to one address must all reach the leader before it counts as the leader's own.
const CONNECTIONS: usize = 4;

/// The operations on the Raft cluster. [`Sys::raft`] returns them.
///
/// ```
/// # use baokit_core_testing::{answering, run};
/// # run(async {
/// # let client = answering(r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#);
/// let raft = client.sys().raft();
/// assert_eq!(raft.autopilot_state().await?.voters.len(), 3);
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct Raft<'a, H>(pub(super) Sys<'a, H>);

impl<H: Host> Raft<'_, H> {
    /// Joins one node to a cluster, through any node of that cluster. It stays sealed, and gets a vote only after
    /// autopilot has seen it healthy for about ten seconds.
    ///
    /// End point: `POST sys/storage/raft/join`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"joined":true}"#);
    /// use baokit::sys::Join;
    ///
    /// client.sys().raft().join("https://openbao-1.internal:8200").await?;
    /// client.sys().raft().join(Join::to("https://openbao-1.internal:8200").non_voter()).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] where the other node can't be reached, its certificate is not
    /// trusted, or it has no cluster yet; [`Code::InvalidNode`].
    pub async fn join(&self, leader: impl Into<Join>) -> Result<()> {
        // A node that has joined answers a second request as the first.
        let join = json!(leader.into());
        let call = Call::post("sys/storage/raft/join", Replay::Harmless, join, Answer::nothing)?;
        self.0.at_one_node()?.run(call.of_cluster().unauthenticated()).await
    }

    /// Lists the members of the cluster.
    ///
    /// End point: `GET sys/storage/raft/configuration`. Each node answers from its own log, so one that was
    /// removed tells the members of that moment.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"config":{"index":7,"servers":[{"node_id":"n1","address":"openbao-1.internal:8201","leader":true,"voter":true}]}}}"#);
    /// let members = client.sys().raft().configuration().await?.servers;
    /// assert!(members.iter().any(|member| member.leader && member.voter));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn configuration(&self) -> Result<RaftConfiguration> {
        let call = Call::get("sys/storage/raft/configuration", |spec, answer| answer.field(spec, "config"))?;
        self.0.run(call.of_cluster()).await
    }

    /// Removes a member by its id. A missing member is no error. Stop the node first: otherwise it keeps answering
    /// reads with old data, and keeps forwarding writes.
    ///
    /// End point: `POST sys/storage/raft/remove-peer`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"null"#);
    /// client.sys().raft().remove_peer("n3").await?; // the node was stopped before
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`]; [`Code::Indeterminate`].
    pub async fn remove_peer(&self, id: &str) -> Result<()> {
        // A late one would remove a node that joined anew.
        self.change("remove-peer", json!({ "server_id": id })).await
    }

    /// Allows a member to vote. Autopilot applies this some seconds later, once the member has been healthy for long
    /// enough.
    ///
    /// End point: `POST sys/storage/raft/promote`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"null"#);
    /// client.sys().raft().promote("n3").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] where it is no member, or has one; [`Code::Indeterminate`].
    pub async fn promote(&self, id: &str) -> Result<()> {
        self.change("promote", json!({ "server_id": id })).await
    }

    /// Takes a member's vote away. Autopilot applies this some seconds later.
    ///
    /// End point: `POST sys/storage/raft/demote`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"null"#);
    /// client.sys().raft().demote("n3").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] where it has none, though that passes too at times;
    /// [`Code::Indeterminate`].
    pub async fn demote(&self, id: &str) -> Result<()> {
        self.change("demote", json!({ "server_id": id })).await
    }

    /// Reads the state of the cluster, as autopilot sees it.
    ///
    /// End point: `GET sys/storage/raft/autopilot/state`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#);
    /// let state = client.sys().raft().autopilot_state().await?;
    /// assert!(state.healthy && state.failure_tolerance > 0); // voters that may fail
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn autopilot_state(&self) -> Result<AutopilotState> {
        self.0.run(Call::get("sys/storage/raft/autopilot/state", Answer::data)?.of_cluster()).await
    }

    /// Reads the settings of autopilot.
    ///
    /// End point: `GET sys/storage/raft/autopilot/configuration`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#);
    /// let configuration = client.sys().raft().autopilot_configuration().await?;
    /// assert_eq!(configuration.last_contact_threshold, "10s");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn autopilot_configuration(&self) -> Result<AutopilotConfiguration> {
        self.0.run(Call::get("sys/storage/raft/autopilot/configuration", Answer::data)?.of_cluster()).await
    }

    /// Changes the settings of autopilot.
    ///
    /// End point: `POST sys/storage/raft/autopilot/configuration`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#);
    /// let mut configuration = client.sys().raft().autopilot_configuration().await?;
    /// configuration.cleanup_dead_servers = true;
    /// configuration.min_quorum = 3;
    /// client.sys().raft().set_autopilot_configuration(&configuration).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] where a field is malformed; [`Code::Indeterminate`].
    pub async fn set_autopilot_configuration(&self, configuration: &AutopilotConfiguration) -> Result<()> {
        self.change("autopilot/configuration", json!(configuration)).await
    }

    /// Changes the cluster. It is never repeated, since a late change would undo a newer one.
    async fn change(&self, end_point: &str, body: Value) -> Result<()> {
        let path = format!("sys/storage/raft/{end_point}");
        self.0.run(Call::post(&path, Replay::Unsafe, body, Answer::nothing)?.of_cluster()).await
    }

    /// Writes a snapshot of the cluster's whole storage, and returns the writer. It contains every secret, encrypted
    /// with the key that the unseal key protects. The download is verified with a [`SnapshotVerifier`].
    ///
    /// It is the leader's where the client has the leader among its nodes. Any other node, behind a load
    /// balancer or named with [`Sys::at`], gives what it has itself: the last writes may be missing.
    ///
    /// The writer is called between two reads from the network and should not block for long. The
    /// client's deadline holds for the whole of it.
    ///
    /// End point: `GET sys/storage/raft/snapshot`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"leader_address":"http://127.0.0.1:8200"}"#);
    /// let snapshot: Vec<u8> = client.sys().raft().snapshot(Vec::new()).await?; // or a std::fs::File
    /// assert!(!snapshot.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::ConnectionLost`] if the transfer was interrupted; [`Code::MalformedAnswer`] if the archive is incomplete or
    /// damaged; [`Code::LocalIo`] if the writer failed; [`Code::PermissionDenied`]. After an error, discard the output.
    pub async fn snapshot<W: Write + Send + 'static>(&self, writer: W) -> Result<W> {
        let (sink, writer) = Sink::new(VerifyingWriter::new(writer));
        let node = match (self.0.node, self.0.client.settings.nodes()) {
            (None, [_, _, ..]) => self.0.leading().await.ok(),
            (named, _) => named,
        };
        let call = Call::get("sys/storage/raft/snapshot", |spec, answer| {
            if answer.is_success() { Ok(()) } else { Err(answer.into_error(spec)) }
        })?;
        Sys { node, ..self.0 }.run(transferred(call, Transfer::Download(sink))).await?;
        let writer = Arc::into_inner(writer).ok_or_else(|| {
            Error::new(Code::Internal).because("the host kept the writer of a snapshot that is complete")
        })?;
        writer.into_inner().unwrap_or_else(PoisonError::into_inner).finish()
    }

    /// Replaces the cluster's whole storage by one of its snapshots. Later writes are lost, and version numbers of
    /// secrets repeat.
    ///
    /// It is sent to the leader, which must be one of the client's nodes, or the one that [`Sys::at`] names: a standby
    /// would say that the snapshot is restored, and seal itself. So each node is asked whether it leads, and an
    /// address behind which several nodes take turns is refused.
    ///
    /// End points: `GET sys/leader`, `GET sys/health`, `POST sys/storage/raft/snapshot`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"initialized":true,"sealed":false,"standby":false,"version":"2.7.2","server_time_utc":1}"#);
    /// # let file = std::io::Cursor::new(b"a snapshot".to_vec());
    /// client.sys().raft().restore(file).await?; // a std::fs::File, say
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] where it is no snapshot, [`Code::ServerError`] where it is another
    /// cluster's; [`Code::LocalIo`] where the reader failed; [`Code::NoLeader`];
    /// [`Code::InvalidNode`] where the leader is not among the client's nodes;
    /// [`Code::Indeterminate`].
    pub async fn restore(&self, snapshot: impl Read + Seek + Send + 'static) -> Result<()> {
        self.put_back(snapshot, "snapshot").await
    }

    /// Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
    ///
    /// End points: `GET sys/leader`, `GET sys/health`, `POST sys/storage/raft/snapshot-force`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":true,"initialized":true,"sealed":false,"standby":false,"version":"2.7.2","server_time_utc":1}"#);
    /// # let file = std::io::Cursor::new(b"a snapshot".to_vec());
    /// client.sys().raft().restore_force(file).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Raft::restore`].
    pub async fn restore_force(&self, snapshot: impl Read + Seek + Send + 'static) -> Result<()> {
        self.put_back(snapshot, "snapshot-force").await
    }

    async fn put_back(&self, snapshot: impl Read + Seek + Send + 'static, end_point: &str) -> Result<()> {
        let leader = self.0.at_leader().await?;
        // A late one would undo what was written meanwhile.
        let path = format!("sys/storage/raft/{end_point}");
        let call = Call::post(&path, Replay::Unsafe, Value::Null, Answer::nothing)?;
        leader.run(transferred(call, Transfer::Upload(Source::new(snapshot)))).await
    }
}

impl<H: Host> Sys<'_, H> {
    /// The same operations at the leader alone. An address behind which several nodes take turns is refused.
    pub(in crate::operation) async fn at_leader(self) -> Result<Self> {
        let leader = Self { node: Some(self.leading().await?), ..self };
        // Each question closes its connection. The last one leaves it open for what comes next.
        for left in (0..CONNECTIONS).rev() {
            if !leader.leader_and_close(left > 0).await?.is_self {
                // The leader can't be told from the standbys beside it.
                let reason = "several nodes answer at this address; this operation needs the leader's own address";
                return Err(Error::new(Code::InvalidNode).because(reason));
            }
        }
        Ok(leader)
    }

    /// The client's node that leads, or the one that is named. The nodes themselves are asked: the cluster may know
    /// them by addresses that the client doesn't have, such as those of pods.
    async fn leading(self) -> Result<NodeId> {
        let Self { client, node } = self;
        let nodes = node.map_or_else(|| client.shared.with(|session| session.nodes.in_order()), |node| vec![node]);
        let mut found = None;
        let mut why = Error::new(Code::NoLeader).because("no node is the leader or knows the leader");
        for node in nodes {
            match (Self { client, node: Some(node) }).leader().await {
                Ok(leader) if leader.is_self => {
                    // A leader that slept through an election says so too. It is behind the new one.
                    let index = leader.raft_committed_index;
                    found = found.filter(|(furthest, _)| *furthest >= index).or(Some((index, node)));
                }
                Ok(leader) => {
                    if let Ok(origin) = Origin::parse(&leader.leader_address) {
                        let reason = "it is the leader, but it isn't the chosen node or isn't one of the client's \
                             nodes";
                        why = Error::new(Code::InvalidNode).about(origin.as_str().to_owned()).because(reason);
                    }
                }
                Err(error) if why.code() == Code::NoLeader => why = error,
                Err(_) => {}
            }
        }
        found.map(|(_, node)| node).ok_or(why)
    }
}

/// A call of the cluster with a snapshot, which is larger than memory and takes its time.
fn transferred(call: Call<()>, transfer: Transfer) -> Call<()> {
    call.of_cluster().with(|spec| {
        spec.transfer = Some(transfer);
        spec.takes_long = true;
    })
}

/// How a node is to join a cluster.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::sys::Join;
///
/// let leader = Join::to("https://openbao-1.internal:8200");
/// let leader = leader.ca_pem("-----BEGIN CERTIFICATE-----\n…").non_voter();
/// ```
#[derive(Clone, Debug, Serialize)]
#[must_use]
pub struct Join {
    leader_api_addr: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_ca_cert: Option<String>,
    non_voter: bool,
    retry: bool,
}

impl Join {
    /// Through this node of the cluster, by its address for clients. It need not be the leader.
    pub fn to(url: impl Into<String>) -> Self {
        Self { leader_api_addr: url.into(), leader_ca_cert: None, non_voter: false, retry: false }
    }

    /// The authority that signed that node's certificate, as PEM text; the system's where none is given.
    pub fn ca_pem(mut self, pem: impl Into<String>) -> Self {
        self.leader_ca_cert = Some(pem.into());
        self
    }

    /// As a node that has no vote and never leads.
    pub fn non_voter(mut self) -> Self {
        self.non_voter = true;
        self
    }

    /// Lets the node retry by itself until it has joined.
    pub fn retry(mut self) -> Self {
        self.retry = true;
        self
    }
}

impl<T: Into<String>> From<T> for Join {
    fn from(url: T) -> Self {
        Self::to(url)
    }
}

/// The members of the cluster. See [`Raft::configuration`](crate::sys::Raft::configuration).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RaftConfiguration {
    /// The members, in no certain order.
    pub servers: Vec<RaftServer>,
    /// The entry of the Raft log that this stands in; 0 where the server does not say.
    #[serde(default)]
    pub index: u64,
}

/// One member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RaftServer {
    /// Its id.
    pub node_id: String,
    /// Its address for the other nodes.
    pub address: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it has a vote.
    pub voter: bool,
}

/// How autopilot sees the cluster. See [`Raft::autopilot_state`](crate::sys::Raft::autopilot_state).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotState {
    /// Whether every member is well.
    pub healthy: bool,
    /// How many voters may fail before the quorum is lost.
    pub failure_tolerance: u64,
    /// The id of the leader.
    pub leader: String,
    /// The ids of those that have a vote.
    #[serde(default)]
    pub voters: Vec<String>,
    /// The members by their ids.
    pub servers: BTreeMap<String, AutopilotServer>,
}

/// How autopilot sees one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotServer {
    /// Its id.
    pub id: String,
    /// Its address for the other nodes.
    pub address: String,
    /// Whether it is heard of: `alive`, or `left`.
    pub node_status: String,
    /// Its role: `leader`, `voter` or `non-voter`.
    pub status: String,
    /// Whether it is well.
    pub healthy: bool,
    /// When it was last heard of before now, in Go's notation, as `1.01s`.
    pub last_contact: String,
    /// The newest entry of its Raft log.
    pub last_index: u64,
    /// The version of its server.
    #[serde(default)]
    pub version: String,
}

/// The settings of autopilot. To change them, read them, change fields, and set them.
/// See [`Raft::set_autopilot_configuration`](crate::sys::Raft::set_autopilot_configuration).
///
/// Durations are in Go's notation, such as `10s` or `24h0m0s`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotConfiguration {
    /// Whether dead members are removed.
    pub cleanup_dead_servers: bool,
    /// After what silence a member counts as dead; at least a minute.
    pub dead_server_last_contact_threshold: String,
    /// After what silence a member counts as unwell.
    pub last_contact_threshold: String,
    /// How many entries behind the leader's a member counts as unwell.
    pub max_trailing_logs: u64,
    /// How many voters are kept when dead ones are removed; at least 3 then.
    pub min_quorum: u64,
    /// How long a member must have been well before it is given a vote.
    pub server_stabilization_time: String,
}

/// OpenBao's default settings.
impl Default for AutopilotConfiguration {
    fn default() -> Self {
        Self {
            cleanup_dead_servers: false,
            dead_server_last_contact_threshold: "24h0m0s".to_owned(),
            last_contact_threshold: "10s".to_owned(),
            max_trailing_logs: 1000,
            min_quorum: 0,
            server_stabilization_time: "10s".to_owned(),
        }
    }
}
