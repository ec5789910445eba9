//! Starts, signals and stops the command. Each platform has its own `Process`.

#[cfg(unix)]
mod descendants;
#[cfg(unix)]
mod signals;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(target_os = "linux")]
pub use descendants::is_descendant;
#[cfg(unix)]
pub use unix::{Process, exec};
#[cfg(windows)]
pub use windows::{Process, exec};

#[derive(PartialEq, Eq)]
pub enum Event {
    /// The command exited, or baokit was told to terminate.
    Finished,
    /// The command has no handler for the signal that announced new files.
    KilledByReload,
}

pub struct Stopped {
    pub exit: Exit,
    /// Whether baokit was told to terminate while it waited.
    pub was_interrupted: bool,
}

/// How baokit ends, once it has cleaned up.
#[derive(Clone, Copy)]
pub enum Exit {
    Code(i32),
    /// Ctrl-C ended the command, or cancelled its start.
    Interrupted,
}

impl Exit {
    /// Returns the exit code, or ends the process if no `u8` can express the outcome.
    pub fn finish(self) -> u8 {
        match self {
            Self::Code(code) => code.try_into().unwrap_or_else(|_| std::process::exit(code)),
            Self::Interrupted => crate::error::interrupted(),
        }
    }
}
