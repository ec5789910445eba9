//! The events that an observer receives, and their names in OpenTelemetry's semantic conventions.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::metrics::{
    CACHE_HITS, CACHE_STALE_HITS, CANCELLED, CANCELLED_CODE, ERROR_TYPE, FAILOVERS, FALLBACK_READS, OPERATION,
};
use crate::call::{REDACTED, redact_path};
use crate::config::Origin;
use crate::error::Code;
use crate::http::{FailureKind, Method, Response};
use crate::uri::is_safe_to_show;

/// An operation, or an attempt to send one of its requests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Span<'a> {
    /// Identifies the span within the process.
    pub id: u64,
    /// The span of the operation that this attempt, login or token renewal belongs to. If it is `None`, the parent is
    /// the application's current span, unless [`Span::is_background`] is set.
    pub parent: Option<u64>,
    /// Whether a background task started the operation. It then begins a new trace.
    pub is_background: bool,
    /// What the span covers.
    pub kind: Kind<'a>,
}

/// What a [`Span`] covers.
#[derive(Clone, Debug)]
pub enum Kind<'a> {
    /// A call by the application, a login, or a background renewal.
    Operation(Operation<'a>),
    /// One HTTP request.
    Attempt(Attempt),
}

/// The details of an operation's span.
#[derive(Clone, Copy)]
pub struct Operation<'a> {
    /// The operation's name, such as `read`, `transit.encrypt` or `login`.
    pub name: &'static str,
    pub(crate) uri: &'a str,
}

/// The details of an attempt's span.
#[derive(Clone)]
pub struct Attempt {
    /// The HTTP method.
    pub method: Method,
    /// The node that the request goes to.
    pub node: Origin,
    /// The number of earlier attempts to send this request, including those that were redirected.
    pub resend_count: u32,
    pub(crate) target: Arc<str>,
}

/// How a span ended. It succeeded if it wasn't cancelled and has no code, status or failure.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outcome<'a> {
    /// The time since the span started.
    pub duration: Duration,
    /// Whether the caller stopped waiting for the result.
    pub is_cancelled: bool,
    /// The code of a failed operation's error. The message isn't available, because it may name a secret.
    pub code: Option<Code>,
    /// How many of an operation's reads the cache served.
    pub cache_hits: u32,
    /// How many of those cache hits returned an expired entry.
    pub stale_cache_hits: u32,
    /// How many of an operation's reads went to any node because the leader was unavailable.
    pub fallback_reads: u32,
    /// Why an attempt got no response.
    pub failure: Option<FailureKind>,
    /// Whether a node served this attempt after another attempt of the operation got no response, a redirect or a
    /// server error.
    pub is_failover: bool,
    pub(crate) response: Option<&'a Response>,
}

/// The value of a span's attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttributeValue<'a> {
    /// A string.
    Text(Cow<'a, str>),
    /// An integer.
    Number(u32),
}

use AttributeValue::Number;

fn text_attribute(text: &str) -> AttributeValue<'_> {
    AttributeValue::Text(text.into())
}

impl Span<'_> {
    /// Returns the span's name: `baokit.` and the operation's name, or an attempt's HTTP method.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.kind {
            Kind::Operation(operation) => ["baokit.", operation.name].concat(),
            Kind::Attempt(attempt) => attempt.method.as_str().to_owned(),
        }
    }

    /// Returns the attributes that are known at the start. `include_paths` adds the attributes that reveal the secret's
    /// path: `baokit.uri` for an operation, and `url.path` and `url.full` for an attempt.
    #[must_use]
    pub fn attributes(&self, include_paths: bool) -> Vec<(&'static str, AttributeValue<'_>)> {
        let mut attributes = Vec::new();
        let mut add = |name, value: Option<_>| attributes.extend(value.map(|value| (name, value)));
        match &self.kind {
            Kind::Operation(operation) => {
                add(OPERATION, Some(text_attribute(operation.name)));
                add("baokit.uri", operation.expose_uri().filter(|_| include_paths).map(text_attribute));
            }
            Kind::Attempt(Attempt { method, node, resend_count, target }) => {
                add("http.request.method", Some(text_attribute(method.as_str())));
                add(
                    "server.address",
                    Some(text_attribute(node.socket().unwrap_or(node.host().trim_matches(['[', ']'])))),
                );
                add("server.port", node.socket().is_none().then_some(Number(node.port().into())));
                add("http.request.resend_count", (*resend_count > 0).then_some(Number(*resend_count)));
                if include_paths {
                    let (path, query) = redact(target);
                    let full = [node.base(), &path, &query].concat();
                    add("url.path", Some(AttributeValue::Text(path.into())));
                    add("url.full", Some(AttributeValue::Text(full.into())));
                }
            }
        }
        attributes
    }
}

/// Splits a request target into path and query. Redacts the parts of a raw request that may be credentials: a token in
/// the path, and every query value.
fn redact(target: &str) -> (String, String) {
    let (path, query) = target.split_at_checked(target.find('?').unwrap_or(target.len())).unwrap_or_default();
    let mut names = String::new();
    for (name, _) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        names.extend([if names.is_empty() { "" } else { "&" }, name, "=", REDACTED]);
    }
    (redact_path(path).into_owned(), names)
}

impl Operation<'_> {
    /// Returns the URI that the operation was called with. Returns `None` if the string doesn't look like a URI,
    /// because it could be a secret.
    #[must_use]
    pub fn expose_uri(&self) -> Option<&str> {
        is_safe_to_show(self.uri).then_some(self.uri)
    }
}

impl Attempt {
    /// Returns the request's path and query.
    #[must_use]
    pub fn expose_target(&self) -> &str {
        &self.target
    }
}

impl Outcome<'_> {
    /// Returns the status of an attempt's response.
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        self.response.map(Response::status)
    }

    /// Returns the `request_id` of an attempt's response, which identifies the request in OpenBao's audit log. Errors and
    /// responses without a body have none.
    #[must_use]
    pub fn request_id(&self) -> Option<&str> {
        // Match only the first field of the body: a later `request_id` could be a key of the secret.
        let (id, rest) = self.response?.body().strip_prefix(br#"{"request_id":""#)?.split_at_checked(36)?;
        let is_uuid = rest.starts_with(b"\"") && id.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'-');
        std::str::from_utf8(id).ok().filter(|_| is_uuid)
    }

    /// Returns the value of `error.type` if the span failed: an operation's error code, or an attempt's status or kind
    /// of failure. A cancellation doesn't count as a failure. Neither does a 404, because the first write of a secret
    /// expects one.
    #[must_use]
    pub fn error_type(&self) -> Option<Cow<'static, str>> {
        match (self.code, self.failure) {
            (Some(code), _) => Some(code.as_str().into()),
            (None, Some(failure)) => Some(failure_name(failure).into()),
            (None, None) => {
                self.status().filter(|status| *status >= 400 && *status != 404).map(|status| status.to_string().into())
            }
        }
    }

    pub(super) fn stats_code(&self) -> Option<&'static str> {
        if self.is_cancelled { Some(CANCELLED_CODE) } else { self.code.map(Code::as_str) }
    }

    /// Returns the attributes that are known at the end.
    #[must_use]
    pub fn attributes(&self) -> Vec<(&'static str, AttributeValue<'_>)> {
        let mut attributes = Vec::new();
        let mut add = |name, value: Option<_>| attributes.extend(value.map(|value| (name, value)));
        add(ERROR_TYPE, self.error_type().map(AttributeValue::Text));
        add(CANCELLED, self.is_cancelled.then_some(Number(1)));
        add(CACHE_HITS.name, (self.cache_hits > 0).then_some(Number(self.cache_hits)));
        add(CACHE_STALE_HITS.name, (self.stale_cache_hits > 0).then_some(Number(self.stale_cache_hits)));
        add(FALLBACK_READS.name, (self.fallback_reads > 0).then_some(Number(self.fallback_reads)));
        add(FAILOVERS.name, self.is_failover.then_some(Number(1)));
        add("http.response.status_code", self.status().map(|status| Number(status.into())));
        add("openbao.request_id", self.request_id().map(text_attribute));
        attributes
    }
}

fn failure_name(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Connect | FailureKind::ProxyDenied => "connect",
        FailureKind::Tls | FailureKind::TlsUnclear | FailureKind::NotTls => "tls",
        FailureKind::AfterSend | FailureKind::Body => "connection_lost",
        FailureKind::Timeout => "timeout",
        FailureKind::TooLarge | FailureKind::NotHttp => "invalid_response",
        FailureKind::Cors => "cors",
        FailureKind::BeforeSend
        | FailureKind::Caller
        | FailureKind::NotSigned
        | FailureKind::NoRuntime
        | FailureKind::Misconfigured
        | FailureKind::Denied
        | FailureKind::RequestLimit => "local",
    }
}

impl fmt::Debug for Operation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method.as_str(), self.node)
    }
}
