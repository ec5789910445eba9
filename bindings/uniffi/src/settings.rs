//! Settings, from an environment or from arguments.

use std::collections::HashMap;
use std::sync::Arc;

use baokit_core::config::SettingsBuilder;
use baokit_core::config::table::{Group, SETTINGS};
use baokit_core::{Code, Error, Settings};

use crate::error::Result;
use crate::options::builder;
use crate::token_source::{TokenSource, token_function};
use crate::value::Value;

/// Returns the settings that a client would read from `env`, without the credential.
#[uniffi::export(default(provider = "openbao+kv2"))]
pub fn describe_settings(env: HashMap<String, String>, provider: String) -> Result<Value> {
    Ok((&from_env(env, provider, None)?.describe()).into())
}

pub(crate) fn from_env(
    env: HashMap<String, String>,
    provider: String,
    token_from: Option<Arc<dyn TokenSource>>,
) -> Result<Settings> {
    let options = HashMap::from([("provider".to_owned(), Value::Text { value: provider })]);
    // Even if `env` is empty, an error should name the variable to set.
    let builder = builder(options, env)?.has_environment(true);
    Ok(token_from.into_iter().map(token_function).fold(builder, SettingsBuilder::token_from).build()?)
}

/// Rejects the options that a client of a Secrets API would ignore.
pub(crate) fn check_secrets_api_options(is_set: impl Fn(&str) -> bool) -> Result<()> {
    match SETTINGS.iter().find(|setting| !setting.applies_to_secrets_api() && is_set(setting.name)) {
        Some(setting) => {
            let reason = "it doesn't apply to a Secrets API client: remove it";
            Err(Error::new(Code::InvalidSetting).about(setting.name).because(reason).into())
        }
        None => Ok(()),
    }
}

/// Warns about each login argument that the token or login `function` replaces.
pub(crate) fn warn_of_replaced_credentials(function: &str, is_set: impl Fn(&str) -> bool) {
    for setting in SETTINGS.iter().filter(|setting| setting.group == Group::Login && is_set(setting.name)) {
        // These apply to any credential.
        if !matches!(setting.name, "auth_namespace" | "inline" | "revoke_on_close" | "keep_token_alive") {
            log::warn!("{} has no effect: {function} is set too; pass only one credential", setting.camel_case_name());
        }
    }
}
