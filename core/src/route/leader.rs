//! What the session knows about the leader, and whether it is available.

use std::time::Duration;

use super::ServedBy;
use super::search::HealthSearch;
use crate::call::status::NodeStatus;
use crate::config::{Consistency, Settings};
use crate::host::Notice;
use crate::timeouts::leader::LEADER_TIMEOUT;
use crate::uri::Provider;

/// After a read has given up on the leader, how long all reads go to standbys before one tries the leader again.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long the leader counts as unavailable after a read has given up on it. Each further failure restarts this
/// period.
const UNAVAILABLE_PERIOD: Duration = Duration::from_secs(3);

/// How long reads may run without knowing how to reach the leader, before one of them queries the status endpoints to
/// find out. The delay saves short-lived clients that request.
const DISCOVERY_DELAY: Duration = Duration::from_secs(30);

/// How the cluster's standbys handle a plain read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StandbyMode {
    /// The client hasn't needed to know yet.
    Unknown,
    /// The storage has no high availability, so there are no standbys and no leader can be deposed.
    Absent,
    /// Standbys forward reads to the leader: Vault, and OpenBao before 2.5.
    Forward,
    /// Standbys serve reads from their own copy of the data.
    Serve,
    /// `sys/health` is unusable, probably because a proxy blocks it. Standbys may be serving reads.
    Hidden,
}

/// The leader's availability, and what responses have shown about reaching it.
#[derive(Debug)]
pub(crate) struct Leader {
    consistency: Consistency,
    standbys: StandbyMode,
    /// The OpenBao version that `sys/health` last reported.
    version: Option<[u32; 3]>,
    pub(super) search: HealthSearch,
    /// When a read should run discovery: query `sys/health` to learn how to reach the leader, and whether to warn about
    /// stale reads. `None` if discovery isn't scheduled.
    discovery_due: Option<Duration>,
    /// When the leader last responded to a request.
    last_response: Duration,
    /// When a read last gave up on the leader, unless it has responded since.
    gave_up_at: Option<Duration>,
    /// Whether a read has tried the leader since `gave_up_at`.
    was_retried: bool,
    /// When the host was notified that the leader is unavailable. Cleared when it is notified of the leader's return.
    reported_unavailable_at: Option<Duration>,
    /// Whether a standby has served a read although the leader was available.
    was_bypassed: bool,
    /// Whether the host was notified that a read bypassed the leader. It is notified only once.
    is_bypass_reported: bool,
    /// Whether the last successful unwrap sent its wrapping token in the body, as it must if a proxy overwrites the
    /// token header.
    unwraps_in_body: bool,
    /// Until this time, write operations don't confirm their reads with a wrapped read, because wrapping recently
    /// failed. `None` if wrapping has never been blocked.
    wrapping_blocked_until: Option<Duration>,
    /// When a strong read last finished closing the connection in order to reach another node. While a read is still
    /// closing it, this is the time at which other reads stop waiting for that.
    reconnecting_until: Duration,
}

impl Leader {
    pub fn new(settings: &Settings) -> Self {
        Self {
            consistency: settings.consistency(),
            standbys: if settings.provider() == Provider::HashiCorp {
                StandbyMode::Forward
            } else {
                StandbyMode::Unknown
            },
            version: None,
            search: HealthSearch::default(),
            discovery_due: None,
            last_response: Duration::ZERO,
            gave_up_at: None,
            was_retried: false,
            reported_unavailable_at: None,
            was_bypassed: false,
            is_bypass_reported: false,
            unwraps_in_body: false,
            wrapping_blocked_until: None,
            reconnecting_until: Duration::ZERO,
        }
    }

    pub(super) fn consistency(&self) -> Consistency {
        self.consistency
    }

    pub fn standbys(&self) -> StandbyMode {
        self.standbys
    }

    pub fn version(&self) -> Option<[u32; 3]> {
        self.version
    }

    /// Returns `true` if the server is known to be OpenBao 2.6.2 or later, whose standbys forward every request that
    /// asks for response wrapping.
    pub fn standbys_forward_wrapped(&self) -> bool {
        self.version >= Some([2, 6, 2])
    }

    pub(super) fn last_response_at(&self) -> Duration {
        self.last_response
    }

    /// Schedules discovery, unless it is already scheduled. Returns the time at which it is due.
    pub(super) fn schedule_discovery(&mut self, now: Duration) -> Duration {
        *self.discovery_due.get_or_insert(now.saturating_add(DISCOVERY_DELAY))
    }

    /// Makes the next read query the status endpoints, if the client still doesn't know how to reach the leader.
    pub fn request_discovery(&mut self) {
        self.discovery_due = Some(Duration::ZERO);
    }

    pub(super) fn begin_discovery(&mut self) {
        self.discovery_due = None;
    }

    /// Records that a standby has served a read although the leader is available.
    pub(super) fn record_bypass(&mut self) {
        self.was_bypassed = true;
    }

    pub fn unwraps_in_body(&self) -> bool {
        self.unwraps_in_body
    }

    /// Records whether a successful unwrap sent its wrapping token in the body or in the header.
    pub fn record_unwrap(&mut self, in_body: bool) {
        self.unwraps_in_body = in_body;
    }

    pub fn is_wrapping_blocked(&self, now: Duration) -> bool {
        self.wrapping_blocked_until.is_some_and(|until| now < until)
    }

    /// Makes write operations skip wrapped reads until `until`. Returns `true` on the first call, so that the caller
    /// warns the host only once.
    pub fn block_wrapping(&mut self, until: Duration) -> bool {
        let is_first = self.wrapping_blocked_until.is_none();
        self.wrapping_blocked_until = Some(until);
        is_first
    }

    /// Decides whether a read may close the connection after a failed probe, which was sent at `probed`. If it may,
    /// records that a reconnect has begun, and returns `true`.
    ///
    /// Returns `false` if another read has reconnected since the probe was sent. The new connection may lead to the
    /// leader. Closing it could send the other read to a standby, right after its probe has succeeded.
    pub fn begin_reconnect(&mut self, probed: Duration, now: Duration) -> bool {
        if probed < self.reconnecting_until {
            return false;
        }
        self.reconnecting_until = now.saturating_add(LEADER_TIMEOUT);
        true
    }

    pub fn end_reconnect(&mut self, now: Duration) {
        self.reconnecting_until = now;
    }

    /// Records a response of `sys/health`, which is `None` if it was unusable.
    pub fn record_status(&mut self, status: Option<&NodeStatus>) {
        self.standbys = match status {
            Some(status) if status.standbys_may_serve_reads() => StandbyMode::Serve,
            Some(status) if status.may_have_standbys() => StandbyMode::Forward,
            Some(_) => StandbyMode::Absent,
            None if self.standbys == StandbyMode::Unknown => StandbyMode::Hidden,
            None => self.standbys,
        };
        self.version = status.map_or(self.version, NodeStatus::version);
    }

    pub fn is_unavailable(&self, now: Duration) -> bool {
        self.gave_up_at.is_some_and(|time| now < time.saturating_add(UNAVAILABLE_PERIOD))
    }

    /// Returns `true` if a read may try the leader. While the leader is unavailable, only one read per
    /// [`RETRY_INTERVAL`] is admitted, so that the others don't all wait for it.
    pub(super) fn admit_read(&mut self, now: Duration) -> bool {
        if !self.is_unavailable(now) {
            return true;
        }
        let is_retry_due = self.gave_up_at.is_some_and(|time| now >= time.saturating_add(RETRY_INTERVAL));
        if !is_retry_due || self.was_retried {
            return false;
        }
        self.was_retried = true;
        true
    }

    /// Records that a read has given up on the leader.
    pub(super) fn record_failure(&mut self, now: Duration) {
        self.gave_up_at = Some(now);
        self.was_retried = false;
    }

    /// Records that the leader has responded, which makes it available again.
    pub(super) fn record_response(&mut self, now: Duration) {
        self.gave_up_at = None;
        self.last_response = now;
    }

    #[cfg(test)]
    pub(super) fn set_standby_mode(&mut self, standbys: StandbyMode) {
        self.standbys = standbys;
    }

    /// Returns the notice that is due after a read that ran from `began` until `now`, and marks it as reported.
    pub fn take_notice(&mut self, served_by: ServedBy, began: Duration, now: Duration) -> Option<Notice<'static>> {
        let has_responded_since = |time| self.gave_up_at.is_none() && self.last_response > time;
        match self.reported_unavailable_at {
            // Skip the notice if the leader has responded since this read began: the read fell back to a standby before
            // the leader returned.
            None if served_by == ServedBy::Fallback && !has_responded_since(began) => {
                self.reported_unavailable_at = Some(now);
                Some(Notice::LeaderUnavailable)
            }
            Some(time) if has_responded_since(time) => {
                self.reported_unavailable_at = None;
                Some(Notice::LeaderAvailable)
            }
            _ if self.was_bypassed && !self.is_bypass_reported => {
                self.is_bypass_reported = true;
                Some(Notice::LeaderBypassed)
            }
            _ => None,
        }
    }
}
