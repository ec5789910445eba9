//! Logs the requests that no client sends, and that therefore don't reach `Host::log_attempt`.

use std::time::Instant;

use baokit_core::http::{Failure, Request, Response};

use crate::logging::{self, Ending};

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
        logging::request(request.method().as_str(), request.node().as_str(), request.target(), ending, start.elapsed());
    }
}
