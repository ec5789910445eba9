//! How quickly a client retries during an outage.

use std::time::Duration;

use super::breaker::LONG_OUTAGE_PAUSE;
use crate::host::{Host, is_worker};

/// How much each retry adds to the pause of [`Pace::Slow`].
const PAUSE_INCREMENT: Duration = Duration::from_millis(500);

/// The trade-off between noticing the end of an outage early and sending few requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Pauses stay short for as long as an election may take.
    #[default]
    Fast,
    /// Pauses grow from the start, because Cloudflare's free plan allows a Worker only 50 subrequests per request.
    Slow,
}

impl Pace {
    pub fn for_host(host: &impl Host) -> Self {
        if is_worker(host) { Self::Slow } else { Self::Fast }
    }

    /// Returns the shortest pause after this number of failed `retries`.
    pub fn min_pause(self, retries: u32) -> Duration {
        match self {
            Self::Fast => Duration::ZERO,
            Self::Slow => PAUSE_INCREMENT.saturating_mul(retries).min(LONG_OUTAGE_PAUSE),
        }
    }
}
