//! The history of client operations, ordered by completion time, and the cluster's final state.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use baokit::Code;

/// One completed operation of one client.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The number that identifies the client. Clones of a client share their state, so they have the same number.
    pub client: usize,
    /// The secret's path.
    pub path: String,
    /// The type of operation and its arguments.
    pub kind: Kind,
    /// When the operation started, relative to the start of recording.
    pub start: Duration,
    /// When the operation completed, relative to the start of recording.
    pub end: Duration,
    /// The result that the client returned.
    pub outcome: Outcome,
}

/// The kind of an operation. Each value is written by exactly one operation.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// A write with a check-and-set parameter.
    Cas(u64, String),
    /// A write by URI, which reads first and retries on a conflict.
    Write(String),
    /// A rotation, which reads first and fails on a conflict.
    Rotate(String),
    /// A recorded rotation, which is resumed by its operation ID if interrupted.
    Recorded(String),
    /// A read that must return this version or a later one.
    Read(u64),
}

impl Kind {
    /// Returns the value written, or `None` for a read.
    #[must_use]
    pub fn value(&self) -> Option<&str> {
        match self {
            Self::Cas(_, value) | Self::Write(value) | Self::Rotate(value) | Self::Recorded(value) => Some(value),
            Self::Read(_) => None,
        }
    }
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The write created this version.
    Wrote(u64),
    /// The read returned this version and value.
    Read(u64, String),
    /// The secret doesn't exist.
    Absent,
    /// The operation failed with this error code and message.
    Failed(Code, String),
}

impl Outcome {
    /// Returns the version that was written or read, or `None` if the secret was absent or the operation failed.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        match self {
            Self::Wrote(version) | Self::Read(version, _) => Some(*version),
            Self::Absent | Self::Failed(..) => None,
        }
    }
}

/// The cluster's final state: each secret's values, by path and version.
pub type Stored = BTreeMap<String, BTreeMap<u64, String>>;

/// Records operations as they complete.
#[derive(Debug)]
pub struct Recorder {
    start: Instant,
    operations: Mutex<Vec<Operation>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { start: Instant::now(), operations: Mutex::default() }
    }
}

impl Recorder {
    /// Returns the time since recording started.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Records a completed operation.
    pub fn add(&self, client: usize, path: &str, kind: Kind, start: Duration, outcome: Outcome) {
        let mut operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        // Read the clock under the lock to keep operations ordered by completion time.
        let end = self.now();
        operations.push(Operation { client, path: path.to_owned(), kind, start, end, outcome });
    }

    /// Returns when the first write after `moment` was acknowledged, or `None` if there hasn't been one. If `client` is
    /// set, only that client's writes count.
    #[must_use]
    pub fn first_write_after(&self, moment: Duration, client: Option<usize>) -> Option<Duration> {
        let operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        let from = operations.partition_point(|operation| operation.end <= moment);
        let mut later = operations.iter().skip(from);
        let found = later.find(|operation| {
            matches!(operation.outcome, Outcome::Wrote(_)) && client.is_none_or(|client| client == operation.client)
        });
        found.map(|operation| operation.end)
    }

    /// Returns all recorded operations.
    #[must_use]
    pub fn operations(&self) -> Vec<Operation> {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
