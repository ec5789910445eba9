//! The ports of a cluster: chosen once, kept in `cluster.json`, and checked before anything is started on them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use crate::node::NodeId;
use crate::wait::Patience;
use crate::{Error, Result};

/// Blocks of ports begin here and are a hundred apart. All of them lie below the ports that systems hand out for
/// outgoing connections, so that none is taken by accident while the cluster is down.
const FIRST: u16 = 18_200;
const BLOCKS: u16 = 140;
const BLOCK: u16 = 100;

/// A node's ports are ten after those of the node before: 8210 and 8211, 8220 and 8221, ….
const STEP: u16 = 10;

/// A cluster's clients and members know its ports.
const KEPT: &str = "a cluster that is made keeps its ports until `down --delete-data`";

/// How long the ports of a process that is gone may stay taken: it leaves the list of processes a moment before them.
const CLOSES: Duration = Duration::from_secs(2);

/// The ports of a new cluster: the load balancer's, and two for each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ports {
    base: u16,
    nodes: u8,
}

impl Ports {
    /// The ports that count from `base`: the load balancer there, node N ten times N further.
    ///
    /// # Errors
    /// Where the last one would be over 65535, or the first one is 0.
    pub(crate) fn at(base: u16, nodes: u8) -> Result<Self> {
        let highest = u16::MAX - u16::from(nodes) * STEP - 1;
        if (1..=highest).contains(&base) {
            return Ok(Self { base, nodes });
        }
        Err(Error::usage(
            format!("{base} is no base for the ports of {nodes} nodes"),
            format!("choose 1 to {highest}, such as 8200"),
        ))
    }

    /// The load balancer's.
    pub(crate) fn base(&self) -> u16 {
        self.base
    }

    /// Each node's port for clients, and the one for other nodes.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (NodeId, (u16, u16))> {
        let base = self.base;
        (1..=self.nodes).filter_map(move |number| {
            let port = base + u16::from(number) * STEP;
            Some((NodeId::new(number).ok()?, (port, port + 1)))
        })
    }

    /// A block of ports that are all free now, and its last port, taken: while it is held, no cluster that begins at the
    /// same time gets the same block. Where it starts to look depends on the folder, so that they hardly meet.
    pub(crate) fn choose(folder: &Path, nodes: u8) -> Result<(Self, TcpListener)> {
        let mut hasher = DefaultHasher::new();
        folder.hash(&mut hasher);
        let start = u16::try_from(hasher.finish() % u64::from(BLOCKS)).unwrap_or(0);
        for turn in 0..BLOCKS {
            let base = FIRST + (start + turn) % BLOCKS * BLOCK;
            let Ok(taken) = TcpListener::bind((Ipv4Addr::LOCALHOST, base + BLOCK - 1)) else { continue };
            let ports = Self::at(base, nodes)?;
            if ports.all().all(|(port, _)| is_free(port)) {
                return Ok((ports, taken));
            }
        }
        Err(Error::new(
            format!("no block of free ports between {FIRST} and {}", FIRST + BLOCKS * BLOCK),
            "end what listens there, or choose ports with --port-base",
        ))
    }

    /// Every port, and who is to listen there.
    pub(crate) fn all(&self) -> impl Iterator<Item = (u16, String)> {
        let nodes = self
            .nodes()
            .flat_map(|(id, (port, cluster_port))| [(port, id.to_string()), (cluster_port, id.to_string())]);
        std::iter::once((self.base, "haproxy".to_owned())).chain(nodes)
    }
}

/// Two free ports for one more node of a cluster, beside those of the others.
pub(crate) fn beside(base: u16, id: NodeId) -> Result<(u16, u16)> {
    let first = base.saturating_add(u16::from(id.number()) * STEP);
    let pairs =
        (0..STEP / 2 - 1).filter_map(|turn| Some((first.checked_add(2 * turn)?, first.checked_add(2 * turn + 1)?)));
    pairs.into_iter().find(|(port, cluster_port)| is_free(*port) && is_free(*cluster_port)).ok_or_else(|| {
        let what = format!("no ports are free for {id}: it would listen on {first} or just after it");
        Error::new(what, format!("end what listens there (`lsof -i :{first}` names it), then run the command again"))
    })
}

/// Refuses a port that somebody else listens on.
pub(crate) async fn check(port: u16, who: &str) -> Result<()> {
    match used([port]).await.as_slice() {
        [] => match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(Error::new(
                format!("{who} may not listen on port {port}: {error}"),
                format!("choose a --port-base above 1023; {KEPT}"),
            )),
            _ => Ok(()),
        },
        _ => Err(Error::new(
            format!("port {port}, which {who} needs, is in use by another program"),
            format!("end that program (`lsof -i :{port}` names it), or choose another --port-base; {KEPT}"),
        )),
    }
}

/// Those of these ports that somebody listens on, also a moment later.
pub(crate) async fn used(ports: impl IntoIterator<Item = u16>) -> Vec<u16> {
    let patience = Patience::of(CLOSES);
    let mut used: Vec<u16> = ports.into_iter().collect();
    loop {
        used.retain(|port| is_used(*port));
        if used.is_empty() || !patience.wait().await {
            return used;
        }
    }
}

/// Whether somebody listens on a port.
pub(crate) fn is_used(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_count_from_the_base() {
        let ports = Ports::at(8200, 3).unwrap();
        assert_eq!(ports.all().map(|(port, _)| port).collect::<Vec<_>>(), [8200, 8210, 8211, 8220, 8221, 8230, 8231]);
    }

    #[test]
    fn a_base_without_room_is_refused() {
        assert!(Ports::at(0, 3).is_err());
        assert!(Ports::at(65_500, 5).is_err());
        assert!(Ports::at(65_484, 5).is_ok());
        let error = Ports::at(65_485, 5).unwrap_err().to_string();
        assert!(error.contains("65484"), "{error}");
    }

    #[tokio::test]
    async fn a_chosen_block_is_free_and_another_is_taken_where_it_is_not() {
        let folder = Path::new("/a/folder/for/this/test");
        let (first, reserved) = Ports::choose(folder, 3).unwrap();
        assert_ne!(Ports::choose(folder, 3).unwrap().0, first, "it is another's, though nobody listens yet");
        drop(reserved);
        let (id, (port, cluster_port)) = first.nodes().nth(1).unwrap();
        assert_eq!(beside(first.base(), id).unwrap(), (port, cluster_port));
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, cluster_port)).unwrap();
        assert_ne!(Ports::choose(folder, 3).unwrap().0, first);
        assert_eq!(beside(first.base(), id).unwrap(), (port + 2, port + 3));
        let error = check(cluster_port, "node-2").await.unwrap_err().to_string();
        assert!(error.contains("node-2") && error.contains("--port-base"), "{error}");
        assert_eq!(used(first.all().map(|(port, _)| port)).await, [cluster_port]);
        let closes = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            drop(taken);
        };
        let (checked, ()) = tokio::join!(check(cluster_port, "node-2"), closes);
        assert!(checked.is_ok(), "a port that is left a moment later is waited for");
    }

    #[test]
    fn every_block_stays_below_the_ephemeral_ports() {
        const { assert!(FIRST + BLOCKS * BLOCK + 99 < 32_768) };
    }
}
