//! Compares secrets by key.

use serde_json::{Number, Value};

use crate::transfer::members;

/// The number of keys that a message names.
const MAX_NAMED: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Added,
    Changed,
    Removed,
}

impl Difference {
    pub const ALL: [Self; 3] = [Self::Added, Self::Changed, Self::Removed];

    pub fn sign(self) -> char {
        match self {
            Self::Added => '+',
            Self::Changed => '~',
            Self::Removed => '-',
        }
    }

    /// Returns the names of the keys that differ in this way.
    pub fn select(self, keys: &[(Self, String)]) -> Vec<&String> {
        keys.iter().filter(|(difference, _)| *difference == self).map(|(_, key)| key).collect()
    }
}

/// Returns the added and changed keys, and then the removed ones. Null counts as a secret without keys.
pub fn between(old: &Value, new: &Value) -> Vec<(Difference, String)> {
    let mut keys = Vec::new();
    for (key, value) in members(new) {
        match old.get(key) {
            None => keys.push((Difference::Added, key.clone())),
            Some(old) if !is_same(old, value) => keys.push((Difference::Changed, key.clone())),
            Some(_) => {}
        }
    }
    let removed = members(old).filter(|(key, _)| new.get(key).is_none());
    keys.extend(removed.map(|(key, _)| (Difference::Removed, key.clone())));
    keys
}

/// Counts the keys for a message: `keys: 1 added, 0 changed, 2 removed`.
pub fn summary<'a>(keys: impl Iterator<Item = &'a (Difference, String)> + Clone) -> String {
    let count = |wanted| keys.clone().filter(|(difference, _)| *difference == wanted).count();
    let [added, changed, removed] = Difference::ALL.map(count);
    format!("keys: {added} added, {changed} changed, {removed} removed")
}

/// Lists the first few names for a message.
pub fn names(keys: &[&String]) -> String {
    let named: Vec<_> = keys.iter().take(MAX_NAMED).map(|key| key.as_str()).collect();
    named.join(", ") + if keys.len() > MAX_NAMED { ", …" } else { "" }
}

/// Counts and lists keys for a message: `2 keys (a, b)`. Returns `None` if there are none.
pub fn counted_names(keys: &[&String]) -> Option<String> {
    match keys.len() {
        0 => None,
        1 => Some(format!("1 key ({})", names(keys))),
        count => Some(format!("{count} keys ({})", names(keys))),
    }
}

/// Returns `true` if `new` is or contains a null that `old` doesn't have in the same place.
pub fn has_new_null(old: Option<&Value>, new: &Value) -> bool {
    match new {
        Value::Null => !old.is_some_and(Value::is_null),
        Value::Array(items) => {
            items.iter().enumerate().any(|(at, new)| has_new_null(old.and_then(|it| it.get(at)), new))
        }
        Value::Object(keys) => keys.iter().any(|(key, new)| has_new_null(old.and_then(|it| it.get(key)), new)),
        _ => false,
    }
}

fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => is_same_number(a, b),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b)),
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| is_same(a, b)))
        }
        _ => a == b,
    }
}

/// Compares by value, because KVv2 returns `1.0` as `1`. KVv1 keeps integers that are equal as floats apart.
fn is_same_number(a: &Number, b: &Number) -> bool {
    if a.is_f64() || b.is_f64() { a.as_f64() == b.as_f64() } else { a == b }
}
