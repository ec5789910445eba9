//! Middleware around the API: request ids, and what changes while the service shuts down.

use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use tracing::Instrument;

use crate::shutdown::End;

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Gives each request an id, unless the caller has, and puts it into the answer and the log.
pub async fn request_id(mut request: Request, next: Next) -> Response {
    let named = request.headers().get(&REQUEST_ID).filter(|name| !name.is_empty() && name.len() <= 128).cloned();
    let name = named.unwrap_or_else(random_name);
    request.headers_mut().insert(REQUEST_ID, name.clone());
    // The path of the end point: what the caller has typed may hold a secret.
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0.ip());
    // At the level of errors, so that the log has the span whatever its level is.
    let span = tracing::error_span!(
        target: "baokit", "request", id = ?name, method = %request.method(), path, peer = peer.map(tracing::field::display),
    );
    let mut response = next.run(request).instrument(span).await;
    response.headers_mut().insert(REQUEST_ID, name);
    response
}

fn random_name() -> HeaderValue {
    let mut bytes = [0; 16];
    // Without randomness, the id is still an id.
    let _ = getrandom::fill(&mut bytes);
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    HeaderValue::from_str(&digits).unwrap_or(HeaderValue::from_static("none"))
}

/// Ends streams of events when the service shuts down: else their listeners could delay it for ever.
pub async fn end_streams(State(end): State<End>, request: Request, next: Next) -> Response {
    let response = next.run(request).await;
    if response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
        return response.map(|body| Body::from_stream(body.into_data_stream().take_until(end.begins())));
    }
    response
}

/// Makes `/readyz` fail once the shutdown is announced, so that load balancers send requests elsewhere.
pub async fn ready_until_the_end(State(end): State<End>, request: Request, next: Next) -> Response {
    if end.is_near() && request.uri().path() == "/readyz" {
        const TEXT: &str = r#"{"error":"temporarily_unavailable","code":"ENDING","failed":"service","message":"ENDING: this instance is shutting down; ask another one"}"#;
        return problem(StatusCode::SERVICE_UNAVAILABLE, TEXT);
    }
    next.run(request).await
}

/// The answer for an unknown path, in the form of the API's errors.
pub async fn nothing_there() -> Response {
    const TEXT: &str = r#"{"error":"not_found","code":"ROUTE_NOT_FOUND","message":"ROUTE_NOT_FOUND: check the path: /openapi.json lists all end points"}"#;
    problem(StatusCode::NOT_FOUND, TEXT)
}

/// The answer to a caller for whom there was no place, only one for a health check.
pub fn crowded() -> Response {
    const TEXT: &str = r#"{"error":"temporarily_unavailable","code":"OVERLOADED","failed":"service","message":"OVERLOADED: too many connections are busy; try again in a second"}"#;
    let mut answer = problem(StatusCode::SERVICE_UNAVAILABLE, TEXT);
    answer.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    answer
}

fn problem(status: StatusCode, text: &'static str) -> Response {
    let headers = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, text).into_response()
}
