//! Converts JSON to Python values. It doesn't recurse, because a thread's stack can be as small as 128 KiB.

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};
use serde_json::{Map, Value};

/// An empty container, and the items that belong in it.
enum Unfilled<'py, 'json> {
    List(Bound<'py, PyList>, &'json [Value]),
    Dict(Bound<'py, PyDict>, &'json Map<String, Value>),
}

/// Converts JSON to plain Python values.
pub fn from_json<'py>(py: Python<'py>, value: &Value) -> PyResult<Bound<'py, PyAny>> {
    let mut unfilled = Vec::new();
    let root = create(py, value, &mut unfilled)?;
    while let Some(container) = unfilled.pop() {
        match container {
            Unfilled::List(list, items) => {
                for item in items {
                    list.append(create(py, item, &mut unfilled)?)?;
                }
            }
            Unfilled::Dict(dict, map) => {
                for (key, item) in map {
                    dict.set_item(key, create(py, item, &mut unfilled)?)?;
                }
            }
        }
    }
    Ok(root)
}

/// Converts a scalar. Returns a container empty, and adds it to `unfilled`.
fn create<'py, 'json>(
    py: Python<'py>,
    value: &'json Value,
    unfilled: &mut Vec<Unfilled<'py, 'json>>,
) -> PyResult<Bound<'py, PyAny>> {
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
            let list = PyList::empty(py);
            unfilled.push(Unfilled::List(list.clone(), items));
            Ok(list.into_any())
        }
        Value::Object(map) => {
            let dict = PyDict::new(py);
            unfilled.push(Unfilled::Dict(dict.clone(), map));
            Ok(dict.into_any())
        }
    }
}
