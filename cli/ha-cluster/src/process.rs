//! Starts, finds and signals the cluster's processes, which outlive the command that started them.
//!
//! There are no PID files. A process is identified by the start of its command line, which includes a configuration
//! file of this cluster. An interrupted `up` therefore leaves no untracked process, and a reused PID is never
//! signalled.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use crate::wait::Poller;
use crate::{Error, Result, files};

/// The `PATH` for child processes. The caller's own is not inherited.
pub(crate) const PATH: &str = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin";

/// How long a process may take to react to a signal. This normally takes milliseconds.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A server process and its configuration file. It may or may not be running.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    /// The name used in messages: `node-1` or `haproxy`.
    pub label: String,
    /// The start of the command line, from `argv[0]` up to the configuration file.
    argv: Vec<String>,
    /// The working directory and `HOME`, so that the process writes nothing elsewhere.
    folder: PathBuf,
    log: PathBuf,
}

/// The processes of a service: usually one, and none if it is down. After a reload, the old HAProxy process also runs
/// until its connections close.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Processes {
    pids: Vec<i32>,
    stopped: bool,
    /// The PID of a process that was started before the cluster's folder was moved or deleted, if any.
    pub displaced: Option<i32>,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    /// The process is running.
    Running,
    /// The process is paused (`SIGSTOP`): it accepts connections but never responds.
    Stopped,
    /// There is no process.
    Down,
}

impl ProcessState {
    /// Returns `running`, `stopped` or `down`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Down => "down",
        }
    }
}

impl Processes {
    pub(crate) fn state(&self) -> ProcessState {
        match self {
            Self { pids, .. } if pids.is_empty() => ProcessState::Down,
            Self { stopped: true, .. } => ProcessState::Stopped,
            _ => ProcessState::Running,
        }
    }

    /// Returns the process IDs: usually one, and none if the service is down.
    pub(crate) fn pids(&self) -> &[i32] {
        &self.pids
    }
}

impl Service {
    /// Describes an OpenBao node, without starting it.
    pub(crate) fn node(label: String, config: &Path, folder: PathBuf, log: PathBuf) -> Self {
        let argv = vec!["bao".to_owned(), "server".to_owned(), format!("-config={}", config.display())];
        Self { label, argv, folder, log }
    }

    /// Describes HAProxy, without starting it. It runs in the foreground (`-db`) so that it is a single process.
    pub(crate) fn balancer(config: &Path, folder: PathBuf, log: PathBuf) -> Self {
        let argv = ["haproxy", "-db", "-f"].map(str::to_owned).into_iter().chain([config.display().to_string()]);
        Self { label: "haproxy".to_owned(), argv: argv.collect(), folder, log }
    }

    /// Finds the service in the system's process list.
    pub(crate) fn find(&self) -> Result<Processes> {
        let what = ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always).with_cwd(UpdateKind::Always);
        let mut system = System::new().map_err(|error| {
            Error::new(format!("could not list the processes: {error}"), "run ha-cluster on Linux or macOS")
        })?;
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, what.without_tasks());
        let mut found = Processes::default();
        for (pid, process) in system.processes() {
            let Ok(pid) = i32::try_from(pid.as_u32()) else { continue };
            let Some(in_place) = self.recognize(process) else { continue };
            found.pids.push(pid);
            found.stopped |= matches!(process.status(), ProcessStatus::Stop | ProcessStatus::Tracing);
            if !in_place {
                found.displaced = Some(pid);
            }
        }
        Ok(found)
    }

    /// Checks whether `process` is this service. Returns `Some(true)` if so, `Some(false)` if its folder has moved, and
    /// `None` for other processes, including wrappers such as `sh -c "bao server …"`.
    fn recognize(&self, process: &Process) -> Option<bool> {
        let begins_with = |argv: &[String]| {
            process.cmd().len() >= argv.len()
                && process.cmd().iter().zip(argv).all(|(theirs, ours)| theirs == ours.as_str())
        };
        // The OS may hide the working directory. In that case, assume that the folder has not moved.
        let is_here = process.cwd().map(|folder| folder == self.folder);
        if begins_with(&self.argv) {
            return Some(is_here != Some(false));
        }
        // Also match a process that runs in this folder with another config path: the folder was moved here.
        (is_here == Some(true) && begins_with(self.argv.get(..2)?)).then_some(false)
    }

    /// Starts the service in its own process group, with a clean environment.
    pub(crate) fn start(&self, program: &Path, more: &[String]) -> Result<()> {
        let failed = |error: &std::io::Error| Error::file("open", &self.log, error).during(&self.label);
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(files::PRIVATE)
            .open(&self.log)
            .map_err(|error| failed(&error))?;
        let second = log.try_clone().map_err(|error| failed(&error))?;
        let mut command = Command::new(program);
        if let Some((name, arguments)) = self.argv.split_first() {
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
        // Tokio reaps the child when it exits, so a long-running caller accumulates no zombies.
        tokio::process::Command::from(command).spawn().map(drop).map_err(|error| {
            Error::new(
                format!("{} could not be started with {}: {error}", self.label, program.display()),
                "check that the binary runs on this machine",
            )
        })
    }

    /// Sends `SIGKILL` and waits for the process to exit.
    pub(crate) async fn kill(&self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.settle(ProcessState::Down, SIGNAL_TIMEOUT).await
    }

    /// Pauses the process with `SIGSTOP`.
    pub(crate) async fn stop(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        self.settle(ProcessState::Stopped, SIGNAL_TIMEOUT).await
    }

    /// Resumes the process with `SIGCONT`.
    pub(crate) async fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)?;
        self.settle(ProcessState::Running, SIGNAL_TIMEOUT).await
    }

    /// Sends `SIGHUP`, which makes OpenBao reload its certificates.
    pub(crate) fn reload(&self) -> Result<()> {
        self.signal(Signal::HUP)
    }

    /// Sends `SIGTERM`, and `SIGCONT` in case the process is paused. Does nothing if it is down.
    pub(crate) fn terminate(&self) -> Result<()> {
        let found = self.find()?;
        self.send(&found, Signal::TERM)?;
        self.send(&found, Signal::CONT)
    }

    /// Like [`Service::kill`], but succeeds if the process has already exited.
    pub(crate) async fn ensure_down(&self) -> Result<()> {
        self.send(&self.find()?, Signal::KILL)?;
        self.settle(ProcessState::Down, SIGNAL_TIMEOUT).await
    }

    /// Waits up to `limit` for the process to reach `state`.
    pub(crate) async fn settle(&self, state: ProcessState, limit: Duration) -> Result<()> {
        let poller = Poller::new(limit);
        while self.find()?.state() != state {
            if !poller.wait().await {
                return Err(Error::new(
                    format!("{} was not {} {}", self.label, state.as_str(), poller.within()),
                    "check it with `status` and `ps`, then try again",
                ));
            }
        }
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let found = self.find()?;
        if found.pids.is_empty() {
            return Err(Error::new(format!("{} is not running", self.label), "start it with `up`"));
        }
        self.send(&found, signal)
    }

    fn send(&self, found: &Processes, signal: Signal) -> Result<()> {
        for pid in found.pids.iter().filter_map(|pid| Pid::from_raw(*pid)) {
            match kill_process(pid, signal) {
                // `SRCH`: the process exited after it was found.
                Ok(()) | Err(rustix::io::Errno::SRCH) => {}
                Err(errno) => {
                    return Err(Error::new(
                        format!("{} (process {}) could not be signalled: {errno}", self.label, pid.as_raw_nonzero()),
                        "run this as the user who started the cluster",
                    ));
                }
            }
        }
        Ok(())
    }

    /// Quotes the last warnings and errors in the log, or its last lines if there are none.
    pub(crate) fn log_excerpt(&self) -> String {
        let log = tail(&self.log);
        let is_relevant = |line: &&str| ["[ERROR]", "[WARN]", "[ALERT]", "rror"].iter().any(|word| line.contains(word));
        let mut lines: Vec<&str> = log.lines().rev().filter(is_relevant).take(3).collect();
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

/// Returns the last 64 KiB of a log.
fn tail(path: &Path) -> String {
    use std::io::{Read, Seek, SeekFrom};
    const MAX_BYTES: u64 = 64 * 1024;
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(MAX_BYTES)))?;
        let mut text = Vec::new();
        file.take(MAX_BYTES).read_to_end(&mut text)?;
        Ok(text)
    };
    String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn service_state_tracks_pause_resume_and_kill() {
        let folder = std::env::temp_dir().canonicalize().unwrap();
        let folder = folder.join(format!("ha-cluster process ü \u{1fae8} \u{200b} {}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        // The shell treats the argument `server` as a script name.
        std::fs::write(folder.join("server"), "env; while :; do sleep 0.1; done").unwrap();
        let log = folder.join("log");
        let service = Service::node("node-1".into(), &folder.join("node.hcl"), folder.clone(), log.clone());
        let other = Service::node("node-2".into(), &folder.join("node.hcl.old"), folder.join("other"), log.clone());
        let state = || service.find().unwrap().state();

        assert!(service.kill().await.unwrap_err().to_string().contains("not running"));
        service.start(Path::new("/bin/sh"), &["-config=extra.hcl".to_owned()]).unwrap();
        service.settle(ProcessState::Running, SIGNAL_TIMEOUT).await.unwrap();
        assert_eq!(other.find().unwrap(), Processes::default());
        assert_eq!(service.find().unwrap().displaced, None);
        // After a move, the process is found as displaced from both the old and the new path.
        let moved = folder.with_extension("moved");
        std::fs::rename(&folder, &moved).unwrap();
        let moved_service = Service::node("node-1".into(), &moved.join("node.hcl"), moved.clone(), log.clone());
        for service in [&service, &moved_service] {
            let found = service.find().unwrap();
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

        // Unrelated processes that mention the configuration file or run in the folder are ignored.
        let config = format!("-config={}", folder.join("node.hcl").display());
        for (name, arguments) in [("vi", ["server", &config]), ("bao", ["sleep", &config])] {
            std::fs::write(folder.join("sleep"), "sleep 60").unwrap();
            let mut command = Command::new("/bin/sh");
            let mut process =
                command.arg0(name).args(arguments).current_dir(&folder).stdout(Stdio::null()).spawn().unwrap();
            assert_eq!(service.find().unwrap(), Processes::default(), "{name}");
            process.kill().unwrap();
            process.wait().unwrap();
        }

        let log = std::fs::read_to_string(log).unwrap();
        assert!(log.contains("HOME=") && !log.contains("CARGO"), "{log}");
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
