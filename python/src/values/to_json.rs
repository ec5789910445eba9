//! Converts Python values to JSON. It doesn't recurse, because a thread's stack can be as small as 128 KiB.

use baokit::Code;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::iter::{BoundListIterator, BoundTupleIterator};
use pyo3::types::{PyBool, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use serde_json::{Map, Number, Value};

use super::SecretValue;
use crate::arguments::text;
use crate::errors::{wrong_type, wrong_value};

/// The depth at which a conversion stops, since a list may contain itself. Core enforces a lower limit.
const MAX_DEPTH: usize = 2 * baokit_core::MAX_DEPTH;

/// What a `None` in an object means.
#[derive(Clone, Copy, PartialEq)]
enum Null {
    IsStored,
    RemovesKey,
}

/// Converts a Python value to JSON. Errors give the location, but never the value.
pub fn secret_value(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Null::IsStored).map(baokit::SecretValue::from)
}

/// Like [`secret_value`], but omits each `None` that was never set in a pydantic model, which would remove its key.
pub fn merge_patch(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Null::RemovesKey).map(baokit::SecretValue::from)
}

fn to_json(label: &str, value: &Bound<'_, PyAny>, code: Code, null: Null) -> PyResult<Value> {
    let mut parents = Vec::<Container<'_>>::new();
    let mut converted = convert(value.clone(), Position { label: label.to_owned(), null, depth: 0 }, code)?;
    loop {
        let mut container = match converted {
            Converted::Container(container) => container,
            Converted::Value(json) => {
                let Some(mut parent) = parents.pop() else { return Ok(json) };
                parent.add(json);
                parent
            }
        };
        converted = match container.next_item(code)? {
            Some((item, position)) => {
                parents.push(container);
                convert(item, position, code)?
            }
            None => Converted::Value(container.finish()),
        };
    }
}

/// Where a value is within the whole.
struct Position {
    label: String,
    null: Null,
    depth: usize,
}

enum Converted<'py> {
    Value(Value),
    Container(Container<'py>),
}

/// A dict, list or tuple whose items are being converted.
struct Container<'py> {
    position: Position,
    items: Items<'py>,
}

enum Items<'py> {
    /// `key` belongs to the item that is being converted.
    Object {
        done: Map<String, Value>,
        key: String,
        rest: BoundListIterator<'py>,
    },
    Array {
        done: Vec<Value>,
        rest: BoundTupleIterator<'py>,
    },
}

impl<'py> Container<'py> {
    fn next_item(&mut self, code: Code) -> PyResult<Option<(Bound<'py, PyAny>, Position)>> {
        let Position { label, null, depth } = &self.position;
        let (item, label, null) = match &mut self.items {
            Items::Object { key, rest, .. } => {
                let Some(pair) = rest.next() else { return Ok(None) };
                let (name, item) = pair.extract::<(Bound<'py, PyAny>, Bound<'py, PyAny>)>()?;
                *key = text(&format!("a key of {label}"), &name, code)?;
                (item, format!("{label}[{key:?}]"), *null)
            }
            Items::Array { done, rest } => {
                let Some(item) = rest.next() else { return Ok(None) };
                // A patch replaces an array as a whole, so its items remove no keys.
                (item, format!("{label}[{}]", done.len()), Null::IsStored)
            }
        };
        Ok(Some((item, Position { label, null, depth: depth + 1 })))
    }

    fn add(&mut self, item: Value) {
        match &mut self.items {
            Items::Object { done, key, .. } => drop(done.insert(std::mem::take(key), item)),
            Items::Array { done, .. } => done.push(item),
        }
    }

    fn finish(self) -> Value {
        match self.items {
            Items::Object { done, .. } => Value::Object(done),
            Items::Array { done, .. } => Value::Array(done),
        }
    }
}

/// Converts a scalar, or begins to convert a container.
fn convert<'py>(mut value: Bound<'py, PyAny>, mut position: Position, code: Code) -> PyResult<Converted<'py>> {
    while position.depth <= MAX_DEPTH {
        if let Some(items) = items_of(&value) {
            return Ok(Converted::Container(Container { position, items }));
        }
        if let Some(json) = leaf_to_json(&position.label, &value, code)? {
            return Ok(Converted::Value(json));
        }
        value = to_plain(&position.label, &value, code, position.null)?;
        position.depth += 1;
    }
    Err(wrong_value(value.py(), "value", "it is nested too deeply or contains itself", code))
}

/// Returns a copy of a container's items, because mutation during a loop would panic. Copying runs no Python code.
fn items_of<'py>(value: &Bound<'py, PyAny>) -> Option<Items<'py>> {
    if let Ok(map) = value.cast::<PyDict>() {
        return Some(Items::Object { done: Map::new(), key: String::new(), rest: map.items().into_iter() });
    }
    let items = match value.cast::<PyList>() {
        Ok(list) => list.to_tuple(),
        Err(_) => value.cast::<PyTuple>().ok()?.clone(),
    };
    Some(Items::Array { done: Vec::with_capacity(items.len()), rest: items.into_iter() })
}

/// Converts a scalar or a secret. Returns `None` for other types.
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
