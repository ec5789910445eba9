//! `baokit resolve`: shows how a URI and the settings are parsed.

use baokit::{Code, ParseOptions};
use serde_json::Value;

use super::{open, print, show};
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::Result;

pub async fn execute(text: &str, options: &Options, environment: &Environment) -> Result<()> {
    let connection = open(options, environment).await?;
    let settings = connection.client.settings();
    let parser = ParseOptions::new().accept_legacy(settings.accept_legacy()).mounts(settings.tenant().mounts());
    let uri = parser.parse(text)?;
    show("URI", &uri)?;
    show("provider", uri.provider().as_str())?;
    show("mount", uri.mount())?;
    show("path", uri.path())?;
    show("key", uri.fragment().unwrap_or("all keys".into()))?;
    show("version", uri.version().map_or("the newest".to_owned(), |version| version.to_string()))?;
    show("policies", format!("name {}/data/{}", uri.mount(), uri.path()))?;
    print("")?;
    for (name, value) in settings.describe().as_object().into_iter().flatten() {
        show(name, display(value))?;
    }
    print("")?;
    match settings.admit_prefix(uri.as_str().split(['#', '?']).next().unwrap_or_default()) {
        Ok(_) => print("The tenant may use this mount."),
        Err(error) if error.code() == Code::TenantMountMismatch && settings.tenant().mounts().is_empty() => {
            print("The command finds the mounts itself. The libraries need this one in TENANT_ALLOWED_MOUNTS.")
        }
        Err(error) => Err(error.into()),
    }
}

/// Formats a setting. Strings and lists have no quotes or brackets.
fn display(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(display).collect::<Vec<_>>().join(", "),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}
