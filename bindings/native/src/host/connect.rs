//! Applies each request's own connect timeout. reqwest has only one for the whole client.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tower_service::Service;

type BoxError = Box<dyn Error + Send + Sync>;

tokio::task_local! {
    /// The connect timeout of the request that is being polled. reqwest calls its connector from there.
    pub(super) static TIMEOUT: Duration;
}

/// A connector that gives up after [`TIMEOUT`].
#[derive(Clone)]
pub(super) struct WithTimeout<S>(pub S);

impl<S, R> Service<R> for WithTimeout<S>
where
    S: Service<R, Error = BoxError>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, destination: R) -> Self::Future {
        let connecting = self.0.call(destination);
        let limit = TIMEOUT.try_with(|limit| *limit).unwrap_or(Duration::MAX);
        Box::pin(async move {
            let timed_out = |_| Err(io::Error::from(io::ErrorKind::TimedOut).into());
            tokio::time::timeout(limit, connecting).await.unwrap_or_else(timed_out)
        })
    }
}
