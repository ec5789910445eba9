//! Errors and error codes for policy enforcement and the Secrets API, in addition to the client's.
//!
//! An error never contains a token, a proof or a secret.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use baokit_core::{Cause, Family};

use crate::providers::is_file;

/// A `Result` whose error type defaults to [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

macro_rules! codes {
    ($( $(#[doc = $doc:literal])+ $name:ident = $text:literal, $status:literal, $kind:literal, $advice:literal; )+) => {
        /// A stable error code that identifies why a request was rejected or failed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Code {
            $( $(#[doc = $doc])+ $name, )+
            /// An error code from the OpenBao client.
            Core(baokit_core::Code),
        }

        impl Code {
            /// All codes except the client's, in declaration order.
            pub const ALL: &'static [Self] = &[$( Self::$name, )+];

            /// Returns the stable name, such as `SECRET_AUTHZ_FAILED`.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ Self::Core(code) => code.as_str() }
            }

            /// Returns the HTTP response status.
            #[must_use]
            pub fn status(self) -> u16 {
                match self { $( Self::$name => $status, )+ Self::Core(code) => code.http_status() }
            }

            /// Returns the `error` field of the response, using the RFC 6750 or RFC 9449 name if there is one.
            #[must_use]
            pub fn kind(self) -> &'static str {
                match self { $( Self::$name => $kind, )+ Self::Core(code) => code.family().as_str() }
            }

            /// Returns `true` if an access check rejected the request, as opposed to a failure.
            #[must_use]
            pub fn is_refusal(self) -> bool {
                matches!(self.status(), 401 | 403) || self == Self::Core(baokit_core::Code::TenantMountMismatch)
            }

            /// For a 5xx status, returns what failed: this `service`, or a `backend` (OpenBao, the issuer or the PDP).
            #[must_use]
            pub fn failed(self) -> Option<&'static str> {
                let is_backend = match self {
                    Self::Core(code) => code.http_status() > 500,
                    Self::KeysUnreachable | Self::PdpUnreachable | Self::StoreUnreachable => true,
                    _ => self.status() == 502,
                };
                (self.status() >= 500).then_some(if is_backend { "backend" } else { "service" })
            }

            /// Returns advice on how to resolve the error.
            #[must_use]
            pub fn advice(self) -> &'static str {
                match self { $( Self::$name => $advice, )+ Self::Core(code) => code.advice() }
            }
        }
    };
}

codes! {
    /// The request body, query or a header is malformed.
    InvalidRequest = "INVALID_REQUEST", 400, "invalid_request", "check the request against /openapi.json";
    /// The required access token is missing.
    TokenMissing = "TOKEN_MISSING", 401, "unauthorized", "send an access token: Authorization: Bearer …, or DPoP …";
    /// The access token is malformed, not signed by the issuer, of the wrong type, or not valid yet.
    TokenInvalid = "TOKEN_INVALID", 401, "invalid_token", "get an access token from the issuer that the service trusts";
    /// The access token has expired.
    TokenExpired = "TOKEN_EXPIRED", 401, "invalid_token", "get a new access token";
    /// The access token was already used, and tokens are single-use (`ANTI_REPLAY_TTL_S`).
    TokenReplayed = "TOKEN_REPLAYED", 401, "invalid_token", "get a new access token for each request";
    /// The DPoP proof (RFC 9449) is missing, malformed, too old, or for a different request.
    ProofInvalid = "DPOP_PROOF_INVALID", 401, "invalid_dpop_proof", "create a new DPoP proof for this request, with the key that the token is bound to";
    /// The DPoP proof was already used.
    ProofReplayed = "DPOP_PROOF_REPLAYED", 401, "invalid_dpop_proof", "create a new DPoP proof for each request";
    /// The DPoP key or client certificate differs from the one that the token, or an earlier permit, is bound to.
    SenderKeyMismatch = "SENDER_KEY_MISMATCH", 401, "invalid_token", "use the DPoP key or the client certificate that the token is bound to";
    /// The access token is for another audience.
    AudienceMismatch = "SECRET_AUTHZ_FAILED", 403, "invalid_audience", "get a token for the audience of this service";
    /// The access token lacks the scope that the operation needs.
    ScopeMissing = "SECRET_AUTHZ_FAILED", 403, "insufficient_scope", "get a token with the required scope";
    /// The policy decision point (PDP) or `SECRETS_POLICY` denied the operation, or the file is not in `FILE_ALLOWED_NAMES`.
    PolicyDenied = "SECRET_AUTHZ_FAILED", 403, "access_denied", "no policy allows this; ask the policy administrator for access";
    /// The API has no such path.
    RouteNotFound = "ROUTE_NOT_FOUND", 404, "not_found", "check the path: /openapi.json lists all endpoints";
    /// The endpoint does not support this method.
    MethodNotAllowed = "METHOD_NOT_ALLOWED", 405, "method_not_allowed", "use a method listed in the Allow header";
    /// The request body did not arrive in time.
    BodyTimeout = "BODY_TIMEOUT", 408, "invalid_request", "send the whole body without pauses";
    /// The request body is over the limit.
    BodyTooLarge = "BODY_TOO_LARGE", 413, "invalid_request", "send at most 2 MiB and 10,000 JSON values in one request";
    /// Authentication is disabled, and the `Host` header isn't a local address.
    HostNotLocal = "HOST_NOT_LOCAL", 421, "invalid_request", "call the service through localhost, or enable authentication";
    /// The `Content-Type` header is not `application/json`.
    UnsupportedMediaType = "UNSUPPORTED_MEDIA_TYPE", 415, "invalid_request", "send JSON with Content-Type: application/json";
    /// The provider or endpoint does not support the operation.
    OperationNotSupported = "OPERATION_NOT_SUPPORTED", 501, "not_supported", "use an endpoint and a provider that support the operation";
    /// A move copied the secret, but could not delete the source.
    MoveIncomplete = "MOVE_INCOMPLETE", 502, "provider_failure", "read the source again before you delete it: it may have changed";
    /// A provider other than OpenBao failed.
    ProviderFailed = "PROVIDER_FAILED", 502, "provider_failure", "check that the file or server behind the provider exists and can be read";
    /// The service has reached its concurrency limit.
    Overloaded = "OVERLOADED", 503, "temporarily_unavailable", "try again in a second";
    /// The store of used DPoP proofs and tokens is full, so replays can't be detected.
    ReplayStoreFull = "REPLAY_STORE_FULL", 503, "temporarily_unavailable", "try again later, when older entries have expired";
    /// The store of permits and used DPoP proofs is unavailable.
    StoreUnreachable = "STORE_UNREACHABLE", 503, "temporarily_unavailable", "try again later; the operator should check the store (SECRETS_STORE)";
    /// The issuer's public keys can't be fetched.
    KeysUnreachable = "KEYS_UNREACHABLE", 503, "temporarily_unavailable", "try again later; the operator should check the identity provider (OIDC_ISSUER)";
    /// The policy decision point (PDP) did not return a decision.
    PdpUnreachable = "PDP_UNREACHABLE", 503, "temporarily_unavailable", "try again later; the operator should check the PDP (PDP_URL)";
    /// The audit log can't be written, and `AUDIT_REQUIRED` is on.
    AuditFailed = "AUDIT_FAILED", 503, "temporarily_unavailable", "try again later; the operator should check the audit log, for example for a full disk";
    /// The PDP's permit has an obligation that the service can't fulfil, such as step-up or approval.
    ObligationNotSupported = "OBLIGATION_NOT_SUPPORTED", 403, "access_denied", "ask the policy administrator for a permit without this obligation";
    /// The service's clock was set back, so it can't tell new DPoP proofs from those that were used before.
    ClockSetBack = "CLOCK_SET_BACK", 503, "temporarily_unavailable", "try again later or on another instance; the operator should check this instance's clock, and restart it only if the callers' clocks weren't ahead too";
    /// The caller belongs to another tenant than `TENANT_ID`, or nothing shows that it belongs to this one. If the issuer's `tenant_id` means something else, set `SECRETS_TENANT_CLAIM=none` and your own `SECRETS_AUDIENCE`.
    TenantMismatch = "SECRET_AUTHZ_FAILED", 403, "invalid_tenant", "call the service of the caller's own tenant, or get a token for this one";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The error for a rejected or failed request.
#[derive(Clone)]
pub struct Error {
    inner: Box<Inner>,
    /// Whether the public message is limited to the code and its advice.
    hides_details: bool,
    /// Whether a token was rejected because its issuer isn't configured.
    pub(crate) is_unknown_issuer: bool,
}

#[derive(Clone)]
enum Inner {
    Own { code: Code, reason: Option<Cow<'static, str>>, advice: Option<&'static str>, retry_after: Option<Duration> },
    Core(baokit_core::Error),
}

impl Error {
    fn of(inner: Inner) -> Self {
        Self { inner: Box::new(inner), hides_details: false, is_unknown_issuer: false }
    }

    pub(crate) fn has_reason(&self) -> bool {
        match &*self.inner {
            Inner::Own { reason, .. } => reason.is_some(),
            Inner::Core(error) => error.reason().is_some(),
        }
    }

    /// Hides the details from a caller that is not authorised yet.
    pub(crate) fn without_details(mut self) -> Self {
        self.hides_details = true;
        self
    }

    /// Returns the message for the caller, which omits nodes, attempts and server messages.
    /// [`Display`](fmt::Display) includes them, for the host's log.
    pub(crate) fn public_message(&self) -> String {
        let code = self.code();
        // The service's own credential or connection failed, so the code's advice would blame the caller's.
        if matches!(code, Code::Core(baokit_core::Code::AuthenticationFailed | baokit_core::Code::TlsFailed)) {
            let reason = "the service can't connect or log in to its backend";
            return format!("{code}: {reason}; the operator should check the service's log");
        }
        let (subject, reason) = match &*self.inner {
            _ if self.hides_details => (None, None),
            Inner::Own { .. }
                if matches!(code, Code::KeysUnreachable | Code::PdpUnreachable | Code::StoreUnreachable) =>
            {
                (None, None)
            }
            Inner::Own { .. } => return self.to_string(),
            // The probe's own timeout names no node, and its code's advice wouldn't help.
            Inner::Core(error) if error.known_cause() == Some(Cause::SlowProbe) => return self.to_string(),
            Inner::Core(error) => match (error.code().family(), error.code()) {
                (Family::Server | Family::Transport, _) => (None, None),
                // The wrapping token is the service's, so the caller can't finish the request.
                (_, baokit_core::Code::ApprovalRequired) => {
                    return format!("{code}: the operator should exempt the service's token from the control group");
                }
                (_, baokit_core::Code::InvalidSetting | baokit_core::Code::MissingSetting) => (None, None),
                _ if error.known_cause() == Some(Cause::RotationChangesShape) => {
                    let advice = "correct the value; to change the secret's keys or their types, send mustExist: false";
                    return format!("{}; {advice}", error.without_advice());
                }
                // No server was contacted, so the reason only describes the request.
                _ if error.node().is_none() => return self.to_string(),
                (Family::Caller, _) => (error.subject(), error.reason()),
                _ => (error.subject(), None),
            },
        };
        let advice = match self.core() {
            Some(error) if reason.is_some() && error.known_cause() == Some(Cause::CopiedApiPath) => error.advice(),
            Some(error) if error.known_cause() == Some(Cause::DestinationExists) => error.advice(),
            // The libraries' advice also suggests KVv1, which the service doesn't read.
            _ if code == Code::Core(baokit_core::Code::SecretNotFound) => "check the path",
            _ => code.advice(),
        };
        let subject = subject.map(|subject| format!("{subject}; ")).unwrap_or_default();
        let reason = reason.map(|reason| format!("{reason}; ")).unwrap_or_default();
        format!("{code}: {subject}{reason}{advice}")
    }

    /// Converts an error in the settings whose reason is safe to send to any caller.
    pub(crate) fn with_public_reason(error: &baokit_core::Error) -> Self {
        let reason = error.reason().map(|reason| reason.to_owned().into());
        Self::of(Inner::Own { code: Code::Core(error.code()), reason, advice: None, retry_after: None })
    }

    /// Returns the message for logs, with the secret's path redacted. Logged next to the request ID, the path would
    /// reveal which secret that request's audit reference belongs to.
    #[must_use]
    pub fn without_path(&self) -> String {
        let text = self.to_string();
        // The subject can also be a node URL or a setting name, which need no redaction.
        let path =
            self.core().and_then(baokit_core::Error::subject).filter(|it| it.contains('/') && !it.starts_with("http"));
        path.map_or_else(|| text.clone(), |path| text.replace(path, "[path]"))
    }

    /// Creates an error with the given code.
    #[must_use]
    pub fn new(code: Code) -> Self {
        match code {
            Code::Core(code) => baokit_core::Error::new(code).into(),
            code => {
                let retry_after = (code == Code::Overloaded).then_some(Duration::from_secs(1));
                Self::of(Inner::Own { code, reason: None, advice: None, retry_after })
            }
        }
    }

    /// Creates the error for a policy's denial of `reference`, a URI or pointer.
    ///
    /// All denials of a file are the same, so that the message doesn't reveal which files are listed.
    #[doc(hidden)]
    #[must_use]
    pub fn denial_of(reference: &str) -> Self {
        let error = Self::new(Code::PolicyDenied);
        if !is_file(reference) {
            return error;
        }
        error
            .because("the file isn't in FILE_ALLOWED_NAMES, or a policy denies it")
            .with_advice("ask the operator to list it, or the policy administrator for access")
    }

    /// Replaces the code's advice.
    #[doc(hidden)]
    #[must_use]
    pub fn with_advice(mut self, text: &'static str) -> Self {
        match &mut *self.inner {
            Inner::Own { advice, .. } => *advice = Some(text),
            Inner::Core(error) => *error = error.clone().with_advice(text),
        }
        self
    }

    /// Returns the advice for this error, which may be more specific than its code's.
    #[doc(hidden)]
    #[must_use]
    pub fn advice(&self) -> &'static str {
        match &*self.inner {
            Inner::Own { code, advice, .. } => advice.unwrap_or(code.advice()),
            Inner::Core(error) => error.advice(),
        }
    }

    /// Returns `true` unless [`with_advice`](Self::with_advice) has replaced the default.
    #[doc(hidden)]
    #[must_use]
    pub fn has_default_advice(&self) -> bool {
        match &*self.inner {
            Inner::Own { advice, .. } => advice.is_none(),
            Inner::Core(error) => error.has_default_advice(),
        }
    }

    /// Sets the reason. Never pass a token, a secret value, or input from a caller or server.
    #[must_use]
    pub fn because(mut self, because: impl Into<Cow<'static, str>>) -> Self {
        match &mut *self.inner {
            Inner::Own { reason, .. } => *reason = Some(because.into()),
            Inner::Core(error) => *error = error.clone().because(because),
        }
        self
    }

    /// Sets how long to wait before retrying. Has no effect on an error from the OpenBao client.
    #[must_use]
    pub fn with_retry_after(mut self, time: Duration) -> Self {
        if let Inner::Own { retry_after, .. } = &mut *self.inner {
            *retry_after = Some(time);
        }
        self
    }

    /// Returns the error code.
    #[must_use]
    pub fn code(&self) -> Code {
        match &*self.inner {
            Inner::Own { code, .. } => *code,
            Inner::Core(error) => Code::Core(error.code()),
        }
    }

    /// Returns how long to wait before retrying, if known.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        match &*self.inner {
            Inner::Own { retry_after, .. } => *retry_after,
            Inner::Core(error) => error.retry_after(),
        }
    }

    /// Returns `true` if retrying the same request may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.core().map_or_else(|| self.code().status() == 503, baokit_core::Error::is_retryable)
    }

    /// Returns the underlying OpenBao client error, if any.
    #[must_use]
    pub fn core(&self) -> Option<&baokit_core::Error> {
        match &*self.inner {
            Inner::Own { .. } => None,
            Inner::Core(error) => Some(error),
        }
    }
}

impl From<baokit_core::Error> for Error {
    fn from(error: baokit_core::Error) -> Self {
        // Report the client's own concurrency limit as overload rather than a timeout, since the server may be healthy.
        const LIMIT: &str = "VAULT_MAX_CONCURRENT_OPERATIONS";
        if error.code() == baokit_core::Code::DeadlineExceeded && error.subject() == Some(LIMIT) {
            return Self::new(Code::Overloaded).because(format!("the limit {LIMIT} is reached"));
        }
        Self::of(Inner::Core(error))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.inner {
            Inner::Own { code, reason, .. } => {
                write!(f, "{code}: ")?;
                if let Some(reason) = reason {
                    write!(f, "{reason}; ")?;
                }
                f.write_str(self.advice())
            }
            Inner::Core(error) => error.fmt(f),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error({self})")
    }
}

impl std::error::Error for Error {}
