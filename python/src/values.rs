//! `SecretValue` and `Secret`, and the conversion of their JSON between Python and Rust.

mod from_json;
mod to_json;

use std::collections::BTreeMap;

use baokit_core::TestPlaceholder;
use pyo3::exceptions::{PyRuntimeWarning, PyTypeError};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::type_hint_identifier;
use pyo3::types::{PyByteArray, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString};
use serde_json::Value;

pub use self::from_json::from_json;
pub use self::to_json::{merge_patch, secret_value};
use crate::errors::raise;
use crate::run::ObjectResult;

/// A secret JSON value. Only expose() and expose_str() return it; printing shows [redacted].
#[pyclass(module = "baokit", frozen, subclass, mapping)]
pub struct SecretValue {
    value: baokit::SecretValue,
    /// Set only for the argument of the rotation step `test`.
    placeholder: Option<TestPlaceholder>,
}

impl SecretValue {
    pub fn with_placeholder(value: baokit::SecretValue, placeholder: TestPlaceholder) -> Self {
        Self { value, placeholder: Some(placeholder) }
    }
}

impl From<baokit::SecretValue> for SecretValue {
    fn from(value: baokit::SecretValue) -> Self {
        Self { value, placeholder: None }
    }
}

#[pymethods]
impl SecretValue {
    /// Returns the value: a str, int, float, bool, None, dict or list.
    fn expose<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        from_json(py, self.value.expose())
    }

    /// Returns the value if it is a str. Otherwise raises WRONG_TYPE.
    fn expose_str(&self, py: Python<'_>) -> PyResult<&str> {
        self.value.expose_str().map_err(|error| raise(py, error))
    }

    fn __repr__(&self) -> String {
        let Some(placeholder) = &self.placeholder else { return "SecretValue([redacted])".to_owned() };
        placeholder.mark_formatted();
        format!("SecretValue({})", placeholder.as_str())
    }

    fn __getitem__(&self, _key: NoKey) -> PyResult<()> {
        let advice =
            "a secret can't be indexed: use secret.expose()[key], or read one key with a URI that ends in #key";
        Err(PyTypeError::new_err(advice))
    }

    // Warn, because secrets compare by identity, so `assert secret != "old"` would always pass.
    fn __eq__(this: &Bound<'_, Self>, other: &Bound<'_, PyAny>) -> PyResult<Py<PyAny>> {
        compare_with_warning(this.as_any(), other)
    }

    // Warn, because `if client.read("…#debug"):` would otherwise silently ignore a stored `false`.
    fn __bool__(&self, py: Python<'_>) -> PyResult<bool> {
        let looks_false = match self.value.expose() {
            Value::Null => true,
            Value::Bool(flag) => !flag,
            Value::String(text) => text.is_empty(),
            Value::Number(number) => number.as_f64() == Some(0.0),
            Value::Array(_) | Value::Object(_) => false,
        };
        if looks_false {
            let message = c"a secret is always true, whatever its value: test the result of expose()";
            PyErr::warn(py, &py.get_type::<PyRuntimeWarning>(), message, 1)?;
        }
        Ok(true)
    }

    // Python removes the default hash from a class that defines __eq__.
    fn __hash__(this: &Bound<'_, Self>) -> usize {
        this.as_ptr().addr()
    }

    // Secrets are immutable, so a copy can be the same object. This keeps dataclasses that hold one copyable.
    fn __copy__(this: Py<Self>) -> Py<Self> {
        this
    }

    fn __deepcopy__(this: Py<Self>, _memo: &Bound<'_, PyAny>) -> Py<Self> {
        this
    }

    fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
        Err(unpicklable("secret"))
    }
}

/// Implements `__eq__` by identity, and warns if the caller probably meant to compare the secret's value.
pub fn compare_with_warning(this: &Bound<'_, PyAny>, other: &Bound<'_, PyAny>) -> PyResult<Py<PyAny>> {
    let py = this.py();
    if !this.is(other) && is_comparable_content(other) {
        let message = c"comparing a secret doesn't compare its value, so == is always False and != always True: \
            compare the result of expose()";
        PyErr::warn(py, &py.get_type::<PyRuntimeWarning>(), message, 1)?;
    }
    Ok(py.NotImplemented())
}

/// Returns `true` for the types that a caller could expect to equal a secret's value.
fn is_comparable_content(value: &Bound<'_, PyAny>) -> bool {
    value.is_instance_of::<PyString>()
        || value.is_instance_of::<PyBytes>()
        || value.is_instance_of::<PyByteArray>()
        || value.is_instance_of::<PyInt>()
        || value.is_instance_of::<PyFloat>()
        || value.is_instance_of::<PyDict>()
        || value.is_instance_of::<PyList>()
        || value.is_instance_of::<SecretValue>()
}

/// The key of a `__getitem__` that only raises a helpful error. Type checkers reject every key.
pub struct NoKey;

impl FromPyObject<'_, '_> for NoKey {
    type Error = PyErr;
    const INPUT_TYPE: PyStaticExpr = type_hint_identifier!("typing", "NoReturn");

    fn extract(_: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        Ok(Self)
    }
}

/// A secret: the whole dict, or one value if the URI had a fragment.
#[pyclass(module = "baokit", frozen, get_all, mapping, extends = SecretValue)]
pub struct Secret {
    /// The version number, starting at 1.
    version: u64,
    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    created_time: String,
    /// The secret's custom_metadata, which all its versions share.
    custom_metadata: BTreeMap<String, String>,
}

#[pymethods]
impl Secret {
    fn __repr__(&self) -> String {
        format!("Secret(version={}, created_time='{}', value=[redacted])", self.version, self.created_time)
    }
}

pub fn secret(py: Python<'_>, it: baokit::Secret) -> ObjectResult {
    let (created_time, custom_metadata) = (it.created_time().to_owned(), it.custom_metadata().clone());
    let about = Secret { version: it.version(), created_time, custom_metadata };
    let initializer = PyClassInitializer::from(SecretValue::from(it.into_value())).add_subclass(about);
    Py::new(py, initializer).map(Py::into_any)
}

/// Returns the error for `pickle`, whose oldest protocols would otherwise silently write an empty object.
pub fn unpicklable(class: &str) -> PyErr {
    PyTypeError::new_err(format!("a {class} can't be pickled, because it holds a secret or token"))
}
