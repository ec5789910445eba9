//! Jitter, which keeps clients that start or fail together from sending their next requests together.
//!
//! It has to differ between clients, but needn't be unpredictable.

use std::time::Duration;

/// A random fraction in [0, 1). The default is 0.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Jitter(f64);

impl Jitter {
    pub fn from_seed(seed: u64) -> Self {
        Random::new(seed).jitter()
    }

    /// Returns this fraction of `max`.
    pub fn up_to(self, max: Duration) -> Duration {
        Duration::try_from_secs_f64(max.as_secs_f64() * self.0).unwrap_or(max)
    }
}

/// A pseudorandom number generator (splitmix64).
#[derive(Debug)]
pub(crate) struct Random {
    state: u64,
}

impl Random {
    pub fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    pub fn jitter(&mut self) -> Jitter {
        // 53 random bits, the precision of an f64, give a number in [0, 1).
        let bits = self.number() >> 11;
        Jitter(bits as f64 / (1u64 << 53) as f64)
    }

    pub fn number(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}
