//! Kills the leader under load from a driver: a client in another language, run as a child process.
//!
//! The driver only executes operations; the load, the history and the checks are here. The protocol is described in
//! `tests/platforms/failover/README.md`.

use std::collections::{BTreeMap, HashMap};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use baokit::Code;
use ha_cluster::{Cluster, Error, Reach, Result};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinSet;

use crate::cluster::{repair, until, within};
use crate::history::{Kind, Operation, Outcome, Recorder};
use crate::kills::verify;
use crate::load::{BALANCER, DEADLINE, NODES};
use crate::plain_client::PlainClient;
use crate::{Report, progress};

/// Each client has one writer for each of these. `put` has no check-and-set, so a transport that resends it creates a
/// second version.
const WRITERS: [&str; 4] = ["write", "rotate", "put", "put"];

/// The number of writes to a secret before its writer switches to the next.
const WRITES_PER_SECRET: u64 = 100;

/// The pause between reads. Writers don't pause, so that each kill hits requests in flight.
const READER_PAUSE: Duration = Duration::from_millis(10);

/// How long the load runs on a healthy cluster before each kill.
const UPTIME: Duration = Duration::from_secs(1);

/// Runs `command` twice, with the node list and with HAProxy, and kills the leader `kills` times.
///
/// # Errors
/// Fails if the cluster doesn't recover, or if a driver exits, hangs or stops writing.
pub async fn driver(cluster: &Cluster, command: &[String], kills: usize) -> Result<Report> {
    let recorder = Arc::new(Recorder::default());
    let (stop, mut load) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    let mut drivers = Vec::new();
    for (number, reach) in [(NODES, Reach::Nodes), (BALANCER, Reach::Balancer)] {
        let driver = Driver::start(command, cluster, reach, number, recorder.clone())?;
        for writer in 0..WRITERS.len() {
            load.spawn(driver.clone().write(writer, stop.clone()));
        }
        load.spawn(driver.clone().read(stop.clone()));
        drivers.push(driver);
    }

    let faults = async {
        let mut moments = Vec::new();
        for number in 1..=kills {
            let leader = repair(cluster).await?;
            until_writing(&recorder).await?;
            tokio::time::sleep(UPTIME).await;
            moments.push(recorder.now());
            cluster.kill(leader).await?;
            progress(format_args!("kill {number} of {kills} ({leader})"));
            until_writing(&recorder).await?;
        }
        Ok::<_, Error>((moments, repair(cluster).await?))
    };
    let (moments, leader) = tokio::select! {
        done = faults => done?,
        Some(Ok(Err(error))) = load.join_next() => return Err(error),
    };
    stop.store(true, Ordering::Relaxed);
    load.join_all().await.into_iter().collect::<Result<()>>()?;

    let (history, mut report) = (recorder.operations(), Report::default());
    let figures = verify(&PlainClient::new(cluster)?, leader, &history, DEADLINE, &mut report).await?;
    let in_flight: Vec<_> = moments.iter().map(|moment| writes_in_flight(&history, *moment)).collect();
    if in_flight.contains(&0) {
        report.violation("a kill overlapped no write");
    }
    let mut summary =
        format!("driver on {}: {kills} kills, with {in_flight:?} writes in flight; {figures}", cluster.version());
    for (driver, route) in drivers.iter().zip(["node list", "HAProxy"]) {
        summary = format!("{summary}; failed requests, {route}: {:?}", driver.failures.lock().await);
    }
    report.summary = format!("{summary}; {} violations", report.count);
    Ok(report)
}

/// Waits until both clients have had a write acknowledged that started after this call.
async fn until_writing(recorder: &Recorder) -> Result<()> {
    let since = recorder.now();
    until(4 * DEADLINE, "both drivers write", async || {
        let history = recorder.operations();
        let recent = || history.iter().filter(|it| it.start > since && matches!(it.outcome, Outcome::Wrote(_)));
        Ok([NODES, BALANCER].iter().all(|client| recent().any(|it| it.client == *client)))
    })
    .await
}

fn writes_in_flight(history: &[Operation], moment: Duration) -> usize {
    history.iter().filter(|it| it.kind.value().is_some() && (it.start..it.end).contains(&moment)).count()
}

/// A running driver, which holds one client.
struct Driver {
    number: usize,
    recorder: Arc<Recorder>,
    input: Mutex<ChildStdin>,
    next_id: AtomicU64,
    /// The operations that await a response, by ID.
    pending: Mutex<HashMap<String, oneshot::Sender<String>>>,
    /// The number of requests that failed in the transport, by kind.
    failures: Mutex<BTreeMap<String, usize>>,
    /// The number of writes that each writer has started.
    writes: [AtomicU64; WRITERS.len()],
}

impl Driver {
    fn start(
        command: &[String],
        cluster: &Cluster,
        reach: Reach,
        number: usize,
        recorder: Arc<Recorder>,
    ) -> Result<Arc<Self>> {
        let (program, arguments) = command.split_first().ok_or_else(|| failed("has no command"))?;
        let mut child = Command::new(program)
            .args(arguments)
            .envs(cluster.environment(reach)?.iter())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| failed(format_args!("could not be started: {error}")))?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).ok_or_else(|| failed("has no pipes"))?;
        let driver = Arc::new(Self {
            number,
            recorder,
            input: Mutex::new(input),
            next_id: AtomicU64::new(0),
            pending: Mutex::default(),
            failures: Mutex::default(),
            writes: Default::default(),
        });
        tokio::spawn(driver.clone().receive(child, output));
        Ok(driver)
    }

    /// Passes each response to its operation. Owns the process, which is killed when the runtime shuts down.
    async fn receive(self: Arc<Self>, _child: Child, output: ChildStdout) {
        let mut lines = BufReader::new(output).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            let (id, rest) = line.split_once(' ').unwrap_or_default();
            if id == "failure" {
                *self.failures.lock().await.entry(rest.to_owned()).or_default() += 1;
            } else if let Some(operation) = self.pending.lock().await.remove(id) {
                let _ = operation.send(rest.to_owned());
            }
        }
        self.pending.lock().await.clear();
    }

    /// Executes one operation, and records it in the history.
    async fn call(&self, operation: &str, path: &str, kind: Kind) -> Result<()> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.pending.lock().await.insert(id.to_string(), sender);
        let line = format!("{id} {operation} {path} {}\n", kind.value().unwrap_or("-"));
        let start = self.recorder.now();
        self.input.lock().await.write_all(line.as_bytes()).await.map_err(|_| failed("has exited"))?;
        let response = within(2 * DEADLINE, "an operation", receiver).await?.map_err(|_| failed("has exited"))?;
        let outcome = parse(&response, &kind).ok_or_else(|| failed(format_args!("responded with {response:?}")))?;
        self.recorder.add(self.number, path, kind, start, outcome);
        Ok(())
    }

    fn path(&self, writer: usize, write: u64) -> String {
        format!("driver/{}/{writer}/{}", self.number, write / WRITES_PER_SECRET)
    }

    async fn write(self: Arc<Self>, writer: usize, stop: Arc<AtomicBool>) -> Result<()> {
        let Some((operation, writes)) = WRITERS.get(writer).zip(self.writes.get(writer)) else { return Ok(()) };
        while !stop.load(Ordering::Relaxed) {
            let write = writes.fetch_add(1, Ordering::Relaxed);
            let kind = if *operation == "rotate" { Kind::Rotate } else { Kind::Write };
            self.call(operation, &self.path(writer, write), kind(format!("value-{write}"))).await?;
        }
        Ok(())
    }

    /// Reads the secrets that this client is writing, which a standby usually doesn't have yet.
    async fn read(self: Arc<Self>, stop: Arc<AtomicBool>) -> Result<()> {
        for (writer, writes) in self.writes.iter().enumerate().cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
            self.call("read", &self.path(writer, writes.load(Ordering::Relaxed)), Kind::Read(0)).await?;
            tokio::time::sleep(READER_PAUSE).await;
        }
        Ok(())
    }
}

fn parse(response: &str, kind: &Kind) -> Option<Outcome> {
    let words: Vec<_> = response.splitn(3, ' ').collect();
    Some(match (words.as_slice(), kind) {
        (["ok", version, value], Kind::Read(_)) => Outcome::Read(version.parse().ok()?, (*value).to_owned()),
        (["ok", version], _) => Outcome::Wrote(version.parse().ok()?),
        (["error", "SECRET_NOT_FOUND", _], Kind::Read(_)) => Outcome::Absent,
        (["error", code, message], _) => {
            Outcome::Failed(*Code::ALL.iter().find(|known| known.as_str() == *code)?, (*message).to_owned())
        }
        _ => return None,
    })
}

fn failed(what: impl std::fmt::Display) -> Error {
    Error::new(format!("the driver {what}"), "see its output above")
}
