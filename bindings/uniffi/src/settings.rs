//! Settings, from an environment or from arguments.

use std::collections::HashMap;
use std::sync::Arc;

use baokit_core::config::table::{Group, SETTINGS};
use baokit_core::config::{Options, SettingsBuilder};
use baokit_core::{Code, Error, Settings};
use zeroize::Zeroizing;

use crate::error::Result;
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
    // The values may include tokens, so wipe these copies.
    let env: HashMap<_, _> = env.into_iter().map(|(key, value)| (key, Zeroizing::new(value))).collect();
    let options = Options { provider: Some(provider), ..Options::default() };
    Ok(builder(options, None, token_from, |key| env.get(key).map(|it| it.to_string()))?.build()?)
}

pub(crate) fn builder(
    options: Options,
    more: Option<HashMap<String, String>>,
    token_from: Option<Arc<dyn TokenSource>>,
    env: impl Fn(&str) -> Option<String>,
) -> Result<SettingsBuilder> {
    if token_from.is_some() {
        warn_of_replaced_credentials("tokenFrom", |name| match name {
            "token" => options.token.is_some(),
            "role_id" => options.role_id.is_some(),
            "secret_id" => options.secret_id.is_some(),
            name => more.as_ref().is_some_and(|more| more.contains_key(name)),
        });
    }
    let builder = SettingsBuilder::from_options(options, |key| Ok::<_, Error>(env(key)))?;
    let builder = builder.options(more.unwrap_or_default());
    Ok(token_from.into_iter().map(token_function).fold(builder, SettingsBuilder::token_from))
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
