//! Limits how often a change starts over after a conflict with another writer.

use crate::error::{Code, Error, Reason, Result};

/// The maximum number of rounds (a read followed by a write) of one change.
const MAX_ROUNDS: u32 = 8;

/// Returns `true` if the version that a write would have created already exists with a different value.
pub(super) fn is_conflict(error: &Error) -> bool {
    error.code() == Code::CasConflict || error.has_reason(&Reason::OtherValueStored)
}

/// Counts the rounds of one change. A round reads the secret's newest version and tries to write the next version.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    failed: u32,
    /// Whether the write of an earlier round may have been applied, or still may be.
    in_doubt: bool,
}

impl Rounds {
    /// Starts another round. Returns `false` if there is none left.
    pub fn try_start_next(&mut self) -> bool {
        self.failed += 1;
        self.failed < MAX_ROUNDS
    }

    /// Starts another round after a conflict. Returns the error if it isn't a conflict, or if this was the last round.
    pub fn retry_on_conflict(&mut self, error: Error) -> Result<()> {
        if !is_conflict(&error) {
            return Err(error);
        }
        self.in_doubt |= error.code() == Code::Indeterminate;
        if self.try_start_next() {
            return Ok(());
        }
        let node = error.node().map(str::to_owned);
        let error = error.because(format!("the write conflicted with other writers {MAX_ROUNDS} times in a row"));
        Err(match node {
            Some(node) => error.at(node, MAX_ROUNDS),
            None => error,
        })
    }

    /// Converts the last round's error into the change's error, which is indeterminate if an earlier round may have
    /// been applied.
    pub fn final_error(&self, error: Error) -> Error {
        error.indeterminate_if(self.in_doubt)
    }
}
