//! Relays the connections between the nodes, so that one node can be cut off without a firewall.
//!
//! A relay takes over each node's advertised cluster port. All nodes connect from 127.0.0.1, so it finds a connection's
//! source in Linux's `/proc`.

use std::fmt::Display;
use std::fs;

use ha_cluster::{Cluster, Error, NodeId, Result};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::repair;

/// The relays, which run until this is dropped.
pub(super) struct Peers {
    isolated: watch::Sender<Option<NodeId>>,
    _listeners: JoinSet<()>,
}

impl Peers {
    /// Restarts each node behind a relay. The cluster doesn't work without them afterwards.
    pub(super) async fn start(cluster: &Cluster) -> Result<Self> {
        fs::metadata(SOCKETS).map_err(|_| Error::new(format!("there is no {SOCKETS}"), "run it on Linux"))?;
        let (isolated, mut listeners) = (watch::Sender::new(None), JoinSet::new());
        for (node, url) in cluster.nodes() {
            let port: u16 = url.rsplit(':').next().unwrap_or_default().parse().map_err(failed)?;
            // Each node has ten ports and uses the first two.
            let (advertised, real) = (port + 1, port + 3);
            let file = cluster.path().join(node.to_string()).join("node.hcl");
            let address = |port| format!("cluster_address = \"127.0.0.1:{port}\"");
            let config = fs::read_to_string(&file).map_err(failed)?.replace(&address(advertised), &address(real));
            fs::write(&file, config).map_err(failed)?;
            cluster.kill(node).await?;
            // ha-cluster starts a node only if the advertised port is free.
            cluster.start(node).await?;
            let listener = TcpListener::bind(("127.0.0.1", advertised)).await.map_err(failed)?;
            listeners.spawn(listen(listener, cluster.clone(), node, real, isolated.subscribe()));
            repair(cluster).await?;
        }
        Ok(Self { isolated, _listeners: listeners })
    }

    /// Silently drops all traffic between `node` and its peers, or with `None` restores it.
    pub(super) fn cut_off(&self, node: Option<NodeId>) {
        self.isolated.send_replace(node);
    }
}

const SOCKETS: &str = "/proc/net/tcp";

async fn listen(
    listener: TcpListener,
    cluster: Cluster,
    node: NodeId,
    port: u16,
    isolated: watch::Receiver<Option<NodeId>>,
) {
    while let Ok((mut source, address)) = listener.accept().await {
        let (cluster, mut isolated) = (cluster.clone(), isolated.clone());
        tokio::spawn(async move {
            let owner = tokio::task::spawn_blocking(move || owner(&cluster, address.port())).await.ok().flatten();
            let is_cut = move |isolated: &Option<NodeId>| isolated.is_some_and(|it| it == node || Some(it) == owner);
            let Ok(mut target) = TcpStream::connect(("127.0.0.1", port)).await else { return };
            let _ = (source.set_nodelay(true), target.set_nodelay(true));
            tokio::select! {
                biased;
                _ = isolated.wait_for(is_cut) => {}
                _ = copy_bidirectional(&mut source, &mut target) => return,
            }
            // Keep both sockets open, as a network that drops packets does.
            let _ = isolated.wait_for(|isolated| !is_cut(isolated)).await;
        });
    }
}

/// Returns the node that has a connection from the local `port`.
fn owner(cluster: &Cluster, port: u16) -> Option<NodeId> {
    let (table, suffix) = (fs::read_to_string(SOCKETS).ok()?, format!(":{port:04X}"));
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let rows = rows.filter(|row| row.get(1).is_some_and(|local| local.ends_with(&suffix)));
    let sockets: Vec<_> = rows.filter_map(|row| Some(format!("socket:[{}]", row.get(9)?))).collect();
    let has_socket = |pid: &i32| {
        let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files
            .filter_map(|file| fs::read_link(file.path()).ok())
            .any(|link| sockets.iter().any(|it| link.as_os_str() == &**it))
    };
    cluster.nodes().map(|(id, _)| id).find(|id| cluster.process_ids(*id).is_ok_and(|pids| pids.iter().any(has_socket)))
}

fn failed(reason: impl Display) -> Error {
    Error::new(format!("could not relay the nodes' connections: {reason}"), "please report it")
}
