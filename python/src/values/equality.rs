//! Compares a secret's JSON as Python would compare the exposed value, but strings in constant time and without copying
//! them to Python. It doesn't recurse, because a thread's stack can be as small as 128 KiB.
//!
//! The time can reveal types, lengths and key names. Neither loop stops at a difference, which would reveal its place.

use pyo3::prelude::*;
use pyo3::types::{PyList, PyMapping, PyString, PyType};
use serde_json::Value;
use subtle::ConstantTimeEq;

use super::{SecretValue, from_json};

/// Compares in a time that depends only on the lengths.
pub fn bytes_equal(left: &[u8], right: &[u8]) -> bool {
    left.ct_eq(right).into()
}

/// Returns the result of `value == other`. `other` may be or contain secrets.
pub fn equals(value: &Value, other: &Bound<'_, PyAny>) -> PyResult<bool> {
    let mut pending = vec![(value, other.clone())];
    let mut is_equal = true;
    while let Some((value, other)) = pending.pop() {
        is_equal &= top_level_equals(value, &other, &mut pending)?;
    }
    Ok(is_equal)
}

/// Compares scalars, or the lengths and keys of containers. Adds the containers' items to `pending`.
fn top_level_equals<'py, 'json>(
    value: &'json Value,
    other: &Bound<'py, PyAny>,
    pending: &mut Vec<(&'json Value, Bound<'py, PyAny>)>,
) -> PyResult<bool> {
    if let Ok(secret) = other.cast::<SecretValue>() {
        return json_equals(other.py(), value, secret.get().value.expose());
    }
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => from_json(other.py(), value)?.eq(other),
        Value::String(text) => {
            let Ok(string) = other.cast::<PyString>() else { return reflected_equals(value, other) };
            // A string with a lone surrogate has no UTF-8 form, so it can't be stored.
            Ok(string.to_cow().is_ok_and(|string| bytes_equal(text.as_bytes(), string.as_bytes())))
        }
        Value::Array(items) => {
            let Ok(list) = other.cast::<PyList>() else { return reflected_equals(value, other) };
            let others = list.to_tuple();
            pending.extend(items.iter().zip(others.iter()));
            Ok(items.len() == others.len())
        }
        Value::Object(map) => {
            let Ok(mapping) = other.cast::<PyMapping>() else { return reflected_equals(value, other) };
            let others = mapping.items()?;
            for pair in others.iter() {
                let (key, other_item) = pair.extract::<(Bound<'py, PyAny>, Bound<'py, PyAny>)>()?;
                let Some(item) = key.extract::<String>().ok().and_then(|key| map.get(&key)) else { return Ok(false) };
                pending.push((item, other_item));
            }
            Ok(map.len() == others.len())
        }
    }
}

/// Lets an object of another type decide, such as `unittest.mock.ANY`. It receives a secret, not the exposed value.
fn reflected_equals(value: &Value, other: &Bound<'_, PyAny>) -> PyResult<bool> {
    // The `__eq__` of a class is that of its instances.
    if other.is_instance_of::<PyType>() {
        return Ok(false);
    }
    let secret = SecretValue::from(baokit::SecretValue::from(value.clone()));
    let result = other.call_method1("__eq__", (secret,))?;
    Ok(!result.is(other.py().NotImplemented()) && result.is_truthy()?)
}

/// Compares the values of two secrets.
fn json_equals(py: Python<'_>, left: &Value, right: &Value) -> PyResult<bool> {
    let mut pending = vec![(left, right)];
    let mut is_equal = true;
    while let Some((left, right)) = pending.pop() {
        is_equal &= match (left, right) {
            (Value::Null, Value::Null) => true,
            // In Python, `1`, `1.0` and `True` are equal.
            (Value::Bool(_) | Value::Number(_), Value::Bool(_) | Value::Number(_)) => {
                from_json(py, left)?.eq(from_json(py, right)?)?
            }
            (Value::String(left), Value::String(right)) => bytes_equal(left.as_bytes(), right.as_bytes()),
            (Value::Array(left), Value::Array(right)) => {
                pending.extend(left.iter().zip(right));
                left.len() == right.len()
            }
            (Value::Object(left), Value::Object(right)) => {
                pending.extend(left.iter().filter_map(|(key, item)| Some((item, right.get(key)?))));
                left.len() == right.len() && left.keys().all(|key| right.contains_key(key))
            }
            _ => false,
        };
    }
    Ok(is_equal)
}
