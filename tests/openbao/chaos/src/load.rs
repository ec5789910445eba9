//! Background load: clients that write, rotate and read until stopped, recording every operation.
//!
//! There are three clients: one uses the node list, one uses only the load balancer, and one uses the node list and
//! sets `min_version` to the latest acknowledged write. Each secret has one writer. Writers regularly switch to a new
//! secret, to cover the case where a lagging standby reports a secret as missing.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use baokit::{Client, Code, ReadOptions, Rotated};
use ha_cluster::{Cluster, Error, Result};
use serde_json::json;
use tokio::task::JoinSet;

use crate::cluster::{MOUNT, within};
use crate::history::{Kind, Outcome, Recorder};

/// The deadline of every operation: baokit's default.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);

/// The number of versions written to a secret before switching to the next.
const VERSIONS_PER_SECRET: u64 = 150;

/// The upper bound on the delay before a recorded rotation is cancelled, in milliseconds. Most finish before then.
const CANCEL_WITHIN_MS: u64 = 600;

/// The pauses between a writer's and a reader's operations, which leave CPU time for three nodes on two cores.
const WRITER_PAUSE: Duration = Duration::from_millis(60);
const READER_PAUSE: Duration = Duration::from_millis(25);

/// Client numbers in the history.
pub(crate) const NODES: usize = 0;
pub(crate) const BALANCER: usize = 1;
const INFORMED: usize = 2;
/// The first client number that scenarios may use for their own clients.
pub(crate) const OTHERS: usize = 10;

/// A client that records its operations in the history.
#[derive(Clone)]
pub(crate) struct Actor {
    pub(crate) number: usize,
    pub(crate) client: Client,
    pub(crate) recorder: Arc<Recorder>,
}

impl Actor {
    pub(crate) async fn read(&self, path: &str, min_version: u64, strong: bool) -> Outcome {
        let start = self.recorder.now();
        let mut options = ReadOptions::new().min_version(min_version);
        if strong {
            options = options.strong();
        }
        let outcome = match self.client.read_with(format!("openbao+kv2://{MOUNT}/{path}#v"), options).await {
            Ok(secret) => Outcome::Read(secret.version(), secret.expose_str().unwrap_or_default().to_owned()),
            Err(error) if error.code() == Code::SecretNotFound => Outcome::Absent,
            Err(error) => Outcome::Failed(error.code(), error.to_string()),
        };
        self.recorder.add(self.number, path, Kind::Read(min_version), start, outcome.clone());
        outcome
    }

    pub(crate) async fn write(&self, path: &str, kind: Kind) -> Outcome {
        let start = self.recorder.now();
        let uri = format!("openbao+kv2://{MOUNT}/{path}#v");
        let result = match &kind {
            Kind::Cas(cas, value) => {
                let write = self.client.kv2(MOUNT).write(path, json!({ "v": value })).cas(*cas).await;
                write.map(|written| written.version())
            }
            Kind::Write(value) => self.client.write(uri, value.as_str()).await.map(|change| change.new_version),
            Kind::Rotate(value) => {
                self.client.rotate_or_create(uri, value.as_str()).await.map(|change| change.new_version)
            }
            Kind::Recorded(value) => match self.rotate(&uri, value, start).await {
                Some(result) => result.map(|rotated| rotated.new_version),
                None => {
                    let outcome = Outcome::Failed(Code::Indeterminate, "cancelled by the caller".to_owned());
                    self.recorder.add(self.number, path, kind, start, outcome.clone());
                    return outcome;
                }
            },
            Kind::Read(_) => Ok(0),
        };
        let outcome = match result {
            Ok(version) => Outcome::Wrote(version),
            Err(error) => Outcome::Failed(error.code(), error.to_string()),
        };
        self.recorder.add(self.number, path, kind, start, outcome.clone());
        outcome
    }

    /// Starts a rotation and cancels it after a pseudo-random delay. Unless it succeeded, resumes it by operation ID
    /// until half the deadline has passed. Returns `None` if the last attempt timed out, leaving the outcome unknown.
    async fn rotate(&self, uri: &str, value: &str, start: Duration) -> Option<baokit::Result<Rotated>> {
        let new = self.client.rotation().or_create().value(value);
        let moment = value.bytes().fold(0_u64, |sum, byte| sum * 31 + u64::from(byte)) % CANCEL_WITHIN_MS;
        let mut result = within_time(Duration::from_millis(moment), self.client.rotate_with(uri, &new)).await;
        let mut resumed = self.client.resume_rotation(new.operation_id()).or_create().value(value);
        while !matches!(result, Some(Ok(_))) && self.recorder.now() < start + DEADLINE / 2 {
            tokio::time::sleep(WRITER_PAUSE).await;
            result = within_time(DEADLINE / 2, self.client.rotate_with(uri, &resumed)).await;
            if matches!(&result, Some(Err(error)) if error.code() == Code::RotationUnknown) {
                // The rotation was cancelled before its intent was stored, so restart it with the same ID.
                resumed = new.clone();
            }
        }
        result
    }
}

/// Returns the result of `work`, or drops it and returns `None` after `limit`.
async fn within_time<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(limit, work).await.ok()
}

/// Builds a writer's next operation from its last known version and a new value.
type NextWrite = fn(u64, String) -> Kind;

/// The path and version of each writer's latest acknowledged write.
#[derive(Debug, Default)]
struct LatestWrites(Mutex<Vec<(String, u64)>>);

impl LatestWrites {
    fn open(&self, slots: usize) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = vec![(String::new(), 0); slots];
    }

    fn post(&self, slot: usize, path: &str, version: u64) {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(posted) = slots.get_mut(slot) {
            *posted = (path.to_owned(), version);
        }
    }

    fn get(&self, slot: usize) -> Option<(String, u64)> {
        let slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        slots.get(slot).filter(|(path, _)| !path.is_empty()).cloned()
    }
}

/// The number of loads started by this process, used to give each load its own paths. Several loads can run in sequence
/// on one cluster, and values must be unique per secret.
static LOADS: AtomicU64 = AtomicU64::new(0);

/// A running load.
pub(crate) struct Load {
    pub(crate) recorder: Arc<Recorder>,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<()>,
}

impl Load {
    /// Starts the load. `nodes` holds the URLs for the two clients that bypass the load balancer.
    pub(crate) fn start(cluster: &Cluster, nodes: &[String]) -> Result<Self> {
        let recorder = Arc::new(Recorder::default());
        let actor = |number: usize, urls: Vec<String>| {
            let client = cluster.client_builder()?.urls(urls).timeout(DEADLINE).build()?;
            Ok::<_, Error>(Actor { number, client, recorder: recorder.clone() })
        };
        let rotated_nodes = nodes.iter().cycle().skip(1).take(nodes.len()).cloned().collect();
        let first = actor(NODES, nodes.to_vec())?;
        let balanced = actor(BALANCER, vec![cluster.balancer_url()])?;
        let informed = actor(INFORMED, rotated_nodes)?;

        let writers: [(&Actor, NextWrite); 5] = [
            (&first, Kind::Cas),
            (&first, |_, value| Kind::Write(value)),
            (&balanced, Kind::Cas),
            (&balanced, |_, value| Kind::Rotate(value)),
            (&informed, |_, value| Kind::Recorded(value)),
        ];
        let latest = Arc::new(LatestWrites::default());
        latest.open(writers.len());
        let load = LOADS.fetch_add(1, Ordering::Relaxed);
        let (stop, mut tasks) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for (slot, (actor, next)) in writers.into_iter().enumerate() {
            let prefix = format!("load/{load}/{slot}");
            tasks.spawn(write(actor.clone(), next, slot, prefix, latest.clone(), stop.clone()));
        }
        for (actor, slots, is_informed) in
            [(&first, vec![0, 1, 2], false), (&balanced, vec![2, 3, 0], false), (&informed, vec![0, 1, 2, 3, 4], true)]
        {
            tasks.spawn(read(actor.clone(), slots, is_informed, latest.clone(), stop.clone()));
        }
        Ok(Self { recorder, stop, tasks })
    }

    /// Stops the load, waits for in-flight operations, and returns the recorder.
    pub(crate) async fn stop(mut self) -> Result<Arc<Recorder>> {
        self.stop.store(true, Ordering::Relaxed);
        let all = async {
            while let Some(done) = self.tasks.join_next().await {
                done.map_err(|error| {
                    Error::new(format!("a writer or reader task failed: {error}"), "please report it")
                })?;
            }
            Ok::<_, Error>(())
        };
        within(3 * DEADLINE, "the load", all).await??;
        Ok(self.recorder)
    }
}

async fn write(
    actor: Actor,
    next: NextWrite,
    slot: usize,
    prefix: String,
    latest: Arc<LatestWrites>,
    stop: Arc<AtomicBool>,
) {
    let (mut round, mut version, mut number) = (0, 0, 0u64);
    while !stop.load(Ordering::Relaxed) {
        let path = format!("{prefix}/{round}");
        let value = format!("{slot}-{round}-{number}");
        number += 1;
        match actor.write(&path, next(version, value)).await {
            Outcome::Wrote(written) => {
                version = written;
                latest.post(slot, &path, written);
            }
            // After a failure, read the current version for the next check-and-set.
            _ => match actor.read(&path, 0, true).await {
                Outcome::Read(found, _) => version = found,
                Outcome::Absent => version = 0,
                _ => {}
            },
        }
        if version >= VERSIONS_PER_SECRET {
            (round, version) = (round + 1, 0);
        }
        tokio::time::sleep(WRITER_PAUSE).await;
    }
}

async fn read(actor: Actor, slots: Vec<usize>, is_informed: bool, latest: Arc<LatestWrites>, stop: Arc<AtomicBool>) {
    for slot in slots.into_iter().cycle() {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        if let Some((path, version)) = latest.get(slot) {
            actor.read(&path, if is_informed { version } else { 0 }, false).await;
        }
        tokio::time::sleep(READER_PAUSE).await;
    }
}
