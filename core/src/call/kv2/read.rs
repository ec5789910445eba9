//! Reads one version of a secret.
//!
//! This is the most frequent call, so its response is deserialized directly into structs, without first building a JSON
//! tree of the whole body.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use super::{ReadResponse, SecretLocation, VersionState, parse_kv2};
use crate::call::object::null_as_default;
use crate::call::time::{deserialize_timestamp, parse_timestamp};
use crate::call::{Call, RequestSpec, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::http::Method;
use crate::secret::{Secret, SecretValue};

/// `GET mount/data/path`: reads `version`, or the latest version.
pub(crate) fn read_call(at: SecretLocation<'_>, version: Option<u64>) -> Call<ReadResponse> {
    let mut target = at.target("data");
    if let Some(version) = version {
        target.push_str("?version=");
        target.push_str(&version.to_string());
    }
    Call::new(Method::Get, target, RetrySafety::Harmless, |spec, server_response| {
        parse(spec, server_response, PayloadField::Data)
    })
}

/// `GET mount/subkeys/path`: reads only the key names, `depth` levels deep (0 for all).
pub(crate) fn subkeys_call(at: SecretLocation<'_>, version: Option<u64>, depth: u64) -> Call<ReadResponse> {
    let target = format!("{}?version={}&depth={depth}", at.target("subkeys"), version.unwrap_or_default());
    Call::new(Method::Get, target, RetrySafety::Harmless, |spec, server_response| {
        parse(spec, server_response, PayloadField::Subkeys)
    })
}

/// The field of the response that holds the result.
#[derive(Clone, Copy)]
enum PayloadField {
    Data,
    Subkeys,
}

fn parse(spec: &RequestSpec, server_response: ServerResponse, part: PayloadField) -> Result<ReadResponse> {
    if server_response.is_not_found() {
        return Ok(ReadResponse::Version(VersionState::Nothing));
    }
    let is_found = server_response.is_success();
    if (is_found || server_response.is_deleted_version())
        && let Some(Body { lease_duration: 0, data: Data { data, subkeys, metadata, ttl: false, lease: false } }) =
            server_response.response.deserialize()
    {
        let value = match part {
            PayloadField::Data => data,
            PayloadField::Subkeys => subkeys,
        };
        return Ok(ReadResponse::Version(metadata.into_state(value, is_found)));
    }
    // The response isn't a KVv2 version. Let `parse_kv2` choose the error: the request was rejected, the mount has
    // another engine, or the body is malformed.
    parse_kv2(spec, server_response, |data| (is_found && !data.has("metadata")).then_some(None))
}

/// The body of a read response. `lease_duration`, `ttl` and `lease` are parsed only to detect a KVv1 mount; see
/// [`parse_kv2`].
#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    lease_duration: u64,
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    #[serde(default)]
    data: SecretValue,
    #[serde(default)]
    subkeys: SecretValue,
    metadata: VersionMetadata,
    #[serde(default, deserialize_with = "is_present")]
    ttl: bool,
    #[serde(default, deserialize_with = "is_present")]
    lease: bool,
}

/// Returns `true` for any field that is present. An `Option` would treat a null field as missing.
fn is_present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(deserializer).map(|_| true)
}

#[derive(Deserialize)]
struct VersionMetadata {
    version: u64,
    #[serde(default, deserialize_with = "deserialize_timestamp")]
    created_time: String,
    #[serde(default, deserialize_with = "deserialize_timestamp")]
    deletion_time: String,
    #[serde(default, deserialize_with = "null_as_default")]
    destroyed: bool,
    #[serde(default, deserialize_with = "null_as_default")]
    custom_metadata: BTreeMap<String, String>,
}

impl VersionMetadata {
    fn into_state(self, value: SecretValue, is_found: bool) -> VersionState {
        let Self { version, created_time, deletion_time, destroyed, custom_metadata } = self;
        // A successful response is a live version even if its data is null, because null can be written.
        if is_found || !value.expose().is_null() {
            let expires_at = expires_at(&deletion_time);
            VersionState::Data(Secret { version, created_time, custom_metadata, value, expires_at })
        } else if destroyed {
            VersionState::Destroyed { version, created_time }
        } else {
            VersionState::Deleted { version, created_time, deletion_time }
        }
    }
}

/// Returns when a version expires, or `Duration::MAX` if it doesn't. An unparseable time is treated as already past, so
/// that the version isn't cached.
fn expires_at(deletion_time: &str) -> Duration {
    if deletion_time.is_empty() { Duration::MAX } else { parse_timestamp(deletion_time).unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::response::json;
    use crate::error::Code;

    fn read(body: &str) -> Result<VersionState> {
        let server_response = ServerResponse { response: json(200, body), error_response: None, in_doubt: false };
        read_call(SecretLocation::for_test("secret", "app"), None)
            .parse(server_response)
            .map(ReadResponse::version_state)
    }

    #[test]
    fn escapes_and_unknown_fields_are_accepted() {
        let body =
            r#"{"new":[{}],"data":{"metadata":{"version":2,"created_time":"\u0031Z","new":1},"d\u0061ta":{"a":1}}}"#;
        let Ok(VersionState::Data(secret)) = read(body) else { panic!("no data") };
        assert_eq!((secret.version(), secret.created_time(), &secret.expose()["a"]), (2, "1Z", &1.into()));
    }

    #[test]
    fn subkeys_never_returns_values() {
        let response = json(200, r#"{"data":{"data":{"a":"value"},"metadata":{"version":1}}}"#);
        let server_response = ServerResponse { response, error_response: None, in_doubt: false };
        let state = subkeys_call(SecretLocation::for_test("secret", "app"), None, 0)
            .parse(server_response)
            .unwrap()
            .version_state();
        assert!(matches!(state, VersionState::Data(secret) if secret.expose().is_null()));
    }

    #[test]
    fn kv1_secret_is_distinguished_from_malformed_response() {
        for (body, code) in [
            (r#"{"lease_duration":60,"data":{"data":{},"metadata":{"version":1}}}"#, Code::UnsupportedEngine),
            (r#"{"lease_duration":60,"data":{"metadata":"text"}}"#, Code::UnsupportedEngine),
            (r#"{"lease_duration":0,"data":{"ttl":0,"data":{},"metadata":{"version":1}}}"#, Code::UnsupportedEngine),
            (r#"{"lease_duration":0,"data":{"lease":0,"data":{},"metadata":{"version":1}}}"#, Code::UnsupportedEngine),
            (r#"{"data":{"ttl":null,"data":{},"metadata":{"version":1}}}"#, Code::UnsupportedEngine),
            (r#"{"data":{"lease":null,"data":{},"metadata":{"version":1}}}"#, Code::UnsupportedEngine),
            (r#"{"data":{"data":{}}}"#, Code::UnsupportedEngine),
            (r#"{"data":{"data":{},"metadata":"text"}}"#, Code::MalformedAnswer),
            (r#"{"data":{"data":{},"metadata":{"version":1}}} trailing"#, Code::MalformedAnswer),
        ] {
            assert_eq!(read(body).unwrap_err().code(), code, "{body}");
        }
    }
}
