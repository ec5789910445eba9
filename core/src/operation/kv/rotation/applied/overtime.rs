//! Lets a rotation end properly after a step has used up its timeout.
//!
//! By then the target may have the new value. A call that just stopped would leave a dead value stored, and so would
//! each later call whose step is as slow. So the call renews its lease, and continues past its deadline.

use super::AppliedRun;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::operation::kv::rotation::apply::Apply;
use crate::operation::kv::rotation::record::Record;

impl<H: Host, A: Apply> AppliedRun<'_, '_, H, A> {
    /// Fails after the deadline, since the result of `step` could no longer be stored.
    pub(super) fn require_time(&self, step: &str) -> Result<()> {
        if self.run.operation.now() < self.run.operation.deadline() {
            return Ok(());
        }
        Err(self.run.error(Code::DeadlineExceeded, format!("the deadline passed before the step {step}")))
    }

    /// Renews the lease and extends the deadline if `step` has left less than a tenth of the timeout, which may be too
    /// little for a write.
    ///
    /// The lease may already have expired: check-and-set shows that no other call has taken over, whatever the clocks
    /// say. If the renewal fails, the old deadline stands.
    pub(super) async fn renew_after(&mut self, step: &'static str) {
        self.note_if_slow(step);
        let run = self.run;
        let deadline = run.operation.deadline();
        if deadline.saturating_sub(run.operation.now()) >= run.operation.client.timeout / 10 {
            return;
        }
        run.allow_overtime();
        let record = Record { until: run.new_lease_end(), ..self.record.clone() };
        match Box::pin(run.record_outcome(self.metadata.clone(), record.clone(), None)).await {
            Some(metadata) => {
                self.metadata = metadata;
                self.record = record;
                run.allow_overtime();
            }
            None => run.operation.set_deadline(deadline),
        }
    }

    /// Remembers `step`, which has just returned, if it is the first to end after the timeout.
    pub(super) fn note_if_slow(&self, step: &'static str) {
        if self.run.operation.now() >= self.original_deadline {
            self.slow_step.get_or_init(|| step);
        }
    }

    /// Adds the slow step to `error`, if there was one, and says whether applications can still log in.
    pub(super) fn explain_slow_step(&self, error: Error) -> Error {
        let Some(step) = self.slow_step.get() else { return error };
        let timeout = self.run.operation.client.timeout;
        let outcome = if self.may_have_changed_target {
            "and the stored value may not work"
        } else {
            "but the stored value should still work"
        };
        let effect = format!("the timeout of {timeout:?} ran out in the step {step}, {outcome}");
        // The reasons of these errors would blame the server for a request that had no time. After an undo that has
        // outlasted the lease, the error has more urgent advice.
        let was_undone_late = self.record.undone && self.may_have_changed_target;
        if matches!(error.code(), Code::StaleRead | Code::DeadlineExceeded) && !was_undone_late {
            let advice = "speed up that step or raise the timeout, check that OpenBao responds, and rotate again";
            return self.run.error(Code::DeadlineExceeded, effect).with_advice(advice);
        }
        let reason = error.as_cause_of(&effect);
        error.because(reason)
    }
}
