//! Simulates a process that dies in the middle of a rotation: one step hangs until its task is dropped.

use baokit::{Apply, ApplyError, Secret, SecretValue};
use tokio::sync::Notify;

use crate::TwoRoles;

/// The step after which the rotation hangs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The new value is staged, and the database is unchanged.
    Staged,
    /// The database has the new password.
    Applied,
    /// The new password has been tested.
    Tested,
}

/// Applies new passwords like [`TwoRoles`], but stops after a step.
#[derive(Debug)]
pub struct Halt<'a> {
    roles: &'a TwoRoles,
    after: Step,
    reached: &'a Notify,
}

impl<'a> Halt<'a> {
    /// Creates a wrapper that notifies `reached` and hangs after `step`.
    #[must_use]
    pub fn after(step: Step, roles: &'a TwoRoles, reached: &'a Notify) -> Self {
        Self { roles, after: step, reached }
    }

    async fn stop_at(&self, step: Step) {
        if step == self.after {
            self.reached.notify_one();
            std::future::pending().await
        }
    }
}

impl Apply for Halt<'_> {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.stop_at(Step::Staged).await;
        self.roles.apply(old, new).await?;
        self.stop_at(Step::Applied).await;
        Ok(())
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.roles.test(new).await?;
        self.stop_at(Step::Tested).await;
        Ok(())
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.roles.undo(old, new).await
    }
}
