//! A token bucket, which limits how often something happens.

use std::time::Duration;

#[derive(Debug)]
pub(crate) struct TokenBucket {
    capacity: u32,
    /// The time to regain one token.
    refill_interval: Duration,
    available: u32,
    refilled_at: Duration,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub const fn new(capacity: u32, refill_interval: Duration) -> Self {
        Self { capacity, refill_interval, available: capacity, refilled_at: Duration::ZERO }
    }

    /// Adds one token, unless the bucket is full.
    pub fn put_back(&mut self) {
        self.available = self.capacity.min(self.available + 1);
    }

    /// Returns `true` if all tokens have been regained.
    pub fn is_full(&self, now: Duration) -> bool {
        now.saturating_sub(self.refilled_at) >= self.refill_interval * (self.capacity - self.available)
    }

    /// Takes one token, or returns how long to wait for the next.
    pub fn take(&mut self, now: Duration) -> Result<(), Duration> {
        let elapsed = now.saturating_sub(self.refilled_at);
        let regained = u32::try_from(elapsed.as_nanos() / self.refill_interval.as_nanos()).unwrap_or(u32::MAX);
        if self.available.saturating_add(regained) >= self.capacity {
            self.available = self.capacity;
            self.refilled_at = now;
        } else {
            self.available += regained;
            // Advance by whole intervals only. Jumping to `now` would lose the progress towards the next token.
            self.refilled_at += self.refill_interval * regained;
        }
        match self.available.checked_sub(1) {
            Some(available) => {
                self.available = available;
                Ok(())
            }
            None => Err(self.refilled_at.saturating_add(self.refill_interval).saturating_sub(now)),
        }
    }
}
