//! Raft administration: members, autopilot and snapshots.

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
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::config::Origin;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::http::{Sink, Source, Transfer};
use crate::session::nodes::NodeId;

/// How many times an address is checked, each time on a new connection. If all checks reach the leader, the address is
/// assumed not to be a load balancer.
const LEADER_CHECKS: usize = 4;

/// The Raft operations, returned by [`Sys::raft`].
///
/// ```
/// # use baokit_core_testing::{client_returning, run};
/// # run(async {
/// # let client = client_returning(r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#);
/// let raft = client.sys().raft();
/// assert_eq!(raft.autopilot_state().await?.voters.len(), 3);
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct Raft<'a, H>(pub(super) Sys<'a, H>);

impl<H: Host> Raft<'_, H> {
    /// Joins a node to a cluster, through any of the cluster's nodes. The node stays sealed, and becomes a voter only
    /// after autopilot has seen it healthy for about ten seconds.
    ///
    /// Endpoint: `POST sys/storage/raft/join`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"joined":true}"#);
    /// use baokit::sys::Join;
    ///
    /// client.sys().raft().join("https://openbao-1.internal:8200").await?;
    /// client.sys().raft().join(Join::to("https://openbao-1.internal:8200").non_voter()).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] if the other node is unreachable, has an untrusted certificate, or isn't part of a
    /// cluster yet; [`Code::InvalidNode`].
    pub async fn join(&self, leader: impl Into<Join>) -> Result<()> {
        // Idempotent: a node that has already joined returns the same response.
        let join = json!(leader.into());
        let call = Call::post("sys/storage/raft/join", RetrySafety::Harmless, join, ServerResponse::discard_body)?;
        self.0.require_single_node()?.run_traced("sys.raft.join", call.without_namespace().unauthenticated()).await
    }

    /// Lists the members of the cluster.
    ///
    /// Endpoint: `GET sys/storage/raft/configuration`. Each node responds from its own log, so a removed node reports
    /// the members at the time of its removal.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"config":{"index":7,"servers":[{"node_id":"n1","address":"openbao-1.internal:8201","leader":true,"voter":true}]}}}"#);
    /// let members = client.sys().raft().configuration().await?.servers;
    /// assert!(members.iter().any(|member| member.leader && member.voter));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn configuration(&self) -> Result<RaftConfiguration> {
        let call = Call::get("sys/storage/raft/configuration", |spec, response| response.field(spec, "config"))?;
        self.0.run_traced("sys.raft.configuration", call.without_namespace()).await
    }

    /// Removes a member by its ID. Succeeds if there is no such member. Stop the node first, or it will keep serving
    /// stale reads and forwarding writes.
    ///
    /// Endpoint: `POST sys/storage/raft/remove-peer`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"null"#);
    /// client.sys().raft().remove_peer("n3").await?; // after stopping the node
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`]; [`Code::Indeterminate`].
    pub async fn remove_peer(&self, id: &str) -> Result<()> {
        // Never retried: a delayed request could remove a node that has rejoined.
        self.send_change("sys.raft.remove_peer", "remove-peer", json!({ "server_id": id })).await
    }

    /// Promotes a member to a voter. Autopilot applies this a few seconds later, once the member has been healthy for
    /// long enough.
    ///
    /// Endpoint: `POST sys/storage/raft/promote`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"null"#);
    /// client.sys().raft().promote("n3").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] if the node isn't a member or is already a voter; [`Code::Indeterminate`].
    pub async fn promote(&self, id: &str) -> Result<()> {
        self.send_change("sys.raft.promote", "promote", json!({ "server_id": id })).await
    }

    /// Demotes a member to a non-voter. Autopilot applies this a few seconds later.
    ///
    /// Endpoint: `POST sys/storage/raft/demote`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"null"#);
    /// client.sys().raft().demote("n3").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] if the member isn't a voter, although the server sometimes accepts that;
    /// [`Code::Indeterminate`].
    pub async fn demote(&self, id: &str) -> Result<()> {
        self.send_change("sys.raft.demote", "demote", json!({ "server_id": id })).await
    }

    /// Reads the state of the cluster, as autopilot sees it.
    ///
    /// Endpoint: `GET sys/storage/raft/autopilot/state`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"healthy":true,"failure_tolerance":1,"leader":"n1","voters":["n1","n2","n3"],"servers":{}}}"#);
    /// let state = client.sys().raft().autopilot_state().await?;
    /// assert!(state.healthy && state.failure_tolerance > 0); // voters that may fail
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn autopilot_state(&self) -> Result<AutopilotState> {
        let call = Call::get("sys/storage/raft/autopilot/state", ServerResponse::data)?.without_namespace();
        self.0.run_traced("sys.raft.autopilot_state", call).await
    }

    /// Reads the autopilot configuration.
    ///
    /// Endpoint: `GET sys/storage/raft/autopilot/configuration`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#);
    /// let configuration = client.sys().raft().autopilot_configuration().await?;
    /// assert_eq!(configuration.last_contact_threshold, "10s");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`].
    pub async fn autopilot_configuration(&self) -> Result<AutopilotConfiguration> {
        let call = Call::get("sys/storage/raft/autopilot/configuration", ServerResponse::data)?.without_namespace();
        self.0.run_traced("sys.raft.autopilot_configuration", call).await
    }

    /// Updates the autopilot configuration.
    ///
    /// Endpoint: `POST sys/storage/raft/autopilot/configuration`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"cleanup_dead_servers":false,"dead_server_last_contact_threshold":"24h0m0s","last_contact_threshold":"10s","max_trailing_logs":1000,"min_quorum":0,"server_stabilization_time":"10s"}}"#);
    /// let mut configuration = client.sys().raft().autopilot_configuration().await?;
    /// configuration.cleanup_dead_servers = true;
    /// configuration.min_quorum = 3;
    /// client.sys().raft().set_autopilot_configuration(&configuration).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] if a field is malformed; [`Code::Indeterminate`].
    pub async fn set_autopilot_configuration(&self, configuration: &AutopilotConfiguration) -> Result<()> {
        self.send_change("sys.raft.set_autopilot_configuration", "autopilot/configuration", json!(configuration)).await
    }

    /// Sends a change to the cluster. It is never retried, because a delayed change could undo a newer one.
    async fn send_change(&self, name: &'static str, endpoint: &str, body: Value) -> Result<()> {
        let path = format!("sys/storage/raft/{endpoint}");
        self.0
            .run_traced(
                name,
                Call::post(&path, RetrySafety::Unsafe, body, ServerResponse::discard_body)?.without_namespace(),
            )
            .await
    }

    /// Writes a snapshot of the cluster's whole storage, and returns the writer. The snapshot contains every secret,
    /// encrypted with a key that the unseal key protects. The download is verified with a [`SnapshotVerifier`].
    ///
    /// The snapshot comes from the leader if that is one of the client's nodes. Any other node, behind a load balancer
    /// or selected with [`Sys::at`], returns its own state, which may lack the latest writes.
    ///
    /// `writer` is called between network reads and should not block for long. The client's deadline applies to the
    /// whole download.
    ///
    /// Endpoint: `GET sys/storage/raft/snapshot`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"leader_address":"http://127.0.0.1:8200"}"#);
    /// let snapshot: Vec<u8> = client.sys().raft().snapshot(Vec::new()).await?; // or a std::fs::File
    /// assert!(!snapshot.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::ConnectionLost`] if the transfer was interrupted; [`Code::MalformedAnswer`] if the archive is incomplete
    /// or damaged; [`Code::LocalIo`] if the writer failed; [`Code::PermissionDenied`]. Discard the output on any error.
    pub async fn snapshot<W: Write + Send + 'static>(&self, writer: W) -> Result<W> {
        let work = async {
            let (sink, writer) = Sink::new(VerifyingWriter::new(writer));
            let node = match (self.0.node, self.0.client.settings.nodes()) {
                (None, [_, _, ..]) => self.0.find_leader().await.ok(),
                (named, _) => named,
            };
            let call = Call::get("sys/storage/raft/snapshot", |spec, response| {
                if response.is_success() { Ok(()) } else { Err(response.into_error(spec)) }
            })?;
            Sys { node, ..self.0 }.run(with_transfer(call, Transfer::Download(sink))).await?;
            let writer = Arc::into_inner(writer).ok_or_else(|| {
                Error::new(Code::Internal).because("the host didn't release the writer after the snapshot download")
            })?;
            writer.into_inner().unwrap_or_else(PoisonError::into_inner).finish()
        };
        self.0.client.span("sys.raft.snapshot", "").run(work).await
    }

    /// Restores the cluster's whole storage from one of its snapshots. Later writes are lost, and their version numbers
    /// will be reused.
    ///
    /// The request must reach the leader: a standby would report success and then seal itself. So the client checks
    /// which node is the leader, and rejects an address that balances across several nodes. The leader must be one of
    /// the client's nodes. If [`Sys::at`] has selected a node, it must be that node.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/health`, `POST sys/storage/raft/snapshot`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"initialized":true,"sealed":false,"standby":false,"version":"2.7.2","server_time_utc":1}"#);
    /// # let file = std::io::Cursor::new(b"a snapshot".to_vec());
    /// client.sys().raft().restore(file).await?; // for example a std::fs::File
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::RequestRejected`] if the input isn't a snapshot; [`Code::ServerError`] if it is from another cluster;
    /// [`Code::LocalIo`] if the reader failed; [`Code::NoLeader`]; [`Code::InvalidNode`] if the leader isn't one of the
    /// client's nodes; [`Code::Indeterminate`].
    pub async fn restore(&self, snapshot: impl Read + Seek + Send + 'static) -> Result<()> {
        self.upload_snapshot(snapshot, "snapshot").await
    }

    /// Restores the cluster's whole storage from another cluster's snapshot. That cluster's unseal key applies from
    /// then on.
    ///
    /// Endpoints: `GET sys/leader`, `GET sys/health`, `POST sys/storage/raft/snapshot-force`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":true,"initialized":true,"sealed":false,"standby":false,"version":"2.7.2","server_time_utc":1}"#);
    /// # let file = std::io::Cursor::new(b"a snapshot".to_vec());
    /// client.sys().raft().restore_force(file).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Raft::restore`].
    pub async fn restore_force(&self, snapshot: impl Read + Seek + Send + 'static) -> Result<()> {
        self.upload_snapshot(snapshot, "snapshot-force").await
    }

    async fn upload_snapshot(&self, snapshot: impl Read + Seek + Send + 'static, endpoint: &str) -> Result<()> {
        let work = async {
            let leader = self.0.at_leader().await?;
            // Never retried: a delayed request would discard the writes made since the first attempt.
            let path = format!("sys/storage/raft/{endpoint}");
            let call = Call::post(&path, RetrySafety::Unsafe, Value::Null, ServerResponse::discard_body)?;
            leader.run(with_transfer(call, Transfer::Upload(Source::new(snapshot)))).await
        };
        self.0.client.span("sys.raft.restore", "").run(work).await
    }
}

impl<H: Host> Sys<'_, H> {
    /// Restricts the operations to the leader. Rejects an address that balances across several nodes.
    pub(in crate::operation) async fn at_leader(self) -> Result<Self> {
        let leader = Self { node: Some(self.find_leader().await?), ..self };
        // Close the connection after each check, so that a load balancer can pick another node. Keep the last one open
        // for the next request.
        for left in (0..LEADER_CHECKS).rev() {
            if !leader.leader_and_close(left > 0).await?.is_self {
                // The address also reaches standbys, so requests can't be directed to the leader.
                let reason = "several nodes respond at this address; this operation needs the leader's own address";
                let error = Error::new(Code::InvalidNode).because(reason);
                return Err(error.with_advice("list each node's own address in urls, instead of a load balancer"));
            }
        }
        Ok(leader)
    }

    /// Finds the leader among the client's nodes, or checks the selected node. Each node is queried directly, because
    /// the cluster may advertise addresses that the client doesn't use, such as pod addresses.
    async fn find_leader(self) -> Result<NodeId> {
        let Self { client, node } = self;
        let nodes = node.map_or_else(|| client.shared.with(|session| session.nodes.in_order()), |node| vec![node]);
        let mut found = None;
        let mut failure = Error::new(Code::NoLeader).because("no node is the leader or knows the leader");
        for node in nodes {
            match (Self { client, node: Some(node) }).leader_and_close(false).await {
                Ok(leader) if leader.is_self => {
                    // Prefer the highest committed index, since a deposed leader may still claim to lead.
                    let index = leader.raft_committed_index;
                    found = found.filter(|(furthest, _)| *furthest >= index).or(Some((index, node)));
                }
                Ok(leader) => {
                    if let Ok(origin) = Origin::parse(&leader.leader_address) {
                        let reason = "it is the leader, but it isn't the chosen node or isn't one of the client's \
                             nodes";
                        failure = Error::new(Code::InvalidNode).about(origin.as_str().to_owned()).because(reason);
                    }
                }
                Err(error) if failure.code() == Code::NoLeader => failure = error,
                Err(_) => {}
            }
        }
        found.map(|(_, node)| node).ok_or(failure)
    }
}

/// Attaches a snapshot transfer to a call. Snapshots are streamed, since they can exceed memory, and may be slow.
fn with_transfer(call: Call<()>, transfer: Transfer) -> Call<()> {
    call.without_namespace().with(|spec| {
        spec.transfer = Some(transfer);
        spec.is_expensive = true;
    })
}

/// Options for joining a cluster.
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
    /// Joins through the node with this API address. It need not be the leader.
    pub fn to(url: impl Into<String>) -> Self {
        Self { leader_api_addr: url.into(), leader_ca_cert: None, non_voter: false, retry: false }
    }

    /// Sets the PEM-encoded CA certificate for verifying the node to join through. The default is the system's CAs.
    pub fn ca_pem(mut self, pem: impl Into<String>) -> Self {
        self.leader_ca_cert = Some(pem.into());
        self
    }

    /// Joins as a non-voter, which never becomes the leader.
    pub fn non_voter(mut self) -> Self {
        self.non_voter = true;
        self
    }

    /// Makes the joining node retry until it succeeds.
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
    /// The members, in no particular order.
    pub servers: Vec<RaftServer>,
    /// The Raft log index of this configuration, or 0 if the server doesn't report it.
    #[serde(default)]
    pub index: u64,
}

/// One member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RaftServer {
    /// The node ID.
    pub node_id: String,
    /// The cluster address, used by the other nodes.
    pub address: String,
    /// Whether the member is the leader.
    pub leader: bool,
    /// Whether the member is a voter.
    pub voter: bool,
}

/// The cluster's state according to autopilot. See [`Raft::autopilot_state`](crate::sys::Raft::autopilot_state).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotState {
    /// Whether every member is healthy.
    pub healthy: bool,
    /// How many voters may fail before the quorum is lost.
    pub failure_tolerance: u64,
    /// The ID of the leader.
    pub leader: String,
    /// The IDs of the voters.
    #[serde(default)]
    pub voters: Vec<String>,
    /// The members, keyed by ID.
    pub servers: BTreeMap<String, AutopilotServer>,
}

/// A member's state according to autopilot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotServer {
    /// The node ID.
    pub id: String,
    /// The cluster address, used by the other nodes.
    pub address: String,
    /// The member's liveness: `alive` or `left`.
    pub node_status: String,
    /// The member's role: `leader`, `voter` or `non-voter`.
    pub status: String,
    /// Whether the member is healthy.
    pub healthy: bool,
    /// The time since the last contact, as a Go duration such as `1.01s`.
    pub last_contact: String,
    /// The index of the member's last Raft log entry.
    pub last_index: u64,
    /// The version of the server.
    #[serde(default)]
    pub version: String,
}

/// The autopilot configuration. To update it, read it, change its fields, and set it.
/// See [`Raft::set_autopilot_configuration`](crate::sys::Raft::set_autopilot_configuration).
///
/// Durations use Go's format, such as `10s` or `24h0m0s`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AutopilotConfiguration {
    /// Whether dead members are removed.
    pub cleanup_dead_servers: bool,
    /// The time without contact after which a member is considered dead. At least one minute.
    pub dead_server_last_contact_threshold: String,
    /// The time without contact after which a member is considered unhealthy.
    pub last_contact_threshold: String,
    /// How many log entries a member may lag behind the leader before it is considered unhealthy.
    pub max_trailing_logs: u64,
    /// The minimum number of voters to keep when removing dead members. At least 3 if removal is enabled.
    pub min_quorum: u64,
    /// How long a member must be healthy before it becomes a voter.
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
