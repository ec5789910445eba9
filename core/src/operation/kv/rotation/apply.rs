//! The application's steps in a rotation that also changes an external system, such as a database.

use crate::secret::{Secret, SecretValue};

/// A change outside OpenBao that is part of a rotation, such as a new database password. Each step may run more than
/// once with the same values: after a failure, the next call may `apply` again, or test the stored and the new value.
///
/// A step that hangs blocks the operation forever, so give each step a timeout below the client's deadline. After a
/// slower step, the rotation renews its lock and continues, so the call can outlast that deadline.
///
/// A step's error message becomes part of the rotation's error, so it must not contain a secret.
///
/// The new value is staged at `PATH.baokit-stage` until it is published. The policy must allow `create`, `update` and
/// `read` on `MOUNT/data/PATH.baokit-stage` and `delete` on `MOUNT/metadata/PATH.baokit-stage`. After a failure, the stage
/// may hold the only working value, so leave it for the next call.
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
/// # client.write("openbao+kv2://secret/database#password", "old").await?;
/// client.rotate_applied("openbao+kv2://secret/database#password", &client.rotation(), &Database).await?;
/// # Ok(())
/// # });
/// ```
pub trait Apply {
    /// Applies the new value to the external system, for example with `ALTER ROLE … PASSWORD`. `old` is the whole
    /// previous secret, if any, and `new` is the whole new secret.
    fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;

    /// Checks that a value works, for example by logging in with it. Recovery and scheduled calls also test the stored
    /// value, and rely on this to fail for one that doesn't work.
    fn test(&self, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;

    /// Restores the old value after a failed `apply` or `test`, or a failure to write the secret.
    /// It may be called when `apply` changed nothing, and should then succeed. If it fails, the rotation remains
    /// unfinished and can be resumed.
    fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> impl Future<Output = Result<(), ApplyError>>;

    /// Returns `true` if [`create`](Self::create) is implemented. Override both or neither.
    fn can_create(&self) -> bool {
        false
    }

    /// Returns the whole new secret, for example with the other of two users, or with a key that a provider issues. It
    /// runs under the lock, and only if the URI has no `#key` and the rotation has neither a value nor `make`.
    ///
    /// [`apply`](Self::apply) and [`test`](Self::test) get the result alone. Its shape isn't checked, so let `test` reject
    /// a wrong one. After that, a result that names only stored keys, none of them null, gains the secret's other keys.
    /// Any other result, and any with [`Rotation::or_create`](crate::Rotation::or_create), replaces the whole secret.
    ///
    /// If the process stops before the result is staged, this runs again, and an issued key is orphaned. So first revoke
    /// the keys that this job has issued, except that of `old`. If `old` is missing or doesn't work, revoke nothing.
    fn create(
        &self,
        old: Option<&Secret>,
        generated: &SecretValue,
    ) -> impl Future<Output = Result<SecretValue, ApplyError>> {
        let _ = (old, generated);
        std::future::ready(Err(ApplyError::new("it isn't implemented")))
    }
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
