//! HTTP requests, as passed to a host.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;
use zeroize::Zeroizing;

use super::{Body, CONNECT_TIMEOUT, Header, Response, Transfer};
use crate::config::Origin;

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
        let is_for_openbao = self.headers.iter().any(|header| header.name() == "x-vault-request");
        self.headers.retain(|header| !(is_for_openbao && header.name() == "traceparent"));
        self.headers.retain(|header| {
            if let Some(path) = self.target.strip_prefix("/v1/").filter(|_| header.name() == "x-vault-namespace") {
                self.target = ["/v1/", header.expose(), "/", path].concat().into();
            }
            !["x-vault-namespace", "x-vault-request", "x-vault-index", "x-vault-inconsistent"].contains(&header.name())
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
    /// [`FailureKind::BeforeSend`](super::FailureKind::BeforeSend) instead of sending it.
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
    /// slow. When it expires, the host should fail with [`FailureKind::Connect`](super::FailureKind::Connect).
    #[must_use]
    pub fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// The streamed body, if any.
    ///
    /// A host that doesn't support streaming must fail the request with
    /// [`FailureKind::BeforeSend`](super::FailureKind::BeforeSend).
    #[must_use]
    pub fn transfer(&self) -> Option<&Transfer> {
        self.transfer.as_ref()
    }
}
