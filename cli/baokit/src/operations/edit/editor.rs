//! Starts and stops the user's editor.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tokio::process::{Child, Command};

use crate::environment::Environment;
use crate::error::{Error, FAILURE, INTERRUPTED, Result};

const DEFAULT: &str = if cfg!(windows) { "notepad" } else { "vi" };

/// How long an editor may take to exit after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// An editor that exits sooner has probably handed the file to a window.
const MIN_SESSION: Duration = Duration::from_secs(1);

/// What `sh` and `cmd` exit with if they can't start a command.
const NOT_STARTED: &[i32] = if cfg!(windows) { &[9009] } else { &[126, 127] };

pub struct Editor {
    /// The path of a program, or a command line.
    command: OsString,
    /// The running editor.
    child: Option<Child>,
    last_session: Duration,
    /// The terminal's modes before the editor changed them.
    #[cfg(unix)]
    modes: Option<rustix::termios::Termios>,
}

impl Editor {
    pub fn from_environment(environment: &Environment) -> Result<Self> {
        let mut values = ["VISUAL", "EDITOR"].into_iter().filter_map(|name| environment.get(name));
        // A blank command would run the file itself.
        let chosen = values.find(|value| !value.as_encoded_bytes().trim_ascii().is_empty());
        let editor = Self {
            command: chosen.unwrap_or(DEFAULT.as_ref()).into(),
            child: None,
            last_session: Duration::MAX,
            #[cfg(unix)]
            modes: rustix::termios::tcgetattr(io::stdin()).ok(),
        };
        if chosen.is_none() && !editor.has_terminal() {
            return Err(Error::usage(
                "there is no terminal for an editor: set EDITOR, or use `baokit write` or `patch`",
            ));
        }
        Ok(editor)
    }

    /// Returns `true` if a user can type into the editor, and see it.
    pub fn has_terminal(&self) -> bool {
        io::stdin().is_terminal() && (io::stdout().is_terminal() || io::stderr().is_terminal())
    }

    pub fn has_returned_immediately(&self) -> bool {
        self.last_session < MIN_SESSION
    }

    /// Opens `file`, and waits until the editor exits. After a cancellation, call [`Self::stop`].
    pub async fn open(&mut self, file: &Path) -> Result<()> {
        // Don't quote the command: that of a script may contain a new value.
        let name = "the editor";
        let mut command = if Path::new(&self.command).is_absolute() && Path::new(&self.command).is_file() {
            // A shell would split a path with spaces.
            let mut command = Command::new(&self.command);
            command.arg(file);
            command
        } else {
            in_shell(&self.command, file)
        };
        // Piped input would be taken for keystrokes.
        command.stdin(if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() }).stdout(screen());

        let start = Instant::now();
        let child = self.child.insert(command.spawn().map_err(|error| Error::io(name, error))?);
        let status = child.wait().await.map_err(|error| Error::io(name, error))?;
        self.child = None;
        self.last_session = start.elapsed();
        match status.code() {
            Some(0) => Ok(()),
            _ if is_interrupted(status) => Err(Error::new(INTERRUPTED, format!("{name} was interrupted"))),
            Some(code) if NOT_STARTED.contains(&code) => {
                Err(Error::usage(format!("{name} couldn't be started: set VISUAL or EDITOR to your editor")))
            }
            _ => Err(Error::new(FAILURE, format!("{name} failed ({status})"))),
        }
    }

    /// Ends the editor if it is still running. It first gets time to restore the terminal.
    pub async fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        // Each step fails only if the editor has exited already.
        #[cfg(unix)]
        if let Some(id) = child.id().and_then(|id| rustix::process::Pid::from_raw(id.try_into().ok()?)) {
            let _ = rustix::process::kill_process(id, rustix::process::Signal::TERM);
        }
        if tokio::time::timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
            let _ = child.start_kill();
            let _ = tokio::time::timeout(STOP_TIMEOUT, child.wait()).await;
        }
        #[cfg(unix)]
        self.restore_terminal();
    }

    /// Undoes the raw mode that a killed editor leaves behind.
    #[cfg(unix)]
    fn restore_terminal(&self) {
        use rustix::termios::{OptionalActions, tcgetpgrp, tcsetattr};

        // In the background, the change would stop the process.
        if let Some(modes) = &self.modes
            && tcgetpgrp(io::stdin()) == Ok(rustix::process::getpgrp())
        {
            // After a hangup, there is no terminal to restore.
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, modes);
        }
    }
}

/// Returns the stream on which the editor draws the secret: a terminal, and never a pipe or a log.
fn screen() -> Stdio {
    if io::stdout().is_terminal() {
        Stdio::inherit()
    } else if io::stderr().is_terminal() {
        io::stderr().into()
    } else {
        Stdio::null()
    }
}

/// Lets the shell parse the editor's arguments, as git does.
#[cfg(unix)]
fn in_shell(editor: &OsStr, file: &Path) -> Command {
    // With `exec`, signals reach the editor instead of the shell. `env` allows `NAME=value editor`.
    let mut script = OsString::from("exec env ");
    script.extend([editor, r#" "$@""#.as_ref()]);
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(script).arg("sh").arg(file);
    command
}

/// Lets `cmd` parse the editor's arguments, and find batch files such as `code.cmd`.
#[cfg(windows)]
fn in_shell(editor: &OsStr, file: &Path) -> Command {
    // With /S, `cmd` removes only the outer quotes.
    let mut line = OsString::from(r#"/D /S /C ""#);
    line.extend([editor, r#" ""#.as_ref(), file.as_os_str(), r#""""#.as_ref()]);
    let mut command = Command::new("cmd.exe");
    command.raw_arg(line);
    command
}

#[cfg(unix)]
fn is_interrupted(status: ExitStatus) -> bool {
    use std::os::unix::process::ExitStatusExt;

    status.signal() == Some(signal_hook::consts::SIGINT) || status.code() == Some(INTERRUPTED.into())
}

#[cfg(windows)]
fn is_interrupted(status: ExitStatus) -> bool {
    const STATUS_CONTROL_C_EXIT: u32 = 0xC000_013A;
    status.code() == Some(STATUS_CONTROL_C_EXIT.cast_signed())
}
