//! Decides which node serves a request. It performs no I/O: `operation/send/read.rs` sends the requests.
//!
//! An operation chooses a [`Route`]:
//!
//! ```text
//! Route::Any ──────────────────────────────────────────────► any node that has reached the client's index
//! Route::Read ───┬─ consistency `session` ─────────────────► any such node; each client prefers a random one
//!                ├─ leader unavailable, and no retry due ──► any such node, as a fallback
//!                └─ otherwise ─────────────────────────────► the leader, with a fallback if it doesn't respond in time
//! Route::Leader ───────────────────────────────────────────► the leader
//! ```
//!
//! If the route leads to the leader, [`LeaderAccess::for_session`] says how to reach it:
//!
//! ```text
//! LeaderAccess ──┬─ Forwarded ────► the listed leader, or a standby that is told to forward the request
//!                ├─ Listed ───────► the listed node that has just reported being the leader
//!                ├─ AnyNode ──────► any node, since each one either leads or forwards
//!                ├─ WrappedOnly ──► any node; a read logs a warning, and a change follows up with a strong read
//!                └─ Unknown ──────► any node; if a standby may have responded, run discovery and repeat the request
//! ```
//!
//! *Discovery* queries the status endpoints to learn which of these cases applies.
//!
//! A *fallback* is a read that is sent to any node because the leader is unavailable. A read gives up on the leader
//! after 1 s with a list of nodes, or after 4 s with a single address. It waits longer if the link is
//! [slow](crate::timeouts), or if the single address is [alive](crate::session::liveness) and has no standby.
//! All reads then treat the leader as unavailable, and only one read per second tries it. The
//! leader counts as available again when it responds to any request, or when no read has given up for 3 s.
//!
//! [`leader`] tracks the leader's availability, [`routing`] follows one request's attempts, and [`search`] finds the
//! leader among the nodes.
//!
//! With a single address, a client needs a cluster index to make standbys forward its reads. If it first learns the
//! index from the response to a read, it repeats that read, because a standby may have served it. Denials and requests
//! about the client's own token are accepted from any node.
//!
//! On any route, the response may come from a deposed leader that still responds. Only a strong read rules that out,
//! because it writes to the cluster's log.

pub(crate) mod leader;
mod routing;
pub(crate) mod search;

use crate::session::Session;
use leader::StandbyMode;
pub(crate) use routing::{ReviewAction, Routing};

/// The nodes that may serve a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// Any node that has reached the client's index.
    #[default]
    Any,
    /// The nodes that the setting `consistency` allows.
    Read,
    /// The leader, if the client can reach it. [`ServedBy`] tells whether the leader served the request.
    Leader,
    /// Like `Leader`, but any node may report that the data doesn't exist.
    LeaderIfFound,
}

/// How a request reaches the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderAccess {
    /// A standby forwards a request that requires an [unreachable index](crate::session::index): OpenBao 2.7.
    Forwarded,
    /// The request must be sent to the leader's own address: OpenBao 2.5 and 2.6 with a list of nodes.
    Listed,
    /// Any node reaches the leader: the server is alone, or its standbys forward every request.
    AnyNode,
    /// Standbys forward a read only if it requests response wrapping. This applies to OpenBao 2.5 and 2.6 behind one
    /// address, and to proxies that remove the index header.
    WrappedOnly,
    /// Not known yet. The client doesn't query this in advance, because the login or the first response usually reveals
    /// it.
    Unknown,
}

impl LeaderAccess {
    /// Returns how to reach the leader, given what the session knows.
    pub fn for_session(session: &Session) -> Self {
        if session.index.unreachable_index().is_some() {
            return Self::Forwarded;
        }
        // If a token has limited uses, each request with it writes the new use count, so standbys forward them all.
        if session.tokens.has_limited_uses() {
            return Self::AnyNode;
        }
        match session.leader.standbys() {
            StandbyMode::Absent | StandbyMode::Forward => Self::AnyNode,
            StandbyMode::Unknown => Self::Unknown,
            // The server may still turn out to support indexes, which would let the client make standbys forward.
            StandbyMode::Serve if session.index.is_unknown() => Self::Unknown,
            StandbyMode::Serve if session.nodes.len() > 1 => Self::Listed,
            StandbyMode::Serve | StandbyMode::Hidden => Self::WrappedOnly,
        }
    }
}

/// The kind of node that served a response, in ascending order of authority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServedBy {
    /// Any node, because the leader is unavailable.
    Fallback,
    /// Any node: the response doesn't show whether it was the leader.
    #[default]
    Unknown,
    /// The leader, or a deposed node that still acts as one.
    Leader,
    /// The leader, which wrote to the cluster's log for this request.
    ConfirmedLeader,
}

#[cfg(test)]
mod tests;
