//! Administrative operations: node status, unsealing, mounts, policies and AppRole.
//!
//! Each operation is one method, which defines the endpoint, the request body, and whether a retry is safe.
//!
//! Requests go to any of the client's nodes, like reads and writes, unless [`Sys::at`] selects one. If the client has
//! several nodes, a node-specific operation such as unsealing requires a selected node. Requests to a selected node
//! don't fail over or follow redirects.

mod app_role;
mod cluster;
mod handle;
mod keys;
mod leases;
mod mounts;
mod namespaces;
mod policies;
mod raft;
mod tokens;
mod wrapping;

use std::fmt;

use serde::{Deserialize, Deserializer};

use super::{Client, Operation};
use crate::call::Call;
use crate::config::Origin;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::session::nodes::NodeId;
use crate::uri::path::ApiPath;

pub use app_role::{AppRole, Role, SecretId, SecretIdInfo};
pub use cluster::{HaNode, Health, Initialization, InstalledVersion, Leader, SealStatus};
pub use handle::SysHandle;
pub use keys::{EncryptionKey, Rekey};
pub use leases::{Lease, LeaseInfo, Reply};
pub use mounts::{AuditDevice, Mount, MountConfig};
pub(super) use raft::verify_download;
pub use raft::{
    AutopilotConfiguration, AutopilotServer, AutopilotState, Join, Raft, RaftConfiguration, RaftServer, SnapshotInfo,
    SnapshotVerifier,
};
pub use tokens::Token;
pub use wrapping::{Wrapped, WrappingInfo};

/// Administrative operations, returned by [`Client::sys`].
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let sys = client.sys(); // any node; sys.at(url) selects one
/// assert!(sys.mounts().await?.contains_key("secret/"));
/// # Ok(())
/// # });
/// ```
pub struct Sys<'a, H> {
    client: &'a Client<H>,
    node: Option<NodeId>,
}

impl<H> Clone for Sys<'_, H> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<H> Copy for Sys<'_, H> {}

impl<H> fmt::Debug for Sys<'_, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sys").field("node", &self.node).finish_non_exhaustive()
    }
}

impl<H: Host> Client<H> {
    /// Returns the administrative operations: node status, unsealing, Raft, mounts, policies and AppRole.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// for node in client.settings().nodes() {
    ///     let health = client.sys().at(node.as_str())?.health().await?;
    ///     println!("{node}: version {}, sealed: {}", health.version, health.sealed);
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub fn sys(&self) -> Sys<'_, H> {
        Sys { client: self, node: None }
    }
}

impl<'a, H: Host> Sys<'a, H> {
    /// Restricts the operations to `node` (`https://host:port`). It must be one of the client's nodes, so that tokens
    /// and unseal keys are never sent to an unknown host.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// for node in client.settings().nodes() {
    ///     let health = client.sys().at(node.as_str())?.health().await?;
    ///     println!("{node}: sealed: {}", health.sealed);
    /// }
    /// assert!(client.sys().at("https://stranger.example").is_err());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::InvalidNode`] if the client has no such node.
    pub fn at(self, node: &str) -> Result<Self> {
        let origin = Origin::parse(node).map_err(|_| self.invalid_node_error("it isn't the address of a node"))?;
        let Some(node) = self.client.shared.with(|session| session.nodes.find(&origin)) else {
            return Err(self.invalid_node_error("the client has no such node").about(origin.as_str().to_owned()));
        };
        Ok(Self { node: Some(node), ..self })
    }

    fn invalid_node_error(self, reason: &'static str) -> Error {
        Error::new(Code::InvalidNode).about("sys().at").because(reason)
    }

    /// Runs a call. Status calls and calls to a selected node skip the concurrency limit. Otherwise, operations that
    /// wait for a sealed node could hold all slots and block the call that unseals it.
    pub(super) async fn run<T>(self, call: Call<T>) -> Result<T> {
        let skips_limit = call.spec.is_node_status || self.node.is_some();
        let operation = if skips_limit { self.client.begin_without_slot() } else { self.client.begin() };
        Operation { node: self.node, ..operation }.run(call).await
    }

    /// Runs the operation `name`, which consists of one call.
    async fn run_traced<T>(self, name: &'static str, call: Call<T>) -> Result<T> {
        self.client.span(name, "").run(self.run(call)).await
    }

    /// Makes sure that one node is selected. Without a selection, it picks the client's only node, or fails if the
    /// client has several.
    fn require_single_node(self) -> Result<Self> {
        match (self.node, self.client.settings.nodes()) {
            (Some(_), _) => Ok(self),
            (None, [only]) => self.at(only.as_str()),
            (None, nodes) => {
                let reason = format!("this call is for one node, and the client has {}", nodes.len());
                Err(Error::new(Code::InvalidNode).because(reason))
            }
        }
    }

    /// Returns the Raft operations: members, autopilot and snapshots.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"config":{"servers":[]}}}"#);
    /// let raft = client.sys().raft();
    /// println!("{} members", raft.configuration().await?.servers.len());
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn raft(self) -> Raft<'a, H> {
        Raft(self)
    }

    /// Returns the AppRole operations for `mount` below `auth/`. OpenBao's default mount is `approle`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use baokit::sys::{MountConfig, Role};
    ///
    /// client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
    /// let app_role = client.sys().app_role("approle")?;
    /// app_role.put_role("app", &Role::new(["default"])).await?;
    /// let (role_id, secret_id) = (app_role.role_id("app").await?, app_role.secret_id("app").await?);
    /// # let _ = (role_id, secret_id);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::IllegalSegment`].
    pub fn app_role(self, mount: &str) -> Result<AppRole<'a, H>> {
        Ok(AppRole { sys: self, mount: ApiPath::parse(mount)? })
    }
}

/// Deserializes null as an empty value, because Go encodes nil maps and slices as null.
fn null_as_empty<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
