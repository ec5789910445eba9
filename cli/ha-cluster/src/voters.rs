//! Waits until every node is a voter and has caught up with the leader.

use std::time::{Duration, Instant};

use baokit::Client;

use crate::cluster::Cluster;
use crate::keys::{is_token_rejected, root_token_error};
use crate::node::NodeId;
use crate::status::{REMOVED, members};
use crate::wait::Poller;
use crate::{Error, Result};

/// How long nodes may take to become voters. Autopilot promotes a node after it has been healthy for 10 s in a row.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a node must be missing from the leader's member list to count as removed.
const REMOVED_AFTER: Duration = Duration::from_secs(3);

/// How many consecutive rejections of the root token count as a failure.
const MAX_REJECTIONS: u8 = 3;

/// The reason why the cluster is not ready.
enum Missing {
    /// This node is not in the leader's member list.
    Member(NodeId),
    /// These nodes are not voters.
    Votes(Vec<NodeId>),
    /// This node has not reached the index that the leader had at the first check.
    Data(NodeId),
    /// Autopilot reports an unhealthy node.
    Health,
}

/// Waits until every node is a healthy voter and has caught up with the leader. If that is not the case immediately,
/// calls `waiting` once and returns `true`.
pub(crate) async fn ensure(cluster: &Cluster, waiting: impl Fn()) -> Result<bool> {
    let connect = || Ok::<_, Error>(cluster.operator_builder()?.timeout(Duration::from_secs(5)).build()?);
    let mut client = connect()?;
    let poller = Poller::new(PROMOTION_TIMEOUT);
    let (mut waited, mut refusals, mut removed_since, mut goal) = (false, 0, None, None);
    loop {
        let seen = check(cluster, &client, &mut goal).await;
        let removed = match &seen {
            Ok(None) => return Ok(waited),
            Ok(Some(Missing::Member(id))) => Some(*id),
            _ => None,
        };
        removed_since = removed.map(|id| removed_since.unwrap_or((id, Instant::now())));
        if let Some((id, since)) = removed_since
            && since.elapsed() >= REMOVED_AFTER
        {
            return Err(Error::new(
                format!("{id} {REMOVED}"),
                format!("stop it with `kill {id}`; `replace {id}` rejoins it as a new node"),
            ));
        }
        if let Err(error) = &seen
            && is_token_rejected(error)
        {
            // Waiting won't help, so retry only a few times. Use a new client, because a client discards a rejected
            // token.
            refusals += 1;
            if refusals == MAX_REJECTIONS {
                return Err(root_token_error(cluster.folder()));
            }
            client = connect()?;
        } else {
            refusals = 0;
        }
        if !std::mem::replace(&mut waited, true) {
            waiting();
        }
        if !poller.wait().await {
            return Err(timeout_error(cluster, seen, &poller.within()));
        }
    }
}

async fn check(cluster: &Cluster, client: &Client, goal: &mut Option<u64>) -> baokit::Result<Option<Missing>> {
    let state = client.sys().raft().autopilot_state().await?;
    // Autopilot lists a removed node for a few more seconds, so use the Raft configuration.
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
            // Record the target index only once, because the leader keeps writing.
            goal.get_or_insert(node.raft_applied_index);
        }
        found.push((id, node.raft_applied_index));
    }
    let behind = found.into_iter().find(|(_, index)| goal.is_none_or(|goal| *index < goal));
    Ok(behind.map(|(id, _)| Missing::Data(id)))
}

fn timeout_error(cluster: &Cluster, seen: baokit::Result<Option<Missing>>, within: &str) -> Error {
    let (what, nodes) = match seen {
        Err(error) => return Error::from(error).during(format!("autopilot did not respond {within}")),
        Ok(Some(Missing::Votes(ids))) => ("did not become a voter", ids),
        Ok(Some(Missing::Member(id))) => ("did not become a member", vec![id]),
        Ok(Some(Missing::Data(id))) => ("did not catch up with the leader", vec![id]),
        Ok(Some(Missing::Health) | None) => {
            let what = format!("autopilot did not report the cluster as healthy {within}");
            return Error::new(what, "check `status` and `logs`, then run `up` again");
        }
    };
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let words = nodes.first().and_then(|id| Some(cluster.service(*id).ok()?.log_excerpt())).unwrap_or_default();
    Error::new(
        format!("{} {what} {within}; {words}", names.join(", ")),
        format!(
            "fix the error in the log and run `up` again, or run `replace {}` to rejoin it as a new node",
            names.first().map_or("NODE", String::as_str)
        ),
    )
}
