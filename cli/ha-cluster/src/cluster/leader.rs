//! Finds a cluster's leader, and makes it step down.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::{Cluster, PROBE_TIMEOUT};
use crate::keys::is_token_rejected;
use crate::node::NodeId;
use crate::wait::Poller;
use crate::{Error, Result, nodes};

/// How long a leader may take to step down. An election takes up to 20 s.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(20);

impl Cluster {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::url;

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
