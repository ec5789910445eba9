//! Applies the result of a job: stores the new value or lifetime, or backs off after a failure.

use std::time::Duration;

use super::held::{HeldValue, expiry_margin};
use super::{Attempt, Failure, Job, JobResult, Lease, MIN_TTL, Upkeep, is_transient, scale_by_jitter};
use crate::error::{Code, Error, Family, Result};
use crate::expiry::Expiry;
use crate::host::Now;
use crate::secret::SecretValue;
use crate::session::kept::{ChangeReason, KeptValue};

/// The minimum age at which a credential is replaced because the application reports a rejection.
const MIN_AGE_TO_REPLACE: Duration = Duration::from_secs(1);

const MIN_READ_INTERVAL: Duration = Duration::from_secs(1);

/// The bounds of the delay after a failed job, which doubles with each failure.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// The delay after a job that needs an approval. It is long because each attempt files another request for approval.
const APPROVAL_RETRY_DELAY: Duration = Duration::from_secs(3600);

impl Upkeep {
    /// Records the result of a job. `jitter` is random. Returns an error if the host should be warned of it.
    pub fn finish(&mut self, number: u64, result: Result<JobResult>, now: Now, jitter: u8) -> Option<Error> {
        self.has_changed = true;
        let attempt = self.take_attempt(number);
        let Some(Attempt { job, started, takeover_at, .. }) = attempt else {
            // This job's task was suspended, and another task took over. Discard the late result, but keep its lease
            // for revocation.
            if let Ok(JobResult::Created { lease, .. }) = result {
                self.retire_lease(lease);
            }
            return None;
        };

        // A job overruns its deadline if the process is frozen or blocked. Its result describes the server before
        // that, so it must not delay the next job, or fail a caller who came afterwards.
        let was_frozen = now.monotonic >= takeover_at;
        let ended = if was_frozen { started } else { started.advanced_to(now.monotonic) };

        let result = result.and_then(|result| self.apply(result, started, ended, now, jitter));
        // The server may have created a credential that nobody uses: its response was lost, or it expired on arrival.
        let may_be_orphan =
            result.as_ref().is_err_and(|error| matches!(error.code(), Code::Indeterminate | Code::CredentialExpired));
        if matches!(job, Job::Fetch) && !may_be_orphan {
            self.orphans.bucket().put_back();
        }
        // If the last handle was closed during a fetch, the new lease must be revoked too.
        if self.is_closed {
            self.retire_value();
        }

        match (result, job) {
            (Ok(()), _) => {
                self.failure = None;
                if let Some(held) = &mut self.held {
                    held.publish_expiry(now);
                }
                None
            }
            // The server no longer knows the lease, so the credential must not be handed out.
            (Err(error), Job::Renew(_)) if error.code() == Code::NotFound => {
                let has_expired = self.held.as_ref().is_some_and(|held| held.expires_at.has_passed(now));
                self.retire_value();
                self.fetch_reason = Some(if has_expired { ChangeReason::Expiring } else { ChangeReason::Revoked });
                None
            }
            (Err(error), Job::Renew(_)) if !is_transient(&error) => {
                self.schedule_replacement();
                // If the token may not renew leases, every credential is replaced instead of renewed. The application
                // keeps working, so warn only for the first credential.
                let should_warn = error.code() == Code::PermissionDenied && self.generation == 1;
                should_warn.then_some(error)
            }
            (Err(error), _) => {
                if matches!(error.code(), Code::DeadlineExceeded | Code::Indeterminate) {
                    self.postpone_after_silence(started, ended);
                }
                self.record_failure(error, ended, jitter)
            }
        }
    }

    /// Postpones the next job for as long as this one has waited in vain, because the server may still have to execute
    /// it. That moves the due time and not `not_before`, so that the application can still ask for a replacement.
    fn postpone_after_silence(&mut self, started: Now, ended: Now) {
        let Some(held) = &mut self.held else { return };
        let waited = ended.monotonic.saturating_sub(started.monotonic);
        held.due = Expiry::after(ended, waited.min(held.use_until.remaining(ended) / 4));
    }

    /// Applies the result of a successful job. Fails if it created a credential that is too short-lived to use.
    fn apply(&mut self, result: JobResult, started: Now, ended: Now, now: Now, jitter: u8) -> Result<()> {
        match result {
            JobResult::Created { value, ttl, lease } => {
                let usable_time = ttl.saturating_sub(expiry_margin(ttl));
                let has_expired_in_transit = now.since(started) >= usable_time;
                // A credential that expires on arrival would be replaced in a tight loop. Fail, so that the upkeep
                // backs off.
                if ttl < MIN_TTL || has_expired_in_transit {
                    self.retire_lease(lease);
                    let reason = "the new credential expires immediately: check the TTLs of the role and the token, \
                                  and the clock";
                    return Err(Error::new(Code::CredentialExpired).about(self.name.clone()).because(reason));
                }
                // Database logins with the previous credential may still be in flight. Ignore reported rejections for a
                // moment, so that they don't replace the new credential.
                let fresh_until = now.monotonic.saturating_add(MIN_AGE_TO_REPLACE);
                let held = self.replace_value(value, ChangeReason::Expiring, fresh_until, lease);
                held.apply_ttl(ttl, started, jitter);
            }
            JobResult::Read { value, ttl, interval } => {
                // An unchanged value keeps its generation, so that the application isn't notified of a change.
                let unchanged = self.held.take_if(|held| held.value.value == value);
                let held = match unchanged {
                    Some(held) => self.held.insert(HeldValue { fresh_until: started.monotonic, ..held }),
                    None => self.replace_value(value, ChangeReason::Updated, started.monotonic, None),
                };
                held.expires_at = Expiry::after(started, ttl);
                held.use_until = held.expires_at;
                held.due = Expiry::after(ended, interval - scale_by_jitter(interval / 8, jitter));
                self.fetch_reason = None;
                // Read at most once a second. A static role reports a TTL of 0 until it is rotated, which would cause a
                // busy loop.
                self.next_read = Expiry::after(started, MIN_READ_INTERVAL);
            }
            JobResult::Renewed { ttl, is_renewable } => self.apply_renewal(ttl, is_renewable, started, jitter),
            JobResult::Revoked => {}
        }
        Ok(())
    }

    fn apply_renewal(&mut self, ttl: Duration, is_renewable: bool, started: Now, jitter: u8) {
        let Some(held) = &mut self.held else { return };
        if let Some(lease) = &mut held.lease {
            lease.is_renewable = is_renewable;
        }
        // A TTL of 0 means unknown, not expired: a Secrets API reports it for a lease that another instance created.
        if !ttl.is_zero() {
            held.apply_ttl(ttl, started, jitter);
        }
        // Replace a lease that is close to its `max_ttl`. The only sign of that is a shortened TTL: the server doesn't
        // report `max_ttl`, and still marks the lease as renewable.
        let is_near_max_ttl = ttl < (held.ttl / 2).max(MIN_TTL);
        if is_near_max_ttl {
            self.schedule_replacement();
        }
    }

    /// Makes the next job fetch a new value instead of renewing the current one.
    fn schedule_replacement(&mut self) {
        self.fetch_reason.get_or_insert(ChangeReason::Expiring);
    }

    /// Makes `value` the current one, with the next generation. The reason for the change is `fetch_reason`, or
    /// `default_reason` if that is unset or doesn't apply.
    fn replace_value(
        &mut self,
        value: SecretValue,
        default_reason: ChangeReason,
        fresh_until: Duration,
        lease: Option<Lease>,
    ) -> &mut HeldValue {
        self.retire_value();
        self.generation += 1;
        let fetch_reason = self.fetch_reason.take();
        // `fetch_reason` explains a change only if the fetch created the value, or is the first. If a stored value
        // differs from the last read, it was updated on the server, whatever prompted the read.
        let reason = fetch_reason.filter(|reason| self.creates_credentials || *reason == ChangeReason::Initial);
        let value = KeptValue {
            value,
            generation: self.generation,
            reason: reason.unwrap_or(default_reason),
            expires_at: None,
        };
        self.held.insert(HeldValue::new(value, lease, fresh_until))
    }

    /// Records a failed job and delays the next one. Returns the error if the host should be warned of it.
    fn record_failure(&mut self, error: Error, ended: Now, jitter: u8) -> Option<Error> {
        // Fail closed: stop serving a stored value that was deleted, or that the client may no longer read.
        if !self.creates_credentials && invalidates_value(&error) {
            self.retire_value();
        }
        let count = self.failure.as_ref().map_or(0, |failure| failure.count).saturating_add(1);
        let delay = if error.code() == Code::ApprovalRequired {
            APPROVAL_RETRY_DELAY
        } else {
            let exponential = MIN_BACKOFF * (1 << count.min(8));
            let remaining = self.valid_value(ended).map_or(Duration::MAX, |held| held.use_until.remaining(ended));
            // Retry sooner as the value nears its expiry, so that it doesn't expire during a single long delay.
            exponential.min(remaining / 4).clamp(MIN_BACKOFF, MAX_BACKOFF)
        };
        self.not_before = ended.monotonic.saturating_add(delay - scale_by_jitter(delay / 2, jitter));
        self.failure = Some(Failure { error: error.clone(), at: ended.monotonic, count });

        // Warn once for a series of failures. Before the first value, the caller of `keep` gets the error instead.
        let should_warn = count == 1 && self.generation > 0 && !self.is_closed;
        should_warn.then_some(error)
    }
}

/// Returns `true` if the error is about the value or the permission to read it, rather than about reaching the server.
fn invalidates_value(error: &Error) -> bool {
    match error.code() {
        Code::LocalIo => false,
        code => code == Code::MountNotFound || matches!(code.family(), Family::Caller | Family::Policy),
    }
}
