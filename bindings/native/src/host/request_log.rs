//! The debug event that is logged for each request.

use std::time::{Duration, Instant};

use baokit_core::http::{Failure, FailureKind, Request, Response};

const TARGET: &str = "baokit::host";

/// A request's status or kind of failure, or `None` if it was cancelled.
type Ending = Option<Result<u16, FailureKind>>;

pub(super) fn log(method: &str, node: &str, target: &str, ending: Ending, elapsed: Duration) {
    // A query may hold a credential, such as the code of an OIDC callback.
    let target = target.split_once('?').map_or(target, |(path, _)| path);
    match ending {
        Some(Ok(status)) => {
            tracing::debug!(target: TARGET, method, node, target, status, ?elapsed, "response received")
        }
        Some(Err(kind)) => tracing::debug!(target: TARGET, method, node, target, ?kind, ?elapsed, "no response"),
        None => tracing::debug!(target: TARGET, method, node, target, ?elapsed, "request cancelled"),
    }
}

/// Logs a request on drop, so that cancelled requests are logged too.
pub(super) struct RequestLog<'a> {
    request: &'a Request,
    start: Instant,
    ending: Ending,
}

impl<'a> RequestLog<'a> {
    pub fn start(request: &'a Request) -> Self {
        Self { request, start: Instant::now(), ending: None }
    }

    pub fn end(mut self, result: &Result<Response, Failure>) {
        self.ending = Some(result.as_ref().map(Response::status).map_err(Failure::kind));
    }
}

impl Drop for RequestLog<'_> {
    fn drop(&mut self) {
        let Self { request, start, ending } = *self;
        log(request.method().as_str(), request.node().as_str(), request.target(), ending, start.elapsed());
    }
}
