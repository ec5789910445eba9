//! Random calls from several processes to a few secrets, recorded on this process's clock.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, Error, NodeId, Result};
use serde::Serialize;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::cluster::{MOUNT, new_folder};
use crate::plain_client::PlainClient;
use crate::process::{Call, Op, Process, Reply, Status};

/// The name under which the final state is recorded.
pub(super) const AUDITOR: &str = "plain client";

const SECRETS: [&str; 3] = ["x", "y", "z"];
const KEYS: [&str; 3] = ["a", "b", "c"];

/// After this many calls, all processes move to a new folder. That covers new secrets, and keeps each search short.
const CALLS_PER_FOLDER: u64 = 40;

/// The number of concurrent calls, by folder. Many expose races. One exposes stale reads: a standby lags most after an
/// isolated change, and no overlapping call can explain what it returns.
const CONCURRENCY: [usize; 4] = [1, 6, 1, 2];

/// How often an idle task checks whether the folder has changed.
const IDLE_POLL: Duration = Duration::from_millis(20);

/// The longest pause between a process's background calls, which leaves CPU time for another scenario's load.
const BACKGROUND_PAUSE: Duration = Duration::from_millis(250);

/// The operations that a process chooses from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mix {
    Everything,
    /// Writes that add a version, and `strong` reads.
    StrongReads,
    /// Writes that add a version, and plain reads.
    PlainReads,
}

/// The operations and their relative frequencies.
const VERSIONED: [(Op, usize); 6] =
    [(Op::Read, 12), (Op::Write, 4), (Op::Rotate, 4), (Op::Patch, 3), (Op::Put, 1), (Op::Cas, 2)];
const UNVERSIONED: [(Op, usize); 5] =
    [(Op::List, 2), (Op::Metadata, 2), (Op::Delete, 2), (Op::Undelete, 2), (Op::Destroy, 3)];
/// Added after a deletion or destruction: the writes that could bring its data back.
const AFTER_REMOVAL: [(Op, usize); 2] = [(Op::Write, 12), (Op::Rotate, 12)];

pub(super) struct Caller {
    pub(super) name: &'static str,
    pub(super) process: Process,
    pub(super) mix: Mix,
}

/// One line of a history. See `call` in `porcupine/history.go`.
#[derive(Serialize)]
pub(super) struct Entry {
    pub(super) process: &'static str,
    start: u128,
    end: u128,
    #[serde(flatten)]
    pub(super) call: Call,
    stamps: bool,
    stale: bool,
    result: Reply,
}

impl Entry {
    /// Returns `true` for a write that takes its `cas` from a read of its own.
    pub(super) fn reads_first(&self) -> bool {
        matches!(self.call.op, Op::Put | Op::Write | Op::Rotate | Op::Patch)
    }
}

pub(super) struct History {
    /// The calls, in order of completion.
    pub(super) entries: Vec<Entry>,
    /// The processes whose reads fell back to a standby at some point.
    pub(super) fell_back: Vec<&'static str>,
    processes: Vec<&'static str>,
}

impl History {
    /// Marks the calls that a lagging node may have served.
    pub(super) fn allow_stale(&mut self, is_allowed: impl Fn(&Entry) -> bool) {
        self.entries.iter_mut().for_each(|entry| entry.stale = is_allowed(entry));
    }

    /// Describes the calls that failed with any other code. The checker accepts every such failure.
    pub(super) fn errors_other_than(&self, expected: &[&str]) -> Vec<String> {
        let failed = self.calls().filter(|it| !it.result.error.is_empty() && !expected.contains(&&*it.result.error));
        failed.map(|it| format!("{}: {:?} failed with {}", it.process, it.call, it.result.error)).collect()
    }

    /// Describes the processes that lack a successful read or write, whose calls are trivially linearizable.
    pub(super) fn idle_processes(&self) -> Vec<String> {
        let has = |name, is_query| {
            self.calls().any(|it| it.process == name && it.call.op.is_query() == is_query && it.result.version > 0)
        };
        let idle = self.processes.iter().filter(|name| !has(**name, true) || !has(**name, false));
        idle.map(|name| format!("{name} never read or never wrote a version")).collect()
    }

    fn calls(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.process != AUDITOR)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut errors = BTreeMap::<&str, usize>::new();
        for entry in self.calls().filter(|entry| !entry.result.error.is_empty()) {
            *errors.entry(&entry.result.error).or_default() += 1;
        }
        let secrets: BTreeSet<_> = self.calls().map(|entry| entry.call.path()).collect();
        write!(f, "{} calls to {} secrets, errors {errors:?}", self.calls().count(), secrets.len())
    }
}

/// A running workload.
pub(super) struct Workload {
    state: Arc<State>,
    tasks: JoinSet<Result<()>>,
}

struct State {
    callers: Vec<Caller>,
    folder: String,
    began: Instant,
    started: AtomicU64,
    limit: AtomicU64,
    entries: Mutex<Vec<Entry>>,
    /// The newest version that any process has reported, by path.
    newest: Mutex<BTreeMap<String, u64>>,
}

impl Workload {
    fn new(callers: Vec<Caller>, calls: u64) -> Self {
        let state = Arc::new(State {
            callers,
            folder: new_folder("shared"),
            began: Instant::now(),
            started: AtomicU64::new(0),
            limit: AtomicU64::new(calls),
            entries: Mutex::default(),
            newest: Mutex::default(),
        });
        Self { state, tasks: JoinSet::new() }
    }

    /// Starts `calls` calls without pauses, each in a random process.
    pub(super) fn start(callers: Vec<Caller>, calls: u64) -> Self {
        let mut workload = Self::new(callers, calls);
        for task in 0..CONCURRENCY.into_iter().max().unwrap_or_default() {
            workload.tasks.spawn(workload.state.clone().run(task));
        }
        workload
    }

    /// Starts slow calls until [`Workload::stop`]. Each process has its own task, so none holds up another.
    pub(super) fn start_in_background(callers: Vec<Caller>) -> Self {
        let mut workload = Self::new(callers, u64::MAX);
        for caller in 0..workload.state.callers.len() {
            workload.tasks.spawn(workload.state.clone().run_in_background(caller));
        }
        workload
    }

    /// Starts no more calls.
    pub(super) fn stop(&self) {
        self.state.limit.store(0, Ordering::Relaxed);
    }

    /// Waits for the last call and stops the processes. Then adds what `leader` has stored, so that the checker also
    /// sees the versions that no process happened to read.
    pub(super) async fn finish(self, cluster: &Cluster, leader: NodeId) -> Result<History> {
        self.tasks.join_all().await.into_iter().collect::<Result<()>>()?;
        let (callers, mut fell_back) = (&self.state.callers, Vec::new());
        for caller in callers {
            fell_back.extend(caller.process.stop().await?.then_some(caller.name));
        }
        self.state.audit(&PlainClient::new(cluster)?, &cluster.url(leader)?).await?;
        let entries = std::mem::take(&mut *lock(&self.state.entries));
        Ok(History { entries, fell_back, processes: callers.iter().map(|caller| caller.name).collect() })
    }
}

impl State {
    async fn run(self: Arc<Self>, task: usize) -> Result<()> {
        let (callers, mut previous): (Vec<_>, _) = (self.callers.iter().collect(), None);
        while let Some(folder) = self.current_folder() {
            if CONCURRENCY.get(folder as usize % CONCURRENCY.len()).is_some_and(|tasks| task < *tasks) {
                previous = Some(self.call(pick(&callers)?, folder, previous).await?);
            } else {
                tokio::time::sleep(IDLE_POLL).await;
            }
        }
        Ok(())
    }

    async fn run_in_background(self: Arc<Self>, caller: usize) -> Result<()> {
        while let Some((caller, folder)) = self.callers.get(caller).zip(self.current_folder()) {
            self.call(caller, folder, None).await?;
            tokio::time::sleep(BACKGROUND_PAUSE * random(1000)? / 1000).await;
        }
        Ok(())
    }

    /// Returns the number of the folder for the next call, or `None` if all calls have started.
    fn current_folder(&self) -> Option<u64> {
        let started = self.started.load(Ordering::Relaxed);
        (started < self.limit.load(Ordering::Relaxed)).then_some(started / CALLS_PER_FOLDER)
    }

    /// Executes and records a random call, and returns it.
    async fn call(&self, caller: &Caller, folder: u64, previous: Option<Call>) -> Result<Call> {
        self.started.fetch_add(1, Ordering::Relaxed);
        let call = self.choose(caller, &format!("{}/{folder}", self.folder), previous)?;
        let stamps = caller.process.is_replica() && matches!(call.op, Op::Put | Op::Write | Op::Rotate);
        let start = self.began.elapsed();
        let reply = caller.process.call(&call).await?;
        self.record(caller.name, start, call.clone(), stamps, reply);
        Ok(call)
    }

    /// Chooses a call. After a change, it is for the same secret, which the standbys don't have yet.
    fn choose(&self, caller: &Caller, folder: &str, previous: Option<Call>) -> Result<Call> {
        let previous = previous.filter(|call| !call.op.is_query());
        let unversioned = UNVERSIONED.into_iter().filter(|_| caller.mix == Mix::Everything);
        let after_removal = AFTER_REMOVAL
            .into_iter()
            .filter(|_| previous.as_ref().is_some_and(|call| matches!(call.op, Op::Delete | Op::Destroy)));
        let ops = VERSIONED.into_iter().chain(unversioned).chain(after_removal);
        let ops = ops.filter(|(op, _)| *op != Op::Cas || !caller.process.is_replica());
        let op = pick(&ops.flat_map(|(op, frequency)| vec![op; frequency]).collect::<Vec<_>>())?;
        let call = Call::new(op, folder, previous.as_ref().map_or(pick(&SECRETS)?, |call| &call.secret));
        let newest = lock(&self.newest).get(&call.path()).copied().unwrap_or_default();
        let recent = pick(&[newest, newest, newest, newest.saturating_sub(1)])?.max(1);
        Ok(match op {
            Op::Read => Call { strong: caller.mix == Mix::StrongReads, ..call.version(pick(&[0, 0, 0, 0, recent])?) },
            Op::Metadata | Op::List => call,
            Op::Put | Op::Write | Op::Rotate | Op::Patch => call.key(pick(&KEYS)?),
            Op::Cas => call.key(pick(&KEYS)?).version(newest),
            Op::Delete => call.version(pick(&[0, 0, recent])?),
            Op::Undelete | Op::Destroy => call.version(recent),
        })
    }

    fn record(&self, process: &'static str, start: Duration, call: Call, stamps: bool, result: Reply) {
        let (start, end) = (start.as_nanos(), self.began.elapsed().as_nanos());
        let mut newest = lock(&self.newest);
        let newest = newest.entry(call.path()).or_default();
        *newest = result.version.max(*newest);
        lock(&self.entries).push(Entry { process, start, end, call, stamps, stale: false, result });
    }

    /// Records the metadata and the live versions of each secret, read at the node `url` without baokit.
    async fn audit(&self, plain: &PlainClient, url: &str) -> Result<()> {
        let get = async |path: String| match plain.get(url, &format!("{MOUNT}/{path}")).await {
            Some((200, mut body)) => Ok(body.get_mut("data").map(Value::take)),
            Some((404, _)) => Ok(None),
            _ => Err(Error::new(format!("{path} could not be read"), "see the leader's log")),
        };
        let paths: Vec<_> = lock(&self.newest).keys().cloned().collect();
        for path in paths {
            let (folder, secret) = path.rsplit_once('/').unwrap_or_default();
            let start = self.began.elapsed();
            let reply = get(format!("metadata/{path}")).await?.map_or(Reply::failed("SECRET_NOT_FOUND"), |data| {
                let versions = (1..).map_while(|number: u64| data.get("versions")?.get(number.to_string()));
                Reply::metadata(versions.map(Status::from_json))
            });
            self.record(AUDITOR, start, Call::new(Op::Metadata, folder, secret), false, reply.clone());
            for (number, _) in (1..).zip(reply.statuses).filter(|(_, status)| *status == Status::Live) {
                let start = self.began.elapsed();
                // A late deletion can remove the version between the two requests.
                let Some(data) = get(format!("data/{path}?version={number}")).await? else { continue };
                let reply = Reply::read(number, data.get("data").unwrap_or(&Value::Null));
                self.record(AUDITOR, start, Call::new(Op::Read, folder, secret).version(number), false, reply);
            }
        }
        Ok(())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a number below `bound`.
fn random(bound: u32) -> Result<u32> {
    let number = getrandom::u32().map_err(|error| Error::new(format!("no random numbers: {error}"), "try again"))?;
    Ok(number % bound)
}

fn pick<T: Copy>(choices: &[T]) -> Result<T> {
    let choice = choices.get(random(choices.len() as u32)? as usize);
    choice.copied().ok_or_else(|| Error::new("there is nothing to choose from", "please report it"))
}
