//! The state machine that keeps one credential valid. It performs no I/O: [`Upkeep::next_step`] hands out one job at a
//! time, and [`Upkeep::finish`] takes its outcome.
//!
//! ```text
//! no value ──Fetch──► valid ──a third of the TTL is left──► Renew ──extended by half the TTL or more──► valid
//!    ▲                  │ ▲                                   │
//!    └─expired, revoked─┘ └──────────────Fetch◄───────────────┘ otherwise; the old lease is left to expire
//! ```
//!
//! Reported lease durations are already capped at the lifetime of their token, so the token needs no state here.

use std::sync::Arc;
use std::time::Duration;

use super::orphans::OrphanBudget;
use super::value::{ChangeReason, KeptValue};
use super::watchdog::Stall;
use crate::error::{Code, Error, Family, Result};
use crate::host::Now;
use crate::rules::{Rule, Rules};
use crate::secret::SecretValue;
use crate::session::token_bucket::TokenBucket;

const SECOND: Duration = Duration::from_secs(1);

/// The bounds of the time before expiry in which a value isn't handed out. OpenBao counts in whole seconds, so a
/// renewal whose response is lost may have moved the expiry up to a second earlier.
const EXPIRY_MARGIN: (Duration, Duration) = (SECOND, Duration::from_secs(30));

/// The shortest usable TTL, and the least time that a renewal gets.
const MIN_TTL: Duration = Duration::from_secs(2);

/// How many replaced leases are revoked on close. Their expiry is unknown, since renewing their token may extend them.
const MAX_RETIRED: usize = 16;

/// The bounds of the delay after a failed job, which doubles with each failure.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));

/// The delay after a job that needs an approval, since each attempt files another request.
const APPROVAL_PAUSE: Duration = Duration::from_secs(3600);

/// How many consecutive failures a caller waits for before it gets the error.
const MAX_AWAITED_FAILURES: u32 = 3;

/// Limits the replacements that the application requests: at most 293 in a day.
const REPLACEMENTS: TokenBucket = TokenBucket::new(5, Duration::from_secs(300));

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

/// The current value. All times are on the monotonic clock.
#[derive(Debug)]
struct Held {
    value: Arc<KeptValue>,
    lease: Option<Lease>,
    /// The longest TTL that it was granted.
    ttl: Duration,
    expires_at: Duration,
    use_until: Duration,
    /// When it must be renewed, replaced or read again.
    due: Duration,
    /// A rejection that is reported before this time was about an earlier value.
    fresh_until: Duration,
}

#[derive(Debug)]
struct Attempt {
    job: Job,
    started: Duration,
    /// When another task may take over. On Workers, a task can end without being dropped.
    until: Duration,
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
    creates: bool,
    rules: Rules,
    held: Option<Held>,
    generation: u64,
    /// Set if the value must be fetched rather than renewed.
    wanted: Option<ChangeReason>,
    /// The IDs of replaced leases, newest first. Open connections may still use them, so only closing revokes them.
    retired: Vec<String>,
    attempt: Option<Attempt>,
    attempts: u64,
    not_before: Duration,
    failure: Option<Failure>,
    orphans: OrphanBudget,
    replacements: TokenBucket,
    is_closed: bool,
    /// Set when waiting tasks must check the state again.
    pub has_changed: bool,
}

impl Upkeep {
    pub fn new(name: String, creates: bool, rules: Rules, orphans: OrphanBudget) -> Self {
        Self {
            name,
            creates,
            rules,
            held: None,
            generation: 0,
            wanted: Some(ChangeReason::Initial),
            retired: Vec::new(),
            attempt: None,
            attempts: 0,
            not_before: Duration::ZERO,
            failure: None,
            orphans,
            replacements: REPLACEMENTS,
            is_closed: false,
            has_changed: false,
        }
    }

    fn valid(&self, now: Duration) -> Option<&Held> {
        self.held.as_ref().filter(|held| now < held.use_until || !self.rules.is_active(Rule::ExpiryIsChecked))
    }

    /// Returns how long the value remains usable. `None` before the first value, and if it doesn't expire.
    pub fn ttl(&self, now: Duration) -> Option<Duration> {
        match &self.held {
            Some(held) => (held.expires_at != Duration::MAX).then(|| held.use_until.saturating_sub(now)),
            None => (self.generation > 0).then_some(Duration::ZERO),
        }
    }

    /// Returns the value if it is valid, or else the reason why there is none.
    pub fn current(&self, now: Duration, stall: Option<Stall>) -> Result<Arc<KeptValue>> {
        // A deletion or a denial must not turn into an error that pools ignore.
        let is_final = self.is_closed || self.failure.as_ref().is_some_and(|failure| !is_transient(&failure.error));
        match (self.valid(now), stall) {
            (None, _) if is_final => Err(self.no_value()),
            // Without upkeep, a value that never expires would be served forever.
            (Some(Held { expires_at: Duration::MAX, .. }), Some(stall @ (Stall::Idle | Stall::Stopped)))
            | (None, Some(stall)) => Err(stall.error().about(self.name.clone())),
            (Some(held), _) => Ok(held.value.clone()),
            (None, None) => Err(self.no_value()),
        }
    }

    /// Returns `true` if a job should have started a while ago.
    pub fn is_overdue(&self, now: Duration) -> bool {
        !self.is_closed && self.has_work(now.saturating_sub(SECOND))
    }

    fn no_value(&self) -> Error {
        let expired = || Error::new(Code::CredentialExpired).about(self.name.clone());
        match &self.failure {
            _ if self.is_closed => self.closed(),
            Some(Failure { error, .. }) if is_transient(error) => {
                expired().because(format!("the last attempt to replace it failed with {}", error.code()))
            }
            Some(Failure { error, .. }) => error.clone(),
            None => expired().because("its replacement hasn't arrived yet"),
        }
    }

    pub fn closed(&self) -> Error {
        Error::new(Code::ClientClosed).about(self.name.clone()).because("the handle or its client was closed")
    }

    /// Returns a valid value with a later generation than `seen`, an error if closed, or `None` to keep waiting.
    pub fn newer_than(&self, seen: u64, now: Duration) -> Option<Result<Arc<KeptValue>>> {
        if self.is_closed {
            return Some(Err(self.closed()));
        }
        self.valid(now).filter(|held| held.value.generation > seen).map(|held| Ok(held.value.clone()))
    }

    /// Returns a valid value, an error for a caller that has waited `since` then, or `None` to keep waiting.
    pub fn any_value(&self, since: Duration, now: Duration) -> Option<Result<Arc<KeptValue>>> {
        self.newer_than(0, now).or_else(|| self.gives_up(since, now))
    }

    /// Like [`Self::any_value`], but replaces a value that the application could have rejected at `since`.
    pub fn replacement(&mut self, since: Duration, now: Duration) -> Option<Result<Arc<KeptValue>>> {
        // The control group may have been removed, so let the application request another attempt.
        if self.awaits_approval(now).is_some_and(|failure| failure.at < since) && self.replacements.take(now).is_ok() {
            (self.not_before, self.has_changed) = (now, true);
        }
        if self.valid(now).is_none_or(|held| since <= held.fresh_until) {
            return self.any_value(since, now);
        }
        if self.wanted.is_none() {
            if self.creates
                && let Err(wait) = self.replacements.take(now)
            {
                let error = Error::new(Code::RateLimited).about(self.name.clone()).after(Some(wait));
                return Some(Err(error.because("refresh has already replaced several credentials in a row")));
            }
            (self.wanted, self.has_changed) = (Some(ChangeReason::Rejected), true);
        }
        self.gives_up(since, now)
    }

    /// Returns the last failure while the upkeep pauses because a job needs an approval.
    fn awaits_approval(&self, now: Duration) -> Option<&Failure> {
        self.failure.as_ref().filter(|failure| failure.error.code() == Code::ApprovalRequired && now < self.not_before)
    }

    fn gives_up<T>(&self, since: Duration, now: Duration) -> Option<Result<T>> {
        let is_final = |failure: &&Failure| !is_transient(&failure.error) || failure.count >= MAX_AWAITED_FAILURES;
        let failure = self.failure.as_ref().filter(|failure| failure.at >= since).filter(is_final);
        failure.or(self.awaits_approval(now)).map(|failure| Err(failure.error.clone()))
    }

    /// Returns the error for a caller whose deadline has passed.
    pub fn timed_out(&self) -> Error {
        let timeout = || Error::new(Code::DeadlineExceeded).about(self.name.clone());
        self.failure.as_ref().map_or_else(timeout, |failure| failure.error.clone())
    }

    /// Returns when the next job is due.
    fn due(&self) -> Duration {
        match &self.held {
            _ if self.is_closed => {
                if self.retired.is_empty() {
                    Duration::MAX
                } else {
                    Duration::ZERO
                }
            }
            Some(held) if self.wanted.is_none() => held.due.max(self.not_before),
            _ => self.not_before,
        }
    }

    fn running(&self, now: Duration) -> Option<&Attempt> {
        self.attempt.as_ref().filter(|attempt| now < attempt.until)
    }

    /// Returns `true` if a job is due and no task has started it.
    pub fn has_work(&self, now: Duration) -> bool {
        now >= self.due() && self.running(now).is_none()
    }

    /// Returns `true` once it is closed and has nothing left to revoke.
    pub fn is_finished(&self, now: Duration) -> bool {
        self.is_closed && self.retired.is_empty() && self.running(now).is_none()
    }

    /// Returns `true` if a known lease isn't revoked yet.
    pub fn has_unrevoked(&self) -> bool {
        !self.retired.is_empty() || self.attempt.as_ref().is_some_and(|attempt| matches!(attempt.job, Job::Revoke(_)))
    }

    /// Starts the next job if it is due. It gets until `deadline` at most. While the value is valid, it also gets at most
    /// `limit`, unless it creates a credential: stopping that early would leave an orphan.
    pub fn next_step(&mut self, now: Duration, mut deadline: Duration, limit: Duration) -> Step {
        if let Some(attempt) = self.running(now) {
            return Step::WaitUntil(attempt.until);
        }
        if now < self.due() {
            return Step::WaitUntil(self.due());
        }
        let alive = self.held.as_ref().filter(|held| now < held.expires_at && self.wanted.is_none());
        let job = match alive.and_then(|held| Some((held, held.lease.as_ref()?))) {
            _ if self.is_closed => Job::Revoke(std::mem::take(&mut self.retired)),
            Some((held, lease)) if lease.is_renewable => {
                // Leave time for another attempt, in case this one hangs on a frozen leader.
                deadline = deadline.min(now.saturating_add((held.use_until.saturating_sub(now) / 2).max(MIN_TTL)));
                Job::Renew(lease.id.clone())
            }
            _ => {
                // Count the attempt as an orphan until its outcome is known, because its task may be cancelled.
                if self.creates
                    && self.rules.is_active(Rule::OrphansAreLimited)
                    && let Err(wait) = self.orphans.bucket().take(now)
                {
                    self.not_before = now.saturating_add(wait);
                    return Step::WaitUntil(self.not_before);
                }
                Job::Fetch
            }
        };
        if self.valid(now).is_some() && !(self.creates && matches!(job, Job::Fetch)) {
            deadline = deadline.min(now.saturating_add(limit));
        }
        self.attempts += 1;
        self.attempt = Some(Attempt { job: job.clone(), started: now, until: deadline.saturating_add(SECOND) });
        Step::Run { job, number: self.attempts, deadline }
    }

    /// Releases a job whose task was cancelled. Does nothing if it has finished.
    pub fn abandon(&mut self, number: u64) {
        let Some(attempt) = self.attempt.take_if(|_| number == self.attempts) else { return };
        self.has_changed = true;
        if let Job::Revoke(ids) = attempt.job {
            self.retired.extend(ids);
        }
    }

    /// Records the result of a job. `jitter` is random. Returns the error if it is the first of a series.
    pub fn finish(&mut self, number: u64, result: Result<JobResult>, time: Now, jitter: u8) -> Option<Error> {
        let now = time.monotonic;
        self.has_changed = true;
        let Some(Attempt { job, started, .. }) = self.attempt.take_if(|_| number == self.attempts) else {
            // The task was suspended, and another has taken over.
            if let Ok(JobResult::Created { lease, .. }) = result {
                self.remember(lease);
            }
            return None;
        };
        let result = result.and_then(|outcome| self.apply(outcome, started, now, jitter));
        let may_be_orphan = |error: &Error| matches!(error.code(), Code::Indeterminate | Code::CredentialExpired);
        if matches!(job, Job::Fetch) && !result.as_ref().is_err_and(may_be_orphan) {
            self.orphans.bucket().put_back();
        }
        if self.is_closed {
            self.retire();
        }
        match (result, job) {
            (Ok(()), _) => {
                self.failure = None;
                self.held.iter_mut().for_each(|held| held.publish_expiry(time));
            }
            (Err(error), Job::Renew(_)) if error.code() == Code::NotFound => {
                self.retire();
                self.wanted = Some(ChangeReason::Revoked);
            }
            (Err(error), Job::Renew(_)) if !is_transient(&error) => {
                self.want_replacement();
                // Replacing works too, but a missing permission is worth one warning.
                return (error.code() == Code::PermissionDenied && self.generation == 1).then_some(error);
            }
            (Err(error), _) => return self.back_off(error, now, jitter),
        }
        None
    }

    fn apply(&mut self, outcome: JobResult, started: Duration, now: Duration, jitter: u8) -> Result<()> {
        match outcome {
            JobResult::Created { value, ttl, lease } => {
                if ttl < MIN_TTL || now.saturating_sub(started) >= ttl.saturating_sub(expiry_margin(ttl)) {
                    self.remember(lease);
                    return Err(Error::new(Code::CredentialExpired).about(self.name.clone()).because(
                        "the new credential expires immediately: check the TTLs of the role and the token, and the clock",
                    ));
                }
                self.hold(value, ChangeReason::Expiring, now.saturating_add(SECOND), lease).grant(ttl, started, jitter);
            }
            JobResult::Read { value, ttl, interval } => {
                let previous = self.held.take_if(|held| held.value.value == value);
                let held = match previous {
                    Some(held) => self.held.insert(Held { fresh_until: started, ..held }),
                    None => self.hold(value, ChangeReason::Updated, started, None),
                };
                held.expires_at = started.saturating_add(ttl);
                (held.use_until, held.due) =
                    (held.expires_at, now.saturating_add(interval - fraction(interval / 8, jitter)));
                (self.wanted, self.not_before) = (None, started.saturating_add(SECOND));
            }
            JobResult::Renewed { ttl, is_renewable } => {
                let Some(held) = &mut self.held else { return Ok(()) };
                held.lease.iter_mut().for_each(|lease| lease.is_renewable = is_renewable);
                // 0 means unknown: a Secrets API reports it for a lease that another instance created.
                if !ttl.is_zero() {
                    let before = held.use_until;
                    held.grant(ttl, started, jitter);
                    // A capped TTL is rounded down. Don't let that end the value's use before it can be replaced.
                    held.use_until = held.use_until.max(before.min(held.expires_at));
                }
                if ttl < (held.ttl / 2).max(MIN_TTL) {
                    self.want_replacement();
                }
            }
            JobResult::Revoked => {}
        }
        Ok(())
    }

    fn want_replacement(&mut self) {
        self.wanted.get_or_insert(ChangeReason::Expiring);
    }

    /// Makes `value` the current one. `usual` is the reason unless the fetch had another.
    fn hold(
        &mut self,
        value: SecretValue,
        usual: ChangeReason,
        fresh_until: Duration,
        lease: Option<Lease>,
    ) -> &mut Held {
        self.retire();
        self.generation += 1;
        let reason = self.wanted.take().filter(|wanted| self.creates || *wanted == ChangeReason::Initial);
        let value = Arc::new(KeptValue {
            value,
            generation: self.generation,
            reason: reason.unwrap_or(usual),
            expires_at: None,
        });
        let [ttl, expires_at, use_until, due] = [Duration::ZERO; 4];
        self.held.insert(Held { value, lease, ttl, expires_at, use_until, due, fresh_until })
    }

    /// Drops the current value, and remembers its lease.
    fn retire(&mut self) {
        let lease = self.held.take().and_then(|held| held.lease);
        self.remember(lease);
    }

    fn remember(&mut self, lease: Option<Lease>) {
        if let Some(lease) = lease {
            self.retired.insert(0, lease.id);
            self.retired.truncate(MAX_RETIRED);
        }
    }

    fn back_off(&mut self, error: Error, now: Duration, jitter: u8) -> Option<Error> {
        // Fail closed: a stored value that was deleted or is now denied is no longer served.
        if !self.creates && invalidates(&error) {
            self.retire();
        }
        let count = self.failure.as_ref().map_or(0, |failure| failure.count).saturating_add(1);
        let (shortest, longest) = BACKOFF;
        let remaining = self.valid(now).map_or(Duration::MAX, |held| held.use_until.saturating_sub(now));
        let delay = (shortest * (1 << count.min(8))).min(remaining / 4).clamp(shortest, longest);
        let delay = if error.code() == Code::ApprovalRequired { APPROVAL_PAUSE } else { delay };
        self.not_before = now.saturating_add(delay - fraction(delay / 2, jitter));
        self.failure = Some(Failure { error: error.clone(), at: now, count });
        (count == 1 && self.generation > 0 && !self.is_closed).then_some(error)
    }

    /// Drops the value and schedules the revocation of all leases.
    pub fn close(&mut self) {
        self.retire();
        (self.is_closed, self.has_changed) = (true, true);
    }

    /// Like [`Self::close`], but leaves the leases to expire, because the client has no token any more. Returns `true`
    /// if there were any.
    pub fn close_without_revoking(&mut self) -> bool {
        self.close();
        !std::mem::take(&mut self.retired).is_empty()
    }
}

impl Held {
    /// Applies a TTL that was requested at `started`.
    fn grant(&mut self, ttl: Duration, started: Duration, jitter: u8) {
        self.ttl = self.ttl.max(ttl);
        self.expires_at = started.saturating_add(ttl);
        self.use_until = self.expires_at.saturating_sub(expiry_margin(self.ttl));
        self.due = self.expires_at.saturating_sub(self.ttl / 3 + fraction(self.ttl / 30, jitter));
        // With a TTL of a few seconds, the margin would leave no time to renew.
        self.due = self.due.min(self.use_until.saturating_sub(self.ttl / 6));
    }

    /// Updates the expiry time that the application sees.
    fn publish_expiry(&mut self, now: Now) {
        if self.expires_at != Duration::MAX {
            let time = now.wall.saturating_add(self.expires_at.saturating_sub(now.monotonic));
            Arc::make_mut(&mut self.value).expires_at = Some(time.as_secs());
        }
    }
}

/// Returns `true` if the same job may succeed later.
fn is_transient(error: &Error) -> bool {
    error.is_retryable() || error.code() == Code::Indeterminate
}

/// Returns `true` if the error is about the value or the right to read it, rather than about reaching the server.
fn invalidates(error: &Error) -> bool {
    match error.code() {
        Code::LocalIo => false,
        code => code == Code::MountNotFound || matches!(code.family(), Family::Caller | Family::Policy),
    }
}

fn expiry_margin(ttl: Duration) -> Duration {
    (ttl / 10).clamp(EXPIRY_MARGIN.0, EXPIRY_MARGIN.1)
}

/// Returns `share` 256ths of `time`.
fn fraction(time: Duration, share: u8) -> Duration {
    time / 256 * u32::from(share)
}
