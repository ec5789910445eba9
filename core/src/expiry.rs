//! Lifetimes that are measured on both of the host's clocks.
//!
//! The monotonic clock stops while a virtual machine is paused, and the wall clock can be set back. So a credential or
//! a cached secret expires as soon as either clock says so. Deadlines and backoffs use only the monotonic clock.

use std::time::Duration;

use crate::host::Now;

impl Now {
    pub(crate) const ZERO: Self = Self { monotonic: Duration::ZERO, wall: Duration::ZERO };

    /// Returns the time since `earlier`, by the clock that has advanced further.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        self.monotonic.saturating_sub(earlier.monotonic).max(self.wall.saturating_sub(earlier.wall))
    }

    /// Returns what the clocks show at the later time `monotonic`, if they run at the same speed until then.
    pub(crate) fn advanced_to(self, monotonic: Duration) -> Self {
        Self { monotonic, wall: self.wall.saturating_add(monotonic.saturating_sub(self.monotonic)) }
    }
}

/// The end of a lifetime, on both clocks. The default has already passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// Once this time has passed, the lifetime is certainly over. The wall clock gives no such certainty.
    pub monotonic: Duration,
    wall: Duration,
}

impl Expiry {
    pub const NEVER: Self = Self { monotonic: Duration::MAX, wall: Duration::MAX };

    /// Returns the end of a `lifetime` that begins at `start`.
    pub fn after(start: Now, lifetime: Duration) -> Self {
        Self { monotonic: start.monotonic.saturating_add(lifetime), wall: start.wall.saturating_add(lifetime) }
    }

    /// Returns a time that only the monotonic clock can reach.
    pub const fn from_monotonic(monotonic: Duration) -> Self {
        Self { monotonic, ..Self::NEVER }
    }

    pub fn has_passed(self, now: Now) -> bool {
        now.monotonic >= self.monotonic || now.wall >= self.wall
    }

    pub fn remaining(self, now: Now) -> Duration {
        self.to_monotonic(now).saturating_sub(now.monotonic)
    }

    /// Returns the time on the monotonic clock at which the first of the two clocks reaches, or reached, the expiry.
    pub fn to_monotonic(self, now: Now) -> Duration {
        let by_wall_clock = self.wall.saturating_add(now.monotonic).saturating_sub(now.wall);
        self.monotonic.min(by_wall_clock)
    }
}
