//! Generates the OpenAPI 3.1 document from the route table.

use serde_json::{Map, Value, json};

use super::route::{Action, Guarded, Open, ROUTES, Route};
use crate::audit::{Effect, Kind};
use crate::json::without_nulls;
use crate::operation::{EngineOperation, Operation, Window};
use crate::purpose::Purpose;
use crate::settings::Endpoint;

/// Builds the document. `public_url` is the service's external URL, if known.
pub(crate) fn document(public_url: Option<&Endpoint>) -> Value {
    let mut paths = Map::new();
    for route in ROUTES.iter() {
        let methods = paths.entry(route.path).or_insert_with(|| json!({}));
        if let Value::Object(methods) = methods {
            methods.insert(route.method.to_ascii_lowercase(), operation(route));
        }
    }
    let server = public_url.map_or_else(|| "/".to_owned(), |url| format!("{}{}", url.origin(), url.join("")));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Secrets API",
            "version": env!("CARGO_PKG_VERSION"),
            "license": {"name": "MIT OR Apache-2.0", "identifier": "MIT OR Apache-2.0"},
        },
        "servers": [{"url": server}],
        "paths": paths,
        "components": {
            "schemas": schemas(),
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
                "dpop": {"type": "http", "scheme": "dpop", "description": "RFC 9449"},
            },
        },
    })
}

fn operation(route: &Route) -> Value {
    // Leave `mount` undocumented: it exists for legacy clients that send a bare path, and for a better error message.
    let parameters = route.query.iter().filter(|name| **name != "mount").map(|name| parameter(route, name));
    let (body, response) = schema_names(&route.action);
    let kind = match response {
        "Events" => "text/event-stream",
        "Text" => "text/plain",
        _ => "application/json",
    };
    let content = |kind: &str, schema: &str| json!({kind: {"schema": reference(schema)}});
    let stopped = matches!(route.action, Action::Guarded(Guarded::Bulk)).then(
        || json!({"description": "An operation failed, without continueOnError", "content": content(kind, response)}),
    );
    without_nulls(json!({
        "operationId": route.name,
        "summary": route.summary,
        "parameters": parameters.collect::<Vec<_>>(),
        "requestBody": body.map(|body| json!({"required": true, "content": content("application/json", body)})),
        "security": match &route.action {
            Action::Open(_) => None,
            Action::Guarded(action) => Some(security(action)),
        },
        "x-purposes": match &route.action {
            Action::Open(_) => None,
            Action::Guarded(action) => Some(action.purposes()),
        },
        "responses": without_nulls(json!({
            "200": {"description": "Success", "content": content(kind, response)},
            "424": stopped,
            "default": {"description": "The request was rejected or failed", "content": content("application/json", "Error")},
        })),
    }))
}

/// Returns the names of an endpoint's request and response schemas.
fn schema_names(action: &Action) -> (Option<&'static str>, &'static str) {
    match action {
        Action::Open(Open::Health | Open::Ready) => (None, "Health"),
        Action::Open(Open::Metrics) => (None, "Text"),
        Action::Open(Open::Description) => (None, "OpenApi"),
        Action::Guarded(action) => match action {
            Guarded::Query(Operation::Read) => (None, "Value"),
            Guarded::Query(Operation::Delete) => (None, "Done"),
            Guarded::Query(Operation::Versions) => (None, "Versions"),
            Guarded::Query(Operation::Metadata) => (None, "Metadata"),
            Guarded::Query(Operation::List(_)) => (None, "Names"),
            Guarded::Query(_) => (None, "Items"),
            Guarded::Change("set", _) => (Some("Write"), "Change"),
            Guarded::Change("rotate", _) => (Some("Rotate"), "Change"),
            Guarded::Change("patch", _) => (Some("Patch"), "Change"),
            Guarded::Change("owner", _) => (Some("Owner"), "Done"),
            Guarded::Change(..) => (Some("Numbers"), "Done"),
            Guarded::Engine(EngineOperation { schemas: [body, response], .. }) => (Some(body), response),
            Guarded::Bulk => (Some("Bulk"), "Results"),
            Guarded::Copy | Guarded::Move => (Some("Transfer"), "Change"),
            Guarded::Events => (None, "Events"),
            Guarded::Audit => (None, "Audit"),
        },
    }
}

fn security(action: &Guarded) -> Vec<Value> {
    let scopes = action.purposes().into_iter().map(|set| set.into_iter().map(Purpose::scope).collect::<Vec<_>>());
    let tokens = scopes.flat_map(|scopes| [json!({"bearer": scopes}), json!({"dpop": scopes})]);
    // The empty requirement makes the token optional, as it is when `SECRETS_API_REQUIRE_AUTH` is `false`.
    tokens.chain([json!({})]).collect()
}

fn parameter(route: &Route, name: &str) -> Value {
    let is_read = matches!(route.action, Action::Guarded(Guarded::Query(Operation::Read)));
    let schema = match name {
        "uri" if is_read => reference("Uri"),
        "uri" => reference("Secret"),
        "prefix" => reference("Prefix"),
        "offset" => json!({"type": "integer", "minimum": 0, "maximum": usize::MAX, "default": 0}),
        "limit" => {
            json!({"type": "integer", "minimum": 1, "maximum": Window::MOST, "default": Window::default().limit})
        }
        "version" => reference("Version"),
        "minVersion" => json!({"type": "integer", "minimum": 0, "maximum": usize::MAX}),
        "strong" | "destroy" => json!({"type": "boolean", "default": false}),
        _ => json!({"type": "string"}),
    };
    let description = match name {
        // Only reads use a fragment. Other operations ignore or reject it.
        "uri" if is_read => "The secret, or one key of it: openbao+kv2://secret/app/api#token",
        "uri" => "The secret, such as openbao+kv2://secret/app/api",
        "prefix" => "The prefix, such as openbao+kv2://secret/app/",
        "version" => "The version to read; defaults to the latest",
        "minVersion" => "The minimum acceptable version, such as one that another process has just written",
        "strong" => "Whether to read the latest state from OpenBao's leader; this costs a write to the cluster's log",
        "destroy" => "Whether to destroy all versions and the metadata; requires the secrets.destroy scope",
        "q" => "A string to find in the path or owner",
        "filter" => "A string to find in the event, such as SECRET_DENY",
        "after" => "Start after this name, the last one on the previous page; empty for the first page",
        "offset" => "The number of items to skip",
        _ => "The maximum number of items to return",
    };
    let required = matches!(name, "uri" | "prefix" | "q");
    // These accept an empty value, which selects the default.
    let may_be_empty = matches!(name, "offset" | "limit").then_some(true);
    without_nulls(json!({
        "name": name, "in": "query", "required": required, "schema": schema, "description": description,
        "allowEmptyValue": may_be_empty,
    }))
}

fn reference(schema: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{schema}")})
}

/// Loads the request and response schemas, and fills in the parts that are defined in code.
fn schemas() -> Value {
    let mut schemas: Value = serde_json::from_slice(include_bytes!("schemas.json")).unwrap_or_default();
    let filled = [
        ("/Audit/properties/items/items", event()),
        ("/Bulk/properties/operations/maxItems", super::body::MAX_BULK.into()),
    ];
    for (pointer, value) in filled {
        if let Some(target) = schemas.pointer_mut(pointer) {
            *target = value;
        }
    }
    if let Value::Object(schemas) = &mut schemas
        && let Some(write) = schemas.get("Write").cloned()
    {
        schemas.insert("Rotate".to_owned(), rotate_schema(write));
    }
    for route in ROUTES.iter() {
        if let (Action::Guarded(Guarded::Engine(engine)), Value::Object(schemas)) = (&route.action, &mut schemas) {
            let [body, response] = engine.schemas;
            schemas.entry(body).or_insert_with(|| string_fields(engine.fields));
            schemas.entry(response).or_insert_with(|| {
                let required: Vec<_> = ["uri"].iter().chain(engine.response_fields()).collect();
                json!({"type": "object", "required": required, "properties": {"uri": {"type": "string"}}})
            });
        }
    }
    schemas
}

/// Derives the body of a rotation from that of a write.
fn rotate_schema(mut schema: Value) -> Value {
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.remove("cas");
        properties.insert("mustExist".to_owned(), json!({"$ref": "#/components/schemas/MustExist"}));
    }
    schema
}

/// Builds the request schema for an engine operation: `uri` plus the string `fields`, with `?` marking optional ones.
fn string_fields(fields: &[&str]) -> Value {
    let required: Vec<_> = ["uri"].iter().chain(fields).filter(|field| !field.ends_with('?')).collect();
    let names = ["uri"].iter().chain(fields).map(|field| field.trim_end_matches('?').to_owned());
    let mut properties = Map::new();
    properties.extend(names.map(|name| (name, json!({"type": "string"}))));
    json!({"type": "object", "required": required, "properties": properties, "additionalProperties": false})
}

/// Builds the schema of an audit event. Most fields are optional, since events omit those without a value.
fn event() -> Value {
    let (text, version) = (json!({"type": "string"}), json!({"type": "integer", "minimum": 1}));
    let replaced = json!({"type": "object", "required": ["old", "new"], "properties": {
        "old": {"type": ["integer", "null"]}, "new": version,
    }});
    let mut properties = json!({
        "sequence": version, "event": {"enum": Kind::ALL}, "ts": {"type": "string", "format": "date-time"},
        "purpose": {"enum": Purpose::ALL}, "effect": {"enum": Effect::ALL}, "sampled": version,
        "subject_unproven": {"type": "boolean"}, "kv_version_count": version,
        "kv_version": {"anyOf": [version, {"type": "array", "items": {"type": "integer"}}, replaced]},
    });
    if let Value::Object(map) = &mut properties {
        let names = [
            "tenant_id",
            "caller_tenant",
            "subject",
            "issuer",
            "client_id",
            "resource_ref",
            "salt_id",
            "decision_id",
            "policy_version",
            "code",
            "system_id",
            "workflow_run_id",
            "node_id",
            "correlation_id",
            "trace_id",
            "cnf_jkt",
            "mtls_thumbprint",
            "token_jti",
            "secret_ref",
            "source_id",
        ];
        map.extend(names.map(|name| (name.to_owned(), text.clone())));
    }
    json!({
        "type": "object", "additionalProperties": false, "properties": properties,
        "required": [
            "sequence", "event", "ts", "tenant_id", "subject", "purpose", "effect", "salt_id", "sampled", "source_id",
        ],
    })
}
