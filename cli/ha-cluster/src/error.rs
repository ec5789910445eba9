//! The crate's error type. Every error states what failed and what to do next.

use std::fmt;
use std::io;
use std::path::Path;

/// A result with this crate's [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error message that states what failed, on which node or file, and what to do next. It never contains a secret.
#[derive(Clone, Debug)]
pub struct Error {
    what: String,
    next: String,
    is_usage: bool,
}

impl Error {
    /// Creates an error. `what` describes the failure, and `next` says what to do about it.
    pub fn new(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { what: what.into(), next: next.into(), is_usage: false }
    }

    /// Creates a usage error: an argument that is invalid regardless of the machine's state.
    pub(crate) fn usage(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { is_usage: true, ..Self::new(what, next) }
    }

    /// Returns `true` if an argument was invalid regardless of the machine's state.
    #[must_use]
    pub fn is_usage(&self) -> bool {
        self.is_usage
    }

    /// Wraps an I/O error on a file or folder.
    pub(crate) fn file(action: &str, path: &Path, error: &io::Error) -> Self {
        let next = match error.kind() {
            io::ErrorKind::PermissionDenied => "check its owner and permissions",
            io::ErrorKind::StorageFull => "free some space, then run the command again",
            io::ErrorKind::NotFound => {
                "check whether it or a parent folder was moved or removed, then run the command again"
            }
            _ => "fix the cause, then run the command again",
        };
        Self::new(format!("could not {action} {}: {error}", path.display()), next)
    }

    /// Returns the message without the advice.
    pub(crate) fn what(&self) -> &str {
        &self.what
    }

    /// Prefixes the message with context.
    pub(crate) fn during(self, what: impl fmt::Display) -> Self {
        Self { what: format!("{what}: {}", self.what), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  what to do: {}", self.what, self.next)
    }
}

impl std::error::Error for Error {}

/// Replaces the default advice where it names options of the libraries.
impl From<baokit::Error> for Error {
    fn from(error: baokit::Error) -> Self {
        Self::new(error.without_advice(), error.advice_with_variables(|name| std::env::var(name).ok()))
    }
}
