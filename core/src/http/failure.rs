//! Failures of requests that got no response.

use std::borrow::Cow;
use std::fmt;

use crate::error::Cause;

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
    /// The response was larger than [`MAX_ANSWER_BYTES`](super::MAX_ANSWER_BYTES).
    TooLarge,
    /// The request timed out.
    Timeout,
    /// The caller's reader or writer failed; see [`Transfer`](super::Transfer).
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
