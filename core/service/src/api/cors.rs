//! CORS support. Cross-origin requests are allowed only from `SECRETS_ALLOWED_ORIGINS`.

use baokit_core::config::Origin;
use zeroize::Zeroizing;

use super::request::Request;
use super::response::Response;

/// The allowed request headers, in addition to the CORS-safelisted ones.
const HEADERS: &str = "authorization, content-type, dpop, last-event-id, traceparent, x-correlation-id, x-request-id";
/// The exposed response headers, in addition to the CORS-safelisted ones.
const EXPOSED: &str = "date, retry-after, www-authenticate";
/// How long a browser may cache a preflight response, in seconds. This is the maximum that Chromium allows.
const MAX_AGE: &str = "7200";

/// Returns the preflight response if `request` is a CORS preflight.
pub(super) fn preflight(request: &Request<'_>) -> Option<Response> {
    let is_one = request.method == "OPTIONS" && request.header("access-control-request-method").is_some();
    is_one.then(|| {
        Response::new(204, "text/plain", Zeroizing::default())
            .with("access-control-allow-methods", "GET, POST, DELETE")
            .with("access-control-allow-headers", HEADERS)
            .with("access-control-max-age", MAX_AGE)
    })
}

/// Adds CORS headers to the response if `origin` is allowed.
pub(super) fn share(response: Response, origin: Option<&str>, allowed: &[Origin]) -> Response {
    let is_allowed = |origin: &&str| !allowed.is_empty() && Origin::parse(origin).is_ok_and(|it| allowed.contains(&it));
    match origin.filter(is_allowed) {
        Some(origin) => {
            response.with("access-control-allow-origin", origin).with("access-control-expose-headers", EXPOSED)
        }
        None => response,
    }
}
