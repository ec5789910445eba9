//! A helper for building JSON objects with optional members.

use serde_json::Value;

/// Removes the null members of `object`.
pub(crate) fn without_nulls(mut object: Value) -> Value {
    if let Value::Object(members) = &mut object {
        members.retain(|_, value| !value.is_null());
    }
    object
}
