//! Serializes a client's changes of one secret.
//!
//! A change reads the newest version and writes the next. If several changes read the same version, only one write
//! succeeds and the others must retry. Queueing them avoids those retries.

use super::{Client, Operation};
use crate::call::kv2::SecretLocation;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::session::semaphore::Slot;

/// An operation, with its place at the head of a secret's change queue if it was queued. Dropping it lets the next
/// change begin.
pub(super) struct QueuedOperation<'a, H> {
    pub operation: Operation<'a, H>,
    _slot: Option<Slot>,
}

impl<H: Host> Client<H> {
    /// Waits for the client's earlier changes of the secret, and then starts an operation. The wait counts towards its
    /// deadline, but takes no concurrency slot, so that a busy secret doesn't hold up the others.
    pub(super) async fn begin_queued(&self, at: SecretLocation<'_>) -> Result<QueuedOperation<'_, H>> {
        // Don't queue on Cloudflare Workers. There, the future of a request whose caller disconnects is never dropped,
        // so it would block the queue forever.
        if self.shared.platform.is_worker {
            return Ok(self.begin_unqueued());
        }
        let deadline = self.host.now().monotonic.saturating_add(self.timeout);
        let slot = self.shared.with(|session| session.queues.queue_change(at.key()));
        if let Some(slot) = &slot
            && !slot.wait_until_granted(&self.host, deadline).await
        {
            let reason = "timed out waiting for this client's earlier changes of the secret";
            return Err(Error::new(Code::DeadlineExceeded).about(at.key()).because(reason));
        }
        Ok(QueuedOperation { operation: self.begin_with_deadline(deadline), _slot: slot })
    }

    pub(super) fn begin_unqueued(&self) -> QueuedOperation<'_, H> {
        QueuedOperation { operation: self.begin(), _slot: None }
    }
}
