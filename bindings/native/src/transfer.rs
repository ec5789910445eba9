//! Streaming bodies: downloads into a writer and uploads from a reader.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use baokit_core::http::{Failure, FailureKind, Sink, Source};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::oneshot;

use crate::threads::{Worker, run_or_inline};

/// The buffer size for uploads.
const CHUNK_SIZE: usize = 64 * 1024;

/// Runs file I/O on another thread, so that it doesn't stall other requests.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    run_or_inline(work).await.unwrap_or_else(|_| Err(task_failed()))
}

fn task_failed() -> Failure {
    Failure::new(FailureKind::Caller, "the I/O task panicked")
}

/// Streams a response body into `sink`.
pub(crate) async fn download(mut response: reqwest::Response, sink: &Sink) -> Result<(), Failure> {
    let worker = Worker::start_or_inline().await;
    while let Some(chunk) =
        response.chunk().await.map_err(|error| Failure::new(FailureKind::Body, crate::host::innermost(&error)))?
    {
        let sink = sink.clone();
        worker.submit(move || sink.write(&chunk)).await.map_err(|_| task_failed())??;
    }
    Ok(())
}

/// A request body that streams from a [`Source`].
pub(crate) struct Upload {
    source: Source,
    left: u64,
    worker: Worker,
    /// The pending read. Dropping the upload cancels a read that hasn't started, so that it can't consume data from the
    /// next attempt.
    chunk: Option<oneshot::Receiver<Result<Vec<u8>, Failure>>>,
}

impl Upload {
    /// Rewinds `source` and starts an upload.
    pub async fn new(source: &Source) -> Result<Self, Failure> {
        let (source, again) = (source.clone(), source.clone());
        let worker = Worker::start_or_inline().await;
        let left = worker.submit(move || again.rewind()).await.map_err(|_| task_failed())??;
        Ok(Self { source, left, worker, chunk: None })
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = ReaderFailed;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ReaderFailed>>> {
        let Self { source, left, worker, chunk } = &mut *self;
        let pending = chunk.get_or_insert_with(|| {
            let source = source.clone();
            let length = CHUNK_SIZE.min(usize::try_from(*left).unwrap_or(CHUNK_SIZE));
            worker.submit(move || {
                let mut chunk = vec![0; length];
                let read = source.read(&mut chunk)?;
                chunk.truncate(read);
                Ok(chunk)
            })
        });
        let read = ready!(Pin::new(pending).poll(context));
        self.chunk = None;
        Poll::Ready(match read.unwrap_or_else(|_| Err(task_failed())) {
            Ok(chunk) if !chunk.is_empty() => {
                self.left = self.left.saturating_sub(chunk.len() as u64);
                Some(Ok(Frame::data(chunk.into())))
            }
            Ok(_) if self.left == 0 => None,
            Ok(_) => {
                let reason = "the reader ended before its declared length";
                Some(Err(ReaderFailed(Failure::new(FailureKind::Caller, reason))))
            }
            Err(failure) => Some(Err(ReaderFailed(failure))),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

/// Carries an error from the caller's reader through reqwest.
#[derive(Debug, thiserror::Error)]
#[error("the upload's reader failed")]
pub(crate) struct ReaderFailed(pub Failure);
