//! Makes a new cluster of a snapshot after all nodes were lost. It gets the old authority, keys and ports, so clients go on.
//!
//! A snapshot can only be restored into a cluster that runs. So the first node starts alone and empty, on a port that no
//! client knows, and gets the snapshot. Then the ordinary `up` brings the others to it.
//!
//! Until the first node has the snapshot, all this is in a folder beside the cluster's. So a restore that was interrupted
//! can be run again: it left no cluster that lacks its content.

use std::fmt;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use baokit::Client;
use zeroize::Zeroizing;

use super::replace::{sealed, send};
use super::{OldKeys, say, up};
use crate::cluster::Cluster;
use crate::folder::{Folder, refuse_foreign};
use crate::node::NodeId;
use crate::ports::{self, Ports};
use crate::server;
use crate::snapshot::{Snapshot, leader};
use crate::state::State;
use crate::up::{Options, Step};
use crate::wait::Patience;
use crate::{Error, Result, balancer, config, files, nodes, pki};

#[derive(Debug)]
pub(super) struct New {
    folder: PathBuf,
    /// Where it is made.
    beside: PathBuf,
    state: State,
    old: OldKeys,
    /// Whether clients go on with the certificate that they have.
    has_authority: bool,
}

impl New {
    pub(super) async fn prepare(folder: &Path, snapshot: &Snapshot, old: OldKeys, options: &Options) -> Result<Self> {
        refuse_foreign(folder)?;
        let server = server::find(options.version.as_deref(), None).await?;
        balancer::find()?;
        let members = old_ports(snapshot);
        let base = members.iter().flatten().map(|(id, port)| port.saturating_sub(u16::from(id.number()) * 10)).min();
        let Some(base) = options.port_base.or(base) else {
            let next = "choose the ports with --port-base";
            return Err(Error::new("the snapshot is of a cluster that ha-cluster didn't make", next));
        };
        let count = u8::try_from(snapshot.members().len()).unwrap_or(3);
        let name = options.name.clone().unwrap_or_else(|| "default".to_owned());
        let mut state = State::new(name, server.version, server.program, Ports::at(base, count)?);
        if let (Some(members), None) = (members, options.port_base) {
            // Nodes that were added or replaced have other names and ports.
            for (node, (id, port)) in state.nodes.iter_mut().zip(members) {
                (node.id, node.port, node.cluster_port) = (id, port, port + 1);
            }
        }
        let beside = beside(folder)?;
        if let Ok(interrupted) = Cluster::open(&beside) {
            interrupted.down(true).await?;
        }
        ports::check(state.balancer_port, "haproxy").await?;
        for node in &state.nodes {
            node.check_ports().await?;
        }
        let has = |name| old.folder.join(name).exists();
        if has("ca.crt") != has("ca.key") {
            return Err(Error::new(
                format!("{} has only one of ca.crt and ca.key", old.folder.display()),
                "put the other one there, too: clients trust this authority alone",
            ));
        }
        Ok(Self { folder: folder.to_owned(), beside, state, has_authority: has("ca.crt"), old })
    }

    pub(super) async fn run(self, snapshot: &Snapshot, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let place = Folder::make(&self.folder)?;
        let lock = place.lock().await?;
        if place.load()?.is_some() {
            let what = format!("a cluster was made in {} meanwhile", place.path().display());
            return Err(Error::new(what, "run the command again to restore the snapshot into that one"));
        }
        let folder = Folder::make(&self.beside)?;
        let locks = (lock, folder.lock().await?);
        folder.save(&self.state)?;
        let cluster = Cluster::new(folder, self.state);
        let done = restore_first(&cluster, snapshot, &self.old, progress).await;
        let done = done.and(place.delete()).and_then(|_| {
            let moved = fs::rename(cluster.path(), place.path());
            moved.map_err(|error| Error::file("move the new cluster to", place.path(), &error))
        });
        drop(locks);
        if let Err(error) = done {
            // What it says is less important than why it was needed.
            drop(cluster.down(true).await);
            return Err(error.during("no cluster was made"));
        }
        up(&self.folder, progress).await
    }
}

/// `.NAME.restoring` in the same folder. No cluster has a name that begins with a dot.
fn beside(folder: &Path) -> Result<PathBuf> {
    let path = folder.canonicalize().or_else(|_| std::path::absolute(folder));
    let path = path.map_err(|error| Error::file("open the folder", folder, &error))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok(path.with_file_name(format!(".{name}.restoring")))
}

/// The nodes of the snapshot's cluster and their ports for clients, if `ha-cluster` made it.
fn old_ports(snapshot: &Snapshot) -> Option<Vec<(NodeId, u16)>> {
    let members = snapshot.members().iter().map(|member| {
        let cluster_port: u16 = member.address.strip_prefix("127.0.0.1:")?.parse().ok()?;
        Some((member.id.parse().ok()?, cluster_port.checked_sub(1)?))
    });
    let mut members = members.collect::<Option<Vec<_>>>()?;
    members.sort();
    Some(members)
}

/// Starts the first node alone, and gives it the snapshot.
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
        return Err(Error::new("the snapshot names no nodes", "choose another snapshot"));
    };
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    node.port = free.map_err(|error| Error::new(format!("no port is free: {error}"), "end other programs"))?.port();
    let node = node.clone();
    let alone = Cluster::new(folder.clone(), state);
    folder.make_node(node.id)?;
    pki::ensure(folder, cluster.name(), std::iter::once(node.id))?;
    files::bring_to(&folder.node(node.id).config(), &config::node(folder, alone.state(), &node))?;
    nodes::ensure_running(&alone, node.id).await?;
    nodes::answers(&alone, node.id).await?;

    let opener = alone.opener(node.id)?;
    let made = opener.sys().init(1, 1).await?;
    for share in &made.shares {
        opener.sys().unseal(share.clone()).await?;
    }
    let client =
        Client::builder().url(node.url()).ca_pem(alone.ca_pem()?).token(made.root_token.expose_str()?).build()?;
    let patience = Patience::of(nodes::ELECTS);
    while let Err(error) = leader(&client).await {
        if !patience.wait().await {
            return Err(error);
        }
    }
    let sent = send(&client, snapshot, true).await?;
    sealed(&client, &sent).await?;
    say(progress, "restore", format!("{} has the snapshot; the others get it from there", node.id));
    // `up` starts it again, on the port that clients know, and unseals it with the old keys.
    alone.service(node.id)?.ensure_down().await
}

/// The plan.
impl fmt::Display for New {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (folder, version, port) = (self.folder.display(), self.state.version(), self.state.balancer_port);
        let count = self.state.nodes.len();
        writeln!(f, "  1. make a new cluster in {folder}: OpenBao {version}, ports from {port}")?;
        writeln!(f, "  2. restore the snapshot into its first node, and unseal it with the old keys")?;
        writeln!(f, "  3. let the other nodes join: {count} in all, ready after about 30 s")?;
        if !self.has_authority {
            writeln!(f, "  {} has no ca.crt and ca.key: clients need the new ca.crt", self.old.folder.display())?;
        }
        Ok(())
    }
}
