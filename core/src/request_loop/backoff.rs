//! Capped exponential backoff with full jitter, applied between rounds of attempts.

use std::time::Duration;

const BASE_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The initial backoff for a throttled request without `Retry-After`.
const THROTTLED_BASE_DELAY: Duration = Duration::from_secs(1);
const THROTTLED_MAX_DELAY: Duration = Duration::from_secs(10);

/// The backoff state of one request.
#[derive(Debug)]
pub(super) struct Backoff {
    rounds: u32,
    /// The state of the random number generator.
    state: u64,
}

impl Backoff {
    pub fn new(seed: u64) -> Self {
        Self { rounds: 0, state: seed }
    }

    /// Returns `true` if the request hasn't backed off yet.
    pub fn is_first_round(&self) -> bool {
        self.rounds == 0
    }

    /// Returns the delay after a round in which every node failed.
    pub fn delay_after_failure(&mut self) -> Duration {
        self.next_delay(BASE_DELAY, MAX_DELAY)
    }

    /// Returns the delay after a node throttled the request. Honours `retry_after`, and adds jitter so that clients
    /// that were throttled together don't retry together.
    pub fn delay_after_throttling(&mut self, retry_after: Option<Duration>) -> Duration {
        match retry_after {
            Some(retry_after) => retry_after.saturating_add(self.next_delay(BASE_DELAY, MAX_DELAY)),
            None => self.next_delay(THROTTLED_BASE_DELAY, THROTTLED_MAX_DELAY),
        }
    }

    fn next_delay(&mut self, base: Duration, cap: Duration) -> Duration {
        let longest = base.saturating_mul(1 << self.rounds.min(16)).min(cap);
        self.rounds = self.rounds.saturating_add(1);
        // 53 random bits, the precision of an f64, give a number in [0, 1).
        let bits = self.random() >> 11;
        let fraction = bits as f64 / (1u64 << 53) as f64;
        longest.mul_f64(fraction)
    }

    /// Returns the next pseudorandom number (splitmix64). Jitter has to differ between clients, but needn't be
    /// unpredictable.
    pub fn random(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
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
                let wait = backoff.delay_after_failure();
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
            assert!(Backoff::new(seed).delay_after_throttling(Some(retry_after)) >= retry_after);
        }
    }
}
