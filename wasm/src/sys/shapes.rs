//! The TypeScript types and conversions of the operator API's arguments.

use std::time::Duration;

use baokit_core::sys::{AutopilotConfiguration, Join, MountConfig, Role};
use baokit_core::{Code, Error, Result};
use baokit_wasm_host::{js_error, pairs};
use serde_json::{Map, Value};
use wasm_bindgen::prelude::*;

use crate::shapes::{Text, each_field, flag, pem, word};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"import type { JoinOptions, MountOptions } from "../sys.js";"#;

#[wasm_bindgen(raw_module = "../shapes.js")]
extern "C" {
    #[wasm_bindgen(typescript_type = "number")]
    pub type Number;
    #[wasm_bindgen(typescript_type = "MountOptions")]
    pub type MountOptions;
    #[wasm_bindgen(method, getter)]
    fn options(this: &MountOptions) -> JsValue;
    #[wasm_bindgen(typescript_type = "JoinOptions")]
    pub type JoinOptions;
    #[wasm_bindgen(typescript_type = "AutopilotConfiguration")]
    pub type AutopilotFields;
    #[wasm_bindgen(typescript_type = "Optional<Role>")]
    pub type RoleFields;

    #[wasm_bindgen(catch)]
    fn count(value: &JsValue, name: &str) -> Result<u64, JsValue>;
    #[wasm_bindgen(catch, js_name = time)]
    fn seconds(value: &JsValue, name: &str) -> Result<f64, JsValue>;
    #[wasm_bindgen(catch, js_name = pairs)]
    fn string_pairs(object: &JsValue, name: &str) -> Result<Vec<String>, JsValue>;
}

#[wasm_bindgen(raw_module = "../operator.js")]
extern "C" {
    #[wasm_bindgen(typescript_type = "Uint8Array")]
    pub type Snapshot;

    #[wasm_bindgen(catch, js_name = snapshot)]
    pub fn bytes(snapshot: &JsValue) -> Result<Vec<u8>, JsValue>;
    pub fn copied(bytes: &[u8]) -> JsValue;
}

impl AutopilotFields {
    pub fn read(&self) -> Result<AutopilotConfiguration, JsValue> {
        let mut fields = Map::new();
        each_field(self, |name, value| {
            let name = match name {
                "cleanupDeadServers" => "cleanup_dead_servers",
                "deadServerLastContactThreshold" => "dead_server_last_contact_threshold",
                "lastContactThreshold" => "last_contact_threshold",
                "maxTrailingLogs" => "max_trailing_logs",
                "minQuorum" => "min_quorum",
                "serverStabilizationTime" => "server_stabilization_time",
                _ => return None,
            };
            fields.insert(name.to_owned(), value.clone());
            Some(())
        })?;
        let reason = "a field is missing or has the wrong type: pass a modified result of autopilotConfiguration()";
        let refused = |_| js_error(Error::new(Code::InvalidValue).about("configuration").because(reason));
        serde_json::from_value(Value::Object(fields)).map_err(refused)
    }
}

impl RoleFields {
    pub fn read(&self) -> Result<Role, JsValue> {
        let mut role = Role::default();
        each_field(self, |name, value| {
            match name {
                "tokenPolicies" => {
                    let names = value.as_array()?.iter().map(|name| name.as_str().map(str::to_owned));
                    role.token_policies = names.collect::<Option<_>>()?;
                }
                "tokenTtl" => role.token_ttl = value.as_u64()?,
                "tokenMaxTtl" => role.token_max_ttl = value.as_u64()?,
                "tokenNumUses" => role.token_num_uses = value.as_u64()?,
                "secretIdTtl" => role.secret_id_ttl = value.as_u64()?,
                "secretIdNumUses" => role.secret_id_num_uses = value.as_u64()?,
                _ => return None,
            }
            Some(())
        })?;
        Ok(role)
    }
}

/// Converts a number of key shares.
pub fn share_count(value: &JsValue, name: &'static str) -> Result<u8, JsValue> {
    let refused = |_| js_error(Error::new(Code::InvalidValue).about(name).because("it must be at most 255"));
    u8::try_from(count(value, name)?).map_err(refused)
}

pub fn parse_duration(value: &JsValue, name: &str) -> Result<Duration, JsValue> {
    Ok(Duration::try_from_secs_f64(seconds(value, name)?).unwrap_or(Duration::MAX))
}

/// Builds the configuration of a new mount.
pub fn mount_config(kind: &Text, options: Option<&MountOptions>) -> Result<MountConfig, JsValue> {
    let mut config = MountConfig::new(kind.text("kind")?);
    if let Some(options) = options {
        config = config.description(word(Some(options), "description")?.unwrap_or_default());
        for (name, value) in pairs(&string_pairs(&options.options(), "options")?) {
            config = config.option(name, value);
        }
    }
    Ok(config)
}

/// Builds a Raft join request.
pub fn join_request(leader: &Text, options: Option<&JsValue>) -> Result<Join, JsValue> {
    let join = Join::to(leader.text("leader")?);
    let join = if let Some(pem) = pem(options, "caPem")? { join.ca_pem(pem) } else { join };
    let join = if flag(options, "nonVoter")? { join.non_voter() } else { join };
    Ok(if flag(options, "retry")? { join.retry() } else { join })
}
