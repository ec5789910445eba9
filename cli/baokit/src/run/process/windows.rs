//! The command on Windows, which has neither `exec` nor signals. The console sends Ctrl-C to the command itself.
//!
//! The command runs in a job object, which all of its descendants inherit. Windows terminates the job when its last
//! handle closes, so they also end if baokit is killed.

use std::io;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use process_wrap::tokio::{ChildWrapper, CommandWrap, JobObject, KillOnDrop};
use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};

use super::{Event, Exit, Stopped};
use crate::error::FAILURE;
use crate::run::STOP_TIMEOUT;
use crate::run::supervisor::Reload;

/// Waits for the command, and exits with all 32 bits of its status.
pub async fn exec(command: Command) -> io::Result<u8> {
    let mut process = Process::new()?;
    process.spawn(command)?;
    process.wait().await;
    Ok(process.stop(STOP_TIMEOUT, true).await.exit.finish())
}

pub struct Process {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    child: Option<Box<dyn ChildWrapper>>,
}

impl Process {
    /// Keeps Ctrl-C and Ctrl-Break from terminating baokit.
    pub fn new() -> io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, child: None })
    }

    pub fn spawn(&mut self, command: Command) -> io::Result<()> {
        let mut command = CommandWrap::from(tokio::process::Command::from(command));
        self.child = Some(command.wrap(KillOnDrop).wrap(JobObject).spawn()?);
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
            // The wrapper's own `wait` includes the descendants. `stop` gets the status again.
            let _ = child.inner_mut().wait().await;
        }
        Event::Finished
    }

    /// Returns `false`: new files need a restart.
    pub fn reload(&mut self, _: Reload) -> bool {
        false
    }

    /// Terminates the command and its descendants, and waits up to `limit` until they have ended.
    pub async fn stop(&mut self, limit: Duration, _limits_command: bool) -> Stopped {
        let mut status = None;
        if let Some(mut child) = self.child.take() {
            // If it fails, dropping the child closes the job.
            let _ = child.start_kill();
            status = tokio::time::timeout(limit, child.wait()).await.ok().and_then(Result::ok);
        }
        let code = status.as_ref().and_then(ExitStatus::code);
        Stopped { exit: Exit::Code(code.unwrap_or(FAILURE.into())), was_interrupted: false }
    }
}
