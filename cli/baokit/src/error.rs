//! The command's errors and exit codes.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::OnceLock;

use baokit::{Code, Family};

use crate::output::{printable_lines, red};

pub const FAILURE: u8 = 1;
pub const USAGE: u8 = 2;
pub const NOT_FOUND: u8 = 3;
pub const DENIED: u8 = 4;
pub const UNAVAILABLE: u8 = 5;
const INDETERMINATE: u8 = 6;
/// The result of `diff --exit-code`. The usual 1 would be mistaken for a failure.
pub const DIFFERENT: u8 = 7;
/// The result of `rotations` if one has failed, or is stuck, overdue or missing.
pub const NEEDS_ATTENTION: u8 = 7;
pub const INTERRUPTED: u8 = 130;
/// The status that shells report for SIGQUIT.
pub const QUIT: u8 = 131;

/// The variable that supplied the token, if any. It is named when the server rejects the token.
pub static TOKEN_VARIABLE: OnceLock<&str> = OnceLock::new();

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure, with its exit code. The message never contains a secret.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    message: String,
    exit_code: u8,
    /// The code of the client's error that caused it, if any.
    code: Option<Code>,
}

impl Error {
    pub fn new(exit_code: u8, message: impl Display) -> Self {
        Self { message: message.to_string(), exit_code, code: None }
    }

    /// An invalid argument or input.
    pub fn usage(message: impl Display) -> Self {
        Self::new(USAGE, message)
    }

    /// A failure to use a file, a stream or a process.
    pub fn io(subject: impl Display, error: io::Error) -> Self {
        Self::new(FAILURE, format!("{subject}: {error}"))
    }

    /// Ends the command without a message.
    pub fn silent(exit_code: u8) -> Self {
        Self::new(exit_code, "")
    }

    /// Prefixes the message with what it concerns, such as a variable's name.
    pub fn context(self, subject: impl Display) -> Self {
        Self { message: format!("{subject}: {}", self.message), ..self }
    }

    /// Appends another failure on a new line, and keeps the exit code of this one.
    pub fn and(self, other: Self) -> Self {
        Self { message: format!("{self}\nbaokit: {other}"), ..self }
    }

    pub fn is_usage(&self) -> bool {
        self.exit_code == USAGE
    }

    pub fn is_denial(&self) -> bool {
        self.code == Some(Code::PermissionDenied)
    }

    pub fn is_outage(&self) -> bool {
        self.exit_code == UNAVAILABLE
    }

    pub fn is_indeterminate(&self) -> bool {
        self.exit_code == INDETERMINATE
    }

    pub fn is_rejected_login(&self) -> bool {
        self.code == Some(Code::AuthenticationFailed)
    }

    pub fn is_interruption(&self) -> bool {
        self.exit_code == INTERRUPTED
    }

    pub fn is_silent(&self) -> bool {
        self.message.is_empty()
    }

    /// Prints the message, and returns the exit code.
    pub fn report(&self) -> u8 {
        if !self.is_silent() {
            let label = red("baokit:");
            let message = printable_lines(&self.message).replace("\nbaokit:", &format!("\n{label}"));
            // A failure to print has nowhere to be reported.
            let _ = writeln!(io::stderr(), "{label} {message}");
        }
        if self.is_interruption() { interrupted() } else { self.exit_code }
    }
}

/// Ends the process as Ctrl-C would have. If that is impossible, returns the exit code that stands for it.
pub fn interrupted() -> u8 {
    #[cfg(unix)]
    crate::signals::die_of_interrupt();
    INTERRUPTED
}

const SEND_WITH_BAO: &str = "send this request with bao, which prints the token to unwrap after the approval";

impl From<baokit::Error> for Error {
    fn from(error: baokit::Error) -> Self {
        let code = Some(error.code());
        if let Some(message) = rejected_token(&error) {
            return Self { message, exit_code: DENIED, code };
        }
        // The command never prints a token, so the usual advice for an approval can't be followed.
        let message = error.to_string().replace(Code::ApprovalRequired.advice(), SEND_WITH_BAO);
        Self { message: reword(&message), exit_code: exit_code(error.code()), code }
    }
}

/// Replaces the library's terms with those of the command.
pub fn reword(message: &str) -> String {
    message
        .replace(" allowed_mounts", " TENANT_ALLOWED_MOUNTS")
        .replace("for a folder use list", "for a folder use `baokit list`, or -r and a final slash")
        .replace("with rotate_applied", "with `rotate --apply`")
        .replace("the function that returns the token", "the token of `bao login`")
}

/// Shortens the error for an invalid token. The client's advice covers every kind of credential.
fn rejected_token(error: &baokit::Error) -> Option<String> {
    let reason = error.reason().filter(|_| error.code() == Code::AuthenticationFailed)?;
    if !reason.starts_with("the server rejected the token") && !reason.contains("a token that the server rejects") {
        return None;
    }
    let (code, server) = (error.code(), error.node().unwrap_or("the server"));
    let log_in = "run `baokit login` or `bao login`";
    Some(match TOKEN_VARIABLE.get() {
        Some(name) => format!(
            "{code}: {server} rejected the token in {name} (expired or wrapping token?): replace it, or unset it and \
             {log_in}"
        ),
        None => format!("{code}: {server} rejected the token, which may have expired: {log_in}, or set a new token"),
    })
}

/// Returns `true` if the error means that a secret, key or version doesn't exist.
pub fn is_missing(error: &baokit::Error) -> bool {
    // `NotFound` is about a path of the API, such as an unknown namespace.
    exit_code(error.code()) == NOT_FOUND && !matches!(error.code(), Code::MountNotFound | Code::NotFound)
}

fn exit_code(code: Code) -> u8 {
    match code {
        Code::Indeterminate => INDETERMINATE,
        Code::VersionDeleted | Code::VersionDestroyed => NOT_FOUND,
        Code::MissingSetting | Code::InvalidSetting => USAGE,
        _ if code.http_status() == 404 => NOT_FOUND,
        _ if code.family() == Family::Policy => DENIED,
        _ if code.is_retryable() || code.family() == Family::Transport || code.http_status() == 503 => UNAVAILABLE,
        _ if matches!(code.http_status(), 400 | 413) => USAGE,
        _ => FAILURE,
    }
}
