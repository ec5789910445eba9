//! The [`Error`] type and the table of stable error [`Code`]s.
//!
//! The table is the only list of codes. Each language binding derives its exception classes from [`Code::family`] and
//! its documentation from [`Code::advice`].
//!
//! An error names the affected key, path or node. It never contains a secret, a token or a server's message, which may
//! quote the request; only OpenBao's fixed phrases are included. [`Error::server_messages`] returns the full messages.

mod cause;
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

/// The category of an error, by who can fix it.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Code, Family};
///
/// assert_eq!(Code::PermissionDenied.family(), Family::Policy);
/// assert_eq!(Family::Policy.as_str(), "policy");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Family {
    /// An error in the application: a malformed URI or setting, a missing secret, a conflict.
    Caller,
    /// Access was denied: by the tenant guard, by OpenBao's policies, or at login.
    Policy,
    /// A problem with the server or a proxy in front of it.
    Server,
    /// A network problem: no node is reachable, the request timed out, or its outcome is unknown.
    Transport,
    /// A bug in baokit. Please report it.
    Bug,
}

impl Family {
    /// The family's name in lower case. The bindings name their exception classes after it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Caller => "caller",
            Self::Policy => "policy",
            Self::Server => "server",
            Self::Transport => "transport",
            Self::Bug => "bug",
        }
    }
}

macro_rules! codes {
    ($( $(#[doc = $doc:literal])+ $name:ident = $text:literal, $family:ident, $status:literal, $retry:ident, $advice:literal; )+) => {
        /// A stable error code that applications can match on.
        ///
        /// New codes may be added. The name, family and status of an existing code never change.
        ///
        /// ```
        /// # use baokit_core as baokit;
        /// use baokit::Code;
        ///
        /// let code = Code::NoLeader;
        /// assert_eq!((code.as_str(), code.http_status(), code.is_retryable()), ("NO_LEADER", 503, true));
        /// println!("{code}: {}", code.advice());
        /// ```
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Code { $( $(#[doc = $doc])+ $name, )+ }

        impl Code {
            /// Every code, in the order of the table.
            pub const ALL: &'static [Self] = &[$( Self::$name, )+];

            /// The stable name, such as `SECRET_NOT_FOUND`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ }
            }

            /// The category of the error.
            #[must_use]
            pub const fn family(self) -> Family {
                match self { $( Self::$name => Family::$family, )+ }
            }

            /// The HTTP status that the Secrets API returns for this code.
            #[must_use]
            pub const fn http_status(self) -> u16 {
                match self { $( Self::$name => $status, )+ }
            }

            /// Returns `true` if the same call may succeed later.
            ///
            /// baokit has already exhausted its own retries. [`Code::Indeterminate`] is not retryable: first check
            /// whether the change was applied.
            #[must_use]
            pub const fn is_retryable(self) -> bool {
                match self { $( Self::$name => codes!(@retry $retry), )+ }
            }

            /// What to do next, in one line.
            #[must_use]
            pub const fn advice(self) -> &'static str {
                match self { $( Self::$name => $advice, )+ }
            }
        }
    };
    (@retry retryable) => { true };
    (@retry final) => { false };
}

codes! {
    /// The string isn't a secret URI: the provider, `://`, the mount or the path is missing.
    InvalidUri = "INVALID_URI", Caller, 400, final, "write it as openbao+kv2://mount/path#fragment?version=N";
    /// The URI or path is longer than [`crate::uri::MAX_LENGTH`] bytes.
    UriTooLong = "URI_TOO_LONG", Caller, 400, final, "shorten the path";
    /// A path segment is empty, `.` or `..`, or contains an escaped slash or dot, a backslash, whitespace, a control
    /// character, or a character that looks like a dot or a slash.
    IllegalSegment = "ILLEGAL_SEGMENT", Caller, 400, final, "use plain path segments, separated by single slashes";
    /// A `*` appears before the end of the URI, or where no wildcard is allowed.
    InvalidWildcard = "INVALID_WILDCARD", Caller, 400, final, "name one secret; only a prefix may end in a wildcard, as in mount/path/*; write a * in a name as %2A";
    /// The provider or engine is unknown or unsupported. A KVv1 mount causes this on a write or when a secret is found;
    /// a missing secret is [`Code::SecretNotFound`].
    UnsupportedEngine = "UNSUPPORTED_ENGINE", Caller, 400, final, "begin the URI with openbao+kv2://, or for Vault with hashicorp+kv2://";
    /// The mount in the URI differs from the one passed separately.
    AmbiguousMount = "AMBIGUOUS_MOUNT", Caller, 400, final, "give the mount once, in the URI";
    /// The mount was specified twice: in the URI and separately.
    DoubleMountSource = "DOUBLE_MOUNT_SOURCE", Caller, 400, final, "give the mount once, in the URI";
    /// A query parameter is unknown or duplicated.
    AmbiguousQuery = "AMBIGUOUS_QUERY", Caller, 400, final, "keep only version in the query, and only once";
    /// The URI ends in a slash, which denotes a folder, but the operation needs a secret.
    TrailingSlash = "PROVIDER_TRAILING_SLASH_MISMATCH", Caller, 400, final, "a trailing slash means a folder: list it and append a secret's name, or remove the slash if it is a secret";
    /// The version is missing or isn't a positive integer.
    InvalidVersion = "INVALID_VERSION", Caller, 400, final, "use a version number from 1";
    /// The fragment is empty or malformed.
    InvalidFragment = "INVALID_FRAGMENT", Caller, 400, final, "name one key of the secret after the #, or remove the #";
    /// The URI names one key, but the operation works on the whole secret.
    FragmentNotAllowed = "FRAGMENT_NOT_ALLOWED", Caller, 400, final, "remove the fragment: this operation applies to the whole secret";
    /// The URI names a version, but the operation creates a new one or needs the latest.
    VersionNotAllowed = "VERSION_NOT_ALLOWED", Caller, 400, final, "remove ?version=: it only applies to reading or deleting one version";
    /// The `file:` or `db:credentials:` pointer is malformed.
    InvalidPointer = "INVALID_POINTER", Caller, 400, final, "write it as file:store:name or db:credentials:uuid";
    /// A required setting is missing.
    MissingSetting = "MISSING_SETTING", Caller, 500, final, "set it in the environment or in code";
    /// A setting has an invalid value.
    InvalidSetting = "INVALID_SETTING", Caller, 500, final, "correct this setting";
    /// The value can't be written, such as a string for a whole secret.
    InvalidValue = "INVALID_VALUE", Caller, 400, final, "correct the value";
    /// The value exceeds a limit: 1000 JSON strings (about 500 key-value pairs) or 32 MiB for a request, 1 MiB for a
    /// secret on Raft storage, or 32 MiB for the response that would return it.
    ValueTooLarge = "VALUE_TOO_LARGE", Caller, 413, final, "split the secret: the limits are 1000 strings (about 500 key-value pairs), and 1 MiB on Raft storage";
    /// The value doesn't have the requested type.
    WrongType = "WRONG_TYPE", Caller, 400, final, "expose the value as its actual type";
    /// No secret exists at the path: it is misspelt, or was never written. A folder and a secret in a KVv1 mount look
    /// the same; `sys().mounts()` shows the engine.
    SecretNotFound = "SECRET_NOT_FOUND", Caller, 404, final, "check the path; for a folder use list, and for a KVv1 mount openbao+kv1://";
    /// The path doesn't exist. For a KVv2 secret, the code is [`Code::SecretNotFound`].
    NotFound = "NOT_FOUND", Caller, 404, final, "check the path";
    /// The secret's latest version is deleted. It can be undeleted.
    SecretDeleted = "SECRET_DELETED", Caller, 404, final, "undelete the version, write a new one, or read an older one";
    /// The secret's latest version is destroyed. Its data can't be restored.
    SecretDestroyed = "SECRET_DESTROYED", Caller, 404, final, "write a new version, or read an older one";
    /// The secret doesn't have this key.
    FragmentNotFound = "FRAGMENT_NOT_FOUND", Caller, 404, final, "check the key after the #";
    /// The requested version was never written, or was pruned.
    VersionNotFound = "VERSION_NOT_FOUND", Caller, 404, final, "list the secret's versions";
    /// The requested version is deleted. It can be undeleted.
    VersionDeleted = "VERSION_DELETED", Caller, 409, final, "undelete the version, or read another one";
    /// The requested version is destroyed. Its data can't be restored.
    VersionDestroyed = "VERSION_DESTROYED", Caller, 409, final, "read another version; this one can't be restored";
    /// Another writer changed the secret first, so the check-and-set parameter no longer matches.
    CasConflict = "CAS_CONFLICT", Caller, 409, final, "read the secret again, then repeat the change if it still applies";
    /// Another process is rotating the secret.
    RotationInProgress = "ROTATION_IN_PROGRESS", Caller, 409, final, "wait for it to finish; once its lease has expired, any process can resume it";
    /// The rotation to resume was never recorded, or isn't the secret's latest one.
    RotationUnknown = "ROTATION_UNKNOWN", Caller, 404, final, "check the secret's versions, and baokit_rotation in its custom_metadata";
    /// The external step of a rotation, outside OpenBao, failed.
    RotationFailed = "ROTATION_FAILED", Caller, 502, final, "fix the cause; then rotate again if the old value was restored, otherwise resume the rotation";
    /// The mount or secret requires a check-and-set parameter on writes.
    CasRequired = "CAS_REQUIRED", Caller, 400, final, "write with cas: 0 for a new secret, otherwise its current version";
    /// OpenBao rejected the request as malformed. The error's server messages have the reason.
    RequestRejected = "REQUEST_REJECTED", Caller, 400, final, "correct the request";
    /// The call needs a specific node, but none was selected or it isn't one of the client's nodes.
    InvalidNode = "INVALID_NODE", Caller, 400, final, "name one of the client's nodes, as in sys().at(url)";
    /// A local failure: in the reader, writer or callback that was passed in, or in the system's random number
    /// generator.
    LocalIo = "LOCAL_IO", Caller, 500, final, "fix the cause; the operation is incomplete";
    /// The client is closed.
    ClientClosed = "CLIENT_CLOSED", Caller, 500, final, "this client was closed; create a new one";

    /// The tenant may not use the mount in the URI. `allowed_mounts` or `TENANT_ALLOWED_MOUNTS` lists the allowed ones.
    TenantMountMismatch = "TENANT_MOUNT_MISMATCH", Policy, 400, final, "correct the mount, or allow it for this tenant";
    /// OpenBao rejected the credential, or the token is no longer valid and can't be replaced.
    ///
    /// A token is also rejected if its entity is disabled, it is bound to other addresses, or a proxy removes the header
    /// `X-Vault-Token`. A login also fails if its auth method is mounted elsewhere. From a Secrets API with status 502,
    /// it is about the service's own credential.
    AuthenticationFailed = "AUTHENTICATION_FAILED", Policy, 502, final, "check the credential, its expiry and its namespace";
    /// The wrapping token is no longer valid: it has expired or was already unwrapped.
    WrappingTokenSpent = "WRAPPING_TOKEN_SPENT", Policy, 502, final, "it has expired or was already unwrapped, perhaps by someone else: revoke its content, such as a secret ID, and issue a new one";
    /// The token is valid, but its policies don't allow the request. The error names the path as a policy spells it,
    /// for KVv2 with `data/` or `metadata/` after the mount.
    ///
    /// OpenBao responds the same way to a misspelt mount, another namespace's token, a missing `sudo`, and a parameter
    /// that the policy forbids. It also denies a wrapping token, which must be unwrapped instead; the denied request
    /// spends it.
    PermissionDenied = "PERMISSION_DENIED", Policy, 403, final, "check the path, or grant the capability in a policy";

    /// No engine is mounted at the path, in the client's namespace.
    MountNotFound = "MOUNT_NOT_FOUND", Server, 404, final, "check the mount's full name, such as team/kv, and the namespace";
    /// The node is sealed.
    ServerSealed = "SERVER_SEALED", Server, 503, retryable, "an operator must run `bao operator unseal`, or initialize a new server";
    /// The server isn't initialised.
    ServerNotInitialized = "SERVER_NOT_INITIALIZED", Server, 503, final, "initialise and unseal the cluster";
    /// The cluster currently has no leader, or the reachable nodes can't contact it.
    NoLeader = "NO_LEADER", Server, 503, retryable, "wait for the election, then check that a quorum of nodes is running";
    /// The available nodes returned older data than this client has already seen, or than the read requires.
    StaleRead = "STALE_READ", Server, 503, retryable, "check that the cluster has a leader; the reachable nodes have outdated data";
    /// A rate limit quota rejected the request.
    RateLimited = "RATE_LIMITED", Server, 429, retryable, "send fewer requests, or raise the quota";
    /// The server failed to handle the request.
    ServerError = "SERVER_ERROR", Server, 502, retryable, "check the node's log";
    /// The response is incomplete or isn't from OpenBao.
    MalformedAnswer = "MALFORMED_ANSWER", Server, 502, retryable, "check that the address points to OpenBao, not to a proxy or a login page";
    /// The response is larger than [`crate::http::MAX_ANSWER_BYTES`].
    AnswerTooLarge = "ANSWER_TOO_LARGE", Server, 502, final, "check which server is listening at that address";
    /// The server redirected to an address that isn't one of the client's nodes. baokit didn't follow it.
    RedirectRefused = "REDIRECT_REFUSED", Server, 502, final, "add the node to the list of URLs if it belongs to the cluster";
    /// The server or a proxy redirected to another path. baokit didn't follow it. A gateway redirects to its login page
    /// if its credentials, in the setting `headers`, are missing or wrong.
    PathRewritten = "PATH_REWRITTEN", Server, 502, final, "check whether a proxy rewrites paths, or a gateway needs credentials in its headers";
    /// The server doesn't support the operation.
    NotSupported = "NOT_SUPPORTED", Server, 501, final, "check the method and the server's version";

    /// No node accepted a connection.
    ServerUnreachable = "SERVER_UNREACHABLE", Transport, 502, retryable, "check the address, and that the server is running";
    /// The TLS handshake failed: unknown CA, host name mismatch, expired certificate, or TLS on only one side.
    /// From a Secrets API with status 502, it is about the service's own connection.
    TlsFailed = "TLS_FAILED", Transport, 502, final, "pass a private CA as ca_path or with from_env in OPENBAO_CACERT, or check the certificate's names and dates";
    /// The connection was lost before the response was complete. On Node 20 and Bun, a missing client certificate looks
    /// like this too, because they hide the server's TLS alert.
    ConnectionLost = "CONNECTION_LOST", Transport, 502, retryable, "check the network and whether the node restarted";
    /// The operation timed out.
    DeadlineExceeded = "DEADLINE_EXCEEDED", Transport, 504, retryable, "check that the node responds, or raise the timeout";
    /// A change was sent, but its outcome is unknown. It may have been applied, or may still be.
    Indeterminate = "INDETERMINATE", Transport, 502, final, "read the current state before you retry: the change may have happened, or may still happen";

    /// baokit reached a state that should be impossible.
    Internal = "INTERNAL", Bug, 500, final, "please report this message as a bug";

    // Append new codes here, so that existing variants keep their discriminants.
    /// The Rust client was called outside a tokio runtime.
    NoRuntime = "NO_RUNTIME", Caller, 500, final, "call it from inside a tokio runtime: #[tokio::main], or Runtime::block_on";
    /// The namespace is sealed, or an administrator has locked it.
    NamespaceSealed = "NAMESPACE_SEALED", Server, 503, final, "unseal or unlock the namespace; nothing was changed";
    /// The server doesn't allow the web page's origin (CORS), or a proxy responded instead.
    CorsRefused = "CORS_REFUSED", Server, 502, final, "allow the page's origin: bao write sys/config/cors allowed_origins=https://app.example, or SECRETS_ALLOWED_ORIGINS of a Secrets API";
    /// A kept credential has no valid value: it couldn't be renewed or replaced in time.
    CredentialExpired = "CREDENTIAL_EXPIRED", Server, 503, retryable, "check that OpenBao is reachable; the client keeps trying, and refresh waits for a new value";
    /// A control group in the token's policies deferred the request, so it wasn't executed. See [`Error::approval`].
    ApprovalRequired = "APPROVAL_REQUIRED", Policy, 403, final, "have it approved, then unwrap the token in the error's approval; a retry would file another request";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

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
