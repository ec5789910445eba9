//! Compares a binding's results with a case's expectations, by error codes and fields but never by messages.

use serde_json::{Map, Value};

use crate::flow::{Expectation, Step};

/// Settings that are excluded from the comparison, because bindings never expose credentials.
const CREDENTIALS: [&str; 3] = ["token", "role_id", "secret_id"];
/// The prefix of every credential in config.json.
const CANARY: &str = "canary";

/// The outcome that a binding posts after running a case.
pub(crate) enum Outcome {
    /// One result for each step.
    Results(Vec<Value>),
    /// Creating the client failed.
    Error(Value),
    /// The binding lacks a feature that the case needs.
    Skipped(String),
}

impl Outcome {
    pub fn parse(mut posted: Value) -> Result<Self, String> {
        let mut take = |field: &str| posted.get_mut(field).map(Value::take);
        match (take("results"), take("error"), take("skipped")) {
            (Some(Value::Array(results)), None, None) => Ok(Self::Results(results)),
            (None, Some(error @ Value::Object(_)), None) => Ok(Self::Error(error)),
            (None, None, Some(Value::String(need))) => Ok(Self::Skipped(need)),
            _ => Err(r#"an outcome is {"results": […]}, {"error": {…}} or {"skipped": "…"}"#.to_owned()),
        }
    }

    /// Returns the only result of a case without steps. A client creation error is also a valid result.
    pub fn single(self) -> Result<Value, String> {
        match self {
            Self::Error(error) => Ok(error),
            Self::Results(results) => match <[Value; 1]>::try_from(results) {
                Ok([result]) => Ok(result),
                Err(results) => Err(format!("{} results instead of one", results.len())),
            },
            Self::Skipped(need) => Err(format!("skipped for lack of {need:?}, which the case does not need")),
        }
    }
}

/// Returns `true` if `got` equals `want`, or fits a pattern in it. Numbers are compared by value, since JavaScript has
/// one number type.
pub(crate) fn matches(want: &Value, got: &Value) -> bool {
    if let Some(part) = want.get("$contains").and_then(Value::as_str) {
        return got.as_str().is_some_and(|got| got.contains(part));
    }
    if let Some([low, high]) = want.get("$between").and_then(Value::as_array).map(Vec::as_slice) {
        return got.is_number() && (low.as_f64()..=high.as_f64()).contains(&got.as_f64());
    }
    match (want, got) {
        (Value::Number(want), Value::Number(got)) => want == got || want.as_f64() == got.as_f64(),
        (Value::Array(want), Value::Array(got)) => {
            want.len() == got.len() && want.iter().zip(got).all(|(want, got)| matches(want, got))
        }
        (Value::Object(want), Value::Object(got)) => {
            want.len() == got.len() && want.iter().all(|(key, want)| got.get(key).is_some_and(|got| matches(want, got)))
        }
        _ => want == got,
    }
}

/// Checks one result against its expectation.
pub(crate) fn check(want: &Expectation, got: &Value) -> Result<(), String> {
    match (want, got.get("code").and_then(Value::as_str)) {
        (Expectation::Codes(codes, fields), Some(code)) if codes.iter().any(|want| want == code) => {
            check_fields(fields, got)
        }
        (Expectation::Codes(codes, _), Some(code)) => {
            Err(format!("expected {}, got {}", codes.join(" or "), describe_error(code, got)))
        }
        (Expectation::Codes(codes, _), None) => Err(format!("expected {}, got {got}", codes.join(" or "))),
        (Expectation::Fields(_), Some(code)) => Err(format!("expected success, got {}", describe_error(code, got))),
        (Expectation::Fields(fields), None) => check_fields(fields, got),
    }
}

fn describe_error(code: &str, got: &Value) -> String {
    match got.get("subject").and_then(Value::as_str) {
        Some(subject) => format!("{code} about {subject:?}"),
        None => code.to_owned(),
    }
}

fn check_fields(fields: &Map<String, Value>, got: &Value) -> Result<(), String> {
    if !got.is_object() {
        return Err(format!("expected an object, got {got}"));
    }
    for (field, want) in fields {
        // Compare only the headers that the case lists.
        if let (Value::Object(want), "headers") = (want, field.as_str()) {
            check_fields(want, got.get(field).unwrap_or(&Value::Null))?;
            continue;
        }
        if let (Value::Array(want), "items") = (want, field.as_str()) {
            check_items(want, got.get(field).unwrap_or(&Value::Null))?;
            continue;
        }
        match got.get(field) {
            Some(got) if matches(want, got) => {}
            got => return Err(format!("{field}: expected {want}, got {}", got.unwrap_or(&Value::Null))),
        }
    }
    Ok(())
}

/// Checks each result of a batch like the result of a call.
fn check_items(wants: &[Value], got: &Value) -> Result<(), String> {
    let Some(items) = got.as_array().filter(|items| items.len() == wants.len()) else {
        return Err(format!("items: expected {} results, got {got}", wants.len()));
    };
    wants.iter().zip(items).enumerate().try_for_each(|(index, (want, item))| {
        check(&Expectation::parse(want.clone())?, item).map_err(|problem| format!("item {index}: {problem}"))
    })
}

/// Checks the results of all steps.
pub(crate) fn check_steps(steps: &[Step], results: &[Value]) -> Result<(), String> {
    if steps.len() != results.len() {
        return Err(format!("{} results for {} steps", results.len(), steps.len()));
    }
    for (number, (step, result)) in (1..).zip(steps.iter().zip(results)) {
        check_step(step, result).map_err(|problem| format!("step {number}: {problem}"))?;
    }
    Ok(())
}

fn check_step(step: &Step, result: &Value) -> Result<(), String> {
    if step.parallel == 1 {
        return step.wants.iter().try_for_each(|want| check(want, result));
    }
    let Value::Array(results) = result else { return Err("a parallel step needs a list of results".to_owned()) };
    if results.len() != step.parallel {
        return Err(format!("{} results instead of {}", results.len(), step.parallel));
    }
    if let [want] = step.wants.as_slice() {
        return results.iter().try_for_each(|result| check(want, result));
    }
    // Match each expectation to a distinct result. Greedy matching works because expectations are mutually exclusive.
    let mut left: Vec<&Value> = results.iter().collect();
    for want in &step.wants {
        let Some(index) = left.iter().position(|result| check(want, result).is_ok()) else {
            return Err(format!("{want:?} expected among {left:?}"));
        };
        left.swap_remove(index);
    }
    Ok(())
}

/// Checks the result of parsing a URI or pointer.
pub(crate) fn check_parse(case: &Value, got: &Value) -> Result<(), String> {
    if let Some(code) = case.get("code").and_then(Value::as_str) {
        return check(&Expectation::code(code), got);
    }
    let mut want = Map::new();
    want.insert("canonical".to_owned(), case.get("canonical").cloned().unwrap_or_default());
    check(&Expectation::Fields(want), got)?;
    let Some(parts) = case.get("parts") else { return Ok(()) };
    for part in ["provider", "mount", "path", "fragment", "version"] {
        let (want, got) = (parts.get(part).unwrap_or(&Value::Null), got.get(part).unwrap_or(&Value::Null));
        if !matches(want, got) {
            return Err(format!("{part}: expected {want}, got {got}"));
        }
    }
    Ok(())
}

/// Checks the settings that a binding parsed, or that its error names the right variables.
pub(crate) fn check_settings(case: &Value, got: &Value) -> Result<(), String> {
    if got.to_string().contains(CANARY) {
        return Err("the result contains a credential".to_owned());
    }
    if let Some(code) = case.get("code").and_then(Value::as_str) {
        check(&Expectation::code(code), got)?;
        let subject = got.get("subject").and_then(Value::as_str).unwrap_or_default();
        let names = case.get("names").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
        return match names.into_iter().find(|name| !subject.contains(name)) {
            Some(name) => Err(format!("subject: expected {name}, got {subject:?}")),
            None => Ok(()),
        };
    }
    let mut expect = case.get("expect").and_then(Value::as_object).cloned().unwrap_or_default();
    expect.retain(|field, _| !CREDENTIALS.contains(&field.as_str()));
    expect.entry("warnings").or_insert_with(|| Value::Array(Vec::new()));
    let mut got = got.clone();
    for field in ["timeout", "renewal_threshold"] {
        let strings = [expect.get_mut(field), got.get_mut(field)];
        strings.into_iter().flatten().for_each(into_number);
    }
    check(&Expectation::Fields(expect), &got)
}

/// Converts `value` to a number in place if it is a decimal string.
fn into_number(value: &mut Value) {
    if let Some(number) = value.as_str().and_then(|text| text.parse::<f64>().ok()) {
        *value = number.into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn json_equality_ignores_number_type_and_key_order() {
        assert!(matches(&json!({"a": 1, "b": [1.5]}), &json!({"b": [1.5], "a": 1.0})));
        assert!(!matches(&json!({"a": 1}), &json!({"a": 1, "b": null})));
        assert!(!matches(&json!("1"), &json!(1)));
    }

    #[test]
    fn patterns_match_only_substrings_and_numbers_in_range() {
        let accepts = |want: Value, got: [Value; 4]| got.map(|got| matches(&want, &got));
        let expected = [true, false, false, false];
        assert_eq!(accepts(json!({"$contains": "b"}), [json!("abc"), json!("a"), json!(["b"]), json!(null)]), expected);
        assert_eq!(accepts(json!({"$between": [1, 9]}), [json!(9), json!(0), json!(10), json!("5")]), expected);
    }

    #[test]
    fn items_are_checked_in_order() {
        let want = Expectation::parse(json!({"items": [{"value": 1}, {"code": "X"}]})).unwrap();
        assert!(check(&want, &json!({"items": [{"value": 1}, {"code": "X", "subject": "a"}]})).is_ok());
        assert!(check(&want, &json!({"items": [{"code": "X"}, {"value": 1}]})).is_err());
        assert!(check(&want, &json!({"items": [{"value": 1}]})).is_err());
    }

    #[test]
    fn result_must_match_expected_fields_or_error_code() {
        let fields = Expectation::Fields(json!({"version": 1}).as_object().unwrap().clone());
        assert!(check(&fields, &json!({"version": 1, "more": 2})).is_ok());
        assert!(check(&fields, &json!({"version": 2})).is_err());
        assert!(check(&fields, &json!({"code": "INTERNAL", "version": 1})).is_err());
        assert!(check(&Expectation::code("X"), &json!({"code": "X"})).is_ok());
        let about = Expectation::Codes(vec!["X".to_owned()], json!({"subject": "a"}).as_object().unwrap().clone());
        assert!(check(&about, &json!({"code": "X", "subject": "a"})).is_ok());
        assert!(check(&about, &json!({"code": "X", "subject": "b"})).is_err());
        assert!(check(&Expectation::code("X"), &json!({})).is_err());
        assert!(check(&Expectation::Fields(Map::new()), &Value::Null).is_err());
    }

    #[test]
    fn parallel_expectations_match_once_in_any_order() {
        let step = json!({"op": "close", "parallel": 2, "want": [{"version": 1}, {"code": "X"}]});
        let step = Step::parse(step).unwrap();
        assert!(check_step(&step, &json!([{"code": "X"}, {"version": 1}])).is_ok());
        assert!(check_step(&step, &json!([{"version": 1}, {"version": 1}])).is_err());
        assert!(check_step(&step, &json!([{"version": 1}])).is_err());
    }

    #[test]
    fn settings_check_rejects_leaked_token_and_wrong_error_subject() {
        let case = json!({"expect": {"timeout": "2.5", "token": "canary-1"}});
        assert!(check_settings(&case, &json!({"timeout": 2.5, "warnings": []})).is_ok());
        assert!(check_settings(&case, &json!({"timeout": "2.5", "warnings": ["PLAIN_HTTP"]})).is_err());
        assert!(check_settings(&case, &json!({"timeout": 2.5, "warnings": [], "token": "canary-1"})).is_err());
        let case = json!({"code": "INVALID_SETTING", "names": ["OPENBAO_URL"]});
        assert!(check_settings(&case, &json!({"code": "INVALID_SETTING", "subject": "OPENBAO_URL, entry 2"})).is_ok());
        assert!(check_settings(&case, &json!({"code": "INVALID_SETTING", "subject": "OPENBAO_TOKEN"})).is_err());
    }
}
