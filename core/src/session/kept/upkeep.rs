//! The state machine that keeps one credential valid. It performs no I/O: [`Upkeep::next_step`] hands out one job at a
//! time, and [`Upkeep::finish`] takes its outcome.
//!
//! ```text
//! no value ──Fetch──► valid ──a third of the TTL is left──► Renew ──extended by half the TTL or more──► valid
//!    ▲                  │ ▲                                   │
//!    └─expired, revoked─┘ └──────────────Fetch◄───────────────┘ otherwise; the old lease is left to expire
//! ```
//!
//! A lease expires with the token that created it. Reported lease durations are already capped accordingly, so this
//! module needn't track the token.

mod held;
mod jobs;
mod results;

use std::sync::Arc;
use std::time::Duration;

use self::held::HeldValue;
pub(crate) use self::jobs::JobLimits;
use super::orphans::OrphanBudget;
use super::value::{ChangeReason, KeptValue};
use super::watchdog::Stall;
use crate::error::{Code, Error, Result};
use crate::expiry::Expiry;
use crate::host::Now;
use crate::rules::{Rule, Rules};
use crate::secret::SecretValue;
use crate::session::token_bucket::TokenBucket;

/// How long a job may overrun its deadline before another task takes it over, and how late it may start before it
/// counts as overdue.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The shortest TTL with which a credential is usable. Also the shortest time limit for a renewal request.
const MIN_TTL: Duration = Duration::from_secs(2);

/// The maximum number of replaced leases that are remembered, to be revoked on close. They are limited by count and not
/// dropped by expiry time, because renewing their parent token may extend them.
const MAX_RETIRED_LEASES: usize = 16;

/// After this many consecutive transient failures, a waiting caller gets the error instead of waiting for another
/// attempt.
const MAX_FAILURES_WHILE_WAITING: u32 = 3;

/// Limits how often the application can request a replacement, because each one creates a credential. It allows at most
/// 293 in a day.
const REPLACEMENT_BUDGET: TokenBucket = TokenBucket::new(5, Duration::from_secs(300));

/// The work that a credential needs next.
#[derive(Clone, Debug)]
pub(crate) enum Job {
    /// Create or read a value.
    Fetch,
    /// Renew this lease.
    Renew(String),
    /// Revoke these leases, because the last handle was closed.
    Revoke(Vec<String>),
}

/// The result of a successful job.
pub(crate) enum JobResult {
    /// A new credential that is valid for `ttl`.
    Created {
        value: SecretValue,
        ttl: Duration,
        lease: Option<Lease>,
    },
    /// A stored value, which is valid for `ttl` and should be read again after `interval`.
    Read {
        value: SecretValue,
        ttl: Duration,
        interval: Duration,
    },
    Renewed {
        ttl: Duration,
        is_renewable: bool,
    },
    Revoked,
}

#[derive(Debug)]
pub(crate) struct Lease {
    pub id: String,
    pub is_renewable: bool,
}

/// What a task must do next.
pub(crate) enum Step {
    /// Run the job by the deadline, and pass its number to [`Upkeep::finish`].
    Run { job: Job, number: u64, deadline: Duration },
    /// Wait until this time, or until the state changes.
    WaitUntil(Duration),
}

#[derive(Debug)]
struct Attempt {
    job: Job,
    started: Now,
    /// When another task may take the job over. This is needed on Cloudflare Workers, where a task can be stopped
    /// without being dropped, and so never releases its job. The background task [postpones](Upkeep::supervise) it.
    takeover_at: Duration,
    /// Whether a call of `keep` has already waited for this job in vain.
    is_slow: bool,
}

#[derive(Debug)]
struct Failure {
    error: Error,
    at: Duration,
    /// The number of consecutive failures.
    count: u32,
}

#[derive(Debug)]
pub(crate) struct Upkeep {
    /// The URI, for errors.
    name: String,
    /// Whether each fetch creates a credential, rather than reading one.
    creates_credentials: bool,
    rules: Rules,
    held: Option<HeldValue>,
    /// The generation of the latest value, which is the number of values so far.
    generation: u64,
    /// Why the next job must fetch a new value instead of renewing the current one. `None` if nothing forces a fetch.
    fetch_reason: Option<ChangeReason>,
    /// The IDs of replaced leases, newest first. Open database connections may still use their credentials, so they are
    /// revoked only on close.
    retired_leases: Vec<String>,
    /// The job in flight.
    attempt: Option<Attempt>,
    /// The number of jobs started, which identifies the latest.
    attempts: u64,
    /// The earliest time for the next fetch or renewal.
    not_before: Duration,
    /// The earliest time to read a stored value again.
    next_read: Expiry,
    failure: Option<Failure>,
    orphans: OrphanBudget,
    replacement_budget: TokenBucket,
    is_closed: bool,
    /// Set when waiting tasks must check the state again.
    pub has_changed: bool,
}

impl Upkeep {
    pub fn new(name: String, creates_credentials: bool, rules: Rules, orphans: OrphanBudget) -> Self {
        Self {
            name,
            creates_credentials,
            rules,
            held: None,
            generation: 0,
            fetch_reason: Some(ChangeReason::Initial),
            retired_leases: Vec::new(),
            attempt: None,
            attempts: 0,
            not_before: Duration::ZERO,
            next_read: Expiry::default(),
            failure: None,
            orphans,
            replacement_budget: REPLACEMENT_BUDGET,
            is_closed: false,
            has_changed: false,
        }
    }

    /// Returns the current value, unless it has expired or is about to.
    fn valid_value(&self, now: Now) -> Option<&HeldValue> {
        self.held
            .as_ref()
            .filter(|held| !held.use_until.has_passed(now) || !self.rules.is_active(Rule::ExpiryIsChecked))
    }

    /// Returns how long the value remains usable. `None` before the first value, and if it doesn't expire.
    pub fn ttl(&self, now: Now) -> Option<Duration> {
        match &self.held {
            Some(held) => (held.expires_at != Expiry::NEVER).then(|| held.use_until.remaining(now)),
            None => (self.generation > 0).then_some(Duration::ZERO),
        }
    }

    /// Returns the value if it is valid, or else an error that says why there is none. `stall` is set if the background
    /// task has stopped doing its work.
    pub fn current(&self, now: Now, stall: Option<Stall>) -> Result<Arc<KeptValue>> {
        let stalled = |stall: Stall| Err(stall.error().about(self.name.clone()));
        let Some(held) = self.valid_value(now) else {
            let has_failed_permanently = self.failure.as_ref().is_some_and(|failure| !is_transient(&failure.error));
            // Report a permanent error in preference to a stalled background task. Connection pools treat a stall as
            // temporary and keep their last password, which would hide a deletion or a denial.
            let is_final = self.is_closed || has_failed_permanently;
            return match stall {
                Some(stall) if !is_final => stalled(stall),
                _ => Err(self.unavailable_error()),
            };
        };
        let never_expires = held.expires_at == Expiry::NEVER;
        match stall {
            // A KVv2 secret never expires. With no background task to read it again, an outdated value would be served
            // forever, so fail instead.
            Some(stall @ (Stall::Idle | Stall::Stopped)) if never_expires => stalled(stall),
            _ => Ok(held.value.clone()),
        }
    }

    /// Returns `true` if a job has been due for at least [`GRACE_PERIOD`], and no task has started it.
    pub fn is_overdue(&self, now: Now) -> bool {
        !self.is_closed && now.monotonic.saturating_sub(GRACE_PERIOD) >= self.next_start(now)
    }

    /// Returns the error that explains why there is no valid value.
    fn unavailable_error(&self) -> Error {
        if self.is_closed {
            return self.client_closed_error();
        }
        let expired = || Error::new(Code::CredentialExpired).about(self.name.clone());
        match &self.failure {
            Some(Failure { error, .. }) if is_transient(error) => {
                expired().because(format!("the last attempt to replace it failed with {}", error.code()))
            }
            Some(Failure { error, .. }) => error.clone(),
            None => expired().because("its replacement hasn't arrived yet"),
        }
    }

    pub fn client_closed_error(&self) -> Error {
        Error::new(Code::ClientClosed)
            .about(self.name.clone())
            .because("the handle or its client was closed")
            .with_advice("call keep again, on a client that is open")
    }

    /// Returns a valid value with a later generation than `seen`, an error if closed, or `None` to keep waiting.
    pub fn newer_than(&self, seen: u64, now: Now) -> Option<Result<Arc<KeptValue>>> {
        if self.is_closed {
            return Some(Err(self.client_closed_error()));
        }
        self.valid_value(now).filter(|held| held.value.generation > seen).map(|held| Ok(held.value.clone()))
    }

    /// Returns a valid value, an error if the caller should stop waiting, or `None` to keep waiting. The caller began
    /// to wait at `since`.
    pub fn any_value(&self, since: Duration, now: Now) -> Option<Result<Arc<KeptValue>>> {
        self.newer_than(0, now).or_else(|| self.error_for_waiter(since, now))
    }

    /// Like [`Self::any_value`], but for an application that reported at `since` that its credential was rejected, for
    /// example by the database. Schedules a replacement, unless the current value is too new to be the rejected one.
    pub fn request_replacement(&mut self, since: Duration, now: Now) -> Option<Result<Arc<KeptValue>>> {
        // If a job needs a control group's approval, further jobs are paused for up to an hour. The control group may
        // have been removed in the meantime, so the application's report ends the pause, within the rate limit.
        let was_paused = self.pending_approval_failure(now).is_some_and(|failure| failure.at < since);
        if was_paused {
            let is_allowed = self.replacement_budget.take(now.monotonic).is_ok();
            if is_allowed {
                self.not_before = now.monotonic;
                self.has_changed = true;
            }
        }

        // Many connections may report the same rejected password. Ignore the reports that are about an earlier value,
        // or they would replace the new password too.
        let holds_rejected_value = self.valid_value(now).is_some_and(|held| since > held.fresh_until);
        if !holds_rejected_value {
            return self.any_value(since, now);
        }

        if self.fetch_reason.is_none() {
            // Rate-limit replacements. Otherwise an application whose database logins always fail would create
            // credentials endlessly.
            let allowance = if self.creates_credentials { self.replacement_budget.take(now.monotonic) } else { Ok(()) };
            if let Err(wait) = allowance {
                let error = Error::new(Code::RateLimited).about(self.name.clone()).with_retry_after(Some(wait));
                return Some(Err(error.because("refresh has already replaced several credentials in a row")));
            }
            self.fetch_reason = Some(ChangeReason::Rejected);
            self.has_changed = true;
        }
        self.error_for_waiter(since, now)
    }

    /// Returns the last failure if it was a demand for approval, and jobs are still paused because of it.
    fn pending_approval_failure(&self, now: Now) -> Option<&Failure> {
        self.failure
            .as_ref()
            .filter(|failure| failure.error.code() == Code::ApprovalRequired && now.monotonic < self.not_before)
    }

    /// Returns the error that ends the wait of a caller that began to wait at `since`, or `None` to keep waiting.
    fn error_for_waiter<T>(&self, since: Duration, now: Now) -> Option<Result<T>> {
        let is_final =
            |failure: &&Failure| !is_transient(&failure.error) || failure.count >= MAX_FAILURES_WHILE_WAITING;
        // A failure from before the wait doesn't count, because its cause may have been fixed since.
        let failure = self.failure.as_ref().filter(|failure| failure.at >= since).filter(is_final);
        failure.or(self.pending_approval_failure(now)).map(|failure| Err(failure.error.clone()))
    }

    /// Returns the error for a caller whose deadline has passed.
    pub fn wait_timeout_error(&self) -> Error {
        let timeout = || Error::new(Code::DeadlineExceeded).about(self.name.clone());
        self.failure.as_ref().map_or_else(timeout, |failure| failure.error.clone())
    }

    /// Returns when the next job is due.
    fn next_job_due(&self, now: Now) -> Duration {
        if self.is_closed {
            // The only job after closing is to revoke the leases, which is due immediately.
            return if self.retired_leases.is_empty() { Duration::MAX } else { Duration::ZERO };
        }
        let earliest = self.not_before.max(self.next_read.to_monotonic(now));
        match &self.held {
            Some(held) if self.fetch_reason.is_none() => held.due.to_monotonic(now).max(earliest),
            _ => earliest,
        }
    }

    /// Returns when the next job is due, and no other job is running.
    fn next_start(&self, now: Now) -> Duration {
        let idle_from = self.attempt.as_ref().map_or(Duration::ZERO, |attempt| attempt.takeover_at);
        self.next_job_due(now).max(idle_from)
    }

    /// Returns the job in flight, unless it has overrun its deadline so far that another task may take over.
    fn running_attempt(&self, now: Now) -> Option<&Attempt> {
        self.attempt.as_ref().filter(|attempt| now.monotonic < attempt.takeover_at)
    }

    /// Returns `true` if a job is due and no task has started it.
    pub fn has_work(&self, now: Now) -> bool {
        now.monotonic >= self.next_start(now)
    }

    /// Returns `true` if the value is valid, but a job that is due or running will soon renew or replace it.
    pub fn expects_update(&self, now: Now) -> bool {
        let is_running = self.running_attempt(now).is_some_and(|attempt| !attempt.is_slow);
        self.valid_value(now).is_some() && (is_running || self.has_work(now))
    }

    /// Records that the running job didn't finish while a caller waited for it. Later callers don't wait for that job,
    /// so an outage delays a busy application that calls `keep` in each request only once per attempt.
    pub fn mark_job_slow(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.is_slow = true;
        }
    }

    /// Returns `true` once the credential is closed and no lease is left to revoke.
    pub fn is_finished(&self, now: Now) -> bool {
        self.is_closed && self.retired_leases.is_empty() && self.running_attempt(now).is_none()
    }

    /// Returns `true` if a known lease isn't revoked yet.
    pub fn has_unrevoked(&self) -> bool {
        !self.retired_leases.is_empty()
            || self.attempt.as_ref().is_some_and(|attempt| matches!(attempt.job, Job::Revoke(_)))
    }

    /// Drops the current value, and remembers its lease.
    fn retire_value(&mut self) {
        let lease = self.held.take().and_then(|held| held.lease);
        self.retire_lease(lease);
    }

    /// Records a lease that is no longer in use, so that closing revokes it.
    fn retire_lease(&mut self, lease: Option<Lease>) {
        if let Some(lease) = lease {
            self.retired_leases.insert(0, lease.id);
            self.retired_leases.truncate(MAX_RETIRED_LEASES);
        }
    }

    /// Drops the value and schedules the revocation of all leases.
    pub fn close(&mut self) {
        self.retire_value();
        self.is_closed = true;
        self.has_changed = true;
    }

    /// Like [`Self::close`], but leaves the leases to expire, because the client has no token any more. Returns `true`
    /// if there were any.
    pub fn close_without_revoking(&mut self) -> bool {
        self.close();
        let unrevoked = std::mem::take(&mut self.retired_leases);
        !unrevoked.is_empty()
    }
}

/// Returns `true` if the same job may succeed later.
fn is_transient(error: &Error) -> bool {
    error.is_retryable() || error.code() == Code::Indeterminate
}

/// Returns a duration between zero and `max`, in proportion to the random byte `jitter`.
fn scale_by_jitter(max: Duration, jitter: u8) -> Duration {
    max / 256 * u32::from(jitter)
}
