//! The application's steps in a rotation that also changes an external system.

use std::sync::Arc;

use baokit_core::{Apply, ApplyError, TestPlaceholder};
use uniffi::UnexpectedUniFFICallbackError;

use crate::foreign;
use crate::secret::{Secret, SecretValue};
use crate::value::Value;

/// A change outside OpenBao that is part of a rotation, such as a new database password. Each step may run more than
/// once with the same values. `old` is the whole previous secret, if any, and `new` is the whole new secret.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait RotationSteps: Send + Sync {
    /// Applies the new value to the external system.
    async fn apply(&self, old: Option<Arc<Secret>>, new: Arc<SecretValue>) -> Result<(), StepError>;

    /// Checks that the new value works.
    async fn test(&self, new: Arc<SecretValue>) -> Result<(), StepError>;

    /// Restores the old value after a failure. It must also succeed if `apply` changed nothing.
    async fn undo(&self, old: Option<Arc<Secret>>, new: Arc<SecretValue>) -> Result<(), StepError>;
}

/// The optional step `create`. It is a separate trait, because a foreign trait's methods can't have defaults.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait CreateStep: Send + Sync {
    /// Returns the new secret or its changed keys.
    async fn create(&self, old: Option<Arc<Secret>>, generated: Arc<SecretValue>) -> Result<Value, StepError>;
}

/// A failure of a rotation's step.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum StepError {
    /// The step failed. The reason appears in errors, so it must not contain a secret.
    #[error("{reason}")]
    Failed {
        /// A description of the failure, such as an error's name or code.
        reason: String,
    },
}

impl From<UnexpectedUniFFICallbackError> for StepError {
    fn from(_: UnexpectedUniFFICallbackError) -> Self {
        // Omit the original message, which could contain a password.
        Self::Failed { reason: "it failed with an error other than StepError".to_owned() }
    }
}

/// Adapts the application's steps to core's trait.
pub(crate) struct ForeignSteps {
    pub steps: Arc<dyn RotationSteps>,
    pub create: Option<Arc<dyn CreateStep>>,
    pub placeholder: TestPlaceholder,
}

impl Apply for ForeignSteps {
    async fn apply(&self, old: Option<&baokit_core::Secret>, new: &baokit_core::SecretValue) -> Result<(), ApplyError> {
        run(self.steps.apply(old.map(secret), value(new))).await
    }

    async fn test(&self, new: &baokit_core::SecretValue) -> Result<(), ApplyError> {
        let new = SecretValue { value: new.clone(), placeholder: Some(self.placeholder.clone()) };
        let outcome = run(self.steps.test(Arc::new(new))).await;
        self.placeholder.finish_test(outcome.is_ok());
        outcome
    }

    async fn undo(&self, old: Option<&baokit_core::Secret>, new: &baokit_core::SecretValue) -> Result<(), ApplyError> {
        run(self.steps.undo(old.map(secret), value(new))).await
    }

    fn can_create(&self) -> bool {
        self.create.is_some()
    }

    async fn create(
        &self,
        old: Option<&baokit_core::Secret>,
        generated: &baokit_core::SecretValue,
    ) -> Result<baokit_core::SecretValue, ApplyError> {
        let step = self.create.as_ref().ok_or_else(|| ApplyError::new("it isn't implemented"))?;
        let created = run(step.create(old.map(secret), value(generated))).await?;
        created.into_secret().map_err(|error| ApplyError::new(format!("its result is invalid: {error}")))
    }
}

async fn run<T>(step: impl Future<Output = Result<T, StepError>> + Unpin) -> Result<T, ApplyError> {
    foreign::call(step).await.map_err(|StepError::Failed { reason }| ApplyError::new(reason))
}

fn secret(secret: &baokit_core::Secret) -> Arc<Secret> {
    Arc::new(Secret(secret.clone()))
}

fn value(value: &baokit_core::SecretValue) -> Arc<SecretValue> {
    Arc::new(SecretValue::from(value.clone()))
}
