//! Tests a version that no rotation has published, such as a rollback or a manual edit.
//!
//! A scheduled call that isn't due would otherwise report success for a whole period while logins fail. Failed logins
//! can lock an account, so one job claims the test with `metadata_cas`, and all jobs share its result. Claiming
//! a test and storing its result are two metadata writes.
//!
//! A failure never causes a rotation: with alternating users, that could disable the user that is in use. So the result
//! has its own metadata key: a failure in the rotation record would start a recovery.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::apply::{Apply, ApplyError};
use super::protocol::{MAX_ROUNDS, MetadataSnapshot, RotationRun};
use super::record::{Phase, RECORD_KEY, Record, from_metadata_value, hash_fragment, to_metadata_value};
use super::schedule::test_key;
use crate::call::kv2::Version;
use crate::call::metadata::{MAX_KEYS, MetadataChange};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::operation::kv::change::secret_data;
use crate::secret::Secret;

/// The pause after a version's first test, which doubles with each attempt. An hourly job retests at its next run.
const RETEST_SECONDS: u64 = 50 * 60;

/// The stored state of a version's test.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct TestRecord {
    /// Identifies the version. Its number could be reused after a snapshot is restored.
    created_time: String,
    result: TestResult,
    attempts: u8,
    /// The Unix time of the next attempt, unless the version has passed.
    next: u64,
    /// The random ID of the call that claimed the last attempt.
    by: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TestResult {
    /// The first attempt has no result yet.
    Pending,
    Passed,
    Failed,
}

impl TestRecord {
    /// Returns the record of the test of `version`, for the key whose stamp is `stamp_key`.
    fn find(custom: &BTreeMap<String, String>, stamp_key: &str, version: &Version) -> Option<Self> {
        let record: Self = from_metadata_value(custom.get(&test_key(stamp_key))?)?;
        (record.created_time == version.created_time()).then_some(record)
    }

    /// Returns the record with which the call `by` claims the attempt after `last`.
    fn claim(version: &Version, last: Option<&Self>, by: &str, now: u64) -> Self {
        let earlier_attempts = last.map_or(0, |last| last.attempts);
        let pause = RETEST_SECONDS.saturating_mul(2_u64.saturating_pow(earlier_attempts.into()));
        Self {
            created_time: version.created_time().to_owned(),
            // An attempt without a result counts as failed, or a test that always hangs would never be reported.
            result: if last.is_some() { TestResult::Failed } else { TestResult::Pending },
            attempts: earlier_attempts.saturating_add(1),
            next: now.saturating_add(pause),
            by: by.to_owned(),
        }
    }

    fn is_due(&self, now: u64) -> bool {
        self.result != TestResult::Passed && self.next <= now
    }
}

/// Returns `true` if `version` has failed the test of the key whose stamp is `stamp_key`.
pub(super) fn has_failed_test(custom: &BTreeMap<String, String>, stamp_key: &str, version: &Version) -> bool {
    TestRecord::find(custom, stamp_key, version).is_some_and(|record| record.result == TestResult::Failed)
}

/// The outcome of an attempt to claim a test.
enum Claim {
    /// This call runs the test, on this data.
    Won(Secret),
    /// The metadata or the secret has changed since it was read.
    Outdated,
    /// The test can't be recorded, for this reason.
    Impossible(&'static str),
}

impl<H: Host, A: Apply> RotationRun<'_, H, A> {
    /// Fails if the newest version is deleted, or was written outside a rotation and fails the step `test`. Sends no
    /// request unless a test is due, and never changes the target.
    pub async fn check_outside_write(&self, mut found: MetadataSnapshot) -> Result<()> {
        let Some((_, target)) = &self.external else { return Ok(()) };
        for _ in 0..MAX_ROUNDS {
            let Some(version) = self.outside_version(&found)? else { return Ok(()) };
            let now = self.operation.client.host.now().wall.as_secs();
            let last = TestRecord::find(&found.custom, &self.schedule.stamp_key, version);
            if last.as_ref().is_some_and(|last| !last.is_due(now)) {
                return self.report_stored_result(&found, last, now);
            }
            let claim = TestRecord::claim(version, last.as_ref(), &self.holder_id, now);
            match self.claim_test(&found, &claim).await? {
                Claim::Won(secret) => return self.run_test(target, &secret, &found, claim).await,
                Claim::Outdated => found = self.metadata().await?,
                Claim::Impossible(reason) => {
                    let client = self.operation.client;
                    let uri = client.shared.name(self.uri.as_str());
                    client.host.notice(&Notice::VersionNotTested { uri, version: found.current, reason });
                    return self.report_stored_result(&found, last, now);
                }
            }
        }
        Err(self.error(Code::RotationInProgress, "other processes kept changing the metadata"))
    }

    /// Returns the newest version, unless this key's rotation has tested and published it, or a rotation is unfinished.
    fn outside_version<'m>(&self, found: &'m MetadataSnapshot) -> Result<Option<&'m Version>> {
        let is_rotating = self.parse_record(found)?.is_some_and(|record| record.phase == Phase::Begun);
        let Some(newest) = found.newest.as_ref().filter(|_| !is_rotating) else { return Ok(None) };
        if newest.is_deleted_or_destroyed(self.operation.client.host.now().wall) {
            return Err(self.deleted_error(found));
        }
        let stamp = found.custom.get(&self.schedule.stamp_key);
        let is_edited = stamp.is_some_and(|stamp| stamp != newest.created_time());
        // A rotation without steps stamps a value that the target never got.
        let had_no_steps = self.finished_rotation(found).is_some_and(|record| !record.applied);
        Ok((is_edited || had_no_steps).then_some(newest))
    }

    /// Returns the record of this key's last rotation, if that has finished and no other key was rotated since.
    fn finished_rotation(&self, found: &MetadataSnapshot) -> Option<Record> {
        let of = hash_fragment(self.uri.fragment().as_deref());
        self.parse_record(found).ok()?.filter(|record| record.of == of && record.phase == Phase::Finished)
    }

    async fn claim_test(&self, found: &MetadataSnapshot, claim: &TestRecord) -> Result<Claim> {
        // The next rotation needs room for its record, even if that was removed.
        let key = test_key(&self.schedule.stamp_key);
        let other_keys = found.custom.keys().filter(|name| **name != key && *name != RECORD_KEY).count();
        if other_keys + 2 > MAX_KEYS {
            return Ok(Claim::Impossible("its custom_metadata is full; remove keys that you don't need"));
        }
        match self.read_and_claim(found, claim).await {
            Err(error) if error.code() == Code::CasConflict => Ok(Claim::Outdated),
            Err(error) if error.code() == Code::PermissionDenied => {
                Ok(Claim::Impossible("the token lacks permission; grant read on its data, and update on its metadata"))
            }
            result => result,
        }
    }

    async fn read_and_claim(&self, found: &MetadataSnapshot, claim: &TestRecord) -> Result<Claim> {
        // Read first, so that a failed read doesn't postpone the test.
        let held = self.operation.read_version_strong(self.at, None).await?;
        if held.version() != found.current {
            return Ok(Claim::Outdated);
        }
        let secret = secret_data(&held).ok_or_else(|| self.deleted_error(found))?;
        self.write_test_record(found, claim).await?;
        Ok(Claim::Won(secret.clone()))
    }

    /// Tests `secret`, and stores the result. `before` is the metadata in which this call made its `claim`.
    async fn run_test(&self, target: &A, secret: &Secret, before: &MetadataSnapshot, claim: TestRecord) -> Result<()> {
        let tested = match self.rotated_value(secret) {
            Some(_) => target.test(&secret.value).await,
            None => Err(ApplyError::new("it lacks the rotated key")),
        };
        let result = if tested.is_ok() { TestResult::Passed } else { TestResult::Failed };
        self.allow_overtime();
        // Storing the result is best effort: without it, the version is tested again later.
        for _ in 0..MAX_ROUNDS {
            let Ok(found) = self.metadata().await else { break };
            // A rotation that began during the test may have replaced the password, so a failure proves nothing.
            let is_overtaken = found.custom.get(RECORD_KEY).is_some_and(|it| Some(it) != before.custom.get(RECORD_KEY));
            if result == TestResult::Failed && is_overtaken {
                return Ok(());
            }
            let stored =
                found.newest.as_ref().and_then(|it| TestRecord::find(&found.custom, &self.schedule.stamp_key, it));
            if stored.as_ref() != Some(&claim) || claim.result == result {
                break;
            }
            let written = self.write_test_record(&found, &TestRecord { result, ..claim.clone() }).await;
            if !written.is_err_and(|error| error.code() == Code::CasConflict) {
                break;
            }
        }
        tested.map_err(|error| self.failed_test_error(before, &format!("test failed: {error}")))
    }

    async fn write_test_record(&self, found: &MetadataSnapshot, record: &TestRecord) -> Result<()> {
        let change = MetadataChange::new().custom(test_key(&self.schedule.stamp_key), to_metadata_value(record)?);
        self.change_metadata(found, &change).await
    }

    fn report_stored_result(&self, found: &MetadataSnapshot, last: Option<TestRecord>, now: u64) -> Result<()> {
        let Some(last) = last.filter(|last| last.result == TestResult::Failed) else { return Ok(()) };
        let minutes = last.next.saturating_sub(now).div_ceil(60);
        Err(self.failed_test_error(found, &format!("its last test failed; the next is due in {minutes} min")))
    }

    fn failed_test_error(&self, found: &MetadataSnapshot, failure: &str) -> Error {
        let rotation = match self.finished_rotation(found) {
            Some(record) if record.applied => {
                format!("the rotation to version {}", record.base.saturating_add(1))
            }
            _ => "the last rotation with steps".to_owned(),
        };
        let reason = format!("version {} was written after {rotation}, and {failure}", found.current);
        let advice = "store a working value, such as that rotation's; if the target was the cause, wait for the next \
                      test, or write the same value again";
        self.error(Code::RotationFailed, reason).with_advice(advice)
    }

    fn deleted_error(&self, found: &MetadataSnapshot) -> Error {
        let reason = format!("its newest version, {}, is deleted or destroyed", found.current);
        let advice =
            "store a working value, or undelete a deleted one; if the secret is retired, stop its rotation job";
        self.error(Code::SecretDeleted, reason).with_advice(advice)
    }
}
