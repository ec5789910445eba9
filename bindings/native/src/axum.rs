//! The Secrets API as an axum router, which can run standalone or be merged into another application.

mod body;

use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ::axum::Router;
use ::axum::body::Body;
use ::axum::extract::{ConnectInfo, Request, State};
use ::axum::http::HeaderValue;
use ::axum::http::header::{CONNECTION, CONTENT_LENGTH, ORIGIN};
use ::axum::http::request::Parts;
use ::axum::response::Response;
use ::axum::routing::any;
use baokit_core::Code as CoreCode;
use baokit_service::audit::Subscription;
use baokit_service::{Code, api};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tracing::Instrument;
use zeroize::Zeroizing;

use self::body::{Budget, Received};
use crate::service::SecretsApi;
use crate::service::convert::{self, KEEP_ALIVE};

/// How long a read keeps running after its caller disconnects.
const ABANDONED_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A request extension with the DER-encoded client certificate, inserted by the server that terminates TLS.
#[derive(Clone, Debug)]
pub struct ClientCertificate(pub Arc<[u8]>);

/// Returns a router for `/healthz`, `/readyz`, `/metrics`, `/openapi.json`, `/api/secrets`, and the endpoints under it
/// that [`baokit_service::api`] lists. `merge` panics if the application already has one of these paths; use `nest` to
/// put them under a prefix.
///
/// It serves secrets only with `OIDC_ISSUER` or, for development, `SECRETS_API_REQUIRE_AUTH=false`.
///
/// The router reads these request extensions if present: [`ConnectInfo`] for the peer address, [`ClientCertificate`],
/// and [`Caller`]. A layer that has already authenticated the caller can insert a [`Caller`] to skip token validation.
/// The router rejects bodies that exceed [`api::Request::MAX_BODY`] bytes or take more than 30 s to arrive, and bodies
/// over 16 KiB while large bodies already use 32 MiB in total.
///
/// A write runs to completion even if the caller disconnects, so that it isn't left half done. Wait for such requests
/// with [`SecretsApi::finished`] before the runtime shuts down.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use std::net::SocketAddr;
///
/// use baokit::{Client, Enforcer, SecretsApi};
///
/// let api = SecretsApi::new(Enforcer::from_env(Client::from_env()?)?);
/// let app = axum::Router::new().merge(baokit::axum::router(api));
/// let listener = tokio::net::TcpListener::bind("127.0.0.1:8000").await?;
/// axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).await?;
/// # Ok(())
/// # }
/// ```
///
/// [`Caller`]: baokit_service::Caller
pub fn router(api: SecretsApi) -> Router {
    routes(api, None, Duration::MAX)
}

/// Like [`router`], but serves at most `most` concurrent requests. Excess requests get a 503 immediately, since
/// queueing would only add load. Only paths under `/api/` are limited, so health checks are always served.
///
/// A request takes a slot only once its body has arrived, so that slow senders don't block others. If its caller
/// disconnects, it moves to a separate pool of `most` slots, or keeps its original slot if that pool is full.
pub fn limited(api: SecretsApi, most: usize) -> Router {
    limited_to(api, most, Duration::MAX)
}

/// Like [`limited`], but also responds within `time`. A read that times out gets 504 `DEADLINE_EXCEEDED`. A write gets
/// 502 `INDETERMINATE`, since it keeps running.
pub fn limited_to(api: SecretsApi, most: usize, time: Duration) -> Router {
    let slots = || Arc::new(Semaphore::new(most.min(Semaphore::MAX_PERMITS)));
    routes(api, Some([slots(), slots()]), time)
}

/// The state is behind an `Arc`, because axum clones it several times per request.
struct RouterState {
    api: SecretsApi,
    /// The concurrency limits for requests with a connected caller, and for abandoned requests.
    requests: Option<[Arc<Semaphore>; 2]>,
    /// The request timeout.
    time: Duration,
    memory: Budget,
}

fn routes(api: SecretsApi, requests: Option<[Arc<Semaphore>; 2]>, time: Duration) -> Router {
    let state = Arc::new(RouterState { api, requests, time, memory: Budget::new() });
    let mut paths: Vec<_> = api::paths().collect();
    paths.dedup();
    paths.into_iter().fold(Router::new(), |router, path| router.route(path, any(serve))).with_state(state)
}

async fn serve(State(state): State<Arc<RouterState>>, request: Request) -> Response {
    let RouterState { api, requests, time, memory } = &*state;
    let (parts, body) = request.into_parts();
    let announced = parts.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let origin = parts.headers.get(ORIGIN).cloned();
    let origin = origin.as_ref().and_then(|origin| origin.to_str().ok());
    let turn_away = |code| api.share(origin, api.turn_away(code));
    let body = match memory.receive(body, announced).await {
        Ok(body) => body,
        Err(code) => return close_with(turn_away(code)),
    };
    let (mut permit, mut abandoned_slots) = (None, None);
    if let Some([served, abandoned]) = requests.clone().filter(|_| parts.uri.path().starts_with("/api/")) {
        let Ok(free) = served.try_acquire_owned() else { return to_axum(turn_away(Code::Overloaded)) };
        (permit, abandoned_slots) = (Some(free), Some(abandoned));
    }
    let is_read = parts.method.is_safe();
    let work = {
        let state = state.clone();
        async move {
            let (_in_progress, Received { bytes, memory: _memory }) = (state.api.begin_request(), body);
            state.api.handle(from_axum(&parts, bytes)).await
        }
    };
    let work = RunToCompletion { work: Some(Box::pin(work)), is_read, permit, abandoned_slots };
    let late = if is_read { CoreCode::DeadlineExceeded } else { CoreCode::Indeterminate };
    to_axum(timeout(*time, work).await.unwrap_or_else(|_| turn_away(Code::Core(late))))
}

/// A future that continues its work in a new task if it is dropped: a write until it completes, a read for up to
/// [`ABANDONED_READ_TIMEOUT`]. Otherwise a disconnect could leave a write half done, and callers that disconnect early
/// could make the service fetch the issuer's keys repeatedly.
struct RunToCompletion {
    work: Option<Pin<Box<dyn Future<Output = api::Response> + Send>>>,
    is_read: bool,
    /// The concurrency permit. When the caller disconnects, it is exchanged for one from `abandoned_slots`, if any is
    /// free.
    permit: Option<OwnedSemaphorePermit>,
    abandoned_slots: Option<Arc<Semaphore>>,
}

impl Future for RunToCompletion {
    type Output = api::Response;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<api::Response> {
        // Take the future out, so that it isn't polled again after a panic.
        let Some(mut work) = self.work.take() else { return Poll::Pending };
        let polled = work.as_mut().poll(context);
        if polled.is_pending() {
            self.work = Some(work);
        }
        polled
    }
}

impl Drop for RunToCompletion {
    fn drop(&mut self) {
        let (Some(work), Ok(runtime)) = (self.work.take(), Handle::try_current()) else { return };
        let other = self.abandoned_slots.take().and_then(|slots| slots.try_acquire_owned().ok());
        let permit = other.or_else(|| self.permit.take());
        let limit = if self.is_read { ABANDONED_READ_TIMEOUT } else { Duration::MAX };
        let rest = async move {
            let _permit = permit;
            let _ = timeout(limit, work).await;
        };
        runtime.spawn(rest.in_current_span());
    }
}

/// Converts a request for the API. Public for the Python package, which authenticates requests to other routes.
#[doc(hidden)]
#[must_use]
pub fn from_axum(parts: &Parts, body: Zeroizing<Vec<u8>>) -> api::Request<'_> {
    let mut request = convert::request(parts, body);
    request.peer = parts.extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0.ip());
    let certificate = parts.extensions.get::<ClientCertificate>();
    request.certificate = certificate.map(|certificate| &*certificate.0);
    request
}

/// Responds to a request whose body wasn't fully read. Closes the connection, since the rest may still arrive.
fn close_with(reply: api::Response) -> Response {
    let mut response = to_axum(reply);
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Converts an API response for axum, and logs its error, if any. Public for the Python package, which rejects some
/// requests itself.
#[doc(hidden)]
#[must_use]
pub fn to_axum(reply: api::Response) -> Response {
    convert::response(reply, Body::from, event_stream)
}

/// Streams server-sent events. The stream ends when the caller is due for reauthorization, which forces a reconnect.
fn event_stream(subscription: Subscription) -> Body {
    let (began, start) = (Instant::now(), Bytes::from(subscription.to_server_sent_event()));
    let next = move |mut subscription: Subscription| async move {
        let left = subscription.lasts().map_or(KEEP_ALIVE, |lifetime| lifetime.saturating_sub(began.elapsed()));
        if left.is_zero() {
            return None;
        }
        let text = match timeout(left.min(KEEP_ALIVE), subscription.next()).await {
            Ok(delivery) => Bytes::from(delivery.to_server_sent_event()),
            // An SSE comment, which clients ignore.
            Err(_) => Bytes::from_static(b":\n\n"),
        };
        Some((Ok::<_, Infallible>(text), subscription))
    };
    Body::from_stream(stream::iter([Ok(start)]).chain(stream::unfold(subscription, next)))
}
