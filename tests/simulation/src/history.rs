//! The client history: each operation with its start, end and outcome, the requests it sent, and the
//! violations detected during the run.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::cluster::effect::Record;
use crate::rotations::Recorded;

/// Identifies a request that a client sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SendId(pub(crate) usize);

/// Identifies an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OpId(pub(crate) usize);

/// Identifies a client instance. A client that is recreated after a crash gets a new ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientId(pub(crate) usize);

/// A copy or a move to the operation's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub(crate) from: String,
    /// The source version, or `None` for the latest.
    pub(crate) pin: Option<u64>,
    pub(crate) overwrite: bool,
    pub(crate) moves: bool,
}

impl Transfer {
    /// Returns the read of the source that the transfer starts with.
    pub(crate) fn source_read(&self) -> Kind {
        self.pin.map_or(Kind::Read, Kind::ReadPinned)
    }
}

/// The type of an operation and its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    Read,
    /// Reads a specific version.
    ReadPinned(u64),
    /// Writes a whole secret by URI.
    Write,
    /// Writes one field of a secret by URI.
    WriteFragment,
    /// Writes a secret by mount and path.
    Put {
        cas: Option<u64>,
    },
    /// A simple rotation: one read and one write.
    Rotate,
    /// A simple rotation of one field.
    RotateFragment,
    /// Merges one field into a secret.
    Patch,
    /// A recorded rotation: records the intent, writes, then records completion.
    Recorded(Recorded),
    /// Deletes the latest version.
    Delete,
    DeleteVersions(Vec<u64>),
    Destroy(u64),
    Versions,
    LookupSelf,
    Transfer(Transfer),
    /// Watches for `duration`, or until the end of the run if that is `None`.
    Watch {
        every: Duration,
        duration: Option<Duration>,
    },
}

impl Kind {
    /// Returns `true` if the operation is a single read of a secret or its metadata.
    pub(crate) fn only_reads(&self) -> bool {
        matches!(self, Self::Read | Self::ReadPinned(_) | Self::Versions)
    }

    /// Returns `true` if the operation creates a version. Excludes recorded rotations, which are checked separately.
    pub(crate) fn writes(&self) -> bool {
        self.writes_field() || matches!(self, Self::Write | Self::Put { .. } | Self::Rotate | Self::Transfer(_))
    }

    /// Returns `true` if the operation changes one field and keeps the others. Excludes recorded rotations.
    pub(crate) fn writes_field(&self) -> bool {
        matches!(self, Self::WriteFragment | Self::RotateFragment | Self::Patch)
    }
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    Running,
    /// The caller dropped the future or crashed.
    Cancelled,
    Read {
        version: u64,
        value: Value,
    },
    Written {
        version: u64,
    },
    Versions {
        current: u64,
    },
    /// A copy or move succeeded: the source version, and the destination's old and new versions.
    Copied {
        source: u64,
        old: u64,
        new: u64,
    },
    /// A recorded rotation succeeded: its operation ID, old and new versions, and whether the record was stored.
    Rotated {
        id: String,
        old: u64,
        new: u64,
        is_recorded: bool,
    },
    Done,
    /// The error code and message.
    Failed(&'static str, String),
}

/// A client operation.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) client: ClientId,
    pub(crate) kind: Kind,
    pub(crate) key: String,
    /// A unique marker in the written value. Only copies of that value share it.
    pub(crate) mark: String,
    pub(crate) start: Duration,
    pub(crate) end: Option<Duration>,
    /// The log lengths at `start` and `end`.
    pub(crate) start_length: usize,
    pub(crate) end_length: usize,
    /// The maximum allowed duration.
    pub(crate) limit: Duration,
    /// For a final check after healing, the number of such checks that the client has already run on the key.
    /// `None` for workload operations.
    pub(crate) fresh: Option<usize>,
    pub(crate) outcome: Outcome,
}

impl Operation {
    /// Returns the error code, if the operation failed.
    pub(crate) fn code(&self) -> Option<&'static str> {
        match self.outcome {
            Outcome::Failed(code, _) => Some(code),
            _ => None,
        }
    }
}

/// How a request ended, as its client saw it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The client stopped waiting for a response.
    #[default]
    Silent,
    /// A node executed or rejected the request.
    Served,
    /// The node reported that it is the leader, or showed it by accepting a probe.
    Leads,
    /// The node reported that it is a standby.
    Follows,
    /// The node couldn't forward the request.
    NoLeader,
    /// A 429, or a 503 with `Retry-After`.
    Throttled,
    /// Connecting or the TLS handshake failed.
    Unreachable,
    /// A broken connection, a truncated body or any other server error.
    Failed,
}

/// A node's actual role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    Deposed,
    Standby,
}

/// The origin of a read's response: the node's role, and the number of log entries that it had applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    pub(crate) role: Role,
    pub(crate) length: usize,
}

/// A request that a client sent.
#[expect(clippy::struct_excessive_bools, reason = "independent properties of a request")]
#[derive(Clone, Debug, Default)]
pub(crate) struct Sent {
    pub(crate) op: Option<OpId>,
    pub(crate) cas: Option<u64>,
    /// Whether this is a token request, such as a login or renewal.
    pub(crate) of_token: bool,
    /// The target node, or `None` if the request was sent to the load balancer.
    pub(crate) node: Option<usize>,
    /// The rotation record in the body, if any.
    pub(crate) record: Option<Record>,
    /// Whether the request was denied for lack of permission.
    pub(crate) refused: bool,
    /// Whether the request requires an index that no node reaches, so that a standby must forward it.
    pub(crate) is_forwarded: bool,
    /// Whether the request asks for a wrapped response.
    pub(crate) is_wrapped: bool,
    pub(crate) source: Option<Source>,
    pub(crate) ending: Ending,
    /// The time at which the client got the outcome or stopped waiting.
    pub(crate) ended: Option<Duration>,
    /// The HTTP method and request target, such as `GET /v1/secret/data/a`.
    pub(crate) request_line: String,
    /// The time at which the request was sent, and the log length at that time.
    pub(crate) at: Duration,
    pub(crate) length: usize,
}

impl Sent {
    /// Returns `true` if the request reads a secret or its metadata.
    pub(crate) fn reads_secret(&self) -> bool {
        self.request_line.starts_with("GET /v1/secret/")
    }

    /// Returns `true` if the request is a read that a standby can serve.
    pub(crate) fn is_plain_read(&self) -> bool {
        self.request_line.starts_with("GET ")
            && !self.is_wrapped
            && !self.request_line.starts_with("GET /v1/sys/health")
    }

    /// Returns `true` if the request queries a node's status.
    pub(crate) fn is_status(&self) -> bool {
        self.request_line.starts_with("GET /v1/sys/")
    }

    /// Returns `true` if the request only checks why another one is unanswered or was redirected.
    pub(crate) fn is_liveness_query(&self) -> bool {
        self.request_line == "GET /v1/sys/leader"
    }

    /// Returns the ending as of `time`. A request that is still in flight is silent.
    pub(crate) fn ending_at(&self, time: Duration) -> Ending {
        if self.ended.is_some_and(|ended| ended <= time) { self.ending } else { Ending::Silent }
    }
}

/// A version delivered to a watcher.
#[derive(Clone, Debug)]
pub(crate) struct Notification {
    pub(crate) op: OpId,
    pub(crate) version: u64,
    /// When the version was written, in simulation time.
    pub(crate) created: Duration,
    /// The times at which the watcher asked for the next version and received it.
    pub(crate) requested_at: Duration,
    pub(crate) at: Duration,
    /// The log length at delivery.
    pub(crate) length: usize,
}

/// The invariants, named after their violations. See [`crate::checker`] for descriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Invariant {
    AcknowledgedWriteLost,
    DuplicateVersion,
    StaleRead,
    StaleAfterDelete,
    BehindIndex,
    DestroyedRead,
    MissedChange,
    NeedlessFallback,
    StaleBase,
    UncommittedRead,
    CrossPartitionRead,
    FalseConflict,
    FailedButExecuted,
    DeletedTwice,
    LateDelete,
    FalseRefusal,
    EarlyTlsFailure,
    ConcurrentLogins,
    NeedlessLogin,
    StepAfterDone,
    LateEnd,
    WaitPastDeadline,
    NoAgreement,
    NeverSettles,
    MissedLeader,
    RotatedTwice,
    IntentLast,
    RotationLost,
    FalseFinish,
    OtherValue,
    RotationForgotten,
    FalseBusy,
    NeverFinished,
    ExternalMismatch,
    CopiedOther,
    Overwrote,
    MoveLost,
    MoveKept,
    WentBack,
    GaveUp,
    MissedUpdate,
    TooManyPolls,
    ExpiredCredential,
    TooManyOrphans,
    NoCredential,
    LeaseLeft,
    DeadConnection,
    NeedlessWait,
    NeedlessReplacement,
    SlowFailure,
    SlowToAdapt,
    OverloadFailure,
    AddedLoad,
    SlowRecovery,
    TokenLost,
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Violation {
    pub(crate) invariant: Invariant,
    pub(crate) text: String,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) operations: Vec<Operation>,
    pub(crate) sent: Vec<Sent>,
    pub(crate) violations: Vec<Violation>,
    /// The cache partition of each read that may have been served from a cache, by operation ID.
    pub(crate) partitions: BTreeMap<usize, u64>,
    /// The clients that read at the leader, and have a way to it, with their timeouts.
    pub(crate) leader_readers: BTreeMap<ClientId, Duration>,
    /// Watch notifications, in delivery order.
    pub(crate) notified: Vec<Notification>,
}

impl History {
    pub(crate) fn begin(&mut self, operation: Operation) -> OpId {
        self.operations.push(operation);
        OpId(self.operations.len() - 1)
    }

    pub(crate) fn get(&self, id: OpId) -> Option<&Operation> {
        self.operations.get(id.0)
    }

    /// Records an operation's outcome, unless it has already ended.
    pub(crate) fn end(&mut self, id: OpId, at: Duration, length: usize, outcome: Outcome) {
        if let Some(operation) = self.operations.get_mut(id.0).filter(|operation| operation.end.is_none()) {
            operation.end = Some(at);
            operation.end_length = length;
            operation.outcome = outcome;
        }
    }

    pub(crate) fn send(&mut self, sent: Sent) -> SendId {
        self.sent.push(sent);
        SendId(self.sent.len() - 1)
    }

    /// Returns the operation that sent a request, or `None` if it was sent outside any operation.
    pub(crate) fn operation_of(&self, send: SendId) -> Option<OpId> {
        self.sent.get(send.0)?.op
    }

    /// Returns each call of a recorded rotation on `key`, with its outcome.
    pub(crate) fn rotations<'a>(&'a self, key: &'a str) -> impl Iterator<Item = (&'a Recorded, &'a Outcome)> {
        let of_key = self.operations.iter().filter(move |op| op.key == key);
        of_key.filter_map(|op| match &op.kind {
            Kind::Recorded(recorded) => Some((recorded, &op.outcome)),
            _ => None,
        })
    }

    pub(crate) fn violate(&mut self, invariant: Invariant, text: String) {
        self.violations.push(Violation { invariant, text });
    }
}
