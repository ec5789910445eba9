//! `up` as a list of steps. Each looks first, changes only what is not right yet, and says in one line what it did, so
//! that running them all again is both how a half-finished cluster is carried on and how a broken one is mended.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::folder::{Folder, check_name};
use crate::keys::{Found, Keys, SHARES, THRESHOLD, lost_keys};
use crate::node::NodeId;
use crate::ports::{self, Ports};
use crate::process::ProcessState;
use crate::state::State;
use crate::wait::Patience;
use crate::{Error, Result, access, balancer, certificates, config, files, nodes, pki, server, voters};

/// How long standbys may take to hear that the cluster has another id.
const AGREE: Duration = Duration::from_secs(10);

/// How many nodes a cluster has where nobody asks for a number.
const NODES: u8 = 3;

/// What a cluster is to be. What is not given is taken from the cluster that there is, else from the defaults; what
/// contradicts the cluster that there is is refused.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Options {
    /// What it is called; `default` where nothing is given.
    pub name: Option<String>,
    /// How many nodes: 3 or 5.
    pub nodes: Option<u8>,
    /// The version of OpenBao, such as `2.7.2`; any that is found where nothing is given.
    pub version: Option<String>,
    /// Where the load balancer listens; node N listens 10 times N further, and on the port after that. Free ports are
    /// chosen where nothing is given.
    pub port_base: Option<u16>,
}

/// What became of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It changed something.
    Changed,
    /// All was right already.
    Unchanged,
    /// It waits for something that takes a while; it will be heard of again.
    Waiting,
}

/// A step of `up`, as `progress` hears of it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Step<'a> {
    /// Its name, such as `certificates`.
    pub name: &'a str,
    /// What happened, in one line.
    pub text: String,
    /// Whether that changed anything.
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
    let folder = Folder::make(path)?;
    let _lock = folder.lock().await?;
    let state = folder.load()?;
    let text = folder.path().display().to_string();
    progress(&Step::new("folder", text, state.is_none()));
    // What is reserved is so until all of it listens.
    let (state, _reserved) = match state {
        Some(state) => (known(&folder, state, options, progress).await?, None),
        None => create(&folder, options, progress).await?,
    };

    let cluster = bring_up(Cluster::new(folder, state), progress).await?;
    certificates::renew(&cluster, progress).await?;
    Ok(cluster)
}

/// Brings a cluster to what its state says. For commands that hold the lock of its folder.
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
    up.agree(leader).await?;
    up.voters().await?;
    up.access().await?;
    up.balance().await?;
    Ok(up.cluster)
}

impl Options {
    /// The same, with the version as it is kept.
    pub(crate) fn checked(&self) -> Result<Self> {
        if let Some(name) = &self.name {
            check_name(name)?;
        }
        if let Some(base) = self.port_base {
            Ports::at(base, self.nodes.unwrap_or(NODES))?;
        }
        match self.nodes {
            None | Some(3 | 5) => {
                let version = self.version.as_deref().map(server::checked_version).transpose()?;
                Ok(Self { version, ..self.clone() })
            }
            Some(other) => Err(Error::usage(
                format!("a cluster of {other} nodes can't be made"),
                "choose 3 or 5: an even number survives no more failures than one less",
            )),
        }
    }

    /// Refuses a cluster that exists and differs from what is asked for.
    pub(crate) fn require_met(&self, folder: &Folder, state: &State) -> Result<()> {
        let differs = |what: String, instead: &str| {
            let next =
                format!("leave that option out; {instead}, or make another cluster with another --name or --dir");
            Err(Error::new(format!("the cluster in {} {what}", folder.path().display()), next))
        };
        let nodes = state.nodes.len();
        if let Some(wanted) = self.nodes.map(usize::from).filter(|wanted| *wanted != nodes) {
            let last = state.node_ids().last().map(|id| id.to_string()).unwrap_or_default();
            let change = if wanted > nodes {
                "`add` makes one more".to_owned()
            } else {
                format!("`remove {last}` makes one less")
            };
            return differs(format!("has {nodes} nodes"), &change);
        }
        if self.version.as_ref().is_some_and(|wanted| state.nodes.iter().any(|node| node.version != *wanted)) {
            return differs(format!("runs OpenBao {}", state.version()), "`upgrade` brings it to a newer one");
        }
        if self.port_base.is_some_and(|wanted| wanted != state.balancer_port) {
            return differs(format!("has its ports at {}", state.balancer_port), "a cluster keeps its ports");
        }
        if self.name.as_ref().is_some_and(|wanted| *wanted != state.name) {
            return differs(format!("is called {}", state.name), "a cluster keeps its name");
        }
        Ok(())
    }
}

/// The state of a new cluster, and what reserves its ports. It is the marker of the folder, so it is written before
/// anything else.
async fn create(
    folder: &Folder,
    options: &Options,
    progress: &(dyn Fn(&Step<'_>) + Send + Sync),
) -> Result<(State, Option<TcpListener>)> {
    let found = server::find(options.version.as_deref(), None).await?;
    balancer::find()?;
    let nodes = options.nodes.unwrap_or(NODES);
    let (ports, reserved) = match options.port_base {
        Some(base) => {
            let ports = Ports::at(base, nodes)?;
            for (port, who) in ports.all() {
                ports::check(port, &who).await?;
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
    let state = State::new(name, found.version, found.program, ports);
    folder.save(&state)?;
    Ok((state, reserved))
}

/// The state of the cluster that there is, where it is what was asked for.
async fn known(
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
    // Also where an older ha-cluster wrote the file in another format.
    folder.save(&state)?;
    let text: Vec<String> =
        servers.iter().map(|found| format!("OpenBao {} from {}", found.version, found.program.display())).collect();
    progress(&Step::new("server", text.join(", "), state != before));
    Ok(state)
}

impl Up<'_> {
    fn say(&self, name: &str, text: impl Into<String>, changed: bool) {
        (self.progress)(&Step::new(name, text.into(), changed));
    }

    fn ids(&self) -> Vec<NodeId> {
        self.cluster.state().node_ids().collect()
    }

    fn certificates(&self) -> Result<()> {
        let folder = self.cluster.folder();
        for id in self.ids() {
            folder.make_node(id)?;
        }
        let made = pki::ensure(folder, self.cluster.name(), self.ids().into_iter())?;
        for id in &made.nodes {
            let service = self.cluster.service(*id)?;
            if !service.find().pids().is_empty() {
                service.reload()?;
            }
        }
        let text = match (made.authority, made.nodes.as_slice()) {
            (false, []) => "a private authority and one for each node".to_owned(),
            (true, _) => "made a private authority (ca.crt) and one for each node".to_owned(),
            (false, nodes) => format!("made one for {}", list(nodes)),
        };
        self.say("certificates", text, made != pki::Made::default());
        Ok(())
    }

    fn configurations(&self) -> Result<()> {
        let written = write_configurations(&self.cluster)?;
        let text = if written.is_empty() {
            "node.hcl for each node".to_owned()
        } else {
            format!("wrote node.hcl for {}; it counts from a node's next start", list(&written))
        };
        self.say("configuration", text, !written.is_empty());
        Ok(())
    }

    fn privacy(&self) -> Result<()> {
        let mended = self.cluster.folder().make_private(self.cluster.state())?;
        if !mended.is_empty() {
            let mended: Vec<String> = mended.iter().map(|path| path.display().to_string()).collect();
            self.say("privacy", format!("others could use {}; now you alone can", mended.join(", ")), true);
        }
        Ok(())
    }

    /// Refuses processes that go by this folder's path and are another's: it was moved, or deleted, while they ran.
    fn require_own_processes(&self) -> Result<()> {
        let nodes: Result<Vec<_>> = self.ids().into_iter().map(|id| self.cluster.service(id)).collect();
        for service in nodes?.into_iter().chain([self.cluster.balancer()]) {
            if let Some(pid) = service.find().displaced {
                let what =
                    format!("{} (process {pid}) was started before this folder was moved or deleted", service.who);
                return Err(Error::new(what, "end it with `down`, then run `up` again; or move the old folder back"));
            }
        }
        Ok(())
    }

    /// Looks at all ports before anything is started on one.
    async fn ports(&self) -> Result<()> {
        let state = self.cluster.state();
        for node in &state.nodes {
            if self.cluster.process_state(node.id)? == ProcessState::Down {
                node.check_ports().await?;
            }
        }
        if self.cluster.balancer().find().state() == ProcessState::Down {
            balancer::find()?;
            ports::check(state.balancer_port, "haproxy").await?;
        }
        self.say("ports", format!("{} for clients, the nodes' after it", state.balancer_port), false);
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
            nodes::answers(&self.cluster, id).await?;
        }
        let text = if done.is_empty() { "all nodes run".to_owned() } else { done.join(", ") };
        self.say("processes", text, !done.is_empty());
        Ok(())
    }

    async fn initialize(&self) -> Result<Keys> {
        let keys = self.cluster.folder().keys();
        let initialized = self.initialized().await?;
        let found = match Keys::find(self.cluster.folder())? {
            Found::Unplaced(found) => {
                Keys::place(self.cluster.folder())?;
                Found::Keys(found)
            }
            found => found,
        };
        match (found, initialized.as_slice()) {
            (Found::Keys(found) | Found::Unplaced(found), [_, ..]) => {
                self.say("initialise", format!("the keys are in {}", keys.display()), false);
                Ok(found)
            }
            (Found::Keys(_) | Found::Unplaced(_), []) => Err(Error::new(
                format!("{} holds the keys of a cluster, and no node holds its data", keys.display()),
                "put the nodes' data folders back, or move keys.json away to begin anew, then run `up` again",
            )),
            (Found::Interrupted, [only]) if self.is_first(*only) && self.cluster.state().cluster_id.is_none() => {
                self.begin_anew(*only).await
            }
            (_, [id, ..]) => Err(Error::new(
                format!("{id} is initialised, and its keys are not there: {} is missing", keys.display()),
                lost_keys(),
            )),
            (Found::Interrupted, []) => match self.initialize_first().await {
                Err(error) => match self.initialized().await?.as_slice() {
                    // The node was still at what the interrupted `up` had asked for.
                    [only] if self.is_first(*only) && self.cluster.state().cluster_id.is_none() => {
                        self.begin_anew(*only).await
                    }
                    _ => Err(error),
                },
                keys => keys,
            },
            (Found::Nothing, []) => self.initialize_first().await,
        }
    }

    /// The nodes that hold data.
    async fn initialized(&self) -> Result<Vec<NodeId>> {
        let mut found = Vec::new();
        for id in self.ids() {
            if nodes::answers(&self.cluster, id).await?.initialized {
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
        let client = self.cluster.opener(id)?;
        let told = client.sys().at(&url)?.init(SHARES, THRESHOLD).await?;
        let keys = Keys::keep(pending, told)?;
        let path = self.cluster.folder().keys();
        let text =
            format!("{SHARES} unseal keys, of which {THRESHOLD} open a node, and the root token: {}", path.display());
        self.say("initialise", text, true);
        Ok(keys)
    }

    /// The node was initialised, and all tells that its keys were lost before anybody saw them, so that its storage
    /// holds nothing. Should that be another cluster's data after all, it is only moved aside, and so is what there is
    /// of the keys.
    async fn begin_anew(&self, id: NodeId) -> Result<Keys> {
        self.cluster.service(id)?.ensure_down().await?;
        let aside = self.cluster.folder().abandon_data(id)?;
        self.cluster.folder().make_node(id)?;
        nodes::ensure_running(&self.cluster, id).await?;
        nodes::answers(&self.cluster, id).await?;
        let text = format!(
            "{id} was initialised by an `up` that ended before it had the keys; {id} begins anew, and what it stored \
             is kept in {}",
            aside.display()
        );
        self.say("initialise", text, true);
        self.initialize_first().await
    }

    async fn open(&mut self, keys: &Keys) -> Result<()> {
        let opened = nodes::open(&self.cluster, keys, &self.ids()).await?;
        let text = if opened.is_empty() { "all nodes are".to_owned() } else { list(&opened) };
        self.say("unseal", text, !opened.is_empty());
        Ok(())
    }

    /// Keeps OpenBao's own id of the cluster. It is another one once a snapshot of another cluster was restored.
    async fn agree(&mut self, leader: NodeId) -> Result<()> {
        let patience = Patience::of(AGREE);
        let found = loop {
            let found = nodes::answers(&self.cluster, leader).await?.cluster_id;
            let mut others = Vec::new();
            for id in self.ids() {
                if nodes::answers(&self.cluster, id).await?.cluster_id != found {
                    others.push(id);
                }
            }
            match others.first() {
                None => break found,
                Some(id) if !patience.wait().await => {
                    return Err(Error::new(
                        format!("{} belongs to another cluster than {leader}, which leads", list(&others)),
                        format!("run `replace {id}`: its data is moved aside, and it joins as a new node"),
                    ));
                }
                Some(_) => {}
            }
        };
        let before = std::mem::replace(&mut self.cluster.state_mut().cluster_id, found);
        if before.is_some() && before != self.cluster.state().cluster_id {
            self.say("cluster", "all nodes have a new cluster id, as after a restore: it is adopted", true);
        }
        self.cluster.folder().save(self.cluster.state())
    }

    async fn voters(&self) -> Result<()> {
        let waiting = || {
            let text = "waiting until autopilot trusts every node, which takes about 10 s".to_owned();
            (self.progress)(&Step { name: "voters", text, outcome: Outcome::Waiting });
        };
        let waited = voters::ensure(&self.cluster, waiting).await?;
        self.say("voters", "all nodes vote, and autopilot calls the cluster healthy", waited);
        Ok(())
    }

    async fn access(&self) -> Result<()> {
        let changed = access::ensure(&self.cluster).await?;
        let text = if changed.is_empty() {
            "KVv2 at secret, policy, AppRole and credential of crudservice".to_owned()
        } else {
            changed.join(", ")
        };
        self.say("access", text, !changed.is_empty());
        Ok(())
    }

    async fn balance(&self) -> Result<()> {
        let done = balancer::ensure(&self.cluster).await?;
        let text = format!("HAProxy serves on {}", self.cluster.balancer_url());
        match done {
            Some(done) => self.say("balancer", format!("{text} ({done})"), true),
            None => self.say("balancer", text, false),
        }
        Ok(())
    }
}

/// Brings each node's configuration up to date; returns those that changed.
pub(crate) fn write_configurations(cluster: &Cluster) -> Result<Vec<NodeId>> {
    let (folder, state) = (cluster.folder(), cluster.state());
    let mut written = Vec::new();
    for node in &state.nodes {
        if files::bring_to(&folder.node(node.id).config(), &config::node(folder, state, node))? {
            written.push(node.id);
        }
    }
    Ok(written)
}

fn list(ids: &[NodeId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
