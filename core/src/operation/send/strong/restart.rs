//! The pauses before a strong read starts again, after a failed unwrap or a read that missed the probed leader.
//!
//! Each of these restarts has cost the leader a write, so a lasting failure must not repeat them at a fixed pace.

use crate::error::{Error, Result};
use crate::host::Host;
use crate::operation::{Operation, RETRY_DELAY};
use crate::request_loop::Backoff;

/// How many restarts precede the backoff. A load balancer can need several to reach the right node of a healthy
/// cluster, and longer pauses would use up a short timeout.
const QUICK_RESTARTS: u32 = 8;

#[derive(Default)]
pub(super) struct Restarts {
    count: u32,
    backoff: Option<Backoff>,
}

impl Restarts {
    /// Sleeps before the restart that `error` has caused. Returns that error if no time is left.
    pub async fn wait<H: Host>(&mut self, operation: &Operation<'_, H>, error: &Error) -> Result<()> {
        let client = operation.client;
        let left = operation.deadline.saturating_sub(operation.now());
        let pace = operation.with_session(|session| session.platform);
        let mut pause = pace.min_pause(self.count).min(left / 2).max(RETRY_DELAY);
        self.count += 1;
        if self.count > QUICK_RESTARTS {
            let backoff = self.backoff.get_or_insert_with(|| Backoff::new(client.shared.next_seed(&client.host)));
            pause = backoff.delay_after_failure(pause, left);
        }
        let may_retry = operation.wait_to_retry_after(pause.max(error.retry_after().unwrap_or_default())).await;
        if may_retry { Ok(()) } else { Err(error.clone()) }
    }
}
