//! Decides what to do with a staged value. Anything may have happened since it was staged, so the decision depends on
//! which values the target accepts now.
//!
//! P is the newest published value, and S the staged one. The first matching row applies:
//!
//! | | state | action |
//! |---|---|---|
//! | 1 | Nothing is staged for this key | start |
//! | 2 | P is missing, and S wasn't going to create it | stop |
//! | 3 | S was published | finish |
//! | 4 | P fails, and S passes | publish S |
//! | 5 | S's rotation was interrupted, and P is still the value that it replaces | apply, test and publish S |
//! | 6 | P passes or never existed, or S was undone | supersede S |
//! | 7 | Neither passes | stop |
//!
//! A failed test proves little, since the target may be down. So only a passed test or a published value allows
//! discarding S.

/// What is known about a staged value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    /// Whether the secret or key has no value.
    pub is_missing: bool,
    /// Whether it had none when S was staged.
    pub creates: bool,
    /// Whether P, or the version that S's rotation would have written, holds S.
    pub is_published: bool,
    /// Whether S's rotation is recorded as `begun`.
    pub is_interrupted: bool,
    /// Whether P is known to equal the value that S was staged to replace.
    pub is_unchanged: bool,
    pub is_undone: bool,
    /// `None` until the target was queried.
    pub tests: Option<Tests>,
}

/// The results of the step `test`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tests {
    pub published_passes: bool,
    pub staged_passes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Change nothing: the secret was deleted or moved.
    StopMissing,
    /// Record that S's rotation has finished.
    Finish,
    /// Test P and S, and decide again.
    Test,
    /// Publish S, without changing the target.
    Publish,
    /// Apply, test and publish S.
    Apply,
    /// Give S up without undoing it, which could disable a user that an operator has repaired. A new rotation may start.
    Supersede,
    /// Change nothing: the target is down, or has a third value.
    StopNeitherPasses,
}

/// Applies rows 2 to 7.
pub(super) fn decide(facts: Facts) -> Action {
    if facts.is_missing && !facts.creates {
        return Action::StopMissing;
    }
    if facts.is_published {
        return Action::Finish;
    }
    let Some(Tests { published_passes, staged_passes }) = facts.tests else { return Action::Test };
    // Only a P that exists and fails shows that the test can fail at all.
    if !facts.is_missing && !published_passes && staged_passes {
        return Action::Publish;
    }
    // Apply even if S passes: with a test that always passes, skipping that would publish a dead password.
    if facts.is_interrupted && facts.is_unchanged {
        return Action::Apply;
    }
    if published_passes || facts.is_missing || facts.is_undone {
        return Action::Supersede;
    }
    Action::StopNeitherPasses
}
