//! The command's errors and exit codes.

mod hints;
mod message;

use std::fmt::{self, Display};
use std::io;

use baokit::{Cause, Code, Family};

pub use self::hints::{describe_connection, variable_to_set};
use self::message::Message;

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

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure, with its exit code. The message never contains a secret.
#[derive(Debug)]
pub struct Error {
    /// The failure, and those that followed it.
    messages: Vec<Message>,
    exit_code: u8,
    /// The code and cause of the client's error, if it is one.
    code: Option<Code>,
    cause: Option<Cause>,
}

impl Error {
    pub fn new(exit_code: u8, message: impl Display) -> Self {
        Self { messages: vec![Message::new(message.to_string())], exit_code, code: None, cause: None }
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
        Self { messages: Vec::new(), exit_code, code: None, cause: None }
    }

    /// Prefixes the message with what it concerns, such as a variable's name.
    pub fn context(mut self, subject: impl Display) -> Self {
        if let Some(first) = self.messages.first_mut() {
            first.facts = format!("{subject}: {}", first.facts);
        }
        self
    }

    /// Adds a second hint if no secret was found, for a command that also takes a folder.
    pub fn with_folder_hint(mut self, hint: &str) -> Self {
        let may_be_folder = self.code == Some(Code::SecretNotFound) && self.cause != Some(Cause::CopiedApiPath);
        if let Some(first) = self.messages.first_mut().filter(|first| may_be_folder && first.hints.len() == 1) {
            first.hints.push(hint.to_owned());
        }
        self
    }

    pub fn with_exit_code(self, exit_code: u8) -> Self {
        Self { exit_code, ..self }
    }

    /// Appends another failure on a new line, and keeps the exit code of this one.
    pub fn and(mut self, other: Self) -> Self {
        self.messages.extend(other.messages);
        self
    }

    /// Returns the message for a process that keeps running. Only that one says when it will log in again.
    pub fn as_warning(&self) -> String {
        join(self.messages.iter().map(Message::with_next_login))
    }

    /// Returns what failed and why, without the node and the attempts, which vary when a failure repeats.
    pub fn facts(&self) -> Vec<String> {
        self.messages.iter().map(|message| message.facts.clone()).collect()
    }

    pub fn is_usage(&self) -> bool {
        self.exit_code == USAGE
    }

    pub fn is_not_found(&self) -> bool {
        self.exit_code == NOT_FOUND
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
        self.messages.is_empty()
    }

    /// Prints the message, and returns the exit code.
    pub fn report(&self) -> u8 {
        self.messages.iter().for_each(Message::print);
        if self.is_interruption() { interrupted() } else { self.exit_code }
    }
}

/// Ends the process as Ctrl-C would have. If that is impossible, returns the exit code that stands for it.
pub fn interrupted() -> u8 {
    #[cfg(unix)]
    crate::signals::die_of_interrupt();
    INTERRUPTED
}

impl From<baokit::Error> for Error {
    fn from(error: baokit::Error) -> Self {
        let (code, cause) = (error.code(), error.known_cause());
        // That move has written its destination, so it must not look like a usage error.
        let exit_code = if cause == Some(Cause::DestinationDropsVersions) { FAILURE } else { exit_code(code) };
        Self { messages: vec![error.into()], exit_code, code: Some(code), cause }
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join(&self.messages))
    }
}

fn join(messages: impl IntoIterator<Item = impl Display>) -> String {
    let lines: Vec<_> = messages.into_iter().map(|message| message.to_string()).collect();
    lines.join("\nbaokit: ")
}

impl std::error::Error for Error {}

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
