//! Virtual time. The clock stands still while any task is runnable, and then jumps to the next timer. A minute of
//! waiting takes a millisecond, and scheduling is deterministic.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// A virtual clock and its timers. Clones share the same state.
#[derive(Clone, Default)]
pub struct Clock(Rc<Timers>);

#[derive(Default)]
struct Timers {
    now: Cell<Duration>,
    /// The next sequence number, so that timers with the same deadline fire in creation order.
    next_id: Cell<u64>,
    waiting: RefCell<BTreeMap<(Duration, u64), Waker>>,
    wakes: Cell<usize>,
}

impl Clock {
    /// The time since the clock was created.
    pub fn now(&self) -> Duration {
        self.0.now.get()
    }

    /// Sleeps for `duration`.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        Sleep { clock: self.clone(), at: self.now().saturating_add(duration), timer: None }
    }

    /// Advances the clock to `until` without firing timers.
    pub fn pass(&self, until: Duration) {
        self.0.now.set(self.now().max(until));
    }

    /// Jumps to the next timer and fires it. Returns `false` if no timer is due by `horizon`.
    fn advance(&self, horizon: Duration) -> bool {
        let mut waiting = self.0.waiting.borrow_mut();
        let Some(next) = waiting.first_entry().filter(|next| next.key().0 <= horizon) else { return false };
        self.pass(next.key().0);
        let waker = next.remove();
        drop(waiting);
        waker.wake();
        true
    }

    /// Runs futures concurrently to completion.
    ///
    /// # Panics
    /// If a future can never complete, because a wake-up was lost.
    pub fn run_all<T>(&self, work: impl IntoIterator<Item = impl Future<Output = T>>) -> Vec<T> {
        let (results, left) = (RefCell::new(Vec::new()), Cell::new(0));
        let executor = Executor::new(self);
        for (index, work) in work.into_iter().enumerate() {
            results.borrow_mut().push(None);
            left.set(index + 1);
            let (results, left) = (&results, &left);
            executor.spawn(async move {
                let result = work.await;
                results.borrow_mut()[index] = Some(result);
                left.set(left.get() - 1);
            });
        }
        for _ in 0..1_000_000 {
            if left.get() == 0 {
                break;
            }
            assert!(executor.round(), "nothing to wait for: a lost wake-up");
        }
        assert_eq!(left.get(), 0, "the futures didn't complete");
        self.0.wakes.set(self.wakes_between_tasks() + executor.0.ready.wakes.load(Ordering::Relaxed));
        drop(executor);
        results.into_inner().into_iter().flatten().collect()
    }

    /// How often a task in [`run_all`](Self::run_all) was woken by another task instead of a timer.
    pub fn wakes_between_tasks(&self) -> usize {
        self.0.wakes.get()
    }
}

/// The future returned by [`Clock::sleep`]. Dropping it cancels its timer.
pub struct Sleep {
    clock: Clock,
    at: Duration,
    timer: Option<(Duration, u64)>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let timers = self.clock.0.clone();
        if timers.now.get() >= self.at {
            return Poll::Ready(());
        }
        let timer = self.timer.unwrap_or_else(|| (self.at, timers.next_id.replace(timers.next_id.get() + 1)));
        self.timer = Some(timer);
        timers.waiting.borrow_mut().insert(timer, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        // Drop the waker only after the `RefCell` borrow has ended.
        let _waker = self.timer.and_then(|timer| self.clock.0.waiting.borrow_mut().remove(&timer));
    }
}

/// Identifies a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId(usize);

/// A single-threaded executor on a virtual clock. Clones share the same state.
#[derive(Clone)]
pub struct Executor<'a>(Rc<Tasks<'a>>);

struct Tasks<'a> {
    clock: Clock,
    /// A task's future is taken out while it is polled, so that it can spawn and kill other tasks.
    tasks: RefCell<Vec<Option<Task<'a>>>>,
    ready: Arc<Ready>,
    polls: Cell<u64>,
}

struct Task<'a> {
    work: Option<Pin<Box<dyn Future<Output = ()> + 'a>>>,
    waker: Arc<TaskWaker>,
}

/// The runnable tasks, in wake order.
#[derive(Default)]
struct Ready {
    queue: Mutex<VecDeque<usize>>,
    is_running: AtomicBool,
    /// The number of wake-ups issued by running tasks.
    wakes: AtomicUsize,
}

impl Ready {
    fn queue(&self) -> std::sync::MutexGuard<'_, VecDeque<usize>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct TaskWaker {
    task: usize,
    is_queued: AtomicBool,
    ready: Arc<Ready>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.ready.wakes.fetch_add(usize::from(self.ready.is_running.load(Ordering::Relaxed)), Ordering::Relaxed);
        if !self.is_queued.swap(true, Ordering::Relaxed) {
            self.ready.queue().push_back(self.task);
        }
    }
}

impl<'a> Executor<'a> {
    /// Creates an executor without tasks.
    pub fn new(clock: &Clock) -> Self {
        Self(Rc::new(Tasks {
            clock: clock.clone(),
            tasks: RefCell::default(),
            ready: Arc::default(),
            polls: Cell::default(),
        }))
    }

    /// The total number of polls, as a measure of work.
    pub fn polls(&self) -> u64 {
        self.0.polls.get()
    }

    /// Spawns a task. It doesn't start until the current task yields.
    pub fn spawn(&self, work: impl Future<Output = ()> + 'a) -> TaskId {
        let mut tasks = self.0.tasks.borrow_mut();
        let task = tasks.len();
        let waker = Arc::new(TaskWaker { task, is_queued: AtomicBool::new(true), ready: self.0.ready.clone() });
        tasks.push(Some(Task { work: Some(Box::pin(work)), waker }));
        self.0.ready.queue().push_back(task);
        TaskId(task)
    }

    /// Simulates a crash by dropping the task's future at its current await point. A task can't kill itself.
    pub fn kill(&self, id: TaskId) {
        let task = self.0.tasks.borrow_mut().get_mut(id.0).and_then(Option::take);
        // Drop it outside the borrow, because its guards may wake other tasks.
        drop(task);
    }

    /// Kills all tasks.
    pub fn clear(&self) {
        let count = self.0.tasks.borrow().len();
        (0..count).for_each(|task| self.kill(TaskId(task)));
    }

    /// Polls one task or, if none is runnable, advances to the next timer. Returns `false` if there is nothing to do
    /// up to `horizon`.
    pub fn turn(&self, horizon: Duration) -> bool {
        let next = self.0.ready.queue().pop_front();
        match next {
            Some(task) => self.run(task),
            None => return self.0.clock.advance(horizon),
        }
        true
    }

    /// Polls all runnable tasks or, if there are none, advances to the next timers. Tasks that wake at the same time
    /// run in ID order, regardless of which slept first. Returns `false` if there is nothing left to do.
    fn round(&self) -> bool {
        let mut ready: Vec<_> = self.0.ready.queue().drain(..).collect();
        ready.sort_unstable();
        if ready.is_empty() && !self.0.clock.advance(Duration::MAX) {
            return false;
        }
        while ready.is_empty() && self.0.clock.advance(self.0.clock.now()) {}
        ready.into_iter().for_each(|task| self.run(task));
        true
    }

    fn run(&self, index: usize) {
        let taken = self.0.tasks.borrow_mut().get_mut(index).and_then(Option::as_mut).map(|task| {
            task.waker.is_queued.store(false, Ordering::Relaxed);
            (task.work.take(), task.waker.clone())
        });
        let Some((Some(mut work), waker)) = taken else { return };
        self.0.polls.set(self.polls() + 1);
        self.0.ready.is_running.store(true, Ordering::Relaxed);
        let is_over = work.as_mut().poll(&mut Context::from_waker(&waker.into())).is_ready();
        self.0.ready.is_running.store(false, Ordering::Relaxed);
        if let Some(slot) = self.0.tasks.borrow_mut().get_mut(index) {
            match slot {
                Some(task) if !is_over => {
                    task.work = Some(work);
                    return;
                }
                _ => *slot = None,
            }
        }
        drop(work);
    }
}
