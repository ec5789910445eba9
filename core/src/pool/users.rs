//! The state machine that chooses between a pool's previous and latest user.

use std::sync::Arc;
use std::time::Duration;

use super::PROBE_TIMEOUT;
use crate::expiry::Expiry;
use crate::host::Now;
use crate::rules::{Rule, Rules};
use crate::session::kept::{ChangeReason, KeptValue};

/// How long a new user may take to reach a replica.
const MAX_REPLICATION_LAG: Duration = Duration::from_secs(5);

/// The minimum interval between login attempts with a new user while the previous user is still in use.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// What to do after a rejected login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recovery {
    /// Try another user immediately.
    Retry,
    /// Try the same user again, once it may have been replicated.
    Wait,
    /// Have the credential replaced.
    Refresh,
}

#[derive(Debug)]
struct User {
    value: Arc<KeptValue>,
    use_until: Expiry,
    /// Whether the database accepted it, and hasn't rejected it since.
    is_accepted: bool,
}

#[derive(Debug, Default)]
pub(super) struct UserRollover {
    rules: Rules,
    latest: Option<User>,
    /// The last accepted user, until `latest` is accepted.
    previous: Option<User>,
    /// Until this time, a rejection of `latest` may only mean that it hasn't reached the replica yet.
    replication_deadline: Duration,
    next_probe: Duration,
    /// Whether a permanent error, such as a denial, has occurred since the credential last had a value.
    is_withdrawn: bool,
}

impl UserRollover {
    pub fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Records the kept credential's current value, which may be a new user.
    pub fn update(&mut self, value: Arc<KeptValue>, use_until: Expiry, now: Now) {
        self.is_withdrawn = false;
        match &mut self.latest {
            Some(latest) if latest.has_generation(value.generation) => {
                latest.use_until = use_until;
                return;
            }
            // The value was read before the lock was taken, and another thread has recorded a newer one since.
            Some(latest) if latest.value.generation > value.generation => return,
            _ => {}
        }
        // The user that is being replaced was revoked. Expire it now, or the pool would keep using it until the new
        // user has logged in.
        if value.reason == ChangeReason::Revoked {
            self.expire();
        }
        let replaced = self.latest.replace(User { value, use_until, is_accepted: false });
        let was_accepted = replaced.as_ref().is_some_and(|user| user.is_accepted);
        // Keep the replaced user even if it isn't accepted yet, because its first login may be in flight. However,
        // never let it displace a previous user that is known to work.
        if was_accepted || self.usable_previous(now).is_none() {
            self.previous = replaced;
        }
        self.replication_deadline = now.monotonic.saturating_add(MAX_REPLICATION_LAG);
        self.next_probe = now.monotonic;
    }

    /// Records that the latest user is no longer valid.
    pub fn expire(&mut self) {
        if let Some(latest) = &mut self.latest {
            latest.use_until = Expiry::default();
        }
    }

    /// Stops all logins until the next [update](Self::update), so that a later outage doesn't bring back a password
    /// that was deleted or denied.
    pub fn withdraw(&mut self) {
        self.is_withdrawn = true;
    }

    /// Returns the user that new connections log in with, or `None` if there has never been one or it was withdrawn.
    pub fn serving_value(&self, now: Now) -> Option<Arc<KeptValue>> {
        self.serving_user(now).filter(|_| !self.is_withdrawn).map(|user| user.value.clone())
    }

    /// Returns the user that new connections log in with, but only if the database has accepted it and it hasn't
    /// expired.
    pub fn accepted_value(&self, now: Now) -> Option<Arc<KeptValue>> {
        self.serving_user(now)
            .filter(|user| user.is_accepted && !user.use_until.has_passed(now))
            .map(|user| user.value.clone())
    }

    /// Returns the generation of the user that new connections log in with. All earlier users are retired.
    pub fn oldest_generation(&self, now: Now) -> u64 {
        self.serving_user(now).map_or(0, |user| user.value.generation)
    }

    /// Returns `true` if the user that new connections log in with has expired.
    pub fn is_expired(&self, now: Now) -> bool {
        self.serving_user(now).is_some_and(|user| user.use_until.has_passed(now))
    }

    /// Returns the latest user for a test login (a probe), if the pool still uses the previous user and a probe is due.
    pub fn probe(&mut self, now: Now) -> Option<Arc<KeptValue>> {
        if self.is_withdrawn || self.usable_previous(now).is_none() || now.monotonic < self.next_probe {
            return None;
        }
        // Schedule the next probe for after this one's timeout. If logins hang, a new probe each second would tie up
        // the pool's connections one by one.
        self.next_probe = now.monotonic.saturating_add(PROBE_TIMEOUT + PROBE_INTERVAL);
        self.latest.as_ref().map(|latest| latest.value.clone())
    }

    /// Records that a probe has failed, and schedules the next one.
    pub fn end_probe(&mut self, now: Now) {
        self.next_probe = now.monotonic.saturating_add(PROBE_INTERVAL);
    }

    /// Records that the user `generation` has logged in. If it is the latest, that retires the previous one.
    pub fn accept(&mut self, generation: u64) {
        if let Some(latest) = self.latest.as_mut().filter(|latest| latest.has_generation(generation)) {
            latest.is_accepted = true;
            self.previous = None;
            self.replication_deadline = Duration::ZERO;
        } else if let Some(previous) = self.previous.as_mut().filter(|previous| previous.has_generation(generation)) {
            previous.is_accepted = true;
        }
    }

    /// Records that the database has rejected the user `generation`, and returns what to do about it.
    pub fn reject(&mut self, generation: u64, now: Now) -> Recovery {
        if self.usable_previous(now).is_some_and(|previous| previous.has_generation(generation)) {
            // A user that worked before was revoked, so the latest user probably was too. Don't wait for replication.
            self.previous = None;
            self.replication_deadline = Duration::ZERO;
        }
        // The rejected user was an older one, so the latest is still worth an attempt.
        let Some(latest) = self.latest.as_mut().filter(|latest| latest.has_generation(generation)) else {
            return Recovery::Retry;
        };
        latest.is_accepted = false;
        self.end_probe(now);
        if self.usable_previous(now).is_some() {
            Recovery::Retry
        } else if now.monotonic < self.replication_deadline && self.rules.is_active(Rule::NewUsersAreAwaited) {
            // The user may not have reached the replica yet, and a replacement would have the same problem.
            Recovery::Wait
        } else {
            Recovery::Refresh
        }
    }

    fn serving_user(&self, now: Now) -> Option<&User> {
        self.usable_previous(now).or(self.latest.as_ref())
    }

    /// Returns the previous user, as long as it is known to work and hasn't expired.
    fn usable_previous(&self, now: Now) -> Option<&User> {
        let serves = |user: &&User| user.is_accepted && !user.use_until.has_passed(now);
        self.previous.as_ref().filter(serves).filter(|_| self.rules.is_active(Rule::PreviousUserServes))
    }
}

impl User {
    fn has_generation(&self, generation: u64) -> bool {
        self.value.generation == generation
    }
}
