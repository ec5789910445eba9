//! The [`Error`] type, which has a stable [`Code`].
//!
//! An error names the affected key, path or node. It never contains a secret, a token or a server's message, which may
//! quote the request; only OpenBao's fixed phrases are included. [`Error::server_messages`] returns the full messages.

mod cause;
mod code;
mod message;
mod variables;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::http::{Failure, FailureKind};
#[doc(hidden)]
pub use cause::Cause;
pub use code::{Code, Family};

/// The result type of baokit's functions.
///
/// ```
/// # use baokit_core as baokit;
/// fn port(text: &str) -> baokit::Result<u16> {
///     Ok(baokit::config::Origin::parse(text)?.port())
/// }
/// assert_eq!(port("https://openbao.internal:8200")?, 8200);
/// # Ok::<(), baokit_core::Error>(())
/// ```
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The advice for an argument that the client rejects itself with [`Code::RequestRejected`].
pub(crate) const ARGUMENT_ADVICE: &str = "correct this argument";

/// An error from an operation: what failed, on which node, after how many attempts, and what to do next.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Code, Error};
///
/// let error = Error::new(Code::SecretNotFound).about("secret/app/api");
/// assert_eq!(error.code().as_str(), "SECRET_NOT_FOUND");
/// assert_eq!(
///     error.to_string(),
///     "SECRET_NOT_FOUND: secret/app/api; check the path; for a folder use list, and for a KVv1 mount openbao+kv1://",
/// );
/// ```
///
/// If a request got no response, [`source`](std::error::Error::source) is an [`http::Failure`](Failure) with the
/// message of the operating system or the TLS library. The HTTP library's own error is omitted, because it has the URL.
#[derive(Clone)]
pub struct Error(Box<Inner>);

#[derive(Clone)]
struct Inner {
    code: Code,
    subject: Option<Cow<'static, str>>,
    reason: Option<Reason>,
    /// A possible but unconfirmed cause.
    hint: Option<&'static str>,
    cause: Option<Cause>,
    /// Replaces the default advice, which follows from the code and the cause.
    advice: Option<&'static str>,
    /// Whether the client's provider is HashiCorp Vault.
    is_for_vault: bool,
    /// The client's namespace, if a wrong one could explain the error.
    namespace: Option<Arc<str>>,
    node: Option<String>,
    attempts: u32,
    retry_after: Option<Duration>,
    /// When the client will send a rejected credential again. It follows the reason.
    next_login: Option<String>,
    response: Option<Arc<RawResponse>>,
    source: Option<Failure>,
}

/// Why an operation failed. A reason that other code checks for has its own variant, so that the check doesn't depend
/// on the message's wording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The request has more JSON strings than OpenBao allows by default (the listener's `max_request_json_strings`).
    TooManyStrings,
    /// The version that a write would have created holds a different value. Either another writer won the race, or the
    /// write succeeded and the secret was then deleted and recreated. In both cases the written value isn't stored now,
    /// and a delayed attempt can't store it.
    OtherValueStored,
    /// The version that a `PATCH` would change is missing, deleted or destroyed.
    NothingToPatch,
    /// The token isn't allowed to call `sys/wrapping/wrap`, which the client uses to test whether a node is the leader.
    ProbeDenied,
    /// A read requested response wrapping, but got an ordinary response.
    NotWrapped,
    /// A read got a wrapping token, but the request to unwrap it was refused.
    UnwrapBlocked,
    /// A request to a Secrets API got a 401 without one of the service's own codes.
    GatewayRejectedToken,
    /// A reference names a key whose value is null.
    NullValue,
    /// A URL has an IPv6 address without brackets.
    BareIpv6,
    /// The cause is a temporary outage, even if the error code doesn't show it. For example, a load balancer reports a
    /// plain server error when no node is available.
    Outage(Cow<'static, str>),
    /// The platform or a proxy refused to send the request, which says nothing about the secret or the token.
    NotSent(Cow<'static, str>),
    Message(Cow<'static, str>),
}

impl Reason {
    pub fn as_str(&self) -> &str {
        match self {
            Self::TooManyStrings => "OpenBao accepts at most 1000 strings in one request, including keys",
            Self::OtherValueStored => "another value is stored; the secret may have been recreated",
            Self::NothingToPatch => "there is nothing to patch",
            Self::ProbeDenied => {
                "the leader can't be determined: sys/wrapping/wrap, which the default policy allows, was refused"
            }
            Self::NotWrapped => "the response isn't wrapped: check whether a proxy drops X-Vault-Wrap-TTL",
            Self::UnwrapBlocked => "sys/wrapping/unwrap was refused: check whether a proxy blocks it",
            Self::GatewayRejectedToken => "a gateway in front of the Secrets API returned 401",
            Self::NullValue => "the key's value is null",
            Self::BareIpv6 => "an IPv6 address must be in brackets, as in https://[2001:db8::1]:8200",
            Self::Outage(message) | Self::NotSent(message) | Self::Message(message) => message,
        }
    }
}

/// The response that caused an error, as plain data. [`crate::http::Response`] converts and parses it.
#[derive(Clone)]
pub(crate) struct RawResponse {
    pub status: u16,
    pub headers: String,
    pub body: Zeroizing<Vec<u8>>,
}

impl Error {
    /// Creates an error with this code and no details.
    #[must_use]
    pub fn new(code: Code) -> Self {
        Self(Box::new(Inner {
            code,
            subject: None,
            reason: None,
            hint: None,
            cause: None,
            advice: None,
            is_for_vault: false,
            namespace: None,
            node: None,
            attempts: 0,
            retry_after: None,
            next_login: None,
            response: None,
            source: None,
        }))
    }

    /// Sets the affected key, path or host. Never pass a secret value or a token.
    #[must_use]
    pub fn about(mut self, subject: impl Into<Cow<'static, str>>) -> Self {
        self.0.subject = Some(subject.into());
        self
    }

    /// Sets the reason. Never pass a server's message, a secret value or a token.
    #[must_use]
    pub fn because(self, reason: impl Into<Cow<'static, str>>) -> Self {
        self.with_reason(Reason::Message(reason.into()))
    }

    pub(crate) fn with_reason(mut self, reason: Reason) -> Self {
        self.0.reason = Some(reason);
        self
    }

    /// Returns `true` if the error means that the cluster is unreachable, sealed or without a leader.
    pub(crate) fn is_outage(&self) -> bool {
        let code = self.code();
        code.family() == Family::Transport
            || matches!(code, Code::ServerSealed | Code::NoLeader)
            || (code == Code::ServerError && matches!(self.0.reason, Some(Reason::Outage(_))))
    }

    /// Returns `true` for [`Reason::NotSent`].
    pub(crate) fn was_not_sent(&self) -> bool {
        matches!(self.0.reason, Some(Reason::NotSent(_)))
    }

    /// Returns the kind of the host's failure, if the request got no response.
    pub(crate) fn failure_kind(&self) -> Option<FailureKind> {
        self.0.source.as_ref().map(Failure::kind)
    }

    /// Returns the reason for another error that this one caused: `effect`, followed by this error's reason.
    pub(crate) fn as_cause_of(&self, effect: &str) -> String {
        match self.reason() {
            Some(reason) => format!("{effect}: {reason}"),
            None => effect.to_owned(),
        }
    }

    pub(crate) fn has_reason(&self, reason: &Reason) -> bool {
        self.0.reason.as_ref() == Some(reason)
    }

    /// Sets the node that was contacted last, and the number of attempts.
    #[must_use]
    pub fn at(mut self, node: impl Into<String>, attempts: u32) -> Self {
        self.0.node = Some(node.into());
        self.0.attempts = attempts;
        self
    }

    /// Sets the delay that [`Self::retry_after`] returns.
    pub(crate) fn with_retry_after(mut self, time: Option<Duration>) -> Self {
        self.0.retry_after = time;
        self
    }

    /// Sets the sentence that says when the client will log in again.
    pub(crate) fn with_next_login(mut self, sentence: String) -> Self {
        self.0.next_login = Some(sentence);
        self
    }

    /// Adds a possible cause, which is shown after the reason.
    pub(crate) fn with_hint(mut self, hint: &'static str) -> Self {
        self.0.hint = Some(hint);
        self
    }

    /// Sets the typed cause.
    #[doc(hidden)]
    #[must_use]
    pub fn caused_by(mut self, cause: impl Into<Option<Cause>>) -> Self {
        self.0.cause = cause.into();
        self
    }

    /// Records whether the client is for Vault, so that the default advice names its variables.
    pub(crate) fn for_vault(mut self, is_for_vault: bool) -> Self {
        self.0.is_for_vault = is_for_vault;
        self
    }

    /// Records the client's namespace for a denial or a missing resource, which is how a wrong namespace shows.
    pub(crate) fn with_namespace(mut self, namespace: Option<&Arc<str>>) -> Self {
        let may_explain = self.code().family() == Family::Policy || self.code().http_status() == 404;
        self.0.namespace = namespace.filter(|_| may_explain).cloned();
        self
    }

    /// Takes over the cause and the advice of `other`, which has the same code.
    pub(crate) fn advised_like(mut self, other: &Self) -> Self {
        (self.0.cause, self.0.advice, self.0.is_for_vault) = (other.0.cause, other.0.advice, other.0.is_for_vault);
        self
    }

    /// Removes the subject, for a message about the server instead of one request.
    pub(crate) fn without_subject(mut self) -> Self {
        self.0.subject = None;
        self
    }

    /// Replaces the default advice with a more specific one, which hosts keep. It must make sense in every host.
    #[doc(hidden)]
    #[must_use]
    pub fn with_advice(mut self, advice: &'static str) -> Self {
        self.0.advice = Some(advice);
        self
    }

    /// Attaches the response that caused the error.
    pub(crate) fn with_response(mut self, response: impl Into<RawResponse>) -> Self {
        self.0.response = Some(Arc::new(response.into()));
        self
    }

    /// Attaches the response that caused `other`.
    pub(crate) fn with_response_of(mut self, other: &Self) -> Self {
        self.0.response.clone_from(&other.0.response);
        self
    }

    /// Attaches the transport failure that caused the error.
    pub(crate) fn with_source(mut self, failure: Failure) -> Self {
        self.0.source = Some(failure);
        self
    }

    /// Removes the attached response, for use when a later attempt got no response.
    pub(crate) fn without_response(mut self) -> Self {
        self.0.response = None;
        self
    }

    /// Returns the body of the response that caused the error.
    pub(crate) fn response_body(&self) -> Option<&[u8]> {
        self.0.response.as_deref().map(|response| response.body.as_slice())
    }

    /// Extracts the response that caused the error. Returns `Err(self)` if no response is attached.
    pub(crate) fn into_response(mut self) -> Result<RawResponse> {
        self.0.response.take().map(Arc::unwrap_or_clone).ok_or(self)
    }

    /// Converts the error to [`Code::Indeterminate`], keeping the original cause in the reason.
    pub(crate) fn into_indeterminate(mut self) -> Self {
        let reason = format!("the outcome is unknown ({})", self.reason().unwrap_or(self.0.code.as_str()));
        (self.0.code, self.0.cause, self.0.advice) = (Code::Indeterminate, None, None);
        self.because(reason)
    }

    /// Converts the error with [`Self::into_indeterminate`] if `in_doubt` is set, meaning that the change may have been
    /// applied. An error that is already `Indeterminate` stays as it is.
    pub(crate) fn indeterminate_if(self, in_doubt: bool) -> Self {
        if in_doubt && self.code() != Code::Indeterminate { self.into_indeterminate() } else { self }
    }

    /// The stable code.
    #[must_use]
    pub fn code(&self) -> Code {
        self.0.code
    }

    /// Returns `true` if the secret, key or version doesn't exist, or is deleted or destroyed.
    ///
    /// It is `false` for [`Code::MountNotFound`] and [`Code::NotFound`], so that a wrong mount or namespace isn't
    /// mistaken for an absent optional secret. A KVv2 URI for a KVv1 mount can look absent, though.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let optional = match client.read("openbao+kv2://secret/app/api#token").await {
    ///     Ok(secret) => Some(secret),
    ///     Err(error) if error.is_not_found() => None,
    ///     Err(error) => return Err(error),
    /// };
    /// assert!(optional.is_none());
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(
            self.code(),
            Code::SecretNotFound
                | Code::SecretDeleted
                | Code::SecretDestroyed
                | Code::FragmentNotFound
                | Code::VersionNotFound
                | Code::VersionDeleted
                | Code::VersionDestroyed
        )
    }

    /// The HTTP status of the server's error response. It is `None` if there was no response, or if the client detected
    /// the error itself, such as a missing key. It is 400 for a rejected item of a transit batch. To choose a status
    /// for your own service's response, use [`Code::http_status`].
    #[doc(alias("http_status", "status_code"))]
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        if let Some(response) = &self.0.response {
            return Some(response.status);
        }
        // OpenBao returns 404 for an absent secret or version, but operations don't attach that response to the error.
        // Derive the status from the code instead.
        let is_absent = self.is_not_found() && self.code() != Code::FragmentNotFound;
        is_absent.then_some(404)
    }

    /// The affected key, path or host, if known.
    #[must_use]
    pub fn subject(&self) -> Option<&str> {
        self.0.subject.as_deref()
    }

    /// The specific reason, if known. It never contains a server's free-form message.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        self.0.reason.as_ref().map(Reason::as_str)
    }

    /// What to do next: the [code's advice](Code::advice), unless there is more specific advice for this error's cause.
    #[must_use]
    pub fn advice(&self) -> &'static str {
        match self.0.advice {
            Some(advice) => advice,
            None if self.refers_to_server_messages() => "correct the request according to server_messages()",
            None => cause::default_advice(self.0.code, self.0.cause, self.0.is_for_vault),
        }
    }

    /// The node that was contacted last, as `https://host:port`, if any.
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        self.0.node.as_deref()
    }

    /// The number of attempts.
    #[must_use]
    pub fn tries(&self) -> u32 {
        self.0.attempts
    }

    /// How long to wait before retrying, if the server sent `Retry-After`. One second is added, because OpenBao rounds
    /// down. The client has already waited as long as its deadline allowed.
    ///
    /// After a rejected login, the result is the time until the client will send the same credential again.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.0.retry_after
    }

    /// Returns `true` if a reference names a key that exists but holds null. The code is then
    /// [`Code::FragmentNotFound`], as for a missing key.
    #[must_use]
    pub fn is_null_value(&self) -> bool {
        self.has_reason(&Reason::NullValue)
    }

    /// Returns `true` if the same call may succeed later; see [`Code::is_retryable`]. A TLS failure is also retryable
    /// if an earlier handshake with the same address succeeded.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.0.code.is_retryable() || matches!(self.0.reason, Some(Reason::Outage(_)))
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error({self})")
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(self.0.source.as_ref()?)
    }
}
