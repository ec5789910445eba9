//! Rotations that also change an external system, such as a database password. The new value is staged next to the
//! secret, so that an interrupted rotation resumes with the same value.
//!
//! The stage is a separate secret at `PATH.baokit-stage`. The policy must allow `create`, `update` and `read` on
//! `MOUNT/data/PATH.baokit-stage` and `delete` on `MOUNT/metadata/PATH.baokit-stage`. The stage is deleted with all its
//! versions when the rotation ends. If an interrupted rotation is never resumed, its stage remains until it is deleted
//! manually or the next rotation replaces it.

use serde_json::{Map, Value};

use crate::call::kv2::{SecretLocation, VersionState};
use crate::call::metadata;
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::operation::Operation;
use crate::operation::kv::cas::CasState;
use crate::secret::{Secret, SecretValue};
use crate::uri::path::{Mount, SecretPath};

/// Appended to a secret's path to form the path where a rotation stages its new value.
const STAGE_SUFFIX: &str = ".baokit-stage";

/// A change outside OpenBao that is part of a rotation, such as a new database password. Each step may run more than
/// once with the same values: after a crash, the process that resumes the rotation starts again with `apply`.
///
/// A step that hangs blocks the operation forever, so give each step a timeout below the client's deadline.
///
/// A step's error message becomes part of the rotation's error, so it must not contain a secret.
///
/// The new value is staged at `PATH.baokit-stage` until the rotation ends. The policy must allow `create`, `update` and
/// `read` on `MOUNT/data/PATH.baokit-stage` and `delete` on `MOUNT/metadata/PATH.baokit-stage`. A leftover stage can be
/// deleted manually, and the next rotation replaces it.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Apply, ApplyError, Secret, SecretValue};
///
/// struct Database;
///
/// impl Apply for Database {
///     async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
///         Ok(()) // ALTER ROLE …
///     }
///     async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
///         Ok(()) // log in with it
///     }
///     async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
///         Ok(()) // ALTER ROLE … with the old password
///     }
/// }
/// # baokit_core_testing::run(async {
/// # let client = baokit_core_testing::server();
/// client.rotate_applied("openbao+kv2://secret/database#password", &client.rotation(), &Database).await?;
/// # Ok(())
/// # });
/// ```
pub trait Apply {
    /// Applies the new value to the external system, for example with `ALTER ROLE … PASSWORD`. `old` is the whole
    /// previous secret, if any, and `new` is the whole new secret.
    fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;

    /// Checks that the new value works, for example by logging in with it.
    fn test(&self, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;

    /// Restores the old value after a failed `apply` or `test`, a conflicting write, or a failure to write the secret.
    /// It may be called when `apply` changed nothing, and should then succeed. If it fails, the rotation remains
    /// unfinished and can be resumed.
    fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;
}

/// Why a step of [`Apply`] failed.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::ApplyError;
///
/// let error = ApplyError::new("the database rejected the new password"); // never include the password
/// assert_eq!(error.to_string(), "the database rejected the new password");
/// ```
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ApplyError(String);

impl ApplyError {
    /// Creates an error with this reason, which must not contain a secret.
    #[must_use]
    pub fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}

/// An [`Apply`] that does nothing, for rotations without an external system.
pub(super) struct NoopApply;

impl Apply for NoopApply {
    async fn apply(&self, _old: Option<&Secret>, _new: &SecretValue) -> Result<(), ApplyError> {
        Ok(())
    }

    async fn test(&self, _new: &SecretValue) -> Result<(), ApplyError> {
        Ok(())
    }

    async fn undo(&self, _old: Option<&Secret>, _new: &SecretValue) -> Result<(), ApplyError> {
        Ok(())
    }
}

/// The sibling path that holds a rotation's new value until the rotation ends.
pub(super) struct StagingPath {
    mount: Mount,
    path: SecretPath,
}

impl StagingPath {
    pub fn for_secret(at: SecretLocation<'_>) -> Result<Self> {
        let (mount, path) = at.parts();
        Ok(Self { mount: Mount::parse(mount)?, path: SecretPath::parse(&format!("{path}{STAGE_SUFFIX}"))? })
    }

    fn address(&self) -> SecretLocation<'_> {
        SecretLocation::new(&self.mount, &self.path)
    }

    /// Returns the value staged by the rotation whose ID is `op`, if any.
    pub async fn read<H: Host>(&self, operation: &Operation<'_, H>, op: &str) -> Result<Option<SecretValue>> {
        Ok(staged_value(&operation.read_version_strong(self.address(), None).await?, op))
    }

    /// Returns the value already staged by the rotation whose ID is `op`. If there is none, stages and returns `value`.
    pub async fn get_or_insert<H: Host>(
        &self,
        operation: &Operation<'_, H>,
        op: &str,
        value: SecretValue,
    ) -> Result<SecretValue> {
        let held = operation.read_version_strong(self.address(), None).await?;
        if let Some(value) = staged_value(&held, op) {
            return Ok(value);
        }
        let mut data = Map::new();
        data.insert("operation_id".to_owned(), op.into());
        data.insert("value".to_owned(), value.expose().clone());
        let data = SecretValue::from(data);
        match operation.write(self.address(), &data, Some(CasState::new(held.observation()))).await {
            Ok(_) => Ok(value),
            // Another process staged a value first. Use that value if it belongs to the same rotation.
            Err(error) if error.code() == Code::CasConflict => self.read(operation, op).await?.ok_or_else(|| {
                let reason = "another rotation of the secret has staged its value";
                Error::new(Code::RotationInProgress).about(self.address().key()).because(reason)
            }),
            Err(error) => Err(error),
        }
    }

    /// Deletes the stage with all its versions. A failure is only a warning: the rotation has already ended.
    pub async fn remove<H: Host>(&self, operation: &Operation<'_, H>) {
        let _invalidation = operation.invalidate_on_drop(self.address());
        let key = self.address().key();
        operation.with_session(|session| session.seen.expect_deletion(&key, true));
        if let Err(error) = operation.run(metadata::delete(self.address())).await {
            let client = operation.client;
            client.host.notice(&Notice::StageNotDeleted { stage: client.shared.name(&key), code: error.code() });
        }
    }
}

fn staged_value(held: &VersionState, op: &str) -> Option<SecretValue> {
    let VersionState::Data(secret) = held else { return None };
    let data = secret.value.expose();
    let is_same_rotation = data.get("operation_id").and_then(Value::as_str) == Some(op);
    data.get("value").filter(|_| is_same_rotation).map(SecretValue::from)
}
