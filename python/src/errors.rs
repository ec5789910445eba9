//! Creates exceptions, and exports core's error codes to `baokit/_errors.py`, which builds the classes from them.
//! Ordinary Python mistakes, such as a wrong type or a value that JSON can't represent, raise `TypeError` or
//! `ValueError`, with a code if one applies.

use std::sync::Arc;

use baokit::{Code, Error};
use pyo3::PyTypeInfo;
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyDict;

use crate::modules::cached_import;
use crate::results::IntoPython;
use crate::values::SecretValue;

type Row = (&'static str, &'static str, u16, bool, &'static str);

/// Returns each error code with its family, HTTP status, retryability and advice.
#[pyfunction]
pub fn _error_codes() -> Vec<Row> {
    let row = |it: &Code| (it.as_str(), it.family().as_str(), it.http_status(), it.is_retryable(), it.advice());
    Code::ALL.iter().map(row).collect()
}

/// Converts a core error to an exception.
pub fn raise(py: Python<'_>, error: Error) -> PyErr {
    static MAKE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let messages = Py::new(py, SecretValue::from(error.server_messages()));
    let approval = error.approval().into_python(py);
    let (message, code, advice) = (error.to_string(), error.code().as_str(), error.advice());
    let fields = (message, code, error.subject(), error.node(), error.tries(), messages.ok(), advice, approval.ok());
    let result = cached_import(py, "baokit._errors", "make", &MAKE).and_then(|make| make.call1(fields));
    let result = result.and_then(|exception| {
        exception.setattr("retryable", error.is_retryable())?;
        exception.setattr("is_not_found", error.is_not_found())?;
        exception.setattr("server_status", error.status())?;
        if error.is_null_value() {
            exception.setattr("_is_null_value", true)?;
        }
        Ok(exception)
    });
    result.map_or_else(|failed| failed, PyErr::from_value)
}

/// The latest exception of a client's callbacks for each failure reason, which is all that a core error retains of it.
/// They are kept per client because concurrent calls share one token failure. The default keeps none.
#[derive(Clone, Default)]
pub struct Causes(Option<Arc<Py<PyDict>>>);

impl Causes {
    pub fn new(py: Python<'_>) -> PyResult<Self> {
        let causes = py.import("baokit._token")?.call_method0("Causes")?.cast_into::<PyDict>()?;
        Ok(Self(Some(Arc::new(causes.unbind()))))
    }

    /// Releases the exceptions, whose frames may hold secrets. This can run destructors, so hold no lock.
    pub fn close(&self, py: Python<'_>) -> PyResult<()> {
        self.by_reason().map_or(Ok(()), |causes| causes.call_method0(py, "close").map(drop))
    }

    pub fn by_reason(&self) -> Option<&Py<PyDict>> {
        self.0.as_deref()
    }

    /// Like [`raise`], and sets `__cause__` if a callback caused the error.
    pub fn raise(&self, py: Python<'_>, error: Error) -> PyErr {
        match self.by_reason().and_then(|causes| causes.bind(py).get_item(error.reason()).ok()?) {
            Some(cause) => with_cause(py, raise(py, error), PyErr::from_value(cause)),
            None => raise(py, error),
        }
    }
}

/// Converts the result of a call that may log. An exception left pending by a logging handler or filter takes priority.
pub fn logged<T>(py: Python<'_>, result: Result<T, Error>) -> PyResult<T> {
    match PyErr::take(py) {
        Some(raised) => Err(raised),
        None => result.map_err(|error| raise(py, error)),
    }
}

/// Returns a `TypeError` that names the argument and the expected and actual types, but never the value.
pub fn wrong_type(label: &str, expected: &str, got: &Bound<'_, PyAny>, code: Code) -> PyErr {
    let name = got.get_type().name().map_or_else(|_| "another type".to_owned(), |name| name.to_string());
    with_code::<PyTypeError>(got.py(), format!("{label} must be {expected}, not {name}"), code)
}

/// Returns a `ValueError` that names the argument, but never the value.
pub fn wrong_value(py: Python<'_>, label: &str, reason: &str, code: Code) -> PyErr {
    with_code::<PyValueError>(py, format!("{label}: {reason}"), code)
}

/// Returns a built-in exception with a `code` attribute.
pub fn with_code<E: PyTypeInfo>(py: Python<'_>, message: String, code: Code) -> PyErr {
    let error = PyErr::new::<E, _>(message);
    // Ignore a failure to set the attribute: the exception is usable without it.
    let _ = error.value(py).setattr("code", code.as_str());
    error
}

pub fn with_cause(py: Python<'_>, error: PyErr, cause: PyErr) -> PyErr {
    error.set_cause(py, Some(cause));
    error
}
