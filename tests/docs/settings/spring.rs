//! Generates the Spring Boot starter's configuration metadata, which IDEs use for completion, from core's table.

use baokit_core::config::table::{DefaultValue, Group, Kind, SETTINGS, Setting};
use serde_json::{Value, json};

use crate::check_file;

const PATH: &str = "bindings/spring-boot/src/main/resources/META-INF/spring-configuration-metadata.json";
const STRING: &str = "java.lang.String";
const BOOLEAN: &str = "java.lang.Boolean";

/// The starter's own properties: name, type and description.
const OWN: [(&str, &str, &str); 6] = [
    ("baokit.enabled", BOOLEAN, "Whether to read the imports and create the beans. Default: true."),
    ("baokit.datasource.credential", STRING, "The URI of the pool's user, such as openbao+database://database/app."),
    ("baokit.datasource.owner-role", STRING, "The PostgreSQL role that migrations run as, or none for the user's."),
    ("baokit.telemetry.enabled", BOOLEAN, "Whether to record traces and metrics. Default: true."),
    ("baokit.telemetry.include-paths", BOOLEAN, "Whether spans name the secret's path. Default: false."),
    ("management.health.baokit.enabled", BOOLEAN, "Whether to report OpenBao's health. Default: true."),
];

#[test]
fn spring_metadata_is_up_to_date() {
    let public = || SETTINGS.iter().filter(|setting| setting.group != Group::Internal);
    let own = OWN.iter().map(|(name, kind, description)| property(name, kind, description));
    let settings = public().map(|setting| property(&name(setting), java_type(setting.kind), &description(setting)));
    let properties = lines(own.chain(settings));
    let hints = lines(public().filter_map(hint));
    check_file(PATH, &format!("{{\n  \"properties\": [\n{properties}\n  ],\n  \"hints\": [\n{hints}\n  ]\n}}\n"));
}

fn lines(entries: impl Iterator<Item = Value>) -> String {
    entries.map(|entry| format!("    {entry}")).collect::<Vec<_>>().join(",\n")
}

fn property(name: &str, kind: &str, description: &str) -> Value {
    // The keys are sorted, so that the output doesn't depend on serde_json's `preserve_order`.
    json!({ "description": description, "name": name, "type": kind })
}

fn hint(setting: &Setting) -> Option<Value> {
    let Kind::Choice(choices) = setting.kind else { return None };
    let values: Vec<_> = choices.iter().map(|choice| json!({ "value": choice })).collect();
    Some(json!({ "name": name(setting), "values": values }))
}

fn name(setting: &Setting) -> String {
    format!("baokit.{}", setting.name.replace('_', "-"))
}

fn java_type(kind: Kind) -> &'static str {
    match kind {
        // Core parses durations, and its syntax differs from that of Spring's `Duration`.
        Kind::Text | Kind::Choice(_) | Kind::Path | Kind::Seconds | Kind::Map => STRING,
        Kind::List => "java.util.List<java.lang.String>",
        Kind::Bool => BOOLEAN,
        Kind::Count => "java.lang.Integer",
    }
}

fn description(setting: &Setting) -> String {
    let unit = match setting.kind {
        Kind::Seconds => " In seconds, or with units such as 500ms.",
        Kind::Map => " A JSON object.",
        _ => "",
    };
    let default = match setting.default {
        _ if setting.name == "allowed_mounts" => " Default: the mounts of the imports and the credential.".to_owned(),
        DefaultValue::Words("none" | "required") => String::new(),
        DefaultValue::Words(default) | DefaultValue::Literal(default) => format!(" Default: {default}."),
    };
    let variable = setting.variables.first().map(|it| format!(" Overrides {}.", it.replace('*', "OPENBAO")));
    let text = format!("{}.{unit}{default}{}", setting.doc, variable.unwrap_or_default());
    let respell = |text: String, it: &Setting| {
        text.replace(&format!("`{}`", it.name), &format!("`{}`", it.name.replace('_', "-")))
    };
    SETTINGS.iter().fold(text, respell).replace('`', "")
}
