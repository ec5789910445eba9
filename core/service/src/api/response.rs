//! Converts outcomes and errors into HTTP responses.

use std::time::Duration;

use baokit_core::uri::{append_key, append_name};
use serde::Serialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::audit::{References, Subscription};
use crate::bearer::ALGORITHMS;
use crate::error::{Code, Error};
use crate::json::without_nulls;
use crate::operation::{Outcome, Window};
use crate::providers::{Changed, Listed, VersionList};

/// An HTTP response for the host to send.
#[derive(Debug)]
#[non_exhaustive]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, with lower-case names.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Body,
    /// The full error, for the host's log. The body contains fewer details.
    pub failure: Option<Error>,
    /// Overrides how the host logs this response.
    #[doc(hidden)]
    pub log_hint: Option<LogHint>,
}

/// A reason to log a response differently than its status suggests.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogHint {
    /// The token's issuer isn't configured, which may be the operator's mistake.
    UnknownIssuer,
    /// `/readyz` failed with an error that was logged within the last minute.
    StillUnready,
    /// `/readyz` succeeded after a failure.
    ReadyAgain,
}

/// A response body.
#[non_exhaustive]
pub enum Body {
    /// A buffer that is zeroized on drop.
    Bytes(Zeroizing<Vec<u8>>),
    /// A stream of server-sent events (`text/event-stream`). The host must close it after [`Subscription::lasts`]. The
    /// caller then reconnects with `Last-Event-ID`, and is authenticated again.
    Events(Subscription),
}

impl std::fmt::Debug for Body {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bytes(bytes) => write!(f, "[redacted, {} bytes]", bytes.len()),
            Self::Events(_) => f.write_str("Events"),
        }
    }
}

impl Response {
    pub(crate) fn new(status: u16, kind: &str, body: Zeroizing<Vec<u8>>) -> Self {
        let headers = vec![("content-type", kind.to_owned()), ("cache-control", "no-store".to_owned())];
        Self { status, headers, body: Body::Bytes(body), failure: None, log_hint: None }
    }

    pub(crate) fn json(status: u16, value: &impl Serialize) -> Self {
        match baokit_core::to_json(value) {
            Ok(bytes) => Self::new(status, "application/json", bytes),
            Err(_) => Self::error(&baokit_core::Error::new(baokit_core::Code::Internal).into(), false),
        }
    }

    pub(crate) fn events(subscription: Subscription) -> Self {
        // Without this header, nginx would buffer the events.
        let response = Self::new(200, "text/event-stream", Zeroizing::default()).with("x-accel-buffering", "no");
        Self { body: Body::Events(subscription), ..response }
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Builds an error response. `dpop` adds a DPoP challenge to `WWW-Authenticate`.
    pub(crate) fn error(error: &Error, dpop: bool) -> Self {
        let code = error.code();
        let mut response = Self::json(code.status(), &problem(error));
        if code.status() == 401 || code == Code::ScopeMissing {
            response = response.with("www-authenticate", challenge(code, dpop));
        }
        if let Some(time) = error.retry_after().or_else(|| error.is_retryable().then_some(Duration::from_secs(1))) {
            let seconds = time.as_secs() + u64::from(time.subsec_nanos() > 0);
            response = response.with("retry-after", seconds.max(1).to_string());
        }
        response.failing(error)
    }

    pub(crate) fn failing(mut self, error: &Error) -> Self {
        self.failure = Some(error.clone());
        self
    }
}

/// Builds an error body: `{"error", "code", "message"}`, plus `failed` for a 5xx status.
fn problem(error: &Error) -> Value {
    let code = error.code();
    without_nulls(json!({
        "error": code.kind(), "code": code.as_str(), "message": error.public_message(), "failed": code.failed(),
    }))
}

/// Builds the `WWW-Authenticate` header (RFC 6750, section 3; RFC 9449, section 7.1). It has no `error` parameter if
/// the request had no token.
fn challenge(code: Code, dpop: bool) -> String {
    let schemes: &[&str] = if dpop { &["DPoP", "Bearer"] } else { &["Bearer"] };
    let challenges = schemes.iter().map(|scheme| {
        let algorithms = if *scheme == "DPoP" { format!(", algs=\"{ALGORITHMS}\"") } else { String::new() };
        let error = if code == Code::TokenMissing { String::new() } else { format!(", error=\"{}\"", code.kind()) };
        format!("{scheme} realm=\"secrets\"{error}{algorithms}")
    });
    challenges.collect::<Vec<_>>().join(", ")
}

/// Builds the response for a successful operation on `uri`.
pub(crate) fn outcome(uri: &str, references: &References, outcome: &Outcome, window: Option<Window>) -> Response {
    match outcome {
        Outcome::Value(found) => {
            #[derive(Serialize)]
            struct Payload<'a> {
                uri: &'a str,
                value: &'a Value,
                version: Option<u64>,
            }
            Response::json(200, &Payload { uri, value: found.value.expose(), version: found.version })
        }
        Outcome::Changed(Changed { old_version, new_version, created }) => Response::json(
            200,
            &json!({
                "uri": uri, "old_version": old_version, "new_version": new_version, "created": created,
                "resource_ref": references.of(uri),
            }),
        ),
        Outcome::Done => Response::json(200, &json!({"uri": uri, "changed": true})),
        Outcome::Unchanged => Response::json(200, &json!({"uri": uri, "changed": false})),
        Outcome::Answer(response) => {
            #[derive(Serialize)]
            struct Payload<'a> {
                uri: &'a str,
                #[serde(flatten)]
                rest: &'a Value,
            }
            Response::json(200, &Payload { uri, rest: response.expose() })
        }
        Outcome::Versions(stored) => {
            let VersionList { current_version, versions, .. } = stored;
            Response::json(200, &json!({"uri": uri, "current_version": current_version, "versions": versions}))
        }
        Outcome::Metadata(metadata) => {
            let mut response = json!({"uri": uri});
            if let (Value::Object(response), Value::Object(metadata)) = (&mut response, metadata) {
                response.extend(metadata.clone());
            }
            Response::json(200, &response)
        }
        Outcome::Items(Listed { items, total, complete }) => {
            let Window { offset, limit } = window.unwrap_or(Window { offset: 0, limit: *total });
            let (uris, complete) = (uris(uri, items, window.is_none()), *complete && offset + items.len() >= *total);
            Response::json(
                200,
                &json!({
                    "items": items, "uris": uris, "offset": offset, "limit": limit, "total": total, "complete": complete,
                }),
            )
        }
        Outcome::Page(Listed { items, complete, .. }) => {
            let (uris, limit) = (uris(uri, items, false), window.unwrap_or_default().limit);
            Response::json(200, &json!({"items": items, "uris": uris, "limit": limit, "complete": complete}))
        }
    }
}

/// Returns the URI of each item listed at `of`: names below a prefix, or keys of a secret. A name that can't be
/// expressed as a URI yields `None`.
fn uris(of: &str, items: &[String], are_keys: bool) -> Vec<Option<String>> {
    let uri = |item: &String| {
        if are_keys {
            return append_key(of, item).ok();
        }
        if item.contains("://") {
            return Some(item.clone());
        }
        append_name(of, item).ok()
    };
    items.iter().map(uri).collect()
}
