//! The command on Unix.
//!
//! It stays in baokit's process group, so the terminal, job control and pipelines work as they do without baokit.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpgid, getpgrp, kill_process, wait};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::signals::{self, Received};
use super::{Event, Exit, Stopped, descendants};
use crate::error::FAILURE;
use crate::run::supervisor::Reload;

/// How often stopping looks for remaining processes. Only direct children cause a `SIGCHLD`.
const POLL: Duration = Duration::from_millis(100);
/// How long stopping waits after `SIGKILL`, which doesn't end a blocked process or another user's.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Replaces this process. Returns only if that fails.
pub async fn exec(mut command: Command) -> io::Result<u8> {
    Err(command.exec())
}

pub struct Process {
    signals: mpsc::Receiver<Received>,
    /// The processes that baokit had before it started the command, such as the `tee` of `> >(tee log)`.
    inherited: Vec<Pid>,
    /// The command, until it is reaped.
    child: Option<Pid>,
    status: Option<WaitStatus>,
    /// The last signal that the command got, if it announced new files.
    reload: Option<Signal>,
    has_received_sigint: bool,
}

impl Process {
    /// Takes over the signals, and on Linux adopts the orphans of future children.
    pub fn new() -> io::Result<Self> {
        // qemu-user lacks this. Then orphans are missed, as on macOS.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        Ok(Self {
            signals: signals::listen()?,
            inherited: Vec::new(),
            child: None,
            status: None,
            reload: None,
            has_received_sigint: false,
        })
    }

    pub fn spawn(&mut self, mut command: Command) -> io::Result<()> {
        self.inherited = descendants::find(&[], &[]);
        (self.status, self.reload) = (None, None);
        self.child = Some(Pid::from_child(&command.spawn()?));
        Ok(())
    }

    /// Waits for a signal that cancels the start.
    pub async fn interruption(&mut self) -> Exit {
        loop {
            let signal = self.handle_signal().await;
            if signal == Signal::HUP || is_interruption(signal) {
                return if signal == Signal::INT { Exit::Interrupted } else { Exit::Code(128 + signal.as_raw()) };
            }
        }
    }

    /// Forwards signals until the command exits or `SIGTERM` arrives. It is safe to drop the future.
    pub async fn wait(&mut self) -> Event {
        while self.child.is_some() && self.handle_signal().await != Signal::TERM {}
        match (self.status, self.reload) {
            // The JVM and shells handle the signal, and exit with the code that stands for it.
            (Some(status), Some(reload)) if exit_code(status) == 128 + reload.as_raw() => Event::KilledByReload,
            _ => Event::Finished,
        }
    }

    /// Announces new files. Returns `false` if `reload` isn't a signal.
    pub fn reload(&mut self, reload: Reload) -> bool {
        self.reload = match reload {
            Reload::Hup => Some(Signal::HUP),
            Reload::Usr1 => Some(Signal::USR1),
            Reload::Usr2 => Some(Signal::USR2),
            Reload::Restart | Reload::Nothing => None,
        };
        self.reload.inspect(|signal| send(self.child, *signal)).is_some()
    }

    /// Sends `SIGTERM` to the command, and once it has exited, to the processes that it left. After `limit`, kills all.
    ///
    /// Without `limits_command`, the limit starts when the command has exited.
    pub async fn stop(&mut self, limit: Duration, limits_command: bool) -> Stopped {
        let (mut start, mut known, mut terminated) = (Instant::now(), Vec::new(), Vec::new());
        let (mut received, mut has_killed, was_running) = (Vec::new(), false, self.child.is_some());
        while self.child.is_some() || self.status.is_some() {
            if !limits_command && self.child.is_some() {
                start = Instant::now();
            }
            known = descendants::find(&self.inherited, &known);
            let mut remaining = known.clone();
            remaining.extend(self.child.filter(|child| !remaining.contains(child)));
            if remaining.is_empty() || start.elapsed() > limit + KILL_TIMEOUT {
                break;
            }
            if start.elapsed() >= limit {
                if !std::mem::replace(&mut has_killed, true) {
                    log::warn!("the command didn't stop within {limit:?}, so it is killed; see --stop-timeout");
                }
                send(remaining, Signal::KILL);
            } else {
                remaining.retain(|id| !terminated.contains(id) && self.child.is_none_or(|child| child == *id));
                terminated.extend(&remaining);
                send(remaining, Signal::TERM);
            }
            received.extend(timeout(POLL, self.handle_signal()).await);
        }
        received.extend(std::iter::from_fn(|| Some(self.signals.try_recv().ok()?.signal)));
        self.has_received_sigint |= received.contains(&Signal::INT);
        self.child = None;
        let exit = match self.status.take() {
            // The command's status responds to baokit's SIGTERM, and may look like a success.
            _ if was_running && received.contains(&Signal::INT) => Exit::Interrupted,
            Some(status) if self.has_received_sigint && status.terminating_signal() == Some(Signal::INT.as_raw()) => {
                Exit::Interrupted
            }
            status => Exit::Code(status.map_or(FAILURE.into(), exit_code)),
        };
        Stopped { exit, was_interrupted: received.into_iter().any(is_interruption) }
    }

    /// Waits for a signal, and forwards it or reaps children. `SIGTERM` is left to [`Self::stop`].
    async fn handle_signal(&mut self) -> Signal {
        let Some(Received { signal, is_from_terminal }) = self.signals.recv().await else {
            return std::future::pending().await;
        };
        self.has_received_sigint |= signal == Signal::INT;
        if signal == Signal::CHILD {
            self.reap();
        } else if signal != Signal::TERM && !(is_from_terminal && getpgid(self.child) == Ok(getpgrp())) {
            self.reload = None;
            send(self.child, signal);
        }
        signal
    }

    /// Reaps the command and any orphans.
    fn reap(&mut self) {
        while let Ok(Some((id, status))) = wait(WaitOptions::NOHANG) {
            if self.child == Some(id) {
                (self.child, self.status) = (None, Some(status));
            }
        }
    }
}

fn send(processes: impl IntoIterator<Item = Pid>, signal: Signal) {
    for process in processes {
        // It may have exited since it was found.
        let _ = kill_process(process, signal);
    }
}

/// Returns `true` if `signal` cancels a restart. `SIGHUP` doesn't: it requests a reload, which the restart provides.
fn is_interruption(signal: Signal) -> bool {
    matches!(signal, Signal::INT | Signal::QUIT | Signal::TERM)
}

fn exit_code(status: WaitStatus) -> i32 {
    status.terminating_signal().map(|signal| 128 + signal).or(status.exit_status()).unwrap_or(FAILURE.into())
}
