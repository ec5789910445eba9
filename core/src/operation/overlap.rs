//! Decides the *width* of a call on many secrets or items, which is how many requests it has in flight, and runs them.
//!
//! | state of the client's [pace](crate::session::pace) | width |
//! |---|---|
//! | the server hasn't executed a request | 1 |
//! | normal | `min(max_concurrent, 50, max(pool_size, 8))` |
//! | after a rate limit, a 503, a lost connection or a slow response | a third of that |
//! | the server is near | at most what the call's [`Limits`] say |

use std::future::poll_fn;
use std::iter::Enumerate;
use std::task::Poll;

use futures_util::future::{Join, Ready, join, ready};
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::Client;
use crate::host::Host;
use crate::session::connections::PLATFORM_LIMIT;

/// The most requests of one call, however large `max_concurrent` is. Each needs its own connection.
const MAX_WIDTH: usize = 50;

/// A smaller `pool_size` doesn't narrow a call any further.
const MIN_POOL_WIDTH: usize = 8;

/// The number of results before a batch of the command widens, and its width until then. Each of its tasks has its own
/// deadline, which large values would miss if more of them shared a narrow link. A single quick result doesn't rule
/// that out, because its value may be small.
const FIRST_TASKS: usize = 16;

/// A call's own limits on its width.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// The limit at any server.
    pub any: usize,
    /// The limit at a near server.
    pub near: usize,
}

impl Limits {
    pub const DEFAULT: Self = Self { any: MAX_WIDTH, near: 16 };
}

impl<H: Host> Client<H> {
    /// Returns how many requests a call may have in flight now.
    pub(super) fn width(&self, limits: Limits) -> usize {
        // A connection that the pool can't keep costs a handshake for each request.
        let pooled = self.settings.pool_size().max(MIN_POOL_WIDTH);
        let full = limits.any.min(MAX_WIDTH).min(self.settings.max_concurrent()).min(pooled);
        let now = self.host.now().monotonic;
        self.shared.with(|session| session.pace.width(full, limits.near, now)).min(self.platform_width())
    }

    /// Returns the width of a call that would otherwise miss its deadline. Even a slow response or a handshake costs
    /// less than that.
    pub(super) fn late_width(&self) -> usize {
        let is_ready = self.shared.with(|session| session.pace.is_ready());
        // The server may only fail the first secret, so try a second one.
        let width = if is_ready { self.platform_width() } else { 2 };
        width.min(self.settings.max_concurrent())
    }

    fn platform_width(&self) -> usize {
        if self.shared.platform.limits_connections { PLATFORM_LIMIT } else { MAX_WIDTH }
    }

    /// Runs `tasks`, at most `max_width` at a time, and returns their results in order. After a failure it starts no
    /// more, but waits for those in flight. It is public for the `baokit` command, and isn't part of the stable API.
    #[doc(hidden)]
    pub async fn run_batch<T, E>(
        &self,
        tasks: impl Iterator<Item = impl Future<Output = Result<T, E>>>,
        max_width: usize,
    ) -> Vec<Result<T, E>> {
        let mut tasks = Overlap::new(tasks);
        let mut has_failed = false;
        loop {
            let limit = match (has_failed, tasks.finished() < FIRST_TASKS) {
                (true, _) => 0,
                (false, true) => FIRST_TASKS.min(max_width),
                (false, false) => max_width,
            };
            match tasks.next(|| self.width(Limits::DEFAULT).min(limit)).await {
                Some(result) => has_failed |= result.is_err(),
                None => return tasks.into_results(),
            }
        }
    }
}

/// Runs a varying number of tasks at a time, and collects their results.
pub(super) struct Overlap<I, F: Future> {
    waiting: Enumerate<I>,
    running: FuturesUnordered<Join<Ready<usize>, F>>,
    /// Each result with the index of its task, in the order of their arrival.
    results: Vec<(usize, F::Output)>,
}

impl<I: Iterator<Item = F>, F: Future> Overlap<I, F> {
    pub fn new(tasks: I) -> Self {
        Self { waiting: tasks.enumerate(), running: FuturesUnordered::new(), results: Vec::new() }
    }

    /// Keeps `width` tasks running until one has finished, and returns its result. Returns `None` if none is running.
    ///
    /// `width` is called after each step of a task, so that a call widens as soon as its first response has arrived.
    pub async fn next(&mut self, width: impl Fn() -> usize) -> Option<&mut F::Output> {
        let finished = poll_fn(|context| {
            loop {
                let polled = self.running.poll_next_unpin(context);
                if matches!(polled, Poll::Ready(Some(_))) || self.running.len() >= width() {
                    return polled;
                }
                let Some((index, task)) = self.waiting.next() else { return polled };
                self.running.push(join(ready(index), task));
            }
        });
        let (_, result) = self.results.push_mut(finished.await?);
        Some(result)
    }

    /// Returns the number of tasks that have finished.
    pub fn finished(&self) -> usize {
        self.results.len()
    }

    /// Returns the results in the order of their tasks.
    pub fn into_results(mut self) -> Vec<F::Output> {
        self.results.sort_unstable_by_key(|(index, _)| *index);
        self.results.into_iter().map(|(_, result)| result).collect()
    }
}
