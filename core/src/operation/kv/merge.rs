//! JSON merge patches (RFC 7396), as OpenBao applies them.

use serde_json::{Map, Value};

use super::cas::eq_as_stored;
use crate::secret::{SecretValue, json_object};

/// Returns the merge patch that turns `held` into `wanted`, or `None` if there is none: a patch can't store null.
pub(super) fn patch_between(held: &Value, wanted: &Value) -> Option<SecretValue> {
    verify_patch(held, difference(held, wanted), wanted)
}

/// Like [`patch_between`], for secrets that differ at most in `key`. The patch includes `key` even if its value is
/// unchanged, because the secret may have been recreated with a different value, which `cas` can't detect.
pub(super) fn patch_for_key(held: &Value, wanted: &Value, key: &str) -> Option<SecretValue> {
    let value = wanted.get(key)?;
    let old = held.get(key).filter(|old| *old != value).unwrap_or(&Value::Null);
    verify_patch(held, json_object([(key, difference(old, value))]).into(), wanted)
}

/// Returns `changes` if applying it to `held` produces `wanted`.
fn verify_patch(held: &Value, changes: Value, wanted: &Value) -> Option<SecretValue> {
    let changes = SecretValue::from(changes);
    let patched = SecretValue::from(apply_patch(held, changes.expose()));
    eq_as_stored(wanted, patched.expose()).then_some(changes)
}

/// Applies a JSON merge patch as OpenBao does: an array replaces the old value, and objects inside it lose their nulls,
/// unless the old value is an object.
pub(super) fn apply_patch(held: &Value, changes: &Value) -> Value {
    let Value::Object(changes) = changes else { return changes.clone() };
    let unchanged = held.as_object().into_iter().flatten().filter(|(name, _)| !changes.contains_key(*name));
    let mut all = json_object(unchanged.map(|(name, value)| (name, value.clone())));
    for (name, change) in changes.iter().filter(|(_, change)| !change.is_null()) {
        let stored = held.get(name).unwrap_or(&Value::Null);
        let loses_nulls = change.is_array() && !stored.is_object();
        all.insert(name.clone(), if loses_nulls { without_nulls(change) } else { apply_patch(stored, change) });
    }
    Value::Object(all)
}

/// Returns the merge patch that turns `held` into `wanted`, as far as a merge patch can express that.
fn difference(held: &Value, wanted: &Value) -> Value {
    let (Value::Object(held), Value::Object(wanted)) = (held, wanted) else { return wanted.clone() };
    let mut changes = Map::new();
    for name in held.keys().filter(|name| !wanted.contains_key(*name)) {
        changes.insert(name.clone(), Value::Null);
    }
    for (name, value) in wanted {
        match held.get(name) {
            Some(stored) if stored == value => {}
            stored => drop(changes.insert(name.clone(), difference(stored.unwrap_or(&Value::Null), value))),
        }
    }
    Value::Object(changes)
}

/// Removes null members from objects, recursively. Null elements of arrays are kept.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.iter().map(without_nulls).collect()),
        Value::Object(map) => {
            let kept = map.iter().filter(|(_, value)| !value.is_null());
            json_object(kept.map(|(name, value)| (name, without_nulls(value)))).into()
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn merge_follows_rfc_7396_and_openbao_array_handling() {
        let cases = [
            (json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": "b"}), json!({"b": "c"}), json!({"a": "b", "b": "c"})),
            (json!({"a": "b", "b": "c"}), json!({"a": null}), json!({"b": "c"})),
            (json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": {"b": "c"}}), json!({"a": {"b": "d", "c": null}}), json!({"a": {"b": "d"}})),
            (json!({"a": [{"b": "c"}]}), json!({"a": [1]}), json!({"a": [1]})),
            (json!({}), json!({"a": {"bb": {"ccc": null}}}), json!({"a": {"bb": {}}})),
            (
                json!({"a": 1}),
                json!({"l": [null, {"a": null, "b": [{"c": null}]}]}),
                json!({"a": 1, "l": [null, {"b": [{}]}]}),
            ),
            (json!(null), json!({"a": 1}), json!({"a": 1})),
        ];
        for (held, changes, merged) in cases {
            assert_eq!(apply_patch(&held, &changes), merged, "{held} {changes}");
            assert_eq!(apply_patch(&held, &difference(&held, &merged)), merged, "{held} {merged}");
        }
    }

    #[test]
    fn difference_contains_only_changes() {
        let held = json!({"a": 1, "b": {"c": [1], "d": "x"}, "e": "y"});
        let wanted = json!({"a": 1, "b": {"c": [2], "f": {"g": 3}}, "e": null});
        assert_eq!(difference(&held, &wanted), json!({"b": {"c": [2], "d": null, "f": {"g": 3}}, "e": null}));
        assert_eq!(difference(&held, &held), json!({}));
    }
}
