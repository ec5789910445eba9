//! The backoff for rejected logins, which all of a client's calls and background tasks share.
//!
//! After five failed logins with AppRole, userpass or LDAP, OpenBao locks the user or the whole role, for all clients.
//! Its counter resets after a success, or after 15 minutes without an attempt.

use std::time::Duration;

use crate::config::{Credential, Method};
use crate::error::{Code, Error};
use crate::hash::{EMPTY, fnv1a};

/// The longest delay for an auth method without a lockout, in seconds.
const MAX_SHORT_DELAY: u64 = 30;

/// How long an accepted inline credential is sent with concurrent requests before one request must test it again.
const TRUST: Duration = Duration::from_secs(5);

/// What became of an attempt to log in.
pub(crate) enum Outcome {
    Accepted,
    /// The server rejected the credential with this error. `is_forbidden` is set for status 403, which a lockout causes.
    Rejected {
        error: Error,
        is_forbidden: bool,
    },
    /// It was sent but got no response, so the server may have counted it as a failed login.
    Lost,
    /// The credential wasn't checked, as in an outage.
    Unchecked,
}

#[derive(Debug)]
struct Rejection {
    reason: String,
    is_forbidden: bool,
    /// The attempts that the server has counted, or may have.
    attempts: u32,
    /// When the next attempt may be sent.
    until: Duration,
}

/// An attempt in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// When it became due, if it follows a rejection. It is then counted in advance, because its call may be cancelled.
    due: Option<Duration>,
}

#[derive(Debug)]
pub(crate) struct LoginBackoff {
    /// Whether the auth method has a lockout.
    can_lock: bool,
    rejection: Option<Rejection>,
    trusted_until: Duration,
    /// The hash of the credential that was last loaded from a file.
    loaded: u64,
    /// Whether a login function has ended a backoff with a new credential since the last successful login.
    was_replaced: bool,
}

impl LoginBackoff {
    pub fn new(credential: Option<&Credential>) -> Self {
        let can_lock = credential.is_some_and(can_lock);
        Self { can_lock, rejection: None, trusted_until: Duration::ZERO, loaded: 0, was_replaced: false }
    }

    /// Ends the backoff if a file now holds a different credential.
    pub fn loaded(&mut self, credential: &str) {
        let hash = fnv1a(EMPTY, credential.as_bytes());
        if std::mem::replace(&mut self.loaded, hash) != hash {
            self.rejection = None;
        }
    }

    /// Like [`Self::loaded`] if the credential can cause a lockout. Any other computed credential, such as a signature,
    /// differs each time, so that says nothing about the next login.
    ///
    /// A function may also return a new secret ID or one-time code each time, so it can end the backoff only once.
    pub fn computed(&mut self, method: &Method, credential: &str) {
        self.can_lock = method.can_lock(credential);
        if self.can_lock && !self.was_replaced {
            let was_rejected = self.rejection.is_some();
            self.loaded(credential);
            self.was_replaced = matches!(method, Method::Request(_)) && was_rejected && self.rejection.is_none();
        }
    }

    /// Returns `true` if a different computed credential would end the backoff.
    pub fn awaits_replacement(&self) -> bool {
        self.risks_lockout() && !self.was_replaced
    }

    /// Returns `true` if one inline request must test the credential before others send it.
    pub fn needs_trial(&self, now: Duration) -> bool {
        self.rejection.is_some() || (self.can_lock && now >= self.trusted_until)
    }

    /// Returns `true` if another attempt would bring a lockout closer.
    pub fn risks_lockout(&self) -> bool {
        self.can_lock && self.rejection.is_some()
    }

    fn pending(&self, now: Duration) -> Option<&Rejection> {
        self.rejection.as_ref().filter(|rejection| now < rejection.until)
    }

    /// Returns the last rejection if it is too early for another attempt.
    pub fn blocks(&self, now: Duration) -> Option<Error> {
        self.pending(now).map(|rejection| Error::new(Code::AuthenticationFailed).because(rejection.reason.clone()))
    }

    /// Records that an attempt is being sent.
    pub fn begin(&mut self, now: Duration) -> Attempt {
        let due = self.rejection.as_ref().map(|rejection| rejection.until);
        self.count(now, 1);
        Attempt { due }
    }

    /// Records the outcome of an attempt, which followed `lost` uncounted attempts of the same call. Returns the new
    /// value of `lost`.
    pub fn finish(&mut self, now: Duration, attempt: Attempt, outcome: Outcome, lost: u32) -> u32 {
        let is_counted = attempt.due.is_some();
        match outcome {
            // A success that was sent before the last rejection says nothing about the credential now.
            Outcome::Accepted if is_counted || self.rejection.is_none() => {
                (self.rejection, self.trusted_until) = (None, now.saturating_add(TRUST));
                self.was_replaced = false;
            }
            Outcome::Rejected { error, is_forbidden } => {
                let before = self.rejection.take().map_or(0, |rejection| rejection.attempts);
                // Without a lockout, concurrent rejections count as one.
                let attempts =
                    if self.can_lock { before.saturating_add(lost + u32::from(!is_counted)) } else { before };
                let reason = error.reason().unwrap_or_default().to_owned();
                self.rejection = Some(Rejection { reason, is_forbidden, attempts: attempts.max(1), until: now });
                self.count(now, 0);
                return 0;
            }
            Outcome::Lost if self.can_lock => return lost + u32::from(!is_counted),
            _ => {
                if let (Some(rejection), Some(due)) = (&mut self.rejection, attempt.due) {
                    (rejection.attempts, rejection.until) = (rejection.attempts.saturating_sub(1), due);
                }
            }
        }
        lost
    }

    /// Adds `more` attempts with a rejected credential, and schedules the next one.
    fn count(&mut self, now: Duration, more: u32) {
        let Some(rejection) = &mut self.rejection else { return };
        rejection.attempts = rejection.attempts.saturating_add(more);
        let seconds = match rejection.attempts {
            attempts if !self.can_lock => MAX_SHORT_DELAY.min((1 << attempts.min(6)) / 2),
            // A standby may have rejected a credential that it didn't know yet.
            1 => 2,
            2 => 118,
            // Long enough for OpenBao to reset its counter, and for a lockout to end.
            _ => 16 * 60,
        };
        rejection.until = now.saturating_add(Duration::from_secs(seconds));
    }

    /// Adds the time of the next attempt to a login error, and the lockout if the auth method has one.
    pub fn explain(&self, now: Duration, error: Error) -> Error {
        let Some(rejection) = self.pending(now).filter(|_| error.code() == Code::AuthenticationFailed) else {
            return error;
        };
        let wait = rejection.until.saturating_sub(now);
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        let lockout = match (self.can_lock, rejection.is_forbidden) {
            (false, _) => "",
            (true, false) => ", to avoid a lockout",
            (true, true) => "; this may be a lockout after failed logins by any client: see sys/locked-users",
        };
        let reason = error.reason().unwrap_or_default();
        let reason = format!("{reason}; the next login attempt is in {seconds} s{lockout}");
        error.because(reason).after(Some(wait))
    }
}

/// Returns `true` if failed logins with `credential` cause a lockout. LDAP uses `UserPass` at another mount.
fn can_lock(credential: &Credential) -> bool {
    match credential {
        Credential::Inline(inner, _) => can_lock(inner),
        Credential::AppRole { .. }
        | Credential::AppRoleId { .. }
        | Credential::WrappedAppRole { .. }
        | Credential::UserPass { .. } => true,
        _ => false,
    }
}
