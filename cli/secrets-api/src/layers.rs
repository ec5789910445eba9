//! Middleware for request IDs and shutdown, and the server's own error responses.

use std::convert::Infallible;
use std::net::IpAddr;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use baokit::service::api;
use futures_util::StreamExt;
use tracing::Instrument;

use crate::shutdown::Shutdown;

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Passes a request to `app`, with a request ID in the request, the response and the log. The caller's `X-Request-ID`
/// is used if it has 1 to 128 bytes; otherwise a random ID is generated.
///
/// This isn't an axum layer, because each layer clones and boxes the services below it for every request.
pub async fn wrap<B, F: Future<Output = Result<Response, Infallible>>>(
    mut request: Request<B>,
    peer: IpAddr,
    shutdown: &Shutdown,
    app: impl FnOnce(Request<B>) -> F,
) -> Response {
    let named = request.headers().get(&REQUEST_ID).filter(|name| !name.is_empty() && name.len() <= 128).cloned();
    let name = named.unwrap_or_else(random_id);
    request.headers_mut().insert(REQUEST_ID, name.clone());
    // Log only known routes, since any other path may contain a secret.
    let path = api::paths().find(|path| *path == request.uri().path());
    // Use the error level so that the span is enabled at every log level.
    let span = tracing::error_span!(target: "baokit", "request", id = ?name, method = %request.method(), path, %peer);
    // Fail `/readyz` once shutdown is announced, so that load balancers route requests elsewhere.
    let mut response = if path == Some("/readyz") && shutdown.is_announced() {
        shutting_down()
    } else {
        let Ok(response) = app(request).instrument(span).await;
        close_stream_on_shutdown(response, shutdown)
    };
    response.headers_mut().insert(REQUEST_ID, name);
    response
}

fn random_id() -> HeaderValue {
    let mut bytes = [0; 16];
    // If the RNG fails, a non-random ID is acceptable.
    let _ = getrandom::fill(&mut bytes);
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    HeaderValue::try_from(digits).unwrap_or(HeaderValue::from_static("none"))
}

/// Closes an event stream on shutdown. Otherwise, subscribers could delay it indefinitely.
fn close_stream_on_shutdown(response: Response, shutdown: &Shutdown) -> Response {
    if response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
        return response.map(|body| Body::from_stream(body.into_data_stream().take_until(shutdown.started())));
    }
    response
}

fn shutting_down() -> Response {
    const TEXT: &str = r#"{"error":"temporarily_unavailable","code":"ENDING","failed":"service","message":"ENDING: this instance is shutting down; retry on another instance"}"#;
    problem(StatusCode::SERVICE_UNAVAILABLE, TEXT)
}

/// Returns the response for an unknown path, in the API's error format.
pub async fn not_found() -> Response {
    const TEXT: &str = r#"{"error":"not_found","code":"ROUTE_NOT_FOUND","message":"ROUTE_NOT_FOUND: check the path: /openapi.json lists all endpoints"}"#;
    problem(StatusCode::NOT_FOUND, TEXT)
}

fn problem(status: StatusCode, text: &'static str) -> Response {
    let headers = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, text).into_response()
}
