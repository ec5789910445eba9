//! Cluster health as reported by the leader and the nodes: replication lag and failure tolerance.

use std::fmt;

use baokit::{Client, Origin};
use serde::Serialize;

use crate::cluster::PROBE_TIMEOUT;
use crate::remote::{node_at, query_all};
use crate::snapshot::leader;
use crate::{Error, Result};

/// The members of a cluster and its failure tolerance.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Autopilot {
    /// Whether all members are healthy.
    pub healthy: bool,
    /// How many more voters can fail without losing the quorum.
    pub may_fail: usize,
    /// The number of voters needed for a quorum.
    pub quorum: usize,
    /// The members, sorted by ID.
    pub members: Vec<Member>,
}

/// A member of a cluster.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Member {
    /// The Raft node ID.
    pub id: String,
    /// The API address, or `None` if the node has been out of contact for a long time.
    pub url: Option<String>,
    /// The OpenBao version.
    pub version: String,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Whether the node is a voter.
    pub voter: bool,
    /// Whether autopilot considers the node healthy. Also `false` if a direct query finds the node unreachable, sealed
    /// or uninitialised.
    pub up: bool,
    /// How many Raft log entries the node is behind the leader.
    pub lag: u64,
    /// The time since the leader's last contact with the node, such as `1.2s`.
    pub last_contact: String,
}

impl Autopilot {
    /// Queries the cluster. Use [`connect`](crate::connect) to get a client that knows all nodes.
    ///
    /// Autopilot takes about 10 s to notice that a node is down, so each node is also queried directly.
    ///
    /// # Errors
    /// Fails if there is no leader, or the client may not read `sys/storage/raft/autopilot/state`.
    pub async fn look(client: &Client) -> Result<Self> {
        let (url, _) = leader(client).await?;
        let at_leader = client.sys().at(&url)?;
        let state = at_leader.raft().autopilot_state().await?;
        let nodes = at_leader.ha_status().await.unwrap_or_default();
        let probe = client.timeout(PROBE_TIMEOUT);
        let health = query_all(&probe, |client, url| async move { client.sys().at(&url)?.health().await }).await;
        let configured: Vec<&str> = client.settings().nodes().iter().map(Origin::as_str).collect();
        let newest = state.servers.get(&state.leader).map_or(0, |leader| leader.last_index);

        let members: Vec<Member> = state
            .servers
            .into_values()
            .map(|server| {
                let url = node_at(&nodes, &server.address).map(|node| node.api_address.clone());
                let is_silent = url.as_deref().is_some_and(|url| {
                    configured.contains(&url)
                        && health.get(url).is_none_or(|health| health.sealed || !health.initialized)
                });
                Member {
                    leader: server.id == state.leader,
                    voter: state.voters.contains(&server.id),
                    up: server.healthy && !is_silent,
                    lag: newest.saturating_sub(server.last_index),
                    last_contact: server.last_contact,
                    version: server.version,
                    id: server.id,
                    url,
                }
            })
            .collect();
        let voters = members.iter().filter(|member| member.voter);
        let (quorum, up) = (voters.clone().count() / 2 + 1, voters.filter(|member| member.up).count());
        Ok(Self {
            healthy: members.iter().all(|member| member.up),
            may_fail: up.saturating_sub(quorum),
            quorum,
            members,
        })
    }

    /// Serializes the report as a JSON object.
    ///
    /// # Errors
    /// Fails only if serialization fails, which is a bug.
    pub fn to_json(&self) -> Result<String> {
        let text = serde_json::to_string_pretty(self);
        text.map(|text| text + "\n")
            .map_err(|error| Error::new(format!("could not write JSON: {error}"), "please report this bug"))
    }
}

/// Drops the fraction from a duration: `2.026194082s` → `2s`.
fn truncate_fraction(duration: &str) -> String {
    let (whole, rest) = duration.split_once('.').unwrap_or((duration, ""));
    format!("{whole}{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// Formats the report as a table.
impl fmt::Display for Autopilot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.members.iter().map(|member| member.id.len()).max().unwrap_or(0).max("node".len());
        writeln!(f, "{:width$}  role       state  entries behind  last contact  version  address", "node")?;
        for member in &self.members {
            let role = match (member.leader, member.voter) {
                (true, _) => "leader",
                (_, true) => "voter",
                _ => "non-voter",
            };
            let state = if member.up { "up" } else { "down" };
            let url = member.url.as_deref().unwrap_or("-");
            writeln!(
                f,
                "{:width$}  {role:9}  {state:5}  {:>14}  {:>12}  {:7}  {url}",
                member.id,
                member.lag,
                truncate_fraction(&member.last_contact),
                member.version
            )?;
        }
        let voters = self.members.iter().filter(|member| member.voter);
        let (all, up) = (voters.clone().count(), voters.filter(|member| member.up).count());
        let nodes = if self.may_fail == 1 { "node" } else { "nodes" };
        writeln!(
            f,
            "{} {nodes} may fail: {up} of {all} voters are up, and the quorum is {}",
            self.may_fail, self.quorum
        )
    }
}
