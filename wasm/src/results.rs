//! Converts results into JavaScript values. The build script generates the conversions of core's structs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::{ChangeReason, Created, Result, Secret, SecretUri, SecretValue};
use baokit_wasm_host::{Promise, js_error, secret, secret_value};
use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "../shapes.js")]
extern "C" {
    /// Builds a plain object from the keys and values of a map.
    fn table(keys: Vec<JsValue>, values: Vec<JsValue>) -> JsValue;
    /// Builds the object for a struct.
    #[wasm_bindgen(js_name = record)]
    fn new_record(names: Vec<JsValue>, values: Vec<JsValue>) -> JsValue;
    /// Splits `text` into `count` lines. Returns undefined if it has another number of lines.
    fn lines(text: &str, count: usize) -> JsValue;
    fn fulfilled(value: JsValue) -> JsValue;
    fn rejected(reason: JsValue) -> JsValue;
}

/// Converts the result of an operation.
pub(crate) fn js_result(result: Result<impl ToJs>) -> Promise {
    result.map_err(js_error)?.to_js()
}

/// Builds the object for a struct from the JavaScript names and values of its fields.
pub(crate) fn record(fields: &[(&str, &dyn ToJs)]) -> Result<JsValue, JsValue> {
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for (name, value) in fields {
        names.push((*name).into());
        values.push(value.to_js()?);
    }
    Ok(new_record(names, values))
}

/// Converts a result, or one of its fields, into a JavaScript value.
pub(crate) trait ToJs {
    fn to_js(&self) -> Result<JsValue, JsValue>;

    /// Converts a whole list, if the type has a faster way than converting each item.
    fn list_to_js(_: &[Self]) -> Option<JsValue>
    where
        Self: Sized,
    {
        None
    }
}

include!(concat!(env!("OUT_DIR"), "/results.rs"));

macro_rules! to_js {
    ($($($type:ty),+ => |$it:pat_param| $value:expr;)*) => {
        $($(impl ToJs for $type {
            fn to_js(&self) -> Result<JsValue, JsValue> {
                let $it = self;
                Ok($value)
            }
        })+)*
    };
}

to_js! {
    () => |()| JsValue::UNDEFINED;
    bool, u8, u32, &str => |it| (*it).into();
    JsValue => |it| it.clone();
    // Use a JavaScript number rather than a bigint. It is exact up to 2^53.
    u64, i64 => |it| (*it as f64).into();
    Duration => |it| it.as_secs_f64().into();
    ChangeReason, Created, SecretUri => |it| it.to_string().into();
    SecretValue => |it| secret_value(Ok(it.clone()))?;
    Secret => |it| secret(Ok(it.clone()))?;
}

impl ToJs for String {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        Ok(self.into())
    }

    fn list_to_js(items: &[Self]) -> Option<JsValue> {
        Some(lines(&items.join("\n"), items.len())).filter(|list| !list.is_undefined())
    }
}

/// One item of a batch, in the form that `Promise.allSettled` uses.
impl<T: ToJs> ToJs for Result<T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        Ok(match self {
            Ok(value) => fulfilled(value.to_js()?),
            Err(error) => rejected(js_error(error.clone())),
        })
    }
}

impl<T: ToJs> ToJs for Option<T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        self.as_ref().map_or(Ok(JsValue::NULL), T::to_js)
    }
}

impl<T: ToJs> ToJs for Arc<T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        T::to_js(self)
    }
}

impl<T: ToJs> ToJs for Vec<T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        if let Some(list) = T::list_to_js(self) {
            return Ok(list);
        }
        let mut items = Vec::new();
        for item in self {
            items.push(item.to_js()?);
        }
        Ok(items.into())
    }
}

impl<T: ToJs> ToJs for BTreeMap<String, T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        for (key, value) in self {
            keys.push(key.into());
            values.push(value.to_js()?);
        }
        Ok(table(keys, values))
    }
}
