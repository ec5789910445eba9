//! A cluster's ports. They are chosen once, stored in `cluster.json`, and checked before a process is started.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use crate::node::NodeId;
use crate::wait::Poller;
use crate::{Error, Result};

/// The first port of the first block. All blocks are below the ephemeral port range, so that an outgoing connection
/// can't take a port while the cluster is down.
const FIRST: u16 = 18_200;
const BLOCKS: u16 = 140;
const BLOCK: u16 = 100;

/// The offset between the ports of consecutive nodes: 8210 and 8211, 8220 and 8221, ….
const STEP: u16 = 10;

/// Advice for port errors. A cluster's ports can't change, because its clients and members depend on them.
const PORTS_ARE_FIXED: &str = "an existing cluster keeps its ports until `down --delete-data`";

/// How long to wait for the ports of an exited process, which are released shortly after it leaves the process list.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The ports of a new cluster: the load balancer's, and two for each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ports {
    base: u16,
    nodes: u8,
}

impl Ports {
    /// Assigns `base` to the load balancer and `base + 10 * N` to node N.
    ///
    /// # Errors
    /// Fails if `base` is 0 or the last port would exceed 65535.
    pub(crate) fn at(base: u16, nodes: u8) -> Result<Self> {
        let highest = u16::MAX - u16::from(nodes) * STEP - 1;
        if (1..=highest).contains(&base) {
            return Ok(Self { base, nodes });
        }
        Err(Error::usage(
            format!("{base} is not a valid port base for {nodes} nodes"),
            format!("choose 1 to {highest}, such as 8200"),
        ))
    }

    /// Returns the load balancer's port.
    pub(crate) fn base(&self) -> u16 {
        self.base
    }

    /// Returns each node's API port and cluster port.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (NodeId, (u16, u16))> {
        let base = self.base;
        (1..=self.nodes).filter_map(move |number| {
            let port = base + u16::from(number) * STEP;
            Some((NodeId::new(number).ok()?, (port, port + 1)))
        })
    }

    /// Finds a free block of ports. The returned listener holds the block's last port, which keeps a cluster that
    /// starts concurrently from choosing the same block. The search starts at a hash of `folder` to make collisions
    /// rare.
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
            "free some of those ports, or choose others with --port-base",
        ))
    }

    /// Returns each port with the name of the process that uses it.
    pub(crate) fn all(&self) -> impl Iterator<Item = (u16, String)> {
        let nodes = self
            .nodes()
            .flat_map(|(id, (port, cluster_port))| [(port, id.to_string()), (cluster_port, id.to_string())]);
        std::iter::once((self.base, "haproxy".to_owned())).chain(nodes)
    }
}

/// Finds two free ports for a new node, next to those of the existing nodes.
pub(crate) fn next_free(base: u16, id: NodeId) -> Result<(u16, u16)> {
    let first = base.saturating_add(u16::from(id.number()) * STEP);
    let pairs =
        (0..STEP / 2 - 1).filter_map(|turn| Some((first.checked_add(2 * turn)?, first.checked_add(2 * turn + 1)?)));
    pairs.into_iter().find(|(port, cluster_port)| is_free(*port) && is_free(*cluster_port)).ok_or_else(|| {
        let what = format!("no ports are free for {id} at or just after {first}");
        Error::new(
            what,
            format!("stop the process that uses them (see `lsof -i :{first}`), then run the command again"),
        )
    })
}

/// Fails if another process is listening on `port`, or binding it is not permitted.
pub(crate) async fn check(port: u16, owner: &str) -> Result<()> {
    match used([port]).await.as_slice() {
        [] => match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(Error::new(
                format!("{owner} may not listen on port {port}: {error}"),
                format!("choose a --port-base above 1023; {PORTS_ARE_FIXED}"),
            )),
            _ => Ok(()),
        },
        _ => Err(Error::new(
            format!("port {port}, which {owner} needs, is in use by another process"),
            format!("stop that process (see `lsof -i :{port}`), or choose another --port-base; {PORTS_ARE_FIXED}"),
        )),
    }
}

/// Returns the ports that are still in use after a short grace period.
pub(crate) async fn used(ports: impl IntoIterator<Item = u16>) -> Vec<u16> {
    let poller = Poller::new(RELEASE_TIMEOUT);
    let mut used: Vec<u16> = ports.into_iter().collect();
    loop {
        used.retain(|port| is_used(*port));
        if used.is_empty() || !poller.wait().await {
            return used;
        }
    }
}

/// Returns `true` if a process is listening on `port`.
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
    fn ports_are_offset_from_base() {
        let ports = Ports::at(8200, 3).unwrap();
        assert_eq!(ports.all().map(|(port, _)| port).collect::<Vec<_>>(), [8200, 8210, 8211, 8220, 8221, 8230, 8231]);
    }

    #[test]
    fn out_of_range_base_is_rejected() {
        assert!(Ports::at(0, 3).is_err());
        assert!(Ports::at(65_500, 5).is_err());
        assert!(Ports::at(65_484, 5).is_ok());
        let error = Ports::at(65_485, 5).unwrap_err().to_string();
        assert!(error.contains("65484"), "{error}");
    }

    #[tokio::test]
    async fn choose_skips_reserved_and_used_blocks() {
        let folder = Path::new("/a/folder/for/this/test");
        let (first, reserved) = Ports::choose(folder, 3).unwrap();
        assert_ne!(Ports::choose(folder, 3).unwrap().0, first, "the block is reserved, although unused so far");
        drop(reserved);
        let (id, (port, cluster_port)) = first.nodes().nth(1).unwrap();
        assert_eq!(next_free(first.base(), id).unwrap(), (port, cluster_port));
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, cluster_port)).unwrap();
        assert_ne!(Ports::choose(folder, 3).unwrap().0, first);
        assert_eq!(next_free(first.base(), id).unwrap(), (port + 2, port + 3));
        let error = check(cluster_port, "node-2").await.unwrap_err().to_string();
        assert!(error.contains("node-2") && error.contains("--port-base"), "{error}");
        assert_eq!(used(first.all().map(|(port, _)| port)).await, [cluster_port]);
        let closes = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            drop(taken);
        };
        let (checked, ()) = tokio::join!(check(cluster_port, "node-2"), closes);
        assert!(checked.is_ok(), "the check waits for a port that is about to be released");
    }

    #[test]
    fn blocks_stay_below_ephemeral_ports() {
        const { assert!(FIRST + BLOCKS * BLOCK + 99 < 32_768) };
    }
}
