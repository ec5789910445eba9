//! The restrictions of the platform that a host runs on.

use std::time::Duration;

use super::Host;
use crate::session::breaker::LONG_OUTAGE_PAUSE;

/// How much each retry adds to a Worker's pause.
const PAUSE_INCREMENT: Duration = Duration::from_millis(500);

/// What a host has said about its platform. A client asks once, when it is created.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Platform {
    /// Whether it is like Cloudflare Workers. A task there may send only a few requests, and can be stopped without
    /// being dropped.
    pub is_worker: bool,
    /// Whether it queues requests beyond six connections, as browsers and Workers do. These platforms also report a
    /// rejected certificate as a lost connection.
    pub limits_connections: bool,
    /// Whether it can close a connection, so that a load balancer routes the next request to another node.
    pub closes_connections: bool,
}

impl Platform {
    pub fn of(host: &impl Host) -> Self {
        let limits_connections = host.limits_connections();
        Self {
            is_worker: limits_connections && !host.wakes_across_tasks(),
            limits_connections,
            closes_connections: host.closes_connections(),
        }
    }

    /// Returns the shortest pause after this number of failed `retries`. A Worker's pauses grow from the start, because
    /// Cloudflare's free plan allows only 50 subrequests per request.
    pub fn min_pause(self, retries: u32) -> Duration {
        if self.is_worker { PAUSE_INCREMENT.saturating_mul(retries).min(LONG_OUTAGE_PAUSE) } else { Duration::ZERO }
    }
}
