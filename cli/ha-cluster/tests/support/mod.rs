//! Shared test helpers: a CLI runner, and clusters that are removed on drop.

#![allow(
    dead_code,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "each test uses only some helpers, and helpers fail by panicking"
)]

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsStr;
use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use baokit::Code;
use baokit_openbao::Version;
use ha_cluster::{Cluster, Options};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The timeout for `until`.
const LIMIT: Duration = Duration::from_secs(60);

/// Limits concurrent cluster tests to three. They mostly wait, but nodes that are starved of CPU start elections.
static SLOTS: Semaphore = Semaphore::const_new(3);

/// A folder for one cluster. Dropping it stops the cluster and removes the files.
pub struct TestDir {
    path: PathBuf,
    _slot: Option<SemaphorePermit<'static>>,
}

impl TestDir {
    /// Waits for a cluster slot, and returns a folder that doesn't exist yet.
    pub async fn new() -> Self {
        let slot = SLOTS.acquire().await.unwrap();
        let mut dir = Self::without_slot();
        dir._slot = Some(slot);
        dir
    }

    /// Returns a folder that doesn't exist yet, without waiting for a cluster slot.
    pub fn without_slot() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("ha-cluster-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        // Use the canonical path, as the cluster does.
        Self { path: env::temp_dir().canonicalize().unwrap().join(name), _slot: None }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub fn text(&self, name: &str) -> String {
        let path = self.file(name);
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    /// Builds an ha-cluster command for this folder.
    pub fn command<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
        command.args(arguments).arg("--dir").arg(&self.path).stdin(Stdio::null());
        command
    }

    /// Runs ha-cluster to completion.
    pub fn run<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> RunOutput {
        RunOutput::new(self.command(arguments).output().unwrap())
    }

    pub fn open(&self) -> Cluster {
        Cluster::open(&self.path).unwrap()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        // This also cleans up after a failed test, or after cluster.json was deliberately broken and restored.
        if self.file("cluster.json").exists() {
            self.run(["down", "--delete-data"]);
        }
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// The exit status and output of a command.
#[derive(Debug, Default)]
pub struct RunOutput {
    pub status: Option<i32>,
    pub out: String,
    pub err: String,
}

impl RunOutput {
    pub fn new(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Self { status: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
    }

    /// Asserts that the command succeeded.
    #[track_caller]
    pub fn ok(self) -> Self {
        assert_eq!(self.status, Some(0), "{}", self.err);
        self
    }

    /// Asserts that the command exited with status 1, and that stderr contains advice and each of `words`.
    #[track_caller]
    pub fn fails_with(self, words: &[&str]) -> Self {
        assert_eq!(self.status, Some(1), "{}{}", self.out, self.err);
        for word in words.iter().chain(&["what to do: "]) {
            assert!(self.err.contains(word), "{word:?} is missing in: {}", self.err);
        }
        self
    }
}

/// A cluster that is removed on drop.
pub struct Running {
    cluster: Cluster,
    _dir: TestDir,
}

impl Deref for Running {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

/// Starts a new cluster for one test.
pub async fn new_cluster(version: Version, nodes: u8) -> Running {
    let dir = TestDir::new().await;
    let options = Options { nodes: Some(nodes), version: Some(version.as_str().to_owned()), ..Options::default() };
    let cluster = Cluster::up(dir.path(), &options, &|_| ()).await.unwrap();
    Running { cluster, _dir: dir }
}

/// Returns the content of all files except those that OpenBao and HAProxy write.
pub fn own_files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in files(folder) {
        let is_theirs = path.components().any(|part| part.as_os_str() == "data");
        if !is_theirs && path.extension().is_none_or(|extension| extension != "log") {
            let content = fs::read(&path).unwrap();
            found.insert(path, content);
        }
    }
    found
}

pub fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

pub fn ps(columns: &str) -> String {
    let output = Command::new("ps").args(["-axww", "-o", columns]).output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the PIDs of the nodes and HAProxy, whose command lines mention this folder.
pub fn cluster_pids(folder: &Path) -> Vec<String> {
    let config = format!("{}/", folder.display());
    let is_ours = |line: &&str| line.contains(&config) && (line.contains("bao server") || line.contains("haproxy -db"));
    let listing = ps("pid=,command=");
    listing.lines().filter(is_ours).filter_map(|line| line.split_whitespace().next().map(str::to_owned)).collect()
}

/// Returns the error code of a call that is expected to fail.
#[track_caller]
pub fn code<T>(result: baokit::Result<T>) -> Code {
    match result {
        Ok(_) => panic!("the call should have failed"),
        Err(error) => error.code(),
    }
}

/// Polls until `is_true` holds, and panics on timeout.
pub async fn until(what: &str, is_true: impl AsyncFn() -> bool) {
    let end = Instant::now() + LIMIT;
    while !is_true().await {
        assert!(Instant::now() < end, "not within {} s: {what}", LIMIT.as_secs());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
