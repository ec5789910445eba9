//! Requests without a token that tell the client how to reach the leader.

use serde::Deserialize;

use super::{Call, Replay, ServerResponse};
use crate::http::Method;

/// The fields of `sys/health` that describe a node's role.
#[derive(Debug, Deserialize)]
pub(crate) struct NodeStatus {
    sealed: bool,
    standby: bool,
    #[serde(default)]
    replication_performance_mode: String,
    #[serde(default)]
    version: String,
    /// Only Vault has this field.
    enterprise: Option<bool>,
}

impl NodeStatus {
    pub fn is_sealed(&self) -> bool {
        self.sealed
    }

    pub fn leads(&self) -> bool {
        !self.sealed && !self.standby
    }

    /// Returns `false` if the cluster has no standbys that serve reads. OpenBao 2.5 and later report the mode `primary`
    /// if their storage supports high availability.
    pub fn standbys_serve(&self) -> bool {
        self.replication_performance_mode != "disabled"
    }

    /// Returns `true` for a standby, and for Vault and OpenBao before 2.5, whose mode says nothing about their storage.
    pub fn may_have_standbys(&self) -> bool {
        self.standby || self.enterprise.is_some() || self.version().is_some_and(|version| version < [2, 5, 0])
    }

    /// Returns OpenBao's version, or `None` for Vault.
    pub fn version(&self) -> Option<[u32; 3]> {
        let mut numbers = self.version.split(['.', '-', '+']).map_while(|number| number.parse().ok());
        Some([numbers.next()?, numbers.next()?, numbers.next()?]).filter(|_| self.enterprise.is_none())
    }
}

/// `GET sys/health`, which is sent once, to a given node. Every OpenBao node returns 200 for it.
pub(crate) fn for_node() -> Call<NodeStatus> {
    let target = "/v1/sys/health?standbyok=true&sealedcode=200&uninitcode=200".to_owned();
    Call::new(Method::Get, target, Replay::Harmless, ServerResponse::document).for_node_status()
}

/// Like [`for_node`], but with the failover and retries of a read.
pub(crate) fn for_any_node() -> Call<NodeStatus> {
    for_node().with(|spec| spec.is_node_status = false)
}

/// `GET sys/internal/ui/mounts`. Unlike the status endpoints, its response has the cluster index.
pub(crate) fn with_index() -> Call<()> {
    let target = "/v1/sys/internal/ui/mounts".to_owned();
    Call::new(Method::Get, target, Replay::Harmless, ServerResponse::nothing).without_namespace().unauthenticated()
}
