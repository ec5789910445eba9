//! The application's HTTP stack, such as OkHttp or URLSession, as the client's transport.

use std::any::Any;
use std::fmt;

use baokit_core::http::{self, Failure, MAX_ANSWER_BYTES, Request, Response, Source, Transfer};
use uniffi::UnexpectedUniFFICallbackError;
use zeroize::Zeroizing;

use crate::foreign;
use crate::timeout::Seconds;
use crate::tls_advice::tls_advice;

/// The size limit of a snapshot. A transport buffers whole bodies, whereas the Rust transport streams them.
const MAX_SNAPSHOT_BYTES: usize = 512 * 1024 * 1024;

const PROXY_ADVICE: &str = "check the address and that the server is running; HTTPS_PROXY is set, so configure that \
                            proxy on the OkHttpClient or URLSession if the server is only reachable through it";

/// How OkHttp and libcurl report a 407 response to `CONNECT`.
const PROXY_DENIED: [&str; 2] = ["Failed to authenticate with proxy", "CONNECT tunnel failed, response 407"];

const DELEGATE_ADVICE: &str = "pass a delegate only on Apple's platforms; on Linux, the system's trust store decides";

/// Sends HTTP requests for a client.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait Transport: Any + Send + Sync {
    /// Sends the request once. It must not retry, follow a redirect, cache the response or change the target. The task
    /// is cancelled if the client abandons the request.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, TransportError>;
}

/// An HTTP request. Printing it shows neither the headers nor the body.
#[derive(uniffi::Record)]
#[uniffi::export(Display)]
pub struct HttpRequest {
    /// The method, such as `GET`.
    pub method: String,
    /// The full URL.
    pub url: String,
    /// The URL's percent-encoded path and query. If the HTTP library would change it, fail with `BeforeSend`.
    pub target: String,
    /// The headers, which may contain tokens.
    pub headers: Vec<HttpHeader>,
    /// The body, if any.
    pub body: Option<Vec<u8>>,
    /// The size limit of the response body. Beyond it, stop reading and fail with `TooLarge`.
    pub max_response_bytes: u64,
    /// The timeout for opening a connection, which grows if connections are slow. The client enforces all other timeouts.
    pub connect_timeout: Seconds,
}

/// An HTTP response with any status. Printing it shows neither the headers nor the body.
#[derive(uniffi::Record)]
#[uniffi::export(Display)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The headers.
    pub headers: Vec<HttpHeader>,
    /// The whole body.
    pub body: Vec<u8>,
}

/// An HTTP header. Printing it shows only the name.
#[derive(uniffi::Record)]
#[uniffi::export(Display)]
pub struct HttpHeader {
    /// The name.
    pub name: String,
    /// The value.
    pub value: String,
}

/// A request that got no response.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum TransportError {
    /// The request failed.
    #[error("{reason}")]
    Failed {
        /// How far the request got.
        kind: FailureKind,
        /// The system's error message. It appears in errors, so it must not contain a header or a body.
        reason: String,
    },
}

/// How far a failed request got. The client retries a write only if nothing was sent, so choose `AfterSend` if in
/// doubt.
#[derive(Clone, Copy, Debug, uniffi::Enum)]
pub enum FailureKind {
    /// The connection couldn't be established. Nothing was sent.
    Connect,
    /// The TLS handshake or certificate pinning failed, or the platform forbids cleartext. Nothing was sent.
    Tls,
    /// The peer doesn't speak TLS. Nothing was sent.
    NotTls,
    /// The HTTP library can't send this request. Nothing was sent.
    BeforeSend,
    /// The response isn't HTTP.
    NotHttp,
    /// The connection was lost after some of the request may have been sent.
    AfterSend,
    /// The response body was truncated.
    Body,
    /// The response body exceeds the size limit.
    TooLarge,
    /// The HTTP library's own timeout expired after some of the request may have been sent.
    Timeout,
    /// The application's code failed, such as an interceptor. The request isn't retried.
    Application,
    /// `URLSessionTransport` has a delegate, which Linux's URLSession would ignore. Nothing was sent.
    DelegateIgnored,
}

/// Sends one of core's requests through `transport`.
pub(crate) async fn send(transport: &dyn Transport, request: &Request) -> Result<Response, Failure> {
    let (body, sink) = match request.transfer() {
        Some(Transfer::Upload(source)) => (Some(read_all(source)?), None),
        Some(Transfer::Download(sink)) => (None, Some(sink)),
        _ => (request.body().map(|body| body.as_ref().to_vec()), None),
    };
    let limit = if sink.is_some() { MAX_SNAPSHOT_BYTES } else { MAX_ANSWER_BYTES };
    let received = foreign::call(transport.send(HttpRequest::new(request, body, limit))).await;
    let received = received.map_err(|error| with_platform_advice(error.into(), request))?;
    let mut body = Zeroizing::new(received.body);
    if body.len() > limit {
        return Err(Failure::new(http::FailureKind::TooLarge, format!("the response is longer than {limit} bytes")));
    }
    if let (Some(sink), 200..300) = (sink, received.status) {
        sink.write(&std::mem::take(&mut body))?;
    }
    let response = Response::new(received.status, body);
    Ok(received.headers.iter().fold(response, |response, it| response.header(&it.name, it.value.as_bytes())))
}

fn with_platform_advice(failure: Failure, request: &Request) -> Failure {
    match failure.kind() {
        http::FailureKind::Tls => failure.with_advice(tls_advice(std::env::consts::OS, &request.url())),
        http::FailureKind::Misconfigured => failure.with_advice(DELEGATE_ADVICE),
        _ if baokit_os::may_need_proxy(&failure) => failure.with_advice(PROXY_ADVICE),
        _ => failure,
    }
}

fn read_all(source: &Source) -> Result<Vec<u8>, Failure> {
    let failure = |reason: String| Failure::new(http::FailureKind::BeforeSend, reason);
    let length = usize::try_from(source.rewind()?).ok().filter(|length| *length <= MAX_SNAPSHOT_BYTES);
    let too_large = || failure(format!("this transport can't upload more than {MAX_SNAPSHOT_BYTES} bytes"));
    let mut body = vec![0; length.ok_or_else(too_large)?];
    let mut filled = 0;
    while let Some(rest @ [_, ..]) = body.get_mut(filled..) {
        match source.read(rest)? {
            0 => return Err(failure("the file shrank while it was read".to_owned())),
            count => filled += count,
        }
    }
    Ok(body)
}

impl HttpRequest {
    fn new(request: &Request, body: Option<Vec<u8>>, max_response_bytes: usize) -> Self {
        let given = request.headers().iter().map(|header| (header.name(), header.expose()));
        let has_agent = request.headers().iter().any(|header| header.name() == "user-agent");
        let agent = (!has_agent).then_some(("user-agent", concat!("baokit/", env!("CARGO_PKG_VERSION"))));
        let close = request.closes_connection().then_some(("connection", "close"));
        let headers = given.chain(agent).chain(close);
        Self {
            method: request.method().as_str().to_owned(),
            url: request.url(),
            target: [request.node().prefix(), request.target()].concat(),
            headers: headers.map(|(name, value)| HttpHeader { name: name.into(), value: value.into() }).collect(),
            body,
            max_response_bytes: max_response_bytes as u64,
            connect_timeout: Seconds(request.connect_timeout()),
        }
    }
}

impl From<TransportError> for Failure {
    fn from(TransportError::Failed { kind, reason }: TransportError) -> Self {
        let kind = match kind {
            _ if PROXY_DENIED.iter().any(|phrase| reason.contains(phrase)) => http::FailureKind::ProxyDenied,
            FailureKind::Connect => http::FailureKind::Connect,
            FailureKind::Tls => http::FailureKind::Tls,
            FailureKind::NotTls => http::FailureKind::NotTls,
            FailureKind::BeforeSend => http::FailureKind::BeforeSend,
            FailureKind::NotHttp => http::FailureKind::NotHttp,
            FailureKind::AfterSend => http::FailureKind::AfterSend,
            FailureKind::Body => http::FailureKind::Body,
            FailureKind::TooLarge => http::FailureKind::TooLarge,
            FailureKind::Timeout => http::FailureKind::Timeout,
            FailureKind::Application => http::FailureKind::Caller,
            FailureKind::DelegateIgnored => http::FailureKind::Misconfigured,
        };
        Self::new(kind, reason)
    }
}

impl From<UnexpectedUniFFICallbackError> for TransportError {
    fn from(_: UnexpectedUniFFICallbackError) -> Self {
        // Omit the original message, which could quote a header.
        let reason = "the transport failed with an error other than TransportError".to_owned();
        Self::Failed { kind: FailureKind::Application, reason }
    }
}

impl fmt::Display for HttpRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HttpRequest({} {})", self.method, self.url)
    }
}

impl fmt::Display for HttpResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HttpResponse({}, {} bytes)", self.status, self.body.len())
    }
}

impl fmt::Display for HttpHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: [redacted]", self.name)
    }
}
