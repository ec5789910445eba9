//! Rejects values that can't be written and read back unchanged.

use serde_json::{Number, Value};

use super::SecretValue;
use crate::error::{Code, Error, Result};

/// The maximum nesting depth of a secret or request body; the outermost object is level one. Responses wrap the secret
/// in two more objects, and serde_json parses at most 128 levels.
pub const MAX_DEPTH: usize = 100;

/// Rejects a value nested so deeply that it could be written but not read back.
pub(crate) fn check_depth(value: &SecretValue, levels: usize) -> Result<()> {
    if is_within_depth(value.expose(), levels) {
        return Ok(());
    }
    let reason = format!("the value is nested deeper than {MAX_DEPTH} levels");
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Rejects integers that wouldn't survive a round trip through KVv2. OpenBao stores numbers as `float64`, which is
/// exact up to 2^53, and returns the fewest digits that identify the float.
pub(crate) fn check_exact_integers(value: &SecretValue) -> Result<()> {
    let is_inexact = |leaf: &Value| leaf.as_number().is_some_and(|number| !survives_round_trip(number));
    let Some(pointer) = find_leaf(value.expose(), is_inexact) else { return Ok(()) };
    let reason = format!(
        "OpenBao can't store the integer beyond 2^53 exactly at '{pointer}' of the value; write it as a string"
    );
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Rejects numbers that parsing may have rounded: an integer beyond 64 bits becomes a float.
pub(crate) fn check_parsed_exactly(value: &SecretValue) -> Result<()> {
    let is_huge = |leaf: &Value| leaf.is_f64() && leaf.as_f64().is_some_and(|float| float.abs() >= i64::MAX as f64);
    let Some(pointer) = find_leaf(value.expose(), is_huge) else { return Ok(()) };
    let reason = format!("the number at '{pointer}' is too large to be read exactly; store it as a string");
    Err(Error::new(Code::InvalidValue).because(reason))
}

/// Returns the JSON pointer of the first scalar that `matches` accepts.
pub(crate) fn find_leaf(value: &Value, matches: fn(&Value) -> bool) -> Option<String> {
    match value {
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(i, item)| Some(prepend_to_pointer(&i.to_string(), &find_leaf(item, matches)?))),
        Value::Object(map) => {
            map.iter().find_map(|(name, item)| Some(prepend_to_pointer(name, &find_leaf(item, matches)?)))
        }
        leaf => matches(leaf).then(String::new),
    }
}

/// Prefixes the JSON pointer `rest` with the field `name`.
pub(crate) fn prepend_to_pointer(name: &str, rest: &str) -> String {
    format!("/{}{rest}", name.replace('~', "~0").replace('/', "~1"))
}

/// Returns `true` if the number survives a round trip. OpenBao returns 2^60, for example, as 1152921504606847000.
fn survives_round_trip(number: &Number) -> bool {
    let Some(integer) = number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs)) else { return true };
    // Like Go, Rust formats a float with the fewest digits that identify it.
    integer <= 1 << 53 || (integer as f64).to_string() == integer.to_string()
}

fn is_within_depth(value: &Value, levels: usize) -> bool {
    let Some(inner_levels) = levels.checked_sub(1) else {
        return !(value.is_object() || value.is_array());
    };
    match value {
        Value::Array(items) => items.iter().all(|item| is_within_depth(item, inner_levels)),
        Value::Object(map) => map.values().all(|item| is_within_depth(item, inner_levels)),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::from_json;
    use serde_json::json;

    #[test]
    fn integer_that_loses_precision_is_rejected() {
        let two_53 = 1_i64 << 53;
        for kept in [
            json!(two_53),
            json!(-two_53),
            json!(two_53 + 2),
            // The server's output for 2^60 and -2^63 can be written back unchanged.
            json!(1_152_921_504_606_847_000_u64),
            json!(-9_223_372_036_854_776_000_f64),
            json!(10_u64.pow(18)),
            json!(10_u64.pow(19)),
            json!(0.1),
            json!(1e300),
            json!({"a": [1, "9007199254740993"]}),
        ] {
            assert!(check_exact_integers(&SecretValue::from(kept.clone())).is_ok(), "{kept}");
        }
        for changed in [two_53 + 1, -two_53 - 1, 1 << 60, i64::MAX, i64::MIN] {
            assert!(check_exact_integers(&SecretValue::from(json!(changed))).is_err(), "{changed}");
        }
        assert!(check_exact_integers(&SecretValue::from(json!(u64::MAX))).is_err());
    }

    #[test]
    fn integer_that_parsing_rounds_is_rejected() {
        for (json, is_exact) in [("[-9999999999999999999]", false), ("[10000000000000000000, 0.5]", true)] {
            assert_eq!(check_parsed_exactly(&from_json(json.as_bytes()).unwrap()).is_ok(), is_exact, "{json}");
        }
    }

    #[test]
    fn inexact_integer_error_shows_pointer_not_value() {
        let value = json!({"a": 1, "b~/c": [0, {"d": 9_007_199_254_740_993_u64}]});
        let error = check_exact_integers(&SecretValue::from(value)).unwrap_err();
        assert_eq!(error.code(), Code::InvalidValue);
        let text = error.to_string();
        assert!(text.contains("'/b~0~1c/1/d'") && !text.contains("900719"), "{text}");
    }
}
