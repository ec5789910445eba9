//! A node: its process state, its view of the leader and its replication progress.

use std::time::Duration;

use super::MAX_USUAL_LAG_MILLIS;
use super::queue::Queue;

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessState {
    Up,
    /// Connections are refused.
    Down,
    /// The process is paused: it accepts connections but doesn't respond until it resumes.
    Frozen,
}

/// A node's view of the leadership, which may be out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderView {
    /// This node is the leader.
    Leads,
    /// The given node is the leader.
    Follows(usize),
    /// There is no leader.
    NoLeader,
}

/// A period in which requests are rejected, optionally with `Retry-After`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Storm {
    pub(crate) until: Duration,
    pub(crate) retry_after: Option<Duration>,
    /// `true` for a quota's 429, `false` for a proxy's 503.
    pub(crate) quota: bool,
    /// The only key whose requests are rejected, or `None` for all requests.
    pub(crate) key: Option<usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) process: ProcessState,
    /// The number of restarts. Responses that were pending before a restart are never sent.
    pub(crate) starts: u32,
    pub(crate) sealed: bool,
    /// Whether the node is in the cluster's Raft configuration.
    pub(crate) member: bool,
    /// Whether the node is partitioned from its Raft peers.
    pub(crate) isolated: bool,
    /// Whether the node can still forward requests to the leader while it is partitioned or removed.
    pub(crate) forwards: bool,
    /// The time until which the partitioned node waits for the leader, so that forwarded requests hang.
    pub(crate) hangs_until: Duration,
    /// Whether the node, as a deposed leader, notices its successor at the next write and forwards it.
    pub(crate) yields: bool,
    /// Whether the node is partitioned from the clients.
    pub(crate) unreachable: bool,
    pub(crate) view: LeaderView,
    /// The number of log entries that the node has applied.
    pub(crate) applied: usize,
    /// The replication delay.
    pub(crate) lag: Duration,
    /// The time at which replication to the node last resumed.
    pub(crate) linked: Duration,
    /// Extra latency for every request.
    pub(crate) slow: Duration,
    pub(crate) queue: Queue,
    pub(crate) storm: Option<Storm>,
    /// The times until which the node lacks the clients' policy and mount, respectively.
    pub(crate) no_policy: Duration,
    pub(crate) no_mount: Duration,
    /// Whether the node will crash after its next commit, before responding.
    pub(crate) dies_at_commit: bool,
}

impl Node {
    pub(crate) fn new(view: LeaderView, lag: Duration) -> Self {
        Self {
            process: ProcessState::Up,
            starts: 0,
            sealed: false,
            member: true,
            isolated: false,
            forwards: false,
            hangs_until: Duration::ZERO,
            yields: false,
            unreachable: false,
            view,
            applied: 0,
            lag,
            linked: Duration::ZERO,
            slow: Duration::ZERO,
            queue: Queue::default(),
            storm: None,
            no_policy: Duration::ZERO,
            no_mount: Duration::ZERO,
            dies_at_commit: false,
        }
    }

    /// Returns `true` if the node participates in Raft.
    pub(crate) fn votes(&self) -> bool {
        self.process == ProcessState::Up && self.member && !self.isolated && !self.sealed
    }

    /// Returns `true` if the node replicates with the usual delay.
    pub(crate) fn keeps_up(&self) -> bool {
        self.votes() && self.lag <= Duration::from_millis(MAX_USUAL_LAG_MILLIS)
    }
}

/// Returns a node's client address. Host names are numbered from 1.
pub(crate) fn address(node: usize) -> String {
    format!("https://node-{}.test:8200", node + 1)
}
