//! The state shared by one run: clock, random numbers, cluster, history, counts and trace.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use baokit_core_testing::time::{Clock, Executor, TaskId};
use serde_json::Value;

use crate::balancer::Balancer;
use crate::cluster::Cluster;
use crate::cluster::node::{LeaderView, ProcessState};
use crate::exhaustive::schedule::Schedule;
use crate::history::{ClientId, History, Invariant, OpId, Outcome, SendId, Sent};
use crate::network::Delivery;
use crate::profile::Profile;
use crate::random::Random;
use crate::tally::{Event, Fault, Tally};

/// The simulator's state for one client, including its tasks and whether it has crashed.
#[derive(Debug, Default)]
pub(crate) struct ClientState {
    pub(crate) tasks: Vec<TaskId>,
    pub(crate) dead: bool,
    /// The call of each login attempt in flight.
    pub(crate) logging_in: Vec<Option<OpId>>,
    /// The client's latest token, and the time until which another login counts as needless.
    pub(crate) token: Option<(String, Duration)>,
    /// The node behind the client's load balancer connection, or `None` if there is no open connection.
    pub(crate) connection: Option<usize>,
    /// How many of the client's requests a round-robin load balancer has routed.
    pub(crate) balanced_requests: usize,
    /// The extra time that responses take to reach the client's reads, so that other clients' changes overlap them.
    pub(crate) latency: Duration,
    /// The offset of the client's wall clock, in seconds.
    pub(crate) clock: i64,
    /// When the client's wall clock was last set forward.
    pub(crate) clock_advanced_at: Option<Duration>,
    /// Whether the client's tasks were killed and another client has taken over its work.
    pub(crate) is_replaced: bool,
    /// The number of tasks that still have work.
    pub(crate) running: usize,
}

pub(crate) struct World {
    pub(crate) clock: Clock,
    pub(crate) executor: Executor<'static>,
    pub(crate) profile: Profile,
    pub(crate) cluster: RefCell<Cluster>,
    pub(crate) history: RefCell<History>,
    pub(crate) tally: RefCell<Tally>,
    /// Random numbers for the network and the servers.
    pub(crate) random: RefCell<Random>,
    pub(crate) client_states: RefCell<Vec<ClientState>>,
    pub(crate) balancer: RefCell<Balancer>,
    /// The operation being polled.
    pub(crate) current: Cell<Option<OpId>>,
    /// A delivery fault scheduled by a test: the operation, the number of its requests to skip, and the fault.
    pub(crate) planned: Cell<Option<(OpId, usize, Delivery)>>,
    /// The events of the exhaustive search, once its change has begun.
    pub(crate) schedule: RefCell<Option<Schedule>>,
    /// The value that the external system accepts, by secret key.
    pub(crate) external: RefCell<BTreeMap<String, Value>>,
    /// The response to all logins, if the auth method is unavailable.
    pub(crate) login_failure: Cell<Option<(u16, &'static str)>>,
    /// When the leader rejected a secret ID, which counts towards a lockout.
    pub(crate) failed_logins: RefCell<Vec<Duration>>,
    /// Set once fault injection has stopped.
    pub(crate) healed: Cell<bool>,
    trace: Option<RefCell<Vec<String>>>,
}

impl World {
    pub(crate) fn new(profile: Profile, cluster: Cluster, random: Random, traced: bool) -> Self {
        let clock = Clock::default();
        Self {
            executor: Executor::new(&clock),
            clock,
            profile,
            cluster: RefCell::new(cluster),
            history: RefCell::default(),
            tally: RefCell::default(),
            random: RefCell::new(random),
            client_states: RefCell::default(),
            balancer: RefCell::default(),
            current: Cell::new(None),
            planned: Cell::new(None),
            schedule: RefCell::default(),
            external: RefCell::default(),
            login_failure: Cell::default(),
            failed_logins: RefCell::default(),
            healed: Cell::new(false),
            trace: traced.then(RefCell::default),
        }
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// Appends a line to the trace, if tracing is enabled.
    pub(crate) fn trace(&self, line: impl FnOnce() -> String) {
        if let Some(trace) = &self.trace {
            let now = self.now();
            trace.borrow_mut().push(format!("{:>10.3} {}", now.as_secs_f64() * 1000.0, line()));
        }
    }

    pub(crate) fn take_trace(&self) -> Vec<String> {
        self.trace.as_ref().map(RefCell::take).unwrap_or_default()
    }

    pub(crate) fn fault(&self, fault: Fault) {
        self.tally.borrow_mut().fault(fault);
    }

    pub(crate) fn note(&self, event: Event) {
        self.tally.borrow_mut().note(event);
    }

    pub(crate) fn violate(&self, invariant: Invariant, text: String) {
        self.trace(|| format!("VIOLATION {invariant:?}: {text}"));
        self.history.borrow_mut().violate(invariant, text);
    }

    /// Calls `draw` with the random number generator that the network and the servers share.
    pub(crate) fn draw<T>(&self, draw: impl FnOnce(&mut Random) -> T) -> T {
        draw(&mut self.random.borrow_mut())
    }

    pub(crate) async fn pause(&self, least: u64, most: u64) {
        let duration = self.draw(|random| random.millis(least, most));
        self.clock.sleep(duration).await;
    }

    pub(crate) fn log_length(&self) -> usize {
        self.cluster.borrow().log.len()
    }

    /// Returns `true` if `key` was ever changed.
    pub(crate) fn is_written(&self, key: &str) -> bool {
        self.cluster.borrow().log.iter().any(|entry| entry.effect.key() == Some(key))
    }

    pub(crate) fn end(&self, op: OpId, outcome: Outcome) {
        self.trace(|| format!("op {} ends: {}", op.0, describe(&outcome)));
        self.note(match &outcome {
            Outcome::Cancelled | Outcome::Running => Event::OperationCancelled,
            Outcome::Failed("CAS_CONFLICT", _) => Event::OperationConflicted,
            Outcome::Failed("INDETERMINATE", _) => Event::OperationIndeterminate,
            Outcome::Failed("ROTATION_IN_PROGRESS", _) => Event::RotationBusy,
            Outcome::Failed("SECRET_NOT_FOUND" | "SECRET_DELETED" | "SECRET_DESTROYED", _)
            | Outcome::Failed("VERSION_NOT_FOUND" | "VERSION_DELETED" | "VERSION_DESTROYED", _) => {
                Event::OperationAbsent
            }
            Outcome::Failed(..) => Event::OperationFailed,
            _ => Event::OperationSucceeded,
        });
        let (now, length) = (self.now(), self.log_length());
        self.history.borrow_mut().end(op, now, length, outcome);
    }

    /// Calls `f` with a client's mutable state. Returns `None` if there is no such client.
    pub(crate) fn state_of<T>(&self, client: ClientId, f: impl FnOnce(&mut ClientState) -> T) -> Option<T> {
        self.client_states.borrow_mut().get_mut(client.0).map(f)
    }

    /// Updates the history's record of a request.
    pub(crate) fn record(&self, send: Option<SendId>, update: impl FnMut(&mut Sent)) {
        let mut history = self.history.borrow_mut();
        send.and_then(|send| history.sent.get_mut(send.0)).into_iter().for_each(update);
    }

    /// Waits while the node is frozen, then returns its restart count, or `None` if it is down.
    pub(crate) async fn wait_until_running(&self, node_id: usize) -> Option<u32> {
        loop {
            let (process, starts) = self.cluster.borrow().node(node_id).map(|node| (node.process, node.starts))?;
            match process {
                ProcessState::Up => return Some(starts),
                ProcessState::Down => return None,
                ProcessState::Frozen => self.clock.sleep(Duration::from_millis(200)).await,
            }
        }
    }

    /// Kills a node's process, which breaks its connections.
    pub(crate) fn crash(&self, node_id: usize) {
        let now = self.now();
        let mut cluster = self.cluster.borrow_mut();
        cluster.catch_up(node_id, now);
        cluster.depose_if_leader(node_id, now);
        if let Some(node) = cluster.nodes.get_mut(node_id) {
            node.process = ProcessState::Down;
            node.view = LeaderView::NoLeader;
            node.dies_at_commit = false;
            node.storm = None;
        }
        drop(cluster);
        self.trace(|| format!("node {} is down", node_id + 1));
    }

    /// Restarts and unseals a node, which rejoins as a standby.
    pub(crate) fn start(&self, node_id: usize) {
        let now = self.now();
        let mut cluster = self.cluster.borrow_mut();
        if let Some(node) = cluster.nodes.get_mut(node_id) {
            node.process = ProcessState::Up;
            node.starts += 1;
            node.sealed = false;
        }
        cluster.link(node_id, now);
        drop(cluster);
        self.trace(|| format!("node {} is up", node_id + 1));
    }
}

/// Formats an outcome for the trace.
pub(crate) fn describe(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Read { version, value } => format!("version {version} {value}"),
        Outcome::Written { version } => format!("wrote version {version}"),
        Outcome::Rotated { id, old, new, is_recorded } => {
            format!(
                "rotation {id} created version {new} from {old}{}",
                if *is_recorded { "" } else { ", without a record" }
            )
        }
        Outcome::Copied { source, old, new } => format!("copied version {source} as version {new} after {old}"),
        Outcome::Versions { current } => format!("current version {current}"),
        Outcome::Failed(_, text) => text.clone(),
        other => format!("{other:?}"),
    }
}
