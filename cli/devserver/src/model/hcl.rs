//! Converts the syntax tree of a policy into its rules.
//! Constraints that the model doesn't enforce are rejected, so that a test can't pass because a constraint was
//! ignored. A rule with a template is accepted, but never matches.

use super::policy::{Capabilities, Rule};
use crate::hcl::{self, Entry, Node, Value, with_key};

/// The attributes of a `path` block that the model supports.
const ATTRIBUTES: [&str; 3] = ["capabilities", "policy", "comment"];

/// The attributes that only OpenBao supports.
const CONSTRAINTS: [&str; 10] = [
    "allowed_parameters",
    "denied_parameters",
    "required_parameters",
    "min_wrapping_ttl",
    "max_wrapping_ttl",
    "pagination_limit",
    "expiration",
    "list_scan_response_keys_filter_path",
    "mfa_methods",
    "control_group",
];

/// Parses a policy into its rules.
pub(crate) fn parse(source: &str) -> Result<Vec<Rule>, String> {
    let entries = hcl::parse(source)?;
    check_keys(&entries, &["name", "path"])?;
    for name in with_key(&entries, "name") {
        text(&name.value, "name")?;
    }
    with_key(&entries, "path").map(rule).collect()
}

/// Converts a `path` block.
fn rule(block: &Entry) -> Result<Rule, String> {
    // In OpenBao, a block without a label is a rule for the path "path".
    let pattern = block.labels.first().unwrap_or(&block.key);
    let in_path = |error: String| format!("path {pattern:?}: {error}");
    if !has_balanced_templates(pattern) {
        return Err(in_path("failed to validate policy templating: unbalanced templating characters".into()));
    }
    let Value::Object(attributes) = &block.value.value else {
        return Err(in_path(format!("cannot check HCL keys of type {}", type_name(&block.value))));
    };
    if let Some(Entry { key, .. }) = attributes.iter().find(|entry| CONSTRAINTS.contains(&entry.key.as_str())) {
        return Err(in_path(format!("{key} is not modelled by the dev server")));
    }
    check_keys(attributes, &ATTRIBUTES).map_err(in_path)?;
    let mut rule = Rule::new(pattern)?;
    // OpenBao names the path twice in these errors.
    rule.capabilities = capabilities(attributes).map_err(in_path).map_err(in_path)?;
    Ok(rule)
}

/// Returns `true` if each `{{` is followed by one `}}`, and there is no other.
fn has_balanced_templates(pattern: &str) -> bool {
    pattern.split("{{").enumerate().all(|(index, part)| part.matches("}}").count() == usize::from(index > 0))
}

/// Combines all `capabilities` of a block with its last legacy `policy`.
fn capabilities(attributes: &[Entry]) -> Result<Capabilities, String> {
    let mut legacy = "";
    for entry in with_key(attributes, "policy") {
        legacy = text(&entry.value, "Policy")?;
    }
    let mut names = Vec::new();
    for Entry { value: list, .. } in with_key(attributes, "capabilities") {
        match &list.value {
            Value::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    names.push(text(item, &format!("Capabilities[{index}]"))?);
                }
            }
            Value::Object(members) if members.is_empty() => {}
            _ => return Err(format!("{}: unknown slice type: {}", location(list), type_name(list))),
        }
    }
    let mut all = match legacy {
        "" => Capabilities::default(),
        name => Capabilities::of_legacy(name).ok_or_else(|| format!("invalid policy {name:?}"))?,
    };
    for name in names {
        // OpenBao doesn't check the names after a `deny`.
        if all == Capabilities::DENY {
            break;
        }
        all = all.and(Capabilities::named(name).ok_or_else(|| format!("invalid capability {name:?}"))?);
    }
    Ok(all)
}

/// Fails with a list of the entries whose key isn't `allowed`.
fn check_keys(entries: &[Entry], allowed: &[&str]) -> Result<(), String> {
    let invalid = entries.iter().filter(|entry| !allowed.contains(&entry.key.as_str()));
    let lines: Vec<_> =
        invalid.map(|Entry { key, line, .. }| format!("\t* invalid key {key:?} on line {line}\n")).collect();
    match lines.len() {
        0 => Ok(()),
        1 => Err(format!("1 error occurred:\n{}\n", lines.concat())),
        count => Err(format!("{count} errors occurred:\n{}\n", lines.concat())),
    }
}

fn text<'a>(node: &'a Node, field: &str) -> Result<&'a str, String> {
    match &node.value {
        Value::Text(text) => Ok(text),
        _ => Err(format!("{}: root.{field}: unknown type for string {}", location(node), type_name(node))),
    }
}

fn location(node: &Node) -> String {
    node.position.map_or_else(|| "At -".to_owned(), |position| format!("At {position}"))
}

/// Returns the Go type that OpenBao's errors name for a value.
fn type_name(node: &Node) -> &'static str {
    match node.value {
        Value::Text(_) | Value::Bool => "*ast.LiteralType",
        Value::List(_) => "*ast.ListType",
        Value::Object(_) => "*ast.ObjectList",
    }
}
