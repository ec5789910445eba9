//! Converts JSON between Python and Rust, and defines `SecretValue` and `Secret`.

use std::collections::BTreeMap;

use baokit::Code;
use baokit_core::TestPlaceholder;
use pyo3::exceptions::{PyRuntimeWarning, PyTypeError};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBool, PyByteArray, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use pyo3::{IntoPyObjectExt, type_hint_identifier};
use serde_json::{Map, Number, Value};

use crate::arguments::text;
use crate::errors::{raise, wrong_type, wrong_value};
use crate::run::ObjectResult;

/// The recursion limit for Python values, since a list may contain itself. Core enforces a lower limit.
const MAX_RECURSION: usize = 2 * baokit_core::MAX_DEPTH;

/// What a `None` in an object means.
#[derive(Clone, Copy, PartialEq)]
enum Null {
    IsStored,
    RemovesKey,
}

/// Converts a Python value to JSON. Errors give the location, but never the value.
pub fn secret_value(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Null::IsStored, 0).map(baokit::SecretValue::from)
}

/// Like [`secret_value`], but omits each `None` that was never set in a pydantic model, which would remove its key.
pub fn merge_patch(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Null::RemovesKey, 0).map(baokit::SecretValue::from)
}

/// Uses one small stack frame per level, so that [`MAX_RECURSION`] levels fit in a thread's stack of 128 KiB.
fn to_json(label: &str, value: &Bound<'_, PyAny>, code: Code, null: Null, depth: usize) -> PyResult<Value> {
    if depth > MAX_RECURSION {
        return Err(wrong_value(value.py(), "value", "it is nested too deeply or contains itself", code));
    }
    // Iterate over copies: mutation during a loop would panic. Copying runs no Python code.
    if let Ok(map) = value.cast::<PyDict>() {
        let mut object = Map::new();
        for pair in map.items() {
            let (key, item) = pair.extract::<(Bound<'_, PyAny>, Bound<'_, PyAny>)>()?;
            let key = text(&format!("a key of {label}"), &key, code)?;
            let item = to_json(&format!("{label}[{key:?}]"), &item, code, null, depth + 1)?;
            object.insert(key, item);
        }
        return Ok(Value::Object(object));
    }
    if let Some(items) = array_items(value) {
        let mut array = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            // A patch replaces an array as a whole, so its items remove no keys.
            array.push(to_json(&format!("{label}[{index}]"), &item, code, Null::IsStored, depth + 1)?);
        }
        return Ok(Value::Array(array));
    }
    match leaf_to_json(label, value, code)? {
        Some(json) => Ok(json),
        None => to_json(label, &to_plain(label, value, code, null)?, code, null, depth + 1),
    }
}

/// Returns the items of a list or a tuple.
fn array_items<'py>(value: &Bound<'py, PyAny>) -> Option<Bound<'py, PyTuple>> {
    match value.cast::<PyList>() {
        Ok(list) => Some(list.to_tuple()),
        Err(_) => value.cast::<PyTuple>().ok().cloned(),
    }
}

/// Converts a scalar or a secret. Returns `None` for other types.
// Inlining would add its variables to each frame of the recursion.
#[inline(never)]
fn leaf_to_json(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Option<Value>> {
    let py = value.py();
    let json = if value.is_none() {
        Value::Null
    } else if value.is_instance_of::<PyString>() {
        Value::String(text(label, value, code)?)
    } else if let Ok(flag) = value.cast::<PyBool>() {
        // Checked before int, which bool subclasses.
        Value::Bool(flag.is_true())
    } else if value.is_instance_of::<PyInt>() {
        let number = value.extract::<i64>().map(Number::from).or_else(|_| value.extract::<u64>().map(Number::from));
        Value::Number(
            number.map_err(|_| wrong_value(py, label, "the integer doesn't fit in 64 bits: pass it as a str", code))?,
        )
    } else if let Ok(number) = value.cast::<PyFloat>() {
        let number = Number::from_f64(number.value());
        Value::Number(number.ok_or_else(|| wrong_value(py, label, "JSON can't hold NaN or infinity", code))?)
    } else if let Ok(secret) = value.cast::<SecretValue>() {
        // Lets callers copy a secret without exposing it.
        secret.get().value.expose().clone()
    } else {
        return Ok(None);
    };
    Ok(Some(json))
}

/// Converts the top level of another type, such as a pydantic model, to a built-in one.
fn to_plain<'py>(label: &str, value: &Bound<'py, PyAny>, code: Code, null: Null) -> PyResult<Bound<'py, PyAny>> {
    static PLAIN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let plain = PLAIN.import(value.py(), "baokit._values", "plain")?.call1((value, null == Null::RemovesKey))?;
    if plain.is_none() {
        return Err(wrong_type(label, "str, int, float, bool, None, dict or list", value, code));
    }
    Ok(plain)
}

/// Converts JSON to plain Python values.
pub fn from_json<'py>(py: Python<'py>, value: &Value) -> PyResult<Bound<'py, PyAny>> {
    match value {
        Value::Null => Ok(py.None().into_bound(py)),
        Value::Bool(flag) => flag.into_bound_py_any(py),
        Value::String(text) => text.into_bound_py_any(py),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => number.into_bound_py_any(py),
            (_, Some(number)) => number.into_bound_py_any(py),
            _ => number.as_f64().into_bound_py_any(py),
        },
        Value::Array(items) => {
            let items = items.iter().map(|item| from_json(py, item)).collect::<PyResult<Vec<_>>>()?;
            items.into_bound_py_any(py)
        }
        Value::Object(map) => {
            let dict = PyDict::new(py);
            for (key, item) in map {
                dict.set_item(key, from_json(py, item)?)?;
            }
            Ok(dict.into_any())
        }
    }
}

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
