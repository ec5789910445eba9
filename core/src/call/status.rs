//! Requests without a token that tell the client how to reach the leader, and whether a node is alive.

use serde::Deserialize;

use super::{Call, RetrySafety, ServerResponse};
use crate::config::Origin;
use crate::http::{Header, Method, Request, Response};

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

    pub fn is_leader(&self) -> bool {
        !self.sealed && !self.standby
    }

    /// Returns `true` if the cluster may have standbys that serve reads, judging by `replication_performance_mode`.
    /// OpenBao 2.5 and later report `primary` there if their storage supports high availability.
    pub fn standbys_may_serve_reads(&self) -> bool {
        self.replication_performance_mode != "disabled"
    }

    /// Returns `true` if the cluster may have standbys even if `replication_performance_mode` is `disabled`. That is
    /// the case if this node is a standby itself. It also holds for Vault and for OpenBao before 2.5, where the mode
    /// doesn't show whether the storage supports high availability.
    pub fn may_have_standbys(&self) -> bool {
        self.standby || self.enterprise.is_some() || self.version().is_some_and(|version| version < [2, 5, 0])
    }

    /// Returns OpenBao's version, or `None` for Vault.
    pub fn version(&self) -> Option<[u32; 3]> {
        let mut numbers = self.version.split(['.', '-', '+']).map_while(|number| number.parse().ok());
        self.enterprise.is_none().then_some([numbers.next()?, numbers.next()?, numbers.next()?])
    }
}

/// The role of the node that responded to `sys/leader`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The leader, or a server without high availability.
    Active,
    Standby,
    /// A rate limit quota rejected the request. By default, `sys/leader` isn't exempt.
    Unknown,
}

/// What a node's response to `sys/leader` says about that node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeReport {
    pub role: Role,
    /// The node's position in the Raft log. `None` with any other storage.
    pub applied_index: Option<u64>,
}

impl NodeReport {
    /// Returns `None` if the node can't serve requests, or if the response isn't OpenBao's.
    pub fn parse(response: &Response) -> Option<Self> {
        #[derive(Deserialize)]
        struct Leader {
            ha_enabled: bool,
            #[serde(default)]
            is_self: bool,
            raft_applied_index: Option<u64>,
        }
        match response.status() {
            200 => {
                let Leader { ha_enabled, is_self, raft_applied_index } = response.deserialize()?;
                let role = if ha_enabled && !is_self { Role::Standby } else { Role::Active };
                Some(Self { role, applied_index: raft_applied_index.filter(|index| *index > 0) })
            }
            429 if response.body_contains("rate limit quota exceeded") => {
                Some(Self { role: Role::Unknown, applied_index: None })
            }
            _ => None,
        }
    }
}

/// `GET sys/leader`, which `node` must not forward. `headers` are those that the client adds to every request.
pub(crate) fn leader_request(node: Origin, headers: &[Header]) -> Request {
    let mut request = Request::new(Method::Get, node, "/v1/sys/leader")
        .with_header("x-vault-request", "true")
        .with_header("x-vault-inconsistent", "fail");
    request.headers.extend_from_slice(headers);
    request
}

/// `GET sys/health`, which is sent once, to a given node. Every OpenBao node returns 200 for it.
pub(crate) fn node_status_call() -> Call<NodeStatus> {
    let target = "/v1/sys/health?standbyok=true&sealedcode=200&uninitcode=200".to_owned();
    Call::new(Method::Get, target, RetrySafety::Harmless, ServerResponse::document).for_node_status()
}

/// Like [`node_status_call`], but with the failover and retries of a read.
pub(crate) fn any_node_status_call() -> Call<NodeStatus> {
    node_status_call().with(|spec| spec.is_node_status = false)
}

/// `GET sys/internal/ui/mounts`, sent only to get the `X-Vault-Index` header of its response. The status endpoints
/// don't return that header.
pub(crate) fn cluster_index_call() -> Call<()> {
    let target = "/v1/sys/internal/ui/mounts".to_owned();
    Call::new(Method::Get, target, RetrySafety::Harmless, ServerResponse::discard_body)
        .without_namespace()
        .unauthenticated()
}

/// `GET sys/internal/ui/mounts` in a namespace that doesn't exist. Returns `true` if the server serves it anyway, as
/// Vault Community does; OpenBao responds with 404.
///
/// It is a status query, so that a gateway's error for the unknown namespace doesn't count against a node.
pub(crate) fn unknown_namespace_call() -> Call<bool> {
    let target = "/v1/sys/internal/ui/mounts".to_owned();
    let call = Call::new(Method::Get, target, RetrySafety::Harmless, |spec, reply| {
        // A gateway's login page is a 200 too.
        let lists_mounts = || reply.parse(spec, |body| Some(body.has_path("/data/secret"))).unwrap_or(false);
        Ok(reply.response.status() == 200 && lists_mounts())
    });
    call.for_node_status().in_namespace(&"baokit-probe-no-such-namespace".into())
}
