//! Middleware for request IDs and shutdown, and the server's own error responses.

use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use tracing::Instrument;

use crate::shutdown::Shutdown;

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Adds a request ID to the request, the response and the log. The caller's `X-Request-ID` is used if it has 1 to 128
/// bytes; otherwise a random ID is generated.
pub async fn request_id(mut request: Request, next: Next) -> Response {
    let named = request.headers().get(&REQUEST_ID).filter(|name| !name.is_empty() && name.len() <= 128).cloned();
    let name = named.unwrap_or_else(random_id);
    request.headers_mut().insert(REQUEST_ID, name.clone());
    // Log the matched route, since the raw path may contain a secret.
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0.ip());
    // Use the error level so that the span is enabled at every log level.
    let span = tracing::error_span!(
        target: "baokit", "request", id = ?name, method = %request.method(), path, peer = peer.map(tracing::field::display),
    );
    let mut response = next.run(request).instrument(span).await;
    response.headers_mut().insert(REQUEST_ID, name);
    response
}

fn random_id() -> HeaderValue {
    let mut bytes = [0; 16];
    // If the RNG fails, a non-random ID is acceptable.
    let _ = getrandom::fill(&mut bytes);
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    HeaderValue::from_str(&digits).unwrap_or(HeaderValue::from_static("none"))
}

/// Closes event streams on shutdown. Otherwise, subscribers could delay it indefinitely.
pub async fn close_streams(State(shutdown): State<Shutdown>, request: Request, next: Next) -> Response {
    let response = next.run(request).await;
    if response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
        return response.map(|body| Body::from_stream(body.into_data_stream().take_until(shutdown.started())));
    }
    response
}

/// Fails `/readyz` once shutdown is announced, so that load balancers route requests elsewhere.
pub async fn fail_readiness_on_shutdown(State(shutdown): State<Shutdown>, request: Request, next: Next) -> Response {
    if shutdown.is_announced() && request.uri().path() == "/readyz" {
        const TEXT: &str = r#"{"error":"temporarily_unavailable","code":"ENDING","failed":"service","message":"ENDING: this instance is shutting down; retry on another instance"}"#;
        return problem(StatusCode::SERVICE_UNAVAILABLE, TEXT);
    }
    next.run(request).await
}

/// Returns the response for an unknown path, in the API's error format.
pub async fn not_found() -> Response {
    const TEXT: &str = r#"{"error":"not_found","code":"ROUTE_NOT_FOUND","message":"ROUTE_NOT_FOUND: check the path: /openapi.json lists all endpoints"}"#;
    problem(StatusCode::NOT_FOUND, TEXT)
}

/// Returns the response for an API request on a connection slot that is reserved for health checks.
pub fn overloaded() -> Response {
    const TEXT: &str = r#"{"error":"temporarily_unavailable","code":"OVERLOADED","failed":"service","message":"OVERLOADED: too many connections are busy; try again in a second"}"#;
    let mut response = problem(StatusCode::SERVICE_UNAVAILABLE, TEXT);
    response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    response
}

fn problem(status: StatusCode, text: &'static str) -> Response {
    let headers = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, text).into_response()
}
