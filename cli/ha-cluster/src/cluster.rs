//! The [`Cluster`] handle: cluster properties, clients, and fault injection for tests.

use std::cmp::Reverse;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use baokit::{Builder, Client, SecretValue};
use tokio::task::JoinSet;

use crate::access::{Credentials, MOUNT};
use crate::environment::Environment;
use crate::folder::Folder;
use crate::keys::{Keys, is_token_rejected, root_token_error};
use crate::node::NodeId;
use crate::process::{ProcessState, Service};
use crate::state::{State, url};
use crate::status::Status;
use crate::up::{Options, Step};
use crate::wait::Poller;
use crate::{Error, Result, files, nodes, ports, status, up};

/// The timeout for one probe of a node. A paused node accepts connections but never responds.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for one unseal request. The request with the last key share is slow, because it opens the storage.
const UNSEAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long processes may take to exit after SIGTERM.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a leader may take to step down. An election takes up to 20 s.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// A cluster stored in a folder. It runs in separate processes, so dropping this value doesn't stop it.
#[derive(Clone)]
pub struct Cluster {
    folder: Folder,
    state: State,
}

/// How a client connects to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Through the load balancer, as in production. A cluster without one gives the nodes instead.
    Balancer,
    /// Directly to the nodes.
    Nodes,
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

    /// Returns the CA file's path, or fails if it is missing. Long-lived clients need the path to follow a CA rotation.
    fn existing_ca(&self) -> Result<String> {
        self.ca_pem().map(|_| self.ca_file().display().to_string())
    }

    /// Returns the AppRole credential for clients.
    ///
    /// # Errors
    /// Fails if `up` has not created it yet.
    pub fn credentials(&self) -> Result<Credentials> {
        Credentials::load(&self.folder)?
            .ok_or_else(|| Error::new("the cluster has no credential for clients yet", "run `up` to create it"))
    }

    /// Returns the root token.
    ///
    /// # Errors
    /// Fails if the cluster is not initialised yet, or `keys.json` is unreadable or invalid.
    pub fn root_token(&self) -> Result<SecretValue> {
        Ok(Keys::load(&self.folder)?.root_token().clone())
    }

    /// Returns the environment variables that a client needs.
    ///
    /// # Errors
    /// See [`Cluster::credentials`].
    pub fn environment(&self, reach: Reach) -> Result<Environment> {
        let credentials = self.credentials()?;
        let url = match reach {
            Reach::Balancer if !self.state.no_balancer => self.balancer_url(),
            Reach::Balancer | Reach::Nodes => self.urls().join(","),
        };
        Ok(Environment::new([
            ("OPENBAO_URL", url),
            ("OPENBAO_CACERT", self.ca_file().display().to_string()),
            ("OPENBAO_ROLE_ID", credentials.role_id.expose_str()?.to_owned()),
            ("OPENBAO_SECRET_ID", credentials.secret_id.expose_str()?.to_owned()),
            ("TENANT_ALLOWED_MOUNTS", MOUNT.to_owned()),
        ]))
    }

    /// Returns a client builder preset with the node addresses and the AppRole credential. Any setting, such as `urls`,
    /// can be overridden.
    ///
    /// # Errors
    /// See [`Cluster::credentials`] and [`Cluster::ca_pem`].
    pub fn client_builder(&self) -> Result<Builder> {
        let Credentials { role_id, secret_id } = self.credentials()?;
        let builder = Client::builder().urls(self.urls()).ca_path(self.existing_ca()?).allowed_mounts([MOUNT]);
        Ok(builder.app_role(role_id.expose_str()?, secret_id.expose_str()?))
    }

    /// Returns a client that connects to the nodes with the root token.
    ///
    /// # Errors
    /// See [`Cluster::root_token`] and [`Cluster::ca_pem`].
    pub fn operator(&self) -> Result<Client> {
        Ok(self.operator_builder()?.build()?)
    }

    pub(crate) fn operator_builder(&self) -> Result<Builder> {
        let root = self.root_token()?;
        Ok(Client::builder().urls(self.urls()).ca_path(self.existing_ca()?).token(root.expose_str()?))
    }

    /// Converts an error from the operator client, adding recovery advice if the root token was rejected.
    pub(crate) fn operator_error(&self, error: baokit::Error) -> Error {
        if is_token_rejected(&error) { root_token_error(&self.folder) } else { error.into() }
    }

    /// Returns a client for unauthenticated probes.
    pub(crate) fn probe(&self, urls: impl IntoIterator<Item = String>) -> Result<Client> {
        let builder = Client::builder().urls(urls).ca_pem(self.ca_pem()?).without_credential();
        Ok(builder.timeout(PROBE_TIMEOUT).build()?)
    }

    /// Returns a client for unsealing one node.
    pub(crate) fn unseal_client(&self, id: NodeId) -> Result<Client> {
        let builder = Client::builder().url(self.url(id)?).ca_pem(self.ca_pem()?).without_credential();
        Ok(builder.timeout(UNSEAL_TIMEOUT).build()?)
    }

    pub(crate) fn service(&self, id: NodeId) -> Result<Service> {
        let id = self.state.node(id)?.id;
        let node = self.folder.node(id);
        Ok(Service::node(id.to_string(), &node.config(), node.path().to_owned(), node.log()))
    }

    pub(crate) fn balancer(&self) -> Service {
        let (config, log) = (self.folder.balancer_config(), self.folder.balancer_log());
        Service::balancer(&config, self.path().to_owned(), log)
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

    /// Returns the state of a node's process.
    ///
    /// # Errors
    /// Fails if the node doesn't exist.
    pub fn process_state(&self, id: NodeId) -> Result<ProcessState> {
        Ok(self.service(id)?.find()?.state())
    }

    /// Returns a node's process IDs: usually one, and none if the node is down.
    ///
    /// # Errors
    /// See [`Cluster::process_state`].
    pub fn process_ids(&self, id: NodeId) -> Result<Vec<i32>> {
        Ok(self.service(id)?.find()?.pids().to_vec())
    }

    /// Returns the leader reported by most of the responding nodes. A tie is broken with a test write, because a
    /// deposed leader may still report itself.
    ///
    /// # Errors
    /// Fails if no node knows a leader: the nodes are down or sealed, or an election is in progress.
    pub async fn leader(&self) -> Result<NodeId> {
        let named = self.reported_leaders().await?;
        let most = named.first().map_or(0, |(_, votes)| *votes);
        let mut best = named.iter().filter(|(_, votes)| *votes == most).map(|(id, _)| *id);
        match (best.next(), best.next()) {
            (Some(only), None) => Ok(only),
            _ => self.verified_leader(named.iter().map(|(id, _)| *id)).await,
        }
    }

    /// Returns each reported leader and the number of nodes that report it, the most reported first.
    async fn reported_leaders(&self) -> Result<Vec<(NodeId, usize)>> {
        let client = self.probe(self.urls())?;
        let mut requests = JoinSet::new();
        for (_, url) in self.nodes() {
            let client = client.clone();
            requests
                .spawn(async move { Ok::<_, baokit::Error>(client.sys().at(&url)?.leader().await?.leader_address) });
        }
        let mut votes = Vec::new();
        while let Some(response) = requests.join_next().await {
            if let Ok(Ok(address)) = response {
                votes.push(address);
            }
        }
        Ok(count(self.nodes(), &votes))
    }

    /// Returns the first candidate that passes a test write.
    async fn verified_leader(&self, named: impl Iterator<Item = NodeId>) -> Result<NodeId> {
        let mut tried = Vec::new();
        for id in named {
            if self.can_write(id).await? {
                return Ok(id);
            }
            tried.push(id.to_string());
        }
        let what = match tried.as_slice() {
            [] => format!("no node of the cluster {} knows of a leader", self.name()),
            tried => format!("{} is reported as the leader but can't write", tried.join(", and so is ")),
        };
        Err(Error::new(what, "if an election is in progress, wait a few seconds; otherwise check `status`"))
    }

    /// Returns `true` if the node accepts a write, which only the real leader does. The write creates a wrapping token
    /// that expires after a minute.
    async fn can_write(&self, id: NodeId) -> Result<bool> {
        let client = self.operator_builder()?.timeout(PROBE_TIMEOUT).build()?;
        let nothing = serde_json::json!({});
        match client.sys().at(&self.url(id)?)?.wrap(nothing, Duration::from_secs(60)).await {
            Ok(_) => Ok(true),
            Err(error) if is_token_rejected(&error) => Err(self.operator_error(error)),
            Err(_) => Ok(false),
        }
    }

    /// Kills a node with `SIGKILL` to simulate a crash. Its data is kept.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn kill(&self, id: NodeId) -> Result<()> {
        self.service(id)?.kill().await
    }

    /// Pauses a node with `SIGSTOP` to simulate a hung machine: it accepts connections but never responds.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn stop(&self, id: NodeId) -> Result<()> {
        self.service(id)?.stop().await
    }

    /// Resumes a paused node with `SIGCONT`.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn continue_(&self, id: NodeId) -> Result<()> {
        self.service(id)?.resume().await
    }

    /// Starts or resumes one node and unseals it, without touching the others. Returns as soon as the node is unsealed,
    /// without waiting for a leader to be elected.
    ///
    /// # Errors
    /// Fails if the node doesn't come up, or the cluster is not initialised.
    pub async fn start(&self, id: NodeId) -> Result<()> {
        let keys = Keys::load(&self.folder)?;
        nodes::ensure_running(self, id).await?;
        nodes::wait_for_response(self, id).await?;
        nodes::open(self, &keys, &[id]).await.map(drop)
    }

    /// Makes the leader step down and waits for its successor. Returns the old and the new leader.
    ///
    /// # Errors
    /// Fails if there is no verified leader beforehand or within a minute afterwards, or if the leader doesn't change.
    pub async fn step_down(&self) -> Result<(NodeId, NodeId)> {
        // Verify the leader first: a deposed one would accept the request too.
        let named = self.reported_leaders().await?;
        let before = self.verified_leader(named.into_iter().map(|(id, _)| id)).await?;
        let response = self.operator()?.sys().at(&self.url(before)?)?.step_down().await;
        response.map_err(|error| self.operator_error(error))?;
        let (poller, give_up_at) = (Poller::new(nodes::ELECTION_TIMEOUT), Instant::now() + STEP_DOWN_TIMEOUT);
        loop {
            match self.leader().await {
                Ok(id) if id != before && self.can_write(id).await? => return Ok((before, id)),
                Ok(id) if id == before && Instant::now() > give_up_at => {
                    return Err(Error::new(
                        format!("the step-down had no effect: {before} is still the leader, or was re-elected"),
                        "check in `status` that another voter is up and unsealed, then try again",
                    ));
                }
                _ => {}
            }
            if !poller.wait().await {
                return Err(no_leader(&poller));
            }
        }
    }

    /// Waits until a node reports itself as the leader.
    pub(crate) async fn wait_for_leader(&self) -> Result<NodeId> {
        let client = self.probe(self.urls())?;
        let poller = Poller::new(nodes::ELECTION_TIMEOUT);
        loop {
            if let Ok(id) = self.leader().await
                && client.sys().at(&self.url(id)?)?.health().await.is_ok_and(|health| !health.standby)
            {
                return Ok(id);
            }
            if !poller.wait().await {
                return Err(no_leader(&poller));
            }
        }
    }

    /// Stops all processes of the cluster. Its files are kept for the next `up`, unless `delete_data` is set. In that
    /// case, returns the files that were left in the folder because they don't belong to the cluster.
    ///
    /// # Errors
    /// Fails if another command holds the folder's lock, a process doesn't exit, or another process uses its ports.
    pub async fn down(mut self, delete_data: bool) -> Result<Vec<PathBuf>> {
        let _lock = self.folder.lock().await?;
        // Reload the state, because nodes may have been added since the cluster was opened.
        if let Some(state) = self.folder.load()? {
            self.state = state;
        }
        let mut services = vec![self.balancer()];
        for id in self.state.node_ids() {
            services.push(self.service(id)?);
        }
        for service in &services {
            service.terminate()?;
        }
        for service in &services {
            if service.settle(ProcessState::Down, SHUTDOWN_TIMEOUT).await.is_err() {
                service.ensure_down().await?;
            }
        }
        self.require_free_ports().await?;
        if delete_data { self.folder.delete() } else { Ok(Vec::new()) }
    }

    /// Fails if a process is still listening on one of the cluster's ports.
    async fn require_free_ports(&self) -> Result<()> {
        let used = ports::used(self.state.ports()).await;
        let Some(port) = used.first() else { return Ok(()) };
        let what = format!("all processes of {} have exited, but port {port} is still in use", self.path().display());
        Err(Error::new(
            what,
            format!(
                "stop the process that listens on it (see `lsof -i :{port}`), then run `down` again. No file was \
                     removed"
            ),
        ))
    }
}

fn no_leader(poller: &Poller) -> Error {
    Error::new(
        format!("the nodes elected no leader {}", poller.within()),
        "check `status`: a majority of the nodes must be up and unsealed",
    )
}

/// Counts how often each node's address appears in `votes`. Omits nodes with no votes and sorts by descending count.
fn count(nodes: impl Iterator<Item = (NodeId, String)>, votes: &[String]) -> Vec<(NodeId, usize)> {
    let of = |url: &String| votes.iter().filter(|vote| *vote == url).count();
    let mut named: Vec<_> = nodes.map(|(id, url)| (id, of(&url))).filter(|(_, votes)| *votes > 0).collect();
    named.sort_by_key(|(id, votes)| (Reverse(*votes), *id));
    named
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("name", &self.state.name).field("path", &self.path()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::Ports;

    #[tokio::test]
    async fn down_stops_nodes_added_after_open() {
        let path = std::env::temp_dir().join(format!("ha-cluster-down-{}", std::process::id()));
        let folder = Folder::create(&path).unwrap();
        let base = Ports::choose(folder.path(), 4).unwrap().0.base();
        let save = |nodes| {
            let ports = Ports::at(base, nodes).unwrap();
            folder.save(&State::new("down".into(), "2.7.2".into(), "/bin/sh".into(), ports)).unwrap();
            Cluster::open(&path).unwrap()
        };
        let (opened, grown) = (save(3), save(4));
        let added = NodeId::new(4).unwrap();
        folder.create_node(added).unwrap();
        // The shell treats the argument `server` as a script name.
        std::fs::write(folder.node(added).path().join("server"), "while :; do sleep 0.1; done").unwrap();
        let service = grown.service(added).unwrap();
        service.start(Path::new("/bin/sh"), &[]).unwrap();
        service.settle(ProcessState::Running, SHUTDOWN_TIMEOUT).await.unwrap();

        opened.down(true).await.unwrap();
        let state = service.find().unwrap().state();
        service.ensure_down().await.unwrap();
        assert_eq!(state, ProcessState::Down);
        std::fs::remove_dir_all(&path).unwrap();
    }

    #[test]
    fn leader_votes_are_sorted_and_omit_nodes_without_votes() {
        let ids: Vec<NodeId> = (1..=3).map(|number| NodeId::new(number).unwrap()).collect();
        let named = |votes: &[u16]| {
            let votes: Vec<String> = votes.iter().map(|port| url(*port)).collect();
            let nodes = ids.iter().map(|id| (*id, url(u16::from(id.number()))));
            count(nodes, &votes)
        };
        assert_eq!(named(&[2, 3, 2]), [(ids[1], 2), (ids[2], 1)]);
        assert_eq!(named(&[3, 1]), [(ids[0], 1), (ids[2], 1)]);
        assert_eq!(named(&[9]), []);
        assert_eq!(count(ids.iter().map(|id| (*id, url(1))), &[String::new()]), []);
    }
}
