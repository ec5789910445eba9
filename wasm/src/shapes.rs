//! The TypeScript types of arguments, and the functions in `npm/shapes.js` that validate and convert them.

use std::mem;
use std::time::Duration;

use baokit_core::{Code, Error, Kv2Config, MAX_DEPTH, MetadataChange, SecretValue};
use baokit_wasm_host::{js_error, parse_value};
use serde_json::Value;
use wasm_bindgen::prelude::*;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"import type {
  CallOptions, CertificateOptions, DataKey, Entries, Json, Listed, MetadataChange, Names, Plaintext, Secret,
  SecretPrefix, SecretUri, SecretValue, Settled, Whole,
} from "../index.js";
import type { Optional } from "../helper-types.js";"#;

#[wasm_bindgen(raw_module = "../shapes.js")]
extern "C" {
    #[wasm_bindgen(typescript_type = "string | SecretUri")]
    pub type Uri;
    #[wasm_bindgen(typescript_type = "string | SecretPrefix")]
    pub type Prefix;
    #[wasm_bindgen(typescript_type = "string")]
    pub type Path;
    #[wasm_bindgen(typescript_type = "string")]
    pub type Text;
    #[wasm_bindgen(typescript_type = "string | SecretValue")]
    pub type SecretText;
    #[wasm_bindgen(typescript_type = "Json | object")]
    pub type JsonArg;
    #[wasm_bindgen(typescript_type = "MetadataChange")]
    pub type MetadataFields;
    #[wasm_bindgen(typescript_type = "Optional<Kv2Config>")]
    pub type ConfigFields;
    #[wasm_bindgen(typescript_type = "readonly Whole[]")]
    pub type Numbers;
    #[wasm_bindgen(typescript_type = "readonly string[]")]
    pub type Strings;
    #[wasm_bindgen(typescript_type = "readonly (string | SecretUri)[]")]
    pub type Uris;

    #[wasm_bindgen(typescript_type = "CallOptions")]
    pub type CallOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ minVersion: Whole | null; strong: boolean | null }>")]
    pub type ReadOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ version: Whole | null; minVersion: Whole | null; \
                           strong: boolean | null }>")]
    pub type PinOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ version: Whole | null; minVersion: Whole | null; \
                           strong: boolean | null; depth: Whole | null }>")]
    pub type SubkeysOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ mustExist: boolean | null }>")]
    pub type RotateOptions;
    pub type RotationOptions;
    #[wasm_bindgen(method, getter)]
    pub fn value(this: &RotationOptions) -> JsValue;
    #[wasm_bindgen(
        typescript_type = "CallOptions & Optional<{ overwrite: boolean | null; allVersions: boolean | null }>"
    )]
    pub type CopyOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ increment: Whole | null }>")]
    pub type IncrementOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ cas: Whole | null }>")]
    pub type CasOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ versions: readonly Whole[] | null }>")]
    pub type DeleteOptions;
    #[wasm_bindgen(typescript_type = "CallOptions & Optional<{ increment: number | null }>")]
    pub type LeaseOptions;
    #[wasm_bindgen(typescript_type = "CertificateOptions")]
    pub type IssueOptions;

    #[wasm_bindgen(catch)]
    fn address(uri: &JsValue) -> Result<String, JsValue>;
    #[wasm_bindgen(catch)]
    fn addresses(uris: &JsValue) -> Result<Vec<String>, JsValue>;
    #[wasm_bindgen(catch)]
    fn strings(values: &JsValue, name: &str) -> Result<Vec<String>, JsValue>;
    #[wasm_bindgen(catch)]
    fn path(path: &JsValue) -> Result<String, JsValue>;
    #[wasm_bindgen(catch)]
    fn string(text: &JsValue, name: &str) -> Result<String, JsValue>;
    #[wasm_bindgen(catch, js_name = secretString)]
    fn secret_string(text: &JsValue, name: &str) -> Result<String, JsValue>;
    /// Serializes a value as JSON. Levels beyond `deepest` may be cut off, because core rejects such a value anyway.
    #[wasm_bindgen(catch)]
    fn json(value: &JsValue, deepest: usize) -> Result<String, JsValue>;
    /// Serializes the fields of `object` that are set, as JSON.
    #[wasm_bindgen(catch)]
    fn given(object: &JsValue, deepest: usize) -> Result<String, JsValue>;
    #[wasm_bindgen(catch)]
    fn versions(list: &JsValue) -> Result<Vec<u64>, JsValue>;

    // Accessors for individual options.
    #[wasm_bindgen(catch)]
    pub fn signal(options: &JsValue) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn flag(options: Option<&JsValue>, name: &str) -> Result<bool, JsValue>;
    #[wasm_bindgen(catch, js_name = optionalFlag)]
    pub fn optional_flag(options: Option<&JsValue>, name: &str) -> Result<Option<bool>, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn word(options: Option<&JsValue>, name: &str) -> Result<Option<String>, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn pem(options: Option<&JsValue>, name: &str) -> Result<Option<String>, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn words(options: Option<&JsValue>, name: &str) -> Result<Vec<String>, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn number(options: Option<&JsValue>, name: &str) -> Result<Option<u64>, JsValue>;
    #[wasm_bindgen(catch)]
    fn seconds(options: Option<&JsValue>, name: &str) -> Result<Option<f64>, JsValue>;
    #[wasm_bindgen(catch)]
    pub fn numbers(options: Option<&JsValue>, name: &str) -> Result<Option<Vec<u64>>, JsValue>;
}

impl Uri {
    pub fn text(&self) -> Result<String, JsValue> {
        address(self)
    }
}

impl Uris {
    pub fn list(&self) -> Result<Vec<String>, JsValue> {
        addresses(self)
    }
}

impl Prefix {
    pub fn text(&self) -> Result<String, JsValue> {
        address(self)
    }
}

impl Path {
    pub fn text(&self) -> Result<String, JsValue> {
        path(self)
    }
}

impl Text {
    /// Converts the argument to a string. `name` identifies it in errors.
    pub fn text(&self, name: &str) -> Result<String, JsValue> {
        string(self, name)
    }
}

impl SecretText {
    /// Converts the argument to a string, exposing it if it is a secret. `name` identifies it in errors.
    pub fn text(&self, name: &str) -> Result<String, JsValue> {
        secret_string(self, name)
    }
}

impl Strings {
    /// Converts the argument to strings. `name` identifies it in errors.
    pub fn list(&self, name: &str) -> Result<Vec<String>, JsValue> {
        strings(self, name)
    }
}

impl JsonArg {
    pub fn secret(&self) -> Result<SecretValue, JsValue> {
        parse_value(json(self, MAX_DEPTH)?)
    }

    /// Converts an optional argument. Returns `None` if it is undefined.
    pub fn given(value: JsValue) -> Result<Option<SecretValue>, JsValue> {
        (!value.is_undefined()).then(|| Self::from(value).secret()).transpose()
    }
}

impl Numbers {
    pub fn list(&self) -> Result<Vec<u64>, JsValue> {
        versions(self)
    }
}

impl MetadataFields {
    pub fn change(&self) -> Result<MetadataChange, JsValue> {
        let mut change = MetadataChange::new();
        each_field(self, |name, value| {
            let new = mem::take(&mut change);
            change = match (name, value) {
                ("maxVersions", Value::Number(count)) => new.max_versions(count.as_u64()?.try_into().ok()?),
                ("casRequired", Value::Bool(required)) => new.cas_required(*required),
                ("metadataCasRequired", Value::Bool(required)) => new.metadata_cas_required(*required),
                ("deleteVersionAfter", Value::Number(seconds)) => {
                    new.delete_version_after(Duration::from_secs(seconds.as_u64()?))
                }
                ("allowUnguarded", Value::Bool(true)) => new.allow_unguarded(),
                ("allowUnguarded", Value::Bool(false)) => new,
                ("customMetadata", Value::Object(custom)) => {
                    custom.iter().try_fold(new.empty_custom(), |new, (key, value)| match value {
                        Value::String(value) => Some(new.custom(key, value)),
                        Value::Null => Some(new.remove_custom(key)),
                        _ => None,
                    })?
                }
                _ => return None,
            };
            Some(())
        })?;
        Ok(change)
    }
}

impl ConfigFields {
    pub fn config(&self) -> Result<Kv2Config, JsValue> {
        let mut config = Kv2Config::default();
        each_field(self, |name, value| {
            match name {
                "maxVersions" => config.max_versions = value.as_u64()?,
                "casRequired" => config.cas_required = value.as_bool()?,
                "metadataCasRequired" => config.metadata_cas_required = value.as_bool()?,
                "deleteVersionAfter" => config.delete_version_after = value.as_i64()?,
                _ => return None,
            }
            Some(())
        })?;
        Ok(config)
    }
}

/// Calls `set` for each field of `object`. `set` returns `None` if the field is unknown or has the wrong type.
pub fn each_field(object: &JsValue, mut set: impl FnMut(&str, &Value) -> Option<()>) -> Result<(), JsValue> {
    let object = parse_value(given(object, MAX_DEPTH)?)?;
    for (name, value) in object.expose().as_object().into_iter().flatten() {
        let wrong =
            || js_error(Error::new(Code::InvalidValue).about(name.clone()).because("unknown field or wrong type"));
        set(name, value).ok_or_else(wrong)?;
    }
    Ok(())
}

/// Reads a duration option, given in seconds.
pub fn time(options: Option<&JsValue>, name: &str) -> Result<Option<Duration>, JsValue> {
    // JavaScript has already validated the number, so the conversion can only fail by overflow.
    Ok(seconds(options, name)?.map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)))
}

/// Converts the options of a copy or move.
pub fn copy_options(options: Option<&JsValue>) -> Result<baokit_core::CopyOptions, JsValue> {
    let (overwrite, all_versions) = (flag(options, "overwrite")?, flag(options, "allVersions")?);
    Ok(baokit_core::CopyOptions::new().overwrite(overwrite).all_versions(all_versions))
}

/// Converts the options of a read.
pub fn read_options(options: Option<&JsValue>) -> Result<baokit_core::ReadOptions, JsValue> {
    let read = baokit_core::ReadOptions::new();
    if options.is_none() {
        return Ok(read);
    }
    let read = read.min_version(number(options, "minVersion")?.unwrap_or_default());
    Ok(if flag(options, "strong")? { read.strong() } else { read })
}
