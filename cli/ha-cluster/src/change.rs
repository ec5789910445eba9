//! Changes the nodes of a cluster, or their version, one node at a time while clients work: planned first, so that what
//! can't end well is refused before anything is done.

use std::fmt;
use std::time::Duration;

use semver::Version;

use crate::cluster::Cluster;
use crate::keys::is_refused;
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::state::Node;
use crate::status::members;
use crate::up::{Outcome, Step, bring_up, write_configurations};
use crate::wait::Patience;
use crate::{Error, Result, balancer, files, ports, server};

/// The highest number of a node that is added: there are ports for so many.
const MOST: u8 = 9;

/// The fewest nodes that survive the failure of one.
const FEWEST: usize = 3;

/// How long a node may take to finish its requests, and to end.
const FINISHES: Duration = Duration::from_secs(30);

/// How long OpenBao sleeps after a step-down. The node serves as a standby meanwhile; one that is sealed or told to end
/// would refuse all requests until the sleep is over.
const RESTS: Duration = Duration::from_secs(10);

/// How long the leader may take to remove a member.
const LEAVES: Duration = Duration::from_secs(30);

/// How often a leader is asked to step down that is elected again.
const STEPS_DOWN: u8 = 3;

/// What is to become of the nodes of a cluster. See [`Cluster::change`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// One more node, with the lowest free number.
    Add,
    /// A new node with the name and ports of this one. Its data is moved aside, so that may be broken or lost.
    Replace(NodeId),
    /// This node leaves the cluster.
    Remove(NodeId),
    /// All nodes get this version of OpenBao; the newest that is found where nothing is given.
    Upgrade(Option<String>),
}

/// What a [`Change`] will do, step by step, with the usual time of each.
#[derive(Clone, Debug)]
pub struct Plan(Vec<Action>);

#[derive(Clone, Debug)]
enum Action {
    Snapshot,
    /// The node, and whether it leads.
    Stop(NodeId, bool),
    Leave(NodeId),
    Forget(NodeId),
    /// The node, and whether it is a new one.
    Start(Node, bool),
}

impl Plan {
    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A numbered list.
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
    /// How long it usually takes.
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
            Self::Stop(id, false) => write!(f, "stop {id} once it has finished its requests"),
            Self::Stop(id, true) => write!(f, "let another node lead, and stop {id} once it has finished its requests"),
            Self::Leave(id) => write!(f, "remove {id} from the cluster, and move its data aside"),
            Self::Forget(id) => write!(f, "remove {id} from cluster.json"),
            Self::Start(node, is_new) => {
                write!(f, "start {} with OpenBao {} on port {}", node.id, node.version, node.port)?;
                f.write_str(if *is_new { ", and wait until it votes" } else { ", and wait until it has caught up" })
            }
        }
    }
}

impl Cluster {
    /// Says what a change will do, and does nothing.
    ///
    /// # Errors
    /// Where the change would cost the cluster its quorum, or can't be made: there is no such node, no such server, or an
    /// older version is asked for.
    pub async fn plan(&self, change: &Change) -> Result<Plan> {
        let actions = match change {
            Change::Add => vec![Action::Start(self.another().await?, true)],
            Change::Replace(id) => {
                let node = self.state().node(*id)?.clone();
                self.require_quorum_without(*id).await?;
                vec![self.stopping(*id).await, Action::Leave(*id), Action::Start(node, true)]
            }
            Change::Remove(id) => {
                self.state().node(*id)?;
                let (is_well, voters) = self.require_quorum_without(*id).await?;
                if is_well && voters <= FEWEST {
                    return Err(Error::new(
                        format!("without {id}, the cluster has {} nodes, and stops when one fails", voters - 1),
                        format!("run `add` first, or `replace {id}` for a new node in its place"),
                    ));
                }
                vec![self.stopping(*id).await, Action::Leave(*id), Action::Forget(*id)]
            }
            Change::Upgrade(version) => self.upgrade(version.as_deref()).await?,
        };
        Ok(Plan(actions))
    }

    /// Changes the nodes while clients work. `progress` hears of every step. Where it is interrupted, `up` brings the
    /// cluster to a whole state, and the same change can be made again.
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
    /// Those of [`Cluster::plan`], before anything was changed; and where a step fails.
    pub async fn change(&mut self, change: &Change, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let _lock = self.folder().lock().await?;
        *self = Self::open(self.path())?;
        let Plan(actions) = self.plan(change).await?;
        let total = actions.len();
        for (number, action) in (1..).zip(actions) {
            let name = format!("step {number} of {total}");
            let text = format!("{action}; usually {} s", action.seconds());
            progress(&Step { name: &name, text, outcome: Outcome::Waiting });
            self.carry_out(action, &|step| {
                if step.outcome == Outcome::Changed {
                    progress(step);
                }
            })
            .await?;
        }
        Ok(())
    }

    async fn carry_out(&mut self, action: Action, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let done = |text: String| progress(&Step { name: "saved", text, outcome: Outcome::Changed });
        match action {
            Action::Snapshot => done(self.snapshot_before("upgrade").await?.path.display().to_string()),
            Action::Stop(id, _) => self.retire(id).await?,
            Action::Leave(id) => {
                self.leave(id).await?;
                if let Some(aside) = self.folder().set_aside(id)? {
                    done(format!("its data is in {}", aside.display()));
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

    async fn stopping(&self, id: NodeId) -> Action {
        Action::Stop(id, self.leader().await.is_ok_and(|leader| leader == id))
    }

    /// Gives a new node the user's own configuration: all nodes must have the same audit devices.
    fn copy_extra_config(&self, id: NodeId) -> Result<()> {
        let extra = |id| self.folder().node(id).extra_config();
        let mut others = self.state().node_ids().map(extra).filter(|path| path.exists());
        if self.state().node(id).is_err()
            && !extra(id).exists()
            && let Some(text) = others.next().map(|path| files::read(&path)).transpose()?.flatten()
        {
            self.folder().make_node(id)?;
            files::replace(&extra(id), text.as_bytes())?;
        }
        Ok(())
    }

    /// One more node, as it will be.
    async fn another(&self) -> Result<Node> {
        let status = self.status().await?;
        if !status.is_healthy() {
            return Err(Error::new(
                format!("the cluster isn't whole: {}", status.problems.join("; ")),
                "run `up` first, then this command again",
            ));
        }
        let free = (1..=MOST).filter_map(|number| NodeId::new(number).ok());
        let Some(id) = free.into_iter().find(|id| self.state().node(*id).is_err()) else {
            return Err(Error::new(format!("the cluster has {MOST} nodes, and no more"), "remove one first"));
        };
        let (port, cluster_port) = ports::beside(self.state().balancer_port, id)?;
        let version = self.version().to_owned();
        let known = self.state().nodes.iter().find(|node| node.version == version).map(|node| node.program.as_path());
        let program = server::find(Some(&version), known).await?.program;
        Ok(Node { id, port, cluster_port, version, program })
    }

    /// The standbys first, and among them those that are down: a run that was interrupted left them so.
    async fn upgrade(&self, version: Option<&str>) -> Result<Vec<Action>> {
        let versions = || self.state().nodes.iter().map(|node| (node.id, node.version.as_str()));
        let server = match version.map(server::checked_version).transpose()? {
            Some(version) => {
                refuse_older(&version, versions())?;
                server::find(Some(&version), None).await?
            }
            None => server::newest().await?,
        };
        refuse_older(&server.version, versions())?;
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

    /// Refuses where the other nodes alone have no majority. Returns whether the node itself is a voter that works, and how
    /// many voters there are.
    async fn require_quorum_without(&self, id: NodeId) -> Result<(bool, usize)> {
        let client = self.operator_builder()?.deadline(Duration::from_secs(5)).build()?;
        let ask = async || {
            let autopilot = client.sys().raft().autopilot_state().await?;
            let members = members(self, &client, &autopilot).await?;
            Ok((autopilot, members))
        };
        let (autopilot, members) = ask().await.map_err(|error| {
            let what = format!("{id} can't be changed, because no leader says who votes");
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
        let next = "run `up`, which brings the others back, then this command again";
        require_majority(id, others, voters.len(), next)?;
        Ok((voters.contains(&name.as_str()) && is_well(&name), voters.len()))
    }

    /// Ends a node so that clients notice nothing: another one leads, new connections go elsewhere, and it finishes the
    /// requests that it has.
    async fn retire(&self, id: NodeId) -> Result<()> {
        let service = self.service(id)?;
        if service.find().state() != ProcessState::Running {
            return service.ensure_down().await;
        }
        self.require_quorum_without(id).await?;
        balancer::leave_out(self, id).await?;
        for turn in 1..=STEPS_DOWN {
            if self.leader().await? != id {
                break;
            }
            match self.step_down().await {
                Ok(_) => tokio::time::sleep(RESTS).await,
                Err(error) if turn == STEPS_DOWN => return Err(error),
                Err(_) => {}
            }
        }
        self.finish_requests(id).await?;
        service.terminate()?;
        match service.settle(ProcessState::Down, FINISHES).await {
            Ok(()) => Ok(()),
            Err(_) => service.ensure_down().await,
        }
    }

    /// Seals a node, which finishes its requests first. A signal alone would cut them off.
    async fn finish_requests(&self, id: NodeId) -> Result<()> {
        let client = self.operator_builder()?.deadline(FINISHES).build()?;
        match client.sys().at(&self.url(id)?)?.seal().await {
            Err(error) if is_refused(&error) => Err(self.operator_error(error)),
            // One that can't be sealed, or is already, is ended all the same.
            _ => Ok(()),
        }
    }

    /// Removes a node that is down from the members.
    async fn leave(&self, id: NodeId) -> Result<()> {
        let leader = self.url(self.wait_for_leader().await?)?;
        let client = self.operator()?;
        let raft = client.sys().at(&leader)?.raft();
        let (name, patience) = (id.to_string(), Patience::of(LEAVES));
        loop {
            raft.remove_peer(&name).await.map_err(|error| self.operator_error(error))?;
            // Autopilot promotes nodes based on a cached state, which adds a removed node back as a voter. The removal is
            // final only once that state has dropped the node.
            let is_cached = raft.autopilot_state().await?.servers.contains_key(&name);
            if !is_cached && raft.configuration().await?.servers.iter().all(|member| member.node_id != name) {
                return Ok(());
            }
            if !patience.wait().await {
                let what = format!("the leader did not remove {id} {}", patience.within());
                return Err(Error::new(what, "run `up`, which starts it again, then this command again"));
            }
        }
    }
}

/// Refuses a change that leaves the other voters without a majority.
pub(crate) fn require_majority(without: impl fmt::Display, others: usize, voters: usize, next: &str) -> Result<()> {
    let needed = voters / 2 + 1;
    if others >= needed {
        return Ok(());
    }
    Err(Error::new(format!("without {without}, {others} of {voters} voters work, and {needed} are needed"), next))
}

/// Refuses a version of OpenBao that is older than that of one of these nodes.
pub(crate) fn refuse_older<'a>(
    version: &str,
    nodes: impl IntoIterator<Item = (impl fmt::Display, &'a str)>,
) -> Result<()> {
    let order = |version: &str| Version::parse(version).ok();
    match nodes.into_iter().find(|(_, newer)| order(newer) > order(version)) {
        None => Ok(()),
        Some((id, newer)) => Err(Error::new(
            format!("{id} has OpenBao {newer}, and {version} is older: it can't read what a newer version stored"),
            "to go back, restore the snapshot from before the upgrade into a new cluster of the older version",
        )),
    }
}
