//! Decides which node serves a request. It performs no I/O: `operation/send/read.rs` sends the requests.
//!
//! An operation chooses a [`Route`]. If that leads to the leader, [`LeaderAccess::of`] says how to get there:
//!
//! ```text
//! Route::Any ──────────────────────────────────────────────────────────────► any node that has the client's index
//! Route::Read ──┬─ consistency `session` ──────────────────────────────────► the same; each client prefers another
//!               ├─ the leader is unavailable, and no attempt is due ───────► the same, as a fallback ◄───────────┐
//!               ▼                                                                                                │
//! Route::Leader ─► LeaderAccess ─┬─ Forwarded ────► the listed leader, or a standby that forwards ─┬─ a Read gets no ─────┘
//!                       ├─ Listed ───────► the node that has just reported being leader ──┘  response in time
//!                       ├─ AnyNode ──────► any node, since it leads or forwards
//!                       ├─ WrappedOnly ──► any node; a Read warns, and a change follows up with a strong read
//!                       └─ Unknown ──────► any node; if that may have been a standby, find the way and repeat
//! ```
//!
//! A read gives up after 1 s with a list of nodes, or 4 s behind one address, or later if the link is
//! [slow](crate::timeouts). That makes the leader unavailable for all reads. Then one read per second tries it, until it
//! responds to any request, or no read has given up for 3 s.
//! [`leader`] has that state, [`routing`] follows one request's attempts, and [`search`] finds the leader among the nodes.
//!
//! Behind one address, a client's first read is repeated if its response brings the first index, because a standby may
//! have served it. Denials and requests about the client's own token are accepted from any node.
//!
//! No way excludes a deposed leader that still responds. Only a strong read does, because it writes to the log.

pub(crate) mod leader;
mod routing;
pub(crate) mod search;

use crate::session::Session;
use leader::Standbys;
pub(crate) use routing::{Review, Routing};

/// The nodes that may serve a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// Any node that has reached the client's index.
    #[default]
    Any,
    /// The nodes that the setting `consistency` allows.
    Read,
    /// The leader, if there is a way to it. [`ServedBy`] tells whether there was.
    Leader,
    /// Like `Leader`, but any node may report that the data doesn't exist.
    LeaderIfFound,
}

/// How a request reaches the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderAccess {
    /// A standby forwards a request that requires an [unreachable index](crate::session::index): OpenBao 2.7.
    Forwarded,
    /// It must be sent to the leader's own address: OpenBao 2.5 and 2.6 with a list of nodes.
    Listed,
    /// Every request does.
    AnyNode,
    /// Only a wrapped request does: OpenBao 2.5 and 2.6 behind one address, or a proxy removes the index.
    WrappedOnly,
    /// No response has shown it yet. Nothing is sent in advance, because a login or the first response usually does.
    Unknown,
}

impl LeaderAccess {
    /// Returns the way, given what the session knows.
    pub fn of(session: &Session) -> Self {
        match session.leader.standbys() {
            _ if session.index.unreachable().is_some() => Self::Forwarded,
            // Counting a token's use is a write, so a standby forwards the request.
            _ if session.tokens.has_limited_uses() => Self::AnyNode,
            Standbys::Absent | Standbys::Forward => Self::AnyNode,
            Standbys::Unknown => Self::Unknown,
            Standbys::Serve if session.index.is_unknown() => Self::Unknown,
            Standbys::Serve if session.nodes.len() > 1 => Self::Listed,
            Standbys::Serve | Standbys::Hidden => Self::WrappedOnly,
        }
    }
}

/// The node whose data a response shows, in ascending order of authority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServedBy {
    /// Any node, because the leader is unavailable.
    Fallback,
    #[default]
    Unknown,
    /// The leader, or a deposed node that still acts as one.
    Leader,
    /// The leader, which wrote to the cluster's log for this request.
    ConfirmedLeader,
}

#[cfg(test)]
mod tests;
