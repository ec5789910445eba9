//! Parses PDP responses (AuthZEN 1.0, sections 5.5, 6.2 and 7.2). Anything but a decision is an error.

use std::time::Duration;

use serde_json::Value;

use super::pdp_error;
use crate::bearer::json;
use crate::error::{Code, Error, Result};

/// The cap on a grant's TTL.
const MAX_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// The cap on a grant's uses.
const MAX_USES: u32 = 1_000_000;
/// The maximum length of an audited decision ID or policy version, in bytes.
const MAX_NAME: usize = 256;

/// A PDP decision.
///
/// A permit may have obligations. The service enforces TTL and use limits. Any other obligation, such as step-up or
/// approval, fails with [`Code::ObligationNotSupported`].
///
/// | obligation | value |
/// |---|---|
/// | `ttl_seconds` | a non-negative number, capped at a day; 0 permits only this request |
/// | `max_uses` | a positive integer, capped at 1,000,000 |
///
/// Null is treated as absent, and any other value is an error. If an obligation is repeated, the smallest value wins.
/// Obligations are read from these locations; the rest of `context` is informational:
///
/// ```json
/// {"decision": true, "context": {"ttl_seconds": 60, "max_uses": 3}}
/// {"decision": true, "context": {"obligations": {"ttl_seconds": 60, "max_uses": 3}}}
/// {"decision": true, "context": {"obligations": [{"id": "ttl_seconds", "value": 60},
///                                                {"type": "grant", "max_uses": 3}]}}
/// {"decision": true, "context": {"obligations": [{"id": "1", "type": "custom", "properties": {"ttl_seconds": 60}}]}}
/// ```
///
/// `constraints` is an alias for `obligations`, and both may also appear next to `context`. Obligations on a denial are
/// ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// Whether the operation is permitted.
    pub permit: bool,
    /// How long the permit is valid, if the PDP sets a limit.
    pub ttl: Option<Duration>,
    /// How many times the permit can be used, if the PDP sets a limit.
    pub max_uses: Option<u32>,
    /// The decision ID: `context.decision_id`, or else `context.id`. Values longer than 256 bytes are ignored.
    pub decision_id: Option<String>,
    /// The policy version: `context.policy_version`. Values longer than 256 bytes are ignored.
    pub policy_version: Option<String>,
}

/// The effective decision, with the reason if an unsupported obligation turned a permit into a denial.
pub(crate) type Evaluation = (Decision, Option<Error>);

/// Parses the response to a single evaluation.
pub(super) fn one(body: &[u8]) -> Result<Evaluation> {
    parse_decision(&object(body)?)
}

/// Parses the response to a batch of `count` evaluations. Missing decisions are denials.
pub(super) fn many(body: &[u8], count: usize) -> Result<Vec<Evaluation>> {
    let response = object(body)?;
    let evaluations = response.get("evaluations").and_then(Value::as_array).ok_or_else(malformed)?;
    if evaluations.len() > count {
        return Err(pdp_error("the PDP sent more decisions than were requested"));
    }
    let mut decisions = evaluations.iter().map(parse_decision).collect::<Result<Vec<_>>>()?;
    decisions.resize_with(count, Evaluation::default);
    Ok(decisions)
}

/// Parses an object, rejecting duplicate members, which could make it both a permit and a denial.
fn object(body: &[u8]) -> Result<Value> {
    json::object(body).map(Value::Object).map_err(|_| malformed())
}

fn malformed() -> Error {
    pdp_error("the PDP's response is not a decision")
}

fn parse_decision(response: &Value) -> Result<Evaluation> {
    let permit = response.get("decision").and_then(Value::as_bool).ok_or_else(malformed)?;
    let context = response.get("context").unwrap_or(&Value::Null);
    let denial = Decision {
        decision_id: name(context, "decision_id").or_else(|| name(context, "id")),
        policy_version: name(context, "policy_version"),
        ..Decision::default()
    };
    if !permit {
        return Ok((denial, None));
    }
    // Reject a non-object `context`, since it could hold obligations that would go unnoticed.
    if !(context.is_object() || context.is_null()) {
        return Err(malformed());
    }
    let mut decision = Decision { permit, ..denial.clone() };
    match [context, response].into_iter().try_for_each(|object| apply_obligations(object, &mut decision)) {
        Ok(()) => Ok((decision, None)),
        Err(error) if error.code() == Code::ObligationNotSupported => Ok((denial, Some(error))),
        Err(error) => Err(error),
    }
}

fn name(context: &Value, field: &str) -> Option<String> {
    let text = match context.get(field)? {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    (1..=MAX_NAME).contains(&text.len()).then_some(text)
}

fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

/// Applies the obligations found in `object`.
fn apply_obligations(object: &Value, decision: &mut Decision) -> Result<()> {
    // Match case-insensitively, because XACML engines emit `Obligations`.
    members(object).try_for_each(|(name, value)| match (name.to_ascii_lowercase().as_str(), value) {
        ("ttl_seconds" | "max_uses", value) => limit(&name.to_ascii_lowercase(), value, decision),
        ("obligations" | "constraints", Value::Array(list)) => {
            list.iter().try_for_each(|entry| fulfil(entry, decision))
        }
        ("obligations" | "constraints", Value::Object(all)) if all.is_empty() => Ok(()),
        ("obligations" | "constraints", Value::Object(_)) => fulfil(value, decision),
        ("obligations" | "constraints", Value::Null) => Ok(()),
        ("obligations" | "constraints", _) => Err(pdp_error("the PDP's obligations are neither an object nor a list")),
        // Informational fields, such as `reason_user`.
        _ => Ok(()),
    })
}

/// Applies one obligation. Its type is checked too, since a step-up obligation may also have a `ttl_seconds`.
fn fulfil(obligation: &Value, decision: &mut Decision) -> Result<()> {
    let given = |field| obligation.get(field);
    // `id` names the obligation only if it has no `type` or `name`.
    let id = if given("type").or(given("name")).is_none() { given("id") } else { None };
    let mut kind = obligation.as_str();
    for name in [given("type"), given("name"), id].into_iter().flatten().map(Value::as_str) {
        if !matches!(name, Some("ttl_seconds" | "max_uses" | "grant" | "custom")) {
            return Err(not_supported(name));
        }
        kind = kind.or(name);
    }
    let own = members(obligation).filter(|(name, value)| match *name {
        "type" | "name" | "id" => false,
        "properties" => !value.is_object(),
        _ => true,
    });
    let mut limits = own
        .chain(given("properties").into_iter().flat_map(members))
        .map(|(name, value)| (kind.filter(|_| name == "value").unwrap_or(name), value))
        .peekable();
    if limits.peek().is_none() {
        return Err(not_supported(kind));
    }
    limits.try_for_each(|(name, value)| match name {
        "ttl_seconds" | "max_uses" => limit(name, value, decision),
        _ => Err(not_supported(Some(name))),
    })
}

fn not_supported(name: Option<&str>) -> Error {
    let is_name =
        |name: &&str| name.len() <= 64 && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let name = name.filter(is_name).unwrap_or("unknown");
    Error::new(Code::ObligationNotSupported).because(format!("the PDP's obligation is \"{name}\""))
}

/// Applies a limit, unless a stricter one is already set.
fn limit(name: &str, value: &Value, decision: &mut Decision) -> Result<()> {
    if value.is_null() {
        return Ok(());
    }
    if name == "ttl_seconds" {
        let ttl = seconds(value).ok_or_else(|| pdp_error("the PDP's ttl_seconds is not a number of 0 or more"))?;
        decision.ttl = Some(decision.ttl.map_or(ttl, |known| known.min(ttl)));
    } else {
        let uses = uses(value).ok_or_else(|| pdp_error("the PDP's max_uses is not an integer of 1 or more"))?;
        decision.max_uses = Some(decision.max_uses.map_or(uses, |known| known.min(uses)));
    }
    Ok(())
}

fn seconds(value: &Value) -> Option<Duration> {
    let seconds = value.as_f64().filter(|seconds| *seconds >= 0.0)?;
    Some(Duration::try_from_secs_f64(seconds).unwrap_or(MAX_TTL).min(MAX_TTL))
}

fn uses(value: &Value) -> Option<u32> {
    let uses = value.as_f64().filter(|uses| *uses >= 1.0 && uses.fract() == 0.0)?;
    // A cast from a float saturates.
    Some((uses as u32).min(MAX_USES))
}
