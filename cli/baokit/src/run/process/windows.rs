//! The command on Windows, which has neither `exec` nor signals. The console sends Ctrl-C to the command itself.

use std::io;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::Child;
use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};

use super::{Event, Exit, Stopped};
use crate::error::FAILURE;
use crate::run::supervisor::Reload;

/// Waits for the command, and exits with all 32 bits of its status.
pub async fn exec(mut command: Command) -> io::Result<u8> {
    let _handlers = Process::new()?;
    std::process::exit(command.status()?.code().unwrap_or(FAILURE.into()))
}

pub struct Process {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    child: Option<Child>,
}

impl Process {
    /// Keeps Ctrl-C and Ctrl-Break from terminating baokit.
    pub fn new() -> io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, child: None })
    }

    pub fn spawn(&mut self, command: Command) -> io::Result<()> {
        self.child = Some(tokio::process::Command::from(command).kill_on_drop(true).spawn()?);
        Ok(())
    }

    /// Waits for a key that cancels the start.
    pub async fn interruption(&mut self) -> Exit {
        tokio::select! {
            _ = self.ctrl_c.recv() => Exit::Interrupted,
            _ = self.ctrl_break.recv() => Exit::Interrupted,
        }
    }

    pub async fn wait(&mut self) -> Event {
        if let Some(child) = &mut self.child {
            // `stop` gets the status again.
            let _ = child.wait().await;
        }
        Event::Finished
    }

    /// Returns `false`: new files need a restart.
    pub fn reload(&mut self, _: Reload) -> bool {
        false
    }

    /// Terminates the command and its descendants, if it is still running.
    pub async fn stop(&mut self, limit: Duration) -> Stopped {
        let mut status = None;
        if let Some(mut child) = self.child.take() {
            if let Some(id) = child.id() {
                let mut taskkill = Command::new("taskkill");
                // If it fails, dropping the child terminates at least the command.
                let _ = taskkill.args(["/T", "/F", "/PID", &id.to_string()]).stdout(Stdio::null()).status();
            }
            status = tokio::time::timeout(limit, child.wait()).await.ok().and_then(Result::ok);
        }
        let code = status.as_ref().and_then(ExitStatus::code);
        Stopped { exit: Exit::Code(code.unwrap_or(FAILURE.into())), was_interrupted: false }
    }
}
