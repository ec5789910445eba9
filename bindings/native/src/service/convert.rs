//! Converts between the Secrets API's requests and responses and those of the crate `http`.

use std::time::Duration;

use baokit_service::api::LogHint;
use baokit_service::audit::Subscription;
use baokit_service::enforcer::VerifiedCaller;
use baokit_service::{Caller, Code, api};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use zeroize::Zeroizing;

/// Keep-alive interval of event streams. Proxies and browsers close idle ones.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The target of the log events about requests, which applications use in their filters.
const TARGET: &str = if cfg!(target_family = "wasm") { "baokit::service" } else { "baokit::axum" };

/// Converts a request, with the [`Caller`] in its extensions.
pub(crate) fn request(parts: &Parts, body: Zeroizing<Vec<u8>>) -> api::Request<'_> {
    let mut request = api::Request::new(parts.method.as_str(), parts.uri.path(), parts.uri.query().unwrap_or_default());
    // Skip headers with non-ASCII values: the API uses none.
    let text = |(name, value)| Some((HeaderName::as_str(name), HeaderValue::to_str(value).ok()?));
    request.headers = parts.headers.iter().filter_map(text).collect();
    request.caller = parts.extensions.get::<Caller>().cloned();
    request.verified = parts.extensions.get::<VerifiedCaller>().cloned();
    request.body = body;
    request
}

/// Converts a response, and logs its error, if any. `full` or `stream` creates its body.
pub(crate) fn response<B>(
    reply: api::Response,
    full: impl FnOnce(Bytes) -> B,
    stream: impl FnOnce(Subscription) -> B,
) -> Response<B> {
    match &reply.failure {
        Some(error) if reply.log_hint == Some(LogHint::StillUnready) => {
            tracing::debug!(target: TARGET, %error, "still not ready");
        }
        Some(error) if reply.log_hint == Some(LogHint::UnknownIssuer) => {
            tracing::info!(target: TARGET, status = reply.status, %error, "request refused (logged once a minute)");
        }
        Some(error) if error.code().status() >= 500 => {
            tracing::warn!(target: TARGET, status = reply.status, error = error.without_path(), "request failed");
            tracing::debug!(target: TARGET, %error, "request failure details");
        }
        // These callers have a valid token, so anonymous clients can't flood the log.
        Some(error) if matches!(error.code(), Code::TenantMismatch | Code::AudienceMismatch | Code::ScopeMissing) => {
            tracing::info!(target: TARGET, status = reply.status, %error, "request refused");
        }
        Some(error) => tracing::debug!(target: TARGET, status = reply.status, %error, "request refused"),
        None if reply.log_hint == Some(LogHint::ReadyAgain) => tracing::info!(target: TARGET, "ready again"),
        None => {}
    }
    let body = match reply.body {
        api::Body::Bytes(bytes) => full(Bytes::from_owner(WipedBytes(bytes))),
        api::Body::Events(subscription) => stream(subscription),
        _ => full(Bytes::new()),
    };
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    for (name, value) in reply.headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            response.headers_mut().append(HeaderName::from_static(name), value);
        }
    }
    response
}

/// A response body that is zeroized when the connection drops it.
struct WipedBytes(Zeroizing<Vec<u8>>);

impl AsRef<[u8]> for WipedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
