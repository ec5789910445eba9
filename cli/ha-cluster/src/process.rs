//! The cluster's processes: started so that they outlive the command that started them, found again, and signalled.
//!
//! There are no files with process ids. A process is ours where its command line begins with the words that we start it
//! with, which name a configuration file of this cluster. So an interrupted `up` leaves no process that nobody knows of,
//! and an id that the system used again is never signalled.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use crate::wait::Patience;
use crate::{Error, Result, files};

/// The programs of the system; a caller's own `PATH` plays no part.
pub(crate) const PATH: &str = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin";

/// How long a killed process may take to be gone, or a stopped one to stand still: the system needs milliseconds.
const SETTLED: Duration = Duration::from_secs(10);

/// A program with its configuration file, running or not.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    /// Who it is, for messages: `node-1` or `haproxy`.
    pub who: String,
    /// The name that it runs under, and its first arguments, which end with its configuration.
    words: Vec<String>,
    /// Where it runs and what it takes for its home, so that it writes nothing anywhere else.
    folder: PathBuf,
    log: PathBuf,
}

/// The processes of a service: mostly one, none where it is down. A load balancer that was reloaded has two while old
/// connections last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    pids: Vec<i32>,
    stopped: bool,
    /// One that was started before the cluster's folder was moved or deleted.
    pub displaced: Option<i32>,
}

/// What the system does with a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    /// It runs.
    Running,
    /// It was stopped (`SIGSTOP`): its ports accept, and nothing answers.
    Stopped,
    /// There is none.
    Down,
}

impl ProcessState {
    /// `running`, `stopped` or `down`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Down => "down",
        }
    }
}

impl Found {
    pub(crate) fn state(&self) -> ProcessState {
        match self {
            Self { pids, .. } if pids.is_empty() => ProcessState::Down,
            Self { stopped: true, .. } => ProcessState::Stopped,
            _ => ProcessState::Running,
        }
    }

    /// The process ids, mostly one; none where it is down.
    pub(crate) fn pids(&self) -> &[i32] {
        &self.pids
    }
}

impl Service {
    /// An OpenBao node.
    pub(crate) fn node(who: String, config: &Path, folder: PathBuf, log: PathBuf) -> Self {
        let words = vec!["bao".to_owned(), "server".to_owned(), format!("-config={}", config.display())];
        Self { who, words, folder, log }
    }

    /// HAProxy, in the foreground (`-db`), so that it is one process.
    pub(crate) fn balancer(config: &Path, folder: PathBuf, log: PathBuf) -> Self {
        let words = ["haproxy", "-db", "-f"].map(str::to_owned).into_iter().chain([config.display().to_string()]);
        Self { who: "haproxy".to_owned(), words: words.collect(), folder, log }
    }

    /// Looks for it among the processes of this machine.
    pub(crate) fn find(&self) -> Found {
        let what = ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always).with_cwd(UpdateKind::Always);
        let mut system = System::new();
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, what.without_tasks());
        let mut found = Found::default();
        for (pid, process) in system.processes() {
            let Ok(pid) = i32::try_from(pid.as_u32()) else { continue };
            let Some(in_place) = self.recognize(process) else { continue };
            found.pids.push(pid);
            found.stopped |= matches!(process.status(), ProcessStatus::Stop | ProcessStatus::Tracing);
            if !in_place {
                found.displaced = Some(pid);
            }
        }
        found
    }

    /// Whether a process is this one, and if so, whether its folder is still where it was. Not `sh -c "bao server …"`, nor
    /// `timeout 300 bao server …`, nor an editor.
    fn recognize(&self, process: &Process) -> Option<bool> {
        let begins_with = |words: &[String]| {
            process.cmd().len() >= words.len()
                && process.cmd().iter().zip(words).all(|(theirs, ours)| theirs == ours.as_str())
        };
        // The system may hide another program's folder.
        let is_here = process.cwd().map(|folder| folder == self.folder);
        if begins_with(&self.words) {
            return Some(is_here != Some(false));
        }
        // The folder was moved, with the process in it.
        (is_here == Some(true) && begins_with(self.words.get(..2)?)).then_some(false)
    }

    /// Starts it in a process group of its own, with nothing of the caller's environment.
    pub(crate) fn start(&self, program: &Path, more: &[String]) -> Result<()> {
        let failed = |error: &std::io::Error| Error::file("open", &self.log, error).during(&self.who);
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(files::PRIVATE)
            .open(&self.log)
            .map_err(|error| failed(&error))?;
        let second = log.try_clone().map_err(|error| failed(&error))?;
        let mut command = Command::new(program);
        if let Some((name, arguments)) = self.words.split_first() {
            command.arg0(name).args(arguments);
        }
        command
            .args(more)
            .process_group(0)
            .current_dir(&self.folder)
            .env_clear()
            .env("HOME", &self.folder)
            .env("PATH", PATH)
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(second);
        // Tokio collects the process when it ends, so that a long-running caller gathers no dead ones.
        tokio::process::Command::from(command).spawn().map(drop).map_err(|error| {
            Error::new(
                format!("{} could not be started with {}: {error}", self.who, program.display()),
                "see whether that program runs on this machine",
            )
        })
    }

    /// Ends it at once (`SIGKILL`) and waits until it is gone.
    pub(crate) async fn kill(&self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.settle(ProcessState::Down, SETTLED).await
    }

    /// Stops it (`SIGSTOP`): it stays, and does nothing.
    pub(crate) async fn stop(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        self.settle(ProcessState::Stopped, SETTLED).await
    }

    /// Lets it go on (`SIGCONT`).
    pub(crate) async fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)?;
        self.settle(ProcessState::Running, SETTLED).await
    }

    /// Asks OpenBao to read its certificates again.
    pub(crate) fn reload(&self) -> Result<()> {
        self.signal(Signal::HUP)
    }

    /// Asks it to end, also where it is stopped; one that is down is left so.
    pub(crate) fn terminate(&self) -> Result<()> {
        let found = self.find();
        self.send(&found, Signal::TERM)?;
        self.send(&found, Signal::CONT)
    }

    /// Like [`Service::kill`], for one that may have ended by itself.
    pub(crate) async fn ensure_down(&self) -> Result<()> {
        self.send(&self.find(), Signal::KILL)?;
        self.settle(ProcessState::Down, SETTLED).await
    }

    /// Waits so long until it is in this state.
    pub(crate) async fn settle(&self, state: ProcessState, limit: Duration) -> Result<()> {
        let patience = Patience::of(limit);
        while self.find().state() != state {
            if !patience.wait().await {
                return Err(Error::new(
                    format!("{} was not {} {}", self.who, state.as_str(), patience.within()),
                    "see what `status` and the system's `ps` say of it, then try again",
                ));
            }
        }
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let found = self.find();
        if found.pids.is_empty() {
            return Err(Error::new(format!("{} is not running", self.who), "start it with `up`"));
        }
        self.send(&found, signal)
    }

    fn send(&self, found: &Found, signal: Signal) -> Result<()> {
        for pid in found.pids.iter().filter_map(|pid| Pid::from_raw(*pid)) {
            match kill_process(pid, signal) {
                // Gone since it was found.
                Ok(()) | Err(rustix::io::Errno::SRCH) => {}
                Err(errno) => {
                    return Err(Error::new(
                        format!("{} (process {}) could not be signalled: {errno}", self.who, pid.as_raw_nonzero()),
                        "run this as the user who started the cluster",
                    ));
                }
            }
        }
        Ok(())
    }

    /// The last telling lines of its log: warnings and errors, else whatever is there.
    pub(crate) fn last_words(&self) -> String {
        let log = tail(&self.log);
        let telling = |line: &&str| ["[ERROR]", "[WARN]", "[ALERT]", "rror"].iter().any(|word| line.contains(word));
        let mut lines: Vec<&str> = log.lines().rev().filter(telling).take(3).collect();
        if lines.is_empty() {
            lines = log.lines().rev().take(3).collect();
        }
        let lines: Vec<String> = lines.iter().rev().map(|line| format!("\n    {}", line.trim())).collect();
        if lines.is_empty() {
            return format!("{} is empty", self.log.display());
        }
        format!("{} ends with:{}", self.log.display(), lines.concat())
    }
}

/// The end of a log, at most 64 KiB.
fn tail(path: &Path) -> String {
    use std::io::{Read, Seek, SeekFrom};
    const MOST: u64 = 64 * 1024;
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(MOST)))?;
        let mut text = Vec::new();
        file.take(MOST).read_to_end(&mut text)?;
        Ok(text)
    };
    String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_is_started_stopped_continued_and_killed() {
        let folder = std::env::temp_dir().canonicalize().unwrap();
        let folder = folder.join(format!("ha-cluster process ü \u{1fae8} \u{200b} {}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        // The shell takes the argument `server` for the name of a script.
        std::fs::write(folder.join("server"), "env; while :; do sleep 0.1; done").unwrap();
        let log = folder.join("log");
        let service = Service::node("node-1".into(), &folder.join("node.hcl"), folder.clone(), log.clone());
        let other = Service::node("node-2".into(), &folder.join("node.hcl.old"), folder.join("other"), log.clone());
        let state = || service.find().state();

        assert!(service.kill().await.unwrap_err().to_string().contains("not running"));
        service.start(Path::new("/bin/sh"), &["-config=extra.hcl".to_owned()]).unwrap();
        service.settle(ProcessState::Running, SETTLED).await.unwrap();
        assert_eq!(other.find(), Found::default());
        assert_eq!(service.find().displaced, None);
        // Moved while it runs: both the folder that there is and one that takes its place know of it.
        let moved = folder.with_extension("moved");
        std::fs::rename(&folder, &moved).unwrap();
        let there = Service::node("node-1".into(), &moved.join("node.hcl"), moved.clone(), log.clone());
        for service in [&service, &there] {
            let found = service.find();
            assert_eq!(found.displaced, Some(found.pids()[0]));
        }
        std::fs::rename(&moved, &folder).unwrap();
        service.stop().await.unwrap();
        assert_eq!(state(), ProcessState::Stopped);
        service.resume().await.unwrap();
        assert_eq!(state(), ProcessState::Running);
        service.kill().await.unwrap();
        assert_eq!(state(), ProcessState::Down);
        service.terminate().unwrap();
        service.ensure_down().await.unwrap();

        // Others that name our configuration, or run in our folder.
        let config = format!("-config={}", folder.join("node.hcl").display());
        for (name, arguments) in [("vi", ["server", &config]), ("bao", ["sleep", &config])] {
            std::fs::write(folder.join("sleep"), "sleep 60").unwrap();
            let mut command = Command::new("/bin/sh");
            let mut process =
                command.arg0(name).args(arguments).current_dir(&folder).stdout(Stdio::null()).spawn().unwrap();
            assert_eq!(service.find(), Found::default(), "{name}");
            process.kill().unwrap();
            process.wait().unwrap();
        }

        let log = std::fs::read_to_string(log).unwrap();
        assert!(log.contains("HOME=") && !log.contains("CARGO"), "{log}");
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
