//! Adds URI patterns to the OpenAPI document, so that tools such as schemathesis can generate valid requests.

use serde_json::{Value, json};

/// Matches a path segment or key that needs no escaping.
const NAME: &str = "[A-Za-z0-9_-][A-Za-z0-9_.-]*";

/// Adds the patterns. `base_uris` are the base URIs of the allowed mounts, such as `openbao+kv2://secret`.
pub(super) fn add(description: &mut Value, base_uris: &[String]) {
    let Some(Value::Object(schemas)) = description.pointer_mut("/components/schemas") else { return };
    // Escape the regex metacharacters that can occur in a base URI.
    let alternatives = base_uris.join("|").replace('+', r"\+").replace('.', r"\.").replace('$', r"\$");
    for (name, rest) in [("Secret", "(/N)+"), ("Key", "(/N)+#N"), ("Uri", "(/N)+(#N)?"), ("Prefix", "(/N)*/?")] {
        let pattern = format!("^({alternatives}){}$", rest.replace('N', NAME));
        schemas.insert(name.to_owned(), json!({"type": "string", "pattern": pattern}));
    }
    // Restrict versions to integers, since the patterns exclude host-registered providers, which allow other formats.
    schemas.insert("Version".to_owned(), json!({"type": "integer", "format": "int64", "minimum": 1}));
}
