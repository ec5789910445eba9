//! A client's retry budget. Occasional failures are retried immediately, but widespread ones must not double the load
//! on a cluster that is already overloaded.

use std::time::Duration;

/// The maximum burst of retries.
const BURST: u32 = 100;

/// The time to regain one retry: 20 per second.
const REFILL: Duration = Duration::from_millis(50);

/// A token bucket of retries.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    left: u32,
    refilled_at: Duration,
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self { left: BURST, refilled_at: Duration::ZERO }
    }
}

impl RetryBudget {
    /// Adds one retry after a successful request, so that waiting requests drain quickly after an outage.
    pub fn earn(&mut self) {
        self.left = BURST.min(self.left + 1);
    }

    /// Takes one retry, or returns how long to wait for the next.
    pub fn take(&mut self, now: Duration) -> Result<(), Duration> {
        let passed = now.saturating_sub(self.refilled_at);
        let back = u32::try_from(passed.as_nanos() / REFILL.as_nanos()).unwrap_or(u32::MAX);
        if self.left.saturating_add(back) >= BURST {
            (self.left, self.refilled_at) = (BURST, now);
        } else {
            self.left += back;
            self.refilled_at += REFILL * back;
        }
        match self.left.checked_sub(1) {
            Some(left) => {
                self.left = left;
                Ok(())
            }
            None => Err(self.refilled_at.saturating_add(REFILL).saturating_sub(now)),
        }
    }
}
