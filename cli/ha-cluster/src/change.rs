//! Rolling membership changes and upgrades without downtime. Each change is planned first, so that an unsafe one is
//! rejected before anything is modified.

use std::fmt;
use std::time::Duration;

use semver::Version;

use crate::cluster::Cluster;
use crate::keys::is_token_rejected;
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::state::Node;
use crate::status::members;
use crate::up::{Outcome, Step, bring_up, write_configurations};
use crate::wait::Poller;
use crate::{Error, Result, balancer, files, ports, server, voters};

/// The highest node number that `add` assigns, limited by the size of the cluster's port block.
const MAX_NODES: u8 = 9;

/// The smallest cluster that tolerates a node failure.
const MIN_NODES: usize = 3;

/// How long a node may take to drain its requests and exit.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long OpenBao pauses after a step-down. The node serves as a standby during the pause, but sealing or terminating
/// it then makes it reject all requests until the pause ends.
const STEP_DOWN_SLEEP: Duration = Duration::from_secs(10);

/// How long the leader may take to remove a member.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of step-downs if the same leader keeps being re-elected.
const MAX_STEP_DOWNS: u8 = 3;

/// A change to a cluster's nodes. See [`Cluster::change`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Adds a node with the lowest free number.
    Add,
    /// Replaces a node with a new one that has the same name and ports. The old data is moved aside, so this works even
    /// if it is corrupt or lost.
    Replace(NodeId),
    /// Removes a node from the cluster.
    Remove(NodeId),
    /// Upgrades all nodes to this OpenBao version, or to the newest one installed if `None`.
    Upgrade(Option<String>),
}

/// The steps of a [`Change`], with their typical durations.
#[derive(Clone, Debug)]
pub struct Plan(Vec<Action>);

#[derive(Clone, Debug)]
enum Action {
    Snapshot,
    /// Stops a node. The flag is `true` for the leader.
    Stop(NodeId, bool),
    Leave(NodeId),
    Forget(NodeId),
    /// Starts a node. The flag is `true` for a new node.
    Start(Node, bool),
}

impl Plan {
    /// Returns `true` if there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Formats the plan as a numbered list.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, action) in (1..).zip(&self.0) {
            writeln!(f, "{number}. {action}")?;
        }
        let seconds: u16 = self.0.iter().map(Action::seconds).sum();
        writeln!(f, "This usually takes {seconds} s.")
    }
}

impl Action {
    /// Returns the typical duration in seconds.
    fn seconds(&self) -> u16 {
        match self {
            Self::Snapshot | Self::Leave(_) | Self::Forget(_) => 1,
            Self::Stop(_, false) => 2,
            Self::Stop(_, true) => 13,
            Self::Start(_, false) => 5,
            Self::Start(_, true) => 20,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot => f.write_str("save a snapshot"),
            Self::Stop(id, false) => write!(f, "stop {id} after draining its requests"),
            Self::Stop(id, true) => write!(f, "transfer leadership, and stop {id} after draining its requests"),
            Self::Leave(id) => write!(f, "remove {id} from the cluster, and move its data aside"),
            Self::Forget(id) => write!(f, "remove {id} from cluster.json"),
            Self::Start(node, is_new) => {
                write!(f, "start {} with OpenBao {} on port {}", node.id, node.version, node.port)?;
                f.write_str(if *is_new {
                    ", and wait until it is a voter"
                } else {
                    ", and wait until it has caught up"
                })
            }
        }
    }
}

impl Cluster {
    /// Plans a change without applying it.
    ///
    /// # Errors
    /// Fails if the cluster would lose its quorum, the node or the server binary doesn't exist, or the change is a
    /// downgrade.
    pub async fn plan(&self, change: &Change) -> Result<Plan> {
        let actions = match change {
            Change::Add => vec![Action::Start(self.next_node().await?, true)],
            Change::Replace(id) => {
                let node = self.state().node(*id)?.clone();
                self.require_quorum_without(*id).await?;
                vec![self.stopping(*id).await, Action::Leave(*id), Action::Start(node, true)]
            }
            Change::Remove(id) => {
                self.state().node(*id)?;
                let (is_well, voters) = self.require_quorum_without(*id).await?;
                if is_well && voters <= MIN_NODES {
                    return Err(Error::new(
                        format!("without {id}, the cluster would have {} nodes and tolerate no failure", voters - 1),
                        format!("run `add` first, or `replace {id}` to swap it for a new node"),
                    ));
                }
                vec![self.stopping(*id).await, Action::Leave(*id), Action::Forget(*id)]
            }
            Change::Upgrade(version) => self.upgrade(version.as_deref()).await?,
        };
        Ok(Plan(actions))
    }

    /// Applies a change without downtime, calling `progress` for each step. After an interruption, run `up` to repair
    /// the cluster, then repeat the change.
    ///
    /// ```no_run
    /// # async fn example(mut cluster: ha_cluster::Cluster) -> ha_cluster::Result<()> {
    /// use ha_cluster::Change;
    ///
    /// cluster.change(&Change::Add, &|step| eprintln!("{}", step.text)).await?;
    /// cluster.change(&Change::Upgrade(Some("2.7.2".to_owned())), &|_| ()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails like [`Cluster::plan`] before anything is modified, or if a step fails.
    pub async fn change(&mut self, change: &Change, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let _lock = self.folder().lock().await?;
        *self = Self::open(self.path())?;
        let Plan(actions) = self.plan(change).await?;
        let total = actions.len();
        for (number, action) in (1..).zip(actions) {
            let name = format!("step {number} of {total}");
            let text = format!("{action}; usually {} s", action.seconds());
            progress(&Step { name: &name, text, outcome: Outcome::Waiting });
            self.execute(action, &|step| {
                if step.outcome == Outcome::Changed {
                    progress(step);
                }
            })
            .await?;
        }
        Ok(())
    }

    async fn execute(&mut self, action: Action, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let done = |text: String| progress(&Step { name: "saved", text, outcome: Outcome::Changed });
        match action {
            Action::Snapshot => done(self.snapshot_before("upgrade").await?.path.display().to_string()),
            Action::Stop(id, _) => self.retire(id).await?,
            Action::Leave(id) => {
                self.leave(id).await?;
                if let Some(backup) = self.folder().retire_data(id)? {
                    done(format!("its data is in {}", backup.display()));
                }
            }
            Action::Forget(id) => {
                self.state_mut().nodes.retain(|node| node.id != id);
                self.folder().save(self.state())?;
                write_configurations(self)?;
                balancer::ensure(self).await?;
            }
            Action::Start(node, _) => {
                self.copy_extra_config(node.id)?;
                self.state_mut().put(node);
                self.folder().save(self.state())?;
                *self = bring_up(self.clone(), progress).await?;
            }
        }
        Ok(())
    }

    /// Restarts every node but the leader, one at a time. The caller must hold the folder's lock.
    pub(crate) async fn restart_standbys(&self, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let leader = self.wait_for_leader().await?;
        let mut standbys = self.status().await?.nodes;
        standbys.retain(|node| node.id != leader);
        // The quorum may need these while another node restarts. They restart too: they begin with their old data.
        for node in standbys.iter().filter(|node| node.sealed != Some(false)) {
            self.service(node.id)?.ensure_down().await?;
            self.start(node.id).await?;
        }
        for node in &standbys {
            voters::ensure(self, || ()).await?;
            balancer::ensure(self).await?;
            self.retire(node.id).await?;
            self.start(node.id).await?;
            progress(&Step { name: "restart", text: format!("restarted {}", node.id), outcome: Outcome::Changed });
        }
        Ok(())
    }

    /// Removes a node from the cluster and moves its data aside, so that `up` lets it join again. The caller must hold
    /// the folder's lock.
    pub(crate) async fn set_aside(&self, id: NodeId) -> Result<()> {
        self.service(id)?.ensure_down().await?;
        self.leave(id).await?;
        self.folder().retire_data(id).map(drop)
    }

    async fn stopping(&self, id: NodeId) -> Action {
        Action::Stop(id, self.leader().await.is_ok_and(|leader| leader == id))
    }

    /// Copies the user's `extra.hcl` to a new node, because all nodes must have the same audit devices.
    fn copy_extra_config(&self, id: NodeId) -> Result<()> {
        let extra = |id| self.folder().node(id).extra_config();
        let mut others = self.state().node_ids().map(extra).filter(|path| path.exists());
        if self.state().node(id).is_err()
            && !extra(id).exists()
            && let Some(text) = others.next().map(|path| files::read(&path)).transpose()?.flatten()
        {
            self.folder().create_node(id)?;
            files::replace(&extra(id), text.as_bytes())?;
        }
        Ok(())
    }

    /// Chooses the ID, ports and binary for a new node.
    async fn next_node(&self) -> Result<Node> {
        let status = self.status().await?;
        if !status.is_healthy() {
            return Err(Error::new(
                format!("the cluster is not healthy: {}", status.problems.join("; ")),
                "run `up` first, then this command again",
            ));
        }
        let free = (1..=MAX_NODES).filter_map(|number| NodeId::new(number).ok());
        let Some(id) = free.into_iter().find(|id| self.state().node(*id).is_err()) else {
            return Err(Error::new(
                format!("the cluster already has the maximum of {MAX_NODES} nodes"),
                "remove one first",
            ));
        };
        let (port, cluster_port) = ports::next_free(self.state().balancer_port, id)?;
        let version = self.version().to_owned();
        let known = self.state().nodes.iter().find(|node| node.version == version).map(|node| node.program.as_path());
        let program = server::find(Some(&version), known).await?.program;
        Ok(Node { id, port, cluster_port, version, program })
    }

    /// Plans an upgrade: first any nodes that an interrupted run left down, then the standbys, then the leader.
    async fn upgrade(&self, version: Option<&str>) -> Result<Vec<Action>> {
        let versions = || self.state().nodes.iter().map(|node| (node.id, node.version.as_str()));
        let server = match version.map(server::checked_version).transpose()? {
            Some(version) => {
                reject_downgrade(&version, versions())?;
                server::find(Some(&version), None).await?
            }
            None => server::newest().await?,
        };
        reject_downgrade(&server.version, versions())?;
        let status = self.status().await?;
        let leader = self.leader().await?;
        let is_well = |id: NodeId| status.nodes.iter().any(|node| node.id == id && node.sealed == Some(false));
        let mut nodes: Vec<Node> = self.state().nodes.clone();
        nodes.retain(|node| node.version != server.version || !is_well(node.id));
        nodes.sort_by_key(|node| (node.id == leader, is_well(node.id)));
        let mut actions = Vec::new();
        if let Some(first) = nodes.first() {
            self.require_quorum_without(first.id).await?;
        }
        if !nodes.is_empty() && self.state().nodes.iter().all(|node| node.version != server.version) {
            actions.push(Action::Snapshot);
        }
        for node in nodes {
            if node.version != server.version {
                actions.push(Action::Stop(node.id, node.id == leader));
            }
            let (version, program) = (server.version.clone(), server.program.clone());
            actions.push(Action::Start(Node { version, program, ..node }, false));
        }
        Ok(actions)
    }

    /// Checks that the other nodes have a quorum without `id`. Returns whether `id` is a healthy voter, and the number
    /// of voters.
    async fn require_quorum_without(&self, id: NodeId) -> Result<(bool, usize)> {
        let client = self.operator_builder()?.timeout(Duration::from_secs(5)).build()?;
        let query = async || {
            let autopilot = client.sys().raft().autopilot_state().await?;
            let members = members(self, &client, &autopilot).await?;
            Ok((autopilot, members))
        };
        let (autopilot, members) = query().await.map_err(|error| {
            let what = format!("{id} can't be changed, because the voters could not be read from a leader");
            self.operator_error(error).during(what)
        })?;
        let status = self.status().await?;
        let is_well = |name: &str| match status.nodes.iter().find(|node| node.id.to_string() == name) {
            Some(node) => node.process == ProcessState::Running && node.sealed == Some(false),
            None => autopilot.servers.get(name).is_some_and(|server| server.healthy),
        };
        let name = id.to_string();
        let voters: Vec<&str> =
            members.iter().filter(|member| member.voter).map(|member| member.node_id.as_str()).collect();
        let others = voters.iter().filter(|voter| **voter != name && is_well(voter)).count();
        let next = "run `up` to restore the other nodes, then this command again";
        require_majority(id, others, voters.len(), next)?;
        Ok((voters.contains(&name.as_str()) && is_well(&name), voters.len()))
    }

    /// Stops a node gracefully: takes it out of the load balancer, transfers leadership, and drains its requests.
    async fn retire(&self, id: NodeId) -> Result<()> {
        let service = self.service(id)?;
        if service.find()?.state() != ProcessState::Running {
            return service.ensure_down().await;
        }
        self.require_quorum_without(id).await?;
        balancer::leave_out(self, id).await?;
        for attempt in 1..=MAX_STEP_DOWNS {
            if self.leader().await? != id {
                break;
            }
            match self.step_down().await {
                Ok(_) => tokio::time::sleep(STEP_DOWN_SLEEP).await,
                Err(error) if attempt == MAX_STEP_DOWNS => return Err(error),
                Err(_) => {}
            }
        }
        self.finish_requests(id).await?;
        service.terminate()?;
        match service.settle(ProcessState::Down, DRAIN_TIMEOUT).await {
            Ok(()) => Ok(()),
            Err(_) => service.ensure_down().await,
        }
    }

    /// Drains a node's requests by sealing it. A signal alone would abort them.
    async fn finish_requests(&self, id: NodeId) -> Result<()> {
        let client = self.operator_builder()?.timeout(DRAIN_TIMEOUT).build()?;
        match client.sys().at(&self.url(id)?)?.seal().await {
            Err(error) if is_token_rejected(&error) => Err(self.operator_error(error)),
            // Stop the node anyway if it can't be sealed or is already sealed.
            _ => Ok(()),
        }
    }

    /// Removes a stopped node from the Raft configuration.
    async fn leave(&self, id: NodeId) -> Result<()> {
        let leader = self.url(self.wait_for_leader().await?)?;
        let client = self.operator()?;
        let raft = client.sys().at(&leader)?.raft();
        let (name, poller) = (id.to_string(), Poller::new(REMOVE_TIMEOUT));
        loop {
            raft.remove_peer(&name).await.map_err(|error| self.operator_error(error))?;
            // Autopilot promotes nodes based on a cached state, so it can add a removed node back as a voter. The
            // removal is final only once the node is gone from that state.
            let is_cached = raft.autopilot_state().await?.servers.contains_key(&name);
            if !is_cached && raft.configuration().await?.servers.iter().all(|member| member.node_id != name) {
                return Ok(());
            }
            if !poller.wait().await {
                let what = format!("the leader did not remove {id} {}", poller.within());
                return Err(Error::new(what, "run `up` to restart the node, then this command again"));
            }
        }
    }
}

/// Fails unless `others`, the number of healthy voters besides the node `without`, is a majority of `voters`.
pub(crate) fn require_majority(without: impl fmt::Display, others: usize, voters: usize, next: &str) -> Result<()> {
    let needed = voters / 2 + 1;
    if others >= needed {
        return Ok(());
    }
    Err(Error::new(format!("without {without}, {others} of {voters} voters are healthy; the quorum is {needed}"), next))
}

/// Fails if `version` is older than the version of any of `nodes`.
pub(crate) fn reject_downgrade<'a>(
    version: &str,
    nodes: impl IntoIterator<Item = (impl fmt::Display, &'a str)>,
) -> Result<()> {
    let order = |version: &str| Version::parse(version).ok();
    match nodes.into_iter().find(|(_, newer)| order(newer) > order(version)) {
        None => Ok(()),
        Some((id, newer)) => Err(Error::new(
            format!("{id} runs OpenBao {newer}, and {version} is older: it can't read a newer version's data"),
            "to downgrade, restore the pre-upgrade snapshot into a new cluster of the older version",
        )),
    }
}
