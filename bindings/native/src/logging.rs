//! The debug event that is logged for each request.

use std::time::Duration;

use baokit_core::http::FailureKind;
use baokit_core::observe::{Attempt, Outcome, redact_path};

const TARGET: &str = "baokit::host";

/// A request's status or kind of failure, or `None` if it was cancelled.
pub(crate) type Ending = Option<Result<u16, FailureKind>>;

pub(crate) fn attempt(attempt: &Attempt, outcome: &Outcome<'_>) {
    let (method, node, target) = (attempt.method.as_str(), attempt.node.as_str(), attempt.expose_target());
    request(method, node, target, outcome.status().map(Ok).or(outcome.failure.map(Err)), outcome.duration);
}

pub(crate) fn request(method: &str, node: &str, target: &str, ending: Ending, elapsed: Duration) {
    // A query may hold a credential, such as the code of an OIDC callback.
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    // A macro evaluates its fields only if the event is enabled.
    let target = || redact_path(path);
    match ending {
        Some(Ok(status)) => {
            tracing::debug!(target: TARGET, method, node, target = &*target(), status, ?elapsed, "response received")
        }
        Some(Err(kind)) => {
            tracing::debug!(target: TARGET, method, node, target = &*target(), ?kind, ?elapsed, "no response")
        }
        None => tracing::debug!(target: TARGET, method, node, target = &*target(), ?elapsed, "request cancelled"),
    }
}
