//! HTTP requests and responses as plain data, exchanged between the core and its host.
//!
//! The types are small and self-contained, so that a host needs no particular HTTP library. Their `Debug` output shows
//! methods, addresses and sizes, but never a body or a header that holds a token.

mod response;

use std::borrow::Cow;
use std::fmt;
use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};
use zeroize::Zeroizing;

pub use response::Response;

pub use crate::call::api::ApiRequest;
use crate::config::Origin;
use crate::error::{Cause, Code, Error};

/// The maximum response size in bytes: 32 MiB, the same as OpenBao's request size limit.
///
/// A host stops reading at this limit and reports [`FailureKind::TooLarge`].
pub const MAX_ANSWER_BYTES: usize = 32 * 1024 * 1024;

/// The default timeout for opening a connection. A host should apply [`Request::connect_timeout`], which may differ.
/// `fetch` and URLSession have their own connect timeouts, so there only the attempt's limit applies.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The lowest connect timeout of a query that checks whether a slow server is alive. At an overloaded server, the TLS
/// handshake takes most of the query's time.
#[doc(hidden)]
pub const QUERY_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The HTTP methods of OpenBao's API.
///
/// Lists are sent as `GET` with `?list=true`, which works with every proxy and `fetch` implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Method {
    /// `GET`
    Get,
    /// `POST`
    Post,
    /// `PUT`
    Put,
    /// `PATCH`
    Patch,
    /// `DELETE`
    Delete,
    /// `HEAD`
    Head,
}

impl Method {
    /// The method name as sent on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
            Self::Head => "HEAD",
        }
    }

    /// Returns `true` for `GET` and `HEAD`.
    pub(crate) const fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::Head)
    }
}

/// A request body. It is wiped after the last attempt.
#[derive(Clone)]
pub struct Body(Arc<Zeroizing<Vec<u8>>>);

impl Body {
    pub(crate) fn new(bytes: Zeroizing<Vec<u8>>) -> Self {
        Self(Arc::new(bytes))
    }
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[redacted, {} bytes]", self.0.len())
    }
}

/// A body, such as a snapshot, that is streamed to or from the caller instead of being buffered in memory. All attempts
/// of a call share it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Transfer {
    /// The host writes a successful response's body to the sink instead of the [`Response`], without applying
    /// [`MAX_ANSWER_BYTES`]. Other responses are read as usual.
    Download(Sink),
    /// The host rewinds the source and sends it as the request body.
    Upload(Source),
}

/// The destination of a download.
#[derive(Clone)]
pub struct Sink(Arc<Mutex<dyn Write + Send>>);

impl Sink {
    /// Returns the sink, and a handle for getting the writer back.
    pub(crate) fn new<W: Write + Send + 'static>(writer: W) -> (Self, Arc<Mutex<W>>) {
        let shared = Arc::new(Mutex::new(writer));
        (Self(shared.clone()), shared)
    }

    /// Writes one chunk.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the writer's error message.
    pub fn write(&self, piece: &[u8]) -> Result<(), Failure> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write_all(piece).map_err(Failure::from_caller_io)
    }
}

impl fmt::Debug for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sink")
    }
}

trait ReadSeek: Read + Seek + Send {}

impl<T: Read + Seek + Send> ReadSeek for T {}

/// The source of an upload.
#[derive(Clone)]
pub struct Source(Arc<Mutex<dyn ReadSeek>>);

impl Source {
    pub(crate) fn new(reader: impl Read + Seek + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(reader)))
    }

    /// Seeks to the start and returns the total length in bytes.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the reader's error message.
    pub fn rewind(&self) -> Result<u64, Failure> {
        let mut reader = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let length = reader.seek(SeekFrom::End(0)).map_err(Failure::from_caller_io)?;
        reader.rewind().map_err(Failure::from_caller_io)?;
        Ok(length)
    }

    /// Reads the next chunk into `buffer`. Returns its length, or 0 at the end of the stream.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the reader's error message.
    pub fn read(&self, buffer: &mut [u8]) -> Result<usize, Failure> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).read(buffer).map_err(Failure::from_caller_io)
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Source")
    }
}

/// Headers that control message framing and routing. Callers can't set them.
const RESERVED_HEADERS: [&str; 8] =
    ["connection", "content-length", "expect", "host", "te", "trailer", "transfer-encoding", "upgrade"];

/// Interns a header name, because hosts receive names as `&'static str`. Returns `None` after 256 distinct names.
fn intern(name: String) -> Option<&'static str> {
    static NAMES: Mutex<Vec<&str>> = Mutex::new(Vec::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let known = names.iter().copied().find(|known| *known == name);
    known.or_else(|| {
        let name = (names.len() < 256).then(|| &*name.leak())?;
        names.push(name);
        Some(name)
    })
}

/// One header of a request.
#[derive(Clone)]
pub struct Header {
    name: &'static str,
    value: HeaderValue,
}

#[derive(Clone)]
enum HeaderValue {
    Plain(Cow<'static, str>),
    Shared(Arc<str>),
    Secret(Arc<SecretString>),
}

impl Header {
    pub(crate) fn plain(name: &'static str, value: impl Into<Cow<'static, str>>) -> Self {
        Self { name, value: HeaderValue::Plain(value.into()) }
    }

    pub(crate) fn shared(name: &'static str, value: Arc<str>) -> Self {
        Self { name, value: HeaderValue::Shared(value) }
    }

    pub(crate) fn secret(name: &'static str, value: Arc<SecretString>) -> Self {
        Self { name, value: HeaderValue::Secret(value) }
    }

    /// Validates a caller-supplied header. Its value is always redacted.
    pub(crate) fn custom(name: &str, value: SecretString) -> crate::Result<Self> {
        let refused = |reason| Err(Error::new(Code::InvalidValue).about("a header").because(reason));
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
        if name.is_empty() || name.len() > 100 || !name.bytes().all(is_name) {
            return refused("its name is invalid");
        }
        if !value.expose_secret().bytes().all(|byte| byte == b'\t' || (b' '..=b'~').contains(&byte)) {
            return refused("its value contains illegal characters");
        }
        let name = name.to_ascii_lowercase();
        if RESERVED_HEADERS.contains(&name.as_str()) {
            return refused("the HTTP library sets it automatically");
        }
        match intern(name) {
            Some(name) => Ok(Self::secret(name, Arc::new(value))),
            None => refused("a process can send at most 256 distinct header names"),
        }
    }

    /// The name, in lower case.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The value as sent on the wire. It may be a token if [`Header::is_secret`] returns `true`.
    #[must_use]
    pub fn expose(&self) -> &str {
        match &self.value {
            HeaderValue::Plain(text) => text,
            HeaderValue::Shared(text) => text,
            HeaderValue::Secret(secret) => secret.expose_secret(),
        }
    }

    /// Returns `true` if the value must never be logged.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        matches!(self.value, HeaderValue::Secret(_))
    }
}

impl fmt::Debug for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            HeaderValue::Plain(text) => write!(f, "{}: {text}", self.name),
            HeaderValue::Shared(text) => write!(f, "{}: {text}", self.name),
            HeaderValue::Secret(_) => write!(f, "{}: [redacted]", self.name),
        }
    }
}

/// A request that a host sends once, without following redirects or retrying.
#[derive(Clone)]
pub struct Request {
    pub(crate) method: Method,
    pub(crate) node: Origin,
    pub(crate) target: Arc<str>,
    pub(crate) headers: Vec<Header>,
    pub(crate) body: Option<Body>,
    pub(crate) transfer: Option<Transfer>,
    pub(crate) closes: bool,
    pub(crate) is_change: bool,
    pub(crate) connect_timeout: Duration,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("method", &self.method)
            .field("node", &self.node)
            .field("target", &crate::call::redact_path(&self.target))
            .field("headers", &self.headers)
            .field("body", &self.body)
            .finish_non_exhaustive()
    }
}

impl Request {
    /// Creates a request to a service other than OpenBao, such as a policy decision point (PDP). The retry rules for
    /// OpenBao don't apply to it.
    ///
    /// `target` is the path and query, already percent-encoded.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::{config::Origin, http::{Method, Request}};
    ///
    /// # fn main() -> baokit_core::Result<()> {
    /// let request = Request::new(Method::Get, Origin::parse("https://issuer.example")?, "/jwks.json")
    ///     .with_header("accept", "application/json");
    /// assert_eq!(request.url(), "https://issuer.example:443/jwks.json");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn new(method: Method, node: Origin, target: impl Into<Arc<str>>) -> Self {
        Self {
            method,
            node,
            target: target.into(),
            headers: Vec::new(),
            body: None,
            transfer: None,
            closes: false,
            is_change: !method.is_read(),
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    /// Adds a header whose value may be logged. `name` must be in lower case.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: impl Into<Cow<'static, str>>) -> Self {
        self.headers.push(Header::plain(name, value));
        self
    }

    /// Adds a header whose value is redacted, such as `authorization`.
    #[must_use]
    pub fn with_secret_header(mut self, name: &'static str, value: SecretString) -> Self {
        self.headers.push(Header::secret(name, Arc::new(value)));
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn with_body(mut self, bytes: Zeroizing<Vec<u8>>) -> Self {
        self.body = Some(Body::new(bytes));
        self
    }

    /// Adapts the request so that a web page can send it cross-origin under OpenBao's default CORS settings. The
    /// namespace moves from its header into the path, and the other disallowed headers are removed. They include
    /// `X-Vault-Index`, so a standby may return stale data, which the client then corrects with a strong read.
    ///
    /// # Errors
    /// For `PATCH`, returns the 405 response that OpenBao would send: no CORS setting allows that method.
    pub fn from_page(mut self) -> Result<Self, Response> {
        if self.method == Method::Patch {
            return Err(Response::new(405, Zeroizing::default()));
        }
        // Remove `traceparent` only from requests to OpenBao, because a Secrets API allows that header.
        let is_for_openbao = self.headers.iter().any(|header| header.name == "x-vault-request");
        self.headers.retain(|header| !(is_for_openbao && header.name == "traceparent"));
        self.headers.retain(|header| {
            if let Some(path) = self.target.strip_prefix("/v1/").filter(|_| header.name == "x-vault-namespace") {
                self.target = ["/v1/", header.expose(), "/", path].concat().into();
            }
            !["x-vault-namespace", "x-vault-request", "x-vault-index", "x-vault-inconsistent"].contains(&header.name)
        });
        Ok(self)
    }

    /// The method.
    #[must_use]
    pub fn method(&self) -> Method {
        self.method
    }

    /// The node to send the request to.
    #[must_use]
    pub fn node(&self) -> &Origin {
        &self.node
    }

    /// The path and query, percent-encoded as sent on the wire.
    ///
    /// If the host's URL parser would change it in any way, the host must fail the request with
    /// [`FailureKind::BeforeSend`] instead of sending it.
    #[must_use]
    pub fn target(&self) -> &str {
        &self.target
    }

    /// The full URL: the node's base URL followed by the target.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{}{}", self.node.base(), self.target)
    }

    /// The headers.
    #[must_use]
    pub fn headers(&self) -> &[Header] {
        &self.headers
    }

    /// The body, if any.
    #[must_use]
    pub fn body(&self) -> Option<&Body> {
        self.body.as_ref()
    }

    /// Returns `true` if the connection should be closed after this request, so that a load balancer can route the next
    /// one to another node.
    ///
    /// The host should send `Connection: close` if it can.
    #[must_use]
    pub fn closes_connection(&self) -> bool {
        self.closes
    }

    /// Returns `true` if the request may change the server's state in a way that the caller must know about. The HTTP
    /// method doesn't determine this: a login or a decryption is a harmless `POST`, and a `GET` can create a
    /// credential.
    #[must_use]
    pub fn is_change(&self) -> bool {
        self.is_change
    }

    /// The timeout for opening a connection, including DNS, a proxy and the TLS handshake. It grows if connections are
    /// slow. When it expires, the host should fail with [`FailureKind::Connect`].
    #[must_use]
    pub fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// The streamed body, if any.
    ///
    /// A host that doesn't support streaming must fail the request with [`FailureKind::BeforeSend`].
    #[must_use]
    pub fn transfer(&self) -> Option<&Transfer> {
        self.transfer.as_ref()
    }
}

/// Why a request got no response. The stage that it reached determines whether it is safe to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum FailureKind {
    /// The connection couldn't be established.
    Connect,
    /// The TLS handshake failed, so the request wasn't executed.
    Tls,
    /// The host couldn't send the request. Nothing was sent.
    BeforeSend,
    /// The connection was lost after some of the request may have been sent.
    AfterSend,
    /// The response body was truncated.
    Body,
    /// The response was larger than [`MAX_ANSWER_BYTES`].
    TooLarge,
    /// The request timed out.
    Timeout,
    /// The caller's reader or writer failed; see [`Transfer`].
    Caller,
    /// The peer doesn't speak TLS; it is probably a plain HTTP port. Nothing was sent.
    NotTls,
    /// The peer doesn't speak HTTP; it is probably a TLS port that was contacted without TLS.
    NotHttp,
    /// The request couldn't be signed (see [`Host::sign`](crate::Host::sign)). Nothing was sent.
    NotSigned,
    /// The runtime that the host needs is unavailable; the reason names it. Nothing was sent.
    NoRuntime,
    /// The browser blocked the response, because the server doesn't allow the page's origin.
    Cors,
    /// The HTTP proxy rejected the client's proxy credentials (407). Nothing was sent to the server.
    ProxyDenied,
    /// The runtime doesn't allow the request, and would deny a retry too. Nothing was sent.
    Denied,
    /// The task has used up the requests that the runtime allows it, such as a Worker's subrequests. Nothing was sent.
    RequestLimit,
    /// The TLS handshake failed, and the runtime reports an untrusted certificate like a closed connection. Unlike
    /// [`Tls`](Self::Tls), this is retried until the deadline.
    TlsUnclear,
    /// The transport has a setting that it can't apply on this platform. Nothing was sent.
    #[doc(hidden)]
    Misconfigured,
}

/// The failure of a request that got no response.
#[derive(Clone, Debug)]
pub struct Failure {
    kind: FailureKind,
    reason: Cow<'static, str>,
    pub(crate) advice: Option<&'static str>,
    cause: Option<Cause>,
}

impl Failure {
    /// Creates a failure. `reason` is shown to users: pass the OS or TLS error message, never a header or a body.
    #[must_use]
    pub fn new(kind: FailureKind, reason: impl Into<Cow<'static, str>>) -> Self {
        Self { kind, reason: reason.into(), advice: None, cause: None }
    }

    /// Creates a [TLS failure](FailureKind::Tls) for an alert from the server that the client's certificate is missing
    /// or unacceptable.
    #[must_use]
    pub fn client_certificate(reason: impl Into<Cow<'static, str>>) -> Self {
        Self::new(FailureKind::Tls, reason).caused_by(Cause::ClientCertificate)
    }

    /// Sets the typed cause of the resulting error.
    #[doc(hidden)]
    #[must_use]
    pub fn caused_by(self, cause: impl Into<Option<Cause>>) -> Self {
        Self { cause: cause.into(), ..self }
    }

    /// The typed cause, if it is known.
    #[doc(hidden)]
    #[must_use]
    pub fn known_cause(&self) -> Option<Cause> {
        self.cause
    }

    /// Replaces the default [advice](crate::Error::advice) with advice that is specific to this failure or platform.
    #[must_use]
    pub fn with_advice(self, advice: &'static str) -> Self {
        Self { advice: Some(advice), ..self }
    }

    fn from_caller_io(error: std::io::Error) -> Self {
        Self::new(FailureKind::Caller, error.to_string())
    }

    /// The kind of failure.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        self.kind
    }

    /// The reason, which never contains a header or a body.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }

    pub(crate) fn into_reason(self) -> Cow<'static, str> {
        self.reason
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl std::error::Error for Failure {}
