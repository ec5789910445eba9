//! The backoff for rejected logins, which all of a client's calls and background tasks share.
//!
//! After five failed logins with AppRole, userpass or LDAP, OpenBao locks the user or the whole role, for all clients.
//! Its counter resets after a success, or after 15 minutes without a failure. Only [refusals](super::refusal) that it
//! counts cause a long delay.

use std::time::Duration;

use super::refusal::Refusal;
use super::{Loader, Method};
use crate::error::{Code, Error};
use crate::hash::{EMPTY, fnv1a};

/// The longest delay after a refusal that doesn't count towards a lockout, in seconds.
const MAX_SHORT_DELAY: u64 = 30;

/// How long an accepted inline credential is sent with concurrent requests before one request must test it again.
const TRUST: Duration = Duration::from_secs(5);

/// What became of an attempt to log in.
pub(crate) enum LoginResult {
    Accepted,
    Refused(Refusal),
    /// It was sent but got no response, so the server may have counted it as a failed login.
    Lost,
    /// The credential wasn't checked, as in an outage.
    Unchecked,
}

/// An attempt in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// When it became due, if it follows a refusal. The next attempt is then scheduled in advance, because its call may
    /// be cancelled.
    due: Option<Duration>,
    is_counted: bool,
}

#[derive(Debug, Default)]
pub(crate) struct LoginBackoff {
    /// Whether the auth method is known to have a lockout.
    can_lock: bool,
    refusal: Option<Refusal>,
    /// The failures that the server has counted, or may have.
    counted: u32,
    /// The number of other refusals. Concurrent ones count as one.
    uncounted: u32,
    /// When the next attempt may be sent.
    until: Duration,
    trusted_until: Duration,
    /// The hash of the value that was last loaded.
    loaded: u64,
    /// Whether a function has ended a backoff with a new value since the last successful login.
    was_replaced: bool,
}

impl LoginBackoff {
    pub fn new(method: &Method) -> Self {
        Self { can_lock: matches!(method, Method::AppRole { .. } | Method::Password { .. }), ..Self::default() }
    }

    /// Returns `true` if a different value from `loader` would end the backoff. A function may return a new JWT, secret
    /// ID or one-time code each time, so it can end only the long backoff, and only once.
    pub fn awaits_replacement(&self, loader: &Loader) -> bool {
        matches!(loader, Loader::File(_)) || (self.risks_lockout() && !self.was_replaced)
    }

    /// Records the value that `loader` returned, which may end the backoff.
    pub fn loaded(&mut self, loader: &Loader, value: &str) {
        let hash = fnv1a(EMPTY, value.as_bytes());
        if std::mem::replace(&mut self.loaded, hash) != hash && self.awaits_replacement(loader) {
            // The server's counter stays, so a second mistake must not start the schedule again.
            (self.refusal, self.uncounted, self.was_replaced) = (None, 0, true);
        }
    }

    /// Returns `true` if one inline request must test the credential before others send it.
    pub fn needs_trial(&self, now: Duration) -> bool {
        self.refusal.is_some() || (self.can_lock && now >= self.trusted_until)
    }

    /// Returns `true` if another attempt would bring a lockout closer.
    pub fn risks_lockout(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.is_counted)
    }

    /// Returns `true` if a refused credential must not be sent to another node, which might count it.
    pub fn forbids_failover(&self) -> bool {
        self.can_lock && self.refusal.is_some()
    }

    fn pending(&self, now: Duration) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|_| now < self.until)
    }

    /// Returns the last refusal if it is too early for another attempt.
    pub fn blocks(&self, now: Duration) -> Option<Error> {
        self.pending(now).map(|refusal| refusal.error.clone())
    }

    /// Records that an attempt is being sent.
    pub fn begin(&mut self, now: Duration) -> Attempt {
        let attempt = Attempt { due: self.refusal.as_ref().map(|_| self.until), is_counted: self.risks_lockout() };
        self.counted = self.counted.saturating_add(attempt.is_counted.into());
        self.schedule(now);
        attempt
    }

    /// Records the outcome of an attempt, which followed `lost` uncounted attempts of the same call. Returns the new
    /// value of `lost`.
    pub fn finish(&mut self, now: Duration, attempt: Attempt, outcome: LoginResult, lost: u32) -> u32 {
        if attempt.is_counted && matches!(outcome, LoginResult::Lost) {
            return lost;
        }
        self.counted = self.counted.saturating_sub(attempt.is_counted.into());
        // A response to an attempt that was sent before the last refusal says nothing about the credential now.
        let is_newest = attempt.due.is_some() || self.refusal.is_none();
        self.until = attempt.due.unwrap_or(self.until);
        match outcome {
            LoginResult::Accepted if is_newest => {
                (self.refusal, self.counted, self.uncounted, self.was_replaced) = (None, 0, 0, false);
                self.trusted_until = now.saturating_add(TRUST);
            }
            LoginResult::Refused(refusal) if is_newest || refusal.is_counted => {
                match refusal.is_counted {
                    true => self.counted = self.counted.saturating_add(lost + 1),
                    false => self.uncounted = self.uncounted.saturating_add(1),
                }
                self.can_lock |= refusal.is_counted;
                self.refusal = Some(refusal);
                self.schedule(now);
                return 0;
            }
            LoginResult::Lost => return lost + 1,
            _ => {}
        }
        lost
    }

    fn schedule(&mut self, now: Duration) {
        let seconds = match self.counted {
            _ if !self.risks_lockout() => MAX_SHORT_DELAY.min((1 << self.uncounted.min(6)) / 2),
            // A standby may have rejected a credential that it didn't know yet.
            1 => 2,
            2 => 118,
            // Long enough for OpenBao to reset its counter, and for a lockout to end.
            _ => 16 * 60,
        };
        self.until = now.saturating_add(Duration::from_secs(seconds));
    }

    /// Adds the time of the next attempt to a login error, and the lockout if the auth method has one.
    pub fn explain(&self, now: Duration, error: Error) -> Error {
        let Some(refusal) = self.pending(now).filter(|_| error.code() == Code::AuthenticationFailed) else {
            return error;
        };
        let wait = self.until.saturating_sub(now);
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        let lockout = match (refusal.is_counted, self.can_lock && refusal.is_forbidden) {
            (true, _) => ", to avoid a lockout",
            (_, true) => "; this may be a lockout after failed logins by any client: see sys/locked-users",
            _ => "",
        };
        let reason = error.reason().unwrap_or_default();
        let reason = format!("{reason}; the next login attempt is in {seconds} s{lockout}");
        error.because(reason).after(Some(wait))
    }
}
