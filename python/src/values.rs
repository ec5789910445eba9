//! `SecretValue` and `Secret`, and the conversion of their JSON between Python and Rust.

mod equality;
mod from_json;
mod to_json;

use std::collections::BTreeMap;

use baokit_core::TestPlaceholder;
use pyo3::exceptions::PyTypeError;
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::type_hint_identifier;
use serde_json::Value;

pub use self::equality::bytes_equal;
pub use self::from_json::from_json;
pub use self::to_json::{merge_patch, secret_value};
use crate::errors::raise;
use crate::run::ObjectResult;

/// A secret JSON value. Only expose() and expose_str() return it; printing shows [redacted].
///
/// `if`, `==` and `!=` give the result for the value. Strings are compared in constant time.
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

    fn __eq__(&self, other: &Bound<'_, PyAny>) -> PyResult<bool> {
        equality::equals(self.value.expose(), other)
    }

    fn __bool__(&self) -> bool {
        match self.value.expose() {
            Value::Null => false,
            Value::Bool(flag) => *flag,
            Value::String(text) => !text.is_empty(),
            Value::Number(number) => number.as_f64() != Some(0.0),
            Value::Array(items) => !items.is_empty(),
            Value::Object(map) => !map.is_empty(),
        }
    }

    fn __hash__(&self, py: Python<'_>) -> PyResult<isize> {
        match self.value.expose() {
            // A list or dict has no hash to agree with, but a secret is immutable, and frozen dataclasses hold one.
            Value::Array(items) => Ok(items.len().cast_signed()),
            Value::Object(map) => Ok(map.len().cast_signed()),
            scalar => from_json(py, scalar)?.hash(),
        }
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

/// The key of a `__getitem__` that only raises a helpful error. Type checkers reject every key.
pub struct NoKey;

impl FromPyObject<'_, '_> for NoKey {
    type Error = PyErr;
    const INPUT_TYPE: PyStaticExpr = type_hint_identifier!("typing", "NoReturn");

    fn extract(_: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        Ok(Self)
    }
}

/// A secret: the whole dict, or one value if the URI named a key.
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
