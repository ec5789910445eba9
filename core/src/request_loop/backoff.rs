//! The pauses between a request's rounds of attempts. They are random, and grow while the failure lasts.

use std::time::Duration;

use crate::host::Platform;
use crate::jitter::Random;
use crate::session::breaker::{ELECTION_TIME, LAST_ATTEMPT_TIME, LONG_OUTAGE_PAUSE};

/// The bounds of the random part of a pause after a failure.
const BASE_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The initial backoff for a throttled request without `Retry-After`.
const THROTTLED_BASE_DELAY: Duration = Duration::from_secs(1);
const THROTTLED_MAX_DELAY: Duration = Duration::from_secs(10);
/// The longest time that is added to a rate limit's `Retry-After`.
const MAX_RATE_LIMIT_JITTER: Duration = Duration::from_secs(30);

/// The backoff state of one request. Its methods take the time that is `left` until the deadline.
#[derive(Debug)]
pub(crate) struct Backoff {
    rounds: u32,
    /// How many of the rounds ended at a rate limit with `Retry-After`.
    rate_limited_rounds: u32,
    /// The sum of the pauses after failures.
    paused: Duration,
    random: Random,
}

impl Backoff {
    pub fn new(seed: u64) -> Self {
        Self { rounds: 0, rate_limited_rounds: 0, paused: Duration::ZERO, random: Random::new(seed) }
    }

    /// Returns `true` if the request hasn't backed off yet.
    pub fn is_first_round(&self) -> bool {
        self.rounds == 0
    }

    /// Returns the delay after a round in which every node failed. Only the deadline makes it less than `min_pause`.
    pub fn delay_after_failure(&mut self, min_pause: Duration, left: Duration) -> Duration {
        // While the cause may be an election, a long pause would delay the failover.
        let shortest = if self.paused < ELECTION_TIME { (self.paused / 8).min(MAX_DELAY) } else { LONG_OUTAGE_PAUSE };
        let delay = shortest.max(min_pause) + self.doubling_delay(BASE_DELAY, MAX_DELAY);
        self.paused = self.paused.saturating_add(delay);
        fit_before_deadline(delay, left)
    }

    /// Returns the delay before an operation repeats requests that had a response. Each repetition may cost the leader
    /// a write.
    pub fn delay_before_restart(&mut self, platform: Platform, left: Duration) -> Duration {
        let min_pause = platform.min_pause(self.rounds).min(left / 2).max(BASE_DELAY);
        self.delay_after_failure(min_pause, left)
    }

    /// Returns the delay after a node asked for a later retry, which is at least `retry_after`.
    pub fn delay_after_throttling(&mut self, retry_after: Option<Duration>, left: Duration) -> Duration {
        match retry_after {
            Some(retry_after) => retry_after.saturating_add(self.doubling_delay(BASE_DELAY, MAX_DELAY)),
            None => fit_before_deadline(self.doubling_delay(THROTTLED_BASE_DELAY, THROTTLED_MAX_DELAY), left),
        }
    }

    /// Returns the delay after a rate limit was exceeded, which is at least `retry_after`.
    ///
    /// A quota with `block_interval` gives all calls the same time to retry. If they all did, they would exceed the
    /// quota again and start the next block. A longer block collects more calls, so the jitter is proportional to it.
    pub fn delay_after_rate_limit(&mut self, retry_after: Duration, left: Duration) -> Duration {
        let spread = retry_after.saturating_mul(4_u32.saturating_pow(self.rate_limited_rounds));
        self.rate_limited_rounds = self.rate_limited_rounds.saturating_add(1);
        let spare = left.saturating_sub(retry_after).saturating_sub(LAST_ATTEMPT_TIME);
        // The next attempt may be throttled too, so keep half of the time for later ones.
        let longest = spread.min(MAX_RATE_LIMIT_JITTER).min(spare / 2).max(BASE_DELAY);
        retry_after.saturating_add(self.next_delay(longest))
    }

    fn doubling_delay(&mut self, base: Duration, cap: Duration) -> Duration {
        self.next_delay(base.saturating_mul(1 << self.rounds.min(16)).min(cap))
    }

    /// Counts a round, and returns a random delay of up to `longest`.
    fn next_delay(&mut self, longest: Duration) -> Duration {
        self.rounds = self.rounds.saturating_add(1);
        self.random.jitter().up_to(longest)
    }

    /// Returns the next pseudorandom number.
    pub fn random(&mut self) -> u64 {
        self.random.number()
    }
}

/// Shortens `delay` to leave time for a last attempt, unless it is already too late for one.
fn fit_before_deadline(delay: Duration, left: Duration) -> Duration {
    let spare = left.saturating_sub(LAST_ATTEMPT_TIME);
    if spare.is_zero() { delay } else { delay.min(spare) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_cap_with_full_jitter() {
        let mut longest = [Duration::ZERO; 8];
        let mut shortest = [Duration::MAX; 8];
        for seed in 0..2000 {
            let mut backoff = Backoff::new(seed);
            for (longest, shortest) in longest.iter_mut().zip(&mut shortest) {
                let wait = backoff.doubling_delay(BASE_DELAY, MAX_DELAY);
                *longest = wait.max(*longest);
                *shortest = wait.min(*shortest);
            }
        }
        for (i, (longest, shortest)) in longest.into_iter().zip(shortest).enumerate() {
            let limit = Duration::from_millis(50 << i).min(MAX_DELAY);
            assert!(longest <= limit && longest > limit.mul_f64(0.98), "round {i}: {longest:?} of {limit:?}");
            assert!(shortest < limit.mul_f64(0.02), "round {i}: {shortest:?}");
        }
    }

    #[test]
    fn throttled_delay_is_at_least_retry_after() {
        for seed in 0..100 {
            let retry_after = Duration::from_secs(3);
            let left = Duration::from_millis(100 * seed);
            assert!(Backoff::new(seed).delay_after_throttling(Some(retry_after), left) >= retry_after);
            assert!(Backoff::new(seed).delay_after_rate_limit(retry_after, left) >= retry_after);
        }
    }
}
