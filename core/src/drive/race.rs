//! Waits for the first of two futures.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::Either;
use pin_project_lite::pin_project;

pin_project! {
    /// The future of [`race`]. Unlike `select` or an `async fn`, it adds only one level of nesting. To prove that an
    /// application's task is `Send`, the compiler descends into every future, and fails at a depth of 128.
    pub(crate) struct Race<L, R> {
        #[pin]
        left: L,
        #[pin]
        right: R,
    }
}

/// Returns the output of the future that completes first, and drops the other. `left` wins if both are ready.
pub(crate) fn race<L: Future, R: Future>(left: L, right: R) -> Race<L, R> {
    Race { left, right }
}

impl<L: Future, R: Future> Future for Race<L, R> {
    type Output = Either<L::Output, R::Output>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        match this.left.poll(context) {
            Poll::Ready(output) => Poll::Ready(Either::Left(output)),
            Poll::Pending => this.right.poll(context).map(Either::Right),
        }
    }
}
