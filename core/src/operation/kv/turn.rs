//! Makes a client's changes of one secret take turns.
//!
//! A change reads the newest version and writes the next. Of many that read together, only one can win, and the others
//! would start over. In turns, each takes one round.

use super::{Client, Operation};
use crate::call::kv2::Address;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::session::semaphore::Slot;

/// An operation, and its turn at one secret. Dropping it lets the next change begin.
pub(super) struct Turn<'a, H> {
    pub operation: Operation<'a, H>,
    _slot: Option<Slot>,
}

impl<H: Host> Client<H> {
    /// Waits for the client's earlier changes of the secret, and then starts an operation. The wait counts towards its
    /// deadline, but takes no concurrency slot, so that a busy secret doesn't hold up the others.
    pub(super) async fn begin_in_turn(&self, at: Address<'_>) -> Result<Turn<'_, H>> {
        // On Workers, a request whose caller disconnects would never end its turn.
        if !self.host.wakes_across_tasks() {
            return Ok(self.begin_without_turn());
        }
        let deadline = self.host.now().monotonic.saturating_add(self.timeout);
        let slot = self.shared.with(|session| session.queues.queue_change(at.key()));
        if let Some(slot) = &slot
            && !slot.take(&self.host, deadline).await
        {
            let reason = "timed out waiting for this client's earlier changes of the secret";
            return Err(Error::new(Code::DeadlineExceeded).about(at.key()).because(reason));
        }
        Ok(Turn { operation: self.begin_by(deadline), _slot: slot })
    }

    pub(super) fn begin_without_turn(&self) -> Turn<'_, H> {
        Turn { operation: self.begin(), _slot: None }
    }
}
