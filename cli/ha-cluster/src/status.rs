//! The cluster's health report: processes, nodes and the load balancer.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use baokit::Client;
use baokit::sys::{AutopilotState, Health, RaftServer};
use serde::Serialize;
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::keys::Keys;
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::{Error, Result, ports};

/// The timeout for querying the voters.
const VOTERS_TIMEOUT: Duration = Duration::from_secs(3);

/// The problem reported for a removed node that is still running. HAProxy can't detect this state.
pub(crate) const REMOVED: &str = "is no member of the cluster any more and still runs, and HAProxy sends it requests, \
                                  which it serves from the data it had when it was removed";

/// The status of a cluster.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// The cluster's name.
    pub name: String,
    /// The cluster's folder.
    pub folder: String,
    /// The nodes, sorted by ID.
    pub nodes: Vec<NodeStatus>,
    /// The load balancer, or `None` if the cluster was created without one.
    pub balancer: Option<BalancerStatus>,
    /// The problems found. Empty if the cluster is healthy.
    pub problems: Vec<String>,
}

/// The status of a node.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct NodeStatus {
    /// The node's name.
    pub id: NodeId,
    /// The API address.
    pub url: String,
    /// The process state.
    pub process: ProcessState,
    /// Whether the node is sealed, or `None` if it doesn't respond.
    pub sealed: Option<bool>,
    /// Whether the node reports itself as the leader, or `None` if it doesn't respond or is sealed.
    pub leader: Option<bool>,
    /// Whether the node is a voter, or `None` if unknown.
    pub voter: Option<bool>,
    /// Whether the node is a Raft member, or `None` if unknown. A removed node that is still running reports itself as
    /// healthy and serves stale data.
    pub member: Option<bool>,
    /// The OpenBao version, or `None` if the node doesn't respond.
    pub version: Option<String>,
}

/// The status of the load balancer.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct BalancerStatus {
    /// The address for clients.
    pub url: String,
    /// The process state.
    pub process: ProcessState,
    /// Whether a node responds through the load balancer.
    pub serves: bool,
}

/// Queries all nodes and the load balancer concurrently, with short timeouts.
pub(crate) async fn look(cluster: &Cluster) -> Result<Status> {
    let mut nodes = Vec::new();
    for (id, url) in cluster.nodes() {
        let process = cluster.process_state(id)?;
        let (sealed, leader, voter, member, version) = (None, None, None, None, None);
        nodes.push(NodeStatus { id, url, process, sealed, leader, voter, member, version });
    }
    let (responses, serves) = query_nodes(cluster, &nodes).await;
    for node in &mut nodes {
        if let Some(health) = responses.get(&node.id) {
            node.sealed = Some(health.sealed);
            node.leader = (!health.sealed && health.initialized).then_some(!health.standby);
            node.version = Some(health.version.clone());
        }
    }
    let leader = leader(cluster, &nodes).await;
    if let Ok(LeaderView { members, .. }) = &leader {
        for node in &mut nodes {
            let member = members.iter().find(|member| member.node_id == node.id.to_string());
            node.voter = Some(member.is_some_and(|member| member.voter));
            node.member = Some(member.is_some());
        }
    }
    let process = cluster.balancer().find()?.state();
    let has_balancer = !cluster.state().no_balancer;
    let balancer = has_balancer.then(|| BalancerStatus { url: cluster.balancer_url(), process, serves });
    let mut problems = problems(&nodes, &leader);
    problems.extend(balancer.as_ref().and_then(BalancerStatus::problem));
    problems.extend(conflicts(cluster, &nodes, balancer.as_ref())?);
    let (name, folder) = (cluster.name().to_owned(), cluster.path().display().to_string());
    Ok(Status { name, folder, nodes, balancer, problems })
}

/// Reports foreign processes on the ports of a service that is down, and processes whose folder was moved.
fn conflicts(cluster: &Cluster, nodes: &[NodeStatus], balancer: Option<&BalancerStatus>) -> Result<Vec<String>> {
    let (mut free, mut services) = (Vec::new(), vec![cluster.balancer()]);
    if balancer.is_some_and(|balancer| balancer.process == ProcessState::Down) {
        free.push(cluster.state().balancer_port);
    }
    for node in nodes {
        let ports = cluster.state().node(node.id)?;
        if node.process == ProcessState::Down {
            free.extend([ports.port, ports.cluster_port]);
        }
        services.push(cluster.service(node.id)?);
    }
    free.retain(|port| ports::is_used(*port));
    let mut conflicts: Vec<String> =
        free.iter().map(|port| format!("port {port} is in use by another program")).collect();
    for service in services {
        if let Some(pid) = service.find()?.displaced {
            conflicts.push(format!("{} (process {pid}) runs in a folder that was moved or deleted", service.label));
        }
    }
    Ok(conflicts)
}

/// Returns the health of each responding node, and whether any node responds through the load balancer.
async fn query_nodes(cluster: &Cluster, nodes: &[NodeStatus]) -> (BTreeMap<NodeId, Health>, bool) {
    let mut requests = JoinSet::new();
    let running = nodes.iter().filter(|node| node.process == ProcessState::Running);
    let balancer = (!cluster.state().no_balancer).then(|| (None, cluster.balancer_url()));
    let addresses = running.map(|node| (Some(node.id), node.url.clone())).chain(balancer);
    for (id, url) in addresses {
        // Without certificates, no probe is possible, and every row shows as not responding.
        let Ok(client) = cluster.probe([url]) else { continue };
        requests.spawn(async move { (id, client.sys().health().await) });
    }
    let (mut responses, mut serves) = (BTreeMap::new(), false);
    while let Some(response) = requests.join_next().await {
        match response {
            Ok((Some(id), Ok(health))) => drop(responses.insert(id, health)),
            Ok((None, Ok(_))) => serves = true,
            _ => {}
        }
    }
    (responses, serves)
}

/// The leader's view of the members.
struct LeaderView {
    autopilot: AutopilotState,
    members: Vec<RaftServer>,
}

/// Queries the leader for the members. The error is a short reason.
async fn leader(cluster: &Cluster, nodes: &[NodeStatus]) -> Result<LeaderView, String> {
    // Skip paused nodes, which would use up the deadline.
    let open: Vec<&String> = nodes.iter().filter(|node| node.sealed == Some(false)).map(|node| &node.url).collect();
    let query = async || -> Result<LeaderView> {
        Keys::load(cluster.folder())?;
        if open.is_empty() {
            return Err(Error::new("no node is unsealed", "run `up`"));
        }
        let client = cluster.operator_builder()?.urls(open).timeout(VOTERS_TIMEOUT).build()?;
        let autopilot = client.sys().raft().autopilot_state().await.map_err(|error| cluster.operator_error(error))?;
        let members = members(cluster, &client, &autopilot).await.map_err(|error| cluster.operator_error(error))?;
        Ok(LeaderView { autopilot, members })
    };
    query().await.map_err(|error| error.what().to_owned())
}

/// Queries the leader for the members. Other nodes are not reliable: a removed node may still list itself.
pub(crate) async fn members(
    cluster: &Cluster,
    client: &Client,
    state: &AutopilotState,
) -> baokit::Result<Vec<RaftServer>> {
    let sys = match state.leader.parse().and_then(|id| cluster.url(id)) {
        Ok(leader) => client.sys().at(&leader)?,
        // The leader is not one of this folder's nodes, so fall back to any node.
        Err(_) => client.sys(),
    };
    Ok(sys.raft().configuration().await?.servers)
}

fn problems(nodes: &[NodeStatus], leader: &Result<LeaderView, String>) -> Vec<String> {
    let mut problems: Vec<String> = nodes.iter().filter_map(NodeStatus::problem).collect();
    match nodes.iter().filter(|node| node.leader == Some(true)).count() {
        0 => problems.push("no node leads".to_owned()),
        1 => {}
        _ => {
            problems.push("more than one node says that it leads: one of them was deposed and does not know".to_owned())
        }
    }
    match leader {
        Err(reason) => problems.push(format!("nobody could say who votes: {reason}")),
        Ok(view) => {
            let is_ours = |member: &RaftServer| nodes.iter().any(|node| node.id.to_string() == member.node_id);
            for other in view.members.iter().filter(|member| !is_ours(member)) {
                let votes = if other.voter { " and votes" } else { "" };
                problems.push(format!(
                    "{id} at {} is a member of the cluster{votes}, and is none of its nodes here; \
                     `bao operator raft remove-peer {id}` removes it",
                    other.address,
                    id = other.node_id
                ));
            }
            if !view.autopilot.healthy {
                problems.push("autopilot does not call the cluster healthy".to_owned());
            }
        }
    }
    problems
}

impl NodeStatus {
    fn problem(&self) -> Option<String> {
        let what = match (self.process, self.sealed, self.voter) {
            (ProcessState::Down | ProcessState::Stopped, ..) => format!("is {}", self.process.as_str()),
            (_, None, _) => "does not respond".to_owned(),
            (_, Some(true), _) => "is sealed".to_owned(),
            _ if self.member == Some(false) => {
                format!("{REMOVED}: end it with `kill {}`", self.id)
            }
            (_, _, Some(false)) => "does not vote".to_owned(),
            _ => return None,
        };
        Some(format!("{} {what}", self.id))
    }

    fn row(&self) -> [String; 7] {
        let word = |value: Option<bool>, yes: &str, no: &str| {
            value.map_or("-", |value| if value { yes } else { no }.trim()).to_owned()
        };
        [
            self.id.to_string(),
            self.process.as_str().to_owned(),
            word(self.sealed, "sealed", "unsealed"),
            word(self.leader, "leader", "standby"),
            word(self.voter, "voter", "no"),
            self.version.clone().unwrap_or_else(|| "-".to_owned()),
            self.url.clone(),
        ]
    }
}

impl BalancerStatus {
    fn problem(&self) -> Option<String> {
        match self.process {
            ProcessState::Running if self.serves => None,
            ProcessState::Running => Some("no node responds through haproxy".to_owned()),
            state => Some(format!("haproxy is {}", state.as_str())),
        }
    }

    fn row(&self) -> [String; 7] {
        let serves = if self.serves { "serves" } else { "-" };
        let none = || "-".to_owned();
        [
            "haproxy".to_owned(),
            self.process.as_str().to_owned(),
            none(),
            serves.to_owned(),
            none(),
            none(),
            self.url.clone(),
        ]
    }
}

impl Status {
    /// Returns `true` if every node is a running, unsealed voter, there is one leader, and the load balancer works.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.problems.is_empty()
    }

    /// Serializes the status as a JSON object.
    ///
    /// # Errors
    /// Never fails in practice: the status contains only strings, numbers and booleans.
    pub fn to_json(&self) -> Result<String> {
        #[derive(Serialize)]
        struct Document<'a> {
            healthy: bool,
            #[serde(flatten)]
            status: &'a Status,
        }
        let text = serde_json::to_string_pretty(&Document { healthy: self.is_healthy(), status: self });
        text.map(|text| text + "\n")
            .map_err(|error| Error::new(format!("could not serialize the status: {error}"), "please report this bug"))
    }
}

/// Formats the status as a table, followed by any problems.
impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = ["NODE", "PROCESS", "SEAL", "ROLE", "VOTER", "VERSION", "URL"].map(str::to_owned);
        let mut rows = vec![head];
        rows.extend(self.nodes.iter().map(NodeStatus::row));
        rows.extend(self.balancer.as_ref().map(BalancerStatus::row));
        writeln!(f, "cluster {} in {}", self.name, self.folder)?;
        for row in &rows {
            let cells = row.iter().enumerate().map(|(column, cell)| {
                let width = rows.iter().filter_map(|row| row.get(column)).map(String::len).max().unwrap_or(0);
                format!("{cell:width$}")
            });
            writeln!(f, "{}", cells.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        if self.is_healthy() {
            return writeln!(f, "healthy");
        }
        writeln!(f, "not healthy: {}", self.problems.join("; "))
    }
}
