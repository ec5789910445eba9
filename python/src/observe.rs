//! Passes a client's spans to the application's observer, through the `Dispatcher` of `baokit/_observer.py`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use baokit::observe::{AttributeValue, Kind, Observer, Outcome, Span, TraceParent};
use pyo3::exceptions::PyException;
use pyo3::inspect::PyStaticExpr;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyDict, PyWeakrefReference};

use crate::results::IntoPython;
use crate::run::{Held, ObjectResult, attached, interrupt, is_blocking};

/// A copy of the `contextvars` context in which a call started.
pub type Context = Option<Arc<Held>>;

tokio::task_local! {
    /// The context of the call that the current tokio task runs. A blocking call already runs in its caller's.
    pub static CONTEXT: Context;
}

/// Whether any client has been given an observer.
static IS_IN_USE: AtomicBool = AtomicBool::new(false);

/// Copies the current context, if an observer may need it.
pub fn copy_context(py: Python<'_>) -> PyResult<Context> {
    static COPY: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    if !IS_IN_USE.load(Ordering::Relaxed) {
        return Ok(None);
    }
    Ok(Some(Arc::new(COPY.import(py, "contextvars", "copy_context")?.call0()?.into())))
}

/// The application's observer. Core's clients share it, before and after a fork.
#[derive(Clone)]
pub struct PythonObserver(Arc<Shared>);

struct Shared {
    dispatcher: Held,
    /// Calls go through this weak reference. If the garbage collector frees the `Client` in a cycle, it also clears the
    /// dispatcher, while core's client may still be running.
    weak: Held,
    include_paths: bool,
}

impl PythonObserver {
    pub fn new(observer: &Bound<'_, PyAny>) -> PyResult<Self> {
        let dispatcher = observer.py().import("baokit._observer")?.call_method1("Dispatcher", (observer,))?;
        let include_paths = dispatcher.getattr("include_paths")?.extract()?;
        let weak = PyWeakrefReference::new(&dispatcher)?.into_any().into();
        IS_IN_USE.store(true, Ordering::Relaxed);
        Ok(Self(Arc::new(Shared { dispatcher: dispatcher.into(), weak, include_paths })))
    }

    /// Returns the reference that the `Client` reports to the garbage collector. No other class may visit it.
    pub fn dispatcher(&self) -> Option<&Py<PyAny>> {
        self.0.dispatcher.get()
    }

    /// Releases the application's observer once the open spans have ended.
    pub fn close(&self, py: Python<'_>) -> PyResult<()> {
        self.upgrade(py).map_or(Ok(()), |dispatcher| dispatcher.call_method0("close").map(drop))
    }

    /// Returns the dispatcher, unless the garbage collector has cleared it.
    fn upgrade<'py>(&self, py: Python<'py>) -> Option<Bound<'py, PyAny>> {
        self.0.weak.get()?.bind(py).call0().ok().filter(|it| !it.is_none())
    }

    /// Runs `call` with the dispatcher, and handles its exception.
    fn dispatch<T>(&self, call: impl FnOnce(&Bound<'_, PyAny>) -> PyResult<T>) -> Option<T> {
        attached(|py| {
            // Python code can't run while an exception is set, such as one from a logging handler.
            let pending = PyErr::take(py);
            // Run signal handlers first, so that their exceptions aren't mistaken for the observer's.
            if is_blocking()
                && let Err(error) = py.check_signals()
            {
                interrupt(error);
            }
            let result = self.upgrade(py).and_then(|it| call(&it).map_err(|error| report(&it, error)).ok());
            if let Some(pending) = pending {
                pending.restore(py);
            }
            result
        })?
    }
}

/// Passes `KeyboardInterrupt` and the like to a blocking call, and has the dispatcher log any other exception.
fn report(dispatcher: &Bound<'_, PyAny>, error: PyErr) {
    let py = dispatcher.py();
    if is_blocking() && !error.is_instance_of::<PyException>(py) {
        interrupt(error);
    } else {
        // If logging fails, there is nowhere to report that.
        drop(dispatcher.call_method1("warn", (error.get_type(py),)));
    }
}

impl Observer for PythonObserver {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        let kind = if matches!(span.kind, Kind::Attempt(_)) { "attempt" } else { "operation" };
        let context = CONTEXT.try_with(Context::clone).unwrap_or_default();
        self.dispatch(|dispatcher| {
            let py = dispatcher.py();
            let attributes = to_dict(py, span.attributes(self.0.include_paths))?;
            let fields = (span.id, span.parent, span.name(), kind, span.is_background, attributes);
            let context = context.as_deref().and_then(Held::get);
            let header = dispatcher.call_method1(intern!(py, "start"), (fields, context))?;
            Ok(header.extract::<Option<String>>()?.as_deref().and_then(TraceParent::parse))
        })?
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        self.dispatch(|dispatcher| {
            let py = dispatcher.py();
            let fields = (outcome.duration.as_secs_f64(), outcome.error_type(), to_dict(py, outcome.attributes())?);
            dispatcher.call_method1(intern!(py, "end"), (span.id, fields)).map(drop)
        });
    }
}

fn to_dict<'py>(py: Python<'py>, attributes: Vec<(&str, AttributeValue<'_>)>) -> PyResult<Bound<'py, PyDict>> {
    let dict = PyDict::new(py);
    for (name, value) in attributes {
        match value {
            AttributeValue::Text(text) => dict.set_item(name, text)?,
            AttributeValue::Number(number) => dict.set_item(name, number)?,
        }
    }
    Ok(dict)
}

/// A handle such as `Kept`, and its `Client` if that has an observer. The handle keeps the client alive, because the
/// observer and the gauges last only as long as the client.
pub struct WithClient<T>(pub T, pub Option<Held>);

impl<T: IntoPython> IntoPython for WithClient<T> {
    const TYPE: PyStaticExpr = T::TYPE;

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        let handle = self.0.into_python(py)?;
        if let Some(client) = self.1 {
            // An attribute, so that the garbage collector sees the reference.
            handle.setattr(py, intern!(py, "_client"), client.get())?;
        }
        Ok(handle)
    }
}
