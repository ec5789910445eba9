//! `wasi:http` 0.2, on wstd's event loop. wstd's own HTTP client reports a refused connection as a reset, which would
//! make a write that was never sent indeterminate.
//!
//! Dropping a resource cancels its work. The runtime traps if a resource is dropped before one that was derived from
//! it, so each has its own variable, declared after its parent.

use std::time::Duration;

use baokit_core::http::{Body, Failure, Request, Response};
use wasip2::clocks::monotonic_clock;
use wasip2::http::outgoing_handler;
pub(super) use wasip2::http::types::{self, OutgoingRequest};
use wasip2::io::streams::StreamError;
use wstd::io::AsyncOutputStream;
use wstd::runtime::AsyncPollable;
use zeroize::Zeroizing;

use super::failure::{classify, truncated};
use super::{CHUNK_BYTES, headers, nanoseconds, options, set_method_and_url, while_uploading};
use crate::edge::{rejected, response_head};

/// All tasks of an instance share one event loop.
pub(in crate::edge) const WAKES_ACROSS_TASKS: bool = true;

pub(in crate::edge) async fn sleep(duration: Duration) {
    AsyncPollable::new(monotonic_clock::subscribe_duration(nanoseconds(duration))).wait_for().await;
}

pub(in crate::edge) async fn send(request: &Request) -> Result<Response, Failure> {
    let outgoing = OutgoingRequest::new(headers(request)?);
    set_method_and_url(&outgoing, request)?;
    // Opening a body that isn't needed would send an empty chunked one.
    let body = request.body().map(|_| outgoing.body()).transpose().map_err(|()| rejected("the body"))?;
    let pending =
        outgoing_handler::handle(outgoing, Some(options(request))).map_err(|code| classify(&code, request))?;
    match body.zip(request.body()) {
        Some((body, bytes)) => while_uploading(upload(body, bytes), receive(&pending, request)).await,
        None => receive(&pending, request).await,
    }
}

async fn upload(body: types::OutgoingBody, bytes: &Body) -> Option<()> {
    let stream = AsyncOutputStream::new(body.write().ok()?);
    stream.write_all(bytes.as_ref()).await.ok()?;
    stream.flush().await.ok()?;
    drop(stream);
    types::OutgoingBody::finish(body, None).ok()
}

async fn receive(pending: &types::FutureIncomingResponse, request: &Request) -> Result<Response, Failure> {
    AsyncPollable::new(pending.subscribe()).wait_for().await;
    let result = pending.get().and_then(Result::ok).unwrap_or(Err(types::ErrorCode::HttpResponseIncomplete));
    let incoming = result.map_err(|code| classify(&code, request))?;
    let (head, mut buffer) = response_head(incoming.status(), incoming.headers().entries())?;

    let body = incoming.consume().map_err(|()| truncated())?;
    let stream = body.stream().map_err(|()| truncated())?;
    let readable = AsyncPollable::new(stream.subscribe());
    loop {
        readable.wait_for().await;
        // wstd's stream would copy the chunk, and free it without wiping.
        match stream.read(CHUNK_BYTES as u64) {
            Ok(chunk) => buffer.push(&Zeroizing::new(chunk))?,
            Err(StreamError::Closed) => return Ok(head.with_body(buffer.finish())),
            Err(StreamError::LastOperationFailed(_)) => return Err(truncated()),
        }
    }
}
