//! Waits until the nodes are a whole cluster again: each votes, and has what the leader has.

use std::time::{Duration, Instant};

use baokit::Client;

use crate::cluster::Cluster;
use crate::keys::{is_refused, refused};
use crate::node::NodeId;
use crate::status::{REMOVED, members};
use crate::wait::Patience;
use crate::{Error, Result};

/// How long nodes may take to become voters: autopilot watches a new one for 10 s, or anew where it was unwell
/// meanwhile.
const VOTE: Duration = Duration::from_secs(120);

/// How long the leader must have missed a node before that is believed.
const BELIEVED: Duration = Duration::from_secs(3);

/// How often in turn the root token must be refused before that is believed.
const REFUSALS: u8 = 3;

/// What keeps the cluster from being whole.
enum Missing {
    /// The leader doesn't know this node.
    Member(NodeId),
    /// These nodes have no vote.
    Votes(Vec<NodeId>),
    /// This node has not got all that the leader had when it was looked at first.
    Data(NodeId),
    /// Autopilot calls a node unwell.
    Health,
}

/// Waits until every node votes, has caught up with the leader and is well. `waiting` is called where that takes a while;
/// returns whether it did.
pub(crate) async fn ensure(cluster: &Cluster, waiting: impl Fn()) -> Result<bool> {
    let connect = || Ok::<_, Error>(cluster.operator_builder()?.deadline(Duration::from_secs(5)).build()?);
    let mut client = connect()?;
    let patience = Patience::of(VOTE);
    let (mut waited, mut refusals, mut removed_since, mut goal) = (false, 0, None, None);
    loop {
        let seen = look(cluster, &client, &mut goal).await;
        let removed = match &seen {
            Ok(None) => return Ok(waited),
            Ok(Some(Missing::Member(id))) => Some(*id),
            _ => None,
        };
        removed_since = removed.map(|id| removed_since.unwrap_or((id, Instant::now())));
        if let Some((id, since)) = removed_since
            && since.elapsed() >= BELIEVED
        {
            return Err(Error::new(
                format!("{id} {REMOVED}"),
                format!("end it (`kill {id}`); `replace {id}` has it join as a new one"),
            ));
        }
        if let Err(error) = &seen
            && is_refused(error)
        {
            // No waiting helps. It is asked anew, since a client gives up a token that was refused.
            refusals += 1;
            if refusals == REFUSALS {
                return Err(refused(cluster.folder()));
            }
            client = connect()?;
        } else {
            refusals = 0;
        }
        if !std::mem::replace(&mut waited, true) {
            waiting();
        }
        if !patience.wait().await {
            return Err(late(cluster, seen, &patience.within()));
        }
    }
}

async fn look(cluster: &Cluster, client: &Client, goal: &mut Option<u64>) -> baokit::Result<Option<Missing>> {
    let state = client.sys().raft().autopilot_state().await?;
    // Autopilot goes on naming a node that was removed for some seconds, and the list of members does not.
    let members = members(cluster, client, &state).await?;
    let of = |id: NodeId| members.iter().find(|member| member.node_id == id.to_string());
    if let Some(id) = cluster.state().node_ids().find(|id| of(*id).is_none()) {
        return Ok(Some(Missing::Member(id)));
    }
    let without: Vec<NodeId> =
        cluster.state().node_ids().filter(|id| of(*id).is_none_or(|member| !member.voter)).collect();
    if !without.is_empty() {
        return Ok(Some(Missing::Votes(without)));
    }
    if !state.healthy {
        return Ok(Some(Missing::Health));
    }
    let mut found = Vec::new();
    for (id, url) in cluster.nodes() {
        let node = client.sys().at(&url)?.leader().await?;
        if node.is_self {
            // The leader goes on writing meanwhile.
            goal.get_or_insert(node.raft_applied_index);
        }
        found.push((id, node.raft_applied_index));
    }
    let behind = found.into_iter().find(|(_, index)| goal.is_none_or(|goal| *index < goal));
    Ok(behind.map(|(id, _)| Missing::Data(id)))
}

fn late(cluster: &Cluster, seen: baokit::Result<Option<Missing>>, within: &str) -> Error {
    let (what, nodes) = match seen {
        Err(error) => return Error::from(error).during(format!("autopilot did not answer {within}")),
        Ok(Some(Missing::Votes(ids))) => ("did not become a voter", ids),
        Ok(Some(Missing::Member(id))) => ("did not become a member", vec![id]),
        Ok(Some(Missing::Data(id))) => ("did not catch up with the leader", vec![id]),
        Ok(Some(Missing::Health) | None) => {
            let what = format!("autopilot does not call the cluster healthy {within}");
            return Error::new(what, "see `status` and `logs`, then run `up` again");
        }
    };
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let words = nodes.first().and_then(|id| Some(cluster.service(*id).ok()?.last_words())).unwrap_or_default();
    Error::new(
        format!("{} {what} {within}; {words}", names.join(", ")),
        format!(
            "mend what the log names and run `up` again; or `replace {}`: it joins as a new one",
            names.first().map_or("NODE", String::as_str)
        ),
    )
}
