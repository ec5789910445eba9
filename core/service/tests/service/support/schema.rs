//! A JSON Schema validator for the subset that the OpenAPI description uses. Unknown keywords cause a panic.

use serde_json::Value;

use super::{TestRequest, TestResponse};

/// Panics if `response` doesn't match the OpenAPI description.
pub fn check_response(document: &Value, req: &TestRequest, response: &TestResponse) {
    let method = if req.method == "HEAD" { "GET" } else { req.method };
    let operation = &document["paths"][req.path.as_str()][method.to_lowercase().as_str()];
    let kind = response.header("content-type").unwrap().split(';').next().unwrap();
    let schema = match (operation, response.status) {
        (Value::Null, status) => {
            assert!(matches!(status, 404 | 405), "{} {} is not described", req.method, req.path);
            &serde_json::json!({"$ref": "#/components/schemas/Error"})
        }
        (_, status) => {
            let responses = &operation["responses"];
            &responses.get(status.to_string()).unwrap_or(&responses["default"])["content"][kind]["schema"]
        }
    };
    assert!(!schema.is_null(), "{kind} is not described for {} {}", req.method, req.path);
    if let Err(reason) = check(document, schema, &response.body) {
        panic!("{} {}: {reason}: {}", req.method, req.path, response.body);
    }
}

/// Validates `value` against `schema`. The error describes the mismatch.
pub fn check(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    for (keyword, rule) in schema.as_object().ok_or("a schema is an object")? {
        let fits = match keyword.as_str() {
            "$ref" => check(document, resolve(document, rule), value).map(|()| true)?,
            "type" => match rule {
                Value::Array(types) => types.iter().any(|one| is_of(value, one)),
                one => is_of(value, one),
            },
            "enum" => rule.as_array().unwrap().contains(value),
            "anyOf" => rule.as_array().unwrap().iter().any(|one| check(document, one, value).is_ok()),
            "then" => check(document, &schema["if"], value).is_err() || check(document, rule, value).is_ok(),
            "minimum" => value.as_f64().is_none_or(|number| number >= rule.as_f64().unwrap()),
            "maximum" => value.as_f64().is_none_or(|number| number <= rule.as_f64().unwrap()),
            "minItems" => value.as_array().is_none_or(|items| items.len() as u64 >= rule.as_u64().unwrap()),
            "maxItems" => value.as_array().is_none_or(|items| items.len() as u64 <= rule.as_u64().unwrap()),
            "items" => {
                for item in value.as_array().into_iter().flatten() {
                    check(document, rule, item)?;
                }
                true
            }
            "required" => {
                let is_present = |name: &Value| value.get(name.as_str().unwrap()).is_some();
                !value.is_object() || rule.as_array().unwrap().iter().all(is_present)
            }
            "properties" => {
                for (name, rule) in rule.as_object().unwrap() {
                    value.get(name).map_or(Ok(()), |member| {
                        check(document, rule, member).map_err(|reason| format!("{name}: {reason}"))
                    })?;
                }
                true
            }
            "additionalProperties" => {
                let known = schema.get("properties").and_then(Value::as_object);
                for (name, member) in value.as_object().into_iter().flatten() {
                    if known.is_some_and(|known| known.contains_key(name)) {
                        continue;
                    }
                    match rule {
                        Value::Bool(true) => {}
                        Value::Bool(false) => return Err(format!("{name} is not described")),
                        rule => check(document, rule, member).map_err(|reason| format!("{name}: {reason}"))?,
                    }
                }
                true
            }
            "format" => rule != "date-time" || value.as_str().is_some_and(|text| text.ends_with('Z')),
            // Only the type is checked here. Schemathesis checks the pattern itself: see docs/development.md.
            "pattern" => value.is_string(),
            "description" | "examples" | "default" | "if" => true,
            other => panic!("unsupported schema keyword {other}"),
        };
        if !fits {
            return Err(format!("{value} does not satisfy {keyword} {rule}"));
        }
    }
    Ok(())
}

pub fn resolve<'a>(document: &'a Value, reference: &Value) -> &'a Value {
    let pointer = reference.as_str().and_then(|text| text.strip_prefix('#')).unwrap();
    document.pointer(pointer).unwrap_or_else(|| panic!("unresolved reference {reference}"))
}

fn is_of(value: &Value, kind: &Value) -> bool {
    match kind.as_str().unwrap() {
        "string" => value.is_string(),
        "integer" => value.is_u64() || value.is_i64(),
        "boolean" => value.is_boolean(),
        "number" => value.is_number(),
        "object" => value.is_object(),
        "array" => value.is_array(),
        "null" => value.is_null(),
        other => panic!("unsupported schema type {other}"),
    }
}
