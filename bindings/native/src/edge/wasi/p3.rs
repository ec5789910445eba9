//! `wasi:http` 0.3, on the runtime's event loop. Dropping a future or a stream cancels its work.

use std::pin::{Pin, pin};
use std::time::Duration;

use baokit_core::http::{Body, Failure, Request, Response};
use wasip3::clocks::monotonic_clock;
pub(super) use wasip3::http::types::{self, Request as OutgoingRequest};
use wasip3::wit_bindgen::{StreamResult, StreamWriter};
use wasip3::{wit_future, wit_stream};
use zeroize::{Zeroize, Zeroizing};

use super::failure::{classify, truncated};
use super::{CHUNK_BYTES, headers, nanoseconds, options, set_method_and_url, while_uploading};
use crate::edge::response_head;

/// Each incoming request is a task of the runtime, which only its own I/O resumes.
pub(in crate::edge) const WAKES_ACROSS_TASKS: bool = false;

pub(in crate::edge) async fn sleep(duration: Duration) {
    monotonic_clock::wait_for(nanoseconds(duration)).await;
}

pub(in crate::edge) async fn send(request: &Request) -> Result<Response, Failure> {
    let headers = headers(request)?;
    let (writer, contents) = request.body().map(|_| wit_stream::new()).unzip();
    // Dropping the writer sends this default: no trailers.
    let (trailers_writer, trailers) = wit_future::new(|| Ok(None));
    let (outgoing, _transmission) = OutgoingRequest::new(headers, contents, trailers, Some(options(request)));
    drop(trailers_writer);
    set_method_and_url(&outgoing, request)?;
    match writer.zip(request.body()) {
        Some((writer, bytes)) => while_uploading(upload(writer, bytes), receive(outgoing, request)).await,
        None => receive(outgoing, request).await,
    }
}

async fn upload(mut writer: StreamWriter<u8>, bytes: &Body) {
    let mut rest = bytes.as_ref();
    while let Some(chunk) = rest.chunks(CHUNK_BYTES).next() {
        let (result, chunk) =
            wipe_if_cancelled(writer.write(chunk.to_vec()), |write| write.cancel().1.into_vec()).await;
        chunk.into_vec().zeroize();
        let StreamResult::Complete(written) = result else { return };
        rest = rest.get(written..).unwrap_or_default();
    }
}

async fn receive(outgoing: OutgoingRequest, request: &Request) -> Result<Response, Failure> {
    let incoming = wasip3::http::client::send(outgoing).await.map_err(|code| classify(&code, request))?;
    let (head, mut buffer) = response_head(incoming.get_status_code(), incoming.get_headers().copy_all())?;

    // Dropping the writer tells the runtime that the response has been handled.
    let (_handled_writer, handled) = wit_future::new(|| Ok(()));
    let (mut stream, trailers) = types::Response::consume_body(incoming, handled);
    loop {
        let read = stream.read(Vec::with_capacity(CHUNK_BYTES));
        let (result, chunk) = wipe_if_cancelled(read, |read| read.cancel().1).await;
        buffer.push(&Zeroizing::new(chunk))?;
        if !matches!(result, StreamResult::Complete(_)) {
            break;
        }
    }
    // The stream ends in the same way if the connection is lost. Only the trailers have the error.
    trailers.await.map_err(|_| truncated())?;
    Ok(head.with_body(buffer.finish()))
}

/// Cancels a stream's read or write, and returns the buffer that it owned.
type Cancel<F> = fn(Pin<&mut F>) -> Vec<u8>;

/// Awaits a read or write. If it were simply dropped, it would free its buffer without wiping.
async fn wipe_if_cancelled<F: Future>(operation: F, cancel: Cancel<F>) -> F::Output {
    let mut guard = CancelOnDrop { operation: pin!(operation), cancel: Some(cancel) };
    let output = guard.operation.as_mut().await;
    guard.cancel = None;
    output
}

struct CancelOnDrop<'a, F> {
    operation: Pin<&'a mut F>,
    /// `None` once the operation has completed, after which cancelling it would panic.
    cancel: Option<Cancel<F>>,
}

impl<F> Drop for CancelOnDrop<'_, F> {
    fn drop(&mut self) {
        if let Some(cancel) = self.cancel {
            cancel(self.operation.as_mut()).zeroize();
        }
    }
}
