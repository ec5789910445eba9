//! Node status, initialisation, sealing and unsealing.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse, health};
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

impl<H: Host> Sys<'_, H> {
    /// Reads the state of a node, even if it is sealed. Each node is queried at most once, without a token, and without
    /// waiting for a `VAULT_MAX_CONCURRENT_OPERATIONS` slot.
    ///
    /// Endpoint: `GET sys/health`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let health = client.sys().health().await?;
    /// assert!(health.initialized && !health.sealed && !health.standby);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Network errors such as [`ServerUnreachable`](crate::Code::ServerUnreachable), after one attempt. The call waits
    /// 5 s for an unresponsive node if another node has responded quickly. Otherwise it waits until the deadline.
    pub async fn health(self) -> Result<Health> {
        self.run_traced("sys.health", health(ServerResponse::document)).await
    }

    /// Reads a node's seal status and unseal progress. The request is sent like that of [`Sys::health`].
    ///
    /// Endpoint: `GET sys/seal-status`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let status = client.sys().seal_status().await?;
    /// println!("{} of {} shares given", status.progress, status.threshold);
    /// assert!(!status.sealed);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::health`].
    pub async fn seal_status(self) -> Result<SealStatus> {
        self.run_traced("sys.seal_status", seal_status_call()?).await
    }

    /// Reads which node is the leader, as one node sees it. The request is sent like that of [`Sys::health`].
    ///
    /// Endpoint: `GET sys/leader`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"ha_enabled":true,"is_self":false,"leader_address":"https://openbao-2.internal:8200"}"#);
    /// let leader = client.sys().leader().await?;
    /// assert_eq!(leader.leader_address, "https://openbao-2.internal:8200"); // empty while there is none
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::health`]; [`ServerSealed`](crate::Code::ServerSealed).
    pub async fn leader(self) -> Result<Leader> {
        self.client.span("sys.leader", "").run(self.leader_and_close(false)).await
    }

    /// Like `leader`, but closes the connection afterwards if `closes` is set. It is public only for ha-cluster.
    #[doc(hidden)]
    pub async fn leader_and_close(self, closes: bool) -> Result<Leader> {
        let call = Call::get("sys/leader", ServerResponse::document)?.for_node_status();
        self.run(call.with(|spec| spec.closes = closes)).await
    }

    /// Lists the unsealed nodes, as the leader sees them.
    ///
    /// Endpoint: `GET sys/ha-status`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"nodes":[{"hostname":"openbao-1","api_address":"https://openbao-1.internal:8200","cluster_address":"https://openbao-1.internal:8201","active_node":true,"last_echo":null,"version":"2.7.2"}]}}"#);
    /// let nodes = client.sys().ha_status().await?;
    /// let leader = nodes.iter().find(|node| node.active_node);
    /// assert_eq!(leader.map(|node| node.hostname.as_str()), Some("openbao-1"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn ha_status(self) -> Result<Vec<HaNode>> {
        let call = Call::get("sys/ha-status", |spec, response| response.field(spec, "nodes"))?.without_namespace();
        self.run_traced("sys.ha_status", call).await
    }

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    ///
    /// Endpoint: `LIST sys/version-history`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"keys":["2.6.2","2.7.2"],"key_info":{"2.6.2":{"timestamp_installed":"2026-01-01T00:00:00Z","previous_version":null},"2.7.2":{"timestamp_installed":"2026-06-01T00:00:00Z","previous_version":"2.6.2"}}}}"#);
    /// let history = client.sys().version_history().await?;
    /// assert_eq!(history.last().map(|last| last.version.as_str()), Some("2.7.2"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn version_history(self) -> Result<Vec<InstalledVersion>> {
        let call = Call::list("sys/version-history", |spec, response| {
            response.data_as(spec, |mut data| {
                let mut about = data.object("key_info")?;
                let installed = data.get::<Vec<String>>("keys")?.into_iter().filter_map(|version| {
                    let info = about.object(&version)?;
                    let previous = info.get("previous_version");
                    let installed = info.get("timestamp_installed");
                    Some(installed.map(|installed| InstalledVersion { version, installed, previous }))
                });
                installed.collect()
            })
        });
        self.run_traced("sys.version_history", call?.without_namespace()).await
    }

    /// Initialises a new cluster at one node. Generates a root token and an unseal key split into `shares` shares, of
    /// which `threshold` unseal a node. Both are returned only once. `shares` is 1 to 255, and `threshold` is 2 to
    /// `shares`, or 1 for a single share. This takes about six seconds on Raft storage, so use a deadline above 10 s.
    ///
    /// With auto-unseal, the node unseals itself and the shares belong to the recovery key. They are returned in
    /// [`recovery_shares`](Initialization::recovery_shares). Pass 0 for both arguments to generate none.
    ///
    /// Endpoints: `GET sys/seal-status` for the seal type, and `POST sys/init`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"keys_base64":["c2hhcmUtMQ==","c2hhcmUtMg==","c2hhcmUtMw=="],"root_token":"hvs.root"}"#);
    /// # fn distribute(_: &str) {}
    /// let keys = client.sys().init(3, 2).await?; // three shares, any two of which unseal a node
    /// for share in keys.shares.iter().chain(&keys.recovery_shares) {
    ///     distribute(share.expose_str()?);
    /// }
    /// assert_eq!(keys.root_token.expose_str()?, "hvs.root");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if the cluster is already initialised or the numbers are
    /// invalid; [`Indeterminate`](crate::Code::Indeterminate) if the response was lost, in which case the keys are lost
    /// too and the node must start over with empty storage; [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn init(self, shares: u8, threshold: u8) -> Result<Initialization> {
        let work = async {
            let node = self.require_single_node()?;
            // If the status is unavailable, assume a Shamir seal. If that is wrong, the server's error says which kind
            // of shares it expects.
            let is_recovery = node.run(seal_status_call()?).await.is_ok_and(|status| status.recovery_seal);
            let key = if is_recovery { "recovery" } else { "secret" };
            let body = json!({ (format!("{key}_shares")): shares, (format!("{key}_threshold")): threshold });
            // Never retried: only the response to the first request contains the keys.
            let call = Call::post("sys/init", RetrySafety::Unsafe, body, ServerResponse::document)?
                .without_namespace()
                .unauthenticated();
            node.run(call.expensive()).await
        };
        self.client.span("sys.init", "").run(work).await
    }

    /// Submits one share of the unseal key to a node. The node unseals when the threshold is reached. Duplicate shares
    /// are ignored. If the shares don't combine into the key, the node discards them all.
    ///
    /// Endpoint: `POST sys/unseal`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"type":"shamir","initialized":true,"sealed":true,"t":3,"n":5,"progress":1,"version":"2.7.2","storage_type":"raft"}"#);
    /// let status = client.sys().unseal("c2hhcmUtMQ==").await?; // base64, as `init` returns it, or hexadecimal
    /// assert_eq!((status.progress, status.threshold, status.sealed), (1, 3, true));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if the share is malformed or the shares don't combine;
    /// [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn unseal(self, share: impl Into<SecretValue>) -> Result<SealStatus> {
        let share = share.into();
        self.post_unseal("sys.unseal", json!({ "key": share.expose(), "reset": false })).await
    }

    /// Discards the unseal keys that a sealed node has received so far.
    ///
    /// Endpoint: `POST sys/unseal` with `reset`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let status = client.sys().reset_unseal().await?;
    /// assert_eq!(status.progress, 0);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn reset_unseal(self) -> Result<SealStatus> {
        self.post_unseal("sys.reset_unseal", json!({ "reset": true })).await
    }

    /// Sends an unseal request. It is safe to retry, because the server ignores a duplicate share.
    async fn post_unseal(self, name: &'static str, body: Value) -> Result<SealStatus> {
        let call = Call::post("sys/unseal", RetrySafety::Harmless, body, ServerResponse::document)?;
        self.require_single_node()?.run_traced(name, call.without_namespace().unauthenticated()).await
    }

    /// Seals one node. It serves no secrets until it is unsealed.
    ///
    /// Endpoint: `POST sys/seal`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.sys().seal().await?;
    /// assert!(client.sys().health().await?.sealed);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`Indeterminate`](crate::Code::Indeterminate);
    /// [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn seal(self) -> Result<()> {
        // Not retried if the response is lost: a delayed request could seal a node that has since been unsealed.
        let call = Call::post("sys/seal", RetrySafety::Unsafe, Value::Null, ServerResponse::discard_body)?;
        self.require_single_node()?.run_traced("sys.seal", call.without_namespace()).await
    }

    /// Makes the leader step down, so that another one is elected. A standby forwards the request to the leader. A
    /// deposed leader that hasn't noticed yet responds as if it had stepped down.
    ///
    /// Endpoint: `POST sys/step-down`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.sys().step_down().await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn step_down(self) -> Result<()> {
        // Never retried: a delayed request could depose the next leader.
        let call = Call::post("sys/step-down", RetrySafety::Unsafe, Value::Null, ServerResponse::discard_body)?
            .without_namespace();
        self.run_traced("sys.step_down", call).await
    }
}

pub(super) fn seal_status_call() -> Result<Call<SealStatus>> {
    Ok(Call::get("sys/seal-status", ServerResponse::document)?.for_node_status())
}

/// The state of a node, as it reports it. See [`Sys::health`](crate::Sys::health).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// Whether the cluster is initialised.
    pub initialized: bool,
    /// Whether the node is sealed.
    pub sealed: bool,
    /// Whether the node is a standby. A deposed leader still reports that it is active until it learns of the election.
    pub standby: bool,
    /// The version of the server.
    pub version: String,
    /// The name of the cluster, if the node is unsealed.
    pub cluster_name: Option<String>,
    /// The ID of the cluster, if the node is unsealed.
    pub cluster_id: Option<String>,
    /// The node's clock, in seconds since the Unix epoch.
    pub server_time_utc: u64,
}

/// A node's seal status and unseal progress. See [`Sys::seal_status`](crate::Sys::seal_status).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SealStatus {
    /// The seal type: `shamir`, or the name of the auto-unseal provider.
    #[serde(rename(deserialize = "type"))]
    pub kind: String,
    /// Whether the cluster is initialised.
    pub initialized: bool,
    /// Whether the node is sealed.
    pub sealed: bool,
    /// The number of shares needed to reconstruct the unseal key or the recovery key.
    #[serde(rename(deserialize = "t"))]
    pub threshold: u8,
    /// The total number of shares.
    #[serde(rename(deserialize = "n"))]
    pub shares: u8,
    /// Whether the node unseals itself with an external key (auto-unseal). If so, the shares belong to the recovery
    /// key, which can't unseal a node.
    #[serde(default)]
    pub recovery_seal: bool,
    /// The number of shares submitted in the current unseal attempt.
    pub progress: u8,
    /// The version of the server.
    pub version: String,
    /// The storage backend, such as `raft`.
    pub storage_type: String,
    /// The name of the cluster, if the node is unsealed.
    pub cluster_name: Option<String>,
    /// The ID of the cluster, if the node is unsealed.
    pub cluster_id: Option<String>,
    /// The type of seal that protects the recovery key, if the node uses auto-unseal.
    pub recovery_seal_type: Option<String>,
    /// Whether the node is waiting for shares to migrate the cluster to another seal type.
    #[serde(default)]
    pub migration: bool,
}

/// The leader, as one node sees it. See [`Sys::leader`](crate::Sys::leader).
// Most fields have defaults, because OpenBao omits empty fields and, up to 2.6, fields that are false.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Leader {
    /// Whether high availability is enabled.
    pub ha_enabled: bool,
    /// Whether the responding node is the leader.
    #[serde(default)]
    pub is_self: bool,
    /// The leader's API address. Empty if there is no leader.
    #[serde(default)]
    pub leader_address: String,
    /// The leader's cluster address, used by the other nodes. Empty if there is no leader.
    #[serde(default)]
    pub leader_cluster_address: String,
    /// When the responding node became the leader (RFC 3339), if it reports that time.
    pub active_time: Option<String>,
    /// The index of the last Raft log entry that the node knows to be committed.
    #[serde(default)]
    pub raft_committed_index: u64,
    /// The index of the last Raft log entry that the node has applied.
    #[serde(default)]
    pub raft_applied_index: u64,
}

/// One unsealed node, as the leader sees it. See [`Sys::ha_status`](crate::Sys::ha_status).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HaNode {
    /// The node's host name.
    pub hostname: String,
    /// The node's API address.
    pub api_address: String,
    /// The node's cluster address, used by the other nodes.
    pub cluster_address: String,
    /// Whether the node is the leader.
    pub active_node: bool,
    /// The time of the node's last heartbeat (RFC 3339), if it is a standby.
    pub last_echo: Option<String>,
    /// The version of the server.
    pub version: String,
}

/// An OpenBao version that the cluster has run. See [`Sys::version_history`](crate::Sys::version_history).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InstalledVersion {
    /// The version number, such as `2.7.2`.
    pub version: String,
    /// When this version first ran (RFC 3339).
    pub installed: String,
    /// The version that the cluster ran before this one, if any.
    pub previous: Option<String>,
}

/// The keys of a new cluster. They are returned only once, and the cluster can't be recovered without them.
/// See [`Sys::init`](crate::Sys::init).
#[derive(Deserialize)]
#[non_exhaustive]
pub struct Initialization {
    /// The shares of the unseal key, in base64. Give each to a different person. Empty with auto-unseal.
    #[serde(rename = "keys_base64")]
    pub shares: Vec<SecretValue>,
    /// The shares of the recovery key, in base64. Empty without auto-unseal.
    #[serde(rename = "recovery_keys_base64", default)]
    pub recovery_shares: Vec<SecretValue>,
    /// The initial root token, which has unlimited permissions.
    pub root_token: SecretValue,
}

impl fmt::Debug for Initialization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Initialization({} shares, [redacted])", self.shares.len() + self.recovery_shares.len())
    }
}
