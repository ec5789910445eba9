//! Calls to a Secrets API (`core/service`), for clients without an OpenBao token. Each operation is a single call,
//! because the service performs the steps of a change itself: it reads the secret, compares it and confirms the write.

mod errors;

use std::sync::Arc;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::ExposeSecret;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::auth::RequestAuth;
use super::metadata::Metadata;
use super::object::Object;
use super::{Call, Parser, RequestSpec, RetrySafety, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::http::{Header, Method};
use crate::operation::Change;
use crate::secret::{Secret, SecretValue, json_object};
pub(crate) use errors::parse_error;

/// The path prefix of all Secrets API endpoints. OpenBao's is `/v1/`.
const PATH_PREFIX: &str = "/api/secrets";

impl RequestSpec {
    /// Returns `true` if the request is for a Secrets API.
    pub fn is_for_secrets_api(&self) -> bool {
        self.target.starts_with(PATH_PREFIX)
    }

    /// Returns the headers for a Secrets API. OpenBao's headers are omitted: in a browser, CORS would have to allow
    /// each of them.
    pub fn headers_for_secrets_api(&self, proof: Option<&RequestAuth>) -> Vec<Header> {
        let mut headers = Vec::with_capacity(2);
        if let Some(token) = proof.and_then(RequestAuth::token) {
            let bearer = ["Bearer ", token.expose_secret()].concat();
            headers.push(Header::secret("authorization", Arc::new(bearer.into())));
        }
        if self.body.is_some() {
            headers.push(Header::plain("content-type", "application/json"));
        }
        headers
    }
}

/// Creates a `GET` or `DELETE` call. Empty parameters are omitted.
fn query_call<T>(
    method: Method,
    endpoint: &str,
    parameters: &[(&str, &str)],
    replay: RetrySafety,
    parser: Parser<T>,
) -> Call<T> {
    let mut target = [PATH_PREFIX, endpoint].concat();
    for (name, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        target.push(if target.contains('?') { '&' } else { '?' });
        target.push_str(name);
        target.push('=');
        target.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
    }
    Call::new(method, target, replay, parser)
}

/// Creates a `POST` call. The service may have to wait for an election, so one attempt may run until the deadline.
pub(super) fn post_call<T>(
    endpoint: &str,
    replay: RetrySafety,
    fields: Vec<(&str, Value)>,
    parser: Parser<T>,
) -> Result<Call<T>> {
    let target = [PATH_PREFIX, endpoint].concat();
    let body = SecretValue::from(json_object(fields));
    Ok(Call::with_body(Method::Post, target, replay, body.expose(), parser)?.expensive())
}

/// Applies `parser` to the body of a successful response.
fn parse_body<T>(spec: &RequestSpec, response: ServerResponse, parser: fn(Object) -> Option<T>) -> Result<T> {
    if response.is_success() { response.parse(spec, parser) } else { Err(response.into_error(spec)) }
}

fn parse_success(spec: &RequestSpec, response: ServerResponse) -> Result<()> {
    parse_body(spec, response, |_| Some(()))
}

/// `GET /api/secrets/value`: reads the secret, or the key that the URI names. The latest version must be at least
/// `min_version`; `strong` requests a strong read.
pub(crate) fn read(uri: &str, min_version: u64, strong: bool) -> Call<Secret> {
    let least = if min_version > 0 { min_version.to_string() } else { String::new() };
    let parameters = [("uri", uri), ("minVersion", &least), ("strong", if strong { "true" } else { "" })];
    query_call(Method::Get, "/value", &parameters, RetrySafety::Harmless, |spec, response| {
        parse_body(spec, response, |mut response| {
            let version = response.get("version")?;
            // The response has no creation time; only the metadata endpoint reports it.
            Some(Secret { created_time: String::new(), ..Secret::new(version, response.take("value")) })
        })
    })
}

/// The version numbers before and after a change. The old version is 0 for a new secret.
pub(crate) type OldAndNewVersion = (u64, u64);

fn parse_versions(spec: &RequestSpec, response: ServerResponse) -> Result<OldAndNewVersion> {
    parse_body(spec, response, |response| versions_of(&response))
}

fn versions_of(response: &Object) -> Option<OldAndNewVersion> {
    let old = if response.is_null("old_version") { 0 } else { response.get("old_version")? };
    Some((old, response.get("new_version")?))
}

/// `POST /api/secrets` or a subpath: writes, merges or rotates a value. A retry could create a second version, or with
/// `cas` report its own first attempt as a conflict.
///
/// `condition` is `cas` or `mustExist`. These are body fields because a service that doesn't support one rejects the
/// field, but would ignore a header.
pub(crate) fn write(endpoint: &str, uri: &str, value: Value, condition: Option<(&str, Value)>) -> Result<Call<Change>> {
    let mut fields = vec![("uri", uri.into()), ("value", value)];
    fields.extend(condition);
    post_call(endpoint, RetrySafety::Unsafe, fields, |spec, response| {
        parse_body(spec, response, |response| {
            let (old_version, new_version) = versions_of(&response)?;
            Some(Change { old_version, new_version, created: response.get("created") })
        })
    })
}

/// `POST /api/secrets/copy` or `/api/secrets/move`.
pub(crate) fn copy_or_move(endpoint: &str, from: &str, to: &str, overwrite: bool) -> Result<Call<OldAndNewVersion>> {
    let fields = vec![("fromUri", from.into()), ("toUri", to.into()), ("overwrite", overwrite.into())];
    post_call(endpoint, RetrySafety::Unsafe, fields, parse_versions)
}

/// `DELETE /api/secrets`: deletes the version that the URI names (`is_pinned`), or else the latest version. Only the
/// deletion of a named version is safe to retry.
pub(crate) fn delete(uri: &str, is_pinned: bool) -> Call<()> {
    let replay = if is_pinned { RetrySafety::Repeatable } else { RetrySafety::Unsafe };
    query_call(Method::Delete, "", &[("uri", uri)], replay, parse_success).expensive()
}

/// `POST /api/secrets/undelete`. Not retried: a delayed duplicate could restore a version that was deleted since.
pub(crate) fn undelete(uri: &str, versions: &[u64]) -> Result<Call<()>> {
    post_call("/undelete", RetrySafety::Unsafe, vec![("uri", uri.into()), ("versions", versions.into())], parse_success)
}

/// `POST /api/secrets/destroy-versions`.
pub(crate) fn destroy(uri: &str, versions: &[u64]) -> Result<Call<()>> {
    let fields = vec![("uri", uri.into()), ("versions", versions.into())];
    post_call("/destroy-versions", RetrySafety::Repeatable, fields, parse_success)
}

/// `POST /api/secrets/metadata/owner`. Not retried: a delayed duplicate could undo a newer change.
pub(crate) fn set_owner(uri: &str, owner: &str) -> Result<Call<()>> {
    post_call("/metadata/owner", RetrySafety::Unsafe, vec![("uri", uri.into()), ("owner", owner.into())], parse_success)
}

/// `GET /api/secrets/metadata/detail`.
pub(crate) fn metadata(uri: &str) -> Call<Metadata> {
    query_call(Method::Get, "/metadata/detail", &[("uri", uri)], RetrySafety::Harmless, |spec, response| {
        let parsed =
            ServerResponse::whole_body(spec, response).map(to_openbao_format)?.and_then(Metadata::parse).flatten();
        parsed.ok_or_else(|| Error::new(Code::MalformedAnswer).because("the metadata has unexpected JSON"))
    })
}

/// Converts the metadata to OpenBao's format: versions keyed by number, and no nulls.
fn to_openbao_format(mut document: SecretValue) -> Option<Object> {
    let fields = document.expose_mut().as_object_mut()?;
    let seconds = fields.get("delete_version_after_seconds").map_or(0, |time| time.as_u64().unwrap_or_default());
    fields.insert("delete_version_after".to_owned(), format!("{seconds}s").into());
    let versions = fields.get_mut("versions")?;
    let mut by_number = Map::new();
    for mut version in versions.as_array_mut()?.drain(..) {
        for value in version.as_object_mut()?.values_mut().filter(|value| value.is_null()) {
            *value = "".into();
        }
        by_number.insert(version.get("version")?.to_string(), version);
    }
    *versions = Value::Object(by_number);
    Object::from_document(document)
}

/// Appends the percent-encoded `text` to `endpoint`, for a parameter that must be sent even if it is empty.
fn append_encoded(endpoint: &str, text: &str) -> String {
    let mut endpoint = endpoint.to_owned();
    endpoint.extend(utf8_percent_encode(text, NON_ALPHANUMERIC));
    endpoint
}

/// The maximum number of items in a response.
const MAX_PAGE_SIZE: usize = 1000;

/// One page of a list or search.
#[derive(Deserialize)]
struct Page {
    items: Vec<String>,
    #[serde(default)]
    complete: bool,
}

/// `GET /api/secrets/metadata`: returns up to `limit` names after `after`, and whether this is the last page.
pub(crate) fn list_names(prefix: &str, after: &str, limit: usize) -> Call<(Vec<String>, bool)> {
    let limit = limit.min(MAX_PAGE_SIZE).to_string();
    // Send `after` even if it is empty: an empty name sorts before all others, which selects the first page.
    let endpoint = append_encoded("/metadata?after=", after);
    query_call(
        Method::Get,
        &endpoint,
        &[("prefix", prefix), ("limit", &limit)],
        RetrySafety::Harmless,
        |spec, response| {
            parse_body(spec, response, |response| response.parse().map(|Page { items, complete }| (items, complete)))
        },
    )
}

/// `GET /api/secrets/search`: returns the URIs from `offset` on, the total count, and whether this is the last page of
/// a complete result.
pub(crate) fn search(prefix: &str, text: &str, offset: usize) -> Call<(Vec<String>, u64, bool)> {
    let offset = offset.to_string();
    let limit = MAX_PAGE_SIZE.to_string();
    let parameters = [("prefix", prefix), ("offset", &offset), ("limit", &limit)];
    // Send `q` even if it is empty: an empty string matches every name.
    query_call(
        Method::Get,
        &append_encoded("/search?q=", text),
        &parameters,
        RetrySafety::Harmless,
        |spec, response| {
            parse_body(spec, response, |response| {
                let Page { items, complete } = response.parse()?;
                Some((items, response.get("total")?, complete))
            })
        },
    )
    .expensive()
}
