//! How long a read may spend on finding the leader and on waiting for it. [`crate::route`] keeps the timers.

use std::time::Duration;

use super::{ATTEMPT_TIMEOUT, RequestKind, SHORT_TIMEOUT, Timeouts};
use crate::call::RequestSpec;

/// How long a request waits for one node that may be the leader or forward to it, unless the link is slow.
pub(crate) const LEADER_TIMEOUT: Duration = SHORT_TIMEOUT;

/// The largest request body that the server handles about as fast as a read: a batch of fewer than 100 items.
const SMALL_BODY_BYTES: usize = 2048;

/// The time and attempts that a read may spend on the leader before it falls back to a standby.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaderBudget {
    pub time: Duration,
    pub attempts: u8,
}

impl LeaderBudget {
    /// The budget if several nodes are configured. It allows a second attempt, because the first may have failed only
    /// because of the node that it was sent to.
    pub const NODE_LIST: Self = Self { time: LEADER_TIMEOUT, attempts: 2 };

    /// The budget for a single address, which may be a load balancer. It is larger, because each attempt may happen to
    /// reach a standby that is cut off from the leader.
    pub const LOAD_BALANCER: Self = Self { time: Duration::from_secs(4), attempts: 8 };
}

/// Returns the limit of one attempt behind a load balancer. `granted` is the read's whole time for the leader. The
/// attempt may hang at a cut-off standby, so it leaves time to reach another node.
pub(crate) fn share_behind_load_balancer(granted: Duration, misses: u8) -> Duration {
    if misses == 0 { LEADER_TIMEOUT.min(granted / 2) } else { LEADER_TIMEOUT / 2 }
}

/// Returns how long a call with this `timeout` searches the listed nodes for the leader, on a fast link. If standbys
/// forward reads, the search is optional. It then gets only half of the time, and the read keeps the rest.
pub(crate) fn default_search_limit(timeout: Duration, is_optional: bool) -> Duration {
    let limit = LEADER_TIMEOUT.min(timeout / 2);
    if is_optional { limit / 2 } else { limit }
}

/// Returns how long a call with this `timeout` searches for the leader, if each query may take `allowance`.
pub(crate) fn slow_search_limit(timeout: Duration, allowance: Duration) -> Duration {
    allowance.saturating_mul(2).min(timeout / 2)
}

impl Timeouts {
    /// Returns how long a call with this `timeout` may spend on finding the leader.
    pub fn search_limit(&self, timeout: Duration) -> Duration {
        default_search_limit(timeout, false).max(slow_search_limit(timeout, self.allowance(RequestKind::Read)))
    }

    /// Returns how much of its remaining time a read may spend on the leader. It normally keeps half for the
    /// fallback to a standby, even if a login or a queue has already used most of the timeout.
    pub fn time_for_leader(&self, left: Duration) -> Duration {
        // If there is only time for one download, a fallback would take the bandwidth that the leader's response needs.
        let fits_two_reads = left / 2 >= self.expected_latency(RequestKind::Read);
        if fits_two_reads { left / 2 } else { left }
    }

    /// Returns the shortest wait whose timeout shows that the leader is unavailable. `wanted` is the usual wait.
    pub fn conclusive_wait(&self, wanted: Duration) -> Duration {
        let expected = self.expected_latency(RequestKind::Read);
        (expected + expected / 2).max(wanted.min(LEADER_TIMEOUT) / 2)
    }

    /// Returns how long to wait for the leader before `spec` is sent to a standby instead. This is the time that a
    /// healthy leader may need.
    pub fn limit_before_fallback(&self, spec: &RequestSpec) -> Duration {
        // A request with a body can take much longer than a read, for example if transit has to process a large value
        // or many signatures. So the latency of reads alone doesn't predict it.
        match spec.body.as_ref().map(|body| body.as_ref().len()) {
            None => self.allowance(RequestKind::Read),
            Some(..=SMALL_BODY_BYTES) => self.allowance(RequestKind::Other),
            Some(_) => self.allowance(RequestKind::Other).max(ATTEMPT_TIMEOUT),
        }
    }
}
