//! Completes a login that requires TOTP codes.

use baokit::SecretValue;
use serde_json::{Value, json};

use super::input;
use super::server::{Server, denied, excerpt};
use crate::error::Result;
use crate::transfer::members;

/// Satisfies each constraint of a login's `mfa_requirement`, and returns the response with the token.
pub async fn validate(server: &Server, requirement: &Value) -> Result<SecretValue> {
    let constraints: Vec<_> = requirement.get("mfa_constraints").into_iter().flat_map(members).collect();
    // Check all constraints before the first prompt.
    let mut methods = Vec::new();
    for (name, constraint) in constraints {
        let mut choices = constraint.get("any").and_then(Value::as_array).into_iter().flatten();
        let totp = choices.find(|method| method.get("type").is_some_and(|kind| kind == "totp"));
        let unsupported = || denied(&format!("{} requires another factor than TOTP: use `bao login`", excerpt(name)));
        let id = totp.and_then(|method| method.get("id")?.as_str()).ok_or_else(unsupported)?;
        if methods.iter().all(|(other, _)| *other != id) {
            methods.push((id, name));
        }
    }
    let mut codes = SecretValue::from(json!({}));
    for (id, name) in &methods {
        let what = if methods.len() == 1 { "TOTP code".to_owned() } else { format!("TOTP code for {}", excerpt(name)) };
        let code = input::secret(&what)?;
        if let Some(codes) = codes.expose_mut().as_object_mut() {
            codes.insert((*id).to_owned(), json!([code.trim()]));
        }
    }
    let body = json!({"mfa_request_id": requirement.get("mfa_request_id"), "mfa_payload": codes.expose()});
    let rejected =
        |_| "the TOTP code is wrong, was already used, or isn't set up: log in again with the next code".into();
    server.post("sys/mfa/validate", body).await.map_err(|failure| failure.explain(rejected))
}
