//! Explains the timeout of an operation that needs many requests.
//!
//! The last request's own error would blame the node, although the deadline only happened to fall on that request.

use std::time::Duration;

use super::{Operation, PAUSE};
use crate::error::{Code, Error};
use crate::host::Host;

/// The pace of an operation's steps.
pub(super) struct Progress<'a, H> {
    operation: &'a Operation<'a, H>,
    /// When the last step finished.
    last: Duration,
    /// The duration of the slowest step, or `None` if no step has finished.
    slowest: Option<Duration>,
}

impl<'a, H: Host> Progress<'a, H> {
    pub fn new(operation: &'a Operation<'a, H>) -> Self {
        Self { operation, last: operation.now(), slowest: None }
    }

    /// Records that a step has finished.
    pub fn advance(&mut self) {
        let now = self.operation.now();
        self.slowest = self.slowest.max(Some(now.saturating_sub(self.last)));
        self.last = now;
    }

    /// Replaces `error` if the deadline interrupted a step that was no slower than usual. The message counts `done` of
    /// `total`, followed by `unit`, such as "versions were read".
    pub fn explain(&self, error: Error, done: u64, total: u64, unit: &str) -> Error {
        let now = self.operation.now();
        // A host's timer may fire slightly early.
        let has_expired = now.saturating_add(PAUSE) >= self.operation.deadline;
        let is_on_pace = self.slowest.is_some_and(|slowest| now.saturating_sub(self.last) <= slowest * 2 + PAUSE);
        // A strong read reports a timeout as `StaleRead`, and a change as `Indeterminate`.
        let is_timeout = matches!(error.code(), Code::DeadlineExceeded | Code::StaleRead | Code::Indeterminate);
        if !(has_expired && is_on_pace && is_timeout) {
            return error;
        }
        let reason = format!("the deadline passed after {done} of {total} {unit}, although the server kept responding");
        let subject = error.subject().unwrap_or_default().to_owned();
        let timeout = Error::new(Code::DeadlineExceeded).about(subject).because(reason);
        if error.code() == Code::Indeterminate {
            return timeout
                .into_indeterminate()
                .with_advice("read the current state, and raise the timeout for a retry");
        }
        timeout.with_advice("raise the timeout (timeout, OPENBAO_TIMEOUT)")
    }
}
