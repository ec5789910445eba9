//! Random calls from several processes to a few secrets, recorded on this process's clock.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use ha_cluster::{Cluster, Error, NodeId, Result};
use serde_json::Value;
use tokio::task::JoinSet;

use super::history::{AUDITOR, Entry, History};
use super::leaders::Watch;
use crate::cluster::{MOUNT, has_index, new_folder};
use crate::plain_client::PlainClient;
use crate::process::{Call, Counters, Op, Process, Reply, Status};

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

/// The operations and their relative frequencies.
const OPS: [(Op, usize); 11] = [
    (Op::Read, 12),
    (Op::Write, 4),
    (Op::Rotate, 4),
    (Op::Patch, 3),
    (Op::Put, 1),
    (Op::Cas, 2),
    (Op::List, 2),
    (Op::Metadata, 2),
    (Op::Delete, 2),
    (Op::Undelete, 2),
    (Op::Destroy, 3),
];
/// Added after a deletion or destruction: the writes that could bring its data back.
const AFTER_REMOVAL: [(Op, usize); 2] = [(Op::Write, 12), (Op::Rotate, 12)];

pub(super) struct Caller {
    name: &'static str,
    process: Process,
    /// Whether a third of its reads are `strong`.
    pub(super) has_strong_reads: bool,
    /// The counters after an earlier call. If they are the same after the next, that call added nothing to them.
    counters: Mutex<Counters>,
}

impl Caller {
    pub(super) fn new(name: &'static str, process: Process) -> Self {
        Self { name, process, has_strong_reads: false, counters: Mutex::default() }
    }
}

/// A running workload.
pub(super) struct Workload {
    state: Arc<State>,
    tasks: JoinSet<Result<()>>,
    watch: Watch,
}

struct State {
    callers: Vec<Caller>,
    folder: String,
    has_index: bool,
    began: Instant,
    started: AtomicU64,
    limit: AtomicU64,
    entries: Mutex<Vec<Entry>>,
    /// The newest version that any process has reported, by path.
    newest: Mutex<BTreeMap<String, u64>>,
}

impl Workload {
    async fn new(cluster: &Cluster, callers: Vec<Caller>, calls: u64) -> Result<Self> {
        let began = Instant::now();
        let state = Arc::new(State {
            callers,
            folder: new_folder("shared"),
            has_index: has_index(cluster),
            began,
            started: AtomicU64::new(0),
            limit: AtomicU64::new(calls),
            entries: Mutex::default(),
            newest: Mutex::default(),
        });
        Ok(Self { state, tasks: JoinSet::new(), watch: Watch::start(cluster, began).await? })
    }

    /// Starts `calls` calls without pauses, each in a random process.
    pub(super) async fn start(cluster: &Cluster, callers: Vec<Caller>, calls: u64) -> Result<Self> {
        let mut workload = Self::new(cluster, callers, calls).await?;
        for task in 0..CONCURRENCY.into_iter().max().unwrap_or_default() {
            workload.tasks.spawn(workload.state.clone().run(task));
        }
        Ok(workload)
    }

    /// Starts slow calls until [`Workload::stop`]. Each process has its own task, so none holds up another.
    pub(super) async fn start_in_background(cluster: &Cluster, callers: Vec<Caller>) -> Result<Self> {
        let mut workload = Self::new(cluster, callers, u64::MAX).await?;
        for caller in 0..workload.state.callers.len() {
            workload.tasks.spawn(workload.state.clone().run_in_background(caller));
        }
        Ok(workload)
    }

    /// Starts no more calls.
    pub(super) fn stop(&self) {
        self.state.limit.store(0, Ordering::Relaxed);
    }

    /// Waits for the last call. Then adds what `leader` has stored, so that the checker also sees the versions that no
    /// process happened to read.
    pub(super) async fn finish(self, cluster: &Cluster, leader: NodeId) -> Result<History> {
        self.tasks.join_all().await.into_iter().collect::<Result<()>>()?;
        self.state.audit(&PlainClient::new(cluster)?, &cluster.url(leader)?).await?;
        let entries = std::mem::take(&mut *lock(&self.state.entries));
        let processes = self.state.callers.iter().map(|caller| caller.name).collect();
        Ok(History::new(entries, processes, &self.watch.finish().await?))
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
        let mut previous = None;
        while let Some((caller, folder)) = self.callers.get(caller).zip(self.current_folder()) {
            previous = Some(self.call(caller, folder, previous).await?);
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
        let (before, start) = (*lock(&caller.counters), self.began.elapsed());
        let reply = caller.process.call(&call).await?;
        let mut entry = Entry::new(caller.name, start..self.began.elapsed(), call.clone(), reply);
        let after = caller.process.counters().await?;
        *lock(&caller.counters) = after;
        entry.fell_back = after.fallback_reads > before.fallback_reads;
        entry.resent = after.failovers > before.failovers;
        entry.stamps = caller.process.is_replica() && matches!(call.op, Op::Put | Op::Write | Op::Rotate);
        entry.unindexed = !self.has_index;
        self.record(entry);
        Ok(call)
    }

    /// Chooses a call. After a change, it is for the same secret, which the standbys don't have yet.
    fn choose(&self, caller: &Caller, folder: &str, previous: Option<Call>) -> Result<Call> {
        let previous = previous.filter(|call| !call.op.is_query());
        let after_removal = AFTER_REMOVAL
            .into_iter()
            .filter(|_| previous.as_ref().is_some_and(|call| matches!(call.op, Op::Delete | Op::Destroy)));
        let ops = OPS.into_iter().chain(after_removal);
        let ops = ops.filter(|(op, _)| *op != Op::Cas || !caller.process.is_replica());
        let op = pick(&ops.flat_map(|(op, frequency)| vec![op; frequency]).collect::<Vec<_>>())?;
        let call = Call::new(op, folder, previous.as_ref().map_or(pick(&SECRETS)?, |call| &call.secret));
        let newest = lock(&self.newest).get(&call.path()).copied().unwrap_or_default();
        let recent = pick(&[newest, newest, newest, newest.saturating_sub(1)])?.max(1);
        Ok(match op {
            Op::Read => Call {
                strong: caller.has_strong_reads && random(3)? == 0,
                ..call.version(pick(&[0, 0, 0, 0, recent])?)
            },
            Op::Metadata | Op::List => call,
            Op::Put | Op::Write | Op::Rotate | Op::Patch => call.key(pick(&KEYS)?),
            Op::Cas => call.key(pick(&KEYS)?).version(newest),
            Op::Delete => call.version(pick(&[0, 0, recent])?),
            Op::Undelete | Op::Destroy => call.version(recent),
        })
    }

    fn record(&self, entry: Entry) {
        let mut newest = lock(&self.newest);
        let newest = newest.entry(entry.call.path()).or_default();
        *newest = entry.result.version.max(*newest);
        lock(&self.entries).push(entry);
    }

    /// Records the metadata and the live versions of each secret, read at the node `url` without baokit.
    async fn audit(&self, plain: &PlainClient, url: &str) -> Result<()> {
        let get = async |path: String| match plain.get(url, &format!("{MOUNT}/{path}")).await {
            Some((200, mut body)) => Ok(body.get_mut("data").map(Value::take)),
            Some((404, _)) => Ok(None),
            _ => Err(Error::new(format!("{path} could not be read"), "see the leader's log")),
        };
        let record = |start, call, reply| self.record(Entry::new(AUDITOR, start..self.began.elapsed(), call, reply));
        let paths: Vec<_> = lock(&self.newest).keys().cloned().collect();
        for path in paths {
            let (folder, secret) = path.rsplit_once('/').unwrap_or_default();
            let start = self.began.elapsed();
            let reply = get(format!("metadata/{path}")).await?.map_or(Reply::failed("SECRET_NOT_FOUND"), |data| {
                let versions = (1..).map_while(|number: u64| data.get("versions")?.get(number.to_string()));
                Reply::metadata(versions.map(Status::from_json))
            });
            record(start, Call::new(Op::Metadata, folder, secret), reply.clone());
            for (number, _) in (1..).zip(reply.statuses).filter(|(_, status)| *status == Status::Live) {
                let start = self.began.elapsed();
                // A late deletion can remove the version between the two requests.
                let Some(data) = get(format!("data/{path}?version={number}")).await? else { continue };
                let reply = Reply::read(number, data.get("data").unwrap_or(&Value::Null));
                record(start, Call::new(Op::Read, folder, secret).version(number), reply);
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
