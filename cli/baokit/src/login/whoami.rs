//! `baokit whoami`: describes the token that other commands would use.

use std::collections::BTreeSet;

use baokit::{Client, Settings};
use serde_json::{Value, json};

use super::expiry;
use crate::connection::{Options, Store, overriding_variables};
use crate::environment::Environment;
use crate::error::{Error, Result, variable_to_set};
use crate::output;

pub async fn execute(is_json: bool, options: &Options, environment: &Environment) -> Result<()> {
    let connection = options.connect(environment, &[""; 0]).await?;
    let (client, settings) = (&connection.client, connection.client.settings());
    if settings.is_via_secrets_api() {
        return Err(Error::usage(
            "a Secrets API can't describe its caller: remove --secrets-api or BAOKIT_SECRETS_API",
        ));
    }
    let found = client.request("GET", "auth/token/lookup-self", None).await?;

    // The response also has the token, and its metadata may have the identity provider's tokens.
    let field = |name: &str| found.expose().pointer(&format!("/data/{name}"));
    let text = |name: &str| field(name).and_then(Value::as_str).filter(|text| !text.is_empty());
    let lists = ["policies", "identity_policies"].into_iter().filter_map(|name| field(name)?.as_array());
    let policies: BTreeSet<_> = lists.flatten().filter_map(Value::as_str).collect();
    // The server rounds the last half second to 0, which also means that a token never expires.
    let ttl = field("ttl").and_then(Value::as_u64).unwrap_or_default().max(text("expire_time").is_some().into());
    let address = settings.nodes().iter().map(|node| node.as_str()).collect::<Vec<_>>().join(",");
    let source = source(client, options, environment)?;
    let strings = [
        ("name", text("display_name")),
        ("role", text("meta/role").or_else(|| text("meta/role_name"))),
        ("entity_id", text("entity_id")),
        ("login", text("path")),
        ("source", Some(&source)),
        ("server", Some(&address)),
        ("namespace", text("namespace_path")),
    ];
    if is_json {
        let strings = strings.into_iter().map(|(name, text)| (name, json!(text)));
        return output::print_json(&strings.chain([("policies", json!(policies)), ("ttl", json!(ttl))]).collect());
    }
    note_other_namespace(settings, text("namespace_path").unwrap_or_default());
    let (policies, expiry) = (Vec::from_iter(policies).join(", "), expiry(ttl));
    let rows = strings.into_iter().chain([("policies", Some(&*policies)), ("token", Some(&*expiry))]);
    output::print_table(["KEY", "VALUE"], rows.filter_map(|(name, text)| Some([name.to_owned(), text?.to_owned()])))
}

/// Explains the denials of a token whose namespace doesn't contain the client's. Both look like a missing policy.
fn note_other_namespace(settings: &Settings, of_token: &str) {
    let of_client = settings.namespace().unwrap_or_default();
    if !format!("{of_client}/").starts_with(of_token) {
        let variable = variable_to_set(settings.provider(), "NAMESPACE");
        let of_token = output::printable(of_token);
        output::note(format_args!("requests go to another namespace than the token's: set {variable}={of_token}"));
    }
}

/// Says where the credential comes from.
fn source(client: &Client, options: &Options, environment: &Environment) -> Result<String> {
    let is_agent = client.settings().describe().get("credential").is_some_and(|kind| kind == "auto_auth");
    Ok(match overriding_variables(environment) {
        _ if options.dev => "--dev".to_owned(),
        _ if is_agent => "an agent".to_owned(),
        Some(variables) => variables,
        None => Store::configured(environment, client.settings())?.to_string(),
    })
}
