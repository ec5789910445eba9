//! The single write of a rotation without an external system, once this call holds the lease.
//!
//! The base is the version that the rotation replaces. The version after it may already exist. That version counts as
//! this rotation's if its value matches the caller's value, or a mark (short hash) in the record.

use serde_json::Value;

use super::apply::Apply;
use super::protocol::{Intent, RotationRun};
use super::record::{Phase, Record};
use crate::call::kv2::VersionState;
use crate::error::{Code, Error};
use crate::host::Host;
use crate::operation::kv::cas::{CasState, eq_as_stored};
use crate::operation::kv::change::{build_data, secret_data};
use crate::operation::kv::review::Review;
use crate::secret::{Secret, SecretValue};

/// The outcome of the steps.
pub(super) enum RotationOutcome {
    /// The rotation's version exists. Holds its `created_time`, unless another process has recorded it.
    Written(Option<String>),
    /// The rotation will never write its version.
    Abandoned(Error),
    /// The rotation must be resumed.
    Unfinished(Error),
}

/// Who wrote the version after the rotation's base (the version that the rotation replaces).
pub(super) enum Writer {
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

impl From<Writer> for RotationOutcome {
    fn from(writer: Writer) -> Self {
        match writer {
            Writer::Finished => Self::Written(None),
            Writer::ThisRotation(secret) => Self::Written(Some(secret.created_time)),
            Writer::Another(error) | Writer::Unknown(error) => Self::Abandoned(error),
            Writer::Undecided(error) => Self::Unfinished(error),
        }
    }
}

impl<H: Host, A: Apply> RotationRun<'_, H, A> {
    /// Writes the rotation's new version, unless that version already exists.
    pub async fn run_steps(&self, intent: Intent) -> RotationOutcome {
        let Intent { record, held, value, .. } = intent;
        let Some(value) = value else { return self.identify_next_writer(&record, None).await.into() };
        let base = held.observation();
        let deleted = held.deleted_version();
        let review = Review::of_rotation(self.uri, secret_data(&held), &value);
        let data = match build_data(self.uri, held, &value) {
            Ok(data) => data,
            Err(error) => return RotationOutcome::Abandoned(error),
        };
        match self.operation.write(self.at, &data, Some(CasState::new(base))).await {
            Ok(written) => {
                self.operation.client.warn_if_keys_dropped(self.uri, deleted);
                self.operation.client.report_review(self.uri, review);
                RotationOutcome::Written(Some(written.created_time().to_owned()))
            }
            Err(error) if error.code() == Code::CasConflict => {
                self.identify_next_writer(&record, Some(&value)).await.into()
            }
            Err(error) if is_permanent_failure(&error) => RotationOutcome::Abandoned(error),
            Err(error) => RotationOutcome::Unfinished(error),
        }
    }

    /// Returns the part of `secret` that the rotation changes.
    pub fn rotated_value<'s>(&self, secret: &'s Secret) -> Option<&'s Value> {
        match self.uri.fragment() {
            Some(fragment) => secret.value.expose().get(&*fragment),
            None => Some(secret.value.expose()),
        }
    }

    /// Determines who wrote the version after `record.base`. `value` is this rotation's new value, if known.
    pub async fn identify_next_writer(&self, record: &Record, value: Option<&SecretValue>) -> Writer {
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
            Ok(Some(theirs)) if record.is_taken_over(&theirs) => {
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
            Ok(_) => {
                let reason =
                    format!("version {next_version} is deleted, destroyed or pruned, so its writer is unknown");
                Writer::Unknown(self.error(Code::Indeterminate, reason))
            }
            Err(error) => Writer::Undecided(error),
        }
    }

    /// Returns `true` if this rotation wrote `secret`. `value` is the rotation's new value, if known.
    async fn is_own_write(&self, record: &Record, value: Option<&SecretValue>, secret: &Secret) -> Result<bool, Error> {
        let Some(stored) = self.rotated_value(secret) else { return Ok(false) };
        let value = value.or_else(|| self.rotation.given.as_ref().filter(|_| record.op == self.rotation.op));
        if value.is_some_and(|value| eq_as_stored(value.expose(), stored)) || record.matches_mark(stored) {
            return Ok(true);
        }
        if value.is_some() || !record.marks.is_empty() {
            return Ok(false);
        }
        if record.op != self.rotation.op {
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

    pub fn lease_lost_error(&self) -> Error {
        let reason = "its lock expired, or it was resumed: another process may be working on it";
        self.error(Code::RotationInProgress, reason)
    }
}

/// Returns `true` if the request changed nothing and a retry would fail too.
pub(super) fn is_permanent_failure(error: &Error) -> bool {
    !error.code().is_retryable() && error.code() != Code::Indeterminate
}
