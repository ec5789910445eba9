//! The [`Cluster`] handle: opening a cluster, and its properties.

mod clients;
mod leader;
mod processes;

use std::fmt;
use std::path::{Path, PathBuf};

pub(crate) use self::clients::PROBE_TIMEOUT;
pub use self::clients::Reach;
use crate::folder::Folder;
use crate::node::NodeId;
use crate::state::{State, url};
use crate::status::Status;
use crate::up::{Options, Step};
use crate::{Error, Result, files, status, up};

/// A cluster stored in a folder. It runs in separate processes, so dropping this value doesn't stop it.
#[derive(Clone)]
pub struct Cluster {
    folder: Folder,
    state: State,
}

impl Cluster {
    /// Returns the folder for the cluster `name`, without creating it: `$XDG_STATE_HOME/baokit/ha-cluster/NAME`, with
    /// `$HOME/.local/state` as the fallback for `$XDG_STATE_HOME`.
    ///
    /// # Errors
    /// Fails if the name is not 1 to 64 letters, digits, `-`, `_` or `.`, if it starts with a dot, or if neither
    /// variable is set to an absolute path.
    pub fn folder_of(name: &str) -> Result<PathBuf> {
        Folder::of_name(name)
    }

    /// Opens the cluster in `folder`, whether or not it is running. Starts and changes nothing.
    ///
    /// # Errors
    /// Fails if the folder contains no cluster, or one from an incompatible version of ha-cluster.
    pub fn open(folder: impl AsRef<Path>) -> Result<Self> {
        let folder = Folder::existing(folder.as_ref())?;
        match folder.load()? {
            Some(state) => Ok(Self { folder, state }),
            None => Err(Error::new("the folder was removed while it was being opened", "run `up` again")),
        }
    }

    /// Brings up the cluster in `folder`: creates, starts, initialises and unseals whatever needs it, calling
    /// `progress` for each step. Takes about 15 s for a new cluster.
    ///
    /// This is idempotent, and resumes a run that was interrupted at any point.
    ///
    /// # Errors
    /// Fails if a step fails. The message names the node or file and what to do. Completed steps are not undone.
    pub async fn up(
        folder: impl AsRef<Path>,
        options: &Options,
        progress: &(dyn Fn(&Step<'_>) + Send + Sync),
    ) -> Result<Self> {
        up::up(folder.as_ref(), options, progress).await
    }

    pub(crate) fn new(folder: Folder, state: State) -> Self {
        Self { folder, state }
    }

    pub(crate) fn folder(&self) -> &Folder {
        &self.folder
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    pub(crate) fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// Returns the cluster's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.state.name
    }

    /// Returns the OpenBao version, such as `2.7.2`. During an upgrade, this is the oldest version of any node.
    #[must_use]
    pub fn version(&self) -> &str {
        self.state.version()
    }

    /// Returns the canonical path of the cluster's folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the ID and address of each node, sorted by ID.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, String)> {
        self.state.nodes.iter().map(|node| (node.id, node.url()))
    }

    /// Returns the node addresses, in the form `https://127.0.0.1:port`.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        self.nodes().map(|(_, url)| url).collect()
    }

    /// Returns the address of a node.
    ///
    /// # Errors
    /// Fails if the node doesn't exist.
    pub fn url(&self, id: NodeId) -> Result<String> {
        self.state.node(id).map(crate::state::Node::url)
    }

    /// Returns the address of the load balancer.
    #[must_use]
    pub fn balancer_url(&self) -> String {
        url(self.state.balancer_port)
    }

    /// Returns the path of the private CA's certificate.
    #[must_use]
    pub fn ca_file(&self) -> PathBuf {
        self.folder.ca()
    }

    /// Returns the private CA's certificate as PEM.
    ///
    /// # Errors
    /// Fails if `up` has not created it yet.
    pub fn ca_pem(&self) -> Result<String> {
        files::read(&self.folder.ca())?
            .ok_or_else(|| Error::new("the cluster has no certificates yet", "run `up` to create them"))
    }

    /// Returns the path of a node's log file.
    ///
    /// # Errors
    /// Fails if the node doesn't exist.
    pub fn log_file(&self, id: NodeId) -> Result<PathBuf> {
        Ok(self.folder.node(self.state.node(id)?.id).log())
    }

    /// Returns the path of the load balancer's log file.
    #[must_use]
    pub fn balancer_log_file(&self) -> PathBuf {
        self.folder.balancer_log()
    }

    /// Returns the status of the nodes and the load balancer. Completes within about 5 s, even if nodes are paused.
    ///
    /// # Errors
    /// Fails if the cluster's files are unusable. A cluster that is down is not an error.
    pub async fn status(&self) -> Result<Status> {
        status::look(self).await
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("name", &self.state.name).field("path", &self.path()).finish_non_exhaustive()
    }
}
