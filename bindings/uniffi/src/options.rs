//! Creates a client from any settings of core's table, by name. Kotlin's and Swift's constructors use it.

use std::collections::HashMap;
use std::sync::Arc;

use baokit_core::config::table::{Kind, SETTINGS, Setting};
use baokit_core::config::{SettingsBuilder, parse};
use baokit_core::{Code, Error, Result};
use zeroize::Zeroizing;

use crate::client::Client;
use crate::error::BaokitError;
use crate::login_source::{LoginSource, with_login_function};
use crate::settings::{check_secrets_api_options, warn_of_replaced_credentials};
use crate::token_source::{TokenSource, token_function};
use crate::transport::Transport;
use crate::value::Value;

/// Returns the names of all settings.
#[uniffi::export]
pub fn setting_names() -> Vec<String> {
    SETTINGS.iter().map(|setting| setting.name.to_owned()).collect()
}

/// Parses a boolean setting that a binding applies itself, such as `revoke_on_close`.
#[uniffi::export]
pub fn parse_flag(name: &str, value: Value) -> Result<bool, BaokitError> {
    Ok(parse::boolean(&text(name, Kind::Bool, value)?).map_err(|reason| invalid(name, reason))?)
}

/// Creates a client from `options`, which override the variables in `env`. An option has its setting's type, or is a
/// string in the syntax of a variable. At most one of the three functions may be set.
#[uniffi::export]
pub fn build_client(
    options: HashMap<String, Value>,
    env: HashMap<String, String>,
    token_from: Option<Arc<dyn TokenSource>>,
    login_from: Option<Arc<dyn LoginSource>>,
    jwt_from: Option<Arc<dyn TokenSource>>,
    transport: Option<Arc<dyn Transport>>,
) -> Result<Arc<Client>, BaokitError> {
    if options.contains_key("secrets_api") {
        check_secrets_api_options(|name| name != "secrets_api" && options.contains_key(name))?;
    }
    let builder = match (token_from, login_from, jwt_from) {
        (None, None, None) => builder(options, env)?,
        (Some(source), None, None) => {
            warn_of_replaced_credentials("tokenFrom", |name| options.contains_key(name));
            builder(options, env)?.token_from(token_function(source))
        }
        (None, Some(source), None) => {
            warn_of_replaced_credentials("loginFrom", |name| options.contains_key(name));
            with_login_function(builder(options, env)?, source)
        }
        (None, None, Some(source)) => builder(options, env)?.jwt_from(token_function(source)),
        _ => return Err(invalid("the token, login and JWT functions", "several are set: pass only one").into()),
    };
    Client::from_settings(builder.build()?, transport).map(Arc::new)
}

/// Applies the options in the table's order, because some depend on earlier ones.
pub(crate) fn builder(mut options: HashMap<String, Value>, env: HashMap<String, String>) -> Result<SettingsBuilder> {
    // The values may include tokens, so wipe these copies.
    let env: HashMap<_, _> = env.into_iter().map(|(key, value)| (key, Zeroizing::new(value))).collect();
    let provider = options.remove("provider").map(|value| text("provider", Kind::Text, value)).transpose()?;
    let lookup = |key: &str| Ok::<_, Error>(env.get(key).map(|value| value.to_string()));
    let mut builder = SettingsBuilder::from_environment(provider.as_deref(), lookup)?.has_environment(!env.is_empty());
    for Setting { name, kind, .. } in SETTINGS {
        let Some(value) = options.remove(*name) else { continue };
        builder = match *name {
            "urls" => builder.urls(list(name, value)?),
            "allowed_mounts" => builder.allowed_mounts(list(name, value)?),
            _ => builder.options([(name, text(name, *kind, value)?)]),
        };
    }
    options.keys().min().map_or(Ok(builder), |name| Err(unknown(name)))
}

/// Returns the value in the syntax of a variable.
fn text(name: &str, kind: Kind, value: Value) -> Result<String> {
    match (kind, value) {
        (_, Value::Text { value }) => Ok(value),
        (Kind::Bool, Value::Flag { value }) => Ok(value.to_string()),
        (Kind::Count | Kind::Seconds, Value::Integer { value }) => Ok(value.to_string()),
        (Kind::Count | Kind::Seconds, Value::Unsigned { value }) => Ok(value.to_string()),
        (Kind::Count, Value::Number { value }) => Ok(value.to_string()),
        (Kind::Seconds, Value::Number { value }) => Ok(parse::seconds_text(value)),
        (Kind::Map, Value::Object { entries }) => {
            let entry = |(key, value)| Ok((key, text(name, Kind::Text, value)?));
            let entries = entries.0.into_iter().map(entry).collect::<Result<Vec<(String, String)>>>()?;
            Ok(serde_json::Value::from_iter(entries).to_string())
        }
        (Kind::Map, _) => Err(invalid(name, "it must be a map of strings")),
        (Kind::Bool, _) => Err(invalid(name, "it must be a boolean")),
        (Kind::Count, _) => Err(invalid(name, "it must be a whole number")),
        (Kind::Seconds, _) => Err(invalid(name, "it must be a duration, or a number of seconds")),
        _ => Err(invalid(name, "it must be a string")),
    }
}

fn list(name: &str, value: Value) -> Result<Vec<String>> {
    let wrong_type = || invalid(name, "it must be a list of strings, or a comma-separated string");
    match value {
        // An empty list, as properties files write it.
        Value::Text { value } if value.is_empty() => Ok(Vec::new()),
        Value::Text { value } => {
            let entries = parse::list(&value).map_err(|reason| invalid(name, reason))?;
            Ok(entries.into_iter().map(str::to_owned).collect())
        }
        Value::Array { items } => {
            items.0.into_iter().map(|item| text(name, Kind::Text, item).map_err(|_| wrong_type())).collect()
        }
        _ => Err(wrong_type()),
    }
}

/// Suggests the setting if `name` is in another style, such as `authRole` or `auth-role`.
fn unknown(name: &str) -> Error {
    let letters = |name: &str| name.replace(['_', '-', '.'], "").to_ascii_lowercase();
    let error = invalid(name, "there is no such setting");
    match SETTINGS.iter().find(|setting| letters(setting.name) == letters(name)) {
        Some(setting) => error.because(format!("there is no such setting; did you mean {}?", setting.name)),
        None => error,
    }
}

pub(crate) fn invalid(name: &str, reason: &'static str) -> Error {
    Error::new(Code::InvalidSetting).about(name.to_owned()).because(reason)
}
