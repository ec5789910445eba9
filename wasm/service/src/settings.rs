//! Reads the enforcement settings, and rejects those that JavaScript runtimes can't support.

use baokit_core::config::parse::with_fallible_lookup;
use baokit_service::Settings;
use baokit_wasm_host::{Lookup, js_error};
use wasm_bindgen::JsValue;

/// Reads the settings. Exceptions from `env` propagate to the caller.
pub fn read(env: &Lookup) -> Result<Settings, JsValue> {
    let settings = with_lookup(env, |lookup| Settings::from_lookup(lookup))?.map_err(js_error)?;
    settings.check_public().map_err(js_error)?;
    settings.check_without_files(false).map_err(js_error)?;
    Ok(settings)
}

/// Passes `read` a lookup that can't fail. If `env` throws, that exception replaces the result.
pub fn with_lookup<T>(env: &Lookup, read: impl FnOnce(&dyn Fn(&str) -> Option<String>) -> T) -> Result<T, JsValue> {
    with_fallible_lookup(|key| env.text(key), read)
}
