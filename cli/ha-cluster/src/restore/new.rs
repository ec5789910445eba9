//! Creates a new cluster from a snapshot after all nodes were lost. It reuses the old CA, keys and ports, so that
//! existing clients keep working.
//!
//! A snapshot can only be restored into a running cluster. The first node therefore starts alone and empty, on a port
//! that no client knows, and receives the snapshot. A normal `up` then joins the other nodes to it.
//!
//! Until the first node has the snapshot, all files are in a staging folder next to the cluster's. An interrupted
//! restore thus leaves no empty cluster behind and can be run again.

use std::fmt;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use baokit::Client;
use zeroize::Zeroizing;

use super::replace::{sealed, send};
use super::{OldKeys, report, up};
use crate::cluster::Cluster;
use crate::folder::{Folder, reject_foreign};
use crate::node::NodeId;
use crate::ports::{self, Ports};
use crate::process::ProcessState;
use crate::server;
use crate::snapshot::{Snapshot, leader};
use crate::state::State;
use crate::up::{Options, Step};
use crate::wait::Poller;
use crate::{Error, Result, balancer, config, files, nodes, pki};

#[derive(Debug)]
pub(super) struct New {
    folder: PathBuf,
    /// The folder in which the cluster is built before it is moved to `folder`.
    staging: PathBuf,
    /// Whether an interrupted restore left a cluster in `staging`.
    is_interrupted: bool,
    state: State,
    old: OldKeys,
    /// Whether the old CA is available, so that clients can keep their CA file.
    has_ca: bool,
}

impl New {
    pub(super) async fn prepare(folder: &Path, snapshot: &Snapshot, old: OldKeys, options: &Options) -> Result<Self> {
        reject_foreign(folder)?;
        let server = server::find(options.version.as_deref(), None).await?;
        balancer::find()?;
        let members = old_ports(snapshot);
        let base = members.iter().flatten().map(|(id, port)| port.saturating_sub(u16::from(id.number()) * 10)).min();
        let Some(base) = options.port_base.or(base) else {
            let next = "choose the ports with --port-base";
            return Err(Error::new("the snapshot is from a cluster that ha-cluster didn't create", next));
        };
        let count = u8::try_from(snapshot.members().len()).unwrap_or(3);
        let name = options.name.clone().unwrap_or_else(|| "default".to_owned());
        let mut state = State::new(name, server.version, server.program, Ports::at(base, count)?);
        if let (Some(members), None) = (members, options.port_base) {
            // Use the snapshot's node IDs and ports, which differ from the defaults if nodes were added or replaced.
            for (node, (id, port)) in state.nodes.iter_mut().zip(members) {
                (node.id, node.port, node.cluster_port) = (id, port, port + 1);
            }
        }
        let staging = staging(folder)?;
        let interrupted = Cluster::open(&staging).ok();
        check_ports(&state, interrupted.as_ref()).await?;
        let has = |name| old.folder.join(name).exists();
        if has("ca.crt") != has("ca.key") {
            return Err(Error::new(
                format!("{} has only one of ca.crt and ca.key", old.folder.display()),
                "add the missing file: clients trust only this CA",
            ));
        }
        let (is_interrupted, has_ca) = (interrupted.is_some(), has("ca.crt"));
        Ok(Self { folder: folder.to_owned(), staging, is_interrupted, state, has_ca, old })
    }

    pub(super) async fn run(self, snapshot: &Snapshot, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        if let Ok(interrupted) = Cluster::open(&self.staging) {
            interrupted.down(true).await?;
            check_ports(&self.state, None).await?;
        }
        let target = Folder::create(&self.folder)?;
        let lock = target.lock().await?;
        if target.load()?.is_some() {
            let what = format!("another command has just created a cluster in {}", target.path().display());
            return Err(Error::new(what, "run the command again to restore the snapshot into that one"));
        }
        let folder = Folder::create(&self.staging)?;
        let locks = (lock, folder.lock().await?);
        folder.save(&self.state)?;
        let cluster = Cluster::new(folder, self.state);
        let done = restore_first(&cluster, snapshot, &self.old, progress).await;
        let done = done.and(target.delete()).and_then(|_| {
            let moved = fs::rename(cluster.path(), target.path());
            moved.map_err(|error| Error::file("move the new cluster to", target.path(), &error))
        });
        drop(locks);
        if let Err(error) = done {
            // Ignore cleanup errors: the original error matters more.
            drop(cluster.down(true).await);
            return Err(error.during("no cluster was created"));
        }
        up(&self.folder, progress).await
    }
}

/// Checks that the new cluster's ports are free, except those that stopping the `interrupted` restore will release.
async fn check_ports(state: &State, interrupted: Option<&Cluster>) -> Result<()> {
    let mut held = Vec::new();
    if let Some(cluster) = interrupted {
        for node in &cluster.state().nodes {
            // Its API listens on a temporary port.
            if cluster.process_state(node.id)? != ProcessState::Down {
                held.push(node.cluster_port);
            }
        }
    }
    ports::check(state.balancer_port, "haproxy").await?;
    for node in &state.nodes {
        for port in [node.port, node.cluster_port].into_iter().filter(|port| !held.contains(port)) {
            ports::check(port, &node.id.to_string()).await?;
        }
    }
    Ok(())
}

/// Returns the staging folder, `.NAME.restoring`. It can't collide with a cluster, whose name never starts with a dot.
fn staging(folder: &Path) -> Result<PathBuf> {
    let path = folder.canonicalize().or_else(|_| std::path::absolute(folder));
    let path = path.map_err(|error| Error::file("open the folder", folder, &error))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok(path.with_file_name(format!(".{name}.restoring")))
}

/// Returns the nodes in the snapshot and their API ports, if `ha-cluster` created the source cluster.
fn old_ports(snapshot: &Snapshot) -> Option<Vec<(NodeId, u16)>> {
    let members = snapshot.members().iter().map(|member| {
        let cluster_port: u16 = member.address.strip_prefix("127.0.0.1:")?.parse().ok()?;
        Some((member.id.parse().ok()?, cluster_port.checked_sub(1)?))
    });
    let mut members = members.collect::<Option<Vec<_>>>()?;
    members.sort();
    Some(members)
}

/// Copies the old keys, CA and client credential, restores the snapshot into the first node alone, and stops that node.
async fn restore_first(
    cluster: &Cluster,
    snapshot: &Snapshot,
    old: &OldKeys,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<()> {
    let folder = cluster.folder();
    files::replace(&folder.keys(), old.text.as_bytes())?;
    for file in [folder.ca_key(), folder.ca(), folder.credentials()] {
        let name = file.file_name().unwrap_or_default();
        if let Some(text) = files::read(&old.folder.join(name))?.map(Zeroizing::new) {
            files::replace(&file, text.as_bytes())?;
        }
    }

    let mut state = cluster.state().clone();
    state.nodes.truncate(1);
    let Some(node) = state.nodes.first_mut() else {
        return Err(Error::new("the snapshot lists no nodes", "choose another snapshot"));
    };
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    node.port = free.map_err(|error| Error::new(format!("no port is free: {error}"), "stop other processes"))?.port();
    let node = node.clone();
    let alone = Cluster::new(folder.clone(), state);
    folder.create_node(node.id)?;
    pki::ensure(folder, cluster.name(), std::iter::once(node.id))?;
    files::write_if_changed(&folder.node(node.id).config(), &config::node(folder, alone.state(), &node))?;
    nodes::ensure_running(&alone, node.id).await?;
    nodes::wait_for_response(&alone, node.id).await?;

    let opener = alone.unseal_client(node.id)?;
    let initialization = opener.sys().init(1, 1).await?;
    for share in &initialization.shares {
        opener.sys().unseal(share.clone()).await?;
    }
    let client = Client::builder()
        .url(node.url())
        .ca_pem(alone.ca_pem()?)
        .token(initialization.root_token.expose_str()?)
        .build()?;
    let poller = Poller::new(nodes::ELECTION_TIMEOUT);
    while let Err(error) = leader(&client).await {
        if !poller.wait().await {
            return Err(error);
        }
    }
    let sent = send(&client, snapshot, true).await?;
    sealed(&client, &sent).await?;
    report(progress, "restore", format!("{} has the snapshot, and will replicate it to the other nodes", node.id));
    // `up` restarts the node on its real port and unseals it with the old keys.
    alone.service(node.id)?.ensure_down().await
}

/// Formats the plan.
impl fmt::Display for New {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (folder, version, port) = (self.folder.display(), self.state.version(), self.state.balancer_port);
        let count = self.state.nodes.len();
        if self.is_interrupted {
            writeln!(f, "  0. stop and remove {}, which an interrupted restore left", self.staging.display())?;
        }
        writeln!(f, "  1. create a new cluster in {folder}: OpenBao {version}, ports from {port}")?;
        writeln!(f, "  2. restore the snapshot into its first node, and unseal it with the old keys")?;
        writeln!(f, "  3. join the other nodes: {count} in total, ready after about 30 s")?;
        if !self.has_ca {
            writeln!(f, "  {} has no ca.crt and ca.key: clients need the new ca.crt", self.old.folder.display())?;
        }
        Ok(())
    }
}
