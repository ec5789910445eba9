//! How well a cluster is, as its leader and its nodes see it: each node's lag, and how many nodes may fail now.

use std::fmt;

use baokit::{Client, Origin};
use serde::Serialize;

use crate::cluster::PROBE;
use crate::remote::{ask_all, node_at};
use crate::snapshot::leader;
use crate::{Error, Result};

/// The members of a cluster, and how many of them may fail.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Autopilot {
    /// Whether all members are well.
    pub healthy: bool,
    /// How many voters may fail now while the others can still write.
    pub may_fail: usize,
    /// How many voters must be up.
    pub quorum: usize,
    /// The members, in the order of their ids.
    pub members: Vec<Member>,
}

/// A member of a cluster.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Member {
    /// Its Raft id.
    pub id: String,
    /// Its address for clients; none if it hasn't been heard of for long.
    pub url: Option<String>,
    /// Its version of OpenBao.
    pub version: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it has a vote.
    pub voter: bool,
    /// Whether the leader hears of it, and it is unsealed where it can be asked.
    pub up: bool,
    /// How many entries of the Raft log it lacks.
    pub lag: u64,
    /// How long before now the leader heard of it, as `1.2s`.
    pub last_contact: String,
}

impl Autopilot {
    /// Asks the client's cluster. [`connect`](crate::connect) makes a client that knows all nodes.
    ///
    /// Autopilot notices after some 10 s that a node is down. So the nodes are asked, too.
    ///
    /// # Errors
    /// If there is no leader, or the client may not read `sys/storage/raft/autopilot/state`.
    pub async fn look(client: &Client) -> Result<Self> {
        let (url, _) = leader(client).await?;
        let at_leader = client.sys().at(&url)?;
        let state = at_leader.raft().autopilot_state().await?;
        let nodes = at_leader.ha_status().await.unwrap_or_default();
        let probe = client.timeout(PROBE);
        let health = ask_all(&probe, |client, url| async move { client.sys().at(&url)?.health().await }).await;
        let asked: Vec<&str> = client.settings().nodes().iter().map(Origin::as_str).collect();
        let newest = state.servers.get(&state.leader).map_or(0, |leader| leader.last_index);

        let members: Vec<Member> = state
            .servers
            .into_values()
            .map(|server| {
                let url = node_at(&nodes, &server.address).map(|node| node.api_address.clone());
                let is_silent = url.as_deref().is_some_and(|url| {
                    asked.contains(&url) && health.get(url).is_none_or(|health| health.sealed || !health.initialized)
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

    /// One JSON object.
    ///
    /// # Errors
    /// None that should happen.
    pub fn to_json(&self) -> Result<String> {
        let text = serde_json::to_string_pretty(self);
        text.map(|text| text + "\n")
            .map_err(|error| Error::new(format!("could not write JSON: {error}"), "report this"))
    }
}

/// `2.026194082s` → `2s`.
fn whole(duration: &str) -> String {
    let (whole, rest) = duration.split_once('.').unwrap_or((duration, ""));
    format!("{whole}{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// A table for people.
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
                whole(&member.last_contact),
                member.version
            )?;
        }
        let voters = self.members.iter().filter(|member| member.voter);
        let (all, up) = (voters.clone().count(), voters.filter(|member| member.up).count());
        let nodes = if self.may_fail == 1 { "node" } else { "nodes" };
        writeln!(f, "{} {nodes} may fail: {up} of {all} voters are up, and {} must be", self.may_fail, self.quorum)
    }
}
