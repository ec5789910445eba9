//! WASI: what `wasi:http` 0.2 and 0.3 have in common. Like Rust's standard library, both use the clocks and randomness
//! of WASI 0.2.

mod failure;
#[cfg(not(feature = "wasip3"))]
mod p2;
#[cfg(feature = "wasip3")]
mod p3;

use std::pin::pin;
use std::time::Duration;

use baokit_core::Now;
use baokit_core::config::Scheme;
use baokit_core::http::{Failure, FailureKind, Method, Request, Response};
use futures_util::future::{Either, select};
use wasip2::clocks::{monotonic_clock, wall_clock};
use zeroize::Zeroizing;

#[cfg(not(feature = "wasip3"))]
use self::p2 as version;
#[cfg(feature = "wasip3")]
use self::p3 as version;
use self::version::{OutgoingRequest, types};
pub(super) use self::version::{WAKES_ACROSS_TASKS, sleep};
use super::{NativeHost, rejected, request_headers};

pub(super) const LIMITS_CONNECTIONS: bool = false;

pub(super) const CONNECTION_ADVICE: &str = "remove the setting, and configure the runtime instead";

/// The most bytes that one call moves between the component and the runtime.
const CHUNK_BYTES: usize = 16 * 1024;

pub(super) async fn send(_: &NativeHost, request: &Request) -> Result<Response, Failure> {
    version::send(request).await
}

pub(super) fn now() -> Now {
    let wall = wall_clock::now();
    Now { monotonic: Duration::from_nanos(monotonic_clock::now()), wall: Duration::new(wall.seconds, wall.nanoseconds) }
}

pub(super) fn random(buffer: &mut [u8]) -> Result<(), Failure> {
    let bytes = Zeroizing::new(wasip2::random::random::get_random_bytes(buffer.len() as u64));
    if bytes.len() != buffer.len() {
        return Err(Failure::new(FailureKind::Denied, "the runtime returned too few random bytes"));
    }
    buffer.copy_from_slice(&bytes);
    Ok(())
}

fn headers(request: &Request) -> Result<types::Fields, Failure> {
    let fields = types::Fields::new();
    let append =
        |name, value: &str| fields.append(name, value.as_bytes()).map_err(|_| rejected(&format!("the header {name}")));
    for (name, value) in request_headers(request) {
        append(name, value)?;
    }
    // Without a length, the runtime sends chunks or no framing at all, which some gateways reject even for an empty body.
    let length = request.body().map(|body| body.as_ref().len());
    if length.is_some() || !matches!(request.method(), Method::Get | Method::Head) {
        append("content-length", &length.unwrap_or(0).to_string())?;
    }
    Ok(fields)
}

fn options(request: &Request) -> types::RequestOptions {
    let options = types::RequestOptions::new();
    // A runtime needn't support this option. The attempt's own timeout then covers the connect.
    let _ = options.set_connect_timeout(Some(nanoseconds(request.connect_timeout())));
    options
}

fn set_method_and_url(outgoing: &OutgoingRequest, request: &Request) -> Result<(), Failure> {
    let method = match request.method() {
        Method::Get => types::Method::Get,
        Method::Head => types::Method::Head,
        Method::Post => types::Method::Post,
        Method::Put => types::Method::Put,
        Method::Patch => types::Method::Patch,
        Method::Delete => types::Method::Delete,
        other => types::Method::Other(other.as_str().to_owned()),
    };
    let node = request.node();
    let (scheme, default_port) =
        if node.scheme() == Scheme::Http { (types::Scheme::Http, 80) } else { (types::Scheme::Https, 443) };
    // The authority becomes the `Host` header, and some proxies don't match one that has the default port.
    let authority =
        if node.port() == default_port { node.host().to_owned() } else { format!("{}:{}", node.host(), node.port()) };
    let target = [node.prefix(), request.target()].concat();

    outgoing.set_method(&method).map_err(|()| rejected("the method"))?;
    outgoing.set_scheme(Some(&scheme)).map_err(|()| rejected("the scheme"))?;
    outgoing.set_authority(Some(&authority)).map_err(|()| rejected("the host name"))?;
    outgoing.set_path_with_query(Some(&target)).map_err(|()| rejected("the path"))
}

/// Runs `upload` until `receive` has a result. A server can respond before it has read the request's body.
///
/// A failed upload is ignored: it only says that the stream was closed, while the response's error has the cause.
async fn while_uploading<T>(upload: impl Future, receive: impl Future<Output = T>) -> T {
    match select(pin!(upload), pin!(receive)).await {
        Either::Left((_, receive)) => receive.await,
        Either::Right((result, _)) => result,
    }
}

fn nanoseconds(duration: Duration) -> u64 {
    duration.as_nanos().try_into().unwrap_or(u64::MAX)
}
