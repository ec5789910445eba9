//! What the client knows about the way to the leader. [`crate::operation`] uses it to direct reads there.

use std::time::Duration;

use super::nodes::NodeId;
use crate::call::status::NodeStatus;
use crate::config::{Consistency, Settings};
use crate::shared_request::SharedRequest;
use crate::uri::Provider;

/// How long a read waits for the leader, unless half of its timeout is less.
pub(crate) const LEADER_WAIT: Duration = Duration::from_secs(1);

/// How long reads go to standbys before one of them tries the leader again.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a failure of the leader diverts reads, unless another attempt fails too.
const MAX_FALLBACK: Duration = Duration::from_secs(3);

/// How the cluster's standbys handle a plain read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standbys {
    /// The client hasn't needed to know yet.
    Unknown,
    /// They forward it, or there are none: Vault, OpenBao before 2.5, and storage without high availability.
    Forward,
    /// They serve it from their own copy of the data.
    Serve,
    /// `sys/health` is unusable, probably because a proxy blocks it. They may serve it.
    Hidden,
}

impl Standbys {
    /// Interprets a response of `sys/health`, which is `None` if it was unusable.
    pub fn of(status: Option<&NodeStatus>) -> Self {
        match status {
            Some(status) if status.standbys_serve() => Self::Serve,
            Some(_) => Self::Forward,
            None => Self::Hidden,
        }
    }
}

/// A period in which standbys serve reads in place of the leader.
#[derive(Debug)]
struct Fallback {
    /// When a read last gave up on the leader.
    since: Duration,
    next_attempt: Duration,
}

#[derive(Debug)]
pub(crate) struct Leader {
    consistency: Consistency,
    pub standbys: Standbys,
    /// The start of the last search among the listed nodes, and the node that reported being the leader.
    pub last_search: Option<(Duration, Option<NodeId>)>,
    /// The search in flight, which concurrent reads share.
    pub search: SharedRequest,
    /// When the leader last responded to a request.
    pub last_response: Duration,
    fallback: Option<Fallback>,
    /// Whether the last wrapping token had to be sent in the body.
    pub unwraps_in_body: bool,
    /// Until when changes don't attempt a wrapped read.
    pub wrapping_blocked_until: Duration,
    /// Whether the host was told that changes can't start from the leader's state.
    pub has_warned: bool,
}

impl Leader {
    pub fn new(settings: &Settings) -> Self {
        Self {
            consistency: settings.consistency(),
            standbys: if settings.provider() == Provider::HashiCorp { Standbys::Forward } else { Standbys::Unknown },
            last_search: None,
            search: SharedRequest::default(),
            last_response: Duration::ZERO,
            fallback: None,
            unwraps_in_body: false,
            wrapping_blocked_until: Duration::ZERO,
            has_warned: false,
        }
    }

    /// Returns `true` if a read should try the leader. While the leader is unavailable, only one read at a time does.
    pub fn admits_read(&mut self, now: Duration) -> bool {
        match &mut self.fallback {
            Some(fallback) if now < fallback.since.saturating_add(MAX_FALLBACK) => {
                let is_due = now >= fallback.next_attempt;
                if is_due {
                    fallback.next_attempt = Duration::MAX;
                }
                is_due
            }
            _ => self.consistency == Consistency::Leader,
        }
    }

    /// Returns `true` if the last read that tried the leader gave up.
    pub fn is_unavailable(&self) -> bool {
        self.fallback.is_some()
    }

    /// Records that a read gave up on the leader at `time`. Returns `true` if reads went to the leader until now.
    pub fn failed(&mut self, time: Duration) -> bool {
        self.fallback.replace(Fallback { since: time, next_attempt: time.saturating_add(RETRY_INTERVAL) }).is_none()
    }

    /// Records that the leader served a read. Returns `true` if reads went to standbys until now.
    pub fn responded(&mut self) -> bool {
        self.fallback.take().is_some()
    }
}
