//! Runs Rust futures for Python threads, tasks and greenlets. Manages the background threads, and forwards log records
//! to `logging`.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::iter::once;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use baokit::{Code, Error};
use futures_util::FutureExt;
use log::{LevelFilter, Log, Metadata, Record};
use pyo3::exceptions::{PyImportError, PyRuntimeError};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyDict, PyModule, PyString};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::blocked::Connections;
use crate::errors::{Causes, raise};
use crate::inbox::{Inbox, Waiter};
use crate::observe::{CONTEXT, copy_context};

/// How often a blocked thread checks for signals such as Ctrl-C.
const SIGNAL_CHECK: Duration = Duration::from_millis(50);

/// The number of workers of the runtime for asyncio and background tasks.
const WORKERS: usize = 2;
/// The workers, `baokit-keep` and `baokit-wake`.
const THREAD_COUNT: usize = WORKERS + 2;

/// The runtimes and background threads of one process.
struct Threads {
    process: u32,
    /// The runtime for blocking calls.
    connections: Arc<Connections>,
    /// The runtime for calls from asyncio, trio and gevent.
    runtime: Runtime,
    /// The channel to the wake thread. Each message is a loop's thread-safe scheduling function and a waiter to wake.
    done: Sender<(Py<PyAny>, Waiter)>,
}

tokio::task_local! {
    /// The call that the current tokio task runs for a Python task or greenlet.
    static CALL: Call;
    /// The exception that interrupts the current thread's blocking call.
    static INTERRUPT: Cell<Option<PyErr>>;
}

thread_local! {
    /// Whether this thread's blocking call is paused for a signal handler, which may make calls of its own.
    static IS_PAUSED: Cell<bool> = const { Cell::new(false) };
}

static THREADS: Mutex<Option<&Threads>> = Mutex::new(None);

/// How many of our threads hold the GIL or are waiting for it.
static ATTACHED: AtomicUsize = AtomicUsize::new(0);
/// Set at interpreter exit, after which our threads must not take the GIL.
static EXITING: AtomicBool = AtomicBool::new(false);
/// Whether this process has created a client. Otherwise, the exit hook loads no modules.
static HAS_CREATED_CLIENT: AtomicBool = AtomicBool::new(false);
/// How long interpreter exit waits for our threads to release the GIL.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `call` with the GIL, from any thread. Returns `None` without running it during interpreter exit, when taking
/// the GIL could crash the process.
pub fn attached<T>(call: impl FnOnce(Python<'_>) -> T) -> Option<T> {
    ATTACHED.fetch_add(1, Ordering::SeqCst);
    let result = if EXITING.load(Ordering::SeqCst) { None } else { Python::try_attach(call) };
    ATTACHED.fetch_sub(1, Ordering::SeqCst);
    result
}

/// A Python object that any thread may drop, unless it holds a lock. Without the GIL, pyo3 would lock a mutex and delay
/// the release until our next call.
pub struct Held(Option<Py<PyAny>>);

impl Held {
    pub fn get(&self) -> Option<&Py<PyAny>> {
        self.0.as_ref()
    }
}

impl From<Bound<'_, PyAny>> for Held {
    fn from(object: Bound<'_, PyAny>) -> Self {
        Self(Some(object.unbind()))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        attached(|_| drop(self.0.take()));
    }
}

/// Ensures that a new client can convert its results during interpreter shutdown. Fails if it is too late to import
/// their classes, so that a write isn't stored before it raises `ImportError`.
pub fn register_client(py: Python<'_>) -> PyResult<()> {
    HAS_CREATED_CLIENT.store(true, Ordering::SeqCst);
    if EXITING.load(Ordering::SeqCst) {
        crate::modules::save(py)?;
    }
    Ok(())
}

/// The `atexit` hook: prepares for calls from `__del__`, and waits up to [`EXIT_TIMEOUT`] until none of our threads
/// holds the GIL.
#[pyfunction]
fn _let_threads_finish(py: Python<'_>) -> PyResult<()> {
    // A failure only affects those calls, which then report their own.
    if HAS_CREATED_CLIENT.load(Ordering::SeqCst) {
        let _ = crate::modules::save(py);
    }
    EXITING.store(true, Ordering::SeqCst);
    // Skip the wait if this process has no threads of ours, or if the interpreter is already finalizing. That happens
    // in a subinterpreter, where releasing the GIL this late could block forever.
    let is_current = |threads: &Threads| threads.process == std::process::id();
    let threads = *THREADS.lock().unwrap_or_else(PoisonError::into_inner);
    if !threads.is_some_and(is_current) || py.import("sys")?.call_method0("is_finalizing")?.is_truthy()? {
        return Ok(());
    }
    py.detach(|| {
        let start = Instant::now();
        while ATTACHED.load(Ordering::SeqCst) > 0 && start.elapsed() < EXIT_TIMEOUT {
            thread::sleep(Duration::from_millis(1));
        }
    });
    Ok(())
}

/// Returns this process's threads, starting them on first use and after a fork. The mutex is only locked with the GIL
/// held, which a fork also needs, so a child never inherits it locked.
fn threads(py: Python<'_>) -> PyResult<&'static Threads> {
    let mut slot = THREADS.lock().unwrap_or_else(PoisonError::into_inner);
    let process = std::process::id();
    match *slot {
        Some(threads) if threads.process == process => return Ok(threads),
        // This is a forked child, in which the threads that `ATTACHED` counted don't exist.
        Some(_) => ATTACHED.store(0, Ordering::SeqCst),
        None => {}
    }
    // Leak the runtimes: dropping them in a forked child would wait for threads that exist only in the parent.
    let started = start_threads(process).map(|threads| *slot.insert(Box::leak(Box::new(threads))));
    // Creating the exception runs Python code, which may switch threads.
    drop(slot);
    started.map_err(|cause| {
        let error = Error::new(Code::LocalIo).about("the background threads").because(cause.to_string());
        raise(py, error.with_advice("try again, or raise the process's limits on threads and open files"))
    })
}

/// Starts all threads, or leaves none running.
fn start_threads(process: u32) -> io::Result<Threads> {
    if baokit::threads::available(THREAD_COUNT) < THREAD_COUNT {
        return Err(io::Error::other(format!("could not start {THREAD_COUNT} threads")));
    }
    let connections = Arc::new(Connections::new()?);
    let runtime = Builder::new_multi_thread().worker_threads(WORKERS).thread_name("baokit").enable_all().build()?;
    let (done, waiters) = channel();
    thread::Builder::new().name("baokit-wake".to_owned()).spawn(move || wake_all(&waiters))?;
    // This thread starts last, because it can't be stopped.
    let idle = connections.clone();
    thread::Builder::new().name("baokit-keep".to_owned()).spawn(move || idle.keep())?;
    Ok(Threads { process, connections, runtime, done })
}

/// Wakes the waiters whose loop has no [`Inbox`]. Runs on a dedicated thread: runtime workers must not wait for the
/// GIL, and a thread that is started on demand may exceed the thread limit.
fn wake_all(waiters: &Receiver<(Py<PyAny>, Waiter)>) {
    for first in waiters {
        attached(|py| {
            for (soon, waiter) in once(first).chain(waiters.try_iter()) {
                // This only fails if the event loop is closed, in which case no task is waiting.
                let _ = soon.call1(py, (&waiter.wake,));
            }
        });
    }
}

/// A call's result as a Python object, or the coroutine that runs the call.
pub type ObjectResult = PyResult<Py<PyAny>>;

/// Blocks on a call with the GIL released, and converts its result with `convert`. If a signal handler raises an
/// exception, such as `KeyboardInterrupt`, the call and its request are cancelled.
pub fn block<C, T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
    py: Python<'_>,
    client: C,
    causes: Causes,
    convert: impl FnOnce(Python<'_>, T) -> ObjectResult + Send + 'static,
    call: impl FnOnce(C) -> F,
) -> ObjectResult {
    block_on(py, boxed(call(client), causes, convert))
}

fn block_on(py: Python<'_>, call: BoxedCall) -> ObjectResult {
    static WAIT: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let runtime = Handle::try_current();
    if runtime.is_ok() && !IS_PAUSED.get() {
        // A nested blocking call, for example from a logging handler that is processing one of our records.
        return Err(PyRuntimeError::new_err(
            "a blocking call can't run inside another one, such as in a logging handler",
        ));
    }
    if has_greenlets(py)? && !EXITING.load(Ordering::SeqCst) {
        return WAIT.import(py, "baokit._coroutine", "wait")?.call1((Call::new(call),)).map(Bound::unbind);
    }
    follow_log_level(py)?;
    let (connections, call) = (&threads(py)?.connections, interruptible(call));
    let wait = move || with_paused(false, || INTERRUPT.sync_scope(Cell::new(None), || connections.wait(call)));
    let convert = if runtime.is_err_and(|error| error.is_thread_local_destroyed()) {
        // uWSGI runs `atexit` hooks from C's `exit`, which has already destroyed tokio's state for this thread.
        let helper = thread::Builder::new().name("baokit-exit".to_owned()).spawn(wait)?;
        py.detach(|| helper.join()).map_err(|_| raise(py, Error::new(Code::Internal)))??
    } else {
        py.detach(wait)?
    };
    convert(py)
}

fn with_paused<T>(is_paused: bool, work: impl FnOnce() -> T) -> T {
    let before = IS_PAUSED.replace(is_paused);
    let result = work();
    IS_PAUSED.set(before);
    result
}

/// Returns `true` if gevent has patched threading. Blocking the thread would then stall all greenlets.
fn has_greenlets(py: Python<'_>) -> PyResult<bool> {
    let Some(monkey) = imported(py, intern!(py, "gevent.monkey"))? else { return Ok(false) };
    monkey.call_method1(intern!(py, "is_module_patched"), (intern!(py, "threading"),))?.is_truthy()
}

/// Returns the module `name` if the application has imported it.
fn imported<'py>(py: Python<'py>, name: &Bound<'py, PyString>) -> PyResult<Option<Bound<'py, PyAny>>> {
    // During interpreter shutdown, an unloaded module's entry is `None`.
    Ok(loaded_modules(py)?.get_item(name)?.filter(|module| !module.is_none()))
}

/// Returns `sys.modules`.
fn loaded_modules(py: Python<'_>) -> PyResult<&Bound<'_, PyDict>> {
    static MODULES: PyOnceLock<Py<PyDict>> = PyOnceLock::new();
    MODULES.import(py, "sys", "modules")
}

async fn interruptible<T>(call: impl Future<Output = T>) -> PyResult<T> {
    let mut call = pin!(call);
    let mut call = poll_fn(|context| {
        let poll = call.as_mut().poll(context);
        INTERRUPT.try_with(Cell::take).unwrap_or_default().map_or(poll.map(Ok), |error| Poll::Ready(Err(error)))
    });
    loop {
        match timeout(SIGNAL_CHECK, &mut call).await {
            Ok(done) => return done,
            // Signals can't be checked during interpreter exit.
            Err(_) => attached(|py| with_paused(true, || py.check_signals())).unwrap_or(Ok(()))?,
        }
    }
}

/// Returns `true` if the current thread is running a blocking call.
pub fn is_blocking() -> bool {
    INTERRUPT.try_with(|_| ()).is_ok()
}

/// Cancels the current thread's blocking call, which then raises `error`.
pub fn interrupt(error: PyErr) {
    let _ = INTERRUPT.try_with(|slot| slot.set(Some(error)));
}

/// Like [`block`], for asyncio and trio: returns a coroutine that sends nothing until it is awaited, and drops the call
/// when it is cancelled.
pub fn coroutine<C, T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
    py: Python<'_>,
    client: C,
    causes: Causes,
    convert: impl FnOnce(Python<'_>, T) -> ObjectResult + Send + 'static,
    call: impl FnOnce(C) -> F,
) -> ObjectResult {
    named_coroutine(py, method_of(&call), boxed(call(client), causes, convert))
}

fn named_coroutine(py: Python<'_>, name: String, call: BoxedCall) -> ObjectResult {
    static RUN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let coroutine = RUN.import(py, "baokit._coroutine", "run")?.call1((Call::new(call),))?;
    coroutine.setattr(intern!(py, "__qualname__"), name)?;
    Ok(coroutine.unbind())
}

/// Converts the result to a Python object, on the thread that waited for it.
type Convert = Box<dyn FnOnce(Python<'_>) -> ObjectResult + Send>;

type BoxedCall = Pin<Box<dyn Future<Output = Convert> + Send>>;

/// Erases the types of a call, so that the code that runs it is compiled once instead of for each method.
fn boxed<T: Send + 'static>(
    call: impl Future<Output = Result<T, Error>> + Send + 'static,
    causes: Causes,
    convert: impl FnOnce(Python<'_>, T) -> ObjectResult + Send + 'static,
) -> BoxedCall {
    Box::pin(call.map(move |result| -> Convert {
        Box::new(move |py| convert(py, result.map_err(|error| causes.raise(py, error))?))
    }))
}

/// A call driven by `baokit/_coroutine.py`. It keeps the arguments out of Python frames, where a traceback with local
/// variables would reveal them.
#[pyclass(frozen)]
#[derive(Clone)]
struct Call(Arc<Mutex<Stage>>);

enum Stage {
    Ready(BoxedCall),
    Running(AbortHandle, Scheduler, Waiter),
    Done(Convert),
    Over,
}

impl Call {
    fn new(call: BoxedCall) -> Self {
        Self(Arc::new(Mutex::new(Stage::Ready(call))))
    }

    fn stage(&self) -> MutexGuard<'_, Stage> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Stage {
        std::mem::replace(&mut *self.stage(), Stage::Over)
    }
}

/// Returns a function that looks up the asyncio loop of the task awaiting the current call.
pub fn event_loop() -> impl Fn(Python<'_>) -> Option<Py<PyAny>> + Send {
    let call = CALL.try_with(Call::clone).ok();
    move |py| match &*call.as_ref()?.stage() {
        Stage::Running(_, _, waiter) => Some(waiter.event_loop.as_ref()?.clone_ref(py)),
        _ => None,
    }
}

/// A way to schedule a function on an event loop's thread.
#[derive(FromPyObject)]
enum Scheduler {
    Inbox(Inbox),
    /// `loop.call_soon_threadsafe`, or the equivalent in trio or gevent.
    Function(Py<PyAny>),
}

/// Wakes a call's waiter on drop, so that it is woken even if the call panics.
struct WakeOnDrop {
    call: Call,
    convert: Option<Convert>,
    done: &'static Sender<(Py<PyAny>, Waiter)>,
}

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        // Wake only if the call is still running. In any other stage, nothing is waiting for it.
        if let Stage::Running(_, soon, waiter) = self.call.take() {
            *self.call.stage() = self.convert.take().map_or(Stage::Over, Stage::Done);
            match soon {
                Scheduler::Inbox(inbox) => inbox.put(waiter),
                Scheduler::Function(soon) => drop(self.done.send((soon, waiter))),
            }
        }
    }
}

#[pymethods]
impl Call {
    /// Creates an inbox for an event loop.
    fn inbox(&self) -> PyResult<Inbox> {
        Ok(Inbox::new()?)
    }

    /// Starts the call. On completion, `wake` is scheduled through `soon`.
    fn start(&self, py: Python<'_>, event_loop: Option<Py<PyAny>>, soon: Scheduler, wake: Py<PyAny>) -> PyResult<()> {
        if EXITING.load(Ordering::SeqCst) {
            return Err(PyRuntimeError::new_err("the program is ending, so no call can start"));
        }
        let Stage::Ready(call) = self.take() else {
            return Err(PyRuntimeError::new_err("this call was already started"));
        };
        follow_log_level(py)?;
        let threads = threads(py)?;
        let context = copy_context(py)?;
        let waiter = Waiter { wake, event_loop, _context: context.clone() };
        let mut guard = WakeOnDrop { call: self.clone(), convert: None, done: &threads.done };
        // Holding this lock keeps the call from completing before it is marked as running.
        let mut stage = self.stage();
        let task = threads.runtime.spawn(async move {
            let convert = CONTEXT.scope(context, CALL.scope(guard.call.clone(), call)).await;
            guard.convert = Some(convert);
            drop(guard);
        });
        *stage = Stage::Running(task.abort_handle(), soon, waiter);
        Ok(())
    }

    fn result(&self, py: Python<'_>) -> ObjectResult {
        match self.take() {
            Stage::Done(convert) => convert(py),
            // The call panicked.
            _ => Err(raise(py, Error::new(Code::Internal))),
        }
    }

    /// Cancels the call if it is still running.
    fn end(&self) {
        if let Stage::Running(task, ..) = self.take() {
            task.abort();
        }
    }
}

/// Returns the name of the method that defines a closure, such as `AsyncClient.read`, for the "never awaited" warning.
fn method_of<C>(_: &C) -> String {
    let path = std::any::type_name::<C>();
    let mut names = path.split("::{{closure}}").next().unwrap_or(path).rsplit("::");
    let (method, class) = (names.next().unwrap_or_default(), names.next().unwrap_or_default());
    format!("{class}.{method}")
}

/// Spawns a call without waiting for its result.
pub fn background(py: Python<'_>, call: impl Future<Output = Result<(), Error>> + Send + 'static) -> PyResult<()> {
    runtime(py)?.spawn(CONTEXT.scope(copy_context(py)?, call));
    Ok(())
}

/// Returns the runtime for background tasks. Its threads don't keep the interpreter alive.
pub fn runtime(py: Python<'_>) -> PyResult<&'static Handle> {
    Ok(threads(py)?.runtime.handle())
}

/// Installs the exit hook and the logger when the module is imported.
pub fn set_up(py: Python<'_>) -> PyResult<()> {
    static SYS: PyOnceLock<Py<PyModule>> = PyOnceLock::new();
    let sys = py.import("sys")?;
    // Each interpreter has its own `sys`. Our classes and threads belong to the first one.
    if !SYS.get_or_init(py, || sys.clone().unbind()).is(&sys) {
        return Err(PyImportError::new_err(
            "baokit supports one interpreter per process, and another one has already imported it. With mod_wsgi, set \
             `WSGIApplicationGroup %{GLOBAL}` for all applications that use it, or give each its own WSGIDaemonProcess",
        ));
    }
    // The first call may come from `__del__` during interpreter shutdown, when `sys` can't be imported.
    loaded_modules(py)?;
    // Ignore the error from a second import: the first logger stays in place.
    let _ = log::set_logger(&PythonLogging);
    log::set_max_level(LevelFilter::Info);
    py.import("atexit")?.call_method1("register", (wrap_pyfunction!(_let_threads_finish, py)?,))?;
    Ok(())
}

/// Forwards baokit's log records, but not its dependencies', to the Python logger `baokit` until the interpreter exits.
struct PythonLogging;

impl Log for PythonLogging {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().split("::").next() == Some("baokit")
    }

    fn log(&self, record: &Record<'_>) {
        // Created lazily, because importing `logging` is slow. Levels aren't cached, so that configuration changes take
        // effect.
        static LOGGER: PyOnceLock<pyo3_log::Logger> = PyOnceLock::new();
        if let Some(logger) = crate::command::logger() {
            logger.log(record);
        } else if self.enabled(record.metadata()) {
            attached(|py| {
                let logger = LOGGER.get_or_try_init(py, || pyo3_log::Logger::new(py, pyo3_log::Caching::Loggers));
                if let Ok(logger) = logger {
                    logger.log(record);
                }
            });
        }
    }

    fn flush(&self) {}
}

/// Enables debug records only if the Python logger accepts them, since each request logs one and that needs the GIL.
fn follow_log_level(py: Python<'_>) -> PyResult<()> {
    static LOGGER: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    const DEBUG: u8 = 10;
    // Importing `logging` takes longer than a first read. Until the application imports it, debug records are off.
    if LOGGER.get(py).is_none() && imported(py, intern!(py, "logging"))?.is_none() {
        return Ok(());
    }
    let logger = LOGGER
        .get_or_try_init(py, || py.import("logging")?.call_method1("getLogger", ("baokit",)).map(Bound::unbind))?;
    let debug = logger.bind(py).call_method1(intern!(py, "isEnabledFor"), (DEBUG,))?.is_truthy()?;
    log::set_max_level(if debug { LevelFilter::Debug } else { LevelFilter::Info });
    Ok(())
}
