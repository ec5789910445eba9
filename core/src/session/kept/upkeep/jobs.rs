//! Starts the jobs of a kept credential, limits their time, and cancels them.

use std::time::Duration;

use super::held::HeldValue;
use super::{Attempt, GRACE_PERIOD, Job, Lease, MIN_TTL, Step, Upkeep};
use crate::host::Now;
use crate::rules::Rule;
use crate::timeouts::BACKGROUND_TIMEOUT;

/// How often the background task shows that it still runs, once its job has outlasted the client's timeout.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// The time that a task has for a job.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobLimits {
    /// When the task's timeout ends.
    pub deadline: Duration,
    /// The limit for a renewal or a read, while the current value is valid.
    pub while_valid: Duration,
    /// Whether the task is the background task. Its jobs may outlast `deadline`, and must be
    /// [supervised](Upkeep::supervise).
    pub is_background: bool,
}

impl Upkeep {
    /// Starts the next job if it is due.
    pub fn next_step(&mut self, now: Now, limits: JobLimits) -> Step {
        if let Some(attempt) = self.running_attempt(now) {
            return Step::WaitUntil(attempt.takeover_at);
        }
        if now.monotonic < self.next_job_due(now) {
            return Step::WaitUntil(self.next_job_due(now));
        }

        let job = if self.is_closed {
            Job::Revoke(std::mem::take(&mut self.retired_leases))
        } else if let Some(lease) = self.renewable_lease(now) {
            Job::Renew(lease.id.clone())
        } else {
            let reservation = self.charge_orphan_budget(now);
            if let Err(wait) = reservation {
                self.not_before = now.monotonic.saturating_add(wait);
                self.has_changed = true;
                return Step::WaitUntil(self.not_before);
            }
            Job::Fetch
        };

        let deadline = self.job_deadline(&job, now, limits);
        self.attempts += 1;
        let takeover_at = deadline.min(limits.deadline).saturating_add(GRACE_PERIOD);
        self.attempt = Some(Attempt { job: job.clone(), started: now, takeover_at, is_slow: false });
        Step::Run { job, number: self.attempts, deadline }
    }

    fn job_deadline(&self, job: &Job, now: Now, limits: JobLimits) -> Duration {
        // Leave time for a second job before the value expires, in case the first is lost. If that one is slow too, then
        // so is the server, and ever shorter jobs would all fail.
        let is_repeated = limits.is_background && self.failure.is_some();
        let share = self.held.as_ref().filter(|_| !is_repeated).map_or(Duration::MAX, |held| half_of_rest(held, now));

        let mut limit = limits.deadline.saturating_sub(now.monotonic);
        // A revocation keeps the client's timeout, because a shutdown may be waiting for it.
        if limits.is_background && !matches!(job, Job::Revoke(_)) {
            limit = limit.max(BACKGROUND_TIMEOUT.min(share));
        }
        if matches!(job, Job::Renew(_)) {
            limit = limit.min(share);
        }
        if self.valid_value(now).is_some() && !self.is_creation(job) {
            limit = limit.min(limits.while_valid);
        }
        now.monotonic.saturating_add(limit)
    }

    /// Returns `true` if the job creates a credential. If it is cancelled, the server may still create one that nobody
    /// uses or revokes.
    fn is_creation(&self, job: &Job) -> bool {
        self.creates_credentials && matches!(job, Job::Fetch)
    }

    /// Keeps the background task's job `number` running. Returns when to call this again, or `None` to cancel the job.
    ///
    /// A job outlasts the client's timeout only while this is called on time. A late call means that the process was
    /// frozen, which may have cost the job its connection.
    pub fn supervise(&mut self, number: u64, now: Duration) -> Option<Duration> {
        let job = &self.attempt.as_ref().filter(|_| number == self.attempts)?.job;
        let delays_revocation = self.is_closed && !self.is_creation(job) && !matches!(job, Job::Revoke(_));
        let attempt = self.attempt.as_mut().filter(|attempt| now < attempt.takeover_at && !delays_revocation)?;
        let heartbeat = attempt.takeover_at.saturating_sub(GRACE_PERIOD);
        if now < heartbeat {
            return Some(heartbeat);
        }
        let next_heartbeat = now.saturating_add(HEARTBEAT_INTERVAL);
        attempt.takeover_at = next_heartbeat.saturating_add(GRACE_PERIOD);
        Some(next_heartbeat)
    }

    /// Returns the current value's lease, if the next job should renew it rather than fetch another value.
    fn renewable_lease(&self, now: Now) -> Option<&Lease> {
        let held = self.held.as_ref()?;
        let lease = held.lease.as_ref()?;
        // If only the wall clock says that the lease has expired, that clock may be wrong, so the server decides.
        let may_be_alive = now.monotonic < held.expires_at.monotonic;
        let should_renew = lease.is_renewable && may_be_alive && self.fetch_reason.is_none();
        should_renew.then_some(lease)
    }

    /// Charges a fetch to the [`OrphanBudget`](super::OrphanBudget), which limits the credentials whose response gets
    /// lost. If the budget is exhausted, returns how long to wait.
    fn charge_orphan_budget(&mut self, now: Now) -> Result<(), Duration> {
        if !self.creates_credentials || !self.rules.is_active(Rule::OrphansAreLimited) {
            return Ok(());
        }
        // Charge the fetch before it is sent, because a cancelled task never reports its result. `finish` refunds the
        // charge unless the fetch may have left an unused credential behind.
        self.orphans.bucket().take(now.monotonic)
    }

    /// Removes and returns the job in flight, if it is still the job `number`.
    pub(super) fn take_attempt(&mut self, number: u64) -> Option<Attempt> {
        if number == self.attempts { self.attempt.take() } else { None }
    }

    /// Releases a job whose task was cancelled. Does nothing if it has finished.
    pub fn abandon(&mut self, number: u64) {
        let Some(attempt) = self.take_attempt(number) else { return };
        self.has_changed = true;
        // A revocation owns its lease IDs while it runs. Put them back, so that another task can revoke them.
        if let Job::Revoke(ids) = attempt.job {
            self.retired_leases.extend(ids);
        }
    }
}

/// Returns half of the time for which `held` remains usable.
fn half_of_rest(held: &HeldValue, now: Now) -> Duration {
    (held.use_until.monotonic.saturating_sub(now.monotonic) / 2).max(MIN_TTL)
}
