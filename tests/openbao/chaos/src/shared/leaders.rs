//! Polls the nodes to find the disputes: the times at which a deposed leader may have served reads.
//!
//! A client can't tell such a read from a fresh one. A deposed leader needs a successor, so there is a dispute only
//! while two nodes claim leadership. A node that is too slow to respond counts as claiming it.

use std::ops::Range;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use ha_cluster::{Cluster, Error, NodeId, ProcessState, Result};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::task::JoinHandle;

use crate::plain_client::PlainClient;

const INTERVAL: Duration = Duration::from_millis(200);

/// Without an index, a client trusts a node's claim for 250 ms.
const AFTERMATH: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Leader,
    /// A standby, or a node that is sealed or down.
    Other,
    Silent,
    Paused,
}

/// One poll of every node.
struct Round {
    time: Range<Duration>,
    roles: Vec<Role>,
}

/// A task that polls until it is finished or dropped.
pub(super) struct Watch {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Vec<Round>>,
}

impl Watch {
    /// Polls once, and continues in the background. Times are measured from `began`.
    pub(super) async fn start(cluster: &Cluster, began: Instant) -> Result<Self> {
        let (cluster, plain) = (cluster.clone(), PlainClient::new(cluster)?);
        let (stop, mut stopped) = oneshot::channel();
        let mut rounds = vec![poll(&cluster, &plain, began, None).await];
        let task = tokio::spawn(async move {
            loop {
                let is_last = stopped.try_recv() != Err(TryRecvError::Empty);
                rounds.push(poll(&cluster, &plain, began, rounds.last()).await);
                if is_last {
                    return rounds;
                }
                tokio::time::sleep(INTERVAL).await;
            }
        });
        Ok(Self { stop, task })
    }

    /// Polls once more, and returns the disputes.
    pub(super) async fn finish(self) -> Result<Vec<Range<Duration>>> {
        drop(self.stop);
        let failed = |error| Error::new(format!("polling the nodes failed: {error}"), "please report it");
        Ok(disputes(&self.task.await.map_err(failed)?))
    }
}

async fn poll(cluster: &Cluster, plain: &PlainClient, began: Instant, previous: Option<&Round>) -> Round {
    let start = began.elapsed();
    let before = |index| previous.and_then(|round| round.roles.get(index)).copied();
    let roles = cluster.nodes().enumerate().map(|(index, (node, _))| role(cluster, plain, node, before(index)));
    let roles = join_all(roles).await;
    Round { time: start..began.elapsed(), roles }
}

async fn role(cluster: &Cluster, plain: &PlainClient, node: NodeId, before: Option<Role>) -> Role {
    // Listing the processes is too slow to do for every node.
    if matches!(before, Some(Role::Silent | Role::Paused))
        && matches!(cluster.process_state(node), Ok(ProcessState::Stopped))
    {
        return Role::Paused;
    }
    match plain.claim(node).await {
        Some(true) => Role::Leader,
        Some(false) => Role::Other,
        None => Role::Silent,
    }
}

fn disputes(rounds: &[Round]) -> Vec<Range<Duration>> {
    // A node that has resumed since the last round may have acted as the leader before it was polled.
    let may_have_led =
        |roles: &(&Role, &Role)| !matches!(roles, (Role::Other, Role::Other) | (Role::Paused, Role::Paused));
    let pairs = rounds.iter().zip(rounds.iter().skip(1));
    let disputed = pairs.filter(|(one, next)| one.roles.iter().zip(&next.roles).filter(may_have_led).count() > 1);
    disputed.map(|(one, next)| one.time.start..next.time.end + AFTERMATH).collect()
}

#[cfg(test)]
mod tests {
    use super::Role::{Leader, Other, Paused, Silent};
    use super::*;

    /// Returns the numbers of the rounds at which a dispute starts.
    fn starts(roles: &[[Role; 2]]) -> Vec<u64> {
        let round = |(number, roles): (u64, &[Role; 2])| {
            let time = Duration::from_secs(number);
            Round { time: time..time, roles: roles.to_vec() }
        };
        disputes(&(0..).zip(roles).map(round).collect::<Vec<_>>()).iter().map(|time| time.start.as_secs()).collect()
    }

    #[test]
    fn killed_leader_causes_no_dispute() {
        assert!(starts(&[[Leader, Other], [Silent, Other], [Other, Other], [Other, Leader]]).is_empty());
    }

    #[test]
    fn paused_leader_causes_a_dispute_once_it_resumes() {
        let pause = [[Leader, Other], [Silent, Other], [Paused, Other], [Paused, Leader]];
        assert_eq!(starts(&[&pause[..], &[[Other, Leader], [Other, Leader]]].concat()), [3]);
        assert_eq!(starts(&[&pause[..], &[[Leader, Leader], [Other, Leader], [Other, Leader]]].concat()), [3, 4]);
    }

    #[test]
    fn silent_node_may_be_a_second_leader() {
        assert_eq!(starts(&[[Leader, Other], [Leader, Silent], [Leader, Other], [Leader, Other]]), [0, 1]);
    }
}
