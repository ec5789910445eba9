//! Decides when an unanswered attempt times out.
//!
//! OpenBao executes a request even if its client has abandoned it. So retrying at a slow server multiplies its load,
//! and with many clients a short stall becomes a lasting outage. An attempt therefore outlasts its time limit for as
//! long as [liveness queries](crate::session::liveness) show that the server is alive.
//!
//! | a request that may be lost is retried | after |
//! |---|---|
//! | at another listed node | two thirds of its time |
//! | at the same address | the same, but at least 20 s |
//! | at the same address, if the client had to do that before, and no response has been quick since | 90 s |
//!
//! A Secrets API has no status endpoint. At a single address, it counts as alive if the call has more than 20 s.

use std::time::Duration;

use super::retry::RetryingRequest;
use crate::call::{NodeRequirement, RetrySafety};
use crate::route::leader::StandbyMode;
use crate::session::Session;
use crate::session::liveness::Status;
use crate::timeouts::silence::{COPY_DELAY, FIRST_QUERY_WAIT, latest_retry};

/// The timers that can end an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timer {
    /// The attempt's own time limit expires. No other timer fires before it.
    Limit,
    /// The first liveness query has had its time.
    FirstQuery,
    /// The last successful liveness query expires.
    Liveness,
    /// A read stops waiting for the leader, and falls back to a standby.
    Fallback,
    /// The last third of the call's time begins, which is kept for a retry at another node.
    LatestRetry,
    /// The server is alive, but the request or its response may have been lost.
    Copy,
}

impl RetryingRequest {
    /// Returns `true` if the last attempt may outlast its time limit.
    pub(super) fn waits_for_slow_server(&self, session: &Session) -> bool {
        let has_long_limit = self.attempt.sent.saturating_add(self.attempt.limits.attempt) >= self.copy_time(session);
        if has_long_limit || session.closed || self.spec.is_node_status {
            return false;
        }
        if self.spec.is_for_secrets_api() {
            // No query can expose a dead connection, so a call with a short timeout keeps its retry.
            let call_time = self.deadline.saturating_sub(self.began());
            return self.node_count(session) == 1 && call_time > COPY_DELAY;
        }
        let is_read =
            self.node_requirement(session) == NodeRequirement::AnyNode || self.attempt.routing.may_fall_back();
        // Standbys that forward every request, as Vault's do, would pass a retry to the same slow leader.
        let has_other_nodes = self.node_count(session) > 1 && session.leader.standbys() != StandbyMode::Forward;
        let other_node_can_serve = is_read && has_other_nodes;
        // A Worker has no requests to spare for liveness queries.
        !other_node_can_serve && !session.platform.is_worker
    }

    /// Returns the timer that will end the last attempt, and when it fires. `status` is that of the attempt's server,
    /// and `limit_end` is when the attempt's time limit expires.
    pub(super) fn next_timer(
        &self,
        session: &Session,
        now: Duration,
        status: Status,
        limit_end: Duration,
    ) -> (Timer, Duration) {
        let copy = (Timer::Copy, self.copy_time(session));
        let latest_retry = (Timer::LatestRetry, self.latest_retry());
        let fallback = self.attempt.routing.fallback_time(session, now).map(|time| (Timer::Fallback, time));
        let others = match status {
            Status::Failed => [Some((Timer::Limit, limit_end)), None, None],
            Status::Unknown => {
                let first_query = (Timer::FirstQuery, self.first_query_time(session).saturating_add(FIRST_QUERY_WAIT));
                [Some(first_query), fallback, Some(latest_retry)]
            }
            Status::Alive { has_standby: true, .. } if fallback.is_some() => [fallback, Some(latest_retry), None],
            // Without a standby, a read's fallback would only be another request to the same slow server.
            Status::Alive { until, .. } => [Some((Timer::Liveness, until)), None, None],
        };
        let earliest =
            others.into_iter().flatten().fold(copy, |first, next| if next.1 < first.1 { next } else { first });
        if earliest.1 < limit_end { (Timer::Limit, limit_end) } else { earliest }
    }

    /// Returns when the first liveness query is due for the last attempt.
    pub(super) fn first_query_time(&self, session: &Session) -> Duration {
        self.attempt.sent.saturating_add(session.timeouts.query_delay(&self.spec, self.attempt.limits.attempt))
    }

    /// Returns the time of [`Timer::LatestRetry`].
    pub(super) fn latest_retry(&self) -> Duration {
        latest_retry(self.began(), self.attempt.sent, self.deadline)
    }

    /// Returns the time of [`Timer::Copy`].
    pub(super) fn copy_time(&self, session: &Session) -> Duration {
        // No copy follows a change that can't be repeated, but the read that checks its outcome needs time.
        let is_checked_instead = self.spec.replay == RetrySafety::Unsafe && self.attempt_limit.is_some();
        if session.nodes.len() > 1 || is_checked_instead {
            return self.latest_retry();
        }
        let earliest_copy = self.attempt.sent.saturating_add(session.timeouts.copy_delay());
        self.latest_retry().max(earliest_copy).min(self.deadline)
    }

    /// Returns when the first attempt was sent.
    fn began(&self) -> Duration {
        self.first_sent.unwrap_or(self.attempt.sent)
    }
}
