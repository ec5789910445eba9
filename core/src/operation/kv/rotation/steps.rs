//! The steps of a rotation once this call holds the lease: the external change and the single write.
//!
//! The base is the version that the rotation replaces. The version after it may already exist. That version counts as
//! this rotation's if its value matches the caller's value, the staged value, or a mark (short hash) in the record.

use serde_json::Value;

use super::apply::{Apply, ApplyError};
use super::protocol::{Intent, RotationRun};
use super::record::{Phase, Record};
use crate::call::kv2::VersionState;
use crate::error::{Code, Error};
use crate::host::Host;
use crate::operation::kv::cas::{CasState, eq_as_stored};
use crate::operation::kv::change::build_data;
use crate::secret::{Secret, SecretValue};

/// The outcome of the steps.
pub(super) enum RotationOutcome {
    /// The rotation's version exists.
    Written,
    /// The rotation will never write its version, and the external system has its old value.
    Abandoned(Error),
    /// The rotation must be resumed.
    Unfinished(Error),
}

/// Who wrote the version after the rotation's base (the version that the rotation replaces).
enum Writer {
    /// This rotation wrote it, and another process has recorded the rotation as finished.
    Finished,
    /// This rotation wrote it. Holds the version that was written.
    ThisRotation(Secret),
    Another(Error),
    /// The writer can't be identified, and retrying is unlikely to help.
    Unknown(Error),
    /// The writer can't be identified right now, or another process has taken over the rotation.
    Undecided(Error),
}

impl<H: Host, A: Apply> RotationRun<'_, H, A> {
    /// Applies the external change, if any, and writes the rotation's new version, unless that version already exists.
    pub async fn run_steps(&self, intent: Intent) -> RotationOutcome {
        let Intent { record, is_new, held, value } = intent;
        let Some(mut value) = value else { return self.resolve_existing_version(&record).await };
        if let Some((stage, _)) = &self.external {
            let staged = match self.needs_staged_value(&record) {
                true => stage.read(self.operation, &record.op).await,
                false => stage.get_or_insert(self.operation, &record.op, value).await.map(Some),
            };
            value = match staged {
                Ok(Some(value)) => value,
                // Nothing was staged, so the external system is unchanged.
                Ok(None) => {
                    return RotationOutcome::Abandoned(
                        self.error(Code::CasConflict, "it stopped before it changed anything"),
                    );
                }
                // Abandon a new rotation after a permanent error, since it hasn't changed anything yet.
                Err(error) if is_new && is_permanent_failure(&error) && error.code() != Code::RotationInProgress => {
                    return RotationOutcome::Abandoned(error);
                }
                Err(error) => return RotationOutcome::Unfinished(error),
            };
            // Check that the secret hasn't changed. Another process may have finished this rotation in the meantime and
            // removed its staged value. The code above would then have staged a different value, which must not be
            // applied.
            match self.operation.read_version_strong(self.at, None).await {
                Ok(newest) if newest.version() == record.base => {}
                Ok(_) => return self.resolve_existing_version(&record).await,
                Err(error) => return RotationOutcome::Unfinished(error),
            }
            if self.is_lease_expired(&record) {
                return RotationOutcome::Unfinished(self.lease_lost_error());
            }
        }
        let base = held.observation();
        let deleted = held.deleted_version();
        let old = secret_data(&held).cloned();
        let data = match build_data(self.uri, held, &value) {
            Ok(data) => data,
            Err(error) => return RotationOutcome::Abandoned(error),
        };
        let old = old.as_ref();
        if let Some((_, apply)) = &self.external {
            let applied = apply.apply(old, &data).await;
            if self.is_lease_expired(&record) {
                return RotationOutcome::Unfinished(self.overrun_error());
            }
            if let Err(error) = applied {
                return self.undo(&record, old, &data, self.step_error("apply", &error)).await;
            }
            // After the deadline, the value can't be written, so testing it would only delay the result.
            let is_late = self.operation.now() >= self.operation.deadline;
            if !is_late && let Err(error) = apply.test(&data).await {
                return self.undo(&record, old, &data, self.step_error("test", &error)).await;
            }
            if self.is_lease_expired(&record) {
                return RotationOutcome::Unfinished(self.lease_lost_error());
            }
            if is_late {
                let error = self.error(Code::DeadlineExceeded, "the deadline passed during the step apply");
                // Don't undo a resumed rotation: the interrupted call's write may still be applied.
                return if is_new {
                    self.undo(&record, old, &data, error).await
                } else {
                    RotationOutcome::Unfinished(error)
                };
            }
        }
        match self.operation.write(self.at, &data, Some(CasState::new(base))).await {
            Ok(_) => {
                self.operation.client.warn_if_keys_dropped(self.uri, deleted);
                RotationOutcome::Written
            }
            Err(error) if error.code() == Code::Indeterminate => RotationOutcome::Unfinished(error),
            Err(error) if error.code() == Code::CasConflict => {
                match self.identify_next_writer(&record, Some(&value)).await {
                    Writer::Finished | Writer::ThisRotation(_) => RotationOutcome::Written,
                    // This call's write was definitely rejected, regardless of who wrote the other version.
                    Writer::Another(error) | Writer::Unknown(error) => self.undo(&record, old, &data, error).await,
                    Writer::Undecided(error) => RotationOutcome::Unfinished(error),
                }
            }
            // Don't undo a resumed rotation during an outage: the interrupted call's write may still be applied, and
            // the undo might not be recorded.
            Err(error) if !is_new && !is_permanent_failure(&error) => RotationOutcome::Unfinished(error),
            // The value wasn't written, so the external system must not keep it.
            Err(error) if self.external.is_some() => self.undo(&record, old, &data, error).await,
            Err(error) if is_permanent_failure(&error) => RotationOutcome::Abandoned(error),
            Err(error) => RotationOutcome::Unfinished(error),
        }
    }

    /// Handles a rotation whose base (the version that it replaces) is no longer the newest version. Either the
    /// rotation was interrupted after its write, or another writer intervened.
    async fn resolve_existing_version(&self, record: &Record) -> RotationOutcome {
        let mut staged = None;
        if let Some((stage, _)) = &self.external {
            staged = match stage.read(self.operation, &record.op).await {
                Ok(staged) => staged,
                Err(error) => return RotationOutcome::Unfinished(error),
            };
        }
        let (error, is_writer_unknown) = match self.identify_next_writer(record, staged.as_ref()).await {
            Writer::Finished => return RotationOutcome::Written,
            Writer::ThisRotation(written) => {
                return self.verify_applied(record, &written).await.unwrap_or_else(RotationOutcome::Unfinished);
            }
            Writer::Undecided(error) => return RotationOutcome::Unfinished(error),
            Writer::Another(error) => (error, false),
            Writer::Unknown(error) => (error, true),
        };
        // Without a staged value, nothing was applied. With one, the external change may have to be undone.
        let Some(staged) = staged else { return RotationOutcome::Abandoned(error) };
        let base = match self.read_base(record).await {
            Ok(base) => base,
            Err(error) => return RotationOutcome::Unfinished(error),
        };
        let old = secret_data(&base).cloned();
        if is_writer_unknown && record.base > 0 && old.is_none() {
            // The old value is gone, so the external change can't be undone. Leave the rotation unfinished to keep the
            // staged value: it may be in use, and there is no other copy.
            return RotationOutcome::Unfinished(error);
        }
        match build_data(self.uri, base, &staged) {
            Ok(data) => self.undo(record, old.as_ref(), &data, error).await,
            Err(error) => RotationOutcome::Abandoned(error),
        }
    }

    /// Checks that the external system has the value that an earlier call has `written`, and applies it again if not.
    ///
    /// The two can differ if the write was delayed until after another call undid the external change.
    async fn verify_applied(&self, record: &Record, written: &Secret) -> Result<RotationOutcome, Error> {
        let Some((_, apply)) = &self.external else { return Ok(RotationOutcome::Written) };
        let newest = self.operation.read_version_strong(self.at, None).await?;
        // Another writer may have replaced the value since, and changed the external system too.
        let Some(newest) =
            secret_data(&newest).filter(|newest| self.rotated_value(newest) == self.rotated_value(written))
        else {
            return Ok(RotationOutcome::Written);
        };
        if apply.test(&newest.value).await.is_ok() {
            return Ok(RotationOutcome::Written);
        }
        let base = self.read_base(record).await?;
        if !self.holds_lease(record).await {
            return Err(self.lease_lost_error());
        }
        let mut result = apply.apply(secret_data(&base), &newest.value).await;
        if self.is_lease_expired(record) {
            return Err(self.overrun_error());
        }
        if result.is_ok() {
            result = apply.test(&newest.value).await;
        }
        let Err(error) = result else { return Ok(RotationOutcome::Written) };
        // End the rotation: a value that can't be applied must not block the next one.
        let reason = format!("version {} is written, but its value couldn't be applied: {error}", written.version);
        Ok(RotationOutcome::Abandoned(self.error(Code::Indeterminate, reason).with_advice("rotate again")))
    }

    /// Reads the version that the rotation replaces.
    async fn read_base(&self, record: &Record) -> Result<VersionState, Error> {
        match record.base {
            0 => Ok(VersionState::Nothing),
            base => self.operation.read_version_strong(self.at, Some(base)).await,
        }
    }

    /// Returns the part of `secret` that the rotation changes.
    fn rotated_value<'s>(&self, secret: &'s Secret) -> Option<&'s Value> {
        match self.uri.fragment() {
            Some(fragment) => secret.value.expose().get(&*fragment),
            None => Some(secret.value.expose()),
        }
    }

    /// Determines who wrote the version after `record.base`. `value` is this rotation's new value, if known.
    async fn identify_next_writer(&self, record: &Record, value: Option<&SecretValue>) -> Writer {
        let found = match self.metadata().await {
            Ok(found) => found,
            Err(error) => return Writer::Undecided(error),
        };
        // Check the record first: another process may have taken over the lease and written its own value.
        match self.parse_record(&found) {
            Ok(Some(theirs)) if theirs.op == record.op && theirs.phase == Phase::Finished => {
                return Writer::Finished;
            }
            // The lease was lost, either to a process that resumed this rotation or to a later rotation.
            Ok(Some(theirs)) if self.is_taken_over(record, &theirs) => {
                return Writer::Undecided(self.lease_lost_error());
            }
            _ => {}
        }
        let next_version = record.base.saturating_add(1);
        if found.current < next_version {
            return Writer::Another(
                self.error(Code::CasConflict, "the secret was deleted or recreated since the rotation began"),
            );
        }
        match self.operation.read_version_strong(self.at, Some(next_version)).await {
            Ok(VersionState::Data(secret)) => match self.is_own_write(record, value, &secret).await {
                Ok(true) => Writer::ThisRotation(secret),
                Ok(false) => Writer::Another(
                    self.error(Code::CasConflict, format!("another writer wrote version {next_version}")),
                ),
                Err(error) if error.code() == Code::Indeterminate => Writer::Unknown(error),
                Err(error) => Writer::Undecided(error),
            },
            Ok(held) => {
                let reason =
                    format!("version {next_version} is deleted, destroyed or pruned, so its writer is unknown");
                let error = self.error(Code::Indeterminate, reason);
                match held {
                    // Don't undo: the version may be undeleted later, and must then still match the external system.
                    VersionState::Deleted { .. } if self.external.is_some() => Writer::Undecided(error),
                    _ => Writer::Unknown(error),
                }
            }
            Err(error) => Writer::Undecided(error),
        }
    }

    /// Returns `true` if this rotation wrote `secret`. `value` is the rotation's new value, if known.
    async fn is_own_write(&self, record: &Record, value: Option<&SecretValue>, secret: &Secret) -> Result<bool, Error> {
        let Some(stored) = self.rotated_value(secret) else { return Ok(false) };
        // The staged value takes precedence over one that was passed to this call.
        let value = value.or_else(|| self.rotation.given.as_ref().filter(|_| record.op == self.rotation.op));
        if value.is_some_and(|value| eq_as_stored(value.expose(), stored)) || record.matches_mark(stored) {
            return Ok(true);
        }
        if value.is_some() || !record.marks.is_empty() {
            return Ok(false);
        }
        if self.needs_staged_value(record) {
            return Err(self.error(
                Code::Indeterminate,
                "the new value was given to another process and isn't known \
                 here",
            ));
        }
        // The value was supplied to the interrupted call, and this call doesn't know it. Assume that this rotation
        // wrote the version if the secret's other keys are unchanged.
        let Some(fragment) = self.uri.fragment() else { return Ok(true) };
        let base = self.operation.read_version_strong(self.at, Some(record.base)).await?;
        let Some(base) = secret_data(&base) else { return Ok(true) };
        let others = |secret: &Secret| {
            let mut data = secret.value.clone();
            drop(data.expose_mut().as_object_mut().and_then(|map| map.remove(&*fragment)).map(SecretValue::from));
            data
        };
        Ok(eq_as_stored(others(base).expose(), others(secret).expose()))
    }

    /// Restores the old value in the external system after `error`. If that fails, the new value stays staged.
    async fn undo(&self, record: &Record, old: Option<&Secret>, data: &SecretValue, error: Error) -> RotationOutcome {
        let Some((_, apply)) = &self.external else { return RotationOutcome::Abandoned(error) };
        // Don't undo if another process has taken over, since it needs the new value.
        if !self.holds_lease(record).await {
            return RotationOutcome::Unfinished(self.lease_lost_error());
        }
        match apply.undo(old, data).await {
            Ok(()) if self.is_lease_expired(record) => RotationOutcome::Abandoned(error.with_advice(
                "the lease expired during the step undo, which may have overwritten the password of a later rotation: \
                 rotate again, with a new operation ID",
            )),
            Ok(()) => RotationOutcome::Abandoned(error),
            Err(undo) => {
                let reason = format!("{error}, and restoring the old value failed: {undo}");
                RotationOutcome::Unfinished(self.error(Code::RotationFailed, reason))
            }
        }
    }

    /// Returns `false` if another process may have taken over. If the record can't be read, checks only whether the
    /// lease has expired.
    async fn holds_lease(&self, record: &Record) -> bool {
        let holder = self.metadata().await.and_then(|found| self.parse_record(&found));
        let is_taken_over = holder.is_ok_and(|holder| holder.is_some_and(|it| self.is_taken_over(record, &it)));
        !is_taken_over && !self.is_lease_expired(record)
    }

    fn step_error(&self, step: &str, error: &ApplyError) -> Error {
        self.error(Code::RotationFailed, format!("{step} failed: {error}"))
    }

    /// Returns the error for a change of the external system that may have come after another process took over.
    fn overrun_error(&self) -> Error {
        let reason =
            "its lease expired during the step apply, which may have overwritten the password of a later rotation";
        self.error(Code::RotationInProgress, reason).with_advice("rotate again, with a new operation ID")
    }

    fn lease_lost_error(&self) -> Error {
        let reason = "its lease expired, or it was resumed: another process may be working on it";
        self.error(Code::RotationInProgress, reason)
    }
}

/// Returns `true` if the request changed nothing and a retry would fail too.
fn is_permanent_failure(error: &Error) -> bool {
    !error.code().is_retryable() && error.code() != Code::Indeterminate
}

/// Returns the secret if the version has data.
pub(super) fn secret_data(held: &VersionState) -> Option<&Secret> {
    match held {
        VersionState::Data(secret) => Some(secret),
        VersionState::Deleted { .. } | VersionState::Destroyed { .. } | VersionState::Nothing => None,
    }
}
