//! The processes that share secrets: `secrets-api` replicas, and this process with a client of its own.

mod call;
mod library;
mod replica;

use std::collections::BTreeMap;

use baokit::{Builder, Client, Provider};
use ha_cluster::{Cluster, NodeId, Reach, Result};

pub(crate) use self::call::{Call, Op, Reply, Status};
use self::replica::Replica;

/// The value of the setting `consistency`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consistency {
    /// The default, so the setting is left out.
    Leader,
    Session,
}

/// The environment variables of a process.
#[derive(Clone)]
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Returns the variables for a client that logs in with the cluster's AppRole.
    pub(crate) fn new(cluster: &Cluster, urls: &[String], consistency: Consistency) -> Result<Self> {
        let all = cluster.environment(Reach::Nodes)?;
        let all = Self(all.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
        let all = all.with("OPENBAO_URL", &urls.join(","));
        Ok(if consistency == Consistency::Session { all.with("OPENBAO_CONSISTENCY", "session") } else { all })
    }

    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.0.insert(name.to_owned(), value.to_owned());
        self
    }

    pub(crate) fn builder(&self) -> Builder {
        Builder::from_lookup(Provider::OpenBao, |name| self.0.get(name).cloned())
    }
}

/// Returns the node addresses with the leader last, so that a client has to find it.
pub(crate) fn standbys_first(cluster: &Cluster, leader: NodeId) -> Vec<String> {
    let mut nodes: Vec<_> = cluster.nodes().collect();
    nodes.sort_by_key(|(id, _)| *id == leader);
    nodes.into_iter().map(|(_, url)| url).collect()
}

/// The counters of a process's client that show whether a call may have been affected by a fault.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) fallback_reads: u64,
    pub(crate) failovers: u64,
}

/// A process that executes calls with its own baokit client.
pub(crate) enum Process {
    Replica(Box<Replica>),
    Library(Client),
}

impl Process {
    /// Starts a `secrets-api` process, which is killed when the result is dropped.
    pub(crate) async fn replica(cluster: &Cluster, variables: &Variables) -> Result<Self> {
        Ok(Self::Replica(Box::new(Replica::start(cluster, variables).await?)))
    }

    /// Creates a client in this process.
    pub(crate) fn library(variables: &Variables) -> Result<Self> {
        Ok(Self::Library(variables.builder().build()?))
    }

    pub(crate) fn is_replica(&self) -> bool {
        matches!(self, Self::Replica(_))
    }

    /// Executes a call.
    ///
    /// # Errors
    /// Fails if a replica doesn't respond properly. The call's own error is part of the reply.
    pub(crate) async fn call(&self, call: &Call) -> Result<Reply> {
        match self {
            Self::Replica(replica) => replica.call(call).await,
            Self::Library(client) => {
                Ok(library::call(client, call).await.unwrap_or_else(|error| Reply::failed(error.code().as_str())))
            }
        }
    }

    pub(crate) async fn counters(&self) -> Result<Counters> {
        match self {
            Self::Replica(replica) => replica.counters().await,
            Self::Library(client) => {
                let stats = client.stats();
                Ok(Counters { fallback_reads: stats.fallback_reads, failovers: stats.failovers })
            }
        }
    }

    /// Returns `true` if any of its reads fell back to a standby.
    pub(crate) async fn fell_back(&self) -> Result<bool> {
        Ok(self.counters().await?.fallback_reads > 0)
    }
}
