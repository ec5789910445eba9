//! Runs blocking work on threads, and survives the process's thread limit. tokio's `spawn_blocking` panics at that
//! limit, which would end the task that renews a credential. The bindings and commands use this module too.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{RwLock, mpsc};
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// What to do if a thread can't be started.
pub const ADVICE: &str = "raise the limit on threads (ulimit -u, or the container's PID limit)";

/// The maximum number of workers. Without it, lookups would pile up while a DNS server hangs.
const MAX_WORKERS: usize = 512;
/// How often to check whether another worker has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How many times a failed start is retried while other workers are running.
const MAX_RETRIES: usize = 20;

/// The number of workers. It isn't a semaphore, because a forked child could inherit that locked.
static WORKERS: AtomicUsize = AtomicUsize::new(0);

/// The system refused to start a thread.
#[derive(Debug, thiserror::Error)]
#[error("could not start a thread: {0}")]
pub(crate) struct NoThread(io::Error);

impl From<NoThread> for io::Error {
    fn from(error: NoThread) -> Self {
        Self::new(io::ErrorKind::WouldBlock, error)
    }
}

/// Runs `work` on a new thread.
///
/// # Errors
/// [`io::ErrorKind::WouldBlock`] if no thread can be started. Also fails if `work` panics.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let result = Worker::start().await?.submit(work);
    result.await.map_err(panicked)
}

/// Like [`run`], but uses the current thread if no other can be started. For work that is brief, such as file I/O.
///
/// # Errors
/// Fails if `work` panics on another thread.
pub async fn run_or_inline<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let result = Worker::start_or_inline().await.submit(work);
    result.await.map_err(panicked)
}

fn panicked(_: oneshot::error::RecvError) -> io::Error {
    io::Error::other("the I/O task panicked")
}

/// Returns how many more threads can run now, up to `wanted`. Check this before building a multi-threaded runtime:
/// if only some of its workers start, tokio panics and then waits for them forever.
#[must_use]
pub fn available(wanted: usize) -> usize {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        let closed = gate.write();
        let start = |_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read())).ok();
        let started: Vec<_> = (0..wanted).map_while(start).collect();
        drop(closed);
        started.into_iter().filter_map(|thread| thread.join().ok()).count()
    })
}

type Job = Box<dyn FnOnce() + Send>;

/// Runs jobs in order.
pub(crate) enum Worker {
    /// On a thread, which exits after the worker is dropped.
    Thread(mpsc::Sender<Job>),
    /// On the caller's thread.
    Inline,
}

impl Worker {
    pub async fn start() -> Result<Self, NoThread> {
        let mut retries = 0;
        loop {
            match Self::spawn(Permit::acquire().await) {
                // In a burst of lookups, the other workers are about to free their threads.
                Err(_) if retries < MAX_RETRIES && WORKERS.load(Ordering::Relaxed) > 0 => retries += 1,
                result => return result,
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub async fn start_or_inline() -> Self {
        Self::start().await.unwrap_or(Self::Inline)
    }

    fn spawn(permit: Permit) -> Result<Self, NoThread> {
        let (sender, jobs) = mpsc::channel::<Job>();
        let runtime = Handle::try_current().ok();
        let serve = move || {
            let _permit = permit;
            let _runtime = runtime.as_ref().map(Handle::enter);
            for job in jobs {
                job();
            }
        };
        thread::Builder::new().name("baokit-blocking".to_owned()).spawn(serve).map_err(NoThread)?;
        Ok(Self::Thread(sender))
    }

    /// Returns a receiver for the result, which fails after a panic. Dropping it cancels work that hasn't started.
    pub fn submit<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> oneshot::Receiver<T> {
        let (sender, result) = oneshot::channel();
        let job = move || {
            if !sender.is_closed() {
                let _ = sender.send(work());
            }
        };
        match self {
            Self::Thread(jobs) => drop(jobs.send(Box::new(job))),
            Self::Inline => job(),
        }
        result
    }
}

/// Counts a worker until it is dropped.
struct Permit;

impl Permit {
    async fn acquire() -> Self {
        // The operation's deadline bounds this loop.
        while WORKERS.load(Ordering::Relaxed) >= MAX_WORKERS {
            sleep(POLL_INTERVAL).await;
        }
        WORKERS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        WORKERS.fetch_sub(1, Ordering::Relaxed);
    }
}
