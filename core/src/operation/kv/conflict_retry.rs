//! Decides when and how often a change starts over after a conflict with another writer.

use std::time::Duration;

use super::Operation;
use crate::error::{Code, Error, Reason, Result};
use crate::expiry::Expiry;
use crate::host::Host;

/// The maximum number of rounds (a read followed by a write) of one change.
const MAX_ROUNDS: u32 = 8;

/// The range of a random pause's upper bound.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// Returns `true` if the version that a write would have created already exists with a different value.
pub(super) fn is_conflict(error: &Error) -> bool {
    error.code() == Code::CasConflict || error.has_reason(&Reason::OtherValueStored)
}

/// Counts the rounds of one change. A round reads the secret's newest version and tries to write the next version.
#[derive(Debug)]
pub(super) struct Rounds {
    failed: u32,
    /// When the current round began.
    began: Duration,
    /// The upper bound of the last pause.
    longest_pause: Duration,
    /// Whether the write of an earlier round may have been applied, or still may be.
    in_doubt: bool,
}

impl Rounds {
    pub const fn new(now: Duration) -> Self {
        Self { failed: 0, began: now, longest_pause: Duration::ZERO, in_doubt: false }
    }

    /// Starts another round. Returns `false` if there is none left.
    pub fn try_start_next(&mut self) -> bool {
        self.failed += 1;
        self.failed < MAX_ROUNDS
    }

    /// Pauses after a conflict, and starts another round. Returns the error if it isn't a conflict, or if this was the
    /// last round.
    pub async fn retry_on_conflict<H: Host>(&mut self, operation: &Operation<'_, H>, error: Error) -> Result<()> {
        if !is_conflict(&error) {
            return Err(error);
        }
        self.in_doubt |= error.code() == Code::Indeterminate;
        if self.try_start_next() {
            let now = operation.now();
            self.longest_pause = self.next_longest_pause(now, operation.deadline());
            let pause = operation.client.jitter().up_to(self.longest_pause);
            operation.client.sleep_until(Expiry::from_monotonic(now.saturating_add(pause))).await;
            self.began = operation.now();
            return Ok(());
        }
        let node = error.node().map(str::to_owned);
        let error = error.because(format!("the write conflicted with other writers {MAX_ROUNDS} times in a row"));
        Err(match node {
            Some(node) => error.at(node, MAX_ROUNDS),
            None => error,
        })
    }

    /// Returns the upper bound of the random pause after the round that has just failed.
    fn next_longest_pause(&self, now: Duration, deadline: Duration) -> Duration {
        // Of several overlapping rounds only one succeeds, so slower rounds must be spread over more time.
        let round_time = now.saturating_sub(self.began);
        let wanted = round_time.saturating_mul(8).max(self.longest_pause.saturating_mul(2));
        // Leave time for the later rounds: a write that the deadline interrupts has an unknown outcome.
        let spare = deadline.saturating_sub(now).saturating_sub(round_time) / 3;
        wanted.clamp(MIN_PAUSE, MAX_PAUSE).min(spare)
    }

    /// Converts the last round's error into the change's error, which is indeterminate if an earlier round may have
    /// been applied.
    pub fn final_error(&self, error: Error) -> Error {
        error.indeterminate_if(self.in_doubt)
    }
}
