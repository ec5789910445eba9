//! Helpers for running a race under many shuttle schedules.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use baokit_core::http::{Failure, Request, Response};
use baokit_core::{Code, Host, Now};
use shuttle::scheduler::RandomScheduler;
use zeroize::Zeroizing;

/// The number of racing tasks, and the number of schedules to explore.
pub const TASKS: usize = 6;
pub const SCHEDULES: usize = 1000;

type Serve = Box<dyn Fn(Request) -> Pin<Box<dyn Future<Output = Response>>> + Send + Sync>;

/// A host that yields to other tasks whenever the core calls it.
pub struct RacingHost {
    serve: Serve,
    yield_fn: fn(),
}

impl RacingHost {
    pub fn new<F: Future<Output = Response> + 'static>(
        yield_fn: fn(),
        serve: impl Fn(Request) -> F + Send + Sync + 'static,
    ) -> Self {
        Self { serve: Box::new(move |request| Box::pin(serve(request))), yield_fn }
    }
}

impl Host for RacingHost {
    fn now(&self) -> Now {
        (self.yield_fn)();
        Now { monotonic: Duration::ZERO, wall: Duration::ZERO }
    }

    fn random(&self, buffer: &mut [u8]) {
        (self.yield_fn)();
        buffer.fill(7);
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        Ok((self.serve)(request).await)
    }

    /// Time is frozen, so no timeout fires. Only the short wait for the retry budget ends, which successes refill too.
    async fn sleep(&self, duration: Duration) {
        if duration <= Duration::from_millis(50) {
            return pause().await;
        }
        poll_fn(|_| {
            (self.yield_fn)();
            Poll::Pending
        })
        .await
    }
}

/// Runs `race` under `schedules` random schedules and returns each result.
pub fn explore<T: Send + 'static>(schedules: usize, race: impl Fn() -> T + Send + Sync + 'static) -> Vec<T> {
    let mut config = shuttle::Config::new();
    // Shuttle's default stack is too small for unoptimised builds.
    config.stack_size = 1 << 18;
    let results = Arc::new(Mutex::new(Vec::with_capacity(schedules)));
    let kept = results.clone();
    let runner = shuttle::Runner::new(RandomScheduler::new_from_seed(1, schedules), config);
    runner.run(move || {
        let result = race();
        kept.lock().unwrap().push(result);
    });
    Arc::try_unwrap(results).unwrap_or_else(|_| panic!("a task is still running")).into_inner().unwrap()
}

/// Returns the future's result, or drops it and returns `None` if it is pending more than `polls` times.
pub async fn cancel_after_polls<T>(work: impl Future<Output = T>, polls: usize) -> Option<T> {
    let mut work = pin!(work);
    let mut left = polls;
    poll_fn(|context| match (work.as_mut().poll(context), left) {
        (Poll::Ready(result), _) => Poll::Ready(Some(result)),
        (Poll::Pending, 0) => Poll::Ready(None),
        (Poll::Pending, _) => {
            left -= 1;
            Poll::Pending
        }
    })
    .await
}

/// Returns `Pending` once, which creates a cancellation point.
pub async fn pause() {
    let mut is_first = true;
    poll_fn(|context| match std::mem::take(&mut is_first) {
        true => {
            context.waker().wake_by_ref();
            Poll::Pending
        }
        false => Poll::Ready(()),
    })
    .await;
}

pub fn code<T>(result: baokit_core::Result<T>) -> Option<Code> {
    result.err().map(|error| error.code())
}

pub fn json(status: u16, body: impl Into<String>) -> Response {
    Response::new(status, Zeroizing::new(body.into().into_bytes())).header("Content-Type", b"application/json")
}
