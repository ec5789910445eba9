//! The Secrets API as an HTTP handler for Workers and WASI.

mod upload;

use std::convert::Infallible;
use std::mem;
use std::time::Duration;

use baokit_core::Host;
use baokit_service::audit::Subscription;
use baokit_service::shared::BoxFuture;
use baokit_service::{Operation, Outcome, Result, api};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::{Method, Request, Response};
use http_body::{Body, Frame};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full, StreamBody};
use zeroize::Zeroizing;

use super::convert::{self, KEEP_ALIVE};
use super::{Enforcer, SecretsApi};
use crate::host::NativeHost;

/// The body of a [`Handler`]'s response. Its data is wiped on drop.
pub type ResponseBody = UnsyncBoxBody<Bytes, Infallible>;

/// Serves the Secrets API with the types of the crate `http`, which `worker` (with its feature `http`), `wstd` and
/// `wasip3` accept. Clones share their state. It isn't `Send`, so keep it in a `thread_local!`.
///
/// It limits request bodies as [`api::Request`] describes. These runtimes hide the peer's address, so it trusts no
/// proxy. If the application has already authenticated the caller, it can insert a [`Caller`](super::Caller) into the
/// request's extensions.
#[derive(Clone)]
pub struct Handler {
    api: SecretsApi,
}

impl Handler {
    /// Creates the handler. Without authentication, it serves only requests to `localhost`.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting) without `OIDC_ISSUER` or `SECRETS_API_REQUIRE_AUTH=false`,
    /// and [`Code::InvalidSetting`](crate::Code::InvalidSetting) for that `false` in production.
    pub fn new(enforcer: Enforcer) -> crate::Result<Self> {
        enforcer.settings().check_public()?;
        let api = SecretsApi::new(enforcer);
        Ok(Self { api: SecretsApi { api: api.api.only_local_without_auth(), ..api } })
    }

    /// Responds to a request for one of the API's endpoints, or with 404.
    pub async fn handle(&self, request: Request<impl Body<Data = Bytes>>) -> Response<ResponseBody> {
        let (parts, body) = request.into_parts();
        let host = self.api.enforcer().host();
        let reply = match upload::receive(host, &parts.headers, body).await {
            Ok((body, _share)) => self.dispatch(to_api(&parts, body)).await,
            Err(code) => {
                let origin = parts.headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
                self.api.share(origin, self.api.turn_away(code))
            }
        };
        let full = |bytes| Full::new(bytes).boxed_unsync();
        let response = convert::response(reply, full, |subscription| event_stream(host.clone(), subscription));
        if parts.method == Method::HEAD { response.map(|_| Empty::new().boxed_unsync()) } else { response }
    }

    /// Checks the sender of `request` as the API's endpoints do, and executes `operation`. Use it in your own endpoints.
    ///
    /// # Errors
    /// The error of the first check that fails, or the provider's error.
    pub async fn run(&self, request: &Parts, uri: &str, operation: Operation) -> Result<Outcome> {
        Box::pin(self.api.run(to_api(request, Zeroizing::default()), uri, operation)).await
    }

    /// Boxes the API's future, so that an application doesn't compile it again.
    #[inline(never)]
    fn dispatch<'a>(&'a self, request: api::Request<'a>) -> BoxFuture<'a, api::Response> {
        Box::pin(self.api.handle(request))
    }
}

fn to_api(parts: &Parts, body: Zeroizing<Vec<u8>>) -> api::Request<'_> {
    let mut request = convert::request(parts, body);
    let headers = mem::take(&mut request.headers);
    request.set_joined_headers(headers);
    // WASI moves the `Host` header into the URI.
    if !parts.headers.contains_key(HOST) {
        request.headers.extend(parts.uri.authority().map(|authority| ("host", authority.as_str())));
    }
    request
}

/// Streams server-sent events. The stream ends when the caller is due for reauthorization, which forces a reconnect.
fn event_stream(host: NativeHost, subscription: Subscription) -> ResponseBody {
    let end = subscription.lasts().map_or(Duration::MAX, |lifetime| host.now().monotonic.saturating_add(lifetime));
    let start = subscription.to_server_sent_event();
    let next = move |(host, mut subscription): (NativeHost, Subscription)| async move {
        let left = end.saturating_sub(host.now().monotonic);
        if left.is_zero() {
            return None;
        }
        let text = subscription.next_server_sent_event(&host, left.min(KEEP_ALIVE)).await;
        Some((text, (host, subscription)))
    };
    let events = stream::iter([start]).chain(stream::unfold((host, subscription), next));
    StreamBody::new(events.map(|text| Ok(Frame::data(Bytes::from(text))))).boxed_unsync()
}
