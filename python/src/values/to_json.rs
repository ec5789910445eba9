//! Converts Python values to JSON. It doesn't recurse, because a thread's stack can be as small as 128 KiB.

use baokit::{Code, Error};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::iter::{BoundListIterator, BoundTupleIterator};
use pyo3::types::{PyBool, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use serde_json::{Map, Number, Value};

use super::SecretValue;
use crate::arguments::text;
use crate::errors::{raise, wrong_type, wrong_value};
use crate::modules::cached_import;

/// The depth at which a conversion stops, since a list may contain itself. Core enforces a lower limit.
const MAX_DEPTH: usize = 2 * baokit_core::MAX_DEPTH;

/// The size at which a conversion stops: 32 MiB, which is also the limit of a request. A small Python value can be far
/// larger as JSON, because it may refer to one string or list many times.
const MAX_BYTES: usize = baokit_core::http::MAX_ANSWER_BYTES;

/// What each item of a container counts, apart from its strings. It bounds the memory of many small items.
const ITEM_BYTES: usize = 16;

/// How much of a key an error shows. The label of each value below the key has a copy.
const MAX_LABEL_KEY_BYTES: usize = 256;

/// How the server uses a value.
#[derive(Clone, Copy, PartialEq)]
enum Usage {
    Stored,
    /// Merged with the stored value by a patch, so that `None` removes a key.
    Merged,
    /// Inside an array of a patch, which replaces the stored array as a whole.
    InPatchedArray,
}

/// Converts a Python value to JSON. Errors give the location, but never the value.
pub fn secret_value(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Usage::Stored).map(baokit::SecretValue::from)
}

/// Like [`secret_value`], but omits the fields of models and dataclasses that the caller didn't set.
pub fn merge_patch(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<baokit::SecretValue> {
    to_json(label, value, code, Usage::Merged).map(baokit::SecretValue::from)
}

fn to_json(label: &str, value: &Bound<'_, PyAny>, code: Code, usage: Usage) -> PyResult<Value> {
    let py = value.py();
    let mut size = Size { py, label, bytes: 0 };
    let mut parents = Vec::<Container<'_>>::new();
    let mut converted = convert(value.clone(), Position { label: label.to_owned(), usage, depth: 0 }, code, &mut size)?;
    loop {
        let mut container = match converted {
            Converted::Container(container) => container,
            Converted::Value(json) => {
                let Some(mut parent) = parents.pop() else { return Ok(json) };
                parent.add(json);
                parent
            }
            Converted::Omitted => {
                let Some(mut parent) = parents.pop() else { return Err(empty_patch(py, label)) };
                parent.has_omitted_item = true;
                parent
            }
        };
        converted = match container.next_item(code, &mut size)? {
            Some((item, position)) => {
                parents.push(container);
                convert(item, position, code, &mut size)?
            }
            None => container.finish(),
        };
    }
}

fn empty_patch(py: Python<'_>, label: &str) -> PyErr {
    let error = Error::new(Code::InvalidValue)
        .about(label.to_owned())
        .because("the patch would change nothing, because it omits the fields that only have their default")
        .with_advice("set a field, or pass a dict, in which None removes a key");
    raise(py, error)
}

/// The size of what has been converted so far.
struct Size<'a, 'py> {
    py: Python<'py>,
    label: &'a str,
    bytes: usize,
}

impl Size<'_, '_> {
    /// Adds `bytes`, and fails once the total exceeds [`MAX_BYTES`].
    fn add(&mut self, bytes: usize) -> PyResult<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes <= MAX_BYTES {
            return Ok(());
        }
        let reason = format!("it is too large for a request, whose limit is {MAX_BYTES} bytes");
        Err(raise(self.py, Error::new(Code::ValueTooLarge).about(self.label.to_owned()).because(reason)))
    }

    /// Adds a scalar, or the whole value of a secret.
    fn add_json(&mut self, json: &Value) -> PyResult<()> {
        let mut pending = Vec::new();
        let mut next = Some(json);
        while let Some(value) = next {
            match value {
                Value::String(string) => self.add(string.len())?,
                Value::Array(items) => {
                    self.add(items.len().saturating_mul(ITEM_BYTES))?;
                    pending.extend(items);
                }
                Value::Object(map) => {
                    self.add(map.keys().map(|key| key.len() + ITEM_BYTES).sum())?;
                    pending.extend(map.values());
                }
                Value::Null | Value::Bool(_) | Value::Number(_) => {}
            }
            next = pending.pop();
        }
        Ok(())
    }
}

/// Where a value is within the whole.
struct Position {
    label: String,
    usage: Usage,
    depth: usize,
}

enum Converted<'py> {
    Value(Value),
    Container(Container<'py>),
    /// An object of a patch whose fields were all omitted. Sent as `{}`, it would replace a stored string or array.
    Omitted,
}

/// A dict, list or tuple whose items are being converted.
struct Container<'py> {
    position: Position,
    items: Items<'py>,
    has_omitted_item: bool,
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

impl Items<'_> {
    fn remaining(&self) -> usize {
        match self {
            Self::Object { rest, .. } => rest.len(),
            Self::Array { rest, .. } => rest.len(),
        }
    }
}

impl<'py> Container<'py> {
    fn next_item(&mut self, code: Code, size: &mut Size<'_, '_>) -> PyResult<Option<(Bound<'py, PyAny>, Position)>> {
        let Position { label, usage, depth } = &self.position;
        let (item, label, usage) = match &mut self.items {
            Items::Object { key, rest, .. } => {
                let Some(pair) = rest.next() else { return Ok(None) };
                let (name, item) = pair.extract::<(Bound<'py, PyAny>, Bound<'py, PyAny>)>()?;
                *key = text(&format!("a key of {label}"), &name, code)?;
                size.add(key.len())?;
                let shown = key.get(..key.floor_char_boundary(MAX_LABEL_KEY_BYTES)).unwrap_or_default();
                (item, format!("{label}[{shown:?}]"), *usage)
            }
            Items::Array { done, rest } => {
                let Some(item) = rest.next() else { return Ok(None) };
                let usage = if *usage == Usage::Stored { Usage::Stored } else { Usage::InPatchedArray };
                (item, format!("{label}[{}]", done.len()), usage)
            }
        };
        Ok(Some((item, Position { label, usage, depth: depth + 1 })))
    }

    fn add(&mut self, item: Value) {
        match &mut self.items {
            Items::Object { done, key, .. } => drop(done.insert(std::mem::take(key), item)),
            Items::Array { done, .. } => done.push(item),
        }
    }

    fn finish(self) -> Converted<'py> {
        match self.items {
            Items::Object { done, .. } if done.is_empty() && self.has_omitted_item => Converted::Omitted,
            Items::Object { done, .. } => Converted::Value(Value::Object(done)),
            Items::Array { done, .. } => Converted::Value(Value::Array(done)),
        }
    }
}

/// Converts a scalar, or begins to convert a container.
fn convert<'py>(
    mut value: Bound<'py, PyAny>,
    mut position: Position,
    code: Code,
    size: &mut Size<'_, '_>,
) -> PyResult<Converted<'py>> {
    while position.depth <= MAX_DEPTH {
        if let Some(items) = items_of(&value) {
            size.add(items.remaining().saturating_mul(ITEM_BYTES))?;
            return Ok(Converted::Container(Container { position, items, has_omitted_item: false }));
        }
        if let Some(json) = leaf_to_json(&position.label, &value, code)? {
            size.add_json(&json)?;
            return Ok(Converted::Value(json));
        }
        let Some(plain) = to_plain(&position, &value, code)? else { return Ok(Converted::Omitted) };
        value = plain;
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
    Some(Items::Array { done: Vec::new(), rest: items.into_iter() })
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

/// Converts the top level of another type, such as a pydantic model, to a built-in one. Returns `None` if a patch omits
/// all its fields.
fn to_plain<'py>(position: &Position, value: &Bound<'py, PyAny>, code: Code) -> PyResult<Option<Bound<'py, PyAny>>> {
    static PLAIN: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let is_patch = position.usage != Usage::Stored;
    let is_merged = position.usage == Usage::Merged;
    let arguments = (value, is_patch, is_merged, position.depth == 0);
    let plain = cached_import(value.py(), "baokit._values", "plain", &PLAIN)?.call1(arguments)?;
    if plain.is_none() {
        return Err(wrong_type(&position.label, "str, int, float, bool, None, dict or list", value, code));
    }
    let is_omitted = is_merged && plain.is(value.py().Ellipsis());
    Ok(if is_omitted { None } else { Some(plain) })
}
