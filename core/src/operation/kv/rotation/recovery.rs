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
//! | 4 | S's rotation was interrupted, and P is still the value that it replaces | apply, test and publish S |
//! | 5 | P fails, and S passes | publish S |
//! | 6 | Row 4 has failed | undo S, unless it passes |
//! | 7 | P passes or never existed, or S was undone | supersede S |
//! | 8 | Neither passes | stop |
//!
//! In row 5, a whole secret S also gets the keys that another writer has added since it was staged.
//!
//! A failed test proves little, since the target may be down. It can also take the whole deadline, or lock an account.
//! So a value is tested only if the decision depends on it, and the usual recoveries test no wrong password.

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
    /// Whether this call has already failed to apply or test S.
    pub has_failed: bool,
    /// The result of the step `test` for P, or `None` until it has run.
    pub published_passes: Option<bool>,
    /// The same for S.
    pub staged_passes: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Change nothing: the secret was deleted or moved.
    StopMissing,
    /// Record that S's rotation has finished.
    Finish,
    /// Test P, and decide again.
    TestPublished,
    /// Test S, and decide again.
    TestStaged,
    /// Publish S, without changing the target.
    Publish,
    /// Apply, test and publish S.
    Apply,
    /// Restore P in the target, and fail.
    Undo,
    /// Fail without an undo, since the target seems to have S.
    Fail,
    /// Fail, and leave S's rotation interrupted. Without a P, the target has only S, so a later call must continue it.
    Suspend,
    /// Give S up without undoing it, which could disable a user that an operator has repaired. A new rotation may start.
    Supersede,
    /// Change nothing: the target is down, or has a third value.
    StopNeitherPasses,
}

/// Applies rows 2 to 8.
pub(super) fn decide(facts: Facts) -> Action {
    if facts.is_missing && !facts.creates {
        return Action::StopMissing;
    }
    if facts.is_published {
        return Action::Finish;
    }
    // Apply without testing S first: with a test that always passes, that would publish a dead password.
    let may_continue = facts.is_interrupted && facts.is_unchanged;
    if may_continue && !facts.has_failed {
        return Action::Apply;
    }
    // A missing P doesn't fail, because it wouldn't show that the test can fail at all.
    let published_fails = match facts.published_passes {
        _ if facts.is_missing => false,
        Some(passes) => !passes,
        None => return Action::TestPublished,
    };
    match facts.staged_passes {
        None if published_fails || may_continue => Action::TestStaged,
        Some(true) if published_fails => Action::Publish,
        Some(true) if may_continue && facts.is_missing => Action::Suspend,
        Some(true) if may_continue => Action::Fail,
        Some(false) if may_continue => Action::Undo,
        _ if !published_fails || facts.is_undone => Action::Supersede,
        _ => Action::StopNeitherPasses,
    }
}
