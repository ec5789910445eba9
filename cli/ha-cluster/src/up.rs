//! The steps of `up`. Each step is idempotent and reports its result in one line, so running `up` again both resumes an
//! interrupted setup and repairs a broken cluster.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::folder::{Folder, check_name};
use crate::keys::{Keys, KeysState, SHARES, THRESHOLD, lost_keys_advice};
use crate::node::NodeId;
use crate::ports::{self, Ports};
use crate::process::ProcessState;
use crate::state::State;
use crate::wait::Poller;
use crate::{Error, Result, access, balancer, certificates, config, files, nodes, pki, server, voters};

/// How long standbys may take to learn a new cluster ID.
const CLUSTER_ID_TIMEOUT: Duration = Duration::from_secs(10);

/// The default number of nodes.
const DEFAULT_NODES: u8 = 3;

/// Options for [`Cluster::up`]. Unset options are taken from the existing cluster, or else from the defaults. Options
/// that conflict with an existing cluster are rejected.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Options {
    /// The cluster's name. Defaults to `default`.
    pub name: Option<String>,
    /// The number of nodes: 3 or 5.
    pub nodes: Option<u8>,
    /// The OpenBao version, such as `2.7.2`. Defaults to the first binary found.
    pub version: Option<String>,
    /// The load balancer's port. Node N uses `port_base + 10 * N` and the next port. Defaults to free ports.
    pub port_base: Option<u16>,
    /// Creates the cluster without HAProxy, for use with another load balancer or none.
    pub no_balancer: bool,
}

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The step changed something.
    Changed,
    /// There was nothing to change.
    Unchanged,
    /// The step is waiting for something slow, and will report again.
    Waiting,
}

/// A progress report for one step of `up`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Step<'a> {
    /// The step's name, such as `certificates`.
    pub name: &'a str,
    /// What happened, in one line.
    pub text: String,
    /// Whether the step changed something, changed nothing, or is still waiting.
    pub outcome: Outcome,
}

impl<'a> Step<'a> {
    fn new(name: &'a str, text: String, changed: bool) -> Self {
        Self { name, text, outcome: if changed { Outcome::Changed } else { Outcome::Unchanged } }
    }
}

struct Up<'a> {
    cluster: Cluster,
    progress: &'a (dyn Fn(&Step<'_>) + Send + Sync),
}

pub(crate) async fn up(
    path: &Path,
    options: &Options,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<Cluster> {
    let options = &options.checked()?;
    let folder = Folder::create(path)?;
    let _lock = folder.lock().await?;
    let state = folder.load()?;
    let text = folder.path().display().to_string();
    progress(&Step::new("folder", text, state.is_none()));
    // Hold the port reservation until all processes are listening.
    let (state, _reserved) = match state {
        Some(state) => (check_existing(&folder, state, options, progress).await?, None),
        None => create(&folder, options, progress).await?,
    };

    let cluster = bring_up(Cluster::new(folder, state), progress).await?;
    certificates::renew(&cluster, progress).await?;
    Ok(cluster)
}

/// Reconciles a cluster with its state file. The caller must hold the folder's lock.
pub(crate) async fn bring_up(cluster: Cluster, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<Cluster> {
    let mut up = Up { cluster, progress };
    up.privacy()?;
    up.require_own_processes()?;
    up.ports().await?;
    up.certificates()?;
    up.configurations()?;
    up.start().await?;
    let keys = up.initialize().await?;
    up.open(&keys).await?;
    let leader = up.cluster.wait_for_leader().await?;
    up.sync_cluster_id(leader).await?;
    up.voters().await?;
    up.access().await?;
    up.balance().await?;
    Ok(up.cluster)
}

impl Options {
    /// Validates the options and normalises the version.
    pub(crate) fn checked(&self) -> Result<Self> {
        if let Some(name) = &self.name {
            check_name(name)?;
        }
        if let Some(base) = self.port_base {
            Ports::at(base, self.nodes.unwrap_or(DEFAULT_NODES))?;
        }
        match self.nodes {
            None | Some(3 | 5) => {
                let version = self.version.as_deref().map(server::checked_version).transpose()?;
                Ok(Self { version, ..self.clone() })
            }
            Some(other) => Err(Error::usage(
                format!("a cluster of {other} nodes is not supported"),
                "choose 3 or 5: an even number tolerates no more failures than one node fewer",
            )),
        }
    }

    /// Fails if the options conflict with an existing cluster.
    pub(crate) fn require_met(&self, folder: &Folder, state: &State) -> Result<()> {
        let differs = |what: String, instead: &str| {
            let next =
                format!("omit that option; {instead}, or create another cluster with a different --name or --dir");
            Err(Error::new(format!("the cluster in {} {what}", folder.path().display()), next))
        };
        let nodes = state.nodes.len();
        if let Some(wanted) = self.nodes.map(usize::from).filter(|wanted| *wanted != nodes) {
            let last = state.node_ids().last().map(|id| id.to_string()).unwrap_or_default();
            let change =
                if wanted > nodes { "`add` adds a node".to_owned() } else { format!("`remove {last}` removes a node") };
            return differs(format!("has {nodes} nodes"), &change);
        }
        if self.version.as_ref().is_some_and(|wanted| state.nodes.iter().any(|node| node.version != *wanted)) {
            return differs(format!("runs OpenBao {}", state.version()), "`upgrade` installs a newer version");
        }
        if self.port_base.is_some_and(|wanted| wanted != state.balancer_port) {
            return differs(format!("uses port base {}", state.balancer_port), "a cluster keeps its ports");
        }
        if self.no_balancer && !state.no_balancer {
            return differs("has a load balancer".to_owned(), "a cluster keeps its load balancer");
        }
        if self.name.as_ref().is_some_and(|wanted| *wanted != state.name) {
            return differs(format!("is called {}", state.name), "a cluster keeps its name");
        }
        Ok(())
    }
}

/// Creates the state of a new cluster and reserves its ports. The state file marks the folder, so it is written first.
async fn create(
    folder: &Folder,
    options: &Options,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<(State, Option<TcpListener>)> {
    let found = server::find(options.version.as_deref(), None).await?;
    if !options.no_balancer {
        balancer::find()?;
    }
    let nodes = options.nodes.unwrap_or(DEFAULT_NODES);
    let (ports, reserved) = match options.port_base {
        Some(base) => {
            let ports = Ports::at(base, nodes)?;
            for (port, owner) in ports.all().filter(|(port, _)| !options.no_balancer || *port != base) {
                ports::check(port, &owner).await?;
            }
            (ports, None)
        }
        None => {
            let (ports, reserved) = Ports::choose(folder.path(), nodes)?;
            (ports, Some(reserved))
        }
    };
    let name = options.name.clone().unwrap_or_else(|| "default".to_owned());
    let text = format!("OpenBao {} from {}", found.version, found.program.display());
    progress(&Step::new("server", text, true));
    let mut state = State::new(name, found.version, found.program, ports);
    state.no_balancer = options.no_balancer;
    folder.save(&state)?;
    Ok((state, reserved))
}

/// Checks an existing cluster against the options, locates its binaries again, and saves the updated state.
async fn check_existing(
    folder: &Folder,
    mut state: State,
    options: &Options,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<State> {
    options.require_met(folder, &state)?;
    let before = state.clone();
    let mut servers: Vec<server::Server> = Vec::new();
    for node in &mut state.nodes {
        if let Some(known) = servers.iter().find(|server| server.version == node.version) {
            node.program.clone_from(&known.program);
            continue;
        }
        let found = server::find(Some(&node.version), Some(&node.program)).await?;
        node.program.clone_from(&found.program);
        servers.push(found);
    }
    // Save unconditionally, to migrate files in an older format.
    folder.save(&state)?;
    let text: Vec<String> =
        servers.iter().map(|found| format!("OpenBao {} from {}", found.version, found.program.display())).collect();
    progress(&Step::new("server", text.join(", "), state != before));
    Ok(state)
}

impl Up<'_> {
    fn report(&self, name: &str, text: impl Into<String>, changed: bool) {
        (self.progress)(&Step::new(name, text.into(), changed));
    }

    fn ids(&self) -> Vec<NodeId> {
        self.cluster.state().node_ids().collect()
    }

    fn certificates(&self) -> Result<()> {
        let folder = self.cluster.folder();
        for id in self.ids() {
            folder.create_node(id)?;
        }
        let generated = pki::ensure(folder, self.cluster.name(), self.ids().into_iter())?;
        for id in &generated.nodes {
            let service = self.cluster.service(*id)?;
            if !service.find()?.pids().is_empty() {
                service.reload()?;
            }
        }
        let text = match (generated.ca, generated.nodes.as_slice()) {
            (false, []) => "a private CA and a certificate for each node".to_owned(),
            (true, _) => "created a private CA (ca.crt) and a certificate for each node".to_owned(),
            (false, nodes) => format!("issued a certificate for {}", list(nodes)),
        };
        self.report("certificates", text, generated != pki::Generated::default());
        Ok(())
    }

    fn configurations(&self) -> Result<()> {
        let written = write_configurations(&self.cluster)?;
        let text = if written.is_empty() {
            "node.hcl for each node".to_owned()
        } else {
            format!("wrote node.hcl for {}; it takes effect at the next start", list(&written))
        };
        self.report("configuration", text, !written.is_empty());
        Ok(())
    }

    fn privacy(&self) -> Result<()> {
        let fixed = self.cluster.folder().make_private(self.cluster.state())?;
        if !fixed.is_empty() {
            let fixed: Vec<String> = fixed.iter().map(|path| path.display().to_string()).collect();
            self.report("privacy", format!("removed other users' access to {}", fixed.join(", ")), true);
        }
        Ok(())
    }

    /// Fails if a matching process was started before the folder was moved or deleted.
    fn require_own_processes(&self) -> Result<()> {
        let nodes: Result<Vec<_>> = self.ids().into_iter().map(|id| self.cluster.service(id)).collect();
        for service in nodes?.into_iter().chain([self.cluster.balancer()]) {
            if let Some(pid) = service.find()?.displaced {
                let what =
                    format!("{} (process {pid}) was started before this folder was moved or deleted", service.label);
                return Err(Error::new(what, "stop it with `down`, then run `up` again; or move the old folder back"));
            }
        }
        Ok(())
    }

    /// Checks that the ports of all processes that are down are free, before any of them is started.
    async fn ports(&self) -> Result<()> {
        let state = self.cluster.state();
        for node in &state.nodes {
            if self.cluster.process_state(node.id)? == ProcessState::Down {
                node.check_ports().await?;
            }
        }
        if state.no_balancer {
            self.report("ports", format!("the node ports follow {}", state.balancer_port), false);
            return Ok(());
        }
        if self.cluster.balancer().find()?.state() == ProcessState::Down {
            balancer::find()?;
            ports::check(state.balancer_port, "haproxy").await?;
        }
        self.report("ports", format!("{} for clients; the node ports follow it", state.balancer_port), false);
        Ok(())
    }

    async fn start(&self) -> Result<()> {
        let mut done = Vec::new();
        for id in self.ids() {
            if let Some(what) = nodes::ensure_running(&self.cluster, id).await? {
                done.push(format!("{what} {id}"));
            }
        }
        for id in self.ids() {
            nodes::wait_for_response(&self.cluster, id).await?;
        }
        let text = if done.is_empty() { "all nodes are running".to_owned() } else { done.join(", ") };
        self.report("processes", text, !done.is_empty());
        Ok(())
    }

    async fn initialize(&self) -> Result<Keys> {
        let keys = self.cluster.folder().keys();
        let initialized = self.initialized().await?;
        let found = match Keys::find(self.cluster.folder())? {
            KeysState::Uncommitted(found) => {
                Keys::commit(self.cluster.folder())?;
                KeysState::Keys(found)
            }
            found => found,
        };
        match (found, initialized.as_slice()) {
            (KeysState::Keys(found) | KeysState::Uncommitted(found), [_, ..]) => {
                self.report("initialise", format!("the keys are in {}", keys.display()), false);
                Ok(found)
            }
            (KeysState::Keys(_) | KeysState::Uncommitted(_), []) => Err(Error::new(
                format!("{} contains a cluster's keys, but no node has its data", keys.display()),
                "put the nodes' data folders back, or move keys.json away to start over, then run `up` again",
            )),
            (KeysState::Interrupted, [only]) if self.is_first(*only) && self.cluster.state().cluster_id.is_none() => {
                self.reinitialize(*only).await
            }
            (_, [id, ..]) => Err(Error::new(
                format!("{id} is initialised, but its keys were not found: {} is missing", keys.display()),
                lost_keys_advice(),
            )),
            (KeysState::Interrupted, []) => match self.initialize_first().await {
                Err(error) => match self.initialized().await?.as_slice() {
                    // The node was still processing the interrupted run's init request.
                    [only] if self.is_first(*only) && self.cluster.state().cluster_id.is_none() => {
                        self.reinitialize(*only).await
                    }
                    _ => Err(error),
                },
                keys => keys,
            },
            (KeysState::Nothing, []) => self.initialize_first().await,
        }
    }

    /// Returns the nodes that are initialised.
    async fn initialized(&self) -> Result<Vec<NodeId>> {
        let mut found = Vec::new();
        for id in self.ids() {
            if nodes::wait_for_response(&self.cluster, id).await?.initialized {
                found.push(id);
            }
        }
        Ok(found)
    }

    fn is_first(&self, id: NodeId) -> bool {
        self.cluster.state().node_ids().next() == Some(id)
    }

    async fn initialize_first(&self) -> Result<Keys> {
        let Some((id, url)) = self.cluster.nodes().next() else {
            return Err(Error::new("the cluster has no nodes", "remove it with `down --delete-data`"));
        };
        let pending = Keys::begin(self.cluster.folder())?;
        let client = self.cluster.unseal_client(id)?;
        let response = client.sys().at(&url)?.init(SHARES, THRESHOLD).await?;
        let keys = Keys::keep(pending, response)?;
        let path = self.cluster.folder().keys();
        let text = format!("{SHARES} unseal keys (threshold {THRESHOLD}) and the root token: {}", path.display());
        self.report("initialise", text, true);
        Ok(keys)
    }

    /// Initialises a node again after `up` was interrupted before saving the keys. The node's storage should still be
    /// empty, but its data and any partial keys are only moved aside, in case they belong to another cluster.
    async fn reinitialize(&self, id: NodeId) -> Result<Keys> {
        self.cluster.service(id)?.ensure_down().await?;
        let backup = self.cluster.folder().abandon_data(id)?;
        self.cluster.folder().create_node(id)?;
        nodes::ensure_running(&self.cluster, id).await?;
        nodes::wait_for_response(&self.cluster, id).await?;
        let text = format!(
            "{id} was initialised by an `up` that was interrupted before saving the keys; {id} starts over, and its \
             data is kept in {}",
            backup.display()
        );
        self.report("initialise", text, true);
        self.initialize_first().await
    }

    async fn open(&mut self, keys: &Keys) -> Result<()> {
        let opened = nodes::open(&self.cluster, keys, &self.ids()).await?;
        let text = if opened.is_empty() { "all nodes are unsealed".to_owned() } else { list(&opened) };
        self.report("unseal", text, !opened.is_empty());
        Ok(())
    }

    /// Checks that all nodes have the same cluster ID, and saves it. The ID changes when another cluster's snapshot is
    /// restored.
    async fn sync_cluster_id(&mut self, leader: NodeId) -> Result<()> {
        let poller = Poller::new(CLUSTER_ID_TIMEOUT);
        let found = loop {
            let found = nodes::wait_for_response(&self.cluster, leader).await?.cluster_id;
            let mut others = Vec::new();
            for id in self.ids() {
                if nodes::wait_for_response(&self.cluster, id).await?.cluster_id != found {
                    others.push(id);
                }
            }
            match others.first() {
                None => break found,
                Some(id) if !poller.wait().await => {
                    return Err(Error::new(
                        format!("{} belongs to a different cluster than the leader, {leader}", list(&others)),
                        format!("run `replace {id}` to move its data aside and rejoin it as a new node"),
                    ));
                }
                Some(_) => {}
            }
        };
        let before = std::mem::replace(&mut self.cluster.state_mut().cluster_id, found);
        if before.is_some() && before != self.cluster.state().cluster_id {
            self.report("cluster", "adopted the nodes' new cluster ID, as after a restore", true);
        }
        self.cluster.folder().save(self.cluster.state())
    }

    async fn voters(&self) -> Result<()> {
        let waiting = || {
            let text = "waiting for autopilot to consider every node stable, which takes about 10 s".to_owned();
            (self.progress)(&Step { name: "voters", text, outcome: Outcome::Waiting });
        };
        let waited = voters::ensure(&self.cluster, waiting).await?;
        self.report("voters", "all nodes are voters, and autopilot reports the cluster as healthy", waited);
        Ok(())
    }

    async fn access(&self) -> Result<()> {
        let changed = access::ensure(&self.cluster).await?;
        let text = if changed.is_empty() {
            "KVv2 at secret, policy, AppRole and credential of crudservice".to_owned()
        } else {
            changed.join(", ")
        };
        self.report("access", text, !changed.is_empty());
        Ok(())
    }

    async fn balance(&self) -> Result<()> {
        if self.cluster.state().no_balancer {
            return Ok(());
        }
        let done = balancer::ensure(&self.cluster).await?;
        let text = format!("HAProxy serves on {}", self.cluster.balancer_url());
        match done {
            Some(done) => self.report("balancer", format!("{text} ({done})"), true),
            None => self.report("balancer", text, false),
        }
        Ok(())
    }
}

/// Updates each node's configuration file, and returns the nodes whose file changed.
pub(crate) fn write_configurations(cluster: &Cluster) -> Result<Vec<NodeId>> {
    let (folder, state) = (cluster.folder(), cluster.state());
    let mut written = Vec::new();
    for node in &state.nodes {
        if files::write_if_changed(&folder.node(node.id).config(), &config::node(folder, state, node))? {
            written.push(node.id);
        }
    }
    Ok(written)
}

fn list(ids: &[NodeId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
