//! Lets a run of the application's token, login or JWT function outlive the call that started it.
//!
//! The function may have spent a single-use refresh token. If it were cancelled with its call, the next run would send
//! that token again, and the identity provider would end the user's session.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures_timer::Delay;
use futures_util::future::{BoxFuture, FutureExt, Shared, select};

use crate::background::AbortOnDrop;

/// How long after its start a run can be joined. Without a limit, a function that hangs would block every later call.
const JOIN_WINDOW: Duration = Duration::from_secs(15);

/// Wraps `function`, so that a call joins its unfinished run instead of starting another.
///
/// A run that no call awaits is cancelled when it is too old to join, or when the wrapper is dropped, which closing the
/// client does. Its result is discarded, because it could expire before the next call.
pub(crate) fn joinable<T: Clone + Send + Sync + 'static>(
    function: impl Fn() -> BoxFuture<'static, T> + Send + Sync + 'static,
) -> impl Fn() -> BoxFuture<'static, T> + Send + Sync + 'static {
    let latest = Mutex::new(Weak::<Run<T>>::new());
    let keeper = Arc::default();
    move || {
        let mut latest = latest.lock().unwrap_or_else(PoisonError::into_inner);
        let run = latest.upgrade().filter(|run| run.is_joinable()).unwrap_or_else(|| Arc::new(Run::new(function())));
        *latest = Arc::downgrade(&run);
        Waiter { run, keeper: Arc::clone(&keeper) }.wait().boxed()
    }
}

/// One run of the function. Dropping it cancels the application's coroutine or task.
struct Run<T> {
    result: Shared<BoxFuture<'static, T>>,
    joinable_until: Duration,
}

impl<T: Clone> Run<T> {
    fn new(future: BoxFuture<'static, T>) -> Self {
        Self { result: future.shared(), joinable_until: baokit_os::now().monotonic.saturating_add(JOIN_WINDOW) }
    }

    fn time_left(&self) -> Duration {
        self.joinable_until.saturating_sub(baokit_os::now().monotonic)
    }

    fn is_joinable(&self) -> bool {
        self.result.peek().is_none() && !self.time_left().is_zero()
    }
}

/// A call that awaits a run. If it is dropped early, it hands the run to a background task.
struct Waiter<T: Clone + Send + Sync + 'static> {
    run: Arc<Run<T>>,
    /// The task that keeps an abandoned run alive.
    keeper: Arc<Mutex<Option<AbortOnDrop>>>,
}

impl<T: Clone + Send + Sync + 'static> Waiter<T> {
    async fn wait(self) -> T {
        self.run.result.clone().await
    }
}

impl<T: Clone + Send + Sync + 'static> Drop for Waiter<T> {
    fn drop(&mut self) {
        if !self.run.is_joinable() {
            return;
        }
        let run = self.run.clone();
        let task = AbortOnDrop::spawn(async move {
            select(run.result.clone(), Delay::new(run.time_left())).await;
        });
        match task {
            Ok(task) => *self.keeper.lock().unwrap_or_else(PoisonError::into_inner) = Some(task),
            Err(error) => log::warn!("the token, login or JWT function was cancelled with its call: {error}"),
        }
    }
}
