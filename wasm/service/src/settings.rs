//! Reads the enforcement settings, and rejects those that JavaScript runtimes can't support.

use std::cell::Cell;

use baokit_core::{Code, Error};
use baokit_service::Settings;
use baokit_wasm_host::{Lookup, js_error};
use serde_json::Value;
use wasm_bindgen::JsValue;

/// Reads the settings. Exceptions from `env` propagate to the caller.
pub fn read(env: &Lookup) -> Result<Settings, JsValue> {
    let settings = with_lookup(env, |lookup| {
        let settings = Settings::from_lookup(lookup)?;
        check(&settings).map(|()| settings)
    })?;
    settings.map_err(js_error)
}

/// Passes `read` a lookup that can't fail. If `env` throws, that exception replaces the result.
pub fn with_lookup<T>(env: &Lookup, read: impl FnOnce(&dyn Fn(&str) -> Option<String>) -> T) -> Result<T, JsValue> {
    let failure = Cell::new(None);
    let result = read(&|key| {
        env.text(key).unwrap_or_else(|error| {
            failure.set(Some(error));
            None
        })
    });
    failure.take().map_or(Ok(result), Err)
}

/// Parses the rules in `SECRETS_POLICY`.
pub fn rules(settings: &Settings) -> baokit_core::Result<Option<Value>> {
    let read = |text: &String| serde_json::from_slice(text.as_bytes());
    settings.policy.as_ref().map(read).transpose().map_err(|_| {
        let reason = "files are not supported in JavaScript: set it to the rules themselves, as JSON";
        Error::new(Code::InvalidSetting).about("SECRETS_POLICY").because(reason)
    })
}

fn check(settings: &Settings) -> baokit_core::Result<()> {
    const FILES: &str = "files are not supported in JavaScript: remove this setting";
    let refuse = |code, key: &'static str, reason| Err(Error::new(code).about(key).because(reason));
    settings.check_public()?;
    if settings.yaml_file.is_some() {
        return refuse(Code::InvalidSetting, "YAML_VAULT_PATH", FILES);
    }
    if settings.allowed_files.is_empty() { Ok(()) } else { refuse(Code::InvalidSetting, "FILE_ALLOWED_NAMES", FILES) }
}
