//! Keeps a read's fallback away from a standby that is cut off from its cluster.
//!
//! Behind a load balancer, a read for the leader hangs at such a standby although the leader is healthy. The fallback
//! could then reach the same standby, which may still have a secret that was destroyed long ago. So it requires the
//! highest Raft index that the [liveness queries](crate::session::liveness) have seen, which a standby that is behind
//! rejects. If no other node turns up, old data is better than none, and the requirement is dropped.

use std::sync::Arc;
use std::time::Duration;

use super::retry::{Progress, RetryingRequest};
use super::verdict::CATCH_UP_DELAY;
use crate::error::Code;
use crate::session::Session;
use crate::session::breaker::LAST_ATTEMPT_TIME;

impl RetryingRequest {
    /// Returns the index that the next attempt requires, if it is a fallback behind a single address.
    pub(super) fn index_for_fallback(&self, session: &Session, now: Duration) -> Option<Arc<str>> {
        if self.attempt.routing.rejections_left == 0 || session.nodes.len() > 1 {
            return None;
        }
        session.index.raft_index(session.nodes.highest_index(now)?)
    }

    /// Retries a fallback that a lagging standby has rejected. Its `Retry-After` is ignored, because the retry is meant
    /// for another node.
    pub(super) fn on_lagging_standby(&mut self, session: &mut Session, now: Duration) -> Progress {
        let Some(node) = self.attempt.node else { return self.try_next_node(session, now) };
        self.last_error = Some(self.error(Code::NoLeader, "the leader is unavailable, and the standby lags behind"));
        session.nodes.close_idle_connections(node, self.attempt.sent, now);

        // A retry that may use the same connection gives the standby time to catch up.
        let left = self.deadline.saturating_sub(now);
        let pause = if session.platform.closes_connections { Duration::ZERO } else { CATCH_UP_DELAY.min(left / 10) };
        let retry_time = pause.saturating_add(now.saturating_sub(self.attempt.sent));
        let needed = retry_time.saturating_mul(2).saturating_add(LAST_ATTEMPT_TIME);
        if left < needed {
            self.attempt.routing.rejections_left = 0;
            return self.send_attempt(session, now, node);
        }
        self.attempt.routing.rejections_left = self.attempt.routing.rejections_left.saturating_sub(1);
        if pause.is_zero() { self.send_attempt(session, now, node) } else { self.sleep(now, pause) }
    }
}
