//! The backoff for rejected logins, which all of a client's calls and background tasks share.
//!
//! After five failed logins with AppRole, userpass or LDAP, OpenBao locks the user or the whole role, for all clients.
//! OpenBao resets its failure counter after a success, or after 15 minutes without a failure. The client waits a long
//! time only after [refusals](super::refusal) that count towards this lockout.

use std::time::Duration;

use super::refusal::Refusal;
use super::{Loader, Method};
use crate::error::{Code, Error};
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The longest delay after a refusal that doesn't count towards a lockout, in seconds.
const MAX_UNCOUNTED_DELAY_SECONDS: u64 = 30;

/// How long requests may send an inline credential concurrently after the server has accepted it. After this period, a
/// single request must test the credential again while the others wait.
const INLINE_TRUST_PERIOD: Duration = Duration::from_secs(5);

/// The result of a login attempt.
pub(crate) enum LoginOutcome {
    Accepted,
    Refused(Refusal),
    /// The login was sent but got no response, so the server may have counted it as a failure.
    Lost,
    /// The credential wasn't checked, as in an outage.
    Unchecked,
}

/// A login attempt in flight. `LoginBackoff::begin` returns it, and `LoginBackoff::finish` takes it back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// The value of `next_attempt` before `begin` advanced it, so that `finish` can restore it. `None` unless the
    /// attempt follows a refusal.
    due: Option<Duration>,
    /// Whether `begin` has already counted the attempt as a failure.
    is_counted: bool,
}

#[derive(Debug, Default)]
pub(crate) struct LoginBackoff {
    /// Whether the auth method is known to have a lockout.
    has_lockout: bool,
    /// The last refusal, until a login succeeds or the credential changes.
    refusal: Option<Refusal>,
    /// The number of failed logins that the server has counted towards a lockout, or may have counted.
    counted_failures: u32,
    /// The number of refusals that don't count towards a lockout. Refusals of concurrent attempts count as one.
    uncounted_refusals: u32,
    /// When the next attempt may be sent.
    next_attempt: Duration,
    /// Until this time, requests may send an inline credential concurrently, without one of them testing it first.
    trusted_until: Duration,
    /// The hash of the secret that was last loaded from a file or function, to detect when it changes.
    loaded_hash: u64,
    /// Whether a changed secret has already reset the backoff since the last successful login.
    was_reset: bool,
}

impl LoginBackoff {
    pub fn new(method: &Method) -> Self {
        Self { has_lockout: matches!(method, Method::AppRole { .. } | Method::Password { .. }), ..Self::default() }
    }

    /// Returns `true` if the backoff would end if `loader` returned a different secret than last time.
    pub fn resets_on_change(&self, loader: &Loader) -> bool {
        // A changed file usually means that the credential was fixed, so always try the new value.
        if matches!(loader, Loader::File(_)) {
            return true;
        }
        // A function may return a new JWT, secret ID or one-time code on every call. Resetting the backoff for each new
        // value would cause a lockout. So allow only one reset, and only after a refusal that counts towards a lockout,
        // because only such refusals cause long delays.
        self.risks_lockout() && !self.was_reset
    }

    /// Records the secret that `loader` returned. If it differs from the previous one, that may end the backoff.
    pub fn record_loaded_secret(&mut self, loader: &Loader, value: &str) {
        let hash = fnv1a(FNV_OFFSET_BASIS, value.as_bytes());
        let has_changed = hash != self.loaded_hash;
        self.loaded_hash = hash;
        if has_changed && self.resets_on_change(loader) {
            // Keep `counted_failures`: the server doesn't reset its counter either, so another wrong value still counts
            // towards the lockout.
            self.refusal = None;
            self.uncounted_refusals = 0;
            self.was_reset = true;
        }
    }

    /// Returns `true` if one inline request must test the credential before others send it.
    pub fn needs_trial(&self, now: Duration) -> bool {
        self.refusal.is_some() || (self.has_lockout && now >= self.trusted_until)
    }

    /// Returns `true` if another attempt would bring a lockout closer.
    pub fn risks_lockout(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.is_counted)
    }

    /// Returns `true` if the credential was refused and must not be tried on another node, because a second refusal
    /// might count towards a lockout.
    pub fn forbids_failover(&self) -> bool {
        self.has_lockout && self.refusal.is_some()
    }

    /// Returns the last refusal, while its delay lasts.
    fn active_refusal(&self, now: Duration) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|_| now < self.next_attempt)
    }

    /// Returns the error of the last refusal if it is too early for another attempt.
    pub fn blocking_error(&self, now: Duration) -> Option<Error> {
        self.active_refusal(now).map(|refusal| refusal.error.clone())
    }

    /// Records that an attempt is being sent.
    pub fn begin(&mut self, now: Duration) -> Attempt {
        let attempt =
            Attempt { due: self.refusal.as_ref().map(|_| self.next_attempt), is_counted: self.risks_lockout() };
        // Assume that the attempt fails, and schedule the next one now. This can't wait for `finish`, which never runs
        // if the call is cancelled.
        self.counted_failures = self.counted_failures.saturating_add(attempt.is_counted.into());
        self.schedule_next_attempt(now);
        attempt
    }

    /// Records the result of an attempt. `lost` is the number of earlier attempts of the same call that got no response
    /// and aren't counted yet. Returns the new value of `lost`.
    pub fn finish(&mut self, now: Duration, attempt: Attempt, result: LoginOutcome, lost: u32) -> u32 {
        // The server may have counted a lost attempt, so keep the failure that `begin` counted in advance.
        if attempt.is_counted && matches!(result, LoginOutcome::Lost) {
            return lost;
        }
        // Undo the failure that `begin` assumed, now that the result is known.
        self.counted_failures = self.counted_failures.saturating_sub(attempt.is_counted.into());
        self.next_attempt = attempt.due.unwrap_or(self.next_attempt);

        // An attempt is outdated if it was sent before the server began to refuse the credential. Its response says
        // nothing about whether the credential works now.
        let is_newest = attempt.due.is_some() || self.refusal.is_none();
        match result {
            LoginOutcome::Accepted if is_newest => {
                self.refusal = None;
                self.counted_failures = 0;
                self.uncounted_refusals = 0;
                self.was_reset = false;
                self.trusted_until = now.saturating_add(INLINE_TRUST_PERIOD);
                lost
            }
            // The server counts every wrong password, so record a counted refusal even if its attempt is outdated.
            LoginOutcome::Refused(refusal) if is_newest || refusal.is_counted => {
                if refusal.is_counted {
                    // The lost attempts sent the same wrong credential, so the server may have counted them too.
                    self.counted_failures = self.counted_failures.saturating_add(lost + 1);
                    // A counted refusal proves that the auth method has a lockout. If the application's function builds
                    // the login, the client has no other way to know that.
                    self.has_lockout = true;
                } else {
                    self.uncounted_refusals = self.uncounted_refusals.saturating_add(1);
                }
                self.refusal = Some(refusal);
                self.schedule_next_attempt(now);
                0
            }
            LoginOutcome::Lost => lost + 1,
            LoginOutcome::Accepted | LoginOutcome::Refused(_) | LoginOutcome::Unchecked => lost,
        }
    }

    /// Sets the time of the next attempt from the failures so far.
    fn schedule_next_attempt(&mut self, now: Duration) {
        let delay = if self.risks_lockout() {
            Duration::from_secs(match self.counted_failures {
                // Retry soon after the first failure: a standby may have rejected a secret ID that it didn't know yet.
                1 => 2,
                2 => 118,
                // Wait longer than the 15 minutes after which OpenBao resets its counter and ends a lockout.
                _ => 16 * 60,
            })
        } else {
            uncounted_delay(self.uncounted_refusals)
        };
        self.next_attempt = now.saturating_add(delay);
    }

    /// Makes logins fail with `error` until `time`, although the server accepts the credential.
    pub fn pause_until(&mut self, time: Duration, error: Error) {
        // Keep the delay of a refused login, which may be preventing a lockout.
        if self.refusal.is_none() {
            self.refusal = Some(Refusal { error, is_counted: false, is_forbidden: false });
            self.next_attempt = time;
        }
    }

    /// Adds to a login error how long the client waits before its next attempt, and whether a lockout is involved.
    pub fn explain(&self, now: Duration, error: Error) -> Error {
        let Some(refusal) = self.active_refusal(now).filter(|_| error.code() == Code::AuthenticationFailed) else {
            return error;
        };
        let wait = self.next_attempt.saturating_sub(now);
        // Round up, so that a caller that waits this long doesn't come too early.
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        let purpose = if refusal.is_counted { ", to avoid a lockout" } else { "" };
        let error = error.with_next_login(format!("the next login attempt is in {seconds} s{purpose}"));
        let error = error.with_retry_after(Some(wait));
        if !self.has_lockout || !refusal.is_forbidden || refusal.is_counted {
            return error;
        }
        let reason = error.reason().unwrap_or_default();
        let reason = format!("{reason}; this may be a lockout after failed logins by any client: see sys/locked-users");
        error.because(reason)
    }
}

/// Returns the delay after `refusals` that don't count towards a lockout: 1 s after the first, and then doubling.
pub(crate) fn uncounted_delay(refusals: u32) -> Duration {
    let exponential = (1 << refusals.min(6)) / 2;
    Duration::from_secs(MAX_UNCOUNTED_DELAY_SECONDS.min(exponential))
}
