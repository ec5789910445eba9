//! The tables of the Secrets API: endpoints from its OpenAPI description, audit events from their doc comments, and
//! metrics from the service's output.

use std::fmt::Write;
use std::time::Duration;

use baokit_service::api;
use baokit_service::audit::Metrics;
use serde_json::Value;

use crate::Table;
use crate::source::{cell, documented, read};

const EVENTS: &str = "core/service/src/audit/event.rs";

pub fn tables() -> [Table; 4] {
    [("end-points", endpoints()), ("events", events()), ("event-fields", event_fields()), ("metrics", metrics())]
}

fn endpoints() -> String {
    let description = api::description();
    let mut table =
        "| endpoint | description | request | response | scope | purpose |\n|---|---|---|---|---|---|\n".to_owned();
    let mut paths: Vec<_> = api::paths().collect();
    paths.dedup();
    for path in paths {
        for method in ["get", "post", "delete"] {
            let operation = &description["paths"][path][method];
            if operation.is_null() {
                continue;
            }
            let (name, summary) = (method.to_uppercase(), cell(operation["summary"].as_str().unwrap()));
            let (request, response) = (request(&description, operation), response(&description, operation));
            let scopes = operation["security"].as_array().into_iter().flatten().filter_map(|one| one.get("bearer"));
            let purposes = operation["x-purposes"].as_array().into_iter().flatten();
            let (scopes, purposes) = (one_of(scopes), one_of(purposes));
            writeln!(table, "| `{name} {path}` | {summary} | {request} | {response} | {scopes} | {purposes} |")
                .unwrap();
        }
    }
    table
}

/// Formats alternative sets of required scopes or purposes, as in "`a` and `b` or `c`".
fn one_of<'a>(sets: impl Iterator<Item = &'a Value>) -> String {
    let names = |set: &Value| {
        let names: Vec<_> =
            set.as_array().unwrap().iter().map(|name| format!("`{}`", name.as_str().unwrap())).collect();
        if names.is_empty() { "per operation".to_owned() } else { names.join(" and ") }
    };
    let sets: Vec<_> = sets.map(names).collect();
    if sets.is_empty() { "none".to_owned() } else { sets.join(" or ") }
}

/// Formats the request's body fields or query parameters.
fn request(description: &Value, operation: &Value) -> String {
    if let Some(body) = operation.get("requestBody") {
        return fields(description, &body["content"]["application/json"]["schema"]);
    }
    let parameters = operation["parameters"].as_array().unwrap().iter();
    let names = parameters.map(|one| named(one["name"].as_str().unwrap(), one["required"] == true));
    let names = names.collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!("`{names}`") }
}

fn response(description: &Value, operation: &Value) -> String {
    let content = &operation["responses"]["200"]["content"];
    match content.get("application/json") {
        Some(json) => fields(description, &json["schema"]),
        None if content.get("text/event-stream").is_some() => "server-sent events".to_owned(),
        None => "text".to_owned(),
    }
}

/// Formats the fields of an object. Optional fields are elided if there are more than two.
fn fields(description: &Value, reference: &Value) -> String {
    let schema = description.pointer(reference["$ref"].as_str().unwrap().trim_start_matches('#')).unwrap();
    let required: Vec<_> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let all = schema["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
    let optional: Vec<_> = all.filter(|name| !required.contains(name)).collect();
    let mut names: Vec<_> = required.iter().map(|name| named(name, true)).collect();
    match optional.len() {
        0..=2 => names.extend(optional.iter().map(|name| named(name, false))),
        _ => names.push("…".to_owned()),
    }
    if names.is_empty() { "JSON".to_owned() } else { format!("`{{{}}}`", names.join(", ")) }
}

fn named(name: &str, is_required: bool) -> String {
    if is_required { name.to_owned() } else { format!("{name}?") }
}

fn events() -> String {
    let text = read(EVENTS);
    let mut table = "| event | meaning |\n|---|---|\n".to_owned();
    for (docs, line) in documented(&text, "        ") {
        if let Some((_, name)) = line.split_once(" = \"SECRET_") {
            writeln!(table, "| `SECRET_{}` | {} |", name.trim_end_matches("\","), cell(&docs.join(" "))).unwrap();
        }
    }
    table
}

fn event_fields() -> String {
    let text = read(EVENTS);
    let mut table = "| field | meaning |\n|---|---|\n".to_owned();
    for (docs, line) in documented(&text, "    ") {
        if let Some((name, _)) =
            line.strip_prefix("pub ").and_then(|field| field.split_once(": ")).filter(|(name, _)| !name.contains(' '))
        {
            writeln!(table, "| `{name}` | {} |", cell(&docs.join(" "))).unwrap();
        }
    }
    table
}

fn metrics() -> String {
    let metrics = Metrics::default();
    // A metric with labels only appears after its first sample.
    metrics.error("INTERNAL");
    metrics.pep_latency(true, Duration::ZERO);
    metrics.provider_latency("openbao", "read", Duration::ZERO);
    let text = metrics.render();
    let mut table = "| metric | type | labels | meaning |\n|---|---|---|---|\n".to_owned();
    for (name, help) in text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' ')) {
        let kind = text.lines().find_map(|line| line.strip_prefix(&format!("# TYPE {name} "))).unwrap();
        let series = text.lines().find(|line| line.starts_with(name)).unwrap();
        let labels = series.split_once('{').map_or("", |(_, labels)| labels).split(',');
        let labels = labels.filter_map(|label| label.split_once('=')).map(|(label, _)| label);
        let labels: Vec<_> = labels.filter(|label| *label != "le").map(|label| format!("`{label}`")).collect();
        writeln!(table, "| `{name}` | {kind} | {} | {} |", labels.join(", "), cell(help)).unwrap();
    }
    table
}
