//! The calls of a Secrets API (`core/service`), for clients without a token of OpenBao's. Each operation is one of them: the
//! service reads before it writes, compares and confirms.

use std::sync::Arc;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::ExposeSecret;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::auth::Proof;
use super::metadata::Metadata;
use super::object::Object;
use super::{Answer, Call, Parser, Replay, RequestSpec};
use crate::error::{Code, Error, Result};
use crate::http::{Header, Method, Response};
use crate::secret::{Secret, SecretValue, from_json};

/// What the paths of its end points begin with. OpenBao's begin with `/v1/`.
const SECRETS: &str = "/api/secrets";

impl RequestSpec {
    /// Whether it goes to a Secrets API.
    pub fn is_for_secrets_api(&self) -> bool {
        self.target.starts_with(SECRETS)
    }

    /// The headers of a request to a Secrets API: none of OpenBao's, which a browser would have to ask for.
    pub fn headers_for_secrets_api(&self, proof: Option<&Proof>) -> Vec<Header> {
        let mut headers = Vec::with_capacity(2);
        if let Some(token) = proof.and_then(Proof::token) {
            let bearer = ["Bearer ", token.expose_secret()].concat();
            headers.push(Header::secret("authorization", Arc::new(bearer.into())));
        }
        if self.body.is_some() {
            headers.push(Header::plain("content-type", "application/json"));
        }
        headers
    }
}

/// `GET` or `DELETE` this end point. A parameter without a value is left out.
fn query<T>(
    method: Method,
    end_point: &str,
    parameters: &[(&str, &str)],
    replay: Replay,
    parser: Parser<T>,
) -> Call<T> {
    let mut target = [SECRETS, end_point].concat();
    for (name, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        target.push(if target.contains('?') { '&' } else { '?' });
        target.push_str(name);
        target.push('=');
        target.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
    }
    Call::new(method, target, replay, parser)
}

/// `POST` these fields. The service may have to wait for an election, so one try may take until the deadline.
fn change<T>(end_point: &str, replay: Replay, fields: Vec<(&str, Value)>, parser: Parser<T>) -> Result<Call<T>> {
    let (target, body) = ([SECRETS, end_point].concat(), SecretValue::from(Value::from_iter(fields)));
    Ok(Call::with_body(Method::Post, target, replay, &body, parser)?.expensive())
}

/// What the parser finds in the document of a success.
fn document<T>(spec: &RequestSpec, answer: Answer, parser: fn(Object) -> Option<T>) -> Result<T> {
    if answer.is_success() { answer.parse(spec, parser) } else { Err(answer.into_error(spec)) }
}

fn done(spec: &RequestSpec, answer: Answer) -> Result<()> {
    document(spec, answer, |_| Some(()))
}

/// `GET /api/secrets/value`: the secret, or the key that the URI names. The newest version must be at least this one;
/// `strong` asks for what the leader has.
pub(crate) fn read(uri: &str, min_version: u64, strong: bool) -> Call<Secret> {
    let least = if min_version > 0 { min_version.to_string() } else { String::new() };
    let parameters = [("uri", uri), ("minVersion", &least), ("strong", if strong { "true" } else { "" })];
    query(Method::Get, "/value", &parameters, Replay::Harmless, |spec, answer| {
        document(spec, answer, |mut answer| {
            let version = answer.get("version")?;
            // The answer has no time. It is in the metadata.
            Some(Secret { created_time: String::new(), ..Secret::new(version, answer.take("value")) })
        })
    })
}

/// The versions before and after a change; 0 if there was none before.
pub(crate) type Versions = (u64, u64);

fn versions(spec: &RequestSpec, answer: Answer) -> Result<Versions> {
    document(spec, answer, |answer| {
        let old = if answer.is_null("old_version") { 0 } else { answer.get("old_version")? };
        Some((old, answer.get("new_version")?))
    })
}

/// `POST /api/secrets` and what is below it: writes, merges or rotates a value. A second one would make a second version.
pub(crate) fn write(end_point: &str, uri: &str, value: Value) -> Result<Call<Versions>> {
    change(end_point, Replay::Unsafe, vec![("uri", uri.into()), ("value", value)], versions)
}

/// `POST /api/secrets/copy` or `/api/secrets/move`.
pub(crate) fn transfer(end_point: &str, from: &str, to: &str, overwrite: bool) -> Result<Call<Versions>> {
    let fields = vec![("fromUri", from.into()), ("toUri", to.into()), ("overwrite", overwrite.into())];
    change(end_point, Replay::Unsafe, fields, versions)
}

/// `DELETE /api/secrets`: the newest version, or the one in the URI. Only the latter may be deleted a second time.
pub(crate) fn delete(uri: &str, is_pinned: bool) -> Call<()> {
    let replay = if is_pinned { Replay::Repeatable } else { Replay::Unsafe };
    query(Method::Delete, "", &[("uri", uri)], replay, done).expensive()
}

/// `POST /api/secrets/undelete`: a late one would bring back what was deleted since.
pub(crate) fn undelete(uri: &str, versions: &[u64]) -> Result<Call<()>> {
    change("/undelete", Replay::Unsafe, vec![("uri", uri.into()), ("versions", versions.into())], done)
}

/// `POST /api/secrets/destroy-versions`.
pub(crate) fn destroy(uri: &str, versions: &[u64]) -> Result<Call<()>> {
    change("/destroy-versions", Replay::Repeatable, vec![("uri", uri.into()), ("versions", versions.into())], done)
}

/// `POST /api/secrets/metadata/owner`: a late one would undo a newer change.
pub(crate) fn set_owner(uri: &str, owner: &str) -> Result<Call<()>> {
    change("/metadata/owner", Replay::Unsafe, vec![("uri", uri.into()), ("owner", owner.into())], done)
}

/// `GET /api/secrets/metadata/detail`.
pub(crate) fn metadata(uri: &str) -> Call<Metadata> {
    query(Method::Get, "/metadata/detail", &[("uri", uri)], Replay::Harmless, |spec, answer| {
        let parsed = Answer::whole(spec, answer).map(as_openbao_has_it)?.and_then(Metadata::parse).flatten();
        parsed.ok_or_else(|| Error::new(Code::MalformedAnswer).because("the metadata has unexpected JSON"))
    })
}

/// The same metadata as OpenBao's own answer has it: versions by their numbers, and no null.
fn as_openbao_has_it(mut document: SecretValue) -> Option<Object> {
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
    Object::of(document)
}

/// An end point with a parameter that is sent even if it is empty.
fn with_text(end_point: &str, text: &str) -> String {
    let mut end_point = end_point.to_owned();
    end_point.extend(utf8_percent_encode(text, NON_ALPHANUMERIC));
    end_point
}

/// The most items that an answer has.
const MOST: usize = 1000;

/// One page of a list or search.
#[derive(Deserialize)]
struct Page {
    items: Vec<String>,
    #[serde(default)]
    complete: bool,
}

/// `GET /api/secrets/metadata`: so many names that follow this one, and whether they are the last.
pub(crate) fn names(prefix: &str, after: &str, limit: usize) -> Call<(Vec<String>, bool)> {
    let limit = limit.min(MOST).to_string();
    // An empty name stands before all others.
    let end_point = with_text("/metadata?after=", after);
    query(Method::Get, &end_point, &[("prefix", prefix), ("limit", &limit)], Replay::Harmless, |spec, answer| {
        document(spec, answer, |answer| answer.parse().map(|Page { items, complete }| (items, complete)))
    })
}

/// `GET /api/secrets/search`: the URIs after so many, how many there are altogether, and whether these are the last and
/// nothing is missing.
pub(crate) fn search(prefix: &str, text: &str, offset: usize) -> Call<(Vec<String>, u64, bool)> {
    let (offset, limit) = (offset.to_string(), MOST.to_string());
    let parameters = [("prefix", prefix), ("offset", &offset), ("limit", &limit)];
    // An empty text is in all names.
    query(Method::Get, &with_text("/search?q=", text), &parameters, Replay::Harmless, |spec, answer| {
        document(spec, answer, |answer| {
            let Page { items, complete } = answer.parse()?;
            Some((items, answer.get("total")?, complete))
        })
    })
    .expensive()
}

/// The code of an error of the Secrets API, and whether it rejects the token. Most are codes of the client's; the API's own
/// are told by their status. None if something else has answered, such as a proxy.
pub(crate) fn code_of(spec: &RequestSpec, response: &Response) -> Option<(Code, bool)> {
    let document = from_json(response.body()).ok().and_then(Object::of)?;
    let name = document.get::<&str>("code")?;
    if let Some(known) = Code::ALL.iter().find(|known| known.as_str() == name) {
        return Some((*known, false));
    }
    let code = match response.status() {
        401 => Code::AuthenticationFailed,
        403 => Code::PermissionDenied,
        // An older service doesn't know the end point.
        404 | 405 | 501 => Code::NotSupported,
        413 => Code::ValueTooLarge,
        429 => Code::RateLimited,
        400..=499 => Code::RequestRejected,
        // A move that has copied and not deleted, say, or a gateway that waits no longer. After a 503 of the service's own,
        // nothing was done.
        500.. if response.status() != 503 && spec.replay != Replay::Harmless => Code::Indeterminate,
        _ => Code::ServerError,
    };
    Some((code, name.starts_with("TOKEN_")))
}
