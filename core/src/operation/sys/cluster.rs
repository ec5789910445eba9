//! The state of the nodes, and how they are initialised, unsealed and sealed.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Sys;
use crate::call::{Answer, Call, Replay, health};
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

impl<H: Host> Sys<'_, H> {
    /// Reads the state of a node, even if it is sealed. Each node is asked at most once, without a token, and without
    /// waiting for a slot of `VAULT_MAX_CONCURRENT_OPERATIONS`.
    ///
    /// End point: `GET sys/health`.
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
    /// Those of the network, such as [`ServerUnreachable`](crate::Code::ServerUnreachable), after one try, 5 s at most.
    pub async fn health(self) -> Result<Health> {
        self.run(health(Answer::document)).await
    }

    /// Reads whether a node is sealed, and how many unseal keys are missing. It is requested like [`Sys::health`].
    ///
    /// End point: `GET sys/seal-status`.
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
        self.run(Call::get("sys/seal-status", Answer::document)?.of_node()).await
    }

    /// Reads which node is the leader, as one node sees it. It is requested like [`Sys::health`].
    ///
    /// End point: `GET sys/leader`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"ha_enabled":true,"is_self":false,"leader_address":"https://openbao-2.internal:8200"}"#);
    /// let leader = client.sys().leader().await?;
    /// assert_eq!(leader.leader_address, "https://openbao-2.internal:8200"); // empty while there is none
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::health`]; [`ServerSealed`](crate::Code::ServerSealed).
    pub async fn leader(self) -> Result<Leader> {
        self.leader_and_close(false).await
    }

    /// The same; whether the connection is closed after it.
    pub(super) async fn leader_and_close(self, closes: bool) -> Result<Leader> {
        let call = Call::get("sys/leader", Answer::document)?.of_node();
        self.run(call.with(|spec| spec.closes = closes)).await
    }

    /// Lists the unsealed nodes, as the leader sees them.
    ///
    /// End point: `GET sys/ha-status`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"nodes":[{"hostname":"openbao-1","api_address":"https://openbao-1.internal:8200","cluster_address":"https://openbao-1.internal:8201","active_node":true,"last_echo":null,"version":"2.7.2"}]}}"#);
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
        self.run(Call::get("sys/ha-status", |spec, answer| answer.field(spec, "nodes"))?.of_cluster()).await
    }

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    ///
    /// End point: `LIST sys/version-history`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"keys":["2.6.2","2.7.2"],"key_info":{"2.6.2":{"timestamp_installed":"2026-01-01T00:00:00Z","previous_version":null},"2.7.2":{"timestamp_installed":"2026-06-01T00:00:00Z","previous_version":"2.6.2"}}}}"#);
    /// let history = client.sys().version_history().await?;
    /// assert_eq!(history.last().map(|last| last.version.as_str()), Some("2.7.2"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn version_history(self) -> Result<Vec<InstalledVersion>> {
        let call = Call::list("sys/version-history", |spec, answer| {
            answer.data_as(spec, |mut data| {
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
        self.run(call?.of_cluster()).await
    }

    /// Initialises a new cluster at one node: makes an unseal key in so many shares, of which
    /// `threshold` unseal a node, and a root token. Both are told once. There are 1 to 255 shares; the threshold is 2
    /// to their number, or 1 of a single one. It takes some six seconds on Raft storage: leave the deadline above 10 s.
    ///
    /// A node with auto-unseal unseals itself. There the shares are those of the recovery key, in
    /// [`recovery_shares`](Initialization::recovery_shares), and 0 of 0 makes none.
    ///
    /// End points: `GET sys/seal-status`, which tells the kind of seal, and `POST sys/init`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"keys_base64":["c2hhcmUtMQ==","c2hhcmUtMg==","c2hhcmUtMw=="],"root_token":"hvs.root"}"#);
    /// # fn hand_over(_: &str) {}
    /// let made = client.sys().init(3, 2).await?; // three shares, of which two open a node
    /// for share in made.shares.iter().chain(&made.recovery_shares) {
    ///     hand_over(share.expose_str()?);
    /// }
    /// assert_eq!(made.root_token.expose_str()?, "hvs.root");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) where it was initialised already, or for numbers that don't
    /// fit;
    /// [`Indeterminate`](crate::Code::Indeterminate) where the answer was lost: then nobody has the keys, and the node
    /// has to begin anew with empty storage. [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn init(self, shares: u8, threshold: u8) -> Result<Initialization> {
        let node = self.at_one_node()?;
        // Where the status can't be had, the server says which kind of shares it takes.
        let is_recovery = node.seal_status().await.is_ok_and(|status| status.recovery_seal);
        let key = if is_recovery { "recovery" } else { "secret" };
        let body = json!({ (format!("{key}_shares")): shares, (format!("{key}_threshold")): threshold });
        // The answer to a second request would hold no keys.
        let call = Call::post("sys/init", Replay::Unsafe, body, Answer::document)?.of_cluster().unauthenticated();
        node.run(call.expensive()).await
    }

    /// Gives a node one share of the unseal key. The last one unseals it; a share that comes twice
    /// counts once. If the shares don't fit together, the node forgets them all.
    ///
    /// End point: `POST sys/unseal`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"type":"shamir","initialized":true,"sealed":true,"t":3,"n":5,"progress":1,"version":"2.7.2","storage_type":"raft"}"#);
    /// let status = client.sys().unseal("c2hhcmUtMQ==").await?; // base64 as `init` told it, or hexadecimal
    /// assert_eq!((status.progress, status.threshold, status.sealed), (1, 3, true));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) for what is no share, and where the shares do not fit;
    /// [`InvalidNode`](crate::Code::InvalidNode).
    pub async fn unseal(self, share: impl Into<SecretValue>) -> Result<SealStatus> {
        let share = share.into();
        self.give_share(json!({ "key": share, "reset": false })).await
    }

    /// Discards the unseal keys that a sealed node has received so far.
    ///
    /// End point: `POST sys/unseal` with `reset`.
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
        self.give_share(json!({ "reset": true })).await
    }

    /// A share that comes twice counts once.
    async fn give_share(self, body: Value) -> Result<SealStatus> {
        let call = Call::post("sys/unseal", Replay::Harmless, body, Answer::document)?;
        self.at_one_node()?.run(call.of_cluster().unauthenticated()).await
    }

    /// Seals one node. It serves no secrets until it is unsealed.
    ///
    /// End point: `POST sys/seal`.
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
        // A late one would close a node that was opened meanwhile.
        let call = Call::post("sys/seal", Replay::Unsafe, Value::Null, Answer::nothing)?;
        self.at_one_node()?.run(call.of_cluster()).await
    }

    /// Makes the leader step down, so that another one is elected. A standby forwards the request to the leader. A
    /// deposed leader that hasn't noticed answers as if it had stepped down.
    ///
    /// End point: `POST sys/step-down`.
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
        // A late one would depose another leader.
        self.run(Call::post("sys/step-down", Replay::Unsafe, Value::Null, Answer::nothing)?.of_cluster()).await
    }
}

/// The state of a node, as it reports it. See [`Sys::health`](crate::Sys::health).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// Whether the cluster was initialised.
    pub initialized: bool,
    /// Whether the node is sealed.
    pub sealed: bool,
    /// Whether the node is a standby. A leader that was deposed reports false until it notices.
    pub standby: bool,
    /// The version of the server.
    pub version: String,
    /// The name of the cluster; none while the node is sealed.
    pub cluster_name: Option<String>,
    /// The id of the cluster; none while the node is sealed.
    pub cluster_id: Option<String>,
    /// The node's clock, in seconds since the Unix epoch.
    pub server_time_utc: u64,
}

/// How far a node is from being unsealed. See [`Sys::seal_status`](crate::Sys::seal_status).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SealStatus {
    /// The kind of seal: `shamir`, or where the key is kept.
    #[serde(rename(deserialize = "type"))]
    pub kind: String,
    /// Whether the cluster was initialised.
    pub initialized: bool,
    /// Whether the node is sealed.
    pub sealed: bool,
    /// How many shares unseal it, or are its recovery key.
    #[serde(rename(deserialize = "t"))]
    pub threshold: u8,
    /// How many shares there are.
    #[serde(rename(deserialize = "n"))]
    pub shares: u8,
    /// Whether the node unseals itself with a key that is kept elsewhere (auto-unseal). The shares are those of the
    /// recovery key then, which unseals nothing.
    #[serde(default)]
    pub recovery_seal: bool,
    /// How many shares it was given since it was sealed.
    pub progress: u8,
    /// The version of the server.
    pub version: String,
    /// The storage, such as `raft`.
    pub storage_type: String,
    /// The name of the cluster; none while the node is sealed.
    pub cluster_name: Option<String>,
    /// The id of the cluster; none while the node is sealed.
    pub cluster_id: Option<String>,
    /// The kind of seal that protects the recovery key; none without auto-unseal.
    pub recovery_seal_type: Option<String>,
    /// Whether the node waits for the shares that move the cluster to another kind of seal.
    #[serde(default)]
    pub migration: bool,
}

/// Who leads, as a node believes. See [`Sys::leader`](crate::Sys::leader).
// OpenBao leaves out what is empty, and up to 2.6 also what is false.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Leader {
    /// Whether there are several nodes.
    pub ha_enabled: bool,
    /// Whether the node that answered is the leader.
    #[serde(default)]
    pub is_self: bool,
    /// The leader's address for clients; empty while there is none.
    #[serde(default)]
    pub leader_address: String,
    /// The leader's address for the other nodes; empty while there is none.
    #[serde(default)]
    pub leader_cluster_address: String,
    /// Since when the node that answered has been leading: RFC 3339.
    pub active_time: Option<String>,
    /// The newest entry of the Raft log that the node knows to be committed.
    #[serde(default)]
    pub raft_committed_index: u64,
    /// The newest entry that it has applied.
    #[serde(default)]
    pub raft_applied_index: u64,
}

/// One unsealed node, as the leader sees it. See [`Sys::ha_status`](crate::Sys::ha_status).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HaNode {
    /// The name of its machine.
    pub hostname: String,
    /// Its address for clients.
    pub api_address: String,
    /// Its address for the other nodes.
    pub cluster_address: String,
    /// Whether it is the leader.
    pub active_node: bool,
    /// When it was last heard of: RFC 3339; none for the leader.
    pub last_echo: Option<String>,
    /// The version of its server.
    pub version: String,
}

/// A version that the cluster ran. See [`Sys::version_history`](crate::Sys::version_history).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InstalledVersion {
    /// The version.
    pub version: String,
    /// When it was first run: RFC 3339.
    pub installed: String,
    /// The version before it; none for the first.
    pub previous: Option<String>,
}

/// The keys of a new cluster. They are told once; without them the cluster is lost. See [`Sys::init`](crate::Sys::init).
#[derive(Deserialize)]
#[non_exhaustive]
pub struct Initialization {
    /// The shares of the unseal key, in base64, each for another person; none if the node unseals itself.
    #[serde(rename = "keys_base64")]
    pub shares: Vec<SecretValue>,
    /// The shares of the recovery key, if the node unseals itself.
    #[serde(rename = "recovery_keys_base64", default)]
    pub recovery_shares: Vec<SecretValue>,
    /// A token that may do everything.
    pub root_token: SecretValue,
}

impl fmt::Debug for Initialization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Initialization({} shares, [redacted])", self.shares.len() + self.recovery_shares.len())
    }
}
