//! The current value of a kept credential, and the times at which it must be renewed and stops being used.

use std::sync::Arc;
use std::time::Duration;

use super::{Lease, scale_by_jitter};
use crate::expiry::Expiry;
use crate::host::Now;
use crate::session::kept::KeptValue;

/// A value isn't handed out shortly before it expires, and this is the minimum of that margin. OpenBao counts in whole
/// seconds, so a renewal whose response is lost may have moved the expiry up to a second earlier.
const MIN_EXPIRY_MARGIN: Duration = Duration::from_secs(1);

/// The maximum margin before expiry, during which a value isn't handed out.
const MAX_EXPIRY_MARGIN: Duration = Duration::from_secs(30);

/// The current value.
#[derive(Debug)]
pub(super) struct HeldValue {
    pub value: Arc<KeptValue>,
    pub lease: Option<Lease>,
    /// The longest TTL that the value was granted.
    pub ttl: Duration,
    /// [`Expiry::NEVER`] if the value doesn't expire.
    pub expires_at: Expiry,
    /// The expiry time, minus the safety margin.
    pub use_until: Expiry,
    /// When the value must be renewed, replaced or read again.
    pub due: Expiry,
    /// Until this time, the value is too new to have been rejected. If the application reports a rejected credential by
    /// then, the report is taken to be about an earlier value.
    pub fresh_until: Duration,
}

impl HeldValue {
    /// Creates a value that counts as expired until the caller sets its lifetime.
    pub fn new(value: KeptValue, lease: Option<Lease>, fresh_until: Duration) -> Self {
        Self {
            value: Arc::new(value),
            lease,
            ttl: Duration::ZERO,
            expires_at: Expiry::default(),
            use_until: Expiry::default(),
            due: Expiry::default(),
            fresh_until,
        }
    }

    /// Computes the expiry and renewal times from a `ttl` that was granted to a request sent at `started`.
    pub fn apply_ttl(&mut self, ttl: Duration, started: Now, jitter: u8) {
        self.ttl = self.ttl.max(ttl);
        self.expires_at = Expiry::after(started, ttl);
        // A TTL that is capped at the token's lifetime is rounded down, so a renewal can seem to shorten the lease.
        // Keep the old `use_until` as far as the lease still covers it. Otherwise the value could become unusable
        // before it is replaced.
        let promised_time = self.use_until.remaining(started).min(ttl);
        let usable_time = ttl.saturating_sub(expiry_margin(self.ttl));
        self.use_until = Expiry::after(started, usable_time.max(promised_time));

        // The jitter keeps processes that started together from all renewing at the same time.
        let renewal_window = self.ttl / 3 + scale_by_jitter(self.ttl / 30, jitter);
        let usual_due = ttl.saturating_sub(renewal_window);
        // Renew at least a sixth of the TTL before the value becomes unusable. With a TTL of 3 s, the expiry margin
        // takes up the whole last third, so `usual_due` would leave no time to renew.
        let latest_due = usable_time.saturating_sub(self.ttl / 6);
        self.due = Expiry::after(started, usual_due.min(latest_due));
    }

    /// Updates the expiry time that the application sees.
    pub fn publish_expiry(&mut self, now: Now) {
        if self.expires_at != Expiry::NEVER {
            let remaining = self.expires_at.remaining(now);
            let wall_time = now.wall.saturating_add(remaining);
            Arc::make_mut(&mut self.value).expires_at = Some(wall_time.as_secs());
        }
    }
}

/// Returns how long before its expiry a value with this `ttl` is no longer handed out.
pub(super) fn expiry_margin(ttl: Duration) -> Duration {
    (ttl / 10).clamp(MIN_EXPIRY_MARGIN, MAX_EXPIRY_MARGIN)
}
