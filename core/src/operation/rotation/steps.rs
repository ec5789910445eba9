//! The steps of a rotation whose lease this call has: the change outside OpenBao, and the one write.
//!
//! If the version that follows the base is there already, its value tells whether it is this rotation's: the value was
//! given, or is staged, or has its mark in the record.

use super::apply::{Apply, ApplyError};
use super::protocol::{Intent, Protocol};
use super::record::{Phase, Record};
use crate::call::kv2::VersionState;
use crate::error::{Code, Error};
use crate::host::Host;
use crate::operation::change::new_data;
use crate::operation::confirm::is_stored_as;
use crate::secret::{Secret, SecretValue};

/// What the steps came to.
pub(super) enum Outcome {
    /// Its version is there.
    Written,
    /// Its version is not there and will not be; what is outside is as it was.
    Abandoned(Error),
    /// It must be resumed.
    Unfinished(Error),
}

/// Who has written the version that follows the base.
enum Writer {
    ThisRotation,
    Another(Error),
    /// Nobody can say, and perhaps nobody ever will.
    Unknown(Error),
    /// It can't be said now, or another process is at work on the rotation.
    Unclear(Error),
}

impl<H: Host, A: Apply> Protocol<'_, H, A> {
    /// Makes the version that follows the base, unless it is there.
    pub async fn carry_out(&self, intent: Intent) -> Outcome {
        let Intent { record, is_new, held, value } = intent;
        let Some(mut value) = value else { return self.look_at_next(&record).await };
        if let Some((stage, _)) = &self.outside {
            let staged = match self.is_known_by_stage(&record) {
                true => stage.staged(self.operation, &record.op).await,
                false => stage.value(self.operation, &record.op, value).await.map(Some),
            };
            value = match staged {
                Ok(Some(value)) => value,
                // Nothing was staged, so nothing outside was changed.
                Ok(None) => {
                    return Outcome::Abandoned(self.error(Code::CasConflict, "it stopped before it changed anything"));
                }
                // Nothing was changed, and nothing will be.
                Err(error) if is_new && is_final_refusal(&error) && error.code() != Code::RotationInProgress => {
                    return Outcome::Abandoned(error);
                }
                Err(error) => return Outcome::Unfinished(error),
            };
            // Another process may have resumed and finished it meanwhile. Then the stage was gone, and this value is a
            // new one.
            match self.operation.version_at_leader(self.at, None).await {
                Ok(newest) if newest.version() == record.base => {}
                Ok(_) => return self.look_at_next(&record).await,
                Err(error) => return Outcome::Unfinished(error),
            }
            if self.is_late(&record) {
                return Outcome::Unfinished(self.late());
            }
        }
        let (base, old) = (held.observation(), readable(&held).cloned());
        let data = match new_data(self.uri, held, &value) {
            Ok(data) => data,
            Err(error) => return Outcome::Abandoned(error),
        };
        let old = old.as_ref();
        if let Some((_, apply)) = &self.outside {
            if let Err(error) = apply.apply(old, &data).await {
                return self.undo(&record, old, &data, self.failed("apply", &error)).await;
            }
            if let Err(error) = apply.test(&data).await {
                return self.undo(&record, old, &data, self.failed("test", &error)).await;
            }
            if self.is_late(&record) {
                return Outcome::Unfinished(self.late());
            }
        }
        match self.operation.write(self.at, &data, Some(base)).await {
            Ok(_) => Outcome::Written,
            Err(error) if error.code() == Code::Indeterminate => Outcome::Unfinished(error),
            Err(error) if error.code() == Code::CasConflict => match self.writer_of_next(&record, Some(&value)).await {
                Writer::ThisRotation => Outcome::Written,
                // This call's write was refused for good, whatever became of the other version.
                Writer::Another(error) | Writer::Unknown(error) => self.undo(&record, old, &data, error).await,
                Writer::Unclear(error) => Outcome::Unfinished(error),
            },
            // The value was not written, so it must not stay in force outside.
            Err(error) if self.outside.is_some() => self.undo(&record, old, &data, error).await,
            Err(error) if is_final_refusal(&error) => Outcome::Abandoned(error),
            Err(error) => Outcome::Unfinished(error),
        }
    }

    /// The base is not the newest version any more: the rotation was cut off after its write, or another writer came in
    /// between.
    async fn look_at_next(&self, record: &Record) -> Outcome {
        let mut staged = None;
        if let Some((stage, _)) = &self.outside {
            staged = match stage.staged(self.operation, &record.op).await {
                Ok(staged) => staged,
                Err(error) => return Outcome::Unfinished(error),
            };
        }
        let (error, is_lost) = match self.writer_of_next(record, staged.as_ref()).await {
            Writer::ThisRotation => return Outcome::Written,
            Writer::Unclear(error) => return Outcome::Unfinished(error),
            Writer::Another(error) => (error, false),
            Writer::Unknown(error) => (error, true),
        };
        // The staged value may have been applied.
        let Some(staged) = staged else { return Outcome::Abandoned(error) };
        let base = match record.base {
            0 => VersionState::Nothing,
            base => match self.operation.version_at_leader(self.at, Some(base)).await {
                Ok(held) => held,
                Err(error) => return Outcome::Unfinished(error),
            },
        };
        let old = readable(&base).cloned();
        if is_lost && record.base > 0 && old.is_none() {
            // There is no old value to go back to, and the stage has the only copy of a value that may be in use.
            return Outcome::Unfinished(error);
        }
        match new_data(self.uri, base, &staged) {
            Ok(data) => self.undo(record, old.as_ref(), &data, error).await,
            Err(error) => Outcome::Abandoned(error),
        }
    }

    /// Finds out who has written the version that follows the base. `value` is what this rotation writes, if that is
    /// known.
    async fn writer_of_next(&self, record: &Record, value: Option<&SecretValue>) -> Writer {
        let found = match self.metadata().await {
            Ok(found) => found,
            Err(error) => return Writer::Unclear(error),
        };
        // Another process may have the lease by now, and have written a value of its own.
        match self.record_in(&found) {
            Ok(Some(theirs)) if theirs.op == record.op && theirs.phase == Phase::Finished => {
                return Writer::ThisRotation;
            }
            // This includes a later rotation that has begun by now.
            Ok(Some(theirs)) if self.is_lost(record, &theirs) => return Writer::Unclear(self.late()),
            _ => {}
        }
        let follower = record.base.saturating_add(1);
        if found.current < follower {
            return Writer::Another(
                self.error(Code::CasConflict, "the secret was deleted or recreated since the rotation began"),
            );
        }
        match self.operation.version_at_leader(self.at, Some(follower)).await {
            Ok(VersionState::Data(secret)) => match self.is_ours(record, value, &secret).await {
                Ok(true) => Writer::ThisRotation,
                Ok(false) => {
                    Writer::Another(self.error(Code::CasConflict, format!("another writer wrote version {follower}")))
                }
                Err(error) if error.code() == Code::Indeterminate => Writer::Unknown(error),
                Err(error) => Writer::Unclear(error),
            },
            Ok(held) => {
                let reason = format!("version {follower} is deleted, destroyed or pruned, so its writer is unknown");
                let error = self.error(Code::Indeterminate, reason);
                match held {
                    // If it is undeleted, the value outside must be the same.
                    VersionState::Deleted { .. } if self.outside.is_some() => Writer::Unclear(error),
                    _ => Writer::Unknown(error),
                }
            }
            Err(error) => Writer::Unclear(error),
        }
    }

    async fn is_ours(&self, record: &Record, value: Option<&SecretValue>, secret: &Secret) -> Result<bool, Error> {
        let fragment = self.uri.fragment();
        let stored = match &fragment {
            Some(fragment) => secret.value.expose().get(&**fragment),
            None => Some(secret.value.expose()),
        };
        let Some(stored) = stored else { return Ok(false) };
        // The staged value counts, even if this call was given another one.
        let value = value.or_else(|| self.rotation.given.as_ref().filter(|_| record.op == self.rotation.op));
        if value.is_some_and(|value| is_stored_as(value.expose(), stored)) || record.knows(stored) {
            return Ok(true);
        }
        if value.is_some() || !record.marks.is_empty() {
            return Ok(false);
        }
        if self.is_known_by_stage(record) {
            return Err(self.error(
                Code::Indeterminate,
                "the new value was given to another process and isn't known \
                 here",
            ));
        }
        // The value was given to a process that is gone. Here it is only known that the rotation changed no other key.
        let Some(fragment) = fragment else { return Ok(true) };
        let base = self.operation.version_at_leader(self.at, Some(record.base)).await?;
        let Some(base) = readable(&base) else { return Ok(true) };
        let others = |secret: &Secret| {
            let mut data = secret.value.clone();
            drop(data.expose_mut().as_object_mut().and_then(|map| map.remove(&*fragment)).map(SecretValue::from));
            data
        };
        Ok(is_stored_as(others(base).expose(), others(secret).expose()))
    }

    /// Brings the old value back outside OpenBao, because of this error. If that fails, the new one stays staged.
    async fn undo(&self, record: &Record, old: Option<&Secret>, data: &SecretValue, error: Error) -> Outcome {
        let Some((_, apply)) = &self.outside else { return Outcome::Abandoned(error) };
        // A process that has taken the rotation over needs the new value. If the record can't be read, the lease
        // counts.
        let holder = self.metadata().await.and_then(|found| self.record_in(&found));
        if self.is_late(record) || holder.is_ok_and(|holder| holder.is_some_and(|it| self.is_lost(record, &it))) {
            return Outcome::Unfinished(self.late());
        }
        match apply.undo(old, data).await {
            Ok(()) => Outcome::Abandoned(error),
            Err(undo) => {
                let reason = format!("{error}, and restoring the old value failed: {undo}");
                Outcome::Unfinished(self.error(Code::RotationFailed, reason))
            }
        }
    }

    fn failed(&self, step: &str, error: &ApplyError) -> Error {
        self.error(Code::RotationFailed, format!("{step} failed: {error}"))
    }

    fn late(&self) -> Error {
        let reason = "its lease expired, or it was resumed: another process may be working on it";
        self.error(Code::RotationInProgress, reason)
    }
}

/// Whether another try of the request would fail too, and nothing was changed.
fn is_final_refusal(error: &Error) -> bool {
    !error.code().is_retryable() && error.code() != Code::Indeterminate
}

/// The secret, where it can be read.
pub(super) fn readable(held: &VersionState) -> Option<&Secret> {
    match held {
        VersionState::Data(secret) => Some(secret),
        VersionState::Deleted { .. } | VersionState::Destroyed { .. } | VersionState::Nothing => None,
    }
}
